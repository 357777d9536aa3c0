//! A connection to a Redis, Valkey or Lightcone server that reconnects and retries.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::time::Duration;
use std::{fmt, io};

use lc_env::{Clock, RealClock};
use lc_net::VisitorTls;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpStream;

use super::databases::Databases;
use super::resp::{Parser, Pipeline, Reply};
use super::{BATCH_BYTES, BATCH_LENGTH, Key, fatal, is_fatal};
use crate::Error;

/// TCP, with or without TLS.
pub(super) trait Socket: AsyncRead + AsyncWrite + Unpin + Send {}

impl<S: AsyncRead + AsyncWrite + Unpin + Send> Socket for S {}

/// A server, and how to sign in to it.
#[derive(Clone)]
pub(super) struct Server {
    pub host: String,
    pub port: u16,
    user: Option<String>,
    password: Option<String>,
    /// With the host name of the URL.
    tls: Option<(VisitorTls, String)>,
    retry_for: Duration,
    /// The databases that are imported into this Lightcone node.
    pub databases: Databases,
    /// Whether writes to this Lightcone node wait for a majority of the regions. Clones share it.
    pub waits_for_majority: Arc<AtomicBool>,
    /// How far its clock is known to be ahead of this machine's. Clones share it.
    clock_offset_ms: Arc<AtomicI64>,
}

impl Server {
    /// `option` is `--from` or `--to`.
    pub(super) fn parse(
        (option, url): (&str, &str),
        password_file: Option<&Path>,
        authority: Option<&Path>,
        retry_for_ms: u64,
    ) -> Result<Server, Error> {
        let usage = |why: String| Error::Usage(format!("{option}: {why}"));
        let shape = || usage("expected redis://[USER@]HOST:PORT or rediss://[USER@]HOST:PORT".to_owned());
        let (tls, rest) = match (url.split_once("://"), authority) {
            (Some(("redis", rest)), None) => (None, rest),
            (Some(("rediss", rest)), Some(authority)) => {
                (Some(VisitorTls::load(authority).map_err(|error| Error::Failed(error.to_string()))?), rest)
            }
            (Some(("redis" | "rediss", _)), _) => {
                return Err(usage(format!("rediss:// and {option}-authority need each other")));
            }
            _ => return Err(shape()),
        };
        let (user, address) = rest.rsplit_once('@').map_or((None, rest), |(user, address)| (Some(user), address));
        if user.is_some_and(|user| user.contains(':') || password_file.is_none()) {
            return Err(usage(format!("give the password with {option}-password-file")));
        }
        let (address, database) = address.split_once('/').unwrap_or((address, ""));
        if !matches!(database, "" | "0") {
            return Err(usage(
                "all databases are copied, unless an import has --database; end the URL after the port".to_owned(),
            ));
        }
        let (host, port) = address.rsplit_once(':').ok_or_else(shape)?;
        let unreadable = |error| Error::Failed(format!("read {option}-password-file: {error}"));
        let read = |path| lc_env::read_first_line(path).map_err(unreadable);
        let host = Some(host.trim_matches(['[', ']'])).filter(|host| !host.is_empty()).ok_or_else(shape)?;
        Ok(Server {
            host: host.to_owned(),
            port: port.parse().map_err(|_| shape())?,
            user: user.map(str::to_owned),
            password: password_file.map(read).transpose()?,
            tls: tls.map(|tls| (tls, host.to_owned())),
            retry_for: Duration::from_millis(retry_for_ms),
            databases: Databases::default(),
            waits_for_majority: Arc::default(),
            clock_offset_ms: Arc::default(),
        })
    }

    /// Opens a connection and signs in.
    pub(super) async fn open(&self) -> io::Result<Box<dyn Socket>> {
        let connect_tcp = async || {
            let tcp = TcpStream::connect((self.host.as_str(), self.port)).await?;
            tcp.set_nodelay(true).map(|()| tcp)
        };
        let connect = async {
            let tcp = connect_tcp().await?;
            io::Result::<Box<dyn Socket>>::Ok(match &self.tls {
                None => Box::new(tcp),
                Some((tls, named)) => match tls.connect(&self.host, tcp).await {
                    // A hosted cluster announces its masters' addresses, but its certificate has only its name.
                    Err(error) if error.kind() == io::ErrorKind::InvalidData && *named != self.host => {
                        Box::new(tls.connect(named, connect_tcp().await?).await?)
                    }
                    connected => Box::new(connected?),
                },
            })
        };
        let mut socket = tokio::time::timeout(CONNECT_TIMEOUT, connect).await??;
        let greeting = match (&self.user, &self.password) {
            (Some(user), Some(password)) => Pipeline::of(&[b"AUTH", user.as_bytes(), password.as_bytes()]),
            (None, Some(password)) => Pipeline::of(&[b"AUTH", password.as_bytes()]),
            (_, None) => Pipeline::of(&[b"PING"]),
        };
        match exchange(&mut socket, &greeting).await?.pop() {
            Some(reply) if reply.is_temporary() => return Err(io::Error::other(reply.error().unwrap_or_default())),
            Some(Reply::Error(error)) => return Err(fatal(format!("{error} (check the user and the password file)"))),
            _ => {}
        }
        if self.waits_for_majority.load(Ordering::Relaxed)
            && let Some(Reply::Error(error)) =
                exchange(&mut socket, &Pipeline::of(&[b"SESSION", b"ACK", b"majority"])).await?.pop()
        {
            return Err(fatal(error));
        }
        Ok(socket)
    }

    /// The server's time, once [`Connection::read_clock`] has run.
    pub(super) fn now_ms(&self) -> u64 {
        RealClock::default().wall_ms().saturating_add_signed(self.clock_offset_ms.load(Ordering::Relaxed))
    }

    pub(super) fn pipeline(&self) -> Pipeline {
        Pipeline::renumbering(&self.databases)
    }

    pub(super) fn retries(&self) -> Retries {
        Retries { clock: RealClock::default(), first_failure: None, limit: self.retry_for }
    }

    /// Adds the server's address to an error.
    pub(super) fn failure(&self, error: &dyn fmt::Display) -> io::Error {
        fatal(format!("{self}: {error}"))
    }
}

impl fmt::Display for Server {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.host, self.port)
    }
}

/// The time for which an operation is retried.
pub(super) struct Retries {
    clock: RealClock,
    first_failure: Option<Duration>,
    limit: Duration,
}

impl Retries {
    /// Waits before the next attempt, or returns the error if there is to be none.
    pub(super) async fn after(&mut self, server: &Server, error: io::Error) -> io::Result<()> {
        let now = self.clock.monotonic();
        if is_fatal(&error) {
            return Err(server.failure(&error));
        }
        if self.first_failure.is_none() {
            eprintln!("{server}: {error}; retrying");
        }
        if now - *self.first_failure.get_or_insert(now) >= self.limit {
            return Err(server.failure(&format_args!("{error}; gave up after {} s", self.limit.as_secs())));
        }
        tokio::time::sleep(RETRY_PAUSE).await;
        Ok(())
    }
}

/// Sends a pipeline while it reads the replies, because a server stops reading once its replies back up.
pub(super) async fn exchange(socket: &mut Box<dyn Socket>, pipeline: &Pipeline) -> io::Result<Vec<Reply>> {
    let (mut reader, mut writer) = tokio::io::split(socket);
    let write = async {
        writer.write_all(&pipeline.bytes).await?;
        writer.flush().await
    };
    let read = async {
        let (mut parser, mut replies) = (Parser::default(), Vec::new());
        for &is_select in &pipeline.is_select {
            let reply = loop {
                match parser.next_reply()? {
                    Some(reply) => break reply,
                    None => receive(&mut reader, parser.buffer()).await?,
                }
            };
            match reply.error().filter(|_| is_select) {
                Some(error) if reply.is_temporary() => return Err(io::Error::other(error)),
                Some(error) => return Err(fatal(format!("SELECT: {error}"))),
                None => replies.extend((!is_select).then_some(reply)),
            }
        }
        Ok(replies)
    };
    tokio::try_join!(write, read).map(|((), replies)| replies)
}

/// Appends at least one byte to the buffer.
pub(super) async fn receive(reader: &mut (impl AsyncRead + Unpin), buffer: &mut Vec<u8>) -> io::Result<()> {
    match tokio::time::timeout(SILENCE_MAX, reader.read_buf(buffer)).await {
        Ok(Ok(0)) => Err(io::Error::other("the server closed the connection")),
        Ok(outcome) => outcome.map(drop),
        Err(_) => Err(io::Error::other("the server does not respond")),
    }
}

/// A connection that is opened when it is needed. A call whose future is dropped closes it.
pub(super) struct Connection {
    pub server: Server,
    socket: Option<Box<dyn Socket>>,
    /// The bytes of replies since the last page of a scan.
    received: usize,
    /// How often it was opened.
    pub openings: u64,
}

impl Connection {
    pub(super) fn to(server: &Server) -> Connection {
        Connection { server: server.clone(), socket: None, received: 0, openings: 0 }
    }

    /// Sends a pipeline once.
    pub(super) async fn try_send(&mut self, pipeline: &Pipeline) -> io::Result<Vec<Reply>> {
        let mut socket = match self.socket.take() {
            Some(socket) => socket,
            None => self.server.open().await.inspect(|_| self.openings += 1)?,
        };
        let replies = exchange(&mut socket, pipeline).await?;
        self.socket = Some(socket);
        self.received += replies.iter().map(Reply::bytes).sum::<usize>();
        Ok(replies)
    }

    /// Sends a pipeline that is safe to repeat, until no reply is a temporary error.
    pub(super) async fn send(&mut self, pipeline: &Pipeline) -> io::Result<Vec<Reply>> {
        let mut retries = self.server.retries();
        loop {
            let error = match self.try_send(pipeline).await {
                Ok(replies) => match replies.iter().find(|reply| reply.is_temporary()).and_then(Reply::error) {
                    Some(error) => io::Error::other(error),
                    None => return Ok(replies),
                },
                Err(error) => error,
            };
            retries.after(&self.server, error).await?;
        }
    }

    /// Sends one command; the reply may be an error.
    pub(super) async fn ask(&mut self, words: &[&[u8]]) -> io::Result<Reply> {
        Ok(self.send(&Pipeline::of(words)).await?.pop().unwrap_or(Reply::Nil))
    }

    /// Sends one command that must succeed.
    pub(super) async fn call(&mut self, words: &[&[u8]]) -> io::Result<Reply> {
        match self.ask(words).await? {
            Reply::Error(error) => Err(self.server.failure(&format_args!("{}: {error}", words[0].escape_ascii()))),
            reply => Ok(reply),
        }
    }

    /// The fields of a section of `INFO`.
    pub(super) async fn info(&mut self, section: &str) -> io::Result<Vec<(String, String)>> {
        let reply = self.call(&[b"INFO", section.as_bytes()]).await?;
        let text = String::from_utf8_lossy(reply.text());
        Ok(text.lines().filter_map(|line| line.split_once(':')).map(|(a, b)| (a.to_owned(), b.to_owned())).collect())
    }

    /// Measures the server's clock, so that a wrong clock on this machine expires no key.
    pub(super) async fn read_clock(&mut self) -> io::Result<()> {
        let local_ms = || RealClock::default().wall_ms() as i64;
        let (before_ms, fields, after_ms) = (local_ms(), self.info("server").await?, local_ms());
        let time_us = fields.iter().find(|it| it.0 == "server_time_usec").and_then(|it| it.1.parse::<i64>().ok());
        let time_ms = time_us.map_or(after_ms, |time_us| time_us / 1000);
        self.server.clock_offset_ms.store(time_ms - time_ms.max(before_ms).min(after_ms), Ordering::Relaxed);
        Ok(())
    }

    /// The keys that the server may have, and those that it lacks.
    pub(super) async fn partition_existing(&mut self, keys: Vec<Key>) -> io::Result<(Vec<Key>, Vec<Key>)> {
        let mut pipeline = self.server.pipeline();
        keys.iter().for_each(|key| _ = pipeline.select(key.database).push(&[b"EXISTS", &key.name]));
        let mut replies = self.send(&pipeline).await?.into_iter();
        Ok(keys.into_iter().partition(|_| replies.next() != Some(Reply::Int(0))))
    }

    /// How many keys fit into a batch, if they are like the `count` keys that were read since the last call.
    pub(super) fn fitting(&mut self, count: usize) -> usize {
        (count * BATCH_BYTES / std::mem::take(&mut self.received).max(1)).clamp(1, BATCH_LENGTH)
    }

    /// The next keys of a scan; `None` at its end. Pages shrink if the values that were read of the last one were large.
    pub(super) async fn scan(&mut self, scan: &mut Scan) -> io::Result<Option<Vec<Key>>> {
        let Some(&database) = scan.databases.last() else { return Ok(None) };
        scan.count = self.fitting(scan.count).min(2 * scan.count);
        let (cursor, count, mut pipeline) = (scan.cursor.to_string(), scan.count.to_string(), self.server.pipeline());
        pipeline.select(database).push(&[b"SCAN", cursor.as_bytes(), b"COUNT", count.as_bytes()]);
        let reply = self.send(&pipeline).await?.pop().unwrap_or(Reply::Nil);
        let failure = || self.server.failure(&format_args!("SCAN: {}", reply.error().unwrap_or("unexpected reply")));
        let [cursor, keys] = reply.items() else { return Err(failure()) };
        scan.cursor = String::from_utf8_lossy(cursor.text()).parse().map_err(|_| failure())?;
        if scan.cursor == 0 {
            scan.databases.pop();
        }
        Ok(Some(keys.items().iter().map(|name| Key { database, name: name.text().to_vec() }).collect()))
    }

    /// The code of each function library; none if the server has no functions.
    pub(super) async fn libraries(&mut self) -> io::Result<Vec<Vec<u8>>> {
        Ok(self.named_libraries().await?.into_iter().map(|(_, code)| code).collect())
    }

    /// The name and the code of each function library.
    pub(super) async fn named_libraries(&mut self) -> io::Result<Vec<(Vec<u8>, Vec<u8>)>> {
        let reply = self.ask(&[b"FUNCTION", b"LIST", b"WITHCODE"]).await?;
        if let Some(error) = reply.error().filter(|error| !error.contains("unknown command")) {
            return Err(self.server.failure(&format_args!("FUNCTION LIST: {error}")));
        }
        let field = |library: &Reply, name: &str| {
            let mut pairs = library.items().as_chunks::<2>().0.iter();
            pairs.find(|pair| pair[0].text() == name.as_bytes()).map(|pair| pair[1].text().to_vec())
        };
        Ok(reply.items().iter().filter_map(|it| field(it, "library_name").zip(field(it, "library_code"))).collect())
    }
}

/// The position of a scan over several databases.
pub(super) struct Scan {
    databases: Vec<u64>,
    cursor: u64,
    count: usize,
}

impl Scan {
    pub(super) fn of(databases: impl DoubleEndedIterator<Item = u64>) -> Scan {
        Scan { databases: databases.rev().collect(), cursor: 0, count: 4 }
    }
}

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// Redis' default for `repl-timeout`. A master sends a `PING` every 10 s.
const SILENCE_MAX: Duration = Duration::from_secs(60);
const RETRY_PAUSE: Duration = Duration::from_millis(250);
