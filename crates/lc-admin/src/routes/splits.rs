//! The split of a shard.

use lc_acl::Right;
use lc_http::Problem;
use lc_http::asked::Asked;
use lc_http::errors::Kind;
use lc_http::http::StatusCode;
use lc_http::response::Response;
use lc_http::rights::Needs;
use lc_http::route::{Body, Gives, Group, Route, Takes, Verb};
use lc_http::shard_scope::Scope;

use super::actions::change;

pub(super) static ROUTES: &[Route] = &[Route {
    verb: Verb::Post,
    path: "/v1/shards/split",
    group: Group::Regions,
    right: Needs::Right(Right::Admin),
    scope: Scope::Node,
    summary: "Splits this node's shard. Some of its nodes become a new shard, with the upper half of its slots.",
    query: &[],
    headers: &[],
    takes: Takes::Json("NewSplit"),
    gives: &[Gives { status: 200, meaning: "The two shards.", body: Body::Json("SplitResult") }],
    problems: &[Kind::CONFLICT],
    answer: |asked| Box::pin(split(asked)),
}];

async fn split(asked: &mut Asked) -> Result<Response, Problem> {
    let request = asked.order_json().await?;
    change(asked, StatusCode::OK, async move |node| node.split_shard(request).await).await
}
