//! Two nodes in one region: which of them gets a write from another region, and reads when one of them is silent.

use std::sync::Arc;
use std::time::Duration;

use lc_core::{Level, NodeId, ReplicaId, VersionVector};
use lc_db::Expiry;
use lc_member::{Frame, Outgoing, Peer, Settings, wire};
use lc_policy::{Placement, Policy, Table, Tables};
use lc_repl::{JournalState, Message, Time};

use crate::cluster::Cluster;
use crate::fixtures::{execute, open_empty};

/// The nodes that a write is sent to at once, of two in another region, in a cluster of this level.
fn receivers(level: Level) -> Vec<NodeId> {
    let peer = |node: u16| Peer { node: NodeId(node), region: "there".to_owned(), zone: None };
    let settings = Settings { peers: vec![peer(2), peer(3)], ..Settings::new("test", NodeId(1), "here") };
    let mut member = open_empty(settings);
    member.set_tables(Arc::new(Tables::default().at_level(level)));
    let mut out = Vec::<Outgoing>::new();
    for node in [2, 3].map(NodeId) {
        let (replica, journal) = (ReplicaId::new(node, 0), Some(JournalState::default()));
        let hello = Message::Hello { replica, durable: VersionVector::new(), placement: 0, journal };
        member.link_up(Time::ZERO, node, Time::ZERO, &mut out);
        member.frame(Time::ZERO, 0, node, wire::encode(&hello), &mut out).unwrap();
    }
    out.clear();
    execute(&mut member, 1, |txn| txn.set_string(b"key", b"value", Expiry::Never)).unwrap();
    let job = member.begin_sync().unwrap();
    member.finish_sync(Time::ZERO, job.run(), &mut out).unwrap();
    let entries = |frame: &Outgoing| matches!(wire::decode(frame.frame.clone()), Ok(Frame::Entries { .. }));
    out.iter().filter(|frame| entries(frame)).map(|frame| frame.to).collect()
}

#[test]
fn a_region_gets_a_write_once_when_all_of_its_nodes_pass_writes_on() {
    assert_eq!(receivers(Level::DECIMALS), [2, 3].map(NodeId), "a node of an earlier release would wait in vain");
    assert_eq!(receivers(Level::ZONES).len(), 1);
}

/// Two nodes in one region, and the others in another.
fn pair_and(others: usize, tables: Tables) -> Cluster {
    let region = |node: NodeId| if node.0 <= 2 { "pair" } else { "others" }.to_owned();
    let tables = Arc::new(tables.at_level(Level::ZONES));
    Cluster::with(2 + others, |settings| {
        settings.tables = tables.clone();
        settings.region = region(settings.node);
        settings.peers.iter_mut().for_each(|peer| peer.region = region(peer.node));
    })
}

fn staleness_ms(cluster: &Cluster, index: usize) -> u128 {
    cluster.members[index].staleness(cluster.now(index)).map_or(u128::MAX, |staleness| staleness.as_millis())
}

#[test]
fn one_silent_machine_makes_reads_stale_for_three_seconds_only() {
    let mut cluster = pair_and(1, Tables::default());
    cluster.set(1, "key", "of the machine that dies").unwrap();
    cluster.pass(1000);
    assert!(staleness_ms(&cluster, 0) < 300 && staleness_ms(&cluster, 2) < 300);
    cluster.cut_off = Some(1);
    cluster.pass(2500);
    assert!(staleness_ms(&cluster, 0) > 2000 && staleness_ms(&cluster, 2) > 2000);
    cluster.pass(2500);
    assert!(staleness_ms(&cluster, 0) < 300, "its neighbour, which hears another region");
    assert!(staleness_ms(&cluster, 2) < 300, "the other region, which hears its neighbour");
    assert!(staleness_ms(&cluster, 1) > 4000, "the silent machine itself hears nobody");
    let own = cluster.members[2].staleness_of(cluster.now(2), NodeId(2));
    assert!(own.is_some_and(|staleness| staleness > Duration::from_secs(4)), "operators see how long it is silent");
}

#[test]
fn a_region_that_is_silent_as_a_whole_makes_reads_stale() {
    let mut cluster = pair_and(1, Tables::default());
    cluster.pass(1000);
    cluster.cut_off = Some(2);
    cluster.pass(5000);
    assert!(staleness_ms(&cluster, 0) > 4000 && staleness_ms(&cluster, 1) > 4000);
}

/// The first region's second machine writes something that its neighbour gets, and the other region does not.
fn written_beside() -> Cluster {
    let mut cluster = pair_and(1, Tables::default());
    cluster.pass(1000);
    cluster.cut_off = Some(2);
    cluster.set(1, "key", "known to the neighbour").unwrap();
    cluster.pass(LATE_MS);
    assert!(cluster.get(0, "key").is_some() && cluster.get(2, "key").is_none());
    cluster
}

/// No read of the other region is called fresh before it shows the write; then reads are fresh again.
fn is_fresh_only_with_the_write(mut cluster: Cluster) {
    for _ in 0..500 {
        cluster.pass(10);
        let staleness = staleness_ms(&cluster, 2);
        assert!(cluster.get(2, "key").is_some() || staleness >= u128::from(LATE_MS), "fresh to {staleness} ms");
    }
    assert!(cluster.get(2, "key").is_some() && staleness_ms(&cluster, 2) < 300);
}

const LATE_MS: u64 = 1000;

#[test]
fn a_removed_machines_writes_are_waited_for_while_its_neighbour_has_them() {
    let mut cluster = written_beside();
    cluster.cut_off = Some(1);
    for (index, (other, region)) in [(0, (3, "others")), (2, (1, "pair"))] {
        let peer = Peer { node: NodeId(other), region: region.to_owned(), zone: None };
        cluster.members[index].set_peers(vec![peer], vec![NodeId(2)]);
    }
    is_fresh_only_with_the_write(cluster);
}

#[test]
fn writes_from_before_a_machine_was_reinitialized_are_waited_for() {
    let mut cluster = written_beside();
    cluster.members[1].begin_incarnation(1).unwrap();
    cluster.pass(500);
    // Its neighbour passes on that it has written nothing since.
    cluster.cut_off = Some(1);
    is_fresh_only_with_the_write(cluster);
}

/// Only the first region has this table. The other one still hears of each write, and passes that on without the contents.
#[test]
fn writes_arrive_while_one_machine_after_the_other_is_cut_off() {
    let policy = Policy { placement: Placement::Regions(vec!["pair".to_owned()]), ..Policy::default() };
    let table = Table { name: "near".to_owned(), version: 1, policy, placement_version: 1, target: None };
    let mut cluster = pair_and(2, Tables::new(1, vec![table]));
    cluster.pass(1000);
    for away in 0..4 {
        cluster.cut_off = Some(away);
        let writers: Vec<usize> = (0..4).filter(|&writer| writer != away).collect();
        for &writer in &writers {
            cluster.set(writer, &format!("all-{writer}"), &away.to_string()).unwrap();
            if writer < 2 {
                cluster.set(writer, &format!("near:{writer}"), &away.to_string()).unwrap();
            }
        }
        cluster.pass(1500);
        for (&reader, &writer) in writers.iter().flat_map(|reader| writers.iter().map(move |writer| (reader, writer))) {
            let written = Some(away.to_string());
            assert_eq!(cluster.get(reader, &format!("all-{writer}")), written, "{reader} lacks what {writer} wrote");
            if reader < 2 && writer < 2 {
                assert_eq!(
                    cluster.get(reader, &format!("near:{writer}")),
                    written,
                    "{reader} lacks what {writer} wrote"
                );
            }
        }
        cluster.cut_off = None;
        cluster.pass(5000);
    }
    let applied: Vec<VersionVector> = cluster.members.iter().map(|member| member.snapshot().applied).collect();
    assert!(applied.iter().all(|vector| *vector == applied[0]), "{applied:?}");
    assert_eq!(cluster.members[0].snapshot().digest, cluster.members[1].snapshot().digest);
    assert_eq!(cluster.members[2].snapshot().digest, cluster.members[3].snapshot().digest);
}
