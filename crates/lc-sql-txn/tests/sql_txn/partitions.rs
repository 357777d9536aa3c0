//! Transactions over two nodes, which share their rows but not their locks.

use std::cell::Cell;
use std::collections::{BTreeSet, VecDeque};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use lc_sql_txn::{
    Change, Database, Fault, Freshness, Isolation, LockMode, LockName, LockWait, MemoryStorage, Partition, Partitions,
    PeerLink, Peers, Sequence, SequenceState, Served, Snapshot, Storage, StorageId, Term, Transaction, Write,
};

use crate::{Polling, World, code, with_spill};

pub const WEST: Partition = Partition(2);
pub const EAST: Partition = Partition(3);

/// One node is the primary of `EAST`, and the other of all other partitions.
#[derive(Clone)]
pub struct Cluster {
    storage: MemoryStorage,
    nodes: [Arc<Database>; 2],
    pub map: StorageId,
    /// The links are cut after this many requests.
    requests_left: Rc<Cell<u32>>,
    sessions: Rc<Cell<u32>>,
    transaction_bytes: usize,
}

struct Link(Cluster, Transaction, VecDeque<Bytes>);

impl Cluster {
    pub fn new() -> Cluster {
        let World { storage, map, .. } = World::new();
        Cluster {
            storage,
            nodes: Default::default(),
            map,
            requests_left: Rc::new(Cell::new(u32::MAX)),
            sessions: Rc::default(),
            transaction_bytes: 8 << 20,
        }
    }

    pub fn session(&self, home: Partition) -> Transaction {
        let storage = self.storage.primary_of(if home == EAST { EAST.into() } else { Partitions::ALL - EAST });
        let node = self.nodes[usize::from(home == EAST)].clone();
        self.sessions.update(|count| count + 1);
        let session = Transaction::new(node, Box::new(storage), Arc::new(Polling::default()), self.sessions.get());
        session.set_home(home);
        session.set_peers(Box::new(self.clone()));
        with_spill(session, self.transaction_bytes)
    }

    fn write(&self, session: &Transaction, partition: Partition, key: &[u8]) {
        let map = self.map.in_partition(partition);
        session.lock(LockName::key(map, key), LockMode::Exclusive, LockWait::Wait).unwrap();
        session.get(&Snapshot::latest(), map, key).unwrap();
        session.put(map, key, b"value").unwrap();
    }

    fn commit(&self, partition: Partition, key: &[u8]) {
        let session = self.session(partition);
        self.write(&session, partition, key);
        session.commit(None).unwrap();
    }

    fn has(&self, partition: Partition, key: &[u8]) -> bool {
        self.session(partition).get(&Snapshot::latest(), self.map.in_partition(partition), key).unwrap().is_some()
    }

    fn is_free(&self, partition: Partition, key: &[u8]) -> bool {
        let name = LockName::key(self.map.in_partition(partition), key);
        self.session(partition).lock(name, LockMode::Exclusive, LockWait::NoWait).unwrap()
    }
}

impl Peers for Cluster {
    fn connect(&mut self, partition: Partition) -> Result<Box<dyn PeerLink>, Fault> {
        Ok(Box::new(Link(self.clone(), self.session(partition), VecDeque::new())))
    }
}

impl PeerLink for Link {
    fn send(&mut self, request: Bytes) -> Result<(), Fault> {
        self.0.requests_left.set(self.0.requests_left.get().checked_sub(1).ok_or_else(Fault::lost)?);
        let Served::Reply(reply) = self.1.serve(&request, &|| false) else { panic!("no test runs a task") };
        self.2.push_back(reply);
        Ok(())
    }

    fn receive(&mut self, _: Duration) -> Result<Option<Bytes>, Fault> {
        Ok(self.2.pop_front())
    }
}

#[test]
fn a_commit_whose_link_is_cut_at_any_step_is_atomic_and_its_locks_are_recovered() {
    for (requests, outcome, stays_locked) in [(0, "40001", false), (1, "08007", true), (2, "ok", false)] {
        let cluster = Cluster::new();
        let session = cluster.session(WEST);
        [WEST, EAST].into_iter().for_each(|partition| cluster.write(&session, partition, b"k"));
        cluster.requests_left.set(requests);
        assert_eq!(code(session.commit(None)), outcome);
        assert_eq!([WEST, EAST].map(|partition| cluster.has(partition, b"k")), [outcome != "40001"; 2]);
        // Each write counts as a millisecond.
        (0..1100).for_each(|_| cluster.commit(WEST, b"clock"));
        cluster.storage.fail_over();
        cluster.session(EAST).maintain();
        assert_eq!(cluster.is_free(EAST, b"k"), !stays_locked);
        cluster.requests_left.set(u32::MAX);
        cluster.session(EAST).maintain();
        assert!(cluster.is_free(EAST, b"k"));
    }
}

#[test]
fn a_transaction_with_locks_waits_for_another_partition_of_its_node_to_be_ready() {
    let cluster = Cluster::new();
    let session = cluster.session(Partition::MAIN);
    cluster.write(&session, Partition::MAIN, b"k");
    cluster.storage.delay_term(WEST, 3);
    cluster.write(&session, WEST, b"k");
    assert_eq!(code(session.commit(None)), "ok");
    assert!(cluster.has(WEST, b"k"));
}

#[test]
fn collected_locks_take_one_round_trip_and_report_a_change_of_what_was_checked() {
    for (concurrent, must_rerun) in [(200, false), (7, true)] {
        let cluster = Cluster::new();
        let session = cluster.session(WEST);
        session.snapshot_in(WEST.into(), Freshness::Strong).unwrap();
        session.defer_locks();
        (0..100).for_each(|key| cluster.write(&session, EAST, &[key]));
        cluster.commit(EAST, &[concurrent]);
        assert_eq!((session.acquire_deferred(), session.round_trips()), (Ok(must_rerun), 1));
        assert!(!cluster.is_free(EAST, &[99]));
    }
}

#[test]
fn a_savepoint_releases_later_locks_on_another_node_and_a_wait_there_ends() {
    let cluster = Cluster::new();
    let session = cluster.session(WEST);
    cluster.write(&session, EAST, b"kept");
    let savepoint = session.savepoint();
    cluster.write(&session, EAST, b"later");
    session.rollback_to(savepoint);
    assert_eq!([cluster.is_free(EAST, b"kept"), cluster.is_free(EAST, b"later")], [false, true]);
    let name = LockName::key(cluster.map.in_partition(EAST), b"kept");
    let waiter = cluster.session(WEST);
    waiter.set_lock_timeout(Some(Duration::from_secs(60)));
    assert_eq!(code(waiter.lock(name, LockMode::Share, LockWait::Wait)), "55P03");
}

#[test]
fn a_repeatable_snapshot_gains_a_partition_only_if_its_reads_are_unchanged() {
    let cluster = Cluster::new();
    let session = cluster.session(WEST);
    // The third transaction is the retry of the second.
    for (concurrent, outcome) in [(b"else", "ok"), (b"read", "40001"), (b"read", "ok")] {
        session.set_isolation(Isolation::RepeatableRead);
        let first = session.snapshot_in(WEST.into(), Freshness::Strong).unwrap();
        session.get(&first, cluster.map.in_partition(WEST), b"read").unwrap();
        cluster.commit(WEST, concurrent);
        assert_eq!(code(session.snapshot_in(EAST.into(), Freshness::Strong)), outcome);
        session.rollback();
    }
}

#[test]
fn a_borrowed_block_repeats_no_value_and_ends_when_the_sequence_is_moved() {
    let (cluster, sequence) =
        (Cluster::new(), Sequence { start: 1, increment: 1, min: 1, max: i64::MAX, cycles: false });
    let sessions = [WEST, EAST].map(|home| cluster.session(home));
    let next = |at: usize| sessions[at % 2].next_value(cluster.map, &sequence).unwrap().unwrap();
    assert_eq!((0..2000).map(next).collect::<std::collections::BTreeSet<_>>().len(), 2000);
    assert!(sessions[1].round_trips() < 10, "{}", sessions[1].round_trips());
    sessions[0].set_sequence(cluster.map, SequenceState { value: 1_000_000, is_called: true }).unwrap();
    assert_eq!(next(1), 1_000_001);
}

#[test]
fn collecting_a_table_lock_makes_the_statement_reread_the_schema() {
    let session = Cluster::new().session(WEST);
    session.defer_locks();
    for _ in 0..2 {
        session.lock_in(EAST, LockName::Object(7), LockMode::RowExclusive, LockWait::Wait).unwrap();
        assert_eq!((session.object_grants(), session.round_trips()), (1, 0));
    }
}

#[test]
fn a_map_stays_if_a_failover_has_discarded_its_drop() {
    let mut cluster = Cluster::new();
    cluster.commit(EAST, b"k");
    let session = cluster.session(Partition::MAIN);
    session.drop_storage(cluster.map).and_then(|()| session.commit(None)).unwrap();
    let marker =
        Change { storage: StorageId(1), key: &[&b"g"[..], &cluster.map.0.to_be_bytes()].concat(), value: None };
    cluster.storage.write(Term(Partition::MAIN, 0), Write::Note(&[marker])).unwrap();
    cluster.storage.fail_over();
    let replaced = Box::new(cluster.storage.primary_of(WEST.into()));
    let replaced = Transaction::new(cluster.nodes[0].clone(), replaced, Arc::new(Polling::default()), 2);
    replaced.set_peers(Box::new(cluster.clone()));
    replaced.maintain();
    assert!(cluster.has(EAST, b"k"));
}

fn keys() -> impl Iterator<Item = [u8; 1]> {
    (0..40).map(|key| [key])
}

#[test]
fn a_large_commit_whose_link_is_cut_at_any_step_is_atomic_and_leaves_nothing() {
    let mut outcomes = BTreeSet::new();
    for requests in 0.. {
        let mut cluster = Cluster { transaction_bytes: 1000, ..Cluster::new() };
        let session = cluster.session(WEST);
        session.defer_locks();
        keys().for_each(|key| [WEST, EAST].into_iter().for_each(|partition| cluster.write(&session, partition, &key)));
        assert_eq!(session.acquire_deferred(), Ok(false));
        assert!(keys().all(|key| !cluster.is_free(EAST, &key)) && cluster.is_free(EAST, b"other"));
        cluster.requests_left.set(requests);
        let outcome = code(session.commit(None));
        session.fold_last_commit();
        drop(session);
        let is_complete = cluster.requests_left.replace(u32::MAX) > 0;
        cluster.storage.fail_over();
        assert_eq!(cluster.is_free(EAST, &[0]), outcome != "08007", "a new primary keeps the prepared locks");
        (0..1100).for_each(|_| cluster.commit(WEST, b"clock"));
        for partition in [EAST, WEST] {
            let is_whole = || keys().all(|key| cluster.has(partition, &key) == (outcome != "40001"));
            assert!(is_whole());
            while cluster.session(partition).maintain() {}
            assert!(is_whole() && cluster.is_free(partition, &[0]));
            assert_eq!(cluster.storage.count(StorageId::OVERLAY.in_partition(partition)).unwrap(), 0);
        }
        outcomes.insert(outcome);
        if is_complete {
            break;
        }
    }
    assert_eq!(outcomes, ["08007", "40001", "ok"].into());
}

#[test]
fn a_rollback_releases_exactly_the_later_locks_that_the_coordinator_has_forgotten() {
    let cluster = Cluster { transaction_bytes: 1000, ..Cluster::new() };
    let session = cluster.session(WEST);
    keys().take(17).for_each(|key| cluster.write(&session, EAST, &key));
    let savepoint = session.savepoint();
    keys().for_each(|key| cluster.write(&session, EAST, &key));
    session.rollback_to(savepoint);
    assert!(keys().all(|key| cluster.is_free(EAST, &key) == (key[0] >= 17)));
    session.commit(None).unwrap();
    cluster.commit(EAST, &[3]);
    assert!(keys().all(|key| cluster.is_free(EAST, &key) && cluster.has(EAST, &key) == (key[0] < 17)));
}

#[test]
fn work_for_the_main_primary_is_retried_only_if_that_has_left_the_node() {
    let cluster = Cluster::new();
    for (stays, expected) in [(false, "40001"), (true, "0A000")] {
        for has_lock in [false, true] {
            let session = cluster.session(EAST);
            session.set_home(Partition::MAIN);
            if stays {
                session.stay_here();
            }
            if has_lock {
                session.lock(LockName::key(cluster.map, b"key"), LockMode::Exclusive, LockWait::Wait).unwrap();
            }
            assert_eq!(code(session.create_storage()), expected, "stays: {stays}, has a lock: {has_lock}");
            assert_eq!(session.take_primary_fault().is_some(), !stays);
        }
    }
}
