//! The rules that a policy must not break, each with the smallest change that repairs it.

use std::cmp::Reverse;

use crate::error::after;
use crate::explanation::latencies::{light_to_all, read_floor_ms, write_floor_ms};
use crate::read::BOUND_MS_MAX;
use crate::suggestion::{nearest_name, suggestion};
use crate::text::clipped;
use crate::{
    Ack, Dial, Failback, Failover, Home, Placement, Policy, Read, Rehome, Topology, Why, Writers, change, consensus,
    residency,
};

/// A rule that a policy breaks.
pub(crate) struct Problem {
    pub dial: Dial,
    pub reason: String,
    pub why: Why,
    /// The policy after repairing this problem; it may have others.
    pub instead: Policy,
}

type Rule = fn(&Policy, &Topology) -> Option<Problem>;

/// The first rule that the policy breaks. Placement rules stand first, because the number of regions determines the next
/// ones.
pub(crate) fn first_problem(policy: &Policy, topology: &Topology) -> Option<Problem> {
    RULES.iter().find_map(|rule| rule(policy, topology))
}

const RULES: &[Rule] = &[
    placement_names_a_region,
    placement_names_each_once,
    placement_names_what_exists,
    residency::placement_is_within_the_jurisdiction,
    residency::global_fields_need_hashes,
    consensus::has_three_regions,
    a_home_is_said,
    a_home_holds_the_table,
    a_bound_is_in_range,
    consensus::commits_by_majority,
    consensus::fails_over,
    read_leases_need_consensus,
    ack_counts_the_primary,
    ack_finds_enough_regions,
    ack_finds_enough_zones,
    read_counts_the_asked,
    read_finds_enough_regions,
    a_read_is_no_fresher_than_news,
    a_strong_read_has_one_primary,
    a_failover_needs_a_majority,
    successors_hold_the_table,
    failback_needs_a_home,
    rehome_needs_one_home,
    a_write_waits_long_enough,
    a_read_waits_long_enough,
];

pub(crate) fn contradiction(dial: Dial, reason: String, instead: Policy) -> Option<Problem> {
    Some(Problem { dial, reason, why: Why::Contradiction, instead })
}

fn named(policy: &Policy) -> Option<&Vec<String>> {
    match &policy.placement {
        Placement::Everywhere => None,
        Placement::Regions(names) => Some(names),
    }
}

fn everywhere(policy: &Policy) -> Policy {
    Policy { placement: Placement::Everywhere, ..policy.clone() }
}

fn placement_names_a_region(policy: &Policy, _: &Topology) -> Option<Problem> {
    let names = named(policy)?;
    let reason = || "names no region, so the records could not be stored anywhere".to_owned();
    names.is_empty().then(|| contradiction(Dial::Placement, reason(), everywhere(policy)))?
}

fn placement_names_each_once(policy: &Policy, _: &Topology) -> Option<Problem> {
    let names = named(policy)?;
    let mut each: Vec<String> = names.clone();
    each.sort_unstable();
    let twice = each.windows(2).find(|pair| pair[0] == pair[1])?[0].clone();
    each.dedup();
    let instead = Policy { placement: Placement::Regions(each), ..policy.clone() };
    contradiction(Dial::Placement, format!("names {} twice", clipped(&twice)), instead)
}

fn placement_names_what_exists(policy: &Policy, topology: &Topology) -> Option<Problem> {
    let names = named(policy)?;
    let unknown = names.iter().find(|name| topology.region(name).is_none())?;
    let known = || topology.regions.iter().map(|region| region.name.as_str());
    let regions = match topology.regions.is_empty() {
        true => "the cluster has no regions yet".to_owned(),
        false => format!("regions: {}", clipped(&topology.names())),
    };
    let reason = format!("there is no region {}{}{regions}", clipped(unknown), after(&suggestion(unknown, known())));
    let others = names.iter().filter(|name| *name != unknown).cloned();
    // Without a near name, suggest only the rest of the list: a user who names regions does not want the bytes
    // elsewhere.
    let mut meant: Vec<String> = others.chain(nearest_name(unknown, known()).map(str::to_owned)).collect();
    meant.sort_unstable();
    let instead = match meant.is_empty() {
        true => everywhere(policy),
        false => Policy { placement: Placement::Regions(meant), ..policy.clone() },
    };
    contradiction(Dial::Placement, reason, instead)
}

fn homed(policy: &Policy, home: Home) -> Policy {
    Policy { writers: Writers::Home(home), ..policy.clone() }
}

fn a_home_is_said(policy: &Policy, topology: &Topology) -> Option<Problem> {
    if policy.writers != Writers::Home(Home::Unsaid) {
        return None;
    }
    let reason = "does not specify the home region: use home(REGION) for the whole table, home(segment(2)) for a \
        region named in each key, or home(hash) to spread keys over all regions";
    let instead = match policy.regions(topology).first() {
        Some(first) => homed(policy, Home::Region(first.name.clone())),
        None => Policy { writers: Writers::Any, consensus: false, ..policy.clone() },
    };
    contradiction(Dial::Writers, reason.to_owned(), instead)
}

fn a_home_holds_the_table(policy: &Policy, topology: &Topology) -> Option<Problem> {
    let Writers::Home(home) = &policy.writers else { return None };
    let holders: Vec<&str> = policy.regions(topology).into_iter().map(|region| region.name.as_str()).collect();
    let stranger = home.named().iter().find(|name| !holders.contains(&name.as_str()))?;
    let near = nearest_name(stranger, holders.iter().copied()).or(holders.first().copied());
    let instead = match (near, home) {
        (None, _) => Policy { writers: Writers::Any, consensus: false, ..policy.clone() },
        (Some(_), Home::Hash(_)) => homed(policy, Home::Hash(holders.iter().map(|&name| name.to_owned()).collect())),
        (Some(near), _) => homed(policy, Home::Region(near.to_owned())),
    };
    let reason = format!(
        "{} is not a region that stores the table{}regions that do: {}",
        clipped(stranger),
        after(&suggestion(stranger, holders.iter().copied())),
        clipped(&holders.join(", "))
    );
    contradiction(Dial::Writers, reason, instead)
}

fn a_bound_is_in_range(policy: &Policy, _: &Topology) -> Option<Problem> {
    let outside = |&dial: &Dial| {
        let (least, most) = change::bounds(dial);
        policy.number(dial).is_some_and(|number| !(least..=most).contains(&number))
    };
    let dial = Dial::ALL.into_iter().find(outside)?;
    let (least, most) = change::bounds(dial);
    let mut instead = policy.clone();
    let number = match dial {
        Dial::LedgerBytesMax => &mut instead.ledger_bytes_max,
        Dial::LedgerAgeMaxS => &mut instead.ledger_age_max_s,
        Dial::AckTimeoutMs => &mut instead.ack_timeout_ms,
        Dial::WaitMs => &mut instead.wait_ms,
        Dial::Writers
        | Dial::Ack
        | Dial::Merge
        | Dial::Placement
        | Dial::Read
        | Dial::Failover
        | Dial::Failback
        | Dial::Rehome
        | Dial::Cache
        | Dial::Durability
        | Dial::HashTags
        | Dial::Within
        | Dial::Partitioned
        | Dial::GlobalFields
        | Dial::Outside
        | Dial::KeyNames => {
            return None;
        }
    };
    *number = (*number).clamp(least, most);
    contradiction(dial, format!("must be from {least} to {most}"), instead)
}

fn read_leases_need_consensus(policy: &Policy, _: &Topology) -> Option<Problem> {
    let reason = || "read leases are granted by the primary of a table with writers=consensus".to_owned();
    let instead = || Policy { ack: Ack::Majority, ..policy.clone() };
    (policy.ack == Ack::Leases && !policy.consensus).then(|| contradiction(Dial::Ack, reason(), instead()))?
}

fn ack_counts_the_primary(policy: &Policy, _: &Topology) -> Option<Problem> {
    let (what, least) = match policy.ack {
        Ack::Regions(0) => ("region", Ack::Regions(1)),
        Ack::Zones(0) => ("zone", Ack::Zones(1)),
        _ => return None,
    };
    let reason = format!("the executing {what} counts as one, so the minimum is {least}");
    contradiction(Dial::Ack, reason, Policy { ack: least, ..policy.clone() })
}

fn ack_finds_enough_regions(policy: &Policy, topology: &Topology) -> Option<Problem> {
    let count = policy.region_count(topology);
    let reason = || format!("needs {} regions, but the table has {count}", policy.ack.needed(count));
    let instead = || Policy { ack: Ack::Regions(narrow(count)), ..policy.clone() };
    (policy.ack.needed(count) > count).then(|| contradiction(Dial::Ack, reason(), instead()))?
}

/// Zones are counted in the executing region. A region with fewer zones refuses the table's writes, so at least one region must have enough.
fn ack_finds_enough_zones(policy: &Policy, topology: &Topology) -> Option<Problem> {
    let Ack::Zones(wanted) = policy.ack else { return None };
    let regions = policy.regions(topology);
    let most = regions.iter().map(|region| region.zone_count()).max().unwrap_or(1);
    if usize::from(wanted) <= most {
        return None;
    }
    let has = regions.iter().map(|region| format!("{} has {}", region.name, region.zone_words()));
    let has = clipped(&has.collect::<Vec<_>>().join(", "));
    let reason = format!("asks for {wanted} zones of one region; {has}: nodes in further zones are missing");
    let ack = match (most, policy.region_count(topology)) {
        (1, 0 | 1) => Ack::Local,
        (1, _) => Ack::Regions(2),
        (most, _) => Ack::Zones(narrow(most)),
    };
    contradiction(Dial::Ack, reason, Policy { ack, ..policy.clone() })
}

fn read_counts_the_asked(policy: &Policy, _: &Topology) -> Option<Problem> {
    let reason = "the local region counts as one, so the minimum is quorum(1)".to_owned();
    let instead = || Policy { read: Read::Quorum(1), ..policy.clone() };
    (policy.read == Read::Quorum(0)).then(|| contradiction(Dial::Read, reason, instead()))?
}

fn read_finds_enough_regions(policy: &Policy, topology: &Topology) -> Option<Problem> {
    let count = policy.region_count(topology);
    let reason = || format!("needs {} regions, but the table has {count}", policy.read.answers());
    let instead = || Policy { read: Read::Quorum(narrow(count)), ..policy.clone() };
    (policy.read.answers() > count).then(|| contradiction(Dial::Read, reason(), instead()))?
}

/// A region knows what another one acknowledged only up to a moment of its own clock, a round trip ago: it trusts no
/// other clock. So the bound must be longer than the longest round trip of at least one region, which then answers for
/// the others.
fn a_read_is_no_fresher_than_news(policy: &Policy, topology: &Topology) -> Option<Problem> {
    let Read::Bounded(ms) = policy.read else { return None };
    let farthest = |region| light_to_all(policy, topology, region).map(|all| all.last().copied().unwrap_or(0.0));
    let regions = policy.regions(topology);
    let news_ms: Option<Vec<f64>> = regions.into_iter().map(farthest).collect();
    let least = news_ms.unwrap_or_default().into_iter().min_by(f64::total_cmp).unwrap_or(0.0);
    let least = whole(least).max(1);
    if (least..=BOUND_MS_MAX).contains(&ms) {
        return None;
    }
    let reason = match ms {
        0 => "replication always takes time".to_owned(),
        _ if ms > BOUND_MS_MAX => format!("at most {}", Read::Bounded(BOUND_MS_MAX)),
        _ => format!(
            "at the speed of light, a round trip from even the most central region to the farthest one takes {least} \
                ms, so no region could meet this bound"
        ),
    };
    let read = Read::Bounded(ms.clamp(least, BOUND_MS_MAX));
    contradiction(Dial::Read, reason, Policy { read, ..policy.clone() })
}

fn a_strong_read_has_one_primary(policy: &Policy, topology: &Topology) -> Option<Problem> {
    if policy.read != Read::Strong || policy.writers != Writers::Any {
        return None;
    }
    let count = policy.region_count(topology);
    let acks = policy.ack.needed(count).min(count);
    // The smallest read quorum that includes every acknowledged write: W + R = N + 1.
    let read = Read::Quorum(narrow(count + 1 - acks));
    let reason = "with writers=any no region is sure to have the latest write; strong needs a primary, with writers=home or consensus";
    contradiction(Dial::Read, reason.to_owned(), Policy { read, ..policy.clone() })
}

/// Neither of two nodes can tell a failed primary from a partition.
fn a_failover_needs_a_majority(policy: &Policy, topology: &Topology) -> Option<Problem> {
    let instead = || Policy { failover: Failover::Manual, ..policy.clone() };
    if !policy.failover.is_auto() {
        return None;
    }
    if !matches!(policy.writers, Writers::Home(_)) {
        let reason = "only a table with a home can fail over: set one with --home";
        return contradiction(Dial::Failover, reason.to_owned(), instead());
    }
    let count = topology.regions.len();
    let has = if count == 1 { "one region" } else { "two regions" };
    let reason = || {
        format!(
            "the cluster has {has}: a majority must agree that the primary has failed, which takes three regions or three nodes; a third one need not hold the table"
        )
    };
    (!topology.allows_failover()).then(|| contradiction(Dial::Failover, reason(), instead()))?
}

fn failback_needs_a_home(policy: &Policy, _: &Topology) -> Option<Problem> {
    if policy.failback == Failback::Manual || matches!(policy.writers, Writers::Home(_)) {
        return None;
    }
    let reason = "only a table with a home can fail back: set one with --home".to_owned();
    contradiction(Dial::Failback, reason, Policy { failback: Failback::Manual, ..policy.clone() })
}

fn rehome_needs_one_home(policy: &Policy, _: &Topology) -> Option<Problem> {
    if policy.rehome == Rehome::Manual || matches!(policy.writers, Writers::Home(Home::Region(_) | Home::Unsaid)) {
        return None;
    }
    let reason = "only a table with one home region can follow its writes: name a region with --home".to_owned();
    contradiction(Dial::Rehome, reason, Policy { rehome: Rehome::Manual, ..policy.clone() })
}

fn successors_hold_the_table(policy: &Policy, topology: &Topology) -> Option<Problem> {
    let holders: Vec<&str> = policy.regions(topology).into_iter().map(|region| region.name.as_str()).collect();
    let successors = policy.failover.successors();
    let stranger = successors.iter().find(|name| !holders.contains(&name.as_str()))?;
    let left = successors.iter().filter(|name| holders.contains(&name.as_str())).cloned().collect();
    let reason = format!(
        "{} is not a region that stores the table{}regions that do: {}",
        clipped(stranger),
        after(&suggestion(stranger, holders.iter().copied())),
        clipped(&holders.join(", "))
    );
    contradiction(Dial::Failover, reason, Policy { failover: Failover::Auto(left), ..policy.clone() })
}

fn a_write_waits_long_enough(policy: &Policy, topology: &Topology) -> Option<Problem> {
    let floor = |region| write_floor_ms(policy, topology, region);
    let (region, least) = slowest(policy, topology, floor)?;
    let reason = || {
        format!(
            "at the speed of light, a write in {region} needs {least} ms for its acknowledgements, so every \
            write there would time out"
        )
    };
    let instead =
        || Policy { ack_timeout_ms: practical(least, change::bounds(Dial::AckTimeoutMs).1), ..policy.clone() };
    (policy.ack_timeout_ms < least).then(|| contradiction(Dial::AckTimeoutMs, reason(), instead()))?
}

fn a_read_waits_long_enough(policy: &Policy, topology: &Topology) -> Option<Problem> {
    let Read::Quorum(regions) = policy.read else { return None };
    if regions > 1 && policy.wait_ms == 0 {
        let instead = Policy { wait_ms: Policy::default().wait_ms, ..policy.clone() };
        return contradiction(Dial::WaitMs, "a quorum read needs time to wait for other regions".to_owned(), instead);
    }
    let floor = |region| read_floor_ms(policy, topology, region);
    let (region, least) = slowest(policy, topology, floor)?;
    let reason = || {
        format!(
            "at the speed of light, a read in {region} needs {least} ms for its responses, so every read there \
            would time out"
        )
    };
    let instead = || Policy { wait_ms: practical(least, change::bounds(Dial::WaitMs).1), ..policy.clone() };
    (policy.wait_ms < least).then(|| contradiction(Dial::WaitMs, reason(), instead()))?
}

/// The region for which a floor is highest, and the floor in whole ms.
fn slowest<'a>(
    policy: &Policy,
    topology: &'a Topology,
    floor: impl Fn(&'a crate::Region) -> Option<f64>,
) -> Option<(&'a str, u64)> {
    let regions = policy.regions(topology).into_iter();
    let floors = regions.filter_map(|region| Some((region.name.as_str(), whole(floor(region)?))));
    // Several regions may be equally slow: take the first.
    floors.min_by_key(|&(_, ms)| Reverse(ms))
}

/// Real routes are longer than the shortest one and carry other traffic: three times the minimum leaves a margin.
fn practical(least: u64, most: u64) -> u64 {
    (least * 3).min(most)
}

/// Whole ms, never fewer than the fraction asks for. The cast saturates, and no floor on Earth comes near.
fn whole(ms: f64) -> u64 {
    ms.ceil() as u64
}

/// A count of regions or zones as a setting holds it; no cluster has more.
fn narrow(count: usize) -> u8 {
    u8::try_from(count).unwrap_or(u8::MAX)
}

/// With fewer regions than these, none can take the place of a lost home by itself.
pub const REGIONS_FOR_FAILOVER: usize = 3;
