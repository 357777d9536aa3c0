//! Rows as they were at one moment, to be read at leisure while others commit.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;

use bytes::Bytes;

use crate::{Error, RowIter};

/// A store's rows after one of its commits. The store keeps the files that they are in for as long as this lives, so do not keep it for long.
pub trait Frozen: Send + Sync {
    /// The bytes of a row.
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Error>;

    /// Shows the rows above `after`, first to last, until `visit` answers false.
    ///
    /// # Errors
    /// The errors of a store's reads; [`Error::Engine`], too, once the store was opened again after a full disk.
    fn scan(&self, after: &[u8], visit: &mut dyn FnMut(Bytes, Bytes) -> bool) -> Result<(), Error>;

    /// The rows from `from` up to but without `to`, ascending or `down`. `from` must be below `to`.
    fn range(&self, from: &[u8], to: Option<&[u8]>, down: bool) -> RowIter<'_>;
}

/// Frozen rows of a store in memory.
pub(crate) struct FrozenMap(pub Arc<BTreeMap<Bytes, Bytes>>);

impl Frozen for FrozenMap {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Error> {
        Ok(self.0.get(key).cloned())
    }

    fn scan(&self, after: &[u8], visit: &mut dyn FnMut(Bytes, Bytes) -> bool) -> Result<(), Error> {
        let span = (Bound::Excluded(Bytes::copy_from_slice(after)), Bound::Unbounded);
        let mut rows = self.0.range(span);
        while let Some((key, value)) = rows.next()
            && visit(key.clone(), value.clone())
        {}
        Ok(())
    }

    fn range(&self, from: &[u8], to: Option<&[u8]>, down: bool) -> RowIter<'_> {
        let rows = self.0.range::<[u8], _>((Bound::Included(from), to.map_or(Bound::Unbounded, Bound::Excluded)));
        let rows = rows.map(|(key, value)| Ok((key.clone(), value.clone())));
        if down { Box::new(rows.rev()) } else { Box::new(rows) }
    }
}
