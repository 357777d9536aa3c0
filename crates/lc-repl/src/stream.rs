//! The stream of one origin's entries to one peer.

use std::collections::VecDeque;

use crate::Time;

/// The sent and unacknowledged part of the stream. After a stall, sending resumes at the last acknowledged entry.
#[derive(Debug)]
pub(crate) struct Stream {
    /// Highest sequence sent.
    pub sent: u64,
    /// Highest sequence that the peer has durably.
    pub acked: u64,
    /// When the stream ends unless the peer repeats its request, or more entries come that it is to be passed. A standing
    /// stream of own entries has no end.
    pub until: Option<Time>,
    in_flight: VecDeque<(u64, usize)>,
    in_flight_bytes: usize,
    /// Shrinks when the peer drops entries, and grows with its acknowledgements.
    window_bytes: usize,
    progress_at: Time,
    stalls: u32,
}

impl Stream {
    pub(crate) fn new(after: u64, until: Option<Time>, now: Time) -> Stream {
        Stream {
            sent: after,
            acked: after,
            until,
            in_flight: VecDeque::new(),
            in_flight_bytes: 0,
            window_bytes: usize::MAX,
            progress_at: now,
            stalls: 0,
        }
    }

    pub(crate) fn in_flight_bytes(&self) -> usize {
        self.in_flight_bytes
    }

    pub(crate) fn may_send(&self, window_bytes_max: usize) -> bool {
        self.in_flight_bytes < self.window_bytes.min(window_bytes_max)
    }

    pub(crate) fn on_sent(&mut self, now: Time, last: u64, bytes: usize) {
        if self.in_flight.is_empty() {
            self.progress_at = now;
        }
        self.sent = last;
        self.in_flight.push_back((last, bytes));
        self.in_flight_bytes += bytes;
    }

    /// Takes a report of what the peer has. Returns whether it has more than before.
    pub(crate) fn on_acked(&mut self, now: Time, acked: u64) -> bool {
        if acked <= self.acked {
            return false;
        }
        self.acked = acked;
        self.sent = self.sent.max(acked);
        self.progress_at = now;
        self.stalls = 0;
        while let Some(&(last, bytes)) = self.in_flight.front() {
            if last > acked {
                break;
            }
            self.in_flight.pop_front();
            self.in_flight_bytes -= bytes;
            self.window_bytes = self.window_bytes.saturating_add(bytes / 4);
        }
        true
    }

    /// Sends unacknowledged entries again when nothing has moved for `timeout`, doubled at each further stall. Returns
    /// whether that is the case.
    pub(crate) fn check_stall(&mut self, now: Time, timeout: Time) -> bool {
        let timeout = timeout * (1 << self.stalls.min(STALL_DOUBLINGS_MAX));
        let stalls = self.sent > self.acked && now.saturating_sub(self.progress_at) > timeout;
        if stalls {
            self.rewind(now, self.acked);
            self.stalls += 1;
        }
        stalls
    }

    /// Ends the backoff, because the peer may now take entries that it has refused.
    pub(crate) fn reset_backoff(&mut self) {
        self.stalls = 0;
    }

    /// Sends the entries after `after` again, because the peer has dropped them. The window is halved, so that it drops
    /// fewer next time.
    pub(crate) fn resend(&mut self, now: Time, after: u64) {
        if (self.acked..self.sent).contains(&after) {
            self.window_bytes = (self.in_flight_bytes / 2).max(WINDOW_BYTES_MIN);
            self.rewind(now, after);
            self.reset_backoff();
        }
    }

    /// Goes back to `after`, because the peer lacks entries that it had acknowledged.
    pub(crate) fn go_back(&mut self, now: Time, after: u64) {
        self.acked = after;
        self.rewind(now, after);
    }

    /// Sends again from the entry after `after`.
    fn rewind(&mut self, now: Time, after: u64) {
        self.sent = after;
        self.in_flight.clear();
        self.in_flight_bytes = 0;
        self.progress_at = now;
    }
}

const WINDOW_BYTES_MIN: usize = 1 << 20;
/// The pause between two attempts grows to at most 16 times `timeout`.
const STALL_DOUBLINGS_MAX: u32 = 4;

#[cfg(test)]
mod tests {
    use super::{Stream, Time};

    /// Sends entries of 1 MiB until the window is full, and returns their number.
    fn fill(stream: &mut Stream) -> u64 {
        let first = stream.sent;
        while stream.may_send(16 << 20) {
            stream.on_sent(Time::ZERO, stream.sent + 1, 1 << 20);
        }
        stream.sent - first
    }

    #[test]
    fn a_resend_halves_the_window_and_acknowledgements_restore_it() {
        let mut stream = Stream::new(0, None, Time::ZERO);
        for window in [16, 8, 4, 2, 1, 1] {
            assert_eq!(fill(&mut stream), window);
            stream.resend(Time::ZERO, 0);
        }
        for _ in 0..12 {
            fill(&mut stream);
            stream.on_acked(Time::ZERO, stream.sent);
        }
        assert_eq!(fill(&mut stream), 16);
    }
}
