//! Small integers that identify a process and an incarnation of its data.

use std::fmt;
use std::sync::atomic::{AtomicBool, Ordering};

/// A process in a region; chosen in its configuration, 1 to [`NodeId::MAX`].
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct NodeId(pub u16);

impl NodeId {
    /// The highest id. Ids are never reused, so this bounds the nodes that a shard has in its lifetime.
    pub const MAX: u16 = 1023;
    /// The highest id below [`Level::CONSENSUS`](crate::Level::CONSENSUS). Up to here the replica id of a node's first
    /// incarnation takes one byte on disk and on the wire.
    pub const SHORT_MAX: u16 = 63;
}

impl fmt::Display for NodeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "n{}", self.0)
    }
}

/// One incarnation of a node's data: `node + 64 * incarnation` for nodes up to 63, and
/// `32768 + 32 * (node - 64) + incarnation` for the others.
///
/// After a node has lost its data, it starts a new incarnation, so a dot is never used twice.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct ReplicaId(pub u16);

impl ReplicaId {
    /// The replica of a node's `incarnation`, 0 to [`Numbering::incarnation_max`].
    pub fn new(node: NodeId, incarnation: u16) -> ReplicaId {
        assert!(node.0 >= 1 && node.0 <= NodeId::MAX, "node id out of bounds");
        assert!(incarnation <= Numbering::Legacy.incarnation_max(node), "incarnation out of bounds");
        ReplicaId(match node.0.checked_sub(SHORT_IDS) {
            None => node.0 + SHORT_IDS * incarnation,
            Some(index) => FIRST_LONG + LONG_INCARNATIONS * index + incarnation,
        })
    }

    /// The node whose data this is, in the [numbering of this process](Numbering::of_process).
    #[inline]
    pub fn node(self) -> NodeId {
        Numbering::of_process().decode(self).0
    }

    /// How often the node had been reinitialized, in the [numbering of this process](Numbering::of_process).
    pub fn incarnation(self) -> u16 {
        Numbering::of_process().decode(self).1
    }
}

impl fmt::Display for ReplicaId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "r{}", self.0)
    }
}

/// The meaning of the replica ids from 32768 on, which is the same throughout a cluster. Lower ids have only one meaning.
///
/// Of several numberings that parts of a cluster need, the greatest applies.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub enum Numbering {
    /// The ids belong to the nodes above 63.
    #[default]
    Standard,
    /// The ids are incarnations 512 to 1023 of the nodes up to 63, as in releases c1fe62a and 9eb22f9. A cluster that
    /// has used such an incarnation keeps this numbering, and cannot have nodes above 63.
    Legacy,
}

/// Process-wide because a process serves one cluster, and replica ids are decoded in every layer.
static IS_LEGACY: AtomicBool = AtomicBool::new(false);

impl Numbering {
    /// The numbering that a cluster needs if one of its nodes has this incarnation.
    pub fn needed_for(node: NodeId, incarnation: u16) -> Numbering {
        let is_legacy = node.0 <= NodeId::SHORT_MAX && incarnation > Numbering::Standard.incarnation_max(node);
        if is_legacy { Numbering::Legacy } else { Numbering::Standard }
    }

    /// The greatest numbering that this process has [adopted](Numbering::adopt).
    #[inline]
    pub fn of_process() -> Numbering {
        if IS_LEGACY.load(Ordering::Relaxed) { Numbering::Legacy } else { Numbering::Standard }
    }

    /// Records that this process has opened data that needs this numbering. Call it before decoding that data's ids.
    pub fn adopt(self) {
        if self == Numbering::Legacy {
            IS_LEGACY.store(true, Ordering::Relaxed);
        }
    }

    /// The highest incarnation that a replica id of this node can express.
    pub fn incarnation_max(self, node: NodeId) -> u16 {
        match self {
            _ if node.0 > NodeId::SHORT_MAX => LONG_INCARNATIONS - 1,
            Numbering::Standard => FIRST_LONG / SHORT_IDS - 1,
            Numbering::Legacy => u16::MAX / SHORT_IDS,
        }
    }

    /// The node and incarnation of a replica.
    #[inline]
    pub fn decode(self, replica: ReplicaId) -> (NodeId, u16) {
        match (self, replica.0.checked_sub(FIRST_LONG)) {
            (Numbering::Standard, Some(at)) => (NodeId(SHORT_IDS + at / LONG_INCARNATIONS), at % LONG_INCARNATIONS),
            _ => (NodeId(replica.0 % SHORT_IDS), replica.0 / SHORT_IDS),
        }
    }
}

/// A set of node ids, without an allocation.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct NodeSet([u64; NodeId::MAX as usize / 64 + 1]);

impl NodeSet {
    /// The set of the ids up to 63 whose bits are set, and of the `others`. Invalid ids are left out.
    pub fn from_parts(short: u64, others: impl IntoIterator<Item = NodeId>) -> NodeSet {
        let mut set = NodeSet::default();
        set.0[0] = short;
        for node in others {
            set.0.get_mut(usize::from(node.0 / 64)).into_iter().for_each(|word| *word |= 1 << (node.0 % 64));
        }
        set
    }

    /// One bit for each id up to 63, and the higher ids.
    pub fn to_parts(&self) -> (u64, impl Iterator<Item = NodeId>) {
        let words = (0u16..).zip(self.0).skip(1).filter(|(_, word)| *word != 0);
        let ids =
            |(at, word): (u16, u64)| (0..64).filter(move |bit| word >> bit & 1 == 1).map(move |bit| 64 * at + bit);
        (self.0[0], words.flat_map(ids).map(NodeId))
    }

    /// Whether the set has this id.
    pub fn contains(&self, node: NodeId) -> bool {
        self.0.get(usize::from(node.0 / 64)).is_some_and(|word| word >> (node.0 % 64) & 1 == 1)
    }

    /// Whether `other` has every id of this set.
    pub fn is_subset(&self, other: &NodeSet) -> bool {
        self.0.iter().zip(other.0).all(|(own, others)| own & !others == 0)
    }
}

const SHORT_IDS: u16 = NodeId::SHORT_MAX + 1;
/// The first replica id of the nodes above 63.
const FIRST_LONG: u16 = 1 << 15;
const LONG_INCARNATIONS: u16 = 32;

#[cfg(test)]
mod tests {
    use super::{NodeId, NodeSet, Numbering, ReplicaId};

    #[test]
    fn every_incarnation_of_every_node_has_its_own_replica_id() {
        for node in (1..=NodeId::MAX).map(NodeId) {
            for incarnation in 0..=Numbering::Standard.incarnation_max(node) {
                let replica = ReplicaId::new(node, incarnation);
                assert_eq!((replica.node(), replica.incarnation()), (node, incarnation));
            }
        }
        let stored = [(63, 2), (64, 0), (1023, 31)].map(|(node, at)| ReplicaId::new(NodeId(node), at).0);
        assert_eq!(stored, [191, 32_768, 63_487]);
    }

    #[test]
    fn the_legacy_numbering_reads_every_id_of_the_first_releases() {
        for node in (1..=NodeId::SHORT_MAX).map(NodeId) {
            for incarnation in 0..1024 {
                let stored = ReplicaId(node.0 + 64 * incarnation);
                assert_eq!(ReplicaId::new(node, incarnation), stored);
                assert_eq!(Numbering::needed_for(node, incarnation).decode(stored), (node, incarnation));
            }
        }
        assert_eq!(Numbering::needed_for(NodeId(63), 511), Numbering::Standard);
    }

    #[test]
    fn a_set_tells_ids_apart_that_are_equal_modulo_64() {
        let set = NodeSet::from_parts(0, [2, 65, 1023, 5000].map(NodeId));
        assert_eq!([1, 2, 65, 66, 5000].map(|node| set.contains(NodeId(node))), [false, true, true, false, false]);
        let (short, others) = set.to_parts();
        assert_eq!((short, others.collect::<Vec<_>>()), (4, vec![NodeId(65), NodeId(1023)]));
        assert!(NodeSet::from_parts(4, []).is_subset(&set) && !set.is_subset(&NodeSet::from_parts(u64::MAX, [])));
    }
}
