//! Pieces of a backup.

use serde_json::json;

use crate::client::Client;
use crate::node::Node;

#[tokio::test]
async fn pieces_are_bytes_and_are_asked_for_by_where_they_begin() {
    let client = Client::of(Node::operated().await).await;
    for word in ["one", "two"] {
        let words = json!({ "words": ["SET", word, word] });
        assert_eq!(client.json("POST", "/v1/commands", &words).await.status, 200);
    }
    let begun = client.ask("POST", "/v1/backups", &[], b"").await;
    assert_eq!((begun.status, &begun.json()["kind"]), (201, &json!("full")));
    assert_eq!(client.ask("POST", "/v1/backups", &[], b"").await.code(), "conflict");
    let path = format!("/v1/backups/{}", begun.json()["id"].as_str().expect("an id"));

    let rows = client.get(&format!("{path}/rows")).await;
    assert_eq!((rows.status, rows.header("content-type")), (200, Some("application/octet-stream")));
    let has = |bytes: &[u8], word: &str| bytes.windows(word.len()).any(|part| part == word.as_bytes());
    assert!(has(&rows.body, "one") && has(&rows.body, "two"));
    assert_eq!(client.get(&format!("{path}/rows?after=ffffff")).await.body, b"", "nothing follows this key");
    assert_eq!(client.get(&format!("{path}/entries")).await.code(), "invalid_request", "its end is not fixed");

    let words = json!({ "words": ["SET", "three", "three"] });
    assert_eq!(client.json("POST", "/v1/commands", &words).await.status, 200);
    assert_eq!(client.ask("POST", &format!("{path}/end"), &[], b"").await.json()["end"]["keys"], 3);
    let entries = client.get(&format!("{path}/entries")).await;
    assert!(entries.status == 200 && has(&entries.body, "three") && !has(&entries.body, "one"));
    let last = client.get(&format!("{path}/entries?after=18446744073709551615")).await;
    assert_eq!((last.status, last.body.as_slice()), (200, &b""[..]));

    for wrong in ["rows?after=0", "rows?after=zz", "entries?after=-1"] {
        assert_eq!(client.get(&format!("{path}/{wrong}")).await.status, 400, "{wrong}");
    }
    assert_eq!(client.delete(&path).await.status, 200);
    assert_eq!(client.delete(&path).await.code(), "not_found");
}
