//! Members on one thread, whose wall clocks can be set. Every way takes 20 ms.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use lc_crdt::{Address, Kind};
use lc_db::{AckRequirement, Expiry, ReadRequirement, Reply, Txn};
use lc_env::MemoryDisk;
use lc_member::backup::{Item, items};
use lc_member::{Frame, Member, Outgoing, Pace, Restoring, Settings, Ticket, frozen_rows, wire};
use lc_policy::{DiscardedRange, Tables};
use lc_repl::Message;
use lc_store::MemoryStore;

use crate::fixtures::{WALL_MS, execute, flush_rows, node, read_key, settings_at, sync_journal};

const WAY_MS: u64 = 20;
pub const HOUR_MS: u64 = 3_600_000;
pub const MAX_OFFSET_MS: u64 = 500;

/// The operation that blocks a member.
#[derive(Clone, Copy, PartialEq, Debug)]
pub enum Blocker {
    Script,
    /// A command that keeps reading rows.
    Command,
    /// A deadlock, or a read from a disk that hangs.
    Stuck,
}

pub struct Cluster {
    pub members: Vec<Member>,
    /// How far each wall clock is off.
    pub skew_ms: Vec<i64>,
    /// Whether heartbeats carry the time.
    pub tells_time: bool,
    /// A member that neither sends nor hears.
    pub cut_off: Option<usize>,
    /// Another such member.
    pub lost: Option<usize>,
    /// More such members.
    pub isolated: Vec<usize>,
    /// Two members between which nothing gets through.
    pub partition: Option<(usize, usize)>,
    /// While set, forwarded writes go into it instead of on the wire, with their sender and receiver.
    pub intercepted: Option<Vec<(usize, usize, Bytes)>>,
    /// Members that get no ticks and no frames, as if one long operation held their lock.
    pub blocked: BTreeMap<usize, Blocker>,
    /// If set, each member gets only the ticks that it asks for. Has the pace and the time of its last tick.
    pub paces: Option<Vec<(Pace, Duration)>>,
    /// The frames that wait for blocked members, with their sender and receiver.
    backlog: Vec<(usize, usize, Bytes)>,
    frozen: Vec<Option<u64>>,
    places: Vec<(Settings, Arc<MemoryDisk>, Arc<MemoryStore>)>,
    now_ms: u64,
    wire: VecDeque<(u64, usize, usize, Bytes)>,
}

impl Cluster {
    pub fn of(count: usize) -> Cluster {
        Cluster::with_offset(count, MAX_OFFSET_MS)
    }

    pub fn with_offset(count: usize, max_offset_ms: u64) -> Cluster {
        Cluster::with(count, |settings| settings.max_offset_ms = max_offset_ms)
    }

    pub fn with(count: usize, change: impl Fn(&mut Settings)) -> Cluster {
        let places: Vec<_> = (0..count).map(|index| place(index, count, &change)).collect();
        let mut cluster = Cluster {
            members: places.iter().map(open).collect(),
            places,
            skew_ms: vec![0; count],
            tells_time: true,
            cut_off: None,
            lost: None,
            isolated: Vec::new(),
            partition: None,
            intercepted: None,
            blocked: BTreeMap::new(),
            paces: None,
            backlog: Vec::new(),
            frozen: vec![None; count],
            now_ms: 0,
            wire: VecDeque::new(),
        };
        for from in 0..count {
            for to in (0..count).filter(|&to| to != from) {
                let (mut out, rtt) = (Vec::new(), Duration::from_millis(2 * WAY_MS));
                cluster.members[from].link_up(Duration::ZERO, node(to), rtt, &mut out);
                cluster.send(from, out);
            }
        }
        cluster
    }

    /// A cluster that has run with these tables for `ms`.
    pub fn running(count: usize, tables: impl Into<Arc<Tables>>, ms: u64) -> Cluster {
        let mut cluster = Cluster::of(count);
        cluster.adopt(tables);
        cluster.pass(ms);
        cluster
    }

    /// Like [`Cluster::pass`], with the flushes that a state transfer waits for.
    pub fn pass_with_flushes(&mut self, ms: u64) {
        for _ in 0..ms / 100 {
            self.pass(100);
            for member in &mut self.members {
                flush_rows(member, true);
            }
        }
    }

    /// Gives every member these tables.
    pub fn adopt(&mut self, tables: impl Into<Arc<Tables>>) {
        let tables = tables.into();
        self.members.iter_mut().for_each(|member| member.set_tables(tables.clone()));
    }

    /// Ends all links of a member, as if it were off.
    pub fn unlink(&mut self, index: usize) {
        self.cut_off = Some(index);
        for other in (0..self.members.len()).filter(|&other| other != index) {
            for (from, to) in [(index, other), (other, index)] {
                let now = self.now(from);
                self.members[from].link_down(now, node(to));
            }
        }
    }

    /// Restarts a member from its disk, with a link to each other one.
    pub fn restart(&mut self, index: usize) {
        self.unlink(index);
        let (settings, ..) = &mut self.places[index];
        // Each process has a number of its own.
        settings.table.hash_seed += 100;
        self.members[index] = open(&self.places[index]);
        self.link(index);
    }

    /// Replaces a member's disk by a backup of its records, which has no journal, and lacks these discarded writes.
    pub fn restore(&mut self, index: usize, rolled_back: &[DiscardedRange]) {
        let (now, member) = (self.now(index), &mut self.members[index]);
        sync_journal(member, now, &mut Vec::new());
        flush_rows(member, true);
        let (frozen, moment) = member.freeze().unwrap();
        let rows = Bytes::from(frozen_rows(frozen.as_ref(), b"", usize::MAX).unwrap());
        let (settings, disk, store) = &mut self.places[index];
        (*disk, *store) = (Arc::new(MemoryDisk::new()), Arc::new(MemoryStore::new()));
        let mut restoring = Restoring::new(store.clone(), &settings.region, Arc::default()).unwrap();
        for item in items(&rows, 0) {
            let Item::Row(key, value) = item.unwrap() else { panic!("a row") };
            restoring.row(&key, &value).unwrap();
        }
        restoring.rows_end(&moment).unwrap();
        rolled_back.iter().for_each(|range| restoring.note_rolled_back(range.replica, range.upto));
        restoring.finish(disk.as_ref(), "test", node(index), None).unwrap();
        self.restart(index);
    }

    /// Links a member with all others again.
    pub fn link(&mut self, index: usize) {
        self.cut_off = None;
        for other in (0..self.members.len()).filter(|&other| other != index) {
            for (from, to) in [(index, other), (other, index)] {
                let (now, rtt, mut out) = (self.now(from), Duration::from_millis(2 * WAY_MS), Vec::new());
                self.members[from].link_up(now, node(to), rtt, &mut out);
                self.send(from, out);
            }
        }
    }

    pub fn true_ms(&self) -> u64 {
        WALL_MS + self.now_ms
    }

    pub fn freeze(&mut self, index: usize) {
        self.frozen[index] = Some(self.wall_ms(index));
    }

    pub fn thaw(&mut self, index: usize) {
        self.frozen[index] = None;
    }

    /// Lets time pass, 10 ms at a time.
    pub fn pass(&mut self, ms: u64) {
        for _ in 0..ms / 10 {
            self.now_ms += 10;
            while self.wire.front().is_some_and(|(at, ..)| *at <= self.now_ms) {
                let (_, from, to, frame) = self.wire.pop_front().unwrap();
                self.receive((from, to, frame));
            }
            for index in 0..self.members.len() {
                let (now, wall_ms, mut out) = (self.now(index), self.wall_ms(index), Vec::new());
                if let Some(&blocker) = self.blocked.get(&index) {
                    self.stand_in(index, blocker);
                    continue;
                }
                let (member, paced) = (&mut self.members[index], self.paces.as_mut().map(|paces| &mut paces[index]));
                let has_work = |member: &Member| member.has_work() || member.wants_sync();
                if !has_work(member) && paced.as_ref().is_some_and(|(pace, at)| now < pace.next_tick(*at)) {
                    continue;
                }
                member.tick(now, wall_ms, &mut out);
                if let Some(paced) = paced {
                    *paced = (Pace::plan(member, now, has_work(member)), now);
                }
                self.send(index, out);
                self.sync(index);
            }
            // After the ticks, which is the worse order for timeouts.
            std::mem::take(&mut self.backlog).into_iter().for_each(|frame| self.receive(frame));
        }
    }

    fn receive(&mut self, (from, to, frame): (usize, usize, Bytes)) {
        let (now, wall_ms, mut out) = (self.now(to), self.wall_ms(to), Vec::new());
        if !self.blocked.contains_key(&to) {
            self.members[to].frame(now, wall_ms, node(from), frame, &mut out).unwrap();
            self.send(to, out);
        } else if !self.members[to].heartbeats().receive(now, node(from), &frame) {
            self.backlog.push((from, to, frame));
        }
    }

    fn stand_in(&mut self, index: usize, blocker: Blocker) {
        if blocker == Blocker::Command {
            self.get(index, "any");
        }
        let mut out = Vec::new();
        self.members[index].heartbeats().stand_in(self.now(index), blocker == Blocker::Script, &mut out);
        self.send(index, out);
    }

    /// How many forwarded writes wait for a blocked member.
    pub fn waiting_requests(&self) -> usize {
        self.backlog.iter().filter(|(.., frame)| matches!(wire::decode(frame.clone()), Ok(Frame::Ask { .. }))).count()
    }

    pub fn set(&mut self, index: usize, key: &str, value: &str) -> Result<(), String> {
        self.write(index, &mut |txn| txn.set_string(key.as_bytes(), value.as_bytes(), Expiry::Never))
    }

    /// Asks other members for what a command needs.
    pub fn require(&mut self, index: usize, requirement: ReadRequirement) -> Option<Ticket> {
        let (now, mut out) = (self.now(index), Vec::new());
        let ticket = self.members[index].require(now, requirement, &mut out);
        self.send(index, out);
        ticket
    }

    /// Makes a member's last write wait for copies.
    pub fn hold(&mut self, index: usize, ack_requirement: AckRequirement) -> Ticket {
        let (now, dot) = (self.now(index), self.members[index].last_dot());
        self.members[index].hold(now, dot, ack_requirement)
    }

    pub fn set_until(&mut self, index: usize, key: &str, value: &str, end_ms: u64) -> Result<(), String> {
        self.write(index, &mut |txn| txn.set_string(key.as_bytes(), value.as_bytes(), Expiry::At(end_ms)))
    }

    pub fn add(&mut self, index: usize, key: &str, member: &str) -> Result<(), String> {
        self.write(index, &mut |txn| txn.put_element(key.as_bytes(), Kind::Set, member.as_bytes(), b"").map(drop))
    }

    /// Lets a key end after this long; `None`: never. Returns whether the key was there.
    pub fn expire(&mut self, index: usize, key: &str, after_ms: Option<u64>) -> bool {
        let mut there = false;
        let outcome = self.write(index, &mut |txn| {
            there = txn.view().exists(key.as_bytes())?;
            let at_ms = after_ms.map(|after_ms| txn.now_ms() + after_ms);
            if there { txn.expire(key.as_bytes(), at_ms) } else { Ok(()) }
        });
        assert_eq!(outcome, Ok(()));
        there
    }

    pub fn members_of(&self, index: usize, key: &str) -> usize {
        read_key(&self.members[index], self.wall_ms(index), key, |view, key| Ok(view.fields(key, Kind::Set)?.len()))
    }

    pub fn rewrite(&mut self, index: usize, at: &[Address]) -> Result<i64, String> {
        let wall_ms = self.wall_ms(index);
        let outcome = self.members[index].rewrite_stamps(wall_ms, 1, at).result();
        self.sync(index);
        match outcome.map_err(|error| error.to_string())? {
            Reply::Int(count) => Ok(count),
            other => Err(format!("{other:?}")),
        }
    }

    pub fn get(&self, index: usize, key: &str) -> Option<String> {
        let found = read_key(&self.members[index], self.wall_ms(index), key, |view, key| view.string(key));
        found.map(|value| String::from_utf8(value.to_vec()).unwrap())
    }

    /// Whether all members have the same entries and the same records.
    pub fn is_settled(&self) -> bool {
        let mut all = self.members.iter().map(Member::snapshot).map(|snapshot| (snapshot.applied, snapshot.digest));
        let first = all.next();
        all.all(|other| Some(other) == first)
    }

    /// The latest stamp of any entry that any member has.
    pub fn latest_stamp_ms(&self) -> u64 {
        self.members.iter().map(|member| member.hlc().ms()).max().unwrap()
    }

    pub fn write(
        &mut self,
        index: usize,
        run: &mut dyn FnMut(&mut Txn<'_>) -> Result<(), lc_db::Error>,
    ) -> Result<(), String> {
        let wall_ms = self.wall_ms(index);
        let outcome = execute(&mut self.members[index], wall_ms, run);
        self.sync(index);
        outcome.map(drop).map_err(|error| error.to_string())
    }

    fn sync(&mut self, index: usize) {
        let (now, mut out) = (self.now(index), Vec::new());
        sync_journal(&mut self.members[index], now, &mut out);
        self.send(index, out);
    }

    /// Takes the frames that are on the wire, with their sender and receiver.
    pub fn take_frames(&mut self) -> Vec<(usize, usize, Bytes)> {
        self.wire.drain(..).map(|(_, from, to, frame)| (from, to, frame)).collect()
    }

    /// Puts an intercepted frame on the wire.
    pub fn deliver(&mut self, (from, to, frame): (usize, usize, Bytes)) {
        self.wire.push_back((self.now_ms + WAY_MS, from, to, frame));
    }

    pub fn send(&mut self, from: usize, out: Vec<Outgoing>) {
        for Outgoing { to, frame, .. } in out {
            let to = usize::from(to.0) - 1;
            let is_silent = |index: usize| index == from || index == to;
            let is_partitioned = self.partition.is_some_and(|(one, other)| is_silent(one) && is_silent(other));
            let is_partitioned = is_partitioned || self.isolated.iter().copied().any(is_silent);
            if let Some(intercepted) = &mut self.intercepted
                && matches!(wire::decode(frame.clone()), Ok(Frame::Ask { .. }))
            {
                intercepted.push((from, to, frame));
            } else if !self.cut_off.is_some_and(is_silent) && !self.lost.is_some_and(is_silent) && !is_partitioned {
                let frame = if self.tells_time { frame } else { without_time(frame) };
                self.wire.push_back((self.now_ms + WAY_MS, from, to, frame));
            }
        }
    }

    /// A member's monotonic time, which no other member shares.
    pub fn now(&self, index: usize) -> Duration {
        Duration::from_millis(self.now_ms + 1_000_000 * (index as u64 + 1))
    }

    fn wall_ms(&self, index: usize) -> u64 {
        self.frozen[index].unwrap_or_else(|| self.true_ms().saturating_add_signed(self.skew_ms[index]))
    }
}

/// A heartbeat as a release writes it that does not send its clock's time.
fn without_time(frame: Bytes) -> Bytes {
    match wire::decode(frame.clone()) {
        Ok(Frame::Control(mut message)) => {
            if let Message::Have { heartbeat, .. } = &mut message {
                heartbeat.wall_ms = 0;
            }
            wire::encode(&message)
        }
        _ => frame,
    }
}

fn place(index: usize, count: usize, change: &dyn Fn(&mut Settings)) -> (Settings, Arc<MemoryDisk>, Arc<MemoryStore>) {
    let mut settings = settings_at(index, count);
    change(&mut settings);
    (settings, Arc::new(MemoryDisk::new()), Arc::new(MemoryStore::new()))
}

fn open((settings, disk, store): &(Settings, Arc<MemoryDisk>, Arc<MemoryStore>)) -> Member {
    Member::open(settings.clone(), disk.clone(), store.clone()).unwrap()
}
