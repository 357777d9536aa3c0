//! The bodies of the routes that collect gateways, edges and backups from all nodes.

use serde_json::{Value, json};

use super::{exact, list_of, object, reference, text};

pub(super) fn proxies() -> Value {
    let (string, whole) = (json!({ "type": "string" }), json!({ "type": "integer" }));
    let host = text("The IP address from which it connects to the node.");
    json!({
        "Proxies": object(&["gateways", "edges", "silent_nodes"], json!({
            "gateways": list_of(reference("Gateway")),
            "edges": list_of(reference("Edge")),
            "silent_nodes": list_of(object(&["node", "region"], json!({ "node": whole, "region": string }))),
        })),
        "Gateway": object(&["service", "region", "host", "listen", "seen_ms_ago", "version"], json!({
            "service": string, "region": string, "host": host, "listen": string, "seen_ms_ago": whole, "version": string,
        })),
        "Edge": object(&["host", "listen", "since_ms", "node", "region", "version"], json!({
            "host": host, "listen": string, "since_ms": whole, "node": whole, "region": string, "version": string,
        })),
    })
}

pub(super) fn backups() -> Value {
    let (string, whole) = (json!({ "type": "string" }), json!({ "type": "integer" }));
    let (flag, time) = (json!({ "type": "boolean" }), json!({ "type": ["integer", "null"] }));
    let or_null = |name: &str| json!({ "oneOf": [reference(name), { "type": "null" }] });
    json!({
        "LatestBackups": object(&["now_ms", "regions", "nodes"], json!({
            "now_ms": whole,
            "regions": list_of(object(&["region", "latest", "full_ms"], json!({
                "region": string, "latest": or_null("FinishedBackup"), "full_ms": time,
            }))),
            "nodes": list_of(object(&["node", "region", "responded", "archive"], json!({
                "node": whole, "region": string, "responded": flag, "archive": or_null("ArchiveStatus"),
            }))),
        })),
        "FinishedBackup": object(&["finished_ms", "full", "bytes", "location"], json!({
            "finished_ms": whole, "full": flag, "bytes": whole, "location": string,
        })),
        "BackupReport": exact(&["full", "bytes", "location"], json!({ "full": flag, "bytes": whole, "location": string })),
        "ArchiveStatus": object(&["url", "lag_ms", "snapshot_ms", "left_out", "error"], json!({
            "url": string, "lag_ms": time, "snapshot_ms": time, "left_out": list_of(string.clone()),
            "error": { "type": ["string", "null"] },
        })),
    })
}
