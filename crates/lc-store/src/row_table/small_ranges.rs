//! The rows below the active layer in small ranges that are scanned often, such as a quota or a short hash.
//!
//! A scan seeks in every file of the store, which costs several times as much as the rest of a command. Writes go to the
//! active layer, so these copies stay valid until that layer is sealed.

use std::hash::BuildHasher;
use std::sync::Arc;

use bytes::Bytes;
use foldhash::fast::FixedState;
use hashbrown::HashMap;

/// Keys and values, ascending.
pub(super) type Rows = Arc<[(Bytes, Bytes)]>;

#[derive(Default)]
pub(super) struct SmallRanges {
    /// The end and the rows of each range, by its start.
    ranges: HashMap<Bytes, (Bytes, Rows), FixedState>,
    bytes: usize,
    /// The hashes of recently scanned ranges. Only a range that is scanned again is copied.
    recent: Vec<u64>,
}

pub(super) enum Lookup {
    Known(Rows),
    /// The scan should collect its rows.
    Wanted(Collected),
    Unwanted,
}

/// The rows that a scan has found so far.
pub(super) struct Collected {
    from: Bytes,
    to: Bytes,
    rows: Vec<(Bytes, Bytes)>,
    bytes: usize,
}

impl SmallRanges {
    pub(super) fn look_up(&mut self, from: &[u8], to: &[u8]) -> Lookup {
        // A wider range is not that of one key, and its scan may be meant to check the store.
        if from.get(..SHARED_BYTES_MIN).is_none_or(|start| !to.starts_with(start)) {
            return Lookup::Unwanted;
        }
        if let Some((_, rows)) = self.ranges.get(from).filter(|(end, _)| end == to) {
            return Lookup::Known(rows.clone());
        }
        self.recent.resize(RECENT_RANGES, 0);
        let hash = FixedState::default().hash_one(from);
        if std::mem::replace(&mut self.recent[hash as usize % RECENT_RANGES], hash) != hash {
            return Lookup::Unwanted;
        }
        let (bytes, from, to) = (cost(from, to), Bytes::copy_from_slice(from), Bytes::copy_from_slice(to));
        Lookup::Wanted(Collected { from, to, rows: Vec::new(), bytes })
    }

    /// Takes the rows of a scan that has reached its end.
    pub(super) fn insert(&mut self, Collected { from, to, rows, bytes }: Collected) {
        if self.bytes + bytes > BYTES_MAX {
            (self.ranges, self.bytes) = Default::default();
        }
        self.bytes += bytes;
        self.ranges.insert(from, (to, rows.into()));
    }
}

impl Collected {
    /// Adds a copy of a row, so that no block of the store is kept alive. `None` if the range is too large.
    pub(super) fn with(mut self, key: &[u8], value: &[u8]) -> Option<Collected> {
        self.bytes += cost(key, value);
        (self.bytes <= RANGE_BYTES_MAX).then(|| {
            self.rows.push((Bytes::copy_from_slice(key), Bytes::copy_from_slice(value)));
            self
        })
    }
}

fn cost(one: &[u8], other: &[u8]) -> usize {
    one.len() + other.len() + 160
}

/// A tag and the hash of a key.
const SHARED_BYTES_MIN: usize = 5;
const RECENT_RANGES: usize = 1024;
/// About 20 short rows.
const RANGE_BYTES_MAX: usize = 4 << 10;
/// Freeing this much takes a millisecond.
const BYTES_MAX: usize = 2 << 20;
