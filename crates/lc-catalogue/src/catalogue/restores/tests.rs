use std::collections::BTreeMap;

use lc_acl::{Directory, UserChange};
use lc_core::{Level, NodeId, ReplicaId};
use lc_policy::{Placement, Primary};

use super::{Restore, RestoredTable};
use crate::catalogue::testing::{apply, claim, create, genesis};
use crate::{
    Catalogue, Change, ClusterId, Edition, ErasureChange, FencedAt, NameRange, NodeClaim, Origin, Refused,
    RequiredErasures, RestoredWrites, Secret,
};

fn table(name: &str, dials: &[(&str, &str)]) -> RestoredTable {
    let Change::CreateTable { name, policy, .. } = create(name, dials) else { panic!("a declaration") };
    RestoredTable { name, policy, heirs: BTreeMap::new() }
}

/// A cluster whose only node, in oslo, was restored with these tables.
fn restored(tables: Vec<RestoredTable>) -> Catalogue {
    let mut catalogue = Catalogue::default();
    let (cluster, cluster_id, session_key) = ("shop".to_owned(), ClusterId([9; 16]), Secret::new([1; 32]));
    let nodes = vec![NodeClaim { instance: Some(1), ..claim(1, "oslo") }];
    apply(&mut catalogue, 1, Change::Genesis { founding: None, cluster, cluster_id, session_key, nodes })
        .expect("a new cluster");
    let restore = Change::Restore(Restore { incarnations: vec![(1, 1), (2, 5)], tables, ..Restore::default() });
    assert!(apply(&mut catalogue, 2, restore.clone()).expect("valid").changed);
    assert!(!apply(&mut catalogue, 3, restore).expect("a retry").changed);
    assert_eq!(Catalogue::restore(&catalogue.snapshot()), Ok(catalogue.clone()));
    catalogue
}

fn join(catalogue: &mut Catalogue, node: u16, region: &str) {
    let claim = NodeClaim { instance: Some(node.into()), ..claim(node, region) };
    apply(catalogue, 10, Change::RegisterNode(claim)).expect("a free id");
}

fn primary(catalogue: &Catalogue, key: &str) -> Option<u16> {
    match catalogue.tables().primary(key.as_bytes()) {
        Ok(Primary::Node(node, _)) => Some(node.0),
        _ => None,
    }
}

#[test]
fn a_placement_holds_before_its_regions_have_joined() {
    let mut catalogue = restored(vec![table("papers", &[("placement", "kyiv")])]);
    assert_eq!(catalogue.level(), Level::CONSENSUS);
    assert!(!catalogue.tables().may_receive("oslo", b"papers:1"));
    assert_eq!(catalogue.tables_to_restore_in("kyiv"), ["papers"]);
    assert!(catalogue.tables_to_restore_in("paris").is_empty());
    join(&mut catalogue, 2, "kyiv");
    assert!(catalogue.tables().may_hold("kyiv", b"papers:1") && !catalogue.is_waiting("papers"));
    assert!(catalogue.tables_to_restore_in("kyiv").is_empty(), "a second node copies from the first");
}

#[test]
fn a_joining_node_reuses_no_replica_of_the_old_cluster() {
    let mut catalogue = restored(Vec::new());
    join(&mut catalogue, 2, "kyiv");
    join(&mut catalogue, 3, "paris");
    assert_eq!([2, 3].map(|id| catalogue.node(NodeId(id)).expect("joined").incarnation), [5, 1]);
}

#[test]
fn fences_from_before_a_nodes_registration_do_not_count() {
    let mut catalogue = restored(Vec::new());
    apply(&mut catalogue, 5, Change::RegisterNode(NodeClaim { instance: None, ..claim(2, "kyiv") })).expect("free");
    let (node, of, has) = (NodeId(1), NodeId(2), FencedAt { last: (2, 70), version: 3 });
    assert!(apply(&mut catalogue, 6, Change::Fence { node, of, round: 0, has, live: Vec::new() }).expect("ok").changed);
    join(&mut catalogue, 2, "kyiv");
    assert!(!catalogue.is_being_fenced(of));
}

#[test]
fn a_consensus_table_has_no_primary_until_three_regions_are_there() {
    let tables = vec![
        table("accounts", &[("writers", "consensus(oslo)")]),
        table("orders", &[("writers", "home(oslo)"), ("failover", "auto")]),
    ];
    let mut catalogue = restored(tables);
    join(&mut catalogue, 2, "kyiv");
    assert_eq!((primary(&catalogue, "accounts:1"), primary(&catalogue, "orders:1")), (None, Some(1)));
    join(&mut catalogue, 3, "paris");
    assert_eq!(primary(&catalogue, "accounts:1"), Some(1));
}

#[test]
fn a_region_takes_the_place_of_one_of_the_old_cluster() {
    let tables = vec![
        table("papers", &[("placement", "kyiv"), ("writers", "home(kyiv)")]),
        table("users", &[("writers", "home(segment(2))")]),
    ];
    let mut catalogue = restored(tables);
    join(&mut catalogue, 2, "paris");
    let replaces = Some(("kyiv".to_owned(), "paris".to_owned()));
    apply(&mut catalogue, 20, Change::Restore(Restore { replaces, ..Restore::default() })).expect("valid");
    assert_eq!((primary(&catalogue, "papers:1"), primary(&catalogue, "users:kyiv:1")), (Some(2), Some(2)));
    assert_eq!(Catalogue::restore(&catalogue.snapshot()), Ok(catalogue));
}

#[test]
fn a_region_that_will_not_return_can_be_removed() {
    let tables =
        vec![table("orders", &[("writers", "home(kyiv)")]), table("accounts", &[("writers", "consensus(oslo)")])];
    let mut catalogue = restored(tables);
    assert_eq!(primary(&catalogue, "orders:1"), None);
    assert!(apply(&mut catalogue, 20, Change::RemoveRegion { region: "rome".to_owned() }).is_err());
    apply(&mut catalogue, 21, Change::RemoveRegion { region: "kyiv".to_owned() }).expect("a table waits for it");
    assert_eq!((primary(&catalogue, "orders:1"), primary(&catalogue, "accounts:1")), (Some(1), None));
    assert_eq!(Catalogue::restore(&catalogue.snapshot()), Ok(catalogue));
}

/// The report of a node whose backup has `writes` entries of the old node 1, and the definitions of that version.
fn report(node: u16, region: &str, writes: u64, awaited: &[&str], tables: Vec<RestoredTable>) -> Restore {
    let origin = Origin {
        writes: RestoredWrites { node, vector: [(1, writes)].into() },
        region: region.to_owned(),
        awaited: awaited.iter().map(|region| (*region).to_owned()).collect(),
        edition: Edition { generation: 7, version: writes },
        clusters: vec!["0badcafe".to_owned()],
        table_names: (!tables.is_empty()).then(NameRange::default),
        ..Origin::default()
    };
    Restore { incarnations: vec![(1, 1)], tables, origin: Some(origin), ..Restore::default() }
}

fn founded_by(first: Restore) -> Catalogue {
    let mut catalogue = Catalogue::default();
    apply(&mut catalogue, 1, genesis(vec![NodeClaim { incarnation: 1, ..claim(1, "oslo") }])).expect("a new cluster");
    submit(&mut catalogue, first).expect("the first report");
    catalogue
}

fn submit(catalogue: &mut Catalogue, restore: Restore) -> Result<(), Refused> {
    apply(catalogue, 20, Change::Restore(restore.clone()))?;
    assert!(!apply(catalogue, 21, Change::Restore(restore))?.changed, "a retry changes nothing");
    assert_eq!(Catalogue::restore(&catalogue.snapshot()).as_ref(), Ok(&*catalogue));
    Ok(())
}

/// A node reports that it has applied `writes` entries of the old node 1, and some of the new cluster.
fn merge(catalogue: &mut Catalogue, node: u16, writes: u64) {
    let applied = [(ReplicaId(1), writes), (ReplicaId::new(NodeId(1), 1), 99)].into_iter().collect();
    submit(catalogue, catalogue.merge_report(NodeId(node), &applied).expect("news")).expect("never refused");
    assert_eq!(catalogue.merge_report(NodeId(node), &applied), None);
}

fn bank() -> Vec<RestoredTable> {
    vec![table("bank", &[("writers", "home(oslo)")])]
}

#[test]
fn a_table_opens_once_every_node_has_the_writes_of_every_backup() {
    let mut catalogue = founded_by(report(1, "oslo", 10, &["kyiv", "paris"], bank()));
    assert_eq!(catalogue.level(), Level::LIFECYCLE);
    assert!(catalogue.waits()["bank"].ends_with("kyiv, paris"));
    join(&mut catalogue, 2, "kyiv");
    join(&mut catalogue, 3, "paris");
    submit(&mut catalogue, report(2, "kyiv", 12, &[], bank())).expect("in time");
    assert!(catalogue.waits()["bank"].starts_with("node 1 in oslo has merged the backup of node 2 in kyiv"));
    assert!(catalogue.waits()["bank"].contains("remove-node 2"));
    merge(&mut catalogue, 1, 12);
    assert_eq!(primary(&catalogue, "bank:ann"), None, "node 3 could become the primary");
    merge(&mut catalogue, 3, 12);
    assert_eq!((primary(&catalogue, "bank:ann"), catalogue.is_merging_backups()), (Some(1), false));
}

#[test]
fn a_table_waits_neither_for_removed_regions_nor_for_those_outside_its_placement() {
    let local = table("local", &[("writers", "home(oslo)"), ("placement", "oslo")]);
    let tables = [bank(), vec![local]].concat();
    let mut catalogue = founded_by(report(1, "oslo", 10, &["kyiv", "paris"], tables.clone()));
    assert_eq!(primary(&catalogue, "local:1"), Some(1));
    join(&mut catalogue, 2, "kyiv");
    submit(&mut catalogue, report(2, "kyiv", 12, &[], tables)).expect("it does not store the open table");
    for region in ["paris", "kyiv"] {
        assert_eq!(primary(&catalogue, "bank:ann"), None);
        apply(&mut catalogue, 30, Change::RemoveRegion { region: region.to_owned() }).expect("awaited or present");
    }
    assert_eq!(primary(&catalogue, "bank:ann"), Some(1));
}

#[test]
fn an_open_table_admits_an_older_backup_but_no_newer_one() {
    let mut catalogue = founded_by(report(1, "oslo", 10, &[], bank()));
    join(&mut catalogue, 2, "kyiv");
    let refused = submit(&mut catalogue, report(2, "kyiv", 11, &[], bank())).expect_err("too late");
    assert!(refused.to_string().contains("--wait-for kyiv"), "{refused}");
    submit(&mut catalogue, report(2, "kyiv", 9, &[], bank())).expect("nothing new");
    assert_eq!(primary(&catalogue, "bank:ann"), Some(1));
}

#[test]
fn a_backup_with_a_discarded_write_is_not_merged_with_one_from_after_the_failover() {
    let backup = |node, region, uncommitted: &[(u16, u64)], kept: Option<u64>| {
        let mut restore = report(node, region, 12, &["kyiv"], bank());
        let origin = restore.origin.as_mut().expect("set");
        origin.uncommitted.extend(uncommitted.iter().copied());
        origin.discarded.extend(kept.map(|kept| crate::DiscardedEntries(1, kept, 1000)));
        restore
    };
    let second = |first, second| submit(&mut founded_by(first), second).map_err(|refused| refused.to_string());
    let cut_off_first = second(backup(1, "oslo", &[(1, 11)], None), backup(2, "kyiv", &[], Some(10)));
    assert!(cut_off_first.is_err_and(|why| why.contains("let oslo join without a restore")));
    let cut_off_last = second(backup(1, "oslo", &[], Some(10)), backup(2, "kyiv", &[(1, 11)], None));
    assert!(cut_off_last.is_err_and(|why| why.contains("stop this node")));
    assert_eq!(second(backup(1, "oslo", &[(1, 11)], None), backup(2, "kyiv", &[], Some(11))), Ok(()));
    assert_eq!(second(backup(1, "oslo", &[], None), backup(2, "kyiv", &[], Some(10))), Ok(()));
}

#[test]
fn without_a_list_of_failovers_a_later_placement_version_must_have_all_writes() {
    let second = |first: (u64, u64), second: (u64, u64)| {
        let backup = |node, region, (writes, placement_version)| {
            let mut restore = report(node, region, writes, &["kyiv"], bank());
            restore.origin.as_mut().expect("set").placement_version = Some(placement_version);
            restore
        };
        submit(&mut founded_by(backup(1, "oslo", first)), backup(2, "kyiv", second)).map_err(|why| why.to_string())
    };
    assert!(second((11, 0), (10, 7)).is_err_and(|why| why.contains("let oslo join without a restore")));
    assert!(second((10, 7), (11, 0)).is_err_and(|why| why.contains("stop this node")));
    assert_eq!(
        [second((10, 0), (11, 7)), second((11, 7), (10, 0)), second((10, 7), (11, 7))],
        [Ok(()), Ok(()), Ok(())]
    );
}

#[test]
fn a_backup_with_writes_of_a_running_replica_is_refused() {
    let mut catalogue = founded_by(report(1, "oslo", 10, &["kyiv"], bank()));
    let mut later = report(2, "kyiv", 10, &[], bank());
    later.origin.as_mut().expect("set").writes.vector.insert(ReplicaId::new(NodeId(1), 1).0, 3);
    assert!(submit(&mut catalogue, later).is_err_and(|why| why.to_string().contains("begin with the newest backup")));
}

#[test]
fn the_newest_backup_gives_the_users_and_restrictions_in_either_order() {
    let backup = |node, region, version, placement, users: &[&str]| {
        let mut restore = report(node, region, version, &[], vec![table("papers", &[("placement", placement)])]);
        restore.access.directory = users.iter().fold(Directory::default(), |directory, name| {
            let change = UserChange::SetUser { name: (*name).to_owned(), rules: vec!["on".to_owned()] };
            directory.apply(&change, true).expect("valid")
        });
        restore
    };
    let states = [(10, "everywhere", &["ann", "bob"][..]), (12, "kyiv", &["ann"][..])];
    for [first, second] in [states, [states[1], states[0]]] {
        let mut catalogue = founded_by(backup(1, "oslo", first.0, first.1, first.2));
        join(&mut catalogue, 2, "kyiv");
        submit(&mut catalogue, backup(2, "kyiv", second.0, second.1, second.2)).expect("no table has a home");
        assert_eq!(["ann", "bob"].map(|name| catalogue.access().directory.user(name).is_some()), [true, false]);
        assert!(!catalogue.tables().may_receive("oslo", b"papers:1"));
    }
}

/// Merges a backup of oslo and then one of kyiv. Each has its number of writes, and the dials of `t` if it exists.
fn merged(oslo: (u64, Option<(&str, &str)>), kyiv: (u64, Option<(&str, &str)>)) -> Result<Catalogue, String> {
    let backup = |node, region, (writes, dial): (u64, Option<(&str, &str)>)| {
        let tables = dial.map(|dial| table("t", &[dial])).into_iter().chain([table("other", &[])]);
        report(node, region, writes, &["kyiv"], tables.collect())
    };
    let mut catalogue = founded_by(backup(1, "oslo", oslo));
    join(&mut catalogue, 2, "kyiv");
    submit(&mut catalogue, backup(2, "kyiv", kyiv)).map(|()| catalogue).map_err(|why| why.to_string())
}

#[test]
fn the_later_backup_gives_the_dials_in_either_order() {
    for dial in [("writers", "home(oslo)"), ("merge", "siblings"), ("ack", "all")] {
        let (earlier, later) = ((10, Some(("writers", "any"))), (12, Some(dial)));
        for catalogue in [merged(earlier, later), merged(later, earlier)] {
            let tables = catalogue.expect("both store the table").tables();
            assert_eq!(tables.named("t").expect("declared").policy, table("t", &[dial]).policy);
        }
    }
}

#[test]
fn no_region_gains_a_table_without_its_records_or_loses_the_latest_ones() {
    let [oslo, kyiv, everywhere] = ["oslo", "kyiv", "everywhere"].map(|regions| Some(("placement", regions)));
    assert!(merged((10, oslo), (12, everywhere)).expect("both have it").tables().may_hold("kyiv", b"t:1"));
    for (first, second, why) in [
        ((12, everywhere), (10, oslo), "it is placed in kyiv"),
        ((10, kyiv), (12, everywhere), "oslo has started without it"),
        ((12, None), (10, oslo), "it is placed in kyiv"),
        ((10, kyiv), (12, None), "oslo has started without it"),
    ] {
        assert!(merged(first, second).is_err_and(|refused| refused.contains(why)), "{why}");
    }
}

#[test]
fn a_table_that_was_dropped_between_the_backups_stays_dropped_in_either_order() {
    for dial in [("writers", "any"), ("writers", "home(oslo)"), ("placement", "kyiv,oslo")] {
        let (earlier, later) = ((10, Some(dial)), (12, None));
        for catalogue in [merged(earlier, later), merged(later, earlier)] {
            let mut catalogue = catalogue.expect("both have the keys");
            assert!(catalogue.tables().named("t").is_none(), "{dial:?}");
            submit(&mut catalogue, report(3, "kyiv", 14, &[], vec![table("t", &[])])).expect("created again");
            assert!(catalogue.tables().named("t").is_some(), "{dial:?}");
        }
    }
}

/// The report of a backup whose `edition` does not follow from its writes. It has `t` if that has a placement.
fn with_edition((node, region): (u16, &str), (writes, edition, placement): (u64, Edition, Option<&str>)) -> Restore {
    let tables =
        placement.map(|regions| table("t", &[("placement", regions)])).into_iter().chain([table("other", &[])]);
    let mut restore = report(node, region, writes, &[], tables.collect());
    restore.origin.as_mut().expect("set").edition = edition;
    restore
}

#[test]
fn a_backup_that_may_not_know_a_restriction_does_not_drop_its_table() {
    let merged = |oslo, kyiv| {
        let mut catalogue = founded_by(with_edition((1, "oslo"), oslo));
        join(&mut catalogue, 2, "kyiv");
        submit(&mut catalogue, with_edition((2, "kyiv"), kyiv)).map(|()| catalogue).map_err(|why| why.to_string())
    };
    let ([old, new], unknown) = ([12, 20].map(|version| Edition { generation: 7, version }), Edition::default());
    let (earlier, later) = ((10, new, Some("kyiv,oslo")), (12, old, None));
    for catalogue in [merged(earlier, later), merged(later, earlier)] {
        assert!(!catalogue.expect("both have the keys").tables().may_receive("rome", b"t:1"));
    }
    assert!(merged((10, new, Some("oslo")), later).is_err_and(|why| why.contains("an earlier backup excludes kyiv")));
    assert!(
        merged((12, unknown, None), (10, unknown, Some("kyiv"))).is_err_and(|why| why.contains("oslo has a later"))
    );
}

#[test]
fn a_rejected_backup_does_not_vouch_for_a_drop() {
    let [old, new] = [12, 20].map(|version| Edition { generation: 7, version });
    let mut catalogue = founded_by(with_edition((1, "oslo"), (12, old, None)));
    submit(&mut catalogue, report(3, "rome", new.version, &[], Vec::new())).expect("its tables are never accepted");
    join(&mut catalogue, 2, "kyiv");
    submit(&mut catalogue, with_edition((2, "kyiv"), (10, new, Some("kyiv,oslo")))).expect("both have the keys");
    assert!(!catalogue.tables().may_receive("rome", b"t:1"));
}

#[test]
fn a_backup_with_later_users_does_not_drop_the_tables_that_were_created_after_it() {
    let [before, created, latest] = [11, 12, 20].map(|version| Edition { generation: 7, version });
    let earlier = |node| {
        let mut restore = with_edition(node, (10, latest, None));
        restore.origin.as_mut().expect("set").records_edition = Some(before);
        restore
    };
    let later = |node| with_edition(node, (10, created, Some("everywhere")));
    let (oslo, kyiv) = ((1, "oslo"), (2, "kyiv"));
    for (first, second) in [(earlier(oslo), later(kyiv)), (later(oslo), earlier(kyiv))] {
        let mut catalogue = founded_by(first);
        join(&mut catalogue, 2, "kyiv");
        submit(&mut catalogue, second).expect("both have the keys");
        assert!(catalogue.tables().named("t").is_some());
    }
}

#[test]
fn a_part_of_a_report_concerns_only_the_names_in_its_range() {
    let part = |name, from: &str, until: Option<&str>| {
        let mut restore = report(2, "kyiv", 12, &[], vec![table(name, &[])]);
        let names = NameRange { from: from.to_owned(), until: until.map(str::to_owned) };
        restore.origin.as_mut().expect("set").table_names = Some(names);
        restore
    };
    let tables = vec![table("a", &[]), table("b", &[]), table("m", &[]), table("t", &[("placement", "kyiv")])];
    let mut catalogue = founded_by(report(1, "oslo", 10, &[], tables));
    apply(&mut catalogue, 5, create("c", &[])).expect("the operator's own table");
    join(&mut catalogue, 2, "kyiv");
    submit(&mut catalogue, part("a", "", Some("m"))).expect("no placement changes");
    assert_eq!(["b", "c", "m"].map(|name| catalogue.tables().named(name).is_some()), [false, true, true]);
    let refused = submit(&mut catalogue, part("m", "m", None)).expect_err("oslo lacks the keys of t");
    assert!(refused.to_string().contains("oslo has started without it"), "{refused}");
}

#[test]
fn every_backup_of_a_shard_must_obey_the_erasures_in_its_tables() {
    let backup = |node, region, erasures: &[u64]| {
        let mut restore = report(node, region, 10, &[], vec![table("t", &[("placement", "kyiv")])]);
        let origin = restore.origin.as_mut().expect("set");
        (origin.is_shard, origin.erasures) = (true, erasures.iter().copied().collect());
        restore
    };
    let required = RequiredErasures { table: "t".to_owned(), placement: Placement::Everywhere, ids: [7].into() };
    let require = Change::Erasure(ErasureChange::Require(required));
    let mut closed = founded_by(backup(1, "oslo", &[]));
    let mut open = closed.clone();
    submit(&mut closed, backup(2, "kyiv", &[])).expect("nothing is required yet");
    submit(&mut closed, backup(3, "kyiv", &[7])).expect("nothing is required yet");
    assert!(
        apply(&mut closed, 30, require.clone()).is_err_and(|why| why.to_string().contains("create this shard again"))
    );

    apply(&mut open, 30, require).expect("oslo does not store the table");
    assert!(submit(&mut open, backup(2, "kyiv", &[])).is_err_and(|why| why.to_string().contains("stop this node")));
    submit(&mut open, backup(2, "kyiv", &[7])).expect("restored again");
    let begin =
        ErasureChange::Begin { id: 8, tables: ["t".to_owned()].into(), keys: 1, listed: (2, 1), purge_now: true };
    apply(&mut open, 40, Change::Erasure(begin)).expect("a later erasure");
    assert!(submit(&mut open, backup(3, "kyiv", &[7])).is_err_and(|why| why.to_string().contains("0000000000000008")));
}

#[test]
fn a_shard_whose_first_node_starts_empty_requires_the_erasures_too() {
    let mut catalogue = crate::catalogue::testing::three_regions();
    catalogue.level = Level::LIFECYCLE.0;
    let required = RequiredErasures { table: "t".to_owned(), placement: Placement::Everywhere, ids: [7].into() };
    apply(&mut catalogue, 10, Change::Erasure(ErasureChange::Require(required))).expect("no backup is accepted yet");
    let backup = |erasures: &[u64]| {
        let mut restore = report(2, "kyiv", 10, &[], vec![table("t", &[])]);
        let origin = restore.origin.as_mut().expect("set");
        (origin.is_shard, origin.erasures) = (true, erasures.iter().copied().collect());
        origin.writes.vector = [(9, 10)].into();
        restore
    };
    assert!(submit(&mut catalogue, backup(&[])).is_err_and(|why| why.to_string().contains("--erasures FILE")));
    submit(&mut catalogue, backup(&[7])).expect("restored again");
}

#[test]
fn a_parent_is_dropped_with_a_partition_in_a_later_part() {
    let tables = ["t", "t:eu"].map(|name| table(name, &[]));
    let mut catalogue = founded_by(report(1, "oslo", 10, &[], tables.to_vec()));
    join(&mut catalogue, 2, "kyiv");
    for (name, from, until) in [("a", "", Some("t2")), ("t2", "t2", None)] {
        let mut part = report(2, "kyiv", 12, &[], vec![table(name, &[])]);
        let names = NameRange { from: from.to_owned(), until: until.map(str::to_owned) };
        part.origin.as_mut().expect("set").table_names = Some(names);
        submit(&mut catalogue, part).expect("both have the keys");
    }
    assert!(catalogue.tables().named("t").is_none());
}

#[test]
fn a_later_backup_is_required_until_it_is_merged_or_its_node_is_removed() {
    assert!(merged((10, None), (10, None)).expect("one moment").unmerged_writes().is_empty());
    let mut catalogue = merged((10, None), (12, None)).expect("no table has a home");
    let [(writes, why)] = &catalogue.unmerged_writes()[..] else { panic!("only the later backup is required") };
    assert!(writes.get(ReplicaId(1)) == 12 && why.contains("remove-node 2") && catalogue.is_merging_backups());
    let mut lost = catalogue.clone();
    apply(&mut lost, 30, Change::RemoveRegion { region: "kyiv".to_owned() }).expect("present");
    merge(&mut catalogue, 1, 12);
    assert!(!catalogue.is_merging_backups() && !lost.is_merging_backups());
}

#[test]
fn newer_erasures_stay_required_after_the_loss_of_their_node() {
    for (obeyed, is_merged, stays_closed) in [(1, false, true), (2, false, false), (1, true, false)] {
        let backup = |node, region, writes, erasures: u64| {
            let mut restore = report(node, region, writes, &["kyiv"], bank());
            restore.origin.as_mut().expect("set").erasures.extend(0..erasures);
            restore
        };
        let mut removed = founded_by(backup(1, "oslo", 10, obeyed));
        join(&mut removed, 2, "kyiv");
        submit(&mut removed, backup(2, "kyiv", 12, 2)).expect("in time");
        assert_eq!(removed.waits()["bank"].contains("remove-node"), obeyed == 2);
        if is_merged {
            merge(&mut removed, 1, 12);
        }
        let mut emptied = removed.clone();
        merge(&mut emptied, 2, 10);
        apply(&mut removed, 30, Change::RemoveNode { node: NodeId(2) }).expect("present");
        for catalogue in [removed, emptied] {
            let required = catalogue.unmerged_writes();
            let lost = required.iter().find(|(_, why)| why.contains("may have erased values"));
            assert_eq!(lost.map(|(writes, _)| writes.get(ReplicaId(1))), stays_closed.then_some(12));
        }
    }
}

#[test]
fn a_widening_is_taken_from_the_same_archive_and_after_a_rename() {
    let backup = |node, region, writes, placement| {
        let mut restore = report(node, region, writes, &[], vec![table("t", &[("placement", placement)])]);
        restore.origin.as_mut().expect("set").edition.version = 20;
        restore
    };
    let mut catalogue = founded_by(backup(1, "oslo", 10, "kyiv,oslo"));
    join(&mut catalogue, 2, "lviv");
    let replaces = Some(("kyiv".to_owned(), "lviv".to_owned()));
    submit(&mut catalogue, Restore { replaces, ..backup(2, "lviv", 10, "lviv,oslo") }).expect("the same moment");
    join(&mut catalogue, 3, "rome");
    submit(&mut catalogue, backup(3, "rome", 12, "everywhere")).expect("all three have the table");
    assert!(catalogue.tables().may_hold("rome", b"t:1"));
}

#[test]
fn a_backup_of_a_restored_cluster_is_newer_although_its_clock_is_behind() {
    let provenance = founded_by(report(1, "oslo", 10, &[], bank())).provenance().expect("level 14");
    assert_eq!(provenance.edition.generation, 8);
    assert_eq!(provenance.clusters, ["09090909", "0badcafe"]);
    assert_eq!(provenance.incarnations, BTreeMap::from([(1, 1)]));
}

#[test]
fn the_newest_backup_gives_the_services_until_the_cluster_changes_its_own() {
    let restore = |catalogue: &mut Catalogue, node, version, name: &str| {
        let service = serde_json::json!({"endpoints": {"lima": ["192.0.2.1:443"]}});
        let records = serde_json::json!([{"name": format!("{name}.test"), "type": "TXT", "value": "x"}]);
        let setup = serde_json::json!({"services": {name: service}, "records": records});
        let setup: crate::Setup = serde_json::from_value(setup).expect("a setup");
        for setup in setup.parts() {
            let mut restore = Restore { setup, ..report(node, "oslo", 1, &[], Vec::new()) };
            let origin = restore.origin.as_mut().expect("set");
            (origin.edition.version, origin.writes.vector) = (version, BTreeMap::new());
            restore.replaces = (node == 3).then(|| ("lima".to_owned(), "oslo".to_owned()));
            apply(catalogue, 30, Change::Restore(restore)).expect("accepted");
        }
        assert_eq!(Catalogue::restore(&catalogue.snapshot()).as_ref(), Ok(&*catalogue));
        let setup = catalogue.setup();
        setup.services.into_keys().chain(setup.records.into_iter().map(|record| record.name)).collect::<Vec<_>>()
    };
    let mut catalogue = crate::catalogue::testing::three_regions();
    assert_eq!(restore(&mut catalogue, 1, 5, "old"), ["old", "old.test"]);
    assert_eq!(restore(&mut catalogue, 2, 7, "new"), ["new", "new.test"]);
    assert_eq!(restore(&mut catalogue, 3, 6, "late"), ["new", "new.test"]);
    assert!(catalogue.traffic().services["new"].endpoints.contains_key("oslo"));
    let delete = crate::TrafficChange::DeleteService { name: "new".to_owned() };
    apply(&mut catalogue, 40, Change::Traffic(delete)).expect("deleted");
    assert_eq!(restore(&mut catalogue, 2, 7, "new"), ["new.test"]);
}

#[test]
fn the_drop_of_a_database_spares_its_successor_in_either_order_of_the_backups() {
    use crate::DatabaseState::{Dropped, Open};
    for backups in [[(1, Dropped), (2, Open)], [(2, Open), (1, Dropped)]] {
        let mut catalogue = crate::catalogue::testing::three_regions();
        for (oid, state) in backups {
            let (owner, settings, created_ms) = ("ann".to_owned(), BTreeMap::new(), u64::from(oid) * 10);
            let database = crate::Database {
                oid,
                owner,
                settings,
                state,
                created_ms,
                dropped_ms: Some(15),
                relocations: Default::default(),
            };
            let setup = crate::Setup { databases: [("shop".to_owned(), database)].into(), ..Default::default() };
            apply(&mut catalogue, 30, Change::Restore(Restore { setup, ..Restore::default() })).expect("accepted");
        }
        assert_eq!((catalogue.databases["shop"].oid, catalogue.databases["shop"].state), (2, Open));
    }
}
