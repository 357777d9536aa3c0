use serde_json::{Value, json};

use super::said;
use crate::client::test_endpoint::{TestEndpoint, problem};
use crate::commands::parse;
use crate::commands::table::options::TableOptions;

fn options(endpoint: &TestEndpoint, words: &[&str]) -> TableOptions {
    let url = endpoint.url();
    parse(&[words, &["--at", &url]].concat()).expect("right options")
}

async fn ask(endpoint: &TestEndpoint, words: &[&str]) -> Result<String, String> {
    said(options(endpoint, words), false).await.map_err(|error| error.to_string())
}

fn carts(version: u64) -> Value {
    json!({ "name": "carts", "version": version, "policy": {
        "writers": "any", "ack": "majority", "merge": "lww", "placement": "everywhere", "read": "session",
    } })
}

/// A node with the table `carts`, where a change to `lww` would collapse values.
async fn node() -> TestEndpoint {
    TestEndpoint::open(|question, body| match question {
        "GET /v1/tables" => (200, json!({ "tables": [carts(1)] })),
        "POST /v1/tables" if body["read"] == "strong" => problem(
            422,
            "refused",
            "read=strong needs writers=consensus; the nearest that can be kept is read=quorum(2)",
        ),
        "POST /v1/tables" | "POST /v1/tables?dry_run=true" => (201, carts(1)),
        "PATCH /v1/tables/carts?dry_run=true" => {
            let keys = u64::from(body["merge"] == "lww") * 3;
            let mut answer = carts(2);
            answer["would_collapse"] = json!({ "keys": keys, "values": 2 * keys, "increments": 0 });
            if body["placement"].is_array() {
                answer["would_remove_copies_in"] = json!(["us-east"]);
            }
            (200, answer)
        }
        "PATCH /v1/tables/papers" | "PATCH /v1/tables/papers?dry_run=true" => {
            let mut answer = carts(2);
            (answer["name"], answer["policy"]["placement"]) = (json!("papers"), json!(["eu-west"]));
            answer["arriving"] = json!(["tokyo", "us-east"]);
            (200, answer)
        }
        "PATCH /v1/tables/carts" if body["placement"] == "everywhere" => {
            problem(501, "not_offered", "this cannot be counted here: ask a node of eu-west")
        }
        "PATCH /v1/tables/carts" if body["placement"].is_array() => {
            let mut answer = carts(2);
            answer["removes_copies_in"] = json!(["us-east"]);
            (200, answer)
        }
        "PATCH /v1/tables/carts" if body["expect_version"] == 7 => {
            problem(409, "conflict", "table carts is at version 1, not 7")
        }
        "PATCH /v1/tables/carts" if body["read"] == "session" => {
            let mut answer = carts(1);
            answer["changed"] = json!(false);
            (200, answer)
        }
        "PATCH /v1/tables/carts" => (200, carts(2)),
        "DELETE /v1/tables/carts" => (204, Value::Null),
        "GET /v1/tables/carts/history" => (200, json!({ "history": [carts(1)] })),
        "GET /v1/presets" => (200, json!({ "presets": [{ "name": "crdt", "dials": carts(1)["policy"] }] })),
        _ => problem(404, "no_such_table", "there is no table 'crats'"),
    })
    .await
}

#[tokio::test]
async fn a_table_is_created_with_the_dials_that_were_given() {
    let endpoint = node().await;
    let words = [
        "create",
        "carts",
        "--preset",
        "crdt",
        "--ack",
        "majority",
        "--placement",
        "eu-west,us-east",
        "--wait-ms",
        "50",
    ];
    let text = ask(&endpoint, &words).await.expect("created");
    assert_eq!(text, "table carts was created; `lightcone table show carts` shows its guarantees and costs\n");
    let body = json!({ "name": "carts", "preset": "crdt", "ack": "majority", "placement": ["eu-west", "us-east"], "wait_ms": 50 });
    assert_eq!(endpoint.asked(), [("POST /v1/tables".to_owned(), body)]);
    let text = ask(&endpoint, &["create", "carts", "--dry-run"]).await.expect("right");
    assert!(text.starts_with("table carts would be created; nothing was changed\n"), "{text}");
    assert_eq!(endpoint.asked()[1].0, "POST /v1/tables?dry_run=true");
}

#[tokio::test]
async fn a_promise_that_cannot_be_kept_is_refused_with_the_nearest_and_the_next_step() {
    let endpoint = node().await;
    let error = ask(&endpoint, &["create", "carts", "--read", "strong"]).await.expect_err("refused");
    assert_eq!(
        error,
        "read=strong needs writers=consensus; the nearest that can be kept is read=quorum(2)\n\
         nothing was changed; `lightcone table presets` shows valid combinations of dials"
    );
    let error = ask(&endpoint, &["show", "crats"]).await.expect_err("unknown");
    assert_eq!(error, "there is no table 'crats'\n`lightcone table list` shows the existing tables");
}

#[tokio::test]
async fn a_change_that_collapses_values_is_made_only_if_that_was_agreed_to() {
    let endpoint = node().await;
    let error = ask(&endpoint, &["alter", "carts", "--merge", "lww"]).await.expect_err("not agreed");
    assert!(
        error.starts_with("this change would collapse 3 keys, 6 values: each key keeps one of its concurrent values"),
        "{error}"
    );
    assert!(error.ends_with("nothing was changed; to confirm, add --collapse"), "{error}");
    let questions =
        |endpoint: &TestEndpoint| endpoint.asked().into_iter().map(|(question, _)| question).collect::<Vec<_>>();
    assert_eq!(questions(&endpoint), ["PATCH /v1/tables/carts?dry_run=true"]);
    let text = ask(&endpoint, &["alter", "carts", "--merge", "lww", "--dry-run"]).await.expect("right");
    assert!(text.ends_with("it would collapse 3 keys, 6 values; to confirm, add --collapse\n"), "{text}");
    let text = ask(&endpoint, &["alter", "carts", "--merge", "lww", "--collapse"]).await.expect("agreed");
    assert!(text.starts_with("table carts was changed, version 2\n"), "{text}");
    assert_eq!(endpoint.asked()[2], ("PATCH /v1/tables/carts".to_owned(), json!({ "merge": "lww", "collapse": true })));
    // A change that collapses nothing needs no agreement.
    ask(&endpoint, &["alter", "carts", "--ack", "majority"]).await.expect("harmless");
    assert_eq!(questions(&endpoint)[3..], ["PATCH /v1/tables/carts?dry_run=true", "PATCH /v1/tables/carts"]);
}

#[tokio::test]
async fn a_narrower_placement_says_who_removes_copies() {
    let endpoint = node().await;
    let words = ["alter", "carts", "--placement", "eu-west"];
    let text = ask(&endpoint, &[&words[..], &["--dry-run"]].concat()).await.expect("right");
    assert!(
        text.contains("\nthese regions would remove their copies: us-east\n\nit would collapse nothing\n"),
        "{text}"
    );
    let text = ask(&endpoint, &words).await.expect("changed");
    assert!(
        text.contains(
            "\n\nthese regions remove their copies: us-east\na purge removes the old values from their files"
        ),
        "{text}"
    );
    let error = ask(&endpoint, &["alter", "carts", "--placement", "everywhere"]).await.expect_err("elsewhere");
    assert!(
        error.ends_with("ask a node of eu-west\nnothing was changed; select a node of that region with --at"),
        "{error}"
    );
}

#[tokio::test]
async fn a_wider_placement_says_that_it_has_begun_and_how_to_watch_it() {
    let endpoint = node().await;
    let words = ["alter", "papers", "--placement", "everywhere"];
    let text = ask(&endpoint, &[&words[..], &["--dry-run"]].concat()).await.expect("right");
    assert!(text.contains("\nits records would be copied to tokyo, us-east\n\nit would collapse nothing\n"), "{text}");
    assert!(
        text.contains(
            "\n  arriving   tokyo, us-east (records are being copied; joins the placement when the copy is complete)\n"
        ),
        "{text}"
    );
    let text = ask(&endpoint, &words).await.expect("begun");
    assert!(text.starts_with("table papers was changed, version 2\n"), "{text}");
    assert!(
        text.ends_with(
            "\nits records are being copied to tokyo, us-east; `lightcone table show papers` shows when the copy is complete\n"
        ),
        "{text}"
    );
}

#[tokio::test]
async fn a_change_of_nothing_or_of_another_version_is_refused() {
    let endpoint = node().await;
    let error = ask(&endpoint, &["alter", "carts"]).await.expect_err("nothing to change");
    assert!(error.starts_with("nothing to change: pass at least one dial") && endpoint.asked().is_empty(), "{error}");
    let error =
        ask(&endpoint, &["alter", "carts", "--ack", "all", "--expect-version", "7"]).await.expect_err("too late");
    assert_eq!(
        error,
        "table carts is at version 1, not 7\n\
         nothing was changed; `lightcone table show` shows the current dials, and `lightcone table history` shows recent changes"
    );
}

#[tokio::test]
async fn dials_that_the_table_has_already_change_nothing() {
    let text = ask(&node().await, &["alter", "carts", "--read", "session"]).await;
    assert_eq!(text.as_deref(), Ok("table carts already has these dials, version 1; nothing was changed\n"));
}

#[tokio::test]
async fn lists_and_json_are_what_the_node_says() {
    let endpoint = node().await;
    assert!(ask(&endpoint, &["list"]).await.expect("a list").contains("\ncarts        1  any      majority  lww"));
    let said: Value = serde_json::from_str(&ask(&endpoint, &["list", "--json"]).await.expect("a list")).expect("JSON");
    assert_eq!(said, json!({ "tables": [carts(1)] }));
    assert_eq!(ask(&endpoint, &["drop", "carts", "--json"]).await.as_deref(), Ok("{}\n"));
    assert!(ask(&endpoint, &["drop", "carts"]).await.expect("dropped").starts_with("table carts was dropped"));
    assert!(
        ask(&endpoint, &["history", "carts"]).await.expect("a history").contains("created: writers any, ack majority")
    );
    assert!(
        ask(&endpoint, &["presets", "crdt"])
            .await
            .expect("a preset")
            .ends_with("merge = \"lww\"\nplacement = \"everywhere\"\nread = \"session\"\n")
    );
}
