//! The bodies of `/v1/keys`.

use serde_json::{Value, json};

use super::{exact, list_of, object};

pub(super) fn keys() -> Value {
    let integer = json!({ "type": "integer" });
    let data_key = json!({
        "id": integer, "created_ms": integer, "current": { "type": "boolean" },
        "records_bytes": integer, "journal_bytes": integer, "catalogue_bytes": integer,
    });
    json!({
        "KeyStatus": object(&["node", "region", "state", "plaintext_bytes", "data_keys"], json!({
            "node": integer,
            "region": { "type": "string" },
            "state": { "enum": ["off", "encrypting", "rotating", "encrypted"] },
            "provider": { "type": ["string", "null"] },
            "region_key": { "type": ["string", "null"], "description": "The key's name, or its fingerprint." },
            "region_key_version": { "type": ["integer", "null"] },
            "rotated_ms": { "type": ["integer", "null"] },
            "plaintext_bytes": integer,
            "data_keys": list_of(object(&["id", "current"], data_key)),
        })),
        "KeyRotation": exact(&[], json!({
            "data": { "type": "boolean", "description": "Whether all data is encrypted again, with a new data key." },
        })),
        "BackupKey": object(&["key", "wrapped"], json!({ "key": { "type": "string" }, "wrapped": { "type": "object" } })),
    })
}
