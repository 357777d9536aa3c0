//! This node's part in the split of its shard: it reports to the catalogue, and moves to the Raft group of its half.
//!
//! Both halves leave the old group, so a node that is late cannot learn the outcome from it. Such a node asks its
//! peers. The nodes of the other half refuse its links, and name the split as their reason.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use lc_catalogue::{Catalogue, Split};
use lc_core::NodeId;
use lc_duty::SplitReports;
use lc_raft::Group;
use parking_lot::Mutex;

use super::relay;
use crate::peers::Tag;
use crate::{Node, duties};

/// What this node has heard about splits from other nodes.
#[derive(Default)]
pub(crate) struct SplitNews {
    /// The version of this node's running split, once a peer has reported it as committed.
    committed: AtomicU64,
    /// Nodes of other shards that are known to have completed their split, so that they are not dialled any more.
    informed: Mutex<BTreeSet<u16>>,
}

impl SplitNews {
    pub(super) fn is_informed(&self, node: u16) -> bool {
        self.informed.lock().contains(&node)
    }
}

/// Takes part in every split.
pub(super) async fn follow(node: Arc<Node>) {
    let mut published = node.control_plane.published.clone();
    loop {
        let running = published.borrow_and_update().split().map(|split| split.version);
        let Some(version) = running else {
            node.next_tick_or(REST, published.changed()).await;
            continue;
        };
        // A proposal to a group that the others have left would wait for its whole timeout.
        tokio::select! {
            never = report(&node, version) => match never {},
            is_committed = outcome(&node, version) => if is_committed {
                divide(&node, version).await;
            }
        }
    }
}

/// Proposes this node's reports, and the end of the attempt once a link is down.
async fn report(node: &Arc<Node>, version: u64) -> Infallible {
    let link_fails = async {
        while node.links.stats().iter().all(|link| link.up) {
            if node.member.read().wants_sync() {
                // Other nodes' entries are otherwise synced only after a delay.
                node.wakeup.urgent();
            }
            tokio::time::sleep(POLL).await;
        }
    };
    tokio::select! {
        biased;
        () = link_fails => duties::perform(node.clone(), Box::new(SplitReports::giving_up(version))).await,
        never = duties::perform(node.clone(), Box::new(SplitReports::new(version, node.now()))) => never,
    }
}

/// Waits until the split is committed or called off, and returns whether it was committed.
async fn outcome(node: &Node, version: u64) -> bool {
    let (control_plane, mut asked_at) = (&node.control_plane, node.now());
    loop {
        let catalogue = control_plane.catalogue();
        let Some(split) = catalogue.split().filter(|split| split.version == version) else { return false };
        if split.is_committed || control_plane.split_news.committed.load(Ordering::Relaxed) == version {
            return true;
        }
        if node.now() >= asked_at + ASK_EVERY {
            asked_at = node.now();
            broadcast(node, &frame(ASKS, version));
        }
        tokio::time::sleep(POLL).await;
    }
}

/// Moves to the group of this node's half. The pause ends when that group publishes its catalogue. A crash before then
/// leaves the node paused in the old group.
async fn divide(node: &Node, version: u64) {
    let control_plane = &node.control_plane;
    let _turn = control_plane.kin.lock().await;
    let catalogue = control_plane.catalogue();
    let Some(split) = catalogue.split().filter(|split| split.version == version) else { return };
    let Some(half) = catalogue.half_of(NodeId(node.config.node_id)) else { return };
    // The links to the other half close in a moment.
    broadcast(node, &frame(COMMITTED, version));
    let members = half.active_nodes().map(|member| member.id.0).collect();
    let shard = if split.nodes.contains(&node.config.node_id) { &split.new } else { &split.kept };
    let (settings, disk) = (control_plane.settings(), control_plane.disk.clone());
    let begin = Group::begin_with(settings, disk, members, half.snapshot(), group_id(split, shard.number));
    match control_plane.change_group(begin).await {
        Ok(()) => tracing::info!(shard = shard.number, slots = %shard.slots, "the shard was split"),
        Err(error) => {
            tracing::error!(%error, "cannot complete the split on this node; it accepts no writes, and tries again");
            tokio::time::sleep(REST).await;
        }
    }
}

/// Every node of a half computes the same id.
fn group_id(split: &Split, shard: u16) -> u64 {
    split.version << 10 | u64::from(shard)
}

/// Whether a peer's group descends from this node's running split. The node must not follow it then, because it may be
/// the group of the other half.
pub(super) fn is_from_running_split(node: &Node, lineage: &[u64]) -> bool {
    let catalogue = node.control_plane.catalogue();
    let is_half =
        |split: &&Split| [&split.kept, &split.new].iter().any(|it| lineage.contains(&group_id(split, it.number)));
    catalogue.split().filter(is_half).inspect(|split| note_committed(node, split.version)).is_some()
}

fn note_committed(node: &Node, version: u64) {
    if node.control_plane.catalogue().split().is_some_and(|split| split.version == version) {
        node.control_plane.split_news.committed.store(version, Ordering::Relaxed);
    }
}

fn frame(kind: u8, version: u64) -> Bytes {
    [&[Tag::Split as u8, kind][..], &version.to_le_bytes()].concat().into()
}

fn broadcast(node: &Node, frame: &Bytes) {
    node.known().peers.iter().for_each(|peer| relay::send(node, peer.node_id, frame.clone()));
}

/// Handles a peer's question about a split, or its report that the split is committed.
pub(crate) fn on_frame(node: &Node, from: u16, bytes: &[u8]) {
    let [_, kind, version @ ..] = bytes else { return };
    let Ok(version) = version.try_into().map(u64::from_le_bytes) else { return };
    if *kind == COMMITTED {
        note_committed(node, version);
    } else if node.control_plane.catalogue().has_split(version) {
        relay::send(node, from, frame(COMMITTED, version));
    }
}

/// The reason for refusing the link of a node that a split has put into another shard.
pub(super) fn farewell(catalogue: &Catalogue, node: u16) -> Option<String> {
    catalogue.split_away(NodeId(node)).map(|version| format!("{FAREWELL}{version}"))
}

/// Handles the reason for which a node has refused a link. Returns false if it is not about a split.
pub(super) fn on_farewell(node: &Node, from: u16, words: &str) -> bool {
    let Some(version) = words.split_once(FAREWELL).and_then(|(_, version)| version.parse().ok()) else { return false };
    note_committed(node, version);
    if node.control_plane.split_news.informed.lock().insert(from) {
        // Ends the search for that node.
        node.control_plane.publish.send_modify(|_| {});
    }
    true
}

const ASKS: u8 = 0;
const COMMITTED: u8 = 1;
const FAREWELL: &str = "the nodes are in different shards since the split at catalogue version ";
const ASK_EVERY: Duration = Duration::from_millis(250);
const POLL: Duration = Duration::from_millis(5);
const REST: Duration = Duration::from_millis(500);
