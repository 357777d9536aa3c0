//! Streams of bytes between the SQL servers of two shards in one region. Their threads block, so each gets a local socket.

use std::io;
use std::os::unix::net::UnixStream;
use std::sync::OnceLock;
use std::time::Duration;

use lc_db::Ownership;
use lc_policy::{slot_of, sql_database, sql_table};
use socket2::{SockRef, TcpKeepalive};

use super::link::{CONNECT_MAX, Link, SQL};
use crate::{Node, SqlNode, task};

/// Finds a peer whose machine has failed, so that its sessions end.
const KEEPALIVE: Duration = Duration::from_secs(5);

/// Takes a stream that another shard has opened. It must not wait.
pub(super) type Acceptor = OnceLock<Box<dyn Fn(UnixStream) + Send + Sync>>;

impl SqlNode {
    /// Whether a database belongs to this node's shard, or the cluster has no shards.
    pub fn owns(&self, database: &str) -> bool {
        match self.0.shards.ownership() {
            Ownership::Unsharded => true,
            Ownership::Starting => false,
            // The catalogue loses a database a moment before that is in force.
            Ownership::Shard(shard) => {
                let slot = slot(database);
                shard.slots.contains(slot) && self.catalogue().sharding().is_none_or(|it| it.shard.slots.contains(slot))
            }
        }
    }

    /// The shard that has a database, if that is known and is another one.
    pub fn other_owner(&self, database: &str) -> Option<u16> {
        let map = self.0.shards.map.read();
        map.owner(slot(database)).map(|(number, _)| number).filter(|number| Some(*number) != map.own)
    }

    /// The only shard that has a table, if the table stores a database.
    pub fn shard_of_table(&self, table: &str) -> Option<u16> {
        sql_database(table).map(|database| self.other_owner(database).unwrap_or_else(|| self.0.shard_number()))
    }

    /// The link addresses of another shard's nodes, the best first.
    pub fn link_addresses(&self, shard: u16) -> Vec<String> {
        self.0.shards.map.read().addresses(shard, true)
    }

    /// The other shards that respond in this region.
    pub fn other_shards(&self) -> Vec<u16> {
        let map = self.0.shards.map.read();
        map.shards.keys().copied().filter(|number| Some(*number) != map.own && map.is_here(*number)).collect()
    }

    /// Sets the receiver of other shards' [`SqlNode::open_stream`], once. It must not wait.
    pub fn accept_streams_with(&self, acceptor: impl Fn(UnixStream) + Send + Sync + 'static) {
        let _ = self.0.shards.sql_acceptor.set(Box::new(acceptor));
    }

    /// Connects to a shard's SQL server in this region. The caller writes first. Safe to cancel.
    pub async fn open_stream(&self, shard: u16) -> io::Result<UnixStream> {
        let addresses = self.0.shards.map.read().addresses(shard, false);
        let mut failure = io::Error::other("it has no node in this region");
        for address in addresses {
            let opened = async {
                let mut link = self.0.shard_link(&address).await?;
                link.put(SQL, |_| {});
                link.flush().await?;
                tokio::time::timeout(CONNECT_MAX, link.read(0)).await?.and_then(|_| bridge(link))
            };
            match opened.await {
                Ok(stream) => return Ok(stream),
                Err(error) => failure = error,
            }
        }
        Err(failure)
    }
}

pub(super) async fn accept(node: &Node, mut link: Link) -> io::Result<()> {
    let acceptor = node.shards.sql_acceptor.get().ok_or_else(|| io::Error::other("the SQL server is starting"))?;
    link.put(SQL, |_| {});
    link.flush().await?;
    bridge(link).map(acceptor)
}

/// The link is closed as soon as either direction ends.
fn bridge(link: Link) -> io::Result<UnixStream> {
    let stream = link.into_stream();
    SockRef::from(stream.get_ref().0)
        .set_tcp_keepalive(&TcpKeepalive::new().with_time(KEEPALIVE).with_interval(KEEPALIVE))?;
    let (own, other) = UnixStream::pair()?;
    own.set_nonblocking(true)?;
    let (mut from_own, mut to_own) = tokio::net::UnixStream::from_std(own)?.into_split();
    let (mut from_peer, mut to_peer) = tokio::io::split(stream);
    task::spawn(async move {
        tokio::select! {
            _ = tokio::io::copy(&mut from_own, &mut to_peer) => {}
            _ = tokio::io::copy(&mut from_peer, &mut to_own) => {}
        }
    });
    Ok(other)
}

fn slot(database: &str) -> u16 {
    slot_of(sql_table(database).as_bytes()).unwrap_or_default()
}
