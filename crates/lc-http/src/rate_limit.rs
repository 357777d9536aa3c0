//! Rate limit for callers without the node's token: a few tries at once, then one per second, for all callers together.

use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use lc_env::{Clock, RealClock};

/// Counts tries of callers who have presented no valid credential yet. All callers share one limit, because addresses are cheap.
pub(crate) struct RateLimit {
    clock: RealClock,
    bucket: Mutex<Bucket>,
}

impl RateLimit {
    pub(crate) fn new() -> RateLimit {
        RateLimit { clock: RealClock::default(), bucket: Mutex::new(Bucket { left: TRIES_MAX, at: Duration::ZERO }) }
    }

    /// Whether another try is allowed at the moment.
    pub(crate) fn take(&self) -> bool {
        // A panic in another thread leaves the numbers valid.
        let mut bucket = self.bucket.lock().unwrap_or_else(PoisonError::into_inner);
        bucket.take(self.clock.monotonic())
    }
}

struct Bucket {
    left: f64,
    at: Duration,
}

impl Bucket {
    fn take(&mut self, now: Duration) -> bool {
        let passed = now.saturating_sub(self.at);
        self.left = (self.left + passed.as_secs_f64() / TRY_EVERY.as_secs_f64()).min(TRIES_MAX);
        self.at = now;
        let allowed = self.left >= 1.0;
        if allowed {
            self.left -= 1.0;
        }
        allowed
    }
}

/// All nodes of a region may join at once, each with a mistake or two.
const TRIES_MAX: f64 = 10.0;
/// A token has 256 random bits, so guessing is hopeless; the limit bounds the work that strangers can cause.
const TRY_EVERY: Duration = Duration::from_secs(1);

#[cfg(test)]
mod tests {
    use super::{Bucket, Duration, TRIES_MAX};

    #[test]
    fn ten_tries_at_once_then_one_a_second() {
        let mut bucket = Bucket { left: TRIES_MAX, at: Duration::ZERO };
        let mut at = |ms: u64| bucket.take(Duration::from_millis(ms));
        assert_eq!((0..20).filter(|_| at(0)).count(), 10);
        assert_eq!((1..=5000).filter(|ms| at(*ms)).count(), 5);
        assert_eq!((0..20).filter(|_| at(3_600_000)).count(), 10, "idle time does not raise the burst limit");
    }
}
