//! Whether a link carries more than its path takes at once. Then urgent frames go around its main stream, and the sender
//! waits with further data instead of repeating what is still on its way.

use std::time::Duration;

use parking_lot::Mutex;

use crate::moment::{self, Instant};

/// The delays that the bandwidth of a link causes.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Backlog {
    /// The node at the other end.
    pub peer: u16,
    /// How long the oldest frame has waited that is not completely handed to the transport.
    pub sending_for: Duration,
    /// How long the peer's current frame has been arriving.
    pub receiving_for: Duration,
}

/// The recent traffic on a link's main stream.
#[derive(Debug, Default)]
pub(crate) struct Traffic(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    /// When the last two chunks were written, the earlier first. QUIC does not tell how much of them it has sent.
    chunks_at: [Option<Instant>; 2],
    /// When the first and the latest bytes of an unfinished frame have arrived.
    arriving: Option<(Instant, Instant)>,
}

impl Traffic {
    pub(crate) fn note_chunk_written(&self) {
        let mut state = self.0.lock();
        state.chunks_at = [state.chunks_at[1], Some(moment::now())];
    }

    /// Whether the transport may still hold chunks, behind which a new frame would wait.
    pub(crate) fn has_sent_much(&self) -> bool {
        let earlier = self.0.lock().chunks_at[0];
        earlier.is_some_and(|at| moment::now() < at + DRAINS_WITHIN)
    }

    /// Notes the arrival of bytes, which have or have not completed a frame.
    pub(crate) fn note_received(&self, ends_frame: bool) {
        let mut state = self.0.lock();
        state.arriving = (!ends_frame).then(moment::now).map(|now| (state.arriving.map_or(now, |it| it.0), now));
    }

    /// Zero once the bytes have stopped, as in a partition.
    pub(crate) fn receiving_for(&self) -> Duration {
        let arriving = self.0.lock().arriving.filter(|(_, latest)| moment::now() < *latest + PAUSE_MAX);
        arriving.map_or(Duration::ZERO, |(first, latest)| latest - first)
    }
}

/// The transport holds about two round trips of data and 256 KiB, which take 2 s at 1 Mbit/s.
const DRAINS_WITHIN: Duration = Duration::from_secs(3);
/// Longer than the retransmission of a lost packet around the world.
const PAUSE_MAX: Duration = Duration::from_millis(800);
