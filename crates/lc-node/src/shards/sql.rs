//! Streams of bytes between the SQL servers of two shards. Their threads block, so each gets a local socket.

use std::io;
use std::os::unix::net::UnixStream;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use lc_db::Ownership;
use lc_policy::{slot_of, sql_database, sql_table};
use socket2::{SockRef, TcpKeepalive};

use super::link::{CONNECT_MAX, Link, SQL};
use super::stand_ins::{link_to_shard, may_serve_table};
use crate::{Node, SqlNode, task};

/// Finds a peer whose machine has failed, so that its sessions end.
const KEEPALIVE: Duration = Duration::from_secs(5);
/// Shorter than a change of placement takes.
const PLACEMENT_CHECK: Duration = Duration::from_millis(20);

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

    /// The other shards that respond in this region, or have a stand-in.
    pub fn other_shards(&self) -> Vec<u16> {
        let map = self.0.shards.map.read();
        let responds = |number: u16| map.is_here(number) || !map.stand_ins(number).is_empty();
        map.shards.keys().copied().filter(|number| Some(*number) != map.own && responds(*number)).collect()
    }

    /// Sets the receiver of other shards' [`SqlNode::open_stream`], once. It must not wait.
    pub fn accept_streams_with(&self, acceptor: impl Fn(UnixStream) + Send + Sync + 'static) {
        let _ = self.0.shards.sql_acceptor.set(Box::new(acceptor));
    }

    /// Connects to a shard's SQL server. If it has none in this region, another region serves the `database` as far as its
    /// placements allow. The caller writes first. Safe to cancel.
    pub async fn open_stream(&self, shard: u16, database: Option<&str>) -> io::Result<UnixStream> {
        let mut refused: Vec<String> = Vec::new();
        loop {
            let (_, mut link) =
                link_to_shard(&self.0, shard, |region| usize::from(refused.iter().all(|it| it != region))).await?;
            let is_near = link.peer.region() == self.0.config.region;
            link.put(SQL, |out| out.extend(database.filter(|_| !is_near).unwrap_or_default().bytes()));
            link.flush().await?;
            match tokio::time::timeout(CONNECT_MAX, link.read(1)).await??.1.is_empty() {
                true => return bridge(link, std::future::pending()),
                false => refused.push(link.peer.region().to_owned()),
            }
        }
    }
}

/// Only this shard knows the placements of its databases. A stream from another region ends if they come to forbid it.
pub(super) async fn accept(node: &Arc<Node>, mut link: Link, database: &[u8]) -> io::Result<()> {
    let acceptor = node.shards.sql_acceptor.get().ok_or_else(|| io::Error::other("the SQL server is starting"))?;
    let (table, region) = (sql_table(&String::from_utf8_lossy(database)), link.peer.region().to_owned());
    let (is_near, is_allowed) = (region == node.config.region, may_serve_table(node, &table, &region));
    link.put(SQL, |out| out.extend((!is_allowed).then_some(1)));
    link.flush().await?;
    let node = node.clone();
    let forbidden = async move {
        if is_near {
            std::future::pending::<()>().await;
        }
        while may_serve_table(&node, &table, &region) && !node.is_stopping() {
            tokio::time::sleep(PLACEMENT_CHECK).await;
        }
    };
    if is_allowed { bridge(link, forbidden).map(acceptor) } else { Ok(()) }
}

/// The link is closed as soon as either direction ends, or at the `end`.
fn bridge(link: Link, end: impl Future<Output = ()> + Send + 'static) -> io::Result<UnixStream> {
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
            () = end => {}
        }
    });
    Ok(other)
}

fn slot(database: &str) -> u16 {
    slot_of(sql_table(database).as_bytes()).unwrap_or_default()
}
