//! Which write last changed a key, for the keys of tables with a home. A transaction that another region's client has watched keys for must fail if one of them was
//! written since that client looked, even if it is by now as it was.

use std::collections::{HashMap, VecDeque};

use lc_core::{Dot, VersionVector};

#[derive(Default)]
pub(crate) struct Recently {
    /// The last write of each key, by the key's hash.
    last: HashMap<u64, Dot>,
    /// The same writes, the oldest first.
    order: VecDeque<(u64, Dot)>,
    /// The writes that are not remembered any more.
    forgotten: VersionVector,
}

impl Recently {
    /// Nothing is remembered of the writes before this vector.
    pub(crate) fn after(forgotten: VersionVector) -> Recently {
        Recently { forgotten, ..Recently::default() }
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

    /// Whether a key may have been written since somebody saw it who had these writes.
    pub(crate) fn is_changed(&self, key: u64, seen: &VersionVector) -> bool {
        match self.last.get(&key) {
            Some(dot) => !seen.covers(*dot),
            None => !seen.covers_all(&self.forgotten),
        }
    }
}

/// Some seconds of writes under load; clients execute what they prepare sooner.
const REMEMBERED_MAX: usize = 100_000;

#[cfg(test)]
mod tests {
    use lc_core::{Dot, ReplicaId, VersionVector};

    use super::{REMEMBERED_MAX, Recently};

    fn seen(seq: u64) -> VersionVector {
        [(ReplicaId(1), seq)].into_iter().collect()
    }

    #[test]
    fn a_key_is_changed_for_those_who_have_not_seen_its_last_write() {
        let mut recently = Recently::after(seen(5));
        recently.changed(7, Dot::new(ReplicaId(1), 8));
        assert!(recently.is_changed(7, &seen(7)) && !recently.is_changed(7, &seen(8)));
        assert!(!recently.is_changed(9, &seen(5)) && recently.is_changed(9, &seen(4)), "that was before");
    }

    #[test]
    fn writes_that_are_forgotten_count_as_changes() {
        let mut recently = Recently::default();
        (0..=REMEMBERED_MAX as u64).for_each(|seq| recently.changed(seq, Dot::new(ReplicaId(1), seq + 1)));
        assert!(recently.is_changed(0, &seen(0)) && !recently.is_changed(0, &seen(1)));
        assert_eq!((recently.last.len(), recently.order.len()), (REMEMBERED_MAX, REMEMBERED_MAX));
    }
}
