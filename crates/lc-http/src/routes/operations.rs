//! The node's state, for load balancers, people and Prometheus; the link shapes of a development world.

use axum::http::{HeaderValue, StatusCode, header};
use axum::response::{IntoResponse, Response};
use lc_acl::Right;
use serde_json::json;

use super::routing::SERVICE;
use crate::asked::Asked;
use crate::errors::Kind;
use crate::inside::Emulation;
use crate::parameter::{Parameter, ParameterKind};
use crate::rights::Needs;
use crate::route::{Body, Gives, Group, Route, Takes, Verb};
use crate::shard_scope::Scope;
use crate::{Problem, prometheus};

pub(super) static ROUTES: &[Route] = &[
    Route {
        verb: Verb::Get,
        path: "/health",
        group: Group::Operations,
        right: Needs::Right(Right::Admin),
        scope: Scope::Direct,
        summary: "Health check: reports whether the node accepts reads and writes, or the kind of request that `for` names. Needs no token.",
        query: &[FOR, SERVICE, IF_ISOLATED],
        headers: &[],
        takes: Takes::Nothing,
        gives: &[Gives { status: 200, meaning: "The node accepts these requests.", body: Body::Json("Health") }],
        problems: &[Kind::NOT_FOUND, Kind::UNAVAILABLE],
        answer: |asked| Box::pin(health(asked)),
    },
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

async fn health(asked: &mut Asked) -> Result<Response, Problem> {
    let (inside, service, if_isolated) = (&asked.behind.inside, asked.parameter("service"), asked.flag("if_isolated")?);
    let outcome = match asked.parameter("for") {
        Some("traffic") => Ok(asked.exchange.node()?.accepts_traffic(service, if_isolated)?),
        _ if service.is_some() || if_isolated => {
            return Err(Problem::invalid("service and if_isolated need for=traffic"));
        }
        None | Some("writes") => inside.health(),
        Some("reads") => inside.serves_reads(),
        Some(other) => return Err(Problem::invalid(format!("for={other}: must be reads, writes or traffic"))),
    };
    outcome.map_err(Problem::unavailable)?;
    // Load balancers and scripts compare this body as text, so it can never gain a field.
    asked.answer(StatusCode::OK, &json!({ "status": "ok" }))
}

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
    asked.answer(StatusCode::OK, &(asked.behind.description)())
}

const FOR: Parameter = Parameter {
    name: "for",
    kind: ParameterKind::Text,
    meaning: "`writes` (the default): returns `unavailable` while writes are refused, with the reason in `detail`. `reads`: fails only while reads are refused too, so a node with a full disk stays in use. `traffic`: for load balancers; fails while another region is healthier, or this node is isolated.",
};
const IF_ISOLATED: Parameter = Parameter {
    name: "if_isolated",
    kind: ParameterKind::Flag,
    meaning: "With `for=traffic`: passes even if the node is isolated from most regions.",
};
