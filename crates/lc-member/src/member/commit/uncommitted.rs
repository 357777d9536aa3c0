//! The keys whose last writes are not known to be committed.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use foldhash::fast::FixedState;
use hashbrown::HashMap;
use lc_core::{Dot, ReplicaId, VersionVector};

/// Keys are identified by their hashes. A collision only makes a reply wait for a write to another key.
#[derive(Default)]
pub(super) struct Uncommitted {
    /// Only tables with uncommitted writes are listed.
    tables: BTreeMap<Arc<str>, Vec<Writes>>,
    count: usize,
}

/// One replica's uncommitted writes to a table. A key can have writes of several replicas, and each of them can be
/// discarded separately.
struct Writes {
    replica: ReplicaId,
    /// The table whose rule commits these writes.
    ruled_by: Arc<str>,
    /// Sequence numbers and keys, the oldest first.
    order: VecDeque<(u64, u64)>,
    last: HashMap<u64, u64, FixedState>,
    /// Writes up to this sequence number may have changed any key; 0: there are none.
    unlisted: u64,
}

impl Uncommitted {
    pub(super) fn is_empty(&self) -> bool {
        self.tables.is_empty()
    }

    /// Records a write to a key of `table`, which commits by the rule of `ruled_by`.
    pub(super) fn changed(&mut self, (table, ruled_by): (&Arc<str>, &Arc<str>), key: u64, dot: Dot) {
        let is_full = self.count >= WRITES_MAX;
        let writes = self.writes_of(table, ruled_by, dot.replica);
        if is_full {
            writes.unlisted = dot.seq;
            return;
        }
        writes.order.push_back((dot.seq, key));
        writes.last.insert(key, dot.seq);
        self.count += 1;
    }

    /// Records a write that may have changed any key of a table.
    pub(super) fn changed_all(&mut self, (table, ruled_by): (&Arc<str>, &Arc<str>), dot: Dot) {
        let writes = self.writes_of(table, ruled_by, dot.replica);
        writes.unlisted = writes.unlisted.max(dot.seq);
    }

    fn writes_of(&mut self, table: &Arc<str>, ruled_by: &Arc<str>, replica: ReplicaId) -> &mut Writes {
        let all = self.tables.entry(table.clone()).or_default();
        let at = all.iter().position(|writes| writes.replica == replica && writes.ruled_by == *ruled_by);
        let at = at.unwrap_or_else(|| {
            let (order, last) = (VecDeque::new(), HashMap::default());
            all.push(Writes { replica, ruled_by: ruled_by.clone(), order, last, unlisted: 0 });
            all.len() - 1
        });
        &mut all[at]
    }

    /// Each replica's last uncommitted write to a key, or to any key of the table, with the table whose rule commits
    /// it.
    pub(super) fn last_writes(&self, table: &str, key: Option<u64>) -> impl Iterator<Item = (&Arc<str>, Dot)> {
        self.tables.get(table).into_iter().flatten().filter_map(move |writes| {
            let listed = match key {
                Some(key) => writes.last.get(&key).copied(),
                None => writes.order.back().map(|(seq, _)| *seq),
            };
            let seq = listed.unwrap_or(0).max(writes.unlisted);
            (seq > 0).then(|| (&writes.ruled_by, Dot::new(writes.replica, seq)))
        })
    }

    /// The tables that have uncommitted writes.
    pub(super) fn tables(&self) -> impl Iterator<Item = &str> {
        self.tables.keys().map(|table| &**table)
    }

    /// Each replica's first uncommitted write.
    pub(super) fn first_writes(&self) -> VersionVector {
        let mut first: BTreeMap<ReplicaId, u64> = BTreeMap::new();
        for writes in self.tables.values().flatten() {
            let seq = writes.order.front().map_or(writes.unlisted, |(seq, _)| *seq);
            first.entry(writes.replica).and_modify(|other| *other = seq.min(*other)).or_insert(seq);
        }
        first.into_iter().collect()
    }

    /// Forgets the writes up to `reached`, and calls `removed` for each table and replica that had any.
    pub(super) fn remove_committed(
        &mut self,
        reached: impl Fn(&str, ReplicaId) -> u64,
        mut removed: impl FnMut(&str, ReplicaId),
    ) {
        for writes in self.tables.values_mut().flatten() {
            let reached = reached(&writes.ruled_by, writes.replica);
            let count = writes.order.partition_point(|(seq, _)| *seq <= reached);
            for (seq, key) in writes.order.drain(..count) {
                if writes.last.get(&key) == Some(&seq) {
                    writes.last.remove(&key);
                }
            }
            self.count -= count;
            if count > 0 || (1..=reached).contains(&writes.unlisted) {
                removed(&writes.ruled_by, writes.replica);
            }
            if writes.unlisted <= reached {
                writes.unlisted = 0;
            }
        }
        self.tables.retain(|_, all| {
            all.retain(|writes| writes.unlisted > 0 || !writes.order.is_empty());
            !all.is_empty()
        });
    }
}

/// About 16 MiB. Further writes count as writes to every key of their tables.
const WRITES_MAX: usize = 250_000;

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use lc_core::{Dot, ReplicaId};

    use super::{Uncommitted, WRITES_MAX};

    fn last(uncommitted: &Uncommitted, key: Option<u64>) -> Vec<(u16, u64)> {
        uncommitted.last_writes("t", key).map(|(_, dot)| (dot.replica.0, dot.seq)).collect()
    }

    #[test]
    fn a_committed_write_does_not_hide_another_replicas_uncommitted_write_to_the_same_key() {
        let (mut uncommitted, table) = (Uncommitted::default(), Arc::from("t"));
        for (replica, seq, key) in [(1, 4, 7), (1, 5, 8), (2, 9, 7)] {
            uncommitted.changed((&table, &table), key, Dot::new(ReplicaId(replica), seq));
        }
        assert_eq!((last(&uncommitted, Some(7)), last(&uncommitted, Some(6))), (vec![(1, 4), (2, 9)], vec![]));
        uncommitted.remove_committed(|_, replica| if replica.0 == 2 { 9 } else { 3 }, |_, _| {});
        assert_eq!((last(&uncommitted, Some(7)), last(&uncommitted, None)), (vec![(1, 4)], vec![(1, 5)]));
        uncommitted.remove_committed(|_, _| 5, |_, _| {});
        assert!(uncommitted.is_empty() && uncommitted.count == 0);
    }

    #[test]
    fn writes_beyond_the_limit_count_for_every_key_until_they_are_committed() {
        let (mut uncommitted, table, over) = (Uncommitted::default(), Arc::from("t"), WRITES_MAX as u64 + 1);
        (1..=over).for_each(|seq| uncommitted.changed((&table, &table), seq, Dot::new(ReplicaId(1), seq)));
        assert_eq!((uncommitted.count, last(&uncommitted, Some(0))), (WRITES_MAX, vec![(1, over)]));
        uncommitted.remove_committed(|_, _| over - 1, |_, _| {});
        assert_eq!(last(&uncommitted, Some(over)), [(1, over)]);
        uncommitted.remove_committed(|_, _| over, |_, _| {});
        assert!(uncommitted.is_empty());
    }
}
