//! A simulated world around the real member code: its network, disks, clocks and clients come from one seed.
//!
//! In:    a seed and a scenario; optionally one seeded bug.
//! Out:   a report: the violations, if there are any, and a trace that is the same at every run of the seed.
//! Never: real time, concurrent threads, sockets, files; a second implementation of the member.
//! Proof: tests/it/alarms.rs: every seeded bug is found, and one seed run twice is identical.
//! Start: cluster.rs for the harness, then [`ReplicationScenario::run`] in scenarios/replication.rs.

mod bug;
pub mod checkers;
mod clients;
mod cluster;
mod consumer;
mod dials;
mod disk;
mod faults;
mod history;
mod layout;
mod mistaken_disk;
mod numbered;
mod plain_rows;
mod region;
mod report;
mod rng;
mod roamer;
mod scenarios;
mod settings;
mod silences;
mod store;
mod tables;
mod trace;

pub use bug::Bug;
pub use consumer::{ConsumerBug, FeedReport};
pub use faults::{FaultKind, FaultKinds};
pub use report::{Report, Violation};
pub use scenarios::bundles::{BundleBug, BundleReport, BundleScenario};
pub use scenarios::catalogue::{CatalogueBug, CatalogueReport, CatalogueScenario};
pub use scenarios::failover::{
    FailoverBug, FailoverOptions, FailoverReport, FailoverScenario, ShardBug, SqlBug, TransactionBug,
};
pub use scenarios::placement::{PlacementBug, PlacementOptions, PlacementReport, PlacementScenario};
pub use scenarios::quotas::{QuotaBug, QuotaOptions, QuotaReport, QuotaScenario};
pub use scenarios::replication::{ReplicationOptions, ReplicationScenario};
