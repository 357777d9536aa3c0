//! The frames about remote regions: a remote node's status, the catalogue for it, and reports for all nodes.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use lc_core::NodeId;
use lc_core::wire::Reader;
use lc_member::Outgoing;
use lc_member::bundles::{decode_reports, encode_reports};

use super::ledger;
use crate::Node;
use crate::peers::Tag;

pub(crate) fn on_frame(node: &Node, peer: u16, frame: &Bytes) {
    match frame[..] {
        [_, REPORTS, ..] => {
            let reports = decode_reports(&mut Reader::new(frame.slice(2..))).unwrap_or_default();
            node.member.write().take_reports(&reports);
        }
        [_, STATUS, ..] if node.known().is_distant(peer) => {
            node.remote.statuses.lock().extend(serde_json::from_slice(&frame[2..]).ok().map(|status| (peer, status)));
        }
        [_, CATALOGUE, ..] => {
            if let Err(why) = crate::run_blocking(|| node.control_plane.receive_catalogue(&frame[2..])) {
                tracing::warn!(peer, why, "cannot use the catalogue that a peer has sent");
            }
        }
        _ => {}
    }
}

/// Runs until the node stops.
pub(super) async fn run(node: Arc<Node>) {
    let mut sent = BTreeMap::new();
    for round in 0_u64.. {
        node.next_tick(INTERVAL).await;
        if node.is_stopping() {
            return;
        }
        let known = node.known();
        if known.distant.is_empty() {
            continue;
        }
        if known.is_remote {
            let status = serde_json::to_vec(&node.own_status()).unwrap_or_default();
            send(&node, known.distant.iter().map(|(peer, _)| peer.node_id), STATUS, &status);
        } else {
            send_reports(&node);
            answer_statuses(&node, &mut sent).await;
        }
        if round.is_multiple_of(SAVE_EVERY)
            && let Err(why) = crate::run_blocking(|| ledger::save(&node))
        {
            tracing::warn!(why, "cannot store the reports of remote regions");
        }
    }
}

/// Passes the reports of remote nodes on, so that every node can truncate its journal and remove expired keys.
fn send_reports(node: &Node) {
    let (known, mut reports, mut bytes) = (node.known(), node.member.read().reports(), Vec::new());
    reports.retain(|report| known.tables.remotes().contains_key(&report.watermark.origin.node()));
    encode_reports(&reports, &mut bytes);
    send(node, known.link_addresses().iter().map(|peer| peer.node_id), REPORTS, &bytes);
}

/// `sent` has the catalogue version that each node was sent last, and when.
async fn answer_statuses(node: &Node, sent: &mut BTreeMap<u16, (u64, Duration)>) {
    let statuses = std::mem::take(&mut *node.remote.statuses.lock());
    for (id, status) in statuses {
        if let Err(refusal) = node.propose_for_remote(id, status.proposals).await {
            tracing::debug!(peer = id, %refusal, "cannot propose a remote node's change");
        }
        let (catalogue, known) = (node.control_plane.catalogue(), node.known());
        let delay = known.distant.iter().find(|(peer, _)| peer.node_id == id).and_then(|(_, delay)| *delay);
        let timeout = delay.unwrap_or_default() * 4 + INTERVAL * 4;
        let is_sent = |&(version, at): &(u64, Duration)| version == catalogue.version() && node.now() < at + timeout;
        if status.catalogue < catalogue.version() && !sent.get(&id).is_some_and(is_sent) {
            sent.insert(id, (catalogue.version(), node.now()));
            send(node, [id].into_iter(), CATALOGUE, &catalogue.snapshot_for_remote());
        }
    }
}

fn send(node: &Node, peers: impl Iterator<Item = u16>, kind: u8, body: &[u8]) {
    let frame = Bytes::from([&[Tag::Remote as u8, kind], body].concat());
    node.send(peers.map(|id| Outgoing::metadata(NodeId(id), frame.clone())).collect());
}

const STATUS: u8 = 1;
const CATALOGUE: u8 = 2;
const REPORTS: u8 = 3;
const INTERVAL: Duration = Duration::from_millis(500);
/// Reports are stored every ten seconds. A lost one only makes the next bundle larger.
const SAVE_EVERY: u64 = 20;
