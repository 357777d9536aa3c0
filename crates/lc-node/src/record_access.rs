//! Reads and writes of records for admin requests and background tasks. If the rows are in a bucket, or a long
//! write has locked them, they wait without the node's lock, and run again.

use std::sync::atomic::Ordering;
use std::time::Duration;

use lc_member::Member;
use lc_store::Fetch;

use crate::Node;

impl Node {
    /// Runs `read`, which may be repeated. After a timeout its last, failed result is returned.
    pub(crate) fn read_records<T: Outcome>(&self, mut read: impl FnMut(&Member) -> T) -> T {
        self.until_available(|| lc_store::without_waiting(|| read(&self.member.read())))
    }

    /// The same for a write of one entry, which is repeated only if it was undone.
    pub(crate) fn write_records<T: Outcome>(&self, mut write: impl FnMut(&mut Member) -> T) -> T {
        self.until_available(|| self.member.write().write_without_waiting(&mut write))
    }

    /// One step of [`Member::census`], which visits each row once.
    pub(crate) fn census_step(
        &self,
        with_elements: bool,
        from: Option<&[u8]>,
        visit: &mut dyn FnMut(&[u8], usize, bool),
    ) -> Result<Option<Vec<u8>>, lc_member::Error> {
        if self.config.bucket.is_some() {
            self.read_records(|member| member.census(self.wall_ms(), with_elements, from, &mut |_, _, _| {}))?;
        }
        self.member.read().census(self.wall_ms(), with_elements, from, visit)
    }

    fn until_available<T: Outcome>(&self, mut run: impl FnMut() -> (T, Vec<Fetch>)) -> T {
        let mut began = None;
        loop {
            let (outcome, fetches) = run();
            if fetches.is_empty() && !outcome.is_locked() {
                return outcome;
            }
            let timeout = if fetches.is_empty() { LOCK_TIMEOUT } else { FETCH_TIMEOUT };
            let deadline = *began.get_or_insert_with(|| self.now()) + timeout;
            if self.now() >= deadline || self.stopping.load(Ordering::Relaxed) {
                return outcome;
            }
            crate::run_blocking(|| match fetches.is_empty() {
                true => lc_env::pause(LOCK_POLL),
                false => fetches.iter().for_each(|fetch| fetch.wait_for(deadline.saturating_sub(self.now()))),
            });
        }
    }
}

/// The result of an access to records.
pub(crate) trait Outcome {
    /// Whether the access has met a locked key, and has changed nothing.
    fn is_locked(&self) -> bool;
}

impl<T> Outcome for Result<T, lc_db::Error> {
    fn is_locked(&self) -> bool {
        self.as_ref().is_err_and(lc_db::Error::is_locked)
    }
}

impl<T> Outcome for Result<T, lc_member::Error> {
    fn is_locked(&self) -> bool {
        matches!(self, Err(lc_member::Error::Rows(error)) if error.is_locked())
    }
}

/// A result with the position that must be durable.
impl<T: Outcome, P> Outcome for (T, P) {
    fn is_locked(&self) -> bool {
        self.0.is_locked()
    }
}

const FETCH_TIMEOUT: Duration = Duration::from_secs(10);
const LOCK_TIMEOUT: Duration = Duration::from_secs(30);
const LOCK_POLL: Duration = Duration::from_millis(5);
