//! The messages of write forwarding other than requests and their outcomes. Nodes read them from
//! [`lc_core::Level::HANDOVER`] on.

use bytes::Bytes;
use lc_core::wire::{Malformed, Reader};
use lc_core::{NodeId, ReplicaId, VersionVector};
use lc_repl::Time;

/// The process and the catalogue version to which a forwarded write is addressed.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Target {
    /// The primary's process, by its random number.
    pub process: u64,
    /// The latest catalogue version that the sender knows of.
    pub version: u64,
}

/// Some bytes of a reply's frame.
#[derive(Clone, PartialEq, Debug)]
pub struct ReplyPart {
    /// The primary's process.
    pub process: u64,
    /// The position of the first byte in the frame.
    pub offset: u64,
    /// The bytes.
    pub bytes: Bytes,
    /// Whether the frame ends with them.
    pub is_last: bool,
}

/// A message between a node that forwards writes and a primary.
#[derive(Clone, PartialEq, Debug)]
pub enum Forwarding {
    /// Asks for the receiver's [`Forwarding::Identity`].
    Probe {
        /// The sender's monotonic time.
        sent: Time,
    },
    /// Says how to address the sender of this message.
    Identity {
        /// Its process and catalogue version.
        target: Target,
        /// `sent` of the probe that this answers, if any.
        probed: Option<Time>,
    },
    /// An element is reserved for a blocked command, and is popped once the receiver confirms.
    Available {
        /// The request.
        id: u64,
    },
    /// A large reply follows, so the receiver should wait longer.
    LargeReply {
        /// The request.
        id: u64,
        /// The size of the reply's frame.
        bytes: u64,
    },
    /// A part of a reply's frame that is too long for a link. From [`lc_core::Level::SAFE_DEFAULTS`] on.
    ReplyPart {
        /// The request.
        id: u64,
        /// The part.
        part: ReplyPart,
    },
    /// The parts of a reply before `offset` have arrived. From [`lc_core::Level::SAFE_DEFAULTS`] on.
    NextPart {
        /// The process that sent the request.
        asker: u64,
        /// The request.
        id: u64,
        /// The first byte that is missing.
        offset: u64,
    },
    /// A large reply has arrived, so the primary can drop its copy.
    Received {
        /// The process that sent the request.
        asker: u64,
        /// The request.
        id: u64,
    },
    /// The sender has stopped executing the writes of tables that have moved to the receiver. From
    /// [`lc_core::Level::CONSENSUS`] on.
    Released {
        /// The catalogue's version at which the tables moved.
        version: u64,
        /// The sender's last entries.
        last: VersionVector,
    },
    /// Asks a coordinator whether an attempt still needs its locks. From [`lc_core::Level::CONSENSUS`] on.
    LockQuery {
        /// The coordinator's process that ran the attempt.
        process: u64,
        /// The attempt.
        number: u64,
        /// The attempt's anchor table.
        anchor: String,
        /// True if an older request waits for one of the locks, so that the attempt must not wait for further ones.
        /// From [`lc_core::Level::LIFECYCLE`] on.
        is_wounded: bool,
    },
    /// An attempt of the sender has ended. From [`lc_core::Level::CONSENSUS`] on.
    LockRelease {
        /// The process that ran the attempt.
        process: u64,
        /// The attempt.
        number: u64,
        /// The entries that the receiver must apply before it unlocks.
        covers: VersionVector,
        /// The catalogue version of the last failover, which the receiver must know of before it unlocks.
        failover_version: u64,
        /// True if the attempt's entry may not be committed yet. The receiver unlocks once it knows that it is.
        is_pending: bool,
    },
    /// A frame that travels through a third node. It has the same form on both links.
    Relay {
        /// The node that made the frame.
        from: NodeId,
        /// The node that the frame is for.
        to: NodeId,
        /// A key prefix for each table whose data the frame carries, for the relay's placement check.
        keys: Vec<Bytes>,
        /// The frame.
        frame: Bytes,
    },
}

pub(super) fn of(message: &Forwarding) -> ForwardingMessage {
    let of_kind = |kind| ForwardingMessage { kind, ..ForwardingMessage::default() };
    let ns = |time: &Time| time.as_nanos() as u64;
    match message {
        Forwarding::Probe { sent } => ForwardingMessage { time_ns: Some(ns(sent)), ..of_kind(PROBE) },
        Forwarding::Identity { target, probed } => ForwardingMessage {
            process: target.process,
            number: target.version,
            time_ns: probed.as_ref().map(ns),
            ..of_kind(IDENTITY)
        },
        Forwarding::Available { id } => ForwardingMessage { id: *id, ..of_kind(AVAILABLE) },
        Forwarding::LargeReply { id, bytes } => ForwardingMessage { id: *id, number: *bytes, ..of_kind(LARGE_REPLY) },
        Forwarding::ReplyPart { id, part } => ForwardingMessage {
            id: *id,
            process: part.process,
            number: part.offset,
            frame: part.bytes.clone(),
            ..of_kind(if part.is_last { LAST_REPLY_PART } else { REPLY_PART })
        },
        Forwarding::NextPart { asker, id, offset } => {
            ForwardingMessage { id: *id, process: *asker, number: *offset, ..of_kind(NEXT_PART) }
        }
        Forwarding::Received { asker, id } => ForwardingMessage { id: *id, process: *asker, ..of_kind(RECEIVED) },
        Forwarding::Released { version, last } => {
            let last = last.iter().map(|(replica, seq)| (replica.0.into(), seq)).collect();
            ForwardingMessage { number: *version, last, ..of_kind(RELEASED) }
        }
        Forwarding::LockQuery { process, number, anchor, is_wounded } => {
            let kind = if *is_wounded { LOCK_WOUND } else { LOCK_QUERY };
            ForwardingMessage { process: *process, id: *number, frame: anchor.clone().into(), ..of_kind(kind) }
        }
        Forwarding::LockRelease { process, number, covers, failover_version, is_pending } => ForwardingMessage {
            process: *process,
            id: *number,
            number: *failover_version,
            frame: super::encoded(|out| covers.encode(out)),
            ..of_kind(if *is_pending { LOCK_RELEASE_PENDING } else { LOCK_RELEASE })
        },
        Forwarding::Relay { from, to, keys, frame } => ForwardingMessage {
            from: from.0.into(),
            to: to.0.into(),
            keys: keys.clone(),
            frame: frame.clone(),
            ..of_kind(RELAY)
        },
    }
}

pub(super) fn decoded(message: ForwardingMessage) -> Result<Forwarding, Malformed> {
    let ForwardingMessage { kind, id, process, number, time_ns, from, to, keys, frame, last } = message;
    let node = |id: u32| u16::try_from(id).map(NodeId).map_err(|_| Malformed::OutOfBounds("node"));
    let time = time_ns.map(Time::from_nanos);
    Ok(match kind {
        PROBE => Forwarding::Probe { sent: time.unwrap_or_default() },
        IDENTITY => Forwarding::Identity { target: Target { process, version: number }, probed: time },
        AVAILABLE => Forwarding::Available { id },
        LARGE_REPLY => Forwarding::LargeReply { id, bytes: number },
        REPLY_PART | LAST_REPLY_PART => {
            let part = ReplyPart { process, offset: number, bytes: frame, is_last: kind == LAST_REPLY_PART };
            Forwarding::ReplyPart { id, part }
        }
        NEXT_PART => Forwarding::NextPart { asker: process, id, offset: number },
        RECEIVED => Forwarding::Received { asker: process, id },
        RELEASED => {
            let dot = |(replica, seq): (u32, u64)| node(replica).map(|id| (ReplicaId(id.0), seq));
            Forwarding::Released { version: number, last: last.into_iter().map(dot).collect::<Result<_, _>>()? }
        }
        LOCK_QUERY | LOCK_WOUND => {
            let anchor = String::from_utf8_lossy(&frame).into_owned();
            Forwarding::LockQuery { process, number: id, anchor, is_wounded: kind == LOCK_WOUND }
        }
        LOCK_RELEASE | LOCK_RELEASE_PENDING => {
            let covers = VersionVector::decode(&mut Reader::new(frame))?;
            Forwarding::LockRelease {
                process,
                number: id,
                covers,
                failover_version: number,
                is_pending: kind != LOCK_RELEASE,
            }
        }
        RELAY => Forwarding::Relay { from: node(from)?, to: node(to)?, keys, frame },
        _ => return Err(Malformed::Unknown("kind of a forwarding message")),
    })
}

#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct ForwardingMessage {
    #[prost(uint32, tag = "1")]
    kind: u32,
    #[prost(uint64, tag = "2")]
    id: u64,
    #[prost(fixed64, tag = "3")]
    process: u64,
    #[prost(uint64, tag = "4")]
    number: u64,
    #[prost(uint64, optional, tag = "5")]
    time_ns: Option<u64>,
    #[prost(uint32, tag = "6")]
    from: u32,
    #[prost(uint32, tag = "7")]
    to: u32,
    #[prost(bytes = "bytes", repeated, tag = "8")]
    keys: Vec<Bytes>,
    #[prost(bytes = "bytes", tag = "9")]
    frame: Bytes,
    /// The last entry of each replica.
    #[prost(btree_map = "uint32, uint64", tag = "20")]
    last: std::collections::BTreeMap<u32, u64>,
}

const PROBE: u32 = 1;
const IDENTITY: u32 = 2;
const AVAILABLE: u32 = 3;
const LARGE_REPLY: u32 = 4;
const RECEIVED: u32 = 5;
const RELAY: u32 = 6;
const RELEASED: u32 = 7;
const LOCK_QUERY: u32 = 8;
const LOCK_RELEASE: u32 = 9;
const LOCK_RELEASE_PENDING: u32 = 10;
const LOCK_WOUND: u32 = 11;
const REPLY_PART: u32 = 20;
const LAST_REPLY_PART: u32 = 21;
const NEXT_PART: u32 = 22;

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use lc_core::NodeId;
    use lc_repl::Time;

    use super::super::{Frame, decode, encode_forwarding};
    use super::{Forwarding, ReplyPart, Target};

    #[test]
    fn every_message_survives_encoding() {
        let (target, keys) = (Target { process: 7, version: 9 }, vec![Bytes::from_static(b"jobs:")]);
        for message in [
            Forwarding::Probe { sent: Time::from_nanos(5) },
            Forwarding::Identity { target, probed: Some(Time::ZERO) },
            Forwarding::Identity { target, probed: None },
            Forwarding::Available { id: 3 },
            Forwarding::LargeReply { id: 3, bytes: 1 << 20 },
            Forwarding::Received { asker: 8, id: 3 },
            Forwarding::ReplyPart {
                id: 3,
                part: ReplyPart { process: 7, offset: 9, bytes: "ab".into(), is_last: true },
            },
            Forwarding::NextPart { asker: 8, id: 3, offset: 11 },
            Forwarding::Released { version: 4, last: [(lc_core::ReplicaId(2), 7)].into_iter().collect() },
            Forwarding::LockQuery { process: 8, number: 3, anchor: "jobs".to_owned(), is_wounded: false },
            Forwarding::LockQuery { process: 8, number: 3, anchor: "jobs".to_owned(), is_wounded: true },
            Forwarding::LockRelease {
                process: 8,
                number: 3,
                covers: [(lc_core::ReplicaId(1), 5)].into_iter().collect(),
                failover_version: 9,
                is_pending: true,
            },
            Forwarding::Relay { from: NodeId(1), to: NodeId(2), keys, frame: Bytes::from_static(b"frame") },
        ] {
            assert!(matches!(decode(encode_forwarding(&message)), Ok(Frame::Forwarding(back)) if back == message));
        }
    }
}
