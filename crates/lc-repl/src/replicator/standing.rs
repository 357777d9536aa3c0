//! Standing: the last moment at which a node is known to have been the primary of all keys that the catalogue gives it.
//!
//! Hearing a primary does not prove that it still is one: a failover may have happened that neither node knows of yet.
//! So each heartbeat says when its sender last held its lease, and which version of the catalogue it had then.

use std::collections::BTreeMap;

use lc_core::NodeId;

use super::Replicator;
use crate::Time;

/// A node's claim that it had not been replaced as a primary.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Standing {
    /// The version of the catalogue that the node had. The claim says nothing about changes that this version contains.
    pub version: u64,
    /// The claim held this long before the message was made, ms.
    pub age_ms: u64,
}

/// This node's own standing and that of its peers, by this node's clock.
#[derive(Debug, Default)]
pub(super) struct Standings {
    /// The version of this node's catalogue.
    version: u64,
    /// The version and the moment of this node's last claim.
    own: Option<(u64, Time)>,
    peers: BTreeMap<NodeId, Time>,
}

impl Standings {
    /// The claim for a heartbeat that leaves now.
    pub(super) fn claim(&self, now: Time) -> Option<Standing> {
        // Round up, so that the claim never seems younger than it is.
        self.own.map(|(version, at)| Standing { version, age_ms: now.saturating_sub(at).as_millis() as u64 + 1 })
    }

    /// Records the claim of a heartbeat that was made at `made_at` or later.
    pub(super) fn heard(&mut self, from: NodeId, made_at: Time, standing: Option<Standing>) {
        // A newer catalogue may have moved the peer's keys to another primary.
        let Some(standing) = standing.filter(|standing| standing.version <= self.version) else { return };
        let Some(at) = made_at.checked_sub(Time::from_millis(standing.age_ms)) else { return };
        let known = self.peers.entry(from).or_insert(at);
        *known = at.max(*known);
    }
}

impl<P> Replicator<P> {
    /// Sets the version of this node's catalogue. `stands`: no failover that this version lacks can have replaced this node.
    pub fn set_standing(&mut self, now: Time, version: u64, stands: bool) {
        self.standings.version = version;
        if stands {
            self.standings.own = Some((version, now));
        }
    }

    /// The staleness of keys whose primary is `node` in this node's catalogue; `None`: unknown. Writes of earlier
    /// primaries are not counted.
    pub fn staleness_of_primary(&self, now: Time, node: NodeId) -> Option<Time> {
        let stood_at = match node == self.me.node() {
            true => self.standings.own?.1,
            false => *self.standings.peers.get(&node)?,
        };
        Some(self.staleness(now, node)?.max(now.saturating_sub(stood_at)))
    }
}
