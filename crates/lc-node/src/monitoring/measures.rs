//! Numbers for alarms and costs that no status has: tables that cannot keep their promise now, and what each table sends.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::Ordering;

use lc_crdt::Merge;
use lc_db::Outcome;
use lc_policy::{Copies, Policy};
use serde::{Deserialize, Serialize};

use crate::{Node, Status};

/// Counts of clients' commands since the node started.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Commands {
    /// All of them.
    pub all: u64,
    /// Writes that failed without their clients' fault.
    pub writes_failed: u64,
}

/// One table's commands since the node started, without those that were refused because of a client's error.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct CommandCounts {
    /// Commands that succeeded.
    pub succeeded: u64,
    /// Commands that failed through no fault of the client.
    pub failed: u64,
}

/// The bytes that one table has sent to other regions since the node started.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct TableTraffic {
    /// The table's name.
    pub table: String,
    /// Writes executed here.
    pub writes: u64,
    /// Their bytes before compression, once for each other region that holds the table now: an estimate.
    pub sent_bytes: u64,
}

impl Node {
    /// How many commands clients sent.
    pub fn commands(&self) -> Commands {
        Commands {
            all: self.clients.commands.load(Ordering::Relaxed),
            writes_failed: self.latencies.writes_failed.load(Ordering::Relaxed),
        }
    }

    /// The latency histogram of all commands since the start: upper bounds in seconds, with the commands up to each.
    pub fn latency_buckets(&self) -> Vec<(f64, u64)> {
        let histograms = self.latencies.shown().into_iter().map(|(_, _, buckets)| buckets.up_to);
        let add = |sum: Vec<(f64, u64)>, more: Vec<(f64, u64)>| {
            sum.into_iter().zip(more).map(|((bound, one), (_, other))| (bound, one + other)).collect()
        };
        histograms.reduce(add).unwrap_or_default()
    }

    /// The commands of every table, including removed tables.
    pub fn command_counts(&self) -> BTreeMap<String, CommandCounts> {
        let mut counts = self.for_each_table::<CommandCounts>();
        for (table, outcome, buckets) in self.latencies.shown() {
            let of_table = counts.entry(table).or_default();
            match outcome {
                Outcome::Done => of_table.succeeded = buckets.count(),
                Outcome::Failed => of_table.failed = buckets.count(),
                Outcome::Refused => {}
            }
        }
        counts
    }

    /// For every table, the number of writes that this node has ever seen lose a conflict. A table with a merge
    /// function is left out: its ledger lists the function's inputs, and the function determines what is lost.
    pub fn conflict_counts(&self) -> BTreeMap<String, u64> {
        let mut counts = self.for_each_table();
        let totals = self.member.read().conflict_totals();
        counts.extend(totals.into_iter().map(|(table, totals)| (table, totals.noted_total)));
        let tables = self.tables();
        counts.retain(|table, _| !matches!(tables.named_or_enclosing(table).policy.merge, Merge::Function(_)));
        counts
    }

    fn for_each_table<T: Default>(&self) -> BTreeMap<String, T> {
        self.tables().iter().map(|table| (table.name.clone(), T::default())).collect()
    }

    /// For each peer, the packets sent to it since the node started.
    pub fn sent_packets(&self) -> BTreeMap<u16, u64> {
        self.links.stats().iter().map(|link| (link.node_id, link.wire_sent_packets)).collect()
    }

    /// The traffic of every table that was written here.
    pub fn traffic(&self) -> Vec<TableTraffic> {
        let (tables, topology) = (self.tables(), self.control_plane.catalogue().topology());
        let of = |table: &str| tables.named(table).map_or(0, |table| table.policy.region_count(&topology));
        let traffic = self.member.read().traffic().into_iter();
        traffic
            .map(|(table, traffic)| TableTraffic {
                writes: traffic.writes,
                sent_bytes: traffic.bytes.saturating_mul(of(&table).saturating_sub(1) as u64),
                table,
            })
            .collect()
    }

    /// For every table the elements of lists that two nodes have popped at once.
    pub fn popped_twice(&self) -> Vec<(String, lc_member::PoppedTwice)> {
        let (tables, member) = (self.tables(), self.member.read());
        let of = |name: &String| (name.clone(), member.popped_twice().get(name).copied().unwrap_or_default());
        tables.iter().map(|table| of(&table.name)).collect()
    }

    /// Tables whose dials ask for more regions or zones than can be reached now, with the reason. Their writes or reads wait, and are then refused.
    pub fn shortfalls(&self, status: &Status) -> Vec<(String, String)> {
        let up = status.peers.iter().filter(|peer| peer.up);
        let mut regions: BTreeSet<&str> = up.clone().map(|peer| peer.region.as_str()).collect();
        regions.insert(&status.region);
        let neighbours = up.filter(|peer| peer.region == status.region).filter_map(|peer| peer.zone.as_deref());
        let zones = neighbours.chain([status.zone.as_str()]).collect::<BTreeSet<&str>>().len();
        let (all, tables) = (self.control_plane.catalogue().topology(), self.tables());
        let filled = all.without_joining();
        let short = tables.iter().filter_map(|table| {
            let policy = &table.policy;
            let holds = policy.regions(if policy.writers == lc_policy::Writers::Any { &all } else { &filled });
            let in_reach = holds.iter().filter(|region| regions.contains(region.name.as_str())).count();
            let why = self.why_no_copy(&table.name).or_else(|| missing(policy, holds.len(), in_reach, zones))?;
            // A table that this region does not have is the others' concern.
            holds.iter().any(|region| region.name == status.region).then(|| (table.name.clone(), why))
        });
        short.collect()
    }
}

/// The peers that are linked while this node's restore is pending. Replication begins only after that, so [`Status`]
/// shows them as down although they are reachable.
pub fn linked_during_restore(node: &Node) -> BTreeSet<u16> {
    let is_restoring = node.control_plane.restored.is_pending();
    node.links.stats().iter().filter(|link| link.up && is_restoring).map(|link| link.node_id).collect()
}

/// Why a table with so many regions cannot keep its promise with those in reach.
fn missing(policy: &Policy, regions: usize, in_reach: usize, zones: usize) -> Option<String> {
    let asks = match policy.ack.copies(regions) {
        _ if policy.ack == lc_policy::Ack::InSync => None,
        Copies::Regions(needed) if needed > in_reach => {
            Some((format!("ack={}", policy.ack), needed, in_reach, "region"))
        }
        Copies::Zones(needed) if needed > zones => Some((format!("ack={}", policy.ack), needed, zones, "zone")),
        _ => None,
    };
    let answers = policy.read.answers();
    let reads = (answers > in_reach).then(|| (format!("read={}", policy.read), answers, in_reach, "region"));
    let (dial, needed, there, what) = asks.or(reads)?;
    let (are, there) = if there == 1 { ("is", "1".to_owned()) } else { ("are", there.to_string()) };
    Some(format!("{dial} needs {needed} {what}s, and {there} {are} reachable"))
}

#[cfg(test)]
mod tests {
    use lc_policy::Policy;

    use super::missing;

    #[test]
    fn a_promise_needs_as_many_regions_as_it_names() {
        let of = |dials: [(&str, &str); 1], in_reach, zones| {
            missing(&Policy::from_words(dials).expect("right dials"), 3, in_reach, zones)
        };
        assert_eq!(of([("ack", "local")], 1, 1), None);
        assert_eq!(of([("ack", "majority")], 2, 1), None);
        assert_eq!(
            of([("ack", "majority")], 1, 1).as_deref(),
            Some("ack=majority needs 2 regions, and 1 is reachable")
        );
        assert_eq!(of([("ack", "all")], 2, 1).as_deref(), Some("ack=all needs 3 regions, and 2 are reachable"));
        assert_eq!(of([("ack", "zones(2)")], 3, 1).as_deref(), Some("ack=zones(2) needs 2 zones, and 1 is reachable"));
        assert_eq!(
            of([("read", "quorum(3)")], 2, 1).as_deref(),
            Some("read=quorum(3) needs 3 regions, and 2 are reachable")
        );
    }
}
