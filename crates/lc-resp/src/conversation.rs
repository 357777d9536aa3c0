//! One connection from beginning to end: read, execute complete requests, wait until their writes are durable, reply.

use std::fmt;
use std::future::{Future, poll_fn};
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use bytes::{Buf, Bytes, BytesMut};
use lc_db::{Engine, Invalidations, Reply, Session, Words};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::time::{Sleep, sleep, timeout};

use crate::buffers::{Buffers, OWN_BYTES, Share};
use crate::request::likely_keys;
use crate::{Error, Limits, Parser, Protocol, Settings, encode, errors};

/// The node behind the listener, as one connection needs it.
pub trait Client: Send + 'static {
    /// The acknowledgements of other regions that a reply waits for.
    type Hold: Send;

    /// The connection's number on this node.
    fn id(&self) -> u64;

    /// The engine that executes commands.
    fn engine(&mut self) -> &mut dyn Engine;

    /// Executes a command once.
    fn execute(&mut self, session: &mut Session, words: &[&[u8]], may_defer: bool) -> Executed<Self::Hold>;

    /// The reply to the oldest deferred command. If the future is dropped, the connection must end.
    fn deferred_reply(&mut self, session: &mut Session) -> impl Future<Output = Reply> + Send {
        let _ = session;
        std::future::ready(Reply::Nil)
    }

    /// How the connection is served if the cluster has shards.
    fn kind(&self) -> lc_db::ClientKind {
        lc_db::ClientKind::Configured
    }

    /// Returns once the replies so far are durable, or with the reason why they never will be. Safe to cancel.
    fn sync(&mut self) -> impl Future<Output = Result<(), lc_db::Error>> + Send;

    /// Returns once enough regions hold the write, or with the error that the client must get instead. Dropping the future changes nothing: the write stays.
    fn held(&mut self, hold: Self::Hold) -> impl Future<Output = Result<(), lc_db::Error>> + Send;

    /// Returns once a command that waits can be executed again. If the future is dropped, the connection must end, unless
    /// the command waits for its primary: then the next call continues the wait.
    fn wait(&mut self) -> impl Future<Output = ()> + Send;

    /// Whether the command that waits only lets the blocked clients go first that the connection has woken.
    fn yields_to_woken(&self) -> bool {
        false
    }

    /// The client has disconnected while this blocking command waits at another node. Puts back any element that it takes.
    fn put_back(&mut self, session: &mut Session, words: Words) -> impl Future<Output = ()> + Send;

    /// Whether `CLIENT KILL` named this connection.
    fn killed(&self) -> bool;

    /// Resolves once [`Client::killed`] becomes true. Does not borrow the client, so that both can be used at the same time.
    fn kill_signal(&self) -> impl Future<Output = ()> + Send + 'static;

    /// Called when the session's details for `CLIENT LIST` have changed.
    fn describe(&mut self, session: &Session);

    /// Runs work that takes milliseconds, without delaying other connections.
    fn run_blocking(run: impl FnOnce()) {
        run();
    }

    /// Whether the commands of this batch have taken so long that other connections have to get a turn.
    fn is_turn_over(&self) -> bool {
        false
    }

    /// Called with the number of commands in a batch.
    fn count_commands(&mut self, commands: u64);

    /// Called after each batch, for details that change with every command: the last command, queued commands, watched keys, lookups.
    fn worked(&mut self, session: &mut Session) {
        let _ = session;
    }

    /// Announces the keys that the next requests of a pipeline probably use.
    fn prefetch(&mut self, keys: &mut dyn Iterator<Item = &[u8]>) {
        let _ = keys;
    }

    /// Called when a batch of requests begins to be executed, or goes on after a wait.
    fn begins(&mut self, session: &mut Session) {
        let _ = session;
    }

    /// Called when the replies of a batch have been sent.
    fn answered(&mut self, session: &mut Session) {
        let _ = session;
    }

    /// Called with the bytes received and sent since the last call.
    fn count_bytes(&mut self, read: u64, written: u64) {
        let _ = (read, written);
    }

    /// Called when the connection's part of the shared budget changes, in bytes.
    fn count_buffers(&mut self, before: usize, after: usize) {
        let _ = (before, after);
    }

    /// Resolves once there are messages for the client. Dropping the future changes nothing.
    fn has_messages(&self) -> impl Future<Output = ()> + Send {
        std::future::pending()
    }

    /// Takes the oldest message for the client.
    fn next_message(&mut self) -> Option<Reply> {
        None
    }

    /// Called when the client exceeded a bound.
    fn exceeded(&mut self, what: Excess) {
        let _ = what;
    }
}

/// The outcome of [`Client::execute`].
pub enum Executed<H> {
    /// The reply may be sent after [`Client::sync`], and after [`Client::held`] if it has a hold.
    Reply(Reply, Option<H>),
    /// The command was forwarded to another shard, and [`Client::deferred_reply`] gives its reply. Needs `may_defer`.
    Deferred,
    /// The command must be executed again after [`Client::wait`].
    Waits,
}

/// A client's behaviour that a bound had to stop.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Excess {
    /// The client did not read its replies; closed.
    Unread,
    /// The client sent a part of a large request and then too little; closed.
    Unfinished,
    /// The client's large request exceeded the shared budget; closed.
    NoSpaceToRead,
    /// The client's large reply exceeded the shared budget; replaced by an error.
    NoSpaceToReply,
}

impl fmt::Display for Excess {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Excess::Unread => "the client did not read its replies in time",
            Excess::Unfinished => "the client did not finish sending a large request in time",
            Excess::NoSpaceToRead => "timed out waiting for buffer space for a large request",
            Excess::NoSpaceToReply => "no buffer space for a large reply",
        })
    }
}

/// A stream, the client behind it, and the state between them.
pub(crate) struct Conversation<S, C: Client> {
    stream: S,
    client: C,
    session: Session,
    /// Sent before and after the replies of a batch, and while the connection waits.
    invalidations: Arc<Invalidations>,
    parser: Parser,
    input: BytesMut,
    output: Vec<u8>,
    /// Number of replies in `output`.
    replies: usize,
    /// Replies that wait for other regions, in the order of their places in `output`.
    held: Vec<Held<C::Hold>>,
    /// The first request in `input` waits for other regions, and has to be executed again.
    later: bool,
    /// Where the requests in `input` begin that were not offered to [`Session::forward_ahead`] yet.
    offered_bytes: usize,
    told: Told,
    settings: Arc<Settings>,
    shares: Shares,
    /// Time limit for the next part of a large request; set while one is being received.
    stall_timer: Option<Pin<Box<Sleep>>>,
    /// Bytes received since `stall_timer` was set.
    came_bytes: usize,
    /// Size of the replies in `held`, bytes.
    held_bytes: usize,
    /// This batch of replies is full.
    crowded: bool,
    /// Bytes read since the last answer.
    read_bytes: u64,
}

/// The connection's parts of the shared budget.
struct Shares {
    input: Share,
    output: Share,
    told: usize,
}

/// The details in the last call of [`Client::describe`].
#[derive(Default, PartialEq)]
struct Told {
    name: Bytes,
    library: (Bytes, Bytes),
    protocol: u8,
    authenticated: bool,
}

/// A reply that must wait until other regions hold the write that it acknowledges.
struct Held<H> {
    at: usize,
    reply: Reply,
    /// `None`: the reply comes from another shard.
    hold: Option<H>,
    hears_unknown: bool,
    receipts: bool,
    protocol: Protocol,
    /// The command's place in the session's tally.
    place: Option<usize>,
}

/// The next step after answering a batch.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Next {
    /// The buffer may contain another complete request.
    Execute,
    /// The next request is incomplete.
    Read,
    /// The next request waits for other regions; earlier requests are answered first.
    Settle,
}

impl<S: AsyncRead + AsyncWrite + Unpin + Send, C: Client> Conversation<S, C> {
    pub(crate) fn new(stream: S, mut client: C, settings: Arc<Settings>, buffers: &Buffers) -> Self {
        let id = client.id();
        let mut session = Session::new(id);
        session.client_kind = client.kind();
        Conversation {
            stream,
            session,
            invalidations: client.engine().host().invalidations(id).unwrap_or_default(),
            client,
            parser: Parser::default(),
            input: BytesMut::new(),
            output: Vec::new(),
            replies: 0,
            held: Vec::new(),
            later: false,
            offered_bytes: 0,
            told: Told::default(),
            settings,
            shares: Shares { input: buffers.share(), output: buffers.share(), told: 0 },
            stall_timer: None,
            came_bytes: 0,
            held_bytes: 0,
            crowded: false,
            read_bytes: 0,
        }
    }

    /// Records the name under which the client has asked for this node.
    pub(crate) fn set_server_name(&mut self, name: Option<Box<str>>) {
        self.session.server_name = name;
    }

    /// Serves the connection until one side ends it. If the future is dropped half-way, executed commands stay executed and their replies are lost.
    pub(crate) async fn run(&mut self) -> Result<(), Error> {
        self.invalidations.set_waker(poll_fn(|context| Poll::Ready(context.waker().clone())).await);
        let ended = self.converse().await;
        if let Err(Error::Excess(excess)) = &ended {
            tracing::info!(client = self.session.id, reason = %excess, "closing a client connection");
            self.client.exceeded(*excess);
        }
        ended
    }

    async fn converse(&mut self) -> Result<(), Error> {
        while self.read().await? {
            self.client.begins(&mut self.session);
            loop {
                push_invalidations(&self.invalidations, &self.session, &mut self.output);
                let mut next = self.take_turn();
                if !self.held.is_empty() {
                    next = self.extend_batch(next).await;
                }
                self.answer().await?;
                self.client.answered(&mut self.session);
                self.send_messages().await?;
                if self.session.closing || self.client.killed() {
                    return self.close().await;
                }
                if next == Next::Read {
                    break;
                }
                if next == Next::Settle {
                    if self.session.can_forward_ahead() && self.forward_while_waiting().await {
                        continue;
                    }
                    if !self.settle().await? {
                        return Ok(());
                    }
                    continue;
                }
                // Yield, so that one client's long pipeline does not keep the thread from other connections.
                tokio::task::yield_now().await;
            }
        }
        Ok(())
    }

    fn take_turn(&mut self) -> Next {
        let mut next = Next::Read;
        match self.input.len() > LONG_INPUT_BYTES {
            true => C::run_blocking(|| next = self.execute_batch()),
            false => next = self.execute_batch(),
        }
        next
    }

    /// Executes more of a pipeline whose replies wait for other regions, so that its turns share one round trip.
    async fn extend_batch(&mut self, mut next: Next) -> Next {
        let (mut turns, mut yields) = (1, 0);
        while turns < TURNS_PER_ROUND_TRIP {
            if next == Next::Settle && self.client.yields_to_woken() && yields < YIELDS_PER_ROUND_TRIP {
                self.client.wait().await;
                (next, yields) = (self.take_turn(), yields + 1);
                continue;
            }
            turns += 1;
            let (unread, waits) = (self.input.len(), self.held.last().is_some_and(|held| held.hold.is_some()));
            let is_pipeline = self.replies > 1 || unread > 0;
            if !waits || !is_pipeline || next == Next::Settle || self.session.closing || self.batch_is_full(0) {
                break;
            }
            tokio::task::yield_now().await;
            self.read_ahead();
            if self.client.killed() || next == Next::Read && self.input.len() == unread {
                break;
            }
            next = self.take_turn();
        }
        next
    }

    /// Waits until the first request of the input can be executed again. False: it waits for an element, and its client has hung up, so that nothing must be
    /// taken for it.
    async fn settle(&mut self) -> Result<bool, Error> {
        let mut settled = pin!(self.client.wait());
        loop {
            // Requests that the client sends meanwhile wait for their turn, up to the connection's buffer limit.
            let has_space = self.session.is_waiting() && self.input.len() + READ_BYTES_MIN <= OWN_BYTES;
            self.input.reserve(if has_space { READ_BYTES_MIN } else { 0 });
            tokio::select! {
                biased;
                count = self.stream.read_buf(&mut self.input), if has_space => match count? {
                    0 => return Ok(false),
                    count => self.read_bytes += count as u64,
                },
                () = &mut settled => return Ok(true),
                () = invalidated(&self.invalidations) => {
                    let mut output = Vec::new();
                    push_invalidations(&self.invalidations, &self.session, &mut output);
                    send_bytes(&mut self.stream, &output, self.settings.stall_timeout).await?;
                }
            }
        }
    }

    /// To be called once the connection has ended, in whatever way. Another node may just be taking an element for the client: it is put back there.
    pub(crate) async fn put_back(&mut self) {
        if !self.session.waits_elsewhere() {
            return;
        }
        let limits = self.limits();
        let mut parser = Parser::default();
        let Ok(Some(length)) = parser.parse(&self.input, &limits) else { return };
        let words: Vec<Bytes> = parser.words(&self.input[..length]).into_iter().map(Bytes::copy_from_slice).collect();
        self.client.put_back(&mut self.session, words).await;
    }

    /// Ends the connection after the last reply.
    ///
    /// Incoming bytes are read and discarded for a moment: closing a socket with unread bytes resets the connection, and the client might lose the reply
    /// that gives the reason.
    async fn close(&mut self) -> Result<(), Error> {
        let drain = async {
            if self.stream.shutdown().await.is_err() {
                return;
            }
            let mut left = DRAIN_BYTES_MAX;
            while left > 0 {
                self.input.clear();
                self.input.reserve(READ_BYTES_MIN);
                match self.stream.read_buf(&mut self.input).await {
                    Ok(0) | Err(_) => break,
                    Ok(count) => left = left.saturating_sub(count),
                }
            }
        };
        let _ = timeout(DRAIN_MAX, drain).await;
        Ok(())
    }

    /// Reads available bytes; false at the end of the stream.
    ///
    /// Nothing is read while output is unsent, so a client that never reads costs its own two buffers and no more.
    async fn read(&mut self) -> Result<bool, Error> {
        // Doubles the buffer, so that a large value is copied only a few times. Never reserves the size that a request's header claims.
        let more = self.input.len().clamp(READ_BYTES_MIN, READ_BYTES_MAX);
        if self.input.len() + more > OWN_BYTES {
            return self.read_large(more).await;
        }
        self.let_go();
        self.input.reserve(more);
        if self.session.gets_messages() {
            return self.read_or_send_messages().await;
        }
        let count = match self.settings.idle_timeout {
            None => self.read_or_invalidate().await?,
            Some(limit) => timeout(limit, self.read_or_invalidate()).await.map_err(|_| Error::Idle)??,
        };
        self.read_bytes += count as u64;
        Ok(count > 0)
    }

    /// Reads available bytes, and sends invalidations meanwhile. If the future is dropped, the connection must end.
    async fn read_or_invalidate(&mut self) -> Result<usize, Error> {
        loop {
            tokio::select! {
                biased;
                count = self.stream.read_buf(&mut self.input) => return Ok(count?),
                () = invalidated(&self.invalidations) => {}
            }
            push_invalidations(&self.invalidations, &self.session, &mut self.output);
            self.send_output().await?;
        }
    }

    /// Reads available bytes of a client that has subscribed, which may be silent for as long as it likes. Messages leave meanwhile.
    async fn read_or_send_messages(&mut self) -> Result<bool, Error> {
        loop {
            tokio::select! {
                biased;
                count = self.stream.read_buf(&mut self.input) => {
                    let count = count?;
                    self.read_bytes += count as u64;
                    return Ok(count > 0);
                }
                () = self.client.has_messages() => {}
                () = invalidated(&self.invalidations) => {}
            }
            push_invalidations(&self.invalidations, &self.session, &mut self.output);
            self.send_messages().await?;
        }
    }

    /// Sends the messages that have come for the client. Never called between the replies of a batch.
    async fn send_messages(&mut self) -> Result<(), Error> {
        if !self.session.gets_messages() {
            return Ok(());
        }
        let protocol = Protocol::of(self.session.protocol);
        while let Some(message) = self.client.next_message() {
            match &message {
                Reply::Push(parts) if message.bytes() > OWN_BYTES => self.send_large_message(parts, protocol).await?,
                _ => encode(&message, protocol, &mut self.output),
            }
            // A subscriber that stops reading keeps its buffer, and no limit counts that.
            if self.output.len() >= OWN_BYTES {
                self.send_output().await?;
            }
        }
        if self.output.is_empty() { Ok(()) } else { self.send_output().await }
    }

    /// Sends a message from the bytes that all of its subscribers share, instead of a copy.
    async fn send_large_message(&mut self, parts: &[Reply], protocol: Protocol) -> Result<(), Error> {
        let marker = if protocol == Protocol::of(3) { '>' } else { '*' };
        self.output.extend_from_slice(format!("{marker}{}\r\n", parts.len()).as_bytes());
        for part in parts {
            match part {
                Reply::Bulk(bytes) if bytes.len() > OWN_BYTES => {
                    self.output.extend_from_slice(format!("${}\r\n", bytes.len()).as_bytes());
                    self.send_output().await?;
                    self.client.count_bytes(0, bytes.len() as u64);
                    send_bytes(&mut self.stream, bytes, self.settings.stall_timeout).await?;
                    self.output.extend_from_slice(b"\r\n");
                }
                part => encode(part, protocol, &mut self.output),
            }
        }
        Ok(())
    }

    async fn send_output(&mut self) -> Result<(), Error> {
        self.client.count_bytes(0, self.output.len() as u64);
        self.send().await?;
        self.output.clear();
        self.output.shrink_to(OWN_BYTES);
        Ok(())
    }

    /// Releases the memory of a previous large request.
    fn let_go(&mut self) {
        if self.input.capacity() > OWN_BYTES {
            self.input = BytesMut::from(&self.input[..]);
        }
        self.shares.input.shrink(0);
        self.tell_shares();
    }

    /// Reads more of a large request. The client may occupy the memory only while it keeps sending.
    async fn read_large(&mut self, more: usize) -> Result<bool, Error> {
        let has_space = self.shares.input.hold(self.input.len() + more);
        let limit = self.settings.stall_timeout.or(self.settings.idle_timeout);
        match limit {
            None => has_space.await,
            Some(limit) => timeout(limit, has_space).await.map_err(|_| Error::Excess(Excess::NoSpaceToRead))?,
        }
        self.tell_shares();
        self.input.reserve(more);
        let read = self.stream.read_buf(&mut self.input);
        let count = match limit {
            None => read.await?,
            Some(limit) => {
                let stall_timer = self.stall_timer.get_or_insert_with(|| Box::pin(sleep(limit)));
                tokio::select! {
                    biased;
                    count = read => count?,
                    () = stall_timer => return Err(Error::Excess(Excess::Unfinished)),
                }
            }
        };
        self.came_bytes += count;
        self.read_bytes += count as u64;
        if self.came_bytes >= PROGRESS_BYTES {
            self.be_patient_again();
        }
        Ok(count > 0)
    }

    fn be_patient_again(&mut self) {
        (self.stall_timer, self.came_bytes) = (None, 0);
    }

    fn tell_shares(&mut self) {
        let now = self.shares.input.bytes() + self.shares.output.bytes();
        if now != self.shares.told {
            self.client.count_buffers(self.shares.told, now);
            self.shares.told = now;
        }
    }

    /// Executes complete requests, up to the bounds of a batch.
    fn execute_batch(&mut self) -> Next {
        let input = std::mem::take(&mut self.input);
        let (mut done, mut count, mut next) = (0, 0, Next::Execute);
        let (mut authenticated, mut limits) = (self.session.authenticated, self.limits());
        while !self.batch_is_full(count) && !self.session.closing {
            if authenticated != self.session.authenticated {
                (authenticated, limits) = (self.session.authenticated, self.limits());
            }
            match self.parser.parse(&input[done..], &limits) {
                Ok(Some(length)) => {
                    if count % PREFETCH_EVERY == 0 && done + length < input.len() && !limits.stranger {
                        self.client.prefetch(&mut likely_keys(&input[done..], &limits).take(PREFETCH_EVERY));
                    }
                    self.execute(&input[done..done + length]);
                    if std::mem::take(&mut self.later) {
                        next = Next::Settle;
                        break;
                    }
                    done += length;
                    count += 1;
                }
                Ok(None) => {
                    next = Next::Read;
                    break;
                }
                Err(malformed) => {
                    tracing::debug!(client = self.session.id, %malformed, "closing a connection after a protocol error");
                    self.session.closing = true;
                    errors::push_malformed(&malformed, &mut self.output);
                }
            }
        }
        self.input = input;
        self.input.advance(done);
        self.offered_bytes = self.offered_bytes.saturating_sub(done);
        if done > 0 {
            self.be_patient_again();
        }
        self.client.count_commands(count as u64);
        self.client.worked(&mut self.session);
        next
    }

    /// The first request of the input waits for its primary. The requests behind it are sent after it as they arrive, so
    /// that all of them together take one round trip. False: no more can be sent, and the first request still waits.
    async fn forward_while_waiting(&mut self) -> bool {
        loop {
            self.forward_ahead();
            if !self.session.can_forward_ahead() || !self.reserve_ahead() {
                return false;
            }
            tokio::select! {
                biased;
                () = self.client.wait() => return true,
                count = self.stream.read_buf(&mut self.input) => match count {
                    Ok(count) if count > 0 => self.read_bytes += count as u64,
                    // The end of the stream, or an error, shows again when more is needed.
                    _ => return false,
                },
                () = invalidated(&self.invalidations) => return false,
            }
        }
    }

    /// Offers the session the complete requests that it has not seen yet.
    fn forward_ahead(&mut self) {
        self.read_ahead();
        let (input, limits, mut parser) = (std::mem::take(&mut self.input), self.limits(), Parser::default());
        if !self.session.has_looked_ahead() {
            self.offered_bytes = parser.parse(&input, &limits).ok().flatten().unwrap_or(input.len());
        }
        while let Ok(Some(length)) = parser.parse(&input[self.offered_bytes..], &limits)
            && self.session.forward_ahead(&parser.words(&input[self.offered_bytes..][..length]), self.client.engine())
        {
            self.offered_bytes += length;
        }
        self.input = input;
    }

    /// Makes space for more of a pipeline. False if enough of it has been read.
    fn reserve_ahead(&mut self) -> bool {
        let fits = self.input.len() < AHEAD_BYTES_MAX && self.shares.input.try_hold(self.input.len() + READ_BYTES_MIN);
        self.input.reserve(if fits { READ_BYTES_MIN } else { 0 });
        fits
    }

    /// Takes what the client has sent already, without waiting for more.
    fn read_ahead(&mut self) {
        let mut context = Context::from_waker(Waker::noop());
        while self.reserve_ahead() {
            let read = pin!(self.stream.read_buf(&mut self.input));
            match read.poll(&mut context) {
                Poll::Ready(Ok(count)) if count > 0 => self.read_bytes += count as u64,
                // The end of the stream, or an error, shows again when more is needed.
                _ => break,
            }
        }
        self.tell_shares();
    }

    fn batch_is_full(&self, commands: usize) -> bool {
        commands >= self.settings.pipeline_commands_max
            || self.crowded
            || self.client.is_turn_over()
            || self.output.len() + self.held_bytes >= self.settings.pipeline_bytes_max
    }

    fn limits(&mut self) -> Limits {
        match self.session.authenticated || !self.client.engine().host().password_required() {
            true => self.settings.limits,
            false => Limits::STRANGER,
        }
    }

    fn execute(&mut self, request: &[u8]) {
        let words = self.parser.words(request);
        let Some(name) = words.first() else { return };
        if self.parser.is_line() && is_http(name) {
            tracing::warn!(
                client = self.session.id,
                "HTTP request on the Redis listener: a web page may be trying to send commands"
            );
            self.session.closing = true;
            return;
        }
        let may_defer = !self.session.skip_this;
        let hears_unknown = name.eq_ignore_ascii_case(b"with");
        let (reply, hold) = match self.client.execute(&mut self.session, &words, may_defer) {
            Executed::Reply(reply, hold) => (reply, hold),
            Executed::Deferred => {
                drop(words);
                return self.defer(request.len(), hears_unknown);
            }
            Executed::Waits => {
                self.later = true;
                return;
            }
        };
        let bytes = reply.bytes();
        let has_space = self.shares.output.try_hold(self.output.len() + self.held_bytes + bytes);
        let reads = !has_space && lc_db::find(name).is_some_and(|command| matches!(command.run, lc_db::Run::Read(_)));
        drop(words);
        let reply = if has_space { reply } else { self.without_space(reply, bytes, reads) };
        // Done for each command and not for each batch, because the next command may be `CLIENT LIST`.
        if std::mem::take(&mut self.session.changed) {
            self.describe();
        }
        if bytes > OWN_BYTES && reply.elements() > MANY_ELEMENTS {
            return C::run_blocking(|| self.push(reply, hold, hears_unknown));
        }
        self.push(reply, hold, hears_unknown);
    }

    /// Keeps the place of a reply that another shard will send. The copy of the request counts towards the batch's size.
    #[cold]
    fn defer(&mut self, request_bytes: usize, hears_unknown: bool) {
        let (protocol, receipts) = (Protocol::of(self.session.protocol), self.session.receipts);
        let (at, reply) = (self.output.len(), Reply::Nil);
        self.held.push(Held { at, reply, hold: None, hears_unknown, receipts, protocol, place: None });
        (self.replies, self.held_bytes) = (self.replies + 1, self.held_bytes + request_bytes);
    }

    /// The reply for lack of memory: a small reply unchanged, otherwise an error.
    fn without_space(&mut self, reply: Reply, bytes: usize, only_read: bool) -> Reply {
        if bytes <= OWN_BYTES {
            // A small reply is sent, and there may be memory again by the next batch.
            self.crowded = true;
            return reply;
        }
        self.client.exceeded(Excess::NoSpaceToReply);
        Reply::Error(lc_db::Error::Unavailable(format!(
            "{} of {bytes} bytes: unread replies of other clients fill the buffers (resp.buffers_bytes_max)",
            match only_read {
                true => "there is no buffer space for the reply",
                false => "the command was executed, but there is no buffer space for its reply",
            }
        )))
    }

    /// `hears_unknown`: the client gets [`lc_db::Error::Unknown`] as an error; otherwise its connection ends.
    fn push(&mut self, reply: Reply, hold: Option<C::Hold>, hears_unknown: bool) {
        let skip_this = std::mem::take(&mut self.session.skip_this);
        if std::mem::take(&mut self.session.skip_next) {
            self.session.skip_this = true;
            return;
        }
        // Confirmations of subscriptions are messages rather than replies, and Redis sends them all the same.
        if (skip_this || self.session.silent) && !matches!(reply, Reply::Several(_) | Reply::Push(_)) {
            return;
        }
        if let Reply::Error(error @ lc_db::Error::Unknown(_)) = &reply
            && !hears_unknown
        {
            self.end_unknown(error);
            return;
        }
        let (protocol, receipts) = (Protocol::of(self.session.protocol), self.session.receipts);
        self.replies += if let Reply::Several(replies) = &reply { replies.len() } else { 1 };
        if hold.is_some() {
            self.held_bytes += reply.bytes();
            let place = self.session.tally.current();
            self.held.push(Held { at: self.output.len(), reply, hold, hears_unknown, receipts, protocol, place });
            return;
        }
        if receipts {
            let reply = self.with_receipt(reply, receipts);
            encode(&reply, protocol, &mut self.output);
        } else {
            encode(&reply, protocol, &mut self.output);
        }
    }

    /// Ends the connection, after the replies so far, instead of telling that nobody knows whether a write was done. A Redis server that is lost in the
    /// middle of a write looks the same, so libraries are ready for it, and take an error for a mistake of the program.
    fn end_unknown(&mut self, error: &lc_db::Error) {
        tracing::info!(client = self.session.id, reason = %error, "closing a client connection");
        self.session.closing = true;
    }

    /// The reply, with its receipt beside it if the client asked for receipts.
    fn with_receipt(&mut self, reply: Reply, receipts: bool) -> Reply {
        if !receipts || matches!(reply, Reply::Several(_)) {
            return reply;
        }
        Reply::Array(vec![reply, self.client.engine().receipt().reply()])
    }

    /// Sends the batch's replies, once the writes that they acknowledge are durable.
    async fn answer(&mut self) -> Result<(), Error> {
        if let Err(error) = self.client.sync().await {
            self.retract(&error);
        }
        self.answer_held().await?;
        // In the same packet as the replies, so that a client does not read its cache between a write and its invalidation.
        push_invalidations(&self.invalidations, &self.session, &mut self.output);
        self.tell_shares();
        self.client.count_bytes(std::mem::take(&mut self.read_bytes), self.output.len() as u64);
        self.send().await?;
        self.output.clear();
        self.output.shrink_to(OWN_BYTES);
        self.shares.output.shrink(0);
        self.tell_shares();
        (self.replies, self.held_bytes, self.crowded) = (0, 0, false);
        Ok(())
    }

    /// Sends the output in parts, each within the time limit for a client's progress.
    async fn send(&mut self) -> Result<(), Error> {
        send_bytes(&mut self.stream, &self.output, self.settings.stall_timeout).await
    }

    /// Inserts the replies that waited for other regions at their places, or errors instead of them.
    async fn answer_held(&mut self) -> Result<(), Error> {
        if self.held.is_empty() {
            return Ok(());
        }
        let (before, mut taken) = (std::mem::take(&mut self.output), 0);
        for Held { at, reply, hold, hears_unknown, receipts, protocol, place } in std::mem::take(&mut self.held) {
            let is_deferred = hold.is_none();
            let reply = match hold {
                None => self.client.deferred_reply(&mut self.session).await,
                Some(hold) => match self.client.held(hold).await {
                    Ok(()) => reply,
                    Err(error) => {
                        self.session.tally.fails(place, &error);
                        Reply::Error(error)
                    }
                },
            };
            self.output.extend_from_slice(&before[taken..at]);
            taken = at;
            if let Reply::Error(error @ lc_db::Error::Unknown(_)) = &reply
                && !hears_unknown
            {
                self.end_unknown(error);
                return Ok(());
            }
            let reply = self.with_receipt(reply, receipts);
            encode(&reply, protocol, &mut self.output);
            // The sizes of these replies were unknown when the batch was cut.
            if is_deferred && self.output.len() >= self.settings.pipeline_bytes_max {
                self.send_output().await?;
            }
        }
        self.output.extend_from_slice(&before[taken..]);
        Ok(())
    }

    /// Replaces unsent replies by errors: the writes that they acknowledge did not become durable.
    fn retract(&mut self, error: &lc_db::Error) {
        self.session.tally.retract(error);
        self.output.clear();
        self.held.clear();
        for _ in 0..self.replies {
            errors::push_refusal(error, &mut self.output);
        }
        self.session.closing = true;
    }

    fn describe(&mut self) {
        let session = &self.session;
        let same = self.told.protocol == session.protocol
            && self.told.authenticated == session.authenticated
            && self.told.name == session.name
            && self.told.library == session.library;
        if !same {
            self.client.describe(session);
            self.told = Told {
                name: session.name.clone(),
                library: session.library.clone(),
                protocol: session.protocol,
                authenticated: session.authenticated,
            };
        }
    }
}

impl<S, C: Client> Drop for Conversation<S, C> {
    /// Releases the keys that the connection watched, however it ended.
    fn drop(&mut self) {
        self.client.count_buffers(self.shares.told, 0);
        self.session.end_subscriptions(self.client.engine().host());
        self.session.discard(self.client.engine());
    }
}

/// Resolves once invalidations are pending. The queue wakes the connection's task, so waiting costs one atomic load.
fn invalidated(invalidations: &Invalidations) -> impl Future<Output = ()> {
    poll_fn(|_| if invalidations.is_pending() { Poll::Ready(()) } else { Poll::Pending })
}

#[inline]
fn push_invalidations(invalidations: &Invalidations, session: &Session, output: &mut Vec<u8>) {
    if invalidations.is_pending() {
        let messages = invalidations.take(session.protocol, session.has_subscribed());
        messages.iter().for_each(|message| encode(message, Protocol::of(session.protocol), output));
    }
}

/// Whether a line comes from HTTP: a browser that was tricked into posting commands sends these words first.
fn is_http(name: &[u8]) -> bool {
    name.eq_ignore_ascii_case(b"post") || name.eq_ignore_ascii_case(b"host:")
}

/// Fails if the client takes longer than `stall_timeout` to read a part.
async fn send_bytes(
    stream: &mut (impl AsyncWrite + Unpin),
    bytes: &[u8],
    stall_timeout: Option<Duration>,
) -> Result<(), Error> {
    for part in bytes.chunks(PROGRESS_BYTES) {
        let sent = async {
            stream.write_all(part).await?;
            stream.flush().await
        };
        match stall_timeout {
            None => sent.await?,
            Some(limit) => timeout(limit, sent).await.map_err(|_| Error::Excess(Excess::Unread))??,
        }
    }
    Ok(())
}

/// How long, and how much, a closing connection is still read.
const DRAIN_MAX: Duration = Duration::from_secs(1);
const DRAIN_BYTES_MAX: usize = 16 * 1024 * 1024;
/// The requests of a pipeline whose keys are announced together.
const PREFETCH_EVERY: usize = 16;
/// Bytes that a client must send or take within the time-out. A slower client would occupy memory for nothing.
const PROGRESS_BYTES: usize = 1024 * 1024;
/// Encoding and freeing a reply with more elements takes milliseconds. A few large values are quick.
const MANY_ELEMENTS: usize = 50_000;
/// Parsing more input and checking its keys can take several milliseconds.
const LONG_INPUT_BYTES: usize = 1024 * 1024;
/// Smallest buffer for a read: enough for a pipeline of sixteen small writes.
const READ_BYTES_MIN: usize = 8 * 1024;
/// Largest buffer that is added for one read.
const READ_BYTES_MAX: usize = 4 * 1024 * 1024;
/// How far a pipeline of forwarded commands is read ahead before the first one is answered.
const AHEAD_BYTES_MAX: usize = 256 * 1024;
/// The first write of a batch is synced only after the last turn, so more turns would delay its acknowledgement.
const TURNS_PER_ROUND_TRIP: usize = 8;
/// A yield usually takes a millisecond or two.
const YIELDS_PER_ROUND_TRIP: usize = 64;
