use serde_json::json;

use super::said;
use crate::client::test_endpoint::TestEndpoint;
use crate::commands::parse;

async fn ask(words: &[&str]) -> Result<String, String> {
    let options = parse(words).expect("right options");
    said(&options, false).await.map_err(|error| error.to_string())
}

#[tokio::test]
async fn a_cluster_is_asked_for_its_regions_tables_and_twice_for_its_status() {
    let endpoint = TestEndpoint::open(|question, _| match question {
        "GET /v1/regions" => (200, json!({ "regions": [{ "name": "us-east", "nodes": [{ "state": "active" }] }] })),
        "GET /v1/tables" => (200, json!({ "tables": [{ "name": "default", "policy": {} }] })),
        _ => (
            200,
            json!({ "region": "us-east", "node_id": 1, "applied": { "r1": 7 }, "peers": [],
                "counters": { "entries_decided": 7, "entry_bytes_decided": 700 } }),
        ),
    })
    .await;
    let page = ask(&["--from-cluster", "--sample-s", "1", "--at", &endpoint.url()]).await.expect("a page");
    assert!(page.contains("# default keeps its dials"), "{page}");
    assert!(page.contains("unknown: too few writes yet"), "{page}");
    let asked: Vec<String> = endpoint.asked().into_iter().map(|(question, _)| question).collect();
    assert_eq!(
        asked,
        ["GET /v1/regions", "GET /v1/tables", "GET /v1/table-sizes", "GET /status", "GET /status", "GET /v1/routes"]
    );
}

#[tokio::test]
async fn something_that_is_no_node_is_told_by_its_answer() {
    let endpoint = TestEndpoint::open(|_, _| (200, json!({ "hello": 1 }))).await;
    let error = ask(&["--from-cluster", "--sample-s", "1", "--at", &endpoint.url()]).await.expect_err("no node");
    assert!(error.starts_with("unexpected response from the node"), "{error}");
}
