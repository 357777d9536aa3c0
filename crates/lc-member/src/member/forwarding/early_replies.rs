//! Replies that have arrived before their entries. Programs use several connections: a worker pops a job's id on one, and reads
//! the job on another. So a reply waits until this node has applied the write, and with it everything that the primary had seen.

use std::collections::{BTreeMap, VecDeque};

use lc_core::{NodeId, VersionVector};
use lc_db::Reply;
use lc_repl::Time;

use crate::member::failover::heartbeats::Delays;
use crate::member::{Delivered, Settled, Ticket};

/// One queue per primary, in order of arrival. That is nearly the order of the primary's entries.
#[derive(Default)]
pub(super) struct EarlyReplies(BTreeMap<NodeId, VecDeque<EarlyReply>>);

pub(super) struct EarlyReply {
    pub ticket: Ticket,
    pub reply: Reply,
    pub delivered: Delivered,
    /// When the request began.
    pub since: Time,
    /// At this time the reply is sent even without its entry: the write was executed, and its client must learn that.
    pub until: Time,
}

impl EarlyReply {
    pub(super) fn is_due(&self, now: Time, applied: &VersionVector) -> bool {
        now >= self.until || applied.covers_all(&self.delivered.seen)
    }

    pub(super) fn settled(self, now: Time) -> (Ticket, Settled) {
        let delivered = Delivered { waited: now.saturating_sub(self.since), ..self.delivered };
        (self.ticket, Settled::Answered(self.reply, delivered))
    }
}

impl EarlyReplies {
    pub(super) fn hold(&mut self, primary: NodeId, reply: EarlyReply) {
        self.0.entry(primary).or_default().push_back(reply);
    }

    pub(super) fn release(&mut self, now: Time, applied: &VersionVector) -> Vec<(Ticket, Settled)> {
        let mut settled = Vec::new();
        for replies in self.0.values_mut() {
            let due = replies.iter().take_while(|reply| reply.is_due(now, applied)).count();
            settled.extend(replies.drain(..due).map(|reply| reply.settled(now)));
        }
        settled
    }

    pub(super) fn delay(&mut self, delays: &Delays) {
        for (primary, replies) in &mut self.0 {
            replies.iter_mut().for_each(|reply| reply.until += delays.with([*primary]));
        }
    }

    pub(super) fn count(&self) -> usize {
        self.0.values().map(VecDeque::len).sum()
    }
}

/// Long enough for an entry whose dependencies must be relayed around a network partition.
pub(super) const HELD_MAX: Time = Time::from_secs(2);
