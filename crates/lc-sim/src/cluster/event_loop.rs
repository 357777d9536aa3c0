//! The event loop, and the recurring events of every cluster: requests, faults, ticks, syncs and flushes.

use std::time::Duration;

use super::{Calls, InFlight, Links, Scenario, ms, slices};

/// An entry of the event queue.
pub(super) enum Planned<Event> {
    Cluster(ClusterEvent),
    Scenario(Event),
}

/// An event that the harness handles. An event with a `life` is ignored once its node has restarted.
pub(crate) enum ClusterEvent {
    Request { index: usize },
    NextFault,
    Start { index: usize },
    Tick { index: usize, life: u64 },
    SyncDone { index: usize, life: u64 },
    Flush { index: usize, life: u64 },
    Frame(InFlight),
    Heal { from: usize, to: usize },
    Connect,
    Down { a: usize, b: usize, connection: u64 },
}

/// Runs a scenario's events in the order of simulated time.
pub(crate) trait EventLoop: Scenario {
    /// Handles all events up to and including `end`.
    fn advance_to(&mut self, end: Duration) {
        while let Some((at, event)) = self.harness_mut().schedule.next(end) {
            self.harness_mut().now = at;
            match event {
                Planned::Cluster(event) => dispatch(self, event),
                Planned::Scenario(event) => self.on_event(event),
            }
        }
        self.harness_mut().now = end;
    }

    /// Starts a node, unless it is running or permanently lost.
    fn start(&mut self, index: usize) {
        let machine = self.machine(index);
        if machine.member.is_none() && !machine.lost {
            self.boot(index);
        }
    }

    /// Schedules the ticks and flushes of a node that has started. A failed start is a violation.
    fn started(&mut self, index: usize, outcome: Result<(), lc_member::Error>) {
        let life = self.machine(index).life;
        let sim = self.harness_mut();
        sim.note(format_args!("{index} starts"));
        match outcome {
            Ok(()) => {
                sim.plan(ms(1), ClusterEvent::Tick { index, life });
                sim.plan_within(sim.timing.flush, ClusterEvent::Flush { index, life });
            }
            Err(error) => sim.violation("start", format!("{index}: {error}")),
        }
    }

    /// Begins a sync if the member needs one and none is in progress.
    fn sync_soon(&mut self, index: usize) {
        let machine = self.machine_mut(index);
        let Some(member) = machine.member.as_mut().filter(|_| machine.sync_job.is_none()) else { return };
        machine.sync_job = member.begin_sync();
        if machine.sync_job.is_some() {
            let (life, takes) = (machine.life, self.sync_takes(index));
            self.harness_mut().plan(takes, ClusterEvent::SyncDone { index, life });
        }
    }
}

impl<S: Scenario> EventLoop for S {}

fn dispatch(scenario: &mut impl Scenario, event: ClusterEvent) {
    let (timing, is_busy) = (scenario.harness().timing, scenario.harness().is_busy());
    match event {
        ClusterEvent::Request { index } if is_busy => {
            scenario.harness_mut().plan_within(timing.request, event);
            scenario.on_request(index);
        }
        ClusterEvent::NextFault if is_busy => {
            scenario.harness_mut().plan_within(timing.fault, event);
            scenario.on_fault();
        }
        ClusterEvent::Tick { index, life } if scenario.machine(index).is_running(life) => {
            if scenario.machine(index).settings.slices.is_some() {
                slices::advance(scenario, index);
            }
            // Commands on moving slots wait like those on locked keys.
            if scenario.machine(index).settings.slices.is_some() || scenario.machine(index).tables.shard().is_some() {
                scenario.retry_long_commands(index);
            }
            scenario.on_tick(index);
            scenario.harness_mut().plan(TICK, event);
        }
        ClusterEvent::Flush { index, life } if scenario.machine(index).is_running(life) => {
            scenario.on_flush(index);
            scenario.harness_mut().plan_within(timing.flush, event);
        }
        ClusterEvent::Request { .. }
        | ClusterEvent::NextFault
        | ClusterEvent::Tick { .. }
        | ClusterEvent::Flush { .. } => {}
        ClusterEvent::Start { index } => scenario.start(index),
        ClusterEvent::SyncDone { index, .. } if scenario.disk_hangs(index) => {
            scenario.harness_mut().plan(ms(50), event)
        }
        ClusterEvent::SyncDone { index, life } => finish_sync(scenario, index, life),
        ClusterEvent::Frame(frame) => scenario.arrive(frame),
        ClusterEvent::Heal { from, to } => scenario.harness_mut().network.set_cut(from, to, false),
        ClusterEvent::Connect => {
            scenario.connect_all();
            scenario.harness_mut().plan_within((ms(20), ms(400)), event);
        }
        ClusterEvent::Down { a, b, connection } => scenario.disconnect(a, b, connection),
    }
}

fn finish_sync(scenario: &mut impl Scenario, index: usize, life: u64) {
    let (failures, (now, _)) = (scenario.disk_failures(index), scenario.clocks(index));
    let machine = scenario.machine_mut(index);
    if machine.life != life {
        return;
    }
    let (Some(member), Some(job)) = (&mut machine.member, machine.sync_job.take()) else { return };
    let mut out = Vec::new();
    let outcome = member.finish_sync(now, job.run(), &mut out).map(drop);
    let is_excused = scenario.disk_failures(index) > failures;
    scenario.synced(index, outcome, is_excused);
    scenario.send(index, out);
    scenario.retry_writes(index);
    scenario.serve(index);
    scenario.sync_soon(index);
}

/// A member that is not busy skips some of these ticks: see `ticker.rs`.
const TICK: Duration = lc_member::Pace::Busy.interval();
