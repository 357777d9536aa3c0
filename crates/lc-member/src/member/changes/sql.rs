//! The feed of a SQL database: the changed rows of all partitions that this region stores.
//!
//! ```text
//! descriptors (rows.rs) ──► undo the DDL after the cursor ──► the schema at the cursor
//!                                                                   │
//! journal ──► writes.rs ──► wait for the commit ──► reader.rs ──► tasks.rs ──► events, and pages of snapshots (rows.rs)
//! ```
//!
//! This file has the steps that hold the member. docs/internals/change-feed.md has the reasons.

mod departures;
mod event;
mod overlays;
mod reader;
mod rows;
mod tasks;
mod writes;

use lc_core::Dot;
use lc_policy::{SlotChange, SqlKey, Table, Tables, sql_database, sql_partition, sql_partition_table};

use super::batch::Item;
use super::cursor::Mode;
use super::journal::{JournalReader, withheld};
use super::progress::{Advance, Source};
use super::{
    Event, Feed, FeedError, GAP, NOT_RECEIVED, REPAIRING, Step, UNCOMMITTED, has_readable_rows, held_table,
    is_importing, lowered, notices, shard_of, slots,
};
use crate::{CommitState, Member, Settings};
use overlays::OverlayReader;
use tasks::{Place, Task, Work};
use writes::Writes;

pub(in crate::member) use departures::record_departures;
pub(super) use departures::{Departure, Departures};
pub use event::{DecodeTables, SqlCommit, SqlEvent, SqlRow, SqlTable};
pub(super) use reader::SqlReader;

impl Feed {
    /// The step of [`Feed::poll`] for a database.
    pub(super) fn follow_database(&mut self, member: &Member) -> Result<Step, FeedError> {
        if !self.cursor.is_part {
            // The check has shown that the database's own slot has not moved.
            self.cursor.shard = shard_of(&member.tables);
            self.cursor.slots_version = slots::last_version(&member.tables);
        } else if !self.cursor.is_in_snapshot()
            && let Some(change) = self.cursor.due_slot_change(&member.tables, &self.cursor.passed)
        {
            return self.pass_slot_change(member, change);
        }
        let Some(mut reader) = self.sql.take() else { return self.read_schema(member) };
        let held =
            partitions(self.tables(member)?, &self.cursor.table).filter(|(_, table)| is_held(&member.settings, table));
        reader.partitions = held.map(|(number, _)| number).collect();
        let step = if !reader.queue.is_empty() {
            self.run_tasks(member, &mut reader)?
        } else if reader.undo.is_some() {
            self.undo_ddl(member, &mut reader)?
        } else if reader.schema.is_none() || !reader.committed.is_empty() {
            Step::Read
        } else if !reader.decoded.is_empty() {
            self.take_committed(member, &mut reader)?
        } else {
            self.backlog_end.take_if(|end| self.journal.has_passed(*end));
            self.journal.prepare(member)
        };
        self.sql = Some(reader);
        Ok(step)
    }

    /// Whether the feed only passes entries until the next change of slots.
    pub(super) fn lacks_schema(&self, member: &Member) -> bool {
        self.cursor.lacks_database() || Departure::is_forgotten(&member.tables, &member.passes.retention, &self.cursor)
    }

    fn pass_slot_change(&mut self, member: &Member, change: &SlotChange) -> Result<Step, FeedError> {
        let notice = self.cursor.pass_slot_change(change);
        if slots::has_database(&change.slots, &self.cursor.table) {
            self.rewind(member);
        }
        if self.cursor.is_in_snapshot() {
            let tables = self.tables(member)?;
            self.cursor.definition = notices::definition(
                &member.settings,
                tables,
                held_table(&member.settings, tables, &self.cursor.table)?,
            );
            self.backlog_end = Some(member.appended());
        }
        Ok(self.deliver(&member.tables, notice.into_iter().map(Item::Event).collect()))
    }

    /// Begins a snapshot at a cursor that is not between a large commit and its last fold. Folds give no events, so
    /// the rows that they write later would be missing.
    pub(super) fn begin_database_snapshot(&mut self, member: &Member) -> Step {
        match self.last_overlays(member) {
            Err(why) => return Step::Waiting(why),
            Ok(ends) if ends.iter().all(|dot| self.cursor.passed.covers(*dot)) => {}
            Ok(_) => {
                self.cursor.passed.merge(member.replicator.applied());
                self.rewind(member);
            }
        }
        self.announce(member, Event::SnapshotBegins, Mode::Snapshot(0))
    }

    /// The entries that have ended each partition's last overlay. Fails while one remains.
    fn last_overlays(&self, member: &Member) -> Result<Vec<Dot>, String> {
        let mut ends = Vec::new();
        // The rows of a database that has left the shard are sent by the next one.
        let is_here = self.cursor.next_database_move(&member.tables).is_none();
        for (_, table) in
            partitions(&member.tables, &self.cursor.table).filter(|it| is_here && is_held(&member.settings, it.1))
        {
            if !has_readable_rows(member) {
                return Err(REPAIRING.to_owned());
            }
            match rows::overlay_state(&member.records, &table.name).map_err(|error| error.to_string())? {
                Some((_, true)) => return Err("a large commit is being stored".to_owned()),
                state => ends.extend(state.map(|(dot, _)| dot)),
            }
        }
        Ok(ends)
    }

    fn read_schema(&mut self, member: &Member) -> Result<Step, FeedError> {
        let (table, applied) = (self.cursor.table.clone(), member.replicator.applied());
        let departure = Departure::after(member, &self.cursor)?;
        let (descriptors, last_ddl) = match departure {
            Some(departure) => departure.schema.clone(),
            None if self.lacks_schema(member) => Default::default(),
            None if !has_readable_rows(member) => return Ok(Step::Waiting(REPAIRING.to_owned())),
            None => match rows::schema(&member.records, &table) {
                Ok(schema) => schema,
                Err(error) => return Ok(Step::Waiting(error.to_string())),
            },
        };
        if matches!(self.cursor.mode, Mode::Snapshot(_)) && !applied.covers_all(&self.cursor.passed) {
            if let Err(why) = self.last_overlays(member) {
                return Ok(Step::Waiting(why));
            }
            // The rest of the snapshot lacks the entries that this node lacks, so they must follow as changes.
            self.cursor.lower(|replica| applied.get(replica));
        }
        let taken = lowered(&self.cursor.passed, |replica| applied.get(replica));
        let undo = last_ddl.filter(|dot| !taken.covers(*dot)).map(|dot| (dot, Default::default()));
        let database = sql_database(&table).unwrap_or_default().to_owned();
        self.journal = JournalReader::after(&member.replicator, &member.write_path.journal, &taken);
        self.sql = Some(Box::new(SqlReader { database, taken, descriptors, undo, ..SqlReader::default() }));
        let elsewhere = elsewhere(&member.settings, self.tables(member)?, &table);
        let elsewhere = Some(elsewhere).filter(|names| !names.is_empty() && !self.lacks_schema(member));
        let items = elsewhere.map(|names| Item::Event(Event::Partial(names))).into_iter().collect();
        if departure.is_some() || self.lacks_schema(member) {
            return Ok(self.deliver(&member.tables, items));
        }
        self.held = Some(rows::held(member, table, SqlKey::SCHEMA, items));
        Ok(self.release_records(member))
    }

    /// The state of an entry that has written a partition of the database.
    fn commit_state(&self, member: &Member, table: &str, dot: Dot) -> Result<CommitState, FeedError> {
        if self.cursor.lacks_database() {
            // Its writer may have learned the outcome of a move before this node.
            let waits = is_importing(&member.tables, self.cursor.table.as_bytes());
            return Ok(if waits { CommitState::Pending } else { CommitState::Discarded });
        }
        Ok(match Departure::after(member, &self.cursor)? {
            Some(it) if it.tables.is_op_discarded(Some(table), &[], dot) => CommitState::Discarded,
            // Every node had the cut.
            Some(_) => CommitState::Committed,
            None if self.lacks_schema(member) => return Err(FeedError::expired(departures::FORGOTTEN)),
            None => member.commit_state(&member.tables.named_or_enclosing(table).name, dot),
        })
    }

    /// Reads ahead to the last DDL. The first previous value of each descriptor is the one at the cursor.
    fn undo_ddl(&mut self, member: &Member, reader: &mut SqlReader) -> Result<Step, FeedError> {
        while let Some((entry, writes)) = reader.decoded.pop_front()
            && let Some((_, previous)) = &mut reader.undo
        {
            if self.commit_state(member, entry.anchor().unwrap_or(&self.cursor.table), entry.dot)?
                == CommitState::Discarded
            {
                continue;
            }
            check_exists(&writes)?;
            writes.previous_descriptors.into_iter().for_each(|(key, value)| _ = previous.entry(key).or_insert(value));
            if let Some((_, previous)) = reader.undo.take_if(|(last, _)| *last == entry.dot) {
                reader.change_descriptors(previous);
                reader.decoded.clear();
                self.journal = JournalReader::after(&member.replicator, &member.write_path.journal, &reader.taken);
                return Ok(Step::Read);
            }
        }
        match self.journal.prepare(member) {
            Step::Idle => Err(FeedError::expired(GAP)),
            step => Ok(step),
        }
    }

    /// Passes on the decoded entries up to the first that a failover could still discard.
    fn take_committed(&mut self, member: &Member, reader: &mut SqlReader) -> Result<Step, FeedError> {
        let excluded =
            partitions(self.tables(member)?, &self.cursor.table).filter(|(_, table)| !is_held(&member.settings, table));
        let excluded: Vec<u8> = excluded.map(|(number, _)| number).collect();
        while self.cursor.due_slot_change(&member.tables, &reader.taken).is_none()
            && let Some((entry, mut writes)) = reader.decoded.pop_front()
        {
            let dot = entry.dot;
            let table = writes.partition.as_deref().map(|partition| entry.anchor().unwrap_or(partition));
            match table.map(|table| self.commit_state(member, table, dot)).transpose()? {
                Some(CommitState::Pending) => {
                    reader.decoded.push_front((entry, writes));
                    break;
                }
                Some(CommitState::Committed) => self.cursor.shown.raise(dot.replica, dot.seq),
                Some(CommitState::Discarded) | None => writes = Writes::default(),
            }
            check_exists(&writes)?;
            if entry.prev_seq > reader.taken.get(dot.replica) {
                return Err(FeedError::expired(GAP));
            }
            let is_ours = |(name, number)| {
                name == reader.database && (reader.partitions.contains(&number) || self.lacks_schema(member))
            };
            if !self.cursor.lacks_database() && withheld(&entry).filter_map(sql_partition).any(is_ours) {
                return Err(FeedError::expired(NOT_RECEIVED));
            }
            // The journal may be older than a placement.
            for rows in [&mut writes.deleted, &mut writes.set] {
                rows.retain(|write| !excluded.contains(&write.partition));
            }
            reader.taken.raise(dot.replica, dot.seq);
            writes.overlays.retain(|overlay| !excluded.contains(&overlay.partition));
            let region = member.region_of(dot.replica.node()).to_owned();
            reader.committed.push_back((SqlCommit { dot, time_ms: entry.hlc.ms(), region }, writes));
        }
        Ok(if reader.committed.is_empty() { Step::Waiting(UNCOMMITTED.to_owned()) } else { Step::Read })
    }

    fn run_tasks(&mut self, member: &Member, reader: &mut SqlReader) -> Result<Step, FeedError> {
        let (mut items, mut bytes) = (Vec::new(), 0);
        while let Some((source, tasks)) =
            reader.queue.front_mut().filter(|_| items.len() < ITEMS_MAX && bytes < BYTES_MAX)
        {
            match tasks.pop_front() {
                Some(Task { place, table, work: Work::Event(event) }) => {
                    bytes += if let SqlEvent::Set(row, _) = &event { row.stored.len() } else { 0 };
                    items.extend([Item::Event(Event::Sql(table, event)), Item::Advance(place.advance(*source))]);
                }
                Some(scan) if Place::reached(&self.cursor, *source) >= Some(scan.place) => {}
                Some(task @ Task { work: Work::Overlay(..), .. }) => {
                    let source = *source;
                    tasks.push_front(task);
                    return if items.is_empty() {
                        self.read_overlay(member, reader, source)
                    } else {
                        Ok(self.deliver(&member.tables, items))
                    };
                }
                // The rows have left the shard, and the next one sends them.
                Some(_) if self.cursor.next_database_move(&member.tables).is_some() => {}
                Some(scan) => {
                    // A page depends on the cursor, so the items before it are delivered first.
                    let page = items.is_empty().then(|| self.read_page(member, &reader.database, *source, &scan));
                    tasks.push_front(scan);
                    return Ok(page.unwrap_or_else(|| self.deliver(&member.tables, items)));
                }
                None => {
                    items.push(Item::Advance(match *source {
                        Source::Op(dot, _) => Advance::Entry(dot),
                        Source::Key { .. } => Advance::Mode(Mode::SnapshotSent),
                    }));
                    reader.queue.pop_front();
                }
            }
        }
        Ok(self.deliver(&member.tables, items))
    }

    /// Continues the first task, which stands for rows of a large commit.
    fn read_overlay(&mut self, member: &Member, reader: &mut SqlReader, source: Source) -> Result<Step, FeedError> {
        let first = reader.queue.front().and_then(|(_, tasks)| tasks.front());
        let Some(Task { place, table, work: Work::Overlay(overlay, commit) }) = first else { return Ok(Step::Read) };
        let (origin, is_deleted) = ((reader.database.as_str(), commit.dot), place.is_of_deletions());
        let blocks =
            reader.overlay.get_or_insert_with(|| OverlayReader::new(member, origin, overlay, table.map, is_deleted));
        if blocks.rows.is_empty() && !blocks.is_complete {
            return blocks.prepare(member);
        }
        let (reached, mut items) = (Place::reached(&self.cursor, source), Vec::new());
        for row in
            blocks.rows.drain(..blocks.rows.len().min(ITEMS_MAX)).filter(|row| Some(place.at_row(row.id)) > reached)
        {
            let advance = place.at_row(row.id).advance(source);
            items.extend([Item::Event(Event::Sql(table.clone(), place.change(row, commit))), Item::Advance(advance)]);
        }
        if reader.overlay.take_if(|blocks| blocks.rows.is_empty() && blocks.is_complete).is_some() {
            items.push(Item::Advance(place.advance(source)));
        }
        Ok(self.deliver(&member.tables, items))
    }

    /// Reads rows of a snapshot. A row that a later entry has written may need a later schema, and comes as a change.
    fn read_page(&mut self, member: &Member, database: &str, source: Source, scan: &Task) -> Step {
        if !has_readable_rows(member) {
            return Step::Waiting(REPAIRING.to_owned());
        }
        let (table, map) = (sql_partition_table(database, scan.place.partition()), SqlKey::Map(scan.table.map));
        let reached = Place::reached(&self.cursor, source).filter(|place| *place >= scan.place.at_row(0));
        let (rows, last) =
            match rows::page(&member.records, &map.in_table(&table), reached.map_or(0, |place| place.row + 1)) {
                Ok(page) => page,
                Err(error) => return Step::Waiting(error.to_string()),
            };
        let is_due = |dot: Dot| self.cursor.passed.covers(dot) || source == Source::Op(dot, 0);
        let step_to = |row| Item::Advance(scan.place.at_row(row).advance(source));
        let mut items = Vec::new();
        for (_, row) in rows.into_iter().filter(|(dot, _)| is_due(*dot)) {
            let id = row.id;
            items.extend([Item::Event(Event::Sql(scan.table.clone(), SqlEvent::Record(row))), step_to(id)]);
        }
        items.push(step_to(last));
        self.backlog_end = self.backlog_end.map(|_| member.appended());
        self.held = Some(rows::held(member, table, map, items));
        self.deliver(&member.tables, Vec::new())
    }
}

/// The declared partitions of a database's table, with their numbers. Any other table is its own partition 0.
pub(super) fn partitions<'a>(tables: &'a Tables, name: &'a str) -> impl Iterator<Item = (u8, &'a Table)> {
    let others = sql_database(name).into_iter().flat_map(move |database| {
        tables.iter().filter_map(move |table| {
            sql_partition(&table.name).filter(|it| it.0 == database && it.1 > 0).map(|(_, number)| (number, &**table))
        })
    });
    tables.named(name).map(|table| (0, &**table)).into_iter().chain(others)
}

/// The tables of the partitions that this region does not store.
pub(super) fn elsewhere(settings: &Settings, tables: &Tables, name: &str) -> Vec<String> {
    partitions(tables, name).filter(|(_, it)| !is_held(settings, it)).map(|(_, it)| it.name.clone()).collect()
}

fn is_held(settings: &Settings, table: &Table) -> bool {
    table.is_held_in(&settings.region)
}

fn check_exists(writes: &Writes) -> Result<(), FeedError> {
    if writes.drops_database { Err(FeedError::expired("the database was dropped")) } else { Ok(()) }
}

/// In one batch.
const ITEMS_MAX: usize = 2048;
const BYTES_MAX: usize = 256 << 10;
