//! The same load under other patterns: bytes between regions, machines, latency, and the price of each.

use serde::Serialize;

use crate::advice::Advice;
use crate::capacity::{Capacity, growth};
use crate::center::{center, two_centers};
use crate::distances::Distances;
use crate::figures::tenths;
use crate::latency::DISK_MS;
use crate::money::{compressed, entry_bytes, per_month, wan_price};
use crate::sizing::{Machines, write_share};
use crate::{Plan, Region};

/// A pattern, and its cost for the load of the plan.
#[derive(Clone, PartialEq, Debug, Serialize)]
pub struct Pattern {
    /// Its name.
    pub name: &'static str,
    /// Bytes between regions in a month.
    pub wan_bytes_per_month: f64,
    /// The sum in words, in bytes per second.
    pub arithmetic: &'static str,
    /// Machines in all regions. A machine of twice the reference size counts twice.
    pub machines: f64,
    /// Dollars for bytes and machines in a month: the least and the most.
    pub dollars_per_month: (f64, f64),
    /// The mean of all reads.
    pub read_ms: f64,
    /// The mean of all writes.
    pub write_ms: f64,
    /// The records that are away as long as the region is.
    pub lost_with_region: &'static str,
}

/// One region's traffic of all tables, per second.
struct Load<'a> {
    region: &'a Region,
    requests: f64,
    writes: f64,
    reads: f64,
    /// Bytes of writes and reads as clients send and get them.
    write_bytes: f64,
    read_bytes: f64,
    /// Bytes of writes as they travel between regions.
    entry_bytes: f64,
}

struct Outline {
    name: &'static str,
    arithmetic: &'static str,
    bytes_per_s: f64,
    machines: f64,
    read_ms: f64,
    write_ms: f64,
    lost_with_region: &'static str,
}

/// Every pattern that the regions allow, the recommended mixture first.
pub(crate) fn patterns(plan: &Plan, distances: &Distances, advice: &[Advice], capacities: &[Capacity]) -> Vec<Pattern> {
    let loads: Vec<Load<'_>> = plan.regions.iter().map(|region| load(plan, region)).collect();
    let for_losses = capacities.iter().map(|each| each.machines * each.machine_size).sum();
    let mut outlines = vec![recommended(plan, distances, advice, for_losses), one_region(plan, distances, &loads)];
    if loads.len() > 1 {
        outlines.push(full_replication(&loads, for_losses));
        outlines.push(home_regions(plan, distances, &loads, for_losses));
        outlines.push(partitioned(plan, distances, &loads));
    }
    if loads.len() > 2 {
        outlines.push(edge_caches(plan, distances, &loads));
    }
    outlines.into_iter().map(|outline| priced(plan, outline)).collect()
}

fn load<'a>(plan: &Plan, region: &'a Region) -> Load<'a> {
    let sum = |of: &dyn Fn(&crate::Table) -> f64| plan.tables.iter().map(of).sum::<f64>();
    Load {
        region,
        requests: region.requests_per_s,
        writes: sum(&|table| table.writes_per_s(region)),
        reads: sum(&|table| table.reads_per_s(region)),
        write_bytes: sum(&|table| table.writes_per_s(region) * table.value_bytes),
        read_bytes: sum(&|table| table.reads_per_s(region) * table.value_bytes),
        entry_bytes: sum(&|table| table.writes_per_s(region) * entry_bytes(plan, table)) * compressed(plan),
    }
}

/// The machines of one region for today's requests and writes, after growth.
fn machines_of(plan: &Plan, requests_per_s: f64, writes_per_s: f64) -> f64 {
    Machines::for_load(plan, requests_per_s * growth(plan), writes_per_s * growth(plan)).units()
}

fn all_writes(plan: &Plan) -> f64 {
    plan.requests_per_s() * write_share(plan)
}

fn priced(plan: &Plan, outline: Outline) -> Pattern {
    let bytes = per_month(outline.bytes_per_s);
    let (least, most) = wan_price(bytes, plan.prices.wan_per_gb);
    let machines = outline.machines * plan.prices.machine_per_month.unwrap_or(0.0);
    Pattern {
        name: outline.name,
        wan_bytes_per_month: bytes.round(),
        arithmetic: outline.arithmetic,
        machines: outline.machines,
        dollars_per_month: (least + machines, most + machines),
        read_ms: tenths(outline.read_ms),
        write_ms: tenths(outline.write_ms + DISK_MS),
        lost_with_region: outline.lost_with_region,
    }
}

/// Each table under the dials that are recommended for it.
fn recommended(plan: &Plan, distances: &Distances, advice: &[Advice], machines: f64) -> Outline {
    let mut bytes_per_s = 0.0;
    let (mut read, mut write) = (Mean::default(), Mean::default());
    for (table, advice) in plan.tables.iter().zip(advice) {
        let explained = &advice.explanation;
        for waits in &advice.latencies {
            let region = plan.region(&waits.region).expect("a region of the plan");
            let (writes, reads) = (table.writes_per_s(region), table.reads_per_s(region));
            let copies = explained.wan_bytes_per_write.unwrap_or(0) as f64 * compressed(plan);
            // A quorum read fetches the value from the other regions that it asks.
            let answers = (explained.read_answers.saturating_sub(1)) as f64 * table.value_bytes;
            let is_served_elsewhere = waits.served_by != region.name;
            let from_afar = if is_served_elsewhere { (writes + reads) * table.value_bytes } else { 0.0 };
            let is_forwarded = advice.home.as_ref().is_some_and(|home| *home != region.name) && !is_served_elsewhere;
            let passed_on = if is_forwarded { writes * table.value_bytes } else { 0.0 };
            bytes_per_s += writes * copies + reads * answers + from_afar + passed_on;
            read.add(reads, waits.read_ms);
            write.add(writes, (waits.write_ms - DISK_MS).max(0.0));
        }
    }
    let arithmetic = "by each table's dials";
    let lost_with_region = "see each table";
    // Machines are bought for the loss of a region, unless only one has anything.
    let is_alone = advice.iter().all(|advice| advice.explanation.regions == 1);
    let alone = || machines_of(plan, plan.requests_per_s(), all_writes(plan));
    let machines = if is_alone && distances.expected.regions.len() > 1 { alone() } else { machines };
    let (read_ms, write_ms) = (read.value(), write.value());
    Outline { name: "as recommended", arithmetic, bytes_per_s, machines, read_ms, write_ms, lost_with_region }
}

fn one_region(plan: &Plan, distances: &Distances, loads: &[Load<'_>]) -> Outline {
    let home = center(plan, distances);
    let (mut read, mut write) = (Mean::default(), Mean::default());
    let mut bytes_per_s = 0.0;
    for load in loads {
        let way_ms = distances.ms(&load.region.name, home);
        read.add(load.reads, way_ms);
        write.add(load.writes, way_ms);
        bytes_per_s += if load.region.name == home { 0.0 } else { load.read_bytes + load.write_bytes };
    }
    Outline {
        name: "one region",
        arithmetic: "remote requests x value",
        bytes_per_s,
        machines: machines_of(plan, plan.requests_per_s(), all_writes(plan)),
        read_ms: read.value(),
        write_ms: write.value(),
        lost_with_region: "everything",
    }
}

fn full_replication(loads: &[Load<'_>], machines: f64) -> Outline {
    Outline {
        name: "full replication",
        arithmetic: "writes x entry x other regions",
        bytes_per_s: copies(loads),
        machines,
        read_ms: 0.0,
        write_ms: 0.0,
        lost_with_region: "the last writes",
    }
}

fn copies(loads: &[Load<'_>]) -> f64 {
    loads.iter().map(|load| load.entry_bytes).sum::<f64>() * (loads.len() - 1) as f64
}

fn home_regions(plan: &Plan, distances: &Distances, loads: &[Load<'_>], machines: f64) -> Outline {
    let away = plan.figures.away_percent / 100.0;
    let passed_on: f64 = loads.iter().map(|load| load.write_bytes * away).sum();
    Outline {
        name: "home regions",
        arithmetic: "full replication + forwarded writes x value",
        bytes_per_s: copies(loads) + passed_on,
        machines,
        read_ms: 0.0,
        write_ms: away * way_ms(distances, loads, |load| load.writes),
        lost_with_region: "the last writes",
    }
}

fn partitioned(plan: &Plan, distances: &Distances, loads: &[Load<'_>]) -> Outline {
    let away = plan.figures.away_percent / 100.0;
    // A region's records are nowhere else, so no other one could serve its users.
    let machines = loads.iter().map(|load| machines_of(plan, load.requests, load.writes)).sum();
    Outline {
        name: "partitioned data",
        arithmetic: "forwarded requests x value",
        bytes_per_s: loads.iter().map(|load| (load.read_bytes + load.write_bytes) * away).sum(),
        machines,
        read_ms: away * way_ms(distances, loads, |load| load.reads),
        write_ms: away * way_ms(distances, loads, |load| load.writes),
        lost_with_region: "all of its data",
    }
}

/// Two regions have the records, and the others keep copies of what is read there.
fn edge_caches(plan: &Plan, distances: &Distances, loads: &[Load<'_>]) -> Outline {
    let misses = plan.figures.cache_misses_percent / 100.0;
    let mains = two_centers(plan, distances);
    let (mut read, mut write) = (Mean::default(), Mean::default());
    // Both regions follow each other, and either one must do for both.
    let mut bytes_per_s: f64 = loads.iter().map(|load| load.entry_bytes).sum();
    let (mut for_mains, mut for_caches) = (0.0, 0.0);
    for load in loads {
        let way_ms = mains.iter().map(|main| distances.ms(&load.region.name, main)).fold(f64::INFINITY, f64::min);
        read.add(load.reads, misses * way_ms);
        write.add(load.writes, way_ms);
        if mains.contains(&load.region.name.as_str()) {
            for_mains += load.requests;
        } else {
            bytes_per_s += load.write_bytes + load.read_bytes * misses;
            for_mains += load.writes + load.reads * misses;
            for_caches += machines_of(plan, load.reads, 0.0);
        }
    }
    Outline {
        name: "edge caches, two regions",
        arithmetic: "writes x entry + writes and read misses at caches x value",
        bytes_per_s,
        machines: mains.len() as f64 * machines_of(plan, for_mains, all_writes(plan)) + for_caches,
        read_ms: read.value(),
        write_ms: write.value(),
        lost_with_region: "the last writes",
    }
}

/// The mean way from a region to any other one.
fn way_ms(distances: &Distances, loads: &[Load<'_>], weight: impl Fn(&Load<'_>) -> f64) -> f64 {
    let mut mean = Mean::default();
    for from in loads {
        let others = loads.iter().filter(|to| to.region.name != from.region.name);
        let ways: f64 = others.map(|to| distances.ms(&from.region.name, &to.region.name)).sum();
        mean.add(weight(from), ways / (loads.len() - 1) as f64);
    }
    mean.value()
}

/// A mean by weights; 0 without any.
#[derive(Default)]
struct Mean {
    sum: f64,
    weight: f64,
}

impl Mean {
    fn add(&mut self, weight: f64, value: f64) {
        self.sum += weight * value;
        self.weight += weight;
    }

    fn value(&self) -> f64 {
        if self.weight > 0.0 { self.sum / self.weight } else { 0.0 }
    }
}

#[cfg(test)]
mod tests;
