//! The key ranges whose rows are all in memory, limited in bytes. Eviction follows the CLOCK algorithm.

use std::collections::BTreeMap;
use std::ops::{Bound, Range};
use std::sync::Arc;

use bytes::Bytes;

use super::PAGE_BYTES;
use crate::store::is_span;
use crate::{Row, RowChange};

/// All rows from `start` up to but without `end`, ascending.
pub(super) struct Page {
    pub start: Bytes,
    pub end: Option<Bytes>,
    pub rows: Vec<Row>,
}

impl Page {
    pub(super) fn get(&self, key: &[u8]) -> Option<Bytes> {
        self.rows.get(self.index_of(key)).filter(|(found, _)| found == key).map(|(_, value)| value.clone())
    }

    pub(super) fn indexes(&self, from: &[u8], to: Option<&[u8]>) -> Range<usize> {
        self.index_of(from)..to.map_or(self.rows.len(), |to| self.index_of(to))
    }

    fn index_of(&self, key: &[u8]) -> usize {
        self.rows.partition_point(|(other, _)| other.as_ref() < key)
    }

    fn reaches(&self, key: &[u8]) -> bool {
        is_span(key, self.end.as_deref())
    }

    fn part(&self, start: Bytes, end: Option<Bytes>) -> Page {
        Page { rows: self.rows[self.indexes(&start, end.as_deref())].to_vec(), start, end }
    }

    /// The page after these changes, which are ascending and within its range.
    fn changed(&self, changes: &[&RowChange]) -> Page {
        let (mut rows, mut old) = (Vec::with_capacity(self.rows.len()), self.rows.iter().peekable());
        for (key, value) in changes {
            rows.extend(std::iter::from_fn(|| old.next_if(|(other, _)| other < key)).cloned());
            old.next_if(|(other, _)| other == key);
            rows.extend(value.clone().map(|value| (key.clone(), value)));
        }
        rows.extend(old.cloned());
        Page { start: self.start.clone(), end: self.end.clone(), rows }
    }

    fn bytes(&self) -> usize {
        PAGE_COST_BYTES
            + self.start.len()
            + self.end.as_ref().map_or(0, Bytes::len)
            + self.rows.iter().map(cost).sum::<usize>()
    }
}

/// Pages that do not overlap, by their first key.
pub(super) struct Pages {
    slots: BTreeMap<Bytes, Slot>,
    bytes: usize,
    bytes_max: usize,
    /// The last page that eviction has looked at.
    hand: Bytes,
}

struct Slot {
    page: Arc<Page>,
    bytes: usize,
    is_used: bool,
}

impl Pages {
    pub(super) fn new(bytes_max: usize) -> Pages {
        Pages { slots: BTreeMap::new(), bytes: 0, bytes_max, hand: Bytes::new() }
    }

    pub(super) fn containing(&mut self, key: &[u8]) -> Option<&Arc<Page>> {
        self.last_before(Bound::Included(key), |page| page.reaches(key))
    }

    /// The page in which a descending scan below `key` begins.
    pub(super) fn below(&mut self, key: Option<&[u8]>) -> Option<&Arc<Page>> {
        let fits = |page: &Page| page.end.as_deref().is_none_or(|end| key.is_some_and(|key| key <= end));
        self.last_before(key.map_or(Bound::Unbounded, Bound::Excluded), fits)
    }

    fn last_before(&mut self, bound: Bound<&[u8]>, fits: impl Fn(&Page) -> bool) -> Option<&Arc<Page>> {
        let (_, slot) = self.slots.range_mut::<[u8], _>((Bound::Unbounded, bound)).next_back()?;
        let fits = fits(&slot.page);
        slot.is_used |= fits;
        fits.then_some(&slot.page)
    }

    /// Adds a page, even one that is larger than the cache. The pages that it overlaps are trimmed: dropping them could
    /// make two scans of one command evict each other's rows for ever.
    pub(super) fn insert(&mut self, page: Page) {
        let before = (Bound::Unbounded, page.end.as_deref().map_or(Bound::Unbounded, Bound::Excluded));
        while let Some(old) = self.slots.range::<[u8], _>(before).next_back().map(|(_, slot)| slot.page.clone())
            && old.reaches(&page.start)
        {
            self.remove(&old.start);
            if old.start < page.start {
                self.put(old.part(old.start.clone(), Some(page.start.clone())), false);
            }
            if let Some(end) = page.end.as_ref().filter(|end| old.reaches(end)) {
                self.put(old.part(end.clone(), old.end.clone()), false);
            }
        }
        self.evict_to(self.bytes_max.saturating_sub(page.bytes()));
        self.put(page, true);
    }

    /// Applies committed changes, which are ascending. A page that grows too much is dropped.
    pub(super) fn update(&mut self, mut changes: &[&RowChange]) {
        while let Some((key, _)) = changes.first() {
            let before = self.slots.range::<[u8], _>((Bound::Unbounded, Bound::Included(key.as_ref()))).next_back();
            let Some((_, slot)) = before.filter(|(_, slot)| slot.page.reaches(key)) else {
                changes = &changes[1..];
                continue;
            };
            let (within, rest) = changes.split_at(changes.partition_point(|(key, _)| slot.page.reaches(key)));
            let (page, is_used) = (slot.page.changed(within), slot.is_used);
            self.remove(&page.start);
            if page.bytes() <= 2 * PAGE_BYTES {
                self.put(page, is_used);
            }
            changes = rest;
        }
        self.evict_to(self.bytes_max);
    }

    fn put(&mut self, page: Page, is_used: bool) {
        let bytes = page.bytes();
        self.bytes += bytes;
        self.slots.insert(page.start.clone(), Slot { page: Arc::new(page), bytes, is_used });
    }

    fn remove(&mut self, start: &[u8]) {
        self.bytes -= self.slots.remove(start).map_or(0, |slot| slot.bytes);
    }

    fn evict_to(&mut self, bytes: usize) {
        while self.bytes > bytes {
            let next = self.slots.range::<Bytes, _>((Bound::Excluded(&self.hand), Bound::Unbounded)).next();
            let Some((start, _)) = next.or(self.slots.first_key_value()) else { return };
            self.hand = start.clone();
            if self.slots.get_mut(&self.hand).is_some_and(|slot| !std::mem::take(&mut slot.is_used)) {
                self.remove(&self.hand.clone());
            }
        }
    }
}

/// The memory that a row takes.
pub(super) fn cost((key, value): &Row) -> usize {
    key.len() + value.len() + 2 * size_of::<Row>()
}

const PAGE_COST_BYTES: usize = 320;

#[cfg(test)]
mod tests {
    use super::{Bytes, Page, Pages};
    use crate::store::key_after;

    #[test]
    fn the_cache_keeps_its_limit_and_the_newest_page() {
        let mut pages = Pages::new(100_000);
        for number in 0..5000u32 {
            let key = Bytes::copy_from_slice(&number.wrapping_mul(0x9e37_79b1).to_be_bytes());
            pages.insert(Page {
                start: key.clone(),
                end: Some(key_after(&key)),
                rows: vec![(key.clone(), vec![0; 500].into())],
            });
            assert!(pages.bytes <= 100_000 && pages.containing(&key).is_some());
        }
        assert!(pages.bytes > 90_000);
    }
}
