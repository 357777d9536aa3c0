//! Monitoring queries that a node sends to all its peers. They carry counts and settings, never keys or values.
//!
//! ```text
//! 25  number varint, topic byte, JSON: the rest     a query
//! 26  number varint, JSON: the rest                 its response
//! ```

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use lc_core::Level;
use lc_member::Label;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::control_plane::is_reachable;
use crate::peers::{PeerRequest, Requester, Tag};
use crate::{CommandCounts, Node, Peer, task};

/// Answers a query of [`Node::query_monitors`] at a time, Unix ms.
/// It runs on the task that receives frames, so it must not wait.
pub type Monitor = Box<dyn Fn(&[u8], u64) -> Option<Value> + Send + Sync>;

/// One peer's response.
#[derive(Clone, Debug)]
pub struct PeerResponse<T> {
    /// The peer's id.
    pub node: u16,
    /// The peer's region.
    pub region: String,
    /// `None` if the peer is unreachable, runs an earlier release or did not respond in time.
    pub body: Option<T>,
}

impl Node {
    /// Sets the function that answers the peers' [`Node::query_monitors`]. Later calls have no effect.
    pub fn set_monitor(&self, monitor: Monitor) {
        let _ = self.monitor.set(monitor);
    }

    /// Sends a query to the monitor of every peer, and waits up to two seconds. Safe to cancel.
    pub async fn query_monitors<T: DeserializeOwned>(&self, query: &impl Serialize) -> Vec<PeerResponse<T>> {
        self.query_peers(MONITOR_TOPIC, &serde_json::to_vec(query).unwrap_or_default()).await
    }

    /// Every peer's [`Node::command_counts`]. Safe to cancel.
    pub(crate) async fn query_command_counts(&self) -> Vec<PeerResponse<BTreeMap<String, CommandCounts>>> {
        self.query_peers(COUNTS_TOPIC, b"").await
    }

    /// What delays each peer's erasures. Safe to cancel.
    pub(crate) async fn query_erasure_delays(&self) -> Vec<PeerResponse<crate::erasure::Delays>> {
        self.query_peers(ERASURE_TOPIC, b"").await
    }

    /// Every peer's [`Node::load`]. Safe to cancel.
    pub(crate) async fn query_loads(&self) -> Vec<PeerResponse<crate::routing::Load>> {
        self.query_peers(LOAD_TOPIC, b"").await
    }

    /// Tells every peer that this node has a consumer of a change feed. Safe to cancel.
    pub(crate) async fn report_feed_use(&self) {
        self.query_peers::<Value>(FEED_TOPIC, b"").await;
    }

    /// The [`Node::session_progress`] of these peers. Safe to cancel.
    pub(crate) async fn query_session_progress(
        &self,
        peers: &[Peer],
        limit: Duration,
        wanted: &[(u16, u64)],
    ) -> Vec<PeerResponse<crate::admin::sessions::Progress>> {
        self.query_some(peers, limit, SESSION_TOPIC, &serde_json::to_vec(wanted).unwrap_or_default()).await
    }

    async fn query_peers<T: DeserializeOwned>(&self, topic: u8, query: &[u8]) -> Vec<PeerResponse<T>> {
        self.query_some(&self.known().peers, TIMEOUT, topic, query).await
    }

    pub(crate) async fn query_some<T: DeserializeOwned>(
        &self,
        peers: &[Peer],
        limit: Duration,
        topic: u8,
        query: &[u8],
    ) -> Vec<PeerResponse<T>> {
        let body = [&[topic], query].concat();
        let send = |to: u16| {
            let request = PeerRequest { to, tag: Tag::Query, body: &body, label: Label::Metadata, timeout: limit };
            if self.links.speaks(to, Level::CONSENSUS) { request.send(self) } else { None }
        };
        let pending: Vec<_> = peers.iter().map(|peer| send(peer.node_id)).collect();
        let mut responses = Vec::new();
        for (peer, pending) in peers.iter().zip(pending) {
            let bytes = if let Some(pending) = pending { pending.wait().await } else { None };
            let body = bytes.and_then(|bytes| serde_json::from_slice(&bytes).ok());
            responses.push(PeerResponse { node: peer.node_id, region: peer.region.clone(), body });
        }
        responses
    }
}

/// Waits until a version of the catalogue is in force on every reachable peer, for up to two seconds. Safe to cancel.
pub(crate) async fn wait_for_version(node: &Node, version: u64) {
    let peers: Vec<Peer> = node.known().peers.iter().filter(|peer| is_reachable(node, peer.node_id)).cloned().collect();
    node.query_some::<Value>(&peers, TIMEOUT, CATALOGUE_TOPIC, version.to_string().as_bytes()).await;
}

pub(crate) fn on_request(node: &Arc<Node>, (requester, body): (Requester, Bytes)) {
    if body.first().copied().is_some_and(crate::audit::is_audit_topic) {
        let node = node.clone();
        task::spawn(async move { send_response(&node, requester, crate::audit::respond(node.clone(), body).await) });
        return;
    }
    let response = match body.split_first() {
        Some((&COUNTS_TOPIC, _)) => serde_json::to_value(node.command_counts()).ok(),
        Some((&CATALOGUE_TOPIC, version)) => {
            let (node, version) = (node.clone(), serde_json::from_slice(version).unwrap_or(0));
            task::spawn(async move {
                node.control_plane.wait_for(version).await;
                send_response(&node, requester, None);
            });
            return;
        }
        Some((&ERASURE_TOPIC, _)) => serde_json::to_value(node.erasing.delays()).ok(),
        Some((&FEED_TOPIC, _)) => {
            node.note_feed_use();
            None
        }
        Some((&LOAD_TOPIC, _)) => serde_json::to_value(node.load()).ok(),
        Some((&SESSION_TOPIC, query)) => serde_json::to_value(node.session_progress(query)).ok(),
        Some((&MONITOR_TOPIC, query)) => node.monitor.get().and_then(|monitor| monitor(query, node.wall_ms())),
        _ => None,
    };
    send_response(node, requester, response);
}

fn send_response(node: &Node, requester: Requester, response: Option<Value>) {
    requester.reply(node, response.unwrap_or_default().to_string().as_bytes(), Label::Metadata);
}

const COUNTS_TOPIC: u8 = 0;
const MONITOR_TOPIC: u8 = 1;
const LOAD_TOPIC: u8 = 2;
const ERASURE_TOPIC: u8 = 3;
const SESSION_TOPIC: u8 = 4;
const CATALOGUE_TOPIC: u8 = 5;
const FEED_TOPIC: u8 = 16;
/// Several of the longest round trips.
const TIMEOUT: Duration = Duration::from_secs(2);
