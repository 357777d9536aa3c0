//! The guarantees that each dial's setting rules out.

use lc_crdt::Merge;
use serde::Serialize;

use crate::{Ack, Dial, Placement, Policy, Read, Writers};

/// The guarantees that one dial rules out.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct Exclusion {
    /// The dial.
    pub dial: Dial,
    /// Its setting.
    pub setting: String,
    /// The excluded guarantees, a phrase.
    pub excludes: String,
}

/// One exclusion for each of the five dials.
pub(super) fn exclusions(policy: &Policy, not_held_in: &[String], arriving: &[String]) -> Vec<Exclusion> {
    let each = [
        (Dial::Writers, by_writers(policy).to_owned()),
        (Dial::Ack, by_ack(policy.ack)),
        (Dial::Merge, by_merge(&policy.merge).to_owned()),
        (Dial::Placement, by_placement(&policy.placement, not_held_in, arriving)),
        (Dial::Read, by_read(policy.read)),
    ];
    each.into_iter().map(|(dial, excludes)| Exclusion { dial, setting: policy.setting(dial), excludes }).collect()
}

fn by_writers(policy: &Policy) -> &'static str {
    match policy.writers {
        Writers::Any => {
            "a single order of all writes: uniqueness and limits such as a non-negative stock cannot be \
            enforced across regions"
        }
        Writers::Home(_) if policy.consensus => {
            "writes without a majority of regions, and writes faster than a round trip to that majority"
        }
        Writers::Home(_) => "writes while the key's home region is unreachable",
    }
}

fn by_ack(ack: Ack) -> String {
    match ack {
        Ack::Local | Ack::Regions(0 | 1) | Ack::Zones(0 | 1) => {
            "keeping unreplicated acknowledged writes when their region fails".to_owned()
        }
        Ack::Zones(count) => format!(
            "acknowledgements while fewer than {count} zones of the executing region are reachable, and keeping \
                unreplicated writes when that region fails"
        ),
        Ack::Regions(count) => {
            format!("acknowledgements while fewer than {count} of the table's regions are reachable")
        }
        Ack::Majority => "acknowledgements while no majority of the table's regions is reachable".to_owned(),
        Ack::Leases => {
            "acknowledgements without a majority, and for about a second after a node becomes unreachable".to_owned()
        }
        Ack::InSync => "writes after the crash of one of two nodes, until it returns or an operator runs `lightcone \
            region continue-alone`; a third node makes that automatic"
            .to_owned(),
        Ack::All => "acknowledgements while any of the table's regions is unreachable".to_owned(),
    }
}

fn by_merge(merge: &Merge) -> &'static str {
    match merge {
        Merge::Typed => {
            "keeping both of two concurrent strings: the later one wins, and the other goes to the conflict ledger"
        }
        Merge::Lww => {
            "adding up concurrent increments: the latest value wins, and the others go to the conflict ledger"
        }
        Merge::Siblings => "a single value for every read: readers get all concurrent values and must handle several",
        Merge::Max => "replacing a higher value with a concurrent lower one, even if the lower one is newer",
        Merge::Min => "replacing a lower value with a concurrent higher one, even if the higher one is newer",
        Merge::Union => {
            "values that are not JSON lists, and removing an element that a concurrent value still contains"
        }
        Merge::Json(_) => "values that are not JSON documents",
        Merge::Function(_) => "counters and collections, and a deletion that wins against a concurrent write",
    }
}

fn by_placement(placement: &Placement, not_held_in: &[String], arriving: &[String]) -> String {
    if *placement == Placement::Everywhere {
        return "keeping the data out of any region of the cluster".to_owned();
    }
    let refused = |regions: &[String]| format!("clients in {} are refused (ELSEWHERE)", regions.join(", "));
    let mut clauses = Vec::new();
    if !not_held_in.is_empty() {
        clauses.push(format!("{}; the data is never sent there", refused(not_held_in)));
    }
    if !arriving.is_empty() {
        clauses.push(format!("{} until the records have been copied there", refused(arriving)));
    }
    if clauses.is_empty() { "a copy in a region outside the placement".to_owned() } else { clauses.join("; ") }
}

fn by_read(read: Read) -> String {
    match read {
        Read::Eventual => "read-your-writes after a change of region".to_owned(),
        Read::Causal => "read-your-writes in another region without resuming the session there".to_owned(),
        Read::Session => "always seeing the latest writes of other sessions in other regions".to_owned(),
        Read::Bounded(_) => {
            format!("reads while the data from any of the table's regions is too stale for {read}")
        }
        Read::Quorum(0 | 1) => {
            "always seeing writes that other regions have just acknowledged, unless ack is all".to_owned()
        }
        Read::Quorum(count) => format!("reads while fewer than {count} of the table's regions are reachable"),
        Read::Strong => "reads while the primary is unreachable".to_owned(),
    }
}
