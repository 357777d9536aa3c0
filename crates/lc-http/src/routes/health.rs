//! The health check of load balancers.

use axum::http::StatusCode;
use axum::response::Response;
use lc_acl::Right;
use lc_api::health::Health;

use super::route_map::SERVICE;
use crate::Problem;
use crate::asked::Asked;
use crate::errors::Kind;
use crate::parameter::{Parameter, ParameterKind};
use crate::rights::Needs;
use crate::route::{Body, Gives, Group, Route, Takes, Verb};
use crate::shard_scope::Scope;

/// The route for health checks.
pub static ROUTES: &[Route] = &[Route {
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
}];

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
    asked.answer(StatusCode::OK, &lc_api::to_json(&Health { status: "ok".to_owned() }))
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
