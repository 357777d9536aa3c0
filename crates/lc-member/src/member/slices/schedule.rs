//! Chooses the entry of the backlog that gets the next slice.

use std::collections::{BTreeMap, BTreeSet};

/// Numbered entries, each of which may have to follow earlier ones.
pub(super) struct Schedule<T> {
    slots: BTreeMap<u64, Slot<T>>,
    /// The size and the number of each entry that follows no other.
    ready: BTreeSet<(u64, u64)>,
}

struct Slot<T> {
    /// `None` while it is taken.
    entry: Option<T>,
    size: u64,
    /// How many unfinished entries it follows; `None`: all earlier ones.
    follows: Option<usize>,
    followers: Vec<u64>,
}

impl<T> Default for Schedule<T> {
    fn default() -> Self {
        Schedule { slots: BTreeMap::new(), ready: BTreeSet::new() }
    }
}

impl<T> Schedule<T> {
    pub(super) fn is_empty(&self) -> bool {
        self.slots.is_empty()
    }

    pub(super) fn contains(&self, number: u64) -> bool {
        self.slots.contains_key(&number)
    }

    /// Adds an entry with a higher number than all others. It follows the `earlier` ones, or all if that is `None`.
    pub(super) fn add(&mut self, number: u64, entry: T, size: u64, earlier: Option<&BTreeSet<u64>>) {
        let follows = earlier.map(|earlier| {
            let add_follower = |earlier: &u64| self.slots.get_mut(earlier).map(|slot| slot.followers.push(number));
            earlier.iter().filter_map(add_follower).count()
        });
        if follows == Some(0) {
            self.ready.insert((size, number));
        }
        self.slots.insert(number, Slot { entry: Some(entry), size, follows, followers: Vec::new() });
    }

    /// The oldest entry, which never has to wait.
    pub(super) fn oldest(&self) -> Option<u64> {
        self.slots.keys().next().copied()
    }

    /// The smallest entry that need not wait.
    pub(super) fn smallest(&self) -> Option<u64> {
        self.ready.first().map(|(_, number)| *number).or_else(|| self.oldest())
    }

    /// The entries in their order, without those that are taken.
    pub(super) fn iter(&self) -> impl Iterator<Item = &T> {
        self.slots.values().filter_map(|slot| slot.entry.as_ref())
    }

    /// Takes an entry until [`Schedule::put_back`] or [`Schedule::finish`].
    pub(super) fn take(&mut self, number: u64) -> Option<T> {
        self.slots.get_mut(&number)?.entry.take()
    }

    /// Returns an unfinished entry, whose size may have turned out larger.
    pub(super) fn put_back(&mut self, number: u64, entry: T, size: u64) {
        let Some(slot) = self.slots.get_mut(&number) else { return };
        if size != slot.size && self.ready.remove(&(slot.size, number)) {
            self.ready.insert((size, number));
        }
        (slot.entry, slot.size) = (Some(entry), size);
    }

    pub(super) fn finish(&mut self, number: u64) {
        let Some(Slot { size, followers, .. }) = self.slots.remove(&number) else { return };
        self.ready.remove(&(size, number));
        for follower in followers {
            let Some(Slot { follows: Some(follows), size, .. }) = self.slots.get_mut(&follower) else { continue };
            *follows -= 1;
            if *follows == 0 {
                self.ready.insert((*size, follower));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::Schedule;

    #[test]
    fn the_smallest_entry_is_chosen_once_those_that_it_follows_are_finished() {
        let mut schedule = Schedule::default();
        let added = [(90, Some(vec![])), (50, Some(vec![])), (1, Some(vec![0, 1])), (1, None), (70, Some(vec![]))];
        for (number, (size, earlier)) in (0..).zip(added) {
            schedule.add(number, (), size, earlier.map(BTreeSet::from_iter).as_ref());
        }
        assert_eq!((schedule.oldest(), schedule.smallest()), (Some(0), Some(1)));
        schedule.put_back(1, (), 80);
        let order: Vec<u64> =
            std::iter::from_fn(|| schedule.smallest().inspect(|next| schedule.finish(*next))).collect();
        assert_eq!(order, [4, 1, 0, 2, 3]);
    }
}
