//! Judges a canary: compares one region's requests with those of the other regions and with its own past.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// Counts of requests, since a node started or within a period.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Requests {
    /// Database commands.
    pub commands: Outcomes,
    /// Requests of the application, as gateways report them.
    pub application: Outcomes,
    /// The number of commands by duration. Each key is a bucket's upper bound in microseconds.
    pub durations: BTreeMap<u64, u64>,
}

/// How many requests there were, and how many failed through no fault of the client.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Outcomes {
    /// All requests.
    pub total: u64,
    /// The failed requests.
    pub failed: u64,
}

/// The result of a comparison.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Verdict {
    /// The region had enough requests, and they were no worse.
    Good,
    /// The region had too few requests. This never promotes a canary.
    Unknown,
    /// The region is worse, for this reason.
    Worse(String),
}

impl Requests {
    /// Adds the requests that a node counted between `before` and `after`. A node that restarted counts from zero.
    pub fn add_between(&mut self, before: &Requests, after: &Requests) {
        let has_restarted =
            after.commands.total < before.commands.total || after.application.total < before.application.total;
        let zero = Requests::default();
        let before = if has_restarted { &zero } else { before };
        self.commands.add_between(before.commands, after.commands);
        self.application.add_between(before.application, after.application);
        for (bound, count) in &after.durations {
            let earlier = before.durations.get(bound).copied().unwrap_or(0);
            *self.durations.entry(*bound).or_default() += count.saturating_sub(earlier);
        }
    }

    /// Compares the requests of a canary region with those of the `others` in the same period, and with its `earlier`
    /// ones. Fewer than `requests_min` requests prove nothing.
    pub fn judge(&self, others: &Requests, earlier: &Requests, requests_min: u64) -> Verdict {
        let kinds = [
            ("commands", [self, others, earlier].map(|it| it.commands)),
            ("application requests", [self, others, earlier].map(|it| it.application)),
        ];
        for (kind, [own, references @ ..]) in kinds {
            // The other regions come first, because a fault that hits all regions is not the canary's.
            let usual = references.iter().find(|it| it.total >= requests_min).map_or(0.0, Outcomes::percent_failed);
            let percent = own.percent_failed();
            if own.failed >= EVENTS_MIN && percent > (usual * 2.0).max(usual + 1.0) {
                return Verdict::Worse(format!("{percent:.1}% of its {kind} failed, compared with {usual:.1}%"));
            }
        }
        // A region can be slow by nature, because it is far from the primaries, so the higher reference counts.
        let usual_us = [others, earlier].into_iter().filter_map(|it| it.p99_us(requests_min)).max();
        if let Some(usual_us) = usual_us {
            let limit_us = usual_us.saturating_mul(2).max(SLOW_US_MIN);
            // The first of these buckets contains the limit.
            let slow: u64 = self.durations.range(limit_us..).skip(1).map(|(_, count)| count).sum();
            if slow >= EVENTS_MIN && slow * 100 > self.durations.values().sum() {
                let (limit_ms, usual_ms) = (limit_us / 1000, usual_us as f64 / 1000.0);
                return Verdict::Worse(format!("its p99 is above {limit_ms} ms, compared with at most {usual_ms} ms"));
            }
        }
        if self.count() >= requests_min { Verdict::Good } else { Verdict::Unknown }
    }

    /// The number of requests that counts towards `requests_min`.
    pub fn count(&self) -> u64 {
        self.commands.total.max(self.application.total)
    }

    /// The upper bound of the bucket that contains the 99th percentile.
    fn p99_us(&self, requests_min: u64) -> Option<u64> {
        let (total, mut seen) = (self.durations.values().sum::<u64>(), 0);
        let mut buckets = self.durations.iter().filter(|_| total >= requests_min);
        buckets.find_map(|(bound, count)| {
            seen += count;
            (seen * 100 >= total * 99).then_some(*bound)
        })
    }
}

impl Outcomes {
    fn add_between(&mut self, before: Outcomes, after: Outcomes) {
        self.total += after.total.saturating_sub(before.total);
        self.failed += after.failed.saturating_sub(before.failed);
    }

    fn percent_failed(&self) -> f64 {
        self.failed as f64 * 100.0 / self.total.max(1) as f64
    }
}

/// Fewer failed or slow requests can be chance.
const EVENTS_MIN: u64 = 5;
const SLOW_US_MIN: u64 = 25_000;

#[cfg(test)]
mod tests {
    use super::{Outcomes, Requests, Verdict};

    /// Commands of which `slow` took 100 to 250 ms, and the rest at most 1 ms.
    fn requests(total: u64, failed: u64, slow: u64) -> Requests {
        let durations = [(1000, total - slow), (25_000, 0), (100_000, 0), (250_000, slow), (u64::MAX, 0)].into();
        Requests { commands: Outcomes { total, failed }, durations, ..Requests::default() }
    }

    #[test]
    fn a_canary_is_worse_only_if_the_references_are_better() {
        let (fine, none) = (requests(1000, 0, 0), Requests::default());
        let is_worse = |own: Requests, others, earlier| matches!(own.judge(others, earlier, 100), Verdict::Worse(_));
        let (failing, slow) = (requests(1000, 50, 0), requests(1000, 0, 50));
        assert!(is_worse(failing.clone(), &fine, &failing) && is_worse(failing.clone(), &none, &none));
        assert!(!is_worse(failing.clone(), &failing, &fine) && !is_worse(failing.clone(), &none, &failing));
        assert!(is_worse(slow.clone(), &fine, &fine) && is_worse(slow.clone(), &none, &fine));
        assert!(!is_worse(slow.clone(), &fine, &slow) && !is_worse(slow.clone(), &slow, &fine));
        assert_eq!(requests(100, 4, 4).judge(&fine, &fine, 100), Verdict::Good);
        assert_eq!(requests(99, 0, 0).judge(&fine, &fine, 100), Verdict::Unknown);
    }

    #[test]
    fn a_restarted_node_counts_from_zero() {
        let mut sum = Requests::default();
        sum.add_between(&requests(100, 1, 0), &requests(150, 2, 0));
        sum.add_between(&requests(150, 2, 0), &requests(10, 3, 1));
        assert_eq!(sum, requests(60, 4, 1));
    }
}
