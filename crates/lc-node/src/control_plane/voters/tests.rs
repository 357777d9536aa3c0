use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use lc_catalogue::{Catalogue, Change, ClusterId, Command, NodeClaim, Secret};
use lc_core::NodeId;
use lc_raft::Status;

use super::{Reach, choose};

/// A cluster of these nodes, each with its region.
pub(crate) fn cluster(nodes: &[(u16, &str)]) -> Catalogue {
    let claim = |&(node, region): &(u16, &str)| NodeClaim {
        instance: Some(1000 + u64::from(node)),
        ..NodeClaim::new(NodeId(node), region, &format!("10.0.0.{node}:7"))
    };
    let change = Change::Genesis {
        founding: None,
        cluster: "shop".to_owned(),
        cluster_id: ClusterId([9; 16]),
        session_key: Secret::new([1; 32]),
        nodes: nodes.iter().map(claim).collect(),
    };
    let mut catalogue = Catalogue::default();
    apply(&mut catalogue, change);
    catalogue
}

pub(crate) fn apply(catalogue: &mut Catalogue, change: Change) {
    catalogue.apply(&Command { at_ms: 1, actor: "ann".to_owned(), change }).expect("it makes sense");
}

/// Two nodes in each of three regions.
fn six() -> Catalogue {
    cluster(&[(1, "oslo"), (2, "oslo"), (3, "kyiv"), (4, "kyiv"), (5, "rome"), (6, "rome")])
}

/// The voters that follow from these, while `silent` do not answer, and `lost` have not for long.
fn voters<const N: usize>(catalogue: &Catalogue, now: [u16; N], silent: &[u16], lost: &[u16], leader: u16) -> Vec<u16> {
    let away = |id: &u16| silent.contains(id) || lost.contains(id);
    let answering = catalogue.nodes().map(|node| node.id.0).filter(|id| !away(id)).collect();
    let reach = Reach { answering, lost: lost.iter().copied().collect() };
    choose(catalogue, &now.into(), &reach, leader).into_iter().collect()
}

#[test]
fn a_node_votes_only_once_the_catalogue_knows_its_data_directory() {
    let (mut catalogue, claim) = (cluster(&[(1, "oslo")]), NodeClaim::new(NodeId(2), "kyiv", "10.0.0.2:7"));
    apply(&mut catalogue, Change::RegisterNode(claim.clone()));
    assert_eq!(voters(&catalogue, [1], &[], &[], 1), [1]);
    apply(&mut catalogue, Change::RegisterNode(NodeClaim { instance: Some(7), ..claim }));
    assert_eq!(voters(&catalogue, [1], &[], &[], 1), [1, 2]);
}

#[test]
fn with_three_regions_one_node_of_each_votes_and_the_leader_is_one_of_them() {
    assert_eq!(voters(&six(), [1, 2, 3, 4, 5, 6], &[], &[], 4), [1, 4, 5]);
    assert_eq!(voters(&six(), [2, 4, 5], &[], &[], 4), [2, 4, 5], "nobody is exchanged without need");
    assert_eq!(voters(&six(), [1, 2, 3, 4, 5, 6], &[1, 5], &[], 4), [2, 4, 6], "one that answers is at hand");
}

#[test]
fn with_one_or_two_regions_every_node_votes() {
    let two = cluster(&[(1, "oslo"), (2, "oslo"), (3, "kyiv"), (4, "kyiv"), (5, "kyiv")]);
    assert_eq!(voters(&two, [1, 3], &[], &[], 1), [1, 2, 3, 4, 5]);
    assert_eq!(voters(&two, [1, 2, 3, 4, 5], &[], &[2, 5], 1), [1, 2, 3, 4, 5], "a dead node keeps its vote");
    assert_eq!(voters(&cluster(&[(1, "oslo"), (2, "oslo")]), [1], &[], &[], 1), [1, 2]);
}

#[test]
fn a_neighbour_takes_the_vote_of_a_node_that_is_lost_and_of_none_that_is_silent_for_a_moment() {
    assert_eq!(voters(&six(), [1, 3, 5], &[3], &[], 1), [1, 3, 5]);
    assert_eq!(voters(&six(), [1, 3, 5], &[], &[3], 1), [1, 4, 5]);
    assert_eq!(voters(&six(), [1, 4, 5], &[], &[], 1), [1, 4, 5], "the old voter came back, and learns");
    assert_eq!(voters(&six(), [1, 3, 5], &[], &[3, 4], 1), [1, 3, 5], "the whole region is away");
}

#[test]
fn a_node_votes_only_after_it_has_answered_once() {
    let mut catalogue = cluster(&[(1, "oslo"), (2, "oslo"), (3, "kyiv"), (4, "rome")]);
    assert_eq!(voters(&catalogue, [1, 2, 3], &[4], &[], 1), [1, 2, 3], "as long as only two regions take part");
    assert_eq!(voters(&catalogue, [1, 2, 3], &[], &[], 1), [1, 3, 4]);
    apply(&mut catalogue, Change::RenewNode { node: NodeId(3), replaces: 0 });
    assert_eq!(voters(&catalogue, [1, 3, 4], &[], &[3], 1), [1, 2, 4], "it has forgotten its votes");
    apply(&mut catalogue, Change::RemoveNode { node: NodeId(4) });
    assert_eq!(voters(&catalogue, [1, 2, 4], &[], &[3, 4], 1), [1, 2]);
}

#[test]
fn no_change_begins_that_the_new_voters_could_not_commit() {
    // Two of the six are left over: both majorities would need a third node.
    assert_eq!(voters(&six(), [1, 3, 5], &[4, 6], &[3, 5], 1), [1, 3, 5]);
    let mut catalogue = cluster(&[(1, "oslo"), (2, "kyiv"), (3, "rome")]);
    apply(&mut catalogue, Change::RemoveNode { node: NodeId(2) });
    assert_eq!(voters(&catalogue, [1, 2, 3], &[], &[3], 1), [1, 2, 3], "the removed node is still needed");
    assert_eq!(voters(&catalogue, [1, 2, 3], &[], &[], 1), [1, 3]);
}

#[test]
fn a_new_leader_gives_the_others_time_to_answer() {
    let status = Status {
        me: 1,
        leader: Some(1),
        term: 7,
        voters: BTreeSet::from([1, 2, 3]),
        learners: BTreeSet::from([4, 5]),
        is_changing: false,
        heard: BTreeMap::from([
            (2, Duration::from_millis(400)),
            (4, Duration::from_secs(3)),
            (5, Duration::from_secs(9)),
        ]),
        last_index: None,
        committed: None,
        applied: None,
        log_bytes: 0,
        is_voter: true,
        stopped: None,
    };
    let reach = |seconds| Reach::of(&status, Duration::from_secs(seconds));
    assert_eq!(reach(1), Reach { answering: [1, 2].into(), lost: [5].into() });
    assert_eq!(reach(5), Reach { answering: [1, 2].into(), lost: [3, 5].into() });
}
