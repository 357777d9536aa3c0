use std::collections::BTreeMap;
use std::time::Duration;

use super::{Observer, Peer, Report};
use crate::Health::{self, Degraded, Down, Healthy};
use crate::RegionRoute;

/// Nodes that exchange reports once a second. A node's id is its index.
struct Cluster {
    regions: Vec<&'static str>,
    observers: Vec<Observer>,
    now: Duration,
}

impl Cluster {
    fn new(regions: &[&'static str]) -> Cluster {
        let observers = regions.iter().map(|_| Observer::default()).collect();
        let mut cluster = Cluster { regions: regions.to_vec(), observers, now: Duration::ZERO };
        cluster.run(3, |_, _| true, |_, _| 100);
        cluster
    }

    fn run(&mut self, seconds: u32, linked: impl Fn(u16, u16) -> bool, staleness_ms: impl Fn(u16, u16) -> u64) {
        let ids = 0..self.regions.len() as u16;
        for node in (0..seconds).flat_map(|_| ids.clone()) {
            self.now += Duration::from_secs(u64::from(node == 0));
            let others = || ids.clone().filter(|other| *other != node);
            let peer = |other: u16| Peer {
                region: self.regions[usize::from(other)].to_owned(),
                is_heard: linked(node, other),
                is_old: false,
                staleness_ms: Some(staleness_ms(node, other)),
            };
            let peers = others().map(|other| (other, peer(other))).collect();
            let at = usize::from(node);
            self.observers[at].observe(self.now, self.regions[at], Report { node, ..Report::default() }, peers);
            for other in others().filter(|other| linked(node, *other)) {
                let observer = &self.observers[at];
                let reports: Vec<Report> = observer.relayed_to(other).chain([observer.own()]).cloned().collect();
                reports.into_iter().for_each(|report| self.observers[usize::from(other)].receive(node, report));
            }
        }
    }

    fn seen_by(&self, node: usize) -> Vec<Health> {
        let health = |name: &&str| {
            let mut route = RegionRoute::default();
            self.observers[node].judge(name, &mut route, &BTreeMap::new());
            route.health
        };
        self.regions.iter().map(health).collect()
    }
}

fn without(node: u16) -> impl Fn(u16, u16) -> bool {
    move |a, b| a != node && b != node
}

#[test]
fn an_isolated_region_is_degraded_and_leaves_the_others_healthy() {
    let mut cluster = Cluster::new(&["a", "b", "c"]);
    let stale = |a, b| if a == 2 || b == 2 { 60_000 } else { 100 };
    cluster.run(10, without(2), stale);
    assert_eq!(cluster.seen_by(0), [Healthy, Healthy, Down]);
    assert_eq!(cluster.seen_by(2), [Down, Down, Degraded]);
    assert_eq!((cluster.observers[0].own().lag_ms, cluster.observers[2].own().lag_ms), (Some(100), None));
    // Both sides lack writes when the partition heals, but only the returning side counts as stale.
    cluster.run(4, |_, _| true, stale);
    assert_eq!(cluster.seen_by(0), [Healthy, Healthy, Degraded]);
    cluster.run(2, |_, _| true, |_, _| 100);
    assert_eq!(cluster.seen_by(0), [Healthy; 3]);
}

#[test]
fn one_cut_link_takes_no_region_out_and_all_nodes_agree() {
    let mut cluster = Cluster::new(&["a", "b", "c"]);
    cluster.run(3, |a, b| a + b != 1, |_, _| 100);
    assert!((0..3).all(|node| cluster.seen_by(node) == [Healthy; 3]));
    cluster.run(9, |a, b| a + b != 1, |node, _| if node == 1 { 9000 } else { 100 });
    assert!((0..3).all(|node| cluster.seen_by(node) == [Healthy, Degraded, Healthy]));
}

#[test]
fn with_two_regions_silence_degrades_neither() {
    let mut cluster = Cluster::new(&["a", "b"]);
    cluster.run(10, |_, _| false, |_, _| 60_000);
    assert_eq!((cluster.seen_by(0), cluster.seen_by(1)), (vec![Healthy, Down], vec![Down, Healthy]));
}

#[test]
fn a_region_is_as_healthy_as_its_best_node() {
    let mut cluster = Cluster::new(&["a", "b", "c", "c"]);
    cluster.run(3, without(2), |_, _| 100);
    let mut route = RegionRoute::default();
    cluster.observers[0].judge("c", &mut route, &BTreeMap::new());
    assert_eq!((route.health, route.nodes[0].up, route.nodes[1].up), (Healthy, false, true));
}

#[test]
fn every_node_of_a_chain_finds_its_path_and_paths_to_a_failed_node_end() {
    let mut cluster = Cluster::new(&["a", "b", "c", "d", "e"]);
    let has_no_paths = |cluster: &Cluster| cluster.observers.iter().all(|observer| observer.own().paths.is_empty());
    assert!(has_no_paths(&cluster));
    cluster.run(6, |a, b| a.abs_diff(b) == 1, |_, _| 100);
    assert_eq!(cluster.observers[0].own().paths, BTreeMap::from([(2, vec![1]), (3, vec![1, 2]), (4, vec![1, 2, 3])]));
    assert_eq!(cluster.observers[4].own().paths[&0], [3, 2, 1]);
    cluster.run(2, |_, _| true, |_, _| 100);
    cluster.run(2, without(4), |_, _| 100);
    assert!(has_no_paths(&cluster));
}
