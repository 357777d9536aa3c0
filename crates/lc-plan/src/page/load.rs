//! Load and loss: capacity, the way back after the loss of a region, and the price of everything.

use super::Section;
use crate::Forecast;
use crate::figures::{bytes, count, dollars, ms, plain, span, tenths};

/// The need of each region while another one is lost.
pub(super) fn capacity(forecast: &Forecast) -> Section {
    let title = "Capacity with any one region down";
    let mut section = Section::new(
        title,
        ["region", "required requests/s", "has", "missing", "writes/s on each node", "machines", "arithmetic"],
    );
    for each in &forecast.capacities {
        let known = |number: Option<f64>| number.map_or("-".to_owned(), count);
        section.row([
            each.region.clone(),
            count(each.needed_per_s),
            known(each.capacity_per_s),
            known(each.missing_per_s.filter(|missing| *missing > 0.0)),
            count(each.applied_writes_per_s),
            match each.machine_size > 1.0 {
                true => format!("{} of size {}", count(each.machines), count(each.machine_size)),
                false => count(each.machines),
            },
            each.arithmetic.clone(),
        ]);
    }
    if forecast.capacities.iter().any(|each| each.machine_size > 1.0) {
        section.notes.push(LARGE_MACHINES.to_owned());
    }
    if forecast.capacities.iter().map(|each| each.machines).sum::<f64>() > NODES_MAX {
        section.notes.push(format!("a shard has at most {NODES_MAX} nodes: use faster machines, or more shards"));
    }
    section
}

/// Each node's disk and memory.
pub(super) fn storage(forecast: &Forecast) -> Section {
    let mut section = Section::new("Disk and memory of each node", ["region", "records", "data", "disk", "memory"]);
    for each in &forecast.capacities {
        let [records, data, disk, memory] = match each.storage {
            Some(it) => [count(it.records), bytes(it.data_bytes), bytes(it.disk_bytes), bytes(it.memory_bytes)],
            None => ["unknown"; 4].map(str::to_owned),
        };
        section.row([each.region.clone(), records, data, disk, memory]);
    }
    let note = match forecast.capacities.iter().all(|each| each.storage.is_some()) {
        true => "disk = 3 x data + 4.8 GB of journal and reserve; memory holds cached_percent of the records",
        false => "set `records` for every table, such as records = 1_000_000",
    };
    section.notes.push(note.to_owned());
    section
}

/// The shards and the overhead of a large cluster.
pub(super) fn scale(forecast: &Forecast) -> Section {
    let mut section = Section::new("Large cluster (estimates)", ["figure", "estimate", "basis"]);
    let Some(scale) = forecast.scale else { return section };
    let shards =
        |for_data: Option<f64>| for_data.map_or("unknown".to_owned(), |it| count(it.max(scale.shards_for_writes)));
    for (figure, estimate, basis) in [
        ("shards for the writes", count(scale.shards_for_writes), "a reference machine applies its shard's writes"),
        ("shards with local disks", shards(scale.shards_for_disks), "and stores at most 2 TB of data"),
        ("shards with buckets", shards(scale.shards_for_buckets), "and indexes at most a billion records"),
        (
            "dependencies in each write",
            format!("{} bytes", count(scale.dependency_bytes)),
            "5 bytes for each other region",
        ),
        ("heartbeats of each node", format!("{} kB/s", count(scale.idle_bytes_per_s / 1000.0)), "with a home table"),
        ("an idle node", format!("{} % of a core", plain(tenths(scale.idle_core_percent))), "with a home table"),
    ] {
        section.row([figure.to_owned(), estimate, basis.to_owned()]);
    }
    section.notes.push(EXTRAPOLATED.to_owned());
    section
}

const EXTRAPOLATED: &str = "extrapolated from runs of up to 10 regions with little data; no cluster of this size was run. \
    Each shard needs a node in every region, and there are at most 256 shards. The other sections assume one shard";
const LARGE_MACHINES: &str = "every node applies every write, so more nodes do not help here. Size N is a machine N times \
    as fast as the reference; measure yours, because a node applies writes on one core. Shards or a placement also reduce the writes";
const NODES_MAX: f64 = 127.0;

/// The phases of each table's way back, and its loss.
pub(super) fn failover(forecast: &Forecast) -> Section {
    let mut section = Section::new("Region failure timeline", ["table", "phase", "duration"]);
    for advice in &forecast.tables {
        let failover = &advice.failover;
        let mut name = failover.table.clone();
        for phase in &failover.phases {
            section.row([std::mem::take(&mut name), phase.name.to_owned(), span(phase.least_s, phase.most_s)]);
        }
        let all = match failover.most_s {
            Some(most_s) => span(failover.least_s, most_s),
            None => "until the region is back".to_owned(),
        };
        section.row([name, "recovery time (RTO)".to_owned(), all]);
        section.row([String::new(), "data loss (RPO)".to_owned(), failover.lost_words.clone()]);
    }
    section
}

/// The same load under each pattern.
pub(super) fn patterns(forecast: &Forecast) -> Section {
    let headings = ["pattern", "WAN", "machines", "price", "read", "write", "lost in a region failure", "WAN formula"];
    let mut section = Section::new("Cost per month, compared with alternatives", headings);
    for pattern in &forecast.patterns {
        section.row([
            pattern.name.to_owned(),
            bytes(pattern.wan_bytes_per_month),
            count(pattern.machines),
            dollars(pattern.dollars_per_month),
            ms(pattern.read_ms),
            ms(pattern.write_ms),
            pattern.lost_with_region.to_owned(),
            pattern.arithmetic.to_owned(),
        ]);
    }
    if !forecast.prices_include_machines {
        section.notes.push(
            "the prices cover WAN traffic only; to include machines, set machine_per_month in [prices]".to_owned(),
        );
    }
    if let Some(outage) = &forecast.outage {
        let verdict = if outage.pays {
            "additional regions pay for themselves"
        } else {
            "additional regions do NOT pay for themselves"
        };
        section.notes.push(format!("{verdict}: {}", outage.arithmetic));
    }
    section
}

/// The figures behind all of it.
pub(super) fn figures(forecast: &Forecast) -> Section {
    let mut section = Section::new("Assumptions: [figures] and [prices] of the plan", ["setting", "value", "from"]);
    for figure in &forecast.figures {
        section.row([figure.setting.to_owned(), figure.value.clone(), figure.source.to_owned()]);
    }
    section
}
