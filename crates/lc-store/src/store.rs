//! The interface of every engine.

use std::sync::Arc;

use bytes::Bytes;

use crate::{Error, Frozen};

/// A row: its key and its bytes.
pub type Row = (Bytes, Bytes);
/// A row to write; without bytes it is removed.
pub type RowChange = (Bytes, Option<Bytes>);
/// Rows in order; an error may stand in for any of them.
pub type RowIter<'a> = Box<dyn Iterator<Item = Result<Row, Error>> + 'a>;

/// Rows and tombstones in order; an error may stand in for any of them.
pub type ChangeIter<'a> = Box<dyn Iterator<Item = Result<RowChange, Error>> + 'a>;
/// Takes the changes of a commit one by one: a key, and a value unless the row is removed.
pub type Sink<'a> = dyn FnMut(&[u8], Option<&[u8]>) -> Result<(), Error> + 'a;

/// Longest row key, in bytes; what fjall can hold. The shortest is 1.
pub const ROW_KEY_BYTES_MAX: usize = 65_535;

/// The smallest key above this one.
pub(crate) fn key_after(key: &[u8]) -> Bytes {
    [key, &[0]].concat().into()
}

/// A durable ordered map from bytes to bytes.
///
/// Reads may run beside each other and beside one commit, and see all of a commit or nothing of it.
pub trait Store: Send + Sync + 'static {
    /// The bytes of a row.
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Error>;

    /// Rows from `from` on, up to but without `to`, first to last, as they are now.
    fn scan(&self, from: &[u8], to: Option<&[u8]>) -> RowIter<'_>;

    /// The same rows, last to first.
    fn scan_back(&self, from: &[u8], to: Option<&[u8]>) -> RowIter<'_>;

    /// Writes and removes rows, ascending by key, each key once. When this returns the changes survive a crash; if it fails, or the crash comes
    /// first, all of them are written or none. One commit at a time.
    ///
    /// # Errors
    /// [`Error::KeyLength`] and [`Error::Order`] before anything is written. [`Error::Full`] if there was no space, [`Error::Passing`] if the system
    /// lacked another resource: the same commit, with no other between, may be tried again then. [`Error::Engine`] otherwise: only opening the store again
    /// tells whether the rows are there.
    fn commit(&self, rows: &mut dyn Iterator<Item = &RowChange>) -> Result<(), Error>;

    /// Like [`Store::commit`], with the changes that `produce` passes to its sink. `produce` may read the store.
    ///
    /// # Errors
    /// Those of [`Store::commit`], and the error of `produce`, after which nothing is written.
    fn commit_with(&self, produce: &mut dyn FnMut(&mut Sink<'_>) -> Result<(), Error>) -> Result<(), Error> {
        let mut rows = Vec::new();
        produce(&mut |key, value| {
            rows.push((Bytes::copy_from_slice(key), value.map(Bytes::copy_from_slice)));
            Ok(())
        })?;
        self.commit(&mut rows.iter())
    }

    /// Like [`Store::scan`], or [`Store::scan_back`] if it goes `down`. A store that has to step over the tombstones of
    /// removed rows yields them too, so that the caller can see what the scan costs.
    fn scan_with_tombstones(&self, from: &[u8], to: Option<&[u8]>, down: bool) -> ChangeIter<'_> {
        let rows = if down { self.scan_back(from, to) } else { self.scan(from, to) };
        Box::new(rows.map(|row| row.map(|(key, value)| (key, Some(value)))))
    }

    /// Lets reads use the files that background work has written, and releases the files that these replace. Call it
    /// several times a second, from a thread that may wait for the disk.
    fn refresh(&self) {}

    /// About how many bytes the store takes on its medium.
    fn approximate_bytes(&self) -> u64;

    /// Repairs what a full disk broke inside the engine, so that its background work goes on; does nothing if nothing broke. Reads wait
    /// for the repair. Call this when there is some space.
    ///
    /// # Errors
    /// The repair failed; until it succeeds, reads may fail, too.
    fn repair(&self) -> Result<(), Error> {
        Ok(())
    }

    /// Rewrites the rows without those that were removed or replaced, to reclaim their space, if the rest takes less than `spare_bytes`. Returns how many
    /// bytes less the store takes; `None` if the rest takes more, and no space could be released otherwise. Reads and commits continue meanwhile.
    ///
    /// # Errors
    /// [`Error::Full`] if there was less space than that. After any error every row is as it was.
    fn reclaim(&self, spare_bytes: u64) -> Result<Option<u64>, Error> {
        let _ = spare_bytes;
        Ok(Some(0))
    }

    /// Rewrites the store's files without any deleted or overwritten row. Reads and commits continue meanwhile. Returns
    /// false, and does nothing, while frozen rows from before the last commit exist.
    ///
    /// # Errors
    /// As [`Store::reclaim`], and [`Error::Engine`] for a store that cannot do that.
    fn purge(&self) -> Result<bool, Error> {
        Err(Error::Engine { doing: "purge deleted rows", why: "not supported by this store".to_owned() })
    }

    /// Whether the files that the last [`Store::purge`] has replaced are deleted. Readers can keep them for a while.
    ///
    /// # Errors
    /// The files cannot be listed or deleted.
    fn is_purged(&self) -> Result<bool, Error> {
        Ok(true)
    }

    /// The rows as the last commit left them, unchanged by later ones.
    ///
    /// # Errors
    /// [`Error::Engine`] for a store that cannot do that.
    fn freeze(&self) -> Result<Arc<dyn Frozen>, Error> {
        Err(Error::Engine { doing: "freeze rows", why: "not supported by this store".to_owned() })
    }

    /// The counters of a store whose rows are across a network; `None` for a local store.
    fn remote_stats(&self) -> Option<crate::RemoteStats> {
        None
    }

    /// How many reads found bytes that are not what was written, since the store was opened.
    fn corrupt_reads(&self) -> u64 {
        0
    }

    /// How often background work has stopped, since the store was opened, for a reason that only reading all rows can tell: a full disk,
    /// or corrupt bytes.
    fn suspicions(&self) -> u64 {
        0
    }

    /// As [`Store::scan`], or [`Store::scan_back`] if it goes `down`, but unreadable rows are not counted: for a search for all of them.
    fn look(&self, from: &[u8], to: Option<&[u8]>, down: bool) -> RowIter<'_> {
        if down { self.scan_back(from, to) } else { self.scan(from, to) }
    }

    /// Files and rows that were put aside when the store was opened, because they could not be read.
    fn aside(&self) -> Aside {
        Aside::default()
    }

    /// Removes everything that was put aside, once nothing of it is needed any more.
    ///
    /// # Errors
    /// Some files may still be there.
    fn drop_aside(&self) -> Result<(), Error> {
        Ok(())
    }

    /// Replaces all rows by these, ascending by key, in one step: a crash leaves all of the old ones or all of the new. The new rows may be read
    /// from this store meanwhile. Reads go on, nothing may be committed, and frozen rows are let go of. For a while the medium holds
    /// both.
    ///
    /// # Errors
    /// The first error among the new rows, [`Error::Full`] if there was no space, otherwise the engine's error. The old rows are there then,
    /// except after [`Error::Engine`], where only opening the store tells.
    fn rebuild(&self, rows: RowIter<'_>) -> Result<(), Error> {
        drop(rows);
        Err(Error::Engine { doing: "rebuild the record store", why: "not supported by this store".to_owned() })
    }
}

/// Files and rows that a store put aside when it was opened, because they could not be read.
#[derive(Clone, Debug, Default)]
pub struct Aside {
    /// Files by name, within the directory for them, and their bytes.
    pub files: Vec<(String, u64)>,
    /// Ranges in which rows may be lost, in order. Rows that can be read there are not believed until the store is
    /// rebuilt without them.
    pub gaps: Vec<crate::Gap>,
    /// The whole store was put aside and this one is empty; these are copies of rows that were in the old one.
    pub lost: Option<Vec<Row>>,
}

/// Checks that the keys of a commit have a valid length and ascend.
#[derive(Default)]
pub(crate) struct KeyCheck {
    last: Vec<u8>,
}

impl KeyCheck {
    pub(crate) fn check(&mut self, key: &[u8]) -> Result<(), Error> {
        if key.is_empty() || key.len() > ROW_KEY_BYTES_MAX {
            return Err(Error::KeyLength { bytes: key.len() });
        }
        // No key is empty, so the first is above the empty one.
        if key <= self.last.as_slice() {
            return Err(Error::Order);
        }
        key.clone_into(&mut self.last);
        Ok(())
    }
}

/// Whether any key can lie in `from..to`.
pub(crate) fn is_span(from: &[u8], to: Option<&[u8]>) -> bool {
    to.is_none_or(|to| from < to)
}

/// A store syncs a growing file in steps of this size. The journal's syncs wait for the disk meanwhile, which takes
/// about 80 ms for a whole file of 64 MiB.
pub(crate) const UNSYNCED_BYTES_MAX: u64 = 2 << 20;
