//! A transaction's own list of its locks. Each has a number, and a rollback releases those from some number on.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use crate::peers::Lock;
use crate::{LockName, Partition, Partitions};

#[derive(Default)]
pub(super) struct HeldLocks {
    /// The number of the next lock.
    pub next: usize,
    /// Those that are in memory, in order.
    pub listed: Vec<Held>,
    /// Those on other nodes; none is empty.
    pub remote: BTreeMap<Partition, RemoteLocks>,
    /// The partitions of this node whose primaries have more of them in files.
    pub spilled: Partitions,
    pub object_grants: u64,
    /// Of the locks in the tables of this node.
    pub memory_bytes: usize,
    /// Of the locks that were granted since the last spill.
    pub new_bytes: usize,
}

pub(super) struct Held {
    pub number: usize,
    pub partition: Partition,
    pub lock: Lock,
}

/// The locks at one participant.
#[derive(Default)]
pub(super) struct RemoteLocks {
    pub listed: BTreeSet<Lock>,
    /// The numbers of those that only the participant knows by name, in order.
    forgotten: Vec<Range<usize>>,
}

impl RemoteLocks {
    /// The participant has counted as many.
    pub fn count(&self) -> usize {
        self.listed.len() + self.forgotten.iter().map(Range::len).sum::<usize>()
    }

    /// Releases the forgotten locks from a number on, and returns whether there were any.
    pub fn truncate(&mut self, kept: usize) -> bool {
        let has_later = self.forgotten.last().is_some_and(|numbers| numbers.end > kept);
        self.forgotten.truncate(self.forgotten.partition_point(|numbers| numbers.start < kept));
        self.forgotten.last_mut().into_iter().for_each(|numbers| numbers.end = numbers.end.min(kept));
        has_later
    }
}

impl HeldLocks {
    pub fn is_empty(&self) -> bool {
        self.listed.is_empty() && self.remote.is_empty() && self.spilled.is_empty()
    }

    pub fn partitions(&self) -> Partitions {
        let listed = self.listed.iter().map(|held| held.partition);
        listed.chain(self.remote.keys().copied()).collect::<Partitions>() | self.spilled
    }

    pub fn add(&mut self, partition: Partition, lock: Lock) {
        self.new_bytes += lock.0.memory_bytes();
        self.listed.push(Held { number: self.next, partition, lock });
        self.next += 1;
    }

    pub fn add_remote(&mut self, partition: Partition, locks: Vec<Lock>) {
        self.object_grants += u64::from(locks.iter().any(|(name, _)| matches!(name, LockName::Object(_))));
        self.remote.entry(partition).or_default().listed.extend(locks.iter().cloned());
        locks.into_iter().for_each(|lock| self.add(partition, lock));
    }

    /// Whether a participant is known to have granted this lock.
    pub fn has_remote(&self, partition: Partition, lock: &Lock) -> bool {
        self.remote.get(&partition).is_some_and(|held| held.listed.contains(lock))
    }

    /// Keeps only the numbers of the locks on rows of other nodes. A second request for one costs a round trip.
    pub fn forget_remote_rows(&mut self) {
        self.listed.retain(|Held { number, partition, lock }| {
            let Some(remote) = self.remote.get_mut(partition).filter(|_| lock.0.row().is_some()) else { return true };
            if !remote.listed.remove(lock) {
                return true;
            }
            match remote.forgotten.last_mut().filter(|numbers| numbers.end == *number) {
                Some(numbers) => numbers.end += 1,
                None => remote.forgotten.push(*number..*number + 1),
            }
            false
        });
    }

    /// Forgets the transaction's locks in a partition, without releasing them. Returns the listed ones.
    pub fn take_partition(&mut self, partition: Partition) -> Vec<Lock> {
        let locks: Vec<Lock> = self.listed.extract_if(.., |it| it.partition == partition).map(|it| it.lock).collect();
        if self.remote.remove(&partition).is_none() {
            self.memory_bytes -= locks.iter().map(|(name, _)| name.memory_bytes()).sum::<usize>();
        }
        self.spilled = self.spilled - partition;
        locks
    }
}
