//! Messages that a link had taken when it broke. Neither side can tell how many these were, so a node says how many it has sent whenever a link comes up, and
//! the other one compares that with how many it got.
//!
//! ```text
//! 24  process 8 bytes, little-endian   messages sent varint
//! ```

use bytes::Bytes;
use lc_core::wire::{Malformed, Reader, put_varint};

use crate::peers::Tag;

/// How many messages one process has sent to one node, or how many of them have come.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Tally {
    pub process: u64,
    pub messages: u64,
}

impl Tally {
    /// How many messages are lost, by the sender's tally. A new process counts from zero.
    pub(super) fn missing(self, sent: Tally) -> u64 {
        if self.process == sent.process { sent.messages.saturating_sub(self.messages) } else { 0 }
    }

    pub(super) fn encode(self) -> Bytes {
        let mut frame = vec![Tag::MessageCount as u8];
        frame.extend_from_slice(&self.process.to_le_bytes());
        put_varint(&mut frame, self.messages);
        frame.into()
    }

    pub(super) fn decode(frame: Bytes) -> Result<Tally, Malformed> {
        let mut reader = Reader::new(frame);
        reader.byte("tag of a tally")?;
        Ok(Tally { process: reader.fixed_u64("process")?, messages: reader.varint("messages sent")? })
    }
}

#[cfg(test)]
mod tests {
    use super::Tally;

    #[test]
    fn a_tally_tells_what_is_missing_of_the_same_process() {
        let sent = Tally { process: 7, messages: 300 };
        let frame = sent.encode();
        assert_eq!(frame.as_ref(), b"\x18\x07\0\0\0\0\0\0\0\xac\x02");
        assert_eq!(Tally::decode(frame.clone()), Ok(sent));
        assert!((0..frame.len()).all(|length| Tally::decode(frame.slice(..length)).is_err()));
        let missing = |process, messages| Tally { process, messages }.missing(sent);
        assert_eq!([missing(7, 290), missing(7, 300), missing(8, 290)], [10, 0, 0]);
    }
}
