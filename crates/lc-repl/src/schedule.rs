//! When periodic work is due. All of it runs at the multiples of its interval, so that a node wakes once for many
//! tasks, and their frames share a packet.

use crate::Time;

/// The first multiple of `interval` after `time`.
pub fn next_multiple(time: Time, interval: Time) -> Time {
    let past_ns = time.as_nanos().checked_rem(interval.as_nanos()).unwrap_or_default();
    time + interval.saturating_sub(Time::from_nanos(past_ns as u64))
}

/// Whether work that last ran at `last` is due again. A late run does not delay the next one.
pub fn is_due(last: Time, now: Time, interval: Time) -> bool {
    now >= next_multiple(last, interval)
}

#[cfg(test)]
mod tests {
    use super::{Time, is_due, next_multiple};

    const MS: fn(u64) -> Time = Time::from_millis;

    #[test]
    fn the_next_multiple_is_always_later() {
        assert_eq!([0, 59, 60, 130].map(|ms| next_multiple(MS(ms), MS(60))), [60, 60, 120, 180].map(MS));
    }

    #[test]
    fn a_late_run_does_not_delay_the_next_one() {
        assert_eq!([199, 200].map(|now| is_due(MS(103), MS(now), MS(100))), [false, true]);
    }
}
