//! Routes for the keys of encryption at rest.

use lc_acl::Right;
use lc_http::asked::Asked;
use lc_http::errors::Kind;
use lc_http::http::StatusCode;
use lc_http::response::Response;
use lc_http::rights::Needs;
use lc_http::route::{Body, Gives, Group, Route, Takes, Verb};
use lc_http::shard_scope::Scope;
use lc_http::{KeysRequest, Problem};

pub(super) static ROUTES: &[Route] = &[
    Route {
        verb: Verb::Get,
        path: "/v1/keys",
        group: Group::Backups,
        right: Needs::Right(Right::Monitor),
        scope: Scope::Node,
        summary: "Shows whether this node's files are encrypted, and how many bytes each data key protects.",
        query: &[],
        headers: &[],
        takes: Takes::Nothing,
        gives: &[Gives { status: 200, meaning: "The keys, without their secrets.", body: Body::Json("KeyStatus") }],
        problems: &[Kind::NOT_FOUND],
        answer: |asked| Box::pin(answer(asked, KeysRequest::Status)),
    },
    Route {
        verb: Verb::Post,
        path: "/v1/keys/rotate",
        group: Group::Backups,
        right: Needs::Right(Right::Admin),
        scope: Scope::Node,
        summary: "Protects this node's data keys with the region key that its configuration file names now. With `data`, the node also creates a data key, and encrypts its files again in the background.",
        query: &[],
        headers: &[],
        takes: Takes::MaybeJson("KeyRotation"),
        gives: &[Gives { status: 200, meaning: "The keys after the rotation.", body: Body::Json("KeyStatus") }],
        problems: &[Kind::NOT_FOUND],
        answer: |asked| Box::pin(rotate(asked)),
    },
    Route {
        verb: Verb::Post,
        path: "/v1/keys/backup",
        group: Group::Backups,
        right: Needs::Right(Right::Admin),
        scope: Scope::Node,
        summary: "Creates a key for one backup, and wraps it with the region key. A node without encryption answers 404.",
        query: &[],
        headers: &[],
        takes: Takes::Nothing,
        gives: &[Gives { status: 200, meaning: "The key. The node does not keep it.", body: Body::Json("BackupKey") }],
        problems: &[Kind::NOT_FOUND],
        answer: |asked| Box::pin(answer(asked, KeysRequest::BackupKey)),
    },
];

async fn rotate(asked: &mut Asked) -> Result<Response, Problem> {
    let rotation = asked.json_or_default().await?;
    answer(asked, KeysRequest::Rotate(rotation)).await
}

async fn answer(asked: &mut Asked, request: KeysRequest) -> Result<Response, Problem> {
    let answer = asked.behind.inside.clone().keys(request).await?;
    asked.answer(StatusCode::OK, &answer)
}
