//! A member's part in the split of a shard. Members 0 and 1 keep the lower slots, and member 2 takes the upper ones.

use std::sync::Arc;

use lc_core::{Level, VersionVector};
use lc_db::Reply;
use lc_member::Write;
use lc_policy::{Shard, SlotRange, SplitPause, Splits, Tables};

use crate::cluster::Cluster;
use crate::fixtures::{node, peer_at};

const SPLIT: u64 = 5;
const LOWER: &str = "{b}";
const UPPER: &str = "{a}";

fn tables(shard: Shard, splits: Splits) -> Arc<Tables> {
    Arc::new(Tables::new(SPLIT, Vec::new()).at_level(Level::CONSENSUS).in_shard(Some(shard)).with_splits(splits))
}

fn paused(cut: Option<VersionVector>) -> Arc<Tables> {
    tables(Shard::whole(), Splits { pause: Some(SplitPause { version: SPLIT, cut }), ..Splits::default() })
}

fn half(number: u16) -> Arc<Tables> {
    let slots = SlotRange::part(number, 2).expect("one of two parts").into();
    tables(Shard { number, slots }, Splits { last_version: SPLIT, ..Splits::default() })
}

/// Stops all members, and returns once each has confirmed the cut.
fn stop_at_cut(cluster: &mut Cluster) {
    cluster.adopt(paused(None));
    let mut cut = VersionVector::new();
    cluster.members.iter().for_each(|member| cut.merge(&member.stopped_for_split(SPLIT).expect("durable")));
    cluster.adopt(paused(Some(cut.clone())));
    assert_eq!(cluster.members[1].digest_at_cut(SPLIT), None, "the last entries are still on their way");
    cluster.pass(500);
    assert!(cluster.members.iter().all(|member| member.digest_at_cut(SPLIT).is_some()));
}

fn divide(cluster: &mut Cluster, index: usize) {
    let (own, gone): (Vec<usize>, Vec<usize>) =
        (0..3).filter(|other| *other != index).partition(|other| (*other == 2) == (index == 2));
    cluster.members[index].set_tables(half(u16::from(index == 2)));
    cluster.members[index].set_peers(own.into_iter().map(peer_at).collect(), gone.into_iter().map(node).collect());
}

fn listed_keys(cluster: &Cluster, index: usize) -> usize {
    let mut count = 0;
    let outcome = cluster.members[index].read(cluster.true_ms(), 1, &[], &mut |view| {
        view.each_key(0, &mut |_, _, _| {
            count += 1;
            true
        })?;
        Ok(Reply::OK)
    });
    outcome.0.map(|_| count).expect("readable")
}

#[test]
fn each_half_hides_and_then_removes_the_keys_of_the_other_one() {
    let mut cluster = Cluster::of(3);
    cluster.pass(200);
    for (number, tag) in (0..1500).zip([LOWER, UPPER, UPPER].into_iter().cycle()) {
        cluster.set(0, &format!("{tag}{number}"), "x").expect("not paused");
    }
    cluster.add(2, "{a}set", "x").expect("not paused");
    stop_at_cut(&mut cluster);
    assert!(cluster.set(0, LOWER, "x").is_err_and(|why| why.contains("being split")));
    (0..3).for_each(|index| divide(&mut cluster, index));
    assert!(cluster.set(0, UPPER, "x").is_err_and(|why| why.contains("another shard")));
    assert_eq!([0, 2].map(|index| listed_keys(&cluster, index)), [500, 1001]);
    assert!(cluster.members.iter().all(|member| member.has_foreign_rows() && member.placement_settled().is_none()));
    cluster.pass(1000);
    let [first, second, third] = [0, 1, 2].map(|index| cluster.members[index].snapshot());
    assert_eq!((first.keys, third.keys, first.digest), (500, 1001, second.digest));
    assert!(cluster.members.iter().all(|member| !member.has_foreign_rows() && member.counters().alarms == 0));
}

#[test]
fn a_half_writes_no_global_copy_of_the_other_half() {
    let mut cluster = Cluster::of(3);
    cluster.pass(200);
    cluster.set(0, LOWER, "x").expect("not paused");
    stop_at_cut(&mut cluster);
    (0..3).for_each(|index| divide(&mut cluster, index));
    let wall_ms = cluster.true_ms();
    let [own, foreign] = [LOWER, UPPER].map(|tag| {
        let copy = lc_policy::global_copy_key(tag.as_bytes());
        let repair = &mut |txn: &mut lc_db::Txn<'_>| txn.put_element(&copy, lc_crdt::Kind::Hash, b"plan", b"pro");
        cluster.members[0].run_write(Write::immediate(wall_ms, 1), &mut |txn| repair(txn).map(|_| Reply::OK)).result()
    });
    assert_eq!(own, Ok(Reply::OK));
    assert!(matches!(foreign, Err(lc_db::Error::Moved(_))), "{foreign:?}");
}

#[test]
fn a_member_that_has_not_heard_the_outcome_accepts_no_later_entry() {
    let mut cluster = Cluster::of(3);
    cluster.pass(200);
    cluster.set(0, "{b}early", "x").expect("not paused");
    stop_at_cut(&mut cluster);
    divide(&mut cluster, 0);
    cluster.set(0, "{b}late", "x").expect("its own slot");
    cluster.pass(3000);
    assert_eq!([1, 2].map(|index| cluster.get(index, "{b}late")), [None, None]);
    divide(&mut cluster, 1);
    cluster.pass(5000);
    assert_eq!([1, 2].map(|index| cluster.get(index, "{b}late").is_some()), [true, false]);
}

#[test]
fn a_member_that_joins_later_drops_the_foreign_parts_of_old_entries() {
    let mut cluster = Cluster::with(2, |settings| {
        if settings.node == node(1) {
            settings.tables = half(0);
        }
    });
    cluster.pass(200);
    for key in [LOWER, UPPER] {
        cluster.set(0, key, "x").expect("not split yet");
    }
    cluster.pass(500);
    let [old, new] = [0, 1].map(|index| cluster.members[index].snapshot());
    assert_eq!((new.applied, new.keys), (old.applied, 1));
}
