//! Lets more clients share a sync of the journal, while many of them write.
//!
//! A sync costs as much processor time as several writes. So the next one waits until half of the recent writers wait for
//! it. The other half keeps the node busy during the sync. With few writers, or after a pause, a sync begins at once.

use std::time::Duration;

use parking_lot::{Condvar, Mutex};

/// The clients that wait for the next sync, and the thread that waits for them.
#[derive(Default)]
pub(crate) struct Gathering {
    writers: Mutex<Writers>,
    gathered: Condvar,
}

/// The last period in which a connection was counted as a writer.
#[derive(Default)]
pub(crate) struct Counted(Option<u64>);

#[derive(Default)]
struct Writers {
    /// The waits since the last sync began.
    waiting: u32,
    period: u64,
    /// The connections that have waited in this period, and in the one before.
    recent: [u32; 2],
}

impl Writers {
    fn advance(&mut self, now: Duration) {
        let period = now.as_millis() as u64 / PERIOD_MS;
        if period > self.period {
            self.recent = [0, if period == self.period + 1 { self.recent[0] } else { 0 }];
            self.period = period;
        }
    }

    fn count(&mut self, now: Duration, counted: &mut Counted) {
        self.advance(now);
        self.recent[0] += u32::from(counted.0.replace(self.period) != Some(self.period));
        self.waiting += 1;
    }

    fn are_gathered(&self) -> bool {
        let writers = self.recent[0].max(self.recent[1]);
        writers < WRITERS_MIN || self.waiting >= writers / 2
    }
}

impl Gathering {
    /// A client begins to wait for a sync.
    pub(crate) fn join(&self, now: Duration, counted: &mut Counted) {
        let mut writers = self.writers.lock();
        writers.count(now, counted);
        if writers.are_gathered() {
            drop(writers);
            self.gathered.notify_one();
        }
    }

    /// Whether the next sync should begin at once. If so, later clients count for the one after it.
    pub(crate) fn try_finish(&self, now: Duration) -> bool {
        let mut writers = self.writers.lock();
        writers.advance(now);
        let are_gathered = writers.are_gathered();
        if are_gathered {
            writers.waiting = 0;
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
        writers.waiting = 0;
    }
}

/// A connection is a recent writer for one or two such periods.
const PERIOD_MS: u64 = 4;
/// Fewer writers cannot keep a node busy while half of them wait.
const WRITERS_MIN: u32 = 16;
/// Half of this loses a third of the gain with 64 clients, and twice this gains nothing.
const WAIT_MAX: Duration = Duration::from_millis(1);

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::{Counted, Gathering};

    const NOW: Duration = Duration::from_secs(1);

    /// A node on which so many connections have just shared a sync.
    fn after_sync_of(writers: usize) -> (Gathering, Vec<Counted>) {
        let gathering = Gathering::default();
        let mut connections: Vec<Counted> = std::iter::repeat_with(Counted::default).take(writers).collect();
        connections.iter_mut().for_each(|counted| gathering.join(NOW, counted));
        assert!(gathering.try_finish(NOW));
        (gathering, connections)
    }

    #[test]
    fn a_sync_waits_for_half_of_many_writers() {
        let (gathering, mut connections) = after_sync_of(64);
        let begins_after = connections.iter_mut().position(|counted| {
            gathering.join(NOW, counted);
            gathering.try_finish(NOW)
        });
        assert_eq!(begins_after, Some(31));
    }

    #[test]
    fn few_writers_never_wait_however_often_they_write() {
        let (gathering, mut connections) = after_sync_of(15);
        for round in 0..1000 {
            gathering.join(NOW, &mut connections[round % 15]);
            assert!(gathering.try_finish(NOW));
        }
    }

    #[test]
    fn writers_that_have_stopped_are_waited_for_briefly_and_then_forgotten() {
        let (gathering, _) = after_sync_of(64);
        gathering.finish(NOW, NOW);
        assert!(!gathering.try_finish(NOW + Duration::from_millis(4)));
        assert!(gathering.try_finish(NOW + Duration::from_millis(8)));
    }
}
