//! Records: values of any type by key, with conditions, expiry and concurrent values.

use axum::body::Body as HttpBody;
use axum::http::{StatusCode, header};
use axum::response::Response;
use bytes::Bytes;
use lc_api::records::{Expiry, NewValue, Removed, Resolution};
use lc_db::Reply;
use serde_json::{Value, json};

use super::collections::Collection;
use super::increment::{Increment, answer_sum};
use super::key_pages;
use super::parameters::{
    ACK, CURSOR, IDEMPOTENCY_KEY, IF_MATCH, IF_NONE_MATCH, LIMIT_DEFAULT, LIMIT_MAX, RAW, READS, READS_RECORD, SESSION,
    WRITES,
};
use crate::Problem;
use crate::asked::{Asked, OCTETS, said, word, words};
use crate::condition::{Condition, if_context, is_known};
use crate::errors::{Kind, etag};
use crate::json_bytes::{self, Sent};
use crate::parameter::{Parameter, ParameterKind};
use crate::record_key::{self, full_key};
use crate::reply_shape;
use crate::rights::Needs;
use crate::route::{Body, Gives, Group, Route, Takes, Verb};
use crate::shard_scope::Scope;
use crate::siblings::{Siblings, StringRecord};

/// Routes for records.
pub static ROUTES: &[Route] = &[
    Route {
        verb: Verb::Get,
        path: "/v1/tables/{table}/records",
        group: Group::Records,
        right: Needs::Commands,
        scope: Scope::Keys,
        summary: "Lists a table's keys, a page at a time. A key that exists during the whole scan is returned once.",
        query: &[CURSOR, KEY_MATCH, KEY_LIMIT, TYPE],
        headers: READS,
        takes: Takes::Nothing,
        gives: &[Gives { status: 200, meaning: "A page of keys.", body: Body::Json("Keys") }],
        problems: &[Kind::ELSEWHERE],
        answer: |asked| Box::pin(list(asked)),
    },
    Route {
        verb: Verb::Get,
        path: "/v1/tables/{table}/records/{key}",
        group: Group::Records,
        right: Needs::Commands,
        scope: Scope::Keys,
        summary: "Reads a record of any type. For a string, also returns its context and its concurrent values.",
        query: &[RAW, ELEMENT_LIMIT, CURSOR],
        headers: READS_RECORD,
        takes: Takes::Nothing,
        gives: &[
            Gives { status: 200, meaning: "The record.", body: Body::JsonOrBytes("Record") },
            Gives {
                status: 304,
                meaning: "The record's values match If-None-Match. Its expiry may have changed.",
                body: Body::Nothing,
            },
        ],
        problems: &[Kind::NO_SUCH_RECORD, Kind::WRONG_TYPE, Kind::ELSEWHERE],
        answer: |asked| Box::pin(show(asked)),
    },
    Route {
        verb: Verb::Put,
        path: "/v1/tables/{table}/records/{key}",
        group: Group::Records,
        right: Needs::Commands,
        scope: Scope::Keys,
        summary: "Sets a record to a string, whatever its previous type, unless a precondition fails.",
        query: &[TTL],
        headers: &[SESSION, ACK, IDEMPOTENCY_KEY, IF_MATCH, IF_NONE_MATCH],
        takes: Takes::JsonOrBytes("NewValue"),
        gives: &[
            Gives { status: 200, meaning: "The record was set.", body: Body::Json("Written") },
            Gives {
                status: 201,
                meaning: "The record was created, as If-None-Match required.",
                body: Body::Json("Written"),
            },
        ],
        problems: &[Kind::CHANGED, Kind::WRONG_TYPE, Kind::ELSEWHERE],
        answer: |asked| Box::pin(put(asked)),
    },
    Route {
        verb: Verb::Delete,
        path: "/v1/tables/{table}/records/{key}",
        group: Group::Records,
        right: Needs::Commands,
        scope: Scope::Keys,
        summary: "Removes a record. A concurrent write in another region survives.",
        query: &[],
        headers: &[SESSION, ACK, IDEMPOTENCY_KEY, IF_MATCH],
        takes: Takes::Nothing,
        gives: &[Gives { status: 200, meaning: "Whether the record existed.", body: Body::Json("Removed") }],
        problems: &[Kind::CHANGED, Kind::WRONG_TYPE, Kind::ELSEWHERE],
        answer: |asked| Box::pin(delete(asked)),
    },
    Route {
        verb: Verb::Post,
        path: "/v1/tables/{table}/records/{key}/increment",
        group: Group::Records,
        right: Needs::Commands,
        scope: Scope::Keys,
        summary: "Adds to a counter. Increments of all regions add up.",
        query: &[],
        headers: WRITES,
        takes: Takes::MaybeJson("Increment"),
        gives: &[Gives { status: 200, meaning: "The sum, as this region sees it.", body: Body::Json("Sum") }],
        problems: &[Kind::WRONG_TYPE, Kind::ELSEWHERE],
        answer: |asked| Box::pin(increment(asked)),
    },
    Route {
        verb: Verb::Post,
        path: "/v1/tables/{table}/records/{key}/resolve",
        group: Group::Records,
        right: Needs::Commands,
        scope: Scope::Keys,
        summary: "Replaces the concurrent values that a context names with one value. Other concurrent values remain.",
        query: &[],
        headers: WRITES,
        takes: Takes::Json("Resolution"),
        gives: &[Gives { status: 200, meaning: "The values were replaced.", body: Body::Json("Resolved") }],
        problems: &[Kind::CHANGED, Kind::WRONG_TYPE, Kind::ELSEWHERE],
        answer: |asked| Box::pin(resolve(asked)),
    },
    Route {
        verb: Verb::Put,
        path: "/v1/tables/{table}/records/{key}/expiry",
        group: Group::Records,
        right: Needs::Commands,
        scope: Scope::Keys,
        summary: "Sets the expiry of a record of any type. Among concurrent expiries, the latest expiry time wins.",
        query: &[],
        headers: WRITES,
        takes: Takes::Json("Expiry"),
        gives: &[Gives { status: 200, meaning: "The expiry was set.", body: Body::Json("Expiry") }],
        problems: &[Kind::NO_SUCH_RECORD, Kind::ELSEWHERE],
        answer: |asked| Box::pin(expire(asked)),
    },
    Route {
        verb: Verb::Delete,
        path: "/v1/tables/{table}/records/{key}/expiry",
        group: Group::Records,
        right: Needs::Commands,
        scope: Scope::Keys,
        summary: "Removes the expiry of a record.",
        query: &[],
        headers: WRITES,
        takes: Takes::Nothing,
        gives: &[Gives { status: 200, meaning: "Whether the record had an expiry.", body: Body::Json("Removed") }],
        problems: &[Kind::ELSEWHERE],
        answer: |asked| Box::pin(persist(asked)),
    },
];

async fn list(asked: &mut Asked) -> Result<Response, Problem> {
    let table = record_key::table(asked)?;
    let limit = asked.number("limit", 1, LIMIT_MAX)?.unwrap_or(LIMIT_DEFAULT);
    let (keys, next) = key_pages::page(asked, &table, limit).await?;
    let keys: Value = keys.iter().map(|key| json_bytes::show(key)).collect();
    asked.answer(StatusCode::OK, &json!({ "keys": keys, "next": next }))
}

async fn show(asked: &mut Asked) -> Result<Response, Problem> {
    let key = full_key(asked)?;
    let whole = match show_string(asked, &key).await {
        Err(problem) if problem.is(Kind::WRONG_TYPE) => show_collection(asked, &key).await?,
        outcome => outcome?,
    };
    Ok(if is_known(&asked.headers, whole.headers().get(header::ETAG)) { not_modified(whole) } else { whole })
}

/// Turns a full response into one for a client that has the record already.
fn not_modified(mut whole: Response) -> Response {
    *whole.status_mut() = StatusCode::NOT_MODIFIED;
    *whole.body_mut() = HttpBody::empty();
    whole.headers_mut().remove(header::CONTENT_TYPE);
    whole
}

async fn show_string(asked: &mut Asked, key: &Bytes) -> Result<Response, Problem> {
    // A single command, so that value and context belong to the same moment, and other regions are asked only once.
    let StringRecord { value, siblings, ttl_ms } = StringRecord::of(asked.call("RECORD", [key.clone()]).await?)?;
    let value = value.ok_or_else(|| no_such_record(asked))?;
    let mut response = if asked.wants_bytes()? {
        asked.answer_octets(value)?
    } else {
        let mut record = record(asked, "string", json_bytes::show(&value));
        record["context"] = siblings.context.as_str().into();
        if siblings.values.len() > 1 {
            record["siblings"] = siblings.show();
        }
        record["ttl_ms"] = ttl_ms.into();
        asked.answer(StatusCode::OK, &record)?
    };
    if let Some(etag) = etag(&siblings.context) {
        response.headers_mut().insert(header::ETAG, etag);
    }
    Ok(response)
}

async fn show_collection(asked: &mut Asked, key: &Bytes) -> Result<Response, Problem> {
    if asked.wants_bytes()? {
        return Err(Problem::new(
            Kind::WRONG_TYPE,
            "only a string can be read as raw bytes, and this record is a collection",
        ));
    }
    let kind = reply_shape::text(asked.call("TYPE", [key.clone()]).await?)?;
    // The record may be replaced by one of another type between two commands, which is a temporary problem.
    let passing = |problem: Problem| match problem.is(Kind::WRONG_TYPE) {
        true => Problem::new(Kind::RETRY, "the record's type changed while it was being read"),
        false => problem,
    };
    let collection = match Collection::named(&kind) {
        Some(collection) => collection,
        None if kind == "none" => return Err(no_such_record(asked)),
        None if kind == "ReJSON-RL" => {
            let text = reply_shape::bytes_or_none(asked.call("JSON.GET", [key.clone()]).await.map_err(passing)?)?;
            let mut record = record(asked, &kind, json_bytes::show(&text.ok_or_else(|| no_such_record(asked))?));
            record["ttl_ms"] = ttl_ms(asked, key).await?;
            return asked.answer(StatusCode::OK, &record);
        }
        None if kind == "quota" => {
            return Err(Problem::new(
                Kind::WRONG_TYPE,
                "the record is a quota; append /quota to the path of a counter",
            ));
        }
        None => return Err(passing(Problem::new(Kind::WRONG_TYPE, ""))),
    };
    let length = collection.length(asked, key).await.map_err(passing)?;
    let limit = asked.number("limit", 1, LIMIT_MAX)?.or(asked.parameter("cursor").map(|_| LIMIT_DEFAULT));
    let mut record = match limit {
        None => {
            let value = collection.whole(asked, key, length).await.map_err(passing)?;
            record(asked, &kind, value)
        }
        Some(limit) => {
            let (value, next) = collection.page(asked, key, limit).await.map_err(passing)?;
            let mut record = record(asked, &kind, value);
            (record["length"], record["next"]) = (length.into(), next.into());
            record
        }
    };
    record["ttl_ms"] = ttl_ms(asked, key).await?;
    asked.answer(StatusCode::OK, &record)
}

/// Milliseconds until a record expires; null if it does not.
async fn ttl_ms(asked: &mut Asked, key: &Bytes) -> Result<Value, Problem> {
    let left = reply_shape::int(asked.call("PTTL", [key.clone()]).await?)?;
    Ok(if left >= 0 { Value::from(left) } else { Value::Null })
}

fn record(asked: &Asked, kind: &str, value: Value) -> Value {
    json!({ "key": json_bytes::show(&asked.place("key")), "type": kind, "value": value })
}

pub(super) fn no_such_record(asked: &Asked) -> Problem {
    Problem::new(Kind::NO_SUCH_RECORD, format!("no record has the key {}", json_bytes::show(&asked.place("key"))))
}

async fn put(asked: &mut Asked) -> Result<Response, Problem> {
    let (key, condition) = (full_key(asked)?, Condition::of(&asked.headers)?);
    let NewValue { value: Sent(value), ttl_ms } = new_value(asked).await?;
    let mut arguments = vec![key.clone(), value.clone()];
    if let Some(ttl_ms) = ttl_ms {
        arguments.extend([word("PX"), said(ttl_ms)]);
    }
    arguments.extend(match condition.set_words() {
        Some(words) => words,
        None => if_context(&judged(asked, &key, &condition).await?),
    });
    let outcome = asked.call("SET", arguments).await;
    unless_changed(asked, &key, &condition, outcome).await?;
    let status = if condition == Condition::Absent { StatusCode::CREATED } else { StatusCode::OK };
    answer_written(asked, status, &key, &value, json!({})).await
}

async fn new_value(asked: &mut Asked) -> Result<NewValue<Sent>, Problem> {
    let ttl_ms = asked.number("ttl_ms", 1, u64::MAX)?;
    if asked.content_is(OCTETS) {
        return Ok(NewValue { value: Sent(asked.bytes().await?), ttl_ms });
    }
    if !asked.content_is("application/json") {
        let detail = format!("send the body as 'Content-Type: application/json' or '{OCTETS}'");
        return Err(Problem::new(Kind::NOT_JSON, detail));
    }
    if ttl_ms.is_some() {
        return Err(Problem::invalid("with a JSON body, pass ttl_ms in the body"));
    }
    asked.record_json().await
}

/// The record's current context, if it meets the condition. A command that names this context then writes only if the record is unchanged.
async fn judged(asked: &mut Asked, key: &Bytes, condition: &Condition) -> Result<String, Problem> {
    let now = asked.exchange.glance(words("SIBLINGS", [key.clone()])).await.and_then(Siblings::of)?.context;
    match condition.holds(&now) {
        true => Ok(now),
        false => Err(Problem::new(Kind::CHANGED, condition.unmet()).with_context(Some(now))),
    }
}

/// The outcome of a conditional write. If the write did not happen, the problem contains the record's current context.
async fn unless_changed(
    asked: &mut Asked,
    key: &Bytes,
    condition: &Condition,
    outcome: Result<Reply, Problem>,
) -> Result<Reply, Problem> {
    let problem = match outcome {
        // The record changed between the check and the write, and may still be none of those that the client named.
        Ok(Reply::Nil | Reply::NilArray) if matches!(condition, Condition::NoneOf(_)) => {
            return Err(Problem::new(Kind::RETRY, "the record changed while If-None-Match was being evaluated"));
        }
        Ok(Reply::Nil | Reply::NilArray) => Problem::new(Kind::CHANGED, condition.unmet()),
        Err(problem) if problem.is(Kind::CHANGED) => problem,
        outcome => return outcome,
    };
    let now = asked.exchange.glance(words("SIBLINGS", [key.clone()])).await.and_then(Siblings::of);
    Err(problem.with_context(now.ok().map(|siblings| siblings.context)))
}

/// Answers with the members of `written`, the key, and the record's new context.
async fn answer_written(
    asked: &mut Asked,
    status: StatusCode,
    key: &Bytes,
    value: &Bytes,
    mut written: Value,
) -> Result<Response, Problem> {
    let context = context_of(asked, key, value).await;
    written["key"] = json_bytes::show(&asked.place("key"));
    written["context"] = context.as_deref().into();
    let mut response = asked.answer(status, &written)?;
    if let Some(etag) = context.as_deref().and_then(etag) {
        response.headers_mut().insert(header::ETAG, etag);
    }
    Ok(response)
}

/// The context of a value that was just written. `None` if the record has other values as well: with a context that covers unseen values, the client could
/// replace a write that it never saw.
async fn context_of(asked: &mut Asked, key: &Bytes, value: &Bytes) -> Option<String> {
    let reply = asked.exchange.glance(words("SIBLINGS", [key.clone()])).await.ok()?;
    let siblings = Siblings::of(reply).ok()?;
    matches!(siblings.values.as_slice(), [one] if one.value == value).then_some(siblings.context)
}

async fn delete(asked: &mut Asked) -> Result<Response, Problem> {
    let (key, condition) = (full_key(asked)?, Condition::of(&asked.headers)?);
    let outcome = match &condition {
        Condition::Any | Condition::Present => asked.call("DEL", [key.clone()]).await,
        Condition::OneOf(contexts) => {
            let context = match contexts.as_slice() {
                [one] => one.clone(),
                _ => judged(asked, &key, &condition).await?,
            };
            asked.call("DELEX", std::iter::once(key.clone()).chain(if_context(&context))).await
        }
        Condition::Absent | Condition::NoneOf(_) => {
            return Err(Problem::invalid(
                "If-None-Match: DELETE supports only If-Match, with the context of the values to delete",
            ));
        }
    };
    let outcome = match outcome {
        Ok(Reply::Int(0)) if condition != Condition::Any => Ok(Reply::Nil),
        outcome => outcome,
    };
    let removed = reply_shape::int(unless_changed(asked, &key, &condition, outcome).await?)?;
    asked.answer(StatusCode::OK, &lc_api::to_json(&Removed { removed: removed > 0 }))
}

async fn increment(asked: &mut Asked) -> Result<Response, Problem> {
    let key = full_key(asked)?;
    let (name, by) = asked.json_or_default::<Increment>().await?.choose("INCRBY", "INCRBYFLOAT")?;
    let sum = asked.call(name, [key, by]).await?;
    answer_sum(asked, sum)
}

async fn resolve(asked: &mut Asked) -> Result<Response, Problem> {
    let key = full_key(asked)?;
    let Resolution { context, value: Sent(value) } = asked.record_json().await?;
    let outcome = asked.call("RESOLVE", [key.clone(), said(&context), value.clone()]).await;
    let condition = Condition::OneOf(vec![context]);
    let values = reply_shape::int(unless_changed(asked, &key, &condition, outcome).await?)?;
    let more = json!({ "values": values });
    answer_written(asked, StatusCode::OK, &key, &value, more).await
}

async fn expire(asked: &mut Asked) -> Result<Response, Problem> {
    let key = full_key(asked)?;
    let Expiry { ttl_ms } = asked.order_json().await?;
    match reply_shape::int(asked.call("PEXPIRE", [key, said(ttl_ms)]).await?)? {
        0 => Err(no_such_record(asked)),
        _ => asked.answer(StatusCode::OK, &lc_api::to_json(&Expiry { ttl_ms })),
    }
}

async fn persist(asked: &mut Asked) -> Result<Response, Problem> {
    let key = full_key(asked)?;
    let changed = reply_shape::int(asked.call("PERSIST", [key]).await?)?;
    asked.answer(StatusCode::OK, &lc_api::to_json(&Removed { removed: changed > 0 }))
}

const TYPE: Parameter = Parameter {
    name: "type",
    kind: ParameterKind::Text,
    meaning: "Only records of this type: `string`, `hash`, `list`, `set`, `zset` or `stream`.",
};
const TTL: Parameter = Parameter {
    name: "ttl_ms",
    kind: ParameterKind::Whole,
    meaning: "For a body of raw bytes: the record expires after this many milliseconds. Default: no expiry.",
};
const KEY_MATCH: Parameter = Parameter {
    name: "match",
    kind: ParameterKind::Text,
    meaning: "Only keys that match this pattern (`*`, `?`, `[a-z]`). A pattern without wildcards is looked up directly.",
};
const KEY_LIMIT: Parameter = Parameter {
    name: "limit",
    kind: ParameterKind::Whole,
    meaning: "Keys in a page, 1 to 1000. Default: 100. A page ends early after 1 MiB, or after the node has examined 250,000 keys of all tables.",
};
const ELEMENT_LIMIT: Parameter = Parameter {
    name: "limit",
    kind: ParameterKind::Whole,
    meaning: "Returns one page of a collection, with about this many elements, 1 to 1000, and at most about 1 MiB. Required above 10,000 elements. Lists and sorted sets are paged by index, so concurrent writes can shift elements between pages.",
};
