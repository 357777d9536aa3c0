//! Sessions: tokens for clients that write before they read, and for gateways.

use axum::http::StatusCode;
use axum::response::Response;
use lc_api::sessions::SessionWait;

use crate::Problem;
use crate::asked::Asked;
use crate::errors::Kind;
use crate::parameter::{Parameter, ParameterKind};
use crate::rights::Needs;
use crate::route::{Body, Gives, Group, Route, Takes, Verb};
use crate::shard_scope::{Merge, Scope};
use crate::work::{self, carry_out};

/// Routes for sessions.
pub static ROUTES: &[Route] = &[
    Route {
        verb: Verb::Post,
        path: "/v1/sessions",
        group: Group::Sessions,
        right: Needs::AnyUser,
        scope: Scope::Every(Merge::Tokens),
        summary: "Starts a session. Every reply about records carries a token as well, so this is seldom needed.",
        query: &[SCOPE],
        headers: &[],
        takes: Takes::Nothing,
        gives: &[Gives {
            status: 201,
            meaning: "The session token, which is also in the header.",
            body: Body::Json("Session"),
        }],
        problems: &[],
        answer: |asked| Box::pin(start(asked)),
    },
    Route {
        verb: Verb::Post,
        path: "/v1/sessions/wait",
        group: Group::Sessions,
        right: Needs::AnyUser,
        scope: Scope::Every(Merge::Waits),
        summary: "Waits until every node of this region has the writes of a session token. Afterwards, reads in the region see those writes without the token.",
        query: &[],
        headers: &[],
        takes: Takes::Json("SessionWait"),
        gives: &[Gives {
            status: 200,
            meaning: "Whether the writes arrived in time.",
            body: Body::Json("SessionWaited"),
        }],
        problems: &[Kind::BAD_TOKEN],
        answer: |asked| Box::pin(wait(asked)),
    },
];

async fn start(asked: &mut Asked) -> Result<Response, Problem> {
    let covers_region = match asked.parameter("scope") {
        None | Some("node") => false,
        Some("region") => true,
        Some(other) => return Err(Problem::invalid(format!("scope={other}: must be node or region"))),
    };
    let node = asked.exchange.node()?;
    let session = carry_out(work::boxed(async move { node.new_session(covers_region).await })).await?;
    if let Some(token) = session["session"].as_str() {
        asked.exchange.resume(token);
    }
    asked.answer(StatusCode::CREATED, &session)
}

async fn wait(asked: &mut Asked) -> Result<Response, Problem> {
    let request: SessionWait = asked.order_json().await?;
    let waited = asked.exchange.node()?.wait_for_session(&request).await?;
    asked.answer(StatusCode::OK, &lc_api::to_json(&waited))
}

const SCOPE: Parameter = Parameter {
    name: "scope",
    kind: ParameterKind::Text,
    meaning: "`node` (the default): the token covers the writes that this node has applied. `region`: also those of the region's other nodes, which must all respond.",
};
