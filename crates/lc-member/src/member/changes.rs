//! The change feed of one table, for one consumer.
//!
//! ```text
//! durable journal ──► changes of the table ──► wait for the commit ──► Change events
//!   (journal.rs)                                                          │ the parts of keys that they touch
//! rows ─────────────► read (records.rs) ─────► wait for sync and commit ──► Record events
//! ```
//!
//! A feed only reads its member, and the member knows nothing of it. docs/internals/change-feed.md has the reasons for
//! the design. Start at [`Feed::poll`]. A SQL database has rows instead of keys: see sql.rs.

mod batch;
mod cursor;
mod erased;
mod event;
mod journal;
mod notices;
mod progress;
mod records;
mod retention;
mod slots;
mod sql;

use std::sync::Arc;

use lc_core::{ReplicaId, VersionVector};
use lc_journal::{Journal, Position};
use lc_policy::{DEFAULT_TABLE, KeyClass, Shard, SlotSet, Table, Tables, parent_of, sql_database};

use super::Member;
use super::commit::Commits;
use crate::log::begins_after;
use crate::{CommitState, Dependency, Settings};
use batch::Item;
use cursor::Mode;
use erased::Erased;
use journal::{JournalReader, Slice};
use progress::{Advance, Source};
use records::{Part, RecordReader};
use sql::{Departure, SqlReader};

pub use batch::Batch;
pub use cursor::Cursor;
pub use erased::ErasedWrites;
pub use event::{Change, Element, Event, Record, Value};
pub(super) use retention::FeedRetention;
pub use retention::last_use_ms;
pub(super) use sql::record_departures;
pub use sql::{DecodeTables, SqlCommit, SqlEvent, SqlRow, SqlTable};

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
    /// With the split that has created the shard. Only for [`Feed::open_part`].
    Founding {
        /// Whether the feed sends records.
        records: bool,
    },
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
    Expired(String),
    /// The node refuses to show the table, for now or to this user.
    #[error(transparent)]
    Refused(#[from] lc_db::Error),
}

impl FeedError {
    fn expired(why: &str) -> FeedError {
        FeedError::Expired(why.to_owned())
    }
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

/// One consumer's feed on one member.
pub struct Feed {
    /// Everything before it has been delivered.
    cursor: Cursor,
    journal: JournalReader,
    records: RecordReader,
    /// Set for a SQL database.
    decode_tables: Option<DecodeTables>,
    /// `None` until a database's schema has been read.
    sql: Option<Box<SqlReader>>,
    held: Option<Held>,
    erased: Erased,
    /// The end of the journal when the feed was opened; `None` once everything before it has been delivered.
    backlog_end: Option<Position>,
}

/// Records that wait until the writes in them are durable and committed.
struct Held {
    table: String,
    items: Vec<Item>,
    applied: VersionVector,
    position: Position,
    dependency: Dependency,
}

impl Feed {
    /// Opens the feed of a table.
    pub fn open(member: &Member, name: &str, start: Start) -> Result<Feed, FeedError> {
        Feed::open_as(member, name, start, false)
    }

    /// Opens this shard's part of a feed over all shards. It says where its slots go, and outlasts splits.
    pub fn open_part(member: &Member, name: &str, start: Start) -> Result<Feed, FeedError> {
        Feed::open_as(member, name, start, true)
    }

    fn open_as(member: &Member, name: &str, start: Start, is_part: bool) -> Result<Feed, FeedError> {
        let now =
            |mode| Cursor { is_part, ..Cursor::now(&member.settings, &member.tables, &member.replicator, name, mode) };
        let mode = |records| if records { Mode::Records } else { Mode::Changes };
        if !is_part || sql_database(name).is_none() {
            held_table(&member.settings, &member.tables, name)?;
        }
        let is_new = matches!(start, Start::Now { .. } | Start::Snapshot);
        let mut cursor = match start {
            Start::Now { records } => now(mode(records)),
            Start::Snapshot => now(Mode::SnapshotDue),
            Start::Founding { records } => {
                let shard = Shard { slots: SlotSet::default(), ..shard_of(&member.tables) };
                Cursor { shard, slots_version: 0, placement: 0, passed: VersionVector::new(), ..now(mode(records)) }
            }
            Start::At(cursor) if cursor.is_part != is_part => {
                return Err(FeedError::BadCursor("it was cut out of another cursor".to_owned()));
            }
            Start::At(cursor) if cursor.table != name => {
                return Err(FeedError::BadCursor(format!("it belongs to table '{}'", cursor.table)));
            }
            Start::At(cursor) => *cursor,
        };
        if is_part && !is_new && cursor.shard.slots.is_empty() {
            cursor.skip_to_next_slots(&member.tables)?;
        }
        if cursor.lacks_database() && cursor.is_in_snapshot() {
            cursor.mode = Mode::Records;
        }
        let feed = Feed {
            journal: JournalReader::after(&member.replicator, &member.write_path.journal, &cursor.passed),
            cursor,
            records: RecordReader::default(),
            decode_tables: None,
            sql: None,
            held: None,
            erased: Erased::default(),
            backlog_end: Some(member.appended()),
        };
        match feed.check(member)? {
            Some(why) => Err(lc_db::Error::Unavailable(why).into()),
            None => Ok(feed),
        }
    }

    /// Completes the feed of a SQL database, which was opened with the table of its main partition.
    pub fn with_decoder(self, decode: DecodeTables) -> Feed {
        Feed { decode_tables: Some(decode), ..self }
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
        if let Some(why) = self.check(member)? {
            return Ok(Step::Waiting(why));
        }
        if self.lacks_schema(member) {
            if self.held.is_some() {
                self.rewind(member);
            }
            return self.follow_database(member);
        }
        let tables = self.tables(member)?;
        let table = held_table(&member.settings, tables, &self.cursor.table)?;
        if let Some((event, cursor)) = notices::next(member, tables, table, &self.cursor) {
            self.cursor = cursor;
            self.rewind(member);
            return Ok(self.deliver(&member.tables, event.into_iter().map(Item::Event).collect()));
        }
        // The shard no longer tracks the commits of a database that has left it.
        if self.held.is_some() && self.cursor.next_database_move(&member.tables).is_some() {
            self.rewind(member);
        }
        if self.held.is_some() {
            return Ok(self.release_records(member));
        }
        match self.cursor.mode {
            _ if !self.records.is_empty() => Ok(self.read_records(member, may_show)),
            Mode::SnapshotDue if self.decode_tables.is_some() => Ok(self.begin_database_snapshot(member)),
            Mode::SnapshotDue => Ok(self.announce(member, Event::SnapshotBegins, Mode::Snapshot(0))),
            Mode::SnapshotSent => Ok(self.announce(member, Event::SnapshotEnds, Mode::Records)),
            _ if self.decode_tables.is_some() => self.follow_database(member),
            Mode::Snapshot(_) => Ok(self.read_records(member, may_show)),
            Mode::Changes | Mode::Records => self.follow_journal(member, table, may_show),
        }
    }

    /// Reads and decodes the part of the journal that [`Step::Read`] stands for. May block on the disk.
    pub fn read(&mut self) -> Result<(), FeedError> {
        match self.sql.as_mut().zip(self.decode_tables) {
            Some((reader, decode)) => reader.read(&mut self.journal, &self.cursor, decode),
            None => self.journal.read(&self.cursor.table, &self.cursor.passed),
        }
    }

    /// The present tables, or the last ones of a SQL database that has left the shard since the cursor.
    fn tables<'a>(&self, member: &'a Member) -> Result<&'a Tables, FeedError> {
        Ok(Departure::after(member, &self.cursor)?.map_or(&*member.tables, |departure| &departure.tables))
    }

    /// Fails if the feed cannot continue here. Returns a reason if it cannot continue yet.
    fn check(&self, member: &Member) -> Result<Option<String>, FeedError> {
        let cursor = &self.cursor;
        if !cursor.check_slots(&member.tables)? {
            return Ok(Some(slots::UNKNOWN.to_owned()));
        }
        let tables = self.tables(member)?;
        if !self.lacks_schema(member) {
            let table = held_table(&member.settings, tables, &cursor.table)?;
            if sql_database(&cursor.table).is_some()
                && cursor.definition != notices::definition(&member.settings, tables, table)
            {
                return Err(FeedError::expired(
                    "its feed has other partitions of the database than this region stores",
                ));
            }
        }
        if let Err(error) = member.readable() {
            return Ok(Some(error.to_string()));
        }
        // Writes during a state transfer may depend on entries that the journal lacks.
        if !member.state_transfer.is_even() {
            return Ok(Some("this node is copying records from another node".to_owned()));
        }
        if !has_entries_after(&member.state_transfer.adopted, &member.write_path.journal, &cursor.passed) {
            return Err(FeedError::expired(GAP));
        }
        let is_behind =
            notices::discards(tables, &cursor.table).any(|(number, ranges)| ranges.len() < cursor.discards_of(number));
        Ok(is_behind.then(|| "this node has not learned of the table's last failover yet".to_owned()))
    }

    /// Forgets everything that was read and not delivered.
    fn rewind(&mut self, member: &Member) {
        self.journal = JournalReader::after(&member.replicator, &member.write_path.journal, &self.cursor.passed);
        (self.records, self.sql, self.held) = (RecordReader::default(), None, None);
    }

    fn announce(&mut self, member: &Member, event: Event, mode: Mode) -> Step {
        self.deliver(&member.tables, vec![Item::Event(event), Item::Advance(Advance::Mode(mode))])
    }

    fn deliver(&mut self, tables: &Arc<Tables>, items: Vec<Item>) -> Step {
        let start = self.cursor.clone();
        for item in &items {
            if let Item::Advance(advance) = item {
                self.cursor.advance(advance);
            }
        }
        Step::Events(Box::new(Batch { start, items, tables: tables.clone() }))
    }

    fn follow_journal(
        &mut self,
        member: &Member,
        table: &Table,
        may_show: &dyn Fn(&[u8]) -> bool,
    ) -> Result<Step, FeedError> {
        if let Some(change) = self.cursor.due_slot_change(&member.tables, &self.cursor.passed) {
            let notice = self.cursor.pass_slot_change(change);
            return Ok(self.deliver(&member.tables, notice.into_iter().map(Item::Event).collect()));
        }
        if self.backlog_end.is_none_or(|end| self.journal.has_passed(end)) {
            self.backlog_end = None;
            self.cursor.placement = self.cursor.placement.max(table.placement_version);
        }
        if self.journal.slices.is_empty() {
            return Ok(self.journal.prepare(member));
        }
        if let Err(error) = self.erased.refresh(&member.records, &table.name, &self.cursor.passed) {
            return Ok(Step::Waiting(error.to_string()));
        }
        let (mut items, mut taken, count) = (Vec::new(), self.cursor.passed.clone(), self.journal.slices.len());
        let obstacle =
            |journal: &JournalReader| why_not_yet(&member.tables, &member.commits, table, journal.slices.front()?);
        while obstacle(&self.journal).is_none()
            && self.cursor.due_slot_change(&member.tables, &taken).is_none()
            && let Some(slice) = self.journal.slices.pop_front()
        {
            self.check_complete(&member.tables, table, &slice, &taken)?;
            let (entry, is_last) = (slice.entry.clone(), slice.is_last);
            self.pass(&member.settings, &member.tables, slice, may_show, &mut items);
            if !is_last {
                continue;
            }
            taken.raise(entry.dot.replica, entry.dot.seq);
            items.extend(self.records.after_queued(Advance::Entry(entry.dot)));
            if self.cursor.has_records() && journal::has_flush(&entry) {
                // Writes that were concurrent with the flush survive it. Their snapshot comes before any later change.
                items.extend(self.records.skip_all());
                items.push(Item::Advance(Advance::Mode(Mode::SnapshotDue)));
                break;
            }
        }
        Ok(match obstacle(&self.journal).filter(|_| self.journal.slices.len() == count) {
            None => self.deliver(&member.tables, items),
            Some(why) => Step::Waiting(why.to_owned()),
        })
    }

    /// Fails unless this node can show all that an entry has changed in the table. `taken` are the entries before it.
    fn check_complete(
        &self,
        tables: &Tables,
        table: &Table,
        slice: &Slice,
        taken: &VersionVector,
    ) -> Result<(), FeedError> {
        let entry = &slice.entry;
        if entry.prev_seq > taken.get(entry.dot.replica) {
            return Err(FeedError::expired(GAP));
        }
        // Before a table is declared, its keys are withheld under the name of the enclosing table.
        let may_have_arrived = !self.has_caught_up() && table.placement_version > self.cursor.placement;
        let encloses = |name: &str| name == DEFAULT_TABLE || parent_of(&table.name) == Some(name);
        let is_ours = |name: &str| tables.named_or_enclosing(name).name == table.name;
        if !entry.is_slot_move()
            && journal::withheld(entry).any(|name| is_ours(name) || may_have_arrived && encloses(name))
        {
            return Err(FeedError::expired(NOT_RECEIVED));
        }
        if !slice.ops.is_empty() && self.erased.cannot_filter(entry.dot) {
            return Err(FeedError::expired("later changes may include erased keys"));
        }
        Ok(())
    }

    /// Turns a committed or discarded part of an entry into events, and queues the records that it has changed.
    fn pass(
        &mut self,
        settings: &Settings,
        tables: &Tables,
        slice: Slice,
        may_show: &dyn Fn(&[u8]) -> bool,
        items: &mut Vec<Item>,
    ) {
        let (entry, dot, count) = (&slice.entry, slice.entry.dot, items.len());
        for op in slice.ops {
            let is_hidden = |key: &[u8]| tables.is_op_discarded(entry.anchor(), key, dot) || !may_show(key);
            if op.key.as_deref().is_some_and(|key| is_hidden(key) || !self.cursor.shard.owns(key)) {
                continue;
            }
            let (event, part) = match op.key.as_ref().and_then(|key| self.erased.find(key, entry)) {
                Some(erased) => (Some(Event::Erased(erased.hash)), erased.accepts_writes.then_some(Part::Existing)),
                None => {
                    (op.change.map(|change| change.made_in(settings.region_of(tables, dot.replica.node()))), op.part)
                }
            };
            if let Some(event) = event.filter(|_| !self.cursor.has_change(dot, op.index)) {
                // Consecutive ops on an erased key have one event.
                let last = items.iter().rfind(|item| !matches!(item, Item::Advance(_)));
                if !matches!(last, Some(Item::Event(last)) if *last == event) {
                    items.push(Item::Event(event));
                }
                items.push(Item::Advance(Advance::Change(dot, op.index)));
            }
            if let Some((key, part)) = op.key.zip(part).filter(|_| self.cursor.has_records()) {
                self.records.queue(&self.cursor, Source::Op(dot, op.index), key, part);
            }
        }
        // A failover of this table does not affect a transaction over several primaries that is committed.
        if items.len() > count && entry.anchor().is_none() {
            self.cursor.shown.raise(dot.replica, dot.seq);
        }
    }

    /// Reads queued records, or the next page of the snapshot.
    fn read_records(&mut self, member: &Member, may_show: &dyn Fn(&[u8]) -> bool) -> Step {
        if !has_readable_rows(member) {
            return Step::Waiting(REPAIRING.to_owned());
        }
        let applied = member.replicator.applied().clone();
        // The records lack the writes that the consumer got from another node and this node has not applied. Those
        // writes are delivered again when they arrive, and with them the records that include them.
        self.cursor.lower(|replica| applied.get(replica));
        let mut dependency = Dependency::default();
        let is_in_slots = |key: &[u8]| self.cursor.wants_records_of(&member.tables, key);
        if let Mode::Snapshot(from) = self.cursor.mode
            && self.records.is_empty()
        {
            let name = self.cursor.table.as_str();
            let is_wanted = |key: &[u8]| is_in_feed(&member.tables, name, key) && is_in_slots(key);
            if let Err(error) = self.records.queue_page(&member.records, &self.cursor, from, &is_wanted) {
                return Step::Waiting(error.to_string());
            }
            // An uncommitted deletion may be the reason why the page lacks a key.
            let prefix = if name == DEFAULT_TABLE { String::new() } else { format!("{name}:") };
            dependency = member.dependency_on_tables(&[prefix.as_bytes()]);
        }
        let (items, failure) = self.records.read(member, &|key| is_in_slots(key) && may_show(key));
        if let Some(error) = failure.filter(|_| items.is_empty() && dependency.is_empty()) {
            return Step::Waiting(error.to_string());
        }
        let keys: Vec<&[u8]> = self.records.keys_read().collect();
        if !keys.is_empty() {
            dependency.merge(member.dependency_on(&keys));
        }
        let table = self.cursor.table.clone();
        self.held = Some(Held { table, items, applied, position: member.appended(), dependency });
        self.release_records(member)
    }

    fn release_records(&mut self, member: &Member) -> Step {
        let Some(held) = self.held.take() else { return self.deliver(&member.tables, Vec::new()) };
        let why = match member.state_of(&held.dependency) {
            CommitState::Discarded => {
                self.rewind(member);
                return Step::Waiting("a failover has discarded writes".to_owned());
            }
            CommitState::Pending => UNCOMMITTED,
            CommitState::Committed if member.durable() < held.position => match member.space().is_used_up() {
                true => "this node's disk is full",
                false => "the journal's sync has not finished",
            },
            CommitState::Committed => {
                let table = &held.table;
                self.cursor
                    .shown
                    .merge(&lowered(&held.applied, |replica| member.commits.reached(&member.tables, table, replica)));
                return self.deliver(&member.tables, held.items);
            }
        };
        self.held = Some(held);
        Step::Waiting(why.to_owned())
    }
}

/// A declared table that this region may show.
fn held_table<'a>(settings: &Settings, tables: &'a Tables, name: &str) -> Result<&'a Table, FeedError> {
    let table = tables.named(name).ok_or_else(|| FeedError::NoSuchTable(name.to_owned()))?;
    let region = &settings.region;
    if table.is_held_in(region) { Ok(table) } else { Err(lc_db::Error::elsewhere(table, region).into()) }
}

/// Whether the journal has every applied entry that a vector does not cover.
fn has_entries_after(adopted: &VersionVector, journal: &Journal, passed: &VersionVector) -> bool {
    passed.covers_all(&begins_after(journal, adopted))
}

fn has_readable_rows(member: &Member) -> bool {
    member.has_exact_rows() && member.has_rolled_back()
}

fn shard_of(tables: &Tables) -> Shard {
    tables.shard().cloned().unwrap_or_else(Shard::whole)
}

/// Whether a stored key is a client's key of this table.
fn is_in_feed(tables: &Tables, table: &str, key: &[u8]) -> bool {
    tables.of_key(key).name == table && KeyClass::of(key).is_in_feeds()
}

/// Why a slice must wait: a failover could still discard its ops, or their writer knew the outcome of a move before
/// this node. Neither concerns a flush.
fn why_not_yet(tables: &Tables, commits: &Commits, table: &Table, slice: &Slice) -> Option<&'static str> {
    let table = slice.entry.anchor().unwrap_or(&table.name);
    let mut keys = slice.ops.iter().filter_map(|op| op.key.as_deref()).peekable();
    if keys.peek().is_some() && commits.commit_state(tables, table, slice.entry.dot) == CommitState::Pending {
        return Some(UNCOMMITTED);
    }
    keys.any(|key| is_importing(tables, key)).then_some(slots::UNKNOWN)
}

fn is_importing(tables: &Tables, key: &[u8]) -> bool {
    tables.slot_moves().running.as_ref().is_some_and(|it| !it.is_source && it.outcome.is_none() && it.has(key))
}

/// A vector without the sequence numbers above each replica's limit.
fn lowered(vector: &VersionVector, limit: impl Fn(ReplicaId) -> u64) -> VersionVector {
    vector.iter().map(|(replica, seq)| (replica, seq.min(limit(replica)))).collect()
}

const GAP: &str = "the journal does not have all later changes";
const NOT_RECEIVED: &str = "this region did not receive the table when later changes were made";
const REPAIRING: &str = "this node is repairing records";
const UNCOMMITTED: &str = "a write to the table is not known to be committed";
