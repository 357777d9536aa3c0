//! What a feed needs to read a database's last changes from the journal, after the database has left the shard.

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;
use lc_core::Dot;
use lc_policy::{Homes, SlotChange, Tables, sql_partition};

use super::super::{Cursor, FeedError, has_readable_rows, slots};
use super::{partitions, rows};
use crate::Member;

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
    /// The result of [`rows::schema`]; `None` if the node could not read it.
    pub schema: Option<(BTreeMap<Bytes, Bytes>, Option<Dot>)>,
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
            kept.push_back(departure);
            while kept.iter().map(|it| it.bytes).sum::<usize>() > BYTES_MAX {
                kept.pop_front();
            }
        }
    }
}

impl Departure {
    fn of(member: &Member, before: &Tables, name: &str, change: &SlotChange) -> Departure {
        let tables = Tables::new(before.version, partitions(before, name).map(|(_, table)| table.clone()).collect());
        let discards = before.homes().discards.iter().filter(|(table, _)| tables.named(table).is_some());
        let discards = discards.map(|(table, ranges)| (table.clone(), ranges.clone())).collect();
        let tables = tables.with_homes(Homes { discards, ..Homes::default() });
        let has_cut = slots::cut(change).all(|dot| member.replicator.applied().covers(dot));
        let (schema, fetches) = lc_store::without_waiting(|| rows::schema(member, name));
        let mut schema = schema.ok().filter(|_| fetches.is_empty() && has_cut && has_readable_rows(member));
        let mut bytes = tables.iter().count() * TABLE_BYTES;
        for descriptor in schema.iter_mut().flat_map(|(descriptors, _)| descriptors.values_mut()) {
            // A slice would keep its whole block in memory.
            *descriptor = Bytes::copy_from_slice(descriptor);
            bytes += descriptor.len();
        }
        Departure { version: change.version, tables, schema, bytes }
    }

    /// `Some` if the shard had the feed's database at the cursor, and has lost it since.
    pub(in super::super) fn after<'a>(member: &'a Member, cursor: &Cursor) -> Result<Option<&'a Departure>, FeedError> {
        let Some(change) = cursor.next_database_move(&member.tables).filter(|_| !cursor.lacks_database()) else {
            return Ok(None);
        };
        let mut kept = member.passes.retention.feeds.departures.0.iter();
        let found = kept.find(|it| it.version == change.version && it.tables.named(&cursor.table).is_some());
        found.map(Some).ok_or_else(|| FeedError::expired(FORGOTTEN))
    }
}

pub(super) const FORGOTTEN: &str = "the database has left the shard, and this node no longer has its schema";
const BYTES_MAX: usize = 32 << 20;
const TABLE_BYTES: usize = 1024;
