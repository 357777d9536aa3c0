//! The scenarios. Each is a workload, a list of faults and checkers, on the harness in `cluster/`.
//!
//! The exception is `catalogue`, which runs no members: it tests the Raft group, on tokio's paused clock.

pub(crate) mod bundles;
pub(crate) mod catalogue;
pub(crate) mod failover;
pub(crate) mod placement;
pub(crate) mod quotas;
pub(crate) mod replication;
