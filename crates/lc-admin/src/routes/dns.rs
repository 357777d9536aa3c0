//! The operator's DNS records, and the challenges of gateways.

use lc_acl::Right;
use lc_http::Problem;
use lc_http::asked::Asked;
use lc_http::errors::Kind;
use lc_http::http::StatusCode;
use lc_http::parameter::{Parameter, ParameterKind};
use lc_http::response::Response;
use lc_http::rights::Needs;
use lc_http::route::{Body, Gives, Group, Route, Takes, Verb};
use lc_http::shard_scope::{Merge, Scope};
use lc_route::{Record, RecordKind};

use super::actions::{change, look};

const CHALLENGE_PATH: &str = "/v1/dns/challenges/{name}/{value}";

pub(super) static ROUTES: &[Route] = &[
    Route {
        verb: Verb::Get,
        path: "/v1/dns/records",
        group: Group::Routing,
        right: Needs::Right(Right::Monitor),
        scope: Scope::Node,
        summary: "Lists the operator's DNS records and the current challenges.",
        query: &[],
        headers: &[],
        takes: Takes::Nothing,
        gives: &[Gives { status: 200, meaning: "The records.", body: Body::Json("DnsRecords") }],
        problems: &[],
        answer: |asked| Box::pin(list(asked)),
    },
    Route {
        verb: Verb::Post,
        path: "/v1/dns/records",
        group: Group::Routing,
        right: Needs::Right(Right::Admin),
        scope: Scope::Definition,
        summary: "Adds a value to a name, or changes the TTL of that value.",
        query: &[],
        headers: &[],
        takes: Takes::Json("DnsRecord"),
        gives: &[Gives { status: 200, meaning: "The stored record.", body: Body::Json("DnsRecords") }],
        problems: &[Kind::CONFLICT],
        answer: |asked| Box::pin(add(asked)),
    },
    Route {
        verb: Verb::Delete,
        path: "/v1/dns/records",
        group: Group::Routing,
        right: Needs::Right(Right::Admin),
        scope: Scope::Definition,
        summary: "Removes one value of a name and type, or all of them.",
        query: &[NAME, TYPE, VALUE],
        headers: &[],
        takes: Takes::Nothing,
        gives: &[Gives { status: 200, meaning: "The removed records.", body: Body::Json("DnsRecords") }],
        problems: &[Kind::NOT_FOUND],
        answer: |asked| Box::pin(remove(asked)),
    },
    Route {
        verb: Verb::Put,
        path: CHALLENGE_PATH,
        group: Group::Routing,
        right: Needs::Right(Right::Gateway),
        scope: Scope::Definition,
        summary: "Publishes a TXT value at `_acme-challenge.NAME` for an hour, beside the name's other values.",
        query: &[],
        headers: &[],
        takes: Takes::Nothing,
        gives: &[Gives {
            status: 200,
            meaning: "The name servers that serve the value.",
            body: Body::Json("DnsChallenge"),
        }],
        problems: &[Kind::CONFLICT],
        answer: |asked| Box::pin(publish(asked)),
    },
    Route {
        verb: Verb::Get,
        path: CHALLENGE_PATH,
        group: Group::Routing,
        right: Needs::Right(Right::Gateway),
        scope: Scope::Every(Merge::Challenges),
        summary: "Says whether the name servers serve a challenge.",
        query: &[],
        headers: &[],
        takes: Takes::Nothing,
        gives: &[Gives {
            status: 200,
            meaning: "The name servers that serve the value.",
            body: Body::Json("DnsChallenge"),
        }],
        problems: &[],
        answer: |asked| Box::pin(show(asked)),
    },
    Route {
        verb: Verb::Delete,
        path: CHALLENGE_PATH,
        group: Group::Routing,
        right: Needs::Right(Right::Gateway),
        scope: Scope::Definition,
        summary: "Removes a challenge, if it exists.",
        query: &[],
        headers: &[],
        takes: Takes::Nothing,
        gives: &[Gives {
            status: 200,
            meaning: "The name servers that serve the value.",
            body: Body::Json("DnsChallenge"),
        }],
        problems: &[],
        answer: |asked| Box::pin(withdraw(asked)),
    },
];

async fn list(asked: &mut Asked) -> Result<Response, Problem> {
    look(asked, async move |node| Ok(node.dns_records())).await
}

async fn add(asked: &mut Asked) -> Result<Response, Problem> {
    let record: Record = asked.order_json().await?;
    change(asked, StatusCode::OK, async move |node| node.add_dns_record(record).await).await
}

async fn remove(asked: &mut Asked) -> Result<Response, Problem> {
    let [name, kind, value] = ["name", "type", "value"].map(|name| asked.parameter(name).map(str::to_owned));
    let (name, kind) = name.zip(kind).ok_or_else(|| Problem::invalid("the parameters name and type are required"))?;
    let kind = kind.parse::<RecordKind>().map_err(|error| Problem::invalid(error.to_string()))?;
    change(asked, StatusCode::OK, async move |node| node.remove_dns_records(&name, kind, value.as_deref()).await).await
}

async fn publish(asked: &mut Asked) -> Result<Response, Problem> {
    let (name, value) = (asked.place_text("name")?, asked.place_text("value")?);
    change(asked, StatusCode::OK, async move |node| node.publish_challenge(&name, &value).await).await
}

async fn show(asked: &mut Asked) -> Result<Response, Problem> {
    let (name, value) = (asked.place_text("name")?, asked.place_text("value")?);
    look(asked, async move |node| node.challenge(&name, &value)).await
}

async fn withdraw(asked: &mut Asked) -> Result<Response, Problem> {
    let (name, value) = (asked.place_text("name")?, asked.place_text("value")?);
    change(asked, StatusCode::OK, async move |node| node.withdraw_challenge(&name, &value).await).await
}

const NAME: Parameter = Parameter { name: "name", kind: ParameterKind::Text, meaning: "The full name. Required." };
const TYPE: Parameter =
    Parameter { name: "type", kind: ParameterKind::Text, meaning: "`TXT`, `CAA`, `MX` or `CNAME`. Required." };
const VALUE: Parameter =
    Parameter { name: "value", kind: ParameterKind::Text, meaning: "The value. Default: all values." };
