//! Sums of row digests over ranges of key hashes, from all hashes down to the smallest ranges.

use lc_core::Span;

/// Digest sums by hash prefix. Only the sums of the smallest ranges are stored; sums of larger ranges are computed on
/// request.
#[derive(Clone, Debug)]
pub struct MerkleTree {
    bits: u8,
    leaves: Vec<u64>,
}

impl MerkleTree {
    /// 2^`bits` ranges of 8 bytes of memory each; at most [`MerkleTree::BITS_MAX`].
    pub fn new(bits: u8) -> MerkleTree {
        let bits = bits.min(MerkleTree::BITS_MAX);
        MerkleTree { bits, leaves: vec![0; 1 << bits] }
    }

    /// 8 MiB of sums: with 4,000,000 records and more, a smallest range holds over four of them.
    pub const BITS_MAX: u8 = 20;

    /// The prefix length at which a smallest range holds about four records.
    pub fn bits_for(records: u64) -> u8 {
        (u64::BITS - (records / 4).leading_zeros()).min(u32::from(MerkleTree::BITS_MAX)) as u8
    }

    /// Adds the digest of a row whose key has this hash.
    pub fn add(&mut self, hash: u32, digest: u64) {
        let at = if self.bits == 0 { 0 } else { (hash >> (32 - u32::from(self.bits))) as usize };
        self.leaves[at] = self.leaves[at].wrapping_add(digest);
    }

    /// Changes the sum of every smallest range that meets `span`. An odd `by` changes the sums of larger ranges, too.
    pub fn spoil(&mut self, span: &Span, by: u64) {
        let below = 32 - u32::from(self.bits);
        let leaf = |place: &[u8]| (u64::from(hash_of(place)) >> below) as usize;
        let last = if span.to.is_empty() { self.leaves.len() - 1 } else { leaf(&span.to) };
        let met = leaf(&span.from)..=last;
        self.leaves[met].iter_mut().for_each(|leaf| *leaf = leaf.wrapping_add(by | 1));
    }

    /// The length of the hash prefix that defines a smallest range, in bits.
    pub fn bits(&self) -> u8 {
        self.bits
    }

    /// The sum over all hashes that begin with this prefix, in its wire format.
    pub fn sum(&self, depth: u8, prefix: u32) -> [u8; SUM_BYTES] {
        let depth = depth.min(self.bits);
        let below = self.bits - depth;
        let from = (prefix as usize) << below;
        let leaves = self.leaves.get(from..from + (1 << below)).unwrap_or_default();
        let sum = leaves.iter().fold(0u64, |sum, leaf| sum.wrapping_add(*leaf));
        let mut bytes = [0; SUM_BYTES];
        bytes.copy_from_slice(&sum.to_le_bytes()[..SUM_BYTES]);
        bytes
    }

    /// The range of positions whose hash begins with this prefix. A position begins with the hash, big-endian.
    pub fn span(depth: u8, prefix: u32) -> Span {
        if depth == 0 {
            return Span::all();
        }
        let place = |prefix: u64| ((prefix << (32 - u32::from(depth))) as u32).to_be_bytes().to_vec();
        let end = u64::from(prefix) + 1;
        Span {
            from: if prefix == 0 { Vec::new().into() } else { place(u64::from(prefix)).into() },
            to: if end >> depth > 0 { Vec::new().into() } else { place(end).into() },
        }
    }
}

/// The hash at the beginning of a position.
pub(super) fn hash_of(place: &[u8]) -> u32 {
    place.iter().chain([&0; 4]).take(4).fold(0, |hash, byte| hash << 8 | u32::from(*byte))
}

/// The chance of taking two different ranges for equal is one in 2^48, with another salt each time.
pub const SUM_BYTES: usize = 6;

#[cfg(test)]
mod tests {
    use lc_core::Span;

    use super::MerkleTree;

    #[test]
    fn what_is_spoiled_differs_at_every_depth_and_the_rest_does_not() {
        let mut tree = MerkleTree::new(20);
        let whole = tree.clone();
        let span = Span { from: vec![0x10, 0, 0, 1].into(), to: vec![0x10, 0, 0x20, 0, 7].into() };
        tree.spoil(&span, 6);
        let differs = |depth: u8, prefix: u32| tree.sum(depth, prefix) != whole.sum(depth, prefix);
        let leaves: Vec<u32> = (0..1 << 20).filter(|&leaf| differs(20, leaf)).collect();
        assert_eq!(leaves, [0x10000, 0x10001, 0x10002]);
        assert!(differs(0, 0) && differs(4, 1) && !differs(4, 2));
        let mut tree = whole.clone();
        tree.spoil(&Span::all(), 0);
        assert!((0..1 << 20).all(|leaf| tree.sum(20, leaf) != whole.sum(20, leaf)));
        assert_ne!(tree.sum(0, 0), whole.sum(0, 0));
    }

    #[test]
    fn children_add_up_to_their_parent_and_ranges_leave_no_gap() {
        let mut tree = MerkleTree::new(6);
        (0..1000u32).for_each(|at| tree.add(at.wrapping_mul(2_654_435_761), u64::from(at) << 3));
        let number = |bytes: [u8; 6]| bytes.iter().rev().fold(0u64, |sum, byte| sum << 8 | u64::from(*byte));
        let children: u64 = (0..4).map(|child| number(tree.sum(5, 4 + child))).sum();
        assert_eq!(children % (1 << 48), number(tree.sum(3, 1)));
        assert_eq!(MerkleTree::span(3, 0).from, Span::all().from);
        assert_eq!(MerkleTree::span(3, 7).to, Span::all().to);
        assert!((0..7).all(|prefix| MerkleTree::span(3, prefix).to == MerkleTree::span(3, prefix + 1).from));
        assert_eq!([0, 3, 4, 4_000_000, u64::MAX].map(MerkleTree::bits_for), [0, 0, 1, 20, 20]);
    }
}
