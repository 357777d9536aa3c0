//! Writes. Each is one entry, which is appended only if its term is still the current one.

use std::sync::atomic::Ordering;
use std::time::Duration;

use lc_core::Dot;
use lc_db::erasure::{ErasedKeys, hash_of, hash_of_row};
use lc_db::{Error, Operation, Txn};
use lc_policy::{Read, SqlKey, sql_database, sql_partition_table};
use lc_sql_txn::{Change, Fault, Partition, PrimaryFault, Storage, StorageId, Term};

use super::{NodeStorage, OPERATION, map_key};
use crate::Release;
use crate::faults::refused;

impl NodeStorage {
    /// Deletes everything in a partition, on its primary. End the database's sessions first. The descriptors go first and
    /// the counters last, so an interruption leaves an empty database.
    pub fn delete_all(&mut self, partition: Partition) -> Result<(), Fault> {
        self.term(partition)?;
        // A new term keeps a transaction that is still running from writing into the next database of this name.
        let term = Term(partition, self.terms[&partition].fetch_add(1, Ordering::Relaxed) + 1);
        self.clear(term, Release::Await, StorageId::SCHEMA)?;
        let mut maps = vec![StorageId::SCHEMA];
        while let Some(&StorageId(last)) = maps.last()
            && let Some(next) = self.read(partition, Read::Eventual, |maps, table| maps.map_after(&table.name, last))?
        {
            maps.push(StorageId(next));
        }
        for (left, &map) in maps[1..].iter().enumerate().rev() {
            self.clear(term, if left == 0 { Release::Await } else { Release::Skip }, map)?;
        }
        Ok(())
    }

    /// Writes entries that hold the node's lock only briefly. Waiting for some of them limits what is in flight.
    pub(super) fn fill(&mut self, term: Term, mut changes: &[Change<'_>]) -> Result<(), Fault> {
        while !changes.is_empty() {
            let (mut count, mut bytes) = (0, 0);
            while let Some(change) = changes.get(count).filter(|_| count < FILL_ROWS && bytes < FILL_BYTES) {
                (count, bytes) = (count + 1, bytes + change.key.len() + change.value.map_or(0, <[u8]>::len));
            }
            let release = self.release_after(term, &changes[..count]);
            self.append(term, release, &|| (), &|txn, table| {
                txn.change_map(&SqlKey::Unpublished.in_table(table), [(&[][..], None)].into_iter())?;
                apply(txn, table, &changes[..count])
            })?;
            changes = &changes[count..];
        }
        Ok(())
    }

    pub(super) fn note(&mut self, term: Term, changes: &[Change<'_>]) -> Result<(), Fault> {
        let release = self.release_after(term, changes);
        self.change(term, release, changes, &|| ())
    }

    /// Whether a write that need not wait for its commit does so all the same, because enough is in flight.
    fn release_after(&mut self, term: Term, changes: &[Change<'_>]) -> Release {
        let key_bytes = self.table(term.0).key.len();
        let bytes =
            changes.iter().map(|change| key_bytes + change.key.len() + change.value.map_or(0, <[u8]>::len)).sum();
        if self.pacing.add(bytes, self.driver.wall_ms()) { Release::Await } else { Release::Skip }
    }

    pub(super) fn change(
        &mut self,
        term: Term,
        release: Release,
        changes: &[Change<'_>],
        when_applied: &dyn Fn(),
    ) -> Result<(), Fault> {
        self.append(term, release, when_applied, &|txn, table| apply(txn, table, changes))
    }

    pub(super) fn change_anchored(&mut self, term: Term, changes: &[Change<'_>]) -> Result<(), Fault> {
        let database = self.database.clone();
        self.append(term, Release::Await, &|| (), &|txn, anchor| {
            txn.anchor_at(&SqlKey::Database.in_table(anchor));
            let mut parts = changes.chunk_by(|one, next| one.storage.partition() == next.storage.partition());
            parts.try_for_each(|part| apply(txn, &sql_partition_table(&database, part[0].storage.partition().0), part))
        })
    }

    pub(super) fn clear(&mut self, term: Term, release: Release, storage: StorageId) -> Result<(), Fault> {
        self.append(term, release, &|| (), &|txn, table| txn.delete(&map_key(storage, table)).map(drop))
    }

    /// Returns once the rows have the entry. With [`Release::Await`], new snapshots include it too.
    fn append(&mut self, term: Term, release: Release, when_applied: &dyn Fn(), run: &Run<'_>) -> Result<(), Fault> {
        let table = self.table(term.0);
        let is_current = || self.terms.get(&term.0).is_some_and(|current| current.load(Ordering::Relaxed) == term.1);
        let (operation, mut appended) = (Operation { name: OPERATION, keys: &[&table.key] }, None);
        let outcome = self.driver.perform(release, &mut |caller, engine| {
            caller.overrides.read = Some(Read::Eventual);
            appended = caller.write(engine, operation, |txn| {
                is_current().then(|| run(txn, &table.name).map(|()| txn.provisional_dot())).transpose()
            })?;
            match &mut appended {
                Some((_, true)) => when_applied(),
                Some((dot, false)) => dot.seq = engine.applied().get(dot.replica),
                None => {}
            }
            Ok(())
        });
        let Some((dot, is_in_rows)) = appended else {
            return Err(outcome.map_or_else(|error| refused(&error), |()| Fault::lost()));
        };
        let is_visible = match &outcome {
            Ok(()) if release == Release::Skip && is_in_rows => return Ok(()),
            Ok(()) if release == Release::Await => self.wait_for_entry(term.0, dot, COMMIT_TIMEOUT).is_ok(),
            // An unknown outcome aborts every transaction, so a slow link gets more time than a Redis write gives it.
            // The error may also concern another partition's uncommitted write to the same map.
            _ => self.wait_in_term(dot, term).is_ok(),
        };
        self.pacing.note_commit(|| self.driver.wall_ms());
        match outcome {
            _ if is_visible => Ok(()),
            Ok(()) => Err(Fault::of_primary(PrimaryFault::OutcomeUnknown, "the primary was interrupted")),
            Err(error) => Err(Fault::of_primary(PrimaryFault::OutcomeUnknown, error)),
        }
    }

    /// Waits for the commit of an own entry. None is discarded while its term lasts.
    fn wait_in_term(&mut self, dot: Dot, term: Term) -> Result<(), Fault> {
        self.poll(COMMIT_TIMEOUT, |storage| {
            let is_pending = storage.is_pending(term.0, dot)?;
            if storage.term(term.0)? == term { Ok((!is_pending).then_some(())) } else { Err(Fault::lost()) }
        })
    }
}

fn apply(txn: &mut Txn<'_>, table: &str, changes: &[Change<'_>]) -> Result<(), Error> {
    changes.chunk_by(|one, next| one.storage == next.storage).try_for_each(|of_map| {
        if of_map[0].storage.base() == StorageId::ERASED {
            return list_erased(txn, table, of_map);
        }
        let key = map_key(of_map[0].storage, table);
        txn.change_map(&key, of_map.iter().map(|change| (change.key, change.value)))
    })
}

/// The list shares its entry with the deletion, so the erasure is finished in every state that lists it.
fn list_erased(txn: &mut Txn<'_>, table: &str, names: &[Change<'_>]) -> Result<(), Error> {
    let (database, now_ms, node) =
        (sql_database(table).unwrap_or(table), txn.now_ms(), txn.provisional_dot().0.replica.node());
    names.chunks(LISTED_HASHES_MAX).try_for_each(|names| {
        let hashes: Vec<_> = names.iter().map(|name| hash_of_row(database, name.key)).collect();
        let [id @ .., _, _, _, _, _, _, _, _] = hash_of(&[&now_ms.to_be_bytes(), hashes.as_flattened()].concat());
        let (id, table) = (u64::from_be_bytes(id), table.to_owned());
        let list = ErasedKeys { id, table, requested_ms: now_ms, deleted_ms: Some(now_ms), hashes };
        list.add_to_list(txn).and_then(|()| list.mark_deleted(txn, node.0))
    })
}

/// Writes to the table with this name.
type Run<'a> = dyn Fn(&mut Txn<'_>, &str) -> Result<(), Error> + 'a;

/// As many as an erasure of keys can have.
const LISTED_HASHES_MAX: usize = 1000;
/// About a millisecond under the node's lock.
const FILL_ROWS: usize = 1024;
const FILL_BYTES: usize = 512 << 10;
/// A large entry takes a while to replicate, and is applied in slices.
const COMMIT_TIMEOUT: Duration = Duration::from_secs(15);
