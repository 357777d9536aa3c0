//! The requests and connections of each node, for drains and canaries.

use std::time::Duration;

use lc_route::{Outcomes, Requests};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use crate::{Node, PeerResponse};

/// What a node answers when a peer asks for its load.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Load {
    /// The requests since the node started.
    pub requests: Requests,
    /// The open Redis connections.
    pub connections: u64,
    /// Whether the node knows that it is drained, and has had no request for a while.
    pub is_idle: bool,
    /// The requests of the canary's current step, if this node judges a canary.
    pub canary_requests: Option<u64>,
}

/// The parts of a node's load that only routing counts.
#[derive(Default)]
pub(crate) struct Usage {
    /// The requests that gateways have reported.
    pub application: Mutex<Outcomes>,
    /// While the node is drained: its number of requests, and when that last changed.
    pub(super) last_request: Mutex<Option<(u64, Duration)>>,
    pub(super) canary_requests: Mutex<Option<u64>>,
}

impl Node {
    pub(crate) fn load(&self) -> Load {
        let usage = &self.routing.usage;
        let mut requests = Requests { application: *usage.application.lock(), ..Requests::default() };
        for counts in self.command_counts().values() {
            requests.commands.total += counts.succeeded + counts.failed;
            requests.commands.failed += counts.failed;
        }
        let mut faster = 0;
        for (bound_s, up_to) in self.latency_buckets() {
            requests.durations.insert((bound_s * 1e6).round() as u64, up_to - std::mem::replace(&mut faster, up_to));
        }
        let is_quiet = |(count, at): (u64, Duration)| count == total(&requests) && self.now() >= at + IDLE_AFTER;
        let is_idle = usage.last_request.lock().is_some_and(is_quiet);
        let connections = self.clients.all().iter().filter(|client| client.is_redis()).count() as u64;
        Load { requests, connections, is_idle, canary_requests: *usage.canary_requests.lock() }
    }

    /// Keeps a drain of this region from completing for a moment, because a gateway still has requests.
    pub fn report_activity(&self) {
        *self.routing.usage.last_request.lock() = None;
    }

    /// The load of every node, this one included. Safe to cancel.
    pub(crate) async fn loads(&self) -> Vec<PeerResponse<Load>> {
        let mut loads = self.query_loads().await;
        loads.push(PeerResponse {
            node: self.config.node_id,
            region: self.config.region.clone(),
            body: Some(self.load()),
        });
        loads
    }
}

pub(super) fn total(requests: &Requests) -> u64 {
    requests.commands.total + requests.application.total
}

pub(super) const IDLE_AFTER: Duration = Duration::from_secs(2);
