//! The staleness of a key follows its current primary, and is never reported too low.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use lc_core::{Level, ReplicaId};
use lc_policy::{Homes, Moving, Placement, Policy, Round, Table, Tables};

use crate::cluster::Cluster;
use crate::fixtures::{node, region_nodes};

fn table(name: &str, policy: Policy) -> Table {
    Table { name: name.to_owned(), version: 1, policy, placement_version: 0, target: None }
}

/// Keys of `users` name their home. The table `local` lies in region-0 alone.
fn tables(version: u64, regions: usize, homes: Homes) -> Arc<Tables> {
    let users = table("users", Policy { writers: "home(segment(2))".parse().unwrap(), ..Policy::default() });
    let placement = Placement::Regions(vec!["region-0".to_owned()]);
    let tables = Tables::new(version, vec![users, table("local", Policy { placement, ..Policy::default() })]);
    Arc::new(tables.at_level(Level::NEWEST).with_homes(Homes { nodes: region_nodes(regions), ..homes }))
}

fn cluster_of(regions: usize) -> Cluster {
    Cluster::running(regions, tables(2, regions, Homes::default()), 1500)
}

/// The keys of region-2 have moved to region-1 after the write `last` of region-2.
fn moved(last: u64) -> Arc<Tables> {
    let heirs = BTreeMap::from([("users".to_owned(), [("region-2".to_owned(), "region-1".to_owned())].into())]);
    let floors = BTreeMap::from([("users".to_owned(), [(ReplicaId(3), last)].into_iter().collect())]);
    tables(3, 3, Homes { heirs, floors, ..Homes::default() })
}

fn is_fresh(cluster: &Cluster, index: usize, keys: &[&str]) -> bool {
    let staleness = cluster.members[index].staleness_of_keys(cluster.now(index), keys);
    staleness.is_some_and(|age| age < Duration::from_secs(1))
}

#[test]
fn a_failed_region_makes_only_the_keys_that_it_may_write_stale() {
    let mut cluster = cluster_of(3);
    cluster.cut_off = Some(2);
    cluster.pass(4000);
    assert!(is_fresh(&cluster, 0, &["users:region-0:a", "users:region-1:a", "local:a"]));
    assert!(!is_fresh(&cluster, 0, &["users:region-0:a", "users:region-2:a"]));
    assert!(!is_fresh(&cluster, 0, &["local:a", "plain"]), "every region writes the default table");
    assert!(!is_fresh(&cluster, 0, &[]), "a scan shows all tables");
    assert!(!is_fresh(&cluster, 2, &["users:region-2:a"]), "an isolated primary may have been replaced");
}

#[test]
fn the_old_primary_stops_counting_once_its_last_writes_are_here() {
    let mut cluster = cluster_of(3);
    cluster.cut_off = Some(2);
    cluster.pass(4000);
    for (last, expected) in [(1, false), (0, true)] {
        cluster.members[..2].iter_mut().for_each(|member| member.set_tables(moved(last)));
        cluster.pass(1000);
        assert_eq!(is_fresh(&cluster, 0, &["users:region-2:a"]), expected);
    }
}

#[test]
fn the_previous_primary_of_an_unfinished_move_still_counts() {
    let mut cluster = cluster_of(3);
    cluster.cut_off = Some(2);
    let moving = Moving { version: 3, from: 3, to: Some(2), witnesses: [].into() };
    let homes = Homes { moving: [("users".to_owned(), moving)].into(), ..moved(0).homes().clone() };
    cluster.members[..2].iter_mut().for_each(|member| member.set_tables(tables(3, 3, homes.clone())));
    cluster.pass(4000);
    assert!(!is_fresh(&cluster, 0, &["users:region-2:a"]));
}

#[test]
fn a_primary_that_is_heard_does_not_count_without_its_lease() {
    let mut cluster = cluster_of(3);
    cluster.cut_off = Some(2);
    // An operator has asked for a failover, so region-0 grants region-1 no lease.
    let rounds = [(node(1), Round { is_asked: true, ..Round::default() })].into();
    cluster.members[0].set_tables(tables(3, 3, Homes { rounds, ..Homes::default() }));
    cluster.pass(4000);
    assert!(cluster.members[0].staleness_of(cluster.now(0), node(1)).is_some_and(|age| age < Duration::from_secs(1)));
    assert!(!is_fresh(&cluster, 0, &["users:region-1:a"]));
}

#[test]
fn a_primary_with_a_newer_catalogue_may_have_given_its_keys_away() {
    let mut cluster = cluster_of(3);
    cluster.cut_off = Some(1);
    cluster.members[2].set_tables(moved(0));
    cluster.pass(4000);
    assert!(!is_fresh(&cluster, 0, &["users:region-2:a"]));
}

#[test]
fn with_two_regions_no_failover_is_possible_and_the_primary_stays_fresh() {
    let mut cluster = cluster_of(2);
    cluster.cut_off = Some(1);
    cluster.pass(4000);
    assert!(is_fresh(&cluster, 0, &["users:region-0:a"]) && !is_fresh(&cluster, 0, &["users:region-1:a"]));
}
