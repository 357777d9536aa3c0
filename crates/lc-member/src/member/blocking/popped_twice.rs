//! List elements that two nodes popped concurrently. In a queue, these are jobs that were done twice.

use std::collections::BTreeMap;

use lc_crdt::Entry;

use crate::member::Member;

/// A table's elements that were popped twice, since the start.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct PoppedTwice {
    /// The number of duplicate pops; an element that three regions popped counts twice.
    pub elements: u64,
    /// When the last one was popped, Unix ms.
    pub last_ms: u64,
}

impl Member {
    /// The tables of which elements were popped twice, by name.
    pub fn popped_twice(&self) -> &BTreeMap<String, PoppedTwice> {
        &self.exchange.popped_twice
    }

    /// Call before applying another node's entry. Rows from a state transfer may already include that entry, so nothing
    /// is counted then.
    pub(crate) fn look_for_popped_twice(&mut self) {
        self.records.popped_twice = (self.state_transfer.is_even() && self.records.missing.is_empty()).then(Vec::new);
    }

    /// Counts the elements that were already gone when the entry was applied.
    pub(crate) fn count_popped_twice(&mut self, entry: &Entry) {
        for list in self.records.popped_twice.take().unwrap_or_default() {
            let table = self.tables.of_key(&list);
            if !table.is_arriving_in(&self.settings.region) {
                let counted = self.exchange.popped_twice.entry(table.name.clone()).or_default();
                counted.elements += 1;
                counted.last_ms = counted.last_ms.max(entry.hlc.ms());
            }
        }
    }
}
