use lc_core::{Level, NodeId};

use crate::catalogue::testing::{alter, apply, claim, create, drop, policy, three_regions};
use crate::{Catalogue, Change, NodeClaim, Restore, RestoredTable};

const TAGS: (&str, &str) = ("hash_tags", "on");
const IN_EU: [(&str, &str); 3] = [TAGS, ("within", "eu"), ("placement", "paris")];

fn set(region: &str, names: &[&str]) -> Change {
    let jurisdictions = names.iter().map(|name| (*name).to_owned()).collect();
    Change::SetJurisdictions { region: region.to_owned(), jurisdictions }
}

fn claim_in(node: u16, region: &str, jurisdiction: &str) -> Change {
    Change::RegisterNode(NodeClaim { jurisdictions: [jurisdiction.to_owned()].into(), ..claim(node, region) })
}

/// Paris and Oslo are in `eu`, Kyiv is not. Only Paris stores `users:eu`.
fn cluster() -> Catalogue {
    let mut catalogue = three_regions();
    let level = Change::Level { level: Level::CONSENSUS.0, nodes: [1, 2, 3].map(NodeId).to_vec() };
    let regions = [level, set("paris", &["eu"]), claim_in(2, "oslo", "eu")];
    for change in regions.into_iter().chain([create("users", &[TAGS]), create("users:eu", &IN_EU)]) {
        apply(&mut catalogue, 20, change).expect("valid");
    }
    catalogue
}

#[test]
fn no_change_takes_a_table_out_of_its_jurisdiction() {
    let lose = |anew_in: &str| Change::LoseRegion { region: "paris".to_owned(), anew_in: anew_in.to_owned() };
    for change in [
        alter("users:eu", &[("placement", "kyiv,paris")], None),
        alter("users:eu", &[("placement", "everywhere")], None),
        set("paris", &["us"]),
        lose("kyiv"),
        claim_in(4, "paris", "us"),
        drop("users:eu", None),
    ] {
        let mut catalogue = cluster();
        let refusal = apply(&mut catalogue, 30, change).expect_err("refused").to_string();
        assert!(refusal.contains("within=eu"), "{refusal}");
        assert_eq!(catalogue, cluster());
    }
    let mut catalogue = cluster();
    apply(&mut catalogue, 30, lose("oslo")).expect("Oslo is in the jurisdiction");
    assert_eq!(Catalogue::restore(&catalogue.snapshot()), Ok(catalogue));
}

#[test]
fn a_restarted_node_cannot_change_the_jurisdictions_that_tables_depend_on() {
    let mut catalogue = cluster();
    for (node, region, jurisdiction) in [(1, "paris", "eu"), (2, "oslo", "eu"), (3, "kyiv", "ua")] {
        apply(&mut catalogue, 30, claim_in(node, region, "ua")).expect("the node starts");
        assert!(catalogue.region(region).expect("known").jurisdictions.iter().eq([jurisdiction]), "{region}");
    }
}

#[test]
fn a_partition_starts_in_the_regions_of_its_parent_and_keeps_its_jurisdiction() {
    let mut catalogue = cluster();
    let mut refusal = |change| apply(&mut catalogue, 30, change).err().map(|it| it.to_string()).unwrap_or_default();
    assert!(refusal(create("orders:eu", &IN_EU)).contains("needs its parent table"));
    assert_eq!(refusal(create("orders", &IN_EU)), "");
    assert!(refusal(create("orders:us", &[TAGS])).contains("within=eu forbids placement=everywhere"));
    assert_eq!(refusal(create("orders:no", &[TAGS, ("placement", "oslo")])), "");
    assert!(refusal(drop("users", None)).contains("drop its partition"));
    assert_eq!(refusal(create("users:us", &[TAGS])), "");
    assert!(refusal(alter("users", &IN_EU, None)).contains("users:us"));
    let tables = catalogue.tables();
    let moving = tables.of_key(b"orders:no:1");
    assert!(moving.is_held_in("paris") && moving.is_arriving_in("oslo") && !moving.receives("kyiv"));
}

#[test]
fn a_restored_table_reaches_no_region_outside_its_jurisdiction() {
    let mut catalogue = cluster();
    let policy = policy(&[("within", "eu"), ("placement", "kyiv,oslo,rome")]);
    let tables = vec![RestoredTable { name: "papers".to_owned(), policy, heirs: [].into() }];
    apply(&mut catalogue, 30, Change::Restore(Restore { tables, ..Restore::default() })).expect("declared");
    assert_eq!(catalogue.tables().of_key(b"papers:1").policy.placement.to_string(), "[oslo, rome]");
    let refusal = apply(&mut catalogue, 31, Change::RegisterNode(claim(4, "rome"))).expect_err("no jurisdiction");
    assert!(refusal.to_string().contains("within=eu"), "{refusal}");
    apply(&mut catalogue, 32, claim_in(4, "rome", "eu")).expect("in the jurisdiction");
}
