//! A write is stamped later than every write that it has seen, also where records came in place of those.

use std::collections::BTreeMap;

use lc_core::{Dot, Hlc};
use lc_crdt::{Entry, Op};

use crate::history::History;
use crate::region::Region;
use crate::report::Violation;

pub(crate) fn check(regions: &[Region], _history: &History) -> Vec<Violation> {
    // Entries of a region whose journal cannot be read are found in other journals.
    let entries = regions.iter().flat_map(|region| region.machine.entries().unwrap_or_default());
    let entries: BTreeMap<Dot, Entry> = entries.map(|entry| (entry.dot, entry)).collect();
    let mut latest: BTreeMap<Dot, Hlc> = BTreeMap::new();
    for (&dot, entry) in &entries {
        let before = latest.last_key_value().filter(|(last, _)| last.replica == dot.replica);
        let stamp = before.map_or(entry.hlc, |(_, &stamp)| stamp.max(entry.hlc));
        latest.insert(dot, stamp);
    }
    let has_long_writes = regions.iter().any(|region| region.machine.settings.slices.is_some());
    let mut last_of_key = BTreeMap::new();
    let check = |entry: &Entry| {
        let keys = || entry.ops.iter().filter_map(Op::key).map(|key| (entry.dot.replica, key.clone()));
        // A long write has the stamp of its snapshot, and its node has written other keys since.
        let own = match has_long_writes {
            true => keys().filter_map(|key| last_of_key.get(&key).copied()).max_by_key(|(_, stamp)| *stamp),
            false => latest_upto(&latest, Dot::new(entry.dot.replica, entry.prev_seq)),
        };
        last_of_key.extend(keys().map(|key| (key, (entry.dot, entry.hlc))));
        let others = entry.deps.iter().filter_map(|(replica, seq)| latest_upto(&latest, Dot::new(replica, seq)));
        let (seen, stamp) = others.chain(own).find(|(_, stamp)| *stamp >= entry.hlc)?;
        let what = format!("{} is stamped {:?}, but had seen {seen} of {stamp:?}", entry.dot, entry.hlc);
        Some(Violation { checker: "stamps", what })
    };
    entries.values().filter_map(check).collect()
}

/// `latest`: for each entry, the latest stamp of its replica up to there.
fn latest_upto(latest: &BTreeMap<Dot, Hlc>, last: Dot) -> Option<(Dot, Hlc)> {
    latest.range(Dot::new(last.replica, 0)..=last).next_back().map(|(dot, stamp)| (*dot, *stamp))
}
