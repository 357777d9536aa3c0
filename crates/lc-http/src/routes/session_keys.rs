//! The key that signs session tokens.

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
    path: "/v1/session-keys",
    group: Group::Sessions,
    right: Needs::Right(Right::Admin),
    scope: Scope::Definition,
    summary: "Creates a new signing key for session tokens. Tokens signed with the previous key stay valid until the next key is created. Older tokens become invalid.",
    query: &[],
    headers: &[],
    takes: Takes::Nothing,
    gives: &[Gives { status: 201, meaning: "The new key is in use. It is not shown.", body: Body::Json("SessionKey") }],
    problems: &[Kind::CONFLICT],
    answer: |asked| Box::pin(rotate(asked)),
}];

async fn rotate(asked: &mut Asked) -> Result<Response, Problem> {
    change(asked, StatusCode::CREATED, async |node| node.rotate_session_key().await).await
}
