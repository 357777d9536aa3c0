//! A connection in PostgreSQL's protocol. The client libraries for Rust lack the replication commands.

use std::io;
use std::time::Duration;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use postgres_protocol::message::frontend;
use serde::de::DeserializeOwned;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};

use crate::endpoint::Host;
use crate::error::{Error, Result};

pub(crate) trait Socket: AsyncRead + AsyncWrite + Unpin {}

impl<S: AsyncRead + AsyncWrite + Unpin> Socket for S {}

/// After an error of [`Connection::query`], only its transaction has failed. After any other, drop the connection.
pub(crate) struct Connection {
    /// Errors begin with it, unless it is empty.
    pub name: String,
    socket: Box<dyn Socket>,
    host: Option<Host>,
    input: BytesMut,
    output: BytesMut,
}

/// The result of a query, which may have several statements.
#[derive(Default)]
pub(crate) struct Outcome {
    /// The rows of all statements. NULL is empty.
    pub rows: Vec<Vec<String>>,
    /// The number of rows that each statement has changed.
    pub counts: Vec<u64>,
}

impl Connection {
    pub fn new(socket: Box<dyn Socket>, name: String, host: Option<Host>) -> Connection {
        Connection { name, socket, host, input: BytesMut::new(), output: BytesMut::new() }
    }

    /// Adds messages to those that the next [`Connection::receive`] sends.
    pub fn queue(&mut self, write: impl FnOnce(&mut BytesMut) -> io::Result<()>) -> Result<()> {
        write(&mut self.output).map_err(|error| self.own(Error::fatal(error.to_string())))
    }

    pub fn queue_copy_data(&mut self, data: &[u8]) {
        for part in data.chunks(COPY_DATA_BYTES_MAX) {
            self.output.put_u8(b'd');
            self.output.put_u32(part.len() as u32 + 4);
            self.output.put_slice(part);
        }
    }

    /// The next message with its tag. If the future is dropped, nothing is lost.
    pub async fn receive(&mut self) -> Result<(u8, Bytes)> {
        loop {
            match self.buffered()? {
                Some((b'E', fields)) => return Err(self.own(Error::of_server(&fields))),
                Some((b'N' | b'S' | b'A', _)) => {}
                Some(message) => return Ok(message),
                None => self.exchange().await?,
            }
        }
    }

    fn buffered(&mut self) -> Result<Option<(u8, Bytes)>> {
        let Some(&[tag, a, b, c, d]) = self.input.first_chunk() else { return Ok(None) };
        let length = u32::from_be_bytes([a, b, c, d]) as usize;
        if !(4..=MESSAGE_BYTES_MAX).contains(&length) {
            return Err(self.own(Error::fatal(format!("a row or message has {length} bytes, which is too large"))));
        }
        Ok((self.input.len() > length).then(|| (tag, self.input.split_to(length + 1).freeze().slice(5..))))
    }

    /// Sends the queued messages, and receives some bytes. A server may reply before it reads on, so both go on at once.
    async fn exchange(&mut self) -> Result<()> {
        if self.input.capacity() - self.input.len() < READ_BYTES / 16 {
            self.input.reserve(READ_BYTES);
        }
        let (mut reader, mut writer) = tokio::io::split(&mut self.socket);
        let lost = tokio::select! {
            biased;
            () = send(&mut writer, &mut self.output) => "the connection was closed".to_owned(),
            read = reader.read_buf(&mut self.input) => match read {
                Ok(0) => "the connection was closed".to_owned(),
                Ok(_) => return Ok(()),
                Err(error) => error.to_string(),
            },
            () = silence(self.host.as_ref()) => "the server has stopped answering".to_owned(),
        };
        Err(self.own(Error::temporary(lost)))
    }

    /// Sends the queued messages now, without receiving. They must be few.
    pub async fn flush(&mut self) -> Result<()> {
        let sent = async { self.socket.write_all_buf(&mut self.output).await.and(self.socket.flush().await) };
        sent.await.map_err(|error| self.own(Error::temporary(error.to_string())))
    }

    fn own(&self, error: Error) -> Error {
        if self.name.is_empty() { error } else { error.about(&self.name) }
    }

    pub async fn query(&mut self, sql: &str) -> Result<Outcome> {
        self.queue(|out| frontend::query(sql, out))?;
        self.outcome().await
    }

    /// Receives the replies up to `ReadyForQuery`.
    pub async fn outcome(&mut self) -> Result<Outcome> {
        let (mut outcome, mut failure) = (Outcome::default(), None);
        loop {
            match self.receive().await {
                Ok((b'Z', _)) => return failure.map_or(Ok(outcome), Err),
                Ok((b'D', body)) => outcome.rows.push(Reader(body).data_row()?),
                Ok((b'C', tag)) => {
                    let tag = Reader(tag).text()?;
                    outcome.counts.push(tag.rsplit(' ').next().and_then(|count| count.parse().ok()).unwrap_or(0));
                }
                Ok(_) => {}
                Err(error) if error.code.is_empty() => return Err(failure.unwrap_or(error)),
                Err(error) => failure = failure.or(Some(error)),
            }
        }
    }

    pub async fn execute(&mut self, sql: &str) -> Result<()> {
        self.query(sql).await.map(drop)
    }

    /// The first column of each row.
    pub async fn column(&mut self, sql: &str) -> Result<Vec<String>> {
        Ok(self.query(sql).await?.rows.into_iter().filter_map(|row| row.into_iter().next()).collect())
    }

    /// The first value, or an empty one.
    pub async fn value(&mut self, sql: &str) -> Result<String> {
        Ok(self.column(sql).await?.into_iter().next().unwrap_or_default())
    }

    /// The rows of a query whose columns are named like the fields of `T`.
    pub async fn records<T: DeserializeOwned>(&mut self, sql: &str) -> Result<Vec<T>> {
        let rows = self.column(&format!("SELECT pg_catalog.to_json(result) FROM ({sql}\n) result")).await?;
        let records = rows.iter().map(|row| serde_json::from_str(row)).collect::<serde_json::Result<_>>();
        records.map_err(|error| self.own(Error::fatal(format!("the system tables have an unexpected row: {error}"))))
    }

    /// Starts a `COPY … TO STDOUT`, whose rows [`Connection::copied_row`] returns.
    pub fn copy_out(&mut self, query: &str) -> Result<()> {
        self.queue(|out| frontend::query(&format!("COPY ({query}) TO STDOUT"), out))
    }

    pub async fn copied_row(&mut self) -> Result<Option<Bytes>> {
        loop {
            match self.receive().await? {
                (b'd', row) => return Ok(Some(row)),
                (b'Z', _) => return Ok(None),
                _ => {}
            }
        }
    }

    /// Runs a `COPY … FROM STDIN`. If it fails, the server ignores the rows.
    pub async fn copy_in(&mut self, statement: &str, rows: &[u8]) -> Result<()> {
        self.queue(|out| frontend::query(statement, out))?;
        self.queue_copy_data(rows);
        frontend::copy_done(&mut self.output);
        self.outcome().await.map(drop)
    }
}

/// Never ends: after a failed write, the reader finds the server's last error or the end of the connection.
async fn send(writer: &mut (impl AsyncWrite + Unpin), output: &mut BytesMut) {
    if writer.write_all_buf(output).await.is_ok() {
        _ = writer.flush().await;
    }
    std::future::pending().await
}

/// A statement may take hours, so silence alone is no failure.
async fn silence(host: Option<&Host>) {
    loop {
        tokio::time::sleep(PROBE_EVERY).await;
        if let Some(host) = host
            && !host.answers().await
        {
            return;
        }
    }
}

/// The rest of a message.
pub(crate) struct Reader(pub Bytes);

impl Reader {
    pub fn bytes(&mut self, count: usize) -> Result<Bytes> {
        if count > self.0.len() {
            return Err(Error::fatal("a server has sent an incomplete message"));
        }
        Ok(self.0.split_to(count))
    }

    pub fn u8(&mut self) -> Result<u8> {
        Ok(self.bytes(1)?.get_u8())
    }

    pub fn u16(&mut self) -> Result<u16> {
        Ok(self.bytes(2)?.get_u16())
    }

    pub fn u32(&mut self) -> Result<u32> {
        Ok(self.bytes(4)?.get_u32())
    }

    pub fn u64(&mut self) -> Result<u64> {
        Ok(self.bytes(8)?.get_u64())
    }

    /// A string that ends with a zero byte.
    pub fn text(&mut self) -> Result<String> {
        let length = self.0.iter().position(|byte| *byte == 0).unwrap_or(self.0.len());
        Ok(String::from_utf8_lossy(&self.bytes(length + 1)?[..length]).into_owned())
    }

    fn data_row(&mut self) -> Result<Vec<String>> {
        let value = |reader: &mut Reader| match reader.u32()? {
            u32::MAX => Ok(String::new()),
            length => Ok(String::from_utf8_lossy(&reader.bytes(length as usize)?).into_owned()),
        };
        (0..self.u16()?).map(|_| value(self)).collect()
    }
}

/// A row of Lightcone has at most 8 MiB, but its text can be longer, and a change can have an old and a new row.
const MESSAGE_BYTES_MAX: usize = 128 << 20;
const COPY_DATA_BYTES_MAX: usize = 60 << 10;
const READ_BYTES: usize = 256 << 10;
const PROBE_EVERY: Duration = Duration::from_secs(5);
