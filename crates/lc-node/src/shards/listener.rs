//! Accepts the connections of other shards, on the TCP port that has the number of this node's link port.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;

use super::executor::Executor;
use super::link::{
    COMMANDS, CONNECT_MAX, FEED, FRAME_BYTES_MAX, HELLO, INVALIDATIONS, Link, MEMBER, MESSAGES, NOTICES, REQUEST, SQL,
};
use super::{feeds, generations, invalidations, member_frames, messages, notices, requests, sql};
use crate::{Node, task};

pub(super) async fn run(node: Arc<Node>) {
    let Some(listener) = bind(&node).await else { return };
    let mut tasks = JoinSet::new();
    while !node.is_stopping() {
        let accepted = tokio::time::timeout(PAUSE, listener.accept()).await;
        while tasks.try_join_next().is_some() {}
        match accepted {
            Ok(Ok(_)) if tasks.len() >= node.config.clients_max + OWN_CONNECTIONS => node.client_refused(),
            Ok(Ok((stream, address))) => {
                let node = node.clone();
                tasks.spawn(task::boxed(async move {
                    if let Err(error) = serve(&node, stream).await {
                        tracing::debug!(%address, %error, "a connection from another shard ended");
                    }
                }));
            }
            Ok(Err(error)) => {
                tracing::warn!(%error, "cannot accept a connection from another shard");
                tokio::time::sleep(PAUSE).await;
            }
            Err(_) => {}
        }
    }
}

/// Shards may be enabled while the node runs, so a port in use raises an alarm instead of stopping the node.
async fn bind(node: &Node) -> Option<TcpListener> {
    let address = node.config.link.listen;
    while !node.is_stopping() {
        let bound = TcpListener::bind(address).await;
        let trouble =
            bound.as_ref().err().map(|error| format!("cannot listen for other shards on TCP {address}: {error}"));
        if std::mem::replace(&mut *node.shards.listener_trouble.lock(), trouble.clone()).is_none()
            && let Some(why) = trouble
        {
            tracing::error!("{why}");
        }
        if let Ok(listener) = bound {
            return Some(listener);
        }
        tokio::time::sleep(PAUSE).await;
    }
    None
}

async fn serve(node: &Arc<Node>, stream: TcpStream) -> io::Result<()> {
    stream.set_nodelay(true)?;
    let tls = node.shard_tls()?;
    let mut link = Link::new(tokio::time::timeout(CONNECT_MAX, tls.accept(stream)).await??);
    let (tag, hello) = link.read(STRANGER_BYTES_MAX).await?;
    let (cluster, sender) = generations::parse_hello(&hello);
    let is_outdated = || sender.is_some_and(|(number, generation)| generations::is_outdated(node, number, generation));
    if tag != HELLO || cluster != node.config.cluster.as_bytes() {
        let why = format!("this node belongs to cluster {:?}; all shards need the same name", node.config.cluster);
        return requests::refuse(&mut link, why).await;
    }
    let mut executor = None;
    loop {
        let is_known = |link: &Link| !is_outdated() && node.shards.map.read().has_node(&link.peer);
        let bytes_max = if is_known(&link) { FRAME_BYTES_MAX } else { STRANGER_BYTES_MAX };
        let (tag, body) = link.read(bytes_max).await?;
        let (is_member, is_near) = (is_known(&link), link.peer.region() == node.config.region);
        match tag {
            REQUEST => requests::respond(node, &mut link, body, is_member).await?,
            COMMANDS if is_near || is_member => {
                executor.get_or_insert_with(|| Executor::new(node)).run(&mut link, body, is_member).await?;
            }
            MESSAGES if is_member => messages::on_frame(node, body).map_err(io::Error::other)?,
            MEMBER if is_near && is_member => member_frames::on_frame(node, link.peer.node_id(), body)?,
            FEED if is_member => return feeds::serve(node, link, body).await,
            INVALIDATIONS if is_near && is_member => return invalidations::serve(node, link, body).await,
            SQL if is_member => return sql::accept(node, link, &body).await,
            NOTICES if is_member => return notices::serve(node, link, body).await,
            _ => return Err(io::Error::other(format!("{} may not send a frame with tag {tag}", link.peer))),
        }
    }
}

const PAUSE: Duration = Duration::from_millis(250);
/// Polls, messages and idle connections of other shards, beside those that serve clients.
const OWN_CONNECTIONS: usize = 1024;
/// The limit for a node that no shard lists. A node that has just joined is listed within a second.
const STRANGER_BYTES_MAX: usize = 16 << 20;
