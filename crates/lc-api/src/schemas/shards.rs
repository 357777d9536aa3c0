//! The bodies of `/v1/shards`.

use serde_json::{Value, json};

use super::{list_of, object};

pub(super) fn shards() -> Value {
    let (integer, text) = (json!({ "type": "integer" }), json!({ "type": "string" }));
    let unknown_or = |kind: &str| json!({ "type": [kind, "null"] });
    let node = json!({ "node": integer, "region": text, "address": text, "up": unknown_or("boolean") });
    let shard = json!({
        "shard": integer,
        "slots": text,
        "keys": unknown_or("integer"),
        "release": unknown_or("string"),
        "level": unknown_or("integer"),
        "nodes": list_of(object(&["node", "region", "address"], node)),
    });
    json!({
        "Shards": object(&["own", "region", "shards", "problems"], json!({
            "own": { "type": ["integer", "null"], "description": "This node's shard; null until shards are enabled." },
            "region": text,
            "shards": list_of(object(&["shard", "slots", "nodes"], shard)),
            "problems": list_of(text.clone()),
            "cluster": text,
        })),
    })
}
