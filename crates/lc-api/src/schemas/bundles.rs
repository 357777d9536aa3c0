//! The bodies of remote regions and bundles.

use serde_json::{Value, json};

use super::{cluster, exact, list_of, object, text};

pub(super) fn all() -> Value {
    let (whole, perhaps) = (json!({ "type": "integer", "minimum": 0 }), json!({ "type": ["integer", "null"] }));
    let (flag, name) = (json!({ "type": "boolean" }), json!({ "type": "string" }));
    json!({
        "RemoteRegions": object(&["is_remote", "nodes"], json!({
            "is_remote": flag,
            "nodes": list_of(object(&["node", "region"], json!({
                "node": whole, "region": name, "delay_ms": perhaps, "is_linked": flag, "report_age_ms": perhaps,
                "has_all": flag, "absence_max_ms": whole,
            }))),
            "blocked": list_of(object(&["region", "tables", "stored_in"], json!({
                "region": name, "tables": list_of(name.clone()), "stored_in": list_of(name.clone()), "age_ms": whole,
            }))),
            "problems": list_of(object(&["region", "text", "action"], json!({
                "region": name, "text": name, "action": name,
            }))),
        })),
        "AcceptedClock": object(&["now_ms"], json!({ "cluster": cluster(), "now_ms": whole })),
        "NewExport": exact(&["region"], json!({ "region": text("The recipient."), "since_last": flag, "full": flag })),
        "BundleTransfer": object(&["id"], json!({
            "cluster": cluster(), "id": name, "file_name": name, "needs_chunks": flag,
        })),
        "Exported": object(&["region", "writes", "bytes"], json!({
            "cluster": cluster(), "region": name, "writes": whole, "bytes": whole,
            "held_back": { "type": ["string", "null"], "description": "Why later writes were left for the next bundle." },
        })),
        "Imported": object(&["region", "applied"], json!({
            "cluster": cluster(), "region": text("The sender."), "created_ms": whole, "applied": whole,
            "has_records": flag, "digests_agree": { "type": ["boolean", "null"] },
            "blocked": { "type": ["string", "null"], "description": "Why later writes cannot be imported in this region." },
            "skipped_lost_writes_of": list_of(text("The region of a removed node whose lost writes were skipped.")),
        })),
    })
}
