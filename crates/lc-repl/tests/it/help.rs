//! A reader has found that a peer lacks entries, and sends them.

use std::time::Duration;

use bytes::Bytes;
use lc_core::{Hlc, NodeId, ReplicaId, VersionVector};
use lc_repl::{Digests, Input, JournalState, Log, Message, Output, Replicator, Settings};

const ORIGIN: ReplicaId = ReplicaId(3);

/// Ten entries of one origin; each contains its sequence number.
struct Ten;

impl Log for Ten {
    fn read(&self, _to: NodeId, origin: ReplicaId, after: u64, _max_bytes: usize) -> Vec<(u64, Bytes)> {
        let entries = (after + 1..=10).filter(|_| origin == ORIGIN);
        entries.map(|seq| (seq, Bytes::from(seq.to_string()))).collect()
    }
}

const PEER: NodeId = NodeId(2);

fn has(seq: u64) -> VersionVector {
    [(ORIGIN, seq)].into_iter().collect()
}

/// A replica with all ten entries, greeted by a peer with four.
fn greeted() -> Replicator<()> {
    let mut replicator: Replicator<()> = Replicator::new(ReplicaId(1), has(10), Settings::default());
    step(&mut replicator, 1000, Input::Up { peer: PEER, rtt: Duration::from_millis(10) });
    let hello =
        Message::Hello { replica: ReplicaId(2), durable: has(4), placement: 0, journal: Some(JournalState::default()) };
    step(&mut replicator, 1000, Input::Message { peer: PEER, message: hello });
    replicator
}

/// Returns the first entry that is sent, if any.
fn step(replicator: &mut Replicator<()>, ms: u64, input: Input<()>) -> Option<Bytes> {
    let mut out = Vec::new();
    replicator.step(Duration::from_millis(ms), input, &Ten, &mut out);
    out.iter().find_map(|output| match output {
        Output::Send { to: PEER, message: Message::Entries { entries, .. } } => entries.first().cloned(),
        _ => None,
    })
}

/// A region lacks ten entries for ever if it has records of the keys that were read, and the sender takes the vector of
/// these records for the vector of all keys.
#[test]
fn a_peer_that_is_ahead_with_some_keys_is_sent_all_that_it_has_not_told_to_have() {
    let sent = step(&mut greeted(), 1000, Input::Help { peer: PEER, has: has(7) });
    assert_eq!(sent.as_deref(), Some(&b"5"[..]));
}

/// A region requests the entries after those that it has applied, and then loses the applied ones in a crash. The late
/// request must not begin a stream that later requests only keep alive: it would lack these entries for ever.
#[test]
fn a_peer_that_has_lost_what_it_had_applied_when_it_asked_is_sent_that_again() {
    let want = |after| Input::Message { peer: PEER, message: Message::Want { origin: ORIGIN, after } };
    let mut replicator = greeted();
    assert_eq!(step(&mut replicator, 1000, want(8)).as_deref(), Some(&b"9"[..]));
    assert_eq!(step(&mut replicator, 1100, want(8)), None, "it is on its way");
    assert_eq!(step(&mut replicator, 1500, want(4)).as_deref(), Some(&b"5"[..]));
}

#[test]
fn dropped_entries_are_resent_on_request_unless_the_request_is_outdated() {
    let resend = |after| Input::Message { peer: PEER, message: Message::Resend { origin: ORIGIN, after } };
    let mut replicator = greeted();
    step(&mut replicator, 1000, Input::Help { peer: PEER, has: has(4) });
    assert_eq!(step(&mut replicator, 1010, resend(6)).as_deref(), Some(&b"7"[..]));
    assert_eq!(step(&mut replicator, 1020, resend(3)), None);
    assert_eq!(step(&mut replicator, 1030, resend(4)).as_deref(), Some(&b"5"[..]), "a request acknowledges nothing");
}

/// Other regions still have the missing entries, but without the parts that this region should have, so that they cannot
/// send them. The region must not wait for as long as journals are kept.
#[test]
fn journals_that_send_nothing_do_not_keep_a_replica_from_records() {
    let mut replicator: Replicator<()> = Replicator::new(ReplicaId(1), has(4), Settings::default());
    for peer in [2, 4].map(NodeId) {
        step(&mut replicator, 1000, Input::Up { peer, rtt: Duration::from_millis(10) });
        let journal = Some(JournalState { begins_after: has(2), ..JournalState::default() });
        let message = Message::Hello { replica: ReplicaId::new(peer, 0), durable: has(10), placement: 0, journal };
        step(&mut replicator, 1000, Input::Message { peer, message });
    }
    let mut wait = |from_s: u64, to_s: u64| {
        let tick = || Input::Tick { hlc: Hlc::default(), wall_ms: 0, digests: Digests::default() };
        (from_s * 50..to_s * 50).for_each(|tick_number| drop(step(&mut replicator, tick_number * 20, tick())));
        replicator.lacks().stranded
    };
    assert!(!wait(1, 5), "not both were asked yet");
    assert!(wait(5, 12), "both were, in vain");
}
