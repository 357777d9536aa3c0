//! One living member: carries inputs into `lc-member` and outputs out of it.
//!
//! In:    clients' commands (through [`Connection`]), frames from links, time, finished disk jobs.
//! Out:   replies, frames to links, synced journals, flushed rows, status and metrics.
//! Never: what a command means, what merging means, what bytes look like on a wire.
//! Proof: the black-box tests; what it carries is proved in `lc-sim`.
//! Start: [`Node::start`] in node.rs, then disk_threads.rs and connection/driver.rs.

mod access;
mod activity;
pub mod admin;
mod aggregates;
pub mod archive;
mod audience;
mod audit;
mod backpressure;
mod blocking;
mod bucket;
mod call;
pub mod changes;
mod clients;
mod config;
mod connection;
mod control_plane;
mod disk_repair_log;
mod disk_threads;
mod divergence_log;
mod drill;
mod durable;
pub mod encryption;
mod erasure;
mod error;
mod fetching;
mod gathering;
mod global_copies;
mod heartbeats;
mod host;
mod inbox;
mod info;
mod latencies;
mod links;
mod measures;
mod memory;
mod messages;
mod metrics;
mod node;
mod outbound;
mod overview;
mod peer_queries;
mod peers;
mod reclaiming;
mod record_access;
mod relayed_commands;
mod remote;
mod reports;
mod restored;
mod routing;
mod shards;
mod slices;
mod status;
mod test_hooks;
mod traces;
mod tracking;
mod turn;
mod waiting;
mod watchdog;
mod write_queue;

pub use access::OPERATOR;
pub use blocking::run_blocking;
pub use bucket::BucketStatus;
pub use call::{Answered, Asked};
pub use clients::{ClientExcess, ClientInfo};
pub use config::{Config, LinkConfig, Peer, Queues, RemoteConfig};
pub use connection::{Connection, Unreleased};
pub use control_plane::BEGINS_CLUSTER;
pub use error::Error;
pub use lc_audit::Event as AuditEvent;
pub use lc_journal::Position;
pub use lc_member::backup;
pub use measures::{CommandCounts, Commands, TableTraffic};
pub use memory::MemoryStatus;
pub use metrics::{Alert, Metric, Sample, SampleKind, Section, Severity, all as metrics};
pub use node::{Node, check_data_owner};
pub use peer_queries::{Monitor, PeerResponse};
pub use restored::tables::keep_restrictions;
pub use restored::{Draft, Lacking, Restored, Source, Target, discard_draft, lacking, placed_elsewhere};
pub use routing::Locator;
pub use shards::{AdminHandler, AdminRequest, AdminResponse, Shard, ShardConfig, ShardProblem, SlotRange};
pub use status::{PeerStatus, RepairStatus, Status};
pub use traces::{Span, TraceConfig};
pub use waiting::Hold;
