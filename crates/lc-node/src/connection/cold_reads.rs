//! A connection's commands whose rows have to be fetched from a bucket. They wait without the node's lock, and run again.

use std::time::Duration;

use lc_crdt::RowError;
use lc_db::Error;
use lc_store::Fetch;

use super::Connection;

/// The state of the current command between its executions.
#[derive(Default)]
pub(super) struct ColdReads {
    /// The fetches that it waits for.
    fetches: Vec<Fetch>,
    /// The part of the command that has needed them, and how often.
    part: Part,
    attempts: u32,
    has_timed_out: bool,
}

/// A command may read first and then write. The success of one part says nothing about the other.
#[derive(Clone, Copy, PartialEq, Eq, Default)]
pub(super) enum Part {
    #[default]
    Read,
    Write,
    Preparation,
}

/// How a command continues after an execution.
pub(super) enum Next {
    /// It has had all its rows.
    Done,
    /// With this error instead of its outcome. [`Connection::wait_if_locked`] makes it wait if it may.
    Fail(Error),
    /// On a snapshot, because it keeps needing further rows.
    Snapshot,
}

impl ColdReads {
    /// Takes the fetches that an execution has started.
    #[inline]
    pub(super) fn after(&mut self, part: Part, fetches: Vec<Fetch>) -> Next {
        if fetches.is_empty() {
            if self.attempts > 0 && self.part == part {
                *self = ColdReads::default();
            }
            return Next::Done;
        }
        let ColdReads { attempts, has_timed_out, .. } = std::mem::take(self);
        if has_timed_out {
            return Next::Fail(RowError::Unreachable.into());
        }
        if attempts >= ATTEMPTS_MAX {
            return Next::Snapshot;
        }
        *self = ColdReads { fetches, part, attempts: attempts + 1, has_timed_out };
        Next::Fail(RowError::Cold.into())
    }

    pub(super) fn is_waiting(&self) -> bool {
        !self.fetches.is_empty()
    }

    /// Returns once the command should be executed again. If the future is dropped, the next call goes on waiting.
    pub(super) async fn wait(&mut self) {
        let all = async {
            for fetch in &mut self.fetches {
                fetch.await;
            }
        };
        self.has_timed_out = tokio::time::timeout(FETCH_TIMEOUT, all).await.is_err();
        self.fetches.clear();
    }
}

impl Connection {
    /// Makes the command wait for rows that it will need. After too many attempts it continues without them.
    pub(super) fn wait_for_rows(&mut self, fetches: Vec<Fetch>) -> Result<(), Error> {
        match self.cold.after(Part::Preparation, fetches) {
            Next::Done | Next::Snapshot => Ok(()),
            Next::Fail(error) => self.wait_if_locked(Err(error)),
        }
    }

    /// Fetches a key's head for a command that cannot run again. Blocks the thread.
    #[cold]
    pub(super) fn fetch_head(&self, key: &[u8]) {
        let fetches = self.node.member.read().fetch_heads(&[key]);
        if let Some(fetch) = fetches.first() {
            crate::run_blocking(|| fetch.wait_for(FETCH_TIMEOUT));
        }
    }
}

/// Enough for a head, an element and a megabyte of a collection.
const ATTEMPTS_MAX: u32 = 8;
const FETCH_TIMEOUT: Duration = Duration::from_secs(5);
