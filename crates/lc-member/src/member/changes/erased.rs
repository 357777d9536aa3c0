//! Finds the changes of erased keys, which stay in the journal until the erasure's purge.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use lc_core::{Dot, VersionVector};
use lc_crdt::{Entry, Kind};
use lc_db::erasure::{KeyHash, hash_of, indexed_lists, list_names};
use lc_db::{Error, View};
use lc_policy::{DEFAULT_TABLE, erasure_list_key, parent_of, record_key};

use crate::Member;
use crate::member::storage::records::Records;

/// The erasures whose keys a feed may still meet.
#[derive(Default)]
pub(super) struct Erased {
    /// The erasures that the catalogue knows as not purged, each with a vector that covers its keys' old writes.
    pub unpurged: Vec<(u64, VersionVector)>,
    /// The number of fields in the lists when they were read.
    length: u64,
    listed: BTreeSet<u64>,
    erasures: Vec<Erasure>,
}

#[derive(Default)]
struct Erasure {
    /// The request time and the hashes, as the list has them.
    stored: Bytes,
    /// Sorted.
    hashes: Vec<KeyHash>,
    /// The writes by which nodes have marked the keys as deleted. A write that has seen one of them is new data.
    marks: Vec<Dot>,
}

/// A key whose write an erasure has removed.
pub(super) struct ErasedKey {
    pub hash: KeyHash,
    /// Whether the erased values are gone, so that any value of the key is new data.
    pub accepts_writes: bool,
}

/// The erased writes of all tables, for readers of the journal other than feeds.
#[derive(Default)]
pub struct ErasedWrites(Erased);

impl ErasedWrites {
    /// Reads the lists of the erasures whose writes may still be in the member's journal.
    pub fn of(member: &Member) -> Result<ErasedWrites, Error> {
        let (view, mut erased) = (View::new(&member.records, 0, 0), Erased::default());
        let truncated = crate::log::begins_after(&member.write_path.journal, &VersionVector::new());
        erased.read(&view, &list_names(&view, &member.tables)?, &truncated)?;
        Ok(ErasedWrites(erased))
    }

    /// Whether an entry's write of this stored key has been erased.
    pub fn covers(&self, key: &[u8], entry: &Entry) -> bool {
        self.0.find(record_key(key), entry).is_some()
    }
}

impl Erased {
    /// Reads the lists again if they have changed. `passed` are the entries that the feed does not read any more.
    ///
    /// The lists of other tables count too, because a key may have belonged to one of them when it was erased.
    pub(super) fn refresh(&mut self, records: &Records, table: &str, passed: &VersionVector) -> Result<(), Error> {
        let view = View::new(records, 0, 0);
        let mut names = indexed_lists(&view)?;
        names.extend([table, DEFAULT_TABLE].into_iter().chain(parent_of(table)).map(str::to_owned));
        self.read(&view, &names, passed)
    }

    fn read(&mut self, view: &View<'_>, names: &BTreeSet<String>, passed: &VersionVector) -> Result<(), Error> {
        let lists: Vec<Vec<u8>> = names.iter().map(|name| erasure_list_key(name)).collect();
        let length = lists.iter().map(|list| view.length(list, Kind::Hash)).sum::<Result<u64, Error>>()?;
        if length == self.length {
            return Ok(());
        }
        let mut found = BTreeMap::<(u64, usize), Erasure>::new();
        for (number, list) in lists.iter().enumerate() {
            view.each_element(list, Kind::Hash, 0, &mut |_, field, cell| {
                if let (Some((id, node)), Some(winner)) = (field.split_first_chunk(), cell.winner()) {
                    let erasure = found.entry((u64::from_be_bytes(*id), number)).or_default();
                    match node.is_empty() {
                        true => erasure.stored = winner.value.clone(),
                        false => erasure.marks.push(winner.dot),
                    }
                }
                true
            })?;
        }
        (self.length, self.listed) = (length, found.keys().map(|(id, _)| *id).collect());
        let is_ahead = |it: &Erasure| it.marks.is_empty() || !it.marks.iter().all(|mark| passed.covers(*mark));
        self.erasures = found.into_values().filter(is_ahead).collect();
        for erasure in &mut self.erasures {
            erasure.hashes = erasure.stored.get(8..).unwrap_or_default().as_chunks().0.to_vec();
            erasure.hashes.sort_unstable();
        }
        Ok(())
    }

    /// `Some` if an entry's write of this key has been erased.
    pub(super) fn find(&self, key: &[u8], entry: &Entry) -> Option<ErasedKey> {
        let hash = (!self.erasures.is_empty()).then(|| hash_of(key))?;
        let is_later = |erasure: &&Erasure| !erasure.marks.iter().any(|mark| entry.stamp().saw(*mark));
        let mut later =
            self.erasures.iter().filter(|it| it.hashes.binary_search(&hash).is_ok()).filter(is_later).peekable();
        later.peek()?;
        Some(ErasedKey { hash, accepts_writes: later.all(|erasure| !erasure.marks.is_empty()) })
    }

    /// Whether a write may have keys of an erasure whose list a `FLUSHALL` of release 7458f05 has removed.
    pub(super) fn cannot_filter(&self, dot: Dot) -> bool {
        self.unpurged.iter().any(|(id, old_writes)| !self.listed.contains(id) && old_writes.covers(dot))
    }
}
