//! Facts about an entry as a whole. A note has no key and changes no row, so every region receives it.

use lc_core::wire::{Malformed, Reader, put_varint};
use lc_core::{Dot, ReplicaId};

/// The content of [`Op::Note`](crate::Op::Note). Read from [`lc_core::Level::LIFECYCLE`] on.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Note {
    /// The first op of a remote node's write whose timestamp was in the future when an operator imported it. Clocks
    /// follow this time instead of the timestamp.
    Imported {
        /// The time of the import, Unix ms.
        at_ms: u64,
    },
    /// A restore must not keep the entry without this state of another shard.
    ReliesOn(Reference),
}

/// A state that another shard has reached.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Reference {
    /// The shard's number.
    pub shard: u16,
    /// A version of its catalogue.
    pub version: u64,
    /// One of its committed entries.
    pub dot: Option<Dot>,
}

impl Note {
    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        let mut put = |tag: u8, fields: &[u64]| {
            out.push(tag);
            fields.iter().for_each(|field| put_varint(out, *field));
        };
        match *self {
            Note::Imported { at_ms } => put(TAG_IMPORTED, &[at_ms]),
            Note::ReliesOn(Reference { shard, version, dot }) => {
                let (replica, seq) = dot.map_or((0, 0), |dot| (dot.replica.0, dot.seq));
                put(TAG_RELIES_ON, &[shard.into(), version, replica.into(), seq]);
            }
        }
    }

    /// Reads the fields after an op's tag.
    pub(crate) fn decode(tag: u8, reader: &mut Reader) -> Result<Note, Malformed> {
        match tag {
            TAG_IMPORTED => Ok(Note::Imported { at_ms: reader.varint("time of an import")? }),
            TAG_RELIES_ON => {
                let shard = reader.bounded(u16::MAX.into(), "shard")? as u16;
                let version = reader.varint("catalogue version")?;
                let replica = ReplicaId(reader.bounded(u16::MAX.into(), "replica")? as u16);
                let seq = reader.varint("sequence")?;
                Ok(Note::ReliesOn(Reference { shard, version, dot: (seq > 0).then(|| Dot::new(replica, seq)) }))
            }
            found => Err(Malformed::Version { what: "op tag", found, known: crate::op::TAG_PUT_MOVED }),
        }
    }
}

const TAG_IMPORTED: u8 = 14;
const TAG_RELIES_ON: u8 = 15;
