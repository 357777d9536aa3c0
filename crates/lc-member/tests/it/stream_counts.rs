//! The remembered counts behind `XINFO` and `XPENDING` follow every way in which rows change.

use std::collections::BTreeMap;

use lc_core::Level;
use lc_db::{Error, Reply};
use lc_member::Write;
use lc_policy::Tables;

use crate::cluster::Cluster;
use crate::homes::forwarded;

/// Runs a write, and rolls it back unless `keeps`.
fn write(cluster: &mut Cluster, index: usize, line: &str, keeps: bool) {
    let (wall_ms, write) = (cluster.true_ms(), forwarded(line));
    let outcome = cluster.members[index]
        .run_write(Write::immediate(wall_ms, 1), &mut |txn| {
            let reply = write.answer(txn, None, None)?;
            // Counts rows that may be rolled back. It fails while there is no stream.
            let _ = lc_db::read_command(&[b"XINFO", b"GROUPS", b"log"], &txn.view());
            if keeps { Ok(reply) } else { Err(Error::Syntax) }
        })
        .result_and_position();
    assert!(outcome.0.is_ok() || !keeps || line.starts_with("DEL"), "{line}: {:?}", outcome.0);
}

fn read(cluster: &Cluster, index: usize, line: &str) -> Vec<Reply> {
    let words: Vec<&[u8]> = line.split(' ').map(str::as_bytes).collect();
    match cluster.members[index].read(cluster.true_ms(), 1, &[], &mut |view| lc_db::read_command(&words, view)).0 {
        Ok(Reply::Array(items)) => items,
        other => panic!("{line}: {other:?}"),
    }
}

fn field(map: &Reply, name: &str) -> Reply {
    let Reply::Map(fields) = map else { panic!("{map:?}") };
    fields.iter().find(|(other, _)| *other == Reply::bulk(name)).unwrap().1.clone()
}

fn text(reply: &Reply) -> String {
    let Reply::Bulk(bytes) = reply else { panic!("{reply:?}") };
    String::from_utf8(bytes.to_vec()).unwrap()
}

/// Compares the counts with listings, which remember nothing. Returns the pending ids and the lag.
fn check(cluster: &Cluster, index: usize) -> (Vec<String>, usize) {
    let (mut ids, mut listed) = (Vec::new(), BTreeMap::new());
    for pending in read(cluster, index, "XPENDING log g - + 100000") {
        let Reply::Array(fields) = pending else { panic!("{pending:?}") };
        ids.push(text(&fields[0]));
        *listed.entry(text(&fields[1])).or_insert(0) += 1;
    }
    for consumer in read(cluster, index, "XINFO CONSUMERS log g") {
        let count = listed.remove(&text(&field(&consumer, "name"))).unwrap_or(0);
        assert_eq!(field(&consumer, "pending"), Reply::Int(count));
    }
    let group = &read(cluster, index, "XINFO GROUPS log")[0];
    let lag = read(cluster, index, &format!("XRANGE log ({} +", text(&field(group, "last-delivered-id")))).len();
    assert_eq!([field(group, "pending"), field(group, "lag")], [ids.len(), lag].map(|count| Reply::Int(count as i64)));
    (ids, lag)
}

#[test]
fn counts_are_exact_after_concurrent_changes_rollbacks_and_bulk_removals() {
    let mut cluster = Cluster::with(2, |settings| settings.bulk_removal_rows_min = 50);
    cluster.adopt(Tables::new(2, Vec::new()).at_level(Level::NEWEST));
    let mut state = 7_u64;
    let mut below = |bound: usize| {
        state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (state >> 33) as usize % bound
    };
    for _ in 0..2 {
        write(&mut cluster, 0, "DEL log", true);
        write(&mut cluster, 0, "XGROUP CREATE log g 0 MKSTREAM", true);
        (0..1500).for_each(|_| write(&mut cluster, 0, "XADD log * f v", true));
        write(&mut cluster, 0, "XREADGROUP GROUP g a COUNT 400 STREAMS log >", true);
        cluster.pass(300);
        for _ in 0..60 {
            let index = below(2);
            let (ids, lag) = check(&cluster, index);
            let some = ids.iter().step_by(40).cloned().chain(["1-1".to_owned()]).collect::<Vec<_>>().join(" ");
            let line = match below(8) {
                0 | 1 => format!("XREADGROUP GROUP g {} COUNT 30 STREAMS log >", ["a", "b"][below(2)]),
                2 => format!("XACK log g {some}"),
                3 => format!("XCLAIM log g c 0 {some}"),
                4 => format!("XTRIM log MAXLEN {}", (lag + 300).saturating_sub(below(400))),
                5 => "XGROUP DELCONSUMER log g b".to_owned(),
                _ => "XADD log * f v".to_owned(),
            };
            write(&mut cluster, index, &line, below(4) > 0);
            cluster.pass([0, 0, 100][below(3)]);
        }
        write(&mut cluster, 0, "XGROUP DESTROY log g", false);
        cluster.pass(300);
        assert_eq!(check(&cluster, 0), check(&cluster, 1));
    }
}
