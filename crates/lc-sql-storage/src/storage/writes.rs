//! Writes. Each is one entry, which is appended only if its term is still the current one.

use std::sync::atomic::Ordering;
use std::time::Duration;

use lc_core::Dot;
use lc_db::{Error, Operation, Txn};
use lc_policy::SqlKey;
use lc_sql_txn::{Change, Fault, Freshness, PrimaryFault, Storage, StorageId, Term};

use super::{NodeStorage, OPERATION};
use crate::Release;
use crate::faults::refused;

impl NodeStorage {
    /// Deletes everything in the database, on its primary. End its sessions first. The descriptors go first and the
    /// counters last, so an interruption leaves an empty database.
    pub fn delete_all(&mut self) -> Result<(), Fault> {
        let term = self.term()?;
        self.clear(term, Release::Await, StorageId::SCHEMA)?;
        let mut maps = vec![StorageId::SCHEMA];
        while let Some(&StorageId(last)) = maps.last()
            && let Some(next) = self.link.read(Freshness::Local, |maps, _| maps.map_after(&self.table, last))?
        {
            maps.push(StorageId(next));
        }
        for (left, &map) in maps[1..].iter().enumerate().rev() {
            self.clear(term, if left == 0 { Release::Await } else { Release::Skip }, map)?;
        }
        Ok(())
    }

    /// Returns once snapshots include the changes.
    pub(super) fn commit(&mut self, term: Term, changes: &[Change<'_>], is_unpublished: bool) -> Result<(), Fault> {
        let dot = self.change(term, Release::Await, changes, is_unpublished)?;
        // The entry is committed. If this fails, it may not be visible yet, so its locks must not be passed on.
        self.wait_for_entry(dot, APPLY_TIMEOUT)
            .map_err(|_| Fault::of_primary(PrimaryFault::OutcomeUnknown, "the primary was interrupted"))
    }

    /// Writes entries that hold the node's lock only briefly. Waiting for the last one limits what is in flight.
    pub(super) fn fill(&mut self, term: Term, mut changes: &[Change<'_>]) -> Result<(), Fault> {
        loop {
            let mut bytes = 0;
            let fits = |change: &&Change<'_>| {
                bytes += change.key.len() + change.value.map_or(0, <[u8]>::len);
                bytes <= FILL_BYTES
            };
            let count = changes.iter().take(FILL_ROWS).take_while(fits).count().max(1);
            if count >= changes.len() {
                return self.commit(term, changes, true);
            }
            self.change(term, Release::Skip, &changes[..count], true)?;
            changes = &changes[count..];
        }
    }

    pub(super) fn change(
        &mut self,
        term: Term,
        release: Release,
        changes: &[Change<'_>],
        is_unpublished: bool,
    ) -> Result<Dot, Fault> {
        self.append(term, release, &|txn, table| {
            if is_unpublished {
                txn.change_map(&SqlKey::Unpublished.in_table(table), [(&[][..], None)].into_iter())?;
            }
            changes.chunk_by(|one, next| one.storage == next.storage).try_for_each(|of_map| {
                let key = SqlKey::Map(of_map[0].storage.0).in_table(table);
                txn.change_map(&key, of_map.iter().map(|change| (change.key, change.value)))
            })
        })
    }

    pub(super) fn clear(&mut self, term: Term, release: Release, storage: StorageId) -> Result<(), Fault> {
        self.append(term, release, &|txn, table| txn.delete(&SqlKey::Map(storage.0).in_table(table)).map(drop))
            .map(drop)
    }

    /// Returns the entry, or a later one of this node.
    fn append(&mut self, term: Term, release: Release, run: &Run<'_>) -> Result<Dot, Fault> {
        if self.term.load(Ordering::Relaxed) != term.0 {
            // A session can collect garbage without having asked for the term.
            self.term()?;
        }
        let (operation, mut appended) = (Operation { name: OPERATION, keys: &[&self.link.key] }, None);
        let outcome = self.link.driver.perform(release, &mut |caller, engine| {
            let executed = caller.write(engine, operation, |txn| {
                let is_current = self.term.load(Ordering::Relaxed) == term.0;
                is_current.then(|| run(txn, &self.table).map(|()| txn.provisional_dot())).transpose()
            })?;
            appended = executed.map(|(dot, is_final)| match is_final {
                true => dot,
                false => Dot::new(dot.replica, engine.applied().get(dot.replica)),
            });
            Ok(())
        });
        match outcome {
            Ok(()) => appended.ok_or_else(Fault::lost),
            Err(error) if appended.is_some() => Err(Fault::of_primary(PrimaryFault::OutcomeUnknown, error)),
            Err(error) => Err(refused(&error)),
        }
    }
}

/// Writes to the table with this name.
type Run<'a> = dyn Fn(&mut Txn<'_>, &str) -> Result<(), Error> + 'a;

/// About a millisecond under the node's lock.
const FILL_ROWS: usize = 1024;
const FILL_BYTES: usize = 512 << 10;
/// A large entry is applied in slices, which can end after its commit.
const APPLY_TIMEOUT: Duration = Duration::from_secs(30);
