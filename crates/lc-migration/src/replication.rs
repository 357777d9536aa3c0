//! The replica's side of Redis' replication protocol: `PSYNC`, the snapshot, the stream and its acknowledgements.

use std::fs::File;
use std::io::{self, Write};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::io::AsyncWriteExt;
use tokio::sync::Notify;
use tokio::task::JoinHandle;

use super::checkpoint::Position;
use super::connection::{Server, Socket, exchange, receive};
use super::fatal;
use super::resp::{Parser, Pipeline};
use super::spool::{self, Spool};

/// The commands that a source has executed, in order. A task of its own receives them.
pub(super) struct Feed {
    shared: Arc<Shared>,
    receiver: JoinHandle<io::Error>,
    parser: Parser,
    first_offset: u64,
}

struct Shared {
    spool: Mutex<Spool>,
    arrived: Notify,
    applied: AtomicU64,
}

/// The beginning of a replication.
pub(super) struct Started {
    pub position: Position,
    /// `None` if the source continues from the requested position.
    pub snapshot: Option<File>,
    pub feed: Feed,
}

/// Asks to continue from a position; the source may send a snapshot instead. `progress` gets the snapshot's size so far.
/// The inner error is the reply of a source that refuses replication.
pub(super) async fn start(
    server: &Server,
    from: Option<Position>,
    directory: &Path,
    progress: &dyn Fn(u64),
) -> io::Result<Result<Started, String>> {
    let mut socket = server.open().await?;
    // Valkey sends its own RDB version only to a replica that is new enough. Redis refuses that option, which is fine.
    let mut abilities = Pipeline::of(&[b"REPLCONF", b"capa", b"eof", b"capa", b"psync2"]);
    exchange(&mut socket, abilities.push(&[b"REPLCONF", b"version", b"9.0.0"])).await?;
    let (id, next) = from.as_ref().map_or(("?", -1), |from| (from.replication_id.as_str(), from.offset as i64 + 1));
    send(&mut socket, &[b"PSYNC", id.as_bytes(), next.to_string().as_bytes()]).await?;
    let mut link = Link { socket, buffer: Vec::with_capacity(RECEIVE_BYTES) };
    let (answer, new_file) = (link.line().await?, || tempfile::tempfile_in(directory).map_err(spool::failure));
    let (position, snapshot) = match (&answer.split(' ').collect::<Vec<_>>()[..], from) {
        (["+CONTINUE"], Some(from)) => (from, None),
        (["+CONTINUE", id], Some(from)) => (Position { replication_id: (*id).to_owned(), ..from }, None),
        (["+FULLRESYNC", id, offset], _) => {
            let offset = offset.parse().map_err(|_| fatal(format!("PSYNC: {answer}")))?;
            let mut file = new_file()?;
            link.download(&mut file, progress).await?;
            (Position { replication_id: (*id).to_owned(), offset, database: 0 }, Some(file))
        }
        (["-LOADING" | "-NOMASTERLINK" | "-BUSY", ..], _) => return Err(io::Error::other(answer.clone())),
        _ => return Ok(Err(answer.trim_start_matches('-').to_owned())),
    };
    let spool = Mutex::new(Spool::new(new_file()?));
    let shared = Arc::new(Shared { spool, arrived: Notify::new(), applied: position.offset.into() });
    let receiver = tokio::spawn(link.run(shared.clone()));
    let feed = Feed { shared, receiver, parser: Parser::default(), first_offset: position.offset };
    Ok(Ok(Started { position, snapshot, feed }))
}

async fn send(socket: &mut (impl AsyncWriteExt + Unpin), words: &[&[u8]]) -> io::Result<()> {
    socket.write_all(&Pipeline::of(words).bytes).await?;
    socket.flush().await
}

struct Link {
    socket: Box<dyn Socket>,
    buffer: Vec<u8>,
}

impl Link {
    /// The next line that is not empty.
    async fn line(&mut self) -> io::Result<String> {
        loop {
            match self.buffer.iter().position(|&byte| byte == b'\n') {
                Some(end) => {
                    let line = String::from_utf8_lossy(self.buffer[..end].trim_ascii()).into_owned();
                    self.buffer.drain(..=end);
                    if !line.is_empty() {
                        return Ok(line);
                    }
                }
                None if self.buffer.len() >= RECEIVE_BYTES => return Err(fatal("PSYNC: the reply is too long")),
                None => receive(&mut self.socket, &mut self.buffer).await?,
            }
        }
    }

    /// A snapshot has its length before it, or a random mark before and after it. No stream follows the mark until the
    /// first acknowledgement.
    async fn download(&mut self, file: &mut File, progress: &dyn Fn(u64)) -> io::Result<()> {
        let header = self.line().await?;
        let mark = header.strip_prefix("$EOF:").map(str::as_bytes);
        let length = header.strip_prefix('$').and_then(|length| length.parse::<u64>().ok());
        let mut written = 0;
        loop {
            let (count, is_last) = match (mark, length) {
                (Some(mark), _) => (self.buffer.len().saturating_sub(mark.len()), self.buffer.ends_with(mark)),
                (_, Some(length)) if length - written <= self.buffer.len() as u64 => {
                    ((length - written) as usize, true)
                }
                (_, Some(_)) => (self.buffer.len(), false),
                _ => return Err(io::Error::other(format!("the source sent no snapshot ({header})"))),
            };
            file.write_all(&self.buffer[..count]).map_err(spool::failure)?;
            written += count as u64;
            progress(written);
            if is_last {
                self.buffer.drain(..count + mark.map_or(0, <[u8]>::len));
                return Ok(());
            }
            self.buffer.drain(..count);
            receive(&mut self.socket, &mut self.buffer).await?;
        }
    }

    /// Spools the stream and acknowledges what is applied, until the connection fails.
    async fn run(self, shared: Arc<Shared>) -> io::Error {
        let ((mut reader, mut writer), mut buffer) = (tokio::io::split(self.socket), self.buffer);
        let read = async {
            loop {
                let pushed = shared.spool.lock().push(&buffer);
                buffer.clear();
                shared.arrived.notify_one();
                if let Err(error) = pushed {
                    return error;
                }
                if let Err(error) = receive(&mut reader, &mut buffer).await {
                    return error;
                }
            }
        };
        let acknowledge = async {
            loop {
                let applied = shared.applied.load(Ordering::Relaxed).to_string();
                if let Err(error) = send(&mut writer, &[b"REPLCONF", b"ACK", applied.as_bytes()]).await {
                    return error;
                }
                tokio::time::sleep(ACKNOWLEDGE_EVERY).await;
            }
        };
        tokio::select! {
            error = read => error,
            error = acknowledge => error,
        }
    }
}

impl Feed {
    /// The next command that has arrived, with the offset of its end.
    pub(super) fn try_next(&mut self) -> io::Result<Option<(Vec<Vec<u8>>, u64)>> {
        loop {
            if let Some(command) = self.parser.next_reply()? {
                return Ok(Some((command.into_texts(), self.first_offset + self.parser.parsed)));
            }
            if !self.shared.spool.lock().pop_into(self.parser.buffer())? {
                return Ok(None);
            }
        }
    }

    /// Waits until more bytes may have arrived. After an error the feed must not be used again.
    pub(super) async fn wait(&mut self) -> io::Result<()> {
        tokio::select! {
            biased;
            () = self.shared.arrived.notified() => Ok(()),
            ended = &mut self.receiver => Err(ended.unwrap_or_else(io::Error::other)),
        }
    }

    /// Tells the source, whose `WAIT` and `INFO replication` then show it.
    pub(super) fn acknowledge(&self, offset: u64) {
        self.shared.applied.store(offset, Ordering::Relaxed);
    }
}

impl Drop for Feed {
    fn drop(&mut self) {
        self.receiver.abort();
    }
}

const RECEIVE_BYTES: usize = 256 << 10;
const ACKNOWLEDGE_EVERY: Duration = Duration::from_millis(100);
