//! The control plane's frames. They share the links between nodes with replication.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{OnceLock, Weak};

use bytes::Bytes;
use lc_raft::Carrier;
use parking_lot::Mutex;

use crate::Node;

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
            let mut stamped = Vec::with_capacity(STAMP_BYTES + frame.len());
            stamped.push(STAMPED_FRAME);
            stamped.extend_from_slice(&self.instance.load(Ordering::Relaxed).to_le_bytes());
            stamped.extend_from_slice(&frame);
            super::relay::send(&node, to, stamped.into());
        }
    }

    fn reaches(&self, to: u16) -> bool {
        !self.is_silent()
            && self.node.get().and_then(Weak::upgrade).is_some_and(|node| super::relay::is_reachable(&node, to))
    }
}

/// Whether a frame is one of those in this file.
pub(crate) fn is_control_frame(frame: &[u8]) -> bool {
    matches!(frame.first(), Some(&(STAMPED_FRAME | REFUSAL_FRAME | REGISTER_FRAME | UNFOUNDED_FRAME)))
}

/// Tells a node that its id belongs to another data directory.
pub(super) fn refusal_frame(node: u16, instance: u64) -> Bytes {
    let mut frame = vec![REFUSAL_FRAME];
    frame.extend_from_slice(&instance.to_le_bytes());
    frame.extend_from_slice(format!("node id {node} belongs to another data directory").as_bytes());
    frame.into()
}

/// A frame of the group, after the number of the sender's data directory.
pub(super) const STAMPED_FRAME: u8 = 10;
/// The sender's data directory is not the one that its id belongs to.
pub(super) const REFUSAL_FRAME: u8 = 11;
/// A node asks others to propose its registration: the encoded command follows.
pub(super) const REGISTER_FRAME: u8 = 12;
/// The answer to a registration where no cluster is known.
pub(super) const UNFOUNDED_FRAME: u8 = 13;
pub(super) const STAMP_BYTES: usize = 9;
