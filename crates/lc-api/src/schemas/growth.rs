//! The bodies of spares and of operations on shards.

use serde_json::{Value, json};

use super::{cluster, exact, list_of, object, reference, text};

pub(super) fn all() -> Value {
    let (whole, string) = (json!({ "type": "integer", "minimum": 0 }), json!({ "type": "string" }));
    let optional = |kind: &str| json!({ "type": [kind, "null"] });
    let balance = json!({ "enum": ["manual", "auto"] });
    let spare = json!({
        "address": string,
        "region": string,
        "zone": optional("string"),
        "state": text("`idle`, `assigned` or `unreachable`."),
        "trouble": optional("string"),
    });
    let step =
        json!({ "text": string, "from": optional("integer"), "to": optional("integer"), "slots": optional("string") });
    json!({
        "Growth": object(&["balance", "spares", "operation", "earlier"], json!({
            "cluster": cluster(),
            "balance": balance,
            "spares": list_of(object(&["address", "region", "state"], spare)),
            "operation": { "type": ["object", "null"], "description": "The running `ShardOperation`, or else the last one." },
            "earlier": list_of(reference("ShardOperation")),
        })),
        "GrowthSettings": exact(&["balance"], json!({ "balance": balance })),
        "NewShardOperation": exact(&["kind"], json!({
            "kind": { "enum": ["add", "move", "rebalance", "remove", "restore"] },
            "source_regions": list_of(text("For `restore`: a region whose archive must have the shard.")),
            "slots": text("For `move`: the slots, such as `0-99,200-299`."),
            "to": { "type": "integer", "description": "For `move`: the shard that gets them." },
            "shard": { "type": "integer", "description": "For `remove`: the shard. For `restore`: a shard whose nodes are gone for good." },
            "discard": { "type": "boolean", "description": "For `remove`: its conflicts and stranded writes may be lost." },
            "max_pause_ms": { "type": ["integer", "null"], "description": "The limit for each pause of moving slots." },
        })),
        "ShardOperation": object(&["id", "kind", "state", "steps", "steps_done", "progress"], json!({
            "cluster": cluster(),
            "id": whole,
            "kind": string,
            "state": text("`running`, `cancelling`, `done`, `failed` or `cancelled`; `planned` in a dry run."),
            "started_ms": whole,
            "ended_ms": optional("integer"),
            "steps": list_of(object(&["text"], step)),
            "steps_done": whole,
            "progress": text("What the present step is doing or waiting for, or why it has failed."),
            "warnings": list_of(string.clone()),
        })),
    })
}
