//! The messages to a client, collected until it waits for them or a page is full.

use std::sync::Arc;

use bytes::{BufMut, BytesMut};
use lc_sql::{Formats, Notification, Output, Process, ResultColumn};
use lc_sql_types::{Encoding, Error, Result};
use pgwire::messages::Message;
use pgwire::messages::copy::{CopyDone, CopyInResponse, CopyOutResponse};

use crate::client::disconnected;

const PAGE_BYTES: usize = 64 << 10;
/// An error may quote a value of any length.
const FIELD_LETTERS_MAX: usize = 2000;

/// The client's stream, or the channel to its node.
pub(crate) trait Sink {
    /// Blocks while the receiver is behind, until `gives_up` returns true.
    fn deliver(&mut self, bytes: &[u8], gives_up: &dyn Fn() -> bool) -> Result<()>;
}

pub(crate) struct Replies<S> {
    pub buffer: BytesMut,
    pub sink: S,
    /// Set by every flush; the user resets it.
    pub has_flushed: bool,
    /// A position in the buffer. A flush clears it.
    pub mark: Option<usize>,
    /// The session, once there is one. Ending it also ends a wait for the client.
    pub process: Option<Arc<Process>>,
    /// After a failed write, the stream may end inside a message.
    pub is_broken: bool,
    /// For names and messages. pgwire writes only UTF-8, so the replies that have them are written here.
    pub encoding: Encoding,
}

impl<S: Sink> Replies<S> {
    pub fn new(sink: S) -> Replies<S> {
        Replies {
            buffer: BytesMut::new(),
            sink,
            has_flushed: false,
            mark: None,
            process: None,
            is_broken: false,
            encoding: Encoding::UTF8,
        }
    }

    pub fn add(&mut self, message: impl Message) {
        self.is_broken |= message.encode(&mut self.buffer).is_err();
    }

    /// `severity` is `ERROR`, or `FATAL` before the connection is closed.
    pub fn error(&mut self, severity: &str, error: &Error) {
        self.put(b'E', &[], &fields(severity, error, self.encoding));
    }

    pub fn notice(&mut self, severity: &str, notice: &Error) {
        self.put(b'N', &[], &fields(severity, notice, self.encoding));
    }

    pub fn notification(&mut self, Notification { pid, channel, payload }: &Notification) {
        self.put(b'A', &pid.to_be_bytes(), &self.encoding.encode_lossy(&format!("{channel}\0{payload}\0")));
    }

    pub fn setting(&mut self, name: &str, value: &str) {
        self.put(b'S', &[], &self.encoding.encode_lossy(&format!("{name}\0{value}\0")));
    }

    pub fn columns(&mut self, columns: &[ResultColumn], formats: &Formats) -> Result<()> {
        let mut body = Vec::new();
        for (position, column) in columns.iter().enumerate() {
            body.put_slice(&self.encoding.encode(&column.name)?);
            body.put_u8(0);
            body.put_u32(column.table);
            body.put_i16(column.attribute);
            body.put_u32(column.ty.oid());
            body.put_i16(column.ty.length());
            body.put_i32(column.typmod);
            body.put_i16(formats.is_binary(position).into());
        }
        self.put(b'T', &(columns.len() as u16).to_be_bytes(), &body);
        Ok(())
    }

    pub fn flush(&mut self) -> Result<()> {
        if !self.buffer.is_empty() && !self.is_broken {
            let gives_up = || self.process.as_ref().is_none_or(|process| process.is_terminated());
            (self.is_broken, self.has_flushed) = (self.sink.deliver(&self.buffer, &gives_up).is_err(), true);
        }
        self.buffer.clear();
        self.mark = None;
        if self.buffer.capacity() > 4 * PAGE_BYTES {
            self.buffer = BytesMut::new();
        }
        if self.is_broken { Err(disconnected()) } else { Ok(()) }
    }

    pub fn flush_if_full(&mut self) -> Result<()> {
        if self.buffer.len() < PAGE_BYTES { Ok(()) } else { self.flush() }
    }

    /// pgwire's rows own their bytes, which would cost an allocation each.
    fn add_data(&mut self, kind: u8, head: &[u8], data: &[u8]) -> Result<()> {
        self.put(kind, head, data);
        self.flush_if_full()
    }

    fn put(&mut self, kind: u8, head: &[u8], data: &[u8]) {
        self.buffer.put_u8(kind);
        self.buffer.put_u32((4 + head.len() + data.len()) as u32);
        self.buffer.put_slice(head);
        self.buffer.put_slice(data);
    }
}

impl<S: Sink> Output for Replies<S> {
    fn row(&mut self, count: usize, values: &[u8]) -> Result<()> {
        self.add_data(b'D', &(count as u16).to_be_bytes(), values)
    }

    fn begin_copy(&mut self, is_from_client: bool, is_binary: bool, column_count: usize) -> Result<()> {
        let (format, count, formats) = (is_binary.into(), column_count as i16, vec![is_binary.into(); column_count]);
        if is_from_client {
            self.add(CopyInResponse::new(format, count, formats));
        } else {
            self.add(CopyOutResponse::new(format, count, formats));
        }
        Ok(())
    }

    fn copy_data(&mut self, data: Option<&[u8]>) -> Result<()> {
        match data {
            Some(data) => self.add_data(b'd', &[], data)?,
            None => self.add(CopyDone::new()),
        }
        Ok(())
    }
}

fn fields(severity: &str, error: &Error, encoding: Encoding) -> Vec<u8> {
    let position = error.position.map(|position| position.to_string());
    let fields = [
        (b'S', Some(severity)),
        (b'V', Some(severity)),
        (b'C', Some(error.state.code())),
        (b'M', Some(error.message.as_str())),
        (b'D', error.detail.as_deref()),
        (b'H', error.hint.as_deref()),
        (b'P', position.as_deref()),
        (b'W', error.context.as_deref()),
        (b's', error.schema.as_deref()),
        (b't', error.table.as_deref()),
        (b'c', error.column.as_deref()),
        (b'd', error.data_type.as_deref()),
        (b'n', error.constraint.as_deref()),
        (b'R', error.routine),
    ];
    let mut body = String::new();
    for (code, text) in fields.into_iter().filter_map(|(code, text)| Some((code, text?))) {
        body.push(code.into());
        body.extend(text.chars().filter(|letter| *letter != '\0').take(FIELD_LETTERS_MAX).chain(['\0']));
    }
    encoding.encode_lossy(&(body + "\0"))
}
