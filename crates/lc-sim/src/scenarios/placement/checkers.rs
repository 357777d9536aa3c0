//! Invariants that must hold once everything has settled.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use lc_core::Dot;
use lc_crdt::{Entry, Op, apply};
use lc_policy::Tables;

use super::PlacementScenario;
use super::loss::Remains;
use super::place::{Place, holds};
use super::plan::{RESTRICTED, tells};
use crate::plain_rows::PlainRows;

impl PlacementScenario {
    /// Checks every region, at rest.
    pub(super) fn check_rest(&mut self) {
        let mut entries = self.standing_entries();
        let remains = self.leave_out_lost(&mut entries);
        let standing: BTreeSet<Dot> = entries.iter().map(|entry| entry.dot).collect();
        let must_be_there =
            |dot: &&Dot| standing.contains(dot) || !self.is_of_lost(**dot) || self.outlasting.contains(dot);
        let acknowledged: Vec<Dot> = self.acknowledged.iter().filter(must_be_there).copied().collect();
        let tables = self.plan.last().clone();
        let mut found = Vec::new();
        for place in self.places.iter_mut().filter(|place| !place.machine.lost) {
            check_residency(place, &mut found);
            check_entries(place, &tables, (&entries, &remains), &acknowledged, &mut found);
            check_rows(place, &tables, (&entries, &remains), &mut found);
        }
        found.into_iter().for_each(|(checker, what)| self.sim.violation(checker, what));
    }

    /// Every entry that its origin still has, as it was committed. A crash takes entries that were not durable, and that no region has.
    fn standing_entries(&mut self) -> Vec<Entry> {
        let mut standing = BTreeSet::new();
        for place in self.places.iter_mut().filter(|place| !place.machine.lost) {
            standing.extend(place.dots());
        }
        let mut entries: Vec<Entry> =
            standing.into_iter().filter_map(|dot: Dot| self.executed.get(&dot).cloned()).collect();
        // The order of stamps is a causal one.
        entries.sort_by_key(|entry| (entry.hlc, entry.dot));
        entries
    }

    /// Reports alarms and failures that a member has noticed by itself.
    pub(super) fn check_alarms(&mut self, index: usize) {
        let Some(member) = &self.places[index].machine.member else { return };
        let health = member.health();
        let what = match (health.last_alarm(), health.writable()) {
            (Some(alarm), _) => format!("{index}: {alarm:?}").chars().take(400).collect(),
            (None, Err(why)) => format!("{index}: {why}"),
            (None, Ok(())) => return,
        };
        self.sim.violation("alarms", what);
    }
}

type Found = Vec<(&'static str, String)>;

/// No data of a table is where it must not be: no row, no loss in the ledger, and no journal entry that came after the region knew
/// that it must not have the table.
fn check_residency(place: &Place, found: &mut Found) {
    let Some(member) = &place.machine.member else { return };
    for table in RESTRICTED.into_iter().filter(|table| !place.receives(table)) {
        let mut left = None;
        let read = member.each_row(&mut |row, value| {
            if left.is_none() && (tells(row, table) || tells(value, table)) {
                let row = Bytes::copy_from_slice(row);
                left = Some(format!("{row:?} = {}", String::from_utf8_lossy(value)));
            }
        });
        left.into_iter().for_each(|row| found.push(("residency", format!("{} has {row}", place.name))));
        read.err().into_iter().for_each(|error| found.push(("rows", error.to_string())));
        let before = place.before.get(table).cloned().unwrap_or_default();
        let after = |entry: &&Entry| !before.covers(entry.dot) && tells(&encoded(entry), table);
        let entries = member.journal_entries().unwrap_or_default();
        let late = entries.iter().find(after);
        late.into_iter().for_each(|entry| found.push(("residency", format!("{} keeps {entry:?}", place.name))));
    }
}

/// Every entry is in every region, with all parts that the region should have.
fn check_entries(
    place: &mut Place,
    tables: &Tables,
    (entries, remains): (&[Entry], &Remains),
    acknowledged: &[Dot],
    found: &mut Found,
) {
    let dots = place.dots();
    let Some(member) = &place.machine.member else {
        return found.push(("progress", format!("{} is down", place.name)));
    };
    let applied = member.snapshot().applied;
    let has = |dot: Dot| applied.covers(dot) && (dots.contains(&dot) || place.took_over(dot));
    if let Some(dot) = acknowledged.iter().find(|dot| !has(**dot)) {
        found.push(("acknowledged", format!("{} never got {dot}", place.name)));
    }
    let journal: BTreeMap<Dot, Entry> =
        place.machine.entries().unwrap_or_default().into_iter().map(|entry| (entry.dot, entry)).collect();
    // Entries that came as records are checked as rows.
    for entry in entries.iter().filter(|entry| !place.took_over(entry.dot)) {
        let had = journal.get(&entry.dot).map_or(&[][..], |entry| &entry.ops);
        let lacks = |op: &&Op| match op {
            Op::Clear { .. } => !had.iter().any(|op| matches!(op, Op::Clear { .. })),
            op => {
                let should =
                    |key: &Bytes| tables.may_hold(&place.name, key) && !place.was_given(key) && remains.is_sure(key);
                op.key().is_some_and(should) && !had.contains(op)
            }
        };
        if let Some(op) = entry.ops.iter().find(lacks) {
            return found.push(("acknowledged", format!("{} has {} without {op:?}", place.name, entry.dot)));
        }
    }
}

/// The rows of all tables that a region has are those that all entries make, so they are equal in all regions that have these tables.
fn check_rows(place: &Place, tables: &Tables, (entries, remains): (&[Entry], &Remains), found: &mut Found) {
    let Some(member) = &place.machine.member else { return };
    let mut expected = PlainRows::default();
    for entry in entries {
        if let Err(error) = apply(&mut expected, &as_held(entry, tables, &place.name)) {
            found.push(("rows", error.to_string()));
        }
    }
    let mut rows = BTreeMap::new();
    let read = member.each_row(&mut |row, value| {
        if matches!(row.first(), Some(b'h' | b'e' | b'z' | b'x')) {
            rows.insert(row.to_vec(), value.clone());
        }
    });
    read.err().into_iter().for_each(|error| found.push(("rows", error.to_string())));
    let differs = |row: &&Vec<u8>| rows.get(*row) != expected.0.get(*row) && remains.is_sure(row);
    if let Some(row) = expected.0.keys().chain(rows.keys()).find(differs) {
        let (has, should) = (rows.get(row), expected.0.get(row));
        let key = String::from_utf8_lossy(row).into_owned();
        found.push(("rows", format!("{} has {has:?} in {key:?}, where all entries make {should:?}", place.name)));
    }
}

fn as_held(entry: &Entry, tables: &Tables, region: &str) -> Entry {
    let kept = |op: &&Op| op.key().is_none_or(|key| tables.may_hold(region, key));
    Entry { ops: entry.ops.iter().filter(kept).cloned().collect(), ..entry.clone() }
}

fn encoded(entry: &Entry) -> Vec<u8> {
    let mut bytes = Vec::new();
    entry.encode(&mut bytes);
    bytes
}

/// The table that its region must not have and of which an entry contains data, if there is one.
pub(super) fn executed_outside_placement(entry: &Entry, tables: &Tables, region: &str) -> Option<&'static str> {
    let bytes = encoded(entry);
    RESTRICTED.into_iter().find(|table| !holds(tables, region, table) && tells(&bytes, table))
}
