//! The journal: append in memory, make durable in groups, read durable records.

use std::collections::{BTreeMap, VecDeque};
use std::ops::ControlFlow;
use std::sync::Arc;

use lc_core::limits::ENTRY_BYTES_MAX;
use lc_env::Disk;

use crate::encryption::Encryption;
use crate::format::{Beginning, Head, Highest, Kind, RECORD_HEADER_BYTES, encode, raise};
use crate::held::Held;
use crate::index::Index;
use crate::read::{ReadJob, Record, Source};
use crate::recovery::{self, Recovery};
use crate::segment::Segment;
use crate::sync_job::{Outcome, SyncDone, SyncJob};
use crate::tail::Tail;
use crate::truncation::{Span, TruncateDone, TruncateJob};
use crate::{Error, Position};

/// Sizes, in bytes.
#[derive(Clone, Debug)]
pub struct Options {
    /// A segment is closed before it grows beyond this; one larger write still gets a segment of its own.
    pub segment_bytes: u64,
    /// How much of the newest records is kept in memory for senders.
    pub tail_bytes: usize,
    /// How much may wait to become durable, the bytes that are being written included.
    pub pending_bytes_max: usize,
}

impl Default for Options {
    fn default() -> Options {
        Options { segment_bytes: 64 << 20, tail_bytes: 16 << 20, pending_bytes_max: 64 << 20 }
    }
}

/// A segmented, append-only log. Its owner drives it under the owner's lock; only [`SyncJob::run`] and [`ReadJob::run`] touch the disk
/// for long, and both run without it.
pub struct Journal {
    disk: Arc<dyn Disk>,
    options: Options,
    /// The oldest segment first; never empty.
    segments: VecDeque<Segment>,
    index: Index,
    tail: Tail,
    pending: Vec<u8>,
    /// Bytes handed to the job that is out.
    in_flight_bytes: Option<usize>,
    /// A buffer to fill while the other one is being written.
    spare: Vec<u8>,
    /// The job that found no space on the disk, to be run again before anything else.
    again: Option<SyncJob>,
    /// For the records that were dropped.
    dropped: Highest,
    /// For the durable records, for those in the job that is out, and for those that wait.
    highest: Highest,
    highest_in_flight: Recent,
    highest_pending: Recent,
    truncating: bool,
    /// Whether the next sync starts a new segment.
    ends_segment: bool,
    /// Files of segments before this may be gone, although the journal still knows them.
    readable_from: u64,
    durable: u64,
    appended: u64,
    /// Whether the newest record is a clean-shutdown marker.
    closed: bool,
    stopped: Option<String>,
    encryption: Option<Encryption>,
}

impl Journal {
    /// Opens the journal in `disk`, a directory of its own, verifying every record.
    ///
    /// All records that it finds are durable when it returns.
    ///
    /// # Errors
    /// [`Error::Corrupt`], [`Error::Gap`] or [`Error::Version`] if records that were durable cannot be read; a torn last write is cut instead.
    pub fn open(disk: Arc<dyn Disk>, options: Options) -> Result<(Journal, Recovery), Error> {
        Journal::open_beside(disk, options, &Held::default())
    }

    /// As [`Journal::open`], for an owner that has some of the records elsewhere. Those are skipped if they are corrupt, and [`Recovery`] says so.
    /// Reads of them fail, and a segment with such damage that is dropped later counts as if it had had all of `held.upto`.
    pub fn open_beside(disk: Arc<dyn Disk>, options: Options, held: &Held) -> Result<(Journal, Recovery), Error> {
        let found = recovery::recover(disk.as_ref(), held)?;
        let end = found.segments.back().expect("recovery leaves a segment").end;
        let journal = Journal {
            encryption: Encryption::of(disk.as_ref(), &found.segments)?,
            disk,
            segments: found.segments,
            index: found.index,
            tail: Tail::new(options.tail_bytes),
            options,
            pending: Vec::new(),
            in_flight_bytes: None,
            spare: Vec::new(),
            again: None,
            dropped: found.dropped,
            highest: found.highest,
            highest_in_flight: Recent::new(),
            highest_pending: Recent::new(),
            truncating: false,
            ends_segment: false,
            readable_from: 0,
            durable: end,
            appended: end,
            closed: found.report.clean_shutdown,
            stopped: None,
        };
        Ok((journal, found.report))
    }

    /// Appends an entry in memory; returns the position of its end. The entry is durable once [`Journal::durable`] has reached that position.
    ///
    /// # Errors
    /// [`Error::Full`] if too many bytes wait already, [`Error::TooLarge`], or [`Error::Stopped`] after a failed sync.
    pub fn append(&mut self, replica: u16, seq: u64, payload: &[u8]) -> Result<Position, Error> {
        let bytes = RECORD_HEADER_BYTES + payload.len();
        // A single entry larger than the bound still gets through when nothing else waits.
        if self.pending_bytes() > 0 && self.pending_bytes() + bytes > self.options.pending_bytes_max {
            self.check_running()?;
            return Err(Error::Full { pending_bytes_max: self.options.pending_bytes_max });
        }
        self.append_beyond(replica, seq, payload)
    }

    /// Like [`Journal::append`], however much waits already: for the further entries of a write that has a bound of its own.
    ///
    /// # Errors
    /// As [`Journal::append`], but never [`Error::Full`].
    pub fn append_beyond(&mut self, replica: u16, seq: u64, payload: &[u8]) -> Result<Position, Error> {
        self.check_running()?;
        if payload.len() > ENTRY_BYTES_MAX {
            return Err(Error::TooLarge { bytes: payload.len(), bytes_max: ENTRY_BYTES_MAX });
        }
        self.index.note(replica, seq, self.appended);
        raise_recent(&mut self.highest_pending, replica, seq);
        let kind = if self.encryption.is_some() { Kind::Encrypted } else { Kind::Entry };
        self.push(kind, replica, seq, payload);
        Ok(Position(self.appended))
    }

    /// Takes all waiting entries, to be written without holding the journal; `None` if nothing waits or a job is out. A job that found the
    /// disk full is given again, alone.
    pub fn begin_sync(&mut self) -> Option<SyncJob> {
        if self.stopped.is_some() {
            return None;
        }
        if let Some(again) = self.again.take() {
            return Some(again);
        }
        if self.in_flight_bytes.is_some() {
            return None;
        }
        let has_new_key = self.take_new_key();
        if self.pending.is_empty() {
            return None;
        }
        let bytes = std::mem::replace(&mut self.pending, std::mem::take(&mut self.spare));
        self.in_flight_bytes = Some(bytes.len());
        // Swapped with an empty list: the last job's entries were accounted for when it ended.
        std::mem::swap(&mut self.highest_in_flight, &mut self.highest_pending);
        let segment = self.segments.back().expect("never empty").clone();
        let overflows = segment.used() > 0 && segment.used() + bytes.len() as u64 > self.options.segment_bytes;
        let is_ended = (std::mem::take(&mut self.ends_segment) || has_new_key) && segment.used() > 0;
        let rotate = (overflows || is_ended).then(|| Arc::clone(&self.disk));
        let key = self.encryption.as_ref().map(|encryption| (Arc::clone(&encryption.keys), encryption.key));
        Some(SyncJob { start: self.durable, bytes, segment, rotate, key, segment_bytes: self.options.segment_bytes })
    }

    /// Switches to the current data key; returns whether it has changed. If so, a record waits to be written.
    fn take_new_key(&mut self) -> bool {
        let Some(encryption) = &mut self.encryption else { return false };
        let current = encryption.keys.current();
        if current == encryption.key {
            return false;
        }
        (encryption.key, encryption.since) = (current, self.durable);
        if self.pending.is_empty() {
            self.push(Kind::KeyChange, 0, 0, &[]);
        }
        true
    }

    /// Segments before this position are plaintext or have an earlier data key. It is 0 without encryption.
    pub fn current_key_since(&self) -> Position {
        Position(self.encryption.as_ref().map_or(0, |encryption| encryption.since))
    }

    /// Takes the outcome of the job; returns the position up to which the journal is durable.
    ///
    /// # Errors
    /// [`Error::NoSpace`] if the disk is full, [`Error::Waits`] if the system lacked another resource: nothing is lost, and [`Journal::begin_sync`] gives
    /// the same job again. [`Error::Stopped`] if it failed otherwise, now and for every later append: no waiting entry was acknowledged, and none will be.
    ///
    /// # Panics
    /// If `done` is not of the job that is out.
    pub fn finish_sync(&mut self, done: SyncDone) -> Result<Position, Error> {
        let ours = self.in_flight_bytes.is_some() && self.again.is_none() && done.start == self.durable;
        assert!(ours, "this job is not the one that is out");
        match done.outcome {
            Outcome::Durable { segment, write, buffer } => {
                self.in_flight_bytes = None;
                self.advance(segment);
                self.tail.push(done.start, write);
                self.spare = buffer;
                Ok(Position(self.durable))
            }
            Outcome::Again { job, why } => {
                self.again = Some(job);
                let (is_full, why) = (why.is_full(), why.to_string());
                Err(if is_full { Error::NoSpace { why } } else { Error::Waits { why } })
            }
            Outcome::Failed(error) => {
                self.in_flight_bytes = None;
                let why = error.to_string();
                self.stopped = Some(why.clone());
                Err(Error::Stopped { why })
            }
        }
    }

    /// Makes everything durable and marks the end as one in good order, blocking; the next start reports a clean shutdown.
    ///
    /// # Errors
    /// [`Error::Busy`] while a sync job is out, otherwise as [`Journal::finish_sync`].
    pub fn close_clean(&mut self) -> Result<(), Error> {
        self.check_running()?;
        if self.in_flight_bytes.is_some() && self.again.is_none() {
            return Err(Error::Busy);
        }
        // First the job that found the disk full, then the entries. So the marker begins a write of its own, and vouches for everything before it.
        self.sync_now()?;
        self.sync_now()?;
        if !self.closed {
            self.push(Kind::CleanShutdown, 0, 0, &[]);
            self.sync_now()?;
            self.closed = true;
        }
        Ok(())
    }

    /// Up to here everything survives a crash.
    pub fn durable(&self) -> Position {
        Position(self.durable)
    }

    /// Up to here everything is appended, durable or not.
    pub fn appended(&self) -> Position {
        Position(self.appended)
    }

    /// The oldest position that can still be read.
    pub fn first(&self) -> Position {
        Position(self.segments.front().expect("never empty").first)
    }

    /// Bytes that wait to become durable, those that are being written included.
    pub fn pending_bytes(&self) -> usize {
        self.pending.len() + self.in_flight_bytes.unwrap_or(0)
    }

    /// Bytes of records that are kept, durable or not.
    pub fn bytes(&self) -> u64 {
        self.appended - self.first().0
    }

    /// The highest sequence number of a replica that was ever appended, dropped records included.
    pub fn last_seq(&self, replica: u16) -> Option<u64> {
        self.index.last_seq(replica)
    }

    /// A position at or before the replica's first record with sequence `seq` or higher, less than about 128 KiB before it.
    /// Without such a record, the position at which it would be appended: [`Journal::appended`].
    pub fn seek(&self, replica: u16, seq: u64) -> Position {
        Position(self.index.seek(replica, seq).unwrap_or(self.appended).max(self.first().0))
    }

    /// Shows durable records from `from` on to `visit`, until about `max_bytes` were shown, `visit` breaks, or there are no more; returns
    /// the position to go on from. At least one record is shown if there is one.
    ///
    /// Reads the disk if `from` is older than what is in memory: [`Journal::prepare_read`] does that without holding the journal.
    ///
    /// # Errors
    /// [`Error::Gone`] before [`Journal::first`], and in segments that are being dropped; [`Error::NotARecord`] or, when read from the disk,
    /// [`Error::Corrupt`] if no record begins at `from`; [`Error::Corrupt`], too, if a record is corrupt, perhaps after some records were shown.
    pub fn read(
        &self,
        from: Position,
        max_bytes: usize,
        visit: impl FnMut(Record) -> ControlFlow<()>,
    ) -> Result<Position, Error> {
        self.prepare_read(from, max_bytes)?.run(visit)
    }

    /// The same as [`Journal::read`] in two steps; the second needs no journal.
    pub fn prepare_read(&self, from: Position, max_bytes: usize) -> Result<ReadJob, Error> {
        let max_bytes = max_bytes.max(1);
        let first = self.first().max(Position(self.readable_from));
        if from < first {
            return Err(Error::Gone { asked: from, first });
        }
        if from > self.durable() {
            return Err(Error::NotARecord { asked: from });
        }
        let writes = self.tail.from(from.0, max_bytes);
        let source = if writes.is_empty() {
            Source::Files(self.segments_from(from.0, max_bytes)?)
        } else {
            Source::Memory(writes)
        };
        let keys = self.encryption.as_ref().map(|encryption| Arc::clone(&encryption.keys));
        Ok(ReadJob { from: from.0, max_bytes, source, keys })
    }

    /// For each replica the highest sequence number that was dropped: later entries are here, earlier ones are not. Survives restarts.
    pub fn truncated(&self) -> &BTreeMap<u16, u64> {
        &self.dropped
    }

    /// The segments that could be dropped, oldest first: all but the newest.
    pub fn spans(&self) -> impl Iterator<Item = Span> + '_ {
        self.segments.iter().zip(self.segments.iter().skip(1)).map(|(segment, next)| Span {
            first: Position(segment.first),
            end: Position(segment.end),
            upto: Arc::clone(&next.before),
        })
    }

    /// Bytes that may still be written to the journal's disk before it is full.
    pub fn free_space(&self) -> Result<u64, Error> {
        Ok(self.disk.free_space()?)
    }

    /// Makes the next sync start a new segment, so that everything which is durable now can be dropped. Returns the end
    /// of that part.
    pub fn end_segment(&mut self) -> Position {
        self.ends_segment = true;
        self.durable()
    }

    /// Drops whole segments that end at or before `position`, to be done without holding the journal; the newest stays. `None` if there
    /// are none, or such a job is out. A read that was prepared earlier still finds its records.
    pub fn begin_truncate(&mut self, position: Position) -> Option<TruncateJob> {
        let count = self.spans().take_while(|span| span.end <= position).count();
        if count == 0 || self.truncating {
            return None;
        }
        self.truncating = true;
        let first = &self.segments[count];
        let readable_from = std::mem::replace(&mut self.readable_from, first.first);
        Some(TruncateJob {
            disk: Arc::clone(&self.disk),
            readable_from,
            beginning: Beginning { first: first.first, dropped: first.before.as_ref().clone() },
            files: self.segments.range(..count).map(Segment::name).collect(),
        })
    }

    /// Takes the outcome of the job; returns the new [`Journal::first`].
    ///
    /// # Errors
    /// [`Error::Disk`] if it failed. The journal is as before, except that the segments in the job may not be readable any more. The truncation may be
    /// tried again at any time.
    pub fn finish_truncate(&mut self, done: TruncateDone) -> Result<Position, Error> {
        self.truncating = false;
        if let Some(readable_from) = done.untouched {
            self.readable_from = readable_from;
        }
        done.outcome?;
        while self.first().0 < done.beginning.first {
            self.segments.pop_front();
        }
        self.dropped = done.beginning.dropped;
        self.index.truncate_before(self.first().0);
        Ok(self.first())
    }

    /// Truncates in one step, blocking for some directory changes. Returns the new [`Journal::first`].
    pub fn truncate_before(&mut self, position: Position) -> Result<Position, Error> {
        if self.truncating {
            return Err(Error::Busy);
        }
        match self.begin_truncate(position) {
            Some(job) => self.finish_truncate(job.run()),
            None => Ok(self.first()),
        }
    }

    fn push(&mut self, kind: Kind, replica: u16, seq: u64, payload: &[u8]) {
        let first_of_write = self.pending.is_empty();
        let head = Head { kind, first_of_write, replica, seq, payload_bytes: payload.len() + kind.overhead_bytes() };
        encode(&mut self.pending, self.appended, head, payload);
        self.appended += head.record_bytes() as u64;
        self.closed = false;
    }

    fn sync_now(&mut self) -> Result<(), Error> {
        match self.begin_sync() {
            Some(job) => self.finish_sync(job.run()).map(|_| ()),
            None => Ok(()),
        }
    }

    fn advance(&mut self, mut segment: Segment) {
        assert!(segment.end > self.durable && segment.end <= self.appended, "a job writes what was appended");
        self.durable = segment.end;
        let newest = self.segments.back_mut().expect("never empty");
        if newest.first == segment.first {
            segment.before = Arc::clone(&newest.before);
            *newest = segment;
        } else {
            segment.before = Arc::new(self.highest.clone());
            newest.open = None;
            self.segments.push_back(segment);
        }
        for (replica, seq) in self.highest_in_flight.drain(..) {
            raise(&mut self.highest, replica, seq);
        }
    }

    fn check_running(&self) -> Result<(), Error> {
        match &self.stopped {
            Some(why) => Err(Error::Stopped { why: why.clone() }),
            None => Ok(()),
        }
    }

    /// The segments for a read, with their files open: a truncation may remove the names before they are read.
    fn segments_from(&self, from: u64, max_bytes: usize) -> Result<Vec<Segment>, Error> {
        let after = self.segments.partition_point(|segment| segment.first <= from);
        let index = after.saturating_sub(1);
        let wanted = from.saturating_add(max_bytes as u64);
        let mut found: Vec<Segment> = Vec::new();
        for segment in self.segments.range(index..) {
            // One segment more than needed: the first may hold nothing but a marker from `from` on.
            let enough = found.len() > 1 && segment.first >= wanted;
            if enough {
                break;
            }
            found.push(segment.opened(self.disk.as_ref())?);
        }
        Ok(found)
    }
}

/// Like [`Highest`] for the few replicas of one sync: kept and searched in the order in which they came.
type Recent = Vec<(u16, u64)>;

fn raise_recent(highest: &mut Recent, replica: u16, seq: u64) {
    match highest.iter_mut().find(|known| known.0 == replica) {
        Some(known) => known.1 = seq.max(known.1),
        None => highest.push((replica, seq)),
    }
}

#[cfg(test)]
mod tests;
