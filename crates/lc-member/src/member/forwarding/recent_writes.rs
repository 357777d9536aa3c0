//! The last write of each recently changed key in tables with a home. A forwarded transaction must fail if a watched
//! key was written after `WATCH`, even if the key has its old value again.

use std::collections::VecDeque;

use foldhash::HashMap;
use lc_core::{Dot, VersionVector};

#[derive(Default)]
pub(crate) struct RecentWrites {
    /// The last write of each key, by the key's hash.
    last: HashMap<u64, Dot>,
    /// The same writes, the oldest first.
    order: VecDeque<(u64, Dot)>,
    /// The writes that have been evicted.
    forgotten: VersionVector,
}

impl RecentWrites {
    /// Starts empty, and treats the writes in this vector as evicted.
    pub(crate) fn after(forgotten: VersionVector) -> RecentWrites {
        RecentWrites { forgotten, ..RecentWrites::default() }
    }

    pub(crate) fn changed(&mut self, key: u64, dot: Dot) {
        self.last.insert(key, dot);
        self.order.push_back((key, dot));
        if self.order.len() > REMEMBERED_MAX
            && let Some((oldest, dot)) = self.order.pop_front()
        {
            self.forgotten.raise(dot.replica, dot.seq);
            if self.last.get(&oldest) == Some(&dot) {
                self.last.remove(&oldest);
            }
        }
    }

    /// Records a write that may have changed any key.
    pub(crate) fn changed_all(&mut self, dot: Dot) {
        for (_, dot) in self.order.drain(..).chain([(0, dot)]) {
            self.forgotten.raise(dot.replica, dot.seq);
        }
        self.last.clear();
    }

    /// Raises a vector so that it covers the last write of a key.
    pub(crate) fn add_last_write(&self, key: u64, vector: &mut VersionVector) {
        match self.last.get(&key) {
            Some(dot) => vector.raise(dot.replica, dot.seq),
            None => vector.merge(&self.forgotten),
        }
    }

    /// Whether a key may have been written after a reader with the vector `seen` read it.
    pub(crate) fn is_changed(&self, key: u64, seen: &VersionVector) -> bool {
        match self.last.get(&key) {
            Some(dot) => !seen.covers(*dot),
            None => !seen.covers_all(&self.forgotten),
        }
    }
}

/// A few seconds of writes under load, which is longer than clients take from `WATCH` to `EXEC`.
const REMEMBERED_MAX: usize = 100_000;

#[cfg(test)]
mod tests {
    use lc_core::{Dot, ReplicaId, VersionVector};

    use super::{REMEMBERED_MAX, RecentWrites};

    fn seen(seq: u64) -> VersionVector {
        [(ReplicaId(1), seq)].into_iter().collect()
    }

    #[test]
    fn a_key_is_changed_for_readers_that_have_not_seen_its_last_write() {
        let mut recently = RecentWrites::after(seen(5));
        recently.changed(7, Dot::new(ReplicaId(1), 8));
        assert!(recently.is_changed(7, &seen(7)) && !recently.is_changed(7, &seen(8)));
        assert!(!recently.is_changed(9, &seen(5)) && recently.is_changed(9, &seen(4)), "that was before");
    }

    #[test]
    fn a_write_of_any_keys_changes_every_key() {
        let mut recently = RecentWrites::default();
        recently.changed(7, Dot::new(ReplicaId(1), 8));
        recently.changed_all(Dot::new(ReplicaId(1), 9));
        assert!(
            [7, 8].into_iter().all(|key| recently.is_changed(key, &seen(8)) && !recently.is_changed(key, &seen(9)))
        );
    }

    #[test]
    fn evicted_writes_count_as_changes() {
        let mut recently = RecentWrites::default();
        (0..=REMEMBERED_MAX as u64).for_each(|seq| recently.changed(seq, Dot::new(ReplicaId(1), seq + 1)));
        assert!(recently.is_changed(0, &seen(0)) && !recently.is_changed(0, &seen(1)));
        assert_eq!((recently.last.len(), recently.order.len()), (REMEMBERED_MAX, REMEMBERED_MAX));
    }
}
