//! Forwards commands over the client's own connection to the node, and evicts the keys that they write.

use std::io;
use std::pin::pin;
use std::sync::atomic::Ordering;
use std::task::{Context, Waker};

use bytes::{Bytes, BytesMut};
use lc_db::{Access, Command, Error, Group, Reply};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::{BATCH_BYTES, BATCH_REQUESTS, Connection, Login, NO_NODE, Options, Step, send};
use crate::feed::State;
use crate::frame;
use crate::upstream::{Stream, Upstream};

/// A client's forwarded commands.
#[derive(Default)]
pub(super) struct Forwarding {
    open: Option<Open>,
    requests: Vec<u8>,
    count: usize,
    may_block: bool,
    /// The keys that these requests, or the open transaction, may write.
    written: Written,
    state: NodeSide,
    /// The state after the last completed request.
    completed_state: NodeSide,
}

/// State that exists only on the connection to the node. While there is any, the cache is bypassed.
#[derive(Clone, Copy, PartialEq, Default)]
struct NodeSide {
    in_transaction: bool,
    is_watching: bool,
    /// The client has resumed a session or chosen a consistency level.
    has_session: bool,
}

pub(super) struct Open {
    pub upstream: Upstream,
    node: usize,
    pub losses: u64,
    options: Options,
}

/// Keys to evict once their writes are executed.
#[derive(Default)]
pub(super) struct Written {
    keys: Vec<Bytes>,
    bytes: usize,
    is_all: bool,
}

impl Written {
    pub(super) fn add(&mut self, access: &Access) {
        self.bytes += access.keys.iter().map(|key| key.len() + size_of::<Bytes>()).sum::<usize>();
        self.is_all |= access.flushes || self.bytes > WRITTEN_BYTES_MAX;
        if !self.is_all {
            self.keys.extend_from_slice(&access.keys);
        }
    }

    pub(super) fn evict(&self, state: &mut State) {
        match self.is_all {
            true => state.flush(),
            false => self.keys.iter().for_each(|key| state.cache.invalidate(key)),
        }
    }
}

impl Forwarding {
    pub(super) fn is_empty(&self) -> bool {
        self.count == 0
    }

    pub(super) fn is_full(&self) -> bool {
        self.count >= BATCH_REQUESTS || self.requests.len() >= BATCH_BYTES || self.may_block
    }

    /// Continues on the connection of another user. State of the previous one is lost, which ends the client's too.
    pub(super) fn replace_connection(&mut self, open: Option<Open>) {
        self.open = open.filter(|_| !self.has_state());
    }

    /// Whether the client has a connection that the node has not closed, and that is newer than the last lost node.
    pub(super) fn is_open(&mut self, losses: u64) -> bool {
        self.open.take_if(|open| open.losses != losses || open.is_closed());
        self.open.is_some()
    }

    /// The keys of the open transaction, if there is one.
    pub(super) fn take_transaction(&mut self) -> Option<Written> {
        self.state.in_transaction.then(|| std::mem::take(&mut self.written))
    }

    pub(super) fn in_transaction(&self) -> bool {
        self.state.in_transaction
    }

    pub(super) fn has_state(&self) -> bool {
        self.state != NodeSide::default()
    }
}

impl Open {
    /// Whether the node has closed the connection while it was idle, as it does during a drain.
    fn is_closed(&mut self) -> bool {
        let mut byte = [0];
        let read = pin!(self.upstream.stream.read(&mut byte));
        read.poll(&mut Context::from_waker(Waker::noop())).is_ready()
    }

    /// Brings the connection's options up to date.
    async fn apply(&mut self, wanted: &Options) -> io::Result<()> {
        if self.options != *wanted {
            let (protocol, database) = (wanted.protocol.to_string(), wanted.database.to_string());
            let receipts: &[u8] = if wanted.receipts { b"ON" } else { b"OFF" };
            let hello: &[&[u8]] = &[b"HELLO", protocol.as_bytes(), b"SETNAME", &wanted.name];
            let [_, selected, _] =
                self.upstream.call([hello, &[b"SELECT", database.as_bytes()], &[b"RECEIPT", receipts]]).await?;
            // A user may lack SELECT. Its commands must not run in another database then.
            if frame::is_error(&selected) && self.options.database != wanted.database {
                return Err(io::Error::other(frame::text_of(&selected)));
            }
            self.options = wanted.clone();
        }
        Ok(())
    }
}

impl Connection<'_> {
    /// Adds a request to the batch. `command` is `None` if the node will refuse the request.
    pub(super) fn forward(&mut self, command: Option<&Command>, words: &[&[u8]], request: &[u8]) -> Step {
        if !self.waiting.is_empty() {
            return Step::AfterEarlier;
        }
        let access = Access::of(words, self.options.database);
        if let Some(number) = self.queued_before(&access) {
            return Step::AfterReplay(number);
        }
        let forwarding = &mut self.forwarding;
        if access.writes || access.flushes {
            forwarding.written.add(&access);
        }
        let is = |wanted: &&str| words.get(1).is_some_and(|word| word.eq_ignore_ascii_case(wanted.as_bytes()));
        let (state, name) = (&mut forwarding.state, command.map_or("", |command| command.name));
        match name {
            "multi" => state.in_transaction = true,
            "with" if is(&"id") && matches!(words, [_, _, _, last] if last.eq_ignore_ascii_case(b"multi")) => {
                state.in_transaction = true;
            }
            "exec" | "discard" if state.in_transaction => (state.in_transaction, state.is_watching) = (false, false),
            "watch" | "unwatch" if !state.in_transaction => state.is_watching = name == "watch",
            "session" => state.has_session |= words.len() > 2 && ["resume", "read", "ack"].iter().any(is),
            _ => {}
        }
        let blocks = name.starts_with("xread") || command.is_some_and(|command| command.group == Group::Blocking);
        forwarding.may_block |= blocks && !state.in_transaction;
        forwarding.requests.extend_from_slice(request);
        forwarding.count += 1;
        self.last = None;
        Step::Done
    }

    /// A new connection to the current node, as a user or as the edge itself; `None` if no node is reachable.
    pub(super) async fn connect_as(&mut self, login: Option<&Login>) -> io::Result<Option<Open>> {
        let settings = &self.edge.settings;
        let Some((node, losses)) = self.edge.connected().await else { return Ok(None) };
        let upstream = match login {
            Some(login) => settings.nodes[node].connect_as(Some((&login.user, &login.password))).await?,
            None => settings.nodes[node].connect(settings).await?,
        };
        Ok(Some(Open { upstream, node, losses, options: Options { protocol: 3, ..Options::default() } }))
    }

    /// The client's connection to the current node; `None` if no node is reachable. Fails if state was lost with the
    /// previous connection.
    pub(super) async fn take_open(&mut self, options: &Options) -> io::Result<Option<Open>> {
        let (edge, has_state) = (self.edge, self.forwarding.completed_state != NodeSide::default());
        let current = edge.connected().await;
        let mut open = self.forwarding.open.take();
        // A transaction finishes on its node, even if the edge has moved to a better one.
        open.take_if(|open| {
            let is_current = |(node, losses)| losses == open.losses && (node == open.node || has_state);
            !current.is_some_and(is_current) || open.is_closed()
        });
        if open.is_none() && has_state {
            return Err(io::Error::other("the session was lost with its connection to the node"));
        }
        if open.is_none() && current.is_some() {
            let login = self.login.clone();
            open = match self.connect_as(login.as_ref()).await {
                // As at a node, the connection of a deleted or disabled user ends.
                Err(error) if login.is_some() && error.kind() == io::ErrorKind::PermissionDenied => return Err(error),
                outcome => outcome.unwrap_or_default(),
            };
        }
        let Some(mut open) = open else { return Ok(None) };
        open.apply(options).await?;
        Ok(Some(open))
    }

    /// Answers a named user's `SELECT`. While no node is reachable, the next forwarded command checks it instead.
    pub(super) async fn select_at_node(&mut self, database: u8) -> io::Result<()> {
        let (options, mut outcome) = (self.options.clone(), Ok(Reply::OK));
        if let Some(mut open) = self.take_open(&options).await? {
            match open.upstream.call([&[b"SELECT", database.to_string().as_bytes()]]).await? {
                [reply] if frame::is_error(&reply) => outcome = Err(Error::Raised(frame::text_of(&reply))),
                _ => open.options.database = database,
            }
            self.forwarding.open = Some(open);
        }
        if outcome.is_ok() {
            self.options.database = database;
        }
        self.reply(outcome.into());
        Ok(())
    }

    /// Sends the batch, and appends its replies. If the node is lost meanwhile, the outcome is unknown, and the
    /// client's connection ends as it would at a node.
    pub(super) async fn complete_forwarded(&mut self, input: &mut BytesMut) -> io::Result<()> {
        let (edge, options) = (self.edge, self.options.clone());
        let requests = std::mem::take(&mut self.forwarding.requests);
        let (count, may_block) =
            (std::mem::take(&mut self.forwarding.count), std::mem::take(&mut self.forwarding.may_block));
        let Some(mut open) = self.take_open(&options).await? else {
            self.forwarding.written = Written::default();
            return self.refuse(count, NO_NODE);
        };
        edge.forwarded.fetch_add(count as u64, Ordering::Relaxed);
        let (forwarding, client, output) = (&mut self.forwarding, &mut self.stream, &mut self.output);
        let (mut reader, mut writer) = tokio::io::split(&mut open.upstream.stream);
        let sending = async {
            writer.write_all(&requests).await?;
            writer.flush().await
        };
        let receiving = async {
            for left in (0..count).rev() {
                // A blocking command is the last of its batch. If its client leaves, it must not pop an element.
                let is_blocked = may_block && left == 0;
                if output.len() > BATCH_BYTES || is_blocked && !output.is_empty() {
                    forwarding.written.evict(&mut edge.state.lock());
                    send(client, output).await?;
                }
                tokio::select! {
                    reply = open.upstream.replies.next(&mut reader, None) => output.extend_from_slice(&reply?),
                    error = closed(client, input), if is_blocked => return Err(error),
                }
            }
            Ok(())
        };
        let outcome = tokio::select! {
            outcome = async { tokio::try_join!(sending, receiving) } => outcome.map(drop),
            () = edge.lost(open.losses) => Err(io::Error::other(NO_NODE)),
        };
        drop((reader, writer));
        forwarding.written.evict(&mut edge.state.lock());
        if !forwarding.state.in_transaction {
            forwarding.written = Written::default();
        }
        (forwarding.open, forwarding.completed_state) = (Some(open), forwarding.state);
        outcome
    }

    /// Forwards one read in the cache's form, which the cache turned out not to be allowed to answer.
    pub(super) async fn forward_alone(&mut self, request: &[u8]) -> io::Result<()> {
        let options = Options { database: 0, ..self.options.clone() };
        let Some(mut open) = self.take_open(&options).await? else { return self.refuse(1, NO_NODE) };
        let words: Vec<&[u8]> = frame::tokens(request).skip(1).map(|token| token.text).collect();
        let [reply] = open.upstream.call([&words]).await?;
        self.output.extend_from_slice(&reply);
        (self.forwarding.open, self.last) = (Some(open), None);
        Ok(())
    }
}

/// Resolves once the client has closed its connection. Its requests are kept, up to the size of a batch.
async fn closed(client: &mut Box<dyn Stream>, input: &mut BytesMut) -> io::Error {
    while input.len() < BATCH_BYTES {
        input.reserve(1024);
        match client.read_buf(input).await {
            Ok(0) => return io::ErrorKind::UnexpectedEof.into(),
            Ok(_) => {}
            Err(error) => return error,
        }
    }
    std::future::pending().await
}

/// A batch or transaction that writes more keys empties the cache instead.
const WRITTEN_BYTES_MAX: usize = 16 << 20;
