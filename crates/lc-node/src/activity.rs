//! Lets an idle node sleep. The member determines the [`Pace`] of its ticks, and the loops that poll it follow that
//! pace. Work wakes all of them at once.

use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::{AtomicU8, AtomicU64};
use std::time::Duration;

use lc_member::Pace;
use lc_repl::next_multiple;
use tokio::sync::Notify;
use tokio::time::{sleep, timeout};

use crate::Node;
use crate::storage::disk_threads::Wakeup;

/// The node's pace, and when the last work came.
#[derive(Default)]
pub(crate) struct Activity {
    /// Milliseconds of the node's clock.
    busy_until_ms: AtomicU64,
    /// An index into [`PACES`].
    pace: AtomicU8,
    /// Signals that the pace has become faster: to tasks, and to the thread that flushes rows.
    quickened: Notify,
    flusher: Wakeup,
}

impl Activity {
    /// Work came. The node is busy for [`Pace::BUSY_FOR`].
    pub(crate) fn stir(&self, now: Duration) {
        self.busy_until_ms.fetch_max((now + Pace::BUSY_FOR).as_millis() as u64, SeqCst);
        if self.pace() != Pace::Busy {
            self.replace_pace(Pace::Busy);
        }
    }

    pub(crate) fn is_busy(&self, now: Duration) -> bool {
        self.busy_until_ms.load(SeqCst) >= now.as_millis() as u64
    }

    pub(crate) fn pace(&self) -> Pace {
        PACES[usize::from(self.pace.load(SeqCst))]
    }

    /// Follows the pace that the member has planned at `now`. Call with the member locked.
    pub(crate) fn set_pace(&self, now: Duration, pace: Pace) {
        self.replace_pace(pace);
        // Work that came after the plan may have found the earlier pace, and so woken nobody.
        if self.is_busy(now) {
            self.replace_pace(Pace::Busy);
        }
    }

    fn replace_pace(&self, pace: Pace) {
        if self.pace.swap(pace as u8, SeqCst) > pace as u8 {
            self.quickened.notify_waiters();
            self.flusher.urgent();
        }
    }

    /// Sleeps until the tick after the one at `ticked_at` is due, or until work comes. Safe to cancel.
    pub(crate) async fn next_member_tick(&self, ticked_at: Duration, now: Duration) {
        let quickened = self.quickened.notified();
        match self.pace() {
            // Counted from the end of the tick, so that long ticks leave the lock to clients.
            Pace::Busy => sleep(Pace::Busy.interval()).await,
            pace => _ = timeout(pace.next_tick(ticked_at).saturating_sub(now), quickened).await,
        }
    }

    /// Sleeps until the next multiple of `interval`, for a loop that has nothing to do while the member rests. Then the
    /// sleep lasts until the pace changes, or for [`POLL_AT_REST`] at most. Safe to cancel.
    pub(crate) async fn next_poll(&self, now: Duration, interval: Duration) {
        self.sleep(now, interval, POLL_AT_REST).await;
    }

    /// Like [`Activity::next_poll`], with another interval for a resting member.
    pub(crate) async fn sleep(&self, now: Duration, usual: Duration, at_rest: Duration) {
        let quickened = self.quickened.notified();
        match self.pace() >= Pace::Resting {
            true => _ = timeout(until_tick(now, at_rest), quickened).await,
            false => sleep(until_tick(now, usual)).await,
        }
    }

    /// Blocks the thread that flushes rows until it should look for some again.
    pub(crate) fn pause_flusher(&self) {
        match self.pace() {
            Pace::Busy => lc_env::pause(FLUSH_LOOK),
            Pace::Watchful => lc_env::pause(FLUSH_LOOK_WATCHFUL),
            Pace::Resting | Pace::Asleep => self.flusher.wait(),
        }
    }
}

impl Node {
    /// Sleeps until the node's clock is a multiple of `interval`, so that periodic tasks share their wake-ups. The
    /// sleep may be very short: it is no backoff. Safe to cancel.
    pub async fn next_tick(&self, interval: Duration) {
        sleep(until_tick(self.now(), interval)).await;
    }

    /// Like [`Node::next_tick`], but returns early on `event`.
    pub(crate) async fn next_tick_or(&self, interval: Duration, event: impl Future) {
        let _ = timeout(until_tick(self.now(), interval), event).await;
    }
}

fn until_tick(now: Duration, interval: Duration) -> Duration {
    next_multiple(now, interval).saturating_sub(now)
}

/// In the order of their discriminants.
const PACES: [Pace; 4] = [Pace::Busy, Pace::Watchful, Pace::Resting, Pace::Asleep];
/// Covers a cause that changes no pace.
const POLL_AT_REST: Duration = Duration::from_secs(1);
const FLUSH_LOOK: Duration = Duration::from_millis(20);
const FLUSH_LOOK_WATCHFUL: Duration = Duration::from_millis(100);

#[cfg(test)]
mod tests {
    use std::pin::pin;
    use std::task::{Context, Waker};
    use std::time::Duration;

    use super::{Activity, PACES, Pace};

    const NOW: Duration = Duration::from_secs(5);
    const HOUR: Duration = Duration::from_secs(3600);

    /// Whether `event` ends the sleep of a loop that began while the member was resting.
    fn wakes(event: impl FnOnce(&Activity)) -> bool {
        let (activity, mut context) = (Activity::default(), Context::from_waker(Waker::noop()));
        activity.set_pace(NOW, Pace::Resting);
        let mut sleep = pin!(activity.sleep(NOW, Duration::ZERO, HOUR));
        assert!(sleep.as_mut().poll(&mut context).is_pending());
        event(&activity);
        sleep.poll(&mut context).is_ready()
    }

    #[tokio::test]
    async fn only_work_or_a_faster_pace_wakes_a_resting_loop() {
        assert!(wakes(|activity| activity.stir(NOW)));
        assert!(wakes(|activity| activity.set_pace(NOW, Pace::Watchful)));
        assert!(!wakes(|activity| activity.set_pace(NOW, Pace::Resting)));
        assert!(!wakes(|activity| activity.set_pace(NOW, Pace::Asleep)));
    }

    #[tokio::test]
    async fn work_that_is_reported_long_after_it_began_still_wakes_a_resting_loop() {
        assert!(wakes(|activity| activity.stir(Duration::ZERO)));
    }

    #[test]
    fn work_keeps_the_node_busy_for_a_while_whatever_the_member_has_planned() {
        let activity = Activity::default();
        activity.stir(NOW);
        activity.set_pace(NOW + Pace::BUSY_FOR, Pace::Asleep);
        assert_eq!(activity.pace(), Pace::Busy);
        for pace in PACES {
            activity.set_pace(NOW + Pace::BUSY_FOR * 2, pace);
            assert_eq!(activity.pace(), pace);
        }
    }
}
