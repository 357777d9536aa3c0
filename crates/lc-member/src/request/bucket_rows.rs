//! Operations whose rows have to be fetched from a bucket. They wait without the member, and run again.

use lc_crdt::RowError;
use lc_db::Error;
use lc_store::RowFetch;

use super::Request;

/// The state of the current command between its executions.
#[derive(Default)]
pub(super) struct BucketRows {
    /// The fetches that it waits for.
    fetches: Vec<RowFetch>,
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
    /// With this error instead of its outcome. [`Request::wait_if_locked`] makes it wait if it may.
    Fail(Error),
    /// On a snapshot, because it keeps needing further rows.
    Snapshot,
}

impl BucketRows {
    /// Takes the fetches that an execution has started.
    #[inline]
    pub(super) fn after(&mut self, part: Part, fetches: Vec<RowFetch>) -> Next {
        if fetches.is_empty() {
            if self.attempts > 0 && self.part == part {
                *self = BucketRows::default();
            }
            return Next::Done;
        }
        let BucketRows { attempts, has_timed_out, .. } = std::mem::take(self);
        if has_timed_out {
            return Next::Fail(RowError::Unreachable.into());
        }
        if attempts >= ATTEMPTS_MAX {
            return Next::Snapshot;
        }
        *self = BucketRows { fetches, part, attempts: attempts + 1, has_timed_out };
        Next::Fail(RowError::Cold.into())
    }

    pub(super) fn take_fetches(&mut self) -> Option<Vec<RowFetch>> {
        (!self.fetches.is_empty()).then(|| std::mem::take(&mut self.fetches))
    }
}

impl<T> Request<T> {
    /// The bucket has not answered in time. The operation fails if it still lacks rows.
    pub fn fetch_timed_out(&mut self) {
        self.bucket.iter_mut().for_each(|rows| rows.has_timed_out = true);
    }

    /// Makes the operation wait for rows that it will need. After too many attempts it continues without them.
    pub(super) fn wait_for_rows(&mut self, fetch: impl FnOnce() -> Vec<RowFetch>) -> Result<(), Error> {
        match self.bucket.as_mut().map(|rows| rows.after(Part::Preparation, fetch())) {
            None | Some(Next::Done | Next::Snapshot) => Ok(()),
            Some(Next::Fail(error)) => self.wait_if_locked(Err(error)),
        }
    }
}

/// Enough for a head, an element and a megabyte of a collection.
const ATTEMPTS_MAX: u32 = 8;
