//! The failover scenario: clients write to home tables while their primaries crash, are partitioned or lose their disks.
//!
//! Consensus is not simulated. The catalogue is one list of changes. A region's change is added to it only while the region reaches most of the others, and every
//! region hears of it in its own time.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

use lc_catalogue::Change;
use lc_core::Dot;
use lc_crdt::Entry;
use lc_policy::PrimaryStep;

use crate::cluster::client::Mistake;
use crate::cluster::network::Network;
use crate::cluster::slices::shrink_budgets;
use crate::cluster::{Calls, ClusterEvent, EventLoop, Faults, Harness, Links, Nodes, Outcome, Scenario, Timing, ms};
use crate::layout::Layout;
use crate::report::Violation;
use crate::rng::Rng;

mod batches;
mod blocking;
mod bug;
mod bulk;
mod changes;
mod checkers;
mod control;
mod failback;
mod faults;
mod fences;
mod frames;
mod moves;
mod outages;
mod place;
mod queues;
mod settling;
mod shards;
mod sql;
mod stops;
mod transactions;
mod workload;
mod writes;

pub use bug::FailoverBug;
pub use shards::ShardBug;
pub use sql::SqlBug;
pub use transactions::TransactionBug;

use control::Control;
use failback::Failback;
use fences::Fence;
use moves::Move;
use place::Place;
use queues::Queues;
use shards::Sharded;
use sql::Sql;
use stops::Stop;
use transactions::Transactions;
use workload::About;
use writes::{Shown, Write};

/// The report of a run.
#[derive(Clone, Debug, Default)]
pub struct FailoverReport {
    /// The seed.
    pub seed: u64,
    /// Broken promises; none is good.
    pub violations: Vec<Violation>,
    /// How much time passed in the simulated world.
    pub simulated: Duration,
    /// Commands that clients sent, repeated ones too.
    pub commands: u64,
    /// Writes that were acknowledged.
    pub acknowledged: u64,
    /// Among them, those that several regions had to hold.
    pub held: u64,
    /// Strong reads that were answered.
    pub strong_reads: u64,
    /// Transactions and scripts that were acknowledged.
    pub transactions: u64,
    /// Of the transaction and SQL workloads: list-append transactions over several primaries that succeeded.
    pub spanning: u64,
    /// Of the transaction and SQL workloads: transfers that succeeded.
    pub transfers: u64,
    /// Of the transaction and SQL workloads: reads of all accounts that were answered.
    pub audits: u64,
    /// List-append transactions that succeeded with keys inside and outside their client's shard.
    pub across_shards: u64,
    /// Moves of slots that were committed.
    pub slot_moves: u64,
    /// Moves of slots that were aborted.
    pub aborted_moves: u64,
    /// Writes that were forwarded while an earlier one of their connection had no reply yet.
    pub pipelined: u64,
    /// Blocking pops that got an element.
    pub popped: u64,
    /// Clients that disconnected while they were blocked.
    pub hang_ups: u64,
    /// Elements that were put back for those clients.
    pub put_back: u64,
    /// Times that a table returned to an earlier primary after a failover.
    pub failbacks: u64,
    /// Disks that failed, hung or filled up.
    pub disk_faults: u64,
    /// Times that a long operation blocked a node.
    pub blocks: u64,
    /// Outages during which writes had to resume.
    pub outages: u64,
    /// Crashes, partitions, slow links and disk faults.
    pub faults: u64,
    /// Times that a node took no more entries of another one.
    pub fences: u64,
    /// Times that another region took the place of a home.
    pub take_overs: u64,
    /// Times that a fenced primary was back before a successor was promoted.
    pub reopened: u64,
    /// Times that a primary handed tables over by itself.
    pub handovers: u64,
    /// Planned moves of a table to another home.
    pub moves: u64,
    /// Writes that were discarded, because their region had failed over.
    pub stranded: u64,
    /// Among them, those that their clients had been told of.
    pub stranded_acknowledged: u64,
    /// Commands that were refused, by the code of the error.
    pub refused: BTreeMap<&'static str, u64>,
    /// Hash of the trace.
    pub trace_hash: u128,
    /// The trace itself, if it was asked for.
    pub trace: String,
}

impl FailoverReport {
    /// Adds the counts of another report.
    pub fn add(&mut self, report: &FailoverReport) {
        self.simulated += report.simulated;
        self.commands += report.commands;
        self.acknowledged += report.acknowledged;
        self.held += report.held;
        self.strong_reads += report.strong_reads;
        self.transactions += report.transactions;
        self.pipelined += report.pipelined;
        self.popped += report.popped;
        self.hang_ups += report.hang_ups;
        self.put_back += report.put_back;
        self.failbacks += report.failbacks;
        self.disk_faults += report.disk_faults;
        self.blocks += report.blocks;
        self.outages += report.outages;
        self.faults += report.faults;
        self.fences += report.fences;
        self.take_overs += report.take_overs;
        self.reopened += report.reopened;
        self.handovers += report.handovers;
        self.moves += report.moves;
        self.stranded += report.stranded;
        self.stranded_acknowledged += report.stranded_acknowledged;
        self.spanning += report.spanning;
        self.transfers += report.transfers;
        self.audits += report.audits;
        self.across_shards += report.across_shards;
        self.slot_moves += report.slot_moves;
        self.aborted_moves += report.aborted_moves;
        report.refused.iter().for_each(|(code, count)| *self.refused.entry(code).or_default() += count);
    }

    /// The first broken promise about what clients were told and regions hold. A world that only came to no rest is left out: some do without a seeded mistake.
    pub fn falsehood(&self) -> Option<&Violation> {
        self.violations.iter().find(|violation| !matches!(violation.checker, "recovery" | "progress"))
    }
}

/// The settings of a run.
#[derive(Clone, Copy, Debug, Default)]
pub struct FailoverOptions {
    /// How many regions there are; `None`: three or five, by the seed.
    pub regions: Option<usize>,
    /// How many nodes each region has; `None`: one in most worlds and two in some, by the seed.
    pub nodes_per_region: Option<usize>,
    /// A mistake put in on purpose.
    pub bug: Option<FailoverBug>,
    /// Also block nodes for seconds, as long scripts do.
    pub blocks: bool,
    /// Give members tiny budgets, so that most commands run on snapshots and most entries are applied in slices.
    pub slices: bool,
    /// Limit the bandwidth between regions, and end with more writes than the links carry in a lease's time.
    pub narrow_links: bool,
    /// Keep the trace as text.
    pub keep_trace: bool,
}

/// One run of the failover scenario.
pub struct FailoverScenario {
    sim: Harness<Event, About>,
    places: Vec<Place>,
    control: Control,
    moving: Option<Move>,
    failback: Option<Failback>,
    fences: Vec<Fence>,
    /// For each table, the nodes that lost it in a failover and have not got it back.
    replaced: BTreeSet<(&'static str, usize)>,
    /// The longest time that records take beyond the link's delay, as if they were large.
    transfer_delay: Duration,
    /// How often a region hears of a change of the catalogue late.
    late_percent: f64,
    /// Every entry as it was committed.
    executed: BTreeMap<Dot, Entry>,
    writes: Vec<Write>,
    /// The writes that each pipeline sent.
    pipelines: Vec<Range<usize>>,
    queues: Queues,
    /// Set if the transaction workload runs instead of the scenario's own.
    transactions: Option<Transactions>,
    /// Set if the SQL workload runs.
    sql: Option<Sql>,
    /// Set if this is one of several shards.
    sharded: Option<Sharded>,
    /// For each key of the table whose writes several regions hold: the numbers and members that clients know of.
    shown: BTreeMap<String, Shown>,
    bug: Option<FailoverBug>,
    blocks: bool,
    report: FailoverReport,
}

pub(crate) enum Event {
    Batch { region: usize },
    HangUp { worker: usize },
    Repeat { region: usize, write: usize },
    Propose { region: usize, change: Box<Change> },
    Learn { region: usize, version: usize },
    Failback,
    Repair { region: usize },
    ClockRight { region: usize },
    Stop(Stop),
    Crash { region: usize },
    Move,
    MoveOn,
    Neighbour { index: usize, frame: bytes::Bytes },
}

impl Nodes for FailoverScenario {
    type Event = Event;
    type About = About;

    crate::cluster::node_accessors!(sim, places);

    fn clocks(&self, index: usize) -> (Duration, u64) {
        (self.places[index].time(self.sim.now), self.places[index].wall_ms(self.sim.now))
    }

    fn mistake(&self) -> impl Mistake + 'static {
        (self.bug, self.transaction_bug())
    }
}

impl Scenario for FailoverScenario {
    fn on_event(&mut self, event: Event) {
        match event {
            Event::Batch { region } => self.on_batch(region),
            Event::HangUp { worker } => self.hang_up(worker),
            Event::Repeat { region, write } => self.ask_again(region, write),
            Event::Propose { region, change } => self.on_proposal(region, &change),
            Event::Learn { region, version } => self.on_learn(region, version),
            Event::Failback => self.continue_failback(),
            Event::Repair { region } => self.repair_disk(region),
            Event::ClockRight { region } => self.places[region].jump_ms = 0,
            Event::Stop(stop) => self.continue_stop(stop),
            Event::Crash { region } => self.crash(region, self.sim.rng.between(ms(20), ms(500))),
            Event::Move => self.plan_move(),
            Event::MoveOn => self.move_on(),
            Event::Neighbour { index, frame } => self.on_neighbour_frame(index, frame),
        }
    }

    fn on_tick(&mut self, index: usize) {
        if self.stand_in(index) {
            return;
        }
        let place = &mut self.places[index];
        let (now, wall_ms) = (place.time(self.sim.now), place.wall_ms(self.sim.now));
        let Some(member) = &mut place.machine.member else { return };
        let mut out = Vec::new();
        self.sim.network.narrow.backlogs(index, self.sim.now).for_each(|it| member.link_has_backlog(now, it));
        place.machine.ticker.poll(member, now, wall_ms, &mut out);
        self.note_lease(index);
        self.check_fences(index);
        self.send(index, out);
        self.expire_blocked(index);
        self.serve(index);
        self.sync_soon(index);
        self.propose_steps(index);
        self.propose_move_step(index);
    }

    fn on_flush(&mut self, index: usize) {
        if !self.disk_hangs(index)
            && let Err(error) = self.places[index].machine.flush()
        {
            self.on_disk_error(index, &error);
        }
    }
}

impl FailoverScenario {
    /// Runs a whole life: faults, healing, recovery, one more outage, and the final checks.
    pub fn run(seed: u64, options: FailoverOptions) -> FailoverReport {
        let mut world = FailoverScenario::new(seed, options, None, None);
        let has_narrow_links = options.narrow_links || options.bug == Some(FailoverBug::ReportsWaitForData);
        if has_narrow_links {
            world.narrow_links();
        }
        world.begin_life();
        world.advance_to(BUSY);
        world.heal();
        if world.recover() && world.settle() && world.survive_outage() {
            world.check_rest();
            if has_narrow_links {
                world.survive_bulk();
            }
        }
        world.finish()
    }

    fn new(
        seed: u64,
        options: FailoverOptions,
        transactions: Option<Transactions>,
        mut sql: Option<Sql>,
    ) -> FailoverScenario {
        let FailoverOptions { regions, nodes_per_region, bug, blocks, slices, keep_trace, narrow_links: _ } = options;
        let rng = Rng::new(seed);
        let few = if rng.chance(50.0) { 3 } else { 5 };
        let regions = regions.or(bug.and_then(FailoverBug::regions)).unwrap_or(few);
        let layout = Layout::drawn(seed, regions, nodes_per_region);
        let mut network = Network::new(&rng, layout.regions);
        network.add_neighbours(&rng, layout);
        let tables = [control::NEAR, control::FAR]
            .into_iter()
            .chain(sql.iter_mut().flat_map(|sql| sql.choose_tables(&rng, regions)));
        let control = Control::new(layout, tables, |table| match &transactions {
            _ if table.starts_with(sql::TABLE) => sql::dials(&rng, table, regions),
            Some(transactions) => transactions.dials(&rng, table, regions),
            None => control::dials(&rng, table, regions),
        });
        let indexes = 0..layout.node_count();
        let mut places: Vec<Place> =
            indexes.map(|index| Place::new(&rng, index, layout, control.last(), bug)).collect();
        if slices {
            places.iter_mut().for_each(|place| shrink_budgets(&rng, &mut place.machine.settings));
        }
        FailoverScenario {
            places,
            moving: None,
            failback: None,
            fences: Vec::new(),
            replaced: BTreeSet::new(),
            transfer_delay: if rng.chance(50.0) { ms(2000) } else { Duration::ZERO },
            late_percent: if rng.chance(20.0) { 70.0 } else { 15.0 },
            control,
            executed: BTreeMap::new(),
            writes: Vec::new(),
            pipelines: Vec::new(),
            queues: Queues::default(),
            transactions,
            sql,
            sharded: None,
            shown: BTreeMap::new(),
            bug,
            blocks,
            report: FailoverReport { seed, ..FailoverReport::default() },
            sim: Harness::new(rng, layout, network, TIMING, keep_trace),
        }
    }

    fn begin_life(&mut self) {
        for region in 0..self.places.len() {
            self.start(region);
            self.sim.plan(self.sim.rng.between(ms(500), ms(1500)), ClusterEvent::Request { index: region });
            self.sim.after(self.sim.rng.between(ms(500), ms(1500)), Event::Batch { region });
        }
        self.sim.plan(ms(1), ClusterEvent::Connect);
        self.sim.plan(self.sim.rng.between(ms(1500), ms(4000)), ClusterEvent::NextFault);
        if self.sim.rng.chance(50.0) {
            self.sim.after(self.sim.rng.between(ms(1500), ms(8000)), Event::Move);
        }
    }

    fn finish(mut self) -> FailoverReport {
        (0..self.places.len()).for_each(|index| self.check_alarms(index));
        let Outcome { simulated, violations, refused, trace_hash, trace } = self.sim.finish();
        FailoverReport { simulated, violations, refused, trace_hash, trace, ..self.report }
    }

    /// Whether a node is up and can talk with nodes in most regions. Without that no change of the catalogue gets through, in either direction.
    fn reaches_most(&self, index: usize) -> bool {
        let lives = |index: usize| self.places[index].machine.member.is_some();
        let reached = |other: usize| other == index || lives(other) && self.sim.network.connectable(index, other);
        let regions = 0..self.sim.layout.regions;
        let reached = regions.filter(|region| self.sim.layout.nodes_beside(*region).any(reached)).count();
        lives(index) && reached > self.sim.layout.regions / 2
    }

    /// Proposes the steps that a member wants recorded, as a node does until the catalogue shows them.
    fn propose_steps(&mut self, index: usize) {
        let place = &mut self.places[index];
        let now = place.time(self.sim.now);
        if self.sim.now < place.proposes_from {
            return;
        }
        let changes = self.control.due(now, &mut place.machine);
        if changes.is_empty() {
            return;
        }
        place.proposes_from = self.sim.now + self.sim.rng.between(ms(20), ms(700));
        for change in changes.into_iter().map(Box::new) {
            self.sim.note(format_args!("{index} proposes {change:?}"));
            self.sim.after(self.sim.rng.between(ms(5), ms(500)), Event::Propose { region: index, change });
        }
    }

    fn on_proposal(&mut self, index: usize, change: &Change) {
        if !self.reaches_most(index) {
            return;
        }
        match self.control.apply(self.sim.now, change) {
            Ok(true) => self.spread(change),
            Ok(false) => {}
            Err(refused) => self.sim.violation("catalogue", format!("{change:?}: {refused}")),
        }
        if let Some(order) = self.control.hasty_order(self.bug)
            && self.control.apply(self.sim.now, &order) == Ok(true)
        {
            self.spread(&order);
        }
    }

    /// Tells all regions of the newest version, each in its own time.
    fn spread(&mut self, change: &Change) {
        match change {
            Change::Fence { node, .. } => {
                self.report.fences += 1;
                // A node may have forgotten a fence that is not in its copy of the catalogue yet.
                if self.sim.is_busy() && self.sim.rng.chance(8.0) {
                    self.sim
                        .after(self.sim.rng.between(ms(10), ms(500)), Event::Crash { region: usize::from(node.0) - 1 });
                }
            }
            Change::Primary(PrimaryStep::FinishHandover { .. }) => self.report.handovers += 1,
            Change::Reopen { .. } => self.report.reopened += 1,
            Change::Prepared { .. } | Change::MoveHomes { .. } => self.report.moves += 1,
            _ => {}
        }
        self.note_fence(change);
        self.report.take_overs += u64::from(self.control.has_promoted());
        self.count_failbacks();
        let version = self.control.versions.len() - 1;
        self.sim.note(format_args!("version {version}: {change:?}; {}", self.control.shown()));
        self.follow_move();
        // A move of slots has a dozen phases, and every node must learn of each.
        let soon = if matches!(change, Change::SlotMove(_)) { ms(100) } else { ms(400) };
        for region in 0..self.places.len() {
            let late = if self.sim.rng.chance(self.late_percent) { ms(6000) } else { soon };
            self.sim.after(self.sim.rng.between(ms(1), late), Event::Learn { region, version });
        }
    }

    fn on_learn(&mut self, index: usize, version: usize) {
        if version <= self.places[index].known {
            return;
        }
        let is_lagging = self.sharded.as_ref().is_some_and(|it| it.lagging.0 == index && self.sim.now < it.lagging.1);
        if is_lagging || !self.reaches_most(index) || self.places[index].block.is_some() {
            return self.sim.after(self.sim.rng.between(ms(50), ms(400)), Event::Learn { region: index, version });
        }
        self.sim.note(format_args!("{index} learns {version}"));
        let tables = self.control.versions[version].clone();
        if let Err(error) = self.places[index].learn(version, &tables, self.bug) {
            self.on_disk_error(index, &error);
        }
    }

    fn note_lease(&mut self, index: usize) {
        let place = &mut self.places[index];
        let lease = place.machine.member.as_ref().and_then(lc_member::Member::lease);
        if lease != place.lease {
            place.lease = lease;
            self.sim.note(format_args!("{index} has its lease: {lease:?}"));
        }
    }

    /// Remembers the entries that a member has committed since the last call.
    fn note_executed(&mut self, index: usize) -> Option<Dot> {
        let member = self.places[index].machine.member.as_mut()?;
        let mut last = None;
        for (dot, bytes) in member.take_executed() {
            let entry = Entry::decode(bytes).expect("a member writes what it reads");
            last = Some(dot);
            self.note_pop(index, &entry);
            if self.executed.insert(dot, entry).is_some() {
                self.sim.violation("dots", format!("{dot} was used twice"));
            }
        }
        last
    }

    /// Reports alarms and failures that a member has noticed by itself.
    fn check_alarms(&mut self, index: usize) {
        let Some(member) = &self.places[index].machine.member else { return };
        let health = member.health();
        let what = match (health.last_alarm(), health.writable()) {
            (Some(alarm), _) => format!("{index}: {alarm:?}").chars().take(400).collect(),
            (None, Err(_)) if self.places[index].disk_fault.is_some() => return,
            (None, Err(why)) => format!("{index}: {why}"),
            (None, Ok(())) => return,
        };
        self.sim.violation("alarms", what);
    }

    /// The dots of all entries that some journal durably has.
    fn standing(&mut self) -> BTreeSet<Dot> {
        let mut standing = BTreeSet::new();
        for index in 0..self.places.len() {
            match self.places[index].machine.entries() {
                Ok(entries) => standing.extend(entries.iter().map(|entry| entry.dot)),
                Err(error) => self.sim.violation("disk", format!("{index}: {error}")),
            }
        }
        standing
    }
}

/// How long clients and faults are busy.
const BUSY: Duration = Duration::from_secs(20);
const TIMING: Timing = Timing {
    request: (ms(5), ms(200)),
    fault: (ms(300), ms(5000)),
    flush: (ms(100), ms(2000)),
    detection: (ms(50), ms(3000)),
};
