use super::{Durability, Site};
use crate::{Dial, Placement, Policy, PolicyChange, Region, Topology};

const THREE: &[(&str, usize)] = &[("kyiv", 1), ("oslo", 1), ("rome", 1)];

fn topology(regions: &[(&str, usize)]) -> Topology {
    let region = |&(name, nodes): &(&str, usize)| Region {
        name: name.to_owned(),
        zones: (0..nodes).map(|zone| zone.to_string()).collect(),
        nodes,
        ..Region::default()
    };
    Topology { regions: regions.iter().map(region).collect(), ..Topology::default() }
}

fn change(dials: &str) -> PolicyChange {
    PolicyChange::from_words(dials.split_whitespace().filter_map(|dial| dial.split_once('='))).expect("valid dials")
}

/// The table after a request that rome has received, in a cluster whose `default` has its home in oslo.
fn after(base: &Policy, dials: &str, regions: &[(&str, usize)]) -> Result<Policy, String> {
    let topology = topology(regions);
    let is_single_server = topology.node_count() == 1;
    let site =
        Site { topology: &topology, is_single_server, asked: "rome", home: Some("oslo"), placement: &base.placement };
    change(dials).apply_following(base, &site)
}

fn created(dials: &str, regions: &[(&str, usize)]) -> Policy {
    let policy = after(&Policy::default(), dials, regions).expect("accepted");
    policy.check(&topology(regions)).expect("the cluster can keep the dials");
    policy
}

fn words(policy: &Policy) -> String {
    [Dial::Writers, Dial::Ack, Dial::Read, Dial::Failover, Dial::Durability].map(|it| policy.setting(it)).join(" ")
}

#[test]
fn a_new_table_gets_the_strongest_dials_of_its_own_placement() {
    for (dials, regions, expected) in [
        ("", THREE, "consensus(oslo) majority strong auto auto"),
        ("cache=lru(1MiB)", THREE, "consensus(oslo) majority strong auto auto"),
        ("writers=home(kyiv)", THREE, "consensus(kyiv) majority strong auto auto"),
        ("writers=home", THREE, "consensus(oslo) majority strong auto auto"),
        ("writers=home(segment(2))", THREE, "consensus(segment(2)) majority strong auto auto"),
        ("read=session", THREE, "consensus(oslo) majority session auto auto"),
        ("placement=rome", THREE, "home(rome) local strong manual auto"),
        ("placement=kyiv", &[("kyiv", 3), ("oslo", 1)], "home(kyiv) zones(2) strong auto auto"),
        ("", &[("oslo", 3)], "home(oslo) zones(2) strong auto auto"),
        ("", &[("oslo", 2)], "home(oslo) in-sync strong manual auto"),
        ("", &[("kyiv", 1), ("oslo", 1)], "home(oslo) in-sync strong manual auto"),
        ("", &[("kyiv", 1), ("oslo", 3)], "home(oslo) in-sync strong auto auto"),
        ("placement=kyiv,oslo", THREE, "home(oslo) in-sync strong auto auto"),
    ] {
        assert_eq!(words(&created(dials, regions)), expected, "{dials}");
    }
    assert_eq!(created("", THREE).setting(Dial::Failback), "auto");
    assert!(created("", THREE).gives_up().is_empty());
}

#[test]
fn dials_rise_only_as_far_as_the_nodes_with_data_and_their_releases_allow() {
    let (table, two) = (created("placement=everywhere read=strong", &[("oslo", 1)]), topology(&THREE[..2]));
    let growing = |filled: &[(&str, usize)]| Topology { filled: Some(topology(filled).regions), ..topology(THREE) };
    assert_eq!(table.strongest(&growing(&[("oslo", 1)])), table);
    assert_eq!(words(&table.strongest(&growing(&THREE[..2]))), "home(oslo) in-sync strong manual auto");
    assert_eq!(table.strongest(&Topology { lacks_in_sync: true, ..two }), table);
    let zoned = created("", &[("oslo", 3)]);
    assert!(zoned.strongest(&topology(&[("kyiv", 1), ("oslo", 3)])).improves_on(&zoned));
}

#[test]
fn a_single_server_gives_a_table_a_home_only_if_the_request_needs_one() {
    let alone = &[("oslo", 1)];
    assert_eq!(created("", alone), Policy { durability: Durability::Auto, ..Policy::default() });
    assert!(created("", alone).gives_up().is_empty());
    assert_eq!(words(&created("read=strong", alone)), "home(oslo) local strong manual auto");
    assert_eq!(words(&created("ack=local", alone)), "home(oslo) local strong manual manual");
}

#[test]
fn a_chosen_durability_ends_the_following_and_says_what_is_lost() {
    let following = created("", THREE);
    for (dials, expected, losses) in [
        ("ack=local", "home(oslo) local strong auto manual", 2),
        ("ack=all", "consensus(oslo) all strong auto manual", 0),
        ("failover=manual", "home(oslo) majority strong manual manual", 1),
        ("writers=home", "home(oslo) majority strong auto manual", 1),
        ("writers=any", "any local session manual manual", 4),
    ] {
        let changed = after(&following, dials, THREE).expect("accepted");
        assert_eq!((words(&changed).as_str(), changed.gives_up().len()), (expected, losses), "{dials}");
        changed.check(&topology(THREE)).expect(dials);
        assert_eq!(after(&changed, "durability=auto", THREE).as_ref(), Ok(&following), "back from {dials}");
    }
    assert!(after(&following, "durability=auto ack=local", THREE).is_err());
}

#[test]
fn only_a_merge_rule_without_a_home_chooses_active_active() {
    assert!(change("merge=lww").chooses_active_active() && change("writers=any").chooses_active_active());
    for dials in ["", "ack=all", "merge=lww writers=home(oslo)", "merge=lww read=strong"] {
        assert!(!change(dials).chooses_active_active(), "{dials}");
    }
}

#[test]
fn the_home_and_the_dials_follow_a_new_placement() {
    let narrow = after(&created("", THREE), "placement=rome", THREE).expect("accepted");
    assert_eq!(words(&narrow), "home(rome) local strong manual auto");
    // The other regions count only once they have the records.
    let widening = after(&narrow, "placement=everywhere", THREE).expect("accepted");
    assert_eq!(widening, Policy { placement: Placement::Everywhere, ..narrow });
}

#[test]
fn a_smaller_cluster_lowers_only_the_tables_that_follow_it() {
    let smaller = topology(&[("oslo", 1)]);
    assert_eq!(words(&created("", THREE).fitted_to(&smaller)), "home(oslo) local strong manual auto");
    let chosen = created("ack=all", THREE);
    assert_eq!(chosen.fitted_to(&smaller), chosen);
}

#[test]
fn a_change_between_two_policies_keeps_the_home_and_the_reads() {
    let weak = after(&created("placement=oslo read=session", THREE), "placement=everywhere", THREE).expect("accepted");
    let strong = weak.strongest(&topology(THREE));
    for (old, new) in [(&weak, &strong), (&strong, &weak)] {
        assert_eq!(PolicyChange::between(old, new).map(|change| change.apply(old)).as_ref(), Some(new));
    }
    assert_eq!(PolicyChange::between(&strong, &created("writers=home(kyiv)", THREE)), None);
}
