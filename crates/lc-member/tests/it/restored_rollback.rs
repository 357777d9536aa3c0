//! A restored node rolls back discarded writes without their entries, and keeps the table that only it stores.

use std::collections::BTreeMap;
use std::sync::Arc;

use lc_core::{Level, ReplicaId};
use lc_policy::{DiscardedRange, Homes, Tables};

use crate::cluster::Cluster;
use crate::fixtures::{placed_table, region_nodes};
use crate::homes::table;

const RESTORED: usize = 0;
const OTHER: usize = 1;

fn tables(version: u64, home: usize, discards: Vec<DiscardedRange>) -> Arc<Tables> {
    let discards = discards.into_iter().map(|range| ("orders".to_owned(), vec![range]));
    let homes = Homes { nodes: region_nodes(3), discards: BTreeMap::from_iter(discards), ..Homes::default() };
    let all = vec![table(&format!("home(region-{home})")), placed_table("eu", 1, &["region-0"])];
    Arc::new(Tables::new(version, all).at_level(Level::NEWEST).with_homes(homes))
}

/// The others learn of a failover first, and skip a write that the old primary has applied.
fn with_discarded_write() -> (Cluster, DiscardedRange) {
    let mut cluster = Cluster::running(3, tables(2, RESTORED, Vec::new()), 300);
    cluster.set(RESTORED, "eu:ann", "restricted").unwrap();
    cluster.set(RESTORED, "orders:1", "kept").unwrap();
    cluster.pass(300);
    let range =
        DiscardedRange { replica: ReplicaId(1), after: cluster.members[RESTORED].last_dot().seq, upto: 1 << 40 };
    cluster.members[OTHER..].iter_mut().for_each(|member| member.set_tables(tables(3, OTHER, vec![range])));
    cluster.set(RESTORED, "orders:1", "discarded").unwrap();
    cluster.pass(300);
    (cluster, range)
}

/// The backup is from before the failover, and has the discarded write.
fn restored_after_failover() -> Cluster {
    let (mut cluster, range) = with_discarded_write();
    cluster.restore(RESTORED, &[]);
    cluster.adopt(tables(3, OTHER, vec![range]));
    cluster
}

fn is_filled(cluster: &Cluster) -> bool {
    !cluster.members[RESTORED].is_being_filled().unwrap()
}

#[test]
fn it_fetches_the_other_tables_and_keeps_its_own() {
    let mut cluster = restored_after_failover();
    cluster.pass_with_flushes(20_000);
    assert!(is_filled(&cluster));
    assert_eq!(cluster.get(RESTORED, "orders:1").as_deref(), Some("kept"));
    assert_eq!(cluster.get(RESTORED, "eu:ann").as_deref(), Some("restricted"));
}

#[test]
fn it_reports_that_no_region_can_supply_the_records() {
    let mut cluster = restored_after_failover();
    let is_reported = |cluster: &Cluster| cluster.members[RESTORED].snapshot().health.stranded().is_some();
    cluster.unlink(RESTORED);
    cluster.pass_with_flushes(10_000);
    assert!(!is_filled(&cluster) && !is_reported(&cluster), "the others may be restarting");
    cluster.pass_with_flushes(60_000);
    assert!(is_reported(&cluster));
    cluster.link(RESTORED);
    cluster.pass_with_flushes(20_000);
    assert!(is_filled(&cluster) && !is_reported(&cluster));
}

#[test]
fn a_backup_from_after_the_rollback_needs_no_other_region() {
    let (mut cluster, range) = with_discarded_write();
    cluster.adopt(tables(3, OTHER, vec![range]));
    cluster.pass_with_flushes(5000);
    cluster.restore(RESTORED, &[range]);
    cluster.unlink(RESTORED);
    cluster.adopt(tables(3, OTHER, vec![range]));
    cluster.pass_with_flushes(500);
    assert!(is_filled(&cluster));
    assert_eq!(cluster.get(RESTORED, "orders:1").as_deref(), Some("kept"));
}
