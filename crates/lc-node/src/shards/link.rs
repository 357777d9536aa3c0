//! Connections to the nodes of other shards: frames over TCP and TLS, and a pool of idle connections.
//! `docs/formats/shard-link.md` has the bytes.

use std::collections::HashMap;
use std::io;
use std::pin::{Pin, pin};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use bytes::{Buf, Bytes, BytesMut};
use lc_net::{NodeName, ShardStream, ShardTls};
use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWriteExt, ReadBuf};
use tokio::net::TcpStream;

use crate::Node;

/// The first frame of a connection: the cluster's name.
pub(super) const HELLO: u8 = 0;
/// A request or a response about the cluster; see `requests.rs`.
pub(super) const REQUEST: u8 = 1;
/// Commands or a reply; see `command_frames.rs`.
pub(super) const COMMANDS: u8 = 2;
/// Published messages; see `messages.rs`.
pub(super) const MESSAGES: u8 = 3;
/// The last frame in each direction. A stream between SQL servers follows; see `sql.rs`.
pub(super) const SQL: u8 = 4;
/// A message between members; see `member_frames.rs`.
pub(super) const MEMBER: u8 = 5;
/// The request or a page of a change feed; see `feeds/part.rs`.
pub(super) const FEED: u8 = 6;
/// A poll for invalidations, or its response; see `invalidations.rs`.
pub(super) const INVALIDATIONS: u8 = 7;
/// A poll for keyspace notifications, or its response; see `notices.rs`.
pub(super) const NOTICES: u8 = 8;

/// One end of a connection.
pub(super) struct Link {
    stream: ShardStream,
    /// The node at the other end, by its certificate.
    pub peer: NodeName,
    input: BytesMut,
    output: Vec<u8>,
}

impl Link {
    pub(super) fn new((stream, peer): (ShardStream, NodeName)) -> Link {
        Link { stream, peer, input: BytesMut::new(), output: Vec::new() }
    }

    /// The connection without frames. The peer must be waiting for this end.
    pub(super) fn into_stream(self) -> ShardStream {
        self.stream
    }

    /// Adds a frame to those that [`Link::flush`] sends.
    pub(super) fn put(&mut self, tag: u8, body: impl FnOnce(&mut Vec<u8>)) {
        let start = self.output.len();
        self.output.extend_from_slice(&[0, 0, 0, 0, tag]);
        body(&mut self.output);
        let length = (self.output.len() - start - HEAD_BYTES) as u32;
        self.output[start..start + 4].copy_from_slice(&length.to_le_bytes());
    }

    /// Sends the frames. Fails if the peer stops reading. If the future is dropped, the link must be dropped too.
    pub(super) async fn flush(&mut self) -> io::Result<()> {
        for part in self.output.chunks(PROGRESS_BYTES) {
            let stream = &mut self.stream;
            let sent = async {
                stream.write_all(part).await?;
                stream.flush().await
            };
            tokio::time::timeout(STALL_MAX, sent).await??;
        }
        self.output.clear();
        self.output.shrink_to(READ_BYTES);
        Ok(())
    }

    /// The next frame's tag and body. Safe to cancel.
    pub(super) async fn read(&mut self, bytes_max: usize) -> io::Result<(u8, Bytes)> {
        loop {
            if let Some(&[a, b, c, d, tag]) = self.input.first_chunk::<HEAD_BYTES>() {
                let length = u32::from_le_bytes([a, b, c, d]) as usize;
                if length > bytes_max {
                    return Err(io::Error::other(format!("a frame of {length} bytes exceeds the limit")));
                }
                if self.input.len() >= HEAD_BYTES + length {
                    self.input.advance(HEAD_BYTES);
                    let body = self.input.split_to(length).freeze();
                    if length > READ_BYTES {
                        self.input = BytesMut::from(&self.input[..]);
                    }
                    return Ok((tag, body));
                }
            }
            self.read_more().await?;
        }
    }

    /// Waits for more bytes; fails once the peer has closed the connection. Safe to cancel.
    pub(super) async fn read_more(&mut self) -> io::Result<()> {
        self.input.reserve(READ_BYTES.max(self.input.len().min(PROGRESS_BYTES)));
        match self.stream.read_buf(&mut self.input).await? {
            0 => Err(io::ErrorKind::UnexpectedEof.into()),
            _ => Ok(()),
        }
    }

    /// Whether an idle connection can be used. A write that is sent on a closed one would have an unknown outcome.
    pub(super) fn is_open(&mut self) -> bool {
        let (mut byte, mut context) = ([0], Context::from_waker(Waker::noop()));
        let read = Pin::new(&mut self.stream).poll_read(&mut context, &mut ReadBuf::new(&mut byte));
        self.input.is_empty() && matches!(read, Poll::Pending)
    }
}

/// A connection for frames without a response, which keeps them in order.
#[derive(Default)]
pub(super) struct OneWay(Option<(String, Link)>);

impl OneWay {
    /// Sends frames to the first of these nodes in this region that accepts a connection. False if they may be lost.
    pub(super) async fn send(&mut self, node: &Node, addresses: Vec<String>, tag: u8, bodies: &[Bytes]) -> bool {
        self.0.take_if(|(address, link)| !link.is_open() || addresses.first() != Some(address));
        let current = match self.0.take() {
            None => node.link_in_region(addresses).await.ok(),
            current => current,
        };
        let Some((address, mut link)) = current else { return false };
        bodies.iter().for_each(|body| link.put(tag, |out| out.extend_from_slice(body)));
        self.0 = link.flush().await.is_ok().then_some((address, link));
        self.0.is_some()
    }
}

/// Idle connections by address, and the TLS settings for new ones.
#[derive(Default)]
pub(super) struct Pool {
    idle: Mutex<HashMap<String, Vec<Link>>>,
    tls: Mutex<Option<ShardTls>>,
}

impl Pool {
    /// Keeps a connection that has no request in progress.
    pub(super) fn put(&self, address: &str, link: Link) {
        let mut idle = self.idle.lock();
        let links = idle.entry(address.to_owned()).or_default();
        if links.len() < IDLE_MAX {
            links.push(link);
        }
    }

    /// Closes the idle connections to a node that has failed.
    pub(super) fn forget(&self, address: &str) {
        self.idle.lock().remove(address);
    }

    fn take(&self, address: &str) -> Option<Link> {
        let mut idle = self.idle.lock();
        let links = idle.get_mut(address)?;
        std::iter::from_fn(|| links.pop()).find_map(|mut link| link.is_open().then_some(link))
    }
}

impl Node {
    pub(super) fn shard_tls(&self) -> io::Result<ShardTls> {
        let mut tls = self.shards.pool.tls.lock();
        if let Some(tls) = &*tls {
            return Ok(tls.clone());
        }
        let loaded = crate::peers::links::identity(&self.config.link).and_then(|identity| ShardTls::new(&identity));
        Ok(tls.insert(loaded.map_err(|error| io::Error::other(error.to_string()))?).clone())
    }

    /// Uses a renewed certificate for new connections between shards.
    pub(crate) fn renew_shard_tls(&self, identity: &lc_net::Identity) {
        let mut tls = self.shards.pool.tls.lock();
        if tls.is_some() {
            *tls = ShardTls::new(identity).ok();
        }
    }

    /// An idle or a new connection to the node at a link address. Safe to cancel.
    pub(super) async fn shard_link(&self, address: &str) -> io::Result<Link> {
        if let Some(link) = self.shards.pool.take(address) {
            return Ok(link);
        }
        let tls = self.shard_tls()?;
        let connect = pin!(async {
            let stream = TcpStream::connect(address).await?;
            stream.set_nodelay(true)?;
            tls.connect(stream).await
        });
        let mut link = Link::new(tokio::time::timeout(CONNECT_MAX, connect).await??);
        link.put(HELLO, |out| super::generations::put_hello(self, address, out));
        Ok(link)
    }
}

/// Larger than the largest request and reply that the settings allow.
pub(super) const FRAME_BYTES_MAX: usize = 1 << 30;
/// Three round trips around the Earth, and a lost packet.
pub(super) const CONNECT_MAX: Duration = Duration::from_secs(3);
const HEAD_BYTES: usize = 5;
const READ_BYTES: usize = 8 * 1024;
/// The peer must take this much within [`STALL_MAX`].
const PROGRESS_BYTES: usize = 1 << 20;
/// As long as the default for a client that does not read: a slow client slows its forwarded replies down.
const STALL_MAX: Duration = Duration::from_secs(60);
/// Idle connections to one node.
const IDLE_MAX: usize = 32;
