//! Spares, and the operations that add, rebalance and remove shards.

use lc_acl::Right;
use lc_http::Problem;
use lc_http::asked::Asked;
use lc_http::errors::Kind;
use lc_http::http::StatusCode;
use lc_http::response::Response;
use lc_http::rights::Needs;
use lc_http::route::{Body, Gives, Group, Route, Takes, Verb};
use lc_http::routes::parameters::DRY_RUN;
use lc_http::shard_scope::Scope;
use lc_node::growth;

use super::actions::{change, look};

const STATUS: Route = Route {
    verb: Verb::Get,
    path: "/v1/shards/growth",
    group: Group::Regions,
    right: Needs::Right(Right::Monitor),
    scope: Scope::First,
    summary: "Lists the spares and the latest operations on shards.",
    query: &[],
    headers: &[],
    takes: Takes::Nothing,
    gives: &[Gives { status: 200, meaning: "The spares and the operations.", body: Body::Json("Growth") }],
    problems: &[],
    answer: |asked| Box::pin(look(asked, async |node| Ok(growth::status(&node).await))),
};

const CHANGE: Route =
    Route { right: Needs::Right(Right::Admin), problems: &[Kind::CONFLICT, Kind::NOT_FOUND], ..STATUS };
const OPERATION: &[Gives] = &[Gives { status: 200, meaning: "The operation.", body: Body::Json("ShardOperation") }];

pub(super) static ROUTES: &[Route] = &[
    STATUS,
    Route {
        verb: Verb::Patch,
        summary: "Sets `balance`. With `auto`, the cluster adds a shard whenever it has enough spares, and rebalances.",
        takes: Takes::Json("GrowthSettings"),
        answer: |asked| Box::pin(configure(asked)),
        ..CHANGE
    },
    Route {
        verb: Verb::Delete,
        path: "/v1/shards/spares/{spare}",
        summary: "Removes a spare from the list.",
        answer: |asked| Box::pin(remove_spare(asked)),
        ..CHANGE
    },
    Route {
        verb: Verb::Post,
        path: "/v1/shards/operations",
        summary: "Begins to add or remove a shard, or to move slots. `GET /v1/shards/growth` shows the progress.",
        query: &[DRY_RUN],
        takes: Takes::Json("NewShardOperation"),
        gives: OPERATION,
        problems: &[Kind::CONFLICT, Kind::NOT_FOUND, Kind::NOT_OFFERED],
        answer: |asked| Box::pin(begin(asked)),
        ..CHANGE
    },
    Route {
        verb: Verb::Delete,
        path: "/v1/shards/operations",
        summary: "Cancels the running operation. Slots that have moved stay where they are.",
        gives: OPERATION,
        answer: |asked| Box::pin(change(asked, StatusCode::OK, async |node| growth::cancel(&node).await)),
        ..CHANGE
    },
];

async fn configure(asked: &mut Asked) -> Result<Response, Problem> {
    let settings = asked.order_json().await?;
    change(asked, StatusCode::OK, async move |node| growth::configure(&node, &settings).await).await
}

async fn remove_spare(asked: &mut Asked) -> Result<Response, Problem> {
    let address = asked.place_text("spare")?;
    change(asked, StatusCode::OK, async move |node| growth::remove_spare(&node, address).await).await
}

async fn begin(asked: &mut Asked) -> Result<Response, Problem> {
    let (dry_run, request) = (asked.flag(DRY_RUN.name)?, asked.order_json().await?);
    change(asked, StatusCode::OK, async move |node| growth::begin(&node, &request, dry_run).await).await
}
