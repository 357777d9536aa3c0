//! Frames between members: what decodes is written and read again as the same.

use bytes::Bytes;
use lc_member::wire::{self, Frame};
use lc_repl::Message;

use crate::entries::{Applied, decoded};

/// One frame; its entries are applied, if they fit.
///
/// # Panics
/// If a frame changes when it is written and read.
pub fn run(data: &[u8]) {
    let Ok(frame) = wire::decode(Bytes::copy_from_slice(data)) else { return };
    if let Frame::Entries { entries, .. } = &frame {
        let mut applied = Applied::default();
        entries.iter().filter_map(|entry| decoded(entry)).for_each(|entry| applied.take(&entry));
        applied.check();
    }
    let Some(once) = written(frame) else { return };
    let back = wire::decode(once.clone()).expect("a frame that was written is read");
    assert_eq!(Some(once), written(back), "a frame survives being written");
}

/// The frame's bytes; `None` if only later releases write it.
fn written(frame: Frame) -> Option<Bytes> {
    Some(match frame {
        Frame::Control(message) => wire::encode(&message),
        Frame::Entries { entries, urgent } => wire::encode(&Message::Entries { entries: entries.into(), urgent }),
        Frame::Ask { id, ask } => wire::encode_ask(id, &ask),
        Frame::UnknownAsk { .. } => return None,
        Frame::Answer { id, answer } => wire::encode_answer(id, &answer),
        Frame::Lease(heartbeat) => wire::encode_lease(&heartbeat),
        Frame::Cache(report) => wire::encode_cache(&report),
        Frame::Commit(report) => wire::encode_commit(&report),
        Frame::Ranges(message) => wire::encode_ranges(&message),
        Frame::Forwarding(message) => wire::encode_forwarding(&message),
        Frame::Shard(envelope) => envelope.encode(&lc_policy::Tables::default()).0,
    })
}
