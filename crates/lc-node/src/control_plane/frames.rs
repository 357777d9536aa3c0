//! The control plane's frames. They share the links between nodes with replication.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{OnceLock, Weak};

use bytes::Bytes;
use lc_catalogue::Catalogue;
use lc_core::{Level, NodeId};
use lc_raft::Carrier;
use parking_lot::Mutex;

use super::{bootstrap, quorum_recovery, relay};
use crate::Node;
use crate::peers::Tag;

/// Sends the group's frames over the links between nodes.
#[derive(Default)]
pub(super) struct LinkCarrier {
    /// The number of this data directory. It precedes each frame, so that frames of another directory with the same node id are recognized.
    pub instance: AtomicU64,
    /// Why the directory may be a clone. An older clone has forgotten votes, so while this is set, no frame of the group is sent or taken.
    pub doubt: Mutex<Option<&'static str>>,
    /// Set while this node leads but cannot write. It sends nothing then, so that the others elect a leader.
    pub is_muted: AtomicBool,
    pub node: OnceLock<Weak<Node>>,
}

impl LinkCarrier {
    fn is_silent(&self) -> bool {
        self.doubt.lock().is_some() || self.is_muted.load(Ordering::Relaxed)
    }
}

impl Carrier for LinkCarrier {
    fn send(&self, to: u16, frame: Bytes) {
        if self.is_silent() {
            return;
        }
        // Frames are lost until the links exist; the group sends them again.
        if let Some(node) = self.node.get().and_then(Weak::upgrade) {
            let incarnation = Incarnation::own(&node);
            let mut stamped = Vec::with_capacity(STAMP_BYTES + Incarnation::BYTES + frame.len());
            stamped.push(if incarnation.is_some() { Tag::ReinitializedRaft } else { Tag::Raft } as u8);
            stamped.extend_from_slice(&self.instance.load(Ordering::Relaxed).to_le_bytes());
            stamped.extend(incarnation.into_iter().flat_map(Incarnation::encode));
            stamped.extend_from_slice(&frame);
            relay::send(&node, to, stamped.into());
        }
    }

    fn reaches(&self, to: u16) -> bool {
        !self.is_silent() && self.node.get().and_then(Weak::upgrade).is_some_and(|node| relay::is_reachable(&node, to))
    }
}

/// Takes a frame of the Raft group. It is refused if the catalogue knows the sender's id with another data directory: such a
/// node would report that it lost parts of its log, which stops a leader. A reinitialized node is ignored until it is registered.
/// Neither applies if the sender's registration is newer than this node's catalogue, which may need the frame to catch up.
pub(crate) fn on_raft_frame(node: &Node, from: u16, frame: &Bytes) {
    let (control_plane, catalogue) = (&node.control_plane, node.control_plane.catalogue());
    // A clone cannot know which data directory each id belongs to by now.
    let Some(instance) = directory_in(frame).filter(|_| !control_plane.is_doubtful()) else { return };
    let (mut content, mut is_ahead) = (frame.slice(STAMP_BYTES..), false);
    let is_awaited = bootstrap::is_awaited(&catalogue, from);
    if Tag::of(frame) == Some(Tag::ReinitializedRaft) {
        let (Some(theirs), known) = (Incarnation::decode(&content), Incarnation::of(&catalogue, from)) else { return };
        is_ahead = theirs.follows(known) || theirs == known && is_awaited;
        content = content.slice(Incarnation::BYTES..);
    }
    if !is_ahead && bootstrap::is_anothers(&catalogue, from, instance) {
        tracing::warn!(peer = from, "a node claims an id that the catalogue has registered to another data directory");
        relay::send(node, from, refusal_frame(&catalogue, from, instance));
    } else if (is_ahead || !is_awaited) && !control_plane.group().frame(from, content) {
        quorum_recovery::on_other_group(node, from);
    }
}

/// The number of a data directory, which follows the tag.
pub(super) fn directory_in(frame: &[u8]) -> Option<u64> {
    Some(u64::from_le_bytes(frame.get(1..STAMP_BYTES)?.try_into().ok()?))
}

/// Tells a node that its id belongs to another data directory.
pub(super) fn refusal_frame(catalogue: &Catalogue, node: u16, instance: u64) -> Bytes {
    let mut frame = vec![Tag::IdRefused as u8];
    frame.extend_from_slice(&instance.to_le_bytes());
    frame.extend_from_slice(format!("node id {node} belongs to another data directory").as_bytes());
    frame.push(0);
    frame.extend(Incarnation::of(catalogue, node).encode());
    frame.into()
}

/// Whether a refusal comes from a node whose catalogue does not have this node's reinitialization yet.
pub(super) fn is_outdated_refusal(node: &Node, frame: &[u8]) -> bool {
    let after_text = frame.get(STAMP_BYTES..).and_then(|rest| rest.splitn(2, |byte| *byte == 0).nth(1));
    let known = after_text.and_then(Incarnation::decode);
    Incarnation::own(node).zip(known).is_some_and(|(own, known)| own.follows(known))
}

/// Orders the data directories of one node id. A restore begins another generation, which is not comparable.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Incarnation {
    generation: u64,
    number: u16,
}

impl Incarnation {
    const BYTES: usize = 10;

    fn of(catalogue: &Catalogue, node: u16) -> Incarnation {
        let number = catalogue.node(NodeId(node)).map_or(0, |node| node.incarnation);
        Incarnation { generation: catalogue.generation(), number }
    }

    /// `None` unless this data directory is the registered successor of another, and every node can read that.
    fn own(node: &Node) -> Option<Incarnation> {
        let catalogue = node.control_plane.catalogue();
        let own = Incarnation::of(&catalogue, node.config.node_id);
        let is_successor = own.number > 0 && node.control_plane.has_place(&catalogue);
        (is_successor && catalogue.level() >= Level::LIFECYCLE).then_some(own)
    }

    fn follows(self, other: Incarnation) -> bool {
        self.generation == other.generation && self.number > other.number
    }

    fn encode(self) -> impl Iterator<Item = u8> {
        self.generation.to_le_bytes().into_iter().chain(self.number.to_le_bytes())
    }

    fn decode(bytes: &[u8]) -> Option<Incarnation> {
        let (generation, rest) = bytes.split_first_chunk()?;
        let number = u16::from_le_bytes(*rest.first_chunk()?);
        Some(Incarnation { generation: u64::from_le_bytes(*generation), number })
    }
}

pub(super) const STAMP_BYTES: usize = 9;
