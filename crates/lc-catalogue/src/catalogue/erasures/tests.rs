use lc_core::{Level, NodeId};

use crate::catalogue::testing::{alter, apply, create, policy, three_regions};
use crate::{
    Catalogue, Change, DatabaseChange, ErasureChange, ErasureStage, Refused, ReportChange, ReportDefinition,
    ReportResult,
};

fn cluster() -> Catalogue {
    let mut catalogue = three_regions();
    let nodes = [1, 2, 3].map(NodeId).into();
    apply(&mut catalogue, 20, Change::Level { level: Level::LIFECYCLE.0, nodes }).expect("raised");
    catalogue
}

/// Leaves out kyiv, which has node 3.
const RESTRICTED: (&str, &str) = ("placement", "oslo,paris");

/// A cluster with the table `eu`.
fn with_eu(dials: &[(&str, &str)]) -> Catalogue {
    let mut catalogue = cluster();
    apply(&mut catalogue, 30, create("eu", dials)).expect("declared");
    catalogue
}

fn excuse(catalogue: &mut Catalogue, nodes: &[u16]) -> bool {
    let excuse = ErasureChange::Excuse { ids: [0].into(), nodes: nodes.iter().copied().collect() };
    apply(catalogue, 2000, Change::Erasure(excuse)).expect("noted").changed
}

fn add_report(catalogue: &mut Catalogue, person: Option<&str>) {
    let (name, table) = (|| "sales".to_owned(), "eu".to_owned());
    let definition = ReportDefinition {
        tables: [table.clone()].into(),
        group_by: Some("city".to_owned()),
        sum: None,
        clamp: None,
        person: person.map(str::to_owned),
        min_group: 5,
        round_to: 1,
        every_ms: 60_000,
    };
    let result = ReportResult { requested_ms: 40, computed_ms: 40, ..ReportResult::default() };
    for change in
        [ReportChange::Create { name: name(), definition }, ReportChange::Publish { name: name(), table, result }]
    {
        assert!(apply(catalogue, 40, Change::Report(change)).expect("accepted").changed);
    }
}

fn begin(catalogue: &mut Catalogue, id: u64) -> Result<bool, Refused> {
    begin_in(catalogue, id, "default")
}

fn begin_in(catalogue: &mut Catalogue, id: u64, table: &str) -> Result<bool, Refused> {
    let tables = [table.to_owned()].into();
    let begin = ErasureChange::Begin { id, tables, keys: 1, listed: (1, 7), purge_now: false };
    apply(catalogue, 1000, Change::Erasure(begin)).map(|answer| answer.changed)
}

fn report(catalogue: &mut Catalogue, stage: ErasureStage, nodes: &[u16]) -> ErasureStage {
    for &node in nodes {
        let done = ErasureChange::Done { node, stage, ids: [0].into(), last: (node, 10) };
        apply(catalogue, 2000, Change::Erasure(done)).expect("noted");
    }
    assert_eq!(Catalogue::restore(&catalogue.snapshot()).as_ref(), Ok(&*catalogue));
    catalogue.erasures()[0].stage
}

#[test]
fn a_stage_ends_when_every_remaining_node_has_reported_it() {
    assert!(begin(&mut three_regions(), 0).is_err(), "an earlier release could not read it");
    let mut catalogue = cluster();
    assert_eq!((begin(&mut catalogue, 0), begin(&mut catalogue, 0)), (Ok(true), Ok(false)));
    assert_eq!(report(&mut catalogue, ErasureStage::Fencing, &[1, 2, 2, 9]), ErasureStage::Fencing);
    assert_eq!(report(&mut catalogue, ErasureStage::Deleting, &[3]), ErasureStage::Fencing);
    assert_eq!(report(&mut catalogue, ErasureStage::Fencing, &[3]), ErasureStage::Deleting);
    assert_eq!(catalogue.erasures()[0].after, [(1, 10), (2, 10), (3, 10)]);
    assert_eq!(report(&mut catalogue, ErasureStage::Deleting, &[1, 2]), ErasureStage::Deleting);
    assert!(!catalogue.awaits_erasure(&catalogue.erasures()[0], 1));
    apply(&mut catalogue, 3000, Change::RemoveRegion { region: "kyiv".to_owned() }).expect("removed");
    assert!(catalogue.awaits_erasure(&catalogue.erasures()[0], 1));
    assert_eq!(report(&mut catalogue, ErasureStage::Deleting, &[1]), ErasureStage::Purging);
    assert_eq!(report(&mut catalogue, ErasureStage::Purging, &[1, 2]), ErasureStage::Complete);
}

#[test]
fn many_erasures_are_purged_early_and_only_finished_ones_are_dropped() {
    let mut catalogue = cluster();
    begin(&mut catalogue, 0).expect("begun");
    assert!(catalogue.erasures()[0].purge_due_ms > 1000);
    let refused = (1..).find(|&id| begin(&mut catalogue, id).is_err()).expect("a limit");
    assert!(refused > 300 && catalogue.erasures()[0].purge_due_ms == 1000);
    apply(&mut catalogue, 2000, Change::Erasure(ErasureChange::Fail { id: 5 })).expect("noted");
    assert_eq!(begin(&mut catalogue, refused), Ok(true));
    assert!(catalogue.erasures().iter().all(|erasure| erasure.id != 5));
}

#[test]
fn the_list_of_erasures_is_complete_until_it_may_have_dropped_one() {
    let mut catalogue = cluster();
    let founded_ms = catalogue.cluster().expect("founded").founded_ms;
    for id in 0..1000 {
        begin(&mut catalogue, id).expect("begun");
        apply(&mut catalogue, 2000, Change::Erasure(ErasureChange::Fail { id })).expect("noted");
        assert!(id > 100 || catalogue.erasures_listed_after_ms() == founded_ms);
        let oldest = &catalogue.erasures()[0];
        assert!(oldest.id == 0 || catalogue.erasures_listed_after_ms() == oldest.requested_ms);
    }
    assert!(catalogue.erasures()[0].id > 0 && catalogue.erasures()[0].requested_ms > founded_ms);
}

#[test]
fn an_absent_node_that_never_stored_the_table_purges_after_the_others() {
    let mut catalogue = with_eu(&[RESTRICTED]);
    begin_in(&mut catalogue, 0, "eu").expect("begun");
    assert_eq!(report(&mut catalogue, ErasureStage::Fencing, &[1, 2]), ErasureStage::Fencing);
    assert!(!excuse(&mut catalogue, &[2, 9]) && excuse(&mut catalogue, &[3]));
    assert!(!catalogue.awaits_erasure(&catalogue.erasures()[0], 3));
    assert_eq!(report(&mut catalogue, ErasureStage::Deleting, &[1, 2]), ErasureStage::Purging);
    assert_eq!(report(&mut catalogue, ErasureStage::Purging, &[1, 2]), ErasureStage::Complete);
    assert!(catalogue.awaits_erasure(&catalogue.erasures()[0], 3));
    report(&mut catalogue, ErasureStage::Purging, &[3]);
    assert!(!catalogue.awaits_erasure(&catalogue.erasures()[0], 3));
}

#[test]
fn a_node_that_may_have_the_values_is_never_excused() {
    let (mut narrowed, mut reported) = (with_eu(&[]), with_eu(&[RESTRICTED]));
    apply(&mut narrowed, 40, alter("eu", &[RESTRICTED], None)).expect("narrowed");
    add_report(&mut reported, None);
    let mut restored = with_eu(&[RESTRICTED]);
    restored.restored.get_or_insert_default();
    for mut catalogue in [narrowed, reported, restored, with_eu(&[RESTRICTED, ("global_fields", "plan")])] {
        begin_in(&mut catalogue, 0, "eu").expect("begun");
        assert!(!excuse(&mut catalogue, &[3]));
    }
}

#[test]
fn a_wider_placement_ends_an_exemption() {
    let mut catalogue = with_eu(&[RESTRICTED]);
    add_report(&mut catalogue, Some("customer"));
    begin_in(&mut catalogue, 0, "eu").expect("begun");
    assert!(excuse(&mut catalogue, &[3]));
    apply(&mut catalogue, 2000, alter("eu", &[("placement", "everywhere")], None)).expect("widened");
    assert_eq!(report(&mut catalogue, ErasureStage::Fencing, &[1, 2]), ErasureStage::Fencing);
}

#[test]
fn reports_lose_their_results_once_the_records_are_deleted() {
    let mut catalogue = with_eu(&[RESTRICTED]);
    add_report(&mut catalogue, None);
    begin_in(&mut catalogue, 0, "eu").expect("begun");
    report(&mut catalogue, ErasureStage::Fencing, &[1, 2, 3]);
    assert_eq!(catalogue.reports()["sales"].results.len(), 1);
    assert!(catalogue.clone().reinitialized().reports()["sales"].results.is_empty());
    report(&mut catalogue, ErasureStage::Deleting, &[1, 2, 3]);
    assert!(catalogue.reports()["sales"].results.is_empty());
}

#[test]
fn each_narrowing_is_purged_once() {
    let mut catalogue = with_eu(&[]);
    let purge = |catalogue: &mut Catalogue, id| {
        apply(catalogue, 50, Change::Erasure(ErasureChange::PurgeNarrowed { id })).expect("noted").changed
    };
    assert!(!purge(&mut catalogue, 0));
    apply(&mut catalogue, 40, alter("eu", &[RESTRICTED], None)).expect("narrowed");
    assert!(purge(&mut catalogue, 0) && !purge(&mut catalogue, 1));
    assert_eq!(report(&mut catalogue, ErasureStage::Deleting, &[1, 2, 3]), ErasureStage::Purging);
    assert_eq!(report(&mut catalogue, ErasureStage::Purging, &[1, 2, 3]), ErasureStage::Complete);
    apply(&mut catalogue, 60, alter("eu", &[("placement", "oslo")], None)).expect("narrowed");
    assert!(purge(&mut catalogue, 1));
}

fn upgraded() -> Catalogue {
    let mut catalogue = with_eu(&[]);
    let nodes = [1, 2, 3].map(NodeId).into();
    apply(&mut catalogue, 35, Change::Level { level: Level::SAFE_DEFAULTS.0, nodes }).expect("raised");
    catalogue
}

/// The tables of each automatic purge.
fn automatic_purges(catalogue: &Catalogue) -> Vec<String> {
    assert_eq!(Catalogue::restore(&catalogue.snapshot()).as_ref(), Ok(catalogue));
    let purges = catalogue.erasures().iter().filter(|it| it.is_automatic);
    purges.map(|it| Vec::from_iter(it.tables.iter().cloned()).join(" ")).collect()
}

#[test]
fn a_narrowing_begins_a_purge_that_later_ones_join() {
    let mut before_upgrade = with_eu(&[]);
    apply(&mut before_upgrade, 40, alter("eu", &[RESTRICTED], None)).expect("narrowed");
    assert!(before_upgrade.erasures().is_empty(), "an earlier release would have another catalogue");

    let mut catalogue = upgraded();
    apply(&mut catalogue, 40, create("open", &[])).expect("declared");
    assert!(catalogue.erasures().is_empty());
    apply(&mut catalogue, 40, alter("eu", &[RESTRICTED], None)).expect("narrowed");
    assert_eq!(automatic_purges(&catalogue), ["eu"]);
    let first = catalogue.erasures()[0].clone();
    assert!(!first.is_due(1000) && first.is_due(60_000) && !first.keeps_slots());

    apply(&mut catalogue, 50, create("papers", &[RESTRICTED])).expect("declared");
    assert_eq!(automatic_purges(&catalogue), ["eu papers"], "its keys were in `default`");
    let late = ErasureChange::Done { node: 1, stage: ErasureStage::Fencing, ids: [first.id].into(), last: (1, 10) };
    assert!(!apply(&mut catalogue, 60, Change::Erasure(late)).expect("noted").changed);

    let pending = catalogue.erasures().to_vec();
    apply(&mut catalogue, 70, alter("eu", &[("placement", "everywhere")], None)).expect("widened");
    assert_eq!(catalogue.erasures(), pending);
    apply(&mut catalogue, 80, alter("eu", &[RESTRICTED], None)).expect("cancelled");
    assert_ne!(catalogue.erasures()[0].id, pending[0].id, "kyiv has received some of the records");
}

#[test]
fn a_database_is_purged_after_a_move_into_a_restricted_partition_and_after_erase() {
    let mut catalogue = upgraded();
    let policy = Box::new(policy(&[("writers", "home(oslo)"), ("ack", "majority"), ("read", "strong")]));
    let change = |catalogue: &mut Catalogue, change| {
        apply(catalogue, 40, Change::Database { name: "shop".to_owned(), oid: 1, change }).expect("accepted");
    };
    change(
        &mut catalogue,
        DatabaseChange::Create { owner: "ann".to_owned(), policy: policy.clone(), settings: [].into() },
    );
    change(&mut catalogue, DatabaseChange::AddPartition { number: 2, policy });
    change(&mut catalogue, DatabaseChange::MoveBegins([2].into()));
    change(&mut catalogue, DatabaseChange::MovesEnded(1));
    assert!(catalogue.erasures().is_empty());

    apply(&mut catalogue, 50, alter("sql@shop:2", &[RESTRICTED], None)).expect("narrowed");
    assert_eq!(automatic_purges(&catalogue), ["sql@shop sql@shop:2"]);
    catalogue.erasures.clear();
    change(&mut catalogue, DatabaseChange::MoveBegins([2].into()));
    assert!(catalogue.erasures().is_empty(), "the old rows are not deleted yet");
    change(&mut catalogue, DatabaseChange::MovesEnded(2));
    assert_eq!(automatic_purges(&catalogue), ["sql@shop sql@shop:2"]);

    assert!(!catalogue.has_later_purge("shop", 40), "that purge may begin before a commit ends");
    (0..2).for_each(|_| change(&mut catalogue, DatabaseChange::PurgeLater));
    apply(&mut catalogue, 50, alter("eu", &[RESTRICTED], None)).expect("narrowed");
    assert_eq!(automatic_purges(&catalogue), ["sql@shop sql@shop:2", "eu sql@shop sql@shop:2"]);
    assert!(catalogue.has_later_purge("shop", 3_600_000) && !catalogue.has_later_purge("shop", 86_400_000));
}

#[test]
fn a_field_that_is_no_longer_global_is_purged() {
    let mut catalogue = upgraded();
    apply(&mut catalogue, 40, alter("eu", &[RESTRICTED, ("global_fields", "plan")], None)).expect("narrowed");
    catalogue.erasures.clear();
    apply(&mut catalogue, 50, alter("eu", &[("global_fields", "name,plan")], None)).expect("changed");
    assert!(catalogue.erasures().is_empty());
    apply(&mut catalogue, 60, alter("eu", &[("global_fields", "plan")], None)).expect("changed");
    assert_eq!(automatic_purges(&catalogue), ["eu"]);
}
