//! Fences, stored in the file `seals`. This node accepts no entries from a fenced node until the failover round of the
//! fence ends. Without the file, a node that restarts with an older copy of the catalogue could accept an entry that it
//! has reported as missing, and a client would get OK for a write that is about to be discarded.

use std::collections::BTreeMap;
use std::fmt::Write;

use lc_core::{NodeId, ReplicaId, VersionVector};
use lc_env::Disk;

use crate::Error;

/// The failover round of each fenced node.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct Fences {
    rounds: BTreeMap<NodeId, u64>,
    /// For each fenced node its round, and the entries that were applied here when the fence began. Not stored.
    applied: BTreeMap<NodeId, (u64, VersionVector)>,
}

impl Fences {
    pub(crate) fn open(disk: &dyn Disk) -> Result<Fences, Error> {
        let names = disk.list().map_err(|source| Error::Disk { doing: "list the data directory", source })?;
        if !names.iter().any(|name| name == FILE) {
            return Ok(Fences::default());
        }
        let bytes = disk.read(FILE).map_err(|source| Error::Disk { doing: "read the fence file (seals)", source })?;
        let text = String::from_utf8_lossy(&bytes);
        let found = text.lines().next().and_then(|line| line.strip_prefix("lightcone ")).unwrap_or_default();
        if found != VERSION.to_string() {
            return Err(Error::Format { file: FILE, found: found.to_owned(), known: VERSION });
        }
        let fence = |line: &str| {
            let (node, round) = line.strip_prefix("sealed ")?.split_once(' ')?;
            Some((NodeId(node.parse().ok()?), round.parse().ok()?))
        };
        Ok(Fences { rounds: text.lines().filter_map(fence).collect(), ..Fences::default() })
    }

    /// The round in which a node was fenced.
    pub(crate) fn round_of(&self, node: NodeId) -> Option<u64> {
        self.rounds.get(&node).copied()
    }

    pub(crate) fn fence(&mut self, disk: &dyn Disk, node: NodeId, round: u64) -> Result<(), Error> {
        let mut next = self.clone();
        next.rounds.insert(node, round);
        disk.write_atomic(FILE, next.text().as_bytes())
            .map_err(|source| Error::Disk { doing: "write the fence file (seals)", source })?;
        *self = next;
        Ok(())
    }

    /// Records the entries that are applied now, unless this was done earlier in the node's round.
    pub(crate) fn pin(&mut self, node: NodeId, applied: &VersionVector) {
        let Some(round) = self.round_of(node) else { return };
        if self.applied.get(&node).is_none_or(|(pinned, _)| *pinned != round) {
            self.applied.insert(node, (round, applied.clone()));
        }
    }

    /// The vector that may be acknowledged to a fenced node. State transfer from a third node can bring its later entries. The
    /// failover may discard those, so they must not count as copies.
    pub(crate) fn acknowledged_to(&self, node: NodeId, durable: &VersionVector) -> VersionVector {
        let Some((_, pinned)) = self.applied.get(&node) else { return durable.clone() };
        let limit = |replica: ReplicaId| if replica.node() == node { pinned.get(replica) } else { u64::MAX };
        durable.iter().map(|(replica, seq)| (replica, seq.min(limit(replica)))).filter(|(_, seq)| *seq > 0).collect()
    }

    fn text(&self) -> String {
        let mut text = format!("lightcone {VERSION}\n");
        for (node, round) in &self.rounds {
            // Writing to a String cannot fail.
            let _ = writeln!(text, "sealed {} {round}", node.0);
        }
        text
    }
}

const FILE: &str = "seals";
const VERSION: u32 = 1;

#[cfg(test)]
mod tests {
    use lc_core::{NodeId, ReplicaId, VersionVector};
    use lc_env::{Disk, MemoryDisk};

    use super::{FILE, Fences};

    #[test]
    fn entries_that_arrive_after_a_fence_are_not_acknowledged_to_the_fenced_node() {
        let vector = |fenced, other| VersionVector::from_iter([(ReplicaId(2), fenced), (ReplicaId(3), other)]);
        let (disk, mut fences) = (MemoryDisk::new(), Fences::default());
        for (round, last) in [(0, 5), (1, 20)] {
            fences.fence(&disk, NodeId(2), round).expect("written");
            fences.pin(NodeId(2), &vector(last, 1));
            fences.pin(NodeId(2), &vector(last + 4, 7));
            assert_eq!(fences.acknowledged_to(NodeId(2), &vector(last + 4, 7)), vector(last, 7));
        }
    }

    #[test]
    fn a_fence_survives_a_restart() {
        let disk = MemoryDisk::new();
        let mut fences = Fences::open(&disk).expect("none");
        assert_eq!(fences, Fences::default());
        fences.fence(&disk, NodeId(2), 5).expect("the disk has space");
        fences.fence(&disk, NodeId(7), 0).expect("the disk has space");
        assert_eq!(disk.read(FILE).expect("written"), b"lightcone 1\nsealed 2 5\nsealed 7 0\n");
        let read = Fences::open(&disk).expect("its own format");
        assert_eq!((read.round_of(NodeId(2)), read.round_of(NodeId(3))), (Some(5), None));
        disk.write_atomic(FILE, b"lightcone 2\n").expect("the disk has space");
        assert!(Fences::open(&disk).is_err(), "a later release");
    }
}
