//! The bodies of aggregate reports.

use serde_json::{Value, json};

use super::{cluster, exact, list_of, object, reference, text};

pub(super) fn all() -> Value {
    let (number, name) = (json!({ "type": ["integer", "null"] }), json!({ "type": ["string", "null"] }));
    let definition = json!({
        "tables": list_of(text("A table, with its partitions.")),
        "group_by": name,
        "sum": name,
        "clamp": number,
        "person": name,
        "min_group": number,
        "round_to": number,
        "every_ms": number,
    });
    let mut report = definition.clone();
    report["cluster"] = cluster();
    report["name"] = json!({ "type": "string" });
    report["complete"] = json!({ "type": "boolean", "description": "False if a source has no result." });
    report["sources"] = list_of(object(
        &["table", "regions", "state"],
        json!({
            "table": { "type": "string" },
            "regions": list_of(text("A region that holds the table.")),
            "state": { "enum": ["current", "outdated", "missing", "failed"] },
            "why": text("Why it has no result."),
            "computed_ms": number,
            "computed_in": name,
            "withheld": { "type": ["boolean", "null"], "description": "Whether it has withheld groups." },
        }),
    ));
    report["groups"] = list_of(object(
        &["value", "count"],
        json!({
            "value": name,
            "count": { "type": "integer" },
            "sum": { "type": ["number", "null"] },
            "counts": { "type": "object", "additionalProperties": { "type": "integer" } },
        }),
    ));
    json!({
        "NewAggregateReport": exact(&["tables"], definition),
        "AggregateReport": object(&["name", "complete", "sources", "groups"], report),
        "AggregateReports": object(&["reports"], json!({ "reports": list_of(reference("AggregateReport")) })),
    })
}
