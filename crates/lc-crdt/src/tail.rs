//! The entries applied last: records from a state transfer may lack them.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Bound;
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use lc_core::{Dot, Span, VersionVector};

use crate::place::{hash_span, hash32_of, key_of_place, key_span, place_at, place_of};
use crate::row::hash32;
use crate::{Entry, Kind, Op, key_runs};

/// Entries in the order in which they were applied, bounded in bytes. A receiver takes a mark before it requests
/// records; every entry after the mark is applied once more over the records that arrive.
#[derive(Debug)]
pub struct Tail {
    entries: VecDeque<Kept>,
    first: u64,
    bytes: usize,
    bytes_max: usize,
}

#[derive(Debug)]
struct Kept {
    entry: Arc<Entry>,
    bytes: usize,
    /// Computed at its first use; `None` if the entry has few keys.
    index: OnceLock<Option<KeyIndex>>,
}

/// Finds the ops of a range in an entry with many keys, so that no received range has to go through all of them.
#[derive(Debug, Default)]
struct KeyIndex {
    /// For each run of ops on one key: the key's hash, then the index of the first op. Sorted.
    runs: Vec<u64>,
    /// The indexes of the ops without a key.
    keyless: Vec<u32>,
}

impl Tail {
    /// Keeps up to `bytes_max` bytes of entries. The oldest are dropped first, which invalidates earlier marks.
    pub fn new(bytes_max: usize) -> Tail {
        Tail { entries: VecDeque::new(), first: 0, bytes: 0, bytes_max }
    }

    /// The position of the next entry.
    pub fn mark(&self) -> u64 {
        self.first + self.entries.len() as u64
    }

    /// Adds an entry that was just applied; `bytes` is its size.
    pub fn push(&mut self, entry: impl Into<Arc<Entry>>, bytes: usize) {
        self.bytes += bytes;
        self.entries.push_back(Kept { entry: entry.into(), bytes, index: OnceLock::new() });
        while self.bytes > self.bytes_max {
            self.drop_first();
        }
    }

    /// The entries after a mark that `vector` does not cover. `None` if some entries after the mark were dropped, or if
    /// an entry does not follow from `vector`: it was committed on top of records that came from another sender in between,
    /// and the entries that it saw there would be applied after it. Ops outside `span` may be left out.
    pub fn since(&self, mark: u64, vector: &VersionVector, span: &Span) -> Option<Vec<Cow<'_, Entry>>> {
        let skip = mark.checked_sub(self.first)? as usize;
        let (mut covered, mut since) = (vector.clone(), Vec::new());
        for kept in self.entries.iter().skip(skip) {
            let entry = &*kept.entry;
            if covered.covers(entry.dot) {
                continue;
            }
            if !covered.covers_all(&entry.deps) {
                return None;
            }
            covered.raise(entry.dot.replica, entry.dot.seq);
            since.push(kept.index().map_or(Cow::Borrowed(entry), |index| {
                let ops = runs_at(&entry.ops, &index.starts_in(&[span])).flatten().cloned().collect();
                Cow::Owned(Entry { ops, deps: entry.deps.clone(), ..*entry })
            }));
        }
        Some(since)
    }

    /// The cells changed after a mark by entries that `vector` covers. `None` if some entries after the mark were
    /// dropped.
    ///
    /// A sender with this vector may report that such a cell is as it was here at the mark. The cell here may differ
    /// all the same: the sender has applied these entries too, and their effect was undone there since.
    pub fn touched(&self, mark: u64, vector: &VersionVector) -> Option<Touched> {
        self.add_touched(Touched::default(), mark, &|dot| vector.covers(dot), &[&Span::all()])
    }

    /// Like [`Tail::touched`], for the entries that `counts` selects. Cells outside `spans` may be left out.
    pub fn add_touched(
        &self,
        mut touched: Touched,
        mark: u64,
        counts: &dyn Fn(Dot) -> bool,
        spans: &[&Span],
    ) -> Option<Touched> {
        let skip = mark.checked_sub(self.first)? as usize;
        for kept in self.entries.iter().skip(skip).filter(|kept| counts(kept.entry.dot)) {
            match kept.index().map(|index| index.starts_in(spans)) {
                None => key_runs(&kept.entry.ops).for_each(|ops| touched.add_run(ops)),
                Some(starts) if starts.len() > TOUCHED_KEYS_MAX => touched.all = true,
                Some(starts) => runs_at(&kept.entry.ops, &starts).for_each(|ops| touched.add_run(ops)),
            }
        }
        Some(touched)
    }

    /// The beginning of `span` in which the large entries after a mark change about `keys_max` keys or fewer.
    pub fn first_part(&self, mark: u64, span: &Span, keys_max: usize) -> Span {
        let indexes = self.entries.iter().skip(mark.saturating_sub(self.first) as usize).filter_map(Kept::index);
        let hashes = hashes_of(span);
        let keys: usize = indexes.map(|index| index.runs_in(hashes).len()).sum();
        if keys <= keys_max {
            return span.clone();
        }
        // Hashes are spread evenly.
        let width = u64::from(hashes.1.saturating_sub(hashes.0)) * keys_max as u64 / keys as u64;
        let before_end = hash_span(0, hashes.0.checked_add(width.max(1) as u32));
        span.meet(&before_end).unwrap_or_else(|| span.clone())
    }

    /// Drops entries before a mark, which must be the oldest one still in use. Freeing them takes time, so one call
    /// drops some thousands at most.
    pub fn release(&mut self, mark: u64) {
        let end = mark.min(self.first + RELEASED_AT_ONCE);
        while self.first < end && !self.entries.is_empty() {
            self.drop_first();
        }
    }

    /// Whether no entry is kept.
    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    /// The size of all kept entries.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    fn drop_first(&mut self) {
        if let Some(kept) = self.entries.pop_front() {
            self.first += 1;
            self.bytes -= kept.bytes;
        }
    }
}

impl Kept {
    fn index(&self) -> Option<&KeyIndex> {
        self.index.get_or_init(|| KeyIndex::of(&self.entry.ops)).as_ref()
    }
}

impl KeyIndex {
    fn of(ops: &[Op]) -> Option<KeyIndex> {
        key_runs(ops).nth(INDEXED_KEYS_MIN)?;
        let (mut index, mut start) = (KeyIndex::default(), 0);
        for run in key_runs(ops) {
            match run[0].key() {
                Some(key) => index.runs.push(u64::from(u32::from_be_bytes(hash32(key))) << 32 | u64::from(start)),
                None => index.keyless.push(start),
            }
            start += run.len() as u32;
        }
        index.runs.sort_unstable();
        Some(index)
    }

    /// The first ops of the runs that may change these ranges, in the order of the entry.
    fn starts_in(&self, spans: &[&Span]) -> Vec<u32> {
        let mut starts = self.keyless.clone();
        for span in spans {
            starts.extend(self.runs_in(hashes_of(span)).iter().map(|run| *run as u32));
        }
        starts.sort_unstable();
        starts.dedup();
        starts
    }

    fn runs_in(&self, (first, last): (u32, u32)) -> &[u64] {
        let runs = &self.runs[self.runs.partition_point(|run| run >> 32 < u64::from(first))..];
        &runs[..runs.partition_point(|run| run >> 32 <= u64::from(last))]
    }
}

fn runs_at<'a>(ops: &'a [Op], starts: &'a [u32]) -> impl Iterator<Item = &'a [Op]> {
    starts.iter().filter_map(|start| key_runs(&ops[*start as usize..]).next())
}

/// The first and the last key hash that a range may have.
fn hashes_of(span: &Span) -> (u32, u32) {
    (key_of_place(&span.from).0, if span.to.is_empty() { u32::MAX } else { key_of_place(&span.to).0 })
}

/// The cells that some entries changed.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Touched {
    cells: BTreeSet<Bytes>,
    /// Keys that were changed as a whole: the first position of each, and its end.
    keys: BTreeMap<Bytes, Bytes>,
    all: bool,
}

impl Touched {
    /// Whether the cell at a position was changed.
    pub fn contains(&self, place: &[u8]) -> bool {
        let key = || self.keys.range::<[u8], _>((Bound::Unbounded, Bound::Included(place))).next_back();
        self.all || self.cells.contains(place) || key().is_some_and(|(_, to)| place < to.as_ref())
    }

    /// Whether any cell of a range was changed.
    pub fn meets(&self, span: &Span) -> bool {
        let begins = |place: Option<&Bytes>| place.is_some_and(|place| span.ends_after(place));
        self.contains(&span.from)
            || begins(self.cells.range(span.from.clone()..).next())
            || begins(self.keys.range(span.from.clone()..).next().map(|(from, _)| from))
    }

    /// The parts of a range that belong to keys with changed cells, in order.
    pub fn parts(&self, span: &Span) -> Vec<Span> {
        if self.all {
            return vec![span.clone()];
        }
        let (first, last) = hashes_of(span);
        let (first, is_near) = (Bytes::from(first.to_be_bytes().to_vec()), |place: &Bytes| hash32_of(place) <= last);
        let of_cells = self.cells.range(first.clone()..).take_while(|place| is_near(place));
        let of_cells = of_cells.map(|place| key_span(&key_of_place(place).1));
        let of_keys = self.keys.range(first..).take_while(|(from, _)| is_near(from));
        let of_keys = of_keys.map(|(from, to)| Span { from: from.clone(), to: to.clone() });
        let parts: BTreeMap<Bytes, Span> =
            of_cells.chain(of_keys).filter_map(|part| part.meet(span)).map(|part| (part.from.clone(), part)).collect();
        parts.into_values().collect()
    }

    fn add_run(&mut self, ops: &[Op]) {
        match ops[0].key() {
            Some(key) if ops.len() > CELLS_PER_KEY_MAX => self.add_key(key),
            _ => ops.iter().for_each(|op| self.add(op)),
        }
    }

    fn add_key(&mut self, key: &[u8]) {
        let Span { from, to } = key_span(key);
        self.keys.insert(from, to);
    }

    fn add(&mut self, op: &Op) {
        match op {
            Op::Put { at, .. }
            | Op::PutOver { at, .. }
            | Op::Collapse { at, .. }
            | Op::Add { at, .. }
            | Op::Remove { at, .. } => {
                self.cells.insert(place_at(at).into());
            }
            Op::Expire { key, .. } => {
                self.cells.insert(place_of(key, Kind::String, b"").into());
            }
            Op::RemoveSpan { key, .. } | Op::Delete { key, .. } => self.add_key(key),
            Op::Clear { .. } => self.all = true,
            Op::Withheld { .. } | Op::Answered { .. } | Op::Anchor { .. } | Op::Note(_) => {}
        }
    }
}

/// A key with more changes in one entry counts as changed as a whole, because listing its cells would take long.
const CELLS_PER_KEY_MAX: usize = 1024;
/// An entry with more keys in the requested ranges counts as a change of every key, for the same reason.
const TOUCHED_KEYS_MAX: usize = 10_000;
const RELEASED_AT_ONCE: u64 = 8192;
const INDEXED_KEYS_MIN: usize = 64;

#[cfg(test)]
mod tests {
    use std::borrow::Cow;

    use lc_core::{Dot, Hlc, ReplicaId, Span, VersionVector};

    use super::Tail;
    use crate::place::{hash_span, key_span, place_at};
    use crate::{Address, Entry, Op};

    fn entry(seq: u64) -> Entry {
        let dot = Dot::new(ReplicaId(1), seq);
        Entry { dot, prev_seq: seq - 1, hlc: Hlc(seq), deps: VersionVector::new(), ops: Vec::new() }
    }

    #[test]
    fn a_mark_whose_entries_are_gone_is_discarded() {
        let mut tail = Tail::new(100);
        let begin = tail.mark();
        (1..=4).for_each(|seq| tail.push(entry(seq), 30));
        assert_eq!(tail.bytes(), 90);
        assert!(tail.since(begin, &VersionVector::new(), &Span::all()).is_none());
        let covered: VersionVector = [(ReplicaId(1), 3)].into_iter().collect();
        assert_eq!(tail.since(begin + 1, &covered, &Span::all()), Some(vec![Cow::Owned(entry(4))]));
        tail.release(tail.mark());
        assert_eq!((tail.bytes(), tail.since(tail.mark(), &covered, &Span::all())), (0, Some(vec![])));
    }

    #[test]
    fn an_entry_with_many_keys_yields_the_ops_of_a_range_in_their_order() {
        let at = |number: usize| Address::string(format!("key{}", number / 2 % 300).into());
        let put =
            |number| Op::Put { at: at(number), value: format!("{number}").into(), expires_ms: None, resets: vec![] };
        let mut ops: Vec<Op> = (0..1000).map(put).collect();
        ops.insert(501, Op::Withheld { table: "t".into(), version: 1 });
        let (mut tail, covered) = (Tail::new(100), [(ReplicaId(1), 1)].into_iter().collect());
        tail.push(Entry { ops: ops.clone(), ..entry(1) }, 1);
        let short = Span::new(vec![0x40], vec![0x80, 1]);
        for span in [Span::all(), hash_span(0, Some(1 << 30)), hash_span(3 << 30, None), key_span(b"key7"), short] {
            let is_in = |op: &&Op| op.key().is_none_or(|key| key_span(key).meet(&span).is_some());
            let expected: Vec<Op> = ops.iter().filter(is_in).cloned().collect();
            assert!(expected.len() > 2);
            assert_eq!(tail.since(0, &VersionVector::new(), &span).expect("kept")[0].ops, expected);
            let touched = tail.add_touched(Default::default(), 0, &|_| true, &[&span]).expect("kept");
            let part = tail.first_part(0, &span, 50);
            let ops_in_part = tail.since(0, &VersionVector::new(), &part).expect("kept")[0].ops.len();
            assert!(part.from == span.from && span.contains_all(&part) && (3..200).contains(&ops_in_part));
            let places: Vec<_> = (0..600).step_by(2).map(|number| place_at(&at(number))).collect();
            assert!(places.iter().all(|place| touched.contains(place) == span.contains(place)));
            let parts = tail.touched(0, &covered).expect("kept").parts(&span);
            assert_eq!(parts.len(), places.iter().filter(|place| span.contains(place)).count());
        }
    }
}
