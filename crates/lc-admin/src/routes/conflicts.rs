//! The conflict ledger, and restoring a value that lost.

use lc_acl::Right;
use lc_http::Problem;
use lc_http::asked::Asked;
use lc_http::errors::Kind;
use lc_http::http::StatusCode;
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
        path: "/v1/conflicts",
        group: Group::Conflicts,
        right: Needs::AllData,
        scope: Scope::Named,
        summary: "Lists writes that lost to concurrent writes, oldest first.",
        query: &[TABLE, AFTER, LIMIT],
        headers: &[],
        takes: Takes::Nothing,
        gives: &[Gives { status: 200, meaning: "A page of conflicts.", body: Body::Json("Conflicts") }],
        problems: &[Kind::NOT_FOUND],
        answer: |asked| Box::pin(list(asked)),
    },
    Route {
        verb: Verb::Get,
        path: "/v1/conflicts/{id}/current",
        group: Group::Conflicts,
        right: Needs::AllData,
        scope: Scope::Named,
        summary: "Shows the value that a restore would replace in this region.",
        query: &[],
        headers: &[],
        takes: Takes::Nothing,
        gives: &[Gives { status: 200, meaning: "The current value.", body: Body::Json("CurrentValue") }],
        problems: &[Kind::NOT_FOUND],
        answer: |asked| Box::pin(current(asked)),
    },
    Route {
        verb: Verb::Post,
        path: "/v1/conflicts/{id}/restore",
        group: Group::Conflicts,
        right: Needs::Right(Right::Admin),
        scope: Scope::Named,
        summary: "Restores the value that lost a conflict, as a new write in this region.",
        query: &[OVER],
        headers: &[],
        takes: Takes::Nothing,
        gives: &[Gives { status: 200, meaning: "The value was written.", body: Body::Json("Conflict") }],
        problems: &[Kind::NOT_FOUND, Kind::CONFLICT],
        answer: |asked| Box::pin(restore(asked)),
    },
];

async fn list(asked: &mut Asked) -> Result<Response, Problem> {
    let table = asked.parameter("table").map(str::to_owned);
    let after = asked.parameter("after").map(str::to_owned);
    let limit = asked.number("limit", 1, LIMIT_MAX)?.unwrap_or(LIMIT_DEFAULT);
    look(asked, async move |node| node.conflicts(table.as_deref(), after.as_deref(), limit).await).await
}

async fn current(asked: &mut Asked) -> Result<Response, Problem> {
    let id = asked.place_text("id")?;
    look(asked, async move |node| node.current_of_conflict(&id).await).await
}

async fn restore(asked: &mut Asked) -> Result<Response, Problem> {
    let (id, over) = (asked.place_text("id")?, asked.parameter("over").map(str::to_owned));
    change(asked, StatusCode::OK, async move |node| node.restore_conflict(&id, over.as_deref()).await).await
}

const OVER: Parameter = Parameter {
    name: "over",
    kind: ParameterKind::Text,
    meaning: "A `context` of the current value. The restore fails with `conflict` if the value has changed since.",
};
const TABLE: Parameter = Parameter { name: "table", kind: ParameterKind::Text, meaning: "Only entries of this table." };
const AFTER: Parameter = Parameter {
    name: "after",
    kind: ParameterKind::Text,
    meaning: "Only conflicts after this id: `next` of the previous page, or the last id seen.",
};
const LIMIT: Parameter =
    Parameter { name: "limit", kind: ParameterKind::Whole, meaning: "The page size, 1 to 1000. Default: 100." };
