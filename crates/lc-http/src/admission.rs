//! Authenticates requests: by the node's tokens or a user's password, or without a configured token by signs that no web page sent the request.

use std::net::IpAddr;
use std::sync::Arc;

use axum::extract::{Request, State};
use axum::http::{HeaderMap, header};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use lc_db::Credential;
use lc_node::Node;

use crate::Problem;
use crate::access::{Access, SignedIn};
use crate::rate_limit::RateLimit;

/// The tokens of a listener. Each can be replaced while the listener is open.
#[derive(Clone, Default)]
pub(crate) struct Tokens {
    pub full: Option<Credential>,
    pub read: Option<Credential>,
    pub metrics: Option<Credential>,
}

/// The node's token, and the rate limit for callers without it.
#[derive(Clone)]
pub(crate) struct Admission {
    token: Option<Credential>,
    /// A second token, with which one may look and change nothing.
    read_token: Option<Credential>,
    /// A third token, which is valid only for `/metrics`.
    metrics_token: Option<Credential>,
    /// Rate limit for paths whose body brings a credential of its own, so that callers without the node's token may try them.
    knocks: Option<Arc<RateLimit>>,
    /// The node whose users may sign in.
    node: Option<Arc<Node>>,
}

impl Admission {
    pub(crate) fn new(token: Option<&Credential>) -> Admission {
        Admission { token: token.cloned(), read_token: None, metrics_token: None, knocks: None, node: None }
    }

    /// Also accepts the tokens with limited rights, and the node's users.
    pub(crate) fn of_all(tokens: &Tokens, node: Option<Arc<Node>>) -> Admission {
        let Tokens { full, read, metrics } = tokens.clone();
        Admission { token: full, read_token: read, metrics_token: metrics, knocks: None, node }
    }

    /// The admission for requests of invited nodes.
    pub(crate) fn of_invited(token: Option<&Credential>) -> Admission {
        Admission { knocks: Some(Arc::new(RateLimit::new())), ..Admission::new(token) }
    }

    /// Signs in the user that a request names, if it names one. `passed`: the outcome of [`Admission::check`].
    fn sign_in(&self, request: &Request, passed: bool) -> Option<Result<(Access, SignedIn), Problem>> {
        // A valid token wins. Without a configured token, the checks against web pages hold for users too.
        let node = self.node.as_ref().filter(|node| passed == self.token.is_none() && node.has_users())?;
        // Health checks of Redis clients send made-up credentials to a node that needs none.
        if passed && request.uri().path().starts_with("/v1/bdbs") {
            return None;
        }
        let authorization = request.headers().get(header::AUTHORIZATION)?.to_str().ok()?;
        let pair = basic(authorization).or_else(|| bearer(authorization).map(str::to_owned))?;
        let (name, password) = pair.split_once(':')?;
        let access = || if node.has_right(name, lc_acl::Right::Admin) { Access::Full } else { Access::Read };
        Some(node.sign_in(name, password).map(|()| (access(), SignedIn(name.to_owned()))).map_err(Problem::from))
    }

    fn check(&self, request: &Request) -> Result<Access, Problem> {
        match (self.check_caller(request), &self.knocks) {
            (Err(_), Some(knocks)) if self.token.is_some() => check_stranger(request, knocks).map(|()| Access::Read),
            (outcome, _) => outcome,
        }
    }

    fn check_caller(&self, request: &Request) -> Result<Access, Problem> {
        let header = |name| request.headers().get(name).and_then(|value| value.to_str().ok());
        match &self.token {
            Some(token) => {
                let authorization = header(header::AUTHORIZATION);
                // The health check of Redis clients can send only a user and a password.
                let is_bdbs = request.uri().path().starts_with("/v1/bdbs");
                let password = authorization.filter(|_| is_bdbs).and_then(basic_password);
                let shown = password.as_deref().or(authorization.and_then(bearer)).unwrap_or_default();
                let is_shown = |token: &Option<Credential>| token.as_ref().is_some_and(|it| it.is(shown.as_bytes()));
                if token.is(shown.as_bytes()) {
                    Ok(Access::Full)
                } else if is_shown(&self.read_token)
                    || request.uri().path() == "/metrics" && is_shown(&self.metrics_token)
                {
                    Ok(Access::Read)
                } else {
                    Err(Problem::unauthorized())
                }
            }
            // A web page can make a name of its own resolve to 127.0.0.1, but it cannot make the browser leave that name out of the Host header.
            None if !header(header::HOST).is_none_or(is_here) => Err(Problem::foreign_host()),
            // A browser names the page's origin in every request that changes something. Only this endpoint's own pages pass.
            None if request.headers().contains_key(header::ORIGIN)
                && !header(header::ORIGIN)
                    .zip(header(header::HOST))
                    .is_some_and(|(origin, host)| is_same_origin(origin, host)) =>
            {
                Err(Problem::foreign_origin())
            }
            None => Ok(Access::Full),
        }
    }
}

/// The credential of a request whose response is a stream. The stream ends once the credential is revoked.
#[derive(Clone)]
pub(crate) struct Readmission {
    admission: Admission,
    headers: HeaderMap,
}

impl Readmission {
    /// Fails if the same request would be refused now.
    pub(crate) fn check(&self) -> Result<(), Problem> {
        let mut request = Request::default();
        *request.headers_mut() = self.headers.clone();
        let outcome = self.admission.check(&request);
        self.admission.sign_in(&request, outcome.is_ok()).map_or(outcome.map(drop), |user| user.map(drop))
    }
}

/// Checks a request without the node's token. Joining nodes are never web pages.
fn check_stranger(request: &Request, knocks: &RateLimit) -> Result<(), Problem> {
    if request.headers().contains_key(header::ORIGIN) {
        return Err(Problem::foreign_origin());
    }
    if knocks.take() { Ok(()) } else { Err(Problem::too_many_tries()) }
}

/// Passes a request on, or answers with the reason for refusing it.
pub(crate) async fn admit(State(admission): State<Admission>, mut request: Request, next: Next) -> Response {
    if request.uri().path().ends_with("/changes") {
        let readmission = Readmission { admission: admission.clone(), headers: request.headers().clone() };
        request.extensions_mut().insert(readmission);
    }
    let outcome = admission.check(&request);
    match admission.sign_in(&request, outcome.is_ok()) {
        // The route checks the user's rights.
        Some(Ok((access, user))) => {
            request.extensions_mut().insert(access);
            request.extensions_mut().insert(user);
            return next.run(request).await;
        }
        Some(Err(problem)) => return problem.into_response(),
        None => {}
    }
    match outcome {
        Ok(access) if !access.allows(request.method(), request.uri().path()) && admission.knocks.is_none() => {
            Problem::read_only().into_response()
        }
        Ok(access) => {
            request.extensions_mut().insert(access);
            next.run(request).await
        }
        Err(problem) => problem.into_response(),
    }
}

/// The token in an `Authorization` header; case does not matter in the scheme's name.
fn bearer(value: &str) -> Option<&str> {
    let (scheme, token) = value.split_once(' ')?;
    scheme.eq_ignore_ascii_case("bearer").then(|| token.trim_start_matches(' '))
}

/// The password in an `Authorization` header of the scheme `Basic`.
fn basic_password(value: &str) -> Option<String> {
    basic(value)?.split_once(':').map(|(_, password)| password.to_owned())
}

/// `NAME:PASSWORD` in such a header.
fn basic(value: &str) -> Option<String> {
    let (_, encoded) = value.split_once(' ').filter(|(scheme, _)| scheme.eq_ignore_ascii_case("basic"))?;
    String::from_utf8(STANDARD.decode(encoded.trim()).ok()?).ok()
}

/// Whether a `Host` header contains an IP address or `localhost`.
fn is_here(host: &str) -> bool {
    let name = match host.strip_prefix('[').and_then(|rest| rest.split_once(']')) {
        Some((address, _port)) => address,
        None => host.rsplit_once(':').map_or(host, |(name, _port)| name),
    };
    name.eq_ignore_ascii_case("localhost") || name.parse::<IpAddr>().is_ok()
}

/// True if an `Origin` header has the host and port of the `Host` header.
fn is_same_origin(origin: &str, host: &str) -> bool {
    let page = origin.strip_prefix("http://").or_else(|| origin.strip_prefix("https://"));
    page.is_some_and(|page| page.eq_ignore_ascii_case(host))
}

#[cfg(test)]
mod tests {
    use super::{bearer, is_here, is_same_origin};

    #[test]
    fn a_token_is_known_by_its_scheme_in_any_case() {
        for value in ["Bearer s3cret", "bearer s3cret", "BEARER  s3cret"] {
            assert_eq!(bearer(value), Some("s3cret"), "{value}");
        }
        for value in ["Basic s3cret", "Bearers3cret", "s3cret", ""] {
            assert_eq!(bearer(value), None, "{value}");
        }
    }

    #[test]
    fn a_host_is_here_if_it_is_an_address_or_localhost() {
        for host in ["127.0.0.1:8001", "localhost", "LOCALHOST:1", "[::1]:8001", "10.0.0.1"] {
            assert!(is_here(host), "{host}");
        }
        for host in ["evil.example", "evil.example:8001", "127.0.0.1.evil.example", ""] {
            assert!(!is_here(host), "{host}");
        }
    }

    #[test]
    fn an_origin_must_have_the_host_and_port_of_the_request() {
        assert!(is_same_origin("http://LOCALHOST:8001", "localhost:8001") && is_same_origin("https://[::1]", "[::1]"));
        for origin in ["http://203.0.113.7:8001", "http://127.0.0.1:3000", "http://127.0.0.1", "null", ""] {
            assert!(!is_same_origin(origin, "127.0.0.1:8001"), "{origin}");
        }
    }
}
