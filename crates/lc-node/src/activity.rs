//! Whether a node has anything to do. An idle node runs its periodic work less often, so that it costs next to nothing.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use tokio::sync::Notify;

use crate::Node;

/// When the last work came.
#[derive(Default)]
pub(crate) struct Activity {
    /// Milliseconds of the node's clock.
    busy_until_ms: AtomicU64,
    stirred: Notify,
}

impl Activity {
    /// Work came. Its consequences (acknowledgements, waits that end) are looked after at the usual pace for a while.
    pub(crate) fn stir(&self, now: Duration) {
        let now_ms = now.as_millis() as u64;
        let before_ms = self.busy_until_ms.fetch_max(now_ms + BUSY_FOR_MS, Ordering::Relaxed);
        if before_ms < now_ms {
            self.stirred.notify_one();
        }
    }

    pub(crate) fn is_idle(&self, now: Duration) -> bool {
        self.busy_until_ms.load(Ordering::Relaxed) < now.as_millis() as u64
    }

    /// Returns once this pause is over. A pause that begins while the node is idle is longer, and ends early when work comes.
    pub(crate) async fn pause(&self, now: Duration, usual: Duration, idle: Duration) {
        if !self.is_idle(now) {
            return tokio::time::sleep(usual).await;
        }
        tokio::select! {
            () = tokio::time::sleep(idle) => {}
            () = self.stirred.notified() => {}
        }
    }
}

impl Node {
    /// Sleeps until the node's clock is a multiple of `interval`, so that periodic tasks share their wake-ups. The
    /// sleep may be very short: it is no backoff.
    pub(crate) async fn next_tick(&self, interval: Duration) {
        tokio::time::sleep(until_tick(self.now(), interval)).await;
    }

    /// Like [`Node::next_tick`], but returns early on `event`.
    pub(crate) async fn next_tick_or(&self, interval: Duration, event: impl Future) {
        let _ = tokio::time::timeout(until_tick(self.now(), interval), event).await;
    }
}

fn until_tick(now: Duration, interval: Duration) -> Duration {
    interval.saturating_sub(Duration::from_nanos((now.as_nanos() % interval.as_nanos()) as u64))
}

const BUSY_FOR_MS: u64 = 1_000;

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::{Activity, until_tick};

    const SHORT: Duration = Duration::from_millis(1);
    const LONG: Duration = Duration::from_secs(60);

    #[test]
    fn a_tick_is_the_next_multiple_of_its_interval() {
        assert_eq!([0, 59, 60, 130].map(|now| until_tick(Duration::from_secs(now), LONG).as_secs()), [60, 1, 60, 50]);
    }

    #[tokio::test]
    async fn work_ends_the_long_pause_of_an_idle_node_and_keeps_it_busy_for_a_while() {
        let activity = Activity::default();
        let now = Duration::from_secs(5);
        assert!(activity.is_idle(now));
        tokio::join!(activity.pause(now, SHORT, LONG), async { activity.stir(now) });
        assert!(!activity.is_idle(now) && !activity.is_idle(now + Duration::from_millis(999)));
        activity.pause(now, SHORT, LONG).await;
        assert!(activity.is_idle(now + Duration::from_millis(1_001)));
    }
}
