//! Estimates for a cluster beyond the measured sizes: its shards, and the costs that grow with the number of regions.
//! docs/reference/planning.md has the measurements from which they are extrapolated.

use serde::Serialize;

use crate::sizing::REPLICATION_SHARE_MAX;
use crate::{Capacity, Plan};

/// A large cluster, with one node for each shard in each region.
#[derive(Clone, Copy, PartialEq, Debug, Serialize)]
pub struct Scale {
    /// The regions.
    pub regions: f64,
    /// Shards with which a reference machine can apply its shard's writes.
    pub shards_for_writes: f64,
    /// Shards with which each node's data fits a local disk; `None`: the plan lacks a table's number of records.
    pub shards_for_disks: Option<f64>,
    /// Shards with which each node can index its records in a bucket.
    pub shards_for_buckets: Option<f64>,
    /// The bytes of each entry that name its dependencies.
    pub dependency_bytes: f64,
    /// Heartbeats that a node sends, bytes per second.
    pub idle_bytes_per_s: f64,
    /// The processor time of an idle node, in percent of a core.
    pub idle_core_percent: f64,
}

/// `None` for a cluster of one shard that is no larger than the measured ones.
pub(crate) fn scale(plan: &Plan, capacities: &[Capacity]) -> Option<Scale> {
    let shards = |of: &dyn Fn(&Capacity) -> Option<f64>, each: f64| {
        capacities.iter().try_fold(1.0, |most: f64, capacity| Some(most.max((of(capacity)? / each).ceil())))
    };
    let writes_per_node = plan.figures.machine_replicated_writes_per_s * REPLICATION_SHARE_MAX;
    let (regions, peers) = (plan.regions.len() as f64, plan.regions.len() as f64 - 1.0);
    let scale = Scale {
        regions,
        shards_for_writes: shards(&|it| Some(it.applied_writes_per_s), writes_per_node)?,
        shards_for_disks: shards(&|it| Some(it.storage?.data_bytes), DISK_DATA_BYTES),
        shards_for_buckets: shards(&|it| Some(it.storage?.records), BUCKET_RECORDS),
        dependency_bytes: peers * DEPENDENCY_BYTES,
        idle_bytes_per_s: peers * (PEER_BYTES_PER_S + regions * PEER_BYTES_PER_S_AND_REGION),
        idle_core_percent: IDLE_CORE_PERCENT + peers * PEER_CORE_PERCENT,
    };
    let is_sharded = scale.shards_for_writes > 1.0 || scale.shards_for_disks.is_some_and(|shards| shards > 1.0);
    (is_sharded || regions > REGIONS_MEASURED).then_some(scale)
}

const REGIONS_MEASURED: f64 = 10.0;
/// With space for compaction this needs a disk of 6 TB.
const DISK_DATA_BYTES: f64 = 2e12;
/// Their filters take about 1.3 GB of a node's memory.
const BUCKET_RECORDS: f64 = 1e9;
/// A replica id of one byte, and a sequence number of up to 268 million.
const DEPENDENCY_BYTES: f64 = 5.0;
const PEER_BYTES_PER_S: f64 = 1400.0;
/// Ten version vectors a second, before compression.
const PEER_BYTES_PER_S_AND_REGION: f64 = 10.0 * DEPENDENCY_BYTES;
const IDLE_CORE_PERCENT: f64 = 3.2;
/// From the runs with three and five regions.
const PEER_CORE_PERCENT: f64 = 0.42;

#[cfg(test)]
mod tests {
    use crate::{Forecast, Plan, forecast};

    fn forecast_of(regions: usize, records: u64) -> Forecast {
        let region =
            |at: usize| format!("[regions.r{at}]\nlatitude = {at}\nlongitude = {at}\nrequests_per_s = 10_000\n");
        let regions: String = (0..regions).map(region).collect();
        let text = format!("records = {records}\nvalue_bytes = 980\nwrites_percent = 20\n{regions}");
        forecast(&Plan::parse(&format!("{text}[figures]\ngrowth_percent = 0\n")).expect("a valid plan"))
    }

    #[test]
    fn fifty_regions_with_100_tb_get_an_estimate_and_a_small_cluster_none() {
        assert_eq!(forecast_of(3, 1_000_000).scale, None);
        let large = forecast_of(50, 100_000_000_000);
        let scale = large.scale.expect("beyond the measured sizes");
        // 100,000 writes/s / 15,000; 100 TB / 2 TB; 100 billion records / 1 billion.
        let shards = (scale.shards_for_writes, scale.shards_for_disks, scale.shards_for_buckets);
        assert_eq!((shards, scale.dependency_bytes), ((7.0, Some(50.0), Some(100.0)), 245.0));
        assert!(large.page().iter().any(|section| section.title.contains("estimates")));
    }
}
