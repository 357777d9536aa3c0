//! The bodies of a shard's split.

use serde_json::{Value, json};

use super::{cluster, exact, list_of, object, text};

pub(super) fn all() -> Value {
    let whole = json!({ "type": "integer", "minimum": 0 });
    let half = object(
        &["number", "slots", "nodes"],
        json!({ "number": whole, "slots": text("A range, such as `0-8191`."), "nodes": list_of(whole.clone()) }),
    );
    json!({
        "NewSplit": exact(&[], json!({
            "nodes": {
                "type": "array",
                "items": whole,
                "description": "The nodes of the new shard. Default: the newer half of each region's nodes.",
            },
            "dry_run": { "type": "boolean", "description": "Check the split, and change nothing." },
        })),
        "SplitResult": object(&["dry_run", "kept", "new"], json!({
            "cluster": cluster(),
            "dry_run": { "type": "boolean" },
            "kept": half,
            "new": half,
            "paused_ms": { "type": ["integer", "null"], "description": "How long this node executed no writes." },
        })),
    })
}
