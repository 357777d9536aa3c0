//! Authenticates requests, by the node's tokens or a user's password.
//!
//! A request without a credential passes only if a Redis client without one could do everything too, and if no web page
//! has sent it.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::extract::{Request, State};
use axum::http::request::Parts;
use axum::http::{HeaderMap, header};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use lc_acl::{DEFAULT_USER, Right};
use lc_db::{Credential, Error, Host, UNKNOWN_USER};
use lc_node::{Attempt, Node, Protocol};

use crate::Problem;
use crate::access::{Access, Caller, SignedIn};
use crate::rate_limit::RateLimit;

/// The tokens of a listener. Each can be replaced while the listener is open.
#[derive(Clone, Default)]
pub(crate) struct Tokens {
    pub full: Option<Credential>,
    /// With this one a caller may look, and change nothing.
    pub read: Option<Credential>,
    /// Valid only for `/metrics`.
    pub metrics: Option<Credential>,
    /// Has all rights if `full` is not configured. Unlike that token, it does not close an open node.
    pub generated: Option<Credential>,
}

/// The node's tokens, and the rate limit for callers without them.
#[derive(Clone)]
pub(crate) struct Admission {
    tokens: Tokens,
    /// Rate limit for paths whose body brings a credential of its own, so that callers without the node's token may try them.
    knocks: Option<Arc<RateLimit>>,
    /// The node whose users may sign in.
    node: Option<Arc<Node>>,
}

/// The paths that a joining node needs in order to reach its cluster. A bundle is signed.
const BEFORE_USERS: [&str; 2] = ["/v1/bundles/", "/emulation"];
const USERS_LOOK_EVERY: Duration = Duration::from_millis(50);
const USERS_LOOKS_MAX: u32 = 40;

/// A caller's rights. A user's are checked by the route.
type Admitted = (Access, Option<SignedIn>);

/// What a request has shown.
enum Shown {
    Token(Access),
    /// The node needs no credential.
    Open,
    /// A name and a password, which have not been checked yet.
    Login(String, String),
    WrongToken,
}

impl Admission {
    pub(crate) fn new(token: Option<&Credential>) -> Admission {
        Admission::of_all(&Tokens { full: token.cloned(), ..Tokens::default() }, None)
    }

    /// Also accepts the tokens with limited rights, and the node's users.
    pub(crate) fn of_all(tokens: &Tokens, node: Option<Arc<Node>>) -> Admission {
        Admission { tokens: tokens.clone(), knocks: None, node }
    }

    /// The admission for requests of invited nodes.
    pub(crate) fn of_invited(token: Option<&Credential>) -> Admission {
        Admission { knocks: Some(Arc::new(RateLimit::new())), ..Admission::new(token) }
    }

    /// A joining node cannot tell at first whether a request needs a credential. One that could change something waits for that.
    async fn await_users(&self, head: &Parts) -> Result<(), Problem> {
        let path = head.uri.path();
        let may_change =
            !Access::Read.allows(&head.method, path) && !BEFORE_USERS.iter().any(|start| path.starts_with(start));
        let Some(node) = self.node.as_ref().filter(|_| may_change && self.tokens.full.is_none()) else { return Ok(()) };
        if matches!(self.shown(&head.headers, path), Ok(Shown::Token(_))) {
            return Ok(());
        }
        for _ in 0..USERS_LOOKS_MAX {
            if node.check_knows_users().is_ok() {
                break;
            }
            tokio::time::sleep(USERS_LOOK_EVERY).await;
        }
        Ok(node.check_knows_users()?)
    }

    /// Checks a request, and waits as long as the node delays its sign-in. Safe to cancel.
    async fn check(&self, headers: &HeaderMap, path: &str, address: Option<IpAddr>) -> Result<Admitted, Problem> {
        let shown = match (self.shown(headers, path), &self.knocks) {
            (Ok(Shown::Token(access)), _) => return Ok((access, None)),
            (Ok(Shown::Open), _) => return Ok((Access::Full, None)),
            (_, Some(knocks)) if self.tokens.full.is_some() => {
                return check_stranger(headers, knocks).map(|()| (Access::Read, None));
            }
            (shown, _) => shown?,
        };
        let Some(node) = &self.node else { return Err(self.unauthorized()) };
        let (user, password) = match &shown {
            Shown::Login(user, password) => (user.as_str(), password.as_str()),
            _ => ("", ""),
        };
        let (policy, attempt) = (node.access(), Attempt { protocol: Protocol::Http, address, user });
        let (is_right, delay) =
            node.sign_ins().judge(policy.directory(), attempt, || self.is_right(node, user, password));
        let outcome = match shown {
            Shown::Login(ref user, _) => self.sign_in(node, user, is_right),
            _ => Err(self.unauthorized()),
        };
        if !delay.is_zero() {
            tokio::time::sleep(delay).await;
        }
        outcome
    }

    fn shown(&self, headers: &HeaderMap, path: &str) -> Result<Shown, Problem> {
        let Tokens { full, read, metrics, generated } = &self.tokens;
        if full.is_none() {
            check_no_web_page(headers)?;
        }
        let authorization = headers.get(header::AUTHORIZATION).and_then(|value| value.to_str().ok());
        // The health check of Redis clients can send only a user and a password, which are made up if it needs none.
        let is_bdbs = path.starts_with("/v1/bdbs");
        let password = authorization.filter(|_| is_bdbs).and_then(basic_password);
        let token = password.as_deref().or(authorization.and_then(bearer)).unwrap_or_default();
        let is_shown = |right: Option<&Credential>| right.is_some_and(|right| right.is(token.as_bytes()));
        if is_shown(full.as_ref().or(generated.as_ref())) {
            return Ok(Shown::Token(Access::Full));
        } else if is_shown(read.as_ref()) || path == "/metrics" && is_shown(metrics.as_ref()) {
            return Ok(Shown::Token(Access::Read));
        }
        let pair = authorization.and_then(|value| basic(value).or_else(|| bearer(value).map(str::to_owned)));
        let has_users = || self.node.as_ref().is_some_and(|node| !node.access().directory().is_empty());
        let is_open = full.is_none() && self.node.as_deref().is_none_or(is_open);
        match pair.as_deref().map(|pair| pair.split_once(':')) {
            Some(Some((user, password))) if !is_open || !is_bdbs && has_users() => {
                Ok(Shown::Login(user.to_owned(), password.to_owned()))
            }
            _ if is_open => Ok(Shown::Open),
            Some(_) => Ok(Shown::WrongToken),
            None => Err(self.unauthorized()),
        }
    }

    /// Beside a configured token the default user is refused, because every application has its password.
    fn is_right(&self, node: &Node, user: &str, password: &str) -> bool {
        (user != DEFAULT_USER || self.tokens.full.is_none())
            && node.sign_ins().is_right(node.access().directory(), user, password.as_bytes())
    }

    fn sign_in(&self, node: &Node, user: &str, is_right: bool) -> Result<Admitted, Problem> {
        let policy = node.access();
        let principal = policy.principal(user);
        if let Err(error) = if is_right { principal.check_enabled() } else { Err(Error::WrongPass) } {
            let name = if policy.directory().user(user).is_some() { user } else { UNKNOWN_USER };
            node.audit_refusal(name, "HTTP sign-in", error.code());
            return Err(error.into());
        }
        // With its password, the superuser of a node without a token keeps what it had without a password.
        if user == DEFAULT_USER && self.tokens.full.is_none() && principal.is_superuser() {
            return Ok((Access::Full, None));
        }
        let access = if principal.has_right(Right::Admin) { Access::Full } else { Access::Read };
        Ok((access, Some(SignedIn(user.to_owned()))))
    }

    fn unauthorized(&self) -> Problem {
        if self.tokens.full.is_some() { Problem::unauthorized() } else { Problem::needs_credential() }
    }
}

/// Whether a Redis client without a credential may do everything.
fn is_open(node: &Node) -> bool {
    !node.password_required()
        && !node.config().requires_client_certificate
        && node.access().principal(DEFAULT_USER).is_superuser()
}

/// The check for a node without a configured token.
fn check_no_web_page(headers: &HeaderMap) -> Result<(), Problem> {
    let header = |name| headers.get(name).and_then(|value| value.to_str().ok());
    // A web page can make a name of its own resolve to 127.0.0.1, but it cannot make the browser leave that name out of the Host header.
    if !header(header::HOST).is_none_or(is_here) {
        return Err(Problem::foreign_host());
    }
    // A browser names the page's origin in every request that changes something. Only this endpoint's own pages pass.
    let is_own =
        header(header::ORIGIN).zip(header(header::HOST)).is_some_and(|(page, host)| is_same_origin(page, host));
    if headers.contains_key(header::ORIGIN) && !is_own { Err(Problem::foreign_origin()) } else { Ok(()) }
}

/// The credential of a request whose response is a stream. The stream ends once the credential is revoked.
#[derive(Clone)]
pub(crate) struct Readmission {
    admission: Admission,
    headers: HeaderMap,
}

impl Readmission {
    /// Fails if the same request would be refused now. That does not count as a failed sign-in.
    pub(crate) fn check(&self) -> Result<(), Problem> {
        let admission = &self.admission;
        match (admission.shown(&self.headers, "/")?, &admission.node) {
            (Shown::Token(_) | Shown::Open, _) => Ok(()),
            (Shown::Login(user, password), Some(node)) => {
                admission.sign_in(node, &user, admission.is_right(node, &user, &password)).map(drop)
            }
            _ => Err(admission.unauthorized()),
        }
    }
}

/// Checks a request without the node's token. Joining nodes are never web pages.
fn check_stranger(headers: &HeaderMap, knocks: &RateLimit) -> Result<(), Problem> {
    if headers.contains_key(header::ORIGIN) {
        return Err(Problem::foreign_origin());
    }
    if knocks.take() { Ok(()) } else { Err(Problem::too_many_tries()) }
}

/// Passes a request on, or answers with the reason for refusing it.
pub(crate) async fn admit(State(admission): State<Admission>, request: Request, next: Next) -> Response {
    let (mut head, body) = request.into_parts();
    let address = head.extensions.get::<Option<Caller>>().copied().flatten().map(|caller| caller.0.ip());
    if let Err(problem) = admission.await_users(&head).await {
        return problem.into_response();
    }
    let (access, user) = match admission.check(&head.headers, head.uri.path(), address).await {
        Ok(admitted) => admitted,
        Err(problem) => return problem.into_response(),
    };
    if let Some(user) = user {
        head.extensions.insert(user);
    } else if !access.allows(&head.method, head.uri.path()) && admission.knocks.is_none() {
        return Problem::read_only().into_response();
    }
    head.extensions.insert(access);
    if head.uri.path().ends_with("/changes") {
        head.extensions.insert(Readmission { admission, headers: head.headers.clone() });
    }
    next.run(Request::from_parts(head, body)).await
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
