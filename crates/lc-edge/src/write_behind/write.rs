//! A queued write, and its record in the journal: see docs/formats/edge-queue.md.

use bytes::Bytes;
use lc_journal::Position;

use crate::settings::DEFAULT_USER;

/// Who queues a write, and when.
pub(crate) struct Origin {
    /// At most 64 bytes, because the node has verified the name.
    pub user: Bytes,
    /// By the node's clock, Unix ms; 0: unknown.
    pub time_ms: u64,
    /// False below format level 14, where a record has neither field.
    pub is_stored: bool,
}

#[derive(Clone)]
pub(crate) struct Write {
    pub number: u64,
    pub user: Bytes,
    pub time_ms: u64,
    pub key: Bytes,
    pub value: Bytes,
    pub position: Position,
}

impl Write {
    pub(super) fn encode(key: &[u8], value: &[u8], origin: &Origin) -> Bytes {
        let mut payload = Vec::with_capacity(key.len() + value.len() + origin.user.len() + 17);
        if origin.is_stored {
            payload.extend_from_slice(&HAS_ORIGIN);
            payload.extend_from_slice(&origin.time_ms.to_le_bytes());
            payload.push(origin.user.len() as u8);
            payload.extend_from_slice(&origin.user);
        }
        payload.extend_from_slice(&(key.len() as u32).to_le_bytes());
        payload.extend_from_slice(key);
        payload.extend_from_slice(value);
        payload.into()
    }

    pub(super) fn decode(number: u64, position: Position, payload: Bytes) -> Option<Write> {
        let (user, time_ms, rest) = match payload.strip_prefix(&HAS_ORIGIN) {
            None => (Bytes::from_static(DEFAULT_USER), 0, &payload[..]),
            Some(rest) => {
                let (time_ms, rest) = rest.split_first_chunk()?;
                let (length, rest) = rest.split_first()?;
                let (user, rest) = rest.split_at_checked(usize::from(*length))?;
                (payload.slice_ref(user), u64::from_le_bytes(*time_ms), rest)
            }
        };
        let (length, rest) = rest.split_first_chunk()?;
        let (key, value) = rest.split_at_checked(u32::from_le_bytes(*length) as usize)?;
        Some(Write { number, user, time_ms, key: payload.slice_ref(key), value: payload.slice_ref(value), position })
    }

    /// The share of the queue that a write takes.
    pub(super) fn bytes_of(key: &[u8], value: &[u8]) -> usize {
        key.len() + value.len() + OVERHEAD_BYTES
    }

    pub(super) fn bytes(&self) -> usize {
        Write::bytes_of(&self.key, &self.value)
    }
}

/// An impossible key length, so that release 7458f05 refuses the record instead of sending it as the default user.
const HAS_ORIGIN: [u8; 4] = [0xff; 4];
const OVERHEAD_BYTES: usize = 256;

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use lc_journal::Position;

    use super::{Origin, Write};

    const OLD: &[u8] = b"\x01\0\0\0kv";
    const NEW: &[u8] = b"\xff\xff\xff\xff\x07\0\0\0\0\0\0\0\x03ann\x01\0\0\0kv";

    #[test]
    fn both_forms_keep_their_bytes() {
        for (bytes, user, time_ms, is_stored) in [(OLD, "default", 0, false), (NEW, "ann", 7, true)] {
            assert_eq!(Write::encode(b"k", b"v", &Origin { user: user.into(), time_ms, is_stored }), bytes);
            let write = Write::decode(1, Position(0), Bytes::from_static(bytes)).expect("valid");
            assert!(write.user == user && write.time_ms == time_ms && write.key == "k" && write.value == "v");
        }
    }

    #[test]
    fn a_record_that_ends_before_its_value_is_refused() {
        for length in 0..NEW.len() - 1 {
            assert!(Write::decode(1, Position(0), Bytes::from_static(&NEW[..length])).is_none(), "{length}");
        }
    }
}
