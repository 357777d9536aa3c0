//! Writes that a lost region has left in part: taken as they are once no region can have more, and not before.

use std::sync::Arc;

use lc_core::NodeId;
use lc_db::{Expiry, Reply};
use lc_member::Write;
use lc_policy::{Placement, Policy, Table, Tables};

use crate::cluster::Cluster;
use crate::fixtures::peer_at;

/// The lost region, a region that shares a table with it, and a region that must not have the table.
const LOST: usize = 0;
const HOLDER: usize = 1;
const OUTSIDE: usize = 2;
/// Another region that shares the table, in some tests.
const WITNESS: usize = 3;

fn tables(version: u64, holders: &[usize]) -> Arc<Tables> {
    let placement = Placement::Regions(holders.iter().map(|region| format!("region-{region}")).collect());
    let policy = Policy { placement, ..Policy::default() };
    let table = Table { name: "eu".to_owned(), version, policy, placement_version: version, target: None };
    Arc::new(Tables::new(version, vec![table]))
}

/// All regions know a table that some of them hold; then the region that will be lost writes to two tables while one holder does not hear it.
fn written_last(count: usize) -> Cluster {
    let mut cluster = Cluster::of(count);
    let holders: Vec<usize> = (0..count).filter(|&region| region != OUTSIDE).collect();
    cluster.adopt(tables(1, &holders));
    cluster.set(LOST, "eu:first", "everywhere").unwrap();
    cluster.pass(500);
    cluster.cut_off = Some(HOLDER);
    let wall_ms = cluster.true_ms();
    let written = cluster.members[LOST].run_write(Write::immediate(wall_ms, 1), &mut |txn| {
        txn.set_string(b"eu:last", b"secret", Expiry::Never)?;
        txn.set_string(b"open", b"for all", Expiry::Never)?;
        Ok(Reply::OK)
    });
    written.result().unwrap();
    cluster.pass(500);
    assert_eq!(cluster.get(OUTSIDE, "open").as_deref(), Some("for all"));
    cluster
}

/// A region hears that the lost one is not part of the cluster any more.
fn told(cluster: &mut Cluster, region: usize) {
    let count = cluster.members.len();
    let peers = (0..count).filter(|&other| other != region && other != LOST).map(peer_at).collect();
    let holders: Vec<usize> = (0..count).filter(|&other| other != OUTSIDE && other != LOST).collect();
    cluster.members[region].set_tables(tables(2, &holders));
    cluster.members[region].set_peers(peers, vec![NodeId(LOST as u16 + 1)]);
}

fn incomplete(cluster: &Cluster) -> u64 {
    cluster.members[HOLDER].counters().entries_incomplete
}

/// The operator's message about writes that do not come.
fn waits(cluster: &Cluster) -> Option<String> {
    cluster.members[HOLDER].snapshot().health.stranded().map(str::to_owned)
}

#[test]
fn what_nobody_has_any_more_holds_nobody_up() {
    let mut cluster = written_last(3);
    cluster.cut_off = Some(LOST);
    cluster.set(OUTSIDE, "after", "it").unwrap();
    cluster.pass(4000);
    assert_eq!(cluster.get(HOLDER, "after"), None, "the lost region may come back with all of it");
    assert_eq!(waits(&cluster), None, "it may be a restart");
    cluster.pass(90_000);
    assert!(waits(&cluster).is_some_and(|why| why.contains("lightcone region remove")));

    told(&mut cluster, HOLDER);
    told(&mut cluster, OUTSIDE);
    cluster.pass(12_000);
    assert_eq!(cluster.get(HOLDER, "after").as_deref(), Some("it"));
    assert_eq!(cluster.get(HOLDER, "open").as_deref(), Some("for all"));
    assert_eq!(cluster.get(HOLDER, "eu:first").as_deref(), Some("everywhere"));
    assert_eq!((cluster.get(HOLDER, "eu:last"), incomplete(&cluster)), (None, 1));
    assert_eq!(waits(&cluster), None);
}

#[test]
fn who_has_more_gives_it_however_late_it_comes() {
    let mut cluster = written_last(4);
    told(&mut cluster, HOLDER);
    told(&mut cluster, OUTSIDE);
    cluster.cut_off = Some(WITNESS);
    cluster.pass(8000);
    assert_eq!(cluster.get(HOLDER, "open"), None, "one that was not heard may have all of it");

    told(&mut cluster, WITNESS);
    cluster.cut_off = None;
    cluster.pass(70_000);
    assert_eq!(cluster.get(HOLDER, "eu:last").as_deref(), Some("secret"));
    assert_eq!((cluster.get(HOLDER, "open").as_deref(), incomplete(&cluster)), (Some("for all"), 0));
}
