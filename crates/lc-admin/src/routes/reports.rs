//! Aggregate reports.

use lc_acl::Right;
use lc_http::Problem;
use lc_http::asked::Asked;
use lc_http::errors::Kind;
use lc_http::http::StatusCode;
use lc_http::response::Response;
use lc_http::rights::Needs;
use lc_http::route::{Body, Gives, Group, Route, Takes, Verb};
use lc_http::shard_scope::Scope;

use super::actions::{change, look};

pub(super) static ROUTES: &[Route] = &[
    Route {
        verb: Verb::Get,
        path: "/v1/reports",
        group: Group::Reports,
        right: Needs::Right(Right::Monitor),
        scope: Scope::Node,
        summary: "Lists the aggregate reports with their latest results.",
        query: &[],
        headers: &[],
        takes: Takes::Nothing,
        gives: &[Gives { status: 200, meaning: "The reports.", body: Body::Json("AggregateReports") }],
        problems: &[],
        answer: |asked| Box::pin(look(asked, async |node| Ok(node.aggregate_reports()))),
    },
    Route {
        verb: Verb::Put,
        path: "/v1/reports/{report}",
        group: Group::Reports,
        right: Needs::Right(Right::Admin),
        scope: Scope::Refused(WHY_NOT_SHARDED),
        summary: "Declares a report. Each table is counted in a region that holds it, and small groups stay there.",
        query: &[],
        headers: &[],
        takes: Takes::Json("NewAggregateReport"),
        gives: &[Gives { status: 200, meaning: "The report.", body: Body::Json("AggregateReport") }],
        problems: &[Kind::NO_SUCH_TABLE, Kind::ALREADY_EXISTS],
        answer: |asked| Box::pin(create(asked)),
    },
    Route {
        verb: Verb::Get,
        path: "/v1/reports/{report}",
        group: Group::Reports,
        right: Needs::Right(Right::Monitor),
        scope: Scope::Node,
        summary: "Returns a report's latest results, without asking another region.",
        query: &[],
        headers: &[],
        takes: Takes::Nothing,
        gives: &[Gives { status: 200, meaning: "The report.", body: Body::Json("AggregateReport") }],
        problems: &[Kind::NOT_FOUND],
        answer: |asked| Box::pin(show(asked)),
    },
    Route {
        verb: Verb::Delete,
        path: "/v1/reports/{report}",
        group: Group::Reports,
        right: Needs::Right(Right::Admin),
        scope: Scope::Refused(WHY_NOT_SHARDED),
        summary: "Removes a report.",
        query: &[],
        headers: &[],
        takes: Takes::Nothing,
        gives: &[Gives { status: 200, meaning: "The removed report.", body: Body::Json("AggregateReport") }],
        problems: &[Kind::NOT_FOUND],
        answer: |asked| Box::pin(remove(asked)),
    },
    Route {
        verb: Verb::Post,
        path: "/v1/reports/{report}/refresh",
        group: Group::Reports,
        right: Needs::Right(Right::Admin),
        scope: Scope::Refused(WHY_NOT_SHARDED),
        summary: "Starts a new computation of a report.",
        query: &[],
        headers: &[],
        takes: Takes::Nothing,
        gives: &[Gives { status: 200, meaning: "The report so far.", body: Body::Json("AggregateReport") }],
        problems: &[Kind::NOT_FOUND],
        answer: |asked| Box::pin(refresh(asked)),
    },
];

async fn create(asked: &mut Asked) -> Result<Response, Problem> {
    let (name, report) = (asked.place_text("report")?, asked.order_json().await?);
    change(asked, StatusCode::OK, async move |node| node.create_report(&name, report).await).await
}

async fn show(asked: &mut Asked) -> Result<Response, Problem> {
    let name = asked.place_text("report")?;
    look(asked, async move |node| node.aggregate_report(&name)).await
}

async fn remove(asked: &mut Asked) -> Result<Response, Problem> {
    let name = asked.place_text("report")?;
    change(asked, StatusCode::OK, async move |node| node.drop_report(&name).await).await
}

async fn refresh(asked: &mut Asked) -> Result<Response, Problem> {
    let name = asked.place_text("report")?;
    change(asked, StatusCode::OK, async move |node| node.refresh_report(&name).await).await
}

const WHY_NOT_SHARDED: &str = "aggregate reports are not supported with several shards, because each shard would \
    round and suppress its part of a group by itself";
