//! Drains, weights and canaries of regions.

use lc_acl::Right;
use lc_http::Problem;
use lc_http::asked::Asked;
use lc_http::errors::Kind;
use lc_http::http::StatusCode;
use lc_http::response::Response;
use lc_http::rights::Needs;
use lc_http::route::{Body, Gives, Group, Route, Takes, Verb};
use lc_http::shard_scope::{Merge, Scope};

use super::actions::{change, look};

pub(super) static ROUTES: &[Route] = &[
    Route {
        verb: Verb::Get,
        path: "/v1/regions/{region}/drain",
        group: Group::Routing,
        right: Needs::Right(Right::Monitor),
        scope: Scope::Every(Merge::Drains),
        summary: "Reports the progress of a region's drain.",
        query: &[],
        headers: &[],
        takes: Takes::Nothing,
        gives: &[Gives { status: 200, meaning: "The progress.", body: Body::Json("Drain") }],
        problems: &[Kind::NOT_FOUND],
        answer: |asked| Box::pin(drain_status(asked)),
    },
    Route {
        verb: Verb::Put,
        path: "/v1/regions/{region}/drain",
        group: Group::Routing,
        right: Needs::Right(Right::Admin),
        scope: Scope::Definition,
        summary: "Drains a region: its traffic and its primaries move to other regions. Replication and voting continue.",
        query: &[],
        headers: &[],
        takes: Takes::Nothing,
        gives: &[Gives { status: 200, meaning: "The drain has started.", body: Body::Json("Drain") }],
        problems: &[Kind::NOT_FOUND, Kind::CONFLICT],
        answer: |asked| Box::pin(set_drained(asked, true)),
    },
    Route {
        verb: Verb::Delete,
        path: "/v1/regions/{region}/drain",
        group: Group::Routing,
        right: Needs::Right(Right::Admin),
        scope: Scope::Definition,
        summary: "Ends a region's drain: its traffic and its primaries return.",
        query: &[],
        headers: &[],
        takes: Takes::Nothing,
        gives: &[Gives { status: 200, meaning: "The region is not drained.", body: Body::Json("Drain") }],
        problems: &[Kind::NOT_FOUND],
        answer: |asked| Box::pin(set_drained(asked, false)),
    },
    Route {
        verb: Verb::Put,
        path: "/v1/regions/{region}/weight",
        group: Group::Routing,
        right: Needs::Right(Right::Admin),
        scope: Scope::Definition,
        summary: "Sets the share of its clients that a region takes, and aborts its canary.",
        query: &[],
        headers: &[],
        takes: Takes::Json("Weight"),
        gives: &[Gives { status: 200, meaning: "The weight.", body: Body::Json("RegionWeight") }],
        problems: &[Kind::NOT_FOUND],
        answer: |asked| Box::pin(set_weight(asked)),
    },
    Route {
        verb: Verb::Post,
        path: "/v1/regions/{region}/canary",
        group: Group::Routing,
        right: Needs::Right(Right::Admin),
        scope: Scope::Definition,
        summary: "Starts a canary: raises a region's weight in steps, and sets it to 0 if the region does worse than the others.",
        query: &[],
        headers: &[],
        takes: Takes::MaybeJson("NewCanary"),
        gives: &[Gives { status: 200, meaning: "The canary has started.", body: Body::Json("Canary") }],
        problems: &[Kind::NOT_FOUND, Kind::CONFLICT],
        answer: |asked| Box::pin(start_canary(asked)),
    },
    Route {
        verb: Verb::Get,
        path: "/v1/canaries",
        group: Group::Routing,
        right: Needs::Right(Right::Monitor),
        scope: Scope::First,
        summary: "Lists the running or last canary of each region.",
        query: &[],
        headers: &[],
        takes: Takes::Nothing,
        gives: &[Gives { status: 200, meaning: "The canaries.", body: Body::Json("Canaries") }],
        problems: &[],
        answer: |asked| Box::pin(canaries(asked)),
    },
];

async fn drain_status(asked: &mut Asked) -> Result<Response, Problem> {
    let region = asked.place_text("region")?;
    look(asked, async move |node| node.drain_status(&region).await).await
}

async fn set_drained(asked: &mut Asked, is_drained: bool) -> Result<Response, Problem> {
    let region = asked.place_text("region")?;
    change(asked, StatusCode::OK, async move |node| node.set_drained(&region, is_drained).await).await
}

async fn set_weight(asked: &mut Asked) -> Result<Response, Problem> {
    let (region, weight) = (asked.place_text("region")?, asked.order_json().await?);
    change(asked, StatusCode::OK, async move |node| node.set_weight(&region, weight).await).await
}

async fn start_canary(asked: &mut Asked) -> Result<Response, Problem> {
    let (region, canary) = (asked.place_text("region")?, asked.json_or_default().await?);
    change(asked, StatusCode::OK, async move |node| node.start_canary(&region, canary).await).await
}

async fn canaries(asked: &mut Asked) -> Result<Response, Problem> {
    look(asked, async |node| Ok(node.canaries().await)).await
}
