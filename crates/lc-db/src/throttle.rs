//! Slows down the guessing of passwords. It never refuses an attempt, so a stranger cannot lock a user out.
//!
//! The answer to a failed attempt is delayed, and longer with each further failure from that address. A right password
//! is answered at once. A guesser could exploit that, and hang up when no quick answer comes. So while an address fails
//! very often, its right passwords wait as long as its wrong ones.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv6Addr};
use std::time::Duration;

/// The recent failures of each address. `None` stands for unknown addresses, and for those beyond the limit.
#[derive(Default)]
pub struct Throttle(BTreeMap<Option<IpAddr>, Failures>);

/// The consequences of a failed attempt.
#[derive(PartialEq, Eq, Debug)]
pub struct Penalty {
    /// How long after the attempt its answer may be sent.
    pub delay: Duration,
    /// The address's failures so far, if this one should be logged: the first, and then one a minute.
    pub logged_count: Option<u32>,
}

#[derive(Default)]
struct Failures {
    count: u32,
    last: Duration,
    log_again_at: Duration,
    second_ends_at: Duration,
    count_in_second: u32,
    flood_ends_at: Duration,
}

impl Throttle {
    /// Records a failed attempt. `now` is monotonic.
    pub fn fail(&mut self, address: Option<IpAddr>, now: Duration) -> Penalty {
        let is_recent = |failures: &Failures| now < failures.last + FORGET_AFTER;
        if self.0.len() >= ADDRESSES_MAX {
            self.0.retain(|_, failures| is_recent(failures));
        }
        let key = self.key(address);
        let failures = self.0.entry(key).or_default();
        if !is_recent(failures) {
            *failures = Failures::default();
        }
        if now >= failures.second_ends_at {
            (failures.second_ends_at, failures.count_in_second) = (now + Duration::from_secs(1), 0);
        }
        failures.count = failures.count.saturating_add(1);
        failures.count_in_second += 1;
        failures.last = now;
        if failures.count_in_second > FLOOD_PER_SECOND {
            failures.flood_ends_at = now + FLOOD_LASTS;
        }
        let is_logged = now >= failures.log_again_at;
        if is_logged {
            failures.log_again_at = now + LOG_EVERY;
        }
        let delay = DELAY_STEP.saturating_mul(failures.count).min(DELAY_MAX);
        Penalty { delay, logged_count: is_logged.then_some(failures.count) }
    }

    /// How long after a successful attempt its answer may be sent.
    pub fn delay_of_success(&self, address: Option<IpAddr>, now: Duration) -> Duration {
        let is_flooding = self.0.get(&self.key(address)).is_some_and(|failures| now < failures.flood_ends_at);
        if is_flooding { DELAY_MAX } else { Duration::ZERO }
    }

    /// One IPv6 machine can use every address of its /64 network.
    fn key(&self, address: Option<IpAddr>) -> Option<IpAddr> {
        let network = match address?.to_canonical() {
            IpAddr::V6(ip) => IpAddr::V6(Ipv6Addr::from_bits(ip.to_bits() >> 64 << 64)),
            ip @ IpAddr::V4(_) => ip,
        };
        Some(network).filter(|network| self.0.len() < ADDRESSES_MAX || self.0.contains_key(&Some(*network)))
    }
}

/// Longer than the check of a salted password, so the time of a refusal does not show whether its user exists.
const DELAY_STEP: Duration = Duration::from_millis(50);
/// Below the timeouts of clients, which should report a wrong password and not an outage.
const DELAY_MAX: Duration = Duration::from_secs(1);
/// A client that waits for its answers fails once a second, so a pool with an outdated password stays below this.
const FLOOD_PER_SECOND: u32 = 100;
const FLOOD_LASTS: Duration = Duration::from_secs(5);
const FORGET_AFTER: Duration = Duration::from_secs(60);
const LOG_EVERY: Duration = Duration::from_secs(60);
/// About 400 KB.
const ADDRESSES_MAX: usize = 4096;

#[cfg(test)]
mod tests {
    use std::net::{IpAddr, Ipv4Addr};
    use std::time::Duration;

    use super::{ADDRESSES_MAX, DELAY_MAX, DELAY_STEP, Throttle};

    fn ip(text: &str) -> Option<IpAddr> {
        text.parse().ok()
    }

    #[test]
    fn a_patient_guesser_gets_one_try_a_second_and_delays_nobody_else() {
        let (mut throttle, mut now, mut logged) = (Throttle::default(), Duration::ZERO, Vec::new());
        for _ in 0..100 {
            let penalty = throttle.fail(ip("192.0.2.1"), now);
            assert_eq!(throttle.delay_of_success(ip("192.0.2.1"), now), Duration::ZERO);
            logged.extend(penalty.logged_count);
            now += penalty.delay;
        }
        assert_eq!((now.as_secs(), logged), (90, vec![1, 71]));
        assert_eq!(throttle.fail(ip("192.0.2.2"), now).delay, DELAY_STEP);
        assert_eq!(throttle.fail(ip("192.0.2.1"), now + Duration::from_secs(60)).delay, DELAY_STEP);
    }

    #[test]
    fn a_guesser_that_hangs_up_cannot_tell_the_right_password_by_its_speed() {
        let (mut throttle, now) = (Throttle::default(), Duration::from_secs(7));
        for host in 0..200 {
            throttle.fail(ip(&format!("2001:db8::{host}")), now);
        }
        assert_eq!(throttle.delay_of_success(ip("2001:db8::ffff"), now), throttle.fail(ip("2001:db8::1"), now).delay);
        assert_eq!(throttle.delay_of_success(ip("2001:db8:0:1::1"), now), Duration::ZERO);
        assert_eq!(throttle.delay_of_success(ip("2001:db8::ffff"), now + Duration::from_secs(5)), Duration::ZERO);
    }

    #[test]
    fn addresses_beyond_the_limit_share_one_count() {
        let mut throttle = Throttle::default();
        let delays: Vec<_> =
            (0..5000).map(|bits| throttle.fail(Some(Ipv4Addr::from_bits(bits).into()), Duration::ZERO).delay).collect();
        assert_eq!((throttle.0.len(), delays[4999]), (ADDRESSES_MAX + 1, DELAY_MAX));
    }
}
