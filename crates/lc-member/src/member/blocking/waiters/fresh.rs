//! Elements that have just arrived from another node. A client blocked on that node pops such an element at once, and
//! the pop arrives here a moment later. So the element is held back here, or idle workers in two regions would both get
//! each job.

use std::collections::{HashMap, HashSet, VecDeque};

use lc_repl::Time;

/// Keys and elements are identified by their hashes.
#[derive(Default)]
pub(crate) struct Fresh {
    of_keys: HashMap<u64, HashSet<u64>>,
    /// When each element is released, the earliest first.
    order: VecDeque<(Time, u64, u64)>,
}

impl Fresh {
    pub(crate) fn came(&mut self, now: Time, key: u64, element: u64) {
        if self.order.len() < ELEMENTS_MAX && self.of_keys.entry(key).or_default().insert(element) {
            self.order.push_back((now + GIVEN_OUT_AFTER, key, element));
        }
    }

    /// Returns whether the element was held back.
    pub(crate) fn forget(&mut self, key: u64, element: u64) -> bool {
        let Some(elements) = self.of_keys.get_mut(&key) else { return false };
        let was_held = elements.remove(&element);
        if elements.is_empty() {
            self.of_keys.remove(&key);
        }
        was_held
    }

    /// Releases one element that is due, and returns its key.
    pub(super) fn next_due(&mut self, now: Time) -> Option<u64> {
        loop {
            let &(_, key, element) = self.order.front().filter(|(from, ..)| now >= *from)?;
            self.order.pop_front();
            if self.forget(key, element) {
                return Some(key);
            }
        }
    }

    /// How many elements of a key are held back.
    pub(super) fn count(&self, key: u64) -> u64 {
        self.of_keys.get(&key).map_or(0, |elements| elements.len() as u64)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.order.is_empty()
    }
}

/// Long enough for a pop in the region of the push to arrive after the push.
const GIVEN_OUT_AFTER: Time = Time::from_millis(50);
/// About 8 MiB. More elements at once are a backlog, for which holding back does not help.
const ELEMENTS_MAX: usize = 50_000;
