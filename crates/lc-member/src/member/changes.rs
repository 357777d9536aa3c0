//! The change feed of one table, for one consumer.
//!
//! ```text
//! durable journal ──► changes of the table ──► wait for the commit ──► Change events
//!   (journal.rs)                                                          │ the parts of keys that they touch
//! rows ─────────────► read (records.rs) ─────► wait for sync and commit ──► Record events
//! ```
//!
//! A feed only reads its member, and the member knows nothing of it. docs/internals/change-feed.md has the reasons for
//! the design. Start at [`Feed::poll`].

mod cursor;
mod erased;
mod event;
mod journal;
mod notices;
mod records;
mod retention;

use lc_core::{ReplicaId, VersionVector};
use lc_journal::Position;
use lc_policy::{DEFAULT_TABLE, FUNCTIONS_KEY, Shard, Table, Tables, is_mark, parent_of};

use super::Member;
use crate::log::begins_after;
use crate::{CommitState, Dependency};
use cursor::Mode;
use erased::Erased;
use journal::{JournalReader, Slice};
use records::{Part, RecordReader};

pub use cursor::Cursor;
pub use erased::ErasedWrites;
pub use event::{Change, Element, Event, Record, Value};
pub(super) use retention::FeedRetention;

/// Where a feed begins.
#[derive(Clone, Debug)]
pub enum Start {
    /// With the next write.
    Now {
        /// Whether each change is followed by the merged state of what it has changed.
        records: bool,
    },
    /// With all records of the table, and then with changes and records.
    Snapshot,
    /// Where an earlier feed has stopped, on any node.
    At(Box<Cursor>),
}

/// Why a feed cannot continue on this node.
#[derive(Clone, PartialEq, Debug, thiserror::Error)]
pub enum FeedError {
    /// The table is not declared.
    #[error("there is no table '{0}'")]
    NoSuchTable(String),
    /// The cursor is not one of this feed.
    #[error("the cursor is not valid here: {0}")]
    BadCursor(String),
    /// This node cannot deliver every change after the cursor.
    #[error("the cursor has expired on this node: {0}; try another node, or start again with a snapshot")]
    Expired(&'static str),
    /// The node refuses to show the table, for now or to this user.
    #[error(transparent)]
    Refused(#[from] lc_db::Error),
}

/// The outcome of [`Feed::poll`].
#[derive(Debug)]
pub enum Step {
    /// Events for the consumer, perhaps none. Poll again.
    Events(Box<Batch>),
    /// Call [`Feed::read`] without holding the member, and poll again.
    Read,
    /// Everything that is durable has been delivered.
    Idle,
    /// The next events cannot be delivered yet, for this reason.
    Waiting(String),
}

/// Consecutive events.
#[derive(Debug)]
pub struct Batch {
    /// The events.
    pub events: Vec<Event>,
    /// The cursor of a consumer that has some of the events. It records what the consumer may have seen of them.
    pub partial: Cursor,
    /// The cursor of a consumer that has all of them.
    pub complete: Cursor,
}

/// One consumer's feed on one member.
pub struct Feed {
    /// Everything before it has been delivered.
    cursor: Cursor,
    /// The cursor once the queued and held records have been delivered too.
    next: Cursor,
    journal: JournalReader,
    records: RecordReader,
    held: Option<Held>,
    erased: Erased,
    /// The end of the journal when the feed was opened; `None` once everything before it has been delivered.
    backlog_end: Option<Position>,
}

/// Records that wait until the writes in them are durable and committed.
struct Held {
    records: Vec<Record>,
    applied: VersionVector,
    position: Position,
    dependency: Dependency,
}

impl Feed {
    /// Opens the feed of a table.
    pub fn open(member: &Member, name: &str, start: Start) -> Result<Feed, FeedError> {
        let table = held_table(member, name)?;
        let cursor = match start {
            Start::Now { records: false } => Cursor::now(member, table, Mode::Changes),
            Start::Now { records: true } => Cursor::now(member, table, Mode::Records),
            Start::Snapshot => Cursor::now(member, table, Mode::SnapshotDue),
            Start::At(cursor) if cursor.table != name => {
                return Err(FeedError::BadCursor(format!("it belongs to table '{}'", cursor.table)));
            }
            Start::At(cursor) => *cursor,
        };
        let feed = Feed {
            journal: JournalReader::after(member, &cursor.passed),
            next: cursor.clone(),
            cursor,
            records: RecordReader::default(),
            held: None,
            erased: Erased::default(),
            backlog_end: Some(member.appended()),
        };
        match feed.check(member)? {
            Some(why) => Err(lc_db::Error::Unavailable(why).into()),
            None => Ok(feed),
        }
    }

    /// The cursor after all events so far.
    pub fn cursor(&self) -> &Cursor {
        &self.cursor
    }

    /// Whether the feed has delivered all writes that the node had when it was opened, and any snapshot among them.
    pub fn has_caught_up(&self) -> bool {
        self.backlog_end.is_none()
    }

    /// Sets the table's erasures that are not purged yet, each with a vector that covers the erased writes.
    pub fn set_unpurged_erasures(&mut self, erasures: Vec<(u64, VersionVector)>) {
        self.erased.unpurged = erasures;
    }

    /// Takes the next step, which holds the member for a few milliseconds at most. Keys that fail `may_show` are left
    /// out. After an error the feed must be dropped.
    pub fn poll(&mut self, member: &Member, may_show: &dyn Fn(&[u8]) -> bool) -> Result<Step, FeedError> {
        let table = held_table(member, &self.cursor.table)?;
        if let Some(why) = self.check(member)? {
            return Ok(Step::Waiting(why));
        }
        let (events, cursor) = notices::since(member, table, &self.cursor);
        if let Some(cursor) = cursor {
            let partial = std::mem::replace(&mut self.cursor, cursor);
            self.rewind(member);
            return Ok(Step::Events(Box::new(Batch { events, partial, complete: self.cursor.clone() })));
        }
        if self.held.is_some() {
            return Ok(self.release_records(member));
        }
        match self.next.mode {
            _ if !self.records.is_empty() => Ok(self.read_records(member, may_show)),
            Mode::SnapshotDue => Ok(self.announce(Event::SnapshotBegins, Mode::Snapshot(0))),
            Mode::Snapshot(_) => Ok(self.read_records(member, may_show)),
            Mode::SnapshotSent => Ok(self.announce(Event::SnapshotEnds, Mode::Records)),
            Mode::Changes | Mode::Records => self.follow_journal(member, table, may_show),
        }
    }

    /// Reads and decodes the part of the journal that [`Step::Read`] stands for. May block on the disk.
    pub fn read(&mut self) -> Result<(), FeedError> {
        self.journal.read(&self.cursor.table, &self.next.passed)
    }

    /// Fails if the feed cannot continue here. Returns a reason if it cannot continue yet.
    fn check(&self, member: &Member) -> Result<Option<String>, FeedError> {
        let (cursor, shard) = (&self.cursor, shard_of(&member.tables));
        if cursor.shard.number != shard.number {
            let (theirs, own) = (cursor.shard.number, shard.number);
            return Err(FeedError::BadCursor(format!("it belongs to shard {theirs}, and this node to shard {own}")));
        }
        if cursor.shard != shard {
            return Err(FeedError::Expired("its shard has been split, and each half has a feed of its own"));
        }
        if let Err(error) = member.readable() {
            return Ok(Some(error.to_string()));
        }
        // Writes during a state transfer may depend on entries that the journal lacks.
        if !member.state_transfer.is_even() {
            return Ok(Some("this node is copying records from another node".to_owned()));
        }
        if !cursor.passed.covers_all(&begins_after(&member.write_path.journal, &member.state_transfer.adopted)) {
            return Err(FeedError::Expired("the journal does not have all later changes"));
        }
        let is_behind = notices::discards(&member.tables, &cursor.table).len() < cursor.discards;
        Ok(is_behind.then(|| "this node has not learned of the table's last failover yet".to_owned()))
    }

    /// Forgets everything that was read and not delivered.
    fn rewind(&mut self, member: &Member) {
        self.journal = JournalReader::after(member, &self.cursor.passed);
        (self.next, self.records, self.held) = (self.cursor.clone(), RecordReader::default(), None);
    }

    fn announce(&mut self, event: Event, mode: Mode) -> Step {
        self.next.mode = mode;
        self.deliver(vec![event])
    }

    fn deliver(&mut self, events: Vec<Event>) -> Step {
        self.cursor.shown = self.next.shown.clone();
        let partial = self.cursor.clone();
        if self.records.is_empty() {
            self.cursor = self.next.clone();
        }
        Step::Events(Box::new(Batch { events, partial, complete: self.cursor.clone() }))
    }

    fn follow_journal(
        &mut self,
        member: &Member,
        table: &Table,
        may_show: &dyn Fn(&[u8]) -> bool,
    ) -> Result<Step, FeedError> {
        if self.backlog_end.is_none_or(|end| self.journal.has_passed(end)) {
            self.backlog_end = None;
            self.next.placement = self.next.placement.max(table.placement_version);
            self.cursor.placement = self.next.placement;
        }
        if self.journal.slices.is_empty() {
            return Ok(self.journal.prepare(member));
        }
        if let Err(error) = self.erased.refresh(member, &table.name, &self.cursor.passed) {
            return Ok(Step::Waiting(error.to_string()));
        }
        let (mut events, count) = (Vec::new(), self.journal.slices.len());
        // The snapshot after a flush comes before any later change.
        while self.next.mode != Mode::SnapshotDue
            && self.journal.slices.front().is_some_and(|slice| !is_pending(member, table, slice))
            && let Some(slice) = self.journal.slices.pop_front()
        {
            self.check_complete(&member.tables, table, &slice)?;
            self.pass(member, slice, may_show, &mut events);
        }
        Ok(match self.journal.slices.len() < count {
            true => self.deliver(events),
            false => Step::Waiting(UNCOMMITTED.to_owned()),
        })
    }

    /// Fails unless this node can show all that an entry has changed in the table.
    fn check_complete(&self, tables: &Tables, table: &Table, slice: &Slice) -> Result<(), FeedError> {
        let entry = &slice.entry;
        if entry.prev_seq > self.next.passed.get(entry.dot.replica) {
            return Err(FeedError::Expired("the journal does not have all later changes"));
        }
        // Before a table is declared, its keys are withheld under the name of the enclosing table.
        let may_have_arrived = !self.has_caught_up() && table.placement_version > self.cursor.placement;
        let encloses = |name: &str| name == DEFAULT_TABLE || parent_of(&table.name) == Some(name);
        let is_ours = |name: &str| tables.named_or_enclosing(name).name == table.name;
        if slice.withheld().any(|name| is_ours(name) || may_have_arrived && encloses(name)) {
            return Err(FeedError::Expired("this region did not receive the table when later changes were made"));
        }
        if !slice.ops.is_empty() && self.erased.cannot_filter(entry.dot) {
            return Err(FeedError::Expired("later changes may include erased keys"));
        }
        Ok(())
    }

    /// Turns a committed or discarded part of an entry into events, and queues the records that it has changed.
    fn pass(&mut self, member: &Member, slice: Slice, may_show: &dyn Fn(&[u8]) -> bool, events: &mut Vec<Event>) {
        let (entry, has_records, count) = (&slice.entry, self.next.mode != Mode::Changes, events.len());
        for op in slice.ops {
            let Some(key) = op.key else {
                events.extend(op.change.map(|change| change.made_in(member.region_of(entry.dot.replica.node()))));
                continue;
            };
            if member.tables.is_op_discarded(entry.anchor(), &key, entry.dot) || !may_show(&key) {
                continue;
            }
            let part = match self.erased.find(&key, entry) {
                Some(erased) => {
                    let event = Event::Erased(erased.hash);
                    events.extend((events.last() != Some(&event)).then_some(event));
                    erased.accepts_writes.then_some(Part::Existing)
                }
                None => {
                    events.extend(op.change.map(|change| change.made_in(member.region_of(entry.dot.replica.node()))));
                    op.part
                }
            };
            if let Some(part) = part.filter(|_| has_records) {
                self.records.queue(key, part);
            }
        }
        // A failover of this table does not affect a transaction over several primaries that is committed.
        if events.len() > count && entry.anchor().is_none() {
            self.next.shown.raise(entry.dot.replica, entry.dot.seq);
        }
        if slice.is_last {
            self.next.passed.raise(entry.dot.replica, entry.dot.seq);
            if has_records && journal::has_flush(entry) {
                // Writes that were concurrent with the flush survive it.
                (self.next.mode, self.records) = (Mode::SnapshotDue, RecordReader::default());
            }
        }
    }

    /// Reads queued records, or the next page of the snapshot.
    fn read_records(&mut self, member: &Member, may_show: &dyn Fn(&[u8]) -> bool) -> Step {
        if !member.has_exact_rows() || !member.has_rolled_back() {
            return Step::Waiting("this node is repairing records".to_owned());
        }
        let mut dependency = Dependency::default();
        if let Mode::Snapshot(from) = self.next.mode
            && self.records.is_empty()
        {
            let name = self.cursor.table.as_str();
            match self.records.queue_page(member, from, &|key| is_in_feed(&member.tables, name, key)) {
                Ok(next) => self.next.mode = next.map_or(Mode::SnapshotSent, Mode::Snapshot),
                Err(error) => return Step::Waiting(error.to_string()),
            }
            // An uncommitted deletion may be the reason why the page lacks a key.
            let prefix = if name == DEFAULT_TABLE { String::new() } else { format!("{name}:") };
            dependency = member.dependency_on_tables(&[prefix.as_bytes()]);
        }
        let (records, failure) = self.records.read(member, may_show);
        if let Some(error) = failure.filter(|_| records.is_empty() && dependency.is_empty()) {
            return Step::Waiting(error.to_string());
        }
        let keys: Vec<&[u8]> = self.records.keys_read().collect();
        if !keys.is_empty() {
            dependency.merge(member.dependency_on(&keys));
        }
        let applied = member.replicator.applied().clone();
        // The records lack the writes that the consumer got from another node and this node has not applied. Those
        // writes are delivered again when they arrive, and with them the records that include them.
        self.cursor.passed = lowered(&self.cursor.passed, |replica| applied.get(replica));
        self.next.passed = lowered(&self.next.passed, |replica| applied.get(replica));
        self.held = Some(Held { records, applied, position: member.appended(), dependency });
        self.release_records(member)
    }

    fn release_records(&mut self, member: &Member) -> Step {
        let Some(held) = self.held.take() else { return self.deliver(Vec::new()) };
        let why = match member.state_of(&held.dependency) {
            CommitState::Discarded => {
                self.rewind(member);
                return Step::Waiting("a failover has discarded writes".to_owned());
            }
            CommitState::Pending => UNCOMMITTED,
            CommitState::Committed if member.durable() < held.position => match member.room().is_used_up() {
                true => "this node's disk is full",
                false => "the journal's sync has not finished",
            },
            CommitState::Committed => {
                let table = &self.cursor.table;
                self.next.shown.merge(&lowered(&held.applied, |replica| member.committed_upto(table, replica)));
                return self.deliver(held.records.into_iter().map(Event::Record).collect());
            }
        };
        self.held = Some(held);
        Step::Waiting(why.to_owned())
    }
}

/// A declared table that this region may show.
fn held_table<'a>(member: &'a Member, name: &str) -> Result<&'a Table, FeedError> {
    let table = member.tables.named(name).ok_or_else(|| FeedError::NoSuchTable(name.to_owned()))?;
    let region = &member.settings.region;
    if table.is_held_in(region) { Ok(table) } else { Err(lc_db::Error::elsewhere(table, region).into()) }
}

fn shard_of(tables: &Tables) -> Shard {
    tables.shard().unwrap_or(Shard::WHOLE)
}

/// Whether a stored key is a client's key of this table and shard.
fn is_in_feed(tables: &Tables, table: &str, key: &[u8]) -> bool {
    let is_owned = || tables.shard().is_none_or(|shard| shard.owns(key));
    tables.of_key(key).name == table && !is_mark(key) && key != FUNCTIONS_KEY && is_owned()
}

/// Whether a failover could still discard the ops of a slice. No failover discards a flush.
fn is_pending(member: &Member, table: &Table, slice: &Slice) -> bool {
    let table = slice.entry.anchor().unwrap_or(&table.name);
    slice.ops.iter().any(|op| op.key.is_some()) && member.commit_state(table, slice.entry.dot) == CommitState::Pending
}

/// A vector without the sequence numbers above each replica's limit.
fn lowered(vector: &VersionVector, limit: impl Fn(ReplicaId) -> u64) -> VersionVector {
    vector.iter().map(|(replica, seq)| (replica, seq.min(limit(replica)))).collect()
}

const UNCOMMITTED: &str = "a write to the table is not known to be committed";
