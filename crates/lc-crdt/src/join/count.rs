//! Joins increments: for each replica, the latest running total that any side knows, above the latest cut that any side
//! knows.
//!
//! A side that has no count for a replica has seen every applied increment of that replica reset. So that side has a
//! cut, too: at the latest increment that it has applied. The total at that increment is known only if some side's
//! count ends there, or is cut there.

use std::collections::BTreeSet;

use lc_core::{ReplicaId, VersionVector};

use crate::{Count, Number};

/// Joins the counts of all sides. Returns the counts, and whether they are exact. Inexact counts include increments
/// that were reset.
pub(super) fn join(sides: &[(&VersionVector, &[Count])]) -> (Vec<Count>, bool) {
    let replicas: BTreeSet<ReplicaId> =
        sides.iter().flat_map(|(_, counts)| counts.iter().map(|count| count.replica)).collect();
    let mut certain = true;
    let mut joined = Vec::with_capacity(replicas.len());
    for replica in replicas {
        let Some(Joined { count, exact }) = OfReplica::new(replica, sides).join() else { continue };
        certain &= exact;
        joined.push(count);
    }
    (joined, certain)
}

struct Joined {
    count: Count,
    exact: bool,
}

/// The counts that the sides have for one replica.
struct OfReplica {
    /// For each side with a count: the replica's latest write that the side has applied, and the count.
    present: Vec<(u64, Count)>,
    /// The replica's latest write that a side without a count has applied; the highest, because that side has seen the
    /// most increments reset. 0 if a side with a count has applied everything that those sides have.
    gone_to: u64,
}

impl OfReplica {
    fn new(replica: ReplicaId, sides: &[(&VersionVector, &[Count])]) -> OfReplica {
        let of = |counts: &[Count]| counts.iter().find(|count| count.replica == replica).copied();
        let with: Vec<(&VersionVector, Count)> =
            sides.iter().filter_map(|(applied, counts)| Some((*applied, of(counts)?))).collect();
        let known_better = |applied: &VersionVector| with.iter().any(|(better, _)| better.covers_all(applied));
        let without = sides.iter().filter(|(applied, counts)| of(counts).is_none() && !known_better(applied));
        OfReplica {
            gone_to: without.map(|(applied, _)| applied.get(replica)).max().unwrap_or(0),
            present: with.iter().map(|(applied, count)| (applied.get(replica), *count)).collect(),
        }
    }

    fn join(&self) -> Option<Joined> {
        let counts = || self.present.iter().map(|(_, count)| count);
        let latest = counts().max_by_key(|count| (count.seq, count.cut_seq))?;
        if self.gone_to >= latest.seq {
            return None;
        }
        let cuts = counts().map(|count| (count.cut_seq, count.cut_total));
        // The running total may have begun again at the latest count's cut. Totals up to there belong to the old one.
        let later = cuts.chain(self.known_where_gone()).filter(|(seq, _)| *seq > latest.cut_seq);
        let (cut_seq, cut_total) = later.max_by_key(|(seq, _)| *seq).unwrap_or((latest.cut_seq, latest.cut_total));
        Some(Joined {
            count: Count { cut_seq, cut_total, ..*latest },
            exact: self.gone_to <= cut_seq || self.last_before_gone_is_known(),
        })
    }

    /// Running totals at increments that the side without a count has applied too, and so has seen reset.
    fn known_where_gone(&self) -> impl Iterator<Item = (u64, Number)> {
        self.present.iter().map(|(_, count)| (count.seq, count.total)).filter(|(seq, _)| *seq <= self.gone_to)
    }

    /// Whether the last increment before `gone_to` is known: some side has applied everything up to there, and its
    /// count does not go beyond.
    fn last_before_gone_is_known(&self) -> bool {
        self.present.iter().any(|(applied, count)| *applied >= self.gone_to && count.seq <= self.gone_to)
    }
}

#[cfg(test)]
mod tests {
    use lc_core::{ReplicaId, VersionVector};

    use crate::{Count, Number};

    #[test]
    fn a_total_that_began_again_is_not_cut_by_the_earlier_one() {
        let (replica, other) = (ReplicaId(3), ReplicaId(1));
        let count = |seq| Count { replica, seq, total: Number::Int(1), cut_seq: seq - 1, cut_total: Number::ZERO };
        let vector = |seq, of_other| VersionVector::from_iter([(replica, seq), (other, of_other)]);
        // Write 2 increments, and write 3 deletes and increments. The third side has overwritten write 2.
        let (first, again, overwritten) = (vector(2, 1), vector(3, 1), vector(2, 2));
        let sides: [(_, &[Count]); 3] = [(&first, &[count(2)]), (&again, &[count(3)]), (&overwritten, &[])];
        assert_eq!(super::join(&sides), (vec![count(3)], true));
    }
}
