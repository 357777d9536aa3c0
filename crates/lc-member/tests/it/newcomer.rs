//! A new node of a region that has others answers no client before it has what was there when it came.

use lc_core::NodeId;
use lc_member::Peer;

use crate::cluster::Cluster;
use crate::fixtures::node;

const ELSEWHERE: usize = 0;
const NEIGHBOUR: usize = 1;
const NEWCOMER: usize = 2;

/// One node in `region-0`, and two in `region-1`.
fn two_in_one_region() -> Cluster {
    Cluster::with(3, |settings| {
        let peers = settings.peers.iter_mut().map(|peer| (peer.node, &mut peer.region));
        for (node, region) in peers.chain([(settings.node, &mut settings.region)]) {
            if node == NodeId(NEWCOMER as u16 + 1) {
                "region-1".clone_into(region);
            }
        }
    })
}

/// Why a client is refused, if it is.
fn refusal(cluster: &Cluster, member: usize) -> Option<String> {
    cluster.members[member].readable().err().map(|error| error.to_string())
}

#[test]
fn clients_are_let_in_once_the_records_are_there() {
    let mut cluster = two_in_one_region();
    cluster.unlink(NEWCOMER);
    cluster.set(ELSEWHERE, "stock", "7").unwrap();
    cluster.pass(500);
    cluster.members[NEWCOMER].await_records();
    cluster.pass(10_000);
    let why = refusal(&cluster, NEWCOMER).expect("nobody was heard");
    assert!(why.contains("use another node"), "{why}");
    assert_eq!(cluster.set(NEWCOMER, "stock", "1"), Err(why));
    cluster.link(NEWCOMER);
    cluster.pass(5000);
    assert_eq!(cluster.get(NEWCOMER, "stock").as_deref(), Some("7"));
    cluster.set(NEWCOMER, "stock", "6").unwrap();
    cluster.members[NEWCOMER].await_records();
    assert_eq!(refusal(&cluster, NEWCOMER), None, "it was complete before");
}

/// A node whose disk was replaced did not know of a neighbour that had joined later, and answered reads as if there were no records.
#[test]
fn a_node_that_does_not_know_its_place_yet_answers_nobody() {
    let mut cluster = two_in_one_region();
    cluster.unlink(NEWCOMER);
    cluster.set(ELSEWHERE, "stock", "7").unwrap();
    cluster.pass(500);
    let member = &mut cluster.members[NEWCOMER];
    member.set_peers(Vec::new(), Vec::new());
    member.await_membership();
    member.wait_with_writes(Some("nobody was heard".to_owned()));
    cluster.pass(10_000);
    let why = refusal(&cluster, NEWCOMER).expect("it has no place");
    assert!(why.contains("does not serve clients yet: nobody was heard"), "{why}");
    let peer = |member: usize, region: &str| Peer { node: node(member), region: region.to_owned(), zone: None };
    let member = &mut cluster.members[NEWCOMER];
    member.set_peers(vec![peer(ELSEWHERE, "region-0"), peer(NEIGHBOUR, "region-1")], Vec::new());
    member.wait_with_writes(None);
    member.confirm_membership();
    assert!(refusal(&cluster, NEWCOMER).is_some(), "its neighbour has records");
    cluster.link(NEWCOMER);
    cluster.pass(5000);
    assert_eq!(cluster.get(NEWCOMER, "stock").as_deref(), Some("7"));
}

#[test]
fn a_node_that_is_the_first_of_its_region_answers_once_it_knows_so() {
    let mut cluster = two_in_one_region();
    cluster.members[ELSEWHERE].await_membership();
    assert!(refusal(&cluster, ELSEWHERE).is_some());
    cluster.members[ELSEWHERE].confirm_membership();
    assert_eq!(refusal(&cluster, ELSEWHERE), None);
}

#[test]
fn a_node_waits_for_nothing_where_nothing_is_to_be_had() {
    let mut cluster = two_in_one_region();
    [ELSEWHERE, NEWCOMER].into_iter().for_each(|member| cluster.members[member].await_records());
    assert_eq!(refusal(&cluster, ELSEWHERE), None, "it is alone in its region, which is new as a whole");
    assert!(refusal(&cluster, NEWCOMER).is_some() && refusal(&cluster, NEIGHBOUR).is_none());
    cluster.pass(4000);
    assert_eq!(refusal(&cluster, NEWCOMER), None, "nobody has written yet");
}

/// A balancer that asked for the node's health sent clients to it, and for some seconds they missed what they had written at its neighbour.
#[test]
fn a_node_that_comes_back_lets_clients_in_once_it_has_what_it_missed() {
    let mut cluster = two_in_one_region();
    cluster.set(NEWCOMER, "stock", "7").unwrap();
    cluster.pass(500);
    cluster.unlink(NEWCOMER);
    cluster.set(NEIGHBOUR, "stock", "6").unwrap();
    cluster.pass(500);
    cluster.members[NEWCOMER].await_missed();
    cluster.pass(1000);
    let why = refusal(&cluster, NEWCOMER).expect("its neighbour was not heard yet");
    assert!(why.contains("writes that it missed") && why.contains("use another node"), "{why}");
    let written = crate::commit_point::write(&mut cluster, NEWCOMER, "SET stock 7").reply;
    assert_eq!(written.map_err(|error| error.to_string()), Err(why));
    cluster.link(NEWCOMER);
    while refusal(&cluster, NEWCOMER).is_some() {
        cluster.pass(10);
    }
    assert_eq!(cluster.get(NEWCOMER, "stock").as_deref(), Some("6"));
    cluster.set(NEWCOMER, "stock", "5").unwrap();
}

#[test]
fn a_node_whose_neighbours_are_away_starts_without_them() {
    let mut cluster = two_in_one_region();
    cluster.members[ELSEWHERE].await_missed();
    assert_eq!(refusal(&cluster, ELSEWHERE), None, "it is alone in its region");
    cluster.unlink(NEWCOMER);
    cluster.members[NEWCOMER].await_missed();
    cluster.pass(2200);
    assert_eq!(refusal(&cluster, NEWCOMER), None, "nobody was heard");
}
