//! The bodies of the SQL routes.

use serde_json::{Value, json};

use super::{exact, list_of, object, reference, text};

pub(super) fn schemas() -> Value {
    let [string, integer, number] = ["string", "integer", "number"].map(|name| json!({ "type": name }));
    let optional = json!({ "type": ["string", "null"] });
    let fields = json!({
        "code": text("The SQLSTATE."),
        "message": string, "detail": optional, "hint": optional,
        "position": { "type": ["integer", "null"] },
    });
    let statement = ["database", "user", "region", "query", "calls", "errors", "total_ms", "max_ms", "round_trips"];
    json!({
        "SqlDatabases": object(&["databases"], json!({ "databases": list_of(string.clone()) })),
        "SqlQuery": exact(&["database", "sql"], json!({ "database": string, "sql": string })),
        "SqlResults": object(&["results", "notices", "error", "rolled_back", "took_ms"], json!({
            "results": list_of(reference("SqlResult")),
            "notices": list_of(reference("SqlMessage")),
            "error": { "type": ["object", "null"], "properties": fields },
            "rolled_back": { "type": "boolean", "description": "A `BEGIN` was left without its `COMMIT`." },
            "took_ms": number,
        })),
        "SqlResult": object(&["tag", "columns", "rows", "truncated"], json!({
            "tag": text("Such as `UPDATE 3`."),
            "columns": list_of(string.clone()),
            "rows": list_of(list_of(optional)),
            "truncated": { "type": "boolean" },
        })),
        "SqlMessage": object(&["code", "message"], fields),
        "SqlStatements": object(&["statements", "silent_nodes"], json!({
            "statements": list_of(reference("SqlStatement")),
            "silent_nodes": integer,
        })),
        "SqlStatement": object(&statement, json!({
            "database": string, "user": string, "region": text("The clients' region."),
            "query": text("With `?` for each value."),
            "calls": integer, "errors": integer, "total_ms": number, "max_ms": number, "round_trips": integer,
        })),
    })
}
