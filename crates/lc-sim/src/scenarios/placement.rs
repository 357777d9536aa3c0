//! The placement scenario: placements change during partitions and crashes, and regions learn of them at different times.
//! Every frame, row and journal entry is searched for data that must not be there.
//!
//! Every key and every value names its table, so that its bytes can be found without knowing their meaning.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use lc_core::Dot;
use lc_crdt::Entry;

use crate::cluster::client::Mistake;
use crate::cluster::network::Network;
use crate::cluster::slices::shrink_budgets;
use crate::cluster::{ClusterEvent, EventLoop, Harness, Links, Nodes, Outcome, Scenario, Timing, ms};
use crate::layout::Layout;
use crate::report::Violation;
use crate::rng::Rng;
use crate::silences::Silences;

mod bug;
mod checkers;
mod faults;
mod frames;
mod kept;
mod loss;
mod place;
mod plan;
mod requests;
mod settling;
mod workload;

pub use bug::PlacementBug;

use place::Place;
use plan::Plan;
use workload::{About, Grown, Traveller};

/// The report of a run.
#[derive(Clone, Debug, Default)]
pub struct PlacementReport {
    /// The seed.
    pub seed: u64,
    /// Broken promises; none is good.
    pub violations: Vec<Violation>,
    /// How much time passed in the simulated world.
    pub simulated: Duration,
    /// Commands that clients sent.
    pub commands: u64,
    /// Writes that were answered.
    pub acknowledged: u64,
    /// Writes that several regions had to hold.
    pub held: u64,
    /// Members of sets that readers had to be shown.
    pub looks: u64,
    /// Reads over the records of several regions.
    pub quorum_reads: u64,
    /// Sessions that went on in another region.
    pub travels: u64,
    /// Changes of the catalogue.
    pub changes: u64,
    /// Regions that began to hold a table.
    pub arrivals: u64,
    /// Regions, or single nodes of them, that were lost for good.
    pub lost: u64,
    /// Writes of lost regions that were taken without parts that no region had any more.
    pub incomplete: u64,
    /// Crashes and cuts.
    pub faults: u64,
    /// Entries that left without some of their ops.
    pub stripped: u64,
    /// Answers of one region to another.
    pub answers: u64,
    /// Digests that arrived where they could be compared.
    pub compared: u64,
    /// Rows that a narrower placement removed.
    pub rows_removed: u64,
    /// Commands that were refused, by the code of the error.
    pub refused: BTreeMap<&'static str, u64>,
    /// Hash of the trace.
    pub trace_hash: u128,
    /// The trace itself, if it was asked for.
    pub trace: String,
}

/// The settings of a run.
#[derive(Clone, Copy, Debug, Default)]
pub struct PlacementOptions {
    /// How many nodes each region has; `None`: mostly one, by the seed.
    pub nodes_per_region: Option<usize>,
    /// A mistake put in on purpose.
    pub bug: Option<PlacementBug>,
    /// Give members tiny budgets, so that most commands run on snapshots and most entries are applied in slices.
    pub slices: bool,
    /// Keep the trace as text.
    pub keep_trace: bool,
}

/// One run of the placement scenario.
pub struct PlacementScenario {
    sim: Harness<Event, About>,
    places: Vec<Place>,
    plan: Plan,
    flushes: bool,
    /// Whether journals keep little.
    forgetful: bool,
    /// Every entry as it was committed.
    executed: BTreeMap<Dot, Entry>,
    acknowledged: Vec<Dot>,
    /// Writes that were acknowledged for several zones of a region: no lost machine takes them along.
    outlasting: BTreeSet<Dot>,
    grown: Vec<Grown>,
    silences: Silences,
    /// Questions by asking region, asked region and number.
    asked: BTreeMap<(usize, usize, u64), Bytes>,
    /// Pairs of regions whose digests were compared since everything settled.
    compared: BTreeSet<(usize, usize)>,
    bug: Option<PlacementBug>,
    report: PlacementReport,
}

pub(crate) enum Event {
    Travel { region: usize, traveller: Traveller },
    NextChange,
    Ready { region: usize, version: u64 },
    GiveUp { version: u64 },
    Learn { region: usize, version: usize },
    Fade,
    Die { region: usize },
    Leave { region: usize },
}

impl Nodes for PlacementScenario {
    type Event = Event;
    type About = About;

    crate::cluster::node_accessors!(sim, places);

    fn clocks(&self, index: usize) -> (Duration, u64) {
        (self.places[index].time(self.sim.now), self.places[index].wall_ms(self.sim.now))
    }

    fn mistake(&self) -> impl Mistake + 'static {
        self.bug
    }
}

impl Scenario for PlacementScenario {
    fn on_event(&mut self, event: Event) {
        match event {
            Event::Travel { region, traveller } => self.on_traveller(region, &traveller),
            Event::NextChange => self.on_change(),
            Event::Ready { region, version } => self.on_ready(region, version),
            Event::GiveUp { version } => {
                if self.plan.give_up(version) {
                    self.spread();
                }
            }
            Event::Learn { region, version } => self.on_learn(region, version),
            Event::Fade => self.fade(),
            Event::Die { region } => self.die(region),
            Event::Leave { region } => self.leave(region),
        }
    }

    fn on_tick(&mut self, index: usize) {
        let place = &mut self.places[index];
        let (now, wall_ms) = (place.time(self.sim.now), place.wall_ms(self.sim.now));
        let Some(member) = &mut place.machine.member else { return };
        let (before, mut out) = (member.last_dot(), Vec::new());
        let adopted = member.counters().catch_ups;
        place.machine.ticker.poll(member, now, wall_ms, &mut out);
        if member.counters().catch_ups > adopted {
            self.sim.note(format_args!("{index} goes on from records"));
        }
        self.note_executed(index, before);
        self.follow_up(index, out);
        self.note_arrivals(index);
        self.note_ready(index);
        if let Err(error) = self.places[index].machine.truncate() {
            self.sim.violation("disk", format!("{index}: {error}"));
        }
    }

    fn on_flush(&mut self, index: usize) {
        if let Err(error) = self.places[index].machine.flush() {
            self.sim.violation("disk", format!("{index}: {error}"));
        }
    }
}

impl PlacementScenario {
    /// Runs a whole life: busy, healed, settled and checked, all started again and checked once more.
    pub fn run(seed: u64, options: PlacementOptions) -> PlacementReport {
        let mut world = PlacementScenario::new(seed, options);
        world.begin_life();
        world.advance_to(BUSY);
        world.heal();
        if world.settle() {
            world.check_rest();
            world.start_all_again();
            if world.settle() {
                world.check_rest();
            }
        }
        world.finish()
    }

    fn new(seed: u64, options: PlacementOptions) -> PlacementScenario {
        let PlacementOptions { nodes_per_region, bug, slices, keep_trace } = options;
        let rng = Rng::new(seed);
        let count = 3 + rng.below(3) as usize;
        let layout = Layout::drawn(seed, count, nodes_per_region.or(bug.and_then(PlacementBug::neighbours)));
        let mut network = Network::new(&rng, count);
        network.add_neighbours(&rng, layout);
        let mut plan = Plan::new(&rng, layout);
        plan.first_speaks = bug == Some(PlacementBug::FirstNodeSpeaks);
        let forgetful = rng.chance(40.0);
        let mut places: Vec<Place> =
            (0..layout.node_count()).map(|index| Place::new(&rng, forgetful, index, layout, plan.last())).collect();
        if slices {
            places.iter_mut().for_each(|place| shrink_budgets(&rng, &mut place.machine.settings));
        }
        PlacementScenario {
            places,
            flushes: rng.chance(25.0),
            forgetful,
            plan,
            executed: BTreeMap::new(),
            acknowledged: Vec::new(),
            outlasting: BTreeSet::new(),
            grown: Vec::new(),
            silences: Silences::default(),
            asked: BTreeMap::new(),
            compared: BTreeSet::new(),
            bug,
            report: PlacementReport { seed, ..PlacementReport::default() },
            sim: Harness::new(rng, layout, network, TIMING, keep_trace),
        }
    }

    fn begin_life(&mut self) {
        for region in 0..self.places.len() {
            self.start(region);
            self.sim.plan(self.sim.rng.between(ms(1), ms(100)), ClusterEvent::Request { index: region });
        }
        self.sim.plan(ms(1), ClusterEvent::Connect);
        self.sim.plan(self.sim.rng.between(ms(100), ms(2000)), ClusterEvent::NextFault);
        self.sim.after(self.sim.rng.between(ms(100), ms(3000)), Event::NextChange);
        self.plan_loss();
    }

    fn finish(mut self) -> PlacementReport {
        for index in 0..self.places.len() {
            self.check_alarms(index);
            self.report.rows_removed += self.places[index].rows_removed_in_all();
            self.report.incomplete += self.places[index].incomplete_in_all();
        }
        self.report.acknowledged = self.acknowledged.len() as u64;
        let Outcome { simulated, violations, refused, trace_hash, trace } = self.sim.finish();
        PlacementReport { simulated, violations, refused, trace_hash, trace, ..self.report }
    }

    /// The catalogue changes; each region hears of the change in its own time.
    fn on_change(&mut self) {
        if !self.sim.is_busy() {
            return;
        }
        let before = self.plan.versions.len();
        self.plan.change(&self.sim.rng);
        if self.bug == Some(PlacementBug::MovedUnprepared)
            && let Some(version) = self.plan.last().preparing().map(|preparing| preparing.version)
        {
            (0..self.places.len()).for_each(|region| self.on_ready(region, version));
        }
        if self.plan.versions.len() > before {
            self.spread();
        }
        if let Some(version) = self.plan.last().preparing().map(|preparing| preparing.version) {
            self.sim.after(self.sim.rng.between(ms(1000), ms(8000)), Event::GiveUp { version });
        }
        self.sim.after(self.sim.rng.between(ms(200), ms(4000)), Event::NextChange);
    }

    /// Tells the catalogue that a region is ready for the change in preparation.
    fn note_ready(&mut self, index: usize) {
        let place = &mut self.places[index];
        let known =
            place.machine.member.as_ref().and(place.machine.tables.preparing()).map(|preparing| preparing.version);
        let ready = match self.bug {
            Some(PlacementBug::ReadyTooSoon) => known,
            _ => place.machine.member.as_ref().and_then(lc_member::Member::is_ready_for),
        };
        if let Some(version) = ready.filter(|version| *version > place.ready) {
            place.ready = version;
            self.sim.note(format_args!("{index} is ready for {version}"));
            self.sim.after(self.sim.rng.between(ms(1), ms(500)), Event::Ready { region: index, version });
        }
    }

    fn on_ready(&mut self, region: usize, version: u64) {
        if self.plan.ready(region, version) {
            self.spread();
        }
    }

    /// Sends the newest version to all regions, each in its own time.
    fn spread(&mut self) {
        self.report.changes += 1;
        self.sim.note(format_args!("{}", plan::shown(self.plan.last())));
        if self.sim.is_busy() && self.sim.rng.chance(40.0) {
            // A change can forget frames that are on their way just then.
            self.fail();
        }
        let version = self.plan.versions.len() - 1;
        for region in 0..self.places.len() {
            let late = if self.sim.rng.chance(20.0) { ms(6000) } else { ms(500) };
            self.sim.after(self.sim.rng.between(ms(1), late), Event::Learn { region, version });
        }
    }

    /// Tells the catalogue which tables have arrived in a region.
    fn note_arrivals(&mut self, index: usize) {
        let place = &self.places[index];
        let Some(member) = &place.machine.member else { return };
        for (table, placement_version) in member.arrived() {
            if self.plan.arrived(&table, index, placement_version) {
                self.report.arrivals += 1;
                self.spread();
            }
        }
    }

    fn on_learn(&mut self, index: usize, version: usize) {
        let place = &mut self.places[index];
        // A region that is not part of the cluster hears of no version.
        if place.machine.lost || Some(index) == self.plan.left.map(|(left, _)| left) {
            return;
        }
        if place.machine.member.is_none() {
            return self.sim.after(ms(50), Event::Learn { region: index, version });
        }
        if version > place.known {
            place.learn(version, &self.plan.versions[version], self.bug);
            if let Some((left, _)) = self.plan.left.filter(|(left, since)| version >= *since && *left != index) {
                place.part_from(left);
            }
            self.sim.note(format_args!("{index} learns {version}"));
        }
    }

    /// Remembers an entry that a member has just committed; returns whether there was one.
    fn note_executed(&mut self, index: usize, before: Dot) -> bool {
        let place = &self.places[index];
        let Some((dot, bytes)) = place.machine.member.as_ref().map(|member| member.last_executed()) else {
            return false;
        };
        if dot == before {
            return false;
        }
        let entry = Entry::decode(Bytes::copy_from_slice(bytes)).expect("a member writes what it reads");
        let astray = checkers::executed_outside_placement(&entry, &place.machine.tables, &place.name);
        let twice = self.executed.insert(dot, entry).is_some();
        if let Some(table) = astray {
            self.sim.violation("residency", format!("{index} committed {dot} on {table}"));
        }
        if twice {
            self.sim.violation("dots", format!("{dot} was used twice"));
        }
        true
    }
}

/// How long clients and faults are busy.
const BUSY: Duration = Duration::from_secs(12);
const TIMING: Timing = Timing {
    request: (ms(1), ms(80)),
    fault: (ms(100), ms(2500)),
    flush: (ms(100), ms(2000)),
    detection: (ms(50), ms(1500)),
};
