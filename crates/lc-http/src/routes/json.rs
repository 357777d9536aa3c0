//! JSON documents. Bodies are passed on as text, so that members keep their order and numbers their digits.

use axum::http::{HeaderValue, StatusCode};
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use lc_api::records::Removed;
use lc_db::Reply;

use super::parameters::{READS, WRITES};
use super::records::no_such_record;
use crate::asked::{Asked, said, word};
use crate::condition::Condition;
use crate::errors::Kind;
use crate::parameter::{Parameter, ParameterKind};
use crate::record_key::full_key;
use crate::rights::Needs;
use crate::route::{Body, Gives, Group, Route, Takes, Verb};
use crate::shard_scope::Scope;
use crate::{Problem, reply_shape};

/// Routes for JSON documents.
pub static ROUTES: &[Route] = &[
    Route {
        verb: Verb::Get,
        summary: "Reads a document. With `path`, reads the array of the values that match it.",
        headers: READS,
        takes: Takes::Nothing,
        gives: &[Gives { status: 200, meaning: "The document, or the matches.", body: Body::Json("Json") }],
        problems: &[Kind::NO_SUCH_RECORD, Kind::WRONG_TYPE],
        answer: |asked| Box::pin(show(asked)),
        ..PUT
    },
    Route { query: &[PATH, ONLY_IF], ..PUT },
    Route {
        verb: Verb::Patch,
        summary: "Applies a JSON merge patch (RFC 7396), as `JSON.MERGE` does.",
        answer: |asked| Box::pin(write(asked, "JSON.MERGE")),
        ..PUT
    },
    Route {
        verb: Verb::Delete,
        summary: "Removes the values at a path, or the whole document.",
        takes: Takes::Nothing,
        gives: &[Gives { status: 200, meaning: "Whether any value matched.", body: Body::Json("Removed") }],
        problems: &[Kind::WRONG_TYPE],
        answer: |asked| Box::pin(delete(asked)),
        ..PUT
    },
    Route {
        verb: Verb::Post,
        path: "/v1/tables/{table}/records/{key}/json/increment",
        summary: "Adds the number in the body to each number at a path. Increments of all regions add up.",
        gives: &[Gives { status: 200, meaning: "The sum for each match.", body: Body::Json("JsonResults") }],
        problems: &[Kind::WRONG_TYPE],
        answer: |asked| Box::pin(increment(asked)),
        ..PUT
    },
    Route {
        verb: Verb::Post,
        path: "/v1/tables/{table}/records/{key}/json/append",
        summary: "Appends the body to each array at a path. Elements from all regions survive.",
        gives: &[Gives { status: 200, meaning: "The new length of each match.", body: Body::Json("JsonResults") }],
        problems: &[Kind::WRONG_TYPE],
        answer: |asked| Box::pin(append(asked)),
        ..PUT
    },
];

const PUT: Route = Route {
    verb: Verb::Put,
    path: "/v1/tables/{table}/records/{key}/json",
    group: Group::Json,
    right: Needs::Commands,
    scope: Scope::Keys,
    summary: "Creates a document, replaces the values at a path, or adds a member, as `JSON.SET` does.",
    query: &[PATH],
    headers: WRITES,
    takes: Takes::Json("Json"),
    gives: &[Gives { status: 204, meaning: "The value was written.", body: Body::Nothing }],
    problems: &[Kind::NO_SUCH_ELEMENT, Kind::CONFLICT, Kind::WRONG_TYPE, Kind::NOT_YET],
    answer: |asked| Box::pin(write(asked, "JSON.SET")),
};
const PATH: Parameter = Parameter {
    name: "path",
    kind: ParameterKind::Text,
    meaning: "A JSONPath, such as `$.items[0].price`. The default is the whole document.",
};
const ONLY_IF: Parameter = Parameter {
    name: "if",
    kind: ParameterKind::Text,
    meaning: "`absent` or `present`: write only if the path has no value in this region, or only if it has one.",
};

async fn show(asked: &mut Asked) -> Result<Response, Problem> {
    let arguments = target(asked)?.into_iter().take(1 + usize::from(asked.parameter("path").is_some()));
    let text = reply_shape::bytes_or_none(asked.call("JSON.GET", arguments).await?)?;
    answer_text(asked, text.ok_or_else(|| no_such_record(asked))?)
}

async fn write(asked: &mut Asked, command: &'static str) -> Result<Response, Problem> {
    let (condition, unmet) = match asked.parameter("if") {
        None => (None, Problem::new(Kind::NO_SUCH_ELEMENT, "the parent of the path is no object")),
        Some("present") => (Some("XX"), Problem::new(Kind::NO_SUCH_ELEMENT, "the path has no value")),
        Some("absent") => {
            (Some("NX"), Problem::new(Kind::CONFLICT, "the path has a value, or its parent is no object"))
        }
        Some(_) => return Err(Problem::invalid("the parameter 'if' must be absent or present")),
    };
    let mut arguments = with_body(asked).await?;
    arguments.extend(condition.map(word));
    match asked.call(command, arguments).await? {
        Reply::Nil => Err(unmet),
        _ => Ok(StatusCode::NO_CONTENT.into_response()),
    }
}

async fn delete(asked: &mut Asked) -> Result<Response, Problem> {
    let arguments = target(asked)?;
    let removed = reply_shape::int(asked.call("JSON.DEL", arguments).await?)?;
    asked.answer(StatusCode::OK, &lc_api::to_json(&Removed { removed: removed > 0 }))
}

async fn increment(asked: &mut Asked) -> Result<Response, Problem> {
    let arguments = with_body(asked).await?;
    let sums = reply_shape::bytes(asked.call("JSON.NUMINCRBY", arguments).await?)?;
    answer_text(asked, sums)
}

async fn append(asked: &mut Asked) -> Result<Response, Problem> {
    let arguments = with_body(asked).await?;
    let lengths = reply_shape::list(asked.call("JSON.ARRAPPEND", arguments).await?)?;
    asked.answer(StatusCode::OK, &lengths.into_iter().map(|length| reply_shape::int(length).ok()).collect())
}

/// The key and the path. Legacy paths are refused, because they change the shapes of replies.
fn target(asked: &Asked) -> Result<Vec<Bytes>, Problem> {
    if Condition::of(&asked.headers)? != Condition::Any {
        return Err(Problem::invalid("a document has no ETag; use the parameter 'if', or a filter in the path"));
    }
    let path = asked.parameter("path").unwrap_or("$");
    if path != "$" && !path.starts_with("$.") && !path.starts_with("$[") {
        return Err(Problem::invalid("the path must be a JSONPath, such as $.name"));
    }
    Ok(vec![full_key(asked)?, said(path)])
}

async fn with_body(asked: &mut Asked) -> Result<Vec<Bytes>, Problem> {
    if !asked.content_is(JSON) && !asked.content_is("application/merge-patch+json") {
        return Err(Problem::new(Kind::NOT_JSON, "send the body with 'Content-Type: application/json'"));
    }
    let mut arguments = target(asked)?;
    arguments.push(asked.bytes().await?);
    Ok(arguments)
}

fn answer_text(asked: &Asked, text: Bytes) -> Result<Response, Problem> {
    asked.answer_bytes(StatusCode::OK, HeaderValue::from_static(JSON), text)
}

const JSON: &str = "application/json";
