//! One living member: carries inputs into `lc-member` and outputs out of it.
//!
//! In:    clients' commands (through [`Connection`]), frames from links, time, finished disk jobs.
//! Out:   replies, frames to links, synced journals, flushed rows, status and metrics.
//! Never: what a command means, what merging means, what bytes look like on a wire.
//! Proof: the black-box tests; what it carries is proved in `lc-sim`.
//! Start: [`Node::start`] in node.rs, then storage/disk_threads.rs and request/connection/driver.rs.

mod activity;
pub mod admin;
mod aggregates;
mod audit;
mod blocking;
mod config;
mod control_plane;
mod drill;
mod duties;
pub mod encryption;
mod erasure;
mod error;
mod monitoring;
mod node;
mod peers;
mod remote;
mod request;
mod restored;
mod routing;
mod shards;
mod sql;
mod storage;
mod task;
mod test_hooks;
mod watchdog;

pub use blocking::{run_blocking, spawn_mostly_blocking};
pub use config::{Config, LinkConfig, Peer, Queues, RemoteConfig};
pub use control_plane::BEGINS_CLUSTER;
pub use encryption::create_store;
pub use error::Error;
pub use lc_audit::Event as AuditEvent;
pub use lc_journal::Position;
pub use lc_member::backup;
pub use monitoring::measures::{CommandCounts, Commands, TableTraffic, linked_during_restore};
pub use monitoring::memory::MemoryStatus;
pub use monitoring::metrics::{Alert, Metric, Sample, SampleKind, Section, Severity, all as metrics};
pub use monitoring::status::{PeerStatus, RepairStatus, Status, write_obstacle};
pub use monitoring::traces::{Span, TraceConfig};
pub use node::{Node, check_data_owner};
pub use peers::peer_queries::{Monitor, PeerResponse};
pub use request::access::OPERATOR;
pub use request::call::{Answered, Asked};
pub use request::changes;
pub use request::clients::{ClientExcess, ClientInfo};
pub use request::connection::{Connection, Unreleased};
pub use request::sign_in::{Attempt, Protocol, SignIns};
pub use request::waiting::Hold;
pub use restored::{Draft, Restored, Target, discard_draft, home_of_lock};
pub use routing::Locator;
pub use shards::{
    AdminHandler, AdminRequest, AdminResponse, Shard, ShardConfig, ShardProblem, SlotRange, SlotSet, erasure_obstacle,
    execute_relayed, growth, lasting_map_flaw,
};
pub use sql::SqlNode;
pub use storage::archive;
pub use storage::bucket::BucketStatus;
