//! Several shards: transactions across them, and slots that move between them.
//!
//! Each shard is a whole failover scenario with its own catalogue and faults. The [`Cluster`] runs their events in one
//! order of time, and lends its clients to the shard that runs, so all calls form one history. Clients do not follow
//! redirections: they ask any shard, which must refuse the keys that it does not own.

mod active_writes;
mod bug;
mod checkers;
mod links;
mod slot_moves;

use std::time::Duration;

use bytes::Bytes;
use lc_policy::{Shard, SlotSet};
use xxhash_rust::xxh3::xxh3_128;

use super::place::Place;
use super::transactions::Transactions;
use super::{BUSY, FailoverOptions, FailoverReport, FailoverScenario};
use crate::cluster::slices::shrink_budgets;
use crate::cluster::{EventLoop, ms};
use crate::rng::Rng;
pub(super) use active_writes::ActiveWrites;
pub use bug::ShardBug;

/// The state of a scenario that is one of several shards.
pub(super) struct Sharded {
    bug: Option<ShardBug>,
    /// The share of its faults that are injected. Under all of them, few moves would commit.
    pub faults_percent: f64,
    /// A node that learns no change of the catalogue until this time.
    pub lagging: (usize, Duration),
    /// Frames for other shards, each with its sender.
    outbox: Vec<(usize, Bytes)>,
}

/// All shards of a run.
struct Cluster {
    shards: Vec<FailoverScenario>,
    clients: Option<Transactions>,
    rng: Rng,
    now: Duration,
    /// For each region, until when the links between its shards are cut.
    cut_until: Vec<Duration>,
    /// The share of frames between shards that are lost, and the share that are duplicated.
    unreliable_percent: f64,
    /// The chance of a new move in each [`STEP`].
    moves_percent: f64,
}

impl FailoverScenario {
    /// Runs two or three shards through transactions, moves of slots, faults and recovery, and checks the result.
    pub fn run_shards(seed: u64, options: FailoverOptions, bug: Option<ShardBug>) -> FailoverReport {
        let mut cluster = Cluster::new(seed, options, bug);
        cluster.in_each(FailoverScenario::begin_life);
        while cluster.now < BUSY {
            cluster.step();
            cluster.begin_move();
            cluster.strike_region();
        }
        cluster.in_each(FailoverScenario::heal);
        cluster.unreliable_percent = 0.0;
        cluster.cut_until.fill(Duration::ZERO);
        cluster.check_recovery();
        cluster.in_shard(0, FailoverScenario::check_history);
        cluster.finish()
    }
}

impl Cluster {
    fn new(seed: u64, options: FailoverOptions, bug: Option<ShardBug>) -> Cluster {
        let rng = Rng::new(!seed);
        let regions = options.regions.unwrap_or(if rng.chance(85.0) { 3 } else { 5 });
        let options = FailoverOptions { regions: Some(regions), blocks: true, ..options };
        let ranges = LAYOUTS[rng.below(2) as usize].iter().map(|slots| slots.parse::<SlotSet>().expect("slots"));
        let all: Vec<Shard> = ranges.zip(0..).map(|(slots, number)| Shard { number, slots }).collect();
        let (speed, faults_percent) = ([2, 5, 10][rng.below(3) as usize], [0.0, 20.0, 60.0][rng.below(3) as usize]);
        let shard = |own: &Shard| {
            // The seed gives all shards the same regions, distances and tables.
            let mut run = FailoverScenario::new(seed, options, Some(Transactions::default()), None);
            (run.sim.rng, run.late_percent) = (Rng::new(rng.u64()), faults_percent / 10.0);
            run.sim.network.speed_up(speed);
            run.control.enable_shards(own, &all);
            for (index, place) in run.places.iter_mut().enumerate() {
                *place = Place::new(&rng, index, run.sim.layout, run.control.last(), None);
                place.machine.settings.tables = run.control.last().clone();
                if options.slices {
                    shrink_budgets(&rng, &mut place.machine.settings);
                }
            }
            run.sharded = Some(Sharded { bug, faults_percent, lagging: (0, Duration::ZERO), outbox: Vec::new() });
            run
        };
        Cluster {
            shards: all.iter().map(shard).collect(),
            clients: Some(Transactions::with_lists(2 << rng.below(3))),
            now: Duration::ZERO,
            cut_until: vec![Duration::ZERO; regions],
            unreliable_percent: if rng.chance(50.0) { 3.0 } else { 0.0 },
            moves_percent: if rng.chance(80.0) { 10.0 } else { 0.0 },
            rng,
        }
    }

    /// Lets a shard act now with the cluster's clients, and transmits its frames for other shards.
    fn in_shard<T>(&mut self, number: usize, run: impl FnOnce(&mut FailoverScenario) -> T) -> T {
        let shard = &mut self.shards[number];
        shard.transactions = self.clients.take();
        let outcome = run(shard);
        self.clients = shard.transactions.take();
        self.transmit(number);
        outcome
    }

    fn in_each(&mut self, mut run: impl FnMut(&mut FailoverScenario)) {
        (0..self.shards.len()).for_each(|number| self.in_shard(number, &mut run));
    }

    /// Runs all events of the next [`STEP`].
    fn step(&mut self) {
        let end = self.now + STEP;
        loop {
            let next = self.shards.iter().zip(0..).filter_map(|(it, number)| Some((it.sim.next_event_at()?, number)));
            let next = next.min().filter(|(at, _)| *at <= end);
            self.now = next.map_or(end, |(at, _)| at);
            self.shards.iter_mut().for_each(|shard| shard.sim.now = self.now);
            let Some((at, number)) = next else { break };
            self.in_shard(number, |shard| shard.advance_to(at));
        }
        self.poll();
        self.check_owners();
    }

    /// Now and then a fault concerns a region in all shards.
    fn strike_region(&mut self) {
        if !self.rng.chance(REGION_FAULTS_PERCENT) {
            return;
        }
        let (layout, lasts) = (self.shards[0].sim.layout, self.rng.between(ms(100), ms(5000)));
        let region = self.rng.below(layout.regions as u64) as usize;
        let others = (0..layout.regions).filter(|other| *other != region);
        self.shards[0].report.faults += 1;
        match self.rng.below(3) {
            0 => {
                self.shards[0].sim.note(format_args!("the shards in region {region} are cut off for {lasts:?}"));
                self.cut_until[region] = self.now + lasts;
            }
            1 => self.in_each(|shard| layout.nodes_beside(region).for_each(|index| shard.crash(index, lasts))),
            _ => self.in_each(|shard| others.clone().for_each(|other| shard.partition_regions(region, other, lasts))),
        }
    }

    /// The sum of the shards' reports, with their traces merged by time.
    fn finish(self) -> FailoverReport {
        let (mut sum, mut lines, mut hashes) = (FailoverReport::default(), Vec::new(), Vec::new());
        for (number, mut report) in self.shards.into_iter().map(FailoverScenario::finish).enumerate() {
            report.violations.iter_mut().for_each(|it| it.what = format!("shard {number} {}", it.what));
            let timed = report.trace.lines().filter_map(|line| line.trim_start().split_once(' '));
            lines.extend(timed.filter_map(|(at, text)| Some((at.parse::<u64>().ok()?, number, text.to_owned()))));
            hashes.extend(report.trace_hash.to_le_bytes());
            sum.add(&report);
            sum.violations.extend(report.violations);
            sum.seed = report.seed;
        }
        lines.sort_by_key(|(at, ..)| *at);
        let trace = lines.iter().map(|(at, number, text)| format!("{at:>12} shard {number}: {text}\n")).collect();
        FailoverReport { simulated: self.now, trace, trace_hash: xxh3_128(&hashes), ..sum }
    }
}

/// The workloads' keys have the hash tags 0, 1 and 2, and so the slots 13907, 9842 and 5649.
const TAGS: u64 = 3;
const LAYOUTS: [&[&str]; 2] = [&["0-8191", "8192-16383"], &["0-8191", "8192-12287", "12288-16383"]];
const STEP: Duration = ms(50);
/// In each step: about one in a run.
const REGION_FAULTS_PERCENT: f64 = 0.25;
