//! List elements that two nodes popped concurrently. In a queue, these are jobs that were done twice.

use std::collections::BTreeMap;

use lc_crdt::Entry;

use crate::member::state_transfer::StateTransfer;
use crate::member::storage::records::Records;
use crate::member::{Exchange, Member};

/// A table's elements that were popped twice, since the start.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct PoppedTwice {
    /// The number of duplicate pops; an element that three regions popped counts twice.
    pub elements: u64,
    /// When the last one was popped, Unix ms.
    pub last_ms: u64,
}

impl Records {
    /// Call before applying another node's entry. Rows from a state transfer may already include that entry, so nothing
    /// is counted then.
    pub(in crate::member) fn look_for_popped_twice(&mut self, state_transfer: &StateTransfer) {
        self.popped_twice = (state_transfer.is_even() && self.missing.is_empty()).then(Vec::new);
    }
}

impl Exchange {
    pub(crate) fn add_double_pop(&mut self, table: String, at_ms: u64) {
        let counted = self.popped_twice.entry(table).or_default();
        counted.elements += 1;
        counted.last_ms = counted.last_ms.max(at_ms);
    }
}

impl Member {
    /// The tables of which elements were popped twice, by name.
    pub fn popped_twice(&self) -> &BTreeMap<String, PoppedTwice> {
        &self.exchange.popped_twice
    }

    /// Counts the elements that were already gone when the entry was applied.
    pub(crate) fn count_popped_twice(&mut self, entry: &Entry) {
        for list in self.records.popped_twice.take().unwrap_or_default() {
            let table = self.tables.of_key(&list);
            // A guarded table has two pops of an element only if a failover discards one, whose client got nothing.
            if table.is_arriving_in(&self.settings.region) || self.commits.is_guarded(&table.name) {
                continue;
            }
            // Either pop may belong to a transaction that is discarded later.
            let (table, mut dependency) = (table.name.clone(), self.dependency_on(&[&list[..]]));
            if entry.anchor().is_some() {
                dependency.merge(self.commits.dependency_on_entry(&self.tables, entry));
            }
            self.count_double_pop_after(dependency, table, entry.hlc.ms());
        }
    }
}
