//! Reads and writes of records for admin requests and background tasks. If the rows are in a bucket, they wait without
//! the node's lock, and run again.

use std::time::Duration;

use lc_member::Member;
use lc_store::Fetch;

use crate::Node;

impl Node {
    /// Runs `read`, which may be repeated. During an outage of the bucket its last, failed result is returned.
    pub(crate) fn read_records<T>(&self, mut read: impl FnMut(&Member) -> T) -> T {
        self.until_fetched(|| lc_store::without_waiting(|| read(&self.member.read())))
    }

    /// The same for a write of one entry, which is repeated only if it was undone.
    pub(crate) fn write_records<T>(&self, mut write: impl FnMut(&mut Member) -> T) -> T {
        self.until_fetched(|| self.member.write().write_without_waiting(&mut write))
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

    fn until_fetched<T>(&self, mut run: impl FnMut() -> (T, Vec<Fetch>)) -> T {
        let mut deadline = None;
        loop {
            let (outcome, fetches) = run();
            if fetches.is_empty() {
                return outcome;
            }
            let deadline = *deadline.get_or_insert_with(|| self.now() + TIMEOUT);
            if self.now() >= deadline {
                return outcome;
            }
            crate::run_blocking(|| {
                fetches.iter().for_each(|fetch| fetch.wait_for(deadline.saturating_sub(self.now())))
            });
        }
    }
}

const TIMEOUT: Duration = Duration::from_secs(10);
