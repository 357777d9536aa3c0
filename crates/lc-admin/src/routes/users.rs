//! Users, roles and the audit log.

use lc_acl::Right;
use lc_api::users::{SetRole, SetUser};
use lc_http::Problem;
use lc_http::asked::Asked;
use lc_http::errors::Kind;
use lc_http::http::StatusCode;
use lc_http::parameter::{Parameter, ParameterKind};
use lc_http::response::Response;
use lc_http::rights::Needs;
use lc_http::route::{Body, Gives, Group, Route, Takes, Verb};
use lc_http::shard_scope::Scope;

use super::actions::{change, look};

pub(super) static ROUTES: &[Route] = &[
    Route {
        verb: Verb::Get,
        path: "/v1/users",
        group: Group::Users,
        right: Needs::Right(Right::Admin),
        scope: Scope::Node,
        summary: "Lists users and roles, as this node knows them.",
        query: &[],
        headers: &[],
        takes: Takes::Nothing,
        gives: &[Gives { status: 200, meaning: "The users and roles.", body: Body::Json("Users") }],
        problems: &[],
        answer: |asked| Box::pin(look(asked, async |node| Ok(node.users()))),
    },
    Route {
        verb: Verb::Put,
        path: "/v1/users/{user}",
        group: Group::Users,
        right: Needs::Right(Right::Admin),
        scope: Scope::Definition,
        summary: "Creates a user, or applies rules to it, as `ACL SETUSER` does.",
        query: &[],
        headers: &[],
        takes: Takes::Json("SetUser"),
        gives: &[Gives { status: 200, meaning: "The user.", body: Body::Json("User") }],
        problems: &[],
        answer: |asked| Box::pin(set_user(asked)),
    },
    Route {
        verb: Verb::Delete,
        path: "/v1/users/{user}",
        group: Group::Users,
        right: Needs::Right(Right::Admin),
        scope: Scope::Definition,
        summary: "Deletes a user, and closes its connections.",
        query: &[],
        headers: &[],
        takes: Takes::Nothing,
        gives: &[Gives { status: 200, meaning: "The user was deleted.", body: Body::Json("DeletedName") }],
        problems: &[Kind::NOT_FOUND],
        answer: |asked| Box::pin(delete_user(asked)),
    },
    Route {
        verb: Verb::Put,
        path: "/v1/roles/{role}",
        group: Group::Users,
        right: Needs::Right(Right::Admin),
        scope: Scope::Definition,
        summary: "Creates a role, or replaces its rules.",
        query: &[],
        headers: &[],
        takes: Takes::Json("SetRole"),
        gives: &[Gives { status: 200, meaning: "The role.", body: Body::Json("Role") }],
        problems: &[],
        answer: |asked| Box::pin(set_role(asked)),
    },
    Route {
        verb: Verb::Delete,
        path: "/v1/roles/{role}",
        group: Group::Users,
        right: Needs::Right(Right::Admin),
        scope: Scope::Definition,
        summary: "Deletes a role that no user has.",
        query: &[],
        headers: &[],
        takes: Takes::Nothing,
        gives: &[Gives { status: 200, meaning: "The role was deleted.", body: Body::Json("DeletedName") }],
        problems: &[Kind::NOT_FOUND],
        answer: |asked| Box::pin(delete_role(asked)),
    },
    Route {
        verb: Verb::Get,
        path: "/v1/audit",
        group: Group::Users,
        right: Needs::Right(Right::Audit),
        scope: Scope::Named,
        summary: "Shows the audit log's settings.",
        query: &[],
        headers: &[],
        takes: Takes::Nothing,
        gives: &[Gives { status: 200, meaning: "The settings.", body: Body::Json("AuditSettings") }],
        problems: &[],
        answer: |asked| Box::pin(look(asked, async |node| Ok(node.audit_settings()))),
    },
    Route {
        verb: Verb::Put,
        path: "/v1/audit",
        group: Group::Users,
        right: Needs::Right(Right::Admin),
        scope: Scope::Definition,
        summary: "Enables or disables the audit log in all regions.",
        query: &[],
        headers: &[],
        takes: Takes::Json("AuditSettings"),
        gives: &[Gives { status: 200, meaning: "The new settings.", body: Body::Json("AuditSettings") }],
        problems: &[],
        answer: |asked| Box::pin(set_audit(asked)),
    },
    Route {
        verb: Verb::Get,
        path: "/v1/audit/report",
        group: Group::Users,
        right: Needs::Right(Right::Audit),
        scope: Scope::Named,
        summary: "Verifies the audit logs of all nodes, and sums up a period. Every node reads its whole log.",
        query: &[FROM, TO],
        headers: &[],
        takes: Takes::Nothing,
        gives: &[Gives { status: 200, meaning: "The report.", body: Body::Json("AuditReport") }],
        problems: &[],
        answer: |asked| Box::pin(report(asked)),
    },
    Route {
        verb: Verb::Post,
        path: "/v1/audit/search",
        group: Group::Users,
        right: Needs::Right(Right::Audit),
        scope: Scope::Named,
        summary: "Lists records of this node's audit log, oldest first.",
        query: &[],
        headers: &[],
        takes: Takes::MaybeJson("AuditSearch"),
        gives: &[Gives { status: 200, meaning: "A page of records.", body: Body::Json("AuditRecords") }],
        problems: &[],
        answer: |asked| Box::pin(search(asked)),
    },
];

async fn set_user(asked: &mut Asked) -> Result<Response, Problem> {
    let (by, name) = (asked.exchange.caller().to_owned(), asked.place_text("user")?);
    let request: SetUser = asked.order_json().await?;
    check_sql_patterns(&request.rules)?;
    change(asked, StatusCode::OK, async move |node| node.set_user(&by, &name, request).await).await
}

async fn delete_user(asked: &mut Asked) -> Result<Response, Problem> {
    let (by, name) = (asked.exchange.caller().to_owned(), asked.place_text("user")?);
    change(asked, StatusCode::OK, async move |node| node.delete_user(&by, name).await).await
}

async fn set_role(asked: &mut Asked) -> Result<Response, Problem> {
    let (by, name) = (asked.exchange.caller().to_owned(), asked.place_text("role")?);
    let request: SetRole = asked.order_json().await?;
    check_sql_patterns(&request.rules)?;
    change(asked, StatusCode::OK, async move |node| node.set_role(&by, &name, request).await).await
}

async fn delete_role(asked: &mut Asked) -> Result<Response, Problem> {
    let (by, name) = (asked.exchange.caller().to_owned(), asked.place_text("role")?);
    change(asked, StatusCode::OK, async move |node| node.delete_role(&by, name).await).await
}

/// Refuses a pattern that can match no SQL table, because those are named `sql@DATABASE:SCHEMA.TABLE`.
fn check_sql_patterns(rules: &[String]) -> Result<(), Problem> {
    let words = rules.iter().filter(|rule| !rule.starts_with(['>', '<'])).flat_map(|rule| rule.split(' '));
    for rule in words.map(|word| word.trim_matches(['(', ')'])).filter(|word| word.starts_with(['~', '%'])) {
        let Some(name) = rule.split_once('~').and_then(|(_, pattern)| pattern.strip_prefix("sql@")) else { continue };
        let (database, table) = name.split_once(':').unwrap_or((name, ""));
        if !name.contains(['*', '?', '[']) && !table.contains('.') {
            let right = if table.is_empty() { "*".to_owned() } else { format!("public.{table}") };
            return Err(Problem::invalid(format!(
                "the rule {rule} matches no SQL table, and nothing was changed; use the pattern sql@{database}:{right}"
            )));
        }
    }
    Ok(())
}

async fn set_audit(asked: &mut Asked) -> Result<Response, Problem> {
    let (by, request) = (asked.exchange.caller().to_owned(), asked.order_json().await?);
    change(asked, StatusCode::OK, async move |node| node.set_audit(&by, request).await).await
}

async fn report(asked: &mut Asked) -> Result<Response, Problem> {
    let from_ms = asked.number("from_ms", 0, END_MS)?.unwrap_or(0);
    let to_ms = asked.number("to_ms", from_ms, END_MS)?.unwrap_or(END_MS);
    look(asked, async move |node| node.audit_report(from_ms..to_ms).await).await
}

async fn search(asked: &mut Asked) -> Result<Response, Problem> {
    let search = asked.json_or_default().await?;
    look(asked, async move |node| node.search_audit(search).await).await
}

const FROM: Parameter =
    Parameter { name: "from_ms", kind: ParameterKind::Whole, meaning: "The start of the period, Unix ms. Default: 0." };
const TO: Parameter = Parameter {
    name: "to_ms",
    kind: ParameterKind::Whole,
    meaning: "The end of the period, which is not part of it. Default: no end.",
};
/// The largest integer that JavaScript holds exactly.
const END_MS: u64 = (1 << 53) - 1;
