//! A request as the routes' handlers see it: path segments, query, headers and body, each checked.

use std::future::poll_fn;
use std::pin::Pin;
use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;

use axum::body::{Body, HttpBody};
use axum::http::request::Parts;
use axum::http::{HeaderMap, HeaderValue, StatusCode, header};
use axum::response::{IntoResponse, Response};
use bytes::{Bytes, BytesMut};
use lc_core::limits::VALUE_BYTES_MAX;
use lc_db::Reply;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::access::{Access, Caller, SignedIn};
use crate::body_memory::{BodyMemory, Share, held};
use crate::errors::Kind;
use crate::exchange::Exchange;
use crate::parameter::{Parameter, places};
use crate::route::Api;
use crate::{Database, Inside, Problem, percent};

/// The services behind the HTTP API.
pub struct Behind {
    /// The node's state.
    pub inside: Arc<dyn Inside>,
    pub(crate) database: Option<Arc<dyn Database>>,
    pub(crate) body_memory: BodyMemory,
    /// The routes.
    pub api: &'static Api,
}

/// One request.
pub struct Asked {
    /// The services behind the HTTP API.
    pub behind: Arc<Behind>,
    /// The request's session, and its way to the node.
    pub exchange: Exchange,
    /// The request's headers.
    pub headers: HeaderMap,
    /// The rights of the caller.
    pub access: Access,
    /// Where the request came from, if it came over a socket.
    pub caller: Option<Caller>,
    /// The path as it was sent.
    pub path: String,
    /// The path and the query as they were sent.
    pub uri: axum::http::Uri,
    /// Present if a node of another shard has relayed the request.
    pub relayed: Option<crate::shard_scope::Relayed>,
    /// Present if the response may outlive the request's credential.
    pub(crate) readmission: Option<crate::admission::Readmission>,
    places: Vec<(&'static str, Vec<u8>)>,
    query: Vec<(String, String)>,
    body: Option<Body>,
    /// The memory that the body occupies.
    share: Share,
}

impl Asked {
    /// Takes apart a request that the router matched with `path`. Refuses query parameters that are not in `known`.
    pub(crate) fn new(
        (path, known): (&'static str, &[Parameter]),
        behind: Arc<Behind>,
        parts: Parts,
        body: Body,
    ) -> Result<Asked, Problem> {
        let undecodable = || Problem::invalid("the path has a '%' without two hex digits");
        let decoded = |(name, text): (_, &str)| percent::decode(text).map(|bytes| (name, bytes));
        let places: Option<Vec<_>> = places(path, parts.uri.path()).map(decoded).collect();
        let user = parts.extensions.get().map(|SignedIn(user)| user.clone());
        Ok(Asked {
            exchange: Exchange::new(behind.database.clone(), &parts.headers, user)?,
            headers: parts.headers,
            access: parts.extensions.get().copied().unwrap_or_default(),
            caller: parts.extensions.get::<Option<Caller>>().copied().flatten(),
            path: parts.uri.path().to_owned(),
            uri: parts.uri.clone(),
            relayed: parts.extensions.get().copied(),
            readmission: parts.extensions.get().cloned(),
            places: places.ok_or_else(undecodable)?,
            query: query(known, parts.uri.query().unwrap_or_default())?,
            body: Some(body),
            share: behind.body_memory.share(),
            behind,
        })
    }

    /// The bytes of a named path segment.
    pub(crate) fn place(&self, name: &str) -> Bytes {
        let place = self.places.iter().find(|(other, _)| *other == name);
        Bytes::copy_from_slice(&place.expect("handlers name places of their own route").1)
    }

    /// The text of a named path segment.
    pub fn place_text(&self, name: &str) -> Result<String, Problem> {
        String::from_utf8(self.place(name).into()).map_err(|_| Problem::invalid(format!("the {name} is not UTF-8")))
    }

    /// A query parameter; empty if it has no value.
    pub fn parameter(&self, name: &str) -> Option<&str> {
        self.query.iter().find(|(other, _)| other == name).map(|(_, value)| value.as_str())
    }

    /// A numeric parameter within bounds.
    pub fn number<T>(&self, name: &str, min: T, max: T) -> Result<Option<T>, Problem>
    where
        T: FromStr + PartialOrd + std::fmt::Display,
    {
        let Some(text) = self.parameter(name) else { return Ok(None) };
        match text.parse::<T>() {
            Ok(number) if number >= min && number <= max => Ok(Some(number)),
            _ => Err(Problem::invalid(format!("{name}={text}: must be a whole number from {min} to {max}"))),
        }
    }

    /// A boolean parameter: true if present, unless its value is `false`.
    pub fn flag(&self, name: &str) -> Result<bool, Problem> {
        match self.parameter(name) {
            None | Some("false") => Ok(false),
            Some("" | "true") => Ok(true),
            Some(other) => Err(Problem::invalid(format!("{name}={other}: must be true or false"))),
        }
    }

    /// Whether the request's media type is `kind`.
    pub(crate) fn content_is(&self, kind: &str) -> bool {
        let value = self.headers.get(header::CONTENT_TYPE).and_then(|value| value.to_str().ok()).unwrap_or_default();
        value.split(';').next().is_some_and(|essence| essence.trim().eq_ignore_ascii_case(kind))
    }

    /// Whether the client asks for a value's bytes rather than JSON.
    pub(crate) fn wants_bytes(&self) -> Result<bool, Problem> {
        let accepts = self.headers.get_all(header::ACCEPT).iter().filter_map(|value| value.to_str().ok());
        let named = accepts
            .flat_map(|list| list.split(','))
            .any(|kind| kind.split(';').next().is_some_and(|essence| essence.trim().eq_ignore_ascii_case(OCTETS)));
        Ok(self.flag("raw")? || named)
    }

    /// Executes a command. Not `async`, so that all callers share one future, whatever the type of their arguments.
    pub(crate) fn call(
        &mut self,
        name: &'static str,
        arguments: impl IntoIterator<Item = Bytes>,
    ) -> impl Future<Output = Result<Reply, Problem>> {
        self.exchange.call(words(name, arguments))
    }

    /// The body as JSON, within the bound for a record.
    pub async fn record_json<T: DeserializeOwned>(&mut self) -> Result<T, Problem> {
        parse(&self.json_body(RECORD_JSON_BYTES_MAX).await?)
    }

    /// The body as JSON, within the bound for requests to the control plane.
    pub async fn order_json<T: DeserializeOwned>(&mut self) -> Result<T, Problem> {
        parse(&self.json_body(ORDER_BYTES_MAX).await?)
    }

    /// The body as JSON, within the small bounds of size and time for callers without the node's token.
    pub async fn stranger_json<T: DeserializeOwned>(&mut self) -> Result<T, Problem> {
        let body = tokio::time::timeout(STRANGER_MAX, self.json_body(STRANGER_BYTES_MAX)).await;
        parse(&body.unwrap_or_else(|_| Err(Problem::slow()))?)
    }

    /// Like [`Asked::order_json`], but a missing body gives the default.
    pub async fn json_or_default<T: DeserializeOwned + Default>(&mut self) -> Result<T, Problem> {
        if self.body.as_ref().is_none_or(HttpBody::is_end_stream) { Ok(T::default()) } else { self.order_json().await }
    }

    /// The body's bytes, within the bound for a value.
    pub(crate) async fn bytes(&mut self) -> Result<Bytes, Problem> {
        self.read_body(VALUE_BYTES_MAX).await
    }

    /// A body of raw bytes, of up to 16 MiB.
    pub async fn large_bytes(&mut self) -> Result<Bytes, Problem> {
        if !self.content_is(OCTETS) {
            return Err(Problem::invalid("send the body with 'Content-Type: application/octet-stream'"));
        }
        self.read_body(RECORD_JSON_BYTES_MAX).await
    }

    /// The body, which stays available to the route's handler. It must be JSON or empty.
    pub async fn copy_of_body(&mut self) -> Result<Bytes, Problem> {
        let body = self.read_body(RECORD_JSON_BYTES_MAX).await?;
        if !body.is_empty() && !self.content_is("application/json") {
            return Err(Problem::new(Kind::NOT_JSON, "send the body with 'Content-Type: application/json'"));
        }
        self.body = Some(body.clone().into());
        Ok(body)
    }

    async fn json_body(&mut self, bytes_max: usize) -> Result<Bytes, Problem> {
        if !self.content_is("application/json") {
            return Err(Problem::new(Kind::NOT_JSON, "send the body with 'Content-Type: application/json'"));
        }
        self.read_body(bytes_max).await
    }

    async fn read_body(&mut self, bytes_max: usize) -> Result<Bytes, Problem> {
        let mut body = self.body.take().unwrap_or_default();
        let mut read = BytesMut::new();
        while let Some(frame) = poll_fn(|context| Pin::new(&mut body).poll_frame(context)).await {
            let frame = frame.map_err(|error| Problem::invalid(format!("the body is incomplete: {error}")))?;
            let Ok(data) = frame.into_data() else { continue };
            if read.len() + data.len() > bytes_max {
                let detail = format!("the body exceeds the limit of {bytes_max} bytes");
                return Err(Problem::new(Kind::TOO_LARGE, detail));
            }
            self.share.grow(data.len())?;
            read.extend_from_slice(&data);
        }
        Ok(read.freeze())
    }

    /// Answers with JSON.
    pub fn answer(&self, status: StatusCode, value: &Value) -> Result<Response, Problem> {
        self.answer_bytes(status, HeaderValue::from_static("application/json"), value.to_string().into())
    }

    /// Answers with a value's bytes.
    pub fn answer_octets(&self, bytes: Bytes) -> Result<Response, Problem> {
        self.answer_bytes(StatusCode::OK, HeaderValue::from_static(OCTETS), bytes)
    }

    /// Answers with a body of this media type.
    pub fn answer_bytes(&self, status: StatusCode, kind: HeaderValue, bytes: Bytes) -> Result<Response, Problem> {
        let mut share = self.behind.body_memory.share();
        share.grow(bytes.len())?;
        // Clients choose the stored content, so a browser must not interpret it as a page from this origin.
        let headers = [
            (header::CONTENT_TYPE, kind),
            (header::X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff")),
            (header::CACHE_CONTROL, HeaderValue::from_static("no-store")),
        ];
        Ok((status, headers, held(bytes, share)).into_response())
    }
}

/// A command's name and arguments.
pub(crate) fn words(name: &'static str, arguments: impl IntoIterator<Item = Bytes>) -> Vec<Bytes> {
    std::iter::once(word(name)).chain(arguments).collect()
}

/// A fixed word of a command.
pub(crate) fn word(text: &'static str) -> Bytes {
    Bytes::from_static(text.as_bytes())
}

/// Any text or number as an argument of a command.
pub(crate) fn said(text: impl ToString) -> Bytes {
    Bytes::from(text.to_string())
}

/// Parses a body. Both attempts read a slice, so that the parser is compiled once for each type.
fn parse<T: DeserializeOwned>(body: &[u8]) -> Result<T, Problem> {
    serde_json::from_slice(body).or_else(|error| {
        let text = other_text(body, &error)?;
        serde_json::from_slice(text.as_bytes()).map_err(|error| unreadable(&text, &error))
    })
}

/// The text of a file that was sent unchanged: with a byte-order mark, or in an encoding that JSON does not allow.
/// For any other body, the parser's error stands.
fn other_text(body: &[u8], error: &serde_json::Error) -> Result<String, Problem> {
    let text = lc_env::text_of(body).map_err(|what| Problem::invalid(format!("invalid body: {what}")))?;
    if text.as_bytes() == body { Err(unreadable(&text, error)) } else { Ok(text) }
}

/// Names a character that only looks right, because the parser's message alone shows a line that seems well.
fn unreadable(text: &str, error: &serde_json::Error) -> Problem {
    let before = text.lines().take(error.line().saturating_sub(1)).map(|line| line.len() + 1).sum();
    match lc_env::look_alike(text, before) {
        None => Problem::invalid(format!("invalid body: {error}")),
        Some(what) => Problem::invalid(format!("invalid body: {error}: {what}")),
    }
}

fn query(known: &[Parameter], text: &str) -> Result<Vec<(String, String)>, Problem> {
    let mut read: Vec<(String, String)> = Vec::new();
    for pair in text.split('&').filter(|pair| !pair.is_empty()) {
        let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
        let decoded = percent::decode_query(name).zip(percent::decode_query(value));
        let (name, value) = decoded.ok_or_else(|| Problem::invalid(format!("the query '{pair}' is not UTF-8")))?;
        if !known.iter().any(|known| known.name == name) {
            let known: Vec<&str> = known.iter().map(|known| known.name).collect();
            let known = if known.is_empty() { "none".to_owned() } else { known.join(", ") };
            return Err(Problem::invalid(format!("unknown parameter '{name}'; this path accepts: {known}")));
        }
        if read.iter().any(|(other, _)| *other == name) {
            return Err(Problem::invalid(format!("parameter '{name}' is given twice")));
        }
        read.push((name, value));
    }
    Ok(read)
}

/// The media type for values whose format the HTTP API does not know.
pub const OCTETS: &str = "application/octet-stream";
/// JSON of the largest value: base64 takes 4/3 of its size, and text with some escapes fits too.
const RECORD_JSON_BYTES_MAX: usize = 2 * VALUE_BYTES_MAX;
/// A certificate request takes about 600 bytes, and the names of 16 jurisdictions as much again.
const STRANGER_BYTES_MAX: usize = 16 * 1024;
/// Time limit for such a body to arrive.
const STRANGER_MAX: Duration = Duration::from_secs(5);
/// Enough for the link shapes of 63 peers, or a table's policy with long merge rules.
const ORDER_BYTES_MAX: usize = 64 * 1024;
