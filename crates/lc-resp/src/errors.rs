//! Errors of this listener, and the only place where a refused command becomes `-CODE text`.

use std::io;
use std::net::SocketAddr;

use crate::Excess;

/// Writes a refused command's error reply.
///
/// Its code and text are those of `lc_db::Error::line`: clients match on the code, people read the text.
pub(crate) fn push_refusal(error: &lc_db::Error, out: &mut Vec<u8>) {
    push(&error.line(), out);
}

/// Writes the error reply for bytes that cannot be parsed; the connection is closed after it.
pub(crate) fn push_malformed(malformed: &Malformed, out: &mut Vec<u8>) {
    push_line("ERR", &format!("Protocol error: {malformed}"), out);
}

/// Writes the error reply for a connection beyond the limit.
pub(crate) fn push_full(out: &mut Vec<u8>) {
    push_line("ERR", "max number of clients reached", out);
}

fn push_line(code: &str, text: &str, out: &mut Vec<u8>) {
    push(&format!("{code} {text}"), out);
}

fn push(line: &str, out: &mut Vec<u8>) {
    out.push(b'-');
    // A line break in the text would end the reply early, and the rest would be read as another reply.
    out.extend(line.bytes().map(|byte| if byte.is_ascii_control() { b' ' } else { byte }));
    out.extend_from_slice(b"\r\n");
}

/// Bytes that are no request. The connection has to end, because the beginning of the next request is unknown.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum Malformed {
    /// A line without an end within the bound.
    #[error("too big inline request")]
    LongLine,
    /// A quote that is never closed, or a word that continues after its closing quote.
    #[error("unbalanced quotes in request")]
    Quotes,
    /// An invalid number after `*`.
    #[error("invalid multibulk length")]
    WordCount,
    /// Too many words from a client that has not authenticated.
    #[error("unauthenticated multibulk length")]
    StrangerWordCount,
    /// Another byte in place of `$`.
    #[error("expected '$', got '{}'", char::from(*.0))]
    NotBulk(u8),
    /// An invalid number after `$`.
    #[error("invalid bulk length")]
    WordLength,
    /// Too large a word from a client that has not authenticated.
    #[error("unauthenticated bulk length")]
    StrangerWordLength,
    /// A bulk string that is longer than its stated length.
    #[error("bulk string is longer than its length says")]
    NoLineEnd,
    /// The words of a request are too large together.
    #[error("request of more than {0} bytes")]
    LongRequest(usize),
}

/// Why the listener could not open, or why a connection ended early.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The listener cannot listen on the address.
    #[error("listen on {address}: {source}")]
    Listen {
        /// The address.
        address: SocketAddr,
        /// The cause.
        source: io::Error,
    },
    /// The client closed the connection, or reading or writing failed.
    #[error("connection: {0}")]
    Connection(#[from] io::Error),
    /// The client sent no request for too long.
    #[error("idle for longer than the timeout")]
    Idle,
    /// The client exceeded a bound, so the connection had to be closed.
    #[error("{0}")]
    Excess(Excess),
}

impl Error {
    /// How the caller can recover.
    pub fn fault(&self) -> lc_core::Fault {
        match self {
            Error::Listen { .. } => lc_core::Fault::Stop,
            Error::Connection(_) | Error::Idle | Error::Excess(_) => lc_core::Fault::Caller,
        }
    }
}
