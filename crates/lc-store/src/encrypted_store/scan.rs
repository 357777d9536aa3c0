//! A scan over several runs. It reads a block only when the scan has reached the block's keys, so a corrupt block
//! hides no rows outside its range.

use std::cmp::Ordering;
use std::ops::Range;
use std::sync::Arc;

use super::block::Block;
use super::cache::BlockCache;
use super::run::Run;
use crate::{Error, RowChange};

/// The newest version of each row in a range, tombstones included. It ends after an error.
pub(super) struct Scan {
    /// Newest first.
    cursors: Vec<Cursor>,
    bounds: Bounds,
    cache: Option<Arc<BlockCache>>,
}

struct Bounds {
    from: Vec<u8>,
    to: Option<Vec<u8>>,
    down: bool,
}

/// A position in one run.
struct Cursor {
    run: Arc<Run>,
    /// The blocks from the root downwards, each with its remaining entries. Only the last one must have some.
    path: Vec<(Block, Range<usize>)>,
}

impl Scan {
    /// `runs` are ordered from the newest to the oldest.
    pub(super) fn new(
        runs: &[Arc<Run>],
        from: &[u8],
        to: Option<&[u8]>,
        down: bool,
        cache: Option<Arc<BlockCache>>,
    ) -> Scan {
        let bounds = Bounds { from: from.to_owned(), to: to.map(<[u8]>::to_owned), down };
        let cursor = |run: &Arc<Run>| {
            let mut cursor = Cursor { run: Arc::clone(run), path: Vec::with_capacity(DEPTH) };
            cursor.enter(run.root.clone(), &bounds);
            cursor
        };
        let cursors = runs.iter().filter(|_| crate::store::is_span(from, to)).map(cursor).collect();
        Scan { cursors, bounds, cache }
    }

    fn next_row(&mut self) -> Result<Option<RowChange>, Error> {
        let down = self.bounds.down;
        loop {
            let heads = self.cursors.iter().enumerate().filter_map(|(at, cursor)| Some((at, cursor.peek(down)?)));
            // Among equal keys an unread block comes first, because it may have a newer version, and then the newest run.
            let first = heads.min_by(|(_, one), (_, other)| order(one.0, other.0, down).then(one.1.cmp(&other.1)));
            let Some((at, (_, is_row))) = first else { return Ok(None) };
            if !is_row {
                self.cursors[at].descend(&self.bounds, self.cache.as_deref())?;
                continue;
            }
            let row = self.cursors[at].take_row(down);
            for older in &mut self.cursors[at + 1..] {
                if older.peek(down).is_some_and(|(key, _)| key == row.0.as_ref()) {
                    older.take_row(down);
                }
            }
            return Ok(Some(row));
        }
    }
}

impl Iterator for Scan {
    type Item = Result<RowChange, Error>;

    fn next(&mut self) -> Option<Self::Item> {
        let row = self.next_row();
        if row.is_err() {
            self.cursors.clear();
        }
        row.transpose()
    }
}

impl Cursor {
    /// The next row's key and true, or the nearest key of the next unread block and false.
    fn peek(&self, down: bool) -> Option<(&[u8], bool)> {
        let (block, entries) = self.path.last()?;
        let is_row = self.path.len() == DEPTH;
        let key = match (down, is_row) {
            (true, _) => block.key(entries.end - 1),
            (false, true) => block.key(entries.start),
            (false, false) => block.child(entries.start).1,
        };
        Some((key, is_row))
    }

    fn descend(&mut self, bounds: &Bounds, cache: Option<&BlockCache>) -> Result<(), Error> {
        let (block, at) = self.step(bounds.down);
        let place = block.child(at).0;
        let child = self.run.block(place, cache)?;
        self.enter(child, bounds);
        Ok(())
    }

    fn take_row(&mut self, down: bool) -> RowChange {
        let (block, at) = self.step(down);
        let row = block.row(at);
        self.leave_finished();
        row
    }

    fn step(&mut self, down: bool) -> (&Block, usize) {
        let (block, entries) = self.path.last_mut().expect("the cursor has not ended");
        let at = if down { entries.next_back() } else { entries.next() };
        (&*block, at.expect("the last block has entries left"))
    }

    fn enter(&mut self, block: Block, bounds: &Bounds) {
        let has_rows = self.path.len() + 1 == DEPTH;
        let first = |at: usize| if has_rows { block.key(at) } else { block.child(at).1 };
        let start = block.partition(|at| block.key(at) < bounds.from.as_slice());
        let end = bounds.to.as_deref().map_or(block.len(), |to| block.partition(|at| first(at) < to));
        self.path.push((block, start..end));
        self.leave_finished();
    }

    fn leave_finished(&mut self) {
        while self.path.last().is_some_and(|(_, entries)| entries.is_empty()) {
            self.path.pop();
        }
    }
}

fn order(one: &[u8], other: &[u8], down: bool) -> Ordering {
    if down { other.cmp(one) } else { one.cmp(other) }
}

/// The root, an index block and a data block.
const DEPTH: usize = 3;
