//! The leader raises the cluster's format level once every node reads a newer format than the one in use.
//!
//! A node of an earlier release that comes back afterwards gets no link: it could read neither the catalogue nor the records, and would skip what it
//! cannot read. So before the leader proposes a level, it ends its own links with releases that do not know the level, and checks again.
//!
//! A remote node without a link names its level in its bundles. Only the node that imports them knows it, so in a cluster
//! with remote regions every node may propose the level.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use lc_catalogue::{Catalogue, Change};
use lc_core::{Level, NodeId};
use lc_member::Member;
use lc_policy::Tables;

use crate::Node;

/// Checks until the node stops. A failed proposal is repeated.
pub(super) async fn raise(node: Arc<Node>) {
    while !node.is_stopping() {
        let leads = node.control_plane.status().leader == Some(node.config.node_id);
        let may_propose = leads || !node.known().distant.is_empty();
        if may_propose && let Some(level) = within_reach(&node) {
            propose(&node, level).await;
        }
        let is_awaited = node.now() < START && node.control_plane.catalogue().level() < Level::NEWEST;
        match is_awaited {
            true => node.next_tick(PAUSE_AT_START).await,
            false => node.activity.next_poll(node.now(), PAUSE).await,
        }
    }
}

/// Waits until a node that is its cluster's only one uses the newest level. Such a node takes writes without the
/// catalogue, so it must not serve clients earlier. A node whose control plane does not start serves them after a
/// timeout.
pub(crate) async fn wait_if_alone(node: &Node) {
    let control_plane = &node.control_plane;
    let is_alone = control_plane.founds_alone(&node.config) && node.known().peers.is_empty();
    if is_alone && !control_plane.is_doubtful() && !control_plane.removal.is_known() {
        let deadline = node.now() + START;
        while node.tables().level() < Level::NEWEST && node.now() < deadline && !node.is_stopping() {
            tokio::time::sleep(PAUSE_AT_START).await;
        }
    }
}

/// The level that a release must read to read all records here: that of the cluster, or that of the backup this node was restored from.
pub(crate) fn of_records(node: &Node) -> Level {
    node.control_plane.catalogue().level().max(node.member.read().identity().level)
}

/// The oldest link protocol that peers may speak; every release reads the first level.
pub(crate) fn link_version_min(node: &Node) -> u32 {
    let level = of_records(node);
    if level > Level::FIRST { level.0 } else { 0 }
}

/// Links that speak only older protocols end, and none begin.
pub(super) fn follow(node: &Node, version_min: u32) {
    if let Some(wired) = node.links.get() {
        wired.links.require(version_min);
    }
}

/// The tables for a member, of no higher level than its data directory names: an earlier release must not open records that it cannot read.
pub(super) fn noted(member: &mut Member, tables: &Arc<Tables>) -> Arc<Tables> {
    match member.raise_level(tables.level()) {
        Ok(()) => tables.clone(),
        Err(error) => {
            tracing::error!(%error, "cannot raise the format level; new formats stay disabled until the next catalogue change");
            Arc::new(tables.as_ref().clone().at_level(member.identity().level))
        }
    }
}

async fn propose(node: &Node, level: Level) {
    follow(node, level.0);
    if within_reach(node) == Some(level) {
        let nodes = node.control_plane.catalogue().storing_nodes().map(|node| node.id).collect();
        let change = Change::Level { level: level.0, nodes };
        match node.control_plane.propose(node.right_ms(), node.actor(), change).await {
            Ok(answer) if answer.changed => {
                node.control_plane.wait_for(answer.version).await;
                tracing::info!(level = level.0, "every node runs this release or a later one; new formats are enabled");
            }
            Ok(_) => {}
            Err(refusal) => tracing::debug!(%refusal, "cannot raise the cluster's format level yet"),
        }
    }
    follow(node, link_version_min(node));
}

fn within_reach(node: &Node) -> Option<Level> {
    let links = node.links.stats();
    let mut spoken = node.remote.levels.lock().clone();
    spoken.extend(links.iter().filter(|link| link.up).map(|link| (NodeId(link.node_id), Level(link.version))));
    // This node has no link with itself; it reads the newest level.
    spoken.insert(NodeId(node.config.node_id), Level::NEWEST);
    reached(&node.control_plane.catalogue(), &spoken)
}

/// The level that every node reads, if it is above the present one. A node whose release is unknown counts with the first level.
fn reached(catalogue: &Catalogue, spoken: &BTreeMap<NodeId, Level>) -> Option<Level> {
    let read_by = |node: &lc_catalogue::Node| spoken.get(&node.id).copied().unwrap_or(Level::FIRST);
    let least = catalogue.storing_nodes().map(read_by).min()?;
    Some(least).filter(|level| *level > catalogue.level())
}

/// Interval between checks, and so the delay after the last node was upgraded.
const PAUSE: Duration = Duration::from_millis(500);
/// The interval while the first clients of a new cluster may be waiting, which is for at most [`START`].
const PAUSE_AT_START: Duration = Duration::from_millis(20);
const START: Duration = Duration::from_secs(10);

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use lc_catalogue::{Catalogue, Change, Command};
    use lc_core::{Level, NodeId};

    use super::reached;
    use crate::control_plane::voters::tests::cluster;

    fn catalogue() -> Catalogue {
        cluster(&[(1, "oslo"), (2, "kyiv"), (3, "rome")])
    }

    #[test]
    fn the_level_is_that_of_the_node_that_reads_least() {
        let spoken = |levels: &[(u16, u32)]| -> BTreeMap<NodeId, Level> {
            levels.iter().map(|(node, level)| (NodeId(*node), Level(*level))).collect()
        };
        let mut catalogue = catalogue();
        assert_eq!(reached(&catalogue, &spoken(&[(1, 5), (2, 4), (3, 5)])), None, "an earlier release");
        assert_eq!(reached(&catalogue, &spoken(&[(1, 5), (3, 5)])), None, "nobody knows what runs at node 2");
        assert_eq!(reached(&catalogue, &spoken(&[(1, 5), (2, 6), (3, 7)])), Some(Level(5)));
        let change = Change::Level { level: 5, nodes: [1, 2, 3].map(NodeId).to_vec() };
        catalogue.apply(&Command { at_ms: 2, actor: "ann".to_owned(), change }).expect("all of them");
        assert_eq!(reached(&catalogue, &spoken(&[(1, 5), (2, 5), (3, 5)])), None, "it is so already");
        assert_eq!(reached(&Catalogue::default(), &spoken(&[(1, 5)])), None, "no cluster yet");
    }
}
