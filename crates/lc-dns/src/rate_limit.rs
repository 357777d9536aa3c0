//! Limits the UDP responses to each network, so that queries with a forged source cannot flood that network.

use std::hash::{BuildHasher, RandomState};
use std::net::IpAddr;
use std::time::Duration;

use lc_route::Network;

/// What to do with a UDP query.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Verdict {
    Answer,
    /// Send an empty, truncated response. A real resolver then retries over TCP.
    Truncate,
    Drop,
}

/// Counts each second's queries in a fixed table. Networks that share a slot share their limit.
pub(crate) struct RateLimit {
    per_second: u64,
    hasher: RandomState,
    /// The second, and the queries in it.
    slots: Vec<(u64, u64)>,
}

impl RateLimit {
    /// With a limit of 0, every query is answered.
    pub(crate) fn new(per_second: u64) -> RateLimit {
        RateLimit { per_second, hasher: RandomState::new(), slots: vec![(0, 0); SLOTS] }
    }

    pub(crate) fn admit(&mut self, source: IpAddr, now: Duration) -> Verdict {
        if self.per_second == 0 {
            return Verdict::Answer;
        }
        let index = self.hasher.hash_one(Network::of_client(source).address()) as usize % SLOTS;
        let (second, count) = &mut self.slots[index];
        if *second != now.as_secs() {
            (*second, *count) = (now.as_secs(), 0);
        }
        *count += 1;
        match count.saturating_sub(self.per_second) {
            0 => Verdict::Answer,
            excess if excess % 2 == 1 => Verdict::Truncate,
            _ => Verdict::Drop,
        }
    }
}

/// 1 MiB in all.
const SLOTS: usize = 1 << 16;

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::RateLimit;
    use super::Verdict::{Answer, Drop, Truncate};

    #[test]
    fn a_network_over_its_limit_gets_every_second_response_truncated() {
        let mut limit = RateLimit::new(2);
        let mut admit = |address: [u8; 4], ms| limit.admit(address.into(), Duration::from_millis(ms));
        let verdicts = [1, 2, 3, 4, 5].map(|host| admit([192, 0, 2, host], 1500));
        assert_eq!(verdicts, [Answer, Answer, Truncate, Drop, Truncate]);
        // One other network may share the slot by chance.
        assert!([3, 4].iter().any(|network| admit([192, 0, *network, 1], 1500) == Answer));
        assert_eq!(admit([192, 0, 2, 1], 2000), Answer);
    }
}
