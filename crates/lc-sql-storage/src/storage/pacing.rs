//! Limits the writes that a transaction stores ahead of its commit to what the links carry in about a second. Other
//! transactions' commits are replicated after them.

/// The bytes that a session has written without waiting for their commit.
pub(super) struct Pacing {
    in_flight_bytes: usize,
    limit_bytes: usize,
    /// When the first of these bytes were written, Unix ms.
    began_ms: u64,
}

impl Pacing {
    pub fn new() -> Pacing {
        Pacing { in_flight_bytes: 0, limit_bytes: FIRST_LIMIT_BYTES, began_ms: 0 }
    }

    /// Counts a write, and returns whether it must wait for its commit.
    pub fn add(&mut self, bytes: usize, now_ms: u64) -> bool {
        if self.in_flight_bytes == 0 {
            self.began_ms = now_ms;
        }
        self.in_flight_bytes += bytes;
        self.in_flight_bytes > self.limit_bytes
    }

    /// All writes so far are committed.
    pub fn note_commit(&mut self, now_ms: impl FnOnce() -> u64) {
        let bytes = std::mem::take(&mut self.in_flight_bytes);
        if bytes > self.limit_bytes {
            let bytes_per_second = bytes * 1000 / now_ms().saturating_sub(self.began_ms).max(1) as usize;
            self.limit_bytes = bytes_per_second.clamp(LIMIT_BYTES_MIN, LIMIT_BYTES_MAX);
        }
    }
}

const FIRST_LIMIT_BYTES: usize = 1 << 20;
const LIMIT_BYTES_MIN: usize = 256 << 10;
const LIMIT_BYTES_MAX: usize = 8 << 20;

#[cfg(test)]
mod tests {
    use super::{LIMIT_BYTES_MAX, Pacing};

    /// The bytes between the last two waits on a link with a round trip of 100 ms.
    fn batch_bytes(bytes_per_second: usize) -> usize {
        let (mut pacing, mut now_ms, mut bytes) = (Pacing::new(), 0, 0);
        for _ in 0..10 {
            bytes = 64 << 10;
            while !pacing.add(64 << 10, now_ms) {
                bytes += 64 << 10;
            }
            now_ms += 100 + (bytes * 1000 / bytes_per_second) as u64;
            pacing.note_commit(|| now_ms);
        }
        bytes
    }

    #[test]
    fn a_batch_takes_the_link_about_a_second() {
        assert!((1_000_000..1_300_000).contains(&batch_bytes(1_250_000)));
        assert!(batch_bytes(125_000_000) >= LIMIT_BYTES_MAX);
    }
}
