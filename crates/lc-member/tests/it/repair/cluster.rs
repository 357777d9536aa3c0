//! Members on one thread with stores whose rows can be altered behind their backs. Every way takes 20 ms.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use lc_db::{Expiry, Txn};
use lc_env::MemoryDisk;
use lc_member::{DiskBounds, Member, Outgoing, Settings};
use lc_policy::Tables;
use lc_store::{DelayedBackend, MemoryStore, RemoteStore, Store};

use crate::fixtures::{WALL_MS, execute, flush_rows, node, read_key, settings_at};

const WAY_MS: u64 = 20;

pub struct Cluster {
    pub members: Vec<Member>,
    tables: Arc<Tables>,
    adjust: Adjust,
    stores: Vec<MemoryStore>,
    disks: Vec<MemoryDisk>,
    cut: BTreeSet<(usize, usize)>,
    /// The member whose disk is full.
    full: Option<usize>,
    now_ms: u64,
    wire: VecDeque<(u64, usize, usize, Bytes)>,
}

/// Changes the settings of the member with an index.
type Adjust = fn(usize, &mut Settings);

impl Cluster {
    pub fn of(count: usize) -> Cluster {
        Cluster::under(count, Arc::default())
    }

    pub fn under(count: usize, tables: Arc<Tables>) -> Cluster {
        Cluster::with_settings(count, tables, |_, _| {})
    }

    pub fn with_settings(count: usize, tables: Arc<Tables>, adjust: Adjust) -> Cluster {
        let (stores, disks): (Vec<_>, Vec<_>) = (0..count).map(|_| (MemoryStore::new(), MemoryDisk::new())).unzip();
        let open = |at: usize| member(at, count, (&tables, adjust), (&disks[at], Arc::new(stores[at].clone())));
        let members = (0..count).map(open).collect();
        let (cut, wire) = (BTreeSet::new(), VecDeque::new());
        let mut cluster = Cluster { tables, adjust, members, stores, disks, cut, full: None, now_ms: 0, wire };
        (0..count).for_each(|at| cluster.link(at));
        cluster
    }

    fn link(&mut self, from: usize) {
        for to in (0..self.members.len()).filter(|&to| to != from) {
            let (now, rtt) = (self.now(), Duration::from_millis(2 * WAY_MS));
            for (one, other) in [(from, to), (to, from)] {
                let mut out = Vec::new();
                self.members[one].link_up(now, node(other), rtt, &mut out);
                self.send(one, out);
            }
        }
    }

    /// Puts all rows into the store, ends the process in order, lets `alter` loose on the store, and starts again.
    pub fn restart(&mut self, at: usize, alter: impl FnOnce(&MemoryStore)) {
        self.sync(at);
        flush_rows(&mut self.members[at], true);
        self.members[at].close().unwrap();
        alter(&self.stores[at]);
        self.start(at);
    }

    /// Kills the process, and starts it again. All that was not durable is lost.
    pub fn crash(&mut self, at: usize) {
        self.disks[at].crash(|_, _| 0);
        self.start(at);
    }

    /// Like [`Cluster::restart`], with the store behind a backend whose loads the test finishes.
    pub fn restart_remote(&mut self, at: usize) -> DelayedBackend {
        self.alter_alive(at, |_| {});
        self.members[at].close().unwrap();
        let backend = DelayedBackend::new(self.stores[at].clone());
        self.start_with(at, Arc::new(RemoteStore::new(backend.clone(), 4 << 20)));
        backend
    }

    fn start(&mut self, at: usize) {
        self.start_with(at, Arc::new(self.stores[at].clone()));
    }

    fn start_with(&mut self, at: usize, store: Arc<dyn Store>) {
        self.wire.retain(|(_, from, to, _)| *from != at && *to != at);
        let disk = self.disks[at].reopen();
        self.members[at] = member(at, self.members.len(), (&self.tables, self.adjust), (&disk, store));
        self.disks[at] = disk;
        let now = self.now();
        for other in (0..self.members.len()).filter(|&other| other != at) {
            self.members[other].link_down(now, node(at));
        }
        self.link(at);
    }

    /// Lets `alter` loose on the store of a member that goes on, once all of its rows are there.
    pub fn alter_alive(&mut self, at: usize, alter: impl FnOnce(&MemoryStore)) {
        self.sync(at);
        flush_rows(&mut self.members[at], true);
        alter(&self.stores[at]);
    }

    /// Flushes a member, and returns the stored rows that begin with one of these bytes.
    pub fn stored_rows(&mut self, at: usize, tags: &[u8]) -> Vec<(Bytes, Bytes)> {
        self.alter_alive(at, |_| {});
        self.stores[at].scan(b"a", None).map(Result::unwrap).filter(|(row, _)| tags.contains(&row[0])).collect()
    }

    /// Lets time pass, 10 ms at a time.
    pub fn pass(&mut self, ms: u64) {
        self.pass_with(ms, |_| {});
    }

    /// The same, with `between` called in each step.
    pub fn pass_with(&mut self, ms: u64, mut between: impl FnMut(&mut Cluster)) {
        for _ in 0..ms / 10 {
            self.now_ms += 10;
            while self.wire.front().is_some_and(|(at, ..)| *at <= self.now_ms) {
                let (_, from, to, frame) = self.wire.pop_front().unwrap();
                let (now, wall_ms, mut out) = (self.now(), self.wall_ms(), Vec::new());
                self.members[to].frame(now, wall_ms, node(from), frame, &mut out).unwrap();
                self.send(to, out);
            }
            for at in 0..self.members.len() {
                let (now, wall_ms, mut out) = (self.now(), self.wall_ms(), Vec::new());
                self.members[at].apply_slice();
                self.members[at].tick(now, wall_ms, &mut out);
                self.send(at, out);
                self.sync(at);
                flush_rows(&mut self.members[at], false);
            }
            between(self);
        }
    }

    /// Lets time pass until `is_so` holds, for ten minutes at most.
    pub fn pass_until(&mut self, what: &str, is_so: impl Fn(&Cluster) -> bool) {
        for _ in 0..6000 {
            if is_so(self) {
                return;
            }
            self.pass(100);
        }
        panic!("it did not come to be that {what}");
    }

    /// Cuts both directions between two members; their links go down.
    pub fn cut(&mut self, one: usize, other: usize) {
        self.cut.extend([(one, other), (other, one)]);
        let now = self.now();
        self.members[one].link_down(now, node(other));
        self.members[other].link_down(now, node(one));
    }

    /// Loses everything that one member sends to the other, whose links stay up.
    pub fn lose(&mut self, from: usize, to: usize) {
        self.cut.insert((from, to));
    }

    /// Fills one member's disk, and frees the others.
    pub fn fill_disk(&mut self, full: Option<usize>) {
        self.full = full;
        self.disks.iter().enumerate().for_each(|(at, disk)| disk.set_full(full == Some(at)));
    }

    pub fn begin_repair(&mut self, at: usize, from: usize) {
        let now = self.now();
        self.members[at].begin_repair(now, node(from)).unwrap();
    }

    pub fn heal(&mut self) {
        self.cut.clear();
        (0..self.members.len()).for_each(|at| self.link(at));
    }

    pub fn write(&mut self, at: usize, run: &mut dyn FnMut(&mut Txn<'_>) -> Result<(), lc_db::Error>) {
        let wall_ms = self.wall_ms();
        execute(&mut self.members[at], wall_ms, run).unwrap();
    }

    pub fn set(&mut self, at: usize, key: &str, value: &str) {
        self.write(at, &mut |txn| txn.set_string(key.as_bytes(), value.as_bytes(), Expiry::Never));
    }

    pub fn set_for(&mut self, at: usize, key: &str, value: &str, ms: u64) {
        let end_ms = self.wall_ms() + ms;
        self.write(at, &mut |txn| txn.set_string(key.as_bytes(), value.as_bytes(), Expiry::At(end_ms)));
    }

    pub fn get(&self, at: usize, key: &str) -> Option<String> {
        let found = read_key(&self.members[at], self.wall_ms(), key, |view, key| view.string(key));
        found.map(|value| String::from_utf8_lossy(&value).into_owned())
    }

    /// Whether all members have the same entries and the same records.
    pub fn is_settled(&self) -> bool {
        let mut all = self.members.iter().map(Member::snapshot).map(|told| (told.applied, told.digest, told.keys));
        let first = all.next();
        all.all(|other| Some(other) == first)
    }

    pub fn now(&self) -> Duration {
        Duration::from_millis(self.now_ms)
    }

    pub fn wall_ms(&self) -> u64 {
        WALL_MS + self.now_ms
    }

    fn sync(&mut self, at: usize) {
        if let Some(job) = self.members[at].begin_sync() {
            let (now, mut out) = (self.now(), Vec::new());
            let synced = self.members[at].finish_sync(now, job.run(), &mut out);
            assert!(synced.is_ok() || self.full == Some(at), "{synced:?}");
            self.send(at, out);
        }
    }

    fn send(&mut self, from: usize, out: Vec<Outgoing>) {
        for Outgoing { to, frame, .. } in out {
            let to = usize::from(to.0) - 1;
            if !self.cut.contains(&(from, to)) {
                self.wire.push_back((self.now_ms + WAY_MS, from, to, frame));
            }
        }
    }
}

/// Replaces the row of a key in the store, as if it had been so all the time.
pub fn alter(store: &MemoryStore, row: Vec<u8>, new: impl FnOnce(Vec<u8>) -> Option<Vec<u8>>) {
    let old = store.get(&row).unwrap().map_or_else(Vec::new, |bytes| bytes.to_vec());
    let change = (Bytes::from(row), new(old).map(Bytes::from));
    store.commit(&mut [change].iter()).unwrap();
}

/// Turns one bit of the last byte of the first place where `part` stands.
pub fn corrupted(mut bytes: Vec<u8>, part: &str) -> Option<Vec<u8>> {
    let at = bytes.windows(part.len()).position(|found| found == part.as_bytes()).unwrap();
    bytes[at + part.len() - 1] ^= 4;
    Some(bytes)
}

fn member(
    at: usize,
    count: usize,
    (tables, adjust): (&Arc<Tables>, Adjust),
    (disk, store): (&MemoryDisk, Arc<dyn Store>),
) -> Member {
    let mut settings = Settings {
        tables: tables.clone(),
        max_offset_ms: 500,
        dirty_bytes_max: 1 << 20,
        bulk_removal_rows_min: if at == 1 { u64::MAX } else { 2 },
        disk: DiskBounds { recount_rows_per_second: 5_000, ..DiskBounds::default() },
        ..settings_at(at, count)
    };
    adjust(at, &mut settings);
    Member::open(settings, Arc::new(disk.clone()), store).unwrap()
}
