//! Both sides of state transfer: range versions ("contexts"), the tail of applied entries, requests and answers.
//! docs/internals/state-transfer.md explains the procedure and its rules.
//!
//! This module owns no rows: the member lends them, and performs the returned actions.

mod cold;
mod installing;
mod merged_cells;
mod noted;
mod receiving;
mod scan;
mod sending;
#[cfg(test)]
mod tests;

use std::borrow::{Borrow, Cow};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use bytes::Bytes;
use lc_core::{Hlc, NodeId, Span, VersionVector};
use lc_crdt::{
    Address, Contexts, DeletionSlice, DigestScan, Entry, Op, RowError, Rows, SlicedDeletion, Tail, apply_op,
    apply_op_outside, fingerprints, key_span, place_of,
};
use lc_repl::Time;
use lc_repl::ranges::{
    CatchUp, CatchUpInput, CatchUpSettings, Ground, Install, MerkleTree, Mode, Progress, RangeMessage, Serving,
    ServingSettings, Subject,
};

use crate::member::storage::missing::Missing;
use crate::placement::Alone;

use installing::Unfinished;
use merged_cells::doubtful_in;
use scan::Look;

/// Whether this node and the peer may both hold the key, and it belongs to the table. An empty table name stands for all tables.
pub(crate) type Shares<'a> = dyn Fn(NodeId, &[u8], &[u8]) -> bool + 'a;

/// The parts of a member that it lends for one step.
pub(crate) struct Here<'a> {
    /// The member's records.
    pub rows: &'a mut dyn Rows,
    /// The applied vector.
    pub applied: &'a VersionVector,
    /// The latest timestamp that the member has seen.
    pub hlc: Hlc,
    pub shares: &'a Shares<'a>,
    /// Keys whose rows are missing on this node.
    pub missing: &'a Missing,
    /// Whether a replica at this vector can never catch up with this node from journals.
    pub strands: &'a dyn Fn(&VersionVector) -> bool,
    /// How much of the vector that all records cover may count as applied. The rest arrives as entries, which include
    /// parts that no region has as records.
    pub counts: &'a dyn Fn(VersionVector) -> VersionVector,
    /// About the cells that one step may install; `None`: all that have arrived.
    pub slice_cells: Option<usize>,
}

/// An action for the member.
#[derive(Debug)]
pub(crate) enum Do {
    /// Send this message. Records may be sent only once everything that is applied now is durable.
    Send { to: NodeId, message: RangeMessage },
    /// Records were merged: flush before executing any write, then execute the writes that [`Ranges::settling`] returns.
    Merged,
    /// All records are here: this vector counts as applied once a flush has made them durable.
    Caught(VersionVector),
    /// The records of a table, or of all tables if its name is empty, now match the peers'. They must be flushed.
    Filled {
        /// The table.
        table: Bytes,
        /// Bytes of records received.
        bytes: u64,
    },
    /// The lost records in these ranges have been restored. They must be flushed.
    DiskRepaired {
        spans: Vec<Span>,
        /// Bytes of records received.
        bytes: u64,
    },
    /// Keys whose records differed from a peer's, or still do, with the number of differing rows of each.
    Differed(BTreeMap<Bytes, u64>),
    /// The comparison with this peer has ended; nothing was changed.
    Compared { with: Option<NodeId> },
    /// Records that a peer requested cannot be read here.
    Unreadable { to: NodeId, why: String },
    /// A peer's message was malformed.
    Refuse { from: NodeId },
}

/// Both sides of state transfer: receiving records, and sending them to peers.
pub(crate) struct Ranges {
    me: NodeId,
    contexts: Contexts,
    tail: Tail,
    serving: Serving,
    work: Option<Work>,
    own_look: Option<Look>,
    look: Option<Look>,
    /// The round of a catch-up that a restart found unfinished.
    unfinished: Option<u64>,
    /// Merged cells that must be rewritten.
    doubtful: BTreeSet<Address>,
    /// The recent peak of client commands per tick.
    commands: u64,
    /// The catalogue's version at which a placement changed last.
    placement: u64,
    alone: Arc<Alone>,
    /// Whether the rows are in a bucket.
    pub(super) is_remote: bool,
}

/// A transfer of records to this replica.
struct Work {
    catch_up: CatchUp,
    purpose: Purpose,
    /// The peer whose records are compared with the local ones.
    source: Option<NodeId>,
    /// Records from a sender that has applied more than this replica; installed once this replica has caught up with it.
    ahead: VecDeque<Install>,
    ahead_bytes: usize,
    /// Answers that are being installed in slices, in order.
    unfinished: VecDeque<Unfinished>,
    /// The tail's mark when the scan of the local records began.
    look_mark: u64,
    /// Ranges that were equal when they were scanned, and may not be any more.
    disturbed: Vec<Span>,
    /// The number of messages received and of slices installed.
    steps: u64,
}

/// The purpose of a transfer.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Purpose {
    /// Records replace entries that are no longer available.
    CatchUp,
    /// Records of this table, or of any table if its name is empty, are missing or wrong. Entries are applied as usual.
    Fill(Bytes),
    /// Finds the records that differ from a peer's; nothing is changed.
    Compare,
    /// Records in these ranges are lost. Entries are applied as usual.
    RepairDisk(Vec<Span>),
}

/// The progress of a transfer.
pub(crate) struct WorkView<'a> {
    pub purpose: &'a Purpose,
    pub from: Option<NodeId>,
    pub progress: Progress,
    /// The fraction of the local records that was scanned, during a scan.
    pub looked: Option<f64>,
    /// The fraction of the differing records that remains, once the comparison has finished.
    pub left: Option<f64>,
    /// A counter that grows whenever the transfer makes progress.
    pub moved: u64,
}

struct Standing<'a, 'b> {
    contexts: &'a Contexts,
    tail: &'a Tail,
    purpose: &'a Purpose,
    here: &'a Here<'b>,
}

impl Ground for Standing<'_, '_> {
    fn covered(&self, spans: &[Span]) -> VersionVector {
        spans.iter().fold(self.here.applied.clone(), |most, span| self.contexts.most(span, &most))
    }

    fn owed(&self, spans: &[Span]) -> VersionVector {
        spans.iter().fold(VersionVector::new(), |mut owed, span| {
            owed.merge(&self.contexts.owed(span));
            owed
        })
    }

    fn is_torn(&self) -> bool {
        self.contexts.is_torn(&Span::all())
    }

    fn mark(&self) -> u64 {
        self.tail.mark()
    }

    fn known(&self, peer: NodeId, span: &Span, salt: u64) -> Option<(Bytes, Vec<Bytes>)> {
        let table = self.purpose.table();
        let (rows, wanted) = (&*self.here.rows, |key: &[u8]| (self.here.shares)(peer, &table, key));
        // A range whose rows cannot be read, or not without waiting for a bucket, is requested in full.
        let (known, _) = lc_store::without_waiting(|| fingerprints(rows, span, &wanted, salt, KNOWN_CELLS_MAX));
        known.ok().flatten().map(|(prints, places)| (prints.into(), places))
    }

    fn strands(&self, theirs: &VersionVector) -> bool {
        // A replica that is not catching up receives entries as usual, and waits for them.
        *self.purpose == Purpose::CatchUp && (self.here.strands)(theirs)
    }
}

impl Ranges {
    /// Reads the range versions, and whether a catch-up was in progress.
    pub(crate) fn open(rows: &dyn Rows, me: NodeId, bytes_per_second: u64) -> Result<Ranges, RowError> {
        let unfinished =
            rows.get(CATCH_UP_ROW)?.and_then(|bytes| Some(u64::from_le_bytes(bytes.as_ref().try_into().ok()?)));
        let mut contexts = Contexts::open(rows)?;
        unfinished.into_iter().for_each(|round| contexts.begin(round));
        Ok(Ranges {
            me,
            contexts,
            tail: Tail::new(TAIL_BYTES_MAX),
            serving: Serving::new(ServingSettings { bytes_per_second, ..ServingSettings::default() }),
            work: None,
            own_look: None,
            look: None,
            unfinished,
            doubtful: doubtful_in(rows)?,
            commands: 0,
            placement: 0,
            alone: Arc::default(),
            is_remote: false,
        })
    }

    /// Sets the catalogue version of the last placement change. After a change, two replicas may share other tables
    /// than before, and a replica that did not store a table would seem to have deleted all of it. So the current
    /// transfer must restart; returns its purpose.
    pub(crate) fn set_placement(&mut self, rows: &dyn Rows, placement: u64) -> Option<Purpose> {
        if self.placement == placement {
            return None;
        }
        self.placement = placement;
        self.serving.set_placement(placement);
        let purpose = self.work.as_ref().map(|work| work.purpose.clone());
        self.interrupted(rows);
        purpose
    }

    /// Sets the tables that no other region has. Range versions come from other regions and say nothing about these.
    pub(crate) fn set_alone(&mut self, alone: Alone) {
        self.alone = Arc::new(alone);
    }

    /// Sets the number of client commands since the last tick. The higher the load, the more slowly records are sent to peers.
    pub(crate) fn set_commands(&mut self, commands: u64) {
        // Decay over several ticks, because clients that are waiting send nothing meanwhile, but will resume.
        self.commands = commands.max(self.commands * 7 / 8);
    }

    /// Whether a catch-up must resume, after a restart or because a crash left ranges incomplete. [`Ranges::begin`] resumes it.
    pub(crate) fn unfinished(&self) -> bool {
        self.work.is_none() && (self.unfinished.is_some() || self.contexts.is_torn(&Span::all()))
    }

    /// The purpose and progress of the current transfer.
    pub(crate) fn progress(&self) -> Option<(&Purpose, Progress)> {
        self.work.as_ref().map(|work| (&work.purpose, work.catch_up.progress()))
    }

    /// The current transfer in more detail.
    pub(crate) fn view(&self) -> Option<WorkView<'_>> {
        let Work { catch_up, purpose, steps, .. } = self.work.as_ref()?;
        let next = self.own_look.as_ref().map(|look| look.next.hash());
        Some(WorkView {
            purpose,
            from: catch_up.source(),
            progress: catch_up.progress(),
            looked: next.map(|next| f64::from(next) / 2_f64.powi(32)),
            left: catch_up.share_left(),
            moved: *steps + u64::from(next.unwrap_or(0)),
        })
    }

    /// Whether a catch-up is in progress.
    pub(crate) fn is_catching_up(&self) -> bool {
        self.work.as_ref().is_some_and(Work::is_catch_up)
    }

    /// Whether some ranges are ahead of the applied vector.
    pub(crate) fn is_uneven(&self) -> bool {
        !self.contexts.is_empty()
    }

    /// Whether a crash lost records on which local writes depend.
    pub(crate) fn is_torn(&self) -> bool {
        self.contexts.is_torn(&Span::all())
    }

    /// Whether merged cells must still be rewritten. Until then they differ from other replicas' cells.
    pub(crate) fn has_doubts(&self) -> bool {
        !self.doubtful.is_empty()
    }

    /// Starts fetching records from these peers, nearest first, or resumes a catch-up that a restart interrupted.
    /// Requests are numbered from `random`, so that a late answer to an earlier process matches none of them.
    pub(crate) fn begin(
        &mut self,
        here: &mut Here<'_>,
        purpose: Purpose,
        settings: CatchUpSettings,
        sources: Vec<NodeId>,
        mode: Mode,
        random: u64,
    ) -> Result<(), RowError> {
        let source = sources.first().copied();
        let (table, left) = match &purpose {
            Purpose::Fill(table) => (table.clone(), vec![Span::all()]),
            Purpose::Compare => (Bytes::new(), vec![Span::all()]),
            Purpose::RepairDisk(spans) => (Bytes::new(), spans.clone()),
            Purpose::CatchUp => {
                let round = self.unfinished.take().unwrap_or(self.contexts.round() + 1);
                self.contexts.begin(round);
                let old = here.rows.get(CATCH_UP_ROW)?;
                let new = Bytes::copy_from_slice(&round.to_le_bytes());
                here.rows.replace(CATCH_UP_ROW.to_vec(), old.as_ref(), Some(new));
                (Bytes::new(), self.contexts.left(&Span::all()))
            }
        };
        let at_least = if table.is_empty() { VersionVector::new() } else { here.applied.clone() };
        let subject = Subject { table, placement: self.placement, at_least };
        let catch_up = CatchUp::new(settings, self.me, sources, mode, left, random >> 1).of(subject);
        self.own_look = None;
        let (ahead, disturbed, look_mark) = (VecDeque::new(), Vec::new(), self.tail.mark());
        let unfinished = VecDeque::new();
        let work =
            Work { catch_up, purpose, source, ahead, ahead_bytes: 0, unfinished, look_mark, disturbed, steps: 0 };
        self.work = Some(work);
        Ok(())
    }

    /// Ends a catch-up that a restart or a table change interrupted, once all records lost in a crash have arrived
    /// again as entries. Received records are kept, and entries that they already include are skipped for them.
    pub(crate) fn leave_to_journal(&mut self, rows: &mut dyn Rows, applied: &VersionVector) -> Result<(), RowError> {
        if !self.contexts.repair_applied(rows, applied)? {
            return Ok(());
        }
        self.unfinished = None;
        let old = rows.get(CATCH_UP_ROW)?;
        rows.replace(CATCH_UP_ROW.to_vec(), old.as_ref(), None);
        Ok(())
    }

    /// Uses these peers as sources from now on, nearest first.
    pub(crate) fn set_sources(&mut self, sources: Vec<NodeId>) {
        if let Some(work) = &mut self.work {
            work.catch_up.set_sources(sources);
        }
    }

    /// Ends a transfer that is not a catch-up, and leaves the records as they are.
    pub(crate) fn abort_fill(&mut self) {
        if self.work.as_ref().is_some_and(|work| !work.is_catch_up()) {
            (self.work, self.own_look) = (None, None);
        }
    }

    /// Applies one op of an entry, except to cells whose range version covers that entry.
    pub(crate) fn apply_op(&self, rows: &mut dyn Rows, entry: &Entry, op: &Op) -> Result<(), RowError> {
        match op.key() {
            Some(key) if self.applies_fully(entry, key) => apply_op(rows, &entry.stamp(), op),
            Some(key) if self.includes(entry, key) => Ok(()),
            _ => apply_op_outside(rows, entry, op, &self.contexts),
        }
    }

    /// Like [`Ranges::apply_op`], for a slice of a deletion. Returns whether the deletion is complete.
    pub(crate) fn advance_deletion(
        &self,
        rows: &mut dyn Rows,
        (entry, op): (&Entry, &Op),
        deletion: &mut SlicedDeletion,
        rows_max: u64,
    ) -> Result<bool, RowError> {
        let Some(key) = op.key() else { return Ok(true) };
        let applies_fully = self.applies_fully(entry, key);
        if !applies_fully && self.includes(entry, key) {
            return Ok(true);
        }
        let open = |kind, field: &[u8]| applies_fully || !self.contexts.covers(&place_of(key, kind, field), entry.dot);
        deletion.advance(rows, &DeletionSlice { stamp: &entry.stamp(), op, open: &open, rows_max })
    }

    /// Whether every row of a key includes an entry already.
    fn includes(&self, entry: &Entry, key: &[u8]) -> bool {
        self.contexts.least(&[key_span(key)], &VersionVector::new()).covers(entry.dot)
    }

    /// Aborts all current work, because rows could not be read or the transfer must restart. A catch-up stays unfinished.
    pub(crate) fn interrupted(&mut self, rows: &dyn Rows) {
        (self.work, self.own_look, self.look) = (None, None, None);
        self.serving.look_ended();
        let unfinished = rows.get(CATCH_UP_ROW).ok().flatten();
        self.unfinished = unfinished.and_then(|bytes| Some(u64::from_le_bytes(bytes.as_ref().try_into().ok()?)));
    }

    /// Records an entry that was replayed from the journal at startup. `applied` is the vector before it.
    pub(crate) fn replayed(
        &mut self,
        rows: &mut dyn Rows,
        entry: &Entry,
        applied: &VersionVector,
    ) -> Result<(), RowError> {
        // A local write may depend on records that a crash lost.
        if entry.dot.replica.node() != self.me {
            return Ok(());
        }
        self.contexts.tear(rows, &self.alone.without(entry), applied)
    }

    /// Records an applied entry, local or remote. `bytes` is its approximate size. A large entry should be in an
    /// `Arc`, so that it is not copied.
    pub(crate) fn applied(&mut self, entry: &(impl Borrow<Entry> + Clone + Into<Arc<Entry>>), bytes: usize) {
        if self.work.is_some() || self.look.is_some() {
            match self.alone.without(entry.borrow()) {
                Cow::Borrowed(_) => self.tail.push(entry.clone(), bytes),
                Cow::Owned(rest) => self.tail.push(rest, bytes),
            }
        }
    }

    /// The range versions, and the tables to which they do not apply.
    pub(crate) fn versions(&self) -> (&Contexts, &Arc<Alone>) {
        (&self.contexts, &self.alone)
    }

    /// Whether an entry changes a key as it would without a transfer, because no received row of the key includes it.
    fn applies_fully(&self, entry: &Entry, key: &[u8]) -> bool {
        self.contexts.is_empty()
            || self.alone.has(key)
            || !self.contexts.most(&key_span(key), &VersionVector::new()).covers(entry.dot)
    }

    /// The version vector of the rows of these keys, if it is the same for all of them and none was lost in a crash.
    pub(crate) fn even_over<K: AsRef<[u8]>>(&self, keys: &[K], applied: &VersionVector) -> Option<VersionVector> {
        let mut common: Option<VersionVector> = None;
        for key in keys.iter().filter(|_| !self.contexts.is_empty()) {
            let span = key_span(key.as_ref());
            let alone = self.alone.has(key.as_ref());
            let (even, covered) = match alone {
                true => (span.clone(), applied.clone()),
                false => self.contexts.even(&span, applied),
            };
            let torn = self.contexts.is_torn(&span) && !alone;
            if torn || even.to != span.to || common.as_ref().is_some_and(|common| *common != covered) {
                return None;
            }
            common = Some(covered);
        }
        Some(common.unwrap_or_else(|| applied.clone()))
    }

    /// The vector of everything that a reader here may have seen.
    pub(crate) fn seen(&self, applied: &VersionVector) -> VersionVector {
        if self.contexts.is_empty() { applied.clone() } else { self.contexts.most(&Span::all(), applied) }
    }

    /// Whether this node stores tables that no other node has.
    pub(crate) fn has_tables_alone(&self) -> bool {
        !self.alone.is_empty()
    }

    /// Whether range versions exist that do not apply to all tables.
    fn is_apart(&self) -> bool {
        !self.contexts.is_empty() && self.has_tables_alone()
    }

    /// The vector of the records that a crash lost although local writes depend on them.
    pub(crate) fn owed(&self) -> VersionVector {
        self.contexts.owed(&Span::all())
    }

    /// Forgets the range versions that `applied` covers by now.
    pub(crate) fn settle(&mut self, rows: &mut dyn Rows, applied: &VersionVector) -> Result<(), RowError> {
        self.contexts.settle(rows, applied)
    }

    /// Handles a peer's message.
    pub(crate) fn hear(
        &mut self,
        now: Time,
        from: NodeId,
        message: RangeMessage,
        here: &mut Here<'_>,
        out: &mut Vec<Do>,
    ) -> Result<(), RowError> {
        match message {
            RangeMessage::Ask(ask) => {
                let answer = self.serving.ask(now, from, ask);
                out.extend(answer.map(|message| Do::Send { to: from, message }));
                Ok(())
            }
            RangeMessage::SumsAsk(ask) => {
                let vector = match self.is_apart() {
                    true => here.applied.clone(),
                    false => self.contexts.least(&[Span::all()], here.applied),
                };
                let (message, look) = self.serving.sums(now, from, &ask, &vector);
                out.push(Do::Send { to: from, message });
                if let Some((salt, bits)) = look {
                    let (tree, mark) = (MerkleTree::new(bits), self.tail.mark());
                    let (peer, table, overtaken) = (Some(from), ask.table, false);
                    self.look =
                        Some(Look { salt, table, tree, mark, next: DigestScan::new(salt), vector, overtaken, peer });
                }
                Ok(())
            }
            message => {
                self.work.iter_mut().for_each(|work| work.steps += 1);
                self.step(now, CatchUpInput::Message { from, message }, here, out)
            }
        }
    }

    /// Advances by a tick: scans some records, and answers and sends some requests.
    pub(crate) fn tick(&mut self, now: Time, here: &mut Here<'_>, out: &mut Vec<Do>) -> Result<(), RowError> {
        if self.is_idle() {
            return Ok(());
        }
        self.answer(now, here, out)?;
        self.take_ahead(here, out);
        if let Some(mut look) = self.look.take() {
            look.spoil_touched(&self.tail);
            match look.go_on(here)? {
                Ok(look) => self.look = Some(look),
                Err(look) => {
                    let look = self.disturb(look, here);
                    self.serving.looked(now, look.salt, look.tree, look.vector);
                }
            }
        }
        let looked = match self.own_look.take() {
            None => None,
            Some(look) => match look.go_on(here)? {
                Ok(look) => {
                    self.own_look = Some(look);
                    None
                }
                Err(look) => Some(look.tree),
            },
        };
        let input = looked.map_or(CatchUpInput::Tick, CatchUpInput::Looked);
        self.step(now, input, here, out)?;
        let of_work = self.work.as_ref().map_or_else(|| self.tail.mark(), |work| work.oldest_mark(self.tail.mark()));
        let of_look = self.look.as_ref().map_or(of_work, |look| look.mark);
        self.tail.release(of_work.min(of_look));
        Ok(())
    }

    /// Received records count as applied from now on, so rows scanned for a peer are newer than the vector with which
    /// that scan began.
    fn took_over(&mut self) {
        self.look.iter_mut().for_each(|look| look.overtaken = true);
    }
}

impl Purpose {
    /// The name of the transferred table; empty for all tables.
    fn table(&self) -> Bytes {
        match self {
            Purpose::CatchUp | Purpose::Compare | Purpose::RepairDisk(_) => Bytes::new(),
            Purpose::Fill(table) => table.clone(),
        }
    }
}

impl Work {
    fn is_catch_up(&self) -> bool {
        self.purpose == Purpose::CatchUp
    }

    /// The oldest mark after which the tail must still know all applied entries.
    fn oldest_mark(&self, now: u64) -> u64 {
        let asked = self.ahead.iter().map(|records| records.mark).chain(self.catch_up.oldest_mark());
        // Only a catch-up uses the equal ranges.
        let looked = (self.is_catch_up() && self.catch_up.is_comparing()).then_some(self.look_mark);
        asked.chain(looked).chain(self.unfinished.iter().map(Unfinished::mark)).min().unwrap_or(now)
    }
}

const CATCH_UP_ROW: &[u8] = b"m\0catch-up";
/// Bytes of received records that wait until everything that they contain is applied.
const AHEAD_BYTES_MAX: usize = 64 << 20;
/// Entries kept while requests are pending; at 20,000 writes/s of 200 bytes this is sixteen seconds.
const TAIL_BYTES_MAX: usize = 64 << 20;
/// A range with more cells is requested in full.
const KNOWN_CELLS_MAX: usize = 256;
/// Cells that one answer reads: a few milliseconds.
const CELLS_AT_ONCE: usize = 20_000;
/// Rows that one tick scans: a million in two seconds.
const ROWS_AT_ONCE: usize = 5_000;
