//! One client's connection: answers each request from the cache, by itself, or by forwarding it.
//!
//! A pipeline's misses are fetched together, and so are its forwarded commands. The two kinds use different
//! connections to the node, so one kind is completed before the other begins.

use std::io;
use std::net::IpAddr;
use std::time::Duration;

use bytes::{Buf, Bytes, BytesMut};
use lc_db::{Access, Error, Reply};
use lc_resp::{Limits, Parser, Protocol, encode};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};

use crate::edge::Edge;
use crate::upstream::Stream;
use crate::write_behind::WriteBehind;

mod forwarding;
mod local;
mod permissions;
mod reads;
mod sign_in;
mod tunnel;

use forwarding::Forwarding;
use local::Served;
use permissions::Permissions;
use reads::Waiting;
use sign_in::Login;

struct Connection<'a> {
    edge: &'a Edge,
    id: u64,
    address: IpAddr,
    /// How long the next reply and the next request must wait because of a sign-in.
    sign_in_delay: Duration,
    stream: Box<dyn Stream>,
    output: Vec<u8>,
    options: Options,
    is_authenticated: bool,
    /// `None`: the default user.
    login: Option<Login>,
    /// Valid for one batch of requests.
    permissions: Option<Permissions>,
    /// The version of the edge's users at which the node last had this login signed in.
    signed_in_at: Option<u64>,
    /// The node's verdict on the login in the current request.
    verdict: Option<Result<(Login, forwarding::Open), Error>>,
    /// Replies that are not ready, each with its place in `output`.
    waiting: Vec<(usize, Waiting)>,
    forwarding: Forwarding,
    /// How the edge answered the last command; `None` if it was forwarded.
    last: Option<Served>,
    /// The number of the connection's last write in the write-behind queue.
    last_queued: u64,
    /// Whether the current request has waited for that queue already.
    has_waited: bool,
    /// Memory for the cache's form of the current request.
    scratch: Vec<u8>,
}

/// The state that the edge keeps for a client, and sets on its connection to the node.
#[derive(Clone, PartialEq)]
struct Options {
    protocol: u8,
    database: u8,
    name: Bytes,
    receipts: bool,
}

impl Default for Options {
    fn default() -> Options {
        Options { protocol: 2, database: 0, name: Bytes::new(), receipts: false }
    }
}

/// What became of a request.
enum Step {
    Done,
    /// Earlier requests must be completed, and then this one is handled again.
    AfterEarlier,
    /// The same, and the write-behind queue must be replayed up to this number.
    AfterReplay(u64),
    /// The node must verify this login, and then the request is handled again.
    SignIn(Login),
    /// The node must allow a named user's `SELECT` of this database, and answers it.
    Select(u8),
    /// From this request on, requests and replies are passed through unchanged.
    Tunnel,
    Close,
}

/// Serves a client until either side closes the connection.
pub(crate) async fn serve(edge: &Edge, stream: Box<dyn Stream>, id: u64, address: IpAddr) -> io::Result<()> {
    let mut connection = Connection {
        edge,
        id,
        address,
        sign_in_delay: Duration::ZERO,
        stream,
        output: Vec::new(),
        options: Options::default(),
        is_authenticated: edge.password.is_none(),
        login: None,
        permissions: None,
        signed_in_at: None,
        verdict: None,
        waiting: Vec::new(),
        forwarding: Forwarding::default(),
        last: None,
        last_queued: 0,
        has_waited: false,
        scratch: Vec::new(),
    };
    let ended = connection.run().await;
    // The replies before a failure are still valid.
    connection.send().await?;
    ended
}

impl Connection<'_> {
    async fn run(&mut self) -> io::Result<()> {
        let (mut parser, mut input) = (Parser::default(), BytesMut::new());
        loop {
            let limits = if self.is_authenticated { Limits::CLIENT } else { Limits::STRANGER };
            let length = match parser.parse(&input, &limits) {
                Ok(Some(length)) => length,
                Ok(None) => {
                    self.complete(&mut input).await?;
                    if !read(&mut self.stream, &mut input).await? {
                        return Ok(());
                    }
                    continue;
                }
                Err(malformed) => {
                    self.complete(&mut input).await?;
                    self.reply(Reply::Error(Error::caller(format!("Protocol error: {malformed}"))));
                    return Ok(());
                }
            };
            let step = self.handle(&parser.words(&input[..length]), &input[..length]);
            if !self.sign_in_delay.is_zero() {
                Box::pin(tokio::time::sleep(std::mem::take(&mut self.sign_in_delay))).await;
            }
            match step {
                Step::Done => {
                    input.advance(length);
                    self.has_waited = false;
                    if self.is_batch_full() {
                        self.complete(&mut input).await?;
                    }
                }
                Step::AfterEarlier => self.complete(&mut input).await?,
                Step::AfterReplay(number) => {
                    self.complete(&mut input).await?;
                    if !self.wait_for_replay(number).await? {
                        input.advance(length);
                    }
                }
                Step::SignIn(login) => Box::pin(self.verify(login)).await,
                Step::Select(database) => {
                    input.advance(length);
                    Box::pin(self.select_at_node(database)).await?;
                }
                Step::Tunnel => return Box::pin(self.tunnel(input)).await,
                Step::Close => return Ok(()),
            }
        }
    }

    fn handle(&mut self, words: &[&[u8]], request: &[u8]) -> Step {
        let Some(name) = words.first() else { return Step::Done };
        let command = lc_db::find(name);
        let name = command.map_or("", |command| command.name);
        if command.is_none() && [&b"post"[..], b"host:"].iter().any(|word| word.eq_ignore_ascii_case(words[0])) {
            // A web page is trying to send commands.
            return Step::Close;
        }
        if !self.is_authenticated && !matches!(name, "auth" | "hello" | "quit" | "reset") {
            self.reply(Reply::Error(Error::NoAuth));
            return Step::Done;
        }
        let command = command.filter(|command| command.arity.allows(words.len() - 1));
        let step = command.and_then(|command| match command.name {
            "set" => self.write_behind(command, words),
            _ => self.read_through(command, words).or_else(|| self.handle_locally(command.name, words)),
        });
        step.unwrap_or_else(|| self.forward(command, words, request))
    }

    /// The queued write that must reach the node before a command with this access is forwarded.
    fn queued_before(&self, access: &Access) -> Option<u64> {
        let queue = self.edge.write_behind.as_ref().filter(|_| !self.has_waited)?;
        let number = match access.keys.as_slice() {
            _ if access.flushes => queue.last_number(),
            [] => self.last_queued,
            keys => last_queued(queue, keys)?,
        };
        (!queue.is_replayed(number)).then_some(number)
    }

    /// False if the request was answered with an error instead.
    async fn wait_for_replay(&mut self, number: u64) -> io::Result<bool> {
        let Some(queue) = &self.edge.write_behind else { return Ok(true) };
        self.has_waited = self.edge.connected().await.is_some() && queue.wait_until_replayed(number).await;
        if !self.has_waited {
            self.refuse(1, STILL_QUEUED)?;
        }
        Ok(self.has_waited)
    }

    /// Answers commands that were not sent to a node. Within a transaction the connection ends, because the node
    /// would execute the rest of it.
    fn refuse(&mut self, count: usize, why: &str) -> io::Result<()> {
        let error = Error::Unavailable(format!("{why}; the command was not executed"));
        (0..count).for_each(|_| self.reply(Reply::Error(error.clone())));
        if self.forwarding.has_state() { Err(io::Error::other(why)) } else { Ok(()) }
    }

    fn has_earlier(&self) -> bool {
        !self.waiting.is_empty() || !self.forwarding.is_empty()
    }

    fn is_batch_full(&self) -> bool {
        self.output.len() > BATCH_BYTES || self.waiting.len() >= BATCH_REQUESTS || self.forwarding.is_full()
    }

    /// Completes all requests so far, and sends their replies. May read more of the client's requests into `input`.
    async fn complete(&mut self, input: &mut BytesMut) -> io::Result<()> {
        if !self.waiting.is_empty() {
            Box::pin(self.complete_waiting()).await?;
        }
        if !self.forwarding.is_empty() {
            Box::pin(self.complete_forwarded(input)).await?;
        }
        self.permissions = None;
        self.send().await
    }

    async fn send(&mut self) -> io::Result<()> {
        send(&mut self.stream, &mut self.output).await
    }

    /// Appends a reply that the edge has made itself.
    fn reply(&mut self, reply: Reply) {
        let protocol = Protocol::of(self.options.protocol);
        self.reply_with(Served::ITSELF, |output| encode(&reply, protocol, output));
    }

    /// Appends the reply that `write` encodes, and its receipt if the client wants receipts.
    fn reply_with(&mut self, served: Served, write: impl FnOnce(&mut Vec<u8>)) {
        self.last = Some(served);
        if !self.options.receipts {
            return write(&mut self.output);
        }
        self.output.extend_from_slice(b"*2\r\n");
        write(&mut self.output);
        encode(&served.receipt(self.edge), Protocol::of(self.options.protocol), &mut self.output);
    }
}

/// The number of the last queued write of these keys.
fn last_queued(queue: &WriteBehind, keys: &[Bytes]) -> Option<u64> {
    keys.iter().filter_map(|key| queue.latest(key)).map(|write| write.number).max()
}

/// Reads more of a client's requests. False at the end of the stream.
async fn read(stream: &mut (impl AsyncRead + Unpin), input: &mut BytesMut) -> io::Result<bool> {
    if input.is_empty() && input.capacity() > BATCH_BYTES {
        *input = BytesMut::new();
    }
    input.reserve(input.len().clamp(8 << 10, 4 << 20));
    let is_large = input.len() > BATCH_BYTES;
    let read = stream.read_buf(input);
    Ok(if is_large { tokio::time::timeout(STALL_TIMEOUT, read).await?? } else { read.await? } > 0)
}

/// Sends and clears `output`. Fails if the client stops reading.
async fn send(stream: &mut (impl AsyncWrite + Unpin), output: &mut Vec<u8>) -> io::Result<()> {
    let mut sent = Ok(());
    for part in output.chunks(1 << 20) {
        let write = async {
            stream.write_all(part).await?;
            stream.flush().await
        };
        sent = tokio::time::timeout(STALL_TIMEOUT, write).await.unwrap_or_else(|elapsed| Err(elapsed.into()));
        if sent.is_err() {
            break;
        }
    }
    output.clear();
    output.shrink_to(2 * BATCH_BYTES);
    sent
}

const BATCH_REQUESTS: usize = 256;
const BATCH_BYTES: usize = 64 << 10;
const STALL_TIMEOUT: Duration = Duration::from_secs(60);
const STILL_QUEUED: &str = "earlier writes are still in the edge's write-behind queue";
const NO_NODE: &str = "the edge cannot reach its region";
