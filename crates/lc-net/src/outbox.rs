//! Frames queued for one peer's link: first in, first out, bounded by bytes.

use std::collections::VecDeque;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::Notify;

use crate::moment::{self, Instant};

/// The queue exists only while its link is up. When the link goes down, queued frames are dropped, because the journal, not the link, remembers which
/// entries a peer lacks.
#[derive(Debug)]
pub(crate) struct Outbox {
    state: Mutex<State>,
    filled: Notify,
    limit_bytes: usize,
}

#[derive(Debug, Default)]
struct State {
    open: bool,
    /// With the times at which they were queued.
    frames: VecDeque<(Bytes, Instant)>,
    /// That time of the first frame that was taken but not yet handed to the transport.
    taken_at: Option<Instant>,
    /// Bytes of queued frames, and of frames that were taken but not yet handed to the transport.
    held_bytes: usize,
    /// Whether the queued frames should not wait for more.
    is_due: bool,
}

/// Whether a frame may wait for others.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Pace {
    Prompt,
    Bulk,
}

/// Why a frame was not accepted.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Rejected {
    Shut,
    Full { queued_bytes: usize },
}

impl Outbox {
    pub(crate) fn new(limit_bytes: usize) -> Outbox {
        Outbox { state: Mutex::default(), filled: Notify::new(), limit_bytes }
    }

    /// Queues a frame or returns why not. A single frame always fits an empty queue.
    pub(crate) fn push(&self, frame: Bytes, pace: Pace) -> Result<(), Rejected> {
        let mut state = self.state.lock();
        if !state.open {
            return Err(Rejected::Shut);
        }
        let held = state.held_bytes + cost(&frame);
        if held > self.limit_bytes && state.held_bytes > 0 {
            return Err(Rejected::Full { queued_bytes: state.held_bytes });
        }
        state.held_bytes = held;
        state.frames.push_back((frame, moment::now()));
        let becomes_due = !state.is_due && (pace == Pace::Prompt || held >= DUE_BYTES);
        state.is_due |= becomes_due;
        let wakes = becomes_due || state.frames.len() == 1;
        drop(state);
        if wakes {
            self.filled.notify_one();
        }
        Ok(())
    }

    /// Waits until the queue has a frame. Safe to drop: no frame is taken.
    pub(crate) async fn filled(&self) {
        while self.state.lock().frames.is_empty() {
            self.filled.notified().await;
        }
    }

    /// Waits until the queue has a frame that is not bulk, or enough for a burst. Safe to drop.
    pub(crate) async fn due(&self) {
        while !self.state.lock().is_due {
            self.filled.notified().await;
        }
    }

    /// Moves frames of about `burst_bytes` to `burst`, at least one if there is one. Returns whether more frames wait.
    pub(crate) fn take(&self, burst_bytes: usize, burst: &mut Vec<Bytes>) -> bool {
        let mut state = self.state.lock();
        let mut taken = 0;
        while taken < burst_bytes {
            let Some((frame, queued_at)) = state.frames.pop_front() else { break };
            state.taken_at.get_or_insert(queued_at);
            taken += cost(&frame);
            burst.push(frame);
        }
        state.is_due &= !state.frames.is_empty();
        !state.frames.is_empty()
    }

    /// Frees the memory of frames that the transport has accepted.
    pub(crate) fn release(&self, burst: &[Bytes]) {
        let freed: usize = burst.iter().map(cost).sum();
        let mut state = self.state.lock();
        (state.held_bytes, state.taken_at) = (state.held_bytes.saturating_sub(freed), None);
    }

    /// The age of the oldest frame that the transport has not accepted.
    pub(crate) fn waiting_for(&self) -> Duration {
        let state = self.state.lock();
        state.taken_at.or(state.frames.front().map(|it| it.1)).map_or(Duration::ZERO, |at| moment::now() - at)
    }

    pub(crate) fn queued_bytes(&self) -> usize {
        self.state.lock().held_bytes
    }

    /// The link is up: accept frames.
    pub(crate) fn open(&self) {
        *self.state.lock() = State { open: true, ..State::default() };
    }

    /// The link is down: drop queued frames, and accept no more.
    pub(crate) fn shut(&self) {
        *self.state.lock() = State::default();
    }
}

fn cost(frame: &Bytes) -> usize {
    frame.len() + FRAME_COST_BYTES
}

/// Cost of a queued frame beside its bytes, so that many empty frames are bounded too.
const FRAME_COST_BYTES: usize = 64;
/// Compressing so many bytes costs far more than the flush.
const DUE_BYTES: usize = 128 * 1024;

#[cfg(test)]
mod tests {
    use super::{Bytes, DUE_BYTES, Outbox, Pace, Rejected};

    #[test]
    fn a_shut_outbox_takes_nothing() {
        let outbox = Outbox::new(1000);
        assert_eq!(outbox.push(Bytes::from_static(b"x"), Pace::Prompt), Err(Rejected::Shut));
    }

    #[test]
    fn bytes_are_held_until_the_transport_has_them() {
        let outbox = Outbox::new(1000);
        outbox.open();
        outbox.push(Bytes::from(vec![0; 800]), Pace::Prompt).unwrap();
        assert_eq!(outbox.push(Bytes::from(vec![0; 100]), Pace::Prompt), Err(Rejected::Full { queued_bytes: 864 }));
        let mut burst = Vec::new();
        assert!(!outbox.take(10_000, &mut burst));
        assert_eq!(outbox.queued_bytes(), 864);
        outbox.release(&burst);
        assert_eq!(outbox.queued_bytes(), 0);
    }

    #[test]
    fn one_frame_larger_than_the_bound_fits_an_empty_queue() {
        let outbox = Outbox::new(100);
        outbox.open();
        outbox.push(Bytes::from(vec![0; 5000]), Pace::Prompt).unwrap();
        assert!(matches!(outbox.push(Bytes::new(), Pace::Prompt), Err(Rejected::Full { .. })));
    }

    #[test]
    fn empty_frames_are_bounded_too() {
        let outbox = Outbox::new(640);
        outbox.open();
        let taken = (0..1000).take_while(|_| outbox.push(Bytes::new(), Pace::Prompt).is_ok()).count();
        assert_eq!(taken, 10);
    }

    #[test]
    fn a_link_that_comes_up_again_starts_empty() {
        let outbox = Outbox::new(1000);
        outbox.open();
        outbox.push(Bytes::from_static(b"old"), Pace::Prompt).unwrap();
        outbox.shut();
        outbox.open();
        let mut burst = Vec::new();
        outbox.take(1000, &mut burst);
        assert!(burst.is_empty());
    }

    #[test]
    fn bulk_frames_are_due_with_another_frame_or_once_they_are_many() {
        let is_due = |outbox: &Outbox| {
            let mut context = std::task::Context::from_waker(std::task::Waker::noop());
            std::pin::pin!(outbox.due()).poll(&mut context).is_ready()
        };
        let outbox = Outbox::new(1 << 20);
        outbox.open();
        for (bytes, pace) in [(1, Pace::Prompt), (DUE_BYTES, Pace::Bulk)] {
            outbox.push(Bytes::from_static(b"first"), Pace::Bulk).unwrap();
            assert!(!is_due(&outbox));
            outbox.push(Bytes::from(vec![0; bytes]), pace).unwrap();
            assert!(is_due(&outbox));
            let mut burst = Vec::new();
            assert!(!outbox.take(1 << 20, &mut burst));
            assert_eq!(burst.iter().map(Bytes::len).collect::<Vec<_>>(), [5, bytes]);
            outbox.release(&burst);
        }
    }

    #[test]
    fn a_burst_says_whether_more_waits() {
        let outbox = Outbox::new(10_000);
        outbox.open();
        for _ in 0..3 {
            outbox.push(Bytes::from(vec![0; 100]), Pace::Prompt).unwrap();
        }
        let mut burst = Vec::new();
        assert!(outbox.take(150, &mut burst));
        assert_eq!(burst.len(), 1);
    }
}
