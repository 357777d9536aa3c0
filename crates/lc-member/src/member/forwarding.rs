//! Write forwarding: a node sends a write of a home table to the key's primary and returns the primary's reply.
//!
//! | guarantee | how |
//! |---|---|
//! | at most once | a request names the primary's process and term (`terms.rs`); the primary caches its replies (`primary.rs`), and entries carry them to its successor (`reply_cache.rs`) |
//! | in order | a pipelined request names its predecessor (`sender.rs`); a write's entry has the replies to the reads before it (`unstored_replies.rs`) |
//! | no element for a client that is gone | the sender confirms before a blocked command pops (`blocked.rs`) |
//! | the reply arrives | a reply above the sender's limits aborts the write; large ones are kept until received, and travel in parts (`large_replies.rs`) |
//! | around a partition | a third node relays (`routes.rs`) |
//! | atomic over several primaries | one of them locks the other keys (`transactions.rs`), also in other shards (`transactions/across.rs`) |
//!
//! Start at [`Member::forward_write`] for the sending side and `Member::on_forwarded` for the primary's.

mod blocked;
mod deferred;
mod early_replies;
mod large_replies;
mod pacing;
mod primary;
pub(crate) mod primary_lookup;
pub(crate) mod recent_writes;
pub(crate) mod reply_cache;
mod routes;
mod sender;
mod terms;
mod transactions;
mod unstored_replies;

use bytes::Bytes;
use lc_core::NodeId;
use lc_db::AttemptId;
use lc_policy::Tables;
use lc_repl::Time;

use super::failover::heartbeats::Delays;
use super::{Member, Ticket};
use crate::wire::{self, Answer, Ask, Forwarding as Message, Frame};
use crate::{FrameError, Outgoing};
use deferred::Deferred;
use large_replies::Assembled;
use primary::Primary;
use routes::{Route, Routes, relay};
use sender::Sender;
use terms::Terms;
pub use transactions::TransactionCounters;
pub(super) use transactions::across::{allows_table_change, is_drained};
use transactions::{Outcome, Transactions};

/// Both sides of write forwarding.
#[derive(Default)]
pub(super) struct Forwarding {
    sender: Sender,
    routes: Routes,
    primary: Primary,
    terms: Terms,
    deferred: Deferred,
    transactions: Transactions,
}

impl Forwarding {
    /// `random` distinguishes this process from earlier processes of the node.
    pub(super) fn of_process(random: u64) -> Forwarding {
        Forwarding { primary: Primary::of_process(random), ..Forwarding::default() }
    }

    /// Starts a new term for each table whose primaries have changed.
    pub(super) fn set_tables(&mut self, before: &Tables, after: &Tables) {
        self.terms.update(before, after);
    }

    /// The peer may have restarted by the time its link is back.
    pub(super) fn link_down(&mut self, peer: NodeId) {
        self.primary.introduced.remove(&peer);
        self.routes.forget_process(peer);
    }

    /// Extends the timeouts of both sides.
    pub(super) fn delay(&mut self, delays: &Delays) {
        self.sender.delay(delays);
        self.primary.large_replies.delay(delays);
    }

    /// Drops a write for which no client waits any more.
    pub(super) fn forget(&mut self, ticket: Ticket) {
        self.sender.forget(ticket);
    }

    /// How many writes of this node's clients wait for a primary.
    pub(super) fn pending(&self) -> usize {
        self.sender.len()
    }

    /// Whether a primary may have executed a write whose outcome this node does not know yet.
    pub(super) fn has_writes_in_doubt(&self) -> bool {
        self.sender.writes_in_doubt().next().is_some()
    }

    /// The same, for the writes of slots that a move has frozen.
    pub(super) fn has_frozen_writes_in_doubt(&self, tables: &Tables) -> bool {
        self.sender
            .writes_in_doubt()
            .flat_map(|write| write.sample_keys(tables).into_iter().chain(write.anchor.as_deref()))
            .any(|key| tables.slot_moves().is_frozen(key))
    }

    /// Wakes a forwarded command that is blocked here. False if the ticket belongs to a local client.
    pub(super) fn wake(&mut self, ticket: Ticket) -> bool {
        self.primary.blocked.wake(ticket)
    }

    /// Whether forwarded commands are blocked or deferred here, or transactions are running or hold locks.
    pub(super) fn has_work(&self) -> bool {
        !self.primary.blocked.is_empty() || !self.deferred.is_empty() || !self.transactions.is_idle()
    }

    /// Whether a reply to another node waits for the journal.
    pub(super) fn waits_for_journal(&self) -> bool {
        self.primary.waits_for_journal()
    }
}

impl Member {
    /// The periodic work of both sides.
    pub(super) fn tick_forwarding(&mut self, now: Time, wall_ms: u64, out: &mut Vec<Outgoing>) {
        self.exchange.forwarding.sender.set_clock(now, self.clocks.right(wall_ms));
        self.exchange.forwarding.primary.large_replies.expire(now);
        self.exchange.forwarding.primary.introduce(&self.tables, &self.replicator, out);
        self.resume_deferred((now, wall_ms), out);
        self.serve_blocked(now, wall_ms, out);
        self.tick_transactions(now, wall_ms, out);
        self.send_probes(now, out);
    }

    /// Handles a forwarding message that came from `peer` over its own link.
    pub(super) fn on_forwarding(
        &mut self,
        (now, wall_ms): (Time, u64),
        peer: NodeId,
        message: Message,
        out: &mut Vec<Outgoing>,
    ) -> Result<(), FrameError> {
        match message {
            Message::Relay { from, to, keys, frame } if to != self.settings.node => {
                relay(&self.replicator, peer, (from, to), keys, frame, out);
            }
            Message::Relay { from, frame, .. } => {
                self.on_relayed((now, wall_ms), Route { node: from, via: Some(peer) }, frame, out)?;
            }
            message => self.on_message(now, Route::direct(peer), message, out),
        }
        Ok(())
    }

    fn on_relayed(
        &mut self,
        (now, wall_ms): (Time, u64),
        from: Route,
        frame: Bytes,
        out: &mut Vec<Outgoing>,
    ) -> Result<(), FrameError> {
        if from != Route::direct(self.settings.node) && !self.settings.peers.iter().any(|peer| peer.node == from.node) {
            return Ok(());
        }
        let bytes = frame.len();
        match wire::decode(frame)? {
            Frame::Ask { id, ask: Ask::Write(request) } => {
                self.on_request((now, wall_ms), (from, id), &request, Default::default(), out)
            }
            Frame::Answer { id, answer: Answer::ForwardOutcome { by, outcome } } => {
                self.on_outcome(now, (from.node, by), Ticket(id), (outcome, bytes));
            }
            Frame::Forwarding(message) => self.on_message(now, from, message, out),
            // Replication and leases have their own ways around a partition.
            _ => {}
        }
        Ok(())
    }

    fn on_message(&mut self, now: Time, from: Route, message: Message, out: &mut Vec<Outgoing>) {
        let forwarding = &mut self.exchange.forwarding;
        match message {
            Message::Probe { sent } => {
                self.exchange.forwarding.primary.send_identity(&self.settings, &self.tables, from, Some(sent), out)
            }
            Message::Identity { target, probed } => forwarding.routes.on_identity(now, from, target, probed),
            Message::Available { id } => self.on_available(now, from.node, Ticket(id), out),
            Message::LargeReply { id, bytes } => forwarding.sender.expect_large_reply(Ticket(id), bytes),
            Message::ReplyPart { id, part } => match forwarding.sender.add_part(now, from.node, Ticket(id), &part) {
                Some(Assembled::Lacks(offset)) => {
                    let next = Message::NextPart { asker: self.exchange.requests.begin(), id, offset };
                    from.send_message(&self.settings, &self.tables, &next, out);
                }
                Some(Assembled::Whole(frame)) => {
                    // After a malformed reply the write times out, with an unknown outcome.
                    let bytes = frame.len();
                    if let Ok(Frame::Answer { answer: Answer::ForwardOutcome { by, outcome }, .. }) =
                        wire::decode(frame)
                    {
                        self.on_outcome(now, (from.node, by), Ticket(id), (outcome, bytes));
                    }
                }
                None => {}
            },
            Message::NextPart { asker, id, offset } => {
                if let Some(piece) = forwarding.primary.large_replies.next_part(now, (from.node, asker, id), offset) {
                    from.send_frame(&self.settings, &self.tables, piece.frame, piece.label, out);
                }
            }
            Message::Received { asker, id } => forwarding.primary.large_replies.release((from.node, asker, id)),
            Message::Released { version, last } => self.failover.on_released(from.node, version, last),
            Message::LockQuery { process, number, anchor, is_wounded } => {
                self.on_lock_query(from.node, (process, number), &anchor, is_wounded);
            }
            Message::LockRelease { process, number, covers, failover_version, is_pending } => {
                let outcome = Outcome { covers, failover_version, is_pending };
                self.on_lock_release(AttemptId { node: from.node, process, number }, outcome);
            }
            // A frame is relayed once at most.
            Message::Relay { .. } => {}
        }
    }
}
