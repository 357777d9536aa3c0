//! Accepts connections from peers, and refuses all others.

use std::sync::Arc;

use quinn::{ConnectionError, Incoming, TransportErrorCode};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::timeout;

use crate::error::Error;
use crate::farewell;
use crate::moment;
use crate::node::Node;
use crate::peer::{Opened, Peer};
use crate::session;
use crate::tls;

/// Accepts until the endpoint is closed.
pub(crate) async fn accept_all(node: Arc<Node>) {
    let handshakes = Arc::new(Semaphore::new(HANDSHAKES_MAX));
    while let Some(incoming) = node.endpoint.accept().await {
        let Ok(permit) = handshakes.clone().try_acquire_owned() else {
            // Ignoring the packet is the cheapest refusal; a real peer repeats it.
            incoming.ignore();
            continue;
        };
        if handshakes.available_permits() < HANDSHAKES_MAX / 2 && incoming.may_retry() {
            // Under load, the sender must first prove that it receives packets at its address.
            let _ = incoming.retry();
            continue;
        }
        tokio::spawn(welcome(node.clone(), incoming, permit));
    }
}

async fn welcome(node: Arc<Node>, incoming: Incoming, permit: OwnedSemaphorePermit) {
    let (address, begun) = (incoming.remote_address(), moment::now());
    let admitted = admit(&node, incoming).await;
    drop(permit);
    match admitted {
        Ok((peer, connection)) => {
            let error = session::run(&node, &peer, Opened { connection, begun, dialled: false }).await;
            let error = node.own.explain(error);
            // A refused second process of the peer must not be recorded as a failure of the first one's link.
            if !matches!(error, Error::ConnectedAlready { .. }) {
                peer.note_failure(&error);
            }
            if matches!(error, Error::Refused { .. } | Error::ConnectedAlready { .. }) {
                node.refuse(address, &error);
            }
            farewell::tell(&node, peer.node_id, &error).await;
        }
        // A peer on a bad path times out and tries again, so this is no refusal.
        Err(error @ Error::NoAnswer { .. }) => tracing::debug!(from = %address, reason = %error, "handshake"),
        Err(error) => node.refuse(address, &node.own.explain(error)),
    }
}

async fn admit(node: &Node, incoming: Incoming) -> Result<(Arc<Peer>, quinn::Connection), Error> {
    let address = incoming.remote_address();
    // The peer is not known yet. The shorter idle timeout of both ends applies, so links to near peers keep theirs.
    let delay = node.delays.longest();
    let limits = node.limits.delayed(delay);
    let incoming = if delay.is_zero() {
        incoming.accept()?
    } else {
        let mut config = node.own.accepting();
        config.transport_config(crate::transport::transport_config(&limits, std::time::Duration::ZERO)?);
        incoming.accept_with(Arc::new(config))?
    };
    let Ok(shaken) = timeout(limits.dial_timeout, incoming).await else {
        return Err(session::no_answer(node, address));
    };
    let connection = match shaken {
        Ok(connection) => connection,
        // Two nodes that start at once dial each other, and one of them abandons its attempt. That is no refusal either.
        Err(ConnectionError::ConnectionClosed(close)) if close.error_code == TransportErrorCode::APPLICATION_ERROR => {
            return Err(session::no_answer(node, address));
        }
        Err(error) => return Err(error.into()),
    };
    let name = match tls::peer_name(&connection) {
        Ok(name) => name,
        Err(error) => return Err(refused(&connection, error)),
    };
    match node.expected(&name) {
        Ok(peer) => Ok((peer, connection)),
        Err(Error::Left { .. }) => {
            let error = farewell::part(node, &name, &connection, farewell::LISTEN).await;
            farewell::tell(node, name.node_id(), &error).await;
            Err(error)
        }
        Err(error) => {
            let is_stranger = !node.peers.read().contains_key(&name.node_id());
            if let Some(farewell) = node.farewell.get().filter(|_| is_stranger) {
                farewell.met(name.node_id(), name.region(), address);
            }
            Err(refused(&connection, error))
        }
    }
}

fn refused(connection: &quinn::Connection, error: Error) -> Error {
    connection.close(CLOSE_NOT_EXPECTED.into(), error.to_string().as_bytes());
    error
}

/// Concurrent handshakes; each holds some tens of kilobytes until it is done or timed out.
const HANDSHAKES_MAX: usize = 64;
const CLOSE_NOT_EXPECTED: u32 = 2;
