//! The rows of a layer, by number, in the order of their keys.
//!
//! Most rows of most workloads are key heads, whose row keys are a tag and then a hash. They are spread over buckets by
//! the upper bits of that hash. A write appends to its bucket, and a scan sorts a copy of each bucket that it enters, because
//! writes are far more frequent than scans over keys. All other keys are in trees.

use std::collections::BTreeMap;
use std::collections::btree_map;
use std::ops::Bound;

use super::slots::Slots;
use super::tree_key::TreeKey;

#[derive(Default)]
pub(super) struct Order {
    /// The keys that sort before the hashed ones.
    below: Tree,
    /// Empty until the first hashed key, so that an idle table takes no memory.
    buckets: Vec<Vec<Hashed>>,
    /// The keys that sort after the hashed ones.
    above: Tree,
}

type Tree = BTreeMap<TreeKey, u32>;
type TreeRows<'a> = btree_map::Range<'a, TreeKey, u32>;

#[derive(Clone, Copy)]
struct Hashed {
    hash: u32,
    row: u32,
}

/// The rows from the near end of a range on. Finding the far end in a tree would double the cost of a short scan, so rows
/// beyond it may follow, and the caller stops there.
pub(super) struct Rows<'a> {
    slots: &'a Slots,
    down: bool,
    /// The tree that the scan passes before the buckets.
    first: Option<TreeRows<'a>>,
    /// The rest of the current bucket, the next row last.
    sorted: Vec<Hashed>,
    buckets: std::slice::Iter<'a, Vec<Hashed>>,
    last: Option<TreeRows<'a>>,
}

impl Order {
    /// Places a row whose key is not there yet.
    pub(super) fn insert(&mut self, key: &[u8], row: u32) {
        let Some(hash) = hash_of(key) else {
            self.tree_of(key).insert(TreeKey::new(key), row);
            return;
        };
        if self.buckets.is_empty() {
            self.buckets.resize_with(BUCKETS, Vec::new);
        }
        self.buckets[bucket_of(hash)].push(Hashed { hash, row });
    }

    /// Removes a row that is there.
    pub(super) fn remove(&mut self, key: &[u8], row: u32) {
        let Some(hash) = hash_of(key) else {
            self.tree_of(key).remove(&TreeKey::new(key));
            return;
        };
        let bucket = &mut self.buckets[bucket_of(hash)];
        bucket.swap_remove(bucket.iter().rposition(|it| it.row == row).expect("the row was inserted"));
    }

    fn tree_of(&mut self, key: &[u8]) -> &mut Tree {
        if key.first() < HASHED.first() { &mut self.below } else { &mut self.above }
    }

    /// The rows from `from` on, or `down` from before `to`; the caller has checked that this is a span.
    pub(super) fn rows<'a>(&'a self, slots: &'a Slots, from: &[u8], to: Option<&[u8]>, down: bool) -> Rows<'a> {
        let ends_by = |edge: &[u8]| to.is_some_and(|to| to <= edge);
        let bounds = || match down {
            false => (Bound::Included(TreeKey::new(from)), Bound::Unbounded),
            true => (Bound::Unbounded, to.map(TreeKey::new).map_or(Bound::Unbounded, Bound::Excluded)),
        };
        let below = (from < HASHED).then(|| self.below.range(bounds()));
        let above = (!ends_by(AFTER_HASHED)).then(|| self.above.range(bounds()));
        let (first, last) = if down { (above, below) } else { (below, above) };
        let mut rows = Rows { slots, down, first, sorted: Vec::new(), buckets: [].iter(), last };
        if self.buckets.is_empty() || from >= AFTER_HASHED || ends_by(HASHED) {
            return rows;
        }
        let (low, high) = (hash_of(from), to.and_then(hash_of));
        rows.buckets = self.buckets[low.map_or(0, bucket_of)..=high.map_or(BUCKETS - 1, bucket_of)].iter();
        if let Some((hash, edge)) = if down { high.zip(to) } else { low.map(|hash| (hash, from)) } {
            let is_below = |it: &Hashed| it.hash < hash || it.hash == hash && slots.key(it.row) < edge;
            rows.enter_bucket(|it| is_below(it) == down);
        }
        rows
    }
}

impl Iterator for Rows<'_> {
    type Item = u32;

    fn next(&mut self) -> Option<u32> {
        if let Some(row) = next_of(&mut self.first, self.down) {
            return Some(row);
        }
        while self.sorted.is_empty() && self.enter_bucket(|_| true) {}
        self.sorted.pop().map(|it| it.row).or_else(|| next_of(&mut self.last, self.down))
    }
}

impl Rows<'_> {
    /// Sorts the wanted rows of the next bucket. False if no bucket is left.
    fn enter_bucket(&mut self, is_wanted: impl Fn(&Hashed) -> bool) -> bool {
        let Some(bucket) = (if self.down { self.buckets.next_back() } else { self.buckets.next() }) else {
            return false;
        };
        self.sorted.reserve(bucket.len());
        self.sorted.extend(bucket.iter().copied().filter(is_wanted));
        let key = |it: &Hashed| self.slots.key(it.row);
        self.sorted.sort_unstable_by(|one, other| one.hash.cmp(&other.hash).then_with(|| key(one).cmp(key(other))));
        if !self.down {
            self.sorted.reverse();
        }
        true
    }
}

fn next_of(tree: &mut Option<TreeRows<'_>>, down: bool) -> Option<u32> {
    let rows = tree.as_mut()?;
    (if down { rows.next_back() } else { rows.next() }).map(|(_, row)| *row)
}

/// The memory that a key takes in the index.
pub(super) fn cost(key: &[u8]) -> usize {
    if hash_of(key).is_some() { 16 } else { TreeKey::cost(key) }
}

fn hash_of(key: &[u8]) -> Option<u32> {
    (key.first() == HASHED.first()).then(|| hash_floor(key))
}

/// The hash in a hashed key. A key that is too short counts as followed by zeros, which keeps the order.
fn hash_floor(key: &[u8]) -> u32 {
    if let [_, a, b, c, d, ..] = key {
        return u32::from_be_bytes([*a, *b, *c, *d]);
    }
    let mut bytes = [0; 4];
    for (to, byte) in bytes.iter_mut().zip(key.iter().skip(1)) {
        *to = *byte;
    }
    u32::from_be_bytes(bytes)
}

fn bucket_of(hash: u32) -> usize {
    (hash >> (32 - BUCKETS.trailing_zeros())) as usize
}

/// A few dozen keys in each bucket at a few hundred thousand keys.
const BUCKETS: usize = 1 << 13;
/// The first byte of hashed keys; four bytes that are spread evenly follow.
const HASHED: &[u8] = b"h";
const AFTER_HASHED: &[u8] = b"i";

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use bytes::Bytes;
    use proptest::prelude::{any, prop_assert_eq, proptest};
    use proptest::test_runner::Config;

    use super::super::layer::{Hints, Layer};

    fn key(tag: u8, rest: &[u8]) -> Bytes {
        let mut key = vec![b"ehhhix"[usize::from(tag % 6)]];
        key.extend(rest.iter().map(|byte| byte % 3 * 100));
        Bytes::from(key)
    }

    proptest! {
        #![proptest_config(Config { failure_persistence: None, ..Config::with_cases(512) })]
        #[test]
        fn it_is_the_order_of_a_set(
            keys in proptest::collection::vec((any::<u8>(), proptest::collection::vec(any::<u8>(), 0..7)), 0..60),
            from in (any::<u8>(), proptest::collection::vec(any::<u8>(), 0..7)),
            to in proptest::option::of((any::<u8>(), proptest::collection::vec(any::<u8>(), 0..7))),
            backwards in any::<bool>(),
        ) {
            let mut keys: BTreeSet<Bytes> = keys.iter().map(|(tag, rest)| key(*tag, rest)).collect();
            let (from, to) = (key(from.0, &from.1), to.map(|(tag, rest)| key(tag, &rest)));
            if to.as_ref().is_some_and(|to| *to <= from) {
                return Ok(());
            }
            let mut layer = Layer::new(Default::default());
            keys.iter().for_each(|key| layer.put(key, Some(b""), Hints::default()));
            for key in keys.iter().skip(1).step_by(3).cloned().collect::<Vec<_>>() {
                layer.put(&key, None, Hints::default());
                keys.remove(&key);
            }
            let mut expected: Vec<&[u8]> = keys.iter().filter(|key| **key >= from && to.as_ref().is_none_or(|to| *key < to)).map(Bytes::as_ref).collect();
            let found: Vec<&[u8]> = layer.range(&from, to.as_deref(), backwards).map(|slot| slot.row.key()).collect();
            if backwards {
                expected.reverse();
            }
            prop_assert_eq!(found, expected);
        }
    }
}
