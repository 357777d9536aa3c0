//! The events that an entry or a snapshot stands for, in an order that is the same on every node.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::{Buf, Bytes};
use lc_crdt::Kind;

use super::super::Cursor;
use super::super::progress::{Advance, Rest, Source};
use super::overlays::Overlay;
use super::writes::{PREVIOUS, Writes};
use super::{SqlCommit, SqlEvent, SqlRow, SqlTable};

/// The tables of a database, by oid.
pub(super) type SqlTables = BTreeMap<u32, Arc<SqlTable>>;

/// The source of the snapshot of all tables.
pub(super) const WHOLE_SNAPSHOT: Source = Source::Key { hash: 0, rank: 0 };

pub(super) struct Task {
    pub place: Place,
    pub table: Arc<SqlTable>,
    pub work: Work,
}

pub(super) enum Work {
    Event(SqlEvent),
    /// The table's rows in the place's partition.
    Scan,
    /// The rows of the table that a large commit has deleted or set there.
    Overlay(Arc<Overlay>, Arc<SqlCommit>),
}

/// An event's position among those of its source. It has no value that an erasure would have to remove.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Place {
    stage: u8,
    oid: u32,
    /// A partition plus 1. The events around a table's rows have 0 and 255.
    part: u8,
    pub row: u64,
}

/// The stages. Deletions precede other changes, because a primary key may pass from one row to another.
const DROPPED: u8 = 0;
const DEFINED: u8 = 1;
const DELETED: u8 = 2;
const SET: u8 = 3;
const SNAPSHOT: u8 = 4;

impl Place {
    /// The place of the last event of a source that a consumer has.
    pub(super) fn reached(cursor: &Cursor, source: Source) -> Option<Place> {
        let mut bytes = Some(cursor.rest_of(source)?.from).filter(|bytes| bytes.len() == PLACE_BYTES)?;
        Some(Place { stage: bytes.get_u8(), oid: bytes.get_u32(), part: bytes.get_u8(), row: bytes.get_u64() })
    }

    /// The cursor's step to this place.
    pub(super) fn advance(self, source: Source) -> Advance {
        let from = [&[self.stage][..], &self.oid.to_be_bytes(), &[self.part], &self.row.to_be_bytes()].concat();
        Advance::Records(source, Some(Rest { kind: Kind::Map, from: Bytes::from(from), to: None }))
    }

    pub(super) fn partition(self) -> u8 {
        self.part - 1
    }

    pub(super) fn is_of_deletions(self) -> bool {
        self.stage == DELETED
    }

    /// The change of a row in this place's stage.
    pub(super) fn change(self, row: SqlRow, commit: &Arc<SqlCommit>) -> SqlEvent {
        if self.is_of_deletions() { SqlEvent::Deleted(row, commit.clone()) } else { SqlEvent::Set(row, commit.clone()) }
    }

    pub(super) fn at_row(self, row: u64) -> Place {
        Place { row, ..self }
    }
}

impl Task {
    fn new(stage: u8, table: &Arc<SqlTable>, (part, row): (u8, u64), work: Work) -> Task {
        Task { place: Place { stage, oid: table.oid, part, row }, table: table.clone(), work }
    }
}

/// The definitions and rows of all tables.
pub(super) fn of_snapshot(tables: &SqlTables, partitions: &[u8]) -> Vec<Task> {
    let definitions =
        tables.values().map(|table| Task::new(DEFINED, table, BEFORE_ROWS, Work::Event(SqlEvent::Defined)));
    definitions.chain(tables.values().flat_map(|table| scans(table, partitions))).collect()
}

/// The differences between two schemas, and a snapshot of each table whose rows are new.
pub(super) fn of_ddl(old: &SqlTables, new: &SqlTables, partitions: &[u8]) -> Vec<Task> {
    let dropped = old.values().filter(|table| !new.contains_key(&table.oid));
    let mut tasks: Vec<_> =
        dropped.map(|it| Task::new(DROPPED, it, BEFORE_ROWS, Work::Event(SqlEvent::Dropped))).collect();
    for table in new.values() {
        if old.get(&table.oid) != Some(table) {
            tasks.push(Task::new(DEFINED, table, BEFORE_ROWS, Work::Event(SqlEvent::Defined)));
        }
        if old.get(&table.oid).is_none_or(|old| !old.has_rows_of(table)) {
            tasks.push(Task::new(SNAPSHOT, table, BEFORE_ROWS, Work::Event(SqlEvent::SnapshotBegins)));
            tasks.extend(scans(table, partitions));
            tasks.push(Task::new(SNAPSHOT, table, AFTER_ROWS, Work::Event(SqlEvent::SnapshotEnds)));
        }
    }
    tasks
}

/// The changed rows of the maps for which `table_of` has a table.
pub(super) fn of_rows<'a>(
    writes: Writes,
    commit: SqlCommit,
    table_of: impl Fn(u64) -> Option<&'a Arc<SqlTable>>,
) -> Vec<Task> {
    let (commit, mut tasks) = (Arc::new(commit), Vec::new());
    for (stage, writes) in [(DELETED, writes.deleted), (SET, writes.set)] {
        for (table, write) in writes.into_iter().filter_map(|write| Some((table_of(write.map)?, write))) {
            let place = Place { stage, oid: table.oid, part: write.partition + 1, row: write.row.id };
            tasks.push(Task { place, table: table.clone(), work: Work::Event(place.change(write.row, &commit)) });
        }
    }
    for overlay in writes.overlays.into_iter().map(Arc::new) {
        let stages = if overlay.maps.contains(&PREVIOUS) { &[DELETED, SET][..] } else { &[SET] };
        for table in overlay.maps.iter().filter_map(|map| table_of(*map)) {
            let (at, work) = ((overlay.partition + 1, u64::MAX), || Work::Overlay(overlay.clone(), commit.clone()));
            tasks.extend(stages.iter().map(|stage| Task::new(*stage, table, at, work())));
        }
    }
    tasks
}

fn scans(table: &Arc<SqlTable>, partitions: &[u8]) -> impl Iterator<Item = Task> {
    partitions.iter().map(|partition| Task::new(SNAPSHOT, table, (partition + 1, u64::MAX), Work::Scan))
}

const BEFORE_ROWS: (u8, u64) = (0, 0);
const AFTER_ROWS: (u8, u64) = (u8::MAX, 0);
const PLACE_BYTES: usize = 14;
