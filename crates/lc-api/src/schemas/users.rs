//! The bodies of the routes for users, roles and the audit log.

use serde_json::{Value, json};

use super::{cluster, exact, list_of, object, reference, text};

pub(super) fn users() -> Value {
    let (name, flag) = (json!({ "type": "string" }), json!({ "type": "boolean" }));
    let rules = list_of(text("One rule, such as `on`, `>PASSWORD`, `+@read` or `within:eu`."));
    json!({
        "Users": object(&["users", "roles"], json!({ "users": list_of(reference("User")), "roles": list_of(reference("Role")) })),
        "User": object(&["name", "enabled", "nopass", "passwords", "roles", "rules"], json!({
            "cluster": cluster(),
            "name": name,
            "enabled": flag,
            "nopass": flag,
            "passwords": { "type": "integer", "description": "The number of passwords." },
            "roles": list_of(name.clone()),
            "rules": text("The user's own rules."),
            "password": text("The generated password. It is never shown again."),
        })),
        "Role": object(&["name", "rules"], json!({ "cluster": cluster(), "name": name, "rules": name })),
        "SetUser": exact(&[], json!({ "rules": rules, "generate_password": flag })),
        "SetRole": exact(&["rules"], json!({ "rules": rules })),
        "DeletedName": object(&["name"], json!({ "cluster": cluster(), "name": name })),
    })
}

pub(super) fn audit() -> Value {
    let (whole, flag) = (json!({ "type": "integer", "minimum": 0 }), json!({ "type": "boolean" }));
    let rows = |fields: &str| list_of(json!({ "type": "object", "description": fields }));
    json!({
        "AuditSettings": object(&["enabled"], json!({
            "cluster": cluster(),
            "enabled": flag,
            "retain_days": { "type": ["integer", "null"], "description": "1 to 36500; at first 400." },
            "keys": { "type": ["boolean", "null"], "description": "Whether all records of access have fingerprints of their keys." },
        })),
        "AuditReport": object(&["nodes", "flows", "access", "refusals", "changes"], json!({
            "enabled": flag,
            "from_ms": whole,
            "to_ms": whole,
            "nodes": rows("`node`, `region`, `status` (`verified`, `damaged` or `unreachable`), `records`, `head`, `witnesses` and `problems`."),
            "flows": rows("`from`, `to`, `table`, `reason`, `crosses_border`, `frames` and `bytes`."),
            "access": rows("`region`, `user`, `table`, `reads`, `writes` and `refused`."),
            "refusals": rows("`region`, `user`, `action`, `code` and `count`."),
            "changes": rows("`at_ms`, `region`, `kind`, `user`, `detail`, and the catalogue's `version`."),
            "changes_omitted": whole,
            "regions_omitted": list_of(json!({ "type": "string" })),
        })),
        "AuditSearch": exact(&[], json!({
            "after": { "type": "integer", "description": "`next` of the previous page." },
            "from_ms": whole,
            "to_ms": { "type": ["integer", "null"] },
            "user": { "type": ["string", "null"] },
            "key": { "type": ["string", "null"], "description": "Only records with this key's fingerprint." },
        })),
        "AuditRecords": object(&["records", "next"], json!({
            "records": rows("A record, as in the log's files."),
            "next": { "type": ["integer", "null"] },
        })),
    })
}
