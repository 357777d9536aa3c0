//! Key ranges in which no row below the active layer is visible, so that scans can skip them.
//!
//! Removed rows stay in older layers and in the store's files until a flush or a compaction drops them. A scan that has
//! stepped over many of them records the range here, and later scans seek past it. Writes go to the active layer, which
//! every scan reads, so they leave the gaps valid. The gaps are adjusted when that layer is sealed.

use std::collections::BTreeMap;
use std::ops::Bound;

use bytes::Bytes;

use super::layer::Layer;
use super::merge::Bounds;
use crate::store::key_after;

/// Ranges that neither touch nor overlap, by their first key.
#[derive(Default)]
pub(super) struct Gaps {
    gaps: BTreeMap<Bytes, Gap>,
    bytes: usize,
    /// The rest of the last scan that has reached its limit of removed rows, and whether it descends.
    pub unfinished: Option<(Bounds, bool)>,
}

#[derive(Clone)]
struct Gap {
    end: Bytes,
    /// About how many removed rows the gap holds, which is the cost of forgetting it.
    dead_rows: u64,
}

impl Gaps {
    /// The far end of the gap that an ascending scan from `at`, or a descending scan below `at`, begins in.
    pub(super) fn skip(&self, at: &[u8], down: bool) -> Option<Bytes> {
        let before = if down { Bound::Excluded(at) } else { Bound::Included(at) };
        let (start, gap) = self.gaps.range::<[u8], _>((Bound::Unbounded, before)).next_back()?;
        match down {
            false => (gap.end > at).then(|| gap.end.clone()),
            true => (gap.end >= at).then(|| start.clone()),
        }
    }

    /// A copy of the gaps that are worth starting another scan for.
    pub(super) fn large(&self) -> Gaps {
        let large = self.gaps.iter().filter(|(_, gap)| gap.dead_rows >= 4 * DEAD_ROWS_MIN);
        Gaps { gaps: large.map(|(start, gap)| (start.clone(), gap.clone())).collect(), ..Gaps::default() }
    }

    /// The parts of a range that lie between the gaps, ascending or `down`.
    pub(super) fn parts_between(&self, bounds: Bounds, down: bool) -> impl Iterator<Item = Bounds> {
        let mut rest = Some(bounds);
        std::iter::from_fn(move || {
            let mut part = rest.take()?;
            if down {
                part.to = part.to.map(|to| self.skip(&to, true).unwrap_or(to));
                let end = part.to.as_ref().map_or(Bound::Unbounded, Bound::Excluded);
                let below = self.gaps.range::<Bytes, _>((Bound::Unbounded, end)).next_back();
                if let Some((_, gap)) = below.filter(|(_, gap)| gap.end > part.from) {
                    let from = std::mem::replace(&mut part.from, gap.end.clone());
                    rest = Some(Bounds { from, to: Some(gap.end.clone()) });
                }
            } else {
                part.from = self.skip(&part.from, false).unwrap_or(part.from);
                let above = self.gaps.range::<Bytes, _>((Bound::Excluded(&part.from), Bound::Unbounded)).next();
                if let Some((start, _)) = above.filter(|(start, _)| part.to.as_ref().is_none_or(|to| *start < to)) {
                    rest = Some(Bounds { from: start.clone(), to: part.to.replace(start.clone()) });
                }
            }
            Some(part)
        })
    }

    /// Records a range, and joins it with the gaps that it touches.
    pub(super) fn record(&mut self, from: &[u8], to: &[u8], mut dead_rows: u64) {
        if from >= to {
            return;
        }
        let (mut start, mut end) = (Bytes::copy_from_slice(from), Bytes::copy_from_slice(to));
        while let Some((first, _)) =
            self.gaps.range::<Bytes, _>(..=&end).next_back().filter(|(_, gap)| gap.end >= start)
        {
            let first = first.clone();
            let joined = self.remove(&first);
            (start, end, dead_rows) = (start.min(first), end.max(joined.end), dead_rows + joined.dead_rows);
        }
        self.insert(start, Gap { end, dead_rows });
        self.evict();
    }

    /// Takes the keys of a layer's rows out of the gaps, because the layer stops being the active one.
    pub(super) fn exclude(&mut self, layer: &Layer) {
        // Each gap costs up to three seeks in the layer.
        if layer.len().min(self.gaps.len()) > SPLITS_MAX {
            self.evict_until(|gaps| gaps.gaps.len() <= SPLITS_MAX);
        }
        let (mut cursor, mut budget) = (Bytes::new(), SPLITS_MAX);
        while let Some(slot) = layer.range(&cursor, None, false).next() {
            let key = slot.row.key();
            let around = self.gaps.range::<[u8], _>((Bound::Unbounded, Bound::Included(key))).next_back();
            if let Some((start, gap)) = around.filter(|(_, gap)| gap.end > key) {
                cursor = gap.end.clone();
                self.split(start.clone(), layer, &mut budget);
            } else {
                let after = self.gaps.range::<[u8], _>((Bound::Excluded(key), Bound::Unbounded)).next();
                let Some((start, _)) = after else { break };
                cursor = start.clone();
            }
        }
        self.evict();
    }

    /// Keeps the pieces of a gap between the layer's rows if each is worth a seek, and otherwise only both ends.
    fn split(&mut self, start: Bytes, layer: &Layer, budget: &mut usize) {
        let Gap { end, dead_rows } = self.remove(&start);
        let rows = |down| layer.range(&start, Some(&end), down).map(|slot| slot.row.key());
        let most = usize::try_from(dead_rows / DEAD_ROWS_MIN).unwrap_or(usize::MAX).min(*budget).max(1);
        let keys: Vec<&[u8]> = rows(false).take(most + 1).collect();
        *budget = budget.saturating_sub(keys.len());
        if keys.len() <= most {
            for pair in keys.windows(2) {
                let gap = Gap { end: Bytes::copy_from_slice(pair[1]), dead_rows: dead_rows / keys.len() as u64 };
                self.insert(key_after(pair[0]), gap);
            }
        }
        // In a queue, all removed rows lie at one end.
        if let Some((first, last)) = keys.first().zip(rows(true).next()) {
            self.insert(start.clone(), Gap { end: Bytes::copy_from_slice(first), dead_rows: dead_rows / 2 });
            self.insert(key_after(last), Gap { end: end.clone(), dead_rows: dead_rows / 2 });
        }
    }

    fn evict(&mut self) {
        if self.bytes > BYTES_MAX {
            self.evict_until(|gaps| gaps.bytes <= BYTES_MAX / 2);
        }
    }

    /// Forgets the gaps that are cheapest to find again.
    fn evict_until(&mut self, is_enough: impl Fn(&Gaps) -> bool) {
        let mut gaps: Vec<(u64, Bytes)> = self.gaps.iter().map(|(start, gap)| (gap.dead_rows, start.clone())).collect();
        gaps.sort_by_key(|(dead_rows, _)| std::cmp::Reverse(*dead_rows));
        while !is_enough(self)
            && let Some((_, start)) = gaps.pop()
        {
            self.remove(&start);
        }
    }

    fn insert(&mut self, start: Bytes, gap: Gap) {
        if start < gap.end {
            self.bytes += start.len() + gap.end.len() + COST_BYTES;
            self.gaps.insert(start, gap);
        }
    }

    fn remove(&mut self, start: &Bytes) -> Gap {
        let gap = self.gaps.remove(start).expect("the caller has just found this gap");
        self.bytes -= start.len() + gap.end.len() + COST_BYTES;
        gap
    }
}

/// Stepping over this many removed rows costs about as much as a seek.
pub(super) const DEAD_ROWS_MIN: u64 = 8;
/// The most gaps that sealing one layer visits, and the most pieces that it creates. That takes up to 10 ms.
const SPLITS_MAX: usize = 2048;
const BYTES_MAX: usize = 4 << 20;
/// Two handles, two allocations and the map's share.
const COST_BYTES: usize = 200;

#[cfg(test)]
mod tests {
    use foldhash::fast::FixedState;

    use super::{BYTES_MAX, Gaps, Layer};

    fn shown(gaps: &Gaps) -> String {
        let shown =
            gaps.gaps.iter().map(|(start, gap)| format!("{}..{}", start.escape_ascii(), gap.end.escape_ascii()));
        shown.collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn touching_gaps_are_joined() {
        let mut gaps = Gaps::default();
        for (from, to) in [(b"b", b"f"), (b"a", b"b"), (b"j", b"k"), (b"g", b"j")] {
            gaps.record(from, to, 1);
        }
        assert_eq!(shown(&gaps), "a..f g..k");
        let skip = |at: &[u8], down| gaps.skip(at, down).map(|end| end[0] as char);
        assert_eq!([skip(b"a", false), skip(b"f", false), skip(b"0", false)], [Some('f'), None, None]);
        assert_eq!([skip(b"f", true), skip(b"a", true), skip(b"g", true)], [Some('a'), None, None]);
    }

    #[test]
    fn sealed_rows_split_a_dense_gap_and_trim_a_sparse_one() {
        let mut layer = Layer::new(FixedState::default());
        [b"c", b"d", b"e", b"n", b"o", b"p"].iter().for_each(|key| layer.put(*key, Some(b""), Default::default()));
        let mut gaps = Gaps::default();
        gaps.record(b"b", b"f", 1000);
        gaps.record(b"m", b"q", 0);
        gaps.exclude(&layer);
        assert_eq!(shown(&gaps), r"b..c c\x00..d d\x00..e e\x00..f m..n p\x00..q");
    }

    #[test]
    fn cheap_gaps_are_evicted_first() {
        let mut gaps = Gaps::default();
        gaps.record(b"a", b"b", 1_000_000);
        for number in 0..100_000 {
            gaps.record(format!("c{number:06}").as_bytes(), format!("c{number:06}z").as_bytes(), 0);
        }
        assert!(gaps.bytes <= BYTES_MAX && gaps.skip(b"a", false).is_some());
    }
}
