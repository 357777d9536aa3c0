//! The right that a user needs for each route, and what the audit log records of a request.

use axum::body::{Body, to_bytes};
use axum::http::header::CONTENT_LENGTH;
use axum::response::Response;
use lc_acl::Right;
use lc_node::AuditEvent;
use serde_json::Value;

use crate::Problem;
use crate::asked::Asked;
use crate::errors::Kind;
use crate::route::Route;

/// The right that a signed-in user needs for a route. Tokens are checked before, in `admission.rs`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Needs {
    /// None: the route only runs commands on records, which are checked one by one.
    Commands,
    /// None: the route shows no data, or its handler checks the user's rules.
    AnyUser,
    /// This right.
    Right(Right),
    /// One of the two. A refusal names the first.
    Either(Right, Right),
    /// `admin`, because the route shows keys or values of any table. The audit log counts it as a listing.
    AllData,
}

/// Refuses a user who lacks the route's right.
pub(crate) fn check(route: &Route, asked: &mut Asked) -> Result<(), Problem> {
    let Some(user) = &asked.exchange.user else { return Ok(()) };
    asked.exchange.only_runs_commands = route.right == Needs::Commands;
    let right = match route.right {
        Needs::Commands | Needs::AnyUser => return Ok(()),
        Needs::Either(_, other) if asked.exchange.node()?.has_right(user, other) => return Ok(()),
        Needs::Right(right) | Needs::Either(right, _) => right,
        Needs::AllData => Right::Admin,
    };
    require(asked, right, &format!("{} {}", route.verb.name(), route.path))
}

/// Refuses a user who lacks a right. `action` must not contain text of the request.
pub fn require(asked: &Asked, right: Right, action: &str) -> Result<(), Problem> {
    let Some(user) = &asked.exchange.user else { return Ok(()) };
    let node = asked.exchange.node()?;
    if node.has_right(user, right) {
        return Ok(());
    }
    node.audit_refusal(user, action, "NOPERM");
    let (right, region) = (right.name(), &node.config().region);
    Err(Problem::new(Kind::FORBIDDEN, format!("{action} needs right:{right}, which user {user} lacks in {region}")))
}

/// Whether the response needs [`without_keys`]: `/status` has examples of differing keys, which only an admin may see. The
/// route cannot leave them out itself, because it may run in another shard, which does not know the caller.
pub(crate) fn hides_keys(route: &Route, asked: &Asked) -> bool {
    let is_admin = |user: &String| asked.exchange.node().is_ok_and(|node| node.has_right(user, Right::Admin));
    route.path == "/status" && !asked.exchange.user.as_ref().is_none_or(is_admin)
}

/// A JSON response with all its lists of `examples` emptied.
pub(crate) async fn without_keys(response: Response) -> Result<Response, Problem> {
    let (mut parts, body) = response.into_parts();
    let unreadable = || Problem::unavailable("the status cannot be read");
    let bytes = to_bytes(body, usize::MAX).await.map_err(|_| unreadable())?;
    let mut status: Value = serde_json::from_slice(&bytes).map_err(|_| unreadable())?;
    clear_examples(&mut status);
    parts.headers.remove(CONTENT_LENGTH);
    Ok(Response::from_parts(parts, Body::from(status.to_string())))
}

fn clear_examples(value: &mut Value) {
    if let Some(Value::Array(examples)) = value.get_mut("examples") {
        examples.clear();
    }
    match value {
        Value::Array(items) => items.iter_mut().for_each(clear_examples),
        Value::Object(fields) => fields.values_mut().for_each(clear_examples),
        _ => {}
    }
}

/// Records a request that has succeeded. The session counts commands on records itself.
pub(crate) fn record(route: &Route, asked: &Asked, is_change: bool) {
    if matches!(route.right, Needs::Commands | Needs::AnyUser) {
        return;
    }
    let Ok(node) = asked.exchange.node() else { return };
    if route.right == Needs::AllData {
        node.audit_listing(asked.exchange.caller());
    } else if is_change || route.path == "/v1/backups" {
        let path = if route.path.contains("{key") { route.path } else { &asked.path };
        let from = asked.caller.map(|caller| format!(" from {}", caller.0.ip())).unwrap_or_default();
        node.audit(
            AuditEvent::new("request", format!("{} {path}{from}", route.verb.name())).user(asked.exchange.caller()),
        );
    }
}
