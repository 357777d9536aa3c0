//! The key that signs session tokens.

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
