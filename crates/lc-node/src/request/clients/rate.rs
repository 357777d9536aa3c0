//! The recent rate of commands per second.

use std::collections::VecDeque;
use std::time::Duration;

/// Counts of commands, each with its time, over about the last two seconds.
#[derive(Default)]
pub(crate) struct Rate {
    samples: VecDeque<(Duration, u64)>,
    /// The rate when the count last started again, until there are new samples.
    before_reset: Option<u64>,
}

impl Rate {
    /// Records how many commands there have been so far. Calls more often than ten times a second make no difference.
    pub(crate) fn note(&mut self, now: Duration, commands: u64) {
        // The count starts again from 0 after `CONFIG RESETSTAT`.
        if self.samples.back().is_some_and(|&(_, before)| commands < before) {
            self.before_reset = self.per_second();
            self.samples.clear();
        }
        if self.samples.back().is_some_and(|&(at, _)| now.saturating_sub(at) < APART) {
            return;
        }
        self.samples.push_back((now, commands));
        while self.samples.len() > SAMPLES || self.samples.len() > 2 && now > self.samples[0].0 + WINDOW_MAX {
            self.samples.pop_front();
        }
    }

    /// Commands per second; `None` until there are two samples.
    pub(crate) fn per_second(&self) -> Option<u64> {
        self.of_samples().or(self.before_reset)
    }

    fn of_samples(&self) -> Option<u64> {
        let (&(from, before), &(to, after)) = self.samples.front().zip(self.samples.back())?;
        let ms = to.saturating_sub(from).as_millis() as u64;
        (after - before).saturating_mul(1000).checked_div(ms)
    }
}

const APART: Duration = Duration::from_millis(100);
/// Redis averages over about as many samples.
const SAMPLES: usize = 17;
/// An idle node takes fewer samples, which would otherwise reach far back.
const WINDOW_MAX: Duration = Duration::from_secs(2);

#[cfg(test)]
mod tests {
    use super::{Duration, Rate};

    #[test]
    fn the_rate_is_that_of_the_last_seconds_and_survives_a_reset() {
        let mut rate = Rate::default();
        assert_eq!(rate.per_second(), None);
        for tick in 0..1_000 {
            rate.note(Duration::from_millis(tick * 10), tick * 5);
        }
        assert_eq!(rate.per_second(), Some(500));
        for tick in 1_000..2_000 {
            rate.note(Duration::from_millis(tick * 10), 5_000);
        }
        assert_eq!(rate.per_second(), Some(0));
        rate.note(Duration::from_secs(21), 0);
        assert_eq!(rate.per_second(), Some(0), "as before the reset");
        rate.note(Duration::from_secs(22), 70);
        assert_eq!(rate.per_second(), Some(70));
    }

    #[test]
    fn the_rare_samples_of_an_idle_node_do_not_dilute_the_next_rate() {
        let mut rate = Rate::default();
        (0..=20).for_each(|tick| rate.note(Duration::from_millis(tick * 500), 0));
        (1..=10).for_each(|tick| rate.note(Duration::from_millis(10_000 + tick * 100), tick * 100));
        assert_eq!(rate.per_second(), Some(500));
    }
}
