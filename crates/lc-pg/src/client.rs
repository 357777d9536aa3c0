//! A client's stream, divided into messages.

use std::borrow::Cow;
use std::io::{ErrorKind, PipeReader, Read, Write};
use std::sync::Arc;

use bytes::BytesMut;
use lc_sql_types::{Encoding, Error, Result, bail, error};
use pgwire::messages::{DecodeContext, Message, ProtocolVersion};

use crate::replies::Sink;

/// Drivers send bulk inserts as one statement, and `bytea` doubles in text form.
pub(crate) const MESSAGE_BYTES_MAX: usize = 32 << 20;
const BUFFER_BYTES: usize = 64 << 10;

/// What ends a read of an idle [`Stream`] early, as if it had timed out.
#[derive(Clone, Default)]
pub enum Wakeup {
    /// Nothing.
    #[default]
    Never,
    /// The closing of this pipe's other end.
    Closed(Arc<PipeReader>),
    /// The read does not wait at all.
    Now,
}

/// A connection. A read or write that makes no progress for about a second must fail with `WouldBlock` or `TimedOut`;
/// it is then repeated, unless the session has ended.
pub trait Stream: Read + Write {
    /// Whether [`Stream::start_tls`] may be called.
    fn offers_tls(&self) -> bool {
        false
    }

    /// Chooses what else ends the following reads.
    fn set_wakeup(&mut self, _wakeup: Wakeup) {}

    /// Encrypts everything from here on.
    fn start_tls(&mut self) -> std::io::Result<()> {
        Err(ErrorKind::Unsupported.into())
    }

    /// Whether TLS is in use. A client can begin with it, without asking.
    fn is_encrypted(&self) -> bool {
        false
    }

    /// The hash of the server's certificate, to which SCRAM can bind the sign-in.
    fn end_point(&self) -> Option<&[u8]> {
        None
    }
}

/// The bytes that have been received and not yet handled.
pub(crate) struct Input {
    buffer: Vec<u8>,
    start: usize,
    end: usize,
}

impl Input {
    pub fn new() -> Input {
        Input { buffer: vec![0; BUFFER_BYTES], start: 0, end: 0 }
    }

    pub fn bytes(&self) -> &[u8] {
        &self.buffer[self.start..self.end]
    }

    pub fn consume(&mut self, count: usize) {
        self.start += count;
    }

    /// Takes back bytes that were consumed since the last [`Input::receive`].
    pub fn rewind(&mut self, count: usize) {
        self.start -= count;
    }

    /// Reads once. Returns false after the stream's timeout.
    pub fn receive(&mut self, stream: &mut dyn Stream) -> Result<bool> {
        if self.start > 0 {
            self.buffer.copy_within(self.start..self.end, 0);
            (self.start, self.end) = (0, self.end - self.start);
        }
        if self.end == self.buffer.len() {
            self.buffer.resize(2 * self.end, 0);
        } else if self.end == 0 && self.buffer.len() > BUFFER_BYTES {
            *self = Input::new();
        }
        let count = progress(stream.read(&mut self.buffer[self.end..]))?;
        self.end += count;
        Ok(count > 0)
    }
}

impl Sink for &mut dyn Stream {
    fn deliver(&mut self, mut bytes: &[u8], gives_up: &dyn Fn() -> bool) -> Result<()> {
        loop {
            let count = progress(if bytes.is_empty() { self.flush().map(|()| 1) } else { self.write(bytes) })?;
            match bytes.get(count..) {
                None => return Ok(()),
                Some(_) if count == 0 && gives_up() => return Err(disconnected()),
                Some(rest) => bytes = rest,
            }
        }
    }
}

/// The bytes that were read or written, or 0 after a timeout.
fn progress(outcome: std::io::Result<usize>) -> Result<usize> {
    match outcome.map_err(|error| error.kind()) {
        Err(ErrorKind::WouldBlock | ErrorKind::TimedOut | ErrorKind::Interrupted) => Ok(0),
        Ok(0) | Err(_) => Err(disconnected()),
        Ok(count) => Ok(count),
    }
}

pub(crate) fn disconnected() -> Error {
    error!(CONNECTION_FAILURE, "connection to client lost")
}

/// The first message in `bytes`, if it is complete.
pub(crate) fn first_message(bytes: &[u8]) -> Result<Option<&[u8]>> {
    framed(bytes, 1, MESSAGE_BYTES_MAX)
}

/// Like [`first_message`], for one whose length stands at `offset`.
pub(crate) fn framed(bytes: &[u8], offset: usize, bytes_max: usize) -> Result<Option<&[u8]>> {
    let Some(length) = bytes.get(offset..).and_then(<[u8]>::first_chunk) else { return Ok(None) };
    let length = u32::from_be_bytes(*length) as usize;
    if !(4..=bytes_max).contains(&length) {
        bail!(PROTOCOL_VIOLATION, "invalid message length {length}; the limit is {bytes_max} bytes");
    }
    Ok(bytes.get(..offset + length))
}

/// Checks the names and the statement in a message, and converts them to UTF-8. Values stay as they are.
pub(crate) fn in_utf8(message: &[u8], encoding: Encoding) -> Result<Cow<'_, [u8]>> {
    let (start, strings) = match message[0] {
        b'Q' | b'E' | b'f' => (5, 1),
        b'P' | b'B' => (5, 2),
        b'D' | b'C' => (6, 1),
        _ => return Ok(message.into()),
    };
    let (head, mut rest) = message.split_at(start.min(message.len()));
    let mut converted = encoding.needs_conversion().then(|| head.to_vec());
    for _ in 0..strings {
        let Some(length) = rest.iter().position(|byte| *byte == 0) else { break };
        let text = encoding.decode(&rest[..length])?;
        converted.iter_mut().for_each(|bytes| bytes.extend(text.bytes().chain([0])));
        rest = &rest[length + 1..];
    }
    let Some(mut bytes) = converted else { return Ok(message.into()) };
    bytes.extend_from_slice(rest);
    let length = bytes.len() as u32 - 1;
    bytes[1..5].copy_from_slice(&length.to_be_bytes());
    Ok(bytes.into())
}

/// Decodes one complete message.
pub(crate) fn decode<M: Message>(message: &[u8]) -> Result<M> {
    // pgwire replaces invalid UTF-8 and accepts missing terminators and extra bytes, which changes the length.
    let decoded = M::decode(&mut BytesMut::from(message), &DecodeContext::new(ProtocolVersion::PROTOCOL3_0));
    let is_exact = |it: &M| it.message_length() + usize::from(M::message_type().is_some()) == message.len();
    decoded.ok().flatten().filter(is_exact).ok_or_else(|| error!(PROTOCOL_VIOLATION, "invalid message format"))
}

impl Stream for std::net::TcpStream {}

impl Stream for std::os::unix::net::UnixStream {}
