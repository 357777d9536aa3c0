//! A restore into a bucket, where every read waits for the network, and the records may be larger than the disk.

use bytes::Bytes;
use lc_crdt::{Entry, RowKind, Rows};
use lc_store::RowFetch;

use super::{FIRST_ROW, Restoring, flush, flush_if_large};
use crate::Error;
use crate::member::backup::is_copied;
use crate::member::storage::remote_rows::PREFETCHED_MAX;

impl Restoring {
    /// Like [`Restoring::entry`] for each entry, after fetching their rows in parallel.
    pub fn entries(&mut self, entries: Vec<Bytes>) -> Result<(), Error> {
        if self.records.is_remote {
            let decoded = entries.iter().filter_map(|entry| Entry::decode(entry.clone()).ok());
            let new: Vec<Entry> = decoded.filter(|entry| !self.standing.applied.covers(entry.dot)).collect();
            let ops: Vec<_> = new.iter().flat_map(|entry| entry.ops.iter().map(move |op| (entry, op))).collect();
            for ops in ops.chunks(PREFETCHED_MAX) {
                self.records.prefetch_ops(ops.iter().copied()).iter().for_each(RowFetch::wait);
            }
        }
        entries.into_iter().try_for_each(|entry| self.entry(entry))
    }

    /// Deletes the rows that [`Restoring::finish`] would not copy to another store. The caller purges the store.
    pub fn retain(&mut self, keep: &dyn Fn(&[u8]) -> bool) -> Result<(), Error> {
        flush(&mut self.records, None)?;
        let store = self.records.table.store().clone();
        // This scan fetches page by page, so no compaction takes its files away.
        for row in store.scan_with_tombstones(&[FIRST_ROW], None, false) {
            let (row, value) = row?;
            match RowKind::of(&row) {
                _ if !is_copied(&row) || self.keeps(&row, keep) => {}
                RowKind::Other => self.records.table.put(row, None),
                _ => self.records.replace(row.to_vec(), value.as_ref(), None),
            }
            flush_if_large(&mut self.records)?;
        }
        Ok(())
    }
}
