//! Everything that was seen from outside while a world ran.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use lc_core::{Dot, NodeId, VersionVector};
use lc_crdt::{Entry, Op};
use lc_policy::{Copies, Read};

use crate::silences::Silences;

/// The actions of clients and nodes as they were seen, for the checkers.
#[derive(Default)]
pub(crate) struct History {
    /// How many regions the world has.
    pub regions: usize,
    /// Every entry ever committed.
    pub entries: BTreeMap<Dot, Entry>,
    /// Entries by which regions removed ended keys whose end was certain everywhere.
    pub removals: BTreeSet<Dot>,
    /// Writes whose client heard OK, or heard that too few regions had reported in time that they have the write.
    pub acknowledged: Vec<Dot>,
    /// Every entry ever committed, with a hash of its bytes, lost ones too.
    pub executed: BTreeMap<Dot, u128>,
    /// Highest value of each pure counter that a client of a region was told since the region last started.
    pub counters_told: BTreeMap<(usize, Vec<u8>), i64>,
    /// Highest value of each pure counter that any client was ever told.
    pub counters_max: BTreeMap<Vec<u8>, i64>,
    /// How often an increment of each home table's key has returned each value.
    pub homed: BTreeMap<(Vec<u8>, i64), u64>,
    /// How many times clients have sent `FLUSHALL`.
    pub flushes: u64,
    /// Whether records of two regions were merged that could not get each other's entries. Then increments that one of them had
    /// seen reset may count again.
    pub merged: bool,
    /// The removal of a lost machine, from the moment when the first node learns of it.
    pub removal: Option<Removal>,
    /// Operations of sessions on numbered keys, in the order in which they happened.
    pub steps: Vec<Step>,
    /// Writes that several regions or zones had to hold, with the answers that their clients got.
    pub promises: Vec<Promised>,
    /// Keys that were collapsed, with the writes that were to lose by that.
    pub collapsed: BTreeMap<Bytes, BTreeSet<Dot>>,
    /// Tables whose rule changed.
    pub merge_changed: BTreeSet<String>,
    /// Commands that were refused although nothing was wrong with the world.
    pub refused_in_calm: Vec<String>,
    /// Writes that only a machine had which was lost for good.
    pub lost: BTreeSet<Dot>,
    /// The silences of nodes that share their region with another node.
    pub silences: Silences,
}

impl History {
    /// Notes that these writes were lost with their machine. From then on nobody is owed them.
    pub(crate) fn lose(&mut self, gone: BTreeSet<Dot>) {
        let entries = gone.iter().filter_map(|dot| self.entries.get(dot));
        let keys = entries.flat_map(|entry| entry.ops.iter().filter_map(Op::key));
        let touched: BTreeSet<&[u8]> = keys.map(AsRef::as_ref).collect();
        self.counters_max.retain(|key, _| !touched.contains(key.as_slice()));
        self.entries.retain(|dot, _| !gone.contains(dot));
        self.removals.retain(|dot| !gone.contains(dot));
        self.acknowledged.retain(|dot| !gone.contains(dot));
        let mut unowed = BTreeSet::new();
        for step in &mut self.steps {
            if let Step::Executed { key, number, dot, lost, .. } = step
                && gone.contains(&*dot)
            {
                *lost = true;
                unowed.insert((key.clone(), *number));
            }
        }
        let is_unowed = |key: &String, number: u64| unowed.contains(&(key.clone(), number));
        self.steps.retain(|step| !matches!(step, Step::Told { key, number, .. } if is_unowed(key, *number)));
        self.lost = gone;
    }
}

/// What the surviving nodes have of a removed node's writes.
pub(crate) struct Removal {
    pub node: NodeId,
    /// The writes that were durable on a survivor before any node knew of the removal. They must all remain.
    pub replicated: VersionVector,
    /// The union of the survivors' adopted vectors. A survivor that has only some records of the removed node's last writes
    /// raises its vector beyond them, so this may cover writes that remain partly or not at all.
    pub adopted: VersionVector,
}

/// An event of a numbered key. One session writes the key, each time a higher number.
#[derive(Clone, PartialEq, Debug)]
pub(crate) enum Step {
    /// A region committed a write. `lost`: with the only machine that had it.
    Executed { session: usize, key: String, number: u64, removes: bool, dot: Dot, lost: bool },
    /// The write's client was answered at `at`: OK if at least `held_by` regions, one or more, have the write; 0: the client heard that too few
    /// have it.
    Told { session: usize, key: String, number: u64, held_by: usize, at: Duration },
    /// A client was shown this number, or no value, for a question of `asked_at`.
    Shown {
        session: usize,
        key: String,
        number: Option<u64>,
        level: Read,
        /// Whether a quorum may have shown it: then the number need not be in the asked region, and a write there need not follow it.
        glimpsed: bool,
        asked_at: Duration,
        at: Duration,
    },
}

/// A write that had to have several copies.
#[derive(Clone, PartialEq, Debug)]
pub(crate) struct Promised {
    pub dot: Dot,
    pub need: Copies,
    /// `None`: the client heard OK; otherwise how many regions or zones it was told have the write.
    pub have: Option<usize>,
    /// How many regions or zones really had the write durably at that moment.
    pub truth: usize,
}
