//! Replaces diverging records by those of another region.

use lc_acl::Right;
use lc_api::repairs::NewRepair;
use lc_http::Problem;
use lc_http::asked::Asked;
use lc_http::errors::Kind;
use lc_http::http::StatusCode;
use lc_http::response::Response;
use lc_http::rights::Needs;
use lc_http::route::{Body, Gives, Group, Route, Takes, Verb};
use lc_http::shard_scope::Scope;

use super::actions::{change, look};

pub(super) static ROUTES: &[Route] = &[
    Route {
        verb: Verb::Get,
        path: "/v1/repairs",
        group: Group::Repairs,
        right: Needs::Right(Right::Admin),
        scope: Scope::Named,
        summary: "Reports the regions whose records differ from this node's, the progress of a running repair, and the result of the last repair.",
        query: &[],
        headers: &[],
        takes: Takes::Nothing,
        gives: &[Gives {
            status: 200,
            meaning: "The known differences and the state of the repair.",
            body: Body::Json("Repairs"),
        }],
        problems: &[],
        answer: |asked| Box::pin(list(asked)),
    },
    Route {
        verb: Verb::Post,
        path: "/v1/repairs",
        group: Group::Repairs,
        right: Needs::Right(Right::Admin),
        scope: Scope::Named,
        summary: "Compares all records of this node with those of another region, and replaces the differing records with that region's. Both sides continue to accept writes.",
        query: &[],
        headers: &[],
        takes: Takes::MaybeJson("NewRepair"),
        gives: &[Gives { status: 202, meaning: "The repair has started.", body: Body::Json("Repairs") }],
        problems: &[
            Kind::NOT_FOUND,
            Kind::CONFLICT,
            Kind::REPAIR_UNDER_WAY,
            Kind::CATCHING_UP,
            Kind::UNREACHABLE,
            Kind::UNAVAILABLE,
        ],
        answer: |asked| Box::pin(begin(asked)),
    },
];

async fn list(asked: &mut Asked) -> Result<Response, Problem> {
    look(asked, async |node| Ok(node.repairs())).await
}

async fn begin(asked: &mut Asked) -> Result<Response, Problem> {
    let NewRepair { from } = asked.json_or_default().await?;
    change(asked, StatusCode::ACCEPTED, async move |node| node.begin_repair(from.as_deref())).await
}
