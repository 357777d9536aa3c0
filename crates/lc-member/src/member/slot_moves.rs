//! A member's part in a move of slots between two shards. docs/internals/slot-moves.md has the protocol.
//!
//! Input: the catalogue's record of the move, messages of the other shard, ticks. Output: messages, entries, and a
//! [`proposal`] for the catalogue. Which commands must wait follows from the record alone, so it survives a restart.

mod changed_keys;
mod deletion;
mod export;
mod import;
mod message;
mod slot_index;

use lc_core::{Hlc, ReplicaId};
use lc_crdt::{Op, RowError};
use lc_db::{Error, Reply};
use lc_policy::{
    LastEntries, MovePhase, MoveReport, MoveStep, SlotMove, SlotMoves, SlotSet, Tables, sql_database, sql_table,
};
use lc_repl::{Replicator, Time};

use super::shard_messages::{self, Recipient, Sender, Topic};
use super::slices::batches::Received;
use super::{Member, forwarding};
use crate::{Outgoing, Settings, Write};
pub(crate) use changed_keys::ChangedKeys;
use deletion::Deletion;
use export::Export;
use import::Import;
use message::Message;
pub(crate) use slot_index::SlotIndex;

/// What a member keeps in memory about the running move.
#[derive(Default)]
pub(crate) struct Mover {
    /// The move's id and phase, and when this process first saw them.
    phase: Option<(u64, MovePhase)>,
    since: Time,
    /// When the record is next sent to the other shard.
    announce_at: Time,
    /// The corrected time of the last tick, Unix ms.
    now_ms: u64,
    /// Both begin before any record is sent. A process that starts later has neither, and so aborts the move.
    export: Option<Export>,
    import: Option<Import>,
    deletion: Deletion,
    /// Why this node wants to abort the move.
    failure: Option<String>,
    /// Whether the pause has lasted so long that reads fail instead of waiting.
    is_overdue: bool,
    /// Another shard's record, until the catalogue has taken it.
    heard: Option<(u16, SlotMove)>,
}

impl Mover {
    pub(super) fn has_work(&self) -> bool {
        self.phase.is_some()
    }
}

/// The step that this node should propose to its catalogue now. The caller delays a report of
/// [`MovePhase::Committed`] until the node's archive covers the commit.
pub fn proposal(member: &Member) -> Option<MoveStep> {
    let (mover, moves) = (&member.passes.mover, member.tables.slot_moves());
    if let Some((from, theirs)) = mover.heard.as_ref().filter(|(from, theirs)| moves.news(*from, theirs).is_some()) {
        return Some(MoveStep::Heard(*from, Box::new(theirs.clone())));
    }
    let running = moves.running.as_ref().filter(|it| mover.phase == Some((it.id, it.phase)))?;
    let (id, phase, node) = (running.id, running.phase, member.settings.node.0);
    if let Some(why) = mover.failure.clone().filter(|_| running.may_abort()) {
        return Some(MoveStep::Abort { id, why });
    }
    if running.reported.contains(&node) || !has_completed(member, running) {
        return None;
    }
    let entries = match phase {
        MovePhase::Preparing | MovePhase::Stopping => Some(member.replicator.applied()),
        MovePhase::Deleting => Some(member.replicator.durable()),
        _ => None,
    };
    let cut = entries.into_iter().flat_map(|it| it.iter()).map(|(replica, seq)| (replica.0, seq)).collect();
    let imports = mover.export.iter().filter_map(Export::last_import).collect();
    let clock_ms = member.write_path.clock.last().ms().max(mover.now_ms);
    Some(MoveStep::Report(MoveReport { id, phase, node, cut, imports, clock_ms }))
}

fn has_completed(member: &Member, running: &SlotMove) -> bool {
    let mover = &member.passes.mover;
    let is_drained = || forwarding::is_drained(member, &|key| running.has(key));
    match running.phase {
        MovePhase::Preparing => member.why_unfit_for_split().is_none() && !member.foreign_rows.wants_flush(),
        // A split may have left the target with locks on these slots.
        MovePhase::Opening => has_rows_of(member, &running.cut) && (running.is_source || is_drained()),
        MovePhase::Copying => mover.export.as_ref().is_some_and(Export::has_caught_up),
        MovePhase::Draining => is_drained(),
        MovePhase::Stopping => true,
        MovePhase::Confirming => {
            has_rows_of(member, &running.cut)
                && mover.export.as_ref().is_some_and(Export::is_complete)
                // The target could not tell whether such a write was executed.
                && !member.exchange.forwarding.has_frozen_writes_in_doubt(&member.tables)
                && is_drained()
        }
        MovePhase::Committed => running.is_source || has_applied(&member.replicator, &running.imports),
        MovePhase::Deleting => mover.deletion.is_complete(member),
        MovePhase::Offering | MovePhase::Importing | MovePhase::InDoubt | MovePhase::Retaining | MovePhase::Ended => {
            false
        }
    }
}

fn has_applied(replicator: &Replicator<Received>, entries: &LastEntries) -> bool {
    entries.iter().all(|(replica, seq)| replicator.applied().get(ReplicaId(*replica)) >= *seq)
}

/// A large entry counts as applied before all its rows are written.
fn has_rows_of(member: &Member, entries: &LastEntries) -> bool {
    has_applied(&member.replicator, entries) && !member.has_backlog() && member.has_exact_rows()
}

/// Makes a command wait if it has a key in the `held` slots, and refuses it on a node that has joined the target and
/// lacks some imports.
#[inline]
pub(super) fn check_keys<'a>(
    member: &Member,
    held: fn(&SlotMoves) -> Option<&SlotSet>,
    mut keys: impl Iterator<Item = &'a [u8]>,
) -> Result<(), Error> {
    let moves = member.tables.slot_moves();
    let Some(running) = &moves.running else { return Ok(()) };
    let lacks_imports = !running.is_source && !has_applied(&member.replicator, &running.imports);
    match (lacks_imports || held(moves).is_some()) && keys.any(|key| running.has(key)) {
        false => Ok(()),
        true if lacks_imports || member.passes.mover.is_overdue => Err(Error::Unavailable(MOVING.to_owned())),
        true => Err(RowError::Locked.into()),
    }
}

/// Refuses a client's write that the running move cannot allow.
#[inline]
pub(super) fn check_ops(member: &Member, ops: &[Op]) -> Result<(), Error> {
    if member.tables.slot_moves().running.is_some() && ops.iter().any(|op| matches!(op, Op::Clear { .. })) {
        let why = "slots are moving; the flush was not executed, retry outside a transaction or script";
        return Err(Error::Unavailable(why.to_owned()));
    }
    check_keys(member, SlotMoves::frozen, ops.iter().filter_map(Op::key).map(AsRef::as_ref))
}

/// A move's own entries need no primary, because they change only keys that this shard does not serve.
pub(super) fn check_marked_ops(settings: &Settings, tables: &Tables, ops: &[Op]) -> Result<(), Error> {
    // An erasure does not wait for the source to delete its copy.
    let only_deletes = || ops.iter().all(|op| matches!(op, Op::Anchor { .. } | Op::Delete { .. }));
    let may_change = |it: &&SlotMove| {
        matches!(it.phase, MovePhase::Importing | MovePhase::Deleting) || it.has_second_copy() && only_deletes()
    };
    let running = tables.slot_moves().running.as_ref().filter(may_change);
    match running.is_some_and(|it| ops.iter().filter_map(Op::key).all(|key| it.has(key))) {
        true => settings.check_residency(tables, ops),
        false => Err(Error::Unavailable("the key is not in a moving slot".to_owned())),
    }
}

/// Deletes an erased key from the copy of slots that this shard does not own. False if the key is not in that copy.
pub fn erase_from_second_copy(member: &mut Member, wall_ms: u64, key: &[u8]) -> Result<bool, Error> {
    if !member.tables.slot_moves().running.as_ref().is_some_and(|it| it.has_second_copy() && it.has(key)) {
        return Ok(false);
    }
    let written = member.run_write(Write::immediate(wall_ms, 0), &mut |txn| {
        txn.delete_moved(key)?;
        txn.mark_as_slot_move();
        Ok(Reply::OK)
    });
    written.result().map(|_| true)
}

/// Call after the tables have changed.
pub(super) fn follow_tables(member: &mut Member, before: &Tables) {
    super::changes::record_departures(member, before);
    let moves = member.tables.slot_moves();
    if let Some((at_ms, _)) = moves.history.last() {
        member.write_path.clock.recover(Hlc::from_ms(*at_ms));
    }
    if moves.frozen() != before.slot_moves().frozen() {
        super::split::rerun_waiting_commands(member);
    }
}

/// Takes the other shards' messages, and does one step of this node's work.
pub(super) fn tick(member: &mut Member, (now, wall_ms): (Time, u64), out: &mut Vec<Outgoing>) {
    let tables = member.tables.clone();
    let running = tables.slot_moves().running.as_ref();
    if member.passes.mover.phase != running.map(|it| (it.id, it.phase)) {
        enter_phase(member, now, running);
    }
    while let Some(received) = shard_messages::take(member, Topic::Moves) {
        if let Ok(message) = Message::decode(received.body) {
            on_message(member, now, received.from, message, out);
        }
    }
    slot_index::maintain(&mut member.records, now, running);
    let Some(running) = running else { return };
    let (mut failure, mover) = (why_abort(member, now, running), &mut member.passes.mover);
    mover.now_ms = member.clocks.right(wall_ms);
    mover.is_overdue = now >= mover.since + Time::from_millis(running.pause_ms_max) + ABORT_TAKES;
    if now >= mover.announce_at && running.phase >= MovePhase::Offering {
        mover.announce_at = now + ANNOUNCE_EVERY;
        Message::record(running).send(member, now, Recipient::Nearby { shard: running.peer }, out);
    }
    if let Some(mut export) = member.passes.mover.export.take_if(|_| running.phase >= MovePhase::Copying) {
        failure = failure.or_else(|| export.step(member, now, running, out).err());
        member.passes.mover.export = Some(export);
    }
    if let Some(mut import) = member.passes.mover.import.take_if(|_| running.phase == MovePhase::Importing) {
        import.step(member, (now, wall_ms), running.id, out);
        member.passes.mover.import = Some(import);
    }
    if running.phase == MovePhase::Deleting {
        deletion::step(member, wall_ms, running);
    }
    if let Some(why) = failure.filter(|_| member.passes.mover.failure.is_none()) {
        member.passes.mover.failure = Some(format!("{}: {why}", name_of(&member.settings, &member.tables)));
    }
}

fn enter_phase(member: &mut Member, now: Time, running: Option<&SlotMove>) {
    let mover = &mut member.passes.mover;
    let is_same_move = mover.phase.map(|(id, _)| id) == running.map(|it| it.id);
    if !is_same_move || running.is_none_or(|it| it.phase >= MovePhase::InDoubt) {
        *mover = Mover { since: now, ..Mover::default() };
        member.records.moving = None;
    }
    let Some(running) = running else { return };
    (mover.phase, mover.announce_at) = (Some((running.id, running.phase)), now);
    // The pause has begun with the previous phase.
    if running.phase != MovePhase::Confirming {
        mover.since = now;
    }
    if running.phase == MovePhase::Opening && running.is_source {
        member.records.moving = ChangedKeys::of(running, &member.tables, member.settings.node).map(Box::new);
        mover.export = Some(Export::default());
    } else if running.phase == MovePhase::Opening {
        mover.import = Some(Import::default());
    }
}

fn on_message(member: &mut Member, now: Time, from: Sender, message: Message, out: &mut Vec<Outgoing>) {
    let (mover, moves) = (&mut member.passes.mover, member.tables.slot_moves());
    let is_running = |id: u64| moves.running.as_ref().is_some_and(|it| (it.id, it.peer) == (id, from.shard));
    match message {
        Message::Record(theirs) if moves.news(from.shard, &theirs).is_some() => {
            mover.heard = Some((from.shard, *theirs));
        }
        Message::Record(theirs) => {
            let is_awaited = |ours: &&SlotMove| ours.id >= theirs.id && theirs.phase != MovePhase::Ended;
            if let Some(ours) = moves.ended.get(&from.shard).filter(is_awaited) {
                Message::record(ours).send(member, now, from.into(), out);
            }
        }
        Message::Batch(batch) if is_running(batch.id) => {
            mover.import.get_or_insert_with(Import::after_restart).on_batch(from, batch);
        }
        Message::Receipt(receipt) if is_running(receipt.id) => {
            mover.export.iter_mut().for_each(|export| export.on_receipt(now, &receipt));
        }
        Message::Batch(_) | Message::Receipt(_) => {}
    }
}

/// Why the move cannot complete, or has paused its slots for too long.
fn why_abort(member: &Member, now: Time, running: &SlotMove) -> Option<String> {
    let (mover, pause) = (&member.passes.mover, Time::from_millis(running.pause_ms_max));
    let timeout = match running.phase {
        _ if !running.may_abort() => return None,
        MovePhase::Preparing | MovePhase::Opening => PREPARATION_MAX,
        _ if mover.export.is_none() => return Some(RESTARTED.to_owned()),
        MovePhase::Offering => PREPARATION_MAX,
        MovePhase::Copying => Time::MAX,
        MovePhase::Draining => pause.max(Time::from_millis(SlotMove::PAUSE_MS_DEFAULT)),
        _ => pause,
    };
    if now.saturating_sub(mover.since) < timeout {
        return why_incomplete(member).or_else(|| why_stranded(member, running));
    }
    let awaited = running.nodes.keys().find(|node| !running.reported.contains(node) && !running.phase.awaits_peer());
    let detail = match (mover.export.as_ref().and_then(Export::busy_slot), member.why_unfit_for_split(), awaited) {
        (Some(slot), ..) => format!(", and a key in slot {slot} was still being sent"),
        (_, Some(why), _) => format!(", and the node {why}"),
        (.., Some(node)) => format!(", and node {node} had not finished"),
        _ => String::new(),
    };
    Some(format!("{} took more than {} ms{detail}", running.phase.words(), timeout.as_millis()))
}

/// Stranded writes do not move, and would be neither listed nor restricted once their table has left. A later failover
/// aborts the move anyway.
fn why_stranded(member: &Member, running: &SlotMove) -> Option<String> {
    if !running.is_source || running.phase != MovePhase::Opening {
        return None;
    }
    let leaves = |table: &str| sql_database(table).is_some_and(|name| running.has(sql_table(name).as_bytes()));
    let table = member.tables.iter().find(|it| leaves(&it.name) && member.stranded_count(&it.name) > Some(0))?;
    Some(format!("table {} has stranded writes; resolve them first with `lightcone stranded`", table.name))
}

/// Names a node of this shard without a link. A move needs all of them.
pub fn why_incomplete(member: &Member) -> Option<String> {
    let mut peers = member.settings.peers.iter().filter(|peer| peer.node != member.settings.node);
    let down = peers.find(|peer| !member.replicator.is_up(peer.node))?;
    Some(format!("node {} in {} is unreachable", down.node.0, down.region))
}

fn name_of(settings: &Settings, tables: &Tables) -> String {
    format!("node {} of shard {}", settings.node.0, tables.shard().map_or(0, |shard| shard.number))
}

/// The error of a command that has waited in vain.
pub(super) const MOVING: &str = "the key's slot is moving between shards, and this node has not completed the move; \
    the command was not executed, retry";
const RESTARTED: &str = "the node has restarted";
const ANNOUNCE_EVERY: Time = Time::from_millis(200);
const PREPARATION_MAX: Time = Time::from_secs(30);
/// Reads wait this much longer than the longest pause.
const ABORT_TAKES: Time = Time::from_secs(2);
