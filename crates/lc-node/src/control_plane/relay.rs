//! Carries the control plane's frames around cut links, so that the catalogue reaches every node that any path reaches.
//!
//! The paths come from the health reports ([`lc_route::Report::paths`]). The sender names the whole path in the frame,
//! so a relay keeps no state, and no frame can go in a circle.

use std::sync::atomic::Ordering;

use bytes::Bytes;
use lc_core::{Level, NodeId};
use lc_member::Outgoing;

use crate::Node;
use crate::peers::Tag;

/// What a node does with a relayed frame.
#[derive(PartialEq, Eq, Debug)]
enum Step {
    /// The frame is for this node.
    Deliver { origin: u16, frame: Bytes },
    /// The frame goes on to this node, unchanged.
    Forward(u16),
}

/// Sends a frame of the control plane: through other nodes while this node does not hear `to` and they do.
pub(super) fn send(node: &Node, to: u16, frame: Bytes) {
    match first_hop(node, to, &frame) {
        Some((next, relayed)) => send_relayed(node, next, relayed),
        None => node.send(vec![Outgoing::metadata(NodeId(to), frame)]),
    }
}

/// The first relay and the frame for it, if frames for `to` go through other nodes.
pub(crate) fn first_hop(node: &Node, to: u16, frame: &[u8]) -> Option<(u16, Bytes)> {
    relays_to(node, to).map(|relays| (relays[0], encode(&[&[node.config.node_id], &relays[..], &[to]].concat(), frame)))
}

/// Whether frames for `to` go through other nodes at the moment.
pub(crate) fn is_used_for(node: &Node, to: u16) -> bool {
    relays_to(node, to).is_some()
}

/// Whether the control plane's frames reach a node, over its link or through other nodes.
pub(crate) fn is_reachable(node: &Node, other: u16) -> bool {
    let is_linked = node.links.get().is_some_and(|wired| wired.links.speaks(other, 0));
    other == node.config.node_id || is_linked || is_used_for(node, other)
}

fn relays_to(node: &Node, to: u16) -> Option<Vec<u16>> {
    let relays = node.path_to(to)?;
    let (control_plane, catalogue) = (&node.control_plane, node.control_plane.catalogue());
    // A joining node may need a relay to learn the level. Each hop checks the version of its link.
    let is_enabled = catalogue.level() >= Level::LIFECYCLE || !control_plane.has_place(&catalogue);
    // A second process with this node's id must not get around the peer that has refused it.
    (is_enabled && !control_plane.turned_away.load(Ordering::Relaxed)).then_some(relays)
}

fn send_relayed(node: &Node, next: u16, frame: Bytes) {
    if node.links.speaks(next, Level::LIFECYCLE) {
        node.send(vec![Outgoing::metadata(NodeId(next), frame)]);
    }
}

/// Forwards a relayed frame, or returns its origin and content if it is for this node.
pub(crate) fn on_frame(node: &Node, from: u16, frame: &Bytes) -> Option<(u16, Bytes)> {
    match step(node.config.node_id, from, frame)? {
        Step::Deliver { origin, frame } => {
            node.known().peers.iter().any(|peer| peer.node_id == origin).then_some((origin, frame))
        }
        Step::Forward(next) => {
            send_relayed(node, next, frame.clone());
            None
        }
    }
}

fn encode(path: &[u16], frame: &[u8]) -> Bytes {
    let mut out = Vec::with_capacity(2 + 2 * path.len() + frame.len());
    // A path names no node twice, and a cluster has fewer than 256 nodes.
    out.extend([Tag::Relay as u8, path.len() as u8]);
    out.extend(path.iter().flat_map(|node| node.to_le_bytes()));
    out.extend_from_slice(frame);
    out.into()
}

/// `None` unless the frame's path leads from the peer `from` to this node.
fn step(me: u16, from: u16, frame: &Bytes) -> Option<Step> {
    let end = 2 + 2 * usize::from(*frame.get(1)?);
    let path: Vec<u16> = frame.get(2..end)?.as_chunks::<2>().0.iter().map(|id| u16::from_le_bytes(*id)).collect();
    let at = path.iter().position(|node| *node == me).filter(|at| *at > 0 && path[at - 1] == from)?;
    Some(match path.get(at + 1) {
        Some(next) => Step::Forward(*next),
        None => Step::Deliver { origin: path[0], frame: frame.slice(end..) },
    })
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::{Step, encode, step};

    #[test]
    fn a_frame_follows_its_path_and_arrives_in_the_name_of_its_origin() {
        let frame = encode(&[1, 300, 3, 4], b"raft");
        assert_eq!(&frame[..], b"\x1f\x04\x01\x00\x2c\x01\x03\x00\x04\x00raft");
        assert_eq!([step(300, 1, &frame), step(3, 300, &frame)], [3, 4].map(|next| Some(Step::Forward(next))));
        assert_eq!(step(4, 3, &frame), Some(Step::Deliver { origin: 1, frame: Bytes::from_static(b"raft") }));
    }

    #[test]
    fn a_frame_that_is_off_its_path_or_cut_short_is_dropped() {
        let frame = encode(&[1, 2, 3], b"");
        assert_eq!([step(3, 1, &frame), step(1, 2, &frame), step(9, 2, &frame)], [None, None, None]);
        assert!((0..frame.len()).all(|end| step(3, 2, &frame.slice(..end)).is_none()));
        assert_eq!(step(2, 3, &encode(&[1, 2, 3, 2, 3], b"")), None, "a circle ends at its first repeated node");
    }
}
