//! The share of clients' writes that succeeded lately.

use std::collections::VecDeque;

/// Counts over the last five minutes.
#[derive(Debug, Default)]
pub(crate) struct Success {
    /// Time in ms, writes and failed writes until then.
    samples: VecDeque<(u64, u64, u64)>,
}

/// Writes and failed writes within the window.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Share {
    pub writes: u64,
    pub failed: u64,
}

impl Success {
    pub(crate) fn note(&mut self, now_ms: u64, writes: u64, failed: u64) {
        if self.samples.back().is_some_and(|&(at_ms, ..)| now_ms < at_ms + APART_MS) {
            return;
        }
        self.samples.push_back((now_ms, writes, failed));
        while self.samples.front().is_some_and(|&(at_ms, ..)| at_ms + WINDOW_MS < now_ms) {
            self.samples.pop_front();
        }
    }

    /// The counts within the window up to now; a failed write does not count as committed.
    pub(crate) fn share(&self, writes: u64, failed: u64) -> Share {
        let &(_, writes_before, failed_before) = self.samples.front().unwrap_or(&(0, writes, failed));
        let failed = failed.saturating_sub(failed_before);
        Share { writes: writes.saturating_sub(writes_before) + failed, failed }
    }
}

const WINDOW_MS: u64 = 5 * 60 * 1000;
const APART_MS: u64 = 5000;

#[cfg(test)]
mod tests {
    use super::{Share, Success};

    #[test]
    fn writes_count_for_five_minutes() {
        let mut success = Success::default();
        for second in 0..=600 {
            // One write each second, and ten failures in second 100.
            success.note(second * 1000, second, if second < 100 { 0 } else { 10 });
        }
        assert_eq!(success.share(600, 10), Share { writes: 300, failed: 0 });
        let mut success = Success::default();
        success.note(0, 5, 0);
        assert_eq!(success.share(995, 10), Share { writes: 1000, failed: 10 });
    }
}
