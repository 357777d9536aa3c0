//! Connects to a node, and reads its `INFO routing`.

use std::time::Duration;
use std::{fmt, io};

use bytes::Bytes;
use lc_core::Level;
use lc_net::VisitorTls;
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpStream;

use crate::Settings;
use crate::frame::{self, Replies};

/// TCP, with or without TLS.
pub(crate) trait Stream: AsyncRead + AsyncWrite + Unpin + Send {}

impl<S: AsyncRead + AsyncWrite + Unpin + Send> Stream for S {}

/// The Redis listener of a node.
#[derive(Clone)]
pub struct Address {
    host: String,
    port: u16,
    tls: Option<VisitorTls>,
}

impl Address {
    /// Parses `redis://HOST:PORT`, or `rediss://HOST:PORT`, which needs `authority`.
    pub fn parse(url: &str, authority: Option<&VisitorTls>) -> Result<Address, &'static str> {
        let (tls, rest) = match url.split_once("://") {
            Some(("redis", rest)) => (None, rest),
            Some(("rediss", rest)) => (Some(authority.ok_or("rediss:// needs --authority FILE")?.clone()), rest),
            _ => return Err("use the address of a node's Redis listener: redis://HOST:PORT or rediss://HOST:PORT"),
        };
        let rest = rest.trim_end_matches('/');
        if rest.contains(['/', '?', '#', '@', ' ']) {
            return Err("the URL may contain only a host and a port; give a password with --password-file");
        }
        let (host, port) = rest.rsplit_once(':').filter(|(host, _)| !host.is_empty()).ok_or(NO_PORT)?;
        let port = port.parse().ok().filter(|port| *port > 0).ok_or(NO_PORT)?;
        Ok(Address { host: host.to_owned(), port, tls })
    }

    /// Opens a RESP3 connection as the edge's own user. A refusal by the node has the kind `PermissionDenied`.
    pub(crate) async fn connect(&self, settings: &Settings) -> io::Result<Upstream> {
        let login = settings.password.as_ref().map(|password| (settings.user_name(), password.as_bytes()));
        let connected = self.connect_as(login).await;
        connected.map_err(|error| match error.kind() {
            io::ErrorKind::PermissionDenied => refusal(format!("{error} Check --user and --password-file")),
            _ => error,
        })
    }

    /// Like [`Address::connect`], with a user and its password. A refusal has the node's error as its text.
    pub(crate) async fn connect_as(&self, login: Option<(&[u8], &[u8])>) -> io::Result<Upstream> {
        let connected = tokio::time::timeout(CONNECT_TIMEOUT, async {
            let host = self.host.trim_start_matches('[').trim_end_matches(']');
            let tcp = TcpStream::connect((host, self.port)).await?;
            tcp.set_nodelay(true)?;
            let stream: Box<dyn Stream> = match &self.tls {
                None => Box::new(tcp),
                Some(tls) => Box::new(tls.connect(host, tcp).await?),
            };
            let mut upstream = Upstream { stream, replies: Replies::default() };
            let mut hello: Vec<&[u8]> = vec![b"HELLO", b"3"];
            hello.extend(login.into_iter().flat_map(|(user, password)| [&b"AUTH"[..], user, password]));
            let [greeting] = upstream.call([&hello]).await?;
            match frame::text_of(&greeting) {
                text if ["NOAUTH", "WRONGPASS", "NOPERM"].iter().any(|code| text.starts_with(code)) => {
                    Err(refusal(text))
                }
                text if frame::is_error(&greeting) => Err(io::Error::other(text)),
                _ => Ok(upstream),
            }
        });
        connected.await.map_err(|_| io::Error::other("the connection timed out"))?
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.host, self.port)
    }
}

/// An error that waiting will not resolve.
pub(crate) fn refusal(why: String) -> io::Error {
    io::Error::new(io::ErrorKind::PermissionDenied, why)
}

/// A connection to a node.
pub(crate) struct Upstream {
    pub stream: Box<dyn Stream>,
    pub replies: Replies,
}

impl Upstream {
    /// Sends a few small requests, and reads their replies. If the future is dropped, the connection is unusable.
    pub(crate) async fn call<const COUNT: usize>(&mut self, requests: [&[&[u8]]; COUNT]) -> io::Result<[Bytes; COUNT]> {
        let mut bytes = Vec::new();
        requests.iter().for_each(|words| frame::push_request(words, &mut bytes));
        self.stream.write_all(&bytes).await?;
        self.stream.flush().await?;
        let mut replies = [const { Bytes::new() }; COUNT];
        for reply in &mut replies {
            *reply = self.replies.next(&mut self.stream, Some(SILENCE_MAX)).await?;
        }
        Ok(replies)
    }
}

/// A node's `INFO routing`.
#[derive(Clone, PartialEq, Debug)]
pub(crate) struct NodeState {
    pub region: String,
    /// 0 for a healthy node; higher is worse.
    pub trouble: usize,
    /// How far the node is behind the other regions; `None`: unknown.
    pub lag_ms: Option<u32>,
    /// The node's time, Unix ms. A busy node leaves it out.
    pub time_ms: Option<i64>,
    pub level: Level,
    pub is_audited: bool,
    /// These change with the node's users, and with the progress of erasures. Release 7458f05 has neither.
    pub users_version: Option<u64>,
    pub erasures_version: Option<u64>,
}

impl NodeState {
    pub(crate) fn parse(reply: &[u8]) -> io::Result<NodeState> {
        let text = frame::text_of(reply);
        let field = |name: &str| text.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(':'));
        if frame::is_error(reply) {
            return Err(refusal(text));
        }
        let (Some(region), Some(health)) = (field("region"), field("health")) else {
            return Err(refusal("the server is not a Lightcone node that supports edges".to_owned()));
        };
        Ok(NodeState {
            region: region.to_owned(),
            trouble: HEALTH.iter().position(|known| *known == health).unwrap_or(HEALTH.len()),
            lag_ms: field("lag_ms").and_then(|ms| ms.parse().ok()),
            time_ms: field("time_ms").and_then(|ms| ms.parse().ok()),
            level: Level(field("format_level").and_then(|level| level.parse().ok()).unwrap_or(0)),
            is_audited: field("audited") == Some("1"),
            users_version: field("users_version").and_then(|version| version.parse().ok()),
            erasures_version: field("erasures_version").and_then(|version| version.parse().ok()),
        })
    }
}

/// A node that sends nothing for this long, although it is asked, counts as lost.
pub(crate) const SILENCE_MAX: Duration = Duration::from_secs(3);
/// TCP, TLS and `HELLO` take three round trips.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
const HEALTH: [&str; 3] = ["healthy", "degraded", "draining"];
const NO_PORT: &str = "the URL needs a host and a port from 1 to 65535";
