//! The only way from this node to the links. Every frame passes the placement check here; Clippy forbids other callers of
//! `Links::send`.

use std::sync::atomic::Ordering;

use lc_member::{Outgoing, wire};

use super::Tag;
use super::links::Wired;
use crate::Node;

impl Node {
    /// Sends frames unless a drill has taken this node offline. Call with the member locked if the member made the frames,
    /// so that they leave in order.
    pub(crate) fn send(&self, frames: Vec<Outgoing>) {
        if self.drills.away.is_away() {
            return;
        }
        for outgoing in frames {
            // The sender of a dropped frame notices the missing acknowledgement and sends it again.
            self.send_frame(outgoing);
        }
    }

    /// Sends one frame. Returns false if the placement check refused it, its link is down, or the link's queue is full.
    pub(crate) fn send_frame(&self, outgoing: Outgoing) -> bool {
        let Some(wired) = self.links.get() else { return false };
        // The catalogue may refuse a restored node's records, or restrict them.
        let is_withheld = self.control_plane.restored.is_pending() && wire::concerns_records(&outgoing.frame);
        // This frame stays in the region, so it needs no placement check.
        if outgoing.to == lc_member::shard_messages::NEIGHBOUR {
            return !is_withheld && crate::shards::member_frames::send(self, outgoing.frame);
        }
        if is_withheld || !self.passes_placement_check(&outgoing) {
            return false;
        }
        if overtakes(wired, &outgoing) {
            return true;
        }
        #[allow(clippy::disallowed_methods, reason = "the frame has passed the placement check")]
        let sent = match wire::is_bulk(&outgoing.frame) {
            true => wired.links.send_bulk(outgoing.to.0, outgoing.frame.clone()),
            false => wired.links.send(outgoing.to.0, outgoing.frame.clone()),
        };
        if sent.is_ok() {
            self.audit_frame(&outgoing);
        }
        sent.inspect_err(|error| tracing::debug!(to = %outgoing.to, %error, "frame not sent")).is_ok()
    }

    fn passes_placement_check(&self, outgoing: &Outgoing) -> bool {
        let known = self.known();
        if known.tables.restricted().is_empty() {
            return true;
        }
        // An unknown node is in no region, so it gets only data that every region may have.
        let peer = known.all_peers().find(|peer| peer.node_id == outgoing.to.0);
        let region = peer.map_or("", |peer| &peer.region);
        let Err(reason) = outgoing.check_placement(&self.outlines, &known.tables, region) else { return true };
        // Logged for the 1st, 2nd, 4th, ... frame, because senders retry.
        if (self.frames_withheld.fetch_add(1, Ordering::Relaxed) + 1).is_power_of_two() {
            tracing::warn!(region, %reason, "the placement check dropped a frame");
        }
        false
    }
}

/// Sends a frame around the link's backlog, if it has one, and leases, commits or the catalogue wait for such frames. Returns
/// false if the frame must take the usual way.
#[allow(clippy::disallowed_methods, reason = "the frame has passed the placement check")]
fn overtakes(Wired { links, heartbeats, .. }: &Wired, Outgoing { to, frame, .. }: &Outgoing) -> bool {
    if wire::is_lease(frame) {
        // A datagram does not even wait for a lost packet, or for a receiver that is behind with its frames.
        return (links.has_backlog(to.0) || heartbeats.was_blocked_lately(*to))
            && links.send_datagram(to.0, frame.clone());
    }
    let is_urgent = wire::is_report(frame) || Tag::of(frame).is_some_and(Tag::is_raft);
    is_urgent && links.has_backlog(to.0) && links.send_urgent(to.0, frame.clone())
}
