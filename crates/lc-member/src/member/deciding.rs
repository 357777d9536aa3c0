//! Writes of tables with a home: one node decides them, and the others pass them on to it.
//!
//! The asking node repeats a question until it is answered, so the deciding node remembers its outcomes until the asking one says that they have arrived.
//! Replies also stand in the entries. There the next process of the deciding node finds them, and, if that node is lost, the one that takes its place. Where
//! neither can tell whether a write was done, the answer is "unknown", and the write is never decided a second time.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use lc_core::{Level, NodeId, VersionVector};
use lc_crdt::Op;
use lc_db::{Again, Message, PassedOn, Reply, check_clears, decider_of};
use lc_journal::Position;
use lc_policy::Decider;
use lc_repl::Time;

use super::answered::mark_of;
use super::requests::{Delivered, Pending, Settled, Step, Ticket};
use super::{Member, Outgoing};
use crate::Label;
use crate::unsynced::key_hash;
use crate::wire::{self, Answer, Decide, Decided};

mod waiting;

use waiting::WaitsHere;

/// Writes that this node decides for others.
#[derive(Default)]
pub(super) struct Decisions {
    /// A random number of this process.
    process: u64,
    askers: BTreeMap<(NodeId, u64), Asker>,
    open: Vec<Open>,
    /// Commands that wait here for an element.
    waiting: Vec<WaitsHere>,
    /// Messages that writes decided for others publish.
    messages: Vec<Message>,
    /// The process of each node that last answered a question about a write.
    pub(super) deciders: BTreeMap<NodeId, u64>,
    /// Nodes that know which process decides here.
    pub(super) introduced: BTreeSet<NodeId>,
}

/// The questions of one process of another node.
#[derive(Default)]
struct Asker {
    settled_below: u64,
    known: BTreeMap<u64, Known>,
}

/// The state of a question that may still come again.
enum Known {
    /// This node did not decide it, up to this attempt. One that comes later or twice is void: the asker may have turned to another node.
    NotHere(u32),
    /// The answer is on its way.
    Decided,
    Answered(Bytes),
}

/// A write may have been done before.
struct NobodyKnows;

/// A decided write whose answer waits for the disk or for other nodes.
struct Open {
    to: NodeId,
    asker: u64,
    id: u64,
    made: Made,
    label: Label,
}

/// The outcome of a decided write, with the conditions under which it may be told.
struct Made {
    reply: Reply,
    entry: VersionVector,
    wait: Option<Position>,
    ticket: Option<Ticket>,
    held_by: u16,
}

impl Made {
    /// A reply of a command that has written nothing.
    fn nothing(reply: Reply) -> Made {
        Made { reply, entry: VersionVector::new(), wait: None, ticket: None, held_by: 0 }
    }
}

/// The place where a write is decided.
pub(super) enum Place {
    Here,
    There(NodeId, String),
    /// Nobody decides at the moment, or this node will once it has applied what was decided before.
    Nobody,
}

impl Decisions {
    pub(super) fn of_process(random: u64) -> Decisions {
        Decisions { process: random.max(1), ..Decisions::default() }
    }
}

impl Member {
    /// Refuses ops on keys that another node decides.
    pub(super) fn check_decides(&self, ops: &[Op]) -> Result<(), lc_db::Error> {
        if !self.tables.has_deciders() {
            return Ok(());
        }
        if ops.iter().any(|op| matches!(op, Op::Clear { .. })) {
            return check_clears(&self.tables);
        }
        match ops.iter().filter_map(Op::key).find(|key| !self.decides(key)) {
            None => Ok(()),
            Some(key) => Err(self.no_home(&[key])),
        }
    }

    /// Tells nodes in reach which process decides here. Otherwise one that asks again before it had any answer could not tell whether this node has started
    /// anew since it was asked first.
    pub(super) fn introduce(&mut self, out: &mut Vec<Outgoing>) {
        if !self.tables.has_deciders() {
            return;
        }
        let decisions = &mut self.exchange.decisions;
        for (to, _) in self.replicator.peers().filter(|(node, _)| self.replicator.is_up(*node)) {
            if decisions.introduced.insert(to) {
                let (by, outcome) = (decisions.process, Decided::NotHere { why: String::new(), attempt: 0 });
                out.push(Outgoing::metadata(to, wire::encode_answer(NO_QUESTION, &Answer::Decided { by, outcome })));
            }
        }
    }

    /// Whether this node decides writes of a key.
    pub(super) fn decides(&self, key: &[u8]) -> bool {
        matches!(self.place_of(&[key]), Ok(Place::Here))
    }

    pub(super) fn place_of(&self, keys: &[&[u8]]) -> Result<Place, lc_db::Error> {
        Ok(match decider_of(&self.tables, keys)? {
            Decider::Anybody => Place::Here,
            Decider::Node(node, region) if node != self.settings.node => Place::There(node, region.to_owned()),
            Decider::Node(..) if keys.iter().all(|key| self.has_floor(key) && self.may_decide(key)) => Place::Here,
            Decider::Node(..) | Decider::Changing => Place::Nobody,
        })
    }

    /// Whether this node decides writes of these keys, and nobody can have taken its place.
    pub fn check_place(&mut self, now: Time, keys: &[&[u8]]) -> Result<(), lc_db::Error> {
        self.note_time(now);
        match self.place_of(keys)? {
            Place::There(..) | Place::Nobody => Err(self.no_home(keys)),
            Place::Here => Ok(()),
        }
    }

    /// Whether everything is applied here that was decided under earlier deciders. The last entries of a removed node may never arrive.
    fn has_floor(&self, key: &[u8]) -> bool {
        let applied = self.replicator.applied();
        let has = |(replica, seq): (lc_core::ReplicaId, u64)| {
            applied.get(replica) >= seq || self.settings.left.contains(&replica.node())
        };
        // A node that decides in place of a removed one must also have the writes of that one which others have.
        let lacks_of_gone = || !self.settings.left.is_empty() && self.replicator.lacks_of(&self.settings.left);
        self.tables.floor(key).is_none_or(|floor| floor.iter().all(has)) && !lacks_of_gone()
    }

    /// Whether nobody can have taken this node's place for a key without its knowledge.
    fn may_decide(&self, key: &[u8]) -> bool {
        !self.tables.of_key(key).policy.failover.is_auto() || self.holds_lease()
    }

    /// Whether this node has the latest write of each of these keys, as far as any client has heard of it.
    pub(crate) fn check_latest(&self, keys: &[&[u8]]) -> Result<(), lc_db::Error> {
        match self.place_of(keys)? {
            Place::Here if self.holds_lease() => Ok(()),
            _ => Err(self.no_home(keys)),
        }
    }

    fn no_home(&self, keys: &[&[u8]]) -> lc_db::Error {
        let decides =
            || matches!(decider_of(&self.tables, keys), Ok(Decider::Node(node, _)) if node == self.settings.node);
        lc_db::Error::NoHome(match self.place_of(keys) {
            Ok(_) if decides() && !self.holds_lease() && self.tables.needs_leases() => {
                "this region decides this, but reaches no majority of regions, so another one may have taken its place; nothing was done".to_owned()
            }
            Ok(Place::There(_, region)) => format!("{region} decides this, and cannot be reached; nothing was done"),
            Ok(Place::Here | Place::Nobody) => {
                "another region is about to decide this; nothing was done: try again in a moment".to_owned()
            }
            Err(error) => return error,
        })
    }

    /// The next step of a write that was passed on, or waits until it is clear where it is decided.
    pub(super) fn next_of_write(&self, now: Time, ticket: Ticket, pending: &Pending, write: &PassedOn) -> Step {
        let keys = write.keys();
        let place = match self.place_of(&keys) {
            Ok(place) => place,
            Err(error) if pending.asked.is_empty() && !pending.is_again => return Step::Settle(Settled::Failed(error)),
            Err(_) => Place::Nobody,
        };
        // Another region may be about to take the place of a lost home.
        let is_replaced_soon = keys.iter().any(|key| self.tables.of_key(key).policy.failover.is_auto());
        let gives_up_at = pending.give_up_at + if is_replaced_soon { REPLACED_AFTER } else { Time::ZERO };
        let waits_until = if is_replaced_soon { gives_up_at } else { pending.wait_until };
        if now >= gives_up_at || now >= waits_until && pending.asked.is_empty() {
            return Step::Settle(Settled::Failed(match pending.asked.first() {
                None if pending.is_again => lost(),
                None => self.no_home(&keys),
                Some((node, _)) if write.is_read() => lc_db::Error::NoHome(format!(
                    "{} decides this, and has not answered in time: try again",
                    self.region_of(*node)
                )),
                Some((node, _)) => lc_db::Error::Unknown(format!(
                    "{} was asked to decide this write and has not answered within {} ms: it may have been done",
                    self.region_of(*node),
                    now.saturating_sub(pending.since).as_millis()
                )),
            }));
        }
        match (place, pending.asked.last()) {
            // A table with failover=manual is decided here without a lease, but its latest write may be another one's by now.
            (Place::Here, None) if write.is_read() && !self.holds_lease() => Step::Wait,
            (Place::Here, None) if pending.is_again => self.decide_again(ticket, pending, write),
            (Place::Here, None) => Step::Settle(Settled::Here(pending.delivered.clone())),
            (Place::There(node, _), None)
                if now >= pending.ask_from && self.replicator.is_up(node) && !self.seems_lost(now, node) =>
            {
                Step::Ask(node)
            }
            // The node that was asked is lost, and another one has taken its place.
            (Place::Here, Some(&(node, _))) if !self.is_heard(now, node) => self.decide_again(ticket, pending, write),
            (Place::There(other, _), Some(&(node, _))) if other != node && !self.is_heard(now, node) => {
                match write.is_repeatable() || self.tables.level() >= Level::ANSWERS {
                    true => Step::Ask(other),
                    false => Step::Settle(Settled::Failed(lost())),
                }
            }
            // Only the node that was asked knows whether it has decided the write.
            (_, Some(&(node, at))) if self.replicator.is_up(node) => {
                let patience = self.replicator.rtt(node).unwrap_or_default() * 2 + REPEATED_AFTER;
                if now.saturating_sub(at) >= patience { Step::Ask(node) } else { Step::Wait }
            }
            _ => Step::Wait,
        }
    }

    /// This node has taken the place of a lost one that was asked to decide a write.
    fn decide_again(&self, ticket: Ticket, pending: &Pending, write: &PassedOn) -> Step {
        let mark = mark_of(&write.keys(), self.exchange.requests.begin(), ticket.0);
        let again = if write.is_read() { None } else { self.again(pending.asked_first, pending.is_noted, mark) };
        if again.is_none() && !write.is_repeatable() {
            return Step::Settle(Settled::Failed(lost()));
        }
        Step::Settle(Settled::Here(Delivered { again: again.map(Box::new), ..pending.delivered.clone() }))
    }

    /// Decides a write for another node, once.
    pub(super) fn on_decide(
        &mut self,
        now: Time,
        wall_ms: u64,
        (to, id): (NodeId, u64),
        decide: &Decide,
        out: &mut Vec<Outgoing>,
    ) {
        self.note_time(now);
        let process = self.exchange.decisions.process;
        let asker = self.asker(to, decide);
        if id < asker.settled_below {
            return;
        }
        let answer = |outcome| wire::encode_answer(id, &Answer::Decided { by: process, outcome });
        match asker.known.get(&id) {
            Some(Known::Answered(frame)) => {
                return out.push(Outgoing { to, frame: frame.clone(), label: Label::of_command(&decide.write.keys()) });
            }
            Some(Known::Decided) => return,
            Some(Known::NotHere(attempt)) if decide.attempt <= *attempt => return,
            Some(Known::NotHere(_)) | None => {}
        }
        let again = match self.done_before(now, wall_ms, id, decide) {
            Ok(again) => again,
            Err(NobodyKnows) => return out.push(Outgoing::metadata(to, answer(Decided::Unknown))),
        };
        match self.decide_for(now, wall_ms, (id, decide), again.as_ref()) {
            Ok(made) if let Some(wait) = decide.write.waits(&made.reply) => {
                self.asker(to, decide).known.insert(id, Known::Decided);
                self.wait_here(now, (to, id), (decide, again), wait);
            }
            Ok(made) => {
                self.asker(to, decide).known.insert(id, Known::Decided);
                self.exchange.decisions.open.push(Open {
                    to,
                    asker: decide.asker,
                    id,
                    made,
                    label: Label::of_command(&decide.write.keys()),
                });
                self.answer_decided(out);
            }
            Err(why) => {
                let attempt = decide.attempt;
                self.asker(to, decide).known.insert(id, Known::NotHere(attempt));
                out.push(Outgoing::metadata(to, answer(Decided::NotHere { why: why.to_string(), attempt })));
            }
        }
    }

    /// For a question that a lost node, or an earlier process of this one, may have answered: all that is known of that.
    ///
    /// # Errors
    /// Nobody can tell whether the write was done.
    fn done_before(&self, now: Time, wall_ms: u64, id: u64, decide: &Decide) -> Result<Option<Again>, NobodyKnows> {
        if decide.repeated_to.is_none_or(|asked| asked == self.exchange.decisions.process) {
            return Ok(None);
        }
        let keys = decide.write.keys();
        let is_here = matches!(self.place_of(&keys), Ok(Place::Here));
        let (mark, asked_ms) = (mark_of(&keys, decide.asker, id), decide.asked_ms);
        let known = match decide.is_lost {
            // The question goes on to whoever decides now.
            true if !is_here => return Ok(None),
            true => {
                now.checked_sub(Time::from_millis(asked_ms)).and_then(|asked| self.again(asked, decide.is_noted, mark))
            }
            false if !is_here => None,
            false => self.again_here(self.clocks.right(wall_ms), asked_ms, decide.is_noted, mark),
        };
        match known {
            None if !is_here || !decide.write.is_repeatable() => Err(NobodyKnows),
            known => Ok(known),
        }
    }

    fn asker(&mut self, node: NodeId, decide: &Decide) -> &mut Asker {
        let askers = &mut self.exchange.decisions.askers;
        if !askers.contains_key(&(node, decide.asker)) {
            // A question of an earlier process cannot arrive once several later ones have asked.
            let of_node: Vec<_> = askers.keys().filter(|(other, _)| *other == node).copied().collect();
            if of_node.len() >= PROCESSES_KNOWN {
                askers.remove(&of_node[0]);
            }
        }
        let asker = askers.entry((node, decide.asker)).or_default();
        asker.settled_below = asker.settled_below.max(decide.settled_below);
        asker.known = asker.known.split_off(&asker.settled_below);
        asker
    }

    /// # Errors
    /// Nothing was done, and the write may be decided later, or elsewhere.
    fn decide_for(
        &mut self,
        now: Time,
        wall_ms: u64,
        (id, decide): (u64, &Decide),
        again: Option<&Again>,
    ) -> Result<Made, lc_db::Error> {
        let write = &decide.write;
        let done = Made::nothing;
        let keys = write.keys();
        if !matches!(self.place_of(&keys)?, Place::Here) {
            return Err(self.no_home(&keys));
        }
        self.health.answers_clients().map_err(lc_db::Error::NoHome)?;
        let nodes = self.settings.peers.iter().map(|peer| peer.node).chain([self.settings.node]);
        let nodes: Vec<NodeId> = nodes.collect();
        let (regions, zones) = (self.region_count_of(&nodes), self.zone_count_of(&nodes));
        let promise = match write.promise(&self.tables, regions, &self.settings.region, zones) {
            Ok(promise) => promise,
            Err(error) => return Ok(done(Reply::Error(error))),
        };
        let was_done = again.is_some_and(|again| again.reply.is_some());
        let was_written = |(key, _): &(Bytes, u128)| self.exchange.recently.is_changed(key_hash(key), &write.seen);
        match write.is_unchanged(&self.records, self.clocks.right(wall_ms)) {
            // A transaction that a lost node has carried out has changed the watched keys itself.
            _ if was_done => {}
            // A node of an earlier release does not say what it has seen.
            Ok(true) if !write.seen.is_empty() && write.watched.iter().any(was_written) => {
                return Ok(done(Reply::NilArray));
            }
            Ok(true) => {}
            Ok(false) => return Ok(done(Reply::NilArray)),
            Err(error) => return Ok(done(Reply::Error(error))),
        }
        if write.is_read() {
            self.check_latest(&keys)?;
        }
        let (before, mut messages) = (self.last_dot(), Vec::new());
        let mark = mark_of(&keys, decide.asker, id);
        let is_noted = decide.is_noted || self.tables.level() >= Level::ANSWERS;
        let (outcome, wait) = self.write(wall_ms, id ^ self.exchange.decisions.process, &mut |txn| {
            let reply = write.answer(txn, Some(&*mark).filter(|_| is_noted), again);
            messages = txn.take_messages();
            reply
        });
        if outcome.is_ok() {
            self.exchange.decisions.messages.extend(messages);
        }
        let reply = match outcome {
            Err(error @ (lc_db::Error::JournalFull { .. } | lc_db::Error::NoHome(_))) => return Err(error),
            outcome => outcome.into(),
        };
        let dot = self.last_dot();
        if dot == before {
            // Neither a read nor the reply to a repeated request may tell what could vanish with this region.
            let tells_again = write.is_repeatable() || again.is_some();
            let promise = promise.filter(|promise| tells_again && !self.has_copies(promise));
            let ticket = promise.map(|promise| self.hold(now, dot, promise));
            return Ok(Made { wait, ticket, ..done(reply) });
        }
        let ticket = promise.map(|promise| self.hold(now, dot, promise));
        let entry = [(dot.replica, dot.seq)].into_iter().collect();
        Ok(Made { reply, entry, wait, ticket, held_by: 1 })
    }

    /// Takes the messages of writes that were decided for others since the last call.
    pub fn take_messages(&mut self) -> Vec<Message> {
        std::mem::take(&mut self.exchange.decisions.messages)
    }

    /// Takes note of decided writes that enough nodes have by now, or not in time.
    pub(super) fn settle_decisions(&mut self, out: &mut Vec<Outgoing>) {
        let mut settled = false;
        for Open { made, .. } in &mut self.exchange.decisions.open {
            match made.ticket.and_then(|ticket| self.exchange.requests.take(ticket)) {
                None => continue,
                Some(Settled::Held(delivered)) => made.held_by = delivered.copies as u16,
                Some(Settled::NotHeld(error, delivered)) => {
                    (made.reply, made.held_by) = (Reply::Error(error), delivered.copies as u16);
                }
                Some(Settled::Failed(error)) => made.reply = Reply::Error(error),
                Some(_) => {}
            }
            (made.ticket, settled) = (None, true);
        }
        if settled {
            self.answer_decided(out);
        }
    }

    /// Sends the outcomes of writes that are durable, and that enough nodes have.
    pub(super) fn answer_decided(&mut self, out: &mut Vec<Outgoing>) {
        let (durable, decisions) = (self.write_path.journal.durable(), &mut self.exchange.decisions);
        let is_ready =
            |open: &mut Open| open.made.ticket.is_none() && open.made.wait.is_none_or(|wait| wait <= durable);
        for open in decisions.open.extract_if(.., is_ready).collect::<Vec<_>>() {
            let Open { to, asker, id, label, made: Made { reply, entry, held_by, .. } } = open;
            let outcome = Decided::Reply { reply, entry, held_by };
            let frame = wire::encode_answer(id, &Answer::Decided { by: decisions.process, outcome });
            if let Some(asker) = decisions.askers.get_mut(&(to, asker)) {
                let unknown =
                    || wire::encode_answer(id, &Answer::Decided { by: decisions.process, outcome: Decided::Unknown });
                let kept = if frame.len() <= KEPT_BYTES_MAX { frame.clone() } else { unknown() };
                asker.known.insert(id, Known::Answered(kept));
            }
            out.push(Outgoing { to, frame, label });
        }
    }

    /// Whether a node waits for the outcome of a write that is not durable yet.
    pub(super) fn decides_for_others(&self) -> bool {
        self.exchange.decisions.open.iter().any(|open| open.made.wait.is_some())
    }
}

/// The outcome of a write that a lost node was asked to decide, if no other one can tell.
fn lost() -> lc_db::Error {
    lc_db::Error::Unknown("the region that was asked to decide this write is lost: it may have been done".to_owned())
}

/// Requests have numbers above it.
const NO_QUESTION: u64 = 0;
/// A question is repeated after two round trips and this.
const REPEATED_AFTER: Time = Time::from_millis(200);
/// How long it takes until another node decides in place of a lost one. Writes wait that much longer.
const REPLACED_AFTER: Time = Time::from_secs(3);
/// The number of processes of one node whose questions are told from repeated ones.
const PROCESSES_KNOWN: usize = 4;
/// An answer above this is not kept: asked for again, its outcome is unknown.
const KEPT_BYTES_MAX: usize = 64 << 10;
