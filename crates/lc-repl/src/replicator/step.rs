//! The inputs and outputs of a replicator, and what it reads.

use std::collections::BTreeMap;

use bytes::Bytes;
use lc_core::{Dot, Hlc, NodeId, ReplicaId, VersionVector};

use crate::Time;
use crate::inbox::Arrival;
use crate::message::Message;

/// Times and sizes of a replicator.
#[derive(Clone, Copy, Debug)]
pub struct Settings {
    /// The longest time between two heartbeats to a peer.
    pub heartbeat: Time,
    /// After an entry became durable, peers are told within this time; several changes share a message.
    pub acknowledge_within: Time,
    /// Most bytes of one stream that may be sent and not acknowledged; 1 Gbit/s over 100 ms is 12 MB.
    pub window_bytes: usize,
    /// Most bytes of entries in one message.
    pub batch_bytes: usize,
    /// Most bytes of entries that wait for their dependencies.
    pub inbox_bytes: usize,
    /// Most waiting entries that one step applies once their dependencies have arrived.
    pub deliver_max: usize,
    /// Shortest wait before missing entries are requested from another peer.
    pub hedge_after_min: Time,
    /// Most bytes of records per second, sent to all peers together, and received; 0: no limit.
    pub catch_up_bytes_per_second: u64,
}

/// The durable entries of this replica's journal, of every origin.
pub trait Log {
    /// Reads entries of `origin` with a sequence above `after`, without the parts that `to` may not have, ascending
    /// without holes. Returns (sequence, encoded entry) pairs of about `max_bytes` in total, but at least one if `to`
    /// may have any.
    fn read(&self, to: NodeId, origin: ReplicaId, after: u64, max_bytes: usize) -> Vec<(u64, Bytes)>;

    /// The audience of a peer. Peers of one audience may have the same entries; 0: peers that may have everything.
    fn audience(&self, to: NodeId) -> u32 {
        let _ = to;
        0
    }
}

/// Digests of the rows that this replica has applied.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Digests {
    /// The digest of all rows that may be everywhere, and with every peer that is not in `apart`.
    pub shared: Option<u128>,
    /// For each of these peers, the digest of the rows that the peer may have too; `None`: not known now.
    pub apart: BTreeMap<NodeId, Option<u128>>,
    /// The catalogue's version that defines which rows each peer may have.
    pub placement: u64,
}

/// The inputs of a replicator.
#[derive(Debug)]
#[allow(clippy::large_enum_variant, reason = "an input lives for one step and is never kept")]
pub enum Input<P> {
    /// A link came up; `rtt` as measured by it.
    Up {
        /// The peer.
        peer: NodeId,
        /// Round trip.
        rtt: Time,
    },
    /// A link went down.
    Down {
        /// The peer.
        peer: NodeId,
    },
    /// A message other than entries.
    Message {
        /// The peer that sent the message.
        peer: NodeId,
        /// The message.
        message: Message,
    },
    /// Entries, decoded and checked.
    Entries {
        /// The peer that sent the entries.
        peer: NodeId,
        /// The entries.
        arrivals: Vec<Arrival<P>>,
        /// The sender wants an acknowledgement as soon as the entries are durable.
        urgent: bool,
    },
    /// Applies the next waiting entries, while [`Replicator::has_ready`](crate::Replicator::has_ready) holds.
    Deliver,
    /// The replica has capacity again, while [`Replicator::has_dropped`](crate::Replicator::has_dropped) holds.
    Resume,
    /// A client waits until peers have this replica's entries up to `seq`.
    Hurry {
        /// The sequence of the last entry that the client waits for.
        seq: u64,
    },
    /// A peer turned out to lack entries that are here: send them without waiting for a request.
    Help {
        /// The peer.
        peer: NodeId,
        /// The entries that the peer has.
        has: VersionVector,
    },
    /// Records were installed by a state transfer. Together with earlier entries they amount to everything in
    /// `applied`, durably.
    Adopted {
        /// The version vector of applied and durable entries from here on.
        applied: VersionVector,
    },
    /// The journal is durable up to this vector.
    Durable {
        /// The version vector of the durable entries.
        durable: VersionVector,
    },
    /// Time passed. About every 20 ms.
    Tick {
        /// This replica's clock, for heartbeats.
        hlc: Hlc,
        /// This node's wall clock, Unix ms, for heartbeats.
        wall_ms: u64,
        /// The digests of this replica's rows, at the applied version vector.
        digests: Digests,
    },
}

/// The actions of a replicator.
#[derive(Debug, PartialEq)]
#[allow(clippy::large_enum_variant, reason = "an output lives for one step and is never kept")]
pub enum Output<P> {
    /// Send a message; it may get lost.
    Send {
        /// The peer that the message goes to.
        to: NodeId,
        /// The message.
        message: Message,
    },
    /// Apply the entry and append it to the journal, in the order of these outputs.
    Apply(Arrival<P>),
    /// Tell an operator.
    Alarm(Alarm),
    /// A peer reported by [`Alarm::Diverged`] has the same rows again.
    Agreed {
        /// The peer.
        peer: NodeId,
    },
    /// A peer's message contained the time of the peer's wall clock.
    Clock {
        /// The peer.
        peer: NodeId,
        /// The peer's wall clock when it made the message, Unix ms.
        wall_ms: u64,
        /// The longest time that the message can have taken to arrive, by this node's own clock.
        way_max: Time,
    },
}

/// Something that must not happen.
#[derive(Clone, PartialEq, Debug)]
pub enum Alarm {
    /// A peer has entries of this replica that are missing here: this data directory is older than the acknowledged
    /// writes.
    StaleData {
        /// The peer that has the entries.
        peer: NodeId,
        /// This replica's highest sequence at the peer.
        theirs: u64,
        /// This replica's highest sequence here.
        ours: u64,
    },
    /// One replica id covers two different histories.
    Forked {
        /// The entry that does not fit.
        dot: Dot,
        /// The sequence that the entry follows.
        prev_seq: u64,
        /// The sequence that is applied here.
        applied_seq: u64,
    },
    /// Both sides have equal version vectors, but different rows.
    Diverged {
        /// The peer.
        peer: NodeId,
        /// The version vector of both sides.
        at: VersionVector,
    },
}

impl Default for Settings {
    fn default() -> Settings {
        Settings {
            heartbeat: Time::from_millis(100),
            acknowledge_within: Time::from_millis(10),
            window_bytes: 16 << 20,
            batch_bytes: 256 << 10,
            inbox_bytes: 64 << 20,
            deliver_max: 2048,
            hedge_after_min: Time::from_millis(200),
            catch_up_bytes_per_second: 0,
        }
    }
}

impl Digests {
    /// The digest of all rows, where every peer may have all of them.
    pub fn of_all(digest: u128) -> Digests {
        Digests { shared: Some(digest), ..Digests::default() }
    }

    pub(super) fn with(&self, peer: NodeId) -> Option<u128> {
        self.apart.get(&peer).copied().unwrap_or(self.shared)
    }
}
