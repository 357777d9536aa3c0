//! The state that every scenario has: time, randomness, the event queue, the network, open calls and the results.

use std::collections::BTreeMap;
use std::fmt::Arguments;
use std::time::Duration;

use super::call::Call;
use super::event_loop::{ClusterEvent, Planned};
use super::network::Network;
use super::schedule::Schedule;
use crate::layout::Layout;
use crate::report::Violation;
use crate::rng::Rng;
use crate::trace::Trace;

/// A simulated cluster without its nodes. `Event` is the scenario's own event type, and `About` its notes on a call.
pub(crate) struct Harness<Event, About> {
    pub rng: Rng,
    pub now: Duration,
    pub phase: Phase,
    pub layout: Layout,
    pub network: Network,
    /// Each node's unanswered calls, the oldest first.
    pub calls: Vec<Vec<Call<About>>>,
    pub(super) timing: Timing,
    pub(super) schedule: Schedule<Planned<Event>>,
    refused: BTreeMap<&'static str, u64>,
    violations: Vec<Violation>,
    trace: Trace,
}

/// The phase of a run.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Phase {
    /// Clients send requests, and faults are injected.
    Busy,
    /// No requests or faults start; those in progress end.
    Settling,
    /// Some clients run again, without faults.
    Calm,
}

/// The shortest and longest intervals at which the harness schedules recurring events.
#[derive(Clone, Copy)]
pub(crate) struct Timing {
    /// Between two requests to one node.
    pub request: (Duration, Duration),
    /// Between two faults.
    pub fault: (Duration, Duration),
    /// Between two flushes of one node.
    pub flush: (Duration, Duration),
    /// Until both ends notice that a connection is broken.
    pub detection: (Duration, Duration),
}

/// The part of a report that the harness collects.
pub(crate) struct Outcome {
    pub simulated: Duration,
    pub violations: Vec<Violation>,
    /// Error replies by code.
    pub refused: BTreeMap<&'static str, u64>,
    pub trace_hash: u128,
    pub trace: String,
}

impl<Event, About> Harness<Event, About> {
    pub(crate) fn new(rng: Rng, layout: Layout, network: Network, timing: Timing, keep_trace: bool) -> Self {
        Harness {
            rng,
            now: Duration::ZERO,
            phase: Phase::Busy,
            layout,
            network,
            calls: (0..layout.node_count()).map(|_| Vec::new()).collect(),
            timing,
            schedule: Schedule::new(),
            refused: BTreeMap::new(),
            violations: Vec::new(),
            trace: Trace::new(keep_trace),
        }
    }

    /// True while clients and faults are active.
    pub(crate) fn is_busy(&self) -> bool {
        self.phase == Phase::Busy
    }

    pub(crate) fn next_event_at(&self) -> Option<Duration> {
        self.schedule.next_at()
    }

    /// Schedules one of the scenario's events.
    pub(crate) fn after(&mut self, delay: Duration, event: Event) {
        self.schedule.plan(self.now + delay, Planned::Scenario(event));
    }

    /// Schedules an event that the harness handles.
    pub(crate) fn plan(&mut self, delay: Duration, event: ClusterEvent) {
        self.schedule.plan(self.now + delay, Planned::Cluster(event));
    }

    /// Schedules a harness event at a random time within an interval.
    pub(crate) fn plan_within(&mut self, (least, most): (Duration, Duration), event: ClusterEvent) {
        self.plan(self.rng.between(least, most), event);
    }

    /// Counts an error that a client has received.
    pub(crate) fn count_refusal(&mut self, code: &'static str) {
        *self.refused.entry(code).or_default() += 1;
    }

    /// Adds a line to the trace.
    pub(crate) fn note(&mut self, line: Arguments<'_>) {
        self.trace.line(self.now, line);
    }

    /// Reports a broken invariant. The limit is per checker, so that a noisy checker cannot hide another.
    pub(crate) fn violation(&mut self, checker: &'static str, what: String) {
        self.note(format_args!("VIOLATION {checker}: {what}"));
        if self.violations.iter().filter(|violation| violation.checker == checker).count() < VIOLATIONS_MAX {
            self.violations.push(Violation { checker, what: format!("at {:?}: {what}", self.now) });
        }
    }

    /// Reports the findings of a checker that is a pure function.
    pub(crate) fn violations(&mut self, found: Vec<Violation>) {
        found.into_iter().for_each(|Violation { checker, what }| self.violation(checker, what));
    }

    pub(crate) fn finish(self) -> Outcome {
        let (trace_hash, trace) = self.trace.finish();
        Outcome { simulated: self.now, violations: self.violations, refused: self.refused, trace_hash, trace }
    }
}

pub(crate) const fn ms(ms: u64) -> Duration {
    Duration::from_millis(ms)
}

const VIOLATIONS_MAX: usize = 50;
