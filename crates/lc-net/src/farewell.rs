//! Tells removed nodes that they left the cluster, whichever end opens the connection.
//!
//! A region that was removed while it was down still considers the others its peers. A node that refuses its link gives the reason, with a close code of its
//! own. A removed node with a greater id than all others waits to be dialled, so the others dial it now and then. That also reveals two
//! clusters that removed each other: each tells the other.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use quinn::Connection;
use tokio::time::{sleep, timeout};

use crate::addresses::Places;
use crate::certificate::NodeName;
use crate::error::{CLOSE_LEFT, Error};
use crate::link::{LinkEvent, PeerAddress};
use crate::node::Node;

/// The answer to nodes that are no peers.
pub trait Farewell: Send + Sync {
    /// A node that is no peer has dialled from this address, with a certificate of this node's authority. It is refused; if it considers this node its peer, it
    /// dials again. Nodes dial from the socket on which they listen.
    fn met(&self, _node_id: u16, _region: &str, _from: SocketAddr) {}

    /// The message for a removed node; `None`: as far as is known here, the node was never a part of the cluster. Keep it short: it travels in one
    /// packet, and is cut off after about 1000 bytes.
    fn words(&self, node_id: u16, region: &str) -> Option<String>;
}

/// The search for a removed node that may not know of its removal. Dropping this ends the search.
pub(crate) struct Search {
    pub(crate) address: PeerAddress,
    task: tokio::task::JoinHandle<()>,
}

impl Search {
    pub(crate) fn begin(node: &Arc<Node>, address: PeerAddress, name: NodeName) -> Search {
        let task = tokio::spawn(look_for(node.clone(), address.clone(), name));
        Search { address, task }
    }
}

impl Drop for Search {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// Dials a removed node until the search is dropped. Both ends may have a message, and the first message ends the connection, so this end alternates
/// between speaking first and listening first.
async fn look_for(node: Arc<Node>, address: PeerAddress, name: NodeName) {
    let (mut listens, mut places) = (false, Places::default());
    loop {
        let ended = match places.connect(&node, &name, &address.addresses).await {
            Ok(connection) => part(&node, &name, &connection, if listens { 2 * LISTEN } else { Duration::ZERO }).await,
            Err(error) => error,
        };
        tell(&node, name.node_id(), &ended).await;
        listens = !listens;
        sleep(SEARCH_EVERY).await;
    }
}

/// Ends a connection with a removed node. First waits for `listen`, because the other end may say the same of this node. Returns the reason for the end.
pub(crate) async fn part(node: &Node, name: &NodeName, connection: &Connection, listen: Duration) -> Error {
    if !listen.is_zero()
        && let Ok(reason) = timeout(listen, connection.closed()).await
    {
        return reason.into();
    }
    let error = node.refusal_of(name);
    let code = if matches!(error, Error::Left { .. }) { CLOSE_LEFT } else { 0 };
    connection.close(code.into(), error.to_string().as_bytes());
    error
}

/// Passes on the report of another node that this one was removed.
pub(crate) async fn tell(node: &Node, peer: u16, error: &Error) {
    if let Error::Removed { words } = error {
        let event = LinkEvent::Removed { peer, words: words.clone() };
        // Sending fails only while the node is shutting down.
        let _ = node.events.send(event).await;
    }
}

/// A removed node takes writes until it is found, and a packet every few seconds costs next to nothing.
const SEARCH_EVERY: Duration = Duration::from_secs(5);
/// More than a round trip between any two regions. The dialled end listens for this long, and the dialling end for longer, so that they do not speak at once.
pub(crate) const LISTEN: Duration = Duration::from_millis(500);
