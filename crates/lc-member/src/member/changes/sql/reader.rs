//! The work of a SQL database's feed that needs no member: decoding entries, and following the schema through them.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use bytes::Bytes;
use lc_core::{Dot, VersionVector};
use lc_crdt::Entry;

use super::super::cursor::Mode;
use super::super::journal::{CORRUPT, JournalReader};
use super::super::progress::Source;
use super::super::{Cursor, FeedError};
use super::overlays::OverlayReader;
use super::tasks::{self, Place, SqlTables, Task, WHOLE_SNAPSHOT};
use super::writes::{DescriptorChanges, Writes};
use super::{DecodeTables, SqlCommit, SqlTable};

/// Entries pass through `decoded`, `committed` and `queue`.
#[derive(Default)]
pub(in super::super) struct SqlReader {
    pub(super) database: String,
    /// The partitions that this region stores.
    pub(super) partitions: Vec<u8>,
    /// The entries that have left `decoded`. On a node that is behind the cursor, it is less than the cursor's.
    pub(super) taken: VersionVector,
    pub(super) descriptors: BTreeMap<Bytes, Bytes>,
    /// While the descriptors are newer than `taken`: the last entry that has changed them, and their earlier values.
    pub(super) undo: Option<(Dot, DescriptorChanges)>,
    /// `None` until the descriptors are decoded.
    pub(super) schema: Option<Schema>,
    pub(super) decoded: VecDeque<(Entry, Writes)>,
    pub(super) committed: VecDeque<(SqlCommit, Writes)>,
    /// The tasks that the consumer lacks, by their source.
    pub(super) queue: VecDeque<(Source, VecDeque<Task>)>,
    /// Set while the first task reads a large commit.
    pub(super) overlay: Option<OverlayReader>,
}

pub(super) struct Schema {
    tables: SqlTables,
    by_map: BTreeMap<u64, Arc<SqlTable>>,
}

impl SqlReader {
    /// Does the next piece of work. May block on the disk.
    pub(in super::super) fn read(
        &mut self,
        journal: &mut JournalReader,
        cursor: &Cursor,
        decode: DecodeTables,
    ) -> Result<(), FeedError> {
        if let Some(overlay) = &mut self.overlay {
            return overlay.read();
        }
        for payload in journal.read_entries(&self.taken)? {
            self.decoded.push_back(Writes::decode(payload, &self.database).map_err(|_| FeedError::expired(CORRUPT))?);
        }
        let mut schema = match self.schema.take() {
            Some(schema) => schema,
            None if self.undo.is_some() => return Ok(()),
            None => {
                let schema = self.decode_schema(decode)?;
                if matches!(cursor.mode, Mode::Snapshot(_)) {
                    self.enqueue(cursor, WHOLE_SNAPSHOT, tasks::of_snapshot(&schema.tables, &self.partitions));
                }
                schema
            }
        };
        // One change of the schema at a time, because each decodes all descriptors.
        let mut old = None;
        while old.is_none()
            && let Some((commit, mut writes)) = self.committed.pop_front()
        {
            let (dot, mut tasks) = (commit.dot, Vec::new());
            if !writes.descriptors.is_empty() {
                self.change_descriptors(std::mem::take(&mut writes.descriptors));
                let old = old.insert(std::mem::replace(&mut schema, self.decode_schema(decode)?));
                tasks = tasks::of_ddl(&old.tables, &schema.tables, &self.partitions);
            }
            tasks.extend(tasks::of_rows(writes, commit, |map| {
                let before = old.as_ref().unwrap_or(&schema).by_map.get(&map)?;
                schema.by_map.get(&map).filter(|table| table.has_rows_of(before))
            }));
            if !cursor.passed.covers(dot) {
                self.enqueue(cursor, Source::Op(dot, 0), tasks);
            }
        }
        self.schema = Some(schema);
        Ok(())
    }

    pub(super) fn change_descriptors(&mut self, changes: DescriptorChanges) {
        for (key, value) in changes {
            match value {
                Some(value) => self.descriptors.insert(key, value),
                None => self.descriptors.remove(&key),
            };
        }
    }

    fn decode_schema(&self, decode: DecodeTables) -> Result<Schema, FeedError> {
        let tables = decode(&self.descriptors.values().collect::<Vec<_>>()).map_err(lc_db::Error::Unavailable)?;
        let tables: SqlTables = tables.into_iter().map(|table| (table.oid, Arc::new(table))).collect();
        Ok(Schema { by_map: tables.values().map(|table| (table.map, table.clone())).collect(), tables })
    }

    fn enqueue(&mut self, cursor: &Cursor, source: Source, mut tasks: Vec<Task>) {
        let reached = Place::reached(cursor, source);
        tasks.retain(|task| Some(task.place) > reached);
        tasks.sort_by_key(|task| task.place);
        self.queue.push_back((source, tasks.into()));
    }
}
