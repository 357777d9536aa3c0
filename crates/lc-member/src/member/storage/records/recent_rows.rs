//! The rows that the latest entries have written, so that a bulk removal can find those that its writer did not see.

use std::collections::BTreeSet;

use lc_core::{Dot, ReplicaId, VersionVector};
use lc_crdt::{RowRange, Stamp, UNSEEN_ROWS_MAX};

/// A log of row keys, limited in bytes. Every write that a row reflects is in the log or covered by `forgotten`.
#[derive(Default)]
pub(super) struct RecentRows {
    forgotten: VersionVector,
    older: Segment,
    newer: Segment,
}

/// Records of replica (2 bytes), sequence number (8), key length (4) and row key.
#[derive(Default)]
struct Segment {
    records: Vec<u8>,
    latest: VersionVector,
}

impl RecentRows {
    /// An empty log for rows that reflect only these writes.
    pub(super) fn after(applied: &VersionVector) -> RecentRows {
        RecentRows { forgotten: applied.clone(), ..RecentRows::default() }
    }

    pub(super) fn record(&mut self, dot: Dot, row: &[u8]) {
        if self.newer.records.len() + HEADER_BYTES + row.len() > SEGMENT_BYTES {
            self.forgotten.merge(&self.older.latest);
            self.older.records.clear();
            std::mem::swap(&mut self.older, &mut self.newer);
        }
        let Segment { records, latest } = &mut self.newer;
        records.extend_from_slice(&dot.replica.0.to_le_bytes());
        records.extend_from_slice(&dot.seq.to_le_bytes());
        records.extend_from_slice(&(row.len() as u32).to_le_bytes());
        records.extend_from_slice(row);
        latest.raise(dot.replica, dot.seq);
    }

    /// The rows in `range` whose writes `stamp` did not see; `None` if the log has forgotten such a write, or has
    /// more than [`UNSEEN_ROWS_MAX`].
    pub(super) fn unseen(&self, stamp: &Stamp<'_>, range: &RowRange) -> Option<BTreeSet<Vec<u8>>> {
        let saw_all = |vector: &VersionVector| vector.iter().all(|(replica, seq)| stamp.saw(Dot::new(replica, seq)));
        let segments = [&self.older, &self.newer].into_iter().filter(|segment| !saw_all(&segment.latest));
        let is_wanted = |(dot, row): &(Dot, &[u8])| !stamp.saw(*dot) && (&*range.start..&*range.end).contains(row);
        if !saw_all(&self.forgotten) {
            return None;
        }
        let mut rows = BTreeSet::new();
        for (_, row) in segments.flat_map(Segment::iter).filter(is_wanted) {
            if !rows.contains(row) && rows.insert(row.to_vec()) && rows.len() > UNSEEN_ROWS_MAX {
                return None;
            }
        }
        Some(rows)
    }
}

impl Segment {
    fn iter(&self) -> impl Iterator<Item = (Dot, &[u8])> {
        let mut rest = self.records.as_slice();
        std::iter::from_fn(move || {
            let (replica, after) = rest.split_first_chunk()?;
            let (seq, after) = after.split_first_chunk()?;
            let (length, after) = after.split_first_chunk()?;
            let (row, after) = after.split_at_checked(u32::from_le_bytes(*length) as usize)?;
            rest = after;
            Some((Dot::new(ReplicaId(u16::from_le_bytes(*replica)), u64::from_le_bytes(*seq)), row))
        })
    }
}

const HEADER_BYTES: usize = 14;
/// About 50,000 short row keys.
const SEGMENT_BYTES: usize = 2 << 20;

#[cfg(test)]
mod tests {
    use lc_core::{Dot, Hlc, ReplicaId, VersionVector};
    use lc_crdt::{RowRange, Stamp};

    use super::RecentRows;

    #[test]
    fn unseen_rows_are_found_unless_they_are_many_or_forgotten() {
        let mut recent = RecentRows::default();
        (1..=1_000_000).for_each(|seq: u64| recent.record(Dot::new(ReplicaId(1), seq), &seq.to_be_bytes()));
        let unseen = |seen: u64, range: &RowRange| {
            let deps: VersionVector = [(ReplicaId(1), seen)].into_iter().collect();
            let stamp = Stamp { dot: Dot::new(ReplicaId(2), 1), hlc: Hlc(1), deps: &deps };
            recent.unseen(&stamp, range).map(|rows| rows.len())
        };
        let (all, none) = (vec![0]..vec![1], vec![1]..vec![2]);
        assert_eq!([1_000_000, 998_000, 950_000].map(|seen| unseen(seen, &all)), [Some(0), Some(2000), None]);
        assert_eq!([950_000, 500_000].map(|seen| unseen(seen, &none)), [Some(0), None]);
    }
}
