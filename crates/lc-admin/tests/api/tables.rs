//! Tables, conflicts and regions: requests reach the node, and its refusals reach the client.

use lc_http::Settings;
use serde_json::{Value, json};

use crate::client::Client;
use crate::node::Node;
use crate::operated::newcomer;

#[tokio::test]
async fn a_table_is_declared_shown_changed_and_dropped() {
    let client = Client::of(Node::operated().await).await;
    let cart = json!({ "name": "cart", "preset": "siblings", "ack": "local" });
    let key = "/v1/tables/cart/records/7";
    assert_eq!(client.get(key).await.code(), "no_such_table");
    assert_eq!(client.json("POST", "/v1/tables?dry_run=true", &cart).await.status, 200);
    assert_eq!(client.get("/v1/tables/cart").await.status, 404);
    let declared = client.json("POST", "/v1/tables", &cart).await;
    assert_eq!((declared.status, &declared.json()["cluster"]), (201, &json!("shop")));
    assert_eq!(client.json("POST", "/v1/tables", &cart).await.code(), "already_exists");
    let shown = client.get("/v1/tables/cart").await.json();
    assert_eq!((&shown["policy"]["merge"], &shown["policy"]["ack"]), (&json!("siblings"), &json!("local")));
    assert_eq!(shown["cluster"], Value::Null, "only changes name the cluster");
    let listed = client.get("/v1/tables").await.json();
    let names = listed["tables"].as_array().expect("a list").iter().map(|table| table["name"].clone());
    assert_eq!(names.collect::<Vec<_>>(), ["default", "cart", "users"]);
    assert_eq!(client.json("PUT", key, &json!({ "value": "x" })).await.status, 200);
    assert_eq!(client.node.run("GET cart:7"), "x");

    let change = json!({ "read": "eventual" });
    assert_eq!(client.json("PATCH", "/v1/tables/cart?dry_run", &change).await.json()["policy"]["read"], "eventual");
    assert_eq!(client.get("/v1/tables/cart").await.json()["policy"]["read"], "session");
    assert_eq!(client.json("PATCH", "/v1/tables/cart", &change).await.json()["policy"]["read"], "eventual");
    let expecting = json!({ "read": "session", "expect_version": 7 });
    assert_eq!(client.json("PATCH", "/v1/tables/cart", &expecting).await.code(), "conflict");
    assert_eq!(client.get("/v1/tables/cart/history").await.json()["history"].as_array().map(Vec::len), Some(2));
    assert_eq!(client.delete("/v1/tables/cart").await.status, 200);
    assert_eq!(client.get(key).await.code(), "no_such_table");
    assert_eq!(client.get("/v1/tables/crat/history").await.status, 404);
}

#[tokio::test]
async fn a_table_that_is_widened_names_who_is_arriving_in_a_dry_run_too() {
    let client = Client::of(Node::operated().await).await;
    let narrow = json!({ "name": "cart", "placement": ["oslo"] });
    assert_eq!(client.json("POST", "/v1/tables", &narrow).await.status, 201);
    client.node.real().admit().await;
    let wider = json!({ "placement": "everywhere" });
    let foreseen = client.json("PATCH", "/v1/tables/cart?dry_run=true", &wider).await;
    assert_eq!((foreseen.status, &foreseen.json()["arriving"]), (200, &json!(["kyiv"])));
    let refused = client.json("PATCH", "/v1/tables/cart", &wider).await;
    assert_eq!((refused.status, refused.code().as_str()), (503, "unavailable"));
    assert!(refused.json()["detail"].to_string().contains("kyiv (node 2)"), "it never started: {}", refused.json());
    assert_eq!(client.get("/v1/tables/cart").await.json()["arriving"], json!([]), "nothing was changed");
}

#[tokio::test]
async fn a_promise_that_cannot_be_kept_is_refused_with_its_code() {
    let client = Client::of(Node::operated().await).await;
    let create = async |body| client.json("POST", "/v1/tables", &body).await;
    let too_few = create(json!({ "name": "a", "writers": "consensus" })).await;
    assert_eq!((too_few.status, too_few.code().as_str()), (422, "refused"));
    let refused = create(json!({ "name": "a", "ack": "regions(9)" })).await;
    assert_eq!((refused.status, refused.code().as_str()), (422, "refused"));
    assert_eq!(create(json!({ "ack": "all" })).await.code(), "invalid_request");
    assert_eq!(client.ask("POST", "/v1/tables", &[], b"{}").await.code(), "not_json");
    let large = json!({ "name": "x".repeat(70_000) });
    assert_eq!(create(large).await.code(), "too_large");
    assert_eq!(
        client.json("POST", "/v1/tables?dry_run=maybe", &json!({ "name": "a" })).await.code(),
        "invalid_request"
    );
}

#[tokio::test]
async fn a_relayed_request_gets_no_certificate_and_no_invitation() {
    let client = Client::of(Node::operated().await).await;
    let relay = async |method: &str, route: &str| {
        let request = lc_node::AdminRequest {
            method: method.to_owned(),
            route: route.to_owned(),
            uri: route.replace("{node}", "1"),
            user: None,
            is_read_only: false,
            erasure_id: None,
            body: r#"{"region":"eu-west"}"#.into(),
        };
        let response = lc_node::execute_relayed(&client.node.real().node, request).await.expect("the API is served");
        (response.status, String::from_utf8_lossy(&response.body).into_owned())
    };
    assert_eq!(relay("GET", "/v1/regions").await.0, 200);
    for route in ["/v1/nodes/{node}/certificates", "/v1/invitations"] {
        let (status, text) = relay("POST", route).await;
        assert!(status >= 400 && text.contains("relay"), "{route}: {status} {text}");
    }
}

#[tokio::test]
async fn a_restored_value_gets_its_expiry_back_unless_the_key_has_one() {
    let client = Client::of(Node::operated().await).await;
    let run = async |words: Value| client.json("POST", "/v1/commands", &json!({ "words": words })).await.json();
    for (at, (change, seconds)) in
        [(json!(["DEL", "k0"]), 900..=1000), (json!(["EXPIRE", "k1", "50"]), 1..=50)].into_iter().enumerate()
    {
        let key = format!("k{at}");
        run(json!(["SET", key, "first", "EX", "1000"])).await;
        run(json!(["RESOLVE", key, "-", "second"])).await;
        run(change).await;
        let listed = client.get("/v1/conflicts").await.json();
        let id = listed["conflicts"][at]["id"].as_str().expect("an id");
        assert_eq!(client.ask("POST", &format!("/v1/conflicts/{id}/restore"), &[], b"").await.status, 200);
        let left = run(json!(["TTL", key])).await;
        assert!(seconds.contains(&left["reply"].as_i64().expect("a number")), "{left}");
    }
}

#[tokio::test]
async fn a_restore_over_a_value_fails_once_the_key_has_changed() {
    let client = Client::of(Node::operated().await).await;
    let run = async |words: Value| client.json("POST", "/v1/commands", &json!({ "words": words })).await.json();
    run(json!(["SET", "k", "first"])).await;
    run(json!(["RESOLVE", "k", "-", "second"])).await;
    let listed = client.get("/v1/conflicts").await.json();
    let place = format!("/v1/conflicts/{}", listed["conflicts"][0]["id"].as_str().expect("an id"));
    let current = async || client.get(&format!("{place}/current")).await.json();
    let restore = async |seen: Value| {
        let over = seen["context"].as_str().expect("a context");
        client.ask("POST", &format!("{place}/restore?over={over}"), &[], b"").await
    };
    for (change, value) in [
        (json!(["SET", "k", "newer"]), json!("newer")),
        (json!(["DEL", "k"]), Value::Null),
        (json!(["HSET", "k", "a", "1"]), Value::Null),
        (json!(["HSET", "k", "b", "2"]), Value::Null),
    ] {
        let seen = current().await;
        run(change).await;
        assert_eq!(restore(seen).await.code(), "conflict");
        assert_eq!(current().await["value"], value);
    }
    assert_eq!(restore(current().await).await.status, 200);
    assert_eq!(run(json!(["GET", "k"])).await["reply"], "first");
}

#[tokio::test]
async fn conflicts_are_paged_and_put_back() {
    let client = Client::of(Node::operated().await).await;
    let run = async |words: Value| client.json("POST", "/v1/commands", &json!({ "words": words })).await.json();
    for key in ["users:1", "users:2", "other"] {
        run(json!(["SET", key, "first"])).await;
        // A writer without a context has not seen the value: both are concurrent, and the later one stays.
        run(json!(["RESOLVE", key, "-", "second"])).await;
    }
    let page = async |query: &str| client.get(&format!("/v1/conflicts?{query}")).await.json();
    let keys = |page: &Value| {
        page["conflicts"].as_array().expect("a list").iter().map(|lost| lost["key"].clone()).collect::<Vec<_>>()
    };
    assert_eq!(keys(&page("").await), ["users:1", "users:2", "other"]);
    let first = page("table=users&limit=1").await;
    assert_eq!(keys(&first), ["users:1"]);
    let next = page(&format!("table=users&limit=5&after={}", first["next"].as_str().expect("another page"))).await;
    assert_eq!((keys(&next), &next["next"]), (vec![json!("users:2")], &Value::Null));
    let (lost, unknown) = (next["conflicts"][0]["id"].as_str().expect("an id"), "3-1042-9f3a77c1");

    let restore = async |id: &str| client.ask("POST", &format!("/v1/conflicts/{id}/restore"), &[], b"").await;
    assert_eq!(restore(lost).await.status, 200);
    assert_eq!(run(json!(["GET", "users:2"])).await["reply"], "first");
    assert_eq!(restore(unknown).await.code(), "not_found");
    assert_eq!(client.get(&format!("/v1/conflicts?after={unknown}")).await.code(), "not_found");
    for wrong in ["after=x", "limit=0", "limit=1001"] {
        assert_eq!(client.get(&format!("/v1/conflicts?{wrong}")).await.code(), "invalid_request", "{wrong}");
    }
}

#[tokio::test]
async fn stamps_that_are_ahead_are_paged_and_rewritten() {
    let client = Client::of(Node::operated().await).await;
    let page = client.get("/v1/stamps?ahead_ms=5&table=users&after=68&limit=5").await;
    assert_eq!((page.status, &page.json()["stamps"]), (200, &json!([])));
    assert_eq!(client.get("/v1/stamps").await.json()["next"], Value::Null);
    assert_eq!(client.get("/v1/stamps?table=crats").await.status, 404);
    for wrong in ["ahead_ms=-1", "after=x", "limit=0"] {
        assert_eq!(client.get(&format!("/v1/stamps?{wrong}")).await.code(), "invalid_request", "{wrong}");
    }
    let order = json!({ "keys": ["a", { "base64": "/w==" }], "ahead_ms": 7 });
    let done = client.json("POST", "/v1/stamps/rewrite", &order).await;
    assert_eq!((done.status, done.json()["rewritten"].clone()), (200, json!(0)));
    for wrong in [json!({ "keys": [] }), json!({}), json!({ "keys": ["a"], "all": true })] {
        assert_eq!(client.json("POST", "/v1/stamps/rewrite", &wrong).await.status, 400, "{wrong}");
    }
}

#[tokio::test]
async fn a_region_is_invited_joins_and_leaves() {
    let client = Client::of(Node::operated().await).await;
    let invite = async || client.json("POST", "/v1/invitations", &json!({ "region": "kyiv" })).await;
    let names = async || {
        let regions = client.get("/v1/regions").await.json();
        regions["regions"].as_array().expect("a list").iter().map(|region| region["name"].clone()).collect::<Vec<_>>()
    };
    let invitation = invite().await;
    assert_eq!(invitation.status, 201);
    let joined = client.json("POST", "/v1/join", &newcomer(&invitation.json()["token"])).await;
    assert_eq!((joined.status, &joined.json()["region"]), (200, &json!("kyiv")));
    assert_eq!(client.json("POST", "/v1/join", &newcomer(&invitation.json()["token"])).await.code(), "bad_token");
    assert_eq!(names().await, ["kyiv", "oslo"]);
    assert_eq!(
        client.delete("/v1/regions/kyiv").await.json(),
        json!({ "region": "kyiv", "nodes": [2], "cluster": "shop" })
    );
    assert_eq!(names().await, ["oslo"]);
    client.node.real().admit().await;
    assert_eq!(client.delete("/v1/regions/kyiv?anew_in=rome").await.code(), "not_found");
    assert_eq!(client.delete("/v1/regions/kyiv?anew_in=oslo").await.status, 200);
}

#[tokio::test]
async fn one_node_is_taken_out_by_its_id() {
    let client = Client::of(Node::operated().await).await;
    client.node.real().admit().await;
    assert_eq!(client.delete("/v1/nodes/2").await.json(), json!({ "node_id": 2, "region": "kyiv", "cluster": "shop" }));
    assert_eq!(client.delete("/v1/nodes/9").await.code(), "not_found");
    for wrong in ["oslo", "-1", "70000", "4x"] {
        assert_eq!(client.delete(&format!("/v1/nodes/{wrong}")).await.code(), "invalid_request", "{wrong}");
    }
}

#[tokio::test]
async fn invitations_are_listed_without_their_tokens_and_taken_back() {
    let client = Client::of(Node::operated().await).await;
    let made = client.json("POST", "/v1/invitations", &json!({ "region": "kyiv" })).await.json();
    let listed = client.get("/v1/invitations").await.json();
    assert_eq!((&listed["invitations"][0]["state"], &listed["invitations"][0]["id"]), (&json!("open"), &made["id"]));
    assert!(!listed.to_string().contains(made["token"].as_str().expect("a token")), "{listed}");
    let path = format!("/v1/invitations/{}", made["id"].as_str().expect("an id"));
    assert_eq!(client.delete(&path).await.json()["state"], "taken_back");
    assert_eq!(client.delete("/v1/invitations/8").await.code(), "not_found");
}

#[tokio::test]
async fn an_invitation_is_enough_to_join_and_strangers_may_not_try_often() {
    let settings = Settings { token: Some("s3cret".to_owned()), ..Settings::default() };
    let client = Client::with(Node::operated().await, settings).await;
    let node = client.node.real().node.clone();
    let invite =
        async |region: &str| node.invite(&json!({ "region": region })).await.expect("invited")["token"].clone();
    let join =
        async |token: &Value, more: &[(&str, &str)]| client.json_with("POST", "/v1/join", more, &newcomer(token)).await;
    let (once, guessed) = (invite("kyiv").await, json!("guessed"));
    assert_eq!(join(&once, &[]).await.status, 200);
    assert_eq!(client.json("POST", "/v1/invitations", &json!({ "region": "kyiv" })).await.code(), "unauthorized");
    assert_eq!(join(&guessed, &[]).await.code(), "bad_token");
    assert_eq!(join(&once, &[("origin", "http://localhost")]).await.code(), "foreign_origin");
    assert_eq!(client.json("POST", "/v1/join", &json!({ "token": "x".repeat(17_000) })).await.code(), "too_large");
    let mut refused = 0;
    for _ in 0..20 {
        let answer = join(&guessed, &[("authorization", "Bearer guessed")]).await;
        refused += usize::from(answer.code() == "too_many_tries" && answer.header("retry-after") == Some("1"));
    }
    // Seven of the ten tries were left; on a slow machine a few more become available meanwhile.
    assert!((8..=13).contains(&refused), "{refused}");
    let known = join(&invite("rome").await, &[("authorization", "Bearer s3cret")]).await;
    assert_eq!(known.status, 200, "who knows the token need not wait");
}

#[tokio::test]
async fn a_repair_begins_with_a_region_that_can_be_reached_and_each_refusal_has_its_code() {
    let client = Client::of(Node::operated().await).await;
    client.node.real().admit().await;
    for (from, status, code) in
        [("oslo", 400, "invalid_request"), ("rome", 404, "not_found"), ("kyiv", 503, "unreachable")]
    {
        let refused = client.json("POST", "/v1/repairs", &json!({ "from": from })).await;
        assert_eq!((refused.status, refused.code().as_str()), (status, code), "{from}");
    }
    assert_eq!(client.ask("POST", "/v1/repairs", &[], b"").await.code(), "unreachable");
    assert_eq!(client.json("POST", "/v1/repairs", &json!({ "form": "oslo" })).await.status, 400);
    assert_eq!(client.get("/v1/repairs").await.json()["diverged"], json!([]));
}
