//! The spilled writes or locks of one map. Runs are merged so that their number grows only with the logarithm.

use lc_sql_types::Result;

use super::run::{Cursor, Run};
use super::{Entry, Spill};
use crate::range::ChangePage;
use crate::{Direction, KeyRange, Waiter};

/// Oldest first, so the positions of a run are below those of the next. A clone is cheap, and shares the files.
#[derive(Clone, Default)]
pub(crate) struct Runs(Vec<Run>);

impl Runs {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The number of entries, with the undone ones.
    pub fn len(&self) -> usize {
        self.0.iter().map(|run| run.len).sum()
    }

    /// No entry is before the first position, or after the second one.
    pub fn positions(&self) -> Option<(u64, u64)> {
        Some((self.0.first()?.positions.start, self.0.last()?.positions.end - 1))
    }

    /// Adds `len` sorted entries, which are later than all others. A failure adds none.
    pub fn add<'a>(&mut self, spill: &Spill, len: usize, entries: impl Iterator<Item = Entry<'a>>) -> Result<()> {
        let mut entries = entries.peekable();
        let Some(first) = entries.peek() else { return Ok(()) };
        if let Some(last) = self.0.last_mut().filter(|last| last.can_append(first.key)) {
            return last.append(spill, |run| entries.try_for_each(|entry| run.push(entry)));
        }
        let mut run = Run::new(spill, len)?;
        run.append(spill, |run| entries.try_for_each(|entry| run.push(entry)))?;
        self.0.push(run);
        Ok(())
    }

    /// Merges the latest runs while there are many of a similar size.
    pub fn compact(&mut self, spill: &Spill, waiter: &dyn Waiter) -> Result<()> {
        while let Some(first) = self.0.len().checked_sub(MERGED_AT_ONCE) {
            let sizes = self.0[first..].iter().map(|run| run.len);
            let len = sizes.clone().sum();
            if sizes.max().unwrap_or(0) * 3 > len {
                break;
            }
            let (mut merged, mut cursors) = (Run::new(spill, len)?, Vec::new());
            self.0[first..].iter().try_for_each(|run| run.seek_forward(&[]).map(|cursor| cursors.push(cursor)))?;
            merged.append(spill, |run| {
                for count in 0usize.. {
                    let Some(next) = first_of(&cursors, Direction::Forward) else { break };
                    cursors[next].entry_before(u64::MAX).map_or(Ok(()), |entry| run.push(entry))?;
                    cursors[next].advance()?;
                    if count % CHECK_EVERY == 0 {
                        waiter.check_interrupt()?;
                    }
                }
                Ok(())
            })?;
            self.0.truncate(first);
            self.0.push(merged);
        }
        Ok(())
    }

    /// Undoes the entries from a position on.
    pub fn truncate(&mut self, position: u64) {
        self.0.retain(|run| run.positions.start < position);
        self.0.last_mut().into_iter().for_each(|run| run.truncate(position));
    }

    /// Visits the entries of a key before a position, run by run from the latest. It stops after a run in which
    /// `visit` has returned false.
    pub fn find(&self, key: &[u8], position: u64, mut visit: impl FnMut(Entry<'_>) -> bool) -> Result<()> {
        for run in self.0.iter().rev().filter(|run| run.positions.start < position && run.may_have(key)) {
            let (mut cursor, mut wants_more) = (run.seek_forward(key)?, true);
            while cursor.entry().is_some_and(|entry| entry.key == key) {
                wants_more &= cursor.entry_before(position).is_none_or(&mut visit);
                cursor.advance()?;
            }
            if !wants_more {
                break;
            }
        }
        Ok(())
    }

    /// Fills an empty page with each key's last write before a position. Keys without one count towards its size too.
    pub fn read(&self, range: &KeyRange, direction: Direction, position: u64, page: &mut ChangePage) -> Result<()> {
        let runs = self.0.iter().filter(|run| run.positions.start < position);
        let mut cursors = runs.map(|run| run.seek(range, direction)).collect::<Result<Vec<_>>>()?;
        let (mut key, mut value, mut keys_left) = (Vec::new(), Vec::new(), page.rows_max());
        while let Some(next) = first_of(&cursors, direction).and_then(|next| cursors[next].entry())
            && range.contains(next.key)
        {
            next.key.clone_into(&mut key);
            // The position of the last write, and whether it has a value.
            let mut last: Option<(u64, bool)> = None;
            for cursor in &mut cursors {
                while cursor.entry().is_some_and(|entry| entry.key == key) {
                    if let Some(entry) =
                        cursor.entry_before(position).filter(|it| Some(it.position) > last.map(|it| it.0))
                    {
                        entry.value.unwrap_or_default().clone_into(&mut value);
                        last = Some((entry.position, entry.value.is_some()));
                    }
                    cursor.advance()?;
                }
            }
            keys_left -= 1;
            if !last.is_none_or(|(_, has_value)| page.push(&key, has_value.then_some(&value))) || keys_left == 0 {
                page.stop_after(&key, direction);
                break;
            }
        }
        Ok(())
    }
}

/// The cursor with the next key. Of equal keys, it is that of the oldest run.
fn first_of(cursors: &[Cursor<'_>], direction: Direction) -> Option<usize> {
    let keys = cursors.iter().enumerate().filter_map(|(at, cursor)| Some((at, cursor.entry()?.key)));
    keys.min_by(|one, other| direction.compare(one.1, other.1)).map(|(at, _)| at)
}

const MERGED_AT_ONCE: usize = 8;
/// A merge looks for an interrupt after this many entries.
const CHECK_EVERY: usize = 4096;
