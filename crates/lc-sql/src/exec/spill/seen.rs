//! A set of distinct rows, of which the earlier ones may be in files that are sorted by hash.

use lc_sql_types::{Result, Value};

use super::by_hash;
use super::sorter::merge_equals;
use crate::exec::Machine;
use crate::exec::row_set::RowSet;
use crate::rows::{Run, RunReader, Space};

/// A search reads a block of each run, so few runs are merged at a time.
const MERGED_RUNS: usize = 4;

/// The rows are numbered in the order of their insertion.
#[derive(Default)]
pub(crate) struct SeenRows {
    /// The latest rows, and the key to find or insert.
    pub recent: RowSet,
    spilled: Option<Box<Spilled>>,
}

#[derive(Default)]
struct Spilled {
    /// Each row has its hash and its number before its values.
    runs: Vec<(Run, u32)>,
    len: usize,
    /// A Bloom filter of the hashes, which spares most new rows a search.
    filter: Vec<u64>,
}

impl SeenRows {
    #[inline]
    pub fn find(&self) -> Result<Option<usize>> {
        match (&self.spilled, self.recent.find()) {
            (None, found) => Ok(found),
            (Some(spilled), Some(index)) => Ok(Some(spilled.len + index)),
            (Some(spilled), None) => spilled.find(self.recent.hash_of(&self.recent.key), &self.recent.key),
        }
    }

    /// The number of the key, and whether it is new.
    #[inline]
    pub fn insert(&mut self, m: &mut Machine) -> Result<(usize, bool)> {
        if m.should_spill(self.recent.rows.bytes()) {
            self.spill(m)?;
        }
        let Some(spilled) = &self.spilled else { return self.recent.insert(m) };
        match self.find()? {
            Some(number) => Ok((number, false)),
            None => self.recent.insert(m).map(|(index, is_new)| (spilled.len + index, is_new)),
        }
    }

    #[cold]
    fn spill(&mut self, m: &mut Machine) -> Result<()> {
        let (rows, mut run) = (&self.recent.rows, Run::new(Run::SEARCHED, m)?);
        let spilled = match &mut self.spilled {
            Some(spilled) => spilled,
            none => {
                let filter = vec![0; rows.bytes() / 2 / size_of::<u64>()];
                m.memory().grow(size_of_val(&filter[..]))?;
                none.insert(Box::new(Spilled { filter, ..Spilled::default() }))
            }
        };
        let mut hashes = Vec::from_iter((0..rows.len()).map(|row| (self.recent.hash_of(rows.get(row)), row)));
        hashes.sort_unstable();
        for (hash, row) in hashes {
            let (word, bits) = spilled.place(hash);
            spilled.filter[word] |= bits;
            run.push([Value::Int(hash), Value::Int((spilled.len + row) as i64)].iter().chain(rows.get(row)))?;
        }
        run.flush()?;
        spilled.len += rows.len();
        spilled.runs.push((run, 0));
        self.recent.clear(m);
        merge_equals(&mut spilled.runs, MERGED_RUNS, Run::SEARCHED, by_hash, m)
    }

    pub fn clear(&mut self, m: &mut Machine) {
        self.recent.clear(m);
        if let Some(spilled) = self.spilled.take() {
            m.memory().shrink(size_of_val(&spilled.filter[..]));
        }
    }
}

impl Spilled {
    fn place(&self, hash: i64) -> (usize, u64) {
        let hash = hash.cast_unsigned();
        ((hash >> 18) as usize % self.filter.len(), 1 << (hash & 63) | 1 << (hash >> 6 & 63) | 1 << (hash >> 12 & 63))
    }

    fn find(&self, hash: i64, key: &[Value]) -> Result<Option<usize>> {
        let ((word, bits), mut row) = (self.place(hash), Vec::new());
        for (run, _) in self.runs.iter().filter(|_| self.filter[word] & bits == bits) {
            let mut reader = RunReader::default();
            reader.seek(run, hash)?;
            while reader.next_with(run, hash, &mut row)? {
                if row[2..] == *key {
                    return Ok(Some(row[1].as_int()? as usize));
                }
            }
        }
        Ok(None)
    }
}
