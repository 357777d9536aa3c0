//! The bytes of one connection in PostgreSQL's protocol, served by a new server in memory.

use std::io::{Cursor, Read, Write};
use std::sync::mpsc;
use std::time::Duration;

use lc_env::{RealClock, SeededRandom};
use lc_pg::{MemoryServer, Stream};
use lc_sql::{DatabaseChange, Host};

/// Version 3.0, for the server's only user and database.
pub const STARTUP: &[u8] = b"\0\0\0\x28\0\x03\0\0user\0default\0database\0postgres\0\0";

/// A valid statement can sleep or compute for ever. It is a finding only if it outlives the end of its session.
const SESSION_TIME_MAX: Duration = Duration::from_millis(500);
const STATEMENT_MEMORY_BYTES: usize = 8 << 20;
/// Small and odd, so that messages arrive in pieces.
const READ_BYTES_MAX: usize = 61;

/// The session ends, its replies are complete messages, and none reports an internal error.
pub fn run(data: &[u8]) {
    errors(data, SESSION_TIME_MAX);
}

/// Like [`run`]; returns the errors that the client received.
pub fn errors(data: &[u8], time_max: Duration) -> Vec<String> {
    let server = MemoryServer::new(RealClock::new(), SeededRandom::new(1), STATEMENT_MEMORY_BYTES);
    let mut client = Client { requests: Cursor::new(data.to_vec()), ..Client::default() };
    let (mut served, (done, ended)) = (server.clone(), mpsc::sync_channel(1));
    let session = lc_env::spawn_thread_with_stack("sql", lc_sql::STACK_BYTES, move || {
        lc_pg::serve(&mut client, &mut served);
        done.send(()).expect("the receiver outlives the thread");
        client
    });
    if ended.recv_timeout(time_max).is_err() {
        server.change_database("postgres", DatabaseChange::Drop { ends_sessions: true }).expect("end the session");
    }
    let client = session.expect("start a thread").join().expect("the session ends without a panic");
    assert!(client.replies.is_empty(), "the last reply is incomplete");
    client.errors
}

/// A message with its length.
pub fn message(kind: u8, body: &[u8]) -> Vec<u8> {
    [&[kind][..], &(body.len() as u32 + 4).to_be_bytes(), body].concat()
}

#[derive(Default)]
struct Client {
    requests: Cursor<Vec<u8>>,
    /// The bytes after the last complete message.
    replies: Vec<u8>,
    has_messages: bool,
    errors: Vec<String>,
}

impl Stream for Client {}

impl Read for Client {
    fn read(&mut self, into: &mut [u8]) -> std::io::Result<usize> {
        let count = into.len().min(READ_BYTES_MAX);
        self.requests.read(&mut into[..count])
    }
}

impl Write for Client {
    fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
        self.replies.extend_from_slice(bytes);
        // Before the first message, a single `N` declines encryption.
        let mut at = self.replies.iter().take_while(|&&byte| !self.has_messages && byte == b'N').count();
        while let Some(&[kind, a, b, c, d]) = self.replies[at..].first_chunk() {
            let end = at + 1 + u32::from_be_bytes([a, b, c, d]) as usize;
            let Some(body) = self.replies.get(at + 5..end) else { break };
            if kind == b'E' {
                let error = std::str::from_utf8(body).expect("an error is UTF-8");
                assert!(!error.contains("\0CXX"), "an internal error: {error:?}");
                self.errors.push(error.to_owned());
            }
            (at, self.has_messages) = (end, true);
        }
        self.replies.drain(..at);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> std::io::Result<()> {
        Ok(())
    }
}
