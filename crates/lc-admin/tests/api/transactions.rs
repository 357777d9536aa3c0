//! `POST /v1/transactions`.

use serde_json::json;

use crate::client::Client;
use crate::node::Node;

const PATH: &str = "/v1/transactions";

#[tokio::test]
async fn a_transaction_takes_one_branch_and_a_retry_gets_the_first_result() {
    let client = Client::of(Node::operated().await).await;
    let opened = client
        .json("POST", PATH, &json!({ "then": [["SET", "ann", 50], ["HSET", "h", "f", { "base64": "/w==" }]] }))
        .await;
    assert_eq!(opened.json(), json!({ "succeeded": true, "replies": ["OK", 1] }));
    let transfer = json!({
        "compare": [{ "key": "ann", "at_least": 30 }, { "key": "h", "field": "f", "exists": true }],
        "then": [["DECRBY", "ann", 30], ["INCRBY", "bob", 30]],
        "else": [["MGET", "ann", "bob", "cy"], ["HGETALL", "h"]],
    });
    for _ in 0..2 {
        let done = client.json_with("POST", PATH, &[("idempotency-key", "t1")], &transfer).await;
        assert_eq!(done.json(), json!({ "succeeded": true, "replies": [20, 30] }));
    }
    let replies = json!([["20", "30", null], [["f", { "base64": "/w==" }]]]);
    assert_eq!(client.json("POST", PATH, &transfer).await.json(), json!({ "succeeded": false, "replies": replies }));
}

#[tokio::test]
async fn an_invalid_transaction_is_refused_and_writes_nothing() {
    let client = Client::of(Node::operated().await).await;
    let set = json!(["SET", "a", "x"]);
    for (body, code, detail) in [
        (json!({}), "invalid_request", "no comparison and no command"),
        (json!({ "then": [set], "otherwise": [] }), "invalid_request", "unknown field"),
        (json!({ "compare": [{ "key": "a" }], "then": [set] }), "invalid_request", "compare[0]: give exactly one"),
        (json!({ "compare": [{ "key": "a", "exists": true, "equals": 1 }] }), "invalid_request", "exactly one"),
        (json!({ "then": [set], "else": [["FLUSHALL"]] }), "invalid_request", "else[0]: 'flushall' cannot be used"),
        (json!({ "then": [set, ["INCR", "a"]] }), "invalid_request", "then[1]: value is not an integer"),
        (json!({ "then": [set, ["SADD", "a", 1]] }), "wrong_type", ""),
    ] {
        let refused = client.json("POST", PATH, &body).await;
        assert_eq!(refused.code(), code, "{body}");
        assert!(refused.json()["detail"].to_string().contains(detail), "{}", refused.json());
    }
    assert_eq!(client.get("/v1/tables/default/records/a").await.status, 404);
}
