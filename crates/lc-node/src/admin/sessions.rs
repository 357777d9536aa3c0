//! Session tokens for a whole region. With them, a gateway gives read-your-writes to an application that may use any
//! of the region's nodes and knows nothing of sessions.

use std::time::Duration;

use lc_api::sessions::{NewSession, SessionWait, SessionWaited};
use lc_backup::stored;
use lc_core::{ReplicaId, VersionVector};
use serde::{Deserialize, Serialize};

use super::{Refusal, RefusalKind};
use crate::{Node, Peer};

/// How far a node is, as it reports to the other nodes of its region.
#[derive(Serialize, Deserialize)]
pub(crate) struct Progress {
    /// The latest write of each replica that a reader may have seen. During a state transfer, this is more than all
    /// keys have.
    visible: Vec<(u16, u64)>,
    /// Whether the node has applied all writes that the query named.
    has_applied: bool,
}

/// The other nodes of this region.
#[derive(Default)]
struct Neighbours {
    up: Vec<Peer>,
    /// Whether one is unreachable. It may be cut off and still serve the application.
    has_unreachable: bool,
}

impl Node {
    /// A token for everything that is applied on this node, or on any node of its region. Safe to cancel.
    pub async fn new_session(&self, covers_region: bool) -> Result<NewSession, Refusal> {
        let mut seen = VersionVector::new();
        if covers_region {
            let silent = || Refusal::unavailable("another node of this region did not respond; retry shortly");
            let neighbours = self.region_neighbours();
            if neighbours.has_unreachable {
                return Err(silent());
            }
            for progress in self.progress_of(&neighbours.up, &VersionVector::new()).await {
                seen.merge(&from_pairs(progress.ok_or_else(silent)?.visible));
            }
        }
        let (vector, wait) = self.member.read().session_vector(&seen);
        let session = self.seal(&vector).map_err(Refusal::unavailable)?;
        if let Some(wait) = wait {
            self.durable(wait).await.map_err(Refusal::unavailable)?;
        }
        Ok(NewSession { session })
    }

    /// Waits until every node of this region has applied the writes of a token. It does not wait for a node that
    /// is known to be unreachable, but the token is then not covered. Safe to cancel.
    pub async fn wait_for_session(&self, request: &SessionWait) -> Result<SessionWaited, Refusal> {
        let timeout_ms = request.timeout_ms.unwrap_or(WAIT_MS_DEFAULT);
        if timeout_ms > WAIT_MS_MAX {
            return Err(Refusal::invalid(format!("timeout_ms = {timeout_ms}: must be at most {WAIT_MS_MAX}")));
        }
        let wanted = self.open(request.session.as_bytes()).map_err(|error| match error {
            lc_db::Error::Token(_) => Refusal::new(RefusalKind::Token, error.to_string()),
            _ => Refusal::unavailable(error.to_string()),
        })?;
        let deadline = self.now() + Duration::from_millis(timeout_ms);
        let has_applied = |progress: &Option<Progress>| progress.as_ref().is_some_and(|it| it.has_applied);
        loop {
            let is_here = self.member.read().has_applied(&wanted);
            if is_here {
                let neighbours = self.region_neighbours();
                if self.progress_of(&neighbours.up, &wanted).await.iter().all(has_applied) {
                    return Ok(SessionWaited { covered: !neighbours.has_unreachable });
                }
            }
            if self.now() >= deadline {
                return match self.lacks_only_lost_writes(&wanted) {
                    true => Err(Refusal::new(RefusalKind::Token, LOST_WRITES.to_owned())),
                    false => Ok(SessionWaited { covered: false }),
                };
            }
            // Polling keeps these rare waits out of the path that applies entries.
            tokio::time::sleep(POLL).await;
        }
    }

    /// The response to a neighbour's query, which is a version vector as JSON.
    pub(crate) fn session_progress(&self, query: &[u8]) -> Option<Progress> {
        let wanted = from_pairs(serde_json::from_slice(query).ok()?);
        let member = self.member.read();
        let visible = Vec::from_iter(stored(&member.session_vector(&VersionVector::new()).0));
        Some(Progress { visible, has_applied: member.has_applied(&wanted) })
    }

    /// Whether writes are missing here, and all of them are from nodes that were removed or reinitialized since.
    fn lacks_only_lost_writes(&self, wanted: &VersionVector) -> bool {
        let catalogue = self.control_plane.catalogue();
        let is_gone = |replica: ReplicaId| {
            let node = catalogue.node(replica.node());
            node.is_some_and(|node| !node.is_active() || node.incarnation > replica.incarnation())
        };
        let mut remaining = VersionVector::new();
        wanted
            .iter()
            .filter(|(replica, _)| !is_gone(*replica))
            .for_each(|(replica, seq)| remaining.raise(replica, seq));
        let member = self.member.read();
        member.has_applied(&remaining) && !member.has_applied(wanted)
    }

    fn region_neighbours(&self) -> Neighbours {
        let known = self.known();
        if !known.has_neighbours {
            return Neighbours::default();
        }
        let map = self.routes().borrow().clone();
        let nodes = map.regions.get(&self.config().region).map_or(&[][..], |region| &region.nodes);
        let is_up = |peer: &&Peer| nodes.iter().any(|node| node.id == peer.node_id && node.up);
        Neighbours {
            up: known.peers.iter().filter(is_up).cloned().collect(),
            has_unreachable: nodes.iter().any(|node| node.id != self.config().node_id && !node.up),
        }
    }

    /// Asks each of these nodes. `None` for a node that did not respond.
    async fn progress_of(&self, peers: &[Peer], wanted: &VersionVector) -> Vec<Option<Progress>> {
        if peers.is_empty() {
            return Vec::new();
        }
        let responses = self.query_session_progress(peers, NEIGHBOUR_TIMEOUT, &Vec::from_iter(stored(wanted))).await;
        responses.into_iter().map(|response| response.body).collect()
    }
}

fn from_pairs(pairs: Vec<(u16, u64)>) -> VersionVector {
    let mut vector = VersionVector::new();
    pairs.into_iter().for_each(|(replica, seq)| vector.raise(ReplicaId(replica), seq));
    vector
}

const LOST_WRITES: &str =
    "the session token covers writes that were lost with a removed or reinitialized node; start a new session";
const WAIT_MS_DEFAULT: u64 = 1000;
const WAIT_MS_MAX: u64 = 30_000;
const POLL: Duration = Duration::from_millis(3);
/// Far more than a round trip within a region, and less than a gateway waits for its node.
const NEIGHBOUR_TIMEOUT: Duration = Duration::from_millis(500);
