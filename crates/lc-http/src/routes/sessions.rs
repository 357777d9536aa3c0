//! Sessions: a first token for clients that write before they read.

use axum::http::StatusCode;
use axum::response::Response;

use super::actions::{carry_out, change};
use crate::Problem;
use crate::asked::Asked;
use crate::errors::Kind;
use crate::route::{Body, Gives, Group, Route, Takes, Verb};

pub(super) static ROUTES: &[Route] = &[
    Route {
        verb: Verb::Post,
        path: "/v1/sessions",
        group: Group::Sessions,
        summary: "Starts a session. Every reply about records carries a token as well, so this is seldom needed.",
        query: &[],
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
        path: "/v1/session-keys",
        group: Group::Sessions,
        summary: "Creates a new signing key for session tokens. Tokens signed with the previous key stay valid until the next key is created. Older tokens become invalid.",
        query: &[],
        headers: &[],
        takes: Takes::Nothing,
        gives: &[Gives {
            status: 201,
            meaning: "The new key is in use. It is not shown.",
            body: Body::Json("SessionKey"),
        }],
        problems: &[Kind::CONFLICT],
        answer: |asked| Box::pin(rotate(asked)),
    },
];

async fn start(asked: &mut Asked) -> Result<Response, Problem> {
    let session = carry_out(asked, async |node| node.new_session().await).await?;
    if let Some(token) = session["session"].as_str() {
        asked.exchange.resume(token);
    }
    asked.answer(StatusCode::CREATED, &session)
}

async fn rotate(asked: &mut Asked) -> Result<Response, Problem> {
    change(asked, StatusCode::CREATED, async |node| node.rotate_session_key().await).await
}
