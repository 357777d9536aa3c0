//! The removal of expired hash fields, with partitions and restarts.

use lc_core::Level;
use lc_crdt::{Kind, RowKind};
use lc_db::Reply;
use lc_policy::Tables;

use crate::cluster::Cluster;

fn cluster_of(count: usize) -> Cluster {
    Cluster::running(count, Tables::default().at_level(Level::NEWEST), 0)
}

fn set(cluster: &mut Cluster, at: usize, fields: std::ops::Range<u32>, after_ms: u64) {
    let written = cluster.write(at, &mut |txn| {
        fields.clone().try_for_each(|field| {
            txn.put_element(b"h", Kind::Hash, &field.to_be_bytes(), b"v")?;
            txn.expire_field(b"h", &field.to_be_bytes(), Some(txn.now_ms() + after_ms))
        })
    });
    assert_eq!(written, Ok(()));
}

fn length(cluster: &Cluster, at: usize) -> Reply {
    let read = &mut |view: &lc_db::View<'_>| Ok(Reply::Int(view.length(b"h", Kind::Hash)? as i64));
    cluster.members[at].read(cluster.true_ms(), 1, &[b"h".as_slice()], read).0.unwrap()
}

fn stored_rows(cluster: &Cluster, at: usize) -> usize {
    let mut rows = 0;
    cluster.members[at].each_row(&mut |row, _| rows += usize::from(RowKind::of(row) != RowKind::Other)).unwrap();
    rows
}

#[test]
fn a_renewal_survives_although_an_isolated_region_sees_the_field_expire() {
    let mut cluster = cluster_of(3);
    cluster.pass(1000);
    set(&mut cluster, 0, 0..2, 3000);
    cluster.pass(1000);
    cluster.cut_off = Some(0);
    let renewed = cluster.write(1, &mut |txn| txn.expire_field(b"h", &[0; 4], Some(txn.now_ms() + 3_600_000)));
    assert_eq!(renewed, Ok(()));
    cluster.pass(20_000);
    assert_eq!([0, 1].map(|at| length(&cluster, at)), [Reply::Int(0), Reply::Int(1)]);
    cluster.cut_off = None;
    cluster.pass(3000);
    for at in 0..3 {
        // The head, its due time, and the field with its two cells of expiry.
        assert_eq!((length(&cluster, at), stored_rows(&cluster, at)), (Reply::Int(1), 5), "{at}");
    }
    assert!(cluster.is_settled());
}

#[test]
fn many_fields_are_removed_after_a_restart_without_any_command() {
    let mut cluster = cluster_of(2);
    cluster.pass(1000);
    set(&mut cluster, 0, 0..600, 2000);
    cluster.pass(500);
    cluster.restart(0);
    cluster.pass(500);
    assert_eq!(length(&cluster, 0), Reply::Int(600));
    cluster.pass(15_000);
    assert_eq!([0, 1].map(|at| stored_rows(&cluster, at)), [0, 0]);
}
