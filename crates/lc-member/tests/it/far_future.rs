//! A peer's clock runs hours ahead: entries with its stamps are refused at the edge, without a trace, until this node's clock is there.

use std::time::Duration;

use bytes::Bytes;
use lc_core::{NodeId, ReplicaId};
use lc_member::{Member, Settings, wire};
use lc_repl::Message;

use crate::fixtures::{WALL_MS, open_empty, peer_entry, with_one_peer};

const HOUR_MS: u64 = 3_600_000;
const MAX_OFFSET_MS: u64 = 500;

fn member() -> Member {
    let settings = Settings { max_offset_ms: MAX_OFFSET_MS, dirty_bytes_max: 1 << 20, ..with_one_peer() };
    open_empty(settings)
}

/// Writes of the peer, each with its stamp.
fn frame(stamps: &[(u64, u64)]) -> Bytes {
    let entries: Vec<_> = stamps.iter().map(|&(seq, ms)| peer_entry(seq, ms, b"v")).collect();
    wire::encode(&Message::Entries { entries: entries.into(), urgent: false })
}

fn receive(member: &mut Member, wall_ms: u64, stamps: &[(u64, u64)]) -> u64 {
    member.frame(Duration::ZERO, wall_ms, NodeId(2), frame(stamps), &mut Vec::new()).unwrap();
    member.snapshot().applied.get(ReplicaId(2))
}

#[test]
fn what_is_stamped_too_far_ahead_is_refused_counted_and_taken_when_its_time_has_come() {
    let mut member = member();
    let before = member.snapshot().hlc;
    let stamps = [(1, WALL_MS + HOUR_MS)];
    assert_eq!(receive(&mut member, WALL_MS, &stamps), 0);
    let told = member.snapshot();
    assert_eq!((told.counters.entries_from_the_future, told.hlc, told.digest), (1, before, 0));
    assert_eq!(told.health.clock_is_ahead(), Some((ReplicaId(2), HOUR_MS)));
    assert_eq!(receive(&mut member, WALL_MS + HOUR_MS - MAX_OFFSET_MS - 1, &stamps), 0);
    assert_eq!(receive(&mut member, WALL_MS + HOUR_MS - MAX_OFFSET_MS, &stamps), 1);
}

#[test]
fn what_came_before_the_far_stamp_is_taken_and_nothing_behind_it() {
    let mut member = member();
    let stamps = [(1, WALL_MS), (2, WALL_MS + HOUR_MS), (3, WALL_MS)];
    assert_eq!(receive(&mut member, WALL_MS, &stamps), 1);
    assert_eq!(member.health().executes_writes(), Ok(()), "a peer's clock is no reason to stop here");
}
