//! A write with `ack=zones(2)` waits for a node in another zone of its own region, and for no other node.

use lc_core::NodeId;
use lc_db::{AckRequirement, Error};
use lc_member::{Peer, Settled};
use lc_policy::{Ack, Copies};

use crate::cluster::Cluster;

const PRIMARY: usize = 0;
const SAME_ZONE: usize = 1;
const OTHER_REGION: usize = 2;
const OTHER_ZONE: usize = 3;

/// The primary has a neighbour in its own zone and one in zone b; a node of another region has a zone of that name, too.
fn cluster() -> Cluster {
    let mut cluster = Cluster::of(4);
    let peer = |index: usize, region: &str, zone: Option<&str>| Peer {
        node: NodeId(index as u16 + 1),
        region: region.to_owned(),
        zone: zone.map(str::to_owned),
    };
    let peers = vec![
        peer(SAME_ZONE, "region-0", Some("node 1")),
        peer(OTHER_REGION, "region-2", Some("b")),
        peer(OTHER_ZONE, "region-0", Some("b")),
    ];
    cluster.members[PRIMARY].set_peers(peers, Vec::new());
    cluster.pass(500);
    cluster
}

fn ack_requirement(timeout_ms: u64) -> AckRequirement {
    AckRequirement {
        ack: Ack::Zones(2),
        copies: Copies::Zones(2),
        timeout_ms,
        among: None,
        has_id: false,
        has_home: false,
    }
}

#[test]
fn a_write_is_acknowledged_once_another_zone_has_it() {
    let mut cluster = cluster();
    cluster.cut_off = Some(OTHER_ZONE);
    cluster.set(PRIMARY, "order", "7").unwrap();
    let ticket = cluster.hold(PRIMARY, ack_requirement(60_000));
    cluster.pass(1000);
    assert_eq!(cluster.get(SAME_ZONE, "order").as_deref(), Some("7"));
    assert_eq!(cluster.get(OTHER_REGION, "order").as_deref(), Some("7"));
    assert!(cluster.members[PRIMARY].take_settled().is_empty(), "no node of another zone has it");
    cluster.cut_off = None;
    cluster.pass(5000);
    let settled = cluster.members[PRIMARY].take_settled();
    let [(settled_ticket, Settled::Held(delivered))] = settled.as_slice() else { panic!("one write is settled") };
    assert_eq!((*settled_ticket, &delivered.regions), (ticket, &vec![NodeId(1), NodeId(4)]));
    assert_eq!(delivered.copies, 2);
}

#[test]
fn a_write_that_no_other_zone_has_in_time_says_how_many_have_it() {
    let mut cluster = cluster();
    cluster.cut_off = Some(OTHER_ZONE);
    cluster.set(PRIMARY, "order", "7").unwrap();
    cluster.hold(PRIMARY, ack_requirement(300));
    cluster.pass(1000);
    let settled = cluster.members[PRIMARY].take_settled();
    let [(_, Settled::NotHeld(error, delivered))] = settled.as_slice() else { panic!("one write is settled") };
    assert!(matches!(error, Error::NoAck { have: 1, need: 2, .. }), "{error}");
    assert_eq!((&delivered.regions, delivered.copies), (&vec![NodeId(1)], 1));
    assert!(error.to_string().starts_with("1 of the 2 zones that ack=zones(2) requires"), "{error}");
}

#[test]
fn a_neighbour_whose_zone_is_unknown_does_not_count() {
    let mut cluster = cluster();
    let peer = |index: usize| Peer { node: NodeId(index as u16 + 1), region: "region-0".to_owned(), zone: None };
    cluster.members[PRIMARY].set_peers([SAME_ZONE, OTHER_REGION, OTHER_ZONE].map(peer).to_vec(), Vec::new());
    cluster.set(PRIMARY, "order", "7").unwrap();
    cluster.hold(PRIMARY, ack_requirement(300));
    cluster.pass(1000);
    assert!(matches!(cluster.members[PRIMARY].take_settled().as_slice(), [(_, Settled::NotHeld(..))]));
}
