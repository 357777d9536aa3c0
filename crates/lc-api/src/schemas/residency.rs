//! The bodies for jurisdictions and record moves.

use serde_json::{Value, json};

use super::{cluster, exact, list_of, object};

pub(super) fn schemas() -> Value {
    let text = |description: &str| json!({ "type": "string", "description": description });
    let names = list_of(json!({ "type": "string" }));
    json!({
        "NewJurisdictions": exact(&["jurisdictions"], json!({ "jurisdictions": names })),
        "RegionJurisdictions": object(&["region", "jurisdictions"], json!({
            "cluster": cluster(),
            "region": { "type": "string" },
            "jurisdictions": names,
        })),
        "NewRecordMove": exact(&["key", "to"], json!({
            "key": text("The record's full key, such as `users:eu:42`."),
            "to": text("The partition to move it to, such as `users:us` or `us`."),
            "replace": { "type": "boolean", "description": "Overwrite a different record under the new key." },
        })),
        "RecordMove": object(&["from", "to", "atomic"], json!({
            "cluster": cluster(),
            "from": text("The old key."),
            "to": text("The new key."),
            "atomic": { "type": "boolean", "description": "One write moved the record, instead of a copy and a deletion." },
        })),
    })
}
