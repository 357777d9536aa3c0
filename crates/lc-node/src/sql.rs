//! What the SQL server needs from a node besides its connections. The node knows nothing of SQL itself.

use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use lc_catalogue::{Catalogue, Change};
use lc_core::{Dot, Level, NodeId};
use lc_db::{Caller, Ownership, Principal};
use lc_member::{Label, Outgoing};
use lc_policy::{Home, Policy, Primary, SqlKey, sql_partition, sql_partition_table};
use tokio::sync::watch;

use crate::Node;
use crate::admin::{Refusal, RefusalKind};
use crate::control_plane::relay;
use crate::peers::Tag;

/// Longer than for other tables, because one late acknowledgement fails all open transactions of a database.
const ACK_TIMEOUT_MS: u64 = 15_000;

/// Takes a peer's id and the body of its frame.
pub(crate) type Receiver = OnceLock<Box<dyn Fn(u16, Bytes) + Send + Sync>>;

/// A node's catalogue, users and links, for its SQL server.
#[derive(Clone)]
pub struct SqlNode(pub Arc<Node>);

impl SqlNode {
    /// Fails if this node cannot serve SQL. A cluster that has just started gets a moment. Safe to cancel.
    pub async fn check_offered(&self) -> Result<(), Refusal> {
        let (kind, why) = if self.is_removed() {
            (RefusalKind::Unavailable, "this node was removed from its cluster; connect to another node")
        } else if self.0.shards.ownership() == Ownership::Starting {
            (RefusalKind::Unavailable, "this shard does not have the cluster's users yet; see `lightcone shard list`")
        } else if !self.0.reaches_level(Level::LIFECYCLE).await {
            (RefusalKind::Unavailable, "SQL needs every node to run a release that supports it; see `lightcone status`")
        } else if self.0.control_plane.restored.is_pending() {
            (RefusalKind::Unavailable, "this node was restored, and has not declared its databases yet")
        } else {
            return Ok(());
        };
        Err(Refusal::new(kind, why))
    }

    /// Whether this node was removed from its cluster.
    pub fn is_removed(&self) -> bool {
        self.0.control_plane.removal.is_known()
    }

    /// The catalogue as this node knows it.
    pub fn catalogue(&self) -> Arc<Catalogue> {
        self.0.control_plane.catalogue()
    }

    /// The tables that are in force on this node.
    pub fn tables(&self) -> Arc<lc_policy::Tables> {
        self.0.tables()
    }

    /// The version of the catalogue that is in force on this node.
    pub fn version(&self) -> watch::Receiver<u64> {
        self.0.control_plane.followed.subscribe()
    }

    /// Proposes a change, and returns the catalogue's version. If the future is dropped, it may still be committed.
    pub async fn propose(&self, user: &str, change: Change) -> Result<u64, Refusal> {
        let answer = self.0.control_plane.propose(self.0.right_ms(), user.to_owned(), change).await?;
        self.0.control_plane.wait_for(answer.version).await;
        Ok(answer.version)
    }

    /// The dials of a database that is created here. Failover is automatic only where it loses no commit.
    pub fn new_policy(&self) -> Policy {
        let policy = Policy { ack_timeout_ms: ACK_TIMEOUT_MS, ..Policy::default() };
        policy.with_primary(Home::Region(self.0.config.region.clone())).strongest(&self.catalogue().topology())
    }

    /// The node that is a database's main primary, if it has one now.
    pub fn primary(&self, database: &str) -> Option<u16> {
        self.primary_of(database, 0)
    }

    /// The same for any of its partitions.
    pub fn primary_of(&self, database: &str, partition: u8) -> Option<u16> {
        match self.0.tables().primary(&key_of(database, partition)) {
            Ok(Primary::Node(node, _)) => Some(node.0),
            _ => None,
        }
    }

    /// Whether a partition has no primary until nodes join or its dials change, as after a restore into too few zones.
    pub fn lacks_home(&self, database: &str, partition: u8) -> bool {
        self.0.tables().primary(&key_of(database, partition)).is_err()
    }

    /// Whether a commit may never arrive: a failover has discarded it, or its node was removed or reinitialized.
    pub fn may_be_lost(&self, database: &str, partition: u8, commit: Dot) -> bool {
        let (known, node) = (self.0.known(), commit.replica.node());
        known.tables.is_discarded(&key_of(database, partition), commit)
            || known.left.contains(&node)
            || known.tables.homes().replica_of(node) != commit.replica
    }

    /// The data directory, and the free space below which the node refuses writes.
    pub fn disk(&self) -> (Arc<dyn lc_env::Disk>, u64) {
        (self.0.control_plane.disk.clone(), self.0.config.disk_reserve_bytes)
    }

    /// The permissions of a user whose client has connected in `region`.
    pub fn principal(&self, user: &str, region: &str) -> Arc<Principal> {
        let policy = self.0.access.policy();
        if region == self.0.config.region {
            return policy.principal(user);
        }
        let jurisdictions = self.catalogue().region(region).map(|it| it.jurisdictions.clone()).unwrap_or_default();
        Arc::new(Principal::new(policy.directory(), user, region, &jurisdictions))
    }

    /// Moves a caller's notes to the audit log.
    pub fn audit(&self, caller: &mut Caller) {
        self.0.audit.collect(caller);
    }

    /// Sets the receiver of the peers' [`SqlNode::send`], once. It must not wait.
    pub fn receive_with(&self, receiver: impl Fn(u16, Bytes) + Send + Sync + 'static) {
        let _ = self.0.sql_receiver.set(Box::new(receiver));
    }

    /// Whether a peer is linked, or is reached through other nodes.
    pub fn reaches(&self, peer: u16) -> bool {
        relay::is_reachable(&self.0, peer)
    }

    /// Whether a node is this one, or is linked and sends its heartbeats.
    pub fn hears(&self, node: u16) -> bool {
        node == self.0.config.node_id || self.0.is_linked(NodeId(node))
    }

    /// Whether a peer is reached only through other nodes.
    pub fn is_relayed(&self, peer: u16) -> bool {
        relay::first_hop(&self.0, peer, &[]).is_some()
    }

    /// The restricted partitions of a database that both regions store.
    pub fn restricted_partitions(&self, database: &str, regions: [&str; 2]) -> Vec<u8> {
        let tables = self.0.tables();
        let shared = tables.restricted().iter().filter(|table| regions.iter().all(|it| table.is_held_in(it)));
        shared.filter_map(|table| sql_partition(&table.name)).filter(|it| it.0 == database).map(|it| it.1).collect()
    }

    /// Sends the parts as one frame, which may have the data of these partitions of a database. False if it has not left
    /// this node.
    pub fn send(&self, to: u16, data: Option<(&str, &[u8])>, parts: [&[u8]; 2]) -> bool {
        let (node, frame) = (&*self.0, Bytes::from([&[Tag::Sql as u8], parts[0], parts[1]].concat()));
        let (database, partitions) = data.unwrap_or_default();
        let keys: Vec<_> = partitions.iter().map(|partition| key_of(database, *partition)).collect();
        // Relays do not check placements.
        let is_restricted =
            |key: &Vec<u8>| node.tables().of_key(key).policy.placement != lc_policy::Placement::Everywhere;
        let relayed = relay::first_hop(node, to, &frame);
        if relayed.is_some() && keys.iter().any(is_restricted) {
            return false;
        }
        let (to, frame) = relayed.unwrap_or((to, frame));
        let label = if keys.is_empty() { Label::Metadata } else { Label::of_keys(&keys) };
        let is_linked = !node.drills.away.is_away() && node.links.speaks(to, Level::LIFECYCLE);
        is_linked && node.send_frame(Outgoing { to: NodeId(to), frame, label })
    }
}

fn key_of(database: &str, partition: u8) -> Vec<u8> {
    SqlKey::Database.in_table(&sql_partition_table(database, partition))
}
