//! The machines of one region. In a single shard, every node applies every write and stores every record. More nodes
//! therefore serve more clients, but more writes or records need a larger machine, or shards (scale.rs).

use serde::Serialize;

use crate::capacity::growth;
use crate::{Plan, Table};

/// The machines for a load.
#[derive(Clone, Copy, PartialEq, Debug)]
pub(crate) struct Machines {
    pub count: f64,
    /// Each machine's speed, as a multiple of the plan's reference machine.
    pub size: f64,
}

/// The data of a region, and what each of its nodes needs for it.
#[derive(Clone, Copy, PartialEq, Debug, Serialize)]
pub struct Storage {
    /// Records, with growth.
    pub records: f64,
    /// Their size on disk, before compression.
    pub data_bytes: f64,
    /// The disk for the records, their compaction, the journal and the reserve.
    pub disk_bytes: f64,
    /// The memory in which the cache holds the frequently read records.
    pub memory_bytes: f64,
}

impl Machines {
    /// Machines for the clients' `requests_per_s`, in a region whose nodes each apply `writes_per_s`.
    pub fn for_load(plan: &Plan, requests_per_s: f64, writes_per_s: f64) -> Machines {
        let figures = &plan.figures;
        let replication = writes_per_s / figures.machine_replicated_writes_per_s;
        let size = (replication / REPLICATION_SHARE_MAX).ceil().max(1.0);
        // A node does not apply its own clients' writes a second time.
        let own_writes_per_s = (requests_per_s * write_share(plan)).min(writes_per_s);
        let clients = requests_per_s / figures.machine_requests_per_s
            - own_writes_per_s / figures.machine_replicated_writes_per_s;
        // The small term keeps a rounding error from adding a machine.
        Machines { count: (clients / (size - replication) - 1e-9).ceil().max(1.0), size }
    }

    /// The number of reference machines that cost as much.
    pub fn units(self) -> f64 {
        self.count * self.size
    }
}

/// The share of all requests that write.
pub(crate) fn write_share(plan: &Plan) -> f64 {
    plan.tables.iter().map(|table| table.requests_percent * table.writes_percent / 10_000.0).sum()
}

/// The storage for these tables; `None` if the number of records of one is unknown.
pub(crate) fn storage(plan: &Plan, tables: &[&Table]) -> Option<Storage> {
    let (mut records, mut bytes) = (0.0, 0.0);
    for table in tables {
        let count = table.records? * growth(plan);
        records += count;
        bytes += count * table.value_bytes;
    }
    let data_bytes = bytes + records * ROW_OVERHEAD_BYTES;
    let cache_bytes = (bytes + records * CACHE_OVERHEAD_BYTES) * plan.figures.cached_percent / 100.0;
    Some(Storage {
        records: records.round(),
        data_bytes: data_bytes.round(),
        disk_bytes: (data_bytes * COMPACTION_FACTOR + JOURNAL_AND_RESERVE_BYTES).round(),
        // The inverse of the default `cache_bytes`: half of what remains of 75 % of the memory after 256 MiB.
        memory_bytes: ((2.0 * cache_bytes + 256.0 * MIB) / 0.75).max(MEMORY_BYTES_MIN).round(),
    })
}

/// Beyond this share of a machine, a node has too little time left for clients and for catching up.
pub(crate) const REPLICATION_SHARE_MAX: f64 = 0.5;
/// A row's metadata: see docs/formats/rows.md.
const ROW_OVERHEAD_BYTES: f64 = 20.0;
/// A key and value of 176 bytes take 290 bytes of the cache: see docs/reference/limits.md.
const CACHE_OVERHEAD_BYTES: f64 = 114.0;
/// The records, overwritten versions that await compaction, and the copy that a compaction writes.
const COMPACTION_FACTOR: f64 = 3.0;
const MIB: f64 = 1024.0 * 1024.0;
/// The defaults of `journal_retain_bytes` and `disk_reserve_bytes`.
const JOURNAL_AND_RESERVE_BYTES: f64 = (4096.0 + 512.0) * MIB;
const MEMORY_BYTES_MIN: f64 = 1e9;

#[cfg(test)]
mod tests {
    use crate::{Capacity, Plan, forecast};

    fn capacities(text: &str) -> Vec<Capacity> {
        forecast(&Plan::parse(&format!("{text}[figures]\ngrowth_percent = 0\n")).expect("a valid plan")).capacities
    }

    #[test]
    fn a_small_region_needs_a_machine_that_applies_the_writes_of_a_large_one() {
        let plan = "writes_percent = 80\n[regions.us-east]\nrequests_per_s = 100_000\n\
            [regions.us-west]\nrequests_per_s = 1000\n[regions.ap-northeast]\nrequests_per_s = 100\n";
        let small = &capacities(plan)[2];
        // 80,880 writes/s / 30,000 = 2.7 machines, which may be half of each node: 6.
        assert_eq!((small.applied_writes_per_s, small.machines, small.machine_size), (80_880.0, 1.0, 6.0));
    }

    #[test]
    fn a_region_neither_applies_nor_stores_a_table_that_stays_elsewhere() {
        let plan = "writes_percent = 50\nvalue_bytes = 980\n\
            [regions.us-east]\nrequests_per_s = 1000\n[regions.eu-west]\nrequests_per_s = 1000\n\
            [tables.carts]\nrecords = 1_000_000\n[tables.invoices]\nrecords = 9_000_000\nstays_in = \"eu-west\"\n";
        let all = capacities(plan);
        assert_eq!((all[0].applied_writes_per_s, all[1].applied_writes_per_s), (500.0, 1000.0));
        let [us, eu] = [0, 1].map(|at| all[at].storage.expect("every table has its records"));
        assert_eq!((us.data_bytes, eu.data_bytes), (1e9, 10e9));
        // 3 x 10 GB + 4.5 GiB. A fifth of 10 million x 1,094 bytes is 2.19 GB of cache: (2 x 2.19 + 0.27) / 0.75.
        assert_eq!([eu.disk_bytes, eu.memory_bytes].map(|bytes| (bytes / 1e8).round()), [348.0, 62.0]);
    }

    #[test]
    fn storage_is_unknown_without_a_number_of_records() {
        assert_eq!(capacities("[regions.us-east]\nusers = 1\n")[0].storage, None);
    }
}
