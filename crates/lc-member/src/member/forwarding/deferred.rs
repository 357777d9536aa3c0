//! Forwarded writes that reach a new primary just before it can begin.
//!
//! A refusal would cost the sender another round trip, so they wait here for a moment. To the rest of the protocol
//! this is a delay of the network.

use std::collections::VecDeque;

use lc_db::primary_of;
use lc_policy::{Primary, Tables};
use lc_repl::Time;

use super::routes::Route;
use crate::member::Member;
use crate::member::failover::promotion::FailoverState;
use crate::wire::WriteRequest;
use crate::{Outgoing, Settings};

/// The waiting requests, in the order of their arrival.
#[derive(Default)]
pub(super) struct Deferred {
    queue: VecDeque<Waiting>,
    bytes: usize,
    /// True while requests are taken from the queue.
    is_resuming: bool,
}

struct Waiting {
    route: Route,
    id: u64,
    request: WriteRequest,
    bytes: usize,
    until: Time,
}

impl Deferred {
    pub(super) fn is_empty(&self) -> bool {
        self.queue.is_empty()
    }
}

impl Member {
    /// Keeps a request for later if it is early, or if it may follow one that is. Returns whether it was kept.
    pub(super) fn defer(&mut self, now: Time, route: Route, id: u64, request: &WriteRequest) -> bool {
        let deferred = &self.exchange.forwarding.deferred;
        let follows = request.after.is_some() && !deferred.is_empty();
        // The client of a blocking pop may be gone after the wait, and its element would be lost.
        if deferred.is_resuming
            || !(follows || is_early(&self.settings, &self.tables, &self.failover, request))
            || request.write.takes()
        {
            return false;
        }
        let bytes = super::sender::request_bytes(&request.write) + size_of::<Waiting>();
        let deferred = &mut self.exchange.forwarding.deferred;
        let fits = deferred.bytes + bytes <= BYTES_MAX;
        if fits {
            deferred.bytes += bytes;
            deferred.queue.push_back(Waiting { route, id, request: request.clone(), bytes, until: now + WAIT_MAX });
        }
        fits
    }

    /// Handles the requests that are no longer early, or have waited long enough.
    pub(super) fn resume_deferred(&mut self, (now, wall_ms): (Time, u64), out: &mut Vec<Outgoing>) {
        let is_due = |member: &Member| {
            let first = member.exchange.forwarding.deferred.queue.front();
            first.is_some_and(|first| {
                now >= first.until || !is_early(&member.settings, &member.tables, &member.failover, &first.request)
            })
        };
        self.exchange.forwarding.deferred.is_resuming = true;
        while is_due(self)
            && let Some(waiting) = self.exchange.forwarding.deferred.queue.pop_front()
        {
            self.exchange.forwarding.deferred.bytes -= waiting.bytes;
            self.on_request((now, wall_ms), (waiting.route, waiting.id), &waiting.request, Default::default(), out);
        }
        self.exchange.forwarding.deferred.is_resuming = false;
    }
}

/// Longer than the largest round trip.
const WAIT_MAX: Time = Time::from_millis(400);
const BYTES_MAX: usize = 8 << 20;

/// True if this node has yet to learn that it is the primary, or still awaits the previous primary's last entry.
fn is_early(settings: &Settings, tables: &Tables, failover: &FailoverState, request: &WriteRequest) -> bool {
    let is_behind = request.target.is_some_and(|target| target.version > tables.version);
    if !is_behind && tables.homes().moving.is_empty() {
        return false;
    }
    let keys = request.write.routing_keys(tables);
    match primary_of(tables, &keys) {
        Ok(Primary::Node(node, _)) if node == settings.node => {
            !keys.iter().all(|key| failover.has_previous_writes(settings, tables, key))
        }
        _ => is_behind,
    }
}
