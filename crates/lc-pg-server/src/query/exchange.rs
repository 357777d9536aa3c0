//! A client that sends one simple query, and keeps a bounded part of the replies.

use std::io::{self, Cursor, Read, Write};

use bytes::Buf;
use lc_api::sql::{SqlMessage, SqlQuery, SqlResult, SqlResults};

/// Of one statement. It still runs to its end, so that its writes and its count do not depend on the limits.
const ROWS_MAX: usize = 1000;
/// Of all rows, column names and notices. Also the part of any one message that is read.
const BYTES_MAX: usize = 2 << 20;
const TIMEOUT: &str = "25s";
/// `transaction_resolution_unknown` and `statement_completion_unknown`.
const UNKNOWN_OUTCOMES: [&str; 2] = ["08007", "40003"];
/// A message's kind and length.
const HEAD_BYTES: usize = 5;

#[derive(Default)]
pub(super) struct Exchange {
    results: SqlResults,
    request: Cursor<Vec<u8>>,
    /// The beginning of the current message, and how much of it has arrived.
    message: Vec<u8>,
    received: usize,
    current: SqlResult,
    kept_bytes: usize,
    /// The server is ready after the sign-in, and after the query.
    ready_count: u8,
}

impl Exchange {
    /// No text may contain NUL.
    pub fn new(user: &str, SqlQuery { database, sql, id }: &SqlQuery) -> Exchange {
        let frame = |kind: &[u8], body: &str| [kind, &(body.len() as u32 + 4).to_be_bytes(), body.as_bytes()].concat();
        let startup = [
            ["user", user],
            ["database", database],
            ["application_name", id.as_deref().unwrap_or("HTTP API")],
            ["client_encoding", "UTF8"],
            ["statement_timeout", TIMEOUT],
        ];
        let messages = [
            frame(b"", &format!("\0\x03\0\0{}\0\0", startup.concat().join("\0"))),
            frame(b"Q", &format!("{sql}\0")),
            // Ignored unless the query starts a `COPY FROM`.
            frame(b"f", "the HTTP API cannot send data; use psql\0"),
            frame(b"X", ""),
        ];
        Exchange { request: Cursor::new(messages.concat()), ..Exchange::default() }
    }

    pub fn results(self) -> SqlResults {
        let lost =
            (self.ready_count < 2).then(|| fields(b"C08007\0Mthe session has ended early; its outcome is unknown"));
        let error = self.results.error.or(lost);
        // A session that ends here may have committed at its primary.
        let outcome_unknown =
            self.ready_count == 1 || error.as_ref().is_some_and(|it| UNKNOWN_OUTCOMES.contains(&it.code.as_str()));
        // Without `BEGIN`, the statements of one query are a transaction too.
        let is_undone = error.is_some() && self.results.results.last().is_some_and(|last| last.tag != "COMMIT");
        let rolled_back = !outcome_unknown && (self.results.rolled_back || is_undone);
        SqlResults { error, rolled_back, outcome_unknown, ..self.results }
    }

    /// The length of the current message, as far as it is known.
    fn length(&self) -> usize {
        self.message.get(1..HEAD_BYTES).map_or(HEAD_BYTES, |mut length| 1 + length.get_u32() as usize)
    }

    fn handle(&mut self, kind: u8, body: &[u8]) {
        if matches!(kind, b'T' | b'D' | b'd' | b'N') {
            let is_full = kind != b'N' && self.current.rows.len() == ROWS_MAX;
            self.kept_bytes += if is_full { 0 } else { self.received };
            if is_full || self.kept_bytes > BYTES_MAX {
                self.current.truncated = true;
                return;
            }
        }
        match kind {
            b'T' => self.current.columns = list(body, column),
            b'D' => self.current.rows.push(list(body, value)),
            b'd' => self.current.rows.push(vec![Some(text(body))]),
            b'C' => {
                self.current.tag = text(body.strip_suffix(b"\0").unwrap_or(body));
                self.results.results.push(std::mem::take(&mut self.current));
            }
            b'N' => self.results.notices.push(fields(body)),
            b'E' => _ = self.results.error.get_or_insert_with(|| fields(body)),
            b'Z' => (self.results.rolled_back, self.ready_count) = (body != b"I", self.ready_count + 1),
            _ => {}
        }
    }
}

/// The answer to a query whose id the node has seen before.
pub(super) fn repeated() -> SqlResults {
    let error = fields(b"C08007\0Mthis query has arrived twice, and was not run again; its first reply may be lost");
    SqlResults { error: Some(error), outcome_unknown: true, ..SqlResults::default() }
}

impl lc_pg::Stream for Exchange {}

impl Read for Exchange {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.request.read(buffer)
    }
}

impl Write for Exchange {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let count = bytes.len().min(self.length() - self.received);
        self.message.extend_from_slice(&bytes[..count.min(BYTES_MAX - self.message.len())]);
        self.received += count;
        if self.received == self.length() {
            let message = std::mem::take(&mut self.message);
            self.handle(message[0], &message[HEAD_BYTES..]);
            self.received = 0;
        }
        Ok(count)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

fn list<T>(mut body: &[u8], item: fn(&mut &[u8]) -> T) -> Vec<T> {
    (0..body.get_u16()).map(|_| item(&mut body)).collect()
}

fn column(body: &mut &[u8]) -> String {
    let name = body.split(|byte| *byte == 0).next().unwrap_or_default();
    // The terminator, and the column's origin, type and format.
    body.advance(name.len() + 19);
    text(name)
}

fn value(body: &mut &[u8]) -> Option<String> {
    let length = usize::try_from(body.get_i32()).ok()?;
    body.split_off(..length).map(text)
}

fn fields(body: &[u8]) -> SqlMessage {
    let field = |kind: u8| body.split(|byte| *byte == 0).find_map(|it| it.strip_prefix(&[kind])).map(text);
    SqlMessage {
        code: field(b'C').unwrap_or_default(),
        message: field(b'M').unwrap_or_default(),
        detail: field(b'D'),
        hint: field(b'H'),
        position: field(b'P').and_then(|position| position.parse().ok()),
    }
}
