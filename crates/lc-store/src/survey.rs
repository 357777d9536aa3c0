//! Finds the unreadable parts of a store. A corrupt block loses a whole range of rows, and nothing records which ones.

use std::collections::VecDeque;

use bytes::Bytes;

use crate::store::key_after;
use crate::{Error, Store};

/// A range of row keys in which something cannot be read: from `from` on and before `to`. Rows just before and behind it can be read; of rows
/// within it nothing is known.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Gap {
    /// The first key of which nothing is known.
    pub from: Bytes,
    /// The first key that is known again; `None`: there is none.
    pub to: Option<Bytes>,
}

impl Gap {
    /// Whether a row in `from..to` may be lost; without `to` there is no end.
    pub fn touches(&self, from: &[u8], to: Option<&[u8]>) -> bool {
        to.is_none_or(|to| self.from.as_ref() < to) && self.to.as_ref().is_none_or(|end| from < end.as_ref())
    }

    /// The ranges between gaps, which must be in order: each of them can be read.
    pub fn between(gaps: &[Gap]) -> Vec<(Bytes, Option<Bytes>)> {
        let starts = std::iter::once(Some(Bytes::new())).chain(gaps.iter().map(|gap| gap.to.clone()));
        let ends = gaps.iter().map(|gap| Some(gap.from.clone())).chain([None]);
        starts.zip(ends).filter_map(|(from, to)| Some((from?, to))).collect()
    }

    /// Puts gaps in order, and joins those that touch.
    pub fn join(gaps: &mut Vec<Gap>) {
        gaps.sort_by(|one, other| one.from.cmp(&other.from));
        gaps.dedup_by(|next, before| {
            let Some(to) = &before.to else { return true };
            let touch = next.from <= *to;
            if touch && next.to.as_ref().is_none_or(|end| end > to) {
                before.to = next.to.take();
            }
            touch
        });
    }
}

/// Reads every row once and returns the gaps, in order; no gap: all rows can be read. Between two gaps that are near each other some rows may be
/// counted as lost that can be read. Takes as long as reading the store does: 0.7 s for a million rows of 200 bytes that the system has in memory.
///
/// # Errors
/// Any error but those of unreadable rows.
pub fn survey(store: &dyn Store) -> Result<Vec<Gap>, Error> {
    let Some(from) = readable_up(store, b"", None)? else { return Ok(Vec::new()) };
    let to = readable_down(store, &from, None)?;
    narrow(store, Gap { from, to })
}

/// Looks for readable rows within a gap. Usually the gap is one block, and there are none.
fn narrow(store: &dyn Store, whole: Gap) -> Result<Vec<Gap>, Error> {
    let (mut queue, mut gaps) = (VecDeque::from([whole]), Vec::new());
    for _ in 0..PROBES_MAX {
        let Some(gap) = queue.pop_front() else { break };
        let Some(middle) = middle(&gap.from, gap.to.as_deref()) else {
            gaps.push(gap);
            continue;
        };
        let upto = readable_up(store, &middle, gap.to.as_deref())?;
        let down_to = readable_down(store, &gap.from, Some(&middle))?.unwrap_or_else(|| middle.clone());
        if down_to > gap.from {
            queue.push_back(Gap { from: gap.from, to: Some(down_to) });
        }
        if let Some(from) = upto {
            queue.push_back(Gap { from, to: gap.to });
        }
    }
    gaps.extend(queue);
    Gap::join(&mut gaps);
    Ok(gaps)
}

/// The first key of `from..to` that a scan from below does not reach; `None`: it reaches all.
fn readable_up(store: &dyn Store, from: &[u8], to: Option<&[u8]>) -> Result<Option<Bytes>, Error> {
    let mut last: Option<Bytes> = None;
    for row in store.look(from, to, false) {
        match row {
            Ok((key, _)) => last = Some(key),
            Err(Error::Corrupt { .. }) => {
                return Ok(Some(last.map_or_else(|| Bytes::copy_from_slice(from), |last| key_after(&last))));
            }
            Err(error) => return Err(error),
        }
    }
    Ok(None)
}

/// The lowest key of `from..to` from which on all rows can be read; `to` if none can, `from` if all can.
fn readable_down(store: &dyn Store, from: &[u8], to: Option<&[u8]>) -> Result<Option<Bytes>, Error> {
    let mut lowest = to.map(Bytes::copy_from_slice);
    for row in store.look(from, to, true) {
        match row {
            Ok((key, _)) => lowest = Some(key),
            Err(Error::Corrupt { .. }) => return Ok(lowest),
            Err(error) => return Err(error),
        }
    }
    Ok(Some(Bytes::copy_from_slice(from)))
}

/// A key about half-way between two that differ; `None`: they are too near.
fn middle(from: &[u8], to: Option<&[u8]>) -> Option<Bytes> {
    let shared = to.map_or(0, |to| from.iter().zip(to).take_while(|(one, other)| one == other).count());
    let eight = |key: &[u8]| {
        let mut bytes = [0; 8];
        let rest = key.get(shared..).unwrap_or_default();
        let known = rest.len().min(8);
        bytes[..known].copy_from_slice(&rest[..known]);
        u64::from_be_bytes(bytes)
    };
    let (low, high) = (eight(from), to.map_or(u64::MAX, eight));
    let half = low + (high.checked_sub(low)? / 2);
    let mut middle = from.get(..shared).unwrap_or_default().to_vec();
    middle.extend_from_slice(&half.to_be_bytes());
    (middle.as_slice() > from && to.is_none_or(|to| middle.as_slice() < to)).then(|| middle.into())
}

/// Each probe costs at most a few blocks beside the rows that it finds.
const PROBES_MAX: usize = 512;

#[cfg(test)]
mod tests {
    use std::ops::RangeInclusive;

    use bytes::Bytes;

    use super::{Gap, survey};
    use crate::{Error, MemoryStore, Row, RowChange, RowIter, Store};

    /// A store with blocks of ten rows, some of which cannot be read.
    struct CorruptStore {
        rows: MemoryStore,
        blocks: Vec<u32>,
    }

    fn key(number: u32) -> Bytes {
        Bytes::copy_from_slice(&number.to_be_bytes())
    }

    fn corrupt() -> Error {
        Error::Corrupt { doing: "scan rows", why: "told to".to_owned() }
    }

    impl CorruptStore {
        fn of(blocks: &[u32]) -> CorruptStore {
            let rows = MemoryStore::new();
            let each = (0..1000).map(|number| (key(number), Some(Bytes::from_static(b"row"))));
            rows.commit(&mut each.collect::<Vec<_>>().iter()).unwrap();
            CorruptStore { rows, blocks: blocks.to_vec() }
        }

        /// The rows of a range, and an error for each unreadable block that overlaps it, whether any of the block's rows lies there or not.
        fn walk(&self, from: &[u8], to: Option<&[u8]>) -> Vec<Result<Row, Error>> {
            let in_range = |first: &[u8], last: &[u8]| last >= from && to.is_none_or(|to| first < to);
            let corrupted =
                |block: u32| self.blocks.contains(&block) && in_range(&key(block * 10), &key(block * 10 + 9));
            let of_block = |block: u32| match corrupted(block) {
                true => vec![Err(corrupt())],
                false => {
                    let (first, end) = (key(block * 10).max(Bytes::copy_from_slice(from)), key(block * 10 + 10));
                    let end = to.map_or(end.clone(), |to| end.min(Bytes::copy_from_slice(to)));
                    self.rows.scan(&first, Some(&end)).collect()
                }
            };
            (0..100).flat_map(of_block).collect()
        }
    }

    impl Store for CorruptStore {
        fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Error> {
            self.rows.get(key)
        }

        fn scan(&self, from: &[u8], to: Option<&[u8]>) -> RowIter<'_> {
            Box::new(self.walk(from, to).into_iter())
        }

        fn scan_back(&self, from: &[u8], to: Option<&[u8]>) -> RowIter<'_> {
            Box::new(self.walk(from, to).into_iter().rev())
        }

        fn commit(&self, rows: &mut dyn Iterator<Item = &RowChange>) -> Result<(), Error> {
            self.rows.commit(rows)
        }

        fn approximate_bytes(&self) -> u64 {
            0
        }
    }

    fn lost(gaps: &[Gap]) -> Vec<RangeInclusive<u32>> {
        let lost = |gap: &Gap| {
            let mut inside =
                (0..1000).filter(|number| gap.touches(&key(*number), Some(&[key(*number).as_ref(), &[0]].concat())));
            let first = inside.next().expect("a gap has lost something");
            first..=inside.last().unwrap_or(first)
        };
        gaps.iter().map(lost).collect()
    }

    #[test]
    fn a_store_that_can_be_read_has_no_gaps() {
        assert_eq!(survey(&CorruptStore::of(&[])).unwrap(), []);
    }

    #[test]
    fn gaps_are_the_blocks_that_cannot_be_read_wherever_they_are() {
        let found = |blocks: &[u32]| lost(&survey(&CorruptStore::of(blocks)).unwrap());
        assert_eq!(found(&[0]), [0..=9]);
        assert_eq!(found(&[99]), [990..=999]);
        assert_eq!(found(&[7]), [70..=79]);
        assert_eq!(found(&[7, 8]), [70..=79, 80..=89]);
        assert_eq!(found(&[3, 50, 97]), [30..=39, 500..=509, 970..=979]);
    }

    #[test]
    fn when_nothing_can_be_read_all_of_it_is_lost() {
        assert_eq!(lost(&survey(&CorruptStore::of(&(0..100).collect::<Vec<_>>())).unwrap()), [0..=999]);
    }

    #[test]
    fn gaps_that_touch_become_one() {
        let gap = |from: u32, to: Option<u32>| Gap { from: key(from), to: to.map(key) };
        let mut gaps =
            vec![gap(7, Some(9)), gap(1, Some(5)), gap(2, Some(3)), gap(9, Some(10)), gap(20, None), gap(30, Some(31))];
        Gap::join(&mut gaps);
        assert_eq!(gaps, [gap(1, Some(5)), gap(7, Some(10)), gap(20, None)]);
    }

    #[test]
    fn what_lies_between_gaps_is_everything_else() {
        let gaps = [Gap { from: key(5), to: Some(key(9)) }, Gap { from: key(20), to: None }];
        assert_eq!(Gap::between(&gaps), [(Bytes::new(), Some(key(5))), (key(9), Some(key(20)))]);
        assert_eq!(Gap::between(&[]), [(Bytes::new(), None)]);
    }
}
