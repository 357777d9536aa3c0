//! Entries that do not arrive from their origin are requested from other peers.

use lc_core::{NodeId, ReplicaId, VersionVector};

use super::Replicator;
use super::step::Output;
use crate::Time;
use crate::message::Message;

/// An origin with entries that other replicas have and this one lacks.
#[derive(Debug)]
pub(super) struct Gap {
    pub(super) since: Time,
    pub(super) at_seq: u64,
    pub(super) asked: Option<(NodeId, Time)>,
    pub(super) turn: usize,
    /// How many peers in a row were asked in vain.
    pub(super) silent: usize,
    /// When this replica last had no capacity for entries that arrived.
    refused_at: Option<Time>,
    /// When a message that may have the entries was last seen on its way.
    arriving_at: Option<Time>,
    /// Set while every peer is asked at once: the number of such rounds.
    pub(super) everybody: Option<u32>,
}

/// How often a receiver repeats its request while it still needs the relay.
pub(super) const RENEW: Time = Time::from_millis(500);

/// After this long without progress the next relay is asked.
pub(super) const STUCK: Time = Time::from_millis(2000);

/// After more rounds than this of asking every peer, their journals count as incomplete.
pub(super) const IN_VAIN: u32 = 3;

/// Longer than the longest pause between a sender's retries.
const RESENT_WITHIN: Time = Time::from_secs(20);

impl Gap {
    pub(super) fn new(now: Time, at_seq: u64) -> Gap {
        Gap {
            since: now,
            at_seq,
            asked: None,
            turn: 0,
            silent: 0,
            refused_at: None,
            arriving_at: None,
            everybody: None,
        }
    }

    /// Entries arrived, but were dropped. Peers then do not count as unable to send them, which would start a state
    /// transfer.
    pub(super) fn note_refusal(&mut self, now: Time) {
        (self.refused_at, self.silent) = (Some(now), 0);
    }

    /// A long message is arriving from a node that has the entries, so it is too early to ask another one.
    pub(super) fn note_arriving(&mut self, now: Time) {
        self.arriving_at = Some(now);
    }

    /// Whether every peer is to be asked now. The pauses grow, because the entries may be of no use before a region that is away has
    /// returned.
    pub(super) fn asks_everybody(&mut self, now: Time) -> Option<bool> {
        let times = self.everybody?;
        let pause = RENEW * (1 << times.min(6));
        let due = times == 0 || self.asked.is_none_or(|(_, at)| now.saturating_sub(at) >= pause);
        self.everybody = Some(times + u32::from(due));
        Some(due)
    }
}

impl<P> Replicator<P> {
    /// Requests an origin's next entry from every peer that has it, because it is unknown which journal has more of its parts.
    pub fn ask_everybody(&mut self, origin: ReplicaId) {
        if let Some(gap) = self.gaps.get_mut(&origin) {
            gap.everybody = gap.everybody.or(Some(0));
        }
    }

    /// Whether every peer was asked for the origin's next entry, and no journal has all parts that this replica needs.
    pub(super) fn is_left_in_parts(&self, origin: ReplicaId, after: u64) -> bool {
        let asked = |gap: &Gap| gap.at_seq == after && gap.everybody.is_some_and(|times| times > IN_VAIN);
        self.gaps.get(&origin).is_some_and(asked)
    }

    /// Requests entries from other peers if they do not arrive from their origin.
    pub(super) fn ask(&mut self, now: Time, out: &mut Vec<Output<P>>) {
        let mut best = VersionVector::new();
        for peer in self.peers.values() {
            best.merge(&peer.have);
        }
        self.gaps.retain(|origin, _| best.get(*origin) > self.applied.get(*origin));
        for (origin, seq) in best.iter() {
            if origin != self.me && seq > self.applied.get(origin) {
                self.ask_for(now, origin, out);
            }
        }
    }

    pub(super) fn ask_for(&mut self, now: Time, origin: ReplicaId, out: &mut Vec<Output<P>>) {
        let applied_seq = self.applied.get(origin);
        let (timeout, is_direct) = (self.timeout(origin), self.direct(origin).is_some());
        let gap = self.gaps.entry(origin).or_insert_with(|| Gap::new(now, applied_seq));
        if gap.at_seq != applied_seq {
            // Entries arrive. Keep a running relay alive while the origin itself is silent; otherwise no relay is
            // needed.
            (gap.at_seq, gap.since, gap.silent) = (applied_seq, now, 0);
            gap.everybody = gap.everybody.map(|_| 1);
            if is_direct {
                return;
            }
        }
        if let Some(due) = gap.asks_everybody(now) {
            let able = self.peers.iter().filter(|(_, peer)| peer.greeted && peer.have.get(origin) > applied_seq);
            for (&to, _) in able.filter(|_| due) {
                gap.asked = Some((to, now));
                out.push(Output::Send { to, message: Message::Want { origin, after: applied_seq } });
            }
            return;
        }
        // A relay that is sending must still be asked to continue.
        let is_arriving = gap.arriving_at.is_some_and(|at| now.saturating_sub(at) < RENEW);
        if now.saturating_sub(gap.since) < timeout || is_arriving && gap.asked.is_none() {
            return;
        }
        let again = match gap.asked {
            Some((_, at)) => now.saturating_sub(at) >= RENEW,
            None => true,
        };
        if !again {
            return;
        }
        let (since, asked) = (gap.since.max(gap.arriving_at.unwrap_or_default()), gap.asked);
        let in_vain = asked.is_some_and(|(node, at)| since <= at && self.answers_soon(node, origin));
        let stuck = in_vain || asked.is_some() && now.saturating_sub(since) >= STUCK + self.round_trip * 2;
        let able = self.able_to_send(now, origin, applied_seq);
        let Some(gap) = self.gaps.get_mut(&origin) else { return };
        if stuck {
            gap.turn += 1;
            gap.silent += usize::from(gap.refused_at.is_none_or(|at| now.saturating_sub(at) >= RESENT_WITHIN));
            gap.since = now;
        }
        if let Some(&to) = able.get(gap.turn % able.len().max(1)) {
            gap.asked = Some((to, now));
            out.push(Output::Send { to, message: Message::Want { origin, after: applied_seq } });
        }
    }
}
