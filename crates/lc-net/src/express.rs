//! Frames that must not wait in the event queue, or behind other frames.

use bytes::Bytes;
use quinn::Connection;

use crate::node::Node;

/// Takes urgent frames on the link's own task, before they would be queued.
pub trait Express: Send + Sync + 'static {
    /// Returns true if it has taken the frame, which then causes no event. Must not block.
    fn take(&self, peer: u16, frame: &Bytes) -> bool;
}

/// Hands a connection's datagrams to the node's [`Express`] until the connection ends. A datagram that is not taken is dropped.
pub(crate) async fn read_datagrams(node: &Node, peer: u16, connection: &Connection) -> quinn::ConnectionError {
    loop {
        match connection.read_datagram().await {
            Ok(frame) => _ = node.express.get().is_some_and(|express| express.take(peer, &frame)),
            Err(error) => return error,
        }
    }
}
