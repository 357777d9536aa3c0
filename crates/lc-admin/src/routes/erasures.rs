//! Erasure of keys.

use lc_acl::Right;
use lc_api::erasures::Erasures;
use lc_http::Problem;
use lc_http::asked::Asked;
use lc_http::errors::Kind;
use lc_http::http::StatusCode;
use lc_http::parameter::{Parameter, ParameterKind};
use lc_http::response::Response;
use lc_http::rights::Needs;
use lc_http::route::{Body, Gives, Group, Route, Takes, Verb};
use lc_http::shard_scope::{Merge, Scope};
use lc_node::Node;
use serde_json::Value;

use super::actions::{change, look};
use crate::shards::add_source;

pub(super) static ROUTES: &[Route] = &[
    Route {
        verb: Verb::Post,
        path: "/v1/erasures",
        group: Group::Erasures,
        right: Needs::Right(Right::Erase),
        scope: Scope::Every(Merge::Erasures),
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
        right: Needs::Either(Right::Erase, Right::Monitor),
        scope: Scope::Every(Merge::Erasures),
        summary: "Lists the unfinished erasures and the latest finished ones.",
        query: &[],
        headers: &[],
        takes: Takes::Nothing,
        gives: &[Gives { status: 200, meaning: "The erasures.", body: Body::Json("Erasures") }],
        problems: &[],
        answer: |asked| Box::pin(list(asked)),
    },
    Route {
        verb: Verb::Get,
        path: "/v1/erasures/{erasure}",
        group: Group::Erasures,
        right: Needs::Either(Right::Erase, Right::Monitor),
        scope: Scope::Every(Merge::Erasures),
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
        right: Needs::Right(Right::Erase),
        scope: Scope::Every(Merge::Erasures),
        summary: "Makes the nodes purge their files now, for every unfinished erasure, narrowed placement and deleted SQL row.",
        query: &[],
        headers: &[],
        takes: Takes::Nothing,
        gives: &[Gives { status: 200, meaning: "The purge is due.", body: Body::Json("Erasures") }],
        problems: &[],
        answer: |asked| Box::pin(purge(asked)),
    },
    Route {
        verb: Verb::Get,
        path: "/v1/erased-keys",
        group: Group::Erasures,
        right: Needs::Right(Right::Erase),
        scope: Scope::Node,
        summary: "Lists the hashes of the erased keys in this region's tables. A restore needs them.",
        query: &[Parameter {
            name: "for",
            kind: ParameterKind::Text,
            meaning: "The region whose backups get the list. Tables that it has never stored are left out.",
        }],
        headers: &[],
        takes: Takes::Nothing,
        gives: &[Gives { status: 200, meaning: "The list.", body: Body::Json("ErasureList") }],
        problems: &[],
        answer: |asked| Box::pin(erased_keys(asked)),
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

async fn list(asked: &mut Asked) -> Result<Response, Problem> {
    let is_relayed = asked.relayed.is_some();
    look(asked, async move |node| Ok(list_body(&node, &node.erasures().await, is_relayed))).await
}

fn list_body(node: &Node, erasures: &Erasures, is_relayed: bool) -> Value {
    let mut body = lc_api::to_json(erasures);
    body["cluster"] = node.config().cluster.clone().into();
    if is_relayed {
        add_source(node, &mut body);
    }
    body
}

async fn purge(asked: &mut Asked) -> Result<Response, Problem> {
    let (id, is_relayed) = (asked.relayed.and_then(|relayed| relayed.erasure_id), asked.relayed.is_some());
    change(asked, StatusCode::OK, async move |node| Ok(list_body(&node, &node.purge_erasures(id).await?, is_relayed)))
        .await
}

async fn erased_keys(asked: &mut Asked) -> Result<Response, Problem> {
    match asked.parameter("for").map(str::to_owned) {
        Some(region) => look(asked, async move |node| node.erased_keys_for_backups(&region).await).await,
        None => look(asked, async |node| node.erased_keys(&node.config().region).await).await,
    }
}
