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
        self.term()?;
        // A new term keeps a transaction that is still running from writing into the next database of this name.
        let term = Term(self.term.fetch_add(1, Ordering::Relaxed) + 1);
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

    /// Writes entries that hold the node's lock only briefly. Waiting for some of them limits what is in flight.
    pub(super) fn fill(&mut self, term: Term, mut changes: &[Change<'_>]) -> Result<(), Fault> {
        while !changes.is_empty() {
            let (mut count, mut bytes) = (0, 0);
            while let Some(change) = changes.get(count).filter(|_| count < FILL_ROWS && bytes < FILL_BYTES) {
                (count, bytes) = (count + 1, bytes + change.key.len() + change.value.map_or(0, <[u8]>::len));
            }
            self.bytes_in_flight += bytes + count * self.link.key.len();
            let release = if self.bytes_in_flight > IN_FLIGHT_BYTES { Release::Await } else { Release::Skip };
            self.append(term, release, &|txn, table| {
                txn.change_map(&SqlKey::Unpublished.in_table(table), [(&[][..], None)].into_iter())?;
                apply(txn, table, &changes[..count])
            })?;
            changes = &changes[count..];
        }
        Ok(())
    }

    pub(super) fn change(&mut self, term: Term, release: Release, changes: &[Change<'_>]) -> Result<(), Fault> {
        self.append(term, release, &|txn, table| apply(txn, table, changes))
    }

    pub(super) fn clear(&mut self, term: Term, release: Release, storage: StorageId) -> Result<(), Fault> {
        self.append(term, release, &|txn, table| txn.delete(&SqlKey::Map(storage.0).in_table(table)).map(drop))
    }

    /// Returns once the rows have the entry. With [`Release::Await`], new snapshots include it too.
    fn append(&mut self, term: Term, release: Release, run: &Run<'_>) -> Result<(), Fault> {
        if self.term.load(Ordering::Relaxed) != term.0 {
            // A session can collect garbage without having asked for the term.
            self.term()?;
        }
        let (operation, mut appended) = (Operation { name: OPERATION, keys: &[&self.link.key] }, None);
        let outcome = self.link.driver.perform(release, &mut |caller, engine| {
            appended = caller.write(engine, operation, |txn| {
                let is_current = self.term.load(Ordering::Relaxed) == term.0;
                is_current.then(|| run(txn, &self.table).map(|()| txn.provisional_dot())).transpose()
            })?;
            if let Some((dot, false)) = &mut appended {
                dot.seq = engine.applied().get(dot.replica);
            }
            Ok(())
        });
        let Some((dot, is_in_rows)) = appended else {
            return Err(outcome.map_or_else(|error| refused(&error), |()| Fault::lost()));
        };
        let is_visible = match &outcome {
            Ok(()) if release == Release::Skip && is_in_rows => return Ok(()),
            Ok(()) if release == Release::Await => self.wait_for_entry(dot, COMMIT_TIMEOUT).is_ok(),
            // An unknown outcome aborts every transaction, so a slow link gets more time than a Redis write gives it.
            Ok(()) | Err(Error::NoAck { .. }) => self.wait_in_term(dot, term).is_ok(),
            Err(_) => false,
        };
        self.bytes_in_flight = 0;
        match outcome {
            _ if is_visible => Ok(()),
            Ok(()) => Err(Fault::of_primary(PrimaryFault::OutcomeUnknown, "the primary was interrupted")),
            Err(error) => Err(Fault::of_primary(PrimaryFault::OutcomeUnknown, error)),
        }
    }

    /// Waits for the commit of an own entry. None is discarded while its term lasts.
    fn wait_in_term(&mut self, dot: Dot, term: Term) -> Result<(), Fault> {
        self.poll(COMMIT_TIMEOUT, |storage| {
            let is_pending = storage.link.read(Freshness::Local, |maps, _| maps.is_pending(&storage.table, dot))?;
            if storage.term()? == term { Ok((!is_pending).then_some(())) } else { Err(Fault::lost()) }
        })
    }
}

fn apply(txn: &mut Txn<'_>, table: &str, changes: &[Change<'_>]) -> Result<(), Error> {
    changes.chunk_by(|one, next| one.storage == next.storage).try_for_each(|of_map| {
        let key = SqlKey::Map(of_map[0].storage.0).in_table(table);
        txn.change_map(&key, of_map.iter().map(|change| (change.key, change.value)))
    })
}

/// Writes to the table with this name.
type Run<'a> = dyn Fn(&mut Txn<'_>, &str) -> Result<(), Error> + 'a;

/// About a millisecond under the node's lock.
const FILL_ROWS: usize = 1024;
const FILL_BYTES: usize = 512 << 10;
/// Other transactions' commits are replicated after these bytes.
const IN_FLIGHT_BYTES: usize = 8 << 20;
/// A large entry takes a while to replicate, and is applied in slices.
const COMMIT_TIMEOUT: Duration = Duration::from_secs(15);
