//! Links that carry less than is written. What is still on its way there must be neither sent nor requested again.

use lc_core::NodeId;

use super::Replicator;
use crate::Time;

/// The delays that the bandwidth of a link causes.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct LinkBacklog {
    /// The node at the other end.
    pub peer: NodeId,
    /// How long the oldest message to it has waited for the link.
    pub sending_for: Time,
    /// How long its current message has been arriving.
    pub receiving_for: Time,
}

impl LinkBacklog {
    /// Whether either delay is longer than bursts and busy threads cause on a fast link.
    pub fn is_noticeable(&self) -> bool {
        self.sending_for.max(self.receiving_for) >= NOTICEABLE
    }
}

impl<P> Replicator<P> {
    /// Takes the state of a link. Call it before each tick while the link has a backlog.
    pub fn note_backlog(&mut self, now: Time, LinkBacklog { peer, sending_for, receiving_for }: LinkBacklog) {
        if let Some(to) = self.peers.get_mut(&peer).filter(|_| sending_for >= NOTICEABLE) {
            let since = now.saturating_sub(sending_for + QUEUED_WITHIN);
            to.streams.values_mut().for_each(|stream| stream.note_queued(now, since));
        }
        if receiving_for >= NOTICEABLE {
            let gaps = self.gaps.iter_mut();
            let awaited =
                gaps.filter(|(origin, gap)| origin.node() == peer || gap.asked.is_some_and(|it| it.0 == peer));
            awaited.for_each(|(_, gap)| gap.note_arriving(now));
        }
    }
}

const NOTICEABLE: Time = Time::from_millis(100);
/// A message reaches the link's queue this soon after the step that has made it.
const QUEUED_WITHIN: Time = Time::from_millis(50);
