//! Services, and the reports of clients and gateways.

use lc_acl::Right;
use lc_http::Problem;
use lc_http::asked::Asked;
use lc_http::errors::Kind;
use lc_http::http::StatusCode;
use lc_http::parameter::{Parameter, ParameterKind};
use lc_http::response::{IntoResponse, Response};
use lc_http::rights::Needs;
use lc_http::route::{Body, Gives, Group, Route, Takes, Verb};
use lc_http::shard_scope::{Merge, Scope};
use lc_http::work::{self, carry_out};
use lc_node::admin::Declaration;
use lc_route::Latencies;

use super::actions::{change, look};

pub(super) static ROUTES: &[Route] = &[
    Route {
        verb: Verb::Post,
        path: "/v1/routes/latencies",
        group: Group::Routing,
        right: Needs::Right(Right::Admin),
        scope: Scope::Node,
        summary: "Reports the round trips that a client has measured, for the `latency` policy.",
        query: &[],
        headers: &[],
        takes: Takes::Json("LatencyReport"),
        gives: &[Gives { status: 204, meaning: "The samples were accepted.", body: Body::Nothing }],
        problems: &[Kind::NOT_FOUND],
        answer: |asked| Box::pin(report_latencies(asked)),
    },
    Route {
        verb: Verb::Put,
        path: "/v1/routes/latencies",
        group: Group::Routing,
        right: Needs::Right(Right::Admin),
        scope: Scope::Every(Merge::Changes),
        summary: "Imports median round trips of client networks. Other networks keep theirs.",
        query: &[],
        headers: &[],
        takes: Takes::Json("Latencies"),
        gives: &[Gives { status: 204, meaning: "The round trips were stored.", body: Body::Nothing }],
        problems: &[Kind::NOT_FOUND, Kind::CONFLICT],
        answer: |asked| Box::pin(import_latencies(asked)),
    },
    Route {
        verb: Verb::Delete,
        path: "/v1/routes/latencies",
        group: Group::Routing,
        right: Needs::Right(Right::Admin),
        scope: Scope::Every(Merge::Changes),
        summary: "Removes all stored round trips.",
        query: &[],
        headers: &[],
        takes: Takes::Nothing,
        gives: &[Gives { status: 204, meaning: "The round trips were removed.", body: Body::Nothing }],
        problems: &[],
        answer: |asked| Box::pin(set_latencies(asked, None)),
    },
    Route {
        verb: Verb::Post,
        path: "/v1/routes/requests",
        group: Group::Routing,
        right: Needs::Right(Right::Gateway),
        scope: Scope::Node,
        summary: "Reports how many of an application's requests succeeded and failed in this region, for canaries.",
        query: &[],
        headers: &[],
        takes: Takes::Json("RequestReport"),
        gives: &[Gives { status: 204, meaning: "The requests were counted.", body: Body::Nothing }],
        problems: &[],
        answer: |asked| Box::pin(report_requests(asked)),
    },
    Route {
        verb: Verb::Post,
        path: "/v1/routes/activity",
        group: Group::Routing,
        right: Needs::Right(Right::Gateway),
        scope: Scope::Node,
        summary: "Reports that requests are running in this region, so that its drain does not complete in the next 2 s.",
        query: &[],
        headers: &[],
        takes: Takes::Nothing,
        gives: &[Gives { status: 204, meaning: "The activity was noted.", body: Body::Nothing }],
        problems: &[],
        answer: |asked| Box::pin(report_activity(asked)),
    },
    Route {
        verb: Verb::Post,
        path: "/v1/routes/certificate",
        group: Group::Routing,
        right: Needs::Right(Right::Gateway),
        scope: Scope::Node,
        summary: "Reports that a gateway cannot obtain its certificate. This node raises an alarm for 20 s.",
        query: &[],
        headers: &[],
        takes: Takes::Json("CertificateReport"),
        gives: &[Gives { status: 204, meaning: "The report was accepted.", body: Body::Nothing }],
        problems: &[],
        answer: |asked| Box::pin(report_certificate(asked)),
    },
    Route {
        verb: Verb::Get,
        path: "/v1/services",
        group: Group::Routing,
        right: Needs::Right(Right::Monitor),
        scope: Scope::Node,
        summary: "Lists the services.",
        query: &[],
        headers: &[],
        takes: Takes::Nothing,
        gives: &[Gives { status: 200, meaning: "The services, by name.", body: Body::Json("Services") }],
        problems: &[],
        answer: |asked| Box::pin(list(asked)),
    },
    Route {
        verb: Verb::Get,
        path: "/v1/services/{service}",
        group: Group::Routing,
        right: Needs::Right(Right::Monitor),
        scope: Scope::Node,
        summary: "Returns the declaration of a service.",
        query: &[],
        headers: &[],
        takes: Takes::Nothing,
        gives: &[Gives { status: 200, meaning: "The service.", body: Body::Json("Service") }],
        problems: &[Kind::NOT_FOUND],
        answer: |asked| Box::pin(show(asked)),
    },
    Route {
        verb: Verb::Put,
        path: "/v1/services/{service}",
        group: Group::Routing,
        right: Needs::Right(Right::Admin),
        scope: Scope::Definition,
        summary: "Declares a service, or replaces its declaration. Settings that are left out get their defaults.",
        query: &[CREATE],
        headers: &[],
        takes: Takes::Json("Service"),
        gives: &[Gives { status: 200, meaning: "The service.", body: Body::Json("Service") }],
        problems: &[Kind::NOT_FOUND, Kind::CONFLICT, Kind::ALREADY_EXISTS],
        answer: |asked| Box::pin(put(asked)),
    },
    Route {
        verb: Verb::Patch,
        path: "/v1/services/{service}",
        group: Group::Routing,
        right: Needs::Right(Right::Admin),
        scope: Scope::Definition,
        summary: "Replaces the given settings of a service, and keeps the others.",
        query: &[],
        headers: &[],
        takes: Takes::Json("Service"),
        gives: &[Gives { status: 200, meaning: "The service.", body: Body::Json("Service") }],
        problems: &[Kind::NOT_FOUND, Kind::CONFLICT],
        answer: |asked| Box::pin(declare(asked, Declaration::Alter)),
    },
    Route {
        verb: Verb::Delete,
        path: "/v1/services/{service}",
        group: Group::Routing,
        right: Needs::Right(Right::Admin),
        scope: Scope::Definition,
        summary: "Removes a service.",
        query: &[],
        headers: &[],
        takes: Takes::Nothing,
        gives: &[Gives { status: 200, meaning: "The removed service.", body: Body::Json("Service") }],
        problems: &[Kind::NOT_FOUND],
        answer: |asked| Box::pin(delete(asked)),
    },
];

async fn report_latencies(asked: &mut Asked) -> Result<Response, Problem> {
    let report = asked.order_json().await?;
    asked.exchange.node()?.report_latencies(&report, asked.caller.map(|caller| caller.0.ip()))?;
    Ok(StatusCode::NO_CONTENT.into_response())
}

async fn import_latencies(asked: &mut Asked) -> Result<Response, Problem> {
    let latencies = asked.order_json().await?;
    set_latencies(asked, Some(latencies)).await
}

async fn set_latencies(asked: &mut Asked, latencies: Option<Latencies>) -> Result<Response, Problem> {
    let node = asked.exchange.node()?;
    carry_out(work::boxed(async move { node.set_latencies(latencies).await })).await?;
    Ok(StatusCode::NO_CONTENT.into_response())
}

async fn report_certificate(asked: &mut Asked) -> Result<Response, Problem> {
    let report = asked.order_json().await?;
    asked.exchange.node()?.report_certificate(report)?;
    Ok(StatusCode::NO_CONTENT.into_response())
}

async fn report_activity(asked: &mut Asked) -> Result<Response, Problem> {
    asked.exchange.node()?.report_activity();
    Ok(StatusCode::NO_CONTENT.into_response())
}

async fn report_requests(asked: &mut Asked) -> Result<Response, Problem> {
    let report = asked.order_json().await?;
    asked.exchange.node()?.report_requests(&report);
    Ok(StatusCode::NO_CONTENT.into_response())
}

async fn list(asked: &mut Asked) -> Result<Response, Problem> {
    let map = asked.exchange.node()?.routes().borrow().clone();
    asked.answer(StatusCode::OK, &serde_json::json!({ "services": map.services }))
}

async fn show(asked: &mut Asked) -> Result<Response, Problem> {
    let name = asked.place_text("service")?;
    look(asked, async move |node| node.service(&name)).await
}

async fn put(asked: &mut Asked) -> Result<Response, Problem> {
    let declaration = if asked.flag("create")? { Declaration::Create } else { Declaration::Replace };
    declare(asked, declaration).await
}

async fn declare(asked: &mut Asked, declaration: Declaration) -> Result<Response, Problem> {
    let (name, settings) = (asked.place_text("service")?, asked.order_json().await?);
    change(asked, StatusCode::OK, async move |node| node.declare_service(&name, settings, declaration).await).await
}

async fn delete(asked: &mut Asked) -> Result<Response, Problem> {
    let name = asked.place_text("service")?;
    change(asked, StatusCode::OK, async move |node| node.delete_service(&name).await).await
}

const CREATE: Parameter =
    Parameter { name: "create", kind: ParameterKind::Flag, meaning: "Refuses to replace an existing service." };
