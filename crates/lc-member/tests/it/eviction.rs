//! Cache tables stay within their limits, and keep the keys that any region uses.

use lc_core::Level;
use lc_policy::Tables;

use crate::cluster::Cluster;
use crate::fixtures::table_with;
use crate::long_writes::run;

fn with_cache(count: usize, cache: &str) -> Cluster {
    let mut cluster = Cluster::of(count);
    declare(&mut cluster, 1, cache);
    cluster
}

fn declare(cluster: &mut Cluster, version: u64, cache: &str) {
    let table = table_with("c", version, &[("cache", cache)]);
    let tables = Tables::new(version, vec![table]).at_level(Level::NEWEST);
    cluster.adopt(tables);
}

fn fill(cluster: &mut Cluster, at: usize, numbers: std::ops::Range<u32>) {
    numbers.for_each(|number| cluster.set(at, &format!("c:{number}"), &"x".repeat(850)).unwrap());
    cluster.pass(500);
}

fn kept(cluster: &Cluster, at: usize, numbers: std::ops::Range<u32>) -> usize {
    numbers.filter(|number| cluster.get(at, &format!("c:{number}")).is_some()).count()
}

fn bytes(cluster: &Cluster, at: usize) -> u64 {
    cluster.members[at].cache_sizes()[0].size.unwrap().1
}

#[test]
fn one_node_evicts_and_keeps_what_another_region_has_read() {
    let mut cluster = with_cache(3, "lru(100KB)");
    cluster.set(0, "other:key", "stays").unwrap();
    fill(&mut cluster, 1, 0..90);
    assert_eq!(kept(&cluster, 2, 0..20), 20);
    cluster.pass(500);
    fill(&mut cluster, 1, 90..150);
    cluster.pass(4000);
    assert!((98_000..=100_000).contains(&bytes(&cluster, 1)), "{}", bytes(&cluster, 1));
    assert_eq!((kept(&cluster, 1, 0..20), kept(&cluster, 1, 90..150)), (20, 60));
    let evicted: Vec<usize> = cluster.members.iter().map(|member| member.evicted_keys() as usize).collect();
    assert_eq!(evicted, [150 - kept(&cluster, 2, 0..150), 0, 0]);
    assert!(cluster.is_settled() && cluster.get(2, "other:key").is_some());
}

#[test]
fn lfu_keeps_popular_keys_through_a_flood_of_new_ones() {
    let mut cluster = with_cache(1, "lfu(100KB)");
    fill(&mut cluster, 0, 0..20);
    (0..5).for_each(|_| assert_eq!(kept(&cluster, 0, 0..20), 20));
    fill(&mut cluster, 0, 20..400);
    cluster.pass(2000);
    assert!(bytes(&cluster, 0) <= 100_000);
    assert_eq!(kept(&cluster, 0, 0..20), 20);
}

#[test]
fn another_node_takes_over_during_a_partition() {
    let mut cluster = with_cache(2, "lru(100KB)");
    cluster.cut_off = Some(0);
    fill(&mut cluster, 1, 0..150);
    cluster.pass(4000);
    assert!(bytes(&cluster, 1) <= 100_000);
    cluster.cut_off = None;
    cluster.pass(5000);
    assert!(cluster.is_settled() && (90_000..=100_000).contains(&bytes(&cluster, 0)));
}

#[test]
fn existing_keys_are_counted_when_a_table_becomes_a_cache() {
    let mut cluster = with_cache(1, "off");
    (0..100).for_each(|member| cluster.add(0, "c:set", &format!("{member:01000}")).unwrap());
    cluster.pass(100);
    fill(&mut cluster, 0, 0..50);
    assert_eq!((cluster.members_of(0, "c:set"), cluster.members[0].cache_sizes()), (100, vec![]));
    cluster.pass(100);
    assert_eq!(kept(&cluster, 0, 0..50), 50);
    declare(&mut cluster, 2, "lru(100KB)");
    cluster.pass(500);
    assert_eq!((cluster.members_of(0, "c:set"), kept(&cluster, 0, 0..50)), (0, 50));
}

/// The destination is the least recently used key, but the evicting node may not delete it.
#[test]
fn an_unfinished_copy_of_another_node_does_not_stop_eviction() {
    let mut cluster = with_cache(2, "lru(100KB)");
    (0..20).for_each(|member| cluster.add(1, "source", &format!("{member:050}")).unwrap());
    cluster.pass(500);
    let mut entries = 0;
    let interrupted = cluster.write(1, &mut |txn| {
        entries += 1;
        if entries > 3 { Err(lc_db::Error::Syntax) } else { run(txn, "COPY source c:copy").map(drop) }
    });
    assert!(interrupted.is_err() && entries == 4);
    cluster.cut_off = Some(1);
    cluster.pass(500);
    fill(&mut cluster, 0, 0..150);
    cluster.pass(2000);
    let refusal = cluster.write(0, &mut |txn| run(txn, "DEL c:copy").map(drop)).unwrap_err();
    assert!(refusal.contains("a large COPY"), "{refusal}");
    assert!(bytes(&cluster, 0) <= 100_000, "{}", bytes(&cluster, 0));
}

#[test]
fn a_copy_of_several_entries_counts_once_it_is_complete() {
    let mut cluster = with_cache(2, "lru(100KB)");
    (0..20).for_each(|member| cluster.add(1, "source", &format!("{member:050}")).unwrap());
    cluster.write(1, &mut |txn| run(txn, "COPY source c:copy").map(drop)).unwrap();
    cluster.pass(500);
    assert!(bytes(&cluster, 0) > 20 * 50);
}
