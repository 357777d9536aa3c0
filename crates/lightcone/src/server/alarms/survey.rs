//! What nodes ask each other for monitoring: their state and settings for alarms, and their counts for availability.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use lc_api::availability::{self, CountedNode, TableOutcomes};
use lc_node::{Node, PeerResponse};
use lc_watch::{Availability, Outcomes, PeerState, Reading, Window};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

/// This node's answers to its peers, and their last answers.
pub struct Survey {
    own: Mutex<NodeState>,
    peers: Mutex<Vec<PeerState>>,
    history: Mutex<Availability>,
}

#[derive(Serialize, Deserialize)]
#[serde(tag = "query", rename_all = "snake_case")]
enum Query {
    /// The response is a [`NodeState`].
    State,
    /// The response is a [`Window`].
    Availability { window_ms: u64 },
}

#[derive(Serialize, Deserialize)]
struct NodeState {
    refuses_writes: Option<String>,
    settings: BTreeMap<String, String>,
}

impl Survey {
    /// Starts to answer the peers' queries. `history` is what [`Survey::saved_history`] returned before a restart.
    pub fn open(node: &Arc<Node>, settings: BTreeMap<String, String>, history: &Value) -> Arc<Survey> {
        let survey = Arc::new(Survey {
            own: Mutex::new(NodeState { refuses_writes: None, settings }),
            peers: Mutex::default(),
            history: Mutex::new(Availability::deserialize(history).unwrap_or_default()),
        });
        let answering = survey.clone();
        node.set_monitor(Box::new(move |query, now_ms| match serde_json::from_slice(query).ok()? {
            Query::State => Some(json!(*answering.own.lock())),
            Query::Availability { window_ms } => Some(json!(answering.history.lock().within(now_ms, window_ms))),
        }));
        survey
    }

    /// Queries the peers' states until it is cancelled. A peer that does not respond has no state.
    pub async fn run(self: Arc<Survey>, node: Arc<Node>) {
        loop {
            tokio::time::sleep(INTERVAL).await;
            let responses = node.query_monitors::<NodeState>(&Query::State).await;
            let states = responses.into_iter().filter_map(|PeerResponse { node, region, body }| {
                body.map(|NodeState { refuses_writes, settings }| PeerState { node, region, refuses_writes, settings })
            });
            *self.peers.lock() = states.collect();
        }
    }

    /// Takes this node's state from a reading, and adds the settings and the peers' states to it.
    pub fn complete(&self, reading: &mut Reading) {
        let mut own = self.own.lock();
        own.refuses_writes.clone_from(&reading.refuses_writes);
        reading.settings = own.settings.clone();
        reading.peer_states = self.peers.lock().clone();
    }

    /// Adds the commands since the last call to the history.
    pub fn record_commands(&self, node: &Node) {
        let now_ms = node.right_ms();
        // Counted under the lock, so that concurrent calls record their counts in order.
        let mut history = self.history.lock();
        let counts = node.command_counts().into_iter();
        let counts = counts.map(|(table, of)| (table, Outcomes { succeeded: of.succeeded, failed: of.failed }));
        history.record(now_ms, counts.collect());
    }

    /// The history for the data directory.
    pub fn saved_history(&self) -> Value {
        json!(*self.history.lock())
    }

    /// Sums the commands of all nodes that respond. Safe to cancel.
    pub async fn availability(&self, node: &Node, window_ms: u64) -> availability::Availability {
        self.record_commands(node);
        let (now_ms, config) = (node.right_ms(), node.config());
        let body = Some(self.history.lock().within(now_ms, window_ms));
        let mut responses = node.query_monitors::<Window>(&Query::Availability { window_ms }).await;
        responses.push(PeerResponse { node: config.node_id, region: config.region.clone(), body });
        responses.sort_by_key(|response| response.node);
        let mut tables: BTreeMap<&String, TableOutcomes> = BTreeMap::new();
        for (table, counts) in responses.iter().flat_map(|response| &response.body).flat_map(|body| &body.tables) {
            let sum = tables.entry(table).or_insert(TableOutcomes { table: table.clone(), succeeded: 0, failed: 0 });
            sum.succeeded = sum.succeeded.saturating_add(counts.succeeded);
            sum.failed = sum.failed.saturating_add(counts.failed);
        }
        let counted = |response: &PeerResponse<Window>| CountedNode {
            node: response.node,
            region: response.region.clone(),
            since_ms: response.body.as_ref().map(|body| body.since_ms),
        };
        let nodes: Vec<CountedNode> = responses.iter().map(counted).collect();
        let since_ms = nodes.iter().filter_map(|node| node.since_ms).min().unwrap_or(now_ms);
        availability::Availability { since_ms, now_ms, nodes, tables: tables.into_values().collect() }
    }
}

const INTERVAL: Duration = Duration::from_secs(10);
