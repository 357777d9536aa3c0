//! Bounded counters and rate limits.

use axum::http::{HeaderValue, StatusCode, header};
use axum::response::Response;
use bytes::Bytes;
use lc_api::quotas::{QuotaCreated, RateLimit, Reservation, Units, UnitsLeft, WriteOff, WrittenOff};
use lc_db::Reply;
use serde_json::{Map, Value, json};

use super::parameters::{READS, WRITES};
use crate::asked::{Asked, said, word};
use crate::errors::Kind;
use crate::record_key::full_key;
use crate::rights::Needs;
use crate::route::{Body, Gives, Group, Route, Takes, Verb};
use crate::shard_scope::Scope;
use crate::{Problem, reply_shape};

/// Routes for bounded counters and rate limits.
pub static ROUTES: &[Route] = &[
    Route {
        verb: Verb::Put,
        path: "/v1/tables/{table}/records/{key}/quota",
        group: Group::Quotas,
        right: Needs::Commands,
        scope: Scope::Keys,
        summary: "Creates a bounded counter, with an equal share for each node. An existing counter is unchanged.",
        query: &[],
        headers: WRITES,
        takes: Takes::Json("Units"),
        gives: &[Gives { status: 200, meaning: "Whether the counter is new.", body: Body::Json("QuotaCreated") }],
        problems: &[Kind::WRONG_TYPE],
        answer: |asked| Box::pin(create(asked)),
    },
    Route {
        verb: Verb::Get,
        path: "/v1/tables/{table}/records/{key}/quota",
        group: Group::Quotas,
        right: Needs::Commands,
        scope: Scope::Keys,
        summary: "Shows a bounded counter as this node knows it.",
        query: &[],
        headers: READS,
        takes: Takes::Nothing,
        gives: &[Gives { status: 200, meaning: "Its totals and shares.", body: Body::Json("Quota") }],
        problems: &[Kind::NO_SUCH_RECORD, Kind::WRONG_TYPE],
        answer: |asked| Box::pin(show(asked)),
    },
    Route {
        verb: Verb::Post,
        path: "/v1/tables/{table}/records/{key}/quota/reserve",
        group: Group::Quotas,
        right: Needs::Commands,
        scope: Scope::Keys,
        summary: "Takes units, by default 1, from this node's share.",
        query: &[],
        headers: WRITES,
        takes: Takes::MaybeJson("Reservation"),
        gives: &[Gives { status: 200, meaning: "The units are reserved.", body: Body::Json("UnitsLeft") }],
        problems: &[Kind::NO_SUCH_RECORD, Kind::WRONG_TYPE, Kind::SOLD_OUT, Kind::NO_SHARE],
        answer: |asked| Box::pin(reserve(asked)),
    },
    Route {
        verb: Verb::Post,
        path: "/v1/tables/{table}/records/{key}/quota/add",
        group: Group::Quotas,
        right: Needs::Commands,
        scope: Scope::Keys,
        summary: "Adds units, for new stock or a cancelled reservation.",
        query: &[],
        headers: WRITES,
        takes: Takes::Json("Units"),
        gives: &[Gives { status: 200, meaning: "The units are added.", body: Body::Json("UnitsLeft") }],
        problems: &[Kind::NO_SUCH_RECORD, Kind::WRONG_TYPE],
        answer: |asked| Box::pin(add(asked)),
    },
    Route {
        verb: Verb::Post,
        path: "/v1/tables/{table}/records/{key}/quota/write-off",
        group: Group::Quotas,
        right: Needs::Commands,
        scope: Scope::Keys,
        summary: "Removes frozen shares from the stock: those of a region's unreachable nodes, or of retired nodes.",
        query: &[],
        headers: WRITES,
        takes: Takes::Json("WriteOff"),
        gives: &[Gives { status: 200, meaning: "The units that were removed.", body: Body::Json("WrittenOff") }],
        problems: &[Kind::NO_SUCH_RECORD, Kind::WRONG_TYPE],
        answer: |asked| Box::pin(write_off(asked)),
    },
    Route {
        verb: Verb::Post,
        path: "/v1/tables/{table}/records/{key}/rate-limit",
        group: Group::Quotas,
        right: Needs::Commands,
        scope: Scope::Keys,
        summary: "Takes units from a limit that all regions share in each fixed window.",
        query: &[],
        headers: WRITES,
        takes: Takes::Json("RateLimit"),
        gives: &[
            Gives { status: 200, meaning: "The request is allowed.", body: Body::Json("RateVerdict") },
            Gives { status: 429, meaning: "It is refused; see `Retry-After`.", body: Body::Json("RateVerdict") },
        ],
        problems: &[Kind::WRONG_TYPE],
        answer: |asked| Box::pin(limit_rate(asked)),
    },
];

async fn create(asked: &mut Asked) -> Result<Response, Problem> {
    let (key, Units { units }) = (full_key(asked)?, asked.order_json().await?);
    let created = reply_shape::int(asked.call("QUOTA.CREATE", [key, said(units)]).await?)?;
    asked.answer(StatusCode::OK, &lc_api::to_json(&QuotaCreated { created: created > 0 }))
}

async fn show(asked: &mut Asked) -> Result<Response, Problem> {
    let key = full_key(asked)?;
    match asked.call("QUOTA.INFO", [key]).await? {
        Reply::Nil => Err(Problem::new(Kind::NO_SUCH_RECORD, "no such counter in this region")),
        reply => asked.answer(StatusCode::OK, &to_json(reply)?),
    }
}

async fn reserve(asked: &mut Asked) -> Result<Response, Problem> {
    let (key, Reservation { units, wait_ms }) = (full_key(asked)?, asked.json_or_default().await?);
    let arguments = with_options(vec![key], units, wait_ms);
    let available = reply_shape::int(asked.call("QUOTA.RESERVE", arguments).await?)?;
    asked.answer(StatusCode::OK, &lc_api::to_json(&UnitsLeft { available }))
}

async fn add(asked: &mut Asked) -> Result<Response, Problem> {
    let (key, Units { units }) = (full_key(asked)?, asked.order_json().await?);
    let available = reply_shape::int(asked.call("QUOTA.ADD", [key, said(units)]).await?)?;
    asked.answer(StatusCode::OK, &lc_api::to_json(&UnitsLeft { available }))
}

async fn write_off(asked: &mut Asked) -> Result<Response, Problem> {
    let key = full_key(asked)?;
    let arguments = match asked.order_json().await? {
        WriteOff { region: Some(region), retired: false } => vec![key, word("REGION"), said(region)],
        WriteOff { region: None, retired: true } => vec![key, word("RETIRED")],
        _ => return Err(Problem::invalid("send either a region, or retired: true; nothing was written off")),
    };
    let units = reply_shape::int(asked.call("QUOTA.WRITEOFF", arguments).await?)?;
    asked.answer(StatusCode::OK, &lc_api::to_json(&WrittenOff { written_off: units }))
}

async fn limit_rate(asked: &mut Asked) -> Result<Response, Problem> {
    let (key, RateLimit { limit, window_ms, units, wait_ms }) = (full_key(asked)?, asked.order_json().await?);
    let arguments = with_options(vec![key, said(limit), said(window_ms)], units, wait_ms);
    let verdict = to_json(asked.call("RATELIMIT", arguments).await?)?;
    let (is_allowed, retry_after_ms) = (verdict[0] == 1, verdict[2].as_u64().unwrap_or(0));
    let body = json!({
        "allowed": is_allowed, "remaining": verdict[1], "retry_after_ms": retry_after_ms,
        "reset_after_ms": verdict[3], "reason": verdict[4],
    });
    if is_allowed {
        return asked.answer(StatusCode::OK, &body);
    }
    let mut response = asked.answer(StatusCode::TOO_MANY_REQUESTS, &body)?;
    response.headers_mut().insert(header::RETRY_AFTER, HeaderValue::from(retry_after_ms.div_ceil(1000)));
    Ok(response)
}

/// Appends `units [WAIT milliseconds]`.
fn with_options(mut arguments: Vec<Bytes>, units: Option<u64>, wait_ms: Option<u64>) -> Vec<Bytes> {
    arguments.push(said(units.unwrap_or(1)));
    arguments.extend(wait_ms.into_iter().flat_map(|ms| [word("WAIT"), said(ms)]));
    arguments
}

fn to_json(reply: Reply) -> Result<Value, Problem> {
    Ok(match reply {
        Reply::Nil => Value::Null,
        Reply::Int(number) => number.into(),
        Reply::Array(items) => Value::Array(items.into_iter().map(to_json).collect::<Result<_, _>>()?),
        Reply::Map(pairs) => {
            let member = |(name, value)| Ok((reply_shape::text(name)?, to_json(value)?));
            Value::Object(pairs.into_iter().map(member).collect::<Result<Map<_, _>, Problem>>()?)
        }
        other => reply_shape::text(other)?.into(),
    })
}
