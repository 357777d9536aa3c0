//! Routes for watching, and the token with which they can do nothing else.

use lc_http::Settings;
use serde_json::json;

use crate::client::Client;
use crate::node::{Node, furnished};

#[tokio::test]
async fn who_may_only_look_sees_everything_and_changes_nothing() {
    let [token, read_token] = ["s3cret", "l00k"].map(|token| Some(token.to_owned()));
    let node = Node::operated().await;
    node.real().admit().await;
    let client = Client::with(node, Settings { token, read_token, ..Settings::default() }).await;
    let by = |token: &'static str| [("authorization", token)];
    for (token, access) in [("Bearer s3cret", "full"), ("Bearer l00k", "read")] {
        let overview = client.ask("GET", "/v1/overview", &by(token), b"").await;
        assert_eq!((overview.status, &overview.json()["access"]), (200, &json!(access)));
        assert_eq!(client.ask("GET", "/v1/tables/users/records/42", &by(token), b"").await.status, 200);
    }
    for (method, path) in
        [("DELETE", "/v1/tables/users/records/42"), ("DELETE", "/v1/regions/kyiv"), ("POST", "/v1/commands")]
    {
        let refused = client.ask(method, path, &by("Bearer l00k"), b"").await;
        assert_eq!((refused.status, refused.code().as_str()), (403, "read_only"), "{method} {path}");
    }
    assert_eq!(client.ask("GET", "/v1/overview", &by("Bearer guessed"), b"").await.status, 401);
    assert_eq!(client.ask("DELETE", "/v1/regions/kyiv", &by("Bearer s3cret"), b"").await.status, 200);
}

#[tokio::test]
async fn the_metrics_token_opens_only_the_metrics() {
    let [token, metrics_token] = ["s3cret", "scrape"].map(|token| Some(token.to_owned()));
    let client = Client::with(furnished(), Settings { token, metrics_token, ..Settings::default() }).await;
    let by = [("authorization", "Bearer scrape")];
    assert_eq!(client.ask("GET", "/metrics", &by, b"").await.status, 200);
    assert_eq!(client.ask("GET", "/metrics", &[], b"").await.status, 401);
    for path in ["/status", "/v1/alarms", "/v1/tables/users/records/42"] {
        assert_eq!(client.ask("GET", path, &by, b"").await.status, 401, "{path}");
    }
}

#[tokio::test]
async fn an_alarm_is_silenced_by_its_id_for_an_hour_or_as_long_as_is_said() {
    let client = Client::of(furnished()).await;
    let path = "/v1/alarms/node-lost%3Aoslo%2F2/silence";
    let silenced = client.ask("POST", path, &[], b"").await.json();
    assert_eq!(silenced, json!({ "id": "node-lost:oslo/2", "silenced_until_ms": 3_600_000 }));
    assert_eq!(client.json("POST", path, &json!({ "for_ms": 5 })).await.json()["silenced_until_ms"], 5);
    assert_eq!(client.json("POST", path, &json!({ "for": "1h" })).await.status, 400);
    assert_eq!(client.delete("/v1/alarms/disk/silence").await.code(), "not_found");
}

#[tokio::test]
async fn a_command_has_at_least_its_name() {
    let client = Client::of(Node::operated().await).await;
    let run = async |words| client.json("POST", "/v1/commands", &json!({ "words": words })).await;
    assert_eq!(run(json!(["SET", "a", 1.5])).await.json()["reply"], "OK");
    assert_eq!(run(json!(["GET", "a"])).await.json()["reply"], "1.5");
    assert_eq!(run(json!([])).await.code(), "invalid_request");
}
