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
use crate::route::{Route, Verb};

/// `None` for routes that only run commands, which are checked one by one. A route that is not listed needs `admin`.
pub(crate) fn needed(route: &Route) -> Option<Right> {
    let (path, is_get) = (route.path, route.verb == Verb::Get);
    let is_below = |prefixes: &[&str]| prefixes.iter().any(|prefix| path.starts_with(prefix));
    match path {
        _ if is_record_route(route) => None,
        crate::routes::changes::PATH => None,
        "/v1/commands" | "/v1/sessions" | "/v1/sessions/wait" | "/v1/openapi.json" => None,
        "/v1/audit" | "/v1/audit/report" if is_get => Some(Right::Audit),
        "/v1/audit/search" => Some(Right::Audit),
        _ if is_below(&["/v1/erasures", "/v1/erased-keys"]) => Some(Right::Erase),
        _ if is_get && is_below(WITHOUT_DATA) => Some(Right::Monitor),
        _ if is_for_gateways(route) => Some(Right::Gateway),
        _ => Some(Right::Admin),
    }
}

/// The routes that `right:gateway` allows.
fn is_for_gateways(route: &Route) -> bool {
    matches!(
        (route.verb, route.path),
        (Verb::Get, "/v1/routes")
            | (Verb::Post, "/v1/routes/requests" | "/v1/routes/activity" | "/v1/routes/certificate")
            | (_, crate::routes::dns::CHALLENGE_PATH)
    )
}

fn is_record_route(route: &Route) -> bool {
    route.group.of_records()
        && (route.path.starts_with("/v1/tables/{table}/records") || route.path == "/v1/transactions")
}

/// Refuses a user who lacks the route's right.
pub(crate) fn check(route: &Route, asked: &mut Asked) -> Result<(), Problem> {
    let Some(user) = &asked.exchange.user else { return Ok(()) };
    // The progress of erasures shows no keys.
    if route.verb == Verb::Get
        && route.path.starts_with("/v1/erasures")
        && asked.exchange.node()?.has_right(user, Right::Monitor)
    {
        return Ok(());
    }
    if is_for_gateways(route) && asked.exchange.node()?.has_right(user, Right::Gateway) {
        return Ok(());
    }
    let outcome =
        needed(route).map_or(Ok(()), |right| require(asked, right, &format!("{} {}", route.verb.name(), route.path)));
    asked.exchange.only_runs_commands = is_record_route(route);
    outcome
}

/// Refuses a user who lacks a right. `action` must not contain text of the request.
pub(crate) fn require(asked: &Asked, right: Right, action: &str) -> Result<(), Problem> {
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
    if needed(route).is_none() {
        return;
    }
    let Ok(node) = asked.exchange.node() else { return };
    if route.verb == Verb::Get && WITH_DATA.iter().any(|prefix| route.path.starts_with(prefix)) {
        node.audit_listing(asked.exchange.caller());
    } else if is_change || route.path == "/v1/backups" {
        let path = if route.path.contains("{key") { route.path } else { &asked.path };
        let from = asked.caller.map(|caller| format!(" from {}", caller.0.ip())).unwrap_or_default();
        node.audit(
            AuditEvent::new("request", format!("{} {path}{from}", route.verb.name())).user(asked.exchange.caller()),
        );
    }
}

/// Paths whose `GET` shows neither keys nor values.
const WITHOUT_DATA: &[&str] = &[
    "/status",
    "/metrics",
    "/v1/overview",
    "/v1/alarms",
    "/v1/availability",
    "/v1/proxies",
    "/v1/latest-backups",
    "/v1/figures",
    "/v1/cost",
    "/v1/world",
    "/v1/tables",
    "/v1/table-sizes",
    "/v1/presets",
    "/v1/regions",
    "/v1/remote-regions",
    "/v1/shards",
    "/v1/routes",
    "/v1/services",
    "/v1/dns/records",
    "/v1/canaries",
    "/v1/bdbs",
    "/v1/keys",
    "/v1/reports",
];

/// Paths whose `GET` shows keys or values of any table.
const WITH_DATA: &[&str] = &["/v1/conflicts", "/v1/stranded", "/v1/stamps", "/v1/rpo", "/v1/backups"];

#[cfg(test)]
mod tests {
    use lc_acl::Right;

    use super::{WITH_DATA, needed};
    use crate::route::Verb;

    #[test]
    fn only_an_admin_changes_the_cluster_or_lists_data_outside_commands() {
        for route in crate::routes::all() {
            let shows_data = WITH_DATA.iter().any(|prefix| route.path.starts_with(prefix));
            let is_users = route.path.starts_with("/v1/users") || route.path.starts_with("/v1/roles");
            assert!(!(shows_data || is_users) || needed(route) == Some(Right::Admin), "{}", route.path);
            assert!(route.verb == Verb::Get || needed(route) != Some(Right::Monitor), "{}", route.path);
        }
    }
}
