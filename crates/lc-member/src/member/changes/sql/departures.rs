//! What a feed needs to read a database's last changes from the journal, after the database has left the shard.

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;
use lc_core::Dot;
use lc_policy::{Homes, SlotChange, Tables, sql_database, sql_partition};
use lc_repl::Replicator;

use super::super::{Cursor, FeedError, has_readable_rows, slots};
use super::{partitions, rows};
use crate::Member;
use crate::member::slices::batches::Received;
use crate::member::storage::retention::Retention;

/// The latest departures that this process has seen, oldest first.
#[derive(Debug, Default)]
pub(in super::super) struct Departures(VecDeque<Departure>);

/// A database at the cut of the split or move that took it away.
#[derive(Debug)]
pub(in super::super) struct Departure {
    /// See [`SlotChange::version`].
    version: u64,
    /// Its partitions, and their discarded writes.
    pub tables: Tables,
    /// The result of [`rows::schema`].
    pub schema: (BTreeMap<Bytes, Bytes>, Option<Dot>),
    bytes: usize,
}

/// Call after the tables have changed, and before the rows of lost slots are removed.
pub(in crate::member) fn record_departures(member: &mut Member, before: &Tables) {
    let (tables, known) = (member.tables.clone(), slots::last_version(before));
    let is_loss = |change: &&SlotChange| tables.shard().is_some_and(|shard| shard.number != change.to);
    for change in tables.splits().slot_changes.iter().filter(|change| change.version > known).filter(is_loss) {
        let databases = before.iter().filter(|table| matches!(sql_partition(&table.name), Some((_, 0))));
        for table in databases.filter(|table| slots::has_database(&change.slots, &table.name)) {
            let departure = Departure::of(member, before, &table.name, change);
            let kept = &mut member.passes.retention.feeds.departures.0;
            kept.extend(departure);
            while kept.iter().map(|it| it.bytes).sum::<usize>() > BYTES_MAX {
                kept.pop_front();
            }
        }
    }
}

impl Departure {
    /// `None` if the node cannot read the schema.
    fn of(member: &Member, before: &Tables, name: &str, change: &SlotChange) -> Option<Departure> {
        let tables = Tables::new(before.version, partitions(before, name).map(|(_, table)| table.clone()).collect());
        let discards = before.homes().discards.iter().filter(|(table, _)| tables.named(table).is_some());
        let discards = discards.map(|(table, ranges)| (table.clone(), ranges.clone())).collect();
        let tables = tables.with_homes(Homes { discards, ..Homes::default() });
        let has_cut = slots::cut(change).all(|dot| member.replicator.applied().covers(dot));
        let (schema, fetches) = lc_store::without_waiting(|| rows::schema(&member.records, name));
        let mut schema = schema.ok().filter(|_| fetches.is_empty() && has_cut && has_readable_rows(member))?;
        let mut bytes = tables.iter().count() * TABLE_BYTES;
        for descriptor in schema.0.values_mut() {
            // A slice would keep its whole block in memory.
            *descriptor = Bytes::copy_from_slice(descriptor);
            bytes += descriptor.len();
        }
        Some(Departure { version: change.version, tables, schema, bytes })
    }

    /// `Some` if the shard had the feed's database at the cursor and has lost it since, unless that
    /// [is forgotten](Departure::is_forgotten).
    pub(in super::super) fn after<'a>(member: &'a Member, cursor: &Cursor) -> Result<Option<&'a Departure>, FeedError> {
        let Some(change) = next_loss(&member.tables, cursor) else { return Ok(None) };
        match find(&member.passes.retention, cursor, change) {
            None if cursor.is_in_snapshot() || has_shown_lost_writes(&member.tables, &member.replicator, cursor) => {
                Err(FeedError::expired(FORGOTTEN))
            }
            found => Ok(found),
        }
    }

    /// Whether the database has left since the cursor, and this node lacks its schema. The feed can then pass only
    /// entries that have not changed it.
    pub(in super::super) fn is_forgotten(tables: &Tables, retention: &Retention, cursor: &Cursor) -> bool {
        next_loss(tables, cursor).is_some_and(|change| find(retention, cursor, change).is_none())
    }
}

fn next_loss<'a>(tables: &'a Tables, cursor: &Cursor) -> Option<&'a SlotChange> {
    cursor.next_database_move(tables).filter(|_| !cursor.lacks_database())
}

fn find<'a>(retention: &'a Retention, cursor: &Cursor, change: &SlotChange) -> Option<&'a Departure> {
    let mut kept = retention.feeds.departures.0.iter();
    kept.find(|it| it.version == change.version && it.tables.named(&cursor.table).is_some())
}

/// Whether the consumer may be owed a notice of discarded writes. The catalogue keeps the ranges of departed tables.
fn has_shown_lost_writes(tables: &Tables, replicator: &Replicator<Received>, cursor: &Cursor) -> bool {
    !replicator.applied().covers_all(&cursor.shown)
        || tables.homes().discards.iter().any(|(table, ranges)| {
            sql_partition(table).is_some_and(|(database, number)| {
                let mut later = ranges.iter().skip(cursor.discards_of(number));
                sql_database(&cursor.table) == Some(database) && later.any(|it| cursor.shown.get(it.replica) > it.after)
            })
        })
}

pub(super) const FORGOTTEN: &str = "the database has left the shard, and this node no longer has its schema";
const BYTES_MAX: usize = 32 << 20;
const TABLE_BYTES: usize = 1024;
