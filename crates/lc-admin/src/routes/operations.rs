//! The node's state, for people and Prometheus; the link shapes of a development world.

use lc_acl::Right;
use lc_http::asked::Asked;
use lc_http::errors::Kind;
use lc_http::http::{HeaderValue, StatusCode, header};
use lc_http::response::{IntoResponse, Response};
use lc_http::rights::Needs;
use lc_http::route::{Body, Gives, Group, Route, Takes, Verb};
use lc_http::shard_scope::Scope;
use lc_http::{Emulation, Problem};

use crate::{openapi, prometheus};

pub(super) static ROUTES: &[Route] = &[
    Route {
        verb: Verb::Get,
        path: "/status",
        group: Group::Operations,
        right: Needs::Right(Right::Monitor),
        scope: Scope::Node,
        summary: "Returns the full status of the node.",
        query: &[],
        headers: &[],
        takes: Takes::Nothing,
        gives: &[Gives { status: 200, meaning: "The node's status.", body: Body::Json("Status") }],
        problems: &[Kind::BUSY],
        answer: |asked| Box::pin(status(asked)),
    },
    Route {
        verb: Verb::Get,
        path: "/metrics",
        group: Group::Operations,
        right: Needs::Right(Right::Monitor),
        scope: Scope::Node,
        summary: "Returns all metrics in the Prometheus text format.",
        query: &[],
        headers: &[],
        takes: Takes::Nothing,
        gives: &[Gives { status: 200, meaning: "Samples.", body: Body::Text }],
        problems: &[],
        answer: |asked| Box::pin(metrics(asked)),
    },
    Route {
        verb: Verb::Post,
        path: "/emulation",
        group: Group::Operations,
        right: Needs::Right(Right::Admin),
        scope: Scope::Direct,
        summary: "Adds latency, packet loss or partitions to links. Available only in a dev cluster.",
        query: &[],
        headers: &[],
        takes: Takes::Json("Emulation"),
        gives: &[Gives { status: 204, meaning: "The settings were applied to all listed links.", body: Body::Nothing }],
        problems: &[Kind::NOT_FOUND],
        answer: |asked| Box::pin(emulation(asked)),
    },
    Route {
        verb: Verb::Get,
        path: "/v1/openapi.json",
        group: Group::Operations,
        right: Needs::AnyUser,
        scope: Scope::Node,
        summary: "Returns this API description as OpenAPI 3.1.",
        query: &[],
        headers: &[],
        takes: Takes::Nothing,
        gives: &[Gives { status: 200, meaning: "The description.", body: Body::Json("Description") }],
        problems: &[Kind::BUSY],
        answer: |asked| Box::pin(description(asked)),
    },
];

async fn status(asked: &mut Asked) -> Result<Response, Problem> {
    asked.answer(StatusCode::OK, &asked.behind.inside.status())
}

async fn metrics(asked: &mut Asked) -> Result<Response, Problem> {
    let kind = HeaderValue::from_static("text/plain; version=0.0.4; charset=utf-8");
    Ok(([(header::CONTENT_TYPE, kind)], prometheus::text(&asked.behind.inside.samples())).into_response())
}

async fn emulation(asked: &mut Asked) -> Result<Response, Problem> {
    let inside = asked.behind.inside.clone();
    if !inside.emulation_allowed() {
        return Err(Problem::not_found("network emulation is available only in a dev cluster"));
    }
    let shapes: Emulation = asked.order_json().await?;
    // Check all shapes before applying the first, so that an invalid request changes nothing.
    for link in &shapes.links {
        link.check().map_err(|wrong| Problem::invalid(format!("link to peer {}: {wrong}", link.peer)))?;
    }
    for link in &shapes.links {
        inside.emulate(link)?;
    }
    Ok(StatusCode::NO_CONTENT.into_response())
}

async fn description(asked: &mut Asked) -> Result<Response, Problem> {
    asked.answer(StatusCode::OK, &openapi::description(asked.behind.api.routes()))
}
