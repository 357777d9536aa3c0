//! A node that has fenced a primary applies no further entries of it until it learns that the failover round is over.

use lc_catalogue::Change;
use lc_core::{NodeId, ReplicaId, VersionVector};

use super::FailoverScenario;

/// A fence that the catalogue has recorded.
pub(super) struct Fence {
    index: usize,
    of: NodeId,
    round: u64,
    /// The first entry that the node must not apply.
    beyond: VersionVector,
}

impl FailoverScenario {
    pub(super) fn note_fence(&mut self, change: &Change) {
        if let Change::Fence { node, of, round, has, .. } = change {
            let beyond = [(ReplicaId(has.last.0), has.last.1 + 1)].into_iter().collect();
            self.fences.push(Fence { index: usize::from(node.0) - 1, of: *of, round: *round, beyond });
        }
    }

    pub(super) fn check_fences(&mut self, index: usize) {
        let machine = &self.places[index].machine;
        let Some(member) = &machine.member else { return };
        self.fences.retain(|fence| fence.index != index || machine.tables.homes().round_of(fence.of) <= fence.round);
        // Records from a third node may stand for later entries. A failover that discards those rolls them back.
        let is_broken = |fence: &mut Fence| {
            fence.index == index && member.has_applied(&fence.beyond) && !member.adopted().covers_all(&fence.beyond)
        };
        for Fence { of, beyond, .. } in self.fences.extract_if(.., is_broken).collect::<Vec<_>>() {
            self.sim.violation("fences", format!("{index} has fenced node {of}, and has applied {beyond} since"));
        }
    }
}
