//! Erasure of keys.

use axum::http::StatusCode;
use axum::response::Response;

use super::actions::{change, look};
use crate::Problem;
use crate::asked::Asked;
use crate::errors::Kind;
use crate::route::{Body, Gives, Group, Route, Takes, Verb};

pub(super) static ROUTES: &[Route] = &[
    Route {
        verb: Verb::Post,
        path: "/v1/erasures",
        group: Group::Erasures,
        summary: "Erases keys from the records, journal, conflict ledger and stranded writes of every node.",
        query: &[],
        headers: &[],
        takes: Takes::Json("NewErasure"),
        gives: &[Gives { status: 200, meaning: "The erasure has started.", body: Body::Json("Erasure") }],
        problems: &[Kind::CONFLICT],
        answer: |asked| Box::pin(erase(asked)),
    },
    Route {
        verb: Verb::Get,
        path: "/v1/erasures",
        group: Group::Erasures,
        summary: "Lists the unfinished erasures and the latest finished ones.",
        query: &[],
        headers: &[],
        takes: Takes::Nothing,
        gives: &[Gives { status: 200, meaning: "The erasures.", body: Body::Json("Erasures") }],
        problems: &[],
        answer: |asked| Box::pin(look(asked, async |node| Ok(node.erasures().await))),
    },
    Route {
        verb: Verb::Get,
        path: "/v1/erasures/{erasure}",
        group: Group::Erasures,
        summary: "Reports each node's progress in an erasure.",
        query: &[],
        headers: &[],
        takes: Takes::Nothing,
        gives: &[Gives { status: 200, meaning: "The erasure.", body: Body::Json("Erasure") }],
        problems: &[Kind::NOT_FOUND],
        answer: |asked| Box::pin(progress(asked)),
    },
    Route {
        verb: Verb::Post,
        path: "/v1/erasures/purge",
        group: Group::Erasures,
        summary: "Makes the nodes purge their files now, for every unfinished erasure.",
        query: &[],
        headers: &[],
        takes: Takes::Nothing,
        gives: &[Gives { status: 200, meaning: "The purge is due.", body: Body::Json("Erasures") }],
        problems: &[],
        answer: |asked| Box::pin(change(asked, StatusCode::OK, async |node| node.purge_erasures().await)),
    },
    Route {
        verb: Verb::Get,
        path: "/v1/erased-keys",
        group: Group::Erasures,
        summary: "Lists the hashes of the erased keys in this region's tables. A restore needs them.",
        query: &[],
        headers: &[],
        takes: Takes::Nothing,
        gives: &[Gives { status: 200, meaning: "The list.", body: Body::Json("ErasureList") }],
        problems: &[],
        answer: |asked| Box::pin(look(asked, async |node| node.erased_keys(&node.config().region).await)),
    },
];

async fn erase(asked: &mut Asked) -> Result<Response, Problem> {
    let request = asked.record_json().await?;
    match asked.relayed.and_then(|relayed| relayed.erasure_id) {
        Some(id) => change(asked, StatusCode::OK, async move |node| node.erase_as(id, request).await).await,
        None => change(asked, StatusCode::OK, async move |node| node.erase(request).await).await,
    }
}

async fn progress(asked: &mut Asked) -> Result<Response, Problem> {
    let id = asked.place_text("erasure")?;
    look(asked, async move |node| node.erasure(&id).await).await
}
