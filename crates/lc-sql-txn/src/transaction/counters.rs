//! Sequences and ids. The end of a block of values is committed before any of them is used, so none is used twice.

use lc_sql_types::Result;

use super::Transaction;
use crate::fault::over_limit;
use crate::peers::{Encoding, Request};
use crate::state::{self, StateKey};
use crate::{At, Partition, Partitions, SequenceState, StorageId, Write};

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
        self.join_main()?;
        Ok(self.next_id(Partition::MAIN, 0, (16_384, i32::MAX.into()), 256)? as u32)
    }

    pub(super) fn next_storage_id(&self) -> Result<StorageId> {
        self.join_main()?;
        self.next_id(Partition::MAIN, 1, (16, ID_MAX), 256).map(StorageId)
    }

    /// A row id that is unique in this database, whichever partition it is given. It grows within each home.
    pub fn next_row_id(&self) -> Result<u64> {
        let first = i64::from(self.home().0) * (ID_MAX + 1);
        self.next_id(self.home(), 2, (first + 1, first + ID_MAX), 1 << 18)
    }

    /// A restricted partition can lose its counter with its only disk, while other partitions keep rows with its ids. So
    /// each primary begins above all ids that the partition can have used until now.
    fn row_ids_used_max(&self) -> i64 {
        let ms = self.storage.borrow().wall_ms().saturating_sub(ROW_IDS_BEGIN_MS);
        ms.saturating_mul(ROW_IDS_PER_MS).min(ID_MAX.unsigned_abs() / 2) as i64
    }

    fn next_id(&self, partition: Partition, counter: u64, (min, max): (i64, i64), block: u64) -> Result<u64> {
        let sequence = Sequence { start: min, increment: 1, min, max, cycles: false };
        let id = self.next(partition, state::key(state::ID_COUNTER, counter), &sequence, block)?;
        id.map(i64::unsigned_abs).ok_or_else(|| over_limit("the database has used up its ids"))
    }

    /// The next value of a sequence, or `None` at its end. A rollback does not return the value.
    pub fn next_value(&self, storage: StorageId, sequence: &Sequence) -> Result<Option<i64>> {
        self.mark_if_new(storage)?;
        self.through_failover(|| {
            if self.local(Partition::MAIN)?.is_some() {
                return Ok(self.next(Partition::MAIN, state::key(state::SEQUENCE, storage.0), sequence, BLOCK_MIN)?);
            }
            let key = state::key(state::SEQUENCE_MOVE, storage.0);
            let (last_move, mut used) = (self.storage.borrow_mut().get(At::Applied, StorageId::STATE, &key)?, 0);
            if let Some((counter, _)) = self.database.borrowed.lock().get_mut(&storage).filter(|it| it.1 == last_move) {
                let None = counter.take(sequence) else { return Ok(Some(counter.last)) };
                used = counter.used;
            }
            let count = used.clamp(BORROWED_MIN, BLOCK_MAX);
            self.send(Partition::MAIN, &Request::Borrow { storage, sequence: *sequence, count })?;
            let Some((first, left)) = Encoding::decode(self.receive(Partition::MAIN)?.1)? else { return Ok(None) };
            let counter = Counter { sequence: *sequence, last: first, left, used: used + 1 };
            self.database.borrowed.lock().insert(storage, (counter, last_move));
            Ok(Some(first))
        })
    }

    /// Gives another node a value, and up to `count` following ones.
    pub(super) fn lend(&self, storage: StorageId, sequence: &Sequence, count: u64) -> Result<Option<(i64, u64)>> {
        let (key, main) = (state::key(state::SEQUENCE, storage.0), self.join(Partition::MAIN)?);
        // A new block begins with the unused values of the old one, so this loses none.
        main.counters
            .lock()
            .get_mut(&key)
            .filter(|counter| counter.left < count)
            .into_iter()
            .for_each(|counter| counter.left = 0);
        let Some(first) = self.next(Partition::MAIN, key, sequence, count)? else { return Ok(None) };
        // A short sequence must not run out here while other nodes have unused values.
        let count = count.min(sequence.steps_left(first) / u64::from(Partition::COUNT));
        let mut counters = main.counters.lock();
        let counter = counters.get_mut(&key).filter(|counter| counter.last == first);
        Ok(Some((first, counter.map_or(0, |counter| (0..count).map_while(|_| counter.take(sequence)).count() as u64))))
    }

    /// Moves a sequence. A rollback does not move it back. Other nodes drop their blocks once they have applied the move.
    pub fn set_sequence(&self, storage: StorageId, position: SequenceState) -> Result<()> {
        let main = self.join_main()?;
        self.mark_if_new(storage)?;
        let keys = [state::SEQUENCE, state::SEQUENCE_MOVE].map(|tag| state::key(tag, storage.0));
        let values = [position.encode(), (self.storage.borrow().wall_ms(), position.value).encode().into()];
        self.exclusively(state::lock(Partition::MAIN, &keys[0]), || {
            main.counters.lock().remove(&keys[0]);
            let changes = [0, 1].map(|at| state::change(Partition::MAIN, &keys[at], Some(&values[at])));
            self.write_early(Partition::MAIN, Write::Commit(&changes))
        })
    }

    /// The position of a sequence; `None` if it was never used or set. Other nodes know only the end of its block.
    pub fn sequence_state(&self, storage: StorageId) -> Result<Option<SequenceState>> {
        if self.local(Partition::MAIN)?.is_none() {
            self.catch_up(Partitions::MAIN)?;
        }
        self.position_of(Partition::MAIN, state::key(state::SEQUENCE, storage.0))
    }

    fn position_of(&self, partition: Partition, key: StateKey) -> Result<Option<SequenceState>> {
        if let Some(counter) = self.joined(partition).and_then(|primary| primary.counters.lock().get(&key).copied()) {
            return Ok(Some(SequenceState { value: counter.last, is_called: true }));
        }
        let stored =
            self.access(|storage| storage.get(At::Committed, StorageId::STATE.in_partition(partition), &key))?;
        stored.map(SequenceState::decode).transpose()
    }

    fn next(&self, partition: Partition, key: StateKey, sequence: &Sequence, block_min: u64) -> Result<Option<i64>> {
        let primary = self.join(partition)?;
        let take = || primary.counters.lock().get_mut(&key)?.take(sequence);
        if let Some(value) = take() {
            return Ok(Some(value));
        }
        self.exclusively(state::lock(partition, &key), || {
            if let Some(value) = take() {
                return Ok(Some(value));
            }
            // A session with an older definition of the sequence must not continue in its block meanwhile.
            let used = primary.counters.lock().get_mut(&key).map_or(0, |counter| {
                counter.left = 0;
                counter.used
            });
            let Some(first) = sequence.after(self.position_of(partition, key)?) else { return Ok(None) };
            let may_have_been_lost = used == 0 && partition > Partition::GLOBAL;
            let first = if may_have_been_lost { first.max(sequence.min + self.row_ids_used_max()) } else { first };
            // A restart or failover skips the rest of the block, so blocks grow only with use.
            let previous = self.progress.borrow().blocks.get(&key).copied().unwrap_or(0);
            let left = (used / 8).max(2 * previous).min(BLOCK_MAX).max(block_min).min(sequence.steps_left(first));
            self.progress.borrow_mut().blocks.insert(key, left);
            let end = first.wrapping_add(sequence.increment.wrapping_mul(left as i64));
            let position = SequenceState { value: end, is_called: true }.encode();
            self.write_early(partition, Write::Commit(&[state::change(partition, &key, Some(&position))]))?;
            primary.counters.lock().insert(key, Counter { sequence: *sequence, last: first, left, used: used + 1 });
            Ok(Some(first))
        })
    }
}

const ID_MAX: i64 = (1 << 48) - 1;
/// 2025-01-01. From then on, half of the ids last for 69 years.
const ROW_IDS_BEGIN_MS: u64 = 1_735_689_600_000;
/// More than a primary inserts on average from its start until its successor's.
const ROW_IDS_PER_MS: u64 = 64;
const BLOCK_MIN: u64 = 32;
const BORROWED_MIN: u64 = 256;
const BLOCK_MAX: u64 = 32_768;
