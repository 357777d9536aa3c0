//! What a node reports about itself: status, `INFO`, metrics, traces and log messages.

pub(crate) mod disk_repair_log;
pub(crate) mod divergence_log;
pub(crate) mod info;
pub(crate) mod latencies;
pub(crate) mod measures;
pub(crate) mod memory;
pub(crate) mod metrics;
pub(crate) mod overview;
mod statements;
pub(crate) mod status;
pub(crate) mod traces;
