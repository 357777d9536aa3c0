//! The names by which clients know the writes of a string, in contexts and ETags. They outlast a move to another shard.

use lc_core::wire::{Malformed, Reader, put_varint};
use lc_core::{Dot, ReplicaId};

/// A write in any of the shards that have had its key. Stored from [`lc_core::Level::APPLICATIONS`] on.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct WriteName {
    /// The epoch of the move that had brought the key to the write's shard; 0 if none had.
    pub epoch: u64,
    /// The write in that shard.
    pub dot: Dot,
}

impl WriteName {
    /// The most names that a value can have. A counter gains some in each shard that increments it.
    pub const PER_VALUE_MAX: usize = 64;

    pub(crate) fn encode_all(names: &[WriteName], out: &mut Vec<u8>) {
        put_varint(out, names.len() as u64);
        let fields = names.iter().flat_map(|name| [name.epoch, name.dot.replica.0.into(), name.dot.seq]);
        fields.for_each(|field| put_varint(out, field));
    }

    /// Reads at least one name.
    pub(crate) fn decode_all(reader: &mut Reader) -> Result<Box<[WriteName]>, Malformed> {
        let count = reader.bounded(WriteName::PER_VALUE_MAX as u64, "former writes")?;
        if count == 0 {
            return Err(Malformed::OutOfBounds("former writes"));
        }
        let read = |_| {
            let epoch = reader.varint("epoch")?;
            let replica = ReplicaId(reader.bounded(u16::MAX.into(), "replica")? as u16);
            Ok(WriteName { epoch, dot: Dot::new(replica, reader.varint("sequence")?) })
        };
        (0..count).map(read).collect()
    }
}
