//! Executes the commands of one request in turn, as one session, and reports their guarantees in the response's headers.

use std::sync::Arc;

use axum::http::{HeaderMap, HeaderName, HeaderValue};
use bytes::Bytes;
use lc_db::Reply;
use lc_node::Node;

use crate::{Call, Database, Problem, Receipt};

/// The session's token, in requests and responses.
pub const SESSION: HeaderName = HeaderName::from_static("lightcone-session");
/// Replaces the table's `ack` for this request.
pub(crate) const ACK: HeaderName = HeaderName::from_static("lightcone-ack");
/// Replaces the table's `read` for this request.
pub(crate) const READ: HeaderName = HeaderName::from_static("lightcone-read");
/// A request with the same key is carried out once.
pub const IDEMPOTENCY_KEY: HeaderName = HeaderName::from_static("idempotency-key");
/// The caller's span.
const TRACEPARENT: HeaderName = HeaderName::from_static("traceparent");
/// The guarantees that the request got.
pub const RECEIPT: HeaderName = HeaderName::from_static("lightcone-receipt");

/// The options that a request sets for all its commands, and their receipts so far.
pub struct Exchange {
    database: Option<Arc<dyn Database>>,
    session: Option<String>,
    ack: Option<String>,
    read: Option<String>,
    id: Option<String>,
    /// The caller's `traceparent`.
    pub parent: Option<String>,
    /// The signed-in user; `None` for a caller with a token.
    pub user: Option<String>,
    /// Set if the caller's permissions are checked only for commands, so that it must not reach the node otherwise.
    pub(crate) only_runs_commands: bool,
    /// How many writes the request has made, each of which has an id of its own.
    writes: usize,
    /// The first argument of the previous command.
    last_key: Option<Bytes>,
    receipt: Option<Receipt>,
    /// Whether the database accepted the session: a forged token is not sent back.
    session_known: bool,
}

impl Exchange {
    /// Reads the options from the request's headers. Refuses a header that is no text or far too long.
    pub(crate) fn new(
        database: Option<Arc<dyn Database>>,
        headers: &HeaderMap,
        user: Option<String>,
    ) -> Result<Exchange, Problem> {
        Ok(Exchange {
            database,
            session: text(headers, &SESSION)?,
            ack: text(headers, &ACK)?,
            read: text(headers, &READ)?,
            id: text(headers, &IDEMPOTENCY_KEY)?,
            // W3C Trace Context requires that an invalid value is ignored.
            parent: text(headers, &TRACEPARENT).unwrap_or_default(),
            user,
            only_runs_commands: false,
            writes: 0,
            last_key: None,
            receipt: None,
            session_known: false,
        })
    }

    /// The database behind the HTTP API. Without one, the router has no path that gets here.
    pub(crate) fn database(&self) -> Result<Arc<dyn Database>, Problem> {
        self.database.clone().ok_or_else(|| Problem::unavailable("this endpoint has no database"))
    }

    /// The node behind the HTTP API, for operators' actions.
    pub fn node(&self) -> Result<Arc<Node>, Problem> {
        if self.only_runs_commands {
            return Err(lc_db::Error::NoPerm("this request needs the node's token".to_owned()).into());
        }
        self.database()?.node().ok_or_else(|| Problem::unavailable("this endpoint has no node"))
    }

    /// The caller's name in the audit log.
    pub fn caller(&self) -> &str {
        self.user.as_deref().unwrap_or(lc_node::OPERATOR)
    }

    /// Executes a command in the request's session.
    pub(crate) async fn call(&mut self, words: Vec<Bytes>) -> Result<Reply, Problem> {
        let read = self.read.clone();
        let (reply, receipt) = self.carry_out(words, read).await?;
        match &mut self.receipt {
            Some(receipts) => receipts.add(receipt),
            None => self.receipt = Some(receipt),
        }
        answered(reply)
    }

    /// Executes a read on this node alone, whatever `read` the request asked for. The receipt does not include it.
    pub(crate) async fn glance(&mut self, words: Vec<Bytes>) -> Result<Reply, Problem> {
        answered(self.carry_out(words, Some("eventual".to_owned())).await?.0)
    }

    async fn carry_out(&mut self, words: Vec<Bytes>, read: Option<String>) -> Result<(Reply, Receipt), Problem> {
        let key = words.get(1).cloned();
        let has_same_key = key.is_some() && key == self.last_key;
        self.last_key = key;
        let words = self.with_id(words);
        let call = Call {
            words,
            session: self.session.clone(),
            ack: self.ack.clone(),
            read,
            parent: self.parent.clone(),
            user: self.user.clone(),
            has_same_key,
        };
        let done = self.database()?.call(call).await?;
        // The next command of this request, and the next request, see everything that this command saw.
        self.session = done.session.or(self.session.take());
        self.session_known = true;
        Ok((done.reply, done.receipt))
    }

    /// A write with the id that the client gave it, so that it is carried out once however often the request comes.
    fn with_id(&mut self, words: Vec<Bytes>) -> Vec<Bytes> {
        let writes = || words.first().and_then(|name| lc_db::find(name)).is_some_and(|command| command.run.writes());
        let Some(id) = self.id.as_ref().filter(|_| writes()) else { return words };
        self.writes += 1;
        let id = Bytes::from(format!("{id}/{}", self.writes));
        [vec![Bytes::from_static(b"WITH"), Bytes::from_static(b"ID"), id], words].concat()
    }

    /// Switches to a new session.
    pub(crate) fn resume(&mut self, token: &str) {
        self.session = Some(token.to_owned());
        self.session_known = true;
    }

    /// Writes token and receipt to the response's headers, also after an error.
    pub(crate) fn sign(&self, headers: &mut HeaderMap) {
        let session = self.session.as_deref().filter(|_| self.session_known);
        if let Some(token) = session.and_then(|token| HeaderValue::from_str(token).ok()) {
            headers.insert(SESSION, token);
        }
        if let Some(line) = self.receipt.as_ref().and_then(receipt_line) {
            headers.insert(RECEIPT, line);
        }
    }
}

/// Turns an error reply into a problem.
fn answered(reply: Reply) -> Result<Reply, Problem> {
    match reply {
        Reply::Error(error) => Err(error.into()),
        reply => Ok(reply),
    }
}

/// The receipt as one line of ASCII, because not every client can read other characters in a header.
fn receipt_line(receipt: &Receipt) -> Option<HeaderValue> {
    let json = serde_json::to_string(receipt).ok()?;
    let mut line = String::with_capacity(json.len());
    for character in json.chars() {
        if character.is_ascii() {
            line.push(character);
        } else {
            let mut units = [0; 2];
            character.encode_utf16(&mut units).iter().for_each(|unit| line.push_str(&format!("\\u{unit:04x}")));
        }
    }
    HeaderValue::from_str(&line).ok()
}

/// The text of a header, if it is present.
fn text(headers: &HeaderMap, name: &HeaderName) -> Result<Option<String>, Problem> {
    let mut values = headers.get_all(name).iter();
    let Some(value) = values.next() else { return Ok(None) };
    let text = value.to_str().ok().map(str::trim).filter(|text| !text.is_empty() && text.len() <= HEADER_BYTES_MAX);
    match (text, values.next()) {
        (Some(text), None) => Ok(Some(text.to_owned())),
        _ => Err(Problem::invalid(format!(
            "header {name}: must appear once, with 1 to {HEADER_BYTES_MAX} ASCII characters"
        ))),
    }
}

/// Tokens and contexts are a few hundred bytes even for many regions.
const HEADER_BYTES_MAX: usize = 4096;

#[cfg(test)]
mod tests {
    use super::receipt_line;
    use crate::Receipt;

    #[test]
    fn a_receipt_is_one_ascii_line_that_reads_back() {
        let receipt = Receipt { regions: vec!["tromsø\n".to_owned(), "🌍".to_owned()], ..Receipt::default() };
        let line = receipt_line(&receipt).expect("a header value");
        let text = line.to_str().expect("ASCII");
        assert_eq!(serde_json::from_str::<Receipt>(text).expect("JSON"), receipt);
    }
}
