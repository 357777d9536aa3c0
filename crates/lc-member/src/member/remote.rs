//! Remote regions. `settings.peers` never has a remote node, so no lease, quorum or commit point counts one. A remote
//! node has the other nodes as ordinary peers, and takes no part in leases and failovers.

pub(crate) mod blocked;
pub(crate) mod clock_guard;
mod late_writes;
pub(crate) mod outdated;

use std::collections::BTreeMap;

use lc_core::{NodeId, ReplicaId, VersionVector};
use lc_policy::{RemoteNode, Tables, Writers};
use lc_repl::{PeerView, Replicator, Report, Time};

use super::Member;
use super::ack_waiters::is_whole_at;
use super::slices::batches::Received;
use crate::Settings;

impl Settings {
    /// This node's settings, if it is a remote one.
    pub(crate) fn as_remote<'a>(&'a self, tables: &'a Tables) -> Option<&'a RemoteNode> {
        tables.remotes().get(&self.node)
    }

    /// Whether this node is a remote one without links.
    pub(crate) fn is_offline(&self, tables: &Tables) -> bool {
        self.as_remote(tables).is_some_and(|remote| remote.delay_ms.is_none())
    }

    /// On a remote node, the round trip to the other nodes; zero elsewhere.
    pub(crate) fn remote_round_trip(&self, tables: &Tables) -> Time {
        Time::from_millis(self.as_remote(tables).and_then(|remote| remote.delay_ms).unwrap_or(0)) * 2
    }

    /// The remote nodes other than this one.
    pub(crate) fn remote_nodes<'a>(&'a self, tables: &'a Tables) -> impl Iterator<Item = NodeId> + 'a {
        tables.remotes().keys().copied().filter(|node| *node != self.node)
    }
}

impl Member {
    /// The state of one peer, which may be a remote one.
    pub fn peer_view(&self, node: NodeId) -> Option<PeerView> {
        self.replicator.peer(node)
    }

    /// This node's report, then the latest one of each other node.
    pub fn reports(&self) -> Vec<Report> {
        self.replicator.reports()
    }

    /// Takes reports that a bundle or a peer has passed on.
    pub fn take_reports(&mut self, reports: &[Report]) {
        for report in reports {
            let node = report.watermark.origin.node();
            let is_peer = self.settings.peers.iter().any(|peer| peer.node == node);
            if (is_peer || self.settings.remote_nodes(&self.tables).any(|remote| remote == node))
                && let Some(alarm) = self.replicator.take_report(report)
            {
                self.on_alarm(alarm);
            }
        }
    }

    /// Tells the replicator about remote nodes. Call after the tables or the peers have changed.
    pub(super) fn follow_remotes(&mut self) {
        let nodes: Vec<NodeId> = self.settings.remote_nodes(&self.tables).collect();
        self.replicator.set_remote(&nodes, self.settings.remote_round_trip(&self.tables));
        if self.settings.as_remote(&self.tables).is_some() {
            // Entries cross the long link once, and their receiver passes them on.
            let all = self.settings.peers.iter().map(|peer| peer.node).collect();
            self.replicator.set_regions(Vec::new(), vec![all]);
        }
        self.limit_remote_streams();
    }

    /// Keeps entries that a failover may discard from the links to remote nodes.
    pub(super) fn limit_remote_streams(&mut self) {
        if self.tables.remotes().is_empty() || self.settings.as_remote(&self.tables).is_some() {
            return;
        }
        let final_entries = final_entries(&self.settings, &self.tables, &self.replicator);
        for node in self.settings.remote_nodes(&self.tables).collect::<Vec<_>>() {
            let mut limits = final_entries.clone();
            // A node that does not know of a failover yet would apply the discarded writes.
            if self.replicator.peer(node).is_none_or(|view| view.placement < self.tables.placement_version()) {
                limits.extend(self.tables.homes().discards.values().flatten().map(|range| (range.replica, 0)));
            }
            self.replicator.set_limits(node, limits);
        }
    }
}

/// For each primary, its last entry that every failover keeps: the nodes that lack it are no majority.
pub(super) fn final_entries(
    settings: &Settings,
    tables: &Tables,
    replicator: &Replicator<Received>,
) -> BTreeMap<ReplicaId, u64> {
    if !tables.has_primaries() || settings.as_remote(tables).is_some() {
        return BTreeMap::new();
    }
    let (homes, settings) = (tables.homes(), settings);
    let nodes = settings.peers.iter().map(|peer| (peer.node, peer.region.as_str()));
    let nodes: Vec<(NodeId, &str)> = nodes.chain([(settings.node, settings.region.as_str())]).collect();
    let votes = settings.votes(tables);
    let views = replicator.peers().filter(|(_, view)| is_whole_at(tables, view));
    let mut have: BTreeMap<NodeId, VersionVector> = views.map(|(node, view)| (node, view.have)).collect();
    have.insert(settings.node, replicator.durable().clone());
    let homed: Vec<_> = tables.iter().filter(|table| table.policy.writers != Writers::Any).collect();
    let is_primary = |(node, region): &&(NodeId, &str)| {
        homes.moving.values().any(|moving| moving.from == node.0)
            || homed.iter().any(|table| homes.is_primary(&table.name, &table.policy, region, *node))
    };
    let last_final = |&(primary, _): &(NodeId, &str)| {
        let replica = homes.replica_of(primary);
        let has =
            |node: NodeId| have.get(&node).filter(|_| !homes.excludes(primary, node)).map_or(0, |it| it.get(replica));
        let is_final = |seq: &u64| !votes.is_majority(|node| node != primary && has(node) < *seq);
        (replica, nodes.iter().map(|(node, _)| has(*node)).chain([u64::MAX]).filter(is_final).max().unwrap_or(0))
    };
    nodes.iter().filter(is_primary).map(last_final).collect()
}
