//! The bounds of the catalogue, and the reasons for the numbers.

/// Names of clusters and regions are part of certificates.
pub const PLACE_NAME_BYTES_MAX: usize = 40;
/// A table's name is the part of its keys before the first `:`.
pub const TABLE_NAME_BYTES_MAX: usize = 64;
/// `host:port`; a host name has at most 253 characters.
pub const ADDRESS_BYTES_MAX: usize = 260;
/// The proposer of a command: a region, a node, perhaps a person.
pub const ACTOR_BYTES_MAX: usize = 128;
/// The reason for a table's change, in a sentence or two.
pub const NOTE_BYTES_MAX: usize = 512;
/// A region lies in a country, which belongs to unions; three jurisdictions are usual.
pub const JURISDICTIONS_MAX: usize = 16;
/// A policy as JSON. The longest are field rules: at most 8 KiB of text, and JSON may double that.
pub const POLICY_BYTES_MAX: usize = 20 * 1024;
/// Declared tables, `default` among them. Each node keeps all of them in memory.
pub const TABLES_MAX: usize = 1000;
/// SQL databases. With their settings they take at most 200 KiB.
pub const DATABASES_MAX: usize = 256;
/// Deleted databases that are remembered, so that the archive has the times of their drops.
pub const DELETED_DATABASES_MAX: usize = 64;
/// The partitions of a SQL database.
pub const SQL_PARTITIONS_MAX: u8 = 64;
/// The defaults of one database's sessions, as JSON.
pub const DATABASE_SETTINGS_BYTES_MAX: usize = 512;
/// Versions kept of one table; older ones are counted.
pub const VERSIONS_MAX: usize = 100;
/// All versions of all tables, encoded. A snapshot must stay below the 8 MiB that one message carries, services, DNS records and latencies take at most
/// 1.5 MiB, and the rest of the catalogue less than 512 KiB.
pub const VERSIONS_BYTES_MAX: usize = 6 * 1024 * 1024;
/// Nodes of one shard at a time. Every node exchanges heartbeats with every other one.
pub const ACTIVE_NODES_MAX: usize = 127;
/// Expired invitations are kept for a while, so that a late newcomer is told of the expiry. The number of unused and used invitations is bounded by the
/// number of node ids.
pub const EXPIRED_INVITATIONS_MAX: usize = 64;
/// A command or an answer. The largest is a founding with 63 nodes of 1.2 KiB each.
pub const COMMAND_BYTES_MAX: usize = 128 * 1024;
/// The largest snapshot that [`crate::Catalogue::restore`] reads.
pub const SNAPSHOT_BYTES_MAX: usize = 8 * 1024 * 1024;
/// Declared services.
pub const SERVICES_MAX: usize = 64;
/// A service as JSON: enough for about 150 rules.
pub const SERVICE_BYTES_MAX: usize = 8 * 1024;
/// The operator's DNS records as JSON: about 500 short ones.
pub const RECORDS_BYTES_MAX: usize = 64 * 1024;
/// The gateways' challenges as JSON: about 200.
pub const CHALLENGES_BYTES_MAX: usize = 32 * 1024;
/// The permanent values, or the challenges, of one name and type. Both together fit into a DNS message of 64 KiB.
pub const RECORD_VALUES_MAX: usize = 50;
/// Most incarnations of all nodes, removed ones included. A version vector also holds those of a restored cluster.
pub const REPLICAS_MAX: usize = lc_core::limits::REPLICAS_MAX - 48;
