//! Silences the catalogue's leader while its disk keeps it from applying the log, or while it has given up its lease.
//!
//! A leader with a full or stalled disk still sends heartbeats, so no other node would be elected, and no failover could be recorded. Below level 12 a node
//! without a lease sends no lease heartbeats, and its peers propose nothing to a leader that seems lost.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use lc_member::Readiness;

use crate::Node;

/// Runs until the node stops.
pub(super) async fn watch(node: Arc<Node>) {
    let mut was_waiting_at = None;
    while !node.is_stopping() {
        match was_waiting_at {
            Some(_) => tokio::time::sleep(PAUSE).await,
            None => node.activity.next_poll(node.now(), PAUSE).await,
        }
        let (status, readiness) = (node.control_plane.status(), node.member.read().readiness());
        let has_bad_disk = readiness.is_disk_down() || readiness == Readiness::DiskLow;
        let waits = has_bad_disk && status.leader == Some(status.me) && status.applied < status.last_index;
        let waiting_at = waits.then_some(status.applied);
        // A removed leader has no lease either, but the change of voters may need its vote.
        let may_resign = status.leader == Some(status.me) && !node.control_plane.removal.is_known();
        let has_resigned = may_resign && node.member.read().has_given_up_lease();
        let is_stuck = has_resigned || waits && waiting_at == was_waiting_at;
        was_waiting_at = waiting_at;
        if !node.control_plane.links.is_muted.swap(is_stuck, Ordering::Relaxed) && is_stuck {
            tracing::warn!("this node leads the control plane but cannot write: another node will be elected");
        }
    }
}

/// Longer than a decision takes between continents.
const PAUSE: Duration = Duration::from_millis(500);
