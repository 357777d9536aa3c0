//! Serves another node's transaction in the home partition.

use std::time::Duration;

use bytes::Bytes;
use lc_sql_types::Result;

use super::Transaction;
use super::locking::{SPANNING_TIMEOUT, WaitLimit};
use super::writes::NewStorage;
use crate::peers::{Encoding, Lock, OwnedChange, Reply, Request};
use crate::{Change, Format, Freshness, StorageId, Wanted, Write};

/// The outcome of [`Transaction::serve`].
pub enum Served {
    /// The message to send back.
    Reply(Bytes),
    /// The argument of [`Transaction::run_task`]. Run it, and send back what [`Transaction::finish_task`] returns.
    Task(Bytes),
}

impl Transaction {
    /// Answers a request of a [`crate::PeerLink`]. `has_next` tells whether another one has arrived, which ends a wait
    /// for a lock.
    pub fn serve(&self, request: &[u8], has_next: &dyn Fn() -> bool) -> Served {
        let request = Request::decode(Bytes::copy_from_slice(request));
        let is_task = matches!(request, Ok(Request::Task { .. }));
        self.progress.borrow_mut().participant_locks = Some(self.locks.borrow().next);
        match request.and_then(|request| self.execute(request, has_next)) {
            Ok(task) if is_task => Served::Task(task),
            outcome => Served::Reply(self.reply(outcome)),
        }
    }

    /// Stores what a task has written to new maps, and returns its reply.
    pub fn finish_task(&self, outcome: Result<Vec<u8>>) -> Bytes {
        let outcome = outcome.and_then(|result| {
            self.progress.borrow_mut().created.values_mut().for_each(NewStorage::forget_readers);
            self.fill().map(|()| result.into())
        });
        self.buffer.borrow_mut().take_all();
        self.progress.borrow_mut().created.clear();
        self.release_request_locks();
        self.reply(outcome)
    }

    /// Whether the transaction holds locks. A link without any may be closed while it is idle.
    pub fn has_locks(&self) -> bool {
        !self.locks.borrow().is_empty()
    }

    fn execute(&self, request: Request, has_next: &dyn Fn() -> bool) -> Result<Bytes> {
        let home = self.home();
        let primary = self.join(home)?;
        let limit = |timeout| WaitLimit { timeout, is_abandoned: Some(has_next) };
        match request {
            Request::Lock { locks, timeout_ms } => {
                let shorter = |ms| Some(Duration::from_millis(ms)).filter(|&timeout| timeout < SPANNING_TIMEOUT);
                return self.grant(locks, Format::Level14, timeout_ms.map(|ms| limit(shorter(ms))));
            }
            Request::LockFor { coordinator, locks, timeout_ms } => {
                self.database.coordinators.lock().insert(self.owner, coordinator);
                return self.grant(locks, Format::Level15, timeout_ms.map(|ms| limit(Some(Duration::from_millis(ms)))));
            }
            Request::Waits => return Ok(self.database.waits_in(&primary).encode()),
            Request::Release { kept } => {
                self.release_locks(kept as usize);
                self.check_term()?;
            }
            Request::Prepare { attempt } => {
                self.prepare(home, &attempt).and_then(|()| self.await_commits(home, None))?
            }
            Request::Finish { attempt, position, is_awaited } => {
                self.access(|storage| storage.await_position(&position))?;
                self.finish(home, &attempt).map_err(|fault| self.report(fault))?;
                if is_awaited {
                    self.await_commits(home, None)?;
                }
            }
            Request::Fill { changes } => {
                self.write_early(home, Write::Fill(&borrowed(&changes).collect::<Vec<_>>()))?
            }
            Request::Stage { blocks } => self.write_blocks(home, blocks)?,
            Request::Fold { names, position } => {
                self.access(|storage| storage.await_position(&position))?;
                return Ok(self.fold(home, &names)?.encode());
            }
            Request::Clear { maps, position } => {
                self.access(|storage| storage.await_position(&position))?;
                return Ok((!self.has_outdated_snapshots()? && self.clear(home, &maps)?).encode());
            }
            Request::Borrow { storage, sequence, count } => return Ok(self.lend(storage, &sequence, count)?.encode()),
            Request::Task { task, changes, created, position } => {
                self.access(|storage| storage.await_position(&position))?;
                self.begin_task(&changes, created);
                return Ok(task);
            }
        }
        Ok(Bytes::new())
    }

    fn grant(&self, locks: Vec<Lock>, format: Format, limit: Option<WaitLimit<'_>>) -> Result<Bytes> {
        self.progress.borrow_mut().lock_format = Some(format);
        let outcome = self.grant_all(locks, limit);
        if outcome != Ok(true) {
            self.release_request_locks();
        }
        outcome.map(|is_granted| is_granted.encode())
    }

    fn grant_all(&self, locks: Vec<Lock>, limit: Option<WaitLimit<'_>>) -> Result<bool> {
        let home = self.home();
        for lock in locks {
            // The coordinator counts each request, also for a lock that it has forgotten it holds.
            let number = self.locks.borrow().next;
            if !self.lock_within(home, lock, limit)? {
                return Ok(false);
            }
            self.locks.borrow_mut().next = number + 1;
        }
        self.access(|storage| storage.version(Wanted::new(home.into(), Freshness::Strong)))?;
        self.check_term().map(|()| true)
    }

    fn begin_task(&self, changes: &[OwnedChange], created: Vec<StorageId>) {
        let mut buffer = self.buffer.borrow_mut();
        let position = buffer.advance();
        self.progress.borrow_mut().created = created.into_iter().map(|id| (id, NewStorage::stored(position))).collect();
        borrowed(changes).for_each(|change| buffer.write(change));
    }

    fn release_request_locks(&self) {
        let earlier = self.progress.borrow().participant_locks;
        self.release_locks(earlier.unwrap_or(0));
    }

    fn reply(&self, outcome: Result<Bytes>) -> Bytes {
        let done = outcome.and_then(|result| Ok(Reply::Done { position: self.access(|it| it.position())?, result }));
        let is_of_primary = self.take_primary_fault().is_some();
        if !self.has_locks() {
            self.end();
        }
        done.unwrap_or_else(|error| Reply::failed(&error, is_of_primary)).encode()
    }
}

pub(super) fn borrowed(changes: &[OwnedChange]) -> impl Iterator<Item = Change<'_>> {
    changes.iter().map(|(storage, (key, value))| Change { storage: *storage, key, value: value.as_deref() })
}
