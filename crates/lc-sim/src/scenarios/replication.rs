//! The replication scenario: random commands of every type under network, power, disk and clock faults.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use lc_core::{Dot, NodeId};
use lc_crdt::Entry;
use lc_member::{Member, Settings};
use xxhash_rust::xxh3::xxh3_128;

use crate::bug::Said;
use crate::clients::Habits;
use crate::cluster::client::Mistake;
use crate::cluster::network::Network;
use crate::cluster::slices::shrink_budgets;
use crate::cluster::{ClusterEvent, EventLoop, Harness, Links, Nodes, Outcome, Scenario, Timing, ms};
use crate::faults::FaultKinds;
use crate::history::{History, Step};
use crate::layout::Layout;
use crate::region::Region;
use crate::report::Report;
use crate::rng::Rng;
use crate::roamer::Roamer;
use crate::settings::settings;
use crate::tables::Plan;
use crate::{Bug, checkers};

mod changes;
mod clocks;
mod faults;
mod frames;
mod loss;
mod policies;
mod roaming;
mod settling;
mod workload;

use workload::About;

/// The settings of a run.
#[derive(Clone, Debug)]
pub struct ReplicationOptions {
    /// How many regions; `None`: 3 to 5 by the seed.
    pub regions: Option<usize>,
    /// How many nodes each region has; `None`: mostly one, by the seed.
    pub nodes_per_region: Option<usize>,
    /// How long clients and faults are busy; then everything is healed and must settle.
    pub busy: Duration,
    /// A mistake put in on purpose.
    pub bug: Option<Bug>,
    /// Which kinds of faults there are.
    pub faults: FaultKinds,
    /// Members are told now and then to repair what differs from another, though nothing does.
    pub repairs: bool,
    /// Give members tiny budgets, so that most commands run on snapshots and most entries are applied in slices.
    pub slices: bool,
    /// Keep the trace as text.
    pub keep_trace: bool,
}

impl Default for ReplicationOptions {
    fn default() -> ReplicationOptions {
        ReplicationOptions {
            regions: None,
            nodes_per_region: None,
            busy: Duration::from_secs(20),
            bug: None,
            faults: FaultKinds::all(),
            repairs: false,
            slices: false,
            keep_trace: false,
        }
    }
}

/// One run of the replication scenario.
pub struct ReplicationScenario {
    sim: Harness<Event, About>,
    /// The nodes of all regions. Most worlds have one node in each region, so a node goes by the name of its region in events, faults and traces.
    regions: Vec<Region>,
    roamers: Vec<Roamer>,
    plan: Plan,
    habits: Habits,
    /// Whether policies change now and then.
    restless: bool,
    /// The heartbeat that each region sent each other one last, for a seeded bug.
    heartbeats: BTreeMap<(usize, usize), u64>,
    /// The last questions and records of state transfer, for a seeded bug, too.
    said: Said,
    history: History,
    report: Report,
    options: ReplicationOptions,
    calm_since: Duration,
    /// The numbered keys that were written last, the last one first.
    newest: Vec<String>,
    started_last: usize,
    /// The region whose wall clock cannot be relied on; a second one could make wrong clocks the majority.
    bad_clock: Option<usize>,
    /// About how many bytes of records an answer of state transfer holds; `None`: the members choose.
    answer_bytes: Option<u32>,
}

pub(crate) enum Event {
    Roam { roamer: usize },
    NextPolicy,
    Tables { region: usize, version: usize },
    Flushed { region: usize, life: u64 },
    Repair { region: usize },
    ClockRight { region: usize },
    Restart { region: usize, life: u64 },
    Fade { region: usize },
    Die { region: usize },
    Leave { region: usize },
    Part { region: usize },
}

impl Nodes for ReplicationScenario {
    type Event = Event;
    type About = About;

    crate::cluster::node_accessors!(sim, regions);

    fn clocks(&self, index: usize) -> (Duration, u64) {
        (self.regions[index].time(self.sim.now), self.regions[index].wall_ms(self.sim.now))
    }

    fn mistake(&self) -> impl Mistake + 'static {
        self.options.bug
    }
}

impl Scenario for ReplicationScenario {
    fn on_event(&mut self, event: Event) {
        match event {
            Event::Roam { roamer } => self.on_roam(roamer),
            Event::NextPolicy => self.on_policy(),
            Event::Tables { region, version } => self.on_tables(region, version),
            Event::Flushed { region, life } => self.on_flushed(region, life),
            Event::Repair { region } => self.on_repair(region),
            Event::ClockRight { region } => self.on_clock_right(region),
            Event::Restart { region, life } => self.on_restart(region, life),
            Event::Fade { region } => self.fade(region),
            Event::Die { region } => self.die(region),
            Event::Leave { region } => self.leave(region),
            Event::Part { region } => self.on_part(region),
        }
    }

    fn on_tick(&mut self, index: usize) {
        let repairs_from = self.repairs_from(index);
        let region = &mut self.regions[index];
        let (now, wall_ms) = (region.time(self.sim.now), region.wall_ms(self.sim.now));
        let Some(member) = &mut region.machine.member else { return };
        let (executed, before) = (member.counters().entries_decided, removed(member));
        let mut out = Vec::new();
        if let Some(from) = repairs_from {
            // A member refuses a repair if anything stands in its way.
            let _ = member.begin_repair(now, from);
        }
        region.machine.ticker.poll(member, now, wall_ms, &mut out);
        let (after, early) = removed(member);
        let removed = after > before.0 && early == before.1;
        region.filled |= member.filling().is_some();
        if region.filled {
            region.note_durable();
        }
        let dot = self.note_executed(index, executed);
        self.history.removals.extend(dot.filter(|_| removed));
        self.follow_up(index, out);
        if let Err(error) = self.regions[index].machine.truncate()
            && self.regions[index].failures() == self.regions[index].failures_at_start
        {
            self.sim.violation("disk", format!("region {index}: {error}"));
        }
        self.look_after(index);
        self.check_claims(index);
    }

    fn on_flush(&mut self, index: usize) {
        let region = &mut self.regions[index];
        let Some(member) = region.machine.member.as_mut().filter(|_| region.flush.is_none()) else { return };
        region.flush = member.begin_flush(true);
        if region.flush.is_some() {
            let (life, takes) = (region.machine.life, self.disk_takes(index, ms(50)));
            self.sim.after(takes, Event::Flushed { region: index, life });
            self.end_soon(index, life);
        }
    }
}

impl ReplicationScenario {
    /// Runs a whole life: busy, healed, settled, in use once more, settled again, checked.
    pub fn run(seed: u64, options: &ReplicationOptions) -> Report {
        let mut world = ReplicationScenario::new(seed, options);
        world.start_all();
        world.advance_to(options.busy);
        world.heal();
        world.settle();
        world.collapse_all();
        world.live_calmly();
        world.settle();
        world.finish()
    }

    fn new(seed: u64, options: &ReplicationOptions) -> ReplicationScenario {
        let rng = Rng::new(seed);
        let count = options.regions.unwrap_or(3 + rng.below(3) as usize);
        let layout = Layout::drawn(seed, count, options.nodes_per_region);
        let layout = options.bug.map_or(layout, |bug| bug.with_neighbours(layout));
        let mut network = Network::new(&rng, count);
        network.add_neighbours(&rng, layout);
        let plan = if rng.chance(TABLED_PERCENT) { Plan::new(&rng, layout) } else { Plan::none(layout) };
        // A world either has all keys removed now and then, or has clients who know exactly which keys must be there.
        let flushes = rng.chance(20.0);
        let roamers = if flushes { 0 } else { 3 + rng.below(8) };
        let forgetful = rng.chance(FORGETFUL_PERCENT);
        let regions = (0..layout.node_count()).map(|index| {
            // Within three quarters of `max_offset_ms`, so that a clock that was wrong is near again when it is right.
            let skew_ms = rng.below(300) as i64 - 150;
            let disk = lc_member::DiskBounds {
                reserve_bytes: (rng.below(2) * 4096) << rng.below(4),
                journal_truncate: forgetful,
                journal_retain_bytes: 4096 << rng.below(5),
                ..lc_member::DiskBounds::default()
            };
            let mut settings = Settings { tables: plan.last().clone(), disk, ..settings(&rng, index, layout) };
            if let Some(bug) = options.bug {
                bug.misplace_neighbours(&mut settings);
            }
            if options.slices {
                shrink_budgets(&rng, &mut settings);
            }
            Region::new(settings, skew_ms, rng.u64())
        });
        ReplicationScenario {
            regions: regions.collect(),
            roamers: (0..roamers).map(|_| Roamer::default()).collect(),
            habits: Habits {
                tables: plan.has_tables(),
                flushes,
                lists: options.bug.is_none() && seed.is_multiple_of(3),
                patches: options.bug.is_none() && seed % 3 == 1,
            },
            restless: plan.has_tables() && rng.chance(60.0),
            plan,
            heartbeats: BTreeMap::new(),
            said: Said::default(),
            history: History { regions: count, ..History::default() },
            report: Report { seed, regions: count, ..Report::default() },
            options: options.clone(),
            calm_since: Duration::ZERO,
            newest: Vec::new(),
            started_last: 0,
            bad_clock: None,
            answer_bytes: forgetful.then(|| 512 << rng.below(10)),
            sim: {
                let timing = Timing { fault: (ms(100), ms(1000 << rng.below(3))), ..TIMING };
                Harness::new(rng, layout, network, timing, options.keep_trace)
            },
        }
    }

    fn start_all(&mut self) {
        for region in 0..self.regions.len() {
            self.start(region);
            self.sim.plan(self.sim.rng.between(ms(1), ms(100)), ClusterEvent::Request { index: region });
        }
        for roamer in 0..self.roamers.len() {
            self.sim.after(self.sim.rng.between(ms(1), ms(500)), Event::Roam { roamer });
        }
        self.sim.plan(ms(1), ClusterEvent::Connect);
        self.sim.plan(self.sim.rng.between(ms(100), ms(3000)), ClusterEvent::NextFault);
        if self.restless {
            self.sim.after(self.sim.rng.between(ms(100), ms(4000)), Event::NextPolicy);
        }
        self.plan_loss();
    }

    fn finish(mut self) -> Report {
        (0..self.regions.len()).for_each(|index| self.count_life(index));
        self.leave_out_lost();
        let violations = checkers::check_all(&self.regions, &self.history);
        self.sim.violations(violations);
        self.report.acknowledged = self.history.acknowledged.len() as u64;
        self.report.numbered_reads =
            self.history.steps.iter().filter(|step| matches!(step, Step::Shown { .. })).count() as u64;
        self.report.held = self.history.promises.len() as u64;
        self.report.losses = self.losses();
        self.report.unchecked_keys = checkers::unpredictable_keys(&self.history).len() as u64;
        let Outcome { simulated, violations, refused, trace_hash, trace } = self.sim.finish();
        Report { simulated, violations, refused, trace_hash, trace, ..self.report }
    }

    /// Compares a region's rows with those that it claims to have: now and then, and more often during a state transfer.
    fn check_claims(&mut self, index: usize) {
        let turn = self.sim.now.as_millis() as u64 / 10 + 7 * index as u64;
        let Some(member) = &self.regions[index].machine.member else { return };
        self.history.merged |= member.counters().merges > 0;
        if let Some(removal) = &mut self.history.removal {
            removal.adopted.merge(member.adopted());
        }
        if !turn.is_multiple_of(if member.is_transferring() { CLAIMS_EVERY_FILLING } else { CLAIMS_EVERY }) {
            return;
        }
        let wrong = checkers::claims(&self.regions[index], &self.history);
        self.sim.violations(wrong);
    }

    /// The node from which a region is to be repaired now, if it is. Chosen without the random numbers, so that other worlds stay as they are.
    fn repairs_from(&self, index: usize) -> Option<NodeId> {
        let turn = self.sim.now.as_millis() as usize / 10 + 31 * index;
        let due = self.options.repairs && self.sim.now < self.options.busy && turn.is_multiple_of(97);
        due.then(|| self.regions[(index + 1 + turn / 97 % (self.regions.len() - 1)) % self.regions.len()].node)
    }

    /// Remembers what a member has just committed, and returns the last entry; a dot with two contents is a violation at once.
    fn note_executed(&mut self, index: usize, executed_before: u64) -> Option<Dot> {
        let member = self.regions[index].machine.member.as_mut()?;
        let news = member.counters().entries_decided > executed_before;
        let executed = member.take_executed();
        for (dot, bytes) in &executed {
            self.note_entry(index, *dot, bytes);
        }
        executed.last().map(|(dot, _)| *dot).filter(|_| news)
    }

    fn note_entry(&mut self, index: usize, dot: Dot, bytes: &Bytes) {
        let hash = xxh3_128(bytes);
        if self.regions[index].given_up {
            let what = format!("region {index} committed {dot} after it had given up");
            self.sim.violation("health", what);
        }
        if self.history.executed.insert(dot, hash).is_some_and(|before| before != hash) {
            self.sim.violation("dots", format!("{dot} was used for two different entries"));
        }
        if let Ok(entry) = Entry::decode(bytes.clone()) {
            self.check_clock(index, &entry);
            self.history.entries.insert(dot, entry);
        }
    }

    /// How long the next operation of a region's disk takes.
    fn disk_takes(&self, index: usize, at_most: Duration) -> Duration {
        match self.sim.now < self.regions[index].slow_until {
            true => self.sim.rng.between(ms(100), ms(5000)),
            false => self.sim.rng.between(Duration::from_micros(100), at_most),
        }
    }

    fn on_flushed(&mut self, index: usize, life: u64) {
        let region = &mut self.regions[index];
        let Some(member) = region.machine.member.as_mut().filter(|_| region.machine.life == life) else { return };
        let Some((job, position)) = region.flush.take() else { return };
        // The store must not know of a write that the journal may still lose; waiting for that is the driver's part.
        if position > member.durable() && self.options.bug != Some(Bug::StoreAheadOfJournal) {
            region.flush = Some((job, position));
            return self.sim.after(ms(5), Event::Flushed { region: index, life });
        }
        let failures = region.store.failures();
        let flushed = member.finish_flush(job.run());
        self.sim.note(format_args!("{index} flush {}", flushed.is_ok()));
        if let Err(error) = flushed
            && self.regions[index].store.failures() == failures
        {
            self.sim.violation("disk", format!("region {index}: {error}"));
        }
        self.look_after(index);
    }
}

/// How many keys a member has removed after their end, and how many it has removed or replaced before that end was certain.
fn removed(member: &Member) -> (u64, u64) {
    (member.counters().keys_expired, member.counters().keys_removed_early)
}

/// Worlds with tables of their own; the others keep to the path of plain tables.
const TABLED_PERCENT: f64 = 75.0;
/// Worlds in which journals drop entries that every region has, and entries that a region lacks which is away for long.
const FORGETFUL_PERCENT: f64 = 40.0;

/// How many ticks of a region lie between two comparisons of its rows with its claims.
const CLAIMS_EVERY: u64 = 200;
const CLAIMS_EVERY_FILLING: u64 = 10;
const TIMING: Timing = Timing {
    request: (ms(1), ms(120)),
    fault: (ms(100), ms(1000)),
    flush: (ms(200), ms(4000)),
    detection: (ms(50), ms(3000)),
};
