//! The bodies of requests and answers, as JSON Schema. Bodies that only the node makes and reads are described as far as the door knows them.

use serde_json::{Map, Value, json};

/// All schemas, by the names that routes use.
pub(crate) fn all() -> Map<String, Value> {
    [
        values(),
        records(),
        elements(),
        tables(),
        control(),
        losses(),
        homes(),
        stamps(),
        backups(),
        repairs(),
        watching(),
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
pub(crate) fn reference(name: &str) -> Value {
    json!({ "$ref": format!("#/components/schemas/{name}") })
}

fn object(required: &[&str], properties: Value) -> Value {
    json!({ "type": "object", "required": required, "properties": properties })
}

/// A schema for a body that the door itself parses, refusing unknown members.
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
    text("The cluster's name, in the answer to a change.")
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
            "description": "Bytes, or a number, which stands for its digits.",
            "oneOf": [reference("Value"), { "type": "number" }],
        },
        "NamedValues": {
            "description": "Values by name; a list of pairs if a name is not UTF-8.",
            "oneOf": [named, list_of(list_of(reference("Value")))],
        },
        "Number": {
            "description": "A number; text for `inf` and `-inf`, for which JSON has none, and for a sum with more digits than a float keeps.",
            "oneOf": [{ "type": "number" }, { "type": "string" }],
        },
        "Problem": object(&["title", "status", "code", "detail"], json!({
            "title": { "type": "string" },
            "status": { "type": "integer" },
            "code": text("Stable: programs match on it."),
            "detail": text("For people; may change."),
            "context": text("Of a record that is not as expected: its context now."),
        })),
        "Receipt": object(&["level", "read", "staleness_ms", "regions", "wan_bytes", "fallback", "waited_ms"], json!({
            "level": text("Who held the write before the answer; empty for a read."),
            "read": text("Where a read was answered; empty for a write."),
            "staleness_ms": { "type": ["integer", "null"], "description": "How old the answer can be; null: unknown." },
            "regions": list_of(json!({ "type": "string" })),
            "wan_bytes": { "type": "integer" },
            "fallback": { "type": ["string", "null"], "description": "What was done in place of what was asked." },
            "waited_ms": { "type": "integer" },
        })),
    })
}

fn records() -> Value {
    let ttl_ms = json!({ "type": "integer", "minimum": 1, "description": "Ends after so many milliseconds." });
    let sibling = object(
        &["value", "dot", "time_ms"],
        json!({ "value": reference("Value"), "dot": { "type": "string" }, "time_ms": { "type": "integer" } }),
    );
    json!({
        "Keys": object(&["keys", "next"], json!({ "keys": list_of(reference("Value")), "next": next() })),
        "Record": object(&["key", "type", "value", "ttl_ms"], json!({
            "key": reference("Value"),
            "type": { "enum": ["string", "hash", "list", "set", "zset"] },
            "value": {
                "description": "A string's value; a hash's fields; a set's members; a sorted set's members with scores.",
                "oneOf": [
                    reference("Value"),
                    { "type": "object" },
                    { "type": "array" },
                ],
            },
            "context": text("Of a string: what If-Match takes to replace exactly what was read."),
            "siblings": {
                "type": "array",
                "items": sibling,
                "description": "Of a string with several concurrent values: all of them.",
            },
            "ttl_ms": { "type": ["integer", "null"], "description": "Milliseconds until it ends; null: it does not." },
        })),
        "NewValue": exact(&["value"], json!({ "value": reference("SentValue"), "ttl_ms": ttl_ms })),
        "Written": object(&["key", "context"], json!({
            "key": reference("Value"),
            "context": {
                "type": ["string", "null"],
                "description": "What If-Match takes to replace this; null if a concurrent value stands beside it: read first.",
            },
        })),
        "Resolved": object(&["key", "context", "values"], json!({
            "key": reference("Value"),
            "context": {
                "type": ["string", "null"],
                "description": "What If-Match takes to replace this; null if a concurrent value stands beside it: read first.",
            },
            "values": {
                "type": "integer",
                "description": "How many values stand now; above 1, somebody wrote meanwhile: read and resolve again.",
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
        "writers": text("`any`, `home` or `consensus`: where a write may be decided."),
        "ack": text("`local`, `regions(2)`, `majority` or `all`: who holds a write before it is answered."),
        "merge": text("`typed`, `lww`, `siblings`, `max`, `min`, `union` or `json(items: union by sku, qty: max)`."),
        "placement": {
            "description": "`everywhere`, or a list of regions.",
            "oneOf": [{ "type": "string" }, list_of(json!({ "type": "string" }))],
        },
        "read": text("`eventual`, `causal`, `session`, `bounded(500ms)`, `quorum(2)` or `strong`."),
        "failover": text("`manual`, `auto` or `auto(eu-north, us-east)`: whether another region takes the place of a lost home."),
        "hash_tags": text("`on` or `off`: whether keys that begin with `{name}:` or `{name:` belong to the table. On for new tables; absent means off."),
        "failback": text("`manual` or `auto`: whether the table returns to its home by itself after a failover."),
        "ack_timeout_ms": { "type": "integer", "description": "How long a write may wait for regions." },
        "wait_ms": { "type": "integer", "description": "How long a read may wait for what it needs." },
        "ledger_bytes_max": { "type": "integer", "description": "Conflicts kept: at most so many bytes." },
        "ledger_age_max_s": { "type": "integer", "description": "Conflicts kept: at most so old." },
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
        "description": "Name, version and dials; shown alone, also what they mean and what was measured.",
        "properties": {
            "name": { "type": "string" },
            "cluster": cluster(),
            "version": { "type": "integer" },
            "policy": { "type": "object", "description": "Its dials. The placement is where it lies now." },
            "target": {
                "description": "The placement that it is on its way to; null: it lies where it should.",
                "oneOf": [{ "type": "string" }, list_of(json!({ "type": "string" })), { "type": "null" }],
            },
            "arriving": regions("Being given its records. They refuse its clients and count nowhere until they have them."),
            "leaving": regions("Will remove its records once those have arrived."),
            "not_held_in": regions("Never get its bytes."),
            "temporary_primaries": temporary("Nodes that stand in for the usual primary of a home."),
            "ended_temporary_primaries": temporary("The temporary primaries that this change has ended."),
            "explanation": { "type": "object" },
            "measured": { "type": "object" },
            "would_collapse": counts(),
            "would_remove_copies_in": regions("Would remove its records at once."),
            "collapsed_keys": { "type": "integer" },
            "removes_copies_in": regions("Remove its records now."),
            "would_change": { "type": "boolean" },
            "changed": { "type": "boolean", "description": "False if it had these dials and primaries already." },
        },
    })
}

fn tables() -> Value {
    let objects = || list_of(json!({ "type": "object" }));
    json!({
        "Table": table(),
        "Tables": object(&["tables"], json!({ "tables": list_of(reference("Table")) })),
        "NewTable": object(&["name"], dials_and(json!({
            "name": { "type": "string" },
            "preset": text("Dials to start from: see GET /v1/presets."),
            "restored": {
                "type": "boolean",
                "description": "Its keys come from a backup and were written under these dials: they stay as they are.",
            },
        }))),
        "TableChange": object(&[], dials_and(json!({
            "expect_version": { "type": "integer", "description": "Only if the policy has this version." },
            "collapse": { "type": "boolean", "description": "Agrees that concurrent values become one." },
        }))),
        "History": object(&["name", "forgotten", "history"], json!({
            "name": { "type": "string" },
            "forgotten": { "type": "integer", "description": "How many of its first versions are not kept any more." },
            "history": objects(),
        })),
        "Presets": object(&["presets"], json!({ "presets": objects() })),
    })
}

fn control() -> Value {
    json!({
        "SessionKey": object(&["key_id"], json!({
            "cluster": cluster(),
            "key_id": { "type": "integer", "description": "The new key's place in the row of the cluster's keys: 1, 2, 3 and so on." },
        })),
        "Session": object(&["session"], json!({ "session": { "type": "string" } })),
        "Conflict": { "type": "object", "description": "Both writes: dots, values, times, the rule, the clocks' gap." },
        "Conflicts": object(&["conflicts"], json!({ "conflicts": list_of(reference("Conflict")), "next": next() })),
        "Region": { "type": "object", "description": "A region with its nodes: id, address, `zone` (null while it is not known), `state` (`active`, `left`), and whether it ever `started`." },
        "Regions": object(&["regions"], json!({ "regions": list_of(reference("Region")) })),
        "NewInvitation": object(&["region"], json!({
            "region": { "type": "string" },
            "expires_s": { "type": "integer", "description": "How long the token holds." },
        })),
        "Invitation": { "type": "object", "description": "The one-time token, the invitation's id, until when it holds, and `overlap_lost`: tables whose quorums one more region parts." },
        "KnownInvitation": object(&["id", "region", "node_id"], json!({
            "cluster": cluster(),
            "id": text("The beginning of the hash of its token."),
            "region": { "type": "string" },
            "node_id": { "type": "integer", "description": "The id that its node has, or would have." },
            "state": { "enum": ["open", "used", "expired", "taken_back"] },
            "invited_ms": { "type": "integer", "description": "When it was made, Unix ms." },
            "expires_ms": { "type": "integer", "description": "From when on it does not hold, Unix ms." },
            "closed_ms": { "type": ["integer", "null"], "description": "When it was used or taken back, Unix ms." },
        })),
        "Invitations": object(&["invitations"], json!({ "invitations": list_of(reference("KnownInvitation")) })),
        "Node": object(&["node_id", "region"], json!({
            "cluster": cluster(),
            "node_id": { "type": "integer" },
            "region": text("The region that it was in."),
        })),
        "Renewed": object(&["node_id", "region", "incarnation"], json!({
            "cluster": cluster(),
            "node_id": { "type": "integer" },
            "region": text("The region that it is in."),
            "incarnation": { "type": "integer", "description": "How often its data began anew." },
        })),
        "SigningRequest": exact(&["csr"], json!({
            "csr": text("PKCS #10 in PEM, for a key of ECDSA on P-256. Of it the public key alone is taken."),
        })),
        "NodeCertificate": object(&["node_id", "region", "certificate", "authority", "trusted"], json!({
            "cluster": cluster(),
            "node_id": { "type": "integer" },
            "region": text("The region that it is in."),
            "certificate": text("PEM."),
            "authority": text("Who signed it, PEM."),
            "trusted": text("Every authority that nodes trust now, PEM: two while one takes the place of another."),
        })),
        "Join": { "type": "object", "description": "The one-time token and the node's request for a certificate." },
        "Joined": { "type": "object", "description": "The node's certificate, the authority, the regions to link to, and `overlap_lost` as in an invitation." },
    })
}

fn losses() -> Value {
    json!({
        "Loss": exact(&[], json!({
            "cluster": text("The cluster's name, from whoever is sure; without it nothing is done."),
            "anew_in": text("Where tables begin anew, without records, that the lost region alone held."),
            "node": { "type": "integer", "description": "Only this node of the region is lost; without it the whole region is." },
        })),
        "LostRegion": object(&["region", "cluster", "may_be_lost", "removed"], json!({
            "region": { "type": "string" },
            "cluster": text("The cluster's name."),
            "may_be_lost": list_of(text("One thing, in words.")),
            "removed": { "type": "boolean", "description": "Whether the region is out now." },
            "in_the_way": { "type": ["string", "null"], "description": "Why it cannot go yet, though the control plane has begun anew or would." },
            "nodes": list_of(json!({ "type": "integer" })),
        })),
        "StrandedWrite": object(&["operation", "decided_ms", "dot", "elsewhere"], json!({
            "operation": { "enum": ["set", "increment", "remove", "remove several", "delete", "expire", "clear"] },
            "table": { "type": ["string", "null"] },
            "key": reference("Value"),
            "command": { "type": ["string", "null"], "description": "The operation as a readable command." },
            "type": { "enum": ["string", "hash", "list", "set", "zset", "stream"] },
            "field": { "description": "Of a field or member; null for a string.", "oneOf": [reference("Value"), { "type": "null" }] },
            "value": { "description": "What was set; a score as text; null for a member of a set.", "oneOf": [reference("Value"), { "type": "null" }] },
            "by": text("What was added."),
            "expires_ms": { "type": ["integer", "null"], "description": "When the key ends, Unix ms; null: never." },
            "decided_ms": { "type": "integer", "description": "Unix ms." },
            "dot": text("The write: replica and sequence. Operations of one write have the same."),
            "elsewhere": { "enum": ["no", "unknown"], "description": "no: every region that should have it has said that it has not." },
        })),
        "StrandedWrites": object(&["writes", "next", "complete"], json!({
            "writes": list_of(reference("StrandedWrite")),
            "next": next(),
            "complete": { "type": "boolean", "description": "False: the journal does not go back to all of them; a backup has the records." },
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
            "step": text("What is being done now, or why the drill was stopped."),
            "began_ms": { "type": ["integer", "null"], "description": "Unix ms." },
            "ended_ms": { "type": ["integer", "null"], "description": "When the region was back and everything measured, Unix ms; null: not yet." },
            "for_ms": { "type": "integer", "description": "How long the region is to be away." },
            "away_ms": { "type": ["integer", "null"], "description": "How long it was." },
            "detected_ms": { "type": ["integer", "null"], "description": "Until the others agreed that it was lost." },
            "returned_ms": { "type": ["integer", "null"], "description": "From the order to return until it was there again." },
            "would_have_lost": { "type": ["object", "null"], "description": "What a real loss would have taken along, as in `Rpo`." },
            "tables": list_of(json!({ "type": "object", "description": "`table`, whether another region `takes_over`, which `decided_by`, `first_write_ms` elsewhere and the `promised_ms` for it, `longest_pause_ms`, numbers of `writes`, `refused`, `unknown`, `lost`, `reads`, `stale_reads`, and whether the region decides again (`is_back`)." })),
            "missed": list_of(text("A promise that was not kept.")),
        },
    })
}

fn homes() -> Value {
    json!({
        "TakeOver": exact(&["to"], json!({
            "to": text("The region that is to decide."),
            "from": text("The lost region, if several decide for the table."),
            "accept_loss": { "type": "boolean", "description": "Agrees that writes may be lost that other regions had acknowledged, too." },
        })),
        "TakenOver": object(&["table", "home", "instead_of"], json!({
            "cluster": cluster(),
            "table": { "type": "string" },
            "home": text("The region that decides now."),
            "instead_of": text("The lost one."),
            "accept_loss": { "type": "boolean" },
        })),
        "WritesOfLostHomes": object(&["writes"], json!({
            "writes": list_of(object(&["id", "table", "decided_ms", "operations"], json!({
                "id": text("Names it in its table."),
                "table": { "type": "string" },
                "decided_ms": { "type": "integer", "description": "Unix ms." },
                "operations": list_of(json!({ "type": "object", "description": "As in `StrandedWrite`." })),
                "commands": list_of(text("A readable command; long arguments are cut. Absent from an unpaged list above 2 MiB.")),
            }))),
            "next": { "type": ["string", "null"], "description": "`after` for the next page; null on the last one." },
            "tables_elsewhere": list_of(object(&["table", "regions"], json!({
                "table": text("Has had a failover, and is not placed in this region."),
                "regions": list_of(text("Can list its stranded writes.")),
            }))),
        })),
        "Replay": exact(&[], json!({
            "over": { "type": "boolean", "description": "Replaces later values, too." },
        })),
        "Replayed": object(&["id", "table", "replayed", "left_out"], json!({
            "cluster": cluster(),
            "id": { "type": "string" },
            "table": { "type": "string" },
            "replayed": { "type": "integer", "description": "How many commands were run." },
            "left_out": list_of(json!({ "type": "object", "description": "An operation whose value was set later. If there is one, nothing of the write was done, and it stays on the list." })),
        })),
        "Dropped": object(&["id", "table"], json!({
            "cluster": cluster(),
            "id": { "type": "string" },
            "table": { "type": "string" },
        })),
        "DrillOrder": exact(&["region"], json!({
            "region": text("The region that is to act as lost."),
            "for_ms": { "type": "integer", "description": "How long, from 5000 to 1800000; 60000 without it." },
            "dry_run": { "type": "boolean", "description": "Only checks whether the others can take over." },
            "accept_stop": { "type": "boolean", "description": "Agrees that writes of tables with `failover=manual` or `ack=all` stop for the time." },
        })),
        "Drill": drill(),
        "Rpo": object(&["regions"], json!({
            "regions": list_of(object(&["region", "known", "said_ms", "writes", "oldest_ms", "tables"], json!({
                "region": { "type": "string" },
                "known": { "type": "boolean", "description": "False: it does not answer; the rest is what it said last." },
                "said_ms": { "type": ["integer", "null"], "description": "When it said so, Unix ms; null: never." },
                "now_ms": { "type": "integer", "description": "The time now, Unix ms." },
                "writes": { "type": ["integer", "null"], "description": "Null: unknown." },
                "oldest_ms": { "type": ["integer", "null"], "description": "When the oldest of them was decided, Unix ms." },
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
            "type": { "enum": ["string", "hash", "list", "set", "zset"] },
            "field": { "description": "Of a field or member; null for a string.", "oneOf": [reference("Value"), { "type": "null" }] },
            "stamp": text("Unix ms and a count within it."),
            "at_ms": { "type": "integer", "description": "The same, Unix ms." },
            "ahead_ms": { "type": "integer", "description": "How far ahead of this node's clock." },
            "dot": text("The write."),
            "replica": text("Who made it."),
            "region": text("Where."),
        })),
        "Stamps": object(&["stamps", "now_ms", "node_ahead_ms"], json!({
            "stamps": list_of(reference("Stamp")),
            "next": next(),
            "now_ms": { "type": "integer", "description": "What this node takes for the time, Unix ms." },
            "node_ahead_ms": { "type": "integer", "description": "How far the latest stamp seen here is ahead; ordinary writes come after it." },
        })),
        "RewriteStamps": exact(&["keys"], json!({
            "keys": list_of(reference("SentValue")),
            "ahead_ms": { "type": "integer", "description": "Only values stamped more than this ahead (1000)." },
        })),
        "RewrittenStamps": object(&["rewritten", "hidden", "node_ahead_ms"], json!({
            "cluster": cluster(),
            "rewritten": { "type": "integer", "description": "Values." },
            "hidden": list_of(reference("Value")),
            "node_ahead_ms": { "type": "integer", "description": "As in Stamps." },
        })),
    })
}

fn backups() -> Value {
    json!({
        "NewBackup": object(&[], json!({
            "after": { "type": "object", "description": "The vector of an earlier backup's end: only entries that it lacks." },
            "placement_version": { "type": "integer", "description": "Of that backup; needed with `after`." },
        })),
        "Backup": object(&["id", "region", "kind", "begin"], json!({
            "id": text("To ask for its pieces with."),
            "cluster": { "type": "string" },
            "region": { "type": "string" },
            "node": { "type": "integer" },
            "kind": { "enum": ["full", "increment"] },
            "why_full": { "type": ["string", "null"], "description": "Why it is full although an increment was asked for." },
            "begin": { "type": "object", "description": "The records before the first entry: vector, digest, keys, hlc." },
            "placement_version": { "type": "integer" },
            "tables": list_of(json!({ "type": "object" })),
            "store_bytes": { "type": "integer", "description": "About how much there is." },
        })),
        "BackupEnd": object(&["end"], json!({ "end": { "type": "object", "description": "vector, digest, keys, hlc." } })),
        "BackupOver": object(&["id"], json!({ "id": { "type": "string" } })),
    })
}

fn repairs() -> Value {
    let differences = |what: &str| {
        json!({
            "type": ["object", "null"],
            "description": format!("{what}: stretches, records (keys), rows, tables (keys by table), examples (some of the keys), more (not all of it was looked at)."),
        })
    };
    json!({
        "NewRepair": exact(&[], json!({
            "from": text("The region whose records are taken; without it, the nearest that has every table of this one."),
        })),
        "Repairs": object(&["repair", "filling", "diverged"], json!({
            "cluster": cluster(),
            "repair": {
                "type": ["object", "null"],
                "description": "The repair that goes on, or the last one since the node started.",
                "required": ["from", "state", "seconds", "bytes", "replaced"],
                "properties": {
                    "from": { "type": "string" },
                    "state": { "enum": ["replacing", "counting", "done", "given_up"] },
                    "why": { "type": ["string", "null"], "description": "Why it was given up; what was replaced until then stays." },
                    "seconds": { "type": "integer" },
                    "bytes": { "type": "integer", "description": "Of records that came." },
                    "replaced": differences("What differed and was replaced"),
                },
            },
            "filling": { "type": ["object", "null"], "description": "How far it is: as in /status." },
            "diverged": list_of(object(&["region", "node_id", "at", "found"], json!({
                "region": { "type": "string" },
                "node_id": { "type": "integer" },
                "at": text("What both had applied when it was noticed."),
                "found": differences("What differs; null while it is not known"),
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
            "state": { "enum": ["firing", "unknown"], "description": "Unknown: whether the condition holds cannot be told." },
            "silenced_until_ms": { "type": ["integer", "null"] },
        }),
    )
}

fn watching() -> Value {
    let order = exact(
        &["words"],
        json!({
            "words": list_of(reference("SentValue")),
            "region": text("Without it, the region of this node."),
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
            "dev_world": { "type": "boolean", "description": "Whether links can be cut and nodes killed." },
            "keys": { "type": "integer" },
            "clients": { "type": "integer" },
            "access": { "enum": ["full", "read"], "description": "What the caller may do." },
            "regions": list_of(json!({ "type": "object" })),
            "links": list_of(json!({ "type": "object", "description": "From one node to another, as the first measures it." })),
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
        "Plan": exact(&["plan"], json!({ "plan": text("A plan's text; empty: an example.") })),
        "Forecast": object(&["plan", "page", "forecast"], json!({
            "plan": text("The plan that was reckoned."),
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
