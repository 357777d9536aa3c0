//! The HTTP API's behaviour matches its description.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use crate::client::{Client, send};
use crate::node::{Node, furnished};
use crate::operated::newcomer;

/// A valid body for each schema that a request may have.
fn body(schema: &str) -> Value {
    match schema {
        "NewValue" | "NewField" => json!({ "value": "x" }),
        "NewFields" => json!({ "a": "x" }),
        "Json" => json!(1),
        "NewScore" => json!({ "score": 1 }),
        "Increment" => json!({ "by": 2 }),
        "Resolution" => json!({ "context": "-", "value": "x" }),
        "Transaction" => json!({ "compare": [{ "key": "a", "at_most": 1 }], "then": [["INCRBY", "a", 2]] }),
        "Expiry" => json!({ "ttl_ms": 1000 }),
        "NewTable" => json!({ "name": "cart" }),
        "TableChange" => json!({ "read": "session" }),
        "NewInvitation" => json!({ "region": "kyiv" }),
        "Loss" => json!({ "cluster": "shop" }),
        "SigningRequest" => json!({ "csr": newcomer(&Value::Null)["csr"] }),
        "NewBackup" => json!({ "allow_stale": true }),
        "NewExport" => json!({ "region": "mars" }),
        "Units" | "Reservation" => json!({ "units": 2 }),
        "WriteOff" => json!({ "retired": true }),
        "RateLimit" => json!({ "limit": 10, "window_ms": 1000 }),
        "NewErasure" => json!({ "keys": ["users:42"] }),
        "NewAggregateReport" => json!({ "tables": ["users"], "one_record_per_person": true }),
        "NewSplit" => json!({ "dry_run": true }),
        "NewShardOperation" => json!({ "kind": "add" }),
        "GrowthSettings" => json!({ "balance": "manual" }),
        "NewRepair" => json!({ "from": "kyiv" }),
        "RewriteStamps" => json!({ "keys": ["42"] }),
        "Replay" => json!({ "over": true }),
        "TakeOver" => json!({ "to": "kyiv" }),
        "DrillOrder" => json!({ "region": "kyiv" }),
        "Service" | "Latencies" | "NewCanary" => json!({}),
        "LatencyReport" => json!({ "network": "10.0.0.0/24", "rtt_ms": { "oslo": 3.5 } }),
        "CertificateReport" => json!({ "service": "shop", "region": "oslo" }),
        "DnsRecord" => json!({ "name": "shop.test", "type": "TXT", "value": "a" }),
        "BackupReport" => json!({ "full": true, "bytes": 1, "location": "/backups/0001" }),
        "RequestReport" => json!({ "succeeded": 9, "failed": 1 }),
        "SessionWait" => json!({ "session": "unsigned" }),
        "SetUser" | "SetRole" => json!({ "rules": ["+get"] }),
        "AuditSettings" => json!({ "enabled": true }),
        "AuditSearch" | "KeyRotation" => json!({}),
        "NewJurisdictions" => json!({ "jurisdictions": ["eu"] }),
        "NewRecordMove" => json!({ "key": "users:42", "to": "eu" }),
        "SqlQuery" => json!({ "database": "shop", "sql": "SELECT 1" }),
        "Weight" => json!({ "weight": 50 }),
        "Silence" => json!({ "for_ms": 1000 }),
        "CommandOrder" => json!({ "words": ["GET", 42], "region": "oslo" }),
        "Plan" => json!({ "plan": "" }),
        "WorldOrder" => json!({ "order": "heal" }),
        "Emulation" => json!({ "links": [{ "peer": 2 }] }),
        other => panic!("no body for {other}"),
    }
}

/// A path with its segments filled in, so that it names existing objects if a node of one region can have them.
fn filled(path: &str, made: &Made) -> String {
    let (key, place) = match path {
        _ if path.contains("/json") => ("profile", ""),
        _ if path.contains("/fields") => ("plane", "seats"),
        _ if path.contains("/members") => ("tags", "a"),
        _ if path.contains("/scores") => ("busy", "JFK"),
        _ if path.contains("/increment") => ("visits", ""),
        _ if path.contains("/quota") => ("stock", ""),
        _ if path.contains("/rate-limit") => ("calls", ""),
        _ => ("42", ""),
    };
    let places = [
        ("table", "users"),
        ("key", key),
        ("field", place),
        ("member", place),
        ("id", "3-1042-9f3a77c1"),
        ("region", "kyiv"),
        ("node", "2"),
        ("spare", "spare.test:7379"),
        ("invitation", &made.invitation),
        ("backup", &made.backup),
        ("alarm", "lag:kyiv"),
        ("erasure", "00000000000000ff"),
        ("export", "ff"),
        ("import", "ff"),
        ("report", "plans"),
        ("service", "shop"),
        ("name", "shop.test"),
        ("value", "abc"),
        ("user", "ann"),
        ("role", "support"),
        ("database", "shop"),
        ("uid", "1"),
    ];
    places.into_iter().fold(path.to_owned(), |path, (name, value)| path.replace(&format!("{{{name}}}"), value))
}

/// Objects whose names the node chooses.
#[derive(Default)]
struct Made {
    invitation: String,
    token: Value,
    backup: String,
}

impl Made {
    async fn at(node: &Node, path: &str) -> Made {
        let Some(operated) = &node.operated else { return Made::default() };
        operated.admit().await;
        let invitation = operated.node.invite(&json!({ "region": "rome" })).await.expect("invited");
        let text = |value: &Value| value.as_str().expect("text").to_owned();
        let mut made =
            Made { invitation: text(&invitation["id"]), token: invitation["token"].clone(), ..Made::default() };
        if path.contains("{backup}") {
            made.backup =
                text(&operated.node.begin_backup(&json!({ "allow_stale": true })).await.expect("begun")["id"]);
            operated.node.end_backup(&made.backup).await.expect("fixed");
        }
        made
    }
}

/// The code with which a node refuses that reaches no other region, and has lost none; `None`: it does as it is asked.
fn refusal(operation: &str) -> Option<&'static str> {
    Some(match operation {
        "POST /v1/sessions/wait" => "bad_token",
        "GET /v1/conflicts/{id}/current" | "POST /v1/conflicts/{id}/restore" => "not_found",
        "POST /v1/stranded-writes/{table}/{id}/replay" | "DELETE /v1/stranded-writes/{table}/{id}" => "not_found",
        "POST /v1/regions/{region}/loss" => "conflict",
        "POST /v1/tables/{table}/take-over" => "invalid_request",
        "GET /v1/erasures/{erasure}" | "POST /v1/reports/{report}/refresh" => "not_found",
        "GET /v1/reports/{report}" | "DELETE /v1/reports/{report}" => "not_found",
        "DELETE /v1/users/{user}" | "DELETE /v1/roles/{role}" => "not_found",
        // The program answers these, not the node.
        "GET /v1/keys" | "POST /v1/keys/rotate" | "POST /v1/keys/backup" => "not_found",
        _ if operation.contains(" /v1/sql/") => "not_found",
        "POST /v1/record-moves" => "not_found",
        "POST /v1/drill" | "POST /v1/bundles/accept-clock" => "conflict",
        "DELETE /v1/drill" => "not_found",
        "GET /v1/services/{service}" | "PATCH /v1/services/{service}" | "DELETE /v1/services/{service}" => "not_found",
        "PUT /v1/dns/challenges/{name}/{value}" | "DELETE /v1/dns/records" => "invalid_request",
        "POST /v1/shards/split" => "invalid_request",
        "POST /v1/shards/operations" => "conflict",
        "DELETE /v1/shards/operations" | "DELETE /v1/shards/spares/{spare}" => "not_found",
        "POST /v1/repairs" => "unreachable",
        "POST /v1/bundles/exports" | "GET /v1/bundles/exports/{export}" => "not_found",
        "POST /v1/bundles/exports/{export}/end" | "POST /v1/bundles/imports/{import}/end" => "not_found",
        "POST /v1/bundles/imports" | "POST /v1/bundles/imports/{import}" => "invalid_request",
        _ => return None,
    })
}

#[tokio::test]
async fn a_path_or_method_that_is_not_described_is_not_there() {
    let client = Client::of(furnished()).await;
    assert_eq!(client.get("/v1").await.code(), "not_found");
    assert_eq!(client.get("/v1/tables/users/records/42/colour").await.code(), "not_found");
    let patched = client.ask("PATCH", "/v1/tables/users/records/42", &[], b"").await;
    assert_eq!((patched.status, patched.code().as_str()), (405, "method_not_allowed"));
    let allowed: BTreeSet<&str> = patched.header("allow").expect("a list").split(',').collect();
    assert_eq!(allowed, ["GET", "HEAD", "PUT", "DELETE"].into());
}

#[tokio::test]
async fn the_head_of_a_record_is_answered_without_its_body() {
    let client = Client::of(furnished()).await;
    let head = send(client.address, "HEAD", "/v1/tables/users/records/42", &[], b"").await;
    assert_eq!((head.status, head.body.len(), head.header("etag").is_some()), (200, 0, true));
}

/// Minutes: see tests/README.md.
mod long_form {
    use super::{BTreeSet, Client, Made, Node, body, filled, furnished, newcomer, refusal};

    #[tokio::test]
    async fn every_described_route_is_there() {
        let described = Client::of(Node::default()).await.description;
        let mut statuses = BTreeSet::new();
        for (path, operations) in described["paths"].as_object().expect("paths") {
            for (method, operation) in
                operations.as_object().expect("operations").iter().filter(|(key, _)| *key != "parameters")
            {
                // A fresh node for each request, because some requests remove objects that others read.
                let node = if path.contains("}/records") { furnished() } else { Node::operated().await };
                if path.contains("/quota") {
                    assert_eq!(node.run("QUOTA.CREATE users:stock 10"), "1");
                }
                if path.contains("/json") {
                    assert_eq!(node.run("JSON.SET users:profile $ [1]"), "OK");
                }
                let made = Made::at(&node, path).await;
                let node = Node { emulation: true, ..node };
                let client = Client::of(node).await;
                let method = method.to_ascii_uppercase();
                let schema = operation["requestBody"]["content"]["application/json"]["schema"]["$ref"].as_str();
                let answer = match schema.and_then(|schema| schema.rsplit('/').next()) {
                    Some("Join") => client.json(&method, path, &newcomer(&made.token)).await,
                    Some(schema) => client.json(&method, &filled(path, &made), &body(schema)).await,
                    None if path.ends_with("/changes") => client.get(&(filled(path, &made) + "?follow=false")).await,
                    None => client.ask(&method, &filled(path, &made), &[], b"").await,
                };
                let operation = format!("{method} {path}");
                match refusal(&operation) {
                    None => assert!(answer.status < 300, "{operation}: {}", answer.json()),
                    Some(code) => assert_eq!(answer.code(), code, "{operation}: {}", answer.json()),
                }
                assert!(!answer.json()["detail"].to_string().contains("no such path"), "{operation}");
                statuses.insert(answer.status);
                if let Some(operated) = &client.node.operated {
                    let node = operated.node.clone();
                    tokio::spawn(async move { node.stop().await });
                }
            }
        }
        assert!(statuses.is_superset(&[200, 201, 204].into()));
    }
}
