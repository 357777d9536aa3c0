//! The queue of `NOTIFY` in each partition. It is an ordinary map, so it commits, replicates and fails over with the rows.
//!
//! A transaction buffers its notifications like writes, so savepoints cover them. Its commit numbers them under the
//! queue's lock. Those that do not fit into the commit's entry are stored ahead of it, beyond the end of the queue, where
//! no listener reads. docs/formats/sql-storage.md has the bytes.

use bytes::{Buf, Bytes};
use lc_sql_types::{Result, error};

use super::{Scan, Snapshot, Transaction};
use crate::buffer::MapBuffer;
use crate::peers::OwnedChange;
use crate::{
    Change, Direction, KeyRange, LockMode, LockName, LockWait, Partition, Partitions, StorageId, Write, state,
};

/// How long a notification stays for the listeners that lag.
const KEPT_MS: u64 = 600_000;
/// A commit removes this many more expired notifications than it adds.
const EXTRA_REMOVALS: u64 = 16;
const REMOVALS_MAX: u64 = 10_000;
const FORMAT: u8 = 1;
/// The key of the [`Bounds`].
const BOUNDS: &[u8] = b"b";
/// The first bytes of the other keys.
const NUMBERED: u8 = b'n';
/// Only in a transaction's buffer: a message by its order, and the set of its messages.
const PENDING: u8 = b'p';
const SENT: u8 = b's';
/// The most that notifications add to a commit's entry.
const ENTRY_BYTES_MAX: usize = 1 << 20;

/// The queue has the numbers from `first` up to, but not including, `end`.
#[derive(Clone, Copy, Default)]
struct Bounds {
    first: u64,
    end: u64,
}

/// A committed notification.
pub struct Notification {
    /// Unix ms, at its commit.
    pub time_ms: u64,
    /// What was passed to [`Transaction::notify`].
    pub topic: u16,
    /// Empty after an erasure.
    pub message: Bytes,
}

fn queue(partition: Partition) -> StorageId {
    StorageId::NOTIFICATIONS.in_partition(partition)
}

impl Transaction {
    /// Adds a message at the commit, unless the transaction has an equal one. `order` must grow with each call.
    pub fn notify(&self, partition: Partition, order: u64, topic: u16, message: &[u8]) -> Result<()> {
        let (storage, sent) = (queue(partition), [&[SENT][..], &topic.to_be_bytes(), message].concat());
        if self.buffer.borrow().get(storage, &sent, u64::MAX)?.is_none() {
            self.put(storage, &sent, &[])?;
            self.put(storage, &state::key(PENDING, order), &sent[1..])?;
        }
        Ok(())
    }

    /// The number that the next notification gets, as far as this node knows.
    pub fn end_of_notifications(&self, partition: Partition) -> Result<u64> {
        self.bounds(partition).map(|bounds| bounds.end)
    }

    /// `None` if it has expired.
    pub fn notification(&self, partition: Partition, number: u64) -> Result<Option<Notification>> {
        let Some(value) = self.get(&Snapshot::latest(), queue(partition), &state::key(NUMBERED, number))? else {
            return Ok(None);
        };
        let mut message = fields(value, 10)?;
        Ok(Some(Notification { time_ms: message.get_u64(), topic: message.get_u16(), message }))
    }

    /// The number of the oldest notification that has not expired.
    pub fn first_notification(&self, partition: Partition) -> Result<u64> {
        self.bounds(partition).map(|bounds| bounds.first)
    }

    fn bounds(&self, partition: Partition) -> Result<Bounds> {
        let Some(value) = self.get(&Snapshot::latest(), queue(partition), BOUNDS)? else {
            return Ok(Bounds::default());
        };
        fields(value, 16).map(|mut it| Bounds { first: it.get_u64(), end: it.get_u64() })
    }

    /// The commit calls it once, after all writes.
    pub(super) fn number_notifications(&self) -> Result<()> {
        let of = |map| {
            self.buffer
                .borrow()
                .storages()
                .filter(|id| id.base() == map)
                .map(StorageId::partition)
                .collect::<Partitions>()
        };
        // Earlier notifications may quote erased rows. Their queues are those of the rows, or the main one.
        let (queues, erased) = (of(StorageId::NOTIFICATIONS), of(StorageId::ERASED));
        let erased = if erased.is_empty() { erased } else { erased | Partition::MAIN };
        for partition in (queues | erased).iter() {
            let storage = queue(partition);
            let pending = self.buffer.borrow_mut().take(storage);
            if pending.is_none()
                && self.bounds(partition).map(|it| it.first == it.end)?
                && !self.has_leftovers(partition)?
            {
                continue;
            }

            self.lock(LockName::key(storage, BOUNDS), LockMode::Exclusive, LockWait::Wait)?;
            if erased.contains(partition) {
                self.remove_leftovers(partition)?;
                self.erase_messages(partition)?;
            }
            self.append(partition, &pending.unwrap_or_default(), EXTRA_REMOVALS)?;
        }
        Ok(())
    }

    /// At a partition's primary: removes expired notifications, so that an idle database does not keep its last ones.
    pub(super) fn expire_notifications(&self, partition: Partition) -> Result<()> {
        let lock = || {
            self.lock_local(partition, LockName::key(queue(partition), BOUNDS), LockMode::Exclusive, LockWait::NoWait)
        };
        if (self.has_expired(partition, self.bounds(partition)?)? || self.has_leftovers(partition)?) && lock()? {
            self.remove_leftovers(partition)?;
            self.append(partition, &MapBuffer::default(), REMOVALS_MAX)?;
            let writes = self.buffer.borrow_mut().take_all();
            self.write_early(partition, Write::Commit(&writes.changes(Partitions::NONE)))?;
        }
        Ok(())
    }

    fn has_expired(&self, partition: Partition, Bounds { first, end }: Bounds) -> Result<bool> {
        let cutoff_ms = self.storage.borrow().wall_ms().saturating_sub(KEPT_MS);
        Ok(first < end && self.notification(partition, first)?.is_none_or(|it| it.time_ms < cutoff_ms))
    }

    /// Keeps only the topics, so that a listener can tell whether it has missed anything. Needs the lock of the queue.
    fn erase_messages(&self, partition: Partition) -> Result<()> {
        let Bounds { first, end } = self.bounds(partition)?;
        for number in (first..end).rev() {
            let Some(it) = self.notification(partition, number)?.filter(|it| !it.message.is_empty()) else { break };
            let (key, value) = (state::key(NUMBERED, number), stored(it.time_ms, &it.topic.to_be_bytes()));
            self.buffer.borrow_mut().write(Change { storage: queue(partition), key: &key, value: Some(&value) });
        }
        Ok(())
    }

    /// Reads the notifications that a failed commit has stored beyond the end of the queue.
    fn leftovers(&self, partition: Partition) -> Result<Scan> {
        let start = state::key(NUMBERED, self.bounds(partition)?.end).to_vec();
        let range = KeyRange { start, ..KeyRange::prefix(&[NUMBERED]) };
        Ok(Scan::new(&Snapshot::latest(), queue(partition), range, Direction::Forward))
    }

    fn has_leftovers(&self, partition: Partition) -> Result<bool> {
        Ok(self.leftovers(partition)?.next(self)?.is_some())
    }

    /// Needs the lock of the queue.
    fn remove_leftovers(&self, partition: Partition) -> Result<()> {
        let (mut scan, mut removals) = (self.leftovers(partition)?, Vec::new());
        while let Some((key, _)) = scan.next(self)? {
            removals.push((queue(partition), (Bytes::copy_from_slice(key), None)));
            if removals.len() as u64 == REMOVALS_MAX {
                self.write_blocks(partition, std::mem::take(&mut removals))?;
            }
        }
        if removals.is_empty() { Ok(()) } else { self.write_blocks(partition, removals) }
    }

    /// Numbers the pending messages, and removes as many expired ones and `extra_removals`. Needs the lock of the queue.
    fn append(&self, partition: Partition, pending: &MapBuffer, extra_removals: u64) -> Result<()> {
        let (storage, mut bounds) = (queue(partition), self.bounds(partition)?);
        let (time_ms, stored_end) = (self.storage.borrow().wall_ms(), bounds.end);
        let bytes_max = self.spill.get().map_or(usize::MAX, |spill| spill.memory_bytes / 2).min(ENTRY_BYTES_MAX);
        let (mut batch, mut bytes) = (Vec::<OwnedChange>::new(), 0);
        pending.each_change(&KeyRange::prefix(&[PENDING]), |_, message| {
            if bytes > bytes_max {
                self.write_blocks(partition, std::mem::take(&mut batch))?;
                bytes = 0;
            }
            let (key, value) = (state::key(NUMBERED, bounds.end), stored(time_ms, message.unwrap_or_default()));
            (bytes, bounds.end) = (bytes + key.len() + value.len(), bounds.end + 1);
            batch.push((storage, (Bytes::copy_from_slice(&key), Some(value.into()))));
            Ok(true)
        })?;

        let write = |key: &[u8], value: Option<&[u8]>| self.buffer.borrow_mut().write(Change { storage, key, value });
        let limit = bounds.first + (bounds.end - stored_end + extra_removals).min(REMOVALS_MAX);
        while bounds.first < limit && self.has_expired(partition, Bounds { end: stored_end, ..bounds })? {
            write(&state::key(NUMBERED, bounds.first), None);
            bounds.first += 1;
        }
        batch.iter().for_each(|(_, (key, value))| write(key, value.as_deref()));
        write(BOUNDS, Some(&[&[FORMAT][..], &bounds.first.to_be_bytes(), &bounds.end.to_be_bytes()].concat()));
        Ok(())
    }
}

fn stored(time_ms: u64, topic_and_message: &[u8]) -> Vec<u8> {
    [&[FORMAT][..], &time_ms.to_be_bytes(), topic_and_message].concat()
}

fn fields(value: Bytes, bytes_min: usize) -> Result<Bytes> {
    match value.split_first() {
        Some((&FORMAT, rest)) if rest.len() >= bytes_min => Ok(value.slice(1..)),
        _ => Err(error!(DATA_CORRUPTED, "a stored notification has a format that this release cannot read")),
    }
}
