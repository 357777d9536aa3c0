//! Which descriptors differ between two versions of the schema, so that a reader need not compare all of them.
//!
//! From level 16 on, each commit that changes descriptors stores their keys, and names the previous such commit. A reader
//! follows this chain. Wherever it is broken, the answer is "unknown". docs/formats/sql-schema.md has the bytes.

use std::hash::BuildHasher;
use std::time::Duration;

use bytes::{Buf, BufMut, Bytes};
use foldhash::quality::FixedState;
use lc_sql_types::Result;

use super::{Snapshot, Transaction};
use crate::database::Primary;
use crate::{At, Change, Fault, Format, Partition, StorageId, state};

/// The lists that are kept. A reader that is further behind reads all descriptors.
const LISTS_KEPT: u64 = 256;
/// A commit that changes more descriptors begins a new chain.
const LISTED_KEYS_MAX: usize = 2048;
const TURN_CHECK_INTERVAL: Duration = Duration::from_millis(1);

/// The last commit that has changed the descriptors of some version.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct SchemaCommit {
    /// Its place in its chain.
    number: u64,
    /// A hash of its changes and its predecessor. It tells the commit from a discarded one with the same number.
    id: u64,
}

/// The commits of descriptors that the main primary is writing.
///
/// Each needs its predecessor, so they take turns. A turn ends when the entry is applied, so their waits for other
/// regions overlap.
#[derive(Clone, Copy, Default)]
pub(crate) struct SchemaWriters {
    /// The number of writers so far.
    turns: u64,
    /// The last listed commit, until its write has returned.
    writing: Option<SchemaCommit>,
    /// The running writes that began below level 16.
    unlisted: usize,
    has_listed: bool,
}

impl SchemaCommit {
    fn encode(self) -> Vec<u8> {
        [&[state::FORMAT][..], &self.number.to_be_bytes(), &self.id.to_be_bytes()].concat()
    }

    /// `None` for the record of a commit without a list.
    fn decode(mut record: &[u8]) -> Option<SchemaCommit> {
        record.try_get_u8().ok().filter(|format| *format == state::FORMAT)?;
        Some(SchemaCommit { number: record.try_get_u64().ok()?, id: record.try_get_u64().ok()? })
    }

    fn list_key(self) -> state::StateKey {
        state::key(state::SCHEMA_LIST, self.number % LISTS_KEPT)
    }

    fn encode_list(self, previous: SchemaCommit, descriptors: &[&Change<'_>]) -> Vec<u8> {
        let mut list = self.encode();
        list.put_u64(previous.id);
        for Change { key, .. } in descriptors {
            list.put_u16(key.len() as u16);
            list.put_slice(key);
        }
        list
    }

    /// Adds this commit's keys, and returns its predecessor. `None` if the list is that of another commit.
    fn decode_list(self, mut list: Bytes, keys: &mut Vec<Bytes>) -> Option<SchemaCommit> {
        let own = self.encode();
        list = list.starts_with(&own).then(|| list.slice(own.len()..))?;
        let previous = SchemaCommit { number: self.number.checked_sub(1)?, id: list.try_get_u64().ok()? };
        while list.has_remaining() {
            let length = usize::from(list.try_get_u16().ok()?);
            keys.push((length <= list.len()).then(|| list.split_to(length))?);
        }
        Some(previous)
    }
}

impl Transaction {
    /// The commit that has last changed a snapshot's descriptors; `None` if there is none, or it has no place in a chain.
    pub fn schema_commit(&self, snapshot: &Snapshot) -> Result<Option<SchemaCommit>> {
        let at = snapshot.0.as_ref().map_or(At::Committed, |it| At::Version(it.version.number(Partition::MAIN)));
        let record = self.access(|stored| stored.get(at, StorageId::STATE, state::LAST_DDL))?;
        Ok(record.and_then(|record| SchemaCommit::decode(&record)))
    }

    /// The keys that were written between two commits, in either order. `None` if they are unknown.
    pub fn schema_changes(&self, one: SchemaCommit, other: SchemaCommit) -> Result<Option<Vec<Bytes>>> {
        let (earlier, mut later) = if one.number <= other.number { (one, other) } else { (other, one) };
        if later.number - earlier.number > LISTS_KEPT {
            return Ok(None);
        }
        let mut keys = Vec::new();
        while later.number > earlier.number {
            // A list names its commit, so it does not matter which version has it.
            let list = self.access(|stored| stored.get(At::Applied, StorageId::STATE, &later.list_key()))?;
            let Some(previous) = list.and_then(|list| later.decode_list(list, &mut keys)) else { return Ok(None) };
            later = previous;
        }
        Ok((later == earlier).then_some(keys))
    }

    /// The own writes of descriptors that a snapshot shows, after the one that has made [`crate::SchemaVersion::own`]
    /// equal to `after`. Each has the value that it gives that field, and its key.
    pub fn own_schema_writes(&self, snapshot: &Snapshot, after: u64) -> Vec<(u64, Vec<u8>)> {
        let buffer = self.buffer.borrow();
        let writes = buffer.map(StorageId::SCHEMA).into_iter().flat_map(|map| map.keys_in(after..snapshot.position()));
        writes.map(|(position, key)| (position + 1, key.to_vec())).collect()
    }

    /// Whether a snapshot shows such a write. It does not after a rollback, and once the transaction has ended.
    pub fn shows_own_schema_write(&self, snapshot: &Snapshot, own: u64) -> bool {
        let last = self.buffer.borrow().map(StorageId::SCHEMA).and_then(|map| map.last_before(own));
        own <= snapshot.position() && last.is_some_and(|position| position + 1 == own)
    }

    /// Writes a commit's changes, together with the list of its descriptors if it has any.
    pub(super) fn write_with_schema_list(
        &self,
        primary: &Primary,
        changes: &[Change<'_>],
        write: impl FnOnce(&[Change<'_>]) -> Result<(), Fault>,
    ) -> Result<(), Fault> {
        let descriptors = Vec::from_iter(changes.iter().filter(|change| change.storage == StorageId::SCHEMA));
        if descriptors.is_empty() {
            return write(changes);
        } else if self.begin_unlisted(primary)? {
            let outcome = write(changes);
            primary.schema_writers.lock().unlisted -= 1;
            return outcome;
        }
        let (commit, previous) = self.take_turn(primary, &descriptors)?;
        let (record, list_key) = (commit.encode(), commit.list_key());
        let list = previous.map(|previous| commit.encode_list(previous, &descriptors));
        let mut all = changes.to_vec();
        set_state(&mut all, state::LAST_DDL, &record);
        if let Some(list) = &list {
            set_state(&mut all, &list_key, list);
        }
        let outcome = write(&all);
        primary.schema_writers.lock().writing.take_if(|writing| *writing == commit);
        outcome
    }

    /// False if the commit must be listed. The level may have risen since it was read, which a listed commit shows.
    fn begin_unlisted(&self, primary: &Primary) -> Result<bool, Fault> {
        let format = self.storage.borrow_mut().format()?;
        let mut writers = primary.schema_writers.lock();
        if format >= Format::Level16 || writers.has_listed {
            return Ok(false);
        }
        writers.unlisted += 1;
        writers.turns += 1;
        Ok(true)
    }

    /// Waits until the earlier writers are applied. Returns the new commit, and its predecessor unless it begins a chain.
    fn take_turn(
        &self,
        primary: &Primary,
        descriptors: &[&Change<'_>],
    ) -> Result<(SchemaCommit, Option<SchemaCommit>), Fault> {
        let hasher = FixedState::default();
        let contents = hasher.hash_one(Vec::from_iter(descriptors.iter().map(|change| (change.key, change.value))));
        while !primary.has_ended() {
            let seen = *primary.schema_writers.lock();
            let record = self.storage.borrow_mut().get(At::Applied, StorageId::STATE, state::LAST_DDL)?;
            let last = record.and_then(|record| SchemaCommit::decode(&record));
            if seen.unlisted > 0 || seen.writing.is_some_and(|writing| Some(writing) != last) {
                self.waiter.check_interrupt()?;
                self.waiter.park(TURN_CHECK_INTERVAL);
                continue;
            }
            let previous = last.filter(|_| descriptors.len() <= LISTED_KEYS_MAX);
            // The time tells apart two chains that begin with the same changes.
            let id = hasher.hash_one((last, contents, self.storage.borrow().wall_ms()));
            let commit = SchemaCommit { number: previous.map_or(0, |previous| previous.number + 1), id };
            let mut writers = primary.schema_writers.lock();
            if writers.turns == seen.turns {
                *writers =
                    SchemaWriters { turns: seen.turns + 1, writing: Some(commit), unlisted: 0, has_listed: true };
                return Ok((commit, previous));
            }
        }
        Err(Fault::lost())
    }
}

/// Adds or replaces a record, in the order of the changes of its map.
fn set_state<'a>(changes: &mut Vec<Change<'a>>, key: &'a [u8], value: &'a [u8]) {
    let change = state::change(Partition::MAIN, key, Some(value));
    match changes.binary_search_by_key(&(change.storage, key), |it| (it.storage, it.key)) {
        Ok(at) => changes[at] = change,
        Err(at) => changes.insert(at, change),
    }
}
