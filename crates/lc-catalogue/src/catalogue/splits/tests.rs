use std::collections::BTreeSet;

use lc_core::{Level, NodeId, ReplicaId};
use lc_policy::{Primary, Shard};

use crate::catalogue::testing::{apply, claim, create, genesis};
use crate::{Catalogue, Change, NodeClaim, Outcome, Refused, ShardChange, SplitChange};

/// Three regions. Nodes 1 to 3 are their first nodes, 4 to 6 their second ones, and so on.
fn shard(nodes: u16) -> Catalogue {
    let mut catalogue = Catalogue::default();
    let zoned = |id: u16| NodeClaim {
        zone: Some(String::new()),
        ..claim(id, ["paris", "oslo", "kyiv"][usize::from(id - 1) % 3])
    };
    apply(&mut catalogue, 10, genesis((1..=nodes).map(zoned).collect())).expect("valid nodes");
    let level = Change::Level { level: Level::CONSENSUS.0, nodes: (1..=nodes).map(NodeId).collect() };
    for change in [level, Change::Shard(ShardChange::Enable(Shard::whole()))] {
        apply(&mut catalogue, 11, change).expect("a valid change");
    }
    catalogue
}

fn step(catalogue: &mut Catalogue, change: SplitChange) -> Result<bool, Refused> {
    apply(catalogue, 20, Change::Split(change)).map(|answer| answer.changed)
}

/// Begins a split, and reports that every node has stopped after ten times its id.
fn stop_all(catalogue: &mut Catalogue) -> u64 {
    let begin = SplitChange::Begin { shard: catalogue.shard().expect("enabled"), nodes: catalogue.newer_half() };
    assert_eq!([(); 2].map(|()| step(catalogue, begin.clone())), [Ok(true), Ok(false)]);
    let version = catalogue.split().expect("begun").version;
    for node in ids(catalogue) {
        assert_eq!(catalogue.tables().splits().pause.as_ref().map(|pause| pause.cut.is_some()), Some(false));
        assert_eq!(step(catalogue, SplitChange::Confirmed { version, node, digest: 7 }), Ok(false), "too early");
        let has = vec![(node, 10 * u64::from(node))];
        assert_eq!(step(catalogue, SplitChange::Stopped { version, node, has }), Ok(true));
    }
    version
}

fn confirm_all(catalogue: &mut Catalogue, version: u64) {
    for node in ids(catalogue) {
        assert!(!catalogue.split().expect("running").is_committed);
        assert_eq!(step(catalogue, SplitChange::Confirmed { version, node, digest: 7 }), Ok(true));
    }
}

fn ids(catalogue: &Catalogue) -> Vec<u16> {
    catalogue.active_nodes().map(|node| node.id.0).collect()
}

fn halves(mut catalogue: Catalogue) -> [Catalogue; 2] {
    let version = stop_all(&mut catalogue);
    confirm_all(&mut catalogue, version);
    let nodes = ids(&catalogue);
    [nodes[0], nodes[nodes.len() - 1]].map(|node| catalogue.half_of(NodeId(node)).expect("committed"))
}

#[test]
fn a_node_that_missed_the_confirmations_computes_the_same_halves() {
    let mut catalogue = shard(6);
    let version = stop_all(&mut catalogue);
    let behind = catalogue.clone();
    confirm_all(&mut catalogue, version);
    assert_eq!(Catalogue::restore(&catalogue.snapshot()), Ok(catalogue.clone()));
    for (node, nodes, shown, other) in [(2, [1, 2, 3], (0, "0-8191"), 1), (5, [4, 5, 6], (1, "8192-16383"), 0)] {
        let half = catalogue.half_of(NodeId(node)).expect("committed");
        assert_eq!(behind.half_of(NodeId(node)).as_ref(), Some(&half));
        assert_eq!(Catalogue::restore(&half.snapshot()).as_ref(), Ok(&half));
        let own = half.shard().expect("enabled");
        assert_eq!((ids(&half), (own.number, own.slots.to_string().as_str())), (nodes.to_vec(), shown));
        assert_eq!(half.sharding().expect("enabled").others[&other].nodes.len(), 3);
        assert_eq!([node, 7 - node].map(|it| half.split_away(NodeId(it))), [None, Some(version)]);
        assert!(half.version() > catalogue.version() && half.tables().all_plain());
    }
}

#[test]
fn a_committed_split_is_final_and_any_other_change_calls_an_open_one_off() {
    let mut catalogue = shard(6);
    let first = stop_all(&mut catalogue);
    assert_eq!(catalogue.tables().primary(b"any"), Ok(Primary::Changing));
    apply(&mut catalogue, 21, create("carts", &[])).expect("a valid table");
    assert!(catalogue.split().is_none() && catalogue.tables().all_plain());
    let version = stop_all(&mut catalogue);
    assert_eq!(step(&mut catalogue, SplitChange::Confirmed { version: first, node: 1, digest: 7 }), Ok(false));
    confirm_all(&mut catalogue, version);
    assert_eq!(step(&mut catalogue, SplitChange::CallOff { version }), Ok(false));
    assert_eq!(apply(&mut catalogue, 22, create("orders", &[])), Err(Refused::Splitting));
    let restart = apply(&mut catalogue, 23, Change::RegisterNode(claim(1, "paris")));
    assert!(restart.is_ok_and(|answer| !answer.changed));
}

#[test]
fn different_records_prevent_a_split() {
    let mut catalogue = shard(6);
    let version = stop_all(&mut catalogue);
    assert_eq!(step(&mut catalogue, SplitChange::Confirmed { version, node: 1, digest: 7 }), Ok(true));
    let refused = step(&mut catalogue, SplitChange::Confirmed { version, node: 5, digest: 8 });
    assert_eq!(refused.map_err(|it| it.to_string()), Err("nodes 1 and 5 have different records".to_owned()));
}

#[test]
fn both_halves_need_every_region_and_the_zones_of_every_table() {
    let why = |catalogue: &Catalogue, nodes: &[u16]| {
        catalogue.plan_split(&nodes.iter().copied().collect(), 20).expect_err("refused").to_string()
    };
    assert!(why(&shard(5), &[4, 5]).contains("kyiv has only one"));
    let mut catalogue = shard(6);
    assert!(why(&catalogue, &[4, 5]).contains("kyiv would have none in the new shard"));
    assert!(why(&catalogue, &[3, 4, 5, 6]).contains("kyiv would have none in the remaining shard"));
    assert!(why(&catalogue, &[4, 5, 9]).contains("no node 9"));
    apply(&mut catalogue, 20, create("carts", &[("ack", "zones(2)")])).expect("two zones in each region");
    assert!(why(&catalogue, &[4, 5, 6]).contains("table carts: ack=zones(2)"));
}

#[test]
fn the_primary_of_the_new_shard_starts_from_the_cut() {
    let mut catalogue = shard(6);
    let change = Box::new(create("orders", &[("writers", "home(oslo)")]));
    let prepared = apply(&mut catalogue, 12, Change::Prepare { change: change.clone() }).expect("a valid table");
    let Outcome::Prepared { version } = prepared.outcome else { panic!("a preparation") };
    assert!(catalogue.plan_split(&catalogue.newer_half(), 12).is_err(), "the table is being moved");
    for node in 1..=6 {
        apply(&mut catalogue, 13, Change::Ready { node: NodeId(node), version, decided: Some((node, 0)) }).unwrap();
    }
    apply(&mut catalogue, 14, Change::Prepared { version, change }).expect("all are ready");
    let tables = halves(catalogue)[1].tables();
    assert_eq!(tables.primary(b"orders:1"), Ok(Primary::Node(NodeId(5), "oslo")));
    assert_eq!(tables.floor(b"orders:1").map(|floor| floor.get(ReplicaId(2))), Some(20));
}

#[test]
fn shards_that_split_without_hearing_of_each_other_choose_different_numbers() {
    let mut shards = vec![shard(24)];
    for _ in 0..3 {
        shards = shards.into_iter().flat_map(halves).collect();
    }
    let shards: Vec<Shard> = shards.iter().filter_map(Catalogue::shard).collect();
    assert_eq!(shards.iter().map(|shard| shard.number).collect::<BTreeSet<_>>(), (0..8).collect());
    assert!(shards.windows(2).all(|pair| pair[0].slots.ranges()[0].last() + 1 == pair[1].slots.ranges()[0].first()));
}

#[test]
fn the_shares_of_the_other_half_go_to_a_node_of_the_same_region_also_over_two_splits() {
    let heirs =
        |half: &Catalogue| -> Vec<_> { half.tables().splits().heirs.iter().map(|it| (it.0.0, it.1.0)).collect() };
    assert_eq!(heirs(&halves(shard(6))[0]), [], "earlier releases must compute the same halves");
    let mut catalogue = shard(12);
    let level = Change::Level { level: Level::LIFECYCLE.0, nodes: (1..=12).map(NodeId).collect() };
    apply(&mut catalogue, 12, level).expect("all nodes are named");
    let [kept, _] = halves(catalogue);
    assert_eq!(heirs(&kept), [(7, 1), (8, 2), (9, 3), (10, 1), (11, 2), (12, 3)]);
    let [_, quarter] = halves(kept);
    assert_eq!(heirs(&quarter), [(1, 4), (2, 5), (3, 6), (7, 4), (8, 5), (9, 6), (10, 4), (11, 5), (12, 6)]);
    assert_eq!(Catalogue::restore(&quarter.snapshot()), Ok(quarter));
}
