//! Errors of the HTTP API, and the only place where they become a status and a problem document.

use std::io;
use std::net::SocketAddr;

use axum::Json;
use axum::extract::rejection::JsonRejection;
use axum::http::{HeaderValue, StatusCode, header};
use axum::response::{IntoResponse, Response};
use lc_core::Fault;
use lc_node::admin::{Refusal, RefusalKind};
use serde::Serialize;

pub use self::kind::Kind;

mod kind;
#[cfg(test)]
mod reference;

/// A refused request as a problem document (RFC 9457). Programs match on `code`, which is stable; people read `detail`, which may change.
#[derive(Clone, PartialEq, Debug, Serialize)]
pub struct Problem {
    /// Short description, the same for each code.
    pub title: &'static str,
    /// HTTP status.
    pub status: u16,
    /// Stable name of the problem.
    pub code: &'static str,
    /// The exact reason, and the remedy.
    pub detail: String,
    /// The record's actual context, if another one was expected.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub context: Option<String>,
    /// Seconds after which the same request may succeed; sent as `Retry-After`.
    #[serde(skip)]
    retry_after_s: Option<u8>,
}

impl Problem {
    /// The path, or an object that it names, does not exist.
    pub fn not_found(detail: impl Into<String>) -> Problem {
        Problem::new(Kind::NOT_FOUND, detail)
    }

    /// No table of this name is declared.
    pub(crate) fn no_such_table(name: &str) -> Problem {
        Problem::new(Kind::NO_SUCH_TABLE, format!("there is no table '{name}'; see GET /v1/tables"))
    }

    /// The request is wrong, and repeating it does not help.
    pub fn invalid(detail: impl Into<String>) -> Problem {
        Problem::new(Kind::INVALID, detail)
    }

    /// The node cannot carry out the request at the moment.
    pub fn unavailable(detail: impl Into<String>) -> Problem {
        Problem::new(Kind::UNAVAILABLE, detail)
    }

    /// The token is missing or wrong.
    pub(crate) fn unauthorized() -> Problem {
        Problem::new(Kind::UNAUTHORIZED, "send the node's token as 'Authorization: Bearer TOKEN'")
    }

    /// The node has no configured token, and its clients need a password.
    pub(crate) fn needs_credential() -> Problem {
        Problem::new(
            Kind::UNAUTHORIZED,
            "clients of this node need a credential: send 'Authorization: Bearer TOKEN' with a user's NAME:PASSWORD, or \
             with the token in the file operator.token of the node's data directory",
        )
    }

    /// The caller's token is only good for looking.
    pub(crate) fn read_only() -> Problem {
        Problem::new(Kind::READ_ONLY, "this token is read-only; send the node's main token to make changes")
    }

    /// Callers without the node's token tried too often.
    pub(crate) fn too_many_tries() -> Problem {
        Problem::new(Kind::TOO_MANY_TRIES, "too many attempts without the node's token; retry in a second")
    }

    /// The request may have been sent by a web page.
    pub(crate) fn foreign_host() -> Problem {
        let detail = "without a token, the HTTP API accepts only 'localhost' and IP addresses as the host; set \
            http.token_file to use other names";
        Problem::new(Kind::FOREIGN_HOST, detail)
    }

    /// A web page of another origin made a browser send the request.
    pub(crate) fn foreign_origin() -> Problem {
        let detail = "the Origin header does not match the Host header; the request was not applied. Set http.token_file and send the token to allow other web pages";
        Problem::new(Kind::FOREIGN_ORIGIN, detail)
    }

    /// The path supports other methods only.
    pub(crate) fn method() -> Problem {
        Problem::new(Kind::METHOD, "this path does not support the method; see the Allow header")
    }

    /// The answer took too long.
    pub(crate) fn slow() -> Problem {
        Problem::new(Kind::TIMEOUT, "the node did not respond in time")
    }

    /// The problem for an error of this fault, with the matching status and code.
    pub fn of_fault(fault: Fault, detail: impl Into<String>) -> Problem {
        let kind = match fault {
            Fault::Caller => Kind::INVALID,
            Fault::Conflict => Kind::CONFLICT,
            Fault::Retry => Kind::RETRY,
            Fault::Unavailable => Kind::UNAVAILABLE,
            Fault::Stop => Kind::STOPPED,
        };
        Problem::new(kind, detail)
    }

    /// A problem of this kind.
    pub fn new(kind: Kind, detail: impl Into<String>) -> Problem {
        let Kind { status, code, title, meaning: _, retry_after_s } = kind;
        Problem { title, status: status.as_u16(), code, detail: detail.into(), context: None, retry_after_s }
    }

    /// Adds the record's actual context.
    pub(crate) fn with_context(self, context: Option<String>) -> Problem {
        Problem { context, ..self }
    }

    pub(crate) fn is(&self, kind: Kind) -> bool {
        self.code == kind.code
    }
}

/// The problem for a refused command, by the error code that it has in RESP.
const COMMAND_ERRORS: &[(&str, Kind)] = &[
    ("WRONGTYPE", Kind::WRONG_TYPE),
    ("TOOLARGE", Kind::TOO_LARGE),
    ("CONFLICT", Kind::CHANGED),
    ("TOKEN", Kind::BAD_TOKEN),
    ("NOAUTH", Kind::UNAUTHORIZED),
    ("WRONGPASS", Kind::UNAUTHORIZED),
    ("NOPERM", Kind::FORBIDDEN),
    ("NOACK", Kind::NO_ACK),
    ("NOQUORUM", Kind::NO_QUORUM),
    ("STALE", Kind::STALE),
    ("BEHIND", Kind::BEHIND),
    ("ELSEWHERE", Kind::ELSEWHERE),
    ("NOTYET", Kind::NOT_YET),
    ("NOHOME", Kind::NO_HOME),
    ("UNKNOWN", Kind::UNKNOWN),
    ("UNAVAILABLE", Kind::UNAVAILABLE),
    ("CORRUPT", Kind::STOPPED),
];

/// The problem for an error whose code is the first word of its text.
const RAISED_ERRORS: &[(&str, Kind)] = &[
    ("SOLDOUT", Kind::SOLD_OUT),
    ("NOSHARE", Kind::NO_SHARE),
    ("NOQUOTA", Kind::NO_SUCH_RECORD),
    ("NOPERM", Kind::FORBIDDEN),
];

impl From<lc_db::Error> for Problem {
    fn from(error: lc_db::Error) -> Problem {
        let detail = error.to_string();
        if let lc_db::Error::NotOffered(_) = error {
            return Problem::new(Kind::NOT_OFFERED, detail);
        }
        if let lc_db::Error::Raised(line) = &error
            && let Some((code, kind)) = RAISED_ERRORS.iter().find(|(code, _)| line.split(' ').next() == Some(code))
        {
            return Problem::new(*kind, line[code.len()..].trim_start());
        }
        match COMMAND_ERRORS.iter().find(|(code, _)| *code == error.code()) {
            Some((_, kind)) => Problem::new(*kind, detail),
            None => Problem::of_fault(error.fault(), detail),
        }
    }
}

impl From<Refusal> for Problem {
    fn from(Refusal { kind, text }: Refusal) -> Problem {
        let kind = match kind {
            RefusalKind::Invalid => Kind::INVALID,
            // The HTTP API checks the table in a record's path. If the node lacks a table, the request may name it elsewhere, and the message says so.
            RefusalKind::NotFound | RefusalKind::NoSuchTable => Kind::NOT_FOUND,
            RefusalKind::Exists => Kind::ALREADY_EXISTS,
            RefusalKind::Conflict => Kind::CONFLICT,
            RefusalKind::UnderWay => Kind::REPAIR_UNDER_WAY,
            RefusalKind::CatchingUp => Kind::CATCHING_UP,
            RefusalKind::Unreachable => Kind::UNREACHABLE,
            RefusalKind::Token => Kind::BAD_TOKEN,
            RefusalKind::Policy => Kind::REFUSED,
            RefusalKind::NotYet => Kind::NOT_YET,
            RefusalKind::NotOffered => Kind::NOT_OFFERED,
            RefusalKind::Unavailable | RefusalKind::Unknown => Kind::UNAVAILABLE,
        };
        Problem::new(kind, text)
    }
}

impl From<JsonRejection> for Problem {
    fn from(rejection: JsonRejection) -> Problem {
        let kind = match rejection.status() {
            StatusCode::PAYLOAD_TOO_LARGE => Kind::TOO_LARGE,
            StatusCode::UNSUPPORTED_MEDIA_TYPE => Kind::NOT_JSON,
            _ => Kind::INVALID,
        };
        Problem::new(kind, rejection.body_text())
    }
}

impl IntoResponse for Problem {
    fn into_response(self) -> Response {
        let status = StatusCode::from_u16(self.status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
        let (retry_after_s, etag) = (self.retry_after_s, self.context.as_deref().and_then(etag));
        let mut response = (status, Json(self)).into_response();
        let headers = response.headers_mut();
        headers.insert(header::CONTENT_TYPE, HeaderValue::from_static("application/problem+json"));
        if status == StatusCode::UNAUTHORIZED {
            headers.insert(header::WWW_AUTHENTICATE, HeaderValue::from_static("Bearer"));
        }
        if let Some(seconds) = retry_after_s {
            headers.insert(header::RETRY_AFTER, HeaderValue::from(u16::from(seconds)));
        }
        if let Some(etag) = etag {
            headers.insert(header::ETAG, etag);
        }
        response
    }
}

/// A context in the format of `ETag`; `None` if it has characters that a header cannot carry.
pub(crate) fn etag(context: &str) -> Option<HeaderValue> {
    HeaderValue::from_str(&format!("\"{context}\"")).ok()
}

/// Why the listener could not open.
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
}

impl Error {
    /// How the caller can recover.
    pub fn fault(&self) -> Fault {
        match self {
            Error::Listen { .. } => Fault::Stop,
        }
    }
}

#[cfg(test)]
mod tests {
    use lc_node::admin::{Refusal, RefusalKind};

    use super::Problem;

    #[test]
    fn a_refused_command_keeps_its_meaning() {
        for (error, status, code) in [
            (lc_db::Error::WrongType, 409, "wrong_type"),
            (lc_db::Error::NotInteger, 400, "invalid_request"),
            (lc_db::Error::TooLarge { what: "value", bytes: 9, max: 8 }, 413, "too_large"),
            (lc_db::Error::Unavailable("the disk is full".to_owned()), 503, "unavailable"),
            (lc_db::Error::NotYet("not built yet".to_owned()), 501, "not_yet"),
            (lc_db::Error::elsewhere(lc_policy::Tables::default().of_key(b""), "oslo"), 421, "elsewhere"),
            (lc_db::Error::Token("forged".to_owned()), 400, "bad_token"),
            (lc_db::Error::Conflict("changed".to_owned()), 412, "changed"),
            (lc_db::Error::Stale("unknown".to_owned()), 503, "stale"),
            (lc_db::Error::Behind("kyiv lacks oslo:7".to_owned()), 503, "behind"),
            (lc_db::Error::NotOffered("command 'x' is not offered".to_owned()), 501, "not_offered"),
        ] {
            let problem = Problem::from(error);
            assert_eq!((problem.status, problem.code), (status, code));
        }
    }

    #[test]
    fn a_refused_action_keeps_its_meaning() {
        for (kind, status, code) in [
            (RefusalKind::Invalid, 400, "invalid_request"),
            (RefusalKind::NotFound, 404, "not_found"),
            (RefusalKind::NoSuchTable, 404, "not_found"),
            (RefusalKind::Exists, 409, "already_exists"),
            (RefusalKind::Conflict, 409, "conflict"),
            (RefusalKind::UnderWay, 409, "repair_under_way"),
            (RefusalKind::CatchingUp, 409, "catching_up"),
            (RefusalKind::Unreachable, 503, "unreachable"),
            (RefusalKind::Token, 400, "bad_token"),
            (RefusalKind::Policy, 422, "refused"),
            (RefusalKind::NotYet, 501, "not_yet"),
            (RefusalKind::NotOffered, 501, "not_offered"),
            (RefusalKind::Unavailable, 503, "unavailable"),
            (RefusalKind::Unknown, 503, "unavailable"),
        ] {
            let problem = Problem::from(Refusal { kind, text: "the reason".to_owned() });
            assert_eq!((problem.status, problem.code, problem.detail.as_str()), (status, code, "the reason"));
        }
    }
}
