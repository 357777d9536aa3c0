//! The world: regions, links, clients and faults on one queue of events, driven by one seed.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use lc_core::{Dot, NodeId};
use lc_crdt::Entry;
use lc_member::{Member, Settings};
use xxhash_rust::xxh3::xxh3_128;

use crate::bug::Said;
use crate::clients::Habits;
use crate::cluster::Cluster;
use crate::cluster::call::{About, Call};
use crate::cluster::network::Network;
use crate::cluster::schedule::Schedule;
use crate::faults::FaultKinds;
use crate::history::{History, Step};
use crate::layout::Layout;
use crate::region::Region;
use crate::report::{Report, Violation};
use crate::rng::Rng;
use crate::roamer::Roamer;
use crate::settings::settings;
use crate::tables::Plan;
use crate::trace::Trace;
use crate::{Bug, checkers};

mod clocks;
mod faults;
mod frames;
mod loss;
mod policies;
mod roaming;
mod settling;
mod workload;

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
            keep_trace: false,
        }
    }
}

/// A simulated world.
pub struct ReplicationScenario {
    rng: Rng,
    now: Duration,
    schedule: Schedule<Event>,
    network: Network,
    layout: Layout,
    /// The nodes of all regions. Most worlds have one node in each region, so a node goes by the name of its region in events, faults and traces.
    regions: Vec<Region>,
    /// Requests that are not answered yet, per region, oldest first.
    calls: Vec<Vec<Call<About>>>,
    roamers: Vec<Roamer>,
    plan: Plan,
    habits: Habits,
    /// Whether policies change now and then.
    restless: bool,
    /// The heartbeat that each region sent each other one last, for a seeded bug.
    pulses: BTreeMap<(usize, usize), u64>,
    /// The last questions and records of state transfer, for a seeded bug, too.
    said: Said,
    history: History,
    trace: Trace,
    report: Report,
    options: ReplicationOptions,
    phase: Phase,
    calm_since: Duration,
    /// The numbered keys that were written last, the last one first.
    newest: Vec<String>,
    started_last: usize,
    /// The region whose wall clock cannot be relied on; a second one could make wrong clocks the majority.
    bad_clock: Option<usize>,
    /// About how many bytes of records an answer of state transfer holds; `None`: the members choose.
    answer_bytes: Option<u32>,
    /// The longest time between two faults.
    calm_max: Duration,
}

/// The phase of a run.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Phase {
    /// Clients, faults, changes of policy.
    Busy,
    /// No new events; those under way end.
    Settling,
    /// Clients that go from region to region, in a world where nothing is wrong.
    Calm,
}

enum Event {
    Request { region: usize },
    Roam { roamer: usize },
    NextPolicy,
    Tables { region: usize, version: usize },
    Tick { region: usize, life: u64 },
    Frame { from: usize, to: usize, frame: Bytes },
    SyncDone { region: usize, life: u64 },
    Flush { region: usize, life: u64 },
    Flushed { region: usize, life: u64 },
    NextFault,
    Heal { from: usize, to: usize },
    Mend { region: usize },
    ClockRight { region: usize },
    Restart { region: usize, life: u64 },
    Fade { region: usize },
    Die { region: usize },
    Leave { region: usize },
    Part { region: usize },
    Start { region: usize },
    Connect,
    Down { a: usize, b: usize, connection: u64 },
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
            Region::new(settings, skew_ms, rng.u64())
        });
        ReplicationScenario {
            regions: regions.collect(),
            calls: (0..layout.node_count()).map(|_| Vec::new()).collect(),
            roamers: (0..roamers).map(|_| Roamer::default()).collect(),
            habits: Habits {
                tables: plan.has_tables(),
                flushes,
                lists: options.bug.is_none() && seed.is_multiple_of(3),
            },
            restless: plan.has_tables() && rng.chance(60.0),
            plan,
            network,
            layout,
            now: Duration::ZERO,
            schedule: Schedule::new(),
            pulses: BTreeMap::new(),
            said: Said::default(),
            history: History { regions: count, ..History::default() },
            trace: Trace::new(options.keep_trace),
            report: Report { seed, regions: count, ..Report::default() },
            options: options.clone(),
            phase: Phase::Busy,
            calm_since: Duration::ZERO,
            newest: Vec::new(),
            started_last: 0,
            bad_clock: None,
            answer_bytes: forgetful.then(|| 512 << rng.below(10)),
            calm_max: ms(1000 << rng.below(3)),
            rng,
        }
    }

    fn start_all(&mut self) {
        for region in 0..self.regions.len() {
            self.start(region);
            self.after(self.rng.between(ms(1), ms(100)), Event::Request { region });
        }
        for roamer in 0..self.roamers.len() {
            self.after(self.rng.between(ms(1), ms(500)), Event::Roam { roamer });
        }
        self.after(ms(1), Event::Connect);
        self.after(self.rng.between(ms(100), ms(3000)), Event::NextFault);
        if self.restless {
            self.after(self.rng.between(ms(100), ms(4000)), Event::NextPolicy);
        }
        self.plan_loss();
    }

    fn finish(mut self) -> Report {
        (0..self.regions.len()).for_each(|index| self.count_life(index));
        self.leave_out_lost();
        let violations = checkers::check_all(&self.regions, &self.history);
        self.report.violations.extend(violations);
        self.report.acknowledged = self.history.acknowledged.len() as u64;
        self.report.numbered_reads =
            self.history.steps.iter().filter(|step| matches!(step, Step::Shown { .. })).count() as u64;
        self.report.held = self.history.promises.len() as u64;
        self.report.losses = self.losses();
        self.report.simulated = self.now;
        let (hash, lines) = self.trace.finish();
        self.report.trace_hash = hash;
        self.report.trace = lines;
        self.report
    }

    fn after(&mut self, delay: Duration, event: Event) {
        self.schedule.plan(self.now + delay, event);
    }

    fn advance_to(&mut self, end: Duration) {
        while let Some((at, event)) = self.schedule.next(end) {
            self.now = at;
            self.on_event(event);
        }
        self.now = end;
    }

    fn on_event(&mut self, event: Event) {
        match event {
            Event::Request { region } => self.on_request(region),
            Event::Roam { roamer } => self.on_roam(roamer),
            Event::NextPolicy => self.on_policy(),
            Event::Tables { region, version } => self.on_tables(region, version),
            Event::Tick { region, life } => self.on_tick(region, life),
            Event::Frame { from, to, frame } => self.on_frame(from, to, frame),
            Event::SyncDone { region, life } => self.on_sync_done(region, life),
            Event::Flush { region, life } => self.on_flush(region, life),
            Event::Flushed { region, life } => self.on_flushed(region, life),
            Event::Mend { region } => self.on_mend(region),
            Event::ClockRight { region } => self.on_clock_right(region),
            Event::Restart { region, life } => self.on_restart(region, life),
            Event::Fade { region } => self.fade(region),
            Event::Die { region } => self.die(region),
            Event::Leave { region } => self.leave(region),
            Event::Part { region } => self.on_part(region),
            Event::NextFault => self.on_fault(),
            Event::Heal { from, to } => self.network.set_cut(from, to, false),
            Event::Start { region } => self.start(region),
            Event::Connect => self.on_connect(),
            Event::Down { a, b, connection } => self.part(a, b, connection),
        }
    }

    fn on_tick(&mut self, index: usize, life: u64) {
        let repairs_from = self.repairs_from(index);
        let region = &mut self.regions[index];
        let (now, wall_ms) = (region.time(self.now), region.wall_ms(self.now));
        let Some(member) = region.machine.member.as_mut().filter(|_| region.machine.life == life) else { return };
        let (decided, before) = (member.counters().entries_decided, removed(member));
        let mut out = Vec::new();
        if let Some(from) = repairs_from {
            // A member refuses a repair if anything stands in its way.
            let _ = member.begin_repair(now, from);
        }
        member.tick(now, wall_ms, &mut out);
        let (after, early) = removed(member);
        let removed = after > before.0 && early == before.1;
        region.filled |= member.filling().is_some();
        if region.filled {
            region.note_durable();
        }
        let dot = self.note_decided(index, decided);
        self.history.removals.extend(dot.filter(|_| removed));
        self.send(index, out);
        self.serve(index);
        self.sync_soon(index);
        if let Err(error) = self.regions[index].machine.truncate()
            && self.regions[index].failures() == self.regions[index].failures_at_start
        {
            self.report.violations.push(Violation { checker: "disk", what: format!("region {index}: {error}") });
        }
        self.look_after(index);
        self.check_claims(index);
        self.after(ms(10), Event::Tick { region: index, life });
    }

    /// Compares a region's rows with those that it claims to have: now and then, and more often during a state transfer.
    fn check_claims(&mut self, index: usize) {
        let turn = self.now.as_millis() as u64 / 10 + 7 * index as u64;
        let Some(member) = &self.regions[index].machine.member else { return };
        self.history.merged |= member.counters().merges > 0;
        if !turn.is_multiple_of(if member.is_filling() { CLAIMS_EVERY_FILLING } else { CLAIMS_EVERY }) {
            return;
        }
        let wrong = checkers::claims(&self.regions[index], &self.history.entries, self.history.merged);
        if !wrong.is_empty() {
            self.trace.line(self.now, format_args!("{index} claims what it does not have: {wrong:?}"));
        }
        self.report.violations.extend(wrong);
    }

    /// The node from which a region is to be repaired now, if it is. Chosen without the random numbers, so that other worlds stay as they are.
    fn repairs_from(&self, index: usize) -> Option<NodeId> {
        let turn = self.now.as_millis() as usize / 10 + 31 * index;
        let due = self.options.repairs && self.now < self.options.busy && turn.is_multiple_of(97);
        due.then(|| self.regions[(index + 1 + turn / 97 % (self.regions.len() - 1)) % self.regions.len()].node)
    }

    /// Remembers what a member has just decided, and returns the last entry; a dot with two contents is a violation at once.
    fn note_decided(&mut self, index: usize, decided_before: u64) -> Option<Dot> {
        let member = self.regions[index].machine.member.as_mut()?;
        let news = member.counters().entries_decided > decided_before;
        let decided = member.take_decided();
        for (dot, bytes) in &decided {
            self.note_entry(index, *dot, bytes);
        }
        decided.last().map(|(dot, _)| *dot).filter(|_| news)
    }

    fn note_entry(&mut self, index: usize, dot: Dot, bytes: &Bytes) {
        let hash = xxh3_128(bytes);
        if self.regions[index].given_up {
            let what = format!("region {index} decided {dot} after it had given up");
            self.report.violations.push(Violation { checker: "health", what });
        }
        if self.history.decided.insert(dot, hash).is_some_and(|before| before != hash) {
            self.report
                .violations
                .push(Violation { checker: "dots", what: format!("{dot} was used for two different entries") });
        }
        if let Ok(entry) = Entry::decode(bytes.clone()) {
            self.check_clock(index, &entry);
            self.history.entries.insert(dot, entry);
        }
    }

    /// How long the next operation of a region's disk takes.
    fn disk_takes(&self, index: usize, at_most: Duration) -> Duration {
        match self.now < self.regions[index].slow_until {
            true => self.rng.between(ms(100), ms(5000)),
            false => self.rng.between(Duration::from_micros(100), at_most),
        }
    }

    fn on_flush(&mut self, index: usize, life: u64) {
        let region = &mut self.regions[index];
        let Some(member) = region.machine.member.as_mut().filter(|_| region.machine.life == life) else { return };
        if region.flush.is_none() {
            region.flush = member.begin_flush(true);
            if region.flush.is_some() {
                let takes = self.disk_takes(index, ms(50));
                self.after(takes, Event::Flushed { region: index, life });
                self.end_soon(index, life);
            }
        }
        self.after(self.rng.between(ms(200), ms(4000)), Event::Flush { region: index, life });
    }

    fn on_flushed(&mut self, index: usize, life: u64) {
        let region = &mut self.regions[index];
        let Some(member) = region.machine.member.as_mut().filter(|_| region.machine.life == life) else { return };
        let Some((job, position)) = region.flush.take() else { return };
        // The store must not know of a write that the journal may still lose; waiting for that is the driver's part.
        if position > member.durable() && self.options.bug != Some(Bug::StoreAheadOfJournal) {
            region.flush = Some((job, position));
            return self.after(ms(5), Event::Flushed { region: index, life });
        }
        let failures = region.store.failures();
        let flushed = member.finish_flush(job.run());
        self.trace.line(self.now, format_args!("{index} flush {}", flushed.is_ok()));
        if let Err(error) = flushed
            && self.regions[index].store.failures() == failures
        {
            self.report.violations.push(Violation { checker: "disk", what: format!("region {index}: {error}") });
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

const fn ms(ms: u64) -> Duration {
    Duration::from_millis(ms)
}
