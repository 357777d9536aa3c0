//! Reads from the table files that bypass fjall's lock.
//!
//! Each of fjall's own reads takes the lock on its list of tables. A commit or a compaction holds that lock while it syncs
//! the new manifest and deletes old files, which takes tens or hundreds of milliseconds on a busy disk. A node reads rows
//! under its own lock, so all its clients would wait that long. The store therefore keeps a copy of the list.
//!
//! Every commit is an ingestion and fjall's memtables stay empty, so the table files have all rows.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::ops::Bound;

use bytes::Bytes;
use fjall::{AbstractTree, Keyspace};
use lsm_tree::merge::Merger;
use lsm_tree::mvcc_stream::MvccStream;
use lsm_tree::table::filter::standard_bloom::Builder;
use lsm_tree::{BoxedIterator, SeqNo, Slice, Table};

use super::{Step, failed, unread};
use crate::Error;

/// The tables of a keyspace at one moment. Their files are not deleted while the list or one of its scans exists.
pub(super) struct TableList {
    /// The engine's number for this state of the keyspace.
    pub version: u64,
    /// Newest first. The tables of a run are sorted, and do not overlap.
    runs: Vec<Vec<Table>>,
}

impl TableList {
    /// Waits for the engine's lock.
    pub(super) fn of(rows: &Keyspace) -> TableList {
        let version = rows.tree.current_version();
        let runs = version.iter_levels().flat_map(|level| level.iter()).map(|run| run.to_vec()).collect();
        TableList { version: version.id(), runs }
    }

    /// Waits for the engine's lock.
    pub(super) fn is_current(&self, rows: &Keyspace) -> bool {
        rows.tree.current_version().id() == self.version
    }

    /// The size of the files.
    pub(super) fn bytes(&self) -> u64 {
        self.runs.iter().flatten().map(|table| table.metadata.file_size).sum()
    }

    /// The names of the files.
    pub(super) fn names(&self) -> BTreeSet<OsString> {
        self.runs.iter().flatten().map(|table| table.id().to_string().into()).collect()
    }

    pub(super) fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Error> {
        let hash = Builder::get_hash(key);
        for table in self.runs.iter().filter_map(|run| overlapping(run, key, Some(key)).first()) {
            if let Some(row) = table.get(key, SeqNo::MAX, hash).map_err(|error| unread("read a row")(error.into()))? {
                // A copy, because the value is a slice of its whole block, and rows are cached for long.
                return Ok((!row.key.is_tombstone()).then(|| Bytes::copy_from_slice(&row.value)));
            }
        }
        Ok(None)
    }

    /// The newest version of each key from `from` up to but without `to`, ascending or `down`. It includes the tombstones,
    /// which fjall's own iterator hides, so that the caller can tell when one step has passed a million.
    pub(super) fn scan(&self, from: &[u8], to: Option<&[u8]>, down: bool) -> Step {
        let bounds = (Bound::Included(Slice::from(from)), to.map_or(Bound::Unbounded, |to| Bound::Excluded(to.into())));
        let runs = self.runs.iter().map(|run| overlapping(run, from, to).to_vec()).filter(|run| !run.is_empty());
        let runs = runs.map(|run| {
            let bounds = bounds.clone();
            Box::new((0..run.len()).flat_map(move |index| run[index].range(bounds.clone()))) as BoxedIterator<'_>
        });
        let mut versions = MvccStream::new(Merger::new(runs.collect()));
        Box::new(move || {
            let found = if down { versions.next_back() } else { versions.next() };
            let found = found.transpose().map_err(|error| unread("scan rows")(error.into()))?;
            Ok(found.map(|row| {
                let value = (!row.key.is_tombstone()).then(|| row.value.into());
                (row.key.user_key.into(), value)
            }))
        })
    }
}

/// The names of all files in the keyspace's folder of tables, including those that are unfinished or compacted.
pub(super) fn table_files(rows: &Keyspace) -> Result<BTreeSet<OsString>, Error> {
    let list = || -> std::io::Result<_> {
        std::fs::read_dir(rows.path().join("tables"))?.map(|file| Ok(file?.file_name())).collect()
    };
    list().map_err(|error| failed("list table files")(error.into()))
}

/// The tables of a run that may have keys from `first` to `last`, both included.
fn overlapping<'a>(run: &'a [Table], first: &[u8], last: Option<&[u8]>) -> &'a [Table] {
    let run = &run[run.partition_point(|table| table.metadata.key_range.max().as_ref() < first)..];
    &run[..run.partition_point(|table| last.is_none_or(|last| table.metadata.key_range.min().as_ref() <= last))]
}
