//! The split of a shard.

use axum::http::StatusCode;
use axum::response::Response;
use lc_acl::Right;

use super::actions::change;
use crate::Problem;
use crate::asked::Asked;
use crate::errors::Kind;
use crate::rights::Needs;
use crate::route::{Body, Gives, Group, Route, Takes, Verb};
use crate::shard_scope::Scope;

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
