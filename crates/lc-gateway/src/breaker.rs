//! A circuit breaker: postpones a destination that cannot be reached.

use std::time::Duration;

/// Opens after several failures in a row. While it is open, it admits one trial request in each pause.
#[derive(Default)]
pub(crate) struct Breaker {
    failures: u32,
    next_trial: Duration,
}

impl Breaker {
    pub(crate) fn is_open(&self) -> bool {
        self.failures >= FAILURES_MAX
    }

    /// Whether a request may be sent now.
    pub(crate) fn admit(&mut self, now: Duration) -> bool {
        if !self.is_open() {
            return true;
        }
        let is_due = now >= self.next_trial;
        if is_due {
            self.next_trial = now + PAUSE;
        }
        is_due
    }

    pub(crate) fn on_success(&mut self) {
        self.failures = 0;
    }

    pub(crate) fn on_failure(&mut self, now: Duration) {
        self.failures = self.failures.saturating_add(1);
        self.next_trial = now + PAUSE;
    }
}

const FAILURES_MAX: u32 = 3;
const PAUSE: Duration = Duration::from_secs(1);

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::Breaker;

    #[test]
    fn three_failures_in_a_row_leave_one_trial_a_second() {
        let (mut breaker, ms) = (Breaker::default(), Duration::from_millis);
        (0..2).for_each(|_| breaker.on_failure(ms(0)));
        breaker.on_success();
        (0..2).for_each(|_| breaker.on_failure(ms(0)));
        assert!(breaker.admit(ms(0)));
        breaker.on_failure(ms(0));
        assert_eq!([999, 1000, 1001, 2000].map(|at| breaker.admit(ms(at))), [false, true, false, true]);
        breaker.on_success();
        assert!(breaker.admit(ms(2001)) && breaker.admit(ms(2001)));
    }
}
