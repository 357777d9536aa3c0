//! The bodies of erasures.

use serde_json::{Value, json};

use super::{cluster, exact, list_of, object, reference, text};

pub(super) fn all() -> Value {
    let (whole, time) = (json!({ "type": "integer", "minimum": 0 }), json!({ "type": ["integer", "null"] }));
    let key = json!({ "oneOf": [{ "type": "string" }, exact(&["base64"], json!({ "base64": { "type": "string" } }))] });
    json!({
        "NewErasure": exact(&["keys"], json!({
            "keys": list_of(key),
            "purge_now": { "type": "boolean", "description": "Purge the files at once, instead of within a day." },
        })),
        "Erasure": object(&["id", "state", "nodes"], json!({
            "cluster": cluster(),
            "id": { "type": "string" },
            "state": { "enum": ["deleting", "deleted", "purging", "purged", "failed"] },
            "tables": list_of(json!({ "type": "string" })),
            "keys": whole,
            "requested_ms": whole,
            "purge_due_ms": whole,
            "ended_ms": time,
            "found": { "type": "integer", "description": "How many keys had a record. Only in the response to the request." },
            "never_in": list_of(text("A region that has never stored the tables.")),
            "nodes": list_of(object(&["node", "region", "state"], json!({
                "node": whole,
                "region": { "type": "string" },
                "state": text("A state of an erasure, or `waiting`, `unreachable`, `exempt` or `removed`."),
                "why": text("What delays the node."),
            }))),
        })),
        "Erasures": object(&["erasures"], json!({ "cluster": cluster(), "erasures": list_of(reference("Erasure")) })),
        "ErasureList": object(&["erased"], json!({
            "erased": list_of(object(&["id", "table", "hashes"], json!({
                "id": { "type": "string" },
                "table": { "type": "string" },
                "requested_ms": whole,
                "deleted_ms": time,
                "hashes": list_of(text("The hash of a key.")),
            }))),
        })),
    })
}
