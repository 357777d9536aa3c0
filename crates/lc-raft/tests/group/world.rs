//! Members with simulated disks, and a machine that records every command.

use std::collections::{BTreeMap, BTreeSet};
use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use lc_env::{Disk, MemoryDisk, Random, SeededRandom};
use lc_raft::{DiskWork, Error, Group, Machine, Settings};
use parking_lot::Mutex;

use crate::post::{Post, Weather, now};

/// Commands with their indexes, in the order in which they were applied.
pub type History = Vec<(u64, Vec<u8>)>;

/// A machine that records every command, and answers with their number.
#[derive(Default)]
struct Memory {
    history: History,
    published: Arc<Mutex<History>>,
}

impl Machine for Memory {
    fn apply(&mut self, index: u64, command: &[u8]) -> Vec<u8> {
        assert!(self.history.last().is_none_or(|(last, _)| *last < index), "applied twice or backwards: {index}");
        self.history.push((index, command.to_vec()));
        self.history.len().to_string().into_bytes()
    }

    fn snapshot(&self) -> Vec<u8> {
        let mut out = Vec::new();
        for (index, command) in &self.history {
            out.extend_from_slice(&index.to_le_bytes());
            out.extend_from_slice(&u32::try_from(command.len()).unwrap().to_le_bytes());
            out.extend_from_slice(command);
        }
        out
    }

    fn restore(&mut self, mut snapshot: &[u8]) -> Result<(), String> {
        self.history.clear();
        while !snapshot.is_empty() {
            let (index, rest) = snapshot.split_first_chunk::<8>().ok_or("index")?;
            let (length, rest) = rest.split_first_chunk::<4>().ok_or("length")?;
            let (command, rest) = rest.split_at(u32::from_le_bytes(*length) as usize);
            self.history.push((u64::from_le_bytes(*index), command.to_vec()));
            snapshot = rest;
        }
        Ok(())
    }

    fn applied(&mut self, _index: u64) {
        let mut published = self.published.lock();
        let known = published.len();
        assert!(self.history.len() >= known, "what was published is taken back");
        published.extend_from_slice(&self.history[known..]);
    }
}

pub struct World {
    pub post: Arc<Post>,
    pub random: SeededRandom,
    seed: u64,
    pub disks: BTreeMap<u16, MemoryDisk>,
    pub groups: BTreeMap<u16, Group>,
    published: BTreeMap<u16, Arc<Mutex<History>>>,
    /// The command at each index, as first applied by any member.
    truth: BTreeMap<u64, Vec<u8>>,
    /// How many entries of each member's history have been checked against `truth`.
    checked: BTreeMap<u16, usize>,
    /// Leaders by the group's beginning and the term.
    leaders: BTreeMap<(u64, u64), u16>,
    tune: fn(&mut Settings),
    starts: u64,
}

impl World {
    pub fn new(seed: u64, weather: Weather) -> World {
        World {
            post: Post::open(seed, weather),
            random: SeededRandom::new(seed ^ 0x5eed),
            seed,
            disks: BTreeMap::new(),
            groups: BTreeMap::new(),
            published: BTreeMap::new(),
            truth: BTreeMap::new(),
            checked: BTreeMap::new(),
            leaders: BTreeMap::new(),
            tune: |_| {},
            starts: 0,
        }
    }

    /// A new group of members 1 to `count`, with a leader.
    pub async fn with_members(seed: u64, weather: Weather, count: u16, tune: fn(&mut Settings)) -> World {
        let mut world = World::new(seed, weather);
        world.tune = tune;
        let members: BTreeSet<u16> = (1..=count).collect();
        for me in &members {
            world.start(*me).await;
        }
        for me in &members {
            world.groups[me].bootstrap(&members).await.unwrap();
        }
        world.until("a leader", Duration::from_secs(10), |world| world.leader().is_some()).await;
        world
    }

    pub async fn start(&mut self, me: u16) {
        self.try_start(me).await.unwrap();
    }

    pub async fn try_start(&mut self, me: u16) -> Result<(), Error> {
        let published: Arc<Mutex<History>> = Arc::default();
        let machine = Memory { history: History::new(), published: Arc::clone(&published) };
        let (settings, disk) = self.place(me);
        let group = Group::start(settings, disk, Box::new(machine), self.post.link(me)).await?;
        self.post.attach(me, group.clone());
        self.groups.insert(me, group);
        self.published.insert(me, published);
        self.checked.remove(&me);
        Ok(())
    }

    fn place(&mut self, me: u16) -> (Settings, Arc<dyn Disk>) {
        let disk = self.disks.entry(me).or_default().reopen();
        self.starts += 1;
        let mut settings = Settings::new(me);
        settings.random = Arc::new(SeededRandom::new(self.seed * 1_000_003 + self.starts));
        settings.disk_work = DiskWork::Inline;
        (self.tune)(&mut settings);
        (settings, Arc::new(disk))
    }

    /// Stops a member and reinitializes its group with that member alone.
    pub async fn reinitialize(&mut self, me: u16, id: u64) -> Result<(), Error> {
        self.stop(me).await;
        let (settings, disk) = self.place(me);
        let outcome = Group::reinitialize(settings, disk, Box::new(Memory::default()), id).await;
        self.start(me).await;
        outcome
    }

    /// Like `reinitialize`, but power fails after this many syncs. The member is not started again.
    pub async fn reinitialize_until(&mut self, me: u16, id: u64, syncs: u64) {
        self.stop(me).await;
        let (settings, disk) = self.place(me);
        self.disks[&me].fail_power_after(syncs);
        // The call may have finished before the power failure.
        let _ = Group::reinitialize(settings, disk, Box::new(Memory::default()), id).await;
        self.lose_power(me);
    }

    /// Stops a member and restarts it in the group that another member reinitialized.
    pub async fn follow(&mut self, me: u16, beginning: Bytes) -> Result<(), Error> {
        self.stop(me).await;
        let (settings, disk) = self.place(me);
        let outcome = Group::follow(&settings, disk, beginning).await;
        self.start(me).await;
        outcome
    }

    /// Ends the process. The disk keeps everything synced and a random part of the rest.
    pub fn crash(&mut self, me: u16) {
        self.post.end_life(me);
        self.lose_power(me);
        self.check();
        self.groups.remove(&me);
        self.published.remove(&me);
    }

    pub fn lose_power(&self, me: u16) {
        let random = &self.random;
        self.disks[&me].crash(|_, unsynced| random.u64() % (unsynced + 1));
    }

    pub async fn stop(&mut self, me: u16) {
        self.post.end_life(me);
        self.groups.remove(&me).unwrap().stop().await;
        assert_eq!(Arc::strong_count(&self.published[&me]), 1, "the machine of a stopped member can still publish");
    }

    pub fn isolate(&self, me: u16) {
        for other in self.disks.keys().filter(|other| **other != me) {
            self.post.cut(me, *other);
        }
    }

    pub fn history(&self, me: u16) -> History {
        self.published[&me].lock().clone()
    }

    /// The leader that a majority of running members follows.
    pub fn leader(&self) -> Option<u16> {
        let mut votes = BTreeMap::new();
        for group in self.groups.values() {
            let status = group.status();
            if let Some(leader) = status.leader {
                *votes.entry((status.term, leader)).or_insert(0) += 1;
            }
        }
        let majority = self.groups.len() / 2 + 1;
        let found = votes.into_iter().next_back().filter(|(_, count)| *count >= majority);
        found.map(|((_, leader), _)| leader).filter(|leader| self.groups.contains_key(leader))
    }

    pub fn follower(&self) -> u16 {
        self.follower_of(self.leader().expect("there is a leader"))
    }

    /// Any member other than `leader`.
    pub fn follower_of(&self, leader: u16) -> u16 {
        *self.groups.keys().find(|me| **me != leader).expect("there is a follower")
    }

    /// Lets time pass until `is_so` holds, checking every few milliseconds.
    pub async fn until(&mut self, what: &str, within: Duration, is_so: impl Fn(&World) -> bool) {
        let end = now() + within;
        while !is_so(self) {
            assert!(now() < end, "waited {within:?} for {what}: {:?}", self.statuses());
            tokio::time::sleep(Duration::from_millis(5)).await;
            self.check();
        }
    }

    pub async fn pass(&mut self, duration: Duration) {
        let end = now() + duration;
        while now() < end {
            tokio::time::sleep(Duration::from_millis(20)).await;
            self.check();
        }
    }

    pub async fn until_equal(&mut self) {
        self.until("equal members", Duration::from_secs(60), |world| {
            let histories: BTreeSet<History> = world.groups.keys().map(|me| world.history(*me)).collect();
            histories.len() == 1
        })
        .await;
    }

    /// Checks that all members have the same command at each index, and that each term has one leader.
    pub fn check(&mut self) {
        for (me, history) in &self.published {
            let history = history.lock();
            let checked = self.checked.entry(*me).or_default();
            for (index, command) in &history[*checked..] {
                let known = self.truth.entry(*index).or_insert_with(|| command.clone());
                assert_eq!(known, command, "two commands at {index}");
            }
            *checked = history.len();
        }
        for group in self.groups.values() {
            let status = group.status();
            if let Some(leader) = status.leader {
                let known =
                    *self.leaders.entry((group.lineage().last().copied().unwrap_or(0), status.term)).or_insert(leader);
                assert_eq!(known, leader, "two leaders in term {}", status.term);
            }
        }
    }

    pub fn statuses(&self) -> Vec<String> {
        self.groups.values().map(|group| format!("{:?}", group.status())).collect()
    }
}

/// Runs on a single-threaded runtime whose clock advances only when no task can run.
pub fn simulate<T>(run: impl Future<Output = T>) -> T {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build().unwrap();
    runtime.block_on(run)
}
