//! Versions that are read for long. They get a snapshot of the row table, so later writes need no images for them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Weak;

use bytes::Bytes;
use lc_store::Snapshot;

use super::images::Images;

/// Some versions of one partition. The store keeps the files of their rows.
pub(super) struct Frozen {
    /// In order, with their readers.
    pub pins: Vec<(u64, Weak<()>)>,
    pub rows: Snapshot,
    /// The values that were replaced between these versions and `rows`.
    pub images: Images,
    /// The keys of the maps that have changed since `rows`.
    pub changed: BTreeSet<Vec<u8>>,
    /// For each map that had changed without images before `rows`, the first version at which it can be read.
    pub replaced: BTreeMap<Vec<u8>, u64>,
}

impl Frozen {
    pub(super) fn has(&self, version: u64) -> bool {
        self.pins.iter().any(|(number, _)| *number == version)
    }

    /// The first rows of a range, at most one more than [`COMPARED_MAX`].
    pub(super) fn first_rows(&self, from: &[u8], to: &[u8]) -> Result<Vec<(Vec<u8>, Bytes)>, lc_store::Error> {
        let mut rows = Vec::new();
        self.rows.visit(from, to, false, &mut |row, cell| {
            rows.push((row.to_vec(), cell.clone()));
            rows.len() <= COMPARED_MAX
        })?;
        Ok(rows)
    }
}

/// A larger range counts as changed if its map has changed. A page of a scan has fewer rows.
pub(super) const COMPARED_MAX: usize = 512;
