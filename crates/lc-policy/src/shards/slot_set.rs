//! Any set of slots.

use std::fmt;
use std::str::FromStr;
use std::sync::Arc;

use lc_core::Slot;
use serde::{Deserialize, Serialize};

use super::SlotRange;

/// Ordered ranges that do not touch. Its text is `0-99,200-299`, or `none`. Clones share the ranges.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Default, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct SlotSet(Arc<[SlotRange]>);

impl SlotSet {
    /// The length of the longest text.
    pub const TEXT_BYTES_MAX: usize = 6 * Slot::COUNT as usize;

    /// All slots.
    pub fn all() -> SlotSet {
        SlotRange::ALL.into()
    }

    /// Whether the set has every slot.
    pub fn is_all(&self) -> bool {
        *self.0 == [SlotRange::ALL]
    }

    /// Whether the set has no slot.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The ranges in ascending order.
    pub fn ranges(&self) -> &[SlotRange] {
        &self.0
    }

    /// The slots in ascending order.
    pub fn iter(&self) -> impl DoubleEndedIterator<Item = u16> + '_ {
        self.0.iter().flat_map(|range| range.first..=range.last)
    }

    /// The lowest slot.
    pub fn first(&self) -> Option<u16> {
        self.0.first().map(|range| range.first)
    }

    /// The number of slots.
    pub fn count(&self) -> u16 {
        self.0.iter().map(|range| range.count()).sum()
    }

    /// The range that includes a slot.
    #[inline]
    pub fn range_of(&self, slot: u16) -> Option<SlotRange> {
        self.0.get(self.0.partition_point(|range| range.last < slot)).copied().filter(|range| range.first <= slot)
    }

    /// Whether the set includes this slot.
    #[inline]
    pub fn contains(&self, slot: u16) -> bool {
        self.range_of(slot).is_some()
    }

    /// Whether the set includes every slot of another.
    pub fn includes(&self, other: &SlotSet) -> bool {
        other.without(self).is_empty()
    }

    /// Whether both sets include a common slot.
    pub fn overlaps(&self, other: &SlotSet) -> bool {
        !self.intersection(other).is_empty()
    }

    /// The slots of either set.
    pub fn union(&self, other: &SlotSet) -> SlotSet {
        self.0.iter().chain(other.ranges()).copied().collect()
    }

    /// The slots of both sets.
    pub fn intersection(&self, other: &SlotSet) -> SlotSet {
        self.without(&other.complement())
    }

    /// The slots that the other set lacks.
    pub fn without(&self, other: &SlotSet) -> SlotSet {
        self.complement().union(other).complement()
    }

    /// All other slots.
    pub fn complement(&self) -> SlotSet {
        let starts = [0].into_iter().chain(self.0.iter().map(|range| range.last + 1));
        let ends = self.0.iter().map(|range| range.first).chain([Slot::COUNT]);
        starts.zip(ends).filter_map(|(start, end)| SlotRange::new(start, end.checked_sub(1)?)).collect()
    }

    /// The lowest `count` slots, and the rest.
    pub fn split(&self, count: u16) -> (SlotSet, SlotSet) {
        let rest = self.iter().nth(count.into()).and_then(|first| SlotRange::new(first, Slot::COUNT - 1));
        let rest = SlotSet::from_iter(rest);
        (self.without(&rest), self.intersection(&rest))
    }
}

impl From<SlotRange> for SlotSet {
    fn from(range: SlotRange) -> SlotSet {
        SlotSet(Arc::new([range]))
    }
}

impl FromIterator<SlotRange> for SlotSet {
    fn from_iter<I: IntoIterator<Item = SlotRange>>(ranges: I) -> SlotSet {
        let mut ranges = Vec::from_iter(ranges);
        ranges.sort_unstable();
        ranges.dedup_by(|next, kept| {
            let touches = next.first <= kept.last + 1;
            if touches {
                kept.last = kept.last.max(next.last);
            }
            touches
        });
        SlotSet(ranges.into())
    }
}

impl FromIterator<u16> for SlotSet {
    fn from_iter<I: IntoIterator<Item = u16>>(slots: I) -> SlotSet {
        slots.into_iter().filter_map(|slot| SlotRange::new(slot, slot)).collect()
    }
}

impl fmt::Display for SlotSet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Some((first, rest)) = self.0.split_first() else { return f.write_str("none") };
        write!(f, "{first}")?;
        rest.iter().try_for_each(|range| write!(f, ",{range}"))
    }
}

impl FromStr for SlotSet {
    type Err = String;

    fn from_str(text: &str) -> Result<SlotSet, String> {
        if text == "none" { Ok(SlotSet::default()) } else { text.split(',').map(str::parse::<SlotRange>).collect() }
    }
}

impl TryFrom<String> for SlotSet {
    type Error = String;

    fn try_from(text: String) -> Result<SlotSet, String> {
        text.parse()
    }
}

impl From<SlotSet> for String {
    fn from(slots: SlotSet) -> String {
        slots.to_string()
    }
}

#[cfg(test)]
mod tests {
    use super::SlotSet;

    #[test]
    fn operations_agree_with_those_on_bits() {
        let slots = [0u16, 1, 2, 100, 16_382, 16_383];
        let set = |bits: u8| (0..6).filter(|at| bits >> at & 1 == 1).map(|at| slots[at]).collect::<SlotSet>();
        for (a, b) in (0..64).flat_map(|a| (0..64).map(move |b| (a, b))) {
            let (left, right) = (set(a), set(b));
            let found = [left.union(&right), left.intersection(&right), left.without(&right)];
            assert_eq!(found, [a | b, a & b, a & !b].map(set));
            assert_eq!((left.contains(100), u32::from(left.count())), (a & 8 != 0, a.count_ones()));
            assert_eq!(left.to_string().parse(), Ok(left));
        }
        assert_eq!(set(0b11_1011).split(3), (set(0b1011), set(0b11_0000)));
        assert_eq!(set(0b11_0111).to_string(), "0-2,16382-16383");
    }
}
