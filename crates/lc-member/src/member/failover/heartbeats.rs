//! Lease heartbeats that continue while one long operation blocks the member.
//!
//! The leases have a lock of their own, which is never held for long. The member publishes everything that a heartbeat depends on ([`Terms`]) whenever
//! it changes, and sends the heartbeats with its ticks. A second thread hands in the peers' heartbeats, and sends this node's while the ticks are late
//! and the member makes progress. To its peers, a blocked node therefore looks like one that is late in learning the catalogue.
//!
//! Two rules keep this safe:
//!
//! - The member stops promising a peer in the same critical section in which it finds that its promise has expired. Only then does it fence the peer.
//! - The lease is checked against the latest time that either thread has seen, so a long write is checked again at its end.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use lc_core::NodeId;
use lc_repl::Time;
use parking_lot::{MappedMutexGuard, Mutex, MutexGuard};

use super::leases::{LeaseHeartbeat, Leases};
use crate::{Outgoing, Pace, wire};

/// A member's leases, usable without the member. Clones share their state.
#[derive(Clone)]
pub struct Heartbeats(Arc<Shared>);

struct Shared {
    state: Mutex<State>,
    rows: Progress,
    /// True if `State::delays` is not empty.
    has_delays: AtomicBool,
}

/// A flag by which a long operation shows that it is not stuck.
#[derive(Clone, Default)]
pub(crate) struct Progress(Arc<AtomicBool>);

impl Progress {
    /// Cheap enough for every row: the flag is written once per look of the heartbeat thread.
    #[inline]
    pub(crate) fn note(&self) {
        if !self.0.load(Ordering::Relaxed) {
            self.0.store(true, Ordering::Relaxed);
        }
    }
}

/// The member's state that heartbeats depend on.
#[derive(Default)]
pub(crate) struct Terms {
    /// The round in which this node may be replaced.
    pub round: u64,
    /// The same for each peer.
    pub rounds: BTreeMap<NodeId, u64>,
    /// The peers that get no promises.
    pub refused: BTreeSet<NodeId>,
    /// False if no table needs leases, or this node must be silent.
    pub sends: bool,
    /// False if this node must ignore its peers.
    pub listens: bool,
    /// True if the format level lets a heartbeat say that its sender is blocked.
    pub reports_blocking: bool,
}

/// Time in which nodes were blocked. It does not count towards timeouts: the answer that is waited for could not be sent or read.
#[derive(Default)]
pub(crate) struct Delays {
    pub own: Time,
    peers: BTreeMap<NodeId, Time>,
}

impl Delays {
    /// One node was blocked for this long.
    pub(crate) fn of(node: NodeId, delay: Time) -> Delays {
        Delays { own: Time::ZERO, peers: BTreeMap::from([(node, delay)]) }
    }

    /// The delay of a request to these peers.
    pub(crate) fn with(&self, peers: impl IntoIterator<Item = NodeId>) -> Time {
        peers.into_iter().filter_map(|peer| self.peers.get(&peer).copied()).fold(self.own, Time::max)
    }
}

#[derive(Default)]
struct State {
    leases: Leases,
    terms: Terms,
    /// The latest time that any caller has passed.
    now: Time,
    ticked_at: Option<Time>,
    /// The member's next tick is due within this time.
    tick_interval: Time,
    /// When rows were last used, and when a script last took a step.
    rows_at: Time,
    script_at: Time,
    blocked_at: Option<Time>,
    /// True while forwarded writes wait for a long write here.
    is_busy: bool,
    peers: BTreeMap<NodeId, Peer>,
    delays: Delays,
}

#[derive(Default)]
struct Peer {
    /// `sent` of its newest heartbeat.
    newest: (u64, u64),
    blocked_at: Option<Time>,
}

impl Heartbeats {
    pub(crate) fn new(process: u64, rows: Progress) -> Heartbeats {
        let state = Mutex::new(State { leases: Leases::of_process(process), ..State::default() });
        Heartbeats(Arc::new(Shared { state, rows, has_delays: AtomicBool::new(false) }))
    }

    /// Takes a peer's frame if it is a heartbeat. Returns false for every other frame, which must go to the member.
    pub fn receive(&self, now: Time, from: NodeId, frame: &Bytes) -> bool {
        wire::decode_lease(frame).map(|heartbeat| self.heard(now, from, &heartbeat)).is_some()
    }

    /// Sends the heartbeats of a member that is blocked but not stuck. `script_ran`: a script has taken steps since the last call. Returns the
    /// interval between calls.
    pub fn stand_in(&self, now: Time, script_ran: bool, out: &mut Vec<Outgoing>) -> Time {
        let mut state = self.0.state.lock();
        state.now = state.now.max(now);
        if self.0.rows.0.swap(false, Ordering::Relaxed) {
            state.rows_at = now;
        }
        if script_ran {
            state.script_at = now;
        }
        let blocked_after = BLOCKED_AFTER.max(state.tick_interval + TICK_LATE_MAX);
        let Some(ticked_at) = state.ticked_at.filter(|at| now >= *at + blocked_after) else {
            let needs_lease = state.terms.sends && !state.terms.rounds.is_empty();
            return if needs_lease { LOOK_EVERY } else { LOOK_EVERY.max(state.tick_interval) };
        };
        // A script has a time limit of its own.
        let alive_at = ticked_at.max(state.script_at);
        if now >= alive_at.max(state.rows_at) + STUCK_AFTER || now >= alive_at + BLOCKED_MAX {
            return LOOK_EVERY;
        }
        let counted_until = state.blocked_at.replace(now).unwrap_or_default().max(ticked_at);
        state.delays.own += now.saturating_sub(counted_until).min(DELAY_STEP_MAX);
        self.0.has_delays.store(true, Ordering::Relaxed);
        state.send(now, true, out);
        LOOK_EVERY_BLOCKED
    }

    /// True if this node or the peer was blocked lately, so that frames may be piling up at the peer.
    pub fn was_blocked_lately(&self, peer: NodeId) -> bool {
        let state = self.0.state.lock();
        let blocked_at = state.peers.get(&peer).and_then(|peer| peer.blocked_at).max(state.blocked_at);
        state.terms.reports_blocking && blocked_at.is_some_and(|at| state.now < at + BACKLOG_LASTS)
    }

    /// Counts the time since the last tick as a delay of the requests to a peer, because its link is busy with earlier frames.
    pub(crate) fn note_slow_link(&self, now: Time, peer: NodeId) {
        let mut state = self.0.state.lock();
        let delay = now.saturating_sub(state.ticked_at.unwrap_or(now)).min(DELAY_STEP_MAX);
        *state.delays.peers.entry(peer).or_default() += delay;
        self.0.has_delays.store(true, Ordering::Relaxed);
    }

    /// The leases, locked. Never call the member while holding them.
    pub(crate) fn lock(&self) -> MappedMutexGuard<'_, Leases> {
        MutexGuard::map(self.0.state.lock(), |state| &mut state.leases)
    }

    /// True if this node holds its lease at `now`, and at any later time that is known here.
    pub(crate) fn holds(&self, now: Time) -> bool {
        let state = self.0.state.lock();
        state.leases.holds(now.max(state.now))
    }

    pub(crate) fn publish(&self, terms: Terms) {
        self.0.state.lock().terms = terms;
    }

    /// Notes that the member is not blocked, and sends the heartbeats that are due.
    pub(crate) fn tick(&self, now: Time, out: &mut Vec<Outgoing>) {
        let mut state = self.0.state.lock();
        state.ticked_at = Some(now);
        let is_busy = state.is_busy;
        state.send(now, is_busy, out);
    }

    pub(crate) fn set_pace(&self, pace: Pace) {
        self.0.state.lock().tick_interval = pace.interval();
    }

    /// While this is set, heartbeats say that the node is blocked, so that the timeouts of forwarded writes do not run.
    pub(crate) fn set_busy(&self, is_busy: bool) {
        self.0.state.lock().is_busy = is_busy;
    }

    /// Stops making promises to a peer, if the last one has expired and `may_fence` agrees. Returns true if the member may now fence the peer.
    pub(crate) fn begin_fence(&self, now: Time, node: NodeId, may_fence: impl FnOnce(&Leases) -> bool) -> bool {
        let mut state = self.0.state.lock();
        let fences = !state.leases.stands_by(now, node) && may_fence(&state.leases);
        if fences {
            state.terms.refused.insert(node);
        }
        fences
    }

    pub(crate) fn heard(&self, now: Time, from: NodeId, heartbeat: &LeaseHeartbeat) {
        let mut state = self.0.state.lock();
        let State { leases, terms, peers, delays, .. } = &mut *state;
        if !terms.listens || !terms.rounds.contains_key(&from) {
            return;
        }
        let peer = peers.entry(from).or_default();
        if peer.newest.0 == heartbeat.sent.0 && heartbeat.sent.1 < peer.newest.1 {
            // A later heartbeat has overtaken this one.
            return;
        }
        if heartbeat.is_blocked {
            let since_last = leases.silent_for(now, from).unwrap_or_default();
            *delays.peers.entry(from).or_default() += since_last.min(DELAY_STEP_MAX);
            self.0.has_delays.store(true, Ordering::Relaxed);
            peer.blocked_at = Some(now);
        }
        peer.newest = heartbeat.sent;
        leases.heard(now, from, heartbeat, terms.round, terms.refused.contains(&from));
    }

    /// Takes the delays since the last call.
    pub(crate) fn take_delays(&self) -> Option<Delays> {
        if !self.0.has_delays.load(Ordering::Relaxed) {
            return None;
        }
        let mut state = self.0.state.lock();
        self.0.has_delays.store(false, Ordering::Relaxed);
        Some(std::mem::take(&mut state.delays))
    }
}

impl State {
    fn send(&mut self, now: Time, is_blocked: bool, out: &mut Vec<Outgoing>) {
        let State { leases, terms, .. } = self;
        if !terms.sends {
            return;
        }
        let round_of = |node| terms.rounds.get(&node).copied().unwrap_or_default();
        for (to, heartbeat) in leases.heartbeats(now, round_of, |node| terms.refused.contains(&node)) {
            let heartbeat = LeaseHeartbeat { is_blocked: is_blocked && terms.reports_blocking, ..heartbeat };
            out.push(Outgoing::metadata(to, wire::encode_lease(&heartbeat)));
        }
    }
}

/// No longer than the margin at the end of a lease, so the time that a long write is checked against is recent enough.
const LOOK_EVERY: Time = Time::from_millis(50);
const LOOK_EVERY_BLOCKED: Time = Time::from_millis(20);
/// A member is blocked if it has had no tick for this long, and its next tick is more than [`TICK_LATE_MAX`] late.
const BLOCKED_AFTER: Time = Time::from_millis(120);
const TICK_LATE_MAX: Time = Time::from_millis(70);
/// A large write has phases that use no rows, such as encoding, and a busy disk can take a second or two for one read.
const STUCK_AFTER: Time = Time::from_secs(3);
/// No command takes this long. An endless loop over rows must not keep the lease.
const BLOCKED_MAX: Time = Time::from_secs(60);
/// A longer gap is a partition or a pause of the whole process, which do count towards timeouts.
const DELAY_STEP_MAX: Time = Time::from_millis(500);
/// Enough to send and apply the largest entry, and the frames that have queued up behind it.
const BACKLOG_LASTS: Time = Time::from_secs(10);
