//! Repairs: records that differ from another region's are replaced by that region's.

use lc_api::repairs::Repairs;
use lc_core::NodeId;
use lc_member::RepairRefused;

use super::{Refusal, RefusalKind};
use crate::Node;

impl Node {
    /// The running repair or the last one since start, its progress, and the regions with diverging records.
    pub fn repairs(&self) -> Repairs {
        let (filling, diverged, repair) = self.of_records();
        Repairs { repair, filling, diverged }
    }

    /// Begins to replace diverging records here by those of region `from`; by default the nearest region that has all tables of this one.
    pub fn begin_repair(&self, from: Option<&str>) -> Result<Repairs, Refusal> {
        let peer = match from {
            Some(region) => self.peer_in(region)?,
            None => self.member.read().nearest_holder().ok_or_else(|| {
                unreachable_now(
                    "no reachable region stores all tables of this region; use `from` to name a region that stores \
                    some of them",
                )
            })?,
        };
        let begun = self.member.write().begin_repair(self.now(), peer);
        begun.map_err(|refused| refusal(&self.region_of(peer.0), &refused))?;
        tracing::info!(
            from = self.region_of(peer.0),
            "repair started: records that differ will be replaced with that region's records"
        );
        Ok(self.repairs())
    }

    /// A node of a region, preferably a reachable one.
    fn peer_in(&self, region: &str) -> Result<NodeId, Refusal> {
        if region == self.config.region {
            return Err(Refusal::invalid(format!(
                "from: {region} is this node's own region; name the region to copy records from"
            )));
        }
        let known = self.known();
        let mut nodes: Vec<NodeId> =
            known.peers.iter().filter(|peer| peer.region == region).map(|peer| NodeId(peer.node_id)).collect();
        let member = self.member.read();
        nodes.sort_by_key(|node| !member.reaches(*node));
        nodes.first().copied().ok_or_else(|| {
            let others: Vec<&str> = known.peers.iter().map(|peer| peer.region.as_str()).collect();
            Refusal::not_found(format!("from: unknown region '{region}'; the regions are {}", others.join(", ")))
        })
    }
}

fn refusal(region: &str, refused: &RepairRefused) -> Refusal {
    match refused {
        RepairRefused::UnderWay => Refusal::new(RefusalKind::UnderWay, refused.to_string()),
        RepairRefused::CatchingUp => Refusal::new(RefusalKind::CatchingUp, refused.to_string()),
        RepairRefused::Unreachable => unreachable_now(format!("{region} is unreachable")),
        RepairRefused::Arriving(_) => Refusal::conflict(format!("{region}: {refused}")),
        RepairRefused::NotWell(why) => Refusal::unavailable(why.clone()),
    }
}

fn unreachable_now(text: impl Into<String>) -> Refusal {
    Refusal::new(RefusalKind::Unreachable, text)
}
