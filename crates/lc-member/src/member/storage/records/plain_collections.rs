//! Large hashes and sorted sets that are known to hold no increments.
//!
//! A deletion has to name the increments that it removes, and so has to search a collection for them. This search runs
//! in the background once a collection has become large, and every later write keeps its result up to date. The results
//! are not stored: after a restart, the next write to a collection starts its search.

use std::collections::BTreeMap;

use lc_crdt::{Cell, Head, Kind, element_prefix, key_of_row, past, size_cost};

use super::Records;

/// The searches, by the prefix of the collection's element rows.
#[derive(Default)]
pub(super) struct PlainCollections {
    /// Whether the collection may hold increments, once its search has ended.
    searched: BTreeMap<Vec<u8>, bool>,
    /// The row at which an unfinished search continues.
    searching: BTreeMap<Vec<u8>, Vec<u8>>,
}

impl PlainCollections {
    /// Starts or stops tracking a key whose head has changed.
    pub(super) fn head_changed(&mut self, key: &[u8], old: Option<&Head>, new: Option<&Head>) {
        for kind in KINDS {
            let is_large = |head: Option<&Head>| head.is_some_and(|head| head.length(kind) >= ELEMENTS_MIN);
            if is_large(new) {
                let prefix = element_prefix(key, kind);
                if !self.searched.contains_key(&prefix) && self.searched.len() + self.searching.len() < TRACKED_MAX {
                    self.searching.entry(prefix).or_insert_with_key(Vec::clone);
                }
            } else if is_large(old) {
                let prefix = element_prefix(key, kind);
                self.searched.remove(&prefix);
                self.searching.remove(&prefix);
            }
        }
    }

    /// Records that an element was written.
    pub(super) fn element_written(&mut self, row: &[u8], value: &bytes::Bytes) {
        if self.searched.is_empty() && self.searching.is_empty() || !has_increments(value) {
            return;
        }
        let prefixes = KINDS.map(|kind| element_prefix(key_of_row(row).unwrap_or_default(), kind));
        for prefix in prefixes.into_iter().filter(|prefix| row.starts_with(prefix)) {
            if self.searching.remove(&prefix).is_some() || self.searched.contains_key(&prefix) {
                self.searched.insert(prefix, true);
            }
        }
    }

    pub(super) fn may_have_increments(&self, key: &[u8], kind: Kind) -> bool {
        self.searched.get(&element_prefix(key, kind)).is_none_or(|found| *found)
    }
}

impl Records {
    /// Whether [`Records::search_increments`] has work.
    pub(crate) fn is_searching_increments(&self) -> bool {
        !self.plain_collections.searching.is_empty()
    }

    /// Continues a search for about a millisecond.
    pub(crate) fn search_increments(&mut self) {
        let Some((prefix, from)) = self.plain_collections.searching.pop_first() else { return };
        let end = past(&prefix);
        let (mut left, mut found, mut next) = (ELEMENTS_MIN, false, None);
        let mut search = |row: &[u8], value: &bytes::Bytes| {
            found = has_increments(value);
            left = left.saturating_sub(1 + size_cost(value));
            next = (left == 0 && !found).then(|| row.to_vec());
            left > 0 && !found
        };
        let (scanned, fetches) = lc_store::without_waiting(|| self.scan_briefly(&from, &end, &mut search));
        match if fetches.is_empty() { next.or_else(|| scanned.clone().ok().flatten()) } else { Some(from) } {
            Some(row) => drop(self.plain_collections.searching.insert(prefix, row)),
            None => drop(self.plain_collections.searched.insert(prefix, found || scanned.is_err())),
        }
    }
}

fn has_increments(value: &bytes::Bytes) -> bool {
    !Cell::is_plain_row(value) && !Cell::decode(value.clone()).is_ok_and(|cell| cell.counts.is_empty())
}

const KINDS: [Kind; 3] = [Kind::Hash, Kind::Sorted, Kind::Json];
/// A smaller collection is searched when it is deleted.
const ELEMENTS_MIN: u64 = 8192;
const TRACKED_MAX: usize = 4096;
