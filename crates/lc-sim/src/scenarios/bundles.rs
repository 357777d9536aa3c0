//! The bundle scenario: one to three linked regions, and a remote one that only a courier reaches. The courier loses,
//! repeats and reorders bundles, and nodes crash, also during imports. In half of the runs journals keep so little that
//! full bundles are needed.

mod courier;

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use lc_core::{Level, VersionVector};
use lc_member::{DiskBounds, Member, Outgoing};
use lc_policy::{Placement, Policy, RemoteNode, Table, Tables};

use crate::cluster::call::Call;
use crate::cluster::client::Mistake;
use crate::cluster::network::Network;
use crate::cluster::{
    Calls, ClusterEvent, Commits, EventLoop, Faults, Frames, Harness, Links, Machine, Nodes, Phase, Scenario, Settling,
    Timing, Workload, ms,
};
use crate::layout::Layout;
use crate::region::Region;
use crate::report::Violation;
use crate::rng::Rng;
use crate::settings::{node, region_name, settings};
use courier::Event;

/// The report of a run.
#[derive(Clone, Debug, Default)]
pub struct BundleReport {
    /// Broken promises; none is good.
    pub violations: Vec<Violation>,
    /// Bundles that were imported completely.
    pub imported: u64,
    /// Those among them that had all records.
    pub full: u64,
    /// Bundles that were refused, because an earlier one was missing.
    pub gaps: u64,
    /// Crashes of nodes.
    pub crashes: u64,
}

/// A mistake put in on purpose.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum BundleBug {
    /// A key in every part of records or entries is altered on the way.
    KeyAltered,
}

/// One run of the bundle scenario.
pub struct BundleScenario {
    sim: Harness<Event, ()>,
    /// The remote region is the last one.
    regions: Vec<Region>,
    /// For each sender, the entries that its last bundle went up to.
    exported: Vec<VersionVector>,
    /// The entries that each node had durably at some time, all together.
    durable: VersionVector,
    bug: Option<BundleBug>,
    report: BundleReport,
}

impl BundleScenario {
    /// Runs clients, faults and the courier, then only the courier, and checks that all regions have converged.
    pub fn run(seed: u64, bug: Option<BundleBug>) -> BundleReport {
        let mut world = BundleScenario::new(seed, bug);
        for index in 0..world.regions.len() {
            world.start(index);
            world.sim.plan(ms(10), ClusterEvent::Request { index });
        }
        world.sim.plan(ms(1), ClusterEvent::Connect);
        world.sim.plan(ms(1000), ClusterEvent::NextFault);
        world.sim.after(ms(500), Event::Export);
        world.advance_to(BUSY);
        world.sim.phase = Phase::Settling;
        let is_settled = |world: &BundleScenario| {
            let mut members = world.regions.iter().filter_map(|region| region.machine.member.as_ref());
            world.converged().is_some() && !world.is_transferring() && !members.any(Member::is_digest_pending)
        };
        if world.run_until(SETTLE, is_settled) {
            world.check();
        } else {
            let states = world.node_states();
            world.sim.violation("progress", states);
        }
        BundleReport { violations: world.sim.finish().violations, ..world.report }
    }

    fn new(seed: u64, bug: Option<BundleBug>) -> BundleScenario {
        let rng = Rng::new(seed);
        let (count, is_forgetful) = (2 + rng.below(3) as usize, rng.chance(50.0));
        let (layout, remote) = (Layout { regions: count, nodes_per_region: 1, zones: 1 }, count - 1);
        let mut network = Network::new(&rng, count);
        (0..remote).flat_map(|near| [(near, remote), (remote, near)]).for_each(|(a, b)| network.set_cut(a, b, true));
        let policy =
            Policy { placement: Placement::Regions((0..remote).map(region_name).collect()), ..Policy::default() };
        let secret = Table { name: "secret".to_owned(), version: 1, policy, placement_version: 1, target: None };
        let remotes = [(node(remote), RemoteNode { region: region_name(remote), delay_ms: None, absence_max_ms: 0 })];
        let tables = Arc::new(Tables::new(1, vec![secret]).at_level(Level::NEWEST).with_remotes(remotes.into()));
        let region = |index: usize| {
            let mut settings = settings(&rng, index, layout);
            settings.peers.retain(|peer| peer.node != node(remote));
            settings.tables = tables.clone();
            if is_forgetful {
                settings.disk = DiskBounds { journal_retain_bytes: 4096, ..settings.disk };
                settings.journal.segment_bytes = 4096;
            }
            Region::new(settings, 0, rng.u64())
        };
        let regions = (0..count).map(region).collect();
        let (exported, durable) = (vec![VersionVector::new(); count], VersionVector::new());
        let sim = Harness::new(rng, layout, network, TIMING, false);
        BundleScenario { sim, regions, exported, durable, bug, report: BundleReport::default() }
    }

    /// No durable write is lost, and all regions have the same digest of the rows that they share.
    fn check(&mut self) {
        let remote = self.regions.len() - 1;
        for near in 0..remote {
            let (Some(theirs), Some(ours)) =
                (self.export(near, remote, true), self.regions[remote].machine.member.as_mut())
            else {
                return self.sim.violation("convergence", format!("{near} cannot export"));
            };
            let agrees = ours.finish_import(node(near), &theirs.manifest);
            if agrees != Some(true) || !ours.has_applied(&self.durable) {
                self.sim.violation("convergence", format!("{near} and the remote region: digests agree: {agrees:?}"));
            }
        }
    }
}

impl Nodes for BundleScenario {
    type Event = Event;
    type About = ();

    crate::cluster::node_accessors!(sim, regions);

    fn clocks(&self, index: usize) -> (Duration, u64) {
        (self.regions[index].time(self.sim.now), self.regions[index].wall_ms(self.sim.now))
    }

    fn mistake(&self) -> impl Mistake + 'static {
        None::<crate::PlacementBug>
    }
}

impl Workload for BundleScenario {
    fn on_request(&mut self, index: usize) {
        let (rng, is_near) = (&self.sim.rng, index + 1 < self.regions.len());
        let (key, value) = (rng.below(8), rng.below(1000));
        let line = match rng.below(9) {
            0 => format!("SET s{key} {value}"),
            1 => format!("INCRBY n{key} {value}"),
            2 => format!("HSET h{key} f{} {value}", value % 5),
            3 => format!("SADD m{key} {}", value % 5),
            4 => format!("SREM m{key} {}", value % 5),
            5 => format!("DEL n{key} h{key}"),
            6 => format!("SET e{key} {value} PX {}", value + 1),
            7 if is_near => format!("SET secret:{key} {}", courier::SECRET),
            _ => format!("RPUSH list{key} {value}"),
        };
        if self.machine(index).member.is_some() {
            let steps = vec![line.split(' ').map(|word| word.as_bytes().to_vec()).collect()];
            self.submit(index, Call::new((), steps, self.sim.now, self.machine(index).tables.clone()));
        }
    }

    fn note_commits(&mut self, _index: usize, _call: &mut Call<()>, _before: Commits) {}

    fn answer(&mut self, index: usize, _call: Call<()>) {
        self.regions[index].note_durable();
        self.durable.merge(&self.regions[index].durable);
    }

    fn note_job_commits(&mut self, _index: usize, _before: Commits) {}
}

impl Faults for BundleScenario {
    fn on_fault(&mut self) {
        let index = self.sim.rng.below(self.regions.len() as u64) as usize;
        self.crash(index);
    }

    fn boot(&mut self, index: usize) {
        let outcome = self.regions[index].start(None);
        self.started(index, outcome);
    }

    fn synced(&mut self, index: usize, outcome: Result<(), lc_member::Error>, _is_excused: bool) {
        outcome.unwrap_or_else(|error| self.sim.violation("disk", format!("{index}: {error}")));
    }
}

impl BundleScenario {
    fn crash(&mut self, index: usize) {
        let region = &mut self.regions[index];
        if region.machine.member.is_none() {
            return;
        }
        if self.sim.rng.chance(50.0) {
            region.disk.power_loss()
        } else {
            region.disk.kill()
        }
        (region.machine.member, region.machine.sync_job) = (None, None);
        self.sim.calls[index].clear();
        self.sim.restart_after(index, self.sim.rng.between(ms(600), ms(1500)));
        self.report.crashes += 1;
    }
}

impl Frames for BundleScenario {
    fn on_send(&mut self, from: usize, to: usize, frame: Bytes) {
        self.trace_and_transmit(from, to, frame);
    }

    fn on_frame(&mut self, from: usize, to: usize, frame: Bytes) -> Vec<Outgoing> {
        self.receive(from, to, frame)
    }
}

impl Scenario for BundleScenario {
    fn on_event(&mut self, event: Event) {
        self.on_courier(event);
    }

    fn on_tick(&mut self, index: usize) {
        let ((now, wall_ms), mut out) = (self.clocks(index), Vec::new());
        let Machine { member, ticker, .. } = self.machine_mut(index);
        member.iter_mut().for_each(|member| ticker.poll(member, now, wall_ms, &mut out));
        self.follow_up(index, out);
        let outcome = self.machine_mut(index).truncate();
        self.synced(index, outcome, false);
    }

    fn on_flush(&mut self, index: usize) {
        let outcome = self.machine_mut(index).flush();
        self.synced(index, outcome, false);
    }
}

const BUSY: Duration = Duration::from_secs(15);
const SETTLE: Duration = Duration::from_secs(120);
const TIMING: Timing = Timing {
    request: (ms(5), ms(60)),
    fault: (ms(500), ms(4000)),
    flush: (ms(50), ms(400)),
    detection: (ms(10), ms(500)),
};
