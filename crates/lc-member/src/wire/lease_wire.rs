//! The bytes of the heartbeats by which nodes grant each other leases.

use lc_core::{NodeId, NodeSet};

use crate::{LeaseHeartbeat, Readiness};

pub(super) fn of(heartbeat: &LeaseHeartbeat) -> LeaseMessage {
    let (stands_by, others) = heartbeat.stands_by.to_parts();
    LeaseMessage {
        process: heartbeat.sent.0,
        sent_ns: heartbeat.sent.1,
        taken_of: heartbeat.taken.map(|(process, _)| process),
        taken_ns: heartbeat.taken.map_or(0, |(_, sent_ns)| sent_ns),
        round: heartbeat.round,
        stands_by,
        also_stands_by: others.map(|node| u32::from(node.0)).collect(),
        hears_most: heartbeat.hears_most,
        readiness: heartbeat.readiness.code(),
        is_blocked: heartbeat.is_blocked,
    }
}

pub(super) fn decoded(message: &LeaseMessage) -> LeaseHeartbeat {
    let others = message.also_stands_by.iter().filter_map(|id| u16::try_from(*id).ok()).map(NodeId);
    LeaseHeartbeat {
        sent: (message.process, message.sent_ns),
        taken: message.taken_of.map(|process| (process, message.taken_ns)),
        round: message.round,
        stands_by: NodeSet::from_parts(message.stands_by, others),
        hears_most: message.hears_most,
        readiness: Readiness::of_code(message.readiness),
        is_blocked: message.is_blocked,
    }
}

#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct LeaseMessage {
    #[prost(fixed64, tag = "1")]
    process: u64,
    #[prost(uint64, tag = "2")]
    sent_ns: u64,
    /// The process and send time of the last heartbeat that the sender accepted from the receiver.
    #[prost(fixed64, optional, tag = "3")]
    taken_of: Option<u64>,
    #[prost(uint64, tag = "4")]
    taken_ns: u64,
    #[prost(uint64, tag = "5")]
    round: u64,
    /// One bit for each node id up to 63.
    #[prost(fixed64, tag = "6")]
    stands_by: u64,
    #[prost(bool, tag = "7")]
    hears_most: bool,
    /// 0, and so left out, below level 12.
    #[prost(uint32, tag = "8")]
    readiness: u32,
    /// False, and so left out, below level 12.
    #[prost(bool, tag = "9")]
    is_blocked: bool,
    /// The ids above 63.
    #[prost(uint32, repeated, tag = "10")]
    also_stands_by: Vec<u32>,
}

#[cfg(test)]
mod tests {
    use super::super::{Frame, decode, encode_lease};
    use crate::{LeaseHeartbeat, Readiness};

    #[test]
    fn a_heartbeat_comes_back() {
        let heartbeat = LeaseHeartbeat {
            sent: (7, 9),
            taken: Some((1 << 60, 3)),
            round: 2,
            stands_by: super::NodeSet::from_parts(1 << 63, [64, 1023].map(super::NodeId)),
            hears_most: true,
            readiness: Readiness::DiskLow,
            is_blocked: true,
        };
        for heartbeat in [heartbeat, LeaseHeartbeat { taken: None, ..heartbeat }, LeaseHeartbeat::default()] {
            assert!(matches!(decode(encode_lease(&heartbeat)), Ok(Frame::Lease(read)) if read == heartbeat));
        }
    }
}
