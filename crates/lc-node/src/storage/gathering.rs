//! Lets more clients share a sync of the journal, while many of them write.
//!
//! A sync costs as much processor time as several writes. So the next one waits until two thirds of the writers wait for
//! it, and the others keep the node busy during the sync. With few writers, or after a pause, a sync begins at once.
//!
//! The number of writers is the most clients that have lately waited at the same time. Counting connections would be wrong:
//! a few threads may take turns on a large pool, and the sync would wait for writers that do not exist.

use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use parking_lot::{Condvar, Mutex};

/// The clients that wait for a sync, and the thread that waits for them.
#[derive(Default)]
pub(crate) struct Gathering {
    /// The clients that wait for any sync.
    waiting: AtomicU32,
    writers: Mutex<Writers>,
    gathered: Condvar,
}

/// A client's wait for a sync. It ends when this is dropped.
pub(crate) struct Joined<'a>(&'a Gathering);

#[derive(Default)]
struct Writers {
    /// The clients that have joined since the last sync began.
    joined: u32,
    period: u64,
    /// The most clients that have waited at once in this period, and in the one before.
    peaks: [u32; 2],
}

impl Writers {
    fn advance(&mut self, now: Duration) {
        let period = now.as_millis() as u64 / PERIOD_MS;
        if period > self.period {
            self.peaks = [0, if period == self.period + 1 { self.peaks[0] } else { 0 }];
            self.period = period;
        }
    }

    fn are_gathered(&self) -> bool {
        let writers = self.peaks[0].max(self.peaks[1]);
        writers < WRITERS_MIN || self.joined >= writers * 2 / 3
    }
}

impl Gathering {
    /// A client begins to wait for a sync.
    pub(crate) fn join(&self) -> Joined<'_> {
        let waiting = self.waiting.fetch_add(1, Ordering::Relaxed) + 1;
        let mut writers = self.writers.lock();
        (writers.joined, writers.peaks[0]) = (writers.joined.saturating_add(1), writers.peaks[0].max(waiting));
        if writers.are_gathered() {
            drop(writers);
            self.gathered.notify_one();
        }
        Joined(self)
    }

    /// Whether the next sync should begin at once. If so, later clients count for the one after it.
    pub(crate) fn try_finish(&self, now: Duration) -> bool {
        let mut writers = self.writers.lock();
        writers.advance(now);
        let are_gathered = writers.are_gathered();
        if are_gathered {
            writers.joined = 0;
        }
        are_gathered
    }

    /// Waits until the next sync should begin. The last one ended at `synced_at`.
    pub(crate) fn finish(&self, now: Duration, synced_at: Duration) {
        let mut writers = self.writers.lock();
        writers.advance(now);
        if let Some(left) = (synced_at + WAIT_MAX).checked_sub(now) {
            self.gathered.wait_while_for(&mut writers, |writers| !writers.are_gathered(), left);
        }
        writers.joined = 0;
    }
}

impl Drop for Joined<'_> {
    fn drop(&mut self) {
        self.0.waiting.fetch_sub(1, Ordering::Relaxed);
    }
}

/// A peak counts for one or two such periods.
const PERIOD_MS: u64 = 16;
/// Fewer writers cannot keep a node busy while most of them wait.
const WRITERS_MIN: u32 = 16;
/// With 64 clients, half of this gained less, and twice this no more.
const WAIT_MAX: Duration = Duration::from_millis(1);

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::Gathering;

    const NOW: Duration = Duration::from_secs(1);

    /// A node on which so many clients have just shared a sync.
    fn after_sync_of(writers: usize) -> Gathering {
        let gathering = Gathering::default();
        assert!(gathering.try_finish(NOW));
        drop((0..writers).map(|_| gathering.join()).collect::<Vec<_>>());
        assert!(gathering.try_finish(NOW));
        gathering
    }

    #[test]
    fn a_sync_waits_for_two_thirds_of_many_writers() {
        let (gathering, mut waiting) = (after_sync_of(60), Vec::new());
        while !gathering.try_finish(NOW) && waiting.len() < 60 {
            waiting.push(gathering.join());
        }
        assert_eq!(waiting.len(), 40);
    }

    #[test]
    fn few_writers_never_wait_however_often_they_write() {
        let gathering = after_sync_of(15);
        for _ in 0..1000 {
            let _joined = gathering.join();
            assert!(gathering.try_finish(NOW));
        }
    }

    #[test]
    fn writers_that_have_stopped_are_waited_for_briefly_and_then_forgotten() {
        let gathering = after_sync_of(64);
        gathering.finish(NOW, NOW);
        assert!(!gathering.try_finish(NOW + Duration::from_millis(16)));
        assert!(gathering.try_finish(NOW + Duration::from_millis(32)));
    }
}
