//! Removing an ended key never undoes a prolongation that another region had acknowledged in time, whatever was cut off or slow meanwhile.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use lc_core::Dot;
use lc_crdt::{Address, Entry, Op};

use crate::history::History;
use crate::region::Region;
use crate::report::Violation;

pub(crate) fn check(_regions: &[Region], history: &History) -> Vec<Violation> {
    let mut of_key: BTreeMap<&Bytes, Vec<&Entry>> = BTreeMap::new();
    for entry in history.entries.values() {
        for key in entry.ops.iter().filter_map(Op::key) {
            of_key.entry(key).or_default().push(entry);
        }
    }
    let clears: Vec<&Entry> = history.entries.values().filter(|entry| entry.ops.iter().any(is_clear)).collect();
    // A disk that loses data may take a prolongation along of which nobody was told.
    let acknowledged: BTreeSet<Dot> = history.acknowledged.iter().copied().collect();
    let removals = history.removals.iter().filter_map(|dot| history.entries.get(dot));
    // An entry that removes expired fields removes no expired key.
    let is_of_fields = |op: &Op| matches!(op, Op::Remove { at, .. } if at.kind == lc_crdt::Kind::FieldExpiry);
    let removals = removals.filter(|removal| !removal.ops.iter().any(|op| is_of_fields(op) || is_timer(op)));
    let keys = removals.flat_map(|removal| removal.ops.iter().filter_map(Op::key).map(move |key| (removal, key)));
    keys.filter_map(|(removal, key)| undone(removal, key, of_key.get(key)?, &clears, &acknowledged)).collect()
}

/// A violation if the removal did not know of a prolongation, and no other write has replaced the key.
fn undone(
    removal: &Entry,
    key: &Bytes,
    entries: &[&Entry],
    clears: &[&Entry],
    acknowledged: &BTreeSet<Dot>,
) -> Option<Violation> {
    // An end that has passed by the time of the removal does not prolong the key any more.
    let lasts = |at_ms: Option<u64>| at_ms.is_none_or(|at_ms| at_ms > removal.hlc.ms());
    let prolongs = |entry: &&&Entry| {
        entry
            .ops
            .iter()
            .any(|op| matches!(op, Op::Expire { key: of, at_ms } if of == key && lasts(*at_ms) && !lc_db::is_bookkeeping(op)))
    };
    let unknown = |entry: &&&Entry| !removal.stamp().saw(entry.dot) && !entry.stamp().saw(removal.dot);
    let told = |entry: &&&Entry| acknowledged.contains(&entry.dot);
    entries.iter().filter(prolongs).filter(told).filter(unknown).find_map(|prolonged| {
        let was_there = |written: Dot, at: &Address| {
            let (of_removal, of_prolonged) = (removal.stamp(), prolonged.stamp());
            let gone_before = |entry: &&Entry| {
                let between = entry.dot != written && of_prolonged.saw(entry.dot) && entry.stamp().saw(written);
                between && entry.ops.iter().any(|op| replaces(op, key, at))
            };
            let seen = of_removal.saw(written) && of_prolonged.saw(written);
            seen && !entries.iter().chain(clears).any(gone_before)
        };
        let puts = |entry: &&&Entry| {
            let there = entry.ops.iter().any(|op| match op {
                Op::Put { at, .. } | Op::Add { at, .. } => at.key == key && was_there(entry.dot, at),
                _ => false,
            });
            there && !had_ended(entry, key, prolonged, entries)
        };
        let written = entries.iter().find(puts)?;
        let what =
            format!("{} removed {key:?} of {} after {} had prolonged it", removal.dot, written.dot, prolonged.dot);
        Some(Violation { checker: "renewals", what })
    })
}

/// Whether a write had ended already where the key was prolonged. A later write over the ended key may show it again, and then the prolongation came too late
/// for it.
fn had_ended(written: &Entry, key: &Bytes, prolonged: &Entry, entries: &[&Entry]) -> bool {
    let end_in = |entry: &Entry| {
        entry.ops.iter().find_map(|op| match op {
            Op::Expire { key: of, at_ms } if of == key && !lc_db::is_bookkeeping(op) => Some(*at_ms),
            _ => None,
        })
    };
    let known: Vec<&&Entry> = entries.iter().filter(|entry| prolonged.stamp().saw(entry.dot)).collect();
    known.iter().any(|ending| {
        let Some(Some(end_ms)) = end_in(ending) else { return false };
        let renewed = |later: &&&&Entry| {
            let knew = later.dot != ending.dot && later.stamp().saw(ending.dot);
            knew && later.hlc.ms() < end_ms && end_in(later).is_some()
        };
        (written.hlc.ms()..prolonged.hlc.ms()).contains(&end_ms) && !known.iter().any(|later| renewed(&later))
    })
}

fn is_timer(op: &Op) -> bool {
    matches!(op, Op::Expire { at_ms, .. } if lc_crdt::FieldTimer::decode(*at_ms).is_some())
}

fn replaces(op: &Op, key: &Bytes, written: &Address) -> bool {
    match op {
        Op::Put { at, .. } | Op::PutOver { at, .. } | Op::Collapse { at, .. } | Op::Remove { at, .. } => at == written,
        Op::RemoveSpan { key: of, kind, from, to } => {
            of == key && *kind == written.kind && (from..to).contains(&&written.field)
        }
        Op::Delete { key: of, .. } => of == key,
        op => is_clear(op),
    }
}

fn is_clear(op: &Op) -> bool {
    matches!(op, Op::Clear { .. })
}
