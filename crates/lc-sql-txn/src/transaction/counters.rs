//! Sequences and ids. The end of a block of values is committed before any of them is used, so none is used twice.

use lc_sql_types::Result;

use super::Transaction;
use crate::fault::over_limit;
use crate::state::{self, StateKey};
use crate::{At, LockName, SequenceState, StorageId, Write};

/// The values of a sequence.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Sequence {
    /// The first one.
    pub start: i64,
    /// The distance between two.
    pub increment: i64,
    /// The lowest one.
    pub min: i64,
    /// The highest one.
    pub max: i64,
    /// Whether one bound is followed by the other.
    pub cycles: bool,
}

impl Sequence {
    fn after(&self, state: Option<SequenceState>) -> Option<i64> {
        match state {
            None => Some(self.start),
            Some(SequenceState { value, is_called: false }) => Some(value),
            Some(SequenceState { value, .. }) => {
                let next = value.checked_add(self.increment).filter(|next| (self.min..=self.max).contains(next));
                next.or(self.cycles.then_some(if self.increment > 0 { self.min } else { self.max }))
            }
        }
    }

    /// How many values follow this one before the bound.
    fn steps_left(&self, value: i64) -> u64 {
        let bound = if self.increment > 0 { self.max.max(value) } else { self.min.min(value) };
        bound.abs_diff(value).checked_div(self.increment.unsigned_abs()).unwrap_or(0)
    }
}

/// The block of a sequence that this primary has reserved.
#[derive(Clone, Copy)]
pub(crate) struct Counter {
    sequence: Sequence,
    last: i64,
    left: u64,
    /// How many values this primary has given out.
    used: u64,
}

impl Counter {
    fn take(&mut self, sequence: &Sequence) -> Option<i64> {
        self.left = self.left.checked_sub(1).filter(|_| self.sequence == *sequence)?;
        self.last += sequence.increment;
        self.used += 1;
        Some(self.last)
    }
}

impl Transaction {
    /// An oid that no object of this database has had.
    pub fn next_oid(&self) -> Result<u32> {
        Ok(self.next_id(0, (16_384, i32::MAX.into()), 256)? as u32)
    }

    pub(super) fn next_storage_id(&self) -> Result<StorageId> {
        self.next_id(1, (16, i64::MAX), 256).map(StorageId)
    }

    /// A row id above all earlier ones of this database.
    pub fn next_row_id(&self) -> Result<u64> {
        self.next_id(2, (1, i64::MAX), 1 << 18)
    }

    fn next_id(&self, counter: u64, (min, max): (i64, i64), block: u64) -> Result<u64> {
        let sequence = Sequence { start: min, increment: 1, min, max, cycles: false };
        let id = self.next(state::key(state::ID_COUNTER, counter), &sequence, block)?;
        id.map(i64::unsigned_abs).ok_or_else(|| over_limit("the database has used up its ids"))
    }

    /// The next value of a sequence, or `None` at its end. A rollback does not return the value.
    pub fn next_value(&self, storage: StorageId, sequence: &Sequence) -> Result<Option<i64>> {
        self.mark_if_new(storage)?;
        self.next(state::key(state::SEQUENCE, storage.0), sequence, BLOCK_MIN)
    }

    /// Moves a sequence. A rollback does not move it back.
    pub fn set_sequence(&self, storage: StorageId, position: SequenceState) -> Result<()> {
        self.mark_if_new(storage)?;
        let key = state::key(state::SEQUENCE, storage.0);
        self.exclusively(LockName::key(StorageId::STATE, &key), || {
            self.join()?.counters.lock().remove(&key);
            self.store_position(key, position)
        })
    }

    /// The position of a sequence; `None` if it was never used or set.
    pub fn sequence_state(&self, storage: StorageId) -> Result<Option<SequenceState>> {
        self.position_of(state::key(state::SEQUENCE, storage.0))
    }

    fn position_of(&self, key: StateKey) -> Result<Option<SequenceState>> {
        if let Some(counter) = self.join()?.counters.lock().get(&key) {
            return Ok(Some(SequenceState { value: counter.last, is_called: true }));
        }
        let stored = self.access(|storage| storage.get(At::Committed, StorageId::STATE, &key))?;
        stored.map(SequenceState::decode).transpose()
    }

    fn store_position(&self, key: StateKey, position: SequenceState) -> Result<()> {
        self.write_early(Write::Commit(&[state::change(&key, Some(&position.encode()))]))
    }

    fn next(&self, key: StateKey, sequence: &Sequence, block_min: u64) -> Result<Option<i64>> {
        let primary = self.join()?;
        let take = || primary.counters.lock().get_mut(&key)?.take(sequence);
        if let Some(value) = take() {
            return Ok(Some(value));
        }
        self.exclusively(LockName::key(StorageId::STATE, &key), || {
            if let Some(value) = take() {
                return Ok(Some(value));
            }
            // A session with an older definition of the sequence must not continue in its block meanwhile.
            let used = primary.counters.lock().get_mut(&key).map_or(0, |counter| {
                counter.left = 0;
                counter.used
            });
            let Some(first) = sequence.after(self.position_of(key)?) else { return Ok(None) };
            // A restart or failover skips the rest of the block, so blocks grow only with use.
            let previous = self.progress.borrow().blocks.get(&key).copied().unwrap_or(0);
            let left = (used / 8).max(2 * previous).min(BLOCK_MAX).max(block_min).min(sequence.steps_left(first));
            self.progress.borrow_mut().blocks.insert(key, left);
            let end = first.wrapping_add(sequence.increment.wrapping_mul(left as i64));
            self.store_position(key, SequenceState { value: end, is_called: true })?;
            primary.counters.lock().insert(key, Counter { sequence: *sequence, last: first, left, used: used + 1 });
            Ok(Some(first))
        })
    }
}

const BLOCK_MIN: u64 = 32;
const BLOCK_MAX: u64 = 32_768;
