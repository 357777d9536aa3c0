//! A stable external merge sort.

use std::cmp::Ordering;
use std::mem;

use lc_sql_types::{Result, Value};

use crate::exec::Machine;
use crate::exec::sort::sorted;
use crate::expr::Slot;
use crate::rows::{Rows, Run, RunReader, Space};

/// A merge reads at most this many files.
const MERGED_RUNS_MAX: usize = 64;

pub(crate) trait Order: Fn(&[Value], &[Value]) -> Ordering + Copy {}

impl<F: Fn(&[Value], &[Value]) -> Ordering + Copy> Order for F {}

/// The order of rows that begin with a hash.
pub(crate) fn by_hash(a: &[Value], b: &[Value]) -> Ordering {
    a[0].cmp(&b[0])
}

/// Takes rows, and after [`Sorter::finish`] returns them. Every call must get the same order.
#[derive(Default)]
pub(crate) struct Sorter {
    /// The rows that are not in a run.
    pub rows: Rows,
    /// Oldest first, each with the number of merges behind it.
    runs: Vec<(Run, u32)>,
    output: Output,
}

#[derive(Default)]
enum Output {
    #[default]
    None,
    /// The positions in `rows`, last first.
    Memory(Vec<u32>),
    Merge(Merge),
}

impl Sorter {
    pub fn has_spilled(&self) -> bool {
        !self.runs.is_empty()
    }

    /// Adds a row of the values, followed by those of the `saved` slots.
    #[inline]
    pub fn push(&mut self, values: &[Value], saved: &[Slot], order: impl Order, m: &mut Machine) -> Result<()> {
        if m.should_spill(self.rows.bytes()) {
            self.spill(order, m)?;
        }
        self.rows.push(values, saved, m)
    }

    #[cold]
    fn spill(&mut self, order: impl Order, m: &mut Machine) -> Result<()> {
        let mut run = Run::new(Run::SCANNED, m)?;
        sorted(&self.rows, m, order)?.iter().try_for_each(|row| run.push(self.rows.get(*row as usize)))?;
        run.flush()?;
        self.rows.clear(m);
        self.runs.push((run, 0));
        let count = self.merged_count(m);
        merge_equals(&mut self.runs, count, Run::SCANNED, order, m)
    }

    /// How many runs a merge can read within its share of the memory. Each needs a block, and a row of it.
    fn merged_count(&self, m: &Machine) -> usize {
        let largest = self.runs.iter().map(|(run, _)| run.largest_bytes).max().unwrap_or(0).max(1);
        (m.cx.session.memory().free_bytes() / 4 / (2 * largest)).clamp(2, MERGED_RUNS_MAX)
    }

    pub fn finish(&mut self, order: impl Order, m: &mut Machine) -> Result<()> {
        if !self.has_spilled() {
            let mut positions = sorted(&self.rows, m, order)?;
            positions.reverse();
            self.output = Output::Memory(positions);
            return Ok(());
        }
        self.spill(order, m)?;
        let count = self.merged_count(m);
        while self.runs.len() > count {
            let last = self.runs.split_off(self.runs.len() - count.min(self.runs.len() - count + 1));
            self.runs.push((Merge::new(last, order)?.into_run(Run::SCANNED, order, m)?, 0));
        }
        let merge = Merge::new(mem::take(&mut self.runs), order)?;
        self.rows.charge(merge.sources.iter().map(|source| 2 * source.run.largest_bytes).sum(), m)?;
        self.output = Output::Merge(merge);
        Ok(())
    }

    /// The first row that has not been passed.
    #[inline]
    pub fn current(&self) -> Option<&[Value]> {
        match &self.output {
            Output::None => None,
            Output::Memory(positions) => positions.last().map(|row| self.rows.get(*row as usize)),
            Output::Merge(merge) => merge.current(),
        }
    }

    #[inline]
    pub fn advance(&mut self, order: impl Order) -> Result<()> {
        match &mut self.output {
            Output::None => {}
            Output::Memory(positions) => _ = positions.pop(),
            Output::Merge(merge) => merge.advance(order)?,
        }
        Ok(())
    }

    /// All rows in one run, for [`RunReader::seek`].
    pub fn into_searched_run(mut self, m: &mut Machine) -> Result<Run> {
        self.finish(by_hash, m)?;
        let mut run = Run::new(Run::SEARCHED, m)?;
        while let Some(row) = self.current() {
            m.tick()?;
            run.push(row)?;
            self.advance(by_hash)?;
        }
        self.clear(m);
        run.flush().map(|()| run)
    }

    pub fn clear(&mut self, m: &mut Machine) {
        self.rows.clear(m);
        self.runs.clear();
        self.output = Output::None;
    }
}

/// Merges the last runs while `count` of them have passed as many merges. So each row passes only a few.
pub(super) fn merge_equals(
    runs: &mut Vec<(Run, u32)>,
    count: usize,
    block_bytes: usize,
    order: impl Order,
    m: &mut Machine,
) -> Result<()> {
    while let Some(first) = runs.len().checked_sub(count).filter(|first| runs[*first].1 == runs[runs.len() - 1].1) {
        let merges = runs[first].1 + 1;
        let merged = Merge::new(runs.split_off(first), order)?.into_run(block_bytes, order, m)?;
        runs.push((merged, merges));
    }
    Ok(())
}

struct Merge {
    sources: Vec<Source>,
    /// The sources that have a row, with the least row last.
    queue: Vec<usize>,
}

struct Source {
    run: Run,
    reader: RunReader,
    row: Vec<Value>,
}

impl Merge {
    fn new(runs: Vec<(Run, u32)>, order: impl Order) -> Result<Merge> {
        let source = |(run, _)| Source { run, reader: RunReader::default(), row: Vec::new() };
        let mut merge = Merge { sources: runs.into_iter().map(source).collect(), queue: Vec::new() };
        (0..merge.sources.len()).try_for_each(|at| merge.read(at, order)).map(|()| merge)
    }

    fn read(&mut self, at: usize, order: impl Order) -> Result<()> {
        let Source { run, reader, row } = &mut self.sources[at];
        row.clear();
        if reader.next(run, row)? {
            let is_later =
                |other: &usize| order(&self.sources[*other].row, &self.sources[at].row).then(other.cmp(&at)).is_gt();
            self.queue.insert(self.queue.partition_point(is_later), at);
        }
        Ok(())
    }

    fn current(&self) -> Option<&[Value]> {
        self.queue.last().map(|at| &self.sources[*at].row[..])
    }

    fn advance(&mut self, order: impl Order) -> Result<()> {
        self.queue.pop().map_or(Ok(()), |at| self.read(at, order))
    }

    fn into_run(mut self, block_bytes: usize, order: impl Order, m: &mut Machine) -> Result<Run> {
        let mut run = Run::new(block_bytes, m)?;
        while let Some(row) = self.current() {
            m.tick()?;
            run.push(row)?;
            self.advance(order)?;
        }
        run.flush().map(|()| run)
    }
}
