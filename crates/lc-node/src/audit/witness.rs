//! Each node keeps the heads of its peers' logs in its own log. Whoever rewrites one log, even with a valid chain,
//! would have to rewrite the logs in all other regions too.

use std::sync::Arc;
use std::time::Duration;

use lc_audit::{Checkpoint, Content, has_checkpoint};
use serde::{Deserialize, Serialize};

use crate::{Node, task};

/// A node's response to its witness.
#[derive(Serialize, Deserialize)]
pub(super) struct Attestation {
    head: Checkpoint,
    /// Whether the log has the record that the witness named.
    has_earlier: bool,
}

impl Node {
    /// Asks each peer for its head, and whether its log still has the previous one. Safe to cancel.
    pub(super) async fn witness_peers(self: &Arc<Node>) {
        if !self.audit.is_on() {
            return;
        }
        let _round = self.audit.witnessing.lock().await;
        let (node, peers) = (self.clone(), self.known().peers.clone());
        let ids: Vec<u16> = peers.iter().map(|peer| peer.node_id).collect();
        let held = move || {
            node.with_log(|log| Ok(ids.iter().filter_map(|id| log.witnessed(*id).cloned()).collect::<Vec<_>>()))
        };
        let Ok(Some(mut held)) = task::spawn_blocking(held).await else { return };
        held.retain(|(log, _)| *log == self.log_id(log.node));
        let query = serde_json::to_vec(&held).unwrap_or_default();
        let (mut heads, now_ms) = (Vec::new(), self.wall_ms());
        for response in self.query_some::<Attestation>(&peers, TIMEOUT, WITNESS_TOPIC, &query).await {
            let Some(Attestation { head, has_earlier }) = response.body else { continue };
            let earlier = held.iter().find(|(log, _)| log.node == response.node).cloned();
            if let Some((log, checkpoint)) = earlier.clone().filter(|_| !has_earlier) {
                let (peer, record) = (log.node, checkpoint.seq);
                tracing::error!(peer, record, "a peer's audit log was rewritten or cut; run `lightcone audit verify`");
                self.audit.push(now_ms, Content::Mismatch { log, checkpoint }, 0);
            }
            if earlier.map_or(head.seq > 0, |(_, earlier)| earlier != head) {
                heads.push((self.log_id(response.node), head));
            }
        }
        if !heads.is_empty() {
            self.audit.push(now_ms, Content::Witness { heads }, 0);
        }
        let node = self.clone();
        let _ = task::spawn_blocking(move || node.write_audit(false)).await;
    }

    /// Responds to a witness. Blocks.
    pub(super) fn attest(&self, query: &[u8]) -> Option<Attestation> {
        let held: Vec<(lc_audit::LogId, Checkpoint)> = serde_json::from_slice(query).ok()?;
        let earlier = held.into_iter().find(|(log, _)| log.node == self.config.node_id).map(|(_, earlier)| earlier);
        self.control_plane.catalogue().access().audit.as_ref()?;
        self.with_log(|log| {
            let mut reported = self.audit.reported.lock();
            let has_earlier = match earlier.filter(|earlier| !reported.contains(earlier)) {
                Some(earlier) => has_checkpoint(log.disk().as_ref(), &earlier)?,
                None => true,
            };
            reported.insert(log.head().clone());
            if reported.len() > REPORTED_MAX {
                reported.pop_first();
            }
            Ok(Attestation { head: log.head().clone(), has_earlier })
        })
    }
}

pub(super) const WITNESS_TOPIC: u8 = 10;
const TIMEOUT: Duration = Duration::from_secs(2);
/// Several for each of the most peers.
const REPORTED_MAX: usize = 256;
