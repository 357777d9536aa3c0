//! What a partition's primary knows about its serializable transactions. docs/internals/sql-storage.md has the rules.
//!
//! A writer normally takes its place in the serial order at its commit. If what it has read has changed by then, it can
//! be *backdated* to its snapshot instead, unless a transaction that comes later has missed its writes.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::locks::Owner;
use crate::read_set::{Footprint, ReadSet, bytes_of};
use crate::{KeyRange, StorageId};

/// The number of serializable writers that had ended at some moment.
type Time = u64;

#[derive(Default)]
pub(crate) struct History {
    now: Time,
    running: BTreeMap<Owner, Running>,
    /// The writers of only this partition, between their validation and their commit.
    committing: BTreeMap<Owner, Arc<Footprint>>,
    backdated: Vec<Backdated>,
    reads: PastReads,
}

/// A transaction whose snapshot was taken between two times.
struct Running {
    earliest: Time,
    latest: Time,
    /// A transaction whose reads are on another node has used the partition since.
    has_unknown_reader: bool,
    is_read_only: bool,
    /// It is `DEFERRABLE` and has stopped waiting, so it must not fail.
    is_protected: bool,
}

/// A writer that counts as earlier than snapshots that may lack its writes.
struct Backdated {
    owner: Owner,
    placed: Time,
    /// [`Time::MAX`] until then.
    ended: Time,
    footprint: Arc<Footprint>,
}

/// What committed transactions have read, with the latest place of a reader of each range.
#[derive(Default)]
struct PastReads {
    maps: BTreeMap<StorageId, BTreeMap<KeyRange, Time>>,
    bytes: usize,
}

/// How a writer relates to those that are committing at the same time, whose entries may be applied in any order.
#[derive(PartialEq, Eq)]
pub(crate) enum Overlap {
    None,
    /// It has read what one of them changes.
    HasMissedWrites,
    /// One of them has read what it changes.
    Conflict,
}

impl Running {
    fn may_miss(&self, writer: &Backdated) -> bool {
        writer.placed < self.latest && self.earliest < writer.ended
    }
}

impl History {
    /// Call this before a snapshot, and [`History::took_snapshot`] after it.
    pub(crate) fn begin(&mut self, owner: Owner, is_read_only: bool) {
        let (has_unknown_reader, is_protected) = (false, false);
        let new = Running { earliest: self.now, latest: Time::MAX, has_unknown_reader, is_read_only, is_protected };
        self.running.entry(owner).or_insert(new).latest = Time::MAX;
    }

    pub(crate) fn took_snapshot(&mut self, owner: Owner) {
        let is_changing = !self.committing.is_empty() || self.backdated.iter().any(|it| it.ended == Time::MAX);
        self.running.entry(owner).and_modify(|running| running.latest = self.now + Time::from(is_changing));
    }

    /// Whether a running transaction could still be backdated to a place before this reader's snapshot.
    pub(crate) fn has_earlier_writer(&self, reader: Owner) -> bool {
        let Some(own) = self.running.get(&reader) else { return false };
        self.running.values().any(|it| !it.is_read_only && !it.has_unknown_reader && it.earliest < own.latest)
    }

    /// Lets no writer be backdated before this reader's snapshot. False if one has been already.
    pub(crate) fn protect(&mut self, reader: Owner) -> bool {
        let Some(own) = self.running.get_mut(&reader) else { return true };
        own.is_protected = !self.backdated.iter().any(|writer| own.may_miss(writer));
        own.is_protected
    }

    pub(crate) fn note_unknown_reader(&mut self, reader: Owner) {
        self.running.iter_mut().filter(|(owner, _)| **owner != reader).for_each(|(_, it)| it.has_unknown_reader = true);
    }

    /// Without a conflict, later writers are compared with this one until [`History::end_commit`].
    pub(crate) fn begin_commit(&mut self, owner: Owner, footprint: &Arc<Footprint>) -> Overlap {
        let is_backdated = |other: &Owner| self.backdated.iter().any(|it| it.owner == *other && it.ended == Time::MAX);
        if self.committing.iter().any(|(other, it)| it.reads.includes_writes_of(footprint) && !is_backdated(other)) {
            return Overlap::Conflict;
        }
        let has_missed = self.committing.values().any(|other| footprint.reads.includes_writes_of(other));
        self.committing.insert(owner, footprint.clone());
        if has_missed { Overlap::HasMissedWrites } else { Overlap::None }
    }

    /// Places a committing writer at its snapshot. False if that could break the serial order.
    pub(crate) fn backdate(&mut self, owner: Owner, footprint: &Arc<Footprint>) -> bool {
        let Some(own) = self.running.get(&owner).filter(|own| !own.has_unknown_reader) else { return false };
        let writer = Backdated { owner, placed: own.earliest, ended: Time::MAX, footprint: footprint.clone() };
        let kept_bytes: usize = self.backdated.iter().map(|it| it.footprint.writes.size().memory_bytes).sum();
        let is_safe = kept_bytes < BACKDATED_BYTES_MAX
            && !self.has_missed_backdated(own, &footprint.reads)
            && !self.reads.include_writes_of(footprint, writer.placed)
            && !self.committing.iter().any(|(other, it)| *other != owner && it.reads.includes_writes_of(footprint))
            && !self.running.iter().any(|(other, it)| *other != owner && it.is_protected && it.may_miss(&writer));
        self.backdated.extend(is_safe.then_some(writer));
        is_safe
    }

    pub(crate) fn end_commit(&mut self, owner: Owner, is_committed: bool) {
        self.now += Time::from(is_committed);
        self.backdated.retain(|it| is_committed || it.owner != owner || it.ended != Time::MAX);
        self.backdated.iter_mut().filter(|it| it.owner == owner).for_each(|it| it.ended = it.ended.min(self.now));
        if let Some(footprint) = self.committing.remove(&owner).filter(|_| is_committed) {
            self.record_reads(owner, &footprint.reads, self.now);
        }
    }

    /// Commits a transaction without writes, at its snapshot. False if it has missed a writer that precedes it.
    pub(crate) fn commit_reads(&mut self, owner: Owner, reads: &ReadSet) -> bool {
        let Some(own) = self.running.get(&owner) else { return true };
        let (is_valid, placed) = (!self.has_missed_backdated(own, reads), own.latest);
        if is_valid {
            self.record_reads(owner, reads, placed);
        }
        is_valid
    }

    /// Forgets a transaction, and what was kept only for its sake.
    pub(crate) fn end(&mut self, owner: Owner) {
        self.running.remove(&owner);
        self.backdated.retain(|it| it.ended == Time::MAX || self.running.values().any(|other| other.may_miss(it)));
        if self.running.is_empty() {
            self.reads = PastReads::default();
        }
    }

    fn has_missed_backdated(&self, reader: &Running, reads: &ReadSet) -> bool {
        self.backdated.iter().any(|writer| reader.may_miss(writer) && reads.includes_writes_of(&writer.footprint))
    }

    fn record_reads(&mut self, owner: Owner, reads: &ReadSet, placed: Time) {
        let others = self.running.iter().filter(|(other, it)| **other != owner && !it.has_unknown_reader);
        if let Some(oldest) = others.map(|(_, it)| it.earliest).min().filter(|&oldest| oldest < placed) {
            self.reads.add(reads, placed);
            if self.reads.bytes > READ_BYTES_MAX {
                self.reads.shrink(oldest);
            }
        }
    }
}

impl PastReads {
    fn add(&mut self, reads: &ReadSet, placed: Time) {
        for (id, range) in reads.ranges() {
            let ranges = self.maps.entry(id).or_default();
            match ranges.get_mut(range) {
                Some(time) => *time = placed.max(*time),
                None => self.bytes += ranges.insert(range.clone(), placed).map_or(bytes_of(range), |_| 0),
            }
        }
    }

    /// Drops the reads that nobody needs. If many remain, maps count as read in full, first those with many ranges.
    fn shrink(&mut self, oldest: Time) {
        for ranges_max in [usize::MAX, 64, 1] {
            self.maps.retain(|_, ranges| {
                ranges.retain(|_, time| *time > oldest);
                if let Some(&latest) = ranges.values().max().filter(|_| ranges.len() > ranges_max) {
                    *ranges = BTreeMap::from([(KeyRange::all(), latest)]);
                }
                !ranges.is_empty()
            });
            self.bytes = self.maps.values().flat_map(BTreeMap::keys).map(bytes_of).sum();
            if self.bytes <= READ_BYTES_MAX / 2 {
                return;
            }
        }
    }

    fn include_writes_of(&self, writer: &Footprint, after: Time) -> bool {
        writer.writes.storages().any(|id| {
            self.maps.get(&id).into_iter().flatten().any(|(range, time)| *time > after && writer.writes_to(id, range))
        })
    }
}

const READ_BYTES_MAX: usize = 2 << 20;
const BACKDATED_BYTES_MAX: usize = 32 << 20;
