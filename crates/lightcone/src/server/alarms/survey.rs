//! What nodes ask each other for monitoring: their state and settings for alarms, their counts for availability, their
//! gateways and edges, and their backups.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Weak};
use std::time::Duration;

use lc_api::availability::{self, CountedNode, TableOutcomes};
use lc_api::backups::{ArchiveStatus, BackupReport, FinishedBackup, LatestBackups, NodeArchive};
use lc_api::proxies::{Proxies, SilentNode};
use lc_core::Level;
use lc_http::Problem;
use lc_node::{Node, PeerResponse};
use lc_watch::{Availability, Outcomes, PeerState, Reading, Window};
use parking_lot::Mutex;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::backups::KnownBackups;
use crate::server::archiver::Archiver;

/// This node's answers to its peers, and their last answers.
pub struct Survey {
    own: Mutex<NodeState>,
    peers: Mutex<Vec<PeerState>>,
    history: Mutex<Availability>,
    backups: Mutex<KnownBackups>,
    /// Weak, because the archiver holds the node, which holds this survey.
    archiver: Weak<Archiver>,
}

#[derive(Serialize, Deserialize)]
#[serde(tag = "query", rename_all = "snake_case")]
enum Query {
    /// The response is a [`NodeState`].
    State,
    /// The response is a [`Window`].
    Availability { window_ms: u64 },
    /// From level 14 on. The response is a [`Proxies`].
    Proxies,
    /// From level 14 on. The receiver merges `known`, and responds with a [`BackupState`].
    Backups { known: KnownBackups },
}

#[derive(Serialize, Deserialize)]
struct BackupState {
    known: KnownBackups,
    archive: Option<ArchiveStatus>,
}

#[derive(Serialize, Deserialize)]
struct NodeState {
    refuses_writes: Option<String>,
    settings: BTreeMap<String, String>,
}

impl Survey {
    /// Starts to answer the peers' queries. `saved` is what [`Survey::save`] wrote before a restart.
    pub fn open(
        node: &Arc<Node>,
        archiver: Option<&Arc<Archiver>>,
        settings: BTreeMap<String, String>,
        saved: &Value,
    ) -> Arc<Survey> {
        let survey = Arc::new(Survey {
            own: Mutex::new(NodeState { refuses_writes: None, settings }),
            peers: Mutex::default(),
            history: Mutex::new(Availability::deserialize(&saved["availability"]).unwrap_or_default()),
            backups: Mutex::new(KnownBackups::deserialize(&saved["backups"]).unwrap_or_default()),
            archiver: archiver.map(Arc::downgrade).unwrap_or_default(),
        });
        let (answering, weak_node) = (survey.clone(), Arc::downgrade(node));
        node.set_monitor(Box::new(move |query, now_ms| match serde_json::from_slice(query).ok()? {
            Query::State => Some(json!(*answering.own.lock())),
            Query::Availability { window_ms } => Some(json!(answering.history.lock().within(now_ms, window_ms))),
            Query::Proxies => Some(json!(weak_node.upgrade()?.proxies())),
            Query::Backups { known } => {
                answering.backups.lock().merge(known);
                Some(json!(answering.backup_state()))
            }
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

    /// Adds the history and the backups to the state for the data directory.
    pub fn save(&self, saved: &mut Value) {
        saved["availability"] = json!(*self.history.lock());
        let backups = self.backups.lock();
        if !backups.is_empty() {
            saved["backups"] = json!(*backups);
        }
    }

    /// Sums the commands of all nodes that respond. Safe to cancel.
    pub async fn availability(&self, node: &Node, window_ms: u64) -> availability::Availability {
        self.record_commands(node);
        let now_ms = node.right_ms();
        let own = self.history.lock().within(now_ms, window_ms);
        let responses = query_all(node, &Query::Availability { window_ms }, own).await;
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

    /// Records a backup of this region, and tells the reachable peers. If cancelled, some peers learn of it later.
    pub async fn report_backup(&self, node: &Node, report: BackupReport) -> Result<FinishedBackup, Problem> {
        require_level(node, "backups").await?;
        let BackupReport { full, bytes, location } = report;
        let backup = FinishedBackup { finished_ms: node.right_ms(), full, bytes, location };
        self.backups.lock().record(&node.config().region, backup.clone());
        self.exchange_backups(node).await;
        Ok(backup)
    }

    /// The newest backups that any reachable node knows, and each node's archive. Safe to cancel.
    pub async fn latest_backups(&self, node: &Node) -> Result<LatestBackups, Problem> {
        require_level(node, "backups").await?;
        let nodes = self.exchange_backups(node).await;
        let names: BTreeSet<&str> = nodes.iter().map(|it| it.region.as_str()).collect();
        let regions = names.into_iter().map(|name| self.backups.lock().of(name)).collect();
        Ok(LatestBackups { now_ms: node.right_ms(), regions, nodes })
    }

    /// Sends the known backups to the peers, and merges theirs. Returns the archives of all nodes.
    async fn exchange_backups(&self, node: &Node) -> Vec<NodeArchive> {
        let own = self.backup_state();
        let query = Query::Backups { known: own.known.clone() };
        let mut archives = Vec::new();
        for PeerResponse { node, region, body } in query_all(node, &query, own).await {
            let mut listed = NodeArchive { node, region, responded: body.is_some(), archive: None };
            if let Some(BackupState { known, archive }) = body {
                self.backups.lock().merge(known);
                listed.archive = archive;
            }
            archives.push(listed);
        }
        archives
    }

    fn backup_state(&self) -> BackupState {
        let archive = self.archiver.upgrade().map(|archiver| archiver.status());
        BackupState { known: self.backups.lock().clone(), archive }
    }
}

/// The gateways and edges of all nodes that respond. Safe to cancel.
pub async fn proxies(node: &Node) -> Result<Proxies, Problem> {
    require_level(node, "gateways and edges").await?;
    let mut all = Proxies::default();
    for PeerResponse { node, region, body } in query_all(node, &Query::Proxies, node.proxies()).await {
        match body {
            Some(Proxies { gateways, edges, .. }) => {
                all.gateways.extend(gateways);
                all.edges.extend(edges);
            }
            None => all.silent_nodes.push(SilentNode { node, region }),
        }
    }
    // A gateway polls several nodes, and an edge tries others from time to time. The order of the fields puts the
    // latest poll and the oldest connection first.
    all.gateways.sort();
    all.gateways.dedup_by_key(|it| (it.service.clone(), it.region.clone(), it.host.clone(), it.listen.clone()));
    all.edges.sort();
    all.edges.dedup_by_key(|it| (it.host.clone(), it.listen.clone()));
    Ok(all)
}

/// The responses of the peers and this node's own, ordered by node.
async fn query_all<T: DeserializeOwned>(node: &Node, query: &Query, own: T) -> Vec<PeerResponse<T>> {
    let (mut responses, config) = (node.query_monitors(query).await, node.config());
    responses.push(PeerResponse { node: config.node_id, region: config.region.clone(), body: Some(own) });
    responses.sort_by_key(|response| response.node);
    responses
}

async fn require_level(node: &Node, what: &str) -> Result<(), Problem> {
    if node.reaches_level(Level::LIFECYCLE).await {
        return Ok(());
    }
    Err(Problem::unavailable(format!("{what} can be listed once every node runs a release that supports it")))
}

const INTERVAL: Duration = Duration::from_secs(10);
