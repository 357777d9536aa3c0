//! The metrics of shards. They are absent while shards are not enabled.

use std::sync::atomic::{AtomicU64, Ordering};

use super::{Metric, Section, counter, gauge};
use crate::Node;

pub(super) const METRICS: &[Metric] = &[
    gauge(Section::Regions, "lightcone_shard", "The number of this node's shard. Absent without shards.", |node, _| {
        node.shard().map(|shard| f64::from(shard.number))
    }),
    counter(
        Section::Regions,
        "lightcone_shard_forwarded_total",
        "Commands of plain clients and of the HTTP API that were sent to a shard. Absent without shards.",
        |node, _| count(node, &node.shards.forwarded),
    ),
    counter(
        Section::Regions,
        "lightcone_shard_redirected_total",
        "MOVED replies to cluster clients. Absent without shards.",
        |node, _| count(node, &node.shards.redirected),
    ),
    counter(
        Section::Regions,
        "lightcone_shard_failures_total",
        "Failed attempts to reach another shard for a client. Absent without shards.",
        |node, _| count(node, &node.shards.failed),
    ),
];

fn count(node: &Node, counter: &AtomicU64) -> Option<f64> {
    node.shard().map(|_| counter.load(Ordering::Relaxed) as f64)
}
