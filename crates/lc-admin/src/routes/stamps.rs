//! Values whose stamp lies in the future, and rewriting them with a current stamp.

use bytes::Bytes;
use lc_acl::Right;
use lc_api::stamps::RewriteStamps;
use lc_http::Problem;
use lc_http::asked::Asked;
use lc_http::errors::Kind;
use lc_http::http::StatusCode;
use lc_http::json_bytes::Sent;
use lc_http::parameter::{Parameter, ParameterKind};
use lc_http::response::Response;
use lc_http::rights::Needs;
use lc_http::route::{Body, Gives, Group, Route, Takes, Verb};
use lc_http::routes::parameters::{LIMIT_DEFAULT, LIMIT_MAX};
use lc_http::shard_scope::Scope;

use super::actions::{change, look};

pub(super) static ROUTES: &[Route] = &[
    Route {
        verb: Verb::Get,
        path: "/v1/stamps",
        group: Group::Conflicts,
        right: Needs::AllData,
        scope: Scope::Named,
        summary: "Lists values with a timestamp in the future, which a node with a fast clock wrote.",
        query: &[AHEAD, TABLE, AFTER, LIMIT],
        headers: &[],
        takes: Takes::Nothing,
        gives: &[Gives {
            status: 200,
            meaning: "A page of values. A page other than the last may be short or empty.",
            body: Body::Json("Stamps"),
        }],
        problems: &[Kind::NOT_FOUND],
        answer: |asked| Box::pin(list(asked)),
    },
    Route {
        verb: Verb::Post,
        path: "/v1/stamps/rewrite",
        group: Group::Conflicts,
        right: Needs::Right(Right::Admin),
        scope: Scope::Named,
        summary: "Rewrites the future-dated values of the given keys with timestamps from this node's clock, so that later writes in other regions win again.",
        query: &[],
        headers: &[],
        takes: Takes::Json("RewriteStamps"),
        gives: &[Gives { status: 200, meaning: "The values were rewritten.", body: Body::Json("RewrittenStamps") }],
        problems: &[Kind::NOT_OFFERED],
        answer: |asked| Box::pin(rewrite(asked)),
    },
];

async fn list(asked: &mut Asked) -> Result<Response, Problem> {
    let table = asked.parameter("table").map(str::to_owned);
    let after = asked.parameter("after").map(str::to_owned);
    let ahead_ms = asked.number("ahead_ms", 0, AHEAD_MS_MAX)?.unwrap_or(AHEAD_MS_DEFAULT);
    let limit = asked.number("limit", 1, LIMIT_MAX)?.unwrap_or(LIMIT_DEFAULT);
    look(asked, async move |node| node.stamps(ahead_ms, table.as_deref(), after.as_deref(), limit).await).await
}

async fn rewrite(asked: &mut Asked) -> Result<Response, Problem> {
    let RewriteStamps::<Sent> { keys, ahead_ms } = asked.order_json().await?;
    let ahead_ms = ahead_ms.unwrap_or(AHEAD_MS_DEFAULT);
    if keys.is_empty() || keys.len() > LIMIT_MAX || ahead_ms > AHEAD_MS_MAX {
        return Err(Problem::invalid(format!("pass 1 to {LIMIT_MAX} keys, and an ahead_ms of at most {AHEAD_MS_MAX}")));
    }
    let keys: Vec<Bytes> = keys.into_iter().map(|key| key.0).collect();
    change(asked, StatusCode::OK, async move |node| node.rewrite_stamps(&keys, ahead_ms).await).await
}

const AHEAD_MS_DEFAULT: u64 = 1000;
/// Ten years.
const AHEAD_MS_MAX: u64 = 10 * 366 * 24 * 3_600_000;

const AHEAD: Parameter = Parameter {
    name: "ahead_ms",
    kind: ParameterKind::Whole,
    meaning: "Only values more than this far ahead of this node's clock. Default: 1000.",
};
const TABLE: Parameter = Parameter { name: "table", kind: ParameterKind::Text, meaning: "Only values in this table." };
const AFTER: Parameter =
    Parameter { name: "after", kind: ParameterKind::Text, meaning: "`next` of the previous page from the same node." };
const LIMIT: Parameter =
    Parameter { name: "limit", kind: ParameterKind::Whole, meaning: "The page size, 1 to 1000. Default: 100." };
