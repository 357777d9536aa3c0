//! The head of a channel's frames, as `docs/formats/link.md` describes it.

use bytes::Bytes;
use lc_core::wire::{Malformed, Reader, put_varint};
use lc_core::{Dot, ReplicaId};

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    /// The first frame, with a request.
    Open = 0,
    /// A part of a message.
    Part = 1,
    /// The last part of a message.
    End = 2,
    /// Only the head.
    Probe = 3,
    Cancel = 4,
    Close = 5,
}

const KINDS: [Kind; 6] = [Kind::Open, Kind::Part, Kind::End, Kind::Probe, Kind::Cancel, Kind::Close];

pub(super) struct Head {
    pub kind: Kind,
    pub channel: u64,
    /// The frames that this end has sent before.
    pub number: u64,
    /// The bytes of parts that this end has taken from its queue.
    pub taken: u64,
    /// The entry that the message depends on.
    pub commit: Option<Dot>,
}

impl Head {
    pub fn encode(&self) -> Vec<u8> {
        let (replica, seq) = self.commit.map_or((0, 0), |dot| (dot.replica.0.into(), dot.seq));
        let mut bytes = Vec::with_capacity(32);
        for field in [self.kind as u64, self.channel, self.number, self.taken, replica, seq] {
            put_varint(&mut bytes, field);
        }
        bytes
    }

    /// The head and the body.
    pub fn decode(frame: Bytes) -> Result<(Head, Bytes), Malformed> {
        let mut reader = Reader::new(frame);
        let kind = KINDS[reader.bounded(Kind::Close as u64, "kind")? as usize];
        let (channel, number, taken) = (reader.varint("channel")?, reader.varint("number")?, reader.varint("taken")?);
        let (replica, seq) = (reader.bounded(u16::MAX.into(), "replica")? as u16, reader.varint("entry")?);
        let commit = (seq > 0).then(|| Dot::new(ReplicaId(replica), seq));
        Ok((Head { kind, channel, number, taken, commit }, reader.rest()))
    }
}
