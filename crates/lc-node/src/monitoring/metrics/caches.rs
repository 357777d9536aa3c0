//! The metrics of cache tables.

use super::{Metric, Section, counter, gauge};

pub(super) const METRICS: &[Metric] = &[
    gauge(
        Section::Records,
        "lightcone_cache_tables_bytes",
        "Size of all cache tables on this node. Absent while their keys are being counted.",
        |node, _| node.member.read().cache_sizes().iter().map(|cache| Some(cache.size?.1 as f64)).sum(),
    ),
    counter(
        Section::Records,
        "lightcone_keys_evicted_total",
        "Keys that this node has evicted from cache tables.",
        |node, _| Some(node.member.read().evicted_keys() as f64),
    ),
];
