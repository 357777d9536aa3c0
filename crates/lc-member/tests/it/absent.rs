//! A region is ready for a change of placements once it lacks nothing that other journals have dropped, and the others go by the same version.

use std::sync::Arc;

use bytes::Bytes;
use lc_core::{NodeId, ReplicaId, VersionVector};
use lc_member::{Member, Outgoing};
use lc_policy::{Preparing, Tables};
use lc_repl::{JournalState, Message, Time};

use crate::fixtures::{open_empty, placed_table, with_one_peer};

/// Tables of which one is about to be placed in a single region.
fn preparing(version: u64) -> Arc<Tables> {
    let table = placed_table("eu", 0, &["there"]);
    Arc::new(Tables::new(version, Vec::new()).while_preparing(Some(Preparing {
        version,
        table,
        placement_changes: true,
        primary_changes: false,
    })))
}

/// A peer's greeting: the vector that it has, from where on its journal has entries, and its version of the catalogue.
fn hello(replica: ReplicaId, begins_after: u64, placement: u64) -> Bytes {
    let vector: VersionVector = [(replica, 9)].into_iter().collect();
    let begins_after = [(replica, begins_after)].into_iter().collect();
    let journal = Some(JournalState { begins_after, ..JournalState::default() });
    lc_member::wire::encode(&Message::Hello { replica, durable: vector, placement, journal })
}

#[test]
fn a_region_is_ready_once_nobody_has_forgotten_what_it_lacks() {
    let mut member = open_empty(with_one_peer());
    let (peer, mut out) = (ReplicaId::new(NodeId(2), 0), Vec::<Outgoing>::new());
    let mut hear = |member: &mut Member, frame: Bytes| {
        member.frame(Time::ZERO, 0, NodeId(2), frame, &mut out).unwrap();
        member.is_ready_for()
    };
    assert_eq!(member.is_ready_for(), None, "for nothing");
    member.set_tables(preparing(7));
    assert_eq!(member.is_ready_for(), None, "nobody else was heard");
    member.link_up(Time::ZERO, NodeId(2), Time::ZERO, &mut Vec::new());
    assert_eq!(hear(&mut member, hello(peer, 0, 6)), None, "it may still forget what it told by an earlier version");
    assert_eq!(hear(&mut member, hello(peer, 4, 7)), None, "four entries are gone and not here");
    assert_eq!(hear(&mut member, hello(peer, 0, 7)), Some(7));
}
