//! Removed ranges, their sums, their undoing, snapshots and gaps, in random order and compared with an ordered map.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use lc_env::{Random, SeededRandom};
use lc_store::{
    FjallOptions, FjallStore, FlushDone, FlushJob, MemoryStore, RangeSums, RowChange, RowTable, Snapshot, Store,
    TableOptions, Trailer,
};

type Model = BTreeMap<Bytes, Bytes>;

/// Writes the total of the sums into one row.
struct Total;

impl Trailer for Total {
    fn checksum(&self, key: &[u8], value: &[u8]) -> u128 {
        xxhash_rust::xxh3::xxh3_128(&[key, value].concat())
    }

    fn rows(&self, sums: &RangeSums) -> Vec<RowChange> {
        vec![(TOTAL.into(), Some(total(sums.iter().map(|(_, sum)| *sum)).to_be_bytes().to_vec().into()))]
    }
}

fn total(sums: impl Iterator<Item = u128>) -> u128 {
    sums.fold(0, u128::wrapping_add)
}

struct Run {
    random: SeededRandom,
    table: RowTable<dyn Store>,
    model: Model,
    /// The sums that flushes have yet to report.
    expected: RangeSums,
    job: Option<FlushJob<dyn Store>>,
    done: Option<FlushDone>,
    snapshot: Option<(Snapshot, Model)>,
}

impl Run {
    fn below(&self, limit: u64) -> u64 {
        self.random.u64() % limit
    }

    /// Keys of both ordered indexes, close enough to form long runs of removed rows. They share enough bytes to
    /// count as the rows of one key.
    fn key_at(number: u64) -> Bytes {
        vec![b"ehi"[(number / 100) as usize], 0, 0, 0, 0, (number % 100) as u8].into()
    }

    fn range(&self, length_max: u64) -> std::ops::Range<u64> {
        let start = self.below(200);
        start..(start + 1 + self.below(length_max)).min(200)
    }

    fn write(&mut self) {
        let removes = self.below(5) < 3;
        for key in self.range(if removes { 40 } else { 25 }).map(Run::key_at) {
            let value = Bytes::from(vec![self.below(256) as u8; self.below(3) as usize]);
            if removes {
                self.model.remove(&key);
                self.table.put(key, None);
            } else if self.model.insert(key.clone(), value.clone()).is_none() && self.below(4) > 0 {
                self.table.insert(&key, &value);
            } else {
                self.table.put(key, Some(value));
            }
        }
    }

    fn remove_range(&mut self) {
        let (before, numbers) = (self.model.clone(), self.range(120));
        let range = Run::key_at(numbers.start)..Run::key_at(numbers.end);
        let sum = total(self.model.range(range.clone()).map(|(key, value)| Total.checksum(key, value)));
        self.model.retain(|key, _| !range.contains(key));
        let id = self.table.remove_ranges(vec![range])[0];
        if self.below(3) > 0 {
            return self.expected.push((id, sum));
        }
        self.write();
        self.read();
        self.table.restore_ranges();
        self.model = before;
    }

    fn flush_step(&mut self) {
        if let Some(job) = self.job.take() {
            self.done = Some(job.run());
        } else if let Some(done) = self.done.take() {
            let sums = self.table.finish_flush(done).unwrap().sums;
            assert_eq!(sums, self.expected.drain(..sums.len()).collect::<Vec<_>>());
            let written = Total.rows(&sums).remove(0).1;
            assert_eq!(self.table.store().get(TOTAL).unwrap(), written);
            assert_eq!(self.table.get(TOTAL).unwrap(), written);
        } else {
            self.job = self.table.begin_flush(Total);
        }
    }

    fn read(&self) {
        // Some small ranges are read often, so that the table keeps their rows.
        let numbers =
            if self.below(2) == 0 { self.range(200) } else { [10..25, 120..135][self.below(2) as usize].clone() };
        let down = self.below(3) == 0;
        let (from, to) = (Run::key_at(numbers.start), Run::key_at(numbers.end));
        let wanted = [1, 3, 1000][self.below(3) as usize];
        let expected = |model: &Model| {
            let rows = model.range(from.clone()..to.clone()).map(|(key, value)| (key.to_vec(), value.clone()));
            if down { rows.rev().take(wanted).collect() } else { rows.take(wanted).collect::<Vec<_>>() }
        };
        let mut shown = Vec::new();
        let mut show = |key: &[u8], value: &Bytes| {
            shown.push((key.to_vec(), value.clone()));
            shown.len() < wanted
        };
        let model = if let Some((snapshot, model)) = self.snapshot.as_ref().filter(|_| self.below(4) == 0) {
            snapshot.visit(&from, &to, down, &mut show).unwrap();
            assert_eq!(snapshot.get(&from).unwrap().as_ref(), model.get(&from));
            model
        } else {
            self.table.prefetch(&[&from, &to, &from]);
            let (mut rest, dead_rows_max) = (from.clone()..to.clone(), [1, 10, u64::MAX][self.below(3) as usize]);
            while let Some(edge) =
                self.table.visit_within(&rest.start..&rest.end, down, &mut { dead_rows_max }, &mut show).unwrap()
            {
                rest = if down { rest.start..edge } else { edge..rest.end };
            }
            assert_eq!(self.table.get(&from).unwrap().as_ref(), self.model.get(&from));
            &self.model
        };
        assert_eq!(shown, expected(model));
    }
}

fn check(store: Arc<dyn Store>, seed: u64, steps: u64) {
    let table =
        RowTable::new(store, &TableOptions { cache_bytes: [0, 20_000, 1 << 20][seed as usize % 3], hash_seed: 1 });
    let (random, model, expected) = (SeededRandom::new(seed), Model::new(), Vec::new());
    let mut run = Run { random, table, model, expected, job: None, done: None, snapshot: None };
    for _ in 0..steps {
        match run.below(30) {
            0..8 => run.write(),
            8 => run.remove_range(),
            9 => run.snapshot = Some((run.table.snapshot().unwrap(), run.model.clone())),
            10..13 => run.flush_step(),
            13 => run.table.extend_gaps(run.below(30)),
            _ => run.read(),
        }
    }
    (0..6).for_each(|_| run.flush_step());
    assert_eq!(run.expected, []);
    let stored: Model = run.table.store().scan(b"e", Some(b"i")).collect::<Result<_, _>>().unwrap();
    assert_eq!(stored, run.model);
}

#[test]
fn layers_over_memory_behave_like_an_ordered_map() {
    (0..150).for_each(|seed| check(Arc::new(MemoryStore::new()), seed, 1000));
}

#[test]
fn layers_over_fjall_behave_like_an_ordered_map() {
    for seed in 0..6 {
        let dir = tempfile::tempdir().unwrap();
        check(Arc::new(FjallStore::open(dir.path(), &FjallOptions::default()).unwrap()), seed, 1500);
    }
}

const TOTAL: &[u8] = b"m";
