//! Forwarded writes that the primary cannot execute at once: they are long, or they wait for a locked key.
//!
//! A long request runs on a snapshot like a local client's. A parked request has not been executed, and is handled
//! again when keys are unlocked; to the rest of the protocol that is a delay of the network. Meanwhile the primary's
//! heartbeats say that it is blocked, so that the senders' timeouts do not run.
//!
//! A transaction over several primaries keeps its locks while it runs on a snapshot, and releases them when it is parked.

use std::collections::{BTreeMap, BTreeSet};

use lc_core::NodeId;
use lc_db::{Again, Error, Reply, Txn};
use lc_repl::Time;

use super::{Executed, Execution, Origin, Primary, Stage};
use crate::Outgoing;
use crate::member::Member;
use crate::member::failover::heartbeats::Delays;
use crate::member::forwarding::Forwarding;
use crate::member::forwarding::routes::Route;
use crate::member::forwarding::sender::request_bytes;
use crate::member::slices::jobs::Task;
use crate::member::slices::key_set::Keys;
use crate::member::slices::long_write::{Attempts, LongWrite};
use crate::wire::WriteRequest;

/// The sending node, its process, and the request's number, which gives the order of a pipeline.
pub(super) type RequestId = (NodeId, u64, u64);

#[derive(Default)]
pub(in crate::member::forwarding) struct LongRequests {
    running: BTreeSet<RequestId>,
    parked: BTreeMap<RequestId, Parked>,
    parked_bytes: usize,
    /// The member's unlock count and the time when the last pass over the parked requests began.
    passed: (u64, Time),
    /// The request at which an unfinished pass continues.
    next: Option<RequestId>,
    /// The time of the last look at these requests, if there were any.
    busy_at: Option<Time>,
}

struct Parked {
    route: Route,
    request: WriteRequest,
    bytes: usize,
    attempts: Attempts,
}

/// A forwarded write that runs on a snapshot.
struct LongRequest {
    origin: Origin,
    request: WriteRequest,
    again: Option<Again>,
    execution: Execution,
}

impl Task for LongRequest {
    fn run(&mut self, txn: &mut Txn<'_>) -> Result<Reply, Error> {
        self.execution.run(txn, &self.request, self.again.as_ref())
    }

    fn finish(
        self: Box<Self>,
        member: &mut Member,
        moment: (Time, u64),
        write: &mut LongWrite,
        out: &mut Vec<Outgoing>,
    ) {
        member.finish_long_request(moment, write, *self, out);
    }
}

impl LongRequests {
    pub(super) fn is_empty(&self) -> bool {
        self.running.is_empty() && self.parked.is_empty()
    }

    fn has(&self, id: &RequestId) -> bool {
        self.running.contains(id) || self.parked.contains_key(id)
    }

    /// False if there is not enough capacity.
    fn park(&mut self, route: Route, id: u64, request: &WriteRequest, attempts: Attempts) -> bool {
        let bytes = request_bytes(&request.write) + size_of::<Parked>();
        let fits = self.parked_bytes + bytes <= PARKED_BYTES_MAX;
        if fits {
            self.parked_bytes += bytes;
            self.parked
                .insert((route.node, request.asker, id), Parked { route, request: request.clone(), bytes, attempts });
        }
        fits
    }
}

impl Primary {
    /// Returns a request to the lock queue if it is parked.
    pub(in crate::member::forwarding) fn unpark(&mut self, origin: &Origin) -> bool {
        let Some(parked) = self.long.parked.remove(&origin.request_id()) else { return false };
        self.long.parked_bytes -= parked.bytes;
        self.set_queued(origin, parked.request.attempt);
        true
    }

    pub(in crate::member::forwarding) fn is_long_request(&self, origin: &Origin) -> bool {
        self.long.running.contains(&origin.request_id())
    }

    pub(in crate::member::forwarding) fn is_parked_request(&self, origin: &Origin) -> bool {
        self.long.parked.contains_key(&origin.request_id())
    }

    /// Takes a retry of a running or parked request, or a request that has to follow one. Returns whether it was taken.
    pub(super) fn waits_for_long_request(&mut self, route: Route, id: u64, request: &WriteRequest) -> bool {
        let (long, of_sender) = (&mut self.long, |id| (route.node, request.asker, id));
        if long.is_empty() {
            return false;
        }
        if let Some(parked) = long.parked.get_mut(&of_sender(id)) {
            // The later attempt may cancel a blocking command.
            if request.attempt > parked.request.attempt {
                (parked.route, parked.request) = (route, request.clone());
            }
            return true;
        }
        let follows = request.after.is_some_and(|after| long.has(&of_sender(after)));
        long.running.contains(&of_sender(id)) || follows && long.park(route, id, request, Attempts::default())
    }

    fn park_or_refuse(
        &mut self,
        origin: &Origin,
        request: &WriteRequest,
        attempts: Attempts,
    ) -> Option<Result<Executed, Error>> {
        let is_parked = self.long.park(origin.route, origin.id, request, attempts);
        if is_parked {
            self.forget_state(origin);
        }
        (!is_parked).then(|| Err(lc_crdt::RowError::Locked.into()))
    }
}

impl Forwarding {
    /// Whether forwarded writes run on a snapshot, or wait for locked keys.
    pub(in crate::member) fn has_long_requests(&self) -> bool {
        !self.primary.long.is_empty()
    }
}

impl Member {
    /// Like [`Member::execute`]. `None`: the request is running on a snapshot, or is parked.
    pub(in crate::member::forwarding) fn execute_or_continue_later(
        &mut self,
        (now, wall_ms): (Time, u64),
        origin: &Origin,
        (request, again): (&WriteRequest, Option<&Again>),
        mut attempts: Attempts,
    ) -> Option<Result<Executed, Error>> {
        if request.write.watched_here(Some(&self.tables)).any(|(key, ..)| self.records.locked.has_any(Keys::One(key))) {
            return self.exchange.forwarding.primary.park_or_refuse(origin, request, attempts);
        }
        match self.execute((now, wall_ms), origin, (request, again), Stage::Start(&mut attempts)) {
            Err(error) if error.is_locked() => {
                if self.records.is_remote {
                    self.fetch_heads(&request.write.keys());
                }
                self.exchange.forwarding.primary.park_or_refuse(origin, request, attempts)
            }
            outcome => outcome.transpose(),
        }
    }

    pub(super) fn start_long_request(
        &mut self,
        mut write: Box<LongWrite>,
        origin: &Origin,
        (request, again): (&WriteRequest, Option<&Again>),
    ) {
        let execution = self.execution_of(origin, request);
        write.attempt = execution.attempt;
        self.exchange.forwarding.primary.forget_state(origin);
        self.exchange.forwarding.primary.long.running.insert(origin.request_id());
        let task = LongRequest { origin: origin.clone(), request: request.clone(), again: again.cloned(), execution };
        self.slices.add_long_job(write, Box::new(task));
    }

    /// Commits and answers a request that has run on a snapshot. All conditions for executing it are checked again.
    fn finish_long_request(
        &mut self,
        moment: (Time, u64),
        write: &mut LongWrite,
        LongRequest { origin, request, again, execution }: LongRequest,
        out: &mut Vec<Outgoing>,
    ) {
        self.exchange.forwarding.primary.long.running.remove(&origin.request_id());
        let (attempt, before) = (write.attempt, self.last_dot());
        let outcome = self.commit_within(moment.0, attempt, |member| {
            member.execute(moment, &origin, (&request, again.as_ref()), Stage::Commit(write, execution))
        });
        self.end_long_write(write);
        let outcome = match outcome {
            Err(error) if write.is_partly_committed() => {
                Some(Ok(Executed::without_write(Reply::Error(LongWrite::interrupted(&error)))))
            }
            Err(_) if write.was_killed => Some(Ok(Executed::without_write(Reply::Error(Error::script_killed())))),
            Err(error) if error.is_locked() => {
                self.exchange.forwarding.primary.park_or_refuse(&origin, &request, write.take_attempts())
            }
            outcome => outcome.transpose(),
        };
        match outcome {
            Some(Ok(executed)) => self.exchange.forwarding.primary.finish(origin, executed),
            Some(Err(why)) => self.exchange.forwarding.primary.refuse(
                &self.settings,
                &self.tables,
                &origin,
                &request,
                &why.to_string(),
                out,
            ),
            None => {}
        }
        self.finish_long_attempt(moment.0, attempt, self.last_dot() != before || write.is_partly_committed(), out);
        self.send_outcomes(out);
        self.resume_parked(moment, out);
    }

    /// Stops the timeouts of requests to this node while any of them runs long, also of those that it has sent to itself.
    fn delay_senders(&mut self, now: Time) {
        let is_busy = self.exchange.forwarding.has_long_requests() || self.exchange.answers.has_long_answers();
        let long = &mut self.exchange.forwarding.primary.long;
        self.failover.leases.set_busy(is_busy);
        if let Some(since) = std::mem::replace(&mut long.busy_at, is_busy.then_some(now)) {
            self.exchange.forwarding.delay(&Delays::of(self.settings.node, now.saturating_sub(since)));
        }
    }

    /// Handles the parked requests again, in order, if keys have been unlocked or some time has passed.
    pub(in crate::member) fn resume_parked(&mut self, (now, wall_ms): (Time, u64), out: &mut Vec<Outgoing>) {
        self.delay_senders(now);
        let (unlocks, long) = (self.slices.unlock_count(), &mut self.exchange.forwarding.primary.long);
        let is_due = long.passed.0 != unlocks || now >= long.passed.1 + PASS_INTERVAL;
        if long.parked.is_empty() || long.next.is_none() && !is_due {
            return;
        }
        let from = long.next.take().unwrap_or_else(|| {
            long.passed = (unlocks, now);
            (NodeId(0), 0, 0)
        });
        let mut ids: Vec<RequestId> = long.parked.range(from..).map(|(id, _)| *id).take(RESUMED_AT_ONCE + 1).collect();
        long.next = ids.get(RESUMED_AT_ONCE).copied();
        ids.truncate(RESUMED_AT_ONCE);
        let work_max = self.settings.slices.map(|slices| self.records.work_done() + slices.entry_rows_max);
        for id in ids {
            if work_max.is_some_and(|work_max| self.records.work_done() > work_max) {
                self.exchange.forwarding.primary.long.next = Some(id);
                return;
            }
            let parked = self.exchange.forwarding.primary.long.parked.get(&id);
            if parked.is_some_and(|parked| parked.attempts.is_long() && self.must_wait_to_begin(&parked.attempts)) {
                continue;
            }
            let long = &mut self.exchange.forwarding.primary.long;
            let Some(Parked { route, mut request, bytes, attempts }) = long.parked.remove(&id) else { continue };
            // Its client may be gone by now, so a blocking command pops only after a confirmation.
            request.write.has_waited |= request.write.is_blocking();
            long.parked_bytes -= bytes;
            self.on_request((now, wall_ms), (route, id.2), &request, attempts, out);
        }
    }
}

/// Further requests are refused, and their senders retry them.
const PARKED_BYTES_MAX: usize = 16 << 20;
/// A few milliseconds.
const RESUMED_AT_ONCE: usize = 512;
const PASS_INTERVAL: Time = Time::from_millis(100);
