//! Sends the records of the moving slots to the target's first node in this region: all keys, then rounds of changes.

use std::collections::BTreeMap;

use bytes::Bytes;
use lc_core::{Level, NodeId};
use lc_crdt::{Address, KeyUsage, LastUse, Op};
use lc_db::portable::{self, Cursor, Piece};
use lc_db::{Error, View};
use lc_policy::{MovePhase, SlotMove, Tables, slot_of};
use lc_repl::Time;

use super::changed_keys::{BYTES_MAX, Unsent, next_keys};
use super::has_rows_of;
use super::message::{Batch, Message, Receipt};
use crate::member::shard_messages::Recipient;
use crate::member::storage::records::Records;
use crate::{Member, Outgoing};

#[derive(Default)]
pub(super) struct Export {
    /// The keys of the present round, or of the scan's last step.
    queue: BTreeMap<Bytes, Unsent>,
    /// The rounds of changes since the scan last advanced.
    rounds: u32,
    /// The number of the last batch, and its pieces until the importer has written them.
    sent: u64,
    unwritten: Vec<Piece>,
    resend_at: Time,
    receipt: Receipt,
    progressed_at: Option<Time>,
    /// The batch after which few changes were left.
    caught_up_at: Option<u64>,
    /// The batch that has the last changes of the cut.
    last: Option<u64>,
}

impl Export {
    /// Whether the pause can be short.
    pub(super) fn has_caught_up(&self) -> bool {
        self.caught_up_at.is_some_and(|batch| batch <= self.receipt.stored)
    }

    /// Whether every node of the target has this node's part of the cut durably.
    pub(super) fn is_complete(&self) -> bool {
        self.last.is_some_and(|batch| batch <= self.receipt.stored)
    }

    pub(super) fn last_import(&self) -> Option<(u16, u64)> {
        self.receipt.entry
    }

    /// The slot of the key that is being sent. The key itself must not get into the catalogue.
    pub(super) fn busy_slot(&self) -> Option<u16> {
        slot_of(self.queue.keys().next()?)
    }

    pub(super) fn on_receipt(&mut self, now: Time, new: &Receipt) {
        if new.failure.is_some() {
            self.receipt.failure.clone_from(&new.failure);
        } else if (new.written, new.stored) > (self.receipt.written, self.receipt.stored) {
            (self.receipt, self.progressed_at) = (new.clone(), Some(now));
        }
        if self.receipt.written == self.sent {
            self.unwritten.clear();
        }
    }

    /// Sends at most one batch.
    ///
    /// # Errors
    /// Why the move must be aborted.
    pub(super) fn step(
        &mut self,
        member: &mut Member,
        now: Time,
        running: &SlotMove,
        out: &mut Vec<Outgoing>,
    ) -> Result<(), String> {
        let Some(changed) = &member.records.moving else {
            (self.caught_up_at, self.last) = (Some(0), Some(0));
            return Ok(());
        };
        let importer = running.peer_nodes.iter().find(|(_, region)| **region == member.settings.region);
        let node = NodeId(*importer.ok_or("the target has no node in this region")?.0);
        match &self.receipt.failure {
            _ if self.is_complete() => return Ok(()),
            Some(why) => return Err(format!("node {} of the target cannot import: {why}", node.0)),
            None if !member.has_exact_rows() => return Err("the node is repairing records".to_owned()),
            None if changed.bytes > BYTES_MAX || self.rounds > ROUNDS_MAX && changed.unscanned.is_some() => {
                return Err("the slots change faster than they can be copied; move fewer at a time".to_owned());
            }
            None if now >= *self.progressed_at.get_or_insert(now) + STALL_MAX => {
                return Err(format!("the copy to node {} of the target has stalled", node.0));
            }
            None => {}
        }
        if self.receipt.written == self.sent && self.sent < self.receipt.stored + WINDOW && self.last.is_none() {
            self.next_batch(member, now, running);
        }
        if self.receipt.stored < self.sent && now >= self.resend_at {
            self.resend_at = now + RESEND_AFTER;
            let batch = Batch { id: running.id, number: self.sent, pieces: self.unwritten.clone() };
            Message::Batch(batch).send(member, now, Recipient::Node { shard: running.peer, node }, out);
        }
        Ok(())
    }

    fn next_batch(&mut self, member: &mut Member, now: Time, running: &SlotMove) {
        // Locked rows, and those that a bucket has yet to deliver, are read in a later tick.
        let is_read = self
            .refill(&member.tables, &mut member.records, running)
            .and_then(|()| self.read_queue(member, running))
            .is_ok();
        let is_idle = self.queue.is_empty()
            && member.records.moving.as_ref().is_some_and(|it| it.unscanned.is_none() && it.bytes == 0);
        // The last batch is sent even if it is empty: a target that does not answer must not get the slots.
        let is_last = is_idle && running.phase == MovePhase::Confirming && has_rows_of(member, &running.cut);
        if is_last || !self.unwritten.is_empty() {
            (self.sent, self.resend_at) = (self.sent + 1, now);
        } else if is_read && self.receipt.stored == self.sent {
            self.progressed_at = Some(now);
        }
        self.last = is_last.then_some(self.sent);
        self.caught_up_at = self.caught_up_at.or((is_idle || self.rounds > ROUNDS_MAX).then_some(self.sent));
    }

    /// Continues the scan, or begins a round if the scan is complete or many changes are waiting.
    fn refill(&mut self, tables: &Tables, records: &mut Records, running: &SlotMove) -> Result<(), Error> {
        let Some(changed) = records.moving.as_ref().filter(|_| self.queue.is_empty()) else { return Ok(()) };
        let from = changed.unscanned.as_ref().filter(|_| changed.bytes < BYTES_MAX / 4);
        let scanned =
            from.map(|from| next_keys(records, (&running.slots, from), |key| changed.is_exported(tables, key)));
        let Some(changed) = &mut records.moving else { return Ok(()) };
        (self.queue, self.rounds) = match scanned.transpose()? {
            Some((keys, next)) => {
                changed.unscanned = next;
                (keys.into_iter().map(|key| (key, Unsent::Whole(Cursor::default()))).collect(), 0)
            }
            None => (changed.take(), self.rounds.saturating_add(1)),
        };
        Ok(())
    }

    fn read_queue(&mut self, member: &Member, running: &SlotMove) -> Result<(), Error> {
        let view = View::new(&member.records, member.passes.mover.now_ms, 0).under(&member.tables);
        let view = view.with_quotas(Some(member.passes.quotas.context()));
        let (mut encoded, mut ops) = (Vec::new(), 0);
        let is_upgraded = member.exchange.mailbox.level_of(running.peer) >= Some(Level::APPLICATIONS);
        while let Some(mut first) = self.queue.first_entry().filter(|_| encoded.len() < BATCH_BYTES && ops < BATCH_OPS)
        {
            let key = first.key().clone();
            let (mut piece, has_more) =
                lc_store::without_waiting(|| next_piece(&view, key.clone(), first.get_mut())).0?;
            if !has_more {
                let has_value = !matches!(piece.ops.last(), None | Some(Op::Delete { .. } | Op::Remove { .. }));
                piece.ops.extend(last_use(member, key).filter(|_| has_value && is_upgraded));
                first.remove();
            }
            if !is_upgraded {
                piece.drop_contexts();
            }
            piece.encode(&mut encoded);
            ops += piece.ops.len().max(1);
            self.unwritten.push(piece);
        }
        Ok(())
    }
}

/// The op that keeps a cached key's place in the order of eviction.
fn last_use(member: &Member, key: Bytes) -> Option<Op> {
    let (at_ms, frequency) = member.records.cache_index.as_ref()?.of_key(&key, member.passes.mover.now_ms)?;
    (at_ms > 0).then(|| Op::Expire { key, at_ms: LastUse { at_ms, frequency }.encode() })
}

/// Takes the next piece of a key, and tells whether another follows. After an error the same piece is next.
fn next_piece(view: &View<'_>, key: Bytes, unsent: &mut Unsent) -> Result<(Piece, bool), Error> {
    if let Unsent::Cells(cells) = unsent
        && let Some((kind, field)) = cells.first().cloned()
        && let Some(piece) = portable::read_cell(view, &Address { key: key.clone(), kind, field })?
    {
        cells.pop_first();
        return Ok((piece, !cells.is_empty()));
    }
    let cursor = if let Unsent::Whole(cursor) = unsent { cursor.clone() } else { Cursor::default() };
    let (piece, next) = portable::read(view, &key, cursor, PIECE_BYTES)?;
    Ok((piece, next.map(|next| *unsent = Unsent::Whole(next)).is_some()))
}

/// A batch ends at either limit, so that writing it takes a few milliseconds. A string has two ops.
const BATCH_BYTES: usize = 384 << 10;
const BATCH_OPS: usize = 2048;
const PIECE_BYTES: usize = 32 << 10;
/// The batches that may be on their way to the target's other regions.
const WINDOW: u64 = 32;
/// If so many rounds do not catch up with the writers, more would not either.
const ROUNDS_MAX: u32 = 8;
const RESEND_AFTER: Time = Time::from_millis(250);
const STALL_MAX: Time = Time::from_secs(10);
