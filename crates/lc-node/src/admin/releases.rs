//! Holds back changes that earlier releases would apply differently, until every node runs a release that knows them.
//!
//! All nodes must compute the same catalogue from the same commands. A node that refuses a change which the others apply has a different catalogue
//! from then on, and nobody would notice.

use lc_catalogue::Change;
use lc_core::Level;
use lc_policy::Tables;

use super::{Refusal, RefusalKind};
use crate::Node;
use crate::monitoring::status::PeerStatus;

/// A feature of a change that only later releases know.
struct New {
    what: &'static str,
    /// The first link version whose releases know it.
    link_version: u32,
    /// A lost region, whose release does not matter.
    lost: Option<String>,
}

impl Node {
    /// # Errors
    /// `Unavailable`, naming the nodes that run an earlier release or were not heard since this one started.
    pub(super) fn check_releases(&self, change: &Change) -> Result<(), Refusal> {
        let Some(new) = self.new_in(change) else { return Ok(()) };
        let status = self.status();
        let counts = |peer: &&PeerStatus| new.lost.as_ref() != Some(&peer.region);
        let behind = status.peers.iter().filter(counts).filter(|peer| peer.link_version < new.link_version);
        let behind: Vec<String> = behind.map(|peer| format!("{} (node {})", peer.region, peer.node_id)).collect();
        if behind.is_empty() {
            return Ok(());
        }
        let (what, nodes) = (new.what, behind.join(", "));
        let why = format!(
            "{what} once every node runs a release that supports it; these nodes have not confirmed that: {nodes}"
        );
        Err(Refusal::new(RefusalKind::Unavailable, why))
    }

    /// Whether the cluster is at this level. A cluster that has just started gets a moment to reach it, unless a node is known to run an earlier release.
    /// Safe to cancel.
    pub async fn reaches_level(&self, level: Level) -> bool {
        let is_earlier = |peer: &PeerStatus| (1..level.0).contains(&peer.link_version);
        if self.tables().level() < level && !self.status().peers.iter().any(is_earlier) {
            self.control_plane.wait_until(LEVEL_TIMEOUT, |catalogue| catalogue.level() >= level).await;
            self.control_plane.wait_for(self.control_plane.catalogue().version()).await;
        }
        self.tables().level() >= level
    }

    fn new_in(&self, change: &Change) -> Option<New> {
        if let Change::LoseRegion { region, .. } = change {
            let what = "tables that only a failed region stored can be reinitialized";
            return Some(New { what, link_version: 4, lost: Some(region.clone()) });
        }
        let what = match change.level() {
            // The level proves it, even if a node is down now.
            level if self.tables().level() >= level => None,
            _ if matches!(change, Change::Shard(_)) => Some("shards can be enabled"),
            Level::LIFECYCLE if matches!(change, Change::Traffic(_)) => Some("DNS records and probe URLs can be set"),
            Level::CONSENSUS => Some(
                "residency rules can be set, and tables can have writers=consensus or rehome=auto or a merge function",
            ),
            Level::HANDOVER => Some("failback and hash_tags can be chosen"),
            Level::FAILOVER => Some("failover=auto and read=strong can be chosen"),
            Level::HOMES => Some("tables can have a home"),
            Level::ZONES => Some("ack=zones(n) can be chosen"),
            _ => None,
        };
        if let Some(what) = what {
            return Some(New { what, link_version: change.level().0, lost: None });
        }
        let on_its_way = |after: Tables| after.restricted().iter().any(|table| table.target.is_some());
        let widens = self.tables_after(change).is_some_and(on_its_way);
        widens.then_some(New { what: "placements can be widened", link_version: 2, lost: None })
    }

    /// The tables after this change. `None`: the catalogue refuses the change anyway.
    fn tables_after(&self, change: &Change) -> Option<Tables> {
        let mut after = (*self.control_plane.catalogue()).clone();
        let command = self.catalogue_command(change.clone());
        after.apply(&command).is_ok().then(|| after.tables())
    }
}

/// The leader raises the level within about a second of hearing from every node.
const LEVEL_TIMEOUT: std::time::Duration = std::time::Duration::from_secs(5);
