//! The bodies of all HTTP routes as JSON Schema, for the OpenAPI description. Bodies that only nodes read are described in part.

mod bundles;
mod erasures;
mod growth;
mod keys;
mod quotas;
mod reports;
mod residency;
mod routing;
mod shards;
mod splits;
mod sql;
mod surveys;
mod users;

use serde_json::{Map, Value, json};

/// All schemas, by the names that routes use.
pub fn all() -> Map<String, Value> {
    [
        values(),
        records(),
        transactions(),
        elements(),
        quotas::all(),
        tables(),
        residency::schemas(),
        sql::schemas(),
        control(),
        losses(),
        homes(),
        users::users(),
        users::audit(),
        routing::routes(),
        routing::dns(),
        routing::traffic(),
        stamps(),
        backups(),
        bundles::all(),
        erasures::all(),
        reports::all(),
        keys::keys(),
        shards::shards(),
        splits::all(),
        growth::all(),
        repairs(),
        watching(),
        monitoring(),
        surveys::proxies(),
        surveys::backups(),
        operations(),
    ]
    .into_iter()
    .flat_map(entries)
    .collect()
}

fn entries(schemas: Value) -> Map<String, Value> {
    match schemas {
        Value::Object(map) => map,
        _ => Map::new(),
    }
}

/// A reference to a schema.
pub fn reference(name: &str) -> Value {
    json!({ "$ref": format!("#/components/schemas/{name}") })
}

fn object(required: &[&str], properties: Value) -> Value {
    json!({ "type": "object", "required": required, "properties": properties })
}

/// A schema for a body that the HTTP API itself parses, refusing unknown members.
fn exact(required: &[&str], properties: Value) -> Value {
    json!({ "type": "object", "required": required, "properties": properties, "additionalProperties": false })
}

fn list_of(item: Value) -> Value {
    json!({ "type": "array", "items": item })
}

fn next() -> Value {
    json!({ "type": ["string", "null"], "description": "Where the next page starts; null after the last." })
}

/// The member that answers to changes have beside their own.
fn cluster() -> Value {
    text("The cluster's name, in the response to a change.")
}

fn text(description: &str) -> Value {
    json!({ "type": "string", "description": description })
}

fn values() -> Value {
    let base64 = json!({
        "type": "object",
        "required": ["base64"],
        "properties": { "base64": { "type": "string", "contentEncoding": "base64" } },
        "additionalProperties": false,
    });
    let named = json!({ "type": "object", "additionalProperties": reference("Value") });
    json!({
        "Value": {
            "description": "Bytes: a string where they are UTF-8, base64 where they are not.",
            "oneOf": [{ "type": "string" }, base64],
        },
        "SentValue": {
            "description": "Bytes, or a number, which is stored as its digits.",
            "oneOf": [reference("Value"), { "type": "number" }],
        },
        "NamedValues": {
            "description": "Values by name; a list of pairs if a name is not UTF-8.",
            "oneOf": [named, list_of(list_of(reference("Value")))],
        },
        "Number": {
            "description": "A number. It is a string for `inf` and `-inf`, which JSON cannot represent, and for a sum with more digits than a float holds.",
            "oneOf": [{ "type": "number" }, { "type": "string" }],
        },
        "Problem": object(&["title", "status", "code", "detail"], json!({
            "title": { "type": "string" },
            "status": { "type": "integer" },
            "code": text("A stable error code for programs to match on."),
            "detail": text("A human-readable explanation, which may change."),
            "context": text("The record's current context, if a precondition failed."),
        })),
        "Receipt": object(&["level", "read", "staleness_ms", "regions", "wan_bytes", "fallback", "waited_ms"], json!({
            "level": text("The acknowledgement level that the write reached before the response; empty for a read."),
            "read": text("Where the read was served; empty for a write."),
            "staleness_ms": { "type": ["integer", "null"], "description": "The maximum staleness of the result; null if unknown." },
            "regions": list_of(json!({ "type": "string" })),
            "wan_bytes": { "type": "integer" },
            "fallback": { "type": ["string", "null"], "description": "The fallback that was used instead of the requested level." },
            "waited_ms": { "type": "integer" },
        })),
    })
}

fn transactions() -> Value {
    let sent = || reference("SentValue");
    let commands = || list_of(list_of(sent()));
    json!({
        "Transaction": exact(&[], json!({
            "compare": list_of(reference("Comparison")),
            "then": commands(),
            "else": commands(),
        })),
        "Comparison": exact(&["key"], json!({
            "key": sent(),
            "field": sent(),
            "exists": { "type": "boolean" },
            "equals": sent(),
            "not_equals": sent(),
            "less_than": sent(),
            "at_most": sent(),
            "greater_than": sent(),
            "at_least": sent(),
            "context": text("The context from a read of the string; `-` if the key must not exist."),
        })),
        "TransactionResult": object(&["succeeded", "replies"], json!({
            "succeeded": { "type": "boolean", "description": "True if `then` ran, false if `else` ran." },
            "replies": { "type": "array", "description": "The reply of each command that ran." },
        })),
    })
}

fn records() -> Value {
    let ttl_ms =
        json!({ "type": "integer", "minimum": 1, "description": "The record expires after this many milliseconds." });
    let sibling = object(
        &["value", "dot", "time_ms"],
        json!({ "value": reference("Value"), "dot": { "type": "string" }, "time_ms": { "type": "integer" } }),
    );
    json!({
        "Keys": object(&["keys", "next"], json!({ "keys": list_of(reference("Value")), "next": next() })),
        "Record": object(&["key", "type", "value", "ttl_ms"], json!({
            "key": reference("Value"),
            "type": { "enum": ["string", "hash", "list", "set", "zset", "stream", "ReJSON-RL"] },
            "length": { "type": "integer", "description": "With `limit` or `cursor`: the number of elements in the whole collection." },
            "next": next(),
            "value": {
                "description": "A string's value; a JSON document's text; a hash's fields; a list's elements; a set's members; a sorted set's members with scores; a stream's entries, each with `id` and `fields`, a list of pairs.",
                "oneOf": [
                    reference("Value"),
                    { "type": "object" },
                    { "type": "array" },
                ],
            },
            "context": text("For a string: the value to send in If-Match to replace exactly the version that was read."),
            "siblings": {
                "type": "array",
                "items": sibling,
                "description": "For a string with several concurrent values: all of those values.",
            },
            "ttl_ms": { "type": ["integer", "null"], "description": "Milliseconds until the record expires; null if it has no expiry." },
        })),
        "NewValue": exact(&["value"], json!({ "value": reference("SentValue"), "ttl_ms": ttl_ms })),
        "Written": object(&["key", "context"], json!({
            "key": reference("Value"),
            "context": {
                "type": ["string", "null"],
                "description": "The value to send in If-Match to replace this version. Null if a concurrent value exists: read the record first.",
            },
        })),
        "Resolved": object(&["key", "context", "values"], json!({
            "key": reference("Value"),
            "context": {
                "type": ["string", "null"],
                "description": "The value to send in If-Match to replace this version. Null if a concurrent value exists: read the record first.",
            },
            "values": {
                "type": "integer",
                "description": "The number of concurrent values that remain. Above 1, there was a concurrent write: read and resolve again.",
            },
        })),
        "Removed": object(&["removed"], json!({ "removed": { "type": "boolean" } })),
        "Increment": exact(&[], json!({ "by": { "type": ["number", "string"], "default": 1 } })),
        "Sum": object(&["value", "text"], json!({
            "value": reference("Number"),
            "text": text("The same number as text. Programs that keep every number as a float, as JavaScript does, round `value` beyond 2^53."),
        })),
        "Resolution": exact(
            &["context", "value"],
            json!({ "context": { "type": "string" }, "value": reference("SentValue") }),
        ),
        "Expiry": exact(&["ttl_ms"], json!({ "ttl_ms": { "type": "integer", "minimum": 0 } })),
    })
}

fn elements() -> Value {
    let scored = object(&["member", "score"], json!({ "member": reference("Value"), "score": reference("Number") }));
    json!({
        "Fields": object(&["fields", "next"], json!({ "fields": reference("NamedValues"), "next": next() })),
        "NewFields": { "type": "object", "minProperties": 1, "additionalProperties": reference("SentValue") },
        "AddedCount": object(&["added"], json!({ "added": { "type": "integer" } })),
        "Field": object(&["field", "value"], json!({ "field": reference("Value"), "value": reference("Value") })),
        "NewField": exact(&["value"], json!({ "value": reference("SentValue") })),
        "Json": { "description": "Any JSON value." },
        "JsonResults": list_of(json!({ "type": ["number", "null"], "description": "Null for a match of another type." })),
        "Added": object(&["added"], json!({ "added": { "type": "boolean" } })),
        "Members": object(&["members", "next"], json!({ "members": list_of(reference("Value")), "next": next() })),
        "Member": object(
            &["member", "present"],
            json!({ "member": reference("Value"), "present": { "type": "boolean" } }),
        ),
        "Scores": object(&["scores"], json!({ "scores": list_of(scored.clone()) })),
        "Score": scored,
        "NewScore": exact(&["score"], json!({ "score": reference("Number") })),
    })
}

fn dials() -> Value {
    json!({
        "writers": text("`any`, `home(HOME)`, `consensus` or `consensus(HOME)`: where a write may be executed."),
        "ack": text("`local`, `regions(2)`, `majority`, `all` or `leases`: how many regions must hold a write before it is acknowledged."),
        "merge": text("`typed`, `lww`, `siblings`, `max`, `min`, `union`, `json(items: union by sku, qty: max)` or `lua(SOURCE)`."),
        "placement": {
            "description": "`everywhere`, or a list of regions.",
            "oneOf": [{ "type": "string" }, list_of(json!({ "type": "string" }))],
        },
        "read": text("`eventual`, `causal`, `session`, `bounded(500ms)`, `quorum(2)` or `strong`."),
        "failover": text("`manual`, `auto` or `auto(eu-north, us-east)`: whether the table fails over automatically when its home region fails."),
        "hash_tags": text("`on` or `off`: whether keys that begin with `{name}:` or `{name:` belong to the table. On for new tables; absent means off."),
        "failback": text("`manual` or `auto`: whether the table returns to its home by itself after a failover."),
        "rehome": text("`manual`, `auto` or `auto(20m)`: whether the home moves to the region that has had most writes, by default for 5 minutes."),
        "within": text("A jurisdiction that every region of the placement must be in, or `anywhere`."),
        "partitioned": text("`on` or `off`: whether writes to keys outside the table's partitions are refused."),
        "global_fields": text("Comma-separated hash fields that are copied to every region, or `none`."),
        "outside": text("`refuse` or `forward`: what a region outside the placement does with other commands."),
        "key_names": text("`opaque` or `any`: whether global fields are copied only for numeric and hexadecimal ids."),
        "cache": text("`off`, `lru(512MiB)` or `lfu(512MiB)`: the size above which the least used keys are evicted."),
        "ack_timeout_ms": { "type": "integer", "description": "How long a write may wait for acknowledgements from other regions." },
        "wait_ms": { "type": "integer", "description": "How long a read may wait to meet its consistency level." },
        "ledger_bytes_max": { "type": "integer", "description": "The size limit of the conflict ledger, in bytes." },
        "ledger_age_max_s": { "type": "integer", "description": "The maximum age of entries in the conflict ledger, in seconds." },
    })
}

fn dials_and(more: Value) -> Value {
    Value::Object(entries(dials()).into_iter().chain(entries(more)).collect())
}

fn table() -> Value {
    let regions = |what: &str| json!({ "type": "array", "items": { "type": "string" }, "description": what });
    let counts = || json!({ "type": "object", "description": "What a change of merge would collapse: keys, values, increments, collections." });
    let temporary = |what: &str| {
        let fields = "`table`, `home`, `home_node`, `region`, `node`, `returns` (without an operator), and `move_to`: the home to name in order to return it.";
        json!({ "type": "array", "items": { "type": "object", "description": fields }, "description": what })
    };
    json!({
        "type": "object",
        "description": "Name, version and dials. The response for a single table also has an explanation and measurements.",
        "properties": {
            "name": { "type": "string" },
            "cluster": cluster(),
            "version": { "type": "integer" },
            "policy": { "type": "object", "description": "The table's dials. The placement is the current one." },
            "target": {
                "description": "The target of a placement change in progress; null if there is none.",
                "oneOf": [{ "type": "string" }, list_of(json!({ "type": "string" })), { "type": "null" }],
            },
            "arriving": regions("Regions that are receiving the table's records. Until the transfer ends, they refuse requests for the table and count towards no quorum."),
            "leaving": regions("Regions that will delete their copy once the arriving regions have the records."),
            "not_held_in": regions("Regions that never receive the table's data."),
            "temporary_primaries": temporary("Nodes that stand in for the usual primary of a home."),
            "rehoming": text("With `rehome=auto`: the trend of the table's writes, and its last automatic move."),
            "ended_temporary_primaries": temporary("The temporary primaries that this change has ended."),
            "explanation": { "type": "object" },
            "measured": { "type": "object" },
            "would_collapse": counts(),
            "would_merge": { "type": "object", "description": "In a dry run of a merge function: the numbers `conflicts`, `changed` and `failed`, `is_partial`, and `examples` with `key`, `versions`, `result` and `error`." },
            "would_remove_copies_in": regions("Regions that would delete their copy immediately."),
            "collapsed_keys": { "type": "integer" },
            "removes_copies_in": regions("Regions that are now deleting their copy."),
            "would_change": { "type": "boolean" },
            "changed": { "type": "boolean", "description": "False if the table already had these dials and primaries." },
        },
    })
}

fn tables() -> Value {
    let objects = || list_of(json!({ "type": "object" }));
    json!({
        "Table": table(),
        "TableSizes": object(&["counted_ms", "counting", "tables"], json!({
            "counted_ms": { "type": ["integer", "null"], "description": "When the last count ended; null until the first count ends." },
            "counting": { "type": "boolean", "description": "Whether a count is running." },
            "tables": list_of(object(&["table", "records", "bytes"], json!({
                "table": { "type": "string" },
                "records": { "type": "integer" },
                "bytes": { "type": "integer", "description": "Keys, values and their metadata, before compression and without indexes." },
            }))),
        })),
        "Tables": object(&["tables"], json!({ "tables": list_of(reference("Table")) })),
        "NewTable": object(&["name"], dials_and(json!({
            "name": { "type": "string" },
            "preset": text("Dials to start from: see GET /v1/presets."),
            "restored": {
                "type": "boolean",
                "description": "The table's keys come from a backup and were written under these dials, so they are left unchanged.",
            },
        }))),
        "TableChange": object(&[], dials_and(json!({
            "with": list_of(text("Another table that moves to the same home region at the same moment.")),
            "expect_version": { "type": "integer", "description": "Apply the change only if the policy has this version." },
            "collapse": { "type": "boolean", "description": "Confirms that concurrent values may be collapsed into one value." },
        }))),
        "History": object(&["name", "forgotten", "history"], json!({
            "name": { "type": "string" },
            "forgotten": { "type": "integer", "description": "The number of oldest versions that are no longer kept." },
            "history": objects(),
        })),
        "Presets": object(&["presets"], json!({ "presets": objects() })),
    })
}

fn control() -> Value {
    json!({
        "SessionKey": object(&["key_id"], json!({
            "cluster": cluster(),
            "key_id": { "type": "integer", "description": "The new key's sequence number among the cluster's keys: 1, 2, 3 and so on." },
        })),
        "Session": object(&["session"], json!({ "session": { "type": "string" } })),
        "SessionWait": object(&["session"], json!({
            "session": { "type": "string" },
            "timeout_ms": { "type": "integer", "description": "How long to wait: 1,000 by default, and at most 30,000." },
        })),
        "SessionWaited": object(&["covered"], json!({ "covered": { "type": "boolean" } })),
        "Conflict": { "type": "object", "description": "Both writes, with their dots, values and timestamps, the merge rule, and the gap between the clocks." },
        "Conflicts": object(&["conflicts"], json!({ "conflicts": list_of(reference("Conflict")), "next": next() })),
        "Region": { "type": "object", "description": "A region with its nodes: id, address, `zone` (null while it is not known), `state` (`active`, `left`), and whether it ever `started`." },
        "Regions": object(&["regions"], json!({ "regions": list_of(reference("Region")) })),
        "NewInvitation": object(&["region"], json!({
            "region": { "type": "string" },
            "expires_s": { "type": "integer", "description": "How long the token is valid." },
            "remote": { "type": "object", "description": "Makes the region a remote one. Optional fields: `delay_ms`, `absence_max_ms`." },
        })),
        "Invitation": { "type": "object", "description": "The one-time token, the invitation's id, its expiry time, and `overlap_lost`: tables whose read and write quorums no longer overlap with one more region." },
        "KnownInvitation": object(&["id", "region", "node_id"], json!({
            "cluster": cluster(),
            "id": text("A prefix of the token's hash."),
            "region": { "type": "string" },
            "node_id": { "type": "integer", "description": "The id that the invited node has or will have." },
            "state": { "enum": ["open", "used", "expired", "taken_back"] },
            "invited_ms": { "type": "integer", "description": "When the invitation was created, Unix ms." },
            "expires_ms": { "type": "integer", "description": "When the invitation expires, Unix ms." },
            "closed_ms": { "type": ["integer", "null"], "description": "When the invitation was used or revoked, Unix ms." },
        })),
        "Invitations": object(&["invitations"], json!({ "invitations": list_of(reference("KnownInvitation")) })),
        "Node": object(&["node_id", "region"], json!({
            "cluster": cluster(),
            "node_id": { "type": "integer" },
            "region": text("The region that the node belonged to."),
            "still_voting": list_of(json!({ "type": "integer" })),
        })),
        "Renewed": object(&["node_id", "region", "incarnation"], json!({
            "cluster": cluster(),
            "node_id": { "type": "integer" },
            "region": text("The node's region."),
            "incarnation": { "type": "integer", "description": "How many times the node's data has been reinitialized." },
        })),
        "SigningRequest": exact(&["csr"], json!({
            "csr": text("A PKCS #10 request in PEM, for an ECDSA P-256 key. Only its public key is used."),
            "region": text("The node's region. Needed if several shards have a node with this id."),
            "link_address": text("The node's link address. Needed if these nodes are in the same region."),
        })),
        "NodeCertificate": object(&["node_id", "region", "certificate", "authority", "trusted"], json!({
            "cluster": cluster(),
            "node_id": { "type": "integer" },
            "region": text("The node's region."),
            "certificate": text("PEM."),
            "authority": text("The certificate of the signing CA, PEM."),
            "trusted": text("Every CA that nodes currently trust, PEM. There are two while the CA is being replaced."),
        })),
        "Join": { "type": "object", "description": "The one-time token and the node's request for a certificate. With `spare: true`, the machine becomes a spare." },
        "Joined": { "type": "object", "description": "The node's certificate, the CA certificate, the regions to connect to, and `overlap_lost` as in an invitation." },
    })
}

fn losses() -> Value {
    json!({
        "Loss": exact(&[], json!({
            "cluster": text("The cluster's name, as confirmation. Without it nothing is changed."),
            "anew_in": text("The region in which to reinitialize, empty, the tables that only the failed region held."),
            "node": { "type": "integer", "description": "Only this node of the region has failed. If absent, the whole region has failed." },
        })),
        "LostRegion": object(&["region", "cluster", "may_be_lost", "removed"], json!({
            "region": { "type": "string" },
            "cluster": text("The cluster's name."),
            "may_be_lost": list_of(text("A description of something that may be lost.")),
            "removed": { "type": "boolean", "description": "Whether the region has been removed." },
            "in_the_way": { "type": ["string", "null"], "description": "Why the region cannot be removed yet, although the control plane has been or would be reinitialized." },
            "nodes": list_of(json!({ "type": "integer" })),
        })),
        "StrandedWrite": object(&["operation", "decided_ms", "dot", "elsewhere"], json!({
            "operation": { "enum": ["set", "increment", "remove", "remove several", "delete", "expire", "clear", "append", "remove_range", "update"] },
            "table": { "type": ["string", "null"] },
            "key": reference("Value"),
            "command": { "type": ["string", "null"], "description": "The operation as a readable command." },
            "type": { "enum": ["string", "hash", "list", "set", "zset", "stream", "ReJSON-RL"] },
            "field": { "description": "The field or member; null for a string.", "oneOf": [reference("Value"), { "type": "null" }] },
            "value": { "description": "The value that was set: text for a score, null for a member of a set.", "oneOf": [reference("Value"), { "type": "null" }] },
            "by": text("The amount of the increment."),
            "expires_ms": { "type": ["integer", "null"], "description": "When the key expires, Unix ms; null if it has no expiry." },
            "decided_ms": { "type": "integer", "description": "Unix ms." },
            "dot": text("The write's id: replica and sequence number. All operations of one write share it."),
            "elsewhere": { "enum": ["no", "unknown"], "description": "`no`: every region that should have the write has reported that it does not." },
        })),
        "StrandedWrites": object(&["writes", "next", "complete"], json!({
            "writes": list_of(reference("StrandedWrite")),
            "next": next(),
            "complete": { "type": "boolean", "description": "False if the journal no longer contains all of these writes. A backup has the records." },
        })),
    })
}

fn drill() -> Value {
    json!({
        "type": ["object", "null"],
        "properties": {
            "cluster": cluster(),
            "region": { "type": "string" },
            "state": { "type": "string", "enum": ["planned", "running", "done", "stopped"] },
            "step": text("The current step, or the reason why the drill was stopped."),
            "began_ms": { "type": ["integer", "null"], "description": "Unix ms." },
            "ended_ms": { "type": ["integer", "null"], "description": "When the region had returned and all measurements were complete, Unix ms; null until then." },
            "for_ms": { "type": "integer", "description": "The planned duration of the outage." },
            "away_ms": { "type": ["integer", "null"], "description": "The actual duration of the outage." },
            "detected_ms": { "type": ["integer", "null"], "description": "The time until the other regions agreed that the region had failed." },
            "rerouted_ms": { "type": ["integer", "null"], "description": "The time until the route map showed the region as unreachable." },
            "dns_moved_ms": { "type": ["integer", "null"], "description": "`rerouted_ms` plus the longest DNS TTL." },
            "returned_ms": { "type": ["integer", "null"], "description": "The time from the request to return until the region was available again." },
            "would_have_lost": { "type": ["object", "null"], "description": "The writes that a real failure would have lost, as in `Rpo`." },
            "tables": list_of(json!({ "type": "object", "description": "`table`, whether another region `takes_over`, the region that executed the writes (`decided_by`), the time until the first write there (`first_write_ms`) and its target (`promised_ms`), `longest_pause_ms`, counts of `writes`, `refused`, `unknown`, `lost`, `reads` and `stale_reads`, and whether the region executes the writes again (`is_back`)." })),
            "missed": list_of(text("A guarantee that was not met.")),
        },
    })
}

fn homes() -> Value {
    json!({
        "TakeOver": exact(&["to"], json!({
            "to": text("The region to fail over to."),
            "from": text("The failed region, if the table has several home regions."),
            "accept_loss": { "type": "boolean", "description": "Accepts that even writes that other regions had acknowledged may be lost." },
        })),
        "TakenOver": object(&["table", "home", "instead_of"], json!({
            "cluster": cluster(),
            "table": { "type": "string" },
            "home": text("The region that now executes the table's writes."),
            "instead_of": text("The failed region."),
            "accept_loss": { "type": "boolean" },
        })),
        "WritesOfLostHomes": object(&["writes"], json!({
            "writes": list_of(object(&["id", "table", "decided_ms", "operations"], json!({
                "id": text("Identifies the write within its table."),
                "table": { "type": "string" },
                "decided_ms": { "type": "integer", "description": "Unix ms." },
                "operations": list_of(json!({ "type": "object", "description": "As in `StrandedWrite`." })),
                "commands": list_of(text("A readable command; long arguments are truncated. Absent from an unpaged list above 2 MiB.")),
            }))),
            "next": { "type": ["string", "null"], "description": "`after` for the next page; null on the last one." },
            "tables_elsewhere": list_of(object(&["table", "regions"], json!({
                "table": text("A table that has had a failover and is not placed in this region."),
                "regions": list_of(text("A region that can list the table's stranded writes.")),
            }))),
        })),
        "Replay": exact(&[], json!({
            "over": { "type": "boolean", "description": "Replaces later values, too." },
            "check": { "type": "boolean", "description": "Replays nothing, and reports in `left_out` what would be skipped. The response has `checked`." },
        })),
        "Replayed": object(&["id", "table", "replayed", "left_out"], json!({
            "cluster": cluster(),
            "id": { "type": "string" },
            "table": { "type": "string" },
            "replayed": { "type": "integer", "description": "How many commands were run." },
            "left_out": list_of(json!({ "type": "object", "description": "An operation that cannot be replayed, for example because its value was set again later. If there is one, the write stays on the list, and no part of it was applied unless the response has an `error`." })),
        })),
        "Dropped": object(&["id", "table"], json!({
            "cluster": cluster(),
            "id": { "type": "string" },
            "table": { "type": "string" },
        })),
        "DrillOrder": exact(&["region"], json!({
            "region": text("The region whose failure is simulated."),
            "for_ms": { "type": "integer", "description": "The duration, from 5000 to 1800000. Default: 60000." },
            "dry_run": { "type": "boolean", "description": "Only checks whether the other regions can take over." },
            "accept_stop": { "type": "boolean", "description": "Accepts that writes to tables with `failover=manual` or `ack=all` stop during the drill." },
        })),
        "Drill": drill(),
        "Rpo": object(&["regions"], json!({
            "regions": list_of(object(&["region", "known", "said_ms", "writes", "oldest_ms", "tables"], json!({
                "region": { "type": "string" },
                "known": { "type": "boolean", "description": "False if the region does not respond. The other fields then show its last report." },
                "said_ms": { "type": ["integer", "null"], "description": "The time of the region's last report, Unix ms; null if there was none." },
                "now_ms": { "type": "integer", "description": "The time now, Unix ms." },
                "writes": { "type": ["integer", "null"], "description": "Null: unknown." },
                "oldest_ms": { "type": ["integer", "null"], "description": "When the oldest of these writes was executed, Unix ms." },
                "tables": list_of(json!({ "type": "object", "description": "`table`, `writes`, `whole_table` (no other region has it, so all of it would be lost), `at_least`, `oldest_ms`, how many `keys`, and their `names` if asked." })),
            }))),
        })),
    })
}

fn stamps() -> Value {
    json!({
        "Stamp": object(&["table", "key", "type", "stamp", "ahead_ms", "region"], json!({
            "table": { "type": "string" },
            "key": reference("Value"),
            "type": { "enum": ["string", "hash", "list", "set", "zset", "ReJSON-RL"] },
            "field": { "description": "The field or member; null for a string.", "oneOf": [reference("Value"), { "type": "null" }] },
            "stamp": text("The timestamp: Unix ms and a counter within that millisecond."),
            "at_ms": { "type": "integer", "description": "The timestamp in Unix ms." },
            "ahead_ms": { "type": "integer", "description": "How far ahead of this node's clock." },
            "dot": text("The write's id."),
            "replica": text("The replica that made the write."),
            "region": text("The region of that replica."),
        })),
        "Stamps": object(&["stamps", "now_ms", "node_ahead_ms"], json!({
            "stamps": list_of(reference("Stamp")),
            "next": next(),
            "now_ms": { "type": "integer", "description": "This node's current time, Unix ms." },
            "node_ahead_ms": { "type": "integer", "description": "How far the latest timestamp seen by this node is ahead. Ordinary writes get later timestamps." },
        })),
        "RewriteStamps": exact(&["keys"], json!({
            "keys": list_of(reference("SentValue")),
            "ahead_ms": { "type": "integer", "description": "Only values whose timestamp is more than this far ahead. Default: 1000." },
        })),
        "RewrittenStamps": object(&["rewritten", "hidden", "node_ahead_ms"], json!({
            "cluster": cluster(),
            "rewritten": { "type": "integer", "description": "The number of values rewritten." },
            "hidden": list_of(reference("Value")),
            "node_ahead_ms": { "type": "integer", "description": "As in Stamps." },
        })),
    })
}

fn backups() -> Value {
    json!({
        "NewBackup": object(&[], json!({
            "after": { "type": "object", "description": "The version vector at the end of an earlier backup. Only entries that it does not cover are included." },
            "placement_version": { "type": "integer", "description": "The placement version of that earlier backup. Required with `after`." },
            "slots": text("This shard's slots, if all shards are backed up together. The end point then waits for all committed transactions, and is refused if the slots differ."),
        })),
        "Backup": object(&["id", "region", "kind", "begin"], json!({
            "id": text("The id to use in further requests for this backup."),
            "cluster": { "type": "string" },
            "region": { "type": "string" },
            "node": { "type": "integer" },
            "kind": { "enum": ["full", "increment"] },
            "why_full": { "type": ["string", "null"], "description": "Why the backup is full although an incremental backup was requested." },
            "begin": { "type": "object", "description": "The records before the first entry: vector, digest, keys, hlc." },
            "placement_version": { "type": "integer" },
            "tables": list_of(json!({ "type": "object" })),
            "setup": { "type": "object", "description": "`services`, DNS `records` and the definitions of `reports`." },
            "provenance": { "type": "object", "description": "The cluster's regions and the age of its definitions, from which a restore knows what to wait for." },
            "store_bytes": { "type": "integer", "description": "The approximate size of the data." },
        })),
        "BackupEnd": object(&["end"], json!({ "end": { "type": "object", "description": "vector, digest, keys, hlc." } })),
        "BackupOver": object(&["id"], json!({ "id": { "type": "string" } })),
    })
}

fn repairs() -> Value {
    let differences = |what: &str| {
        json!({
            "type": ["object", "null"],
            "description": format!("{what}: `stretches` (ranges), `records` (keys), `rows`, `tables` (keys by table), `examples` (some of the keys), `more` (not everything was examined)."),
        })
    };
    json!({
        "NewRepair": exact(&[], json!({
            "from": text("The region to copy records from. Default: the nearest region that holds all of this region's tables."),
        })),
        "Repairs": object(&["repair", "filling", "diverged"], json!({
            "cluster": cluster(),
            "repair": {
                "type": ["object", "null"],
                "description": "The running repair, or the last one since the node started.",
                "required": ["from", "state", "seconds", "bytes", "replaced"],
                "properties": {
                    "from": { "type": "string" },
                    "state": { "enum": ["replacing", "counting", "done", "given_up"] },
                    "why": { "type": ["string", "null"], "description": "Why the repair was abandoned. Records that were already replaced stay replaced." },
                    "seconds": { "type": "integer" },
                    "bytes": { "type": "integer", "description": "Bytes of records received." },
                    "replaced": differences("The records that differed and were replaced"),
                },
            },
            "filling": { "type": ["object", "null"], "description": "The progress of the state transfer, as in /status." },
            "diverged": list_of(object(&["region", "node_id", "at", "found"], json!({
                "region": { "type": "string" },
                "node_id": { "type": "integer" },
                "at": text("The writes that both nodes had applied when the difference was detected."),
                "found": differences("The differences; null while unknown"),
            }))),
        })),
    })
}

fn alarm() -> Value {
    object(
        &["id", "kind", "severity", "state", "subject", "since_ms", "text", "action", "silenced_until_ms"],
        json!({
            "id": text("Kind and subject: the same alarm has the same id at every node."),
            "kind": text("Such as `region-lost`, `lag` or `disk`."),
            "subject": text("The region, table or file in question; empty for the node itself."),
            "since_ms": { "type": "integer" },
            "text": text("The condition, with its numbers."),
            "action": text("The next step."),
            "severity": { "enum": ["warning", "critical"] },
            "state": { "enum": ["firing", "unknown"], "description": "`unknown`: the node cannot determine whether the condition holds." },
            "silenced_until_ms": { "type": ["integer", "null"] },
        }),
    )
}

fn monitoring() -> Value {
    let node = json!({
        "node": { "type": "integer" },
        "region": { "type": "string" },
        "since_ms": { "type": ["integer", "null"], "description": "The start of its counts. Null: the node did not respond." },
    });
    let table = json!({
        "table": { "type": "string" },
        "succeeded": { "type": "integer" },
        "failed": { "type": "integer", "description": "Commands that failed through no fault of the client." },
    });
    let webhook = json!({
        "name": { "type": "string" },
        "format": { "enum": ["json", "slack", "alertmanager", "pagerduty"] },
        "error": { "type": ["string", "null"], "description": "Why the alarm was not delivered. Null: it was." },
    });
    json!({
        "Availability": object(&["since_ms", "now_ms", "nodes", "tables"], json!({
            "since_ms": { "type": "integer" },
            "now_ms": { "type": "integer" },
            "nodes": list_of(object(&["node", "region", "since_ms"], node)),
            "tables": list_of(object(&["table", "succeeded", "failed"], table)),
        })),
        "WebhookTests": object(&["webhooks"], json!({ "webhooks": list_of(object(&["name", "format", "error"], webhook)) })),
    })
}

fn watching() -> Value {
    let order = exact(
        &["words"],
        json!({
            "words": list_of(reference("SentValue")),
            "region": text("Default: this node's region."),
            "session": text("A session's token."),
            "ack": text("As for records, such as `regions(2)`."),
            "read": text("As for records, such as `strong`."),
        }),
    );
    json!({
        "Overview": object(&["cluster", "region", "node", "regions", "links", "rates", "alarms"], json!({
            "cluster": { "type": "string" },
            "region": text("The region of this node."),
            "node": { "type": "integer" },
            "version": { "type": "string" },
            "now_ms": { "type": "integer" },
            "dev_world": { "type": "boolean", "description": "Whether this is a dev cluster, in which links can be partitioned and nodes killed." },
            "keys": { "type": "integer" },
            "clients": { "type": "integer" },
            "access": { "enum": ["full", "read"], "description": "The caller's permissions." },
            "regions": list_of(json!({ "type": "object" })),
            "links": list_of(json!({ "type": "object", "description": "A link from one node to another, as measured by the first node." })),
            "rates": { "type": "object" },
            "alarms": list_of(reference("Alarm")),
        })),
        "Alarm": alarm(),
        "Alarms": object(&["alarms"], json!({ "alarms": list_of(reference("Alarm")) })),
        "Silence": exact(&["for_ms"], json!({ "for_ms": { "type": "integer", "minimum": 0 } })),
        "Silenced": object(&["id"], json!({ "id": { "type": "string" }, "silenced_until_ms": { "type": ["integer", "null"] } })),
        "Figures": object(&["step_ms", "end_ms", "figures"], json!({
            "step_ms": { "type": "integer" },
            "end_ms": { "type": "integer" },
            "figures": list_of(json!({ "type": "object", "description": "name, unit, labels, values." })),
        })),
        "Cost": object(&["links", "tables"], json!({
            "region": { "type": "string" },
            "node": { "type": "integer" },
            "now_ms": { "type": "integer" },
            "links_since_ms": { "type": "integer" },
            "links": list_of(json!({ "type": "object" })),
            "month": text("The calendar month of the tables' counts, UTC."),
            "tables": list_of(json!({ "type": "object" })),
        })),
        "CommandOrder": order,
        "CommandDone": object(&["region", "reply"], json!({
            "region": { "type": "string" },
            "reply": { "description": "Bytes as in Value, maps as lists of pairs, an error as {\"error\": text}." },
            "receipt": { "type": ["object", "null"] },
            "session": { "type": ["string", "null"] },
        })),
        "Plan": exact(&["plan"], json!({ "plan": text("The text of a plan. If empty, an example is used.") })),
        "Forecast": object(&["plan", "page", "forecast"], json!({
            "plan": text("The plan that was evaluated."),
            "page": list_of(json!({ "type": "object", "description": "title, intro, headings, rows, notes." })),
            "forecast": { "type": "object" },
        })),
        "World": { "type": "object" },
        "WorldOrder": { "type": "object", "description": "Such as {\"order\": \"cut\", \"a\": \"eu-west\"}." },
        "WorldDone": object(&["done"], json!({ "done": { "type": "string" } })),
    })
}

fn operations() -> Value {
    let link = exact(
        &["peer"],
        json!({
            "peer": { "type": "integer", "description": "The peer's node id." },
            "one_way_ms": { "type": "number", "minimum": 0, "maximum": 60000 },
            "jitter_ms": { "type": "number", "minimum": 0, "maximum": 60000 },
            "loss_percent": { "type": "number", "minimum": 0, "maximum": 100 },
            "bandwidth_bytes_per_s": { "type": ["integer", "null"], "minimum": 1000 },
            "cut": { "type": "boolean" },
        }),
    );
    json!({
        "Health": object(&["status"], json!({ "status": { "const": "ok" } })),
        "Status": { "type": "object" },
        "Emulation": exact(&["links"], json!({ "links": list_of(link) })),
        "Description": { "type": "object" },
    })
}
