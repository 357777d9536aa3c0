//! The table's rows at one moment, for long reads that must not hold the table.

use std::sync::Arc;

use bytes::Bytes;
use foldhash::fast::FixedState;

use super::first_rows::FirstRows;
use super::gaps::Gaps;
use super::layer::{Layer, key_hash};
use super::merge::{Base, Bounds, Found, Merge};
use super::packed::Packed;
use crate::{ChangeIter, Error, Frozen, RowChange, RowIter, Store};

/// The rows as they were when [`super::RowTable::snapshot`] was called. It keeps the table's layers and the store's
/// files of that moment alive, so drop it soon.
pub struct Snapshot {
    pub(super) first_rows: FirstRows,
    pub(super) layers: Vec<Arc<Layer>>,
    pub(super) stored: Arc<dyn Frozen>,
    pub(super) hasher: FixedState,
    pub(super) gaps: Gaps,
}

impl Snapshot {
    /// The value of a row.
    pub fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Error> {
        let hash = key_hash(&self.hasher, key);
        match self.layers.iter().rev().find_map(|layer| layer.get(hash, key)) {
            Some(row) => Ok(row.and_then(Packed::shared_value)),
            None => self.stored.get(key),
        }
    }

    /// Like [`super::RowTable::visit`].
    pub fn visit(
        &self,
        from: &[u8],
        to: &[u8],
        down: bool,
        visit: &mut dyn FnMut(&[u8], &Bytes) -> bool,
    ) -> Result<(), Error> {
        for row in self.visible(Bounds::new(from, Some(to)), down) {
            if !row?.show(&mut *visit) {
                break;
            }
        }
        Ok(())
    }

    fn visible(&self, bounds: Bounds, down: bool) -> impl Iterator<Item = Result<Found<'_>, Error>> {
        let parts = self.gaps.parts_between(bounds, down);
        parts.flat_map(move |part| Merge::new(Some(self), &self.layers, None, &part, down).visible())
    }

    fn rows(&self, from: &[u8], to: Option<&[u8]>, down: bool) -> RowIter<'_> {
        let rows = self.visible(Bounds::new(from, to), down);
        Box::new(rows.map(|row| Ok(row?.show(|key, value| (Bytes::copy_from_slice(key), value.clone())))))
    }
}

/// A snapshot can be the store of another table, which holds tentative changes and is never flushed.
impl Store for Snapshot {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Error> {
        Snapshot::get(self, key)
    }

    fn scan(&self, from: &[u8], to: Option<&[u8]>) -> RowIter<'_> {
        self.rows(from, to, false)
    }

    fn scan_back(&self, from: &[u8], to: Option<&[u8]>) -> RowIter<'_> {
        self.rows(from, to, true)
    }

    fn commit(&self, _rows: &mut dyn Iterator<Item = &RowChange>) -> Result<(), Error> {
        Err(Error::Engine { doing: "commit rows", why: "a snapshot cannot be changed".to_owned() })
    }

    fn approximate_bytes(&self) -> u64 {
        0
    }
}

impl Base for Snapshot {
    fn changes(&self, from: &[u8], to: Option<&[u8]>, down: bool) -> ChangeIter<'_> {
        let rows = match to {
            Some(end) if !down => self.first_rows.scan(from, end, |from| self.stored.range(from, to, false)),
            _ => self.stored.range(from, to, down),
        };
        Box::new(rows.map(|row| row.map(|(key, value)| (key, Some(value)))))
    }
}
