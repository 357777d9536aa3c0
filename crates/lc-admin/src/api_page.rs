//! Generates the page about the HTTP API from the same list of routes as the router.

use std::fmt::Write;

use lc_api::schemas;
use lc_http::parameter::{ParameterKind, places};
use lc_http::route::{Body, Group, Route, Takes};
use serde_json::Value;

use crate::{API, openapi};

/// Renders `docs/reference/http-api.md`.
pub fn api_page() -> String {
    let mut page = INTRODUCTION.to_owned();
    for group in Group::ALL {
        let _ = write!(page, "\n## {}\n", group.title());
        for route in API.routes().filter(|route| route.group == group) {
            push_route(&mut page, route);
        }
    }
    page.push_str(BODIES);
    for (name, schema) in schemas::all() {
        push_row(&mut page, &[&format!("`{name}`"), &members(&schema)]);
    }
    page.push_str(PROBLEMS);
    page
}

fn push_route(page: &mut String, route: &Route) {
    // Writing to a String cannot fail.
    let _ = write!(page, "\n### `{} {}`\n\n{}\n\n", route.verb.name(), route.path, route.summary);
    push_row(page, &["part", "name", "meaning"]);
    push_row(page, &["---"; 3]);
    for (place, _) in places(route.path, route.path) {
        push_row(page, &["path", &format!("`{place}`"), openapi::place_meaning(place)]);
    }
    for parameter in route.query {
        let name = match parameter.kind {
            ParameterKind::Flag => format!("`?{}`", parameter.name),
            ParameterKind::Text | ParameterKind::Whole => format!("`?{}=`", parameter.name),
        };
        push_row(page, &["query", &name, parameter.meaning]);
    }
    for header in route.headers {
        push_row(page, &["header", &format!("`{}`", header.name), header.meaning]);
    }
    if let Some((name, meaning)) = body(route.takes) {
        push_row(page, &["body", &name, meaning]);
    }
    for gives in route.gives {
        push_row(page, &["answer", &answer(gives.status, gives.body), gives.meaning]);
    }
    if !route.problems.is_empty() {
        let codes: Vec<String> = route.problems.iter().map(|kind| format!("`{}`", kind.code)).collect();
        push_row(page, &["problems", &codes.join(", "), "In addition to the errors that any path can return."]);
    }
}

fn body(takes: Takes) -> Option<(String, &'static str)> {
    match takes {
        Takes::Nothing => None,
        Takes::Bytes => Some(("bytes".to_owned(), "Raw bytes, with `Content-Type: application/octet-stream`.")),
        Takes::Json(schema) => Some((format!("`{schema}`"), "JSON.")),
        Takes::MaybeJson(schema) => Some((format!("`{schema}`"), "JSON, or nothing.")),
        Takes::JsonOrBytes(schema) => Some((
            format!("`{schema}`"),
            "JSON, or the raw bytes of the value with `Content-Type: application/octet-stream`.",
        )),
    }
}

fn answer(status: u16, body: Body) -> String {
    match body {
        Body::Nothing => format!("{status}"),
        Body::Json(schema) => format!("{status} `{schema}`"),
        Body::JsonOrBytes(schema) => format!("{status} `{schema}` or bytes"),
        Body::Bytes => format!("{status} bytes"),
        Body::Events => format!("{status} server-sent events"),
        Body::Text => format!("{status} text"),
    }
}

/// Describes a body: its members, or its type if it has no members of its own.
fn members(schema: &Value) -> String {
    let Some(properties) = schema["properties"].as_object() else { return kind(schema) };
    let required: Vec<&str> = schema["required"].as_array().into_iter().flatten().filter_map(Value::as_str).collect();
    let member = |(name, schema): (&String, &Value)| {
        let optional = if required.contains(&name.as_str()) { "" } else { ", optional" };
        format!("`{name}` ({}{optional})", kind(schema))
    };
    properties.iter().map(member).collect::<Vec<_>>().join(", ")
}

/// Describes the values that a schema accepts, in a few words.
fn kind(schema: &Value) -> String {
    let any_of = |kinds: &Value| kinds.as_array().into_iter().flatten().map(kind).collect::<Vec<_>>().join(" or ");
    if let Some(name) = schema["$ref"].as_str().and_then(|path| path.rsplit('/').next()) {
        return format!("`{name}`");
    }
    match &schema["type"] {
        _ if schema["oneOf"].is_array() => any_of(&schema["oneOf"]),
        _ if schema["anyOf"].is_array() => any_of(&schema["anyOf"]),
        _ if schema["enum"].is_array() => {
            let words: Vec<&str> = schema["enum"].as_array().into_iter().flatten().filter_map(Value::as_str).collect();
            format!("`{}`", words.join("`, `"))
        }
        _ if schema["const"].is_string() => format!("`{}`", schema["const"].as_str().unwrap_or_default()),
        Value::Array(kinds) => kinds.iter().filter_map(Value::as_str).collect::<Vec<_>>().join(" or "),
        kind if kind == "array" && schema["items"].is_object() => format!("list of {}", self::kind(&schema["items"])),
        kind if kind == "object" && schema["additionalProperties"].is_object() => {
            format!("an object, each member {}", self::kind(&schema["additionalProperties"]))
        }
        kind if kind == "object" && schema["properties"].is_object() => format!("{{{}}}", members(schema)),
        kind => match (kind.as_str(), schema["description"].as_str()) {
            (Some("object"), Some(description)) => description.trim_end_matches('.').to_owned(),
            (kind, _) => kind.unwrap_or("any JSON").to_owned(),
        },
    }
}

fn push_row(page: &mut String, cells: &[&str]) {
    for cell in cells {
        page.push('|');
        if !cell.is_empty() {
            // A bar would start another cell, even between backticks.
            let _ = write!(page, " {} ", cell.replace('|', "\\|"));
        }
    }
    page.push_str("|\n");
}

const INTRODUCTION: &str = "\
# HTTP API

The HTTP API serves records, tables and regions as JSON over HTTP/1.1, with the same semantics as the Redis protocol
(RESP) endpoint. Each node serves an OpenAPI 3.1 description at `/v1/openapi.json`. The body names on this page are the
names of its schemas.

    curl -X PUT localhost:8001/v1/tables/default/records/greeting -H 'content-type: application/json' -d '{\"value\": \"hello\"}'
    curl localhost:8002/v1/tables/default/records/greeting

**Keys.** `/v1/tables/users/records/42` is the key that Redis clients see as `users:42`. The table `default` holds the
keys that belong to no declared table, under their full names. Keys, fields and members are percent-encoded and may
contain any bytes. Write `/` as `%2F`.

**Values.** A value is a JSON string if it is valid UTF-8, and `{\"base64\": \"...\"}` otherwise. A number in a request
body is stored as its digits, however many there are; `1.50` is stored as `1.5`. A sum is returned both as a number and
as `text`, for programs that round numbers beyond 2^53. `by` may also be a string. A JSON document is an ordinary value:
send and read its text with `application/octet-stream`.

**Contexts.** A string's `context`, which is also its `ETag`, identifies exactly the values that were read. A write with
`If-Match` succeeds only if the record is unchanged. Otherwise it returns the error `changed` with the current context.
A read with `If-None-Match` returns the record only if it has changed. Otherwise it returns 304 without a body. Both
headers accept lists. If a table keeps concurrent values, `siblings` lists them, and `resolve` replaces the values that
a context names.

**Sessions.** Every response about records has a `Lightcone-Session` header. Send the latest token with your next
request, to any node in any region. That request then sees at least everything that you have read and written.

**Per-request levels.** `Lightcone-Ack` and `Lightcone-Read` override the table's `ack` and `read` dials for one
request. Reading a record runs a few commands in sequence, each at these levels. The response header `Lightcone-Receipt`
reports the guarantees that were delivered: the acknowledgement level of the write, where the read was served, its
maximum staleness, the regions involved, the bytes sent between regions, and any fallback that was used.

**Authentication.** If `http.token_file` is set, requests must send `Authorization: Bearer TOKEN`. `/health` needs no
token, and `/v1/join` accepts an invitation instead. Callers without the node's token share one rate limit on
`/v1/join`: a burst of ten attempts, then one per second. If `http.token_file` is not set, the node accepts only
requests that address it as `localhost` or by IP address, and refuses requests from web pages served by other machines.

**Limited tokens.** The token in `http.read_token_file` allows only `GET`, `HEAD`, `/v1/sessions`,
`/v1/sessions/wait` and `/v1/routes/activity`. The token in `http.metrics_token_file` allows only `/metrics`.

**Tracing.** With a `traceparent` header, the request's commands become [spans](../operate/monitoring.md#traces) of the
caller's trace. An invalid value is ignored.

**Cluster name.** The response to a change of tables, regions, nodes or keys names the changed cluster in `cluster`.

**Limits.** A value is limited to 8 MiB, and a JSON body to 16 MiB. A collection of up to 10,000 elements is returned
whole. Read larger collections in pages, with `limit` and `cursor`. Bodies in flight share 256 MiB of memory. When that memory is
exhausted, a request gets the error `busy`.

**Connections.** An idle connection stays open for 11 minutes, which is longer than load balancers keep theirs (AWS 60
s, Google Cloud 600 s). When `http.connections_max` is reached, connections that have been idle for 15 s are closed to
admit new ones. A request's headers must arrive within 15 s. Point load balancer health checks at `/health?for=writes`
or `/health?for=reads`.

This page is generated from the list in `crates/lc-admin/src/routes.rs`, and a test checks that it is current.
`UPDATE=1 cargo xtask test lc-admin the_page` regenerates it.
";

const BODIES: &str = "
## Bodies

| body | members |
| --- | --- |
";

const PROBLEMS: &str = "
## Problems

An error response has the type `application/problem+json`. [Error codes](errors.md#http-api) gives the meaning of each
`code`, and says whether to retry.
";

#[cfg(test)]
mod tests {
    use super::api_page;

    #[test]
    fn the_page_in_the_docs_is_the_one_that_the_routes_give() {
        let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/reference/http-api.md");
        let page = api_page();
        if std::env::var_os("UPDATE").is_some() {
            std::fs::write(path, &page).expect("write the page");
        }
        let written = std::fs::read_to_string(path).unwrap_or_default();
        assert!(written == page, "docs/reference/http-api.md is out of date: run this test with UPDATE=1");
    }
}
