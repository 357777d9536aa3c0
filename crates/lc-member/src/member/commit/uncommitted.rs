//! The keys whose last writes are not known to be committed.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use bytes::Bytes;
use foldhash::fast::FixedState;
use hashbrown::HashMap;
use lc_core::wire::{Malformed, Reader, put_bytes, put_varint};
use lc_core::{Dot, ReplicaId, limits};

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
            writes.unlisted = writes.unlisted.max(dot.seq);
            return;
        }
        // A state transfer can report a write more than once, and before earlier entries are applied.
        let last = writes.last.entry(key).or_default();
        if *last >= dot.seq {
            return;
        }
        *last = dot.seq;
        let later = writes.order.iter().rev().take_while(|(seq, _)| *seq > dot.seq).count();
        writes.order.insert(writes.order.len() - later, (dot.seq, key));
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

    /// Moves the writes to the chosen tables into another list, where they count for every key.
    pub(super) fn move_to(&mut self, other: &mut Uncommitted, is_chosen: impl Fn(&str) -> bool) {
        let chosen: Vec<Arc<str>> = self.tables.keys().filter(|table| is_chosen(table)).cloned().collect();
        for table in chosen {
            self.last_writes(&table, None).for_each(|(ruled_by, dot)| other.changed_all((&table, ruled_by), dot));
            self.count -= self.tables.remove(&table).iter().flatten().map(|writes| writes.order.len()).sum::<usize>();
        }
    }

    /// Encodes the writes to the chosen tables as in `docs/formats/rows.md`; no bytes if there are none. Beyond
    /// `writes_max` writes, the others count as writes to every key of their tables.
    pub(super) fn encode(&self, is_chosen: impl Fn(&str) -> bool, mut writes_max: usize) -> Vec<u8> {
        let mut out = Vec::new();
        for (table, all) in self.tables.iter().filter(|(table, _)| is_chosen(table)) {
            for writes in all {
                let listed = writes.order.len().min(writes_max);
                writes_max -= listed;
                let left_out = writes.order.range(listed..).next_back().map_or(0, |(seq, _)| *seq);
                put_bytes(&mut out, table.as_bytes());
                put_bytes(&mut out, writes.ruled_by.as_bytes());
                for number in [writes.replica.0.into(), writes.unlisted.max(left_out), listed as u64] {
                    put_varint(&mut out, number);
                }
                for (seq, key) in writes.order.range(..listed) {
                    put_varint(&mut out, *seq);
                    out.extend_from_slice(&key.to_le_bytes());
                }
            }
        }
        out
    }

    /// Adds the writes that [`Uncommitted::encode`] has listed.
    pub(super) fn add_encoded(&mut self, bytes: Bytes) -> Result<(), Malformed> {
        const WHAT: &str = "uncommitted writes";
        let mut reader = Reader::new(bytes);
        while reader.remaining() > 0 {
            let mut name = || -> Result<Arc<str>, Malformed> {
                Ok(String::from_utf8_lossy(&reader.bytes(limits::KEY_BYTES_MAX, WHAT)?).into())
            };
            let (table, ruled_by) = (name()?, name()?);
            let replica = ReplicaId(reader.bounded(u16::MAX.into(), WHAT)? as u16);
            self.changed_all((&table, &ruled_by), Dot::new(replica, reader.varint(WHAT)?));
            for _ in 0..reader.bounded(WRITES_MAX as u64, WHAT)? {
                let dot = Dot::new(replica, reader.varint(WHAT)?);
                self.changed((&table, &ruled_by), reader.fixed_u64(WHAT)?, dot);
            }
        }
        Ok(())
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
    fn an_encoded_list_can_arrive_twice_and_before_earlier_writes() {
        let (mut sender, mut receiver, table) = (Uncommitted::default(), Uncommitted::default(), Arc::from("t"));
        (5..=7).for_each(|seq| sender.changed((&table, &table), seq, Dot::new(ReplicaId(1), seq)));
        assert!(sender.encode(|_| false, 3).is_empty());
        (0..2).for_each(|_| receiver.add_encoded(sender.encode(|_| true, 3).into()).expect("valid"));
        receiver.changed((&table, &table), 4, Dot::new(ReplicaId(1), 4));
        receiver.remove_committed(|_, _| 5, |_, _| {});
        assert_eq!([4, 5, 6].map(|key| last(&receiver, Some(key))), [vec![], vec![], vec![(1, 6)]]);
        assert_eq!(receiver.count, 2);
        receiver.add_encoded(sender.encode(|_| true, 2).into()).expect("valid");
        assert_eq!(last(&receiver, Some(99)), [(1, 7)], "a write that is not listed counts for every key");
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
