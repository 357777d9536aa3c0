//! The guarantees and costs of a policy in a given cluster, in words and numbers.

use lc_crdt::Merge;
use serde::Serialize;

use crate::{
    Ack, Failover, Home, Placement, Policy, REGIONS_FOR_FAILOVER, Read, Region, Topology, Writers, merge_text,
};

mod exclusion;
pub(crate) mod latencies;
mod pacelc;
mod rows;

pub use exclusion::Exclusion;

/// Measurements of a table. By default every value is unknown.
#[derive(Clone, PartialEq, Debug, Default, Serialize)]
pub struct Measured {
    /// Writes of one region that no other region holds, as far as it knows.
    pub unheld_writes: Option<u64>,
    /// The time since the oldest of these writes was acknowledged, ms.
    pub unheld_ms: Option<u64>,
    /// Whether the count was stopped early, so that there may be more such writes.
    pub unheld_at_least: bool,
    /// Bytes of an entry between regions, on average.
    pub entry_bytes: Option<u64>,
    /// The interval of heartbeats between regions, ms.
    pub heartbeat_ms: Option<u64>,
}

/// The guarantees and costs of a policy: as JSON, and for people by [`Explanation::rows`].
#[derive(Clone, PartialEq, Debug, Serialize)]
pub struct Explanation {
    /// `PA/EL`, `PC/EC`, `PC/EL` or `PA/EC`.
    pub pacelc: String,
    /// The meaning of the class for this policy.
    pub pacelc_words: String,
    /// The region or regions that execute a write.
    pub decides: String,
    /// N: regions that hold the table's records.
    pub regions: usize,
    /// Regions of the cluster that never get its bytes: clients there are refused.
    pub not_held_in: Vec<String>,
    /// Regions that are receiving the table's records: they refuse clients, and count for no promise yet.
    #[serde(skip)]
    pub arriving: Vec<String>,
    /// W: regions that hold a write before the client hears OK, the executing one among them.
    pub write_acks: usize,
    /// R: regions whose answers make a read, including the region that the client asked.
    pub read_answers: usize,
    /// W + R > N: at least one answer of a read comes from a region that holds the last acknowledged write.
    pub overlap: bool,
    /// Whether a read sees every acknowledged write: by overlap, or by asking the home region.
    pub sees_every_write: bool,
    /// The number of other regions that may be lost while writes are still acknowledged.
    pub failures_write: usize,
    /// The number of other regions that may be lost while reads are still answered.
    pub failures_read: usize,
    /// The round trips that a write waits for.
    pub write_waits: String,
    /// The round trips that a read waits for.
    pub read_waits: String,
    /// The least latency by region; only regions that hold the table.
    pub floors: Vec<Latency>,
    /// The writes that are lost if a region is lost now.
    pub rpo: String,
    /// The writes that are lost if one machine is lost now.
    pub rpo_machine: String,
    /// The number of acknowledged writes that would be lost with a region; `None`: unknown.
    pub rpo_writes: Option<u64>,
    /// The age of the oldest write that would be lost, ms; `None`: unknown.
    pub rpo_ms: Option<u64>,
    /// Bytes that cross between regions for one write, before compression; `None`: unknown.
    pub wan_bytes_per_write: Option<u64>,
    /// The guarantees that each dial rules out.
    pub excludes: Vec<Exclusion>,
    /// Consequences that may surprise the user.
    pub warnings: Vec<String>,
}

/// The time that a region's clients wait for other regions, ms. In tenths, with floors rounded down; `None`: unknown.
#[derive(Clone, PartialEq, Debug, Serialize)]
pub struct Latency {
    /// The region.
    pub region: String,
    /// A write, by light in fibre.
    pub write_floor_ms: Option<f64>,
    /// A write, by measured round trips.
    pub write_measured_ms: Option<f64>,
    /// A read, by light in fibre.
    pub read_floor_ms: Option<f64>,
    /// A read, by measured round trips.
    pub read_measured_ms: Option<f64>,
}

/// N, W and R, and the guarantees that follow from them.
struct Counts {
    regions: usize,
    acks: usize,
    answers: usize,
    overlap: bool,
    /// Whether a read meets every acknowledged write.
    sees_all: bool,
    /// Regions of the cluster, whether they hold the table or not.
    cluster: usize,
}

/// Explains the guarantees and costs of `policy` in this cluster. A policy that cannot be kept yet is explained as if
/// it could.
pub fn explain(policy: &Policy, topology: &Topology, measured: &Measured) -> Explanation {
    explain_towards(policy, None, topology, measured)
}

/// Explains a table that is moving to `target`. The regions that hold the table now keep its promises; arriving regions
/// get its bytes and count nowhere.
pub fn explain_towards(
    policy: &Policy,
    target: Option<&Placement>,
    topology: &Topology,
    measured: &Measured,
) -> Explanation {
    let counts = Counts::of(policy, topology);
    let (pacelc, pacelc_words) = pacelc::class(policy, &counts);
    let (rpo, rpo_writes, rpo_ms) = lost_with_a_region(&counts, measured);
    let wanted = |region: &String| target.is_some_and(|target| target.holds(region));
    let (arriving, not_held_in): (Vec<String>, Vec<String>) =
        policy.not_held_in(topology).into_iter().partition(wanted);
    let others = (counts.regions.saturating_sub(1) + arriving.len()) as u64;
    let outside = not_held_in.len() as u64;
    Explanation {
        pacelc,
        pacelc_words,
        decides: decides(policy, topology),
        regions: counts.regions,
        not_held_in: not_held_in.clone(),
        arriving: arriving.clone(),
        write_acks: counts.acks,
        read_answers: counts.answers,
        overlap: counts.overlap,
        sees_every_write: counts.sees_all,
        failures_write: failures_write(policy, &counts),
        failures_read: failures_read(policy, &counts),
        write_waits: write_waits(policy, &counts),
        read_waits: read_waits(policy, &counts),
        floors: policy.regions(topology).into_iter().map(|region| latency(policy, topology, region)).collect(),
        rpo,
        rpo_machine: lost_with_a_machine(policy, topology, &counts),
        rpo_writes,
        rpo_ms,
        wan_bytes_per_write: measured
            .entry_bytes
            .map(|bytes| bytes.saturating_mul(others).saturating_add(WITHHELD_BYTES * outside)),
        excludes: exclusion::exclusions(policy, &not_held_in, &arriving),
        warnings: warnings(policy, target, topology, &counts, measured),
    }
}

impl Counts {
    fn of(policy: &Policy, topology: &Topology) -> Counts {
        let regions = policy.region_count(topology);
        let (acks, answers) = (policy.ack.needed(regions), policy.read.answers());
        let overlap = acks + answers > regions;
        let sees_all = overlap || policy.read == Read::Strong;
        Counts { regions, acks, answers, overlap, sees_all, cluster: topology.regions.len() }
    }
}

fn decides(policy: &Policy, topology: &Topology) -> String {
    match &policy.writers {
        Writers::Any => {
            let rule = match &policy.merge {
                Merge::Json(_) | Merge::Function(_) => policy.merge.name().to_owned(),
                merge => merge_text::print(merge),
            };
            format!("the receiving region; concurrent writes from different regions are resolved by merge={rule}")
        }
        Writers::Home(home) => {
            let who = match home {
                Home::Unsaid => "the record's home region".to_owned(),
                Home::Region(name) => name.clone(),
                Home::Segment(number) => format!("the region named in segment {number} of the key"),
                Home::Hash(names) if names.is_empty() => {
                    let names: Vec<&str> = policy.regions(topology).iter().map(|region| region.name.as_str()).collect();
                    format!("one of {}, chosen by the key's slot", names.join(", "))
                }
                Home::Hash(names) => format!("one of {}, chosen by the key's slot", names.join(", ")),
            };
            if matches!(&policy.placement, Placement::Regions(names) if names.len() == 1) {
                return format!(
                    "{who}; no other region stores the table, so if it fails, reads and writes are unavailable until it returns"
                );
            }
            let lost = match &policy.failover {
                _ if policy.consensus => {
                    "a majority of regions commits each write; if the primary fails, another region takes over \
                    within seconds, and no write is stranded"
                }
                Failover::Manual => "if it fails, writes are unavailable until an operator fails over",
                Failover::Auto(_) if topology.regions.len() < REGIONS_FOR_FAILOVER && topology.allows_failover() => {
                    "if its primary fails, another node takes over within seconds, provided that most nodes are up"
                }
                Failover::Auto(_) => "if it fails, the table fails over to another region within seconds",
            };
            format!("{who}; the other regions forward writes to it; {lost}")
        }
    }
}

fn failures_write(policy: &Policy, counts: &Counts) -> usize {
    match policy.writers {
        Writers::Any => counts.regions.saturating_sub(counts.acks),
        Writers::Home(_) if !policy.failover.is_auto() => 0,
        Writers::Home(_) if policy.ack == Ack::InSync => {
            (counts.cluster.saturating_sub(1) / 2).min(counts.regions.saturating_sub(1))
        }
        // Most regions must agree that the home is lost, and those that agree must have every acknowledged write.
        Writers::Home(_) => {
            let without_loss = if counts.acks > 1 { counts.acks - 1 } else { counts.regions.saturating_sub(1) };
            let acknowledged = counts.regions.saturating_sub(counts.acks);
            (counts.cluster.saturating_sub(1) / 2).min(without_loss).min(acknowledged)
        }
    }
}

fn failures_read(policy: &Policy, counts: &Counts) -> usize {
    match policy.read {
        // Only the key's primary counts, and so reads continue whenever a failover lets writes continue.
        Read::Bounded(_) if policy.writers != Writers::Any => failures_write(policy, counts),
        // Nothing is known of a lost region, so no read can prove its freshness until the region is removed from the
        // cluster.
        Read::Bounded(_) => 0,
        Read::Strong => failures_write(policy, counts),
        Read::Eventual | Read::Causal | Read::Session | Read::Quorum(_) => {
            counts.regions.saturating_sub(counts.answers)
        }
    }
}

fn write_waits(policy: &Policy, counts: &Counts) -> String {
    let acks = match counts.acks {
        _ if policy.ack == Ack::Leases => "1 round trip to the farthest region".to_owned(),
        0 | 1 if policy.ack == Ack::InSync => "1 round trip within the region, to its other nodes".to_owned(),
        0 | 1 if policy.ack.zones() == 2 => "1 round trip within the region, to another zone".to_owned(),
        0 | 1 if policy.ack.zones() > 2 => {
            format!("1 round trip within the region, to {} other zones", policy.ack.zones() - 1)
        }
        0 | 1 => "no other region".to_owned(),
        2 => "1 round trip to the nearest other region".to_owned(),
        acks => format!("1 round trip to the {} nearest other region", ordinal(acks - 1)),
    };
    match policy.writers {
        Writers::Any => acks,
        Writers::Home(_) => format!("1 round trip to the home region (none from within it), and from there {acks}"),
    }
}

fn read_waits(policy: &Policy, counts: &Counts) -> String {
    match policy.read {
        Read::Eventual | Read::Causal => "no other region".to_owned(),
        Read::Session => {
            "no other region; after a change of region, at most the replication of the writes that the session has seen"
                .to_owned()
        }
        Read::Bounded(_) => "no other region while local data is fresh enough, otherwise 1 round trip".to_owned(),
        Read::Quorum(_) => match counts.answers {
            0 | 1 => "no other region".to_owned(),
            2 => "1 round trip to the nearest other region".to_owned(),
            answers => format!("1 round trip to the {} nearest other region", ordinal(answers - 1)),
        },
        Read::Strong if policy.ack == Ack::Leases => {
            "no other region, unless the key is being written; 1 round trip to the primary without a read lease"
                .to_owned()
        }
        Read::Strong => "1 round trip to the primary".to_owned(),
    }
}

fn ordinal(number: usize) -> String {
    let ending = match (number % 10, number % 100) {
        (_, 11..=13) => "th",
        (1, _) => "st",
        (2, _) => "nd",
        (3, _) => "rd",
        _ => "th",
    };
    format!("{number}{ending}")
}

fn latency(policy: &Policy, topology: &Topology, region: &Region) -> Latency {
    let down = |ms: f64| (ms * 10.0).floor() / 10.0;
    let near = |ms: f64| (ms * 10.0).round() / 10.0;
    Latency {
        region: region.name.clone(),
        write_floor_ms: latencies::write_floor_ms(policy, topology, region).map(down),
        write_measured_ms: latencies::write_measured_ms(policy, topology, region).map(near),
        read_floor_ms: latencies::read_floor_ms(policy, topology, region).map(down),
        read_measured_ms: latencies::read_measured_ms(policy, topology, region).map(near),
    }
}

fn lost_with_a_region(counts: &Counts, measured: &Measured) -> (String, Option<u64>, Option<u64>) {
    if counts.regions == 1 {
        return ("everything: no other region stores the table".to_owned(), None, None);
    }
    if counts.acks > 1 {
        let words = format!("no acknowledged writes: {} regions store each write", counts.acks);
        return (words, Some(0), Some(0));
    }
    let least = if measured.unheld_at_least { "at least " } else { "" };
    let words = match (measured.unheld_writes, measured.unheld_ms) {
        (None, _) => "unknown: the number of unreplicated writes was not reported".to_owned(),
        (Some(0), _) => "nothing at the moment: other regions have every write".to_owned(),
        (Some(writes), None) => format!("{least}{writes} writes of unknown age that no other region has"),
        (Some(writes), Some(ms)) => format!("{least}{writes} writes from the last {ms} ms that no other region has"),
    };
    let ms = if measured.unheld_writes == Some(0) { Some(0) } else { measured.unheld_ms };
    (words, measured.unheld_writes, measured.unheld_writes.and(ms))
}

/// A machine that holds the only copy of a write takes the write along.
fn lost_with_a_machine(policy: &Policy, topology: &Topology, counts: &Counts) -> String {
    if counts.acks > 1 {
        return "no acknowledged writes: other regions store each write".to_owned();
    }
    if policy.ack == Ack::InSync && policy.regions(topology).iter().any(|region| region.nodes > 1) {
        return "no acknowledged writes: the other nodes of the region store each write".to_owned();
    }
    if policy.ack.zones() > 1 {
        return format!("no acknowledged writes: {} zones of the region store each write", policy.ack.zones());
    }
    let has_neighbours = policy.regions(topology).iter().any(|region| region.zone_count() > 1);
    match (has_neighbours, counts.regions) {
        (true, _) => "its last writes, if no other node has them yet; ack=zones(2) would keep them".to_owned(),
        (false, 0 | 1) => "everything: no other machine stores the table".to_owned(),
        (false, _) => "as much as its region, which has one zone".to_owned(),
    }
}

fn warnings(
    policy: &Policy,
    target: Option<&Placement>,
    topology: &Topology,
    counts: &Counts,
    measured: &Measured,
) -> Vec<String> {
    let mut warnings = Vec::new();
    if !counts.sees_all && policy.writers == Writers::Any && (counts.acks > 1 || counts.answers > 1) {
        let enough = counts.regions + 1 - counts.acks.min(counts.regions);
        warnings.push(format!(
            "W + R = {} does not exceed N = {}: a read may miss an acknowledged write; read=quorum({enough}) would not",
            counts.acks + counts.answers,
            counts.regions
        ));
    }
    if counts.regions > 1 && counts.acks == counts.regions && policy.writers == Writers::Any {
        warnings.push(
            "every region of the table must acknowledge each write, so one region failure stops all acknowledgements"
                .to_owned(),
        );
    }
    if matches!(target.unwrap_or(&policy.placement), Placement::Regions(_)) {
        warnings.push("the placement lists its regions, so a new region does not get the table".to_owned());
    }
    if policy.merge == crate::Merge::Lww && policy.writers == Writers::Any && counts.regions > 1 {
        warnings.push(
            "with merge=lww, concurrent increments overwrite each other; use merge=typed for counters and stock"
                .to_owned(),
        );
    }
    warnings.extend(too_few_zones(policy, topology));
    warnings.extend(placeless(policy, topology));
    warnings.extend(topology.impossible().into_iter().map(|each| {
        format!(
            "the round trip from {} to {} took {:.1} ms, but light needs {:.1} ms: the coordinates of one region are wrong",
            each.from, each.to, each.measured_ms, each.floor_ms
        )
    }));
    warnings.extend(too_slow(policy, topology));
    warnings.extend(young_bound(policy, topology, measured));
    warnings
}

/// Regions that have fewer zones than the table asks for, while another region has enough.
fn too_few_zones(policy: &Policy, topology: &Topology) -> Option<String> {
    let wanted = usize::from(policy.ack.zones());
    let few = policy.regions(topology).into_iter().filter(|region| region.zone_count() < wanted);
    let few: Vec<String> = few.map(|region| format!("{} has {}", region.name, region.zone_words())).collect();
    (!few.is_empty())
        .then(|| format!("{}: writes there are refused, because {} needs {wanted}", few.join(", "), policy.ack))
}

fn placeless(policy: &Policy, topology: &Topology) -> Option<String> {
    let regions = policy.regions(topology).into_iter();
    let names: Vec<&str> =
        regions.filter(|region| region.distance_km(region).is_none()).map(|region| region.name.as_str()).collect();
    let waits = policy.writers == Writers::Any && (policy.ack.needed(policy.region_count(topology)) > 1)
        || matches!(policy.read, Read::Quorum(2..) | Read::Bounded(_));
    (waits && !names.is_empty())
        .then(|| format!("the coordinates of {} are not set, so the minimum latency is unknown", names.join(", ")))
}

/// Regions that could answer in time by the speed of light, but whose measured round trips exceed the policy's
/// timeouts.
fn too_slow(policy: &Policy, topology: &Topology) -> Vec<String> {
    let mut warnings = Vec::new();
    for region in policy.regions(topology) {
        let write =
            latencies::write_measured_ms(policy, topology, region).filter(|&ms| ms > policy.ack_timeout_ms as f64);
        if let Some(ms) = write {
            let (name, timeout) = (&region.name, policy.ack_timeout_ms);
            warnings
                .push(format!("a write in {name} takes {ms:.1} ms as measured, longer than ack_timeout_ms={timeout}"));
        }
        let quorum = matches!(policy.read, Read::Quorum(_));
        let read =
            latencies::read_measured_ms(policy, topology, region).filter(|&ms| quorum && ms > policy.wait_ms as f64);
        if let Some(ms) = read {
            let (name, wait) = (&region.name, policy.wait_ms);
            warnings.push(format!("a read in {name} takes {ms:.1} ms as measured, longer than wait_ms={wait}"));
        }
    }
    warnings
}

/// Regions that hear from the others too rarely for the bound, so that some of their reads have to go elsewhere.
fn young_bound(policy: &Policy, topology: &Topology, measured: &Measured) -> Option<String> {
    let Read::Bounded(ms) = policy.read else { return None };
    let heartbeat_ms = measured.heartbeat_ms.unwrap_or(0) as f64;
    let farthest =
        |region: &Region| latencies::measured_to_all(policy, topology, region).and_then(|all| all.last().copied());
    let late = |region: &&Region| farthest(region).is_some_and(|rtt_ms| rtt_ms + heartbeat_ms > ms as f64);
    let names: Vec<&str> =
        policy.regions(topology).into_iter().filter(late).map(|region| region.name.as_str()).collect();
    (!names.is_empty()).then(|| {
        format!(
            "in {}, data from the farthest region can be staler than {ms} ms: such reads are forwarded or fail",
            names.join(", ")
        )
    })
}

/// Approximate size of the part of a write that a region outside the placement gets: its dot and time, its
/// dependencies, and the name of the table.
const WITHHELD_BYTES: u64 = 40;
