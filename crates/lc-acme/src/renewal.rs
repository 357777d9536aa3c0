//! When to order a certificate, and when a failure becomes an alarm. All times are Unix ms.
//!
//! The thresholds are parts of the certificate's lifetime, which ranges from days to a year between authorities.

use lc_net::Validity;

/// The certificate that a gateway has.
#[derive(Clone, Copy, Debug)]
pub struct Held {
    /// The period in which it is valid.
    pub validity: Validity,
    /// False if the wanted names or the authority have changed since it was issued.
    pub is_current: bool,
}

/// A failure that needs an operator.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Alarm {
    /// Whether users get certificate errors now or soon.
    pub is_critical: bool,
    /// The state of the certificate, and the cause of the last failure.
    pub text: String,
}

/// The outcome of the latest orders.
#[derive(Debug)]
pub struct Renewal {
    /// From 0 to 39 thousandths of the lifetime, so that gateways that started together renew at different times.
    spread: u64,
    /// When this process last got a certificate.
    obtained_ms: Option<u64>,
    failure: Option<Failure>,
}

#[derive(Debug)]
struct Failure {
    at_ms: u64,
    /// The number of failures in a row, at least 1.
    count: u32,
    cause: String,
}

impl Renewal {
    /// The state before the first order.
    pub fn new(random: u64) -> Renewal {
        Renewal { spread: random % 40, obtained_ms: None, failure: None }
    }

    /// Whether to order a certificate now.
    pub fn is_due(&self, now_ms: u64, held: Option<Held>) -> bool {
        // A clock that was set back must not prolong the pause.
        let is_paused = |failure: &Failure| now_ms.abs_diff(failure.at_ms) < retry_pause_ms(failure.count, held);
        if self.failure.as_ref().is_some_and(is_paused) {
            return false;
        }
        held.is_none_or(|held| !held.is_current || now_ms >= self.renewal_ms(held.validity))
    }

    fn renewal_ms(&self, validity: Validity) -> u64 {
        let usual = before_end(validity, RENEWAL_THOUSANDTHS + self.spread);
        // An authority may backdate a certificate so far that it is due at once, which would cause a loop of orders.
        let earliest = self.obtained_ms.map_or(0, |at_ms| at_ms + validity.ends_ms.saturating_sub(at_ms) / 3);
        usual.max(earliest)
    }

    /// Records that an order has given a certificate.
    pub fn succeeded(&mut self, now_ms: u64) {
        (self.obtained_ms, self.failure) = (Some(now_ms), None);
    }

    /// Records that an order has failed. The cause may contain the authority's text.
    pub fn failed(&mut self, now_ms: u64, cause: &str) {
        let count = self.failure.as_ref().map_or(1, |failure| failure.count.saturating_add(1));
        let printable = cause.chars().map(|letter| if letter.is_control() { ' ' } else { letter });
        self.failure = Some(Failure { at_ms: now_ms, count, cause: printable.take(CAUSE_CHARS_MAX).collect() });
    }

    /// The alarm to raise now, if any. A short outage of the authority at the usual renewal time raises none.
    pub fn alarm(&self, now_ms: u64, held: Option<Held>) -> Option<Alarm> {
        let cause = &self.failure.as_ref()?.cause;
        let Some(Held { validity, is_current }) = held else {
            return Some(Alarm { is_critical: true, text: format!("has no certificate: {cause}") });
        };
        if is_current && now_ms < before_end(validity, WARNING_THOUSANDTHS) {
            return None;
        }
        let state = match validity.ends_ms.checked_sub(now_ms).map(|ms| ms / HOUR_MS) {
            None => "has expired".to_owned(),
            Some(hours @ 0..48) => format!("expires in {hours} h"),
            Some(hours) => format!("expires in {} days", hours / 24),
        };
        let is_critical = now_ms >= before_end(validity, CRITICAL_THOUSANDTHS);
        Some(Alarm { is_critical, text: format!("cannot replace its certificate, which {state}: {cause}") })
    }
}

/// The time at which this part of the lifetime is left.
fn before_end(validity: Validity, thousandths: u64) -> u64 {
    validity.ends_ms - lifetime_ms(validity) / 1000 * thousandths
}

fn lifetime_ms(validity: Validity) -> u64 {
    validity.ends_ms.saturating_sub(validity.begins_ms)
}

/// Grows fast, because authorities limit failed validations. A short-lived certificate still gets many attempts.
fn retry_pause_ms(failures: u32, held: Option<Held>) -> u64 {
    let limit = held.map_or(HOUR_MS, |held| (lifetime_ms(held.validity) / 100).clamp(FIRST_PAUSE_MS, HOUR_MS));
    FIRST_PAUSE_MS.saturating_mul(4u64.saturating_pow(failures - 1)).min(limit)
}

const RENEWAL_THOUSANDTHS: u64 = 334;
const WARNING_THOUSANDTHS: u64 = 300;
const CRITICAL_THOUSANDTHS: u64 = 100;
const FIRST_PAUSE_MS: u64 = 5000;
const HOUR_MS: u64 = 60 * 60 * 1000;
const CAUSE_CHARS_MAX: usize = 600;

#[cfg(test)]
mod tests {
    use lc_net::Validity;

    use super::{HOUR_MS, Held, Renewal};

    const DAY_MS: u64 = 24 * HOUR_MS;
    const VALIDITY: Validity = Validity { begins_ms: 0, ends_ms: 90 * DAY_MS };
    const HELD: Option<Held> = Some(Held { validity: VALIDITY, is_current: true });
    const OUTDATED: Option<Held> = Some(Held { validity: VALIDITY, is_current: false });

    #[test]
    fn renewal_begins_when_a_little_more_than_a_third_of_the_lifetime_is_left() {
        let first_day = |random| (0..100u64).find(|day| Renewal::new(random).is_due(day * DAY_MS, HELD));
        assert_eq!([0, 20, 39].map(first_day), [Some(60), Some(59), Some(57)]);
    }

    #[test]
    fn a_missing_or_outdated_certificate_is_ordered_at_once() {
        let mut renewal = Renewal::new(0);
        assert!(renewal.is_due(0, None));
        renewal.succeeded(0);
        assert!(renewal.is_due(1, OUTDATED) && !renewal.is_due(1, HELD));
    }

    #[test]
    fn a_certificate_that_is_issued_near_its_end_causes_no_loop() {
        let mut renewal = Renewal::new(0);
        renewal.succeeded(87 * DAY_MS);
        assert!(!renewal.is_due(88 * DAY_MS - 1, HELD) && renewal.is_due(88 * DAY_MS, HELD));
    }

    #[test]
    fn the_pause_after_a_failure_grows_to_an_hour_and_ends_if_the_clock_is_set_back() {
        let mut renewal = Renewal::new(0);
        for pause_s in [5, 20, 80, 320, 1280].into_iter().chain([3600; 100]) {
            renewal.failed(DAY_MS, "refused");
            let end_ms = DAY_MS + pause_s * 1000;
            assert!(!renewal.is_due(end_ms - 1, None) && renewal.is_due(end_ms, None), "{pause_s}");
        }
        assert!(renewal.is_due(0, None));
        let short = Some(Held { validity: Validity { begins_ms: 0, ends_ms: HOUR_MS }, is_current: true });
        assert!(renewal.is_due(DAY_MS + 36_000, short));
    }

    #[test]
    fn failures_become_a_warning_27_days_before_the_end_and_critical_9_days_before() {
        let mut renewal = Renewal::new(0);
        assert_eq!(renewal.alarm(89 * DAY_MS, HELD), None);
        renewal.failed(60 * DAY_MS, "connection\nrefused");
        let is_critical = |day: u64| renewal.alarm(day * DAY_MS, HELD).map(|alarm| alarm.is_critical);
        assert_eq!([62, 63, 80, 81, 91].map(is_critical), [None, Some(false), Some(false), Some(true), Some(true)]);
        let text = renewal.alarm(63 * DAY_MS, HELD).expect("an alarm").text;
        assert_eq!(text, "cannot replace its certificate, which expires in 27 days: connection refused");
        renewal.succeeded(64 * DAY_MS);
        assert_eq!(renewal.alarm(64 * DAY_MS, HELD), None);
    }

    #[test]
    fn the_first_failure_is_an_alarm_if_a_name_has_no_certificate() {
        let mut renewal = Renewal::new(0);
        renewal.failed(0, "refused");
        let is_critical = |held| renewal.alarm(0, held).map(|alarm| alarm.is_critical);
        assert_eq!([None, OUTDATED].map(is_critical), [Some(true), Some(false)]);
    }
}
