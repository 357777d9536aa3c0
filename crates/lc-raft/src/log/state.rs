//! The log in memory, and its changes as records of the journal.

use std::collections::VecDeque;
use std::io;
use std::ops::ControlFlow;
use std::sync::Arc;

use lc_env::Disk;
use lc_journal::{Journal, Options, Position};
use openraft::storage::IOFlushed;

use super::record::Record;
use crate::Error;
use crate::codec;
use crate::type_config::{Ballot, LogEntry, LogId, Types};

pub(super) struct State {
    pub(super) journal: Journal,
    /// Entries with consecutive indexes, each with the position where its record begins.
    entries: VecDeque<(Position, LogEntry)>,
    pub(super) entry_bytes: u64,
    pub(super) vote: Option<Ballot>,
    pub(super) committed: Option<LogId>,
    pub(super) purged: Option<LogId>,
    /// Number of appended records, which numbers them in the journal.
    records: u64,
    /// Callbacks for positions that are not durable yet, in the order of the positions.
    waiting: VecDeque<(u64, IOFlushed<Types>)>,
    /// Committed indexes and the positions where their records end, in order.
    committing: VecDeque<(u64, u64)>,
    /// Once the first position is durable, records before the second can be dropped.
    checkpoint: Option<(u64, Position)>,
    stopped: Option<String>,
    /// The log was last copied for the data key that is in use from this position on.
    copied_for: Position,
}

impl State {
    /// Reads the whole log; blocks.
    pub(super) fn open(disk: Arc<dyn Disk>, options: Options) -> Result<State, Error> {
        let has_copies = disk.keys().is_some();
        let (journal, _) = Journal::open(disk, options)?;
        let mut state = State {
            records: journal.last_seq(REPLICA).unwrap_or(0),
            journal,
            entries: VecDeque::new(),
            entry_bytes: 0,
            vote: None,
            committed: None,
            purged: None,
            waiting: VecDeque::new(),
            committing: VecDeque::new(),
            checkpoint: None,
            stopped: None,
            copied_for: Position(0),
        };
        for (position, record) in read_all(&state.journal)? {
            if !(has_copies && state.skips_copy(&record)) {
                state.replay(position, record)?;
            }
        }
        state.copy_under_current_key().map_err(|error| Error::Stopped { why: error.to_string() })?;
        Ok(state)
    }

    pub(super) fn last(&self) -> Option<LogId> {
        self.entries.back().map(|(_, entry)| entry.log_id).or(self.purged)
    }

    /// Entries with indexes from `from` to before `to`, as far as they are here, about `bytes_max` of them and at least one.
    pub(super) fn entries(&self, from: u64, to: u64, bytes_max: u64) -> Vec<LogEntry> {
        let Some(first) = self.first_index() else { return Vec::new() };
        let skip = from.saturating_sub(first).min(self.entries.len() as u64) as usize;
        let take = to.saturating_sub(from.max(first)) as usize;
        let mut bytes = 0;
        let within = |entry: &&LogEntry| {
            let fits = bytes == 0 || bytes + codec::entry_bytes(entry) <= bytes_max;
            bytes += codec::entry_bytes(entry);
            fits
        };
        self.entries.range(skip..).take(take).map(|(_, entry)| entry).take_while(within).cloned().collect()
    }

    /// Returns the position up to which the journal must be durable for the vote to be durable.
    pub(super) fn save_vote(&mut self, vote: Ballot) -> io::Result<u64> {
        self.vote = Some(vote);
        self.write(&Record::Vote(vote))
    }

    pub(super) fn save_committed(&mut self, committed: LogId) -> io::Result<()> {
        if self.committed >= Some(committed) {
            return Ok(());
        }
        self.committed = Some(committed);
        let end = self.write(&Record::Committed(committed))?;
        self.committing.push_back((end, committed.index));
        Ok(())
    }

    pub(super) fn append(
        &mut self,
        entries: impl Iterator<Item = LogEntry>,
        callback: IOFlushed<Types>,
    ) -> io::Result<()> {
        for entry in entries {
            let position = self.journal.appended();
            let record = Record::Entry(entry);
            self.write(&record)?;
            let Record::Entry(entry) = record else { unreachable!("it was made one just above") };
            self.push(position, entry).map_err(io::Error::other)?;
        }
        self.waiting.push_back((self.journal.appended().0, callback));
        Ok(())
    }

    pub(super) fn truncate_after(&mut self, last: Option<LogId>) -> io::Result<()> {
        self.pop_after(last);
        self.write(&Record::Truncated(last)).map(|_| ())
    }

    /// Drops entries up to `upto`. The vote and the committed index are written again, so that their older records can be dropped.
    pub(super) fn purge(&mut self, upto: LogId) -> io::Result<()> {
        self.drop_upto(upto);
        let again = self.journal.appended();
        if let Some(vote) = self.vote {
            self.write(&Record::Vote(vote))?;
        }
        if let Some(committed) = self.committed {
            self.write(&Record::Committed(committed))?;
        }
        let end = self.write(&Record::Purged(upto))?;
        let keep = self.entries.front().map_or(again, |(position, _)| *position);
        self.checkpoint = Some((end, keep.min(again)));
        Ok(())
    }

    /// Makes the next record start a segment, and writes the vote again as that record. Returns the end of the durable
    /// records.
    pub(super) fn end_segment(&mut self) -> io::Result<Position> {
        let end = self.journal.end_segment();
        self.vote.map(|vote| self.write(&Record::Vote(vote))).transpose()?;
        Ok(end)
    }

    /// See [`super::Log::drop_segments`].
    pub(super) fn drop_segments(&mut self, end: Position, last: u64) -> io::Result<bool> {
        let is_done = self.journal.first() >= end;
        // A purge from before the end of the segment could not drop it.
        let purged = self.purged.filter(|purged| !is_done && purged.index >= last && self.checkpoint.is_none());
        purged.map(|purged| self.purge(purged)).transpose()?;
        Ok(is_done)
    }

    /// Appends the whole log again if older segments are plaintext or have an earlier data key, so that they can be
    /// dropped. The originals count until the copy is durable, so a torn copy does no harm.
    pub(super) fn copy_under_current_key(&mut self) -> io::Result<()> {
        let since = self.journal.current_key_since();
        if since <= self.journal.first().max(self.copied_for) {
            return Ok(());
        }
        self.copied_for = since;
        let start = self.journal.appended();
        let others =
            [self.vote.map(Record::Vote), self.committed.map(Record::Committed), self.purged.map(Record::Purged)];
        for record in others.iter().flatten() {
            self.write(record)?;
        }
        for at in 0..self.entries.len() {
            let (position, record) = (self.journal.appended(), Record::Entry(self.entries[at].1.clone()));
            self.write(&record)?;
            self.entries[at].0 = position;
        }
        self.checkpoint = Some((self.journal.appended().0, start));
        Ok(())
    }

    /// During a replay: whether the record copies an entry that is here already. A copy that begins below the first
    /// entry has outlived its originals, and replaces the few later entries that were appended before it.
    fn skips_copy(&mut self, record: &Record) -> bool {
        let (Record::Entry(entry), Some(first)) = (record, self.first_index()) else { return false };
        let Some(at) = entry.log_id.index.checked_sub(first) else {
            self.pop_after(None);
            return false;
        };
        self.entries.get(at as usize).is_some_and(|(_, known)| known.log_id == entry.log_id)
    }

    /// The callbacks for positions up to `durable`, and the highest index that is durably known to be committed.
    pub(super) fn take_durable(&mut self, durable: u64) -> (Vec<IOFlushed<Types>>, Option<u64>) {
        let ready = self.waiting.partition_point(|(position, _)| *position <= durable);
        let callbacks = self.waiting.drain(..ready).map(|(_, callback)| callback).collect();
        let ready = self.committing.partition_point(|(position, _)| *position <= durable);
        let committed = self.committing.drain(..ready).next_back().map(|(_, index)| index);
        (callbacks, committed)
    }

    /// All remaining callbacks, after the disk has failed.
    pub(super) fn take_all(&mut self, why: &str) -> Vec<IOFlushed<Types>> {
        self.stopped = Some(why.to_owned());
        self.waiting.drain(..).map(|(_, callback)| callback).collect()
    }

    /// The position before which records are not needed any more. Returned once.
    pub(super) fn take_droppable(&mut self) -> Option<Position> {
        let durable = self.journal.durable().0;
        self.checkpoint.take_if(|(end, _)| *end <= durable).map(|(_, keep)| keep)
    }

    fn replay(&mut self, position: Position, record: Record) -> Result<(), Error> {
        match record {
            Record::Vote(vote) => self.vote = Some(vote),
            Record::Entry(entry) => self.push(position, entry).map_err(|what| Error::Corrupt { what })?,
            Record::Truncated(last) => self.pop_after(last),
            Record::Committed(id) => self.committed = self.committed.max(Some(id)),
            Record::Purged(id) => self.drop_upto(id),
        }
        Ok(())
    }

    /// The first entry can have any index, because older records may have been dropped; after it there must be no gap.
    fn push(&mut self, position: Position, entry: LogEntry) -> Result<(), String> {
        let index = entry.log_id.index;
        if let Some((_, last)) = self.entries.back()
            && last.log_id.index + 1 != index
        {
            return Err(format!("entry {index} of the Raft log follows entry {}", last.log_id.index));
        }
        self.entry_bytes += codec::entry_bytes(&entry);
        self.entries.push_back((position, entry));
        Ok(())
    }

    fn pop_after(&mut self, last: Option<LogId>) {
        let first_cut = last.map_or(0, |id| id.index + 1);
        let kept = self.entries.partition_point(|(_, entry)| entry.log_id.index < first_cut);
        self.entry_bytes -= self.entries.drain(kept..).map(|(_, entry)| codec::entry_bytes(&entry)).sum::<u64>();
    }

    fn drop_upto(&mut self, upto: LogId) {
        let dropped = self.entries.partition_point(|(_, entry)| entry.log_id.index <= upto.index);
        self.entry_bytes -= self.entries.drain(..dropped).map(|(_, entry)| codec::entry_bytes(&entry)).sum::<u64>();
        self.purged = self.purged.max(Some(upto));
    }

    fn first_index(&self) -> Option<u64> {
        self.entries.front().map(|(_, entry)| entry.log_id.index)
    }

    /// Returns the position where the record ends.
    fn write(&mut self, record: &Record) -> io::Result<u64> {
        if let Some(why) = &self.stopped {
            return Err(io::Error::other(why.clone()));
        }
        self.records += 1;
        let end = self.journal.append(REPLICA, self.records, &record.encode());
        end.map(|position| position.0).map_err(io::Error::other)
    }
}

fn read_all(journal: &Journal) -> Result<Vec<(Position, Record)>, Error> {
    let mut records = Vec::new();
    let mut broken = None;
    let mut at = journal.first();
    while at < journal.durable() && broken.is_none() {
        at = journal.read(at, READ_BYTES, |record| match Record::decode(&record.payload) {
            Ok(decoded) => {
                records.push((record.position, decoded));
                ControlFlow::Continue(())
            }
            Err(error) => {
                broken = Some(format!("record at {} of the Raft log: {error}", record.position));
                ControlFlow::Break(())
            }
        })?;
    }
    match broken {
        Some(what) => Err(Error::Corrupt { what }),
        None => Ok(records),
    }
}

/// The journal is made for entries of many replicas; this log has only one sequence.
const REPLICA: u16 = 0;
const READ_BYTES: usize = 1 << 20;
