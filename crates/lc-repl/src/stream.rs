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
    in_flight: VecDeque<Sent>,
    in_flight_bytes: usize,
    /// Shrinks when the peer drops entries or the link does not take them, and grows with the peer's acknowledgements.
    window_bytes: usize,
    /// Until the window has shrunk for the first time, it doubles in each round trip.
    has_shrunk: bool,
    progress_at: Time,
    stalls: u32,
}

/// One message of entries.
#[derive(Clone, Copy, Debug)]
struct Sent {
    last: u64,
    bytes: usize,
    at: Time,
}

impl Stream {
    pub(crate) fn new(after: u64, until: Option<Time>, now: Time) -> Stream {
        Stream {
            sent: after,
            acked: after,
            until,
            in_flight: VecDeque::new(),
            in_flight_bytes: 0,
            window_bytes: WINDOW_BYTES_MIN,
            has_shrunk: false,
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
        self.in_flight.push_back(Sent { last, bytes, at: now });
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
        // A window that is not used says nothing about the link.
        let is_used = 2 * self.in_flight_bytes >= self.window_bytes;
        while let Some(Sent { bytes, .. }) = self.in_flight.pop_front_if(|sent| sent.last <= acked) {
            self.in_flight_bytes -= bytes;
            if is_used {
                self.window_bytes += if self.has_shrunk { bytes / 4 } else { bytes };
            }
        }
        true
    }

    /// The messages from the time `since` on still wait for the link. They are not lost, and more would only wait too.
    pub(crate) fn note_queued(&mut self, now: Time, since: Time) {
        let queued: usize =
            self.in_flight.iter().rev().take_while(|sent| sent.at >= since).map(|sent| sent.bytes).sum();
        if queued == 0 {
            return;
        } else if queued == self.in_flight_bytes {
            self.progress_at = now + ARRIVES_WITHIN;
        }
        self.window_bytes = (self.in_flight_bytes - queued).max(WINDOW_BYTES_MIN);
        self.has_shrunk = true;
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
            (self.window_bytes, self.has_shrunk) = ((self.in_flight_bytes / 2).max(WINDOW_BYTES_MIN), true);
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
/// The time that a slow link takes for what its transport has accepted.
const ARRIVES_WITHIN: Time = Time::from_secs(2);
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
        for window in [1, 2, 4, 8] {
            assert_eq!(fill(&mut stream), window);
            stream.on_acked(Time::ZERO, stream.sent);
        }
        for window in [16, 8, 4, 2, 1, 1] {
            assert_eq!(fill(&mut stream), window);
            stream.resend(Time::ZERO, stream.acked);
        }
        for _ in 0..12 {
            fill(&mut stream);
            stream.on_acked(Time::ZERO, stream.sent);
        }
        assert_eq!(fill(&mut stream), 16);
    }

    #[test]
    fn entries_that_wait_for_the_link_are_not_sent_again() {
        let (mut stream, second) = (Stream::new(0, None, Time::ZERO), Time::from_secs(1));
        stream.on_sent(second, 1, 12 << 20);
        for now in (2..12).map(Time::from_secs) {
            stream.note_queued(now, second);
            assert!(!stream.check_stall(now, second));
        }
        // Only later messages wait now, so this one was lost.
        stream.note_queued(Time::from_secs(15), Time::from_secs(14));
        assert!(stream.check_stall(Time::from_secs(15), second));
    }

    #[test]
    fn the_window_shrinks_to_what_the_link_has_taken() {
        let mut stream = Stream::new(0, None, Time::ZERO);
        for _ in 0..4 {
            fill(&mut stream);
            stream.on_acked(Time::ZERO, stream.sent);
        }
        (0..16).for_each(|at| stream.on_sent(Time::from_millis(at), stream.sent + 1, 1 << 20));
        stream.note_queued(Time::from_secs(1), Time::from_millis(4));
        stream.on_acked(Time::from_secs(9), stream.sent);
        assert_eq!(fill(&mut stream), 8, "four, and a quarter of the acknowledged bytes");
    }
}
