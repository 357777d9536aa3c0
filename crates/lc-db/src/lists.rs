//! Where the elements of a list stand: names that sort, and that no two writes ever choose alike.
//!
//! ```text
//! place   time 8 bytes  replica 2  index 3    then, for each insertion between two elements:  number 5  replica 2  sequence 6  index 3
//! time    2^63 + the write's hybrid logical clock for a push on the right; the same with all bits turned for one on the left
//! index   counts the writes of one entry; turned on the left
//! ```
//!
//! A clock is ahead of every write that its node has seen, so a push stands behind all of them, and no row has to be read for it. Pushes of two regions are
//! mixed by their time; those of one command stay together.

use lc_core::{Dot, Hlc};

/// An end of a list.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum End {
    /// The beginning; `LPUSH`.
    Left,
    /// The end; `RPUSH`.
    Right,
}

/// The place of an element that is pushed at one end. `index` is its number within the entry.
pub(crate) fn at_end(end: End, hlc: Hlc, dot: Dot, index: usize) -> Vec<u8> {
    let (time, index) = (RIGHT | hlc.0, index as u32);
    let (time, index) = if end == End::Left { (!time, !index) } else { (time, index) };
    let mut place = Vec::with_capacity(PUSHED_BYTES);
    place.extend_from_slice(&time.to_be_bytes());
    place.extend_from_slice(&dot.replica.0.to_be_bytes());
    place.extend_from_slice(&index.to_be_bytes()[1..]);
    place
}

/// The end at which a write with this stamp has pushed an element; `None`: the element was inserted elsewhere, or was there before.
pub fn pushed_at(place: &[u8], hlc: Hlc) -> Option<End> {
    let time = u64::from_be_bytes(*place.first_chunk()?);
    let end = if time & RIGHT > 0 { End::Right } else { End::Left };
    let pushed = if end == End::Left { !time } else { time };
    (place.len() == PUSHED_BYTES && pushed == RIGHT | hlc.0).then_some(end)
}

/// The earliest time at which a push at the same end stands beyond this place.
pub(crate) fn time_after(place: &[u8]) -> Hlc {
    let time = place.first_chunk().map_or(RIGHT, |time| u64::from_be_bytes(*time));
    Hlc((time.max(!time) & !RIGHT) + 1)
}

/// A place between two neighbours. `None`: so many were inserted there that it would be too long.
pub(crate) fn between(left: &[u8], right: &[u8], dot: Dot, index: usize) -> Option<Vec<u8>> {
    let (above, number) = free_number(left, right);
    let mut place = above;
    place.extend_from_slice(&number.to_be_bytes()[3..]);
    place.extend_from_slice(&dot.replica.0.to_be_bytes());
    place.extend_from_slice(&dot.seq.to_be_bytes()[2..]);
    place.extend_from_slice(&(index as u32).to_be_bytes()[1..]);
    (place.len() <= PLACE_BYTES_MAX).then_some(place)
}

/// Places form a tree: those that begin with another one stand behind it, in the order of their numbers. Returns the place below which the new one is to
/// stand, and its number there.
fn free_number(left: &[u8], right: &[u8]) -> (Vec<u8>, u64) {
    if !right.starts_with(left) {
        // Beside the left neighbour there is usually space, and a place there is not longer.
        if let Some(end) = left.len().checked_sub(INSERTED_BYTES).filter(|&end| end >= PUSHED_BYTES) {
            let (above, low) = (&left[..end], number_at(left, end));
            let high = if right.starts_with(above) { number_at(right, end) } else { NUMBERS };
            if high > low + 1 {
                let number = if high == NUMBERS && low + STRIDE < high { low + STRIDE } else { low + (high - low) / 2 };
                return (above.to_vec(), number);
            }
        }
        return (left.to_vec(), NUMBERS / 2);
    }
    // The right neighbour stands below the left one. Number 0 is nobody's, so that there is always space below it.
    let mut above = left.to_vec();
    loop {
        let high = if right.starts_with(&above) { number_at(right, above.len()) } else { NUMBERS };
        if high > 1 {
            let number = if high > 2 * STRIDE && high < NUMBERS { high - STRIDE } else { high / 2 };
            return (above, number);
        }
        above.extend_from_slice(&[0; INSERTED_BYTES]);
    }
}

fn number_at(place: &[u8], at: usize) -> u64 {
    place.get(at..at + 5).map_or(0, |bytes| bytes.iter().fold(0, |number, &byte| number << 8 | u64::from(byte)))
}

/// Set in the time of places on the right.
const RIGHT: u64 = 1 << 63;
const PUSHED_BYTES: usize = 13;
const INSERTED_BYTES: usize = 16;
/// Numbers are below this.
const NUMBERS: u64 = 1 << 40;
/// The gap left between two insertions in a row.
const STRIDE: u64 = 1 << 16;
const PLACE_BYTES_MAX: usize = 1024;
/// A name behind every place.
pub(crate) const BEHIND_ALL: &[u8] = &[0xff];

#[cfg(test)]
mod tests {
    use lc_core::{Dot, Hlc, ReplicaId};
    use proptest::collection::vec;
    use proptest::prelude::{any, proptest};

    use super::{BEHIND_ALL, End, at_end, between, pushed_at};

    fn dot(seq: u64) -> Dot {
        Dot::new(ReplicaId(3), seq)
    }

    #[test]
    fn pushes_stand_at_their_end_and_tell_which() {
        let hlc = |ms: u64| Hlc::from_ms(1_800_000_000_000 + ms);
        let places = [
            at_end(End::Left, hlc(2), dot(3), 0),
            at_end(End::Left, hlc(1), dot(2), 1),
            at_end(End::Left, hlc(1), dot(2), 0),
            at_end(End::Right, hlc(1), dot(2), 0),
            at_end(End::Right, hlc(1), dot(2), 1),
            at_end(End::Right, hlc(2), dot(3), 0),
            BEHIND_ALL.to_vec(),
        ];
        assert!(places.is_sorted());
        assert_eq!((pushed_at(&places[0], hlc(2)), pushed_at(&places[3], hlc(1))), (Some(End::Left), Some(End::Right)));
        assert_eq!((pushed_at(&places[0], hlc(1)), pushed_at(b"short", hlc(1))), (None, None));
    }

    proptest! {
        #[test]
        fn an_insertion_lies_strictly_between_its_neighbours(picks in vec((any::<u16>(), any::<bool>()), 1..400)) {
            let mut places = vec![at_end(End::Right, Hlc(1), dot(1), 0), at_end(End::Right, Hlc(2), dot(2), 0)];
            let mut last = 0;
            for (seq, (pick, again)) in (3..).zip(picks) {
                // Some insertions follow the last one, on its left or its right; the others are anywhere.
                let at = if again { (last + usize::from(pick % 2)).clamp(1, places.len() - 1) } else { 1 + usize::from(pick) % (places.len() - 1) };
                let Some(place) = between(&places[at - 1], &places[at], dot(seq), 0) else { break };
                assert!(places[at - 1] < place && place < places[at], "{:?} {place:?} {:?}", places[at - 1], places[at]);
                places.insert(at, place);
                last = at;
            }
        }
    }

    #[test]
    fn places_stay_short_where_insertions_follow_each_other() {
        for goes_left in [false, true] {
            let (mut left, mut right) = (at_end(End::Right, Hlc(1), dot(1), 0), at_end(End::Right, Hlc(2), dot(2), 0));
            let mut longest = 0;
            for seq in 3..100_000 {
                let place = between(&left, &right, dot(seq), 0).expect("not too long");
                longest = longest.max(place.len());
                *(if goes_left { &mut right } else { &mut left }) = place;
            }
            assert_eq!(longest, 29);
        }
    }
}
