//! The receiving side of a state transfer: requests range after range until every range is installed or known to be
//! equal.

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;
use lc_core::{Hlc, NodeId, Span, VersionVector};

use super::compare::Compare;
use super::message::{RangeAnswer, RangeAsk, RangeMessage, RangeRows, Sums};
use super::pace::Pace;
use super::tree::{MerkleTree, hash_of};
use crate::Time;

#[cfg(test)]
mod tests;

/// Times and sizes of a receiver.
#[derive(Clone, Copy, Debug)]
pub struct CatchUpSettings {
    /// Most bytes of records that may be requested and still outstanding; 1 Gbit/s over a round trip of 160 ms is 20
    /// MB.
    pub window_bytes: usize,
    /// Bytes of records in one answer: the amount that a sender reads without doing anything else.
    pub answer_bytes: usize,
    /// Most bytes of records received per second; 0: no limit.
    pub bytes_per_second: u64,
    /// How long to wait for an answer before the request is repeated.
    pub timeout: Time,
    /// The number of ranges into which all keys are cut at first; they are requested side by side.
    pub lanes: u32,
    /// The part of an answer's time that is due to distance, and not to a queue. Zero except on remote nodes.
    pub round_trip: Time,
}

impl Default for CatchUpSettings {
    fn default() -> CatchUpSettings {
        CatchUpSettings {
            window_bytes: 32 << 20,
            answer_bytes: 256 << 10,
            bytes_per_second: 0,
            timeout: Time::from_secs(5),
            lanes: 128,
            round_trip: Time::ZERO,
        }
    }
}

/// The records that a catch-up transfers.
#[derive(Clone, Debug, Default)]
pub struct Subject {
    /// Only records of this table; empty: of every table that both regions may have.
    pub table: Bytes,
    /// The catalogue's version at which a placement changed last. When a placement changes again, the catch-up has to
    /// start over.
    pub placement: u64,
    /// The entries that a sender must have applied before its records count. This region applied them before it was to
    /// have the table, so it has no records of them, and equal records would prove nothing.
    pub at_least: VersionVector,
}

/// How a catch-up finds the records to transfer.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Mode {
    /// Every record is sent.
    Whole,
    /// Only differing records are sent: both sides scan all their records first. `bits` by [`MerkleTree::bits_for`].
    Differences {
        /// A fresh random number.
        salt: u64,
        /// The length of the hash prefix that defines a smallest range, in bits.
        bits: u8,
    },
}

/// The receiver's own state, which its requests depend on.
pub trait Ground {
    /// The entries covered anywhere in these ranges.
    fn covered(&self, spans: &[Span]) -> VersionVector;

    /// The entries that a sender must have, so that its records of these ranges can be merged with the receiver's.
    fn owed(&self, spans: &[Span]) -> VersionVector {
        let _ = spans;
        VersionVector::new()
    }

    /// Whether a crash lost records on which later writes of this region were based, so that no peer can get these
    /// ranges from here.
    fn is_torn(&self) -> bool {
        false
    }

    /// A mark for the current moment: entries applied after it are applied again over the records that arrive.
    fn mark(&self) -> u64;

    /// Fingerprints of the cells in a range that `peer` may have too, and their positions; `None` if there are too
    /// many.
    fn known(&self, peer: NodeId, span: &Span, salt: u64) -> Option<(Bytes, Vec<Bytes>)>;

    /// Whether a peer that has applied only `theirs` can no longer get the entries applied here from any journal.
    fn strands(&self, theirs: &VersionVector) -> bool;
}

/// The inputs of a receiver.
#[derive(Debug)]
pub enum CatchUpInput {
    /// Time passed. About every 10 ms.
    Tick,
    /// A message arrived.
    Message {
        /// The peer that sent the message.
        from: NodeId,
        /// The message.
        message: RangeMessage,
    },
    /// The scan of all records that [`CatchUpOutput::Look`] requested is complete.
    Looked(MerkleTree),
}

/// The actions of a receiver.
#[derive(Clone, PartialEq, Debug)]
pub enum CatchUpOutput {
    /// Send a message; it may get lost.
    Send {
        /// The peer that the message goes to.
        to: NodeId,
        /// The message.
        message: RangeMessage,
    },
    /// Scan all records, and sum up their digests.
    Look {
        /// The salt of the digests.
        salt: u64,
        /// The length of the hash prefix that defines a smallest range, in bits.
        bits: u8,
    },
    /// Both sides have the same records in these ranges: cover the ranges with this vector. Issued after an answer with
    /// records, because its stamp is later than every entry in the vector.
    Equal {
        /// The equal ranges.
        spans: Vec<Span>,
        /// The entries that the sender had applied.
        vector: VersionVector,
    },
    /// Install records. If they cannot be installed, call [`CatchUp::put_back`].
    Install(Install),
    /// Nothing is left to transfer. Issued once.
    Done,
}

/// Records to be installed.
#[derive(Clone, PartialEq, Debug)]
pub struct Install {
    /// The peer that sent the records.
    pub from: NodeId,
    /// The ranges; with each the positions of the cells whose fingerprints the request contained.
    pub spans: Vec<(Span, Vec<Bytes>)>,
    /// The entries that the sender had applied.
    pub vector: VersionVector,
    /// The latest stamp that the sender has seen.
    pub hlc: Hlc,
    /// The records.
    pub rows: Bytes,
    /// The entries covered here when the records were requested.
    pub at_least: VersionVector,
    /// The mark of the moment when the records were requested.
    pub mark: u64,
    /// The records are to be merged: neither side has all entries of the other.
    pub merges: bool,
}

/// Progress of a catch-up.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Progress {
    /// Bytes of records received.
    pub bytes: u64,
    /// Ranges installed.
    pub ranges: u64,
    /// Requests repeated because no answer came.
    pub repeated: u64,
    /// Ranges left; each may be large or small.
    pub left: usize,
}

/// A catch-up in progress. After a restart it continues with the ranges that have no context yet.
#[derive(Debug)]
pub struct CatchUp {
    settings: CatchUpSettings,
    me: NodeId,
    subject: Subject,
    sources: Vec<NodeId>,
    turn: usize,
    mode: Mode,
    looking: bool,
    /// The comparison has not yet determined which ranges differ.
    comparing: bool,
    compare: Option<Compare>,
    todo: VecDeque<Span>,
    compared: Option<Compared>,
    /// How many sources in a row answered that they lack entries of this region.
    behind: usize,
    /// How many hashes were left to transfer when the comparison ended, or at the start if there was none.
    begun: u64,
    asked: BTreeMap<u64, Asked>,
    /// Most bytes requested and outstanding: about the amount that arrives within a second.
    window_bytes: usize,
    narrowed: Time,
    /// When the last answer arrived, and when the newest answered request was sent.
    heard: Time,
    heard_asked_at: Time,
    next_id: u64,
    pace: Pace,
    silent: u32,
    not_before: Time,
    merges: bool,
    done: bool,
    progress: Progress,
}

/// The result of a comparison with one peer.
#[derive(Debug)]
struct Compared {
    with: NodeId,
    /// The entries that the compared peer had. Records from other peers must include these entries too. Otherwise the equal
    /// ranges would fall behind, and with them the vector of the whole region.
    had: VersionVector,
    /// The equal ranges. They are covered with `had` once an answer gives the latest stamp in it: later writes over
    /// these ranges need later stamps.
    equal: Vec<Span>,
}

#[derive(Debug)]
struct Asked {
    to: NodeId,
    at: Time,
    spans: Vec<(Span, Vec<Bytes>)>,
    at_least: VersionVector,
    mark: u64,
    merges: bool,
}

impl CatchUp {
    /// Transfers the ranges in `left` from one of `sources`, nearest first. `first_id` is the id of the first request.
    /// Each run of this node starts at another id, so that late answers to an earlier run are not mistaken for new
    /// ones.
    pub fn new(
        settings: CatchUpSettings,
        me: NodeId,
        sources: Vec<NodeId>,
        mode: Mode,
        left: Vec<Span>,
        first_id: u64,
    ) -> CatchUp {
        let todo = match mode {
            Mode::Whole => in_lanes(&left, settings.lanes),
            Mode::Differences { .. } => VecDeque::new(),
        };
        CatchUp {
            settings,
            me,
            subject: Subject::default(),
            sources,
            turn: 0,
            mode,
            looking: false,
            comparing: mode != Mode::Whole,
            compare: None,
            compared: None,
            behind: 0,
            begun: todo.iter().map(width).sum(),
            todo,
            asked: BTreeMap::new(),
            window_bytes: (4 * settings.answer_bytes).min(settings.window_bytes),
            narrowed: Time::ZERO,
            heard: Time::ZERO,
            heard_asked_at: Time::ZERO,
            next_id: first_id,
            pace: Pace::new(settings.bytes_per_second),
            silent: 0,
            not_before: Time::ZERO,
            merges: false,
            done: false,
            progress: Progress::default(),
        }
    }

    /// Limits the catch-up to these records.
    pub fn of(self, subject: Subject) -> CatchUp {
        CatchUp { subject, ..self }
    }

    /// Advances by one input. Never blocks; `now` is the only time it knows.
    pub fn step(&mut self, now: Time, input: CatchUpInput, ground: &dyn Ground, out: &mut Vec<CatchUpOutput>) {
        match input {
            CatchUpInput::Tick => self.repeat(now),
            CatchUpInput::Looked(tree) => {
                if let Mode::Differences { salt, .. } = self.mode {
                    self.compare = Some(Compare::new(self.subject.clone(), salt, tree));
                }
            }
            CatchUpInput::Message { message: RangeMessage::Answer { id, answer }, from } => {
                self.on_answer(now, from, id, answer, ground, out);
            }
            CatchUpInput::Message { message: RangeMessage::Sums(sums), from } => self.on_sums(from, &sums),
            // Requests are handled by `Serving`.
            CatchUpInput::Message { .. } => {}
        }
        self.go_on(now, ground, out);
    }

    /// Requests these ranges again, because they could not be installed.
    pub fn put_back(&mut self, spans: impl IntoIterator<Item = Span>) {
        spans.into_iter().for_each(|span| self.todo.push_front(span));
        self.done = false;
    }

    /// The ranges that an answer would install; none if its request is not outstanding.
    pub fn answered_spans(&self, id: u64, rows: &RangeRows) -> Vec<Span> {
        let asked = self.asked.get(&id).map_or(&[][..], |asked| &asked.spans);
        let mut spans = asked.iter().map(|(span, _)| span);
        let mut answered: Vec<Span> = spans.by_ref().take(rows.whole as usize).cloned().collect();
        let cut = spans.next().filter(|span| ends_within(span, &rows.cut));
        answered.extend(cut.map(|span| Span { from: span.from.clone(), to: rows.cut.clone() }));
        answered
    }

    /// Sends further requests to these peers, nearest first.
    pub fn set_sources(&mut self, sources: Vec<NodeId>) {
        self.sources = sources;
    }

    /// The oldest mark of an outstanding request; entries before it need not be kept.
    pub fn oldest_mark(&self) -> Option<u64> {
        self.asked.values().map(|asked| asked.mark).min()
    }

    /// Whether the comparison is still running, or equal ranges have not been reported yet.
    pub fn is_comparing(&self) -> bool {
        self.comparing || self.has_equal()
    }

    fn has_equal(&self) -> bool {
        self.compared.as_ref().is_some_and(|compared| !compared.equal.is_empty())
    }

    /// Discards the comparison: its equal ranges are requested like all others.
    fn forget_compared(&mut self) {
        self.todo.extend(self.compared.take().into_iter().flat_map(|compared| compared.equal));
    }

    /// The progress so far.
    pub fn progress(&self) -> Progress {
        Progress {
            left: self.todo.len() + self.asked.values().map(|asked| asked.spans.len()).sum::<usize>(),
            ..self.progress
        }
    }

    /// The share of the work that is left, from 0 to 1. Hashes are spread evenly, so it is the share of the records
    /// too. `None` until the comparison has ended.
    pub fn share_left(&self) -> Option<f64> {
        let asked = self.asked.values().flat_map(|asked| asked.spans.iter().map(|(span, _)| span));
        let left: u64 = self.todo.iter().chain(asked).map(width).sum();
        (!self.comparing).then(|| (left as f64 / self.begun.max(1) as f64).min(1.0))
    }

    /// Whether nothing is left.
    pub fn is_done(&self) -> bool {
        self.done
    }

    /// The peer that receives the next request.
    pub fn source(&self) -> Option<NodeId> {
        self.sources.get(self.turn % self.sources.len().max(1)).copied()
    }

    /// Withdraws requests that stayed unanswered; after several rounds the next source is asked. On a slow link answers
    /// arrive one after the other, so a request waits for as long as answers to earlier ones keep arriving: a repeated
    /// request would queue behind all of them, and its answer would be late as well.
    fn repeat(&mut self, now: Time) {
        let timeout = (self.settings.timeout + self.settings.round_trip * 2) * (1 << self.silent.min(4));
        let (heard, heard_asked_at) = (self.heard, self.heard_asked_at);
        let is_late = |asked: &Asked| {
            let overtaken = heard_asked_at.saturating_sub(asked.at) >= timeout;
            overtaken || now.saturating_sub(asked.at.max(heard)) >= timeout
        };
        let late: Vec<u64> = self.asked.iter().filter(|(_, asked)| is_late(asked)).map(|(id, _)| *id).collect();
        if late.is_empty() {
            return;
        }
        self.progress.repeated += late.len() as u64;
        self.silent += 1;
        if self.silent.is_multiple_of(SILENCES) {
            self.turn += 1;
        }
        for asked in late.iter().filter_map(|id| self.asked.remove(id)).collect::<Vec<_>>() {
            self.take_back(asked);
        }
    }

    fn take_back(&mut self, asked: Asked) {
        self.put_back(asked.spans.into_iter().rev().map(|(span, _)| span));
    }

    fn on_answer(
        &mut self,
        now: Time,
        from: NodeId,
        id: u64,
        answer: RangeAnswer,
        ground: &dyn Ground,
        out: &mut Vec<CatchUpOutput>,
    ) {
        // Ignore a doubled answer, and an answer to a withdrawn request.
        if self.asked.get(&id).is_none_or(|asked| asked.to != from) {
            return;
        }
        let Some(asked) = self.asked.remove(&id) else { return };
        (self.heard, self.heard_asked_at) = (now, self.heard_asked_at.max(asked.at));
        self.fit_window(now, asked.at);
        match answer {
            RangeAnswer::Rows(rows) => {
                self.behind = 0;
                self.on_rows(from, asked, rows, out);
            }
            RangeAnswer::Busy => {
                self.take_back(asked);
                self.not_before = now + self.settings.timeout / 8;
            }
            RangeAnswer::Behind { applied, catching_up } => {
                if asked.merges && self.compared.as_ref().is_some_and(|compared| compared.with == from) {
                    // The compared peer has lost entries that it had during the comparison.
                    self.forget_compared();
                }
                self.take_back(asked);
                // If two regions need records from each other, the one with the lower node id goes first. Afterwards it
                // has every entry that the other one asks for.
                let goes_first = !catching_up || self.me < from || ground.is_torn();
                self.behind += 1;
                // Merge only if no source has every entry of this region. A merging region keeps asking the other
                // sources in turn: the stranded peer may need its records just as much.
                self.merges |= ground.strands(&applied) && goes_first && self.behind >= self.sources.len();
                // Further answers of the same peer must not lead back to it.
                self.turn += usize::from(self.source() == Some(from));
                self.not_before = now + self.settings.timeout / 8;
            }
        }
    }

    /// Widens the window while answers arrive at once, and narrows it when they were queued on the way.
    fn fit_window(&mut self, now: Time, asked_at: Time) {
        let (took, answer) = (now.saturating_sub(asked_at + self.settings.round_trip), self.settings.answer_bytes);
        if took < QUEUED_FOR {
            self.window_bytes = (self.window_bytes + 2 * answer).min(self.settings.window_bytes);
        } else if took > QUEUED_FOR * 2 && asked_at >= self.narrowed {
            self.window_bytes = (self.window_bytes / 2).max(answer.min(self.settings.window_bytes));
            self.narrowed = now;
        }
    }

    fn on_rows(&mut self, from: NodeId, asked: Asked, rows: RangeRows, out: &mut Vec<CatchUpOutput>) {
        self.silent = 0;
        let RangeRows { vector, hlc, whole, cut, rows, .. } = rows;
        let (at_least, mark, merges) = (asked.at_least, asked.mark, asked.merges);
        let mut spans = asked.spans;
        self.tell_equal(from, &vector, out);
        if spans.is_empty() {
            // The request was only for the latest stamp, not for records.
            return;
        }
        let mut left: Vec<(Span, Vec<Bytes>)> = spans.split_off((whole as usize).min(spans.len()));
        if let Some((first, known)) = left.first_mut().filter(|(span, _)| ends_within(span, &cut)) {
            spans.push((Span { from: first.from.clone(), to: cut.clone() }, known.clone()));
            first.from = cut;
        }
        self.put_back(left.into_iter().rev().map(|(span, _)| span));
        self.pace.spend(rows.len());
        self.progress.bytes += rows.len() as u64;
        self.progress.ranges += spans.len() as u64;
        if !vector.covers_all(&at_least) {
            // The sender lacks entries that the request demanded.
            self.put_back(spans.into_iter().rev().map(|(span, _)| span));
        } else if !spans.is_empty() {
            out.push(CatchUpOutput::Install(Install { from, spans, vector, hlc, rows, at_least, mark, merges }));
        }
    }

    /// Reports equal ranges once an answer's stamp covers them: from the compared peer, or from a peer that has all of
    /// its entries.
    fn tell_equal(&mut self, from: NodeId, vector: &VersionVector, out: &mut Vec<CatchUpOutput>) {
        let Some(Compared { with, had, equal }) = &mut self.compared else { return };
        if !equal.is_empty() && (*with == from || vector.covers_all(had)) {
            out.push(CatchUpOutput::Equal { spans: std::mem::take(equal), vector: had.clone() });
        }
    }

    fn on_sums(&mut self, from: NodeId, sums: &Sums) {
        let Some(compare) = self.compare.as_mut().filter(|_| self.sources.contains(&from)) else { return };
        let Some((found, vector)) = compare.take(sums) else { return };
        if self.compared.take_if(|compared| (compared.with, &compared.had) != (from, &vector)).is_some() {
            // Ranges equal to one peer may differ from another peer, or from a newer scan of the same peer.
            compare.reset();
            return;
        }
        let compared = self.compared.get_or_insert(Compared { with: from, had: vector, equal: Vec::new() });
        compared.equal.extend(found.equal);
        if let Some(differ) = found.differ {
            self.compare = None;
            self.comparing = false;
            self.begun = differ.iter().map(width).sum();
            self.todo.extend(differ);
        }
    }

    fn go_on(&mut self, now: Time, ground: &dyn Ground, out: &mut Vec<CatchUpOutput>) {
        let Some(to) = self.source() else { return };
        if let Mode::Differences { salt, bits } = self.mode
            && !std::mem::replace(&mut self.looking, true)
        {
            out.push(CatchUpOutput::Look { salt, bits });
        }
        if let Some(compare) = &mut self.compare
            && let Some(ask) = compare.ask(now, self.settings.timeout / 16)
        {
            out.push(CatchUpOutput::Send { to, message: RangeMessage::SumsAsk(ask) });
        }
        if self.compared.as_ref().is_some_and(|compared| !self.sources.contains(&compared.with)) {
            self.forget_compared();
        }
        let mut cells_left = FINGERPRINTS_AT_ONCE;
        while cells_left > 0
            && self.has_question()
            && now >= self.not_before
            && self.has_space()
            && self.pace.allows(now)
        {
            let message = RangeMessage::Ask(self.ask(now, to, ground, &mut cells_left));
            out.push(CatchUpOutput::Send { to, message });
        }
        let nothing_left = self.todo.is_empty() && self.asked.is_empty() && !self.is_comparing();
        if nothing_left && !std::mem::replace(&mut self.done, true) {
            out.push(CatchUpOutput::Done);
        }
    }

    /// If no range differs, one request remains: it asks for no records, only for the latest stamp of the equal ranges.
    fn has_question(&self) -> bool {
        !self.todo.is_empty() || !self.comparing && self.asked.is_empty() && self.has_equal()
    }

    fn has_space(&self) -> bool {
        self.asked.len() * self.settings.answer_bytes < self.window_bytes
    }

    /// How many of the next ranges share a request because they lie in one key. After a refusal by every source they
    /// are requested singly, because each source may lack another one.
    fn spans_of_next_key(&self) -> usize {
        let hash = self.todo.front().map(|span| hash_of(&span.from)).filter(|_| self.behind < self.sources.len());
        let is_within = |span: &&Span| [&span.from, &span.to].iter().all(|place| Some(hash_of(place)) == hash);
        self.todo.iter().take(SPANS_AT_ONCE).take_while(is_within).count().max(1)
    }

    /// Makes a request for the next ranges. It takes no further range once `cells_left` cells were read.
    fn ask(&mut self, now: Time, to: NodeId, ground: &dyn Ground, cells_left: &mut usize) -> RangeAsk {
        let (count, salt) = match self.mode {
            Mode::Whole => (self.spans_of_next_key(), 0),
            Mode::Differences { salt, .. } => (SPANS_AT_ONCE, salt),
        };
        let mut spans = in_order(self.todo.drain(..count.min(self.todo.len())).collect());
        let known = spans.iter().map_while(|span| match self.mode {
            Mode::Whole => Some(Default::default()),
            Mode::Differences { .. } if *cells_left == 0 => None,
            Mode::Differences { .. } => {
                let known = ground.known(to, span, salt);
                let cells = known.as_ref().map_or(CELLS_OF_LARGE_SPAN, |(_, places)| places.len() + 1);
                *cells_left = cells_left.saturating_sub(cells);
                Some(known.unwrap_or_default())
            }
        });
        let known: Vec<(Bytes, Vec<Bytes>)> = known.collect();
        spans.drain(known.len()..).rev().for_each(|span| self.todo.push_front(span));
        let mut at_least = match self.merges {
            _ if spans.is_empty() => VersionVector::new(),
            true => ground.owed(&spans),
            false => ground.covered(&spans),
        };
        self.compared.iter().for_each(|compared| at_least.merge(&compared.had));
        let id = self.next_id;
        self.next_id += 1;
        let bytes_max = self.settings.answer_bytes as u32;
        let (prints, places): (Vec<Bytes>, Vec<Vec<Bytes>>) = known.into_iter().unzip();
        let asked = spans.iter().cloned().zip(prints).collect();
        let (table, placement) = (self.subject.table.clone(), self.subject.placement);
        let ask = RangeAsk { id, table, salt, at_least: at_least.clone(), bytes_max, spans: asked, placement };
        let spans = spans.into_iter().zip(places).collect();
        let asked = Asked { to, at: now, spans, at_least, mark: ground.mark(), merges: self.merges };
        self.asked.insert(id, asked);
        ask
    }
}

/// Whether an answer that ends at `cut` has a part of this range. One that is full at the range's first cell has none.
fn ends_within(span: &Span, cut: &Bytes) -> bool {
    *cut > span.from && span.contains(cut)
}

/// Sorts the ranges and removes duplicates, because senders read records in order and each once. A range that was put
/// back may be queued twice, and after ranges that follow it.
fn in_order(mut spans: Vec<Span>) -> Vec<Span> {
    spans.sort_by(|one, other| one.from.cmp(&other.from));
    spans.dedup_by(|next, last| {
        let overlaps = last.ends_after(&next.from);
        if overlaps && !last.to.is_empty() && (next.to.is_empty() || next.to > last.to) {
            last.to = next.to.clone();
        }
        overlaps
    });
    spans
}

/// Cuts ranges at evenly spread hashes.
fn in_lanes(left: &[Span], lanes: u32) -> VecDeque<Span> {
    let bits = (u32::BITS - lanes.max(1).leading_zeros() - 1).min(16) as u8;
    let lane_of = |hash: u32| (u64::from(hash) >> (32 - bits)) as u32;
    let mut parts = VecDeque::new();
    for span in left {
        let last = if span.to.is_empty() { u32::MAX } else { hash_of(&span.to) };
        // A position that is shorter than a hash sorts before the lane of that hash.
        let lanes = lane_of(hash_of(&span.from)).saturating_sub(1)..=lane_of(last);
        parts.extend(lanes.filter_map(|lane| span.meet(&MerkleTree::span(bits, lane))));
    }
    parts
}

/// The number of hashes in a range; at least 1.
fn width(span: &Span) -> u64 {
    let end = if span.to.is_empty() { 1 << 32 } else { u64::from(hash_of(&span.to)) };
    end.saturating_sub(u64::from(hash_of(&span.from))).max(1)
}

/// Differing ranges are small, so one request asks for up to this many.
const SPANS_AT_ONCE: usize = 128;
/// The cells that one step reads for fingerprints: a few milliseconds.
const FINGERPRINTS_AT_ONCE: usize = 4096;
/// About the cells that are read before a range is found to have too many for fingerprints.
const CELLS_OF_LARGE_SPAN: usize = 256;
/// An answer that takes longer was queued on the way, and the entries of new writes queue behind it.
const QUEUED_FOR: Time = Time::from_millis(1000);
/// After this many rounds without an answer the next source is asked.
const SILENCES: u32 = 3;
