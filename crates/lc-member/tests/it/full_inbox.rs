//! A node could not write any more, for good: entries that waited for a missing one were applied all at once when it came, and
//! together they were more than the journal would take before a sync.

use std::time::Duration;

use bytes::Bytes;
use lc_core::{NodeId, ReplicaId};
use lc_member::{Settings, wire};
use lc_repl::Message;

use crate::fixtures::{open_empty, peer_entry, with_one_peer};

fn frame(seq: u64) -> Bytes {
    wire::encode(&Message::Entries { entries: vec![peer_entry(seq, 1000, &[b'v'; 1000])].into(), urgent: false })
}

#[test]
fn entries_that_waited_are_all_taken_when_the_missing_one_comes() {
    let settings = Settings {
        max_offset_ms: 500,
        dirty_bytes_max: 1 << 20,
        journal: lc_journal::Options { pending_bytes_max: 4096, ..lc_journal::Options::default() },
        ..with_one_peer()
    };
    let mut member = open_empty(settings);
    let mut out = Vec::new();
    for seq in (1..=100).rev() {
        member.frame(Duration::ZERO, 1000, NodeId(2), frame(seq), &mut out).unwrap();
    }
    assert_eq!(member.snapshot().applied.get(ReplicaId(2)), 100);
    assert_eq!(member.health().writable(), Ok(()));
}
