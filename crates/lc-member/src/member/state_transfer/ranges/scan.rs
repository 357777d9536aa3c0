//! Scans of all records that hash them into a Merkle tree, some in each tick.

use bytes::Bytes;
use lc_core::{NodeId, Span, VersionVector};
use lc_crdt::{DigestScan, RowError, Tail, Touched};
use lc_repl::ranges::MerkleTree;

use super::{Here, ROWS_AT_ONCE, Ranges};

/// A scan that hashes all records into a tree, some of them in each tick.
pub(super) struct Look {
    pub(super) salt: u64,
    pub(super) table: Bytes,
    pub(super) tree: MerkleTree,
    /// The entries after this mark of the tail were applied during the scan, and are not accounted for yet.
    pub(super) mark: u64,
    pub(super) next: DigestScan,
    pub(super) vector: VersionVector,
    /// Whether received records were adopted during the scan, so that the rows are newer than `vector`.
    pub(super) overtaken: bool,
    pub(super) peer: Option<NodeId>,
}

impl Look {
    /// Marks the keys of the entries that were applied since the last call as different; see [`Ranges::disturb`].
    pub(super) fn spoil_touched(&mut self, tail: &Tail) {
        let (mark, all) = (std::mem::replace(&mut self.mark, tail.mark()), Span::all());
        let touched = tail.add_touched(Touched::default(), mark, &|_| true, &[&all]);
        let spans = touched.map_or_else(|| vec![all.clone()], |touched| touched.parts(&all));
        spans.iter().for_each(|span| self.tree.spoil(span, self.salt));
    }

    /// Scans some more rows. `Err`: all rows were scanned.
    pub(super) fn go_on(mut self, here: &Here<'_>) -> Result<Result<Look, Look>, RowError> {
        let (peer, table) = (self.peer, self.table.clone());
        let wanted = |key: &[u8]| peer.is_none_or(|peer| (here.shares)(peer, &table, key));
        let (mut next, mut digests) = (self.next.clone(), Vec::new());
        let add = &mut |hash, digest| digests.push((hash, digest));
        let (is_done, fetches) = lc_store::without_waiting(|| next.advance(&*here.rows, ROWS_AT_ONCE, &wanted, add));
        if !fetches.is_empty() {
            // The step is repeated once the rows have come from the bucket.
            return Ok(Ok(self));
        }
        self.next = next;
        digests.into_iter().for_each(|(hash, digest)| self.tree.add(hash, digest));
        Ok(if is_done? { Err(self) } else { Ok(self) })
    }
}

impl Ranges {
    /// Marks ranges as different although their rows may be equal. This applies to rows that are newer than the scan's
    /// vector, because entries were applied or records adopted during the scan, or because the range version is ahead.
    /// It also applies to incomplete or missing rows, which are no replica's state. A peer that treated such a range as
    /// equal at the scan's vector would apply entries beyond that vector again, although later entries, which the
    /// vector covers, have undone them.
    pub(super) fn disturb(&self, mut look: Look, here: &Here<'_>) -> Look {
        let adopted = look.overtaken.then(Span::all);
        let torn = self.contexts.torn_in(&Span::all());
        let beyond = self.contexts.beyond(&look.vector);
        let spans = adopted.into_iter().chain(torn).chain(beyond).chain(here.missing.spans().iter().cloned());
        spans.for_each(|span| look.tree.spoil(&span, look.salt));
        look
    }
}
