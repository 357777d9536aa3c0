//! Chooses the entries and ops that a point-in-time restore applies.

use std::collections::BTreeMap;

use lc_core::ReplicaId;
use lc_crdt::{Entry, Op};
use lc_policy::Tables;

use super::references::{Reached, are_met};

/// Keeps the entries from before a time, without the ops that a failover discarded.
///
/// The result depends only on the entries' timestamps, not on their order in a journal. So the archives of different
/// regions give the same version vector for the same time.
#[derive(Debug, Default)]
pub(super) struct Cut {
    /// Entries from this time on are left out, Unix ms.
    before_ms: Option<u64>,
    /// For each replica, the first entry that was left out.
    first_left_out: BTreeMap<ReplicaId, u64>,
    discarded: u64,
    /// Entries that rely on more of these shards are left out.
    shards: BTreeMap<u16, Reached>,
}

/// What becomes of an entry.
#[derive(PartialEq, Debug)]
pub(super) enum Verdict {
    Whole,
    /// The entry counts, but only with these ops.
    Partly(Vec<Op>),
    LeftOut,
}

impl Cut {
    pub(super) fn before(before_ms: Option<u64>) -> Cut {
        Cut { before_ms, ..Cut::default() }
    }

    pub(super) fn within(self, shards: BTreeMap<u16, Reached>) -> Cut {
        Cut { shards, ..self }
    }

    /// Whether the next entry of a journal counts.
    pub(super) fn keeps(&mut self, entry: &Entry) -> bool {
        // A timestamp is normally above those of the entry's dependencies, but not after a clock was far ahead.
        let needs = |(replica, seq): (ReplicaId, u64)| self.first_left_out.get(&replica).is_some_and(|it| *it <= seq);
        let is_late = self.before_ms.is_some_and(|before| entry.time().ms() >= before);
        if is_late
            || !are_met(entry, &self.shards)
            || entry.deps.iter().chain([(entry.dot.replica, entry.dot.seq)]).any(needs)
        {
            self.first_left_out.entry(entry.dot.replica).or_insert(entry.dot.seq);
            return false;
        }
        true
    }

    /// Judges the next entry of a journal. `tables` has the discarded ranges.
    pub(super) fn judge(&mut self, entry: &Entry, tables: &Tables) -> Verdict {
        if !self.keeps(entry) {
            return Verdict::LeftOut;
        }
        let is_discarded = |op: &Op| op.key().is_some_and(|key| tables.is_op_discarded(entry.anchor(), key, entry.dot));
        if !entry.ops.iter().any(is_discarded) {
            return Verdict::Whole;
        }
        self.discarded += 1;
        Verdict::Partly(entry.ops.iter().filter(|op| !is_discarded(op)).cloned().collect())
    }

    /// The number of entries that lost ops because of a failover.
    pub(super) fn discarded(&self) -> u64 {
        self.discarded
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use bytes::Bytes;
    use lc_core::{Dot, Hlc, ReplicaId};
    use lc_crdt::{Address, Entry, Op};
    use lc_policy::{DiscardedRange, Homes, Policy, Table, Tables};

    use super::{Cut, Verdict};

    fn put(key: &'static str) -> Op {
        let at = Address::string(Bytes::from_static(key.as_bytes()));
        Op::Put { at, value: Bytes::new(), expires_ms: None, resets: Vec::new() }
    }

    fn entry((replica, seq): (u16, u64), ms: u64, deps: &[(u16, u64)], ops: Vec<Op>) -> Entry {
        let deps = deps.iter().map(|&(replica, seq)| (ReplicaId(replica), seq)).collect();
        Entry { dot: Dot::new(ReplicaId(replica), seq), prev_seq: seq - 1, hlc: Hlc::from_ms(ms), deps, ops }
    }

    #[test]
    fn an_early_write_that_arrived_late_is_kept_unless_it_needs_a_later_one() {
        let mut cut = Cut::before(Some(100));
        let journal = [
            (entry((1, 1), 99, &[], vec![]), Verdict::Whole),
            (entry((1, 2), 100, &[], vec![]), Verdict::LeftOut),
            (entry((2, 1), 50, &[(1, 1)], vec![]), Verdict::Whole),
            (entry((1, 3), 60, &[], vec![]), Verdict::LeftOut),
            (entry((2, 2), 70, &[(1, 2)], vec![]), Verdict::LeftOut),
            (entry((3, 1), 80, &[(2, 2)], vec![]), Verdict::LeftOut),
        ];
        for (entry, verdict) in journal {
            assert_eq!(cut.judge(&entry, &Tables::default()), verdict, "{entry:?}");
        }
    }

    #[test]
    fn a_failover_discards_a_tables_ops_and_a_transaction_as_a_whole() {
        let table =
            Table { name: "t".to_owned(), version: 1, policy: Policy::default(), placement_version: 0, target: None };
        let range = DiscardedRange { replica: ReplicaId(1), after: 1, upto: 9 };
        let homes = Homes { discards: BTreeMap::from([("t".to_owned(), vec![range])]), ..Homes::default() };
        let (tables, mut cut) = (Tables::new(1, vec![table]).with_homes(homes), Cut::default());
        let mut judge = |seq, ops| cut.judge(&entry((1, seq), 5, &[], ops), &tables);
        assert_eq!(judge(1, vec![put("t:a")]), Verdict::Whole);
        assert_eq!(judge(2, vec![put("t:a"), put("b")]), Verdict::Partly(vec![put("b")]));
        let anchor = Op::Anchor { table: Bytes::from_static(b"t") };
        assert_eq!(judge(3, vec![anchor.clone(), put("t:a"), put("b")]), Verdict::Partly(vec![anchor]));
        assert_eq!(cut.discarded(), 2);
    }
}
