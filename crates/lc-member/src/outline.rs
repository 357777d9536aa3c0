//! Outlines of encoded entries: enough to tell where an entry may go, and to remove tables from it.
//!
//! Replication, the placement check and the audit log each need an entry's tables, for each receiver, while the member
//! is locked. Decoding the largest entry takes longer than the member may be held, so its outline is computed once,
//! without the lock, and cached.

use std::borrow::Cow;
use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use lc_core::ReplicaId;
use lc_core::wire::{Malformed, Reader, put_varint, varint_of};
use lc_crdt::{Entry, Op};
use lc_policy::{KeyClass, Tables, owner_key};
use parking_lot::Mutex;

use crate::placement::entry_for;

/// The cached outlines of the latest entries with many ops.
#[derive(Default)]
pub struct Outlines {
    cached: Mutex<VecDeque<(CacheKey, Arc<Layout>)>>,
    /// Whether some thread calls [`Outlines::compute_requested`].
    has_worker: AtomicBool,
    requested: Mutex<Option<Request>>,
}

/// An entry that waits for its outline.
#[derive(Clone)]
struct Request {
    origin: ReplicaId,
    prev_seq: u64,
    encoded: Bytes,
    tables: Arc<Tables>,
}

/// The hash of the encoded ops, and the version of the tables that grouped them.
type CacheKey = (u128, u64);

/// The outline of one entry.
pub struct Outline {
    /// The entry with only its first op on each table and on the global copies of each table, and its ops without a key.
    pub entry: Entry,
    layout: Arc<Layout>,
    /// The op count and the ops, as encoded.
    encoded: Bytes,
}

/// Where the ops of each table are among the encoded ops.
#[derive(Default)]
struct Layout {
    samples: Vec<Op>,
    runs: Vec<Run>,
    /// The encoded size of the samples.
    sample_bytes: usize,
}

/// Consecutive ops that have the same sample.
struct Run {
    sample: u32,
    ops: u32,
    start: u32,
    end: u32,
}

impl Outlines {
    /// The outline of an encoded entry.
    pub fn of(&self, entry: Bytes, tables: &Tables) -> Result<Outline, Malformed> {
        let (header, encoded) = Entry::decode_header(entry)?;
        let layout = self.layout(&encoded, tables)?;
        Ok(Outline { entry: Entry { ops: layout.samples.clone(), ..header }, layout, encoded })
    }

    /// Like [`Outlines::of`], for a caller that holds the member. `None` if that would take long: the outline is
    /// requested then, and the caller tries again later.
    pub(crate) fn if_ready(&self, entry: Bytes, tables: &Arc<Tables>) -> Result<Option<Outline>, Malformed> {
        let (header, encoded) = Entry::decode_header(entry)?;
        let layout = match op_count(&encoded) >= REQUESTED_OPS_MIN && self.has_worker.load(Ordering::Relaxed) {
            true => self.find(cache_key(&encoded, tables)),
            false => Some(self.layout(&encoded, tables)?),
        };
        let Some(layout) = layout else {
            let request =
                Request { origin: header.dot.replica, prev_seq: header.prev_seq, encoded, tables: tables.clone() };
            self.requested.lock().get_or_insert(request);
            return Ok(None);
        };
        Ok(Some(Outline { entry: Entry { ops: layout.samples.clone(), ..header }, layout, encoded }))
    }

    /// Promises that [`Outlines::compute_requested`] is called whenever [`crate::Member::has_slices`] is true.
    pub fn enable_worker(&self) {
        self.has_worker.store(true, Ordering::Relaxed);
    }

    /// Computes the requested outline, if there is one. Call it without holding the member.
    pub fn compute_requested(&self) {
        let Some(request) = self.requested.lock().clone() else { return };
        // A malformed entry is requested again; its sender cannot pass it on either way.
        let _ = self.layout(&request.encoded, &request.tables);
        *self.requested.lock() = None;
    }

    pub(crate) fn has_request(&self) -> bool {
        self.requested.lock().is_some()
    }

    /// Whether the entry after this one waits for its outline, so that reading it again would be in vain.
    pub(crate) fn is_requested_after(&self, origin: ReplicaId, seq: u64) -> bool {
        self.requested.lock().as_ref().is_some_and(|request| (request.origin, request.prev_seq) == (origin, seq))
    }

    /// Computes the outline of these encoded ops ahead of its use, if the tables make it necessary.
    pub(crate) fn prepare(&self, encoded_ops: &Bytes, tables: &Tables) {
        if !tables.restricted().is_empty() && has_many_ops(encoded_ops) {
            // The user of the outline reports malformed ops.
            let _ = self.layout(encoded_ops, tables);
        }
    }

    /// The bytes of [`entry_for`], copied from the encoded ops. `None` if the region may have the whole entry.
    pub(crate) fn stripped(&self, outline: &Outline, tables: &Tables, region: &str) -> Option<Bytes> {
        let Cow::Owned(kept) = entry_for(&outline.entry, tables, region) else { return None };
        // The ops without a key keep their order, and the new notes follow them.
        let mut keyless = kept.ops.iter().filter(|op| op.key().is_none());
        let is_kept = |op: &Op| op.key().map(|key| tables.may_receive(region, key));
        let verdicts: Vec<Option<bool>> = outline.layout.samples.iter().map(is_kept).collect();
        let kept_runs = outline.layout.runs.iter().filter(|run| verdicts[run.sample as usize] == Some(true));
        let count = kept_runs.map(|run| u64::from(run.ops)).sum::<u64>() + keyless.clone().count() as u64;

        let mut bytes = Vec::new();
        kept.encode_header(&mut bytes);
        let header_bytes = bytes.len();
        put_varint(&mut bytes, count);
        let (mut layout, mut indexes) = (Layout::default(), vec![None; verdicts.len()]);
        for run in &outline.layout.runs {
            let (sample, start) = (run.sample as usize, bytes.len() - header_bytes);
            let index = match verdicts[sample] {
                Some(false) => continue,
                Some(true) => {
                    bytes.extend_from_slice(&outline.encoded[run.start as usize..run.end as usize]);
                    *indexes[sample].get_or_insert_with(|| layout.add_sample(outline.layout.samples[sample].clone()))
                }
                None => layout.add_sample(encoded(keyless.next().expect("entry_for keeps them all"), &mut bytes)),
            };
            layout.add_run(index, run.ops, start..bytes.len() - header_bytes);
        }
        for note in keyless {
            let start = bytes.len() - header_bytes;
            let index = layout.add_sample(encoded(note, &mut bytes));
            layout.add_run(index, 1, start..bytes.len() - header_bytes);
        }
        if count >= CACHED_OPS_MIN {
            // The placement check needs this outline next.
            layout.sample_bytes = outline.layout.sample_bytes;
            self.insert(cache_key(&bytes[header_bytes..], tables), Arc::new(layout));
        }
        Some(bytes.into())
    }

    fn layout(&self, encoded: &Bytes, tables: &Tables) -> Result<Arc<Layout>, Malformed> {
        if !has_many_ops(encoded) {
            return Ok(Arc::new(Layout::of(encoded, tables, false)?));
        }
        let key = cache_key(encoded, tables);
        if let Some(layout) = self.find(key) {
            return Ok(layout);
        }
        let layout = Arc::new(Layout::of(encoded, tables, true)?);
        self.insert(key, layout.clone());
        Ok(layout)
    }

    fn find(&self, key: CacheKey) -> Option<Arc<Layout>> {
        self.cached.lock().iter().find(|(cached, _)| *cached == key).map(|(_, layout)| layout.clone())
    }

    /// Keeps the latest layout whatever its size, because a sender may be waiting for it.
    fn insert(&self, key: CacheKey, layout: Arc<Layout>) {
        let mut cached = self.cached.lock();
        if cached.iter().all(|(other, _)| *other != key) {
            cached.push_back((key, layout));
        }
        let mut bytes: usize = cached.iter().map(|(_, layout)| layout.bytes()).sum();
        while bytes > CACHE_BYTES_MAX && cached.len() > 1 || cached.len() > CACHE_ENTRIES_MAX {
            bytes -= cached.pop_front().map_or(0, |(_, layout)| layout.bytes());
        }
    }
}

impl Layout {
    /// Decodes every op. The samples of a layout that is cached must not keep the entry's buffer in memory.
    fn of(encoded: &Bytes, tables: &Tables, copies_samples: bool) -> Result<Layout, Malformed> {
        let (mut layout, mut groups) = (Layout::default(), Vec::new());
        Entry::visit_ops(encoded.clone(), |op, range| {
            let group = op
                .key()
                .map(|key| (Arc::as_ptr(tables.of_key(owner_key(key))), KeyClass::test(key, KeyClass::is_global)));
            let known = group.and_then(|_| groups.iter().position(|other| *other == group));
            let index = match known {
                Some(index) => index as u32,
                None => {
                    groups.push(group);
                    layout.sample_bytes += range.len();
                    let copy = || Op::decode(&mut Reader::new(Bytes::copy_from_slice(&encoded[range.clone()])));
                    layout.add_sample(if copies_samples { copy()? } else { op })
                }
            };
            layout.add_run(index, 1, range);
            Ok(())
        })?;
        Ok(layout)
    }

    fn add_sample(&mut self, op: Op) -> u32 {
        self.samples.push(op);
        self.samples.len() as u32 - 1
    }

    fn add_run(&mut self, sample: u32, ops: u32, range: Range<usize>) {
        let (start, end) = (range.start as u32, range.end as u32);
        match self.runs.last_mut() {
            Some(last) if last.sample == sample => (last.ops, last.end) = (last.ops + ops, end),
            _ => self.runs.push(Run { sample, ops, start, end }),
        }
    }

    /// The memory that it takes, roughly.
    fn bytes(&self) -> usize {
        self.sample_bytes + size_of_val(&self.samples[..]) + size_of_val(&self.runs[..])
    }
}

/// Appends an op's bytes, and returns the op.
fn encoded(op: &Op, out: &mut Vec<u8>) -> Op {
    op.encode(out);
    op.clone()
}

fn has_many_ops(encoded_ops: &[u8]) -> bool {
    op_count(encoded_ops) >= CACHED_OPS_MIN
}

fn op_count(encoded_ops: &[u8]) -> u64 {
    varint_of(encoded_ops, "ops").map_or(0, |(count, _)| count)
}

fn cache_key(encoded_ops: &[u8], tables: &Tables) -> CacheKey {
    (xxhash_rust::xxh3::xxh3_128(encoded_ops), tables.version)
}

/// Decoding this many ops takes about half a millisecond.
const CACHED_OPS_MIN: u64 = 4096;
const REQUESTED_OPS_MIN: u64 = 8 * CACHED_OPS_MIN;
const CACHE_ENTRIES_MAX: usize = 256;
/// A layout takes a few hundred bytes, unless the entry alternates between tables: then 16 bytes for each op.
const CACHE_BYTES_MAX: usize = 16 << 20;

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use bytes::Bytes;
    use lc_core::{Dot, Hlc, ReplicaId, VersionVector};
    use lc_crdt::{Address, ElementReset, Entry, Number, Op, Reset};
    use lc_policy::{Placement, Policy, Table, Tables};

    use super::{CACHE_ENTRIES_MAX, CACHED_OPS_MIN, Outlines, REQUESTED_OPS_MIN};
    use crate::placement::{encoded, stripped};

    fn tables(version: u64, restricted: &[(&str, &str)]) -> Tables {
        let table = |(name, region): &(&str, &str)| {
            let policy = Policy { placement: Placement::Regions(vec![region.to_string()]), ..Policy::default() };
            Table { name: name.to_string(), version: 1, policy, placement_version: version, target: None }
        };
        Tables::new(version, restricted.iter().map(table).collect())
    }

    /// An entry with `count` ops that follow a pattern: the letters are tables, `!` is a clear and `?` a note.
    fn entry(pattern: &str, count: usize) -> (Entry, Bytes) {
        let op = |(number, letter)| {
            let at = Address::string(format!("{letter}:{number}").into());
            let reset = |key: &'static str| ElementReset {
                at: Address::string(key.into()),
                reset: Reset { replica: ReplicaId(2), seq: 1, total: Number::Int(1) },
            };
            match letter {
                '!' => Op::Clear { resets: vec![reset("a:1"), reset("x:1")] },
                '?' => Op::Withheld { table: "b".into(), version: 7 },
                _ => Op::Put { at, value: "value".into(), expires_ms: None, resets: Vec::new() },
            }
        };
        let rest = pattern.chars().filter(char::is_ascii_alphabetic).cycle();
        let ops = pattern.chars().chain(rest).take(count).enumerate().map(op).collect();
        encoded(Entry { dot: Dot::new(ReplicaId(1), 3), prev_seq: 2, hlc: Hlc(9), deps: VersionVector::new(), ops })
    }

    #[test]
    fn copying_runs_gives_the_same_bytes_as_encoding_the_kept_ops() {
        let (tables, outlines) = (tables(7, &[("a", "paris"), ("b", "rome")]), Outlines::default());
        for pattern in ["x", "a", "ax", "aabxxa", "x!a?bx", "?a!x"] {
            for count in [1, 6, 3 * CACHED_OPS_MIN as usize] {
                let (entry, bytes) = entry(pattern, count);
                let outline = outlines.of(bytes, &tables).expect("valid");
                for region in ["paris", "rome", "tokyo"] {
                    let copied = outlines.stripped(&outline, &tables, region);
                    assert_eq!(copied, stripped(&entry, &tables, region).map(|it| it.1), "{pattern} {count} {region}");
                    // The outline that was cached for the result equals a computed one, and can be stripped again.
                    let Some(copied) = copied else { continue };
                    let [cached, computed] = [&outlines, &Outlines::default()].map(|outlines| {
                        let outline = outlines.of(copied.clone(), &tables).expect("valid");
                        (outlines.stripped(&outline, &tables, "oslo"), outline.entry)
                    });
                    assert_eq!(cached, computed, "{pattern} {count} {region}");
                }
            }
        }
    }

    #[test]
    fn an_outline_is_computed_once_for_each_version_of_the_tables() {
        let (outlines, (_, bytes)) = (Outlines::default(), entry("abx", CACHED_OPS_MIN as usize));
        let (before, after) = (tables(7, &[("a", "paris")]), tables(8, &[("a", "paris"), ("b", "rome")]));
        outlines.prepare(&Entry::decode_header(bytes.clone()).expect("valid").1, &before);
        let prepared = outlines.cached.lock()[0].1.clone();
        assert!(Arc::ptr_eq(&prepared, &outlines.of(bytes.clone(), &before).expect("valid").layout));
        assert_eq!(prepared.samples.len(), 2);
        assert_eq!(outlines.of(bytes.clone(), &after).expect("valid").entry.ops.len(), 3);
        assert!(outlines.of(bytes.slice(..bytes.len() - 1), &before).is_err());
    }

    #[test]
    fn the_outline_of_a_large_entry_is_left_to_the_worker() {
        let (outlines, tables) = (Outlines::default(), Arc::new(tables(7, &[("a", "paris")])));
        let is_ready = |count| outlines.if_ready(entry("ax", count).1, &tables).expect("valid").is_some();
        let large = REQUESTED_OPS_MIN as usize;
        assert!(is_ready(large + 1), "there is no worker");
        outlines.enable_worker();
        assert!(is_ready(large - 1) && !outlines.has_request());
        assert!(!is_ready(large) && outlines.is_requested_after(ReplicaId(1), 2));
        outlines.compute_requested();
        assert!(is_ready(large) && !outlines.has_request());
    }

    #[test]
    fn the_cache_is_bounded() {
        let outlines = Outlines::default();
        (0..2 * CACHE_ENTRIES_MAX as u64).for_each(|version| outlines.insert((0, version), Arc::default()));
        assert_eq!(outlines.cached.lock().len(), CACHE_ENTRIES_MAX);
    }
}
