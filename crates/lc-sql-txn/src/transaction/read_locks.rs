//! The locks of plain readers on their tables. They keep DDL waiting, but a reader's results rest on its snapshot alone.
//! So they are only taken on this node, take no part in a commit, and fail no transaction if their primary ends.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use lc_sql_types::Result;

use super::Transaction;
use super::locking::WaitLimit;
use crate::database::Primary;
use crate::locks::Requested;
use crate::{LockMode, LockName, Partitions};

#[derive(Default)]
pub(super) struct ReadLocks {
    /// In the order in which they were granted.
    held: Vec<(u32, Arc<Primary>)>,
    excludes_readers: bool,
}

/// The outcome of [`Transaction::lock_for_reading`], from the weakest to the strongest reason for a new snapshot.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum ReadLock {
    /// The transaction has the lock already, or cannot get it on this node.
    Unchanged,
    /// The lock was free.
    Granted,
    /// The previous holder has ended since the request.
    Awaited,
}

impl ReadLocks {
    pub(super) fn len(&self) -> usize {
        self.held.len()
    }
}

impl Transaction {
    /// Locks an object in the first of these partitions whose primary is this node.
    pub fn lock_for_reading(&self, oid: u32, partitions: Partitions) -> Result<ReadLock> {
        if self.read_locks.borrow().held.iter().any(|(held, _)| *held == oid) || !self.has_all_lock_modes()? {
            return Ok(ReadLock::Unchanged);
        }
        let Some(primary) = partitions.iter().find_map(|it| self.primary_here(it)) else {
            return Ok(ReadLock::Unchanged);
        };
        let (name, claim) = (LockName::Object(oid), self.claim(LockMode::AccessShare, false));
        let mut table = primary.locks.lock();
        let (outcome, follows_uncommitted) = match table.request(&name, claim)? {
            Requested::AlreadyHeld => return Ok(ReadLock::Unchanged),
            Requested::Granted => (ReadLock::Granted, table.follows_uncommitted(&name, claim)),
            Requested::Refused => {
                let limit = WaitLimit { timeout: self.lock_timeout.get(), is_abandoned: None };
                (ReadLock::Awaited, self.await_grant(&primary, &mut table, &name, claim, limit)?)
            }
        };
        drop(table);
        self.read_locks.borrow_mut().held.push((oid, primary.clone()));
        if follows_uncommitted {
            self.await_commits(primary.term.0, None).map(|()| ReadLock::Awaited)
        } else {
            Ok(outcome)
        }
    }

    /// Asks even the statements on this node that are a transaction of their own to lock what they read.
    pub fn exclude_readers(&self) {
        if !std::mem::replace(&mut self.read_locks.borrow_mut().excludes_readers, true) {
            self.database.excluding_readers.fetch_add(1, Ordering::SeqCst);
        }
    }

    /// Whether an open transaction has called [`Transaction::exclude_readers`].
    pub fn are_readers_excluded(&self) -> bool {
        self.database.excluding_readers.load(Ordering::SeqCst) > 0
    }

    /// Releases all but the first locks of [`Transaction::lock_for_reading`].
    pub fn release_read_locks(&self, kept: usize) {
        let held = &mut self.read_locks.borrow_mut().held;
        for (oid, primary) in held.drain(kept.min(held.len())..) {
            primary.release(&LockName::Object(oid), self.claim(LockMode::AccessShare, false));
        }
    }

    pub(super) fn end_read_locks(&self) {
        self.release_read_locks(0);
        if std::mem::take(&mut self.read_locks.borrow_mut().excludes_readers) {
            self.database.excluding_readers.fetch_sub(1, Ordering::SeqCst);
        }
    }
}
