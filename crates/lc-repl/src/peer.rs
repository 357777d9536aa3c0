//! The state kept for one peer.

use std::collections::BTreeMap;

use lc_core::{Hlc, ReplicaId, VersionVector};

use crate::Time;
use crate::freshness::Echoes;
use crate::message::JournalState;
use crate::stream::Stream;

#[derive(Debug, Default)]
pub(crate) struct Peer {
    /// The peer is in a remote region, and counts for nothing here.
    pub is_remote: bool,
    /// For some origins, the last entry that may be sent to this remote peer.
    pub limits: BTreeMap<ReplicaId, u64>,
    /// Connected; messages can be sent.
    pub up: bool,
    /// The peer has reported its version vector since it connected.
    pub greeted: bool,
    pub replica: Option<ReplicaId>,
    pub rtt: Time,
    /// The peer's durable entries, as last reported. The vector never shrinks, whatever order the messages come in.
    pub have: VersionVector,
    /// The newest placement version that the peer has reported.
    pub placement: u64,
    /// The peer's journal, as last reported; `None`: its release cannot send records by ranges.
    pub journal: Option<JournalState>,
    /// The placement version that the peer reported together with its journal.
    pub journal_placement: u64,
    pub hlc: Hlc,
    pub heard_at: Option<Time>,
    /// When the peer last sent entries, its own or others'.
    pub entries_at: Option<Time>,
    /// A moment at or before which the peer made its last heartbeat, by our own clock.
    pub beat_at: Option<Time>,
    pub reception: Reception,
    pub streams: BTreeMap<ReplicaId, Stream>,
    pub told_at: Time,
    /// When the peer was last sent the version vector, in a heartbeat or between two.
    pub acknowledged_at: Time,
    pub echoes: Echoes,
    /// Whether the peer's rows equalled ours the last time both sides had applied the same entries; `None`: not
    /// compared yet.
    pub agrees: Option<bool>,
}

/// How well a peer takes this replica's own entries. The node that gets them for its whole region is chosen by this.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Reception {
    /// The last own entry that the peer has, by its latest report. Unlike `Peer::have` it can shrink, because the peer may
    /// have lost its disk.
    pub has: u64,
    /// The own entry that the peer must have to count as caught up.
    goal: u64,
    /// The peer was sent entries and reported none of them for long.
    stalled: bool,
}

impl Reception {
    /// A peer that has connected with the entries up to `has`, of those up to `goal`.
    pub(crate) fn new(has: u64, goal: u64) -> Reception {
        Reception { has, goal, stalled: false }
    }

    pub(crate) fn told(&mut self, has: u64) {
        self.has = has;
        self.stalled &= has < self.goal;
    }

    pub(crate) fn stall(&mut self, goal: u64) {
        (self.goal, self.stalled) = (goal, true);
    }

    /// 0: caught up; 1: catching up; 2: stalled.
    pub(crate) fn trouble(&self) -> u8 {
        match self.has >= self.goal {
            true => 0,
            false => 1 + u8::from(self.stalled),
        }
    }
}

/// A peer as operators see it.
#[derive(Clone, PartialEq, Debug)]
pub struct PeerView {
    /// Connected and greeted.
    pub up: bool,
    /// Its replica, once it has reported it.
    pub replica: Option<ReplicaId>,
    /// The peer's durable entries, as last reported.
    pub have: VersionVector,
    /// The placement version that the peer has reported: it may lack the parts of entries that this version withholds
    /// from it.
    pub placement: u64,
    /// The start of the peer's journal, as last reported, with the placement version reported at that time.
    pub begins_after: Option<(VersionVector, u64)>,
    /// The time of the peer's last message.
    pub heard_at: Option<Time>,
    /// The peer's clock in its last message.
    pub hlc: Hlc,
    /// Round trip, as the link measured it.
    pub rtt: Time,
    /// Bytes sent to it and not acknowledged.
    pub in_flight_bytes: usize,
    /// Whether the peer's rows equalled ours the last time both sides had applied the same entries; `None`: not
    /// compared yet.
    pub agrees: Option<bool>,
}

impl Peer {
    pub(crate) fn told_journal(&mut self, journal: Option<JournalState>, placement: u64) {
        (self.journal, self.journal_placement) = (journal, placement);
    }

    pub(crate) fn view(&self) -> PeerView {
        PeerView {
            up: self.up && self.greeted,
            replica: self.replica,
            have: self.have.clone(),
            placement: self.placement,
            begins_after: self.journal.as_ref().map(|journal| (journal.begins_after.clone(), self.journal_placement)),
            heard_at: self.heard_at,
            hlc: self.hlc,
            rtt: self.rtt,
            in_flight_bytes: self.streams.values().map(Stream::in_flight_bytes).sum(),
            agrees: self.agrees,
        }
    }
}
