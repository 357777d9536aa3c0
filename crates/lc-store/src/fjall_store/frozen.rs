//! A snapshot of the database, taken away when the database has to be opened again.

use std::ops::Bound;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use fjall::{Keyspace, Readable, Snapshot};
use parking_lot::RwLock;

use super::{Open, row, unread};
use crate::{Error, Frozen, RowIter};

/// The rows as they were when they were frozen.
pub(super) struct FrozenRows {
    /// `None` once the database was closed.
    held: RwLock<Option<Held>>,
    corrupt_reads: Arc<AtomicU64>,
}

struct Held {
    snapshot: Snapshot,
    rows: Keyspace,
}

impl FrozenRows {
    pub(super) fn of(open: &Open, corrupt_reads: &Arc<AtomicU64>) -> FrozenRows {
        let held = Held { snapshot: open.database.snapshot(), rows: open.rows.clone() };
        FrozenRows { held: RwLock::new(Some(held)), corrupt_reads: Arc::clone(corrupt_reads) }
    }

    fn counted(&self, error: Error) -> Error {
        if matches!(error, Error::Corrupt { .. }) {
            self.corrupt_reads.fetch_add(1, Ordering::Relaxed);
        }
        error
    }

    /// Lets go of the database; waits for a scan that is under way.
    pub(super) fn let_go(&self) {
        drop(self.held.write().take());
    }
}

impl Frozen for FrozenRows {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Error> {
        let held = self.held.read_recursive();
        let held = held.as_ref().ok_or_else(gone)?;
        let found = held.snapshot.get(&held.rows, key).map_err(unread("read a row from a snapshot"));
        let found = found.map_err(|error| self.counted(error))?;
        Ok(found.map(|value| Bytes::copy_from_slice(&value)))
    }

    fn scan(&self, after: &[u8], visit: &mut dyn FnMut(Bytes, Bytes) -> bool) -> Result<(), Error> {
        let held = self.held.read_recursive();
        let held = held.as_ref().ok_or_else(gone)?;
        let span: (Bound<&[u8]>, Bound<&[u8]>) = (Bound::Excluded(after), Bound::Unbounded);
        for guard in held.snapshot.range::<&[u8], _>(&held.rows, span) {
            let (key, value) = row(guard).map_err(|error| self.counted(error))?;
            if !visit(key, value) {
                break;
            }
        }
        Ok(())
    }

    fn range(&self, from: &[u8], to: Option<&[u8]>, down: bool) -> RowIter<'_> {
        let held = self.held.read_recursive();
        let span = (Bound::Included(from), to.map_or(Bound::Unbounded, Bound::Excluded));
        let Some(mut rows) = held.as_ref().map(|held| held.snapshot.range::<&[u8], _>(&held.rows, span)) else {
            return Box::new(std::iter::once(Err(gone())));
        };
        Box::new(std::iter::from_fn(move || {
            // The guard keeps the database open for as long as the scan lasts.
            held.as_ref()?;
            let found = if down { rows.next_back() } else { rows.next() };
            found.map(|guard| row(guard).map_err(|error| self.counted(error)))
        }))
    }
}

fn gone() -> Error {
    Error::Engine {
        doing: "read rows from a snapshot",
        why: "the record store was rebuilt, or reopened after a full disk".to_owned(),
    }
}
