//! The two routes of Redis Enterprise's REST API that the lag-aware health check of redis-py's `MultiDBClient` uses.

use axum::http::{StatusCode, header};
use axum::response::Response;
use lc_acl::Right;
use lc_api::health::{Database, Databases, Endpoint, Health};

use crate::Problem;
use crate::asked::Asked;
use crate::errors::Kind;
use crate::parameter::{Parameter, ParameterKind};
use crate::rights::Needs;
use crate::route::{Body, Gives, Group, Route, Takes, Verb};
use crate::shard_scope::Scope;

/// Routes for the health checks of Redis clients.
pub static ROUTES: &[Route] = &[
    Route {
        verb: Verb::Get,
        path: "/v1/bdbs",
        group: Group::Routing,
        right: Needs::Right(Right::Monitor),
        scope: Scope::Node,
        summary: "Lists this region as one database, for the lag-aware health check of Redis clients. Also accepts the token as the password of basic authentication.",
        query: &[],
        headers: &[],
        takes: Takes::Nothing,
        gives: &[Gives { status: 200, meaning: "A list of one database.", body: Body::Json("Databases") }],
        problems: &[],
        answer: |asked| Box::pin(list(asked)),
    },
    Route {
        verb: Verb::Get,
        path: "/v1/bdbs/{uid}/availability",
        group: Group::Routing,
        right: Needs::Right(Right::Monitor),
        scope: Scope::Node,
        summary: "Reports whether clients should use this node, like `/health?for=traffic`. Also accepts the token as the password of basic authentication.",
        query: &[EXTEND_CHECK, AVAILABILITY_LAG_TOLERANCE_MS],
        headers: &[],
        takes: Takes::Nothing,
        gives: &[Gives { status: 200, meaning: "Clients should use this node.", body: Body::Json("Health") }],
        problems: &[Kind::NOT_FOUND],
        answer: |asked| Box::pin(availability(asked)),
    },
];

/// A client looks for the host that it was configured with, so every name that may mean this region is listed.
async fn list(asked: &mut Asked) -> Result<Response, Problem> {
    let node = asked.exchange.node()?;
    let map = node.routes().borrow().clone();
    let nodes = map.regions.get(&map.region).into_iter().flat_map(|region| &region.nodes);
    let requested = asked.headers.get(header::HOST).and_then(|value| value.to_str().ok());
    let mut hosts: Vec<&str> = nodes.filter_map(|node| node.resp.as_deref()).chain(requested).map(host_of).collect();
    hosts.sort_unstable();
    hosts.dedup();
    let endpoint = |host: &str| Endpoint { dns_name: host.to_owned(), addr: vec![host.to_owned()] };
    let endpoints = hosts.into_iter().map(endpoint).collect();
    let database = Database { uid: 1, name: node.config().cluster.clone(), endpoints };
    asked.answer(StatusCode::OK, &lc_api::to_json(&Databases(vec![database])))
}

async fn availability(asked: &mut Asked) -> Result<Response, Problem> {
    if asked.place_text("uid")? != "1" {
        return Err(Problem::not_found("the only database has uid 1"));
    }
    let tolerance_ms = asked.number("availability_lag_tolerance_ms", 0, u64::MAX)?;
    let tolerance_ms = match asked.parameter("extend_check") {
        None => None,
        Some("lag") => tolerance_ms,
        Some(other) => return Err(Problem::invalid(format!("extend_check={other}: must be lag"))),
    };
    let node = asked.exchange.node()?;
    node.accepts_traffic(None, false)?;
    tolerance_ms.map(|ms| node.check_routing_lag(ms)).transpose()?;
    asked.answer(StatusCode::OK, &lc_api::to_json(&Health { status: "ok".to_owned() }))
}

/// The host of `host:port`, `[address]:port` or `host`.
fn host_of(address: &str) -> &str {
    match address.strip_prefix('[').and_then(|rest| rest.split_once(']')) {
        Some((host, _)) => host,
        None => address.rsplit_once(':').map_or(address, |(host, _)| host),
    }
}

const EXTEND_CHECK: Parameter =
    Parameter { name: "extend_check", kind: ParameterKind::Text, meaning: "`lag`: also checks the routing lag." };
const AVAILABILITY_LAG_TOLERANCE_MS: Parameter = Parameter {
    name: "availability_lag_tolerance_ms",
    kind: ParameterKind::Whole,
    meaning: "The check fails if this node lags by more, while another healthy region does not.",
};
