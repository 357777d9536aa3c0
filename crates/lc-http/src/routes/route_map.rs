//! The route map, and the ranking of regions for a client.

use std::time::Duration;

use axum::http::StatusCode;
use axum::http::header::USER_AGENT;
use axum::response::Response;
use lc_acl::Right;
use lc_api::proxies::Introduction;
use lc_api::to_json;
use lc_route::{Location, Request};

use crate::Problem;
use crate::asked::Asked;
use crate::errors::Kind;
use crate::parameter::{Parameter, ParameterKind};
use crate::rights::Needs;
use crate::route::{Body, Gives, Group, Route, Takes, Verb};
use crate::shard_scope::Scope;

/// Routes that look up regions.
pub static ROUTES: &[Route] = &[
    Route {
        verb: Verb::Get,
        path: "/v1/routes",
        group: Group::Routing,
        right: Needs::Either(Right::Monitor, Right::Gateway),
        scope: Scope::Node,
        summary: "Returns the route map: the health of regions, services, placements and primaries.",
        query: &[AFTER, WAIT_MS],
        headers: &[],
        takes: Takes::Nothing,
        gives: &[Gives { status: 200, meaning: "The map as this node sees it.", body: Body::Json("RouteMap") }],
        problems: &[],
        answer: |asked| Box::pin(map(asked)),
    },
    Route {
        verb: Verb::Get,
        path: "/v1/routes/explain",
        group: Group::Routing,
        right: Needs::Right(Right::Monitor),
        scope: Scope::Node,
        summary: "Ranks the regions for a client, with the reason for each.",
        query: &[SERVICE, FROM, LOCATION, COUNTRY, KEY, WRITE, AFFINITY, DOWN],
        headers: &[],
        takes: Takes::Nothing,
        gives: &[Gives {
            status: 200,
            meaning: "The permitted regions, best first, and the forbidden ones.",
            body: Body::Json("RouteExplanation"),
        }],
        problems: &[Kind::NOT_FOUND],
        answer: |asked| Box::pin(explain(asked)),
    },
];

async fn map(asked: &mut Asked) -> Result<Response, Problem> {
    let node = asked.exchange.node()?;
    let agent = asked.headers.get(USER_AGENT).and_then(|value| value.to_str().ok());
    if let Some((gateway, caller)) = agent.and_then(Introduction::from_user_agent).zip(asked.caller) {
        node.note_gateway(gateway, caller.0.ip());
    }
    let wait = Duration::from_millis(asked.number("wait_ms", 0, WAIT_MS_MAX)?.unwrap_or(WAIT_MS_DEFAULT));
    if let Some(version) = asked.number("after", 0, u64::MAX)? {
        let mut routes = node.routes();
        let _ = tokio::time::timeout(wait, routes.wait_for(|map| map.version != version)).await;
    }
    asked.answer(StatusCode::OK, &to_json(&node.current_routes()))
}

async fn explain(asked: &mut Asked) -> Result<Response, Problem> {
    let address =
        |text: &str| text.parse().map_err(|_| Problem::invalid(format!("from={text}: must be an IP address")));
    let request = Request {
        service: asked.parameter("service"),
        address: asked.parameter("from").map(address).transpose()?,
        location: asked.parameter("location").map(location).transpose()?,
        country: asked.parameter("country"),
        key: asked.parameter("key").map(str::as_bytes),
        write: asked.flag("write")?,
        affinity: asked.parameter("affinity"),
        ..Request::default()
    };
    let down: Vec<&str> = asked.parameter("down").unwrap_or_default().split(',').filter(|it| !it.is_empty()).collect();
    asked.answer(StatusCode::OK, &to_json(&asked.exchange.node()?.explain_route(&request, &down)?))
}

fn location(text: &str) -> Result<Location, Problem> {
    let parsed = text.split_once(',').and_then(|(latitude, longitude)| {
        Some(Location { latitude: latitude.trim().parse().ok()?, longitude: longitude.trim().parse().ok()? })
    });
    let invalid = || Problem::invalid(format!("location={text}: must be a latitude and a longitude, as in 48.9,2.4"));
    parsed.filter(|location| location.is_valid()).ok_or_else(invalid)
}

/// Below the time limit of a request.
const WAIT_MS_MAX: u64 = 50_000;
const WAIT_MS_DEFAULT: u64 = 25_000;

const AFTER: Parameter = Parameter {
    name: "after",
    kind: ParameterKind::Whole,
    meaning: "The `version` of the caller's map. The response waits until the version differs, or until `wait_ms` has passed.",
};
const WAIT_MS: Parameter = Parameter {
    name: "wait_ms",
    kind: ParameterKind::Whole,
    meaning: "How long to wait with `after`, 0 to 50000. Default: 25000.",
};
pub(super) const SERVICE: Parameter =
    Parameter { name: "service", kind: ParameterKind::Text, meaning: "The service. Default: the database itself." };
const FROM: Parameter = Parameter {
    name: "from",
    kind: ParameterKind::Text,
    meaning: "The client's IP address. A node with a geo database looks up its location and country.",
};
const LOCATION: Parameter = Parameter {
    name: "location",
    kind: ParameterKind::Text,
    meaning: "The client's latitude and longitude, as in `48.9,2.4`.",
};
const COUNTRY: Parameter =
    Parameter { name: "country", kind: ParameterKind::Text, meaning: "The client's country, as in `DE`." };
const KEY: Parameter =
    Parameter { name: "key", kind: ParameterKind::Text, meaning: "The key that the request is about." };
const WRITE: Parameter = Parameter {
    name: "write",
    kind: ParameterKind::Flag,
    meaning: "The request writes the key, and so prefers its primary.",
};
const AFFINITY: Parameter =
    Parameter { name: "affinity", kind: ParameterKind::Text, meaning: "The region that served the client before." };
const DOWN: Parameter = Parameter {
    name: "down",
    kind: ParameterKind::Text,
    meaning: "Comma-separated regions that are assumed to have failed.",
};
