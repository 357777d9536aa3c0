//! A table's placement changes only once every region is ready: no region may then lack records whose entries the journals have dropped, and none may
//! remove the last copy. The node that is asked for the change waits here for the others; the duty `Readiness` says when this node is ready.

use std::time::Duration;

use lc_catalogue::{Catalogue, Change, Outcome};
use lc_core::NodeId;

use super::Refusal;
use crate::Node;

impl Node {
    /// The change to propose. If it alters a placement, this first waits until every node is ready for it.
    ///
    /// # Errors
    /// `Conflict`, naming the regions that are away or still lack something; nothing has changed then. If the future is dropped, the preparation ends by
    /// itself after a while.
    pub(super) async fn prepared(&self, change: Change) -> Result<Change, Refusal> {
        if !self.has_to_prepare(&change) {
            return Ok(change);
        }
        let until = self.now() + TIMEOUT;
        self.wait_for_links(until).await?;
        if self.status().peers.iter().any(|peer| peer.link_version < LINK_VERSION) {
            // A release that does not know preparations would get a different catalogue from then on.
            return Ok(change);
        }
        let change = Box::new(change);
        loop {
            let one_at_a_time = |catalogue: &Catalogue| catalogue.tables().preparing().is_none();
            self.control_plane.wait_until(self.left(until), one_at_a_time).await;
            let prepare = Change::Prepare { change: change.clone() };
            let answer = self.control_plane.propose(self.right_ms(), self.actor(), prepare).await?;
            let Outcome::Prepared { version } = answer.outcome else { return Ok(*change) };
            let done = |catalogue: &Catalogue| {
                catalogue.version() >= answer.version && catalogue.awaited(version).is_none_or(|nodes| nodes.is_empty())
            };
            let in_time = self.control_plane.wait_until(self.left(until), done).await;
            match self.control_plane.catalogue().awaited(version) {
                Some(nodes) if nodes.is_empty() => return Ok(Change::Prepared { version, change }),
                // The catalogue changed in a way that the preparation depends on: prepare again.
                None if in_time => {}
                awaited => {
                    let call_off = Change::CallOff { version };
                    // If the proposal fails, the preparation ends by itself.
                    let _ = self.control_plane.propose(self.right_ms(), self.actor(), call_off).await;
                    // No node gets ready without hearing of all others, so the awaited ones include healthy nodes while any is away.
                    let away = self.nodes_away(|peer| !peer.up);
                    return Err(self.not_ready(&if away.is_empty() { awaited.unwrap_or_default() } else { away }));
                }
            }
        }
    }

    /// For dry runs: refuses a change that could not be prepared now.
    pub(super) async fn check_ready(&self, change: &Change) -> Result<(), Refusal> {
        let until = self.now() + LINKED_WITHIN;
        loop {
            let away = self.nodes_away(|peer| !peer.up);
            if away.is_empty() || !self.has_to_prepare(change) {
                return Ok(());
            }
            if self.left(until).is_zero() {
                return Err(self.not_ready(&away));
            }
            tokio::time::sleep(PAUSE).await;
        }
    }

    fn has_to_prepare(&self, change: &Change) -> bool {
        let command = self.catalogue_command(change.clone());
        self.control_plane.catalogue().is_to_prepare(&command)
    }

    /// Waits until every node has been heard: until then the release that a node runs is unknown.
    async fn wait_for_links(&self, until: Duration) -> Result<(), Refusal> {
        loop {
            let unheard = self.nodes_away(|peer| peer.link_version == 0);
            if unheard.is_empty() {
                return Ok(());
            }
            if self.left(until).is_zero() {
                return Err(self.not_ready(&unheard));
            }
            tokio::time::sleep(PAUSE).await;
        }
    }

    fn left(&self, until: Duration) -> Duration {
        until.saturating_sub(self.now())
    }

    fn nodes_away(&self, is_away: impl Fn(&crate::monitoring::status::PeerStatus) -> bool) -> Vec<NodeId> {
        let status = self.status();
        status.peers.iter().filter(|peer| is_away(peer)).map(|peer| NodeId(peer.node_id)).collect()
    }

    fn not_ready(&self, nodes: &[NodeId]) -> Refusal {
        let mut regions: Vec<String> = nodes.iter().map(|node| self.region_of(node.0)).collect();
        regions.sort_unstable();
        regions.dedup();
        let (who, one) = match regions.as_slice() {
            [] => ("some region is".to_owned(), "NAME"),
            [region] => (format!("region {region} is"), region.as_str()),
            [region, ..] => (format!("regions {} are", regions.join(", ")), region.as_str()),
        };
        Refusal::conflict(format!(
            "{who} unreachable or still catching up. A table's home or placement changes only when every \
                 region is ready, so that no unreplicated write is lost. Wait until all regions are ready (lightcone \
                 status), or remove a failed region first (lightcone region remove {one})"
        ))
    }
}

/// How long it may take until every region is ready.
const TIMEOUT: Duration = Duration::from_secs(6);
/// A region that has just been started is linked within this time.
const LINKED_WITHIN: Duration = Duration::from_secs(2);
const PAUSE: Duration = Duration::from_millis(50);
/// The first link version whose releases know preparations.
const LINK_VERSION: u32 = 4;
