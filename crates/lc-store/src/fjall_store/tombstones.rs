//! A scan of the table files that also yields tombstones.
//!
//! fjall's own iterator hides them, so its caller cannot tell that one step passed a million. Every commit is an
//! ingestion and fjall's memtables stay empty, so the table files have all rows.

use std::ops::Bound;

use fjall::{AbstractTree, Keyspace};
use lsm_tree::merge::Merger;
use lsm_tree::mvcc_stream::MvccStream;
use lsm_tree::{BoxedIterator, Slice, Table};

use super::{Step, unread};

/// The newest version of each key from `from` up to but without `to`, ascending or `down`.
pub(super) fn scan(rows: &Keyspace, from: &[u8], to: Option<&[u8]>, down: bool) -> Step {
    let version = rows.tree.current_version();
    let bounds = (Bound::Included(Slice::from(from)), to.map_or(Bound::Unbounded, |to| Bound::Excluded(to.into())));
    let runs = version.iter_levels().flat_map(|level| level.iter()).filter_map(|run| {
        let (first, last) = run.range_overlap_indexes(&bounds)?;
        let (run, bounds) = (run.clone(), bounds.clone());
        Some(Box::new((first..=last).flat_map(move |index| Table::range(&run[index], bounds.clone())))
            as BoxedIterator<'_>)
    });
    // The iterators own their runs, which keeps the files from being deleted by a compaction.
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
