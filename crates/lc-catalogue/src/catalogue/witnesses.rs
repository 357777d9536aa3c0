//! The peers on which each primary relies, and which nodes a failover must therefore hear.
//!
//! A primary excludes a failed peer in two reports. The first records the exclusion. The second confirms that the primary has seen it, and names the last entry
//! for which the primary may have counted the peer. From then on a failover treats the peer as if it had fenced the primary.

use std::collections::BTreeMap;

use lc_core::{NodeId, ReplicaId};
use lc_policy::{Excluded, Report, Votes, Witnesses};

use super::Catalogue;

impl Catalogue {
    /// Applies a node's report; returns whether anything changed.
    pub(super) fn note_report(&mut self, report: &Report) -> bool {
        let before = self.primaries.witnesses.get(&report.node).cloned().unwrap_or_default();
        if self.active(NodeId(report.node)).is_err() || report.version < before.version {
            return false;
        }
        let is_peer = |peer: &u16| *peer != report.node && self.active(NodeId(*peer)).is_ok();
        let excluded = |peer: u16| match before.excluded.get(&peer) {
            None => (peer, Excluded { since: self.version + 1, last: None }),
            Some(&Excluded { since, last }) => {
                (peer, Excluded { since, last: last.or((report.version >= since).then_some(report.last)) })
            }
        };
        let after = Witnesses {
            version: before.version,
            known: report.known.union(&before.known).copied().filter(is_peer).collect(),
            excluded: report.excluded.iter().copied().filter(is_peer).map(excluded).collect(),
            cannot_write: !report.can_write,
        };
        if after == before {
            return false;
        }
        let version = report.version.min(self.version);
        self.primaries.witnesses.insert(report.node, Witnesses { version, ..after });
        true
    }

    /// The votes of all nodes that have one.
    pub fn votes(&self) -> Votes {
        Votes::of(self.active_nodes().filter(|node| self.has_vote(node.id)).map(|node| (node.id, node.region.as_str())))
    }

    /// True if `primary` is sure to know `peer`. A primary that has not heard of a new node counts votes without it, so the new node must not help to fence it.
    pub(super) fn is_known_to(&self, primary: NodeId, table: &str, peer: NodeId) -> bool {
        // A primary knows the table's floor, and every node in the floor had joined before.
        let mut floor = self.primaries.floors.get(table).into_iter().flatten();
        let numbering = self.numbering();
        floor.any(|(replica, _)| numbering.decode(ReplicaId(*replica)).0 == peer)
            || self.primaries.witnesses.get(&primary.0).is_some_and(|witnesses| witnesses.known.contains(&peer.0))
    }

    /// The last entry for which `primary` may have counted `peer`; `None` if the primary may still count the peer.
    pub(super) fn excluded_after(&self, primary: NodeId, peer: NodeId) -> Option<(u16, u64)> {
        self.primaries.witnesses.get(&primary.0)?.excluded.get(&peer.0)?.last
    }

    /// False if the node has reported that it cannot write.
    pub(super) fn can_write(&self, node: NodeId) -> bool {
        self.primaries.witnesses.get(&node.0).is_none_or(|witnesses| !witnesses.cannot_write)
    }

    /// The witnesses in the form that the data path uses.
    pub(super) fn witnesses(&self) -> BTreeMap<NodeId, Witnesses> {
        self.primaries.witnesses.iter().map(|(node, witnesses)| (NodeId(*node), witnesses.clone())).collect()
    }
}
