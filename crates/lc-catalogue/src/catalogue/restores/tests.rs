use std::collections::BTreeMap;

use lc_acl::{Directory, UserChange};
use lc_core::{Level, NodeId, ReplicaId};
use lc_policy::Primary;

use super::{Restore, RestoredTable};
use crate::catalogue::testing::{apply, claim, create, genesis};
use crate::{Catalogue, Change, ClusterId, Edition, FencedAt, NodeClaim, Origin, Refused, RestoredWrites, Secret};

fn table(name: &str, dials: &[(&str, &str)]) -> RestoredTable {
    let Change::CreateTable { name, policy, .. } = create(name, dials) else { panic!("a declaration") };
    RestoredTable { name, policy, heirs: BTreeMap::new() }
}

/// A cluster whose only node, in oslo, was restored with these tables.
fn restored(tables: Vec<RestoredTable>) -> Catalogue {
    let mut catalogue = Catalogue::default();
    let (cluster, cluster_id, session_key) = ("shop".to_owned(), ClusterId([9; 16]), Secret::new([1; 32]));
    let nodes = vec![NodeClaim { instance: Some(1), ..claim(1, "oslo") }];
    apply(&mut catalogue, 1, Change::Genesis { cluster, cluster_id, session_key, nodes }).expect("a new cluster");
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
        table_count: Some(tables.len()),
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
    assert!(catalogue.waits()["bank"].starts_with("node 1 in oslo"));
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
        ((10, oslo), (12, None), "an earlier backup excludes kyiv"),
        ((12, None), (10, kyiv), "oslo has a later backup"),
    ] {
        assert!(merged(first, second).is_err_and(|refused| refused.contains(why)), "{why}");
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
