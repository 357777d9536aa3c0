//! Counts of the elements in a range of a stream, its groups or a JSON document, kept current as rows change.
//!
//! A stored counter would be wrong after two regions have acknowledged or trimmed the same entry. So each replica counts its own rows once, and
//! from then on follows every change. The counts are in memory only.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};

use bytes::Bytes;

use crate::row::element_key_kind;
use crate::{Kind, RowError, RowKind, Rows, element_row};

/// The number of elements in each class.
pub type Counts = BTreeMap<Bytes, u64>;

/// The elements of one key whose names are in `from..to`.
#[derive(Clone, Copy)]
pub struct CountedRange<'a> {
    /// The key.
    pub key: &'a [u8],
    /// [`Kind::Stream`], [`Kind::Group`] or [`Kind::Json`].
    pub kind: Kind,
    /// Tells this range from others with the same end. Counting it again costs only the rows by which `from` has moved.
    pub owner: &'a [u8],
    /// The first name.
    pub from: &'a [u8],
    /// The first name after the range.
    pub to: &'a [u8],
    /// The class of an element, given its row's value. The same for every use of one range.
    pub class_of: fn(&Bytes) -> Bytes,
}

/// The counts that a store remembers. The store must report every change of its rows.
#[derive(Default)]
pub struct RangeCounts(Mutex<Remembered>);

#[derive(Default)]
struct Remembered {
    by_key: BTreeMap<Vec<u8>, Vec<Tally>>,
    /// An estimate: classes that are added later count from the next use on.
    bytes: usize,
}

/// The counts of the rows in `from..to`.
struct Tally {
    owner: Vec<u8>,
    from: Vec<u8>,
    to: Vec<u8>,
    class_of: fn(&Bytes) -> Bytes,
    counts: Counts,
    bytes: usize,
}

impl CountedRange<'_> {
    /// Counts the range. A scan that fails half-way is continued by the next call.
    pub fn count(&self, rows: &dyn Rows) -> Result<Counts, RowError> {
        let to = element_row(self.key, self.kind, self.to);
        let from = element_row(self.key, self.kind, self.from).min(to.clone());
        let remembered = rows.range_counts();
        let mut tally = remembered.and_then(|remembered| remembered.take(self, &to)).unwrap_or_else(|| {
            let (owner, class_of) = (self.owner.to_vec(), self.class_of);
            Tally { owner, from: to.clone(), to, class_of, counts: Counts::new(), bytes: 0 }
        });
        let counts = tally.move_start(rows, from).map(|()| tally.counts.clone());
        if let Some(remembered) = remembered.filter(|_| tally.counts.values().sum::<u64>() >= REMEMBERED_FROM) {
            remembered.put(self.key, tally);
        }
        counts
    }
}

impl Tally {
    fn move_start(&mut self, rows: &dyn Rows, from: Vec<u8>) -> Result<(), RowError> {
        let old = self.from.clone();
        let is_growing = from < old;
        let mut visit = |row: &[u8], value: &Bytes| {
            self.from.clear();
            self.from.extend_from_slice(row);
            if is_growing {
                self.add(value);
            } else {
                self.from.push(0);
                self.remove(value);
            }
            true
        };
        if is_growing {
            rows.scan_back(&from, &old, &mut visit)?;
        } else if old < from {
            rows.scan(&old, &from, &mut visit)?;
        }
        self.from = from;
        Ok(())
    }

    fn add(&mut self, value: &Bytes) {
        let class = (self.class_of)(value);
        match self.counts.get_mut(&class) {
            Some(count) => *count += 1,
            // A copy, because the class may be a slice of a large buffer.
            None => _ = self.counts.insert(Bytes::copy_from_slice(&class), 1),
        }
    }

    fn remove(&mut self, value: &Bytes) {
        let class = (self.class_of)(value);
        match self.counts.get_mut(&class) {
            Some(count) if *count > 1 => *count -= 1,
            _ => _ = self.counts.remove(&class),
        }
    }

    fn covers(&self, row: &[u8]) -> bool {
        (self.from.as_slice()..self.to.as_slice()).contains(&row)
    }
}

impl RangeCounts {
    /// Follows the change of a row.
    #[inline]
    pub fn replace(&mut self, row: &[u8], old: Option<&Bytes>, new: Option<&Bytes>) {
        let Some(key) = self.remembered_key(row) else { return };
        for tally in self.get_mut().by_key.get_mut(key).into_iter().flatten().filter(|tally| tally.covers(row)) {
            old.into_iter().for_each(|value| tally.remove(value));
            new.into_iter().for_each(|value| tally.add(value));
        }
    }

    /// Forgets the counts of a row's key, after a change that cannot be followed.
    pub fn forget(&mut self, row: &[u8]) {
        let Some(key) = self.remembered_key(row) else { return };
        let Remembered { by_key, bytes } = self.get_mut();
        *bytes -= by_key.remove(key).iter().flatten().map(|tally| tally.bytes).sum::<usize>();
    }

    /// Forgets the counts that a removed range of rows may have changed.
    pub fn forget_range(&mut self, from: &[u8], to: &[u8]) {
        let Remembered { by_key, bytes } = self.get_mut();
        let overlaps = |tally: &mut Tally| tally.from.as_slice() < to && from < tally.to.as_slice();
        for tallies in by_key.values_mut() {
            *bytes -= tallies.extract_if(.., overlaps).map(|tally| tally.bytes).sum::<usize>();
        }
        by_key.retain(|_, tallies| !tallies.is_empty());
    }

    #[inline]
    fn remembered_key<'a>(&mut self, row: &'a [u8]) -> Option<&'a [u8]> {
        if self.get_mut().by_key.is_empty() || RowKind::of(row) != RowKind::Element {
            return None;
        }
        element_key_kind(row)
            .filter(|(_, kind)| matches!(kind, Some(Kind::Stream | Kind::Group | Kind::Json)))
            .map(|(key, _)| key)
    }

    fn get_mut(&mut self) -> &mut Remembered {
        self.0.get_mut().unwrap_or_else(PoisonError::into_inner)
    }

    /// Takes a tally out, so that no lock is held during its scan. Rows cannot change meanwhile, because they are borrowed.
    fn take(&self, range: &CountedRange<'_>, to: &[u8]) -> Option<Tally> {
        let mut remembered = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let tallies = remembered.by_key.get_mut(range.key)?;
        let tally = tallies.swap_remove(tallies.iter().position(|tally| tally.to == to && tally.owner == range.owner)?);
        if tallies.is_empty() {
            remembered.by_key.remove(range.key);
        }
        remembered.bytes -= tally.bytes;
        Some(tally)
    }

    fn put(&self, key: &[u8], mut tally: Tally) {
        let classes: usize = tally.counts.keys().map(|class| class.len() + CLASS_BYTES).sum();
        tally.bytes = TALLY_BYTES + key.len() + tally.owner.len() + tally.from.len() + tally.to.len() + classes;
        let mut remembered = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if remembered.bytes + tally.bytes > BYTES_MAX {
            *remembered = Remembered::default();
        }
        let tallies = remembered.by_key.entry(key.to_vec()).or_default();
        // Another reader may have counted the same range meanwhile.
        if !tallies.iter().any(|other| other.to == tally.to && other.owner == tally.owner) {
            let bytes = tally.bytes;
            tallies.push(tally);
            remembered.bytes += bytes;
        }
    }
}

/// A shorter range is counted again each time, so that most streams cost their writers nothing.
const REMEMBERED_FROM: u64 = 256;
const TALLY_BYTES: usize = 800;
const CLASS_BYTES: usize = 80;
/// About 15,000 ranges.
const BYTES_MAX: usize = 16 << 20;
