//! The bodies of the routing routes.

use serde_json::{Value, json};

use super::{cluster, exact, list_of, object, reference, text};

pub(super) fn routes() -> Value {
    let by_name = |item: Value| json!({ "type": "object", "additionalProperties": item });
    let (whole, names) = (json!({ "type": "integer", "minimum": 0 }), list_of(json!({ "type": "string" })));
    json!({
        "RouteMap": object(&["version", "region", "isolated", "regions", "services", "tables"], json!({
            "version": { "type": "integer", "description": "A hash of everything but the lags and the regions' round trips." },
            "catalogue_version": whole,
            "region": text("The region of this node."),
            "isolated": { "type": "boolean", "description": "Whether this node hears fewer than half of the regions." },
            "regions": by_name(json!({ "type": "object", "description": "`location`, `jurisdictions`, `health`, `why`, `drained`, `lag_ms`, `rtt_ms`, `weight`, `nodes`, and the health of `services`." })),
            "services": by_name(reference("Service")),
            "tables": by_name(json!({ "type": "object", "description": "`regions` (null: everywhere), `writers`, the region of each home's primary (`primaries`), and `hash_tags`." })),
            "latencies": reference("Latencies"),
            "records": list_of(reference("DnsRecord")),
        })),
        "Service": object(&[], json!({
            "cluster": cluster(),
            "dns_name": { "type": ["string", "null"] },
            "policy": { "enum": ["nearest", "latency", "weighted", "failover"] },
            "endpoints": by_name(list_of(text("IP:PORT"))),
            "gateways": by_name(list_of(text("HOST:PORT"))),
            "order": names,
            "weights": by_name(whole.clone()),
            "within": names,
            "rules": list_of(object(&["from", "region"], json!({ "from": text("A country code or a network."), "region": { "type": "string" } }))),
            "lost_to": by_name(by_name(whole.clone())),
            "probe": { "type": ["string", "null"], "description": "`/PATH`, `:PORT/PATH`, `https://HOST/PATH`, `http://HOST/PATH` or `tcp`." },
            "lag_ms_max": whole,
            "ttl_s": whole,
        })),
        "Services": object(&["services"], json!({ "services": by_name(reference("Service")) })),
        "RouteExplanation": object(&["choices", "excluded"], json!({
            "location": { "type": ["array", "null"], "description": "The client's latitude and longitude." },
            "country": { "type": ["string", "null"] },
            "choices": list_of(json!({ "type": "object", "description": "`region`, `health`, `why`, `reason`, `weight` and `endpoints`." })),
            "excluded": list_of(json!({ "type": "object", "description": "`region` and `reason`." })),
        })),
        "Latencies": by_name(by_name(whole.clone())),
        "LatencyReport": exact(&["rtt_ms"], json!({
            "network": text("The client's network or address. Default: the caller's address."),
            "rtt_ms": by_name(json!({ "type": "number", "minimum": 0, "maximum": 60000 })),
        })),
        "CertificateReport": exact(&["service", "region"], json!({
            "service": text("The gateway's service."),
            "region": text("The gateway's region."),
            "problem": text("The text of the alarm: one line of up to 1,000 characters. Without it, no alarm is raised."),
            "critical": { "type": "boolean" },
        })),
        "RequestReport": exact(&["succeeded", "failed"], json!({ "succeeded": whole, "failed": whole })),
        "Databases": list_of(json!({ "type": "object", "description": "`uid`, `name`, and `endpoints` with `dns_name` and `addr`." })),
    })
}

pub(super) fn dns() -> Value {
    let nodes = list_of(json!({ "type": "integer" }));
    json!({
        "DnsRecord": exact(&["name", "type", "value"], json!({
            "name": text("The full name."),
            "type": { "enum": ["TXT", "CAA", "MX", "CNAME"] },
            "value": text("As in a zone file, but without quotes."),
            "ttl_s": { "type": "integer", "minimum": 1, "maximum": 86400, "description": "Default: 300." },
            "expires_ms": { "type": "integer", "description": "When a challenge is removed. Only in responses." },
        })),
        "DnsRecords": object(&["records"], json!({ "cluster": cluster(), "records": list_of(reference("DnsRecord")) })),
        "DnsChallenge": object(&["served", "serving", "pending", "unreachable"], json!({
            "cluster": cluster(),
            "served": { "type": "boolean", "description": "Some name server serves the value, and no reachable one lacks it." },
            "serving": nodes,
            "pending": nodes,
            "unreachable": nodes,
        })),
    })
}

pub(super) fn traffic() -> Value {
    let (whole, count) = (json!({ "type": "integer", "minimum": 0 }), json!({ "type": ["integer", "null"] }));
    let weight = json!({ "type": "integer", "minimum": 0, "maximum": 100 });
    json!({
        "Drain": object(&["region", "drained", "complete", "safe_to_stop"], json!({
            "cluster": cluster(),
            "region": { "type": "string" },
            "drained": { "type": "boolean" },
            "dns_wait_ms": { "type": "integer", "description": "How long resolvers may still name the region." },
            "primaries": list_of(text("A table that has a primary in the region.")),
            "connections": count,
            "in_use": { "type": ["boolean", "null"], "description": "Whether clients used keys in the last two seconds." },
            "unreplicated_writes": count,
            "warnings": list_of(text("What would stop working if the region stopped.")),
            "complete": { "type": "boolean" },
            "safe_to_stop": { "type": "boolean", "description": "The drain is complete, and there are no warnings." },
        })),
        "Weight": exact(&["weight"], json!({ "weight": weight })),
        "RegionWeight": object(&["weight"], json!({ "cluster": cluster(), "weight": weight })),
        "NewCanary": exact(&[], json!({ "steps": list_of(weight.clone()), "step_ms": whole, "requests_min": whole })),
        "Canary": object(&["region", "state", "weight", "step", "steps"], json!({
            "cluster": cluster(),
            "region": { "type": "string" },
            "state": { "enum": ["running", "promoted", "rolled back", "aborted"] },
            "why": text("The reason for a rollback."),
            "weight": weight,
            "step": whole,
            "steps": list_of(weight.clone()),
            "step_ms": whole,
            "requests_min": whole,
            "requests": count,
        })),
        "Canaries": object(&["canaries"], json!({ "canaries": list_of(reference("Canary")) })),
    })
}
