//! The quota scenario: three regions sell a stock of 1,000 units and share a rate limit, during partitions and power
//! losses. Clients must never get more than the bound, and must get the whole stock once the faults have ended.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use lc_core::Level;
use lc_env::MemoryDisk;
use lc_member::{DiskBounds, Outgoing, Settings};
use lc_policy::Tables;
use lc_store::MemoryStore;

use crate::cluster::client::Mistake;
use crate::cluster::network::Network;
use crate::cluster::slices::shrink_budgets;
use crate::cluster::{
    ClusterEvent, EventLoop, Faults, Frames, Harness, Links, Machine, Nodes, Outcome, Phase, Scenario, Settling,
    Timing, ms,
};
use crate::layout::Layout;
use crate::report::Violation;
use crate::rng::Rng;
use crate::settings::settings;

mod workload;

use workload::About;

/// A mistake that the checkers must find.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum QuotaBug {
    /// A reply leaves before its write is durable, so that a power loss returns sold units to the share.
    ReplyBeforeSync,
    /// Every node believes that it is alone, and so takes the whole limit for its share.
    NodesUnknown,
}

impl QuotaBug {
    /// Every seeded bug.
    pub const ALL: [QuotaBug; 2] = [QuotaBug::ReplyBeforeSync, QuotaBug::NodesUnknown];
}

impl Mistake for Option<QuotaBug> {}

/// The settings of a run.
#[derive(Clone, Copy, Debug, Default)]
pub struct QuotaOptions {
    /// How many nodes each region has; `None`: mostly one, by the seed.
    pub nodes_per_region: Option<usize>,
    /// A mistake put in on purpose.
    pub bug: Option<QuotaBug>,
    /// Inject no partitions or power losses, to measure how many reservations are local.
    pub without_faults: bool,
    /// Give members tiny budgets, so that most commands run on snapshots.
    pub slices: bool,
    /// Keep the trace as text.
    pub keep_trace: bool,
}

/// The report of a run.
#[derive(Clone, Debug, Default)]
pub struct QuotaReport {
    /// The seed.
    pub seed: u64,
    /// Broken guarantees.
    pub violations: Vec<Violation>,
    /// The simulated time.
    pub simulated: Duration,
    /// Reservations that succeeded.
    pub reservations: u64,
    /// Their units.
    pub sold: u64,
    /// Units of reservations whose reply a power loss has dropped.
    pub unanswered: u64,
    /// Requests that the rate limit has allowed.
    pub allowed: u64,
    /// Requests that it has refused.
    pub limited: u64,
    /// Partitions and power losses.
    pub faults: u64,
    /// Error replies by code.
    pub refused: BTreeMap<&'static str, u64>,
    /// Hash of the trace.
    pub trace_hash: u128,
    /// The trace itself, if it was asked for.
    pub trace: String,
}

struct Node {
    machine: Machine,
    disk: MemoryDisk,
    store: MemoryStore,
    skew_ms: u64,
    /// The percentage of request events that become a reservation.
    demand: f64,
}

/// One run of the quota scenario.
pub struct QuotaScenario {
    sim: Harness<(), About>,
    nodes: Vec<Node>,
    options: QuotaOptions,
    /// The allowed requests, by the number of their window.
    windows: BTreeMap<u64, u64>,
    report: QuotaReport,
}

impl QuotaScenario {
    /// Runs one seed: sales during faults, then sales of the rest at two nodes.
    pub fn run(seed: u64, options: QuotaOptions) -> QuotaReport {
        let mut run = QuotaScenario::new(seed, options);
        for index in 0..run.nodes.len() {
            run.start(index);
            run.sim.plan(ms(1000), ClusterEvent::Request { index });
        }
        run.sim.plan(ms(1), ClusterEvent::Connect);
        if !options.without_faults {
            run.sim.plan_within(TIMING.fault, ClusterEvent::NextFault);
        }
        run.advance_to(BUSY);
        run.sim.phase = Phase::Settling;
        run.sim.network.calm();
        (0..run.nodes.len()).for_each(|index| run.start(index));
        if run.settle() {
            run.sell_the_rest();
        }
        if run.settle() {
            run.check_totals();
        }
        let Outcome { simulated, violations, trace_hash, trace, .. } = run.sim.finish();
        QuotaReport { simulated, violations, trace_hash, trace, ..run.report }
    }

    fn new(seed: u64, options: QuotaOptions) -> QuotaScenario {
        let (rng, layout) = (Rng::new(seed), Layout::drawn(seed, 3, options.nodes_per_region));
        let mut network = Network::new(&rng, layout.regions);
        network.add_neighbours(&rng, layout);
        // With a short journal, a node that was away catches up by state transfer.
        let journal_retain_bytes = if rng.chance(30.0) { 8192 } else { 4 << 30 };
        let node = |index| {
            let tables = Arc::new(Tables::default().at_level(Level::NEWEST));
            let disk = DiskBounds { journal_retain_bytes, ..DiskBounds::default() };
            let mut settings = Settings { tables, disk, ..settings(&rng, index, layout) };
            if options.slices {
                shrink_budgets(&rng, &mut settings);
            }
            if options.bug == Some(QuotaBug::NodesUnknown) {
                settings.peers.clear();
            }
            let (machine, demand) = (Machine::new(settings), [5.0, 30.0, 100.0][rng.below(3) as usize]);
            Node { machine, disk: MemoryDisk::new(), store: MemoryStore::default(), skew_ms: rng.below(300), demand }
        };
        QuotaScenario {
            nodes: (0..layout.node_count()).map(node).collect(),
            options,
            windows: BTreeMap::new(),
            report: QuotaReport { seed, ..QuotaReport::default() },
            sim: Harness::new(rng, layout, network, TIMING, options.keep_trace),
        }
    }

    fn settle(&mut self) -> bool {
        let is_settled = self.run_until(SETTLE_MAX, |run| run.converged().is_some() && !run.is_transferring());
        if !is_settled {
            let what = format!("the cluster has not converged: {}", self.node_states());
            self.sim.violation("progress", what);
        }
        is_settled
    }

    fn lose_power(&mut self, index: usize, lasts: Duration) {
        let (node, rng) = (&mut self.nodes[index], &self.sim.rng);
        if node.machine.member.take().is_none() {
            return;
        }
        if let Some(job) = node.machine.sync_job.take() {
            node.disk.fail_next_sync();
            drop(job.run());
        }
        node.disk.crash(|_, unsynced| rng.below(unsynced + 1));
        self.sim.note(format_args!("{index} loses power"));
        self.report.unanswered += self.sim.calls[index].drain(..).map(|call| call.about.units()).sum::<u64>();
        self.sim.restart_after(index, lasts);
    }
}

impl Nodes for QuotaScenario {
    type Event = ();
    type About = About;

    crate::cluster::node_accessors!(sim, nodes);

    fn clocks(&self, index: usize) -> (Duration, u64) {
        (self.sim.now, EPOCH_MS + self.sim.now.as_millis() as u64 + self.nodes[index].skew_ms)
    }

    fn mistake(&self) -> impl Mistake + 'static {
        self.options.bug
    }
}

impl Faults for QuotaScenario {
    fn on_fault(&mut self) {
        self.report.faults += 1;
        let (count, layout) = (self.nodes.len(), self.sim.layout);
        let (index, lasts) = (self.sim.rng.below(count as u64) as usize, self.sim.rng.between(ms(200), ms(4000)));
        let other = (index + 1 + self.sim.rng.below(count as u64 - 1) as usize) % count;
        match self.sim.rng.below(10) {
            0..2 => self.sim.partition(index, other, lasts),
            2 => self.sim.cut(index, other, lasts),
            3..6 => {
                for inside in layout.nodes_beside(index) {
                    let outside = (0..count).filter(|&other| !layout.are_neighbours(index, other));
                    outside.for_each(|other| self.sim.partition(inside, other, lasts));
                }
            }
            _ => self.lose_power(index, lasts),
        }
    }

    fn boot(&mut self, index: usize) {
        let node = &mut self.nodes[index];
        node.machine.begin_life();
        node.disk = node.disk.reopen();
        let outcome = node.machine.open(Arc::new(node.disk.clone()), Arc::new(node.store.clone()));
        self.started(index, outcome);
    }

    fn synced(&mut self, index: usize, outcome: Result<(), lc_member::Error>, _is_excused: bool) {
        if let Err(error) = outcome {
            self.sim.violation("disk", format!("{index}: {error}"));
        }
    }
}

impl Frames for QuotaScenario {
    fn on_send(&mut self, from: usize, to: usize, frame: Bytes) {
        self.trace_and_transmit(from, to, frame);
    }

    fn on_frame(&mut self, from: usize, to: usize, frame: Bytes) -> Vec<Outgoing> {
        self.receive(from, to, frame)
    }
}

impl Scenario for QuotaScenario {
    fn on_event(&mut self, (): ()) {}

    fn on_tick(&mut self, index: usize) {
        let ((now, wall_ms), mut out) = (self.clocks(index), Vec::new());
        let Machine { member: Some(member), ticker, .. } = &mut self.nodes[index].machine else { return };
        ticker.poll(member, now, wall_ms, &mut out);
        self.follow_up(index, out);
        let outcome = self.nodes[index].machine.truncate();
        self.synced(index, outcome, false);
    }

    fn on_flush(&mut self, index: usize) {
        let outcome = self.nodes[index].machine.flush();
        self.synced(index, outcome, false);
    }
}

const BUSY: Duration = Duration::from_secs(12);
const SETTLE_MAX: Duration = Duration::from_secs(90);
/// 2026-01-01.
const EPOCH_MS: u64 = 1_767_225_600_000;
const TIMING: Timing = Timing {
    request: (ms(1), ms(40)),
    fault: (ms(100), ms(2500)),
    flush: (ms(100), ms(2000)),
    detection: (ms(50), ms(1500)),
};
