//! Committed versions of SQL databases, for readers that must not wait for writers.
//!
//! The rows always have the latest values. Each partition's history numbers its entries (history.rs), and keeps the
//! values that they have replaced (images.rs). A read combines both (reads.rs). Long reads get their own
//! copy of both (frozen.rs). docs/internals/sql-storage.md has the
//! reasons.

mod frozen;
mod history;
mod images;
mod reads;

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use lc_core::Dot;
use lc_crdt::{Entry, Op, key_of_row};
use lc_policy::{SqlKey, Tables, sql_database};

use super::Member;
use super::commit::inherited_writes;
use history::History;

/// The histories of the partitions that this node stores. Without any, each entry point costs one branch.
#[derive(Default)]
pub(crate) struct Histories {
    /// By the name of the table.
    partitions: BTreeMap<Vec<u8>, History>,
    /// The number of the last entry, and at least the term of any dropped history.
    last_number: u64,
    /// The entry whose ops are changing the rows.
    writer: Option<Dot>,
}

impl Histories {
    pub(crate) fn of(region: &str, tables: &Tables) -> Histories {
        let mut histories = Histories::default();
        histories.set_tables(region, tables);
        histories
    }

    #[inline]
    pub(crate) fn is_empty(&self) -> bool {
        self.partitions.is_empty()
    }

    /// Whether a long read holds a snapshot of the store.
    pub(crate) fn has_frozen(&self) -> bool {
        self.partitions.values().any(|history| history.frozen_count() > 0)
    }

    pub(crate) fn set_tables(&mut self, region: &str, tables: &Tables) {
        let mut before = std::mem::take(&mut self.partitions);
        // The second copy of a moving database has no readers.
        let is_own = |name: &str| tables.shard().is_none_or(|shard| shard.owns(&SqlKey::Database.in_table(name)));
        for table in
            tables.iter().filter(|it| sql_database(&it.name).is_some() && it.is_held_in(region) && is_own(&it.name))
        {
            let name = table.name.as_bytes();
            let mut history = before.remove(name).unwrap_or_else(|| History::new(&table.name, self.last_number));
            history.set_tables(tables);
            self.partitions.insert(name.to_vec(), history);
        }
        for mut dropped in before.into_values() {
            dropped.interrupt();
            self.last_number = self.last_number.max(dropped.last_number());
        }
    }

    /// Ends the versions of the partitions whose rows have discarded writes.
    pub(crate) fn interrupt_where(&mut self, is_affected: impl Fn(&str) -> bool) {
        self.partitions.values_mut().filter(|history| is_affected(history.table())).for_each(History::interrupt);
    }

    /// Numbers an entry, and attributes the following changes of rows to it. `samples` has an op for each key.
    pub(crate) fn begin_entry(&mut self, entry: &Entry, samples: &[Op], origin: Origin) {
        let parse = |op: &Op| Some(SqlKey::parse(op.key()?)?.1);
        let is_unpublished = entry.ops.first().and_then(parse) == Some(SqlKey::Unpublished);
        self.last_number += 1;
        for ops in samples.chunk_by(|one, next| one.key() == next.key()) {
            if let Some(key) = ops[0].key()
                && let Some((table, parsed)) = SqlKey::parse(key)
                && let Some(history) = self.partitions.get_mut(table)
            {
                history.add_entry(self.last_number, entry, origin, parsed == SqlKey::SCHEMA);
                if parsed == SqlKey::OVERLAY_STATE {
                    history.note_overlay_change();
                }
                // A deletion may remove rows in bulk, without reading them.
                if is_unpublished || !ops.iter().all(|op| matches!(op, Op::Put { .. } | Op::Remove { .. })) {
                    history.replace_map(key);
                }
                self.writer = Some(entry.dot);
            }
        }
    }

    /// Attributes the following changes of rows to an entry that has been numbered; `None`: to no entry.
    #[inline]
    pub(crate) fn set_writer(&mut self, writer: Option<Dot>) {
        self.writer = writer;
    }

    /// No version includes an entry while it is in the backlog.
    pub(crate) fn set_in_backlog(&mut self, dot: Dot, is_in_backlog: bool) {
        self.partitions.values_mut().for_each(|history| history.set_in_backlog(dot, is_in_backlog));
    }

    /// Keeps the value that an element had before the current entry.
    pub(crate) fn element_changed(&mut self, row: &[u8], old: Option<&Bytes>) {
        if let Some(key) = key_of_row(row)
            && let Some(history) = SqlKey::parse(key).and_then(|(table, _)| self.partitions.get_mut(table))
        {
            history.element_changed(self.writer, (key, row), old);
        }
    }
}

/// Where an entry comes from.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Origin {
    Own,
    Peer,
}

/// Numbers another node's entry before it is applied. A state transfer or a repair may leave out some of its ops.
#[inline]
pub(super) fn begin_arrival(member: &mut Member, entry: &Entry, samples: &[Op]) {
    if !member.records.histories.is_empty() {
        let tables = samples.iter().filter_map(|op| str::from_utf8(SqlKey::parse(op.key()?)?.0).ok());
        let has_gaps = |table: &&str| !has_whole_rows(member, table);
        let incomplete: BTreeSet<&str> = tables.filter(has_gaps).collect();
        member.records.histories.interrupt_where(|table| incomplete.contains(table));
        freeze_before_deletion(member, samples);
        member.records.histories.begin_entry(entry, samples, Origin::Peer);
    }
}

/// A primary deletes a dropped map once its own snapshots have the new schema. Those of this node may still read it.
fn freeze_before_deletion(member: &mut Member, samples: &[Op]) {
    let deleted = samples.iter().filter(|op| matches!(op, Op::Delete { .. }));
    for (table, _) in deleted.filter_map(|op| SqlKey::parse(op.key()?)) {
        let partitions = &member.records.histories.partitions;
        let is_read = partitions.get(table).is_some_and(History::has_earlier_readers)
            && partitions.values().any(History::has_readers_of_earlier_schema);
        let frozen_count = partitions.values().map(History::frozen_count).sum();
        if is_read
            && let Some(rows) = snapshot_for_freeze(member, frozen_count)
            && let Some(history) = member.records.histories.partitions.get_mut(table)
        {
            history.freeze(rows);
        }
    }
}

/// The present rows, unless the node cannot keep another snapshot beside its `frozen_count` ones.
fn snapshot_for_freeze(member: &mut Member, frozen_count: usize) -> Option<lc_store::Snapshot> {
    let (has_space, records) = (!member.space().is_low(), &mut member.records);
    // A read of rows in a bucket would wait for the network under the node's lock.
    let is_possible = has_space && !records.is_remote && records.missing.is_empty() && records.table.can_add_layer();
    (is_possible && frozen_count < FROZEN_MAX).then(|| records.table.snapshot().ok())?
}

/// Publishes the entries that are committed now, and frees the values that no reader needs.
#[inline]
pub(super) fn advance(member: &mut Member) {
    // A commit point passes discarded entries too.
    if !member.records.histories.is_empty() && member.has_rolled_back() {
        advance_each(member);
    }
}

fn advance_each(member: &mut Member) {
    let mut partitions = std::mem::take(&mut member.records.histories.partitions);
    for history in partitions.values_mut() {
        if history.is_interrupted() && has_whole_rows(member, history.table()) && !member.has_backlog() {
            member.records.histories.last_number += 1;
            let inherited = inherited_writes(member, history.table());
            history.restart(member.records.histories.last_number, member.me, inherited);
        }
        history.advance(|table, dot| {
            // Another node sends only entries that are durable there.
            let is_durable = dot.replica != member.me || member.replicator.durable().covers(dot);
            is_durable
                && member.tables.named(table).is_some()
                && dot.seq <= member.commits.reached(&member.tables, table, dot.replica)
        });
    }
    freeze_long_reads(member, &mut partitions);
    if partitions.values().map(History::bytes).sum::<usize>() > IMAGE_BYTES_MAX {
        partitions.values_mut().max_by_key(|history| history.bytes()).into_iter().for_each(History::expire_oldest);
    }
    member.records.histories.partitions = partitions;
}

/// Keeps old versions on the disk instead of in memory, for as long as the disk has space.
fn freeze_long_reads(member: &mut Member, partitions: &mut BTreeMap<Vec<u8>, History>) {
    if member.space().is_low() {
        return partitions.values_mut().for_each(History::expire_frozen);
    }
    let (bytes, frozen_count) =
        (member.settings.images_before_freeze_bytes, partitions.values().map(History::frozen_count).sum());
    if let Some(history) = partitions.values_mut().find(|history| history.is_held_back(bytes))
        && let Some(rows) = snapshot_for_freeze(member, frozen_count)
    {
        history.freeze(rows);
    }
}

/// Whether the rows are the result of exactly the applied entries.
fn has_whole_rows(member: &Member, table: &str) -> bool {
    let lacks_rows = member.records.awaits_records(&member.settings) && member.records.missing.touches_sql_table(table);
    member.state_transfer.is_even() && !member.state_transfer.ranges.has_doubts() && !lacks_rows
}

/// For all databases of a node: about a million changed rows.
const IMAGE_BYTES_MAX: usize = 256 << 20;
/// Each keeps its images, and the rows that were not flushed at its time.
const FROZEN_MAX: usize = 4;
