//! How many bytes a message has on a link, before compression: `lc-member/src/wire.rs` encodes it so. Each entry counts as a
//! small write.

use lc_core::VersionVector;
use lc_repl::Message;

/// Bytes of an entry that sets a short key to a short value.
pub(crate) const ENTRY_BYTES: usize = 80;

/// The frame's bytes, without those of QUIC.
pub(crate) fn frame_bytes(message: &Message) -> usize {
    match message {
        Message::Entries { entries, .. } => 2 + entries.len() * (1 + ENTRY_BYTES),
        Message::Want { origin, after } => 3 + number(origin.0.into()) + number(*after),
        Message::Resend { origin, after } => 5 + number(origin.0.into()) + number(*after),
        Message::Hello { durable, .. } => 7 + vector(durable),
        Message::Have { replica, durable, journal, applied, heartbeat, known, watermarks, .. } => {
            let stamps =
                9 * (2 + usize::from(heartbeat.echo.is_some())) + heartbeat.echo.map_or(0, |(_, held)| number(held));
            let known =
                known.iter().map(|known| varint(known.origin.0.into()) + varint(known.seq) + varint(known.age_ms));
            // A moment in Unix ms has six bytes.
            let marks = watermarks.iter().map(|mark| varint(mark.origin.0.into()) + varint(mark.seq) + 6);
            let journal = journal.as_ref().map_or(0, |journal| 2 + vector(&journal.begins_after));
            let digest = applied.as_ref().map_or(0, |shared| 18 + vector(&shared.at));
            let lists = list(known.sum()) + list(marks.sum()) + vector(durable) + journal + digest;
            4 + number(replica.0.into()) + stamps + 7 + lists
        }
    }
}

fn vector(vector: &VersionVector) -> usize {
    list(vector.iter().map(|(replica, seq)| varint(replica.0.into()) + varint(seq)).sum())
}

/// A list with its tag and length.
fn list(bytes: usize) -> usize {
    if bytes == 0 { 0 } else { 1 + varint(bytes as u64) + bytes }
}

/// A number with its tag.
fn number(value: u64) -> usize {
    1 + varint(value)
}

fn varint(value: u64) -> usize {
    (64 - value.max(1).leading_zeros() as usize).div_ceil(7)
}
