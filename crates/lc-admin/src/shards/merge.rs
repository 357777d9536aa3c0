//! Makes one response of those of all shards.

use lc_http::Problem;
use lc_http::errors::Kind;
use lc_http::shard_scope::Merge;
use lc_node::{AdminResponse, Node};
use serde_json::{Value, json};

use super::{drills, erasures};

/// Whether a request for a single shard would break a promise.
pub(super) fn is_indivisible(merge: Merge) -> bool {
    matches!(merge, Merge::Erasures | Merge::Tokens | Merge::Waits | Merge::Drains | Merge::Drills)
}

/// The merged response, or the first failure. `responses` is not empty.
pub(super) fn apply(merge: Merge, node: &Node, responses: Vec<(u16, AdminResponse)>) -> AdminResponse {
    let (done, failed): (Vec<_>, Vec<_>) = responses.into_iter().partition(|(_, response)| is_success(response));
    let may_lack = matches!(merge, Merge::WhereFound | Merge::Drills);
    let counts = |it: &AdminResponse| done.is_empty() || !(merge == Merge::Alarms || may_lack && it.status == 404);
    if let Some((shard, failure)) = failed.iter().find(|(_, response)| counts(response)) {
        let numbers: Vec<u16> = done.iter().map(|(shard, _)| *shard).collect();
        let is_change = matches!(merge, Merge::Changes | Merge::WhereFound | Merge::Erasures) && !done.is_empty();
        let rest = format!(
            ". That concerns only shard {shard}: the request has succeeded in the shards {numbers:?}, and can be repeated"
        );
        return in_shard(*shard, failure, if is_change { &rest } else { "" });
    }
    let mut bodies: Vec<Value> = done.iter().map(|(shard, it)| labelled(merge, *shard, json_of(it))).collect();
    if merge == Merge::Erasures {
        erasures::add_missing(done.iter().map(|(shard, _)| *shard), &mut bodies, node.right_ms());
    }
    let merged = bodies.into_iter().reduce(|mut sum, body| {
        add(merge, node, &mut sum, &body);
        sum
    });
    let first = done.into_iter().next().map(|(_, response)| response).unwrap_or_default();
    match merged.filter(|merged| !merged.is_null()) {
        Some(merged) => AdminResponse { body: merged.to_string().into(), ..first },
        None => first,
    }
}

/// Adds the shard to each node, because a node's id is unique only within its shard.
fn labelled(merge: Merge, shard: u16, mut body: Value) -> Value {
    let label = |holder: &mut Value| {
        items(holder, "nodes").filter(|node| node["shard"].is_null()).for_each(|node| node["shard"] = json!(shard));
    };
    if matches!(merge, Merge::Erasures | Merge::Availability) {
        label(&mut body);
        items(&mut body, "erasures").for_each(label);
    }
    if merge == Merge::Drills {
        drills::label(shard, &mut body);
    }
    if merge == Merge::Lists {
        for name in field_names(&body) {
            items(&mut body, &name).for_each(|item| item["shard"] = json!(shard));
        }
    }
    body
}

fn add(merge: Merge, node: &Node, sum: &mut Value, body: &Value) {
    match merge {
        Merge::Changes | Merge::WhereFound => {}
        Merge::Previews if body["would_collapse"].is_object() => {
            add_numbers(&mut sum["would_collapse"], &body["would_collapse"], &COLLAPSED);
            add_merges(sum, &body["would_merge"]);
        }
        Merge::Previews => {}
        Merge::Tokens => {
            let tokens = [&*sum, body].map(|it| it["session"].as_str().unwrap_or_default().to_owned());
            sum["session"] = json!(node.join_tokens(&tokens).ok());
        }
        Merge::Waits => all(sum, body, "covered"),
        Merge::Alarms => {
            append(sum, body, "alarms");
            if let Some(alarms) = sum["alarms"].as_array_mut() {
                alarms.sort_by_key(|alarm| alarm["severity"] != "critical");
            }
        }
        Merge::Availability => {
            append(sum, body, "nodes");
            join(sum, body, ("tables", "table"), |sum, it| add_numbers(sum, it, &["succeeded", "failed"]));
        }
        Merge::Lists => field_names(body).iter().for_each(|name| append(sum, body, name)),
        Merge::Sizes => {
            sum["counting"] = json!(sum["counting"] == true || body["counting"] == true);
            sum["counted_ms"] = json!(sum["counted_ms"].as_u64().min(body["counted_ms"].as_u64()));
            join(sum, body, ("tables", "table"), |sum, it| add_numbers(sum, it, &["records", "bytes"]));
        }
        Merge::Erasures if body["erasures"].is_array() => {
            join(sum, body, ("erasures", "id"), erasures::add);
            if let Some(erasures) = sum["erasures"].as_array_mut() {
                erasures.sort_by_key(|erasure| erasure["requested_ms"].as_u64());
            }
        }
        Merge::Erasures => erasures::add(sum, body),
        Merge::Challenges => {
            ["serving", "pending", "unreachable"].into_iter().for_each(|name| append(sum, body, name));
            let is_empty = |name: &str| sum[name].as_array().is_none_or(Vec::is_empty);
            let is_served = !is_empty("serving") && is_empty("pending");
            sum["served"] = json!(is_served);
        }
        Merge::Drills => drills::add(sum, body),
        Merge::Drains => {
            ["drained", "complete", "safe_to_stop"].into_iter().for_each(|name| all(sum, body, name));
            ["primaries", "warnings"].into_iter().for_each(|name| append(sum, body, name));
            add_numbers(sum, body, &["connections", "unreplicated_writes"]);
            sum["in_use"] = json!(sum["in_use"].as_bool().zip(body["in_use"].as_bool()).map(|(a, b)| a || b));
            sum["dns_wait_ms"] = json!(sum["dns_wait_ms"].as_u64().max(body["dns_wait_ms"].as_u64()));
        }
    }
}

/// Adds a shard's dry run of a merge function.
fn add_merges(sum: &mut Value, other: &Value) {
    let Some(merges) = sum.get_mut("would_merge").filter(|_| other.is_object()) else { return };
    add_numbers(merges, other, &["conflicts", "changed", "failed"]);
    merges["is_partial"] = json!(merges["is_partial"] == true || other["is_partial"] == true);
    append(merges, other, "examples");
}

/// Refuses a table's change that would collapse values in another shard without the operator's consent.
pub(super) fn check_collapse(previews: &[(u16, AdminResponse)], request: &Value) -> Result<(), Problem> {
    for (shard, preview) in previews.iter().filter(|_| request["collapse"] != true) {
        let counts = &json_of(preview)["would_collapse"];
        if COLLAPSED.iter().any(|name| counts[name].as_u64().is_some_and(|count| count > 0)) {
            let text = format!("this change would collapse values in shard {shard}; confirm with \"collapse\": true");
            return Err(Problem::new(Kind::CONFLICT, text));
        }
    }
    Ok(())
}

pub(super) fn is_success(response: &AdminResponse) -> bool {
    (200..300).contains(&response.status)
}

/// A shard's problem document, with the shard's number before its text and `rest` after it.
pub(super) fn in_shard(shard: u16, failure: &AdminResponse, rest: &str) -> AdminResponse {
    let mut problem = json_of(failure);
    let Some(detail) = problem["detail"].as_str() else { return failure.clone() };
    let prefix = if detail.starts_with("shard ") { String::new() } else { format!("shard {shard}: ") };
    problem["detail"] = json!(format!("{prefix}{detail}{rest}"));
    AdminResponse { body: problem.to_string().into(), ..failure.clone() }
}

pub(super) fn json_of(response: &AdminResponse) -> Value {
    serde_json::from_slice(&response.body).unwrap_or_default()
}

pub(super) fn items<'a>(holder: &'a mut Value, name: &str) -> impl Iterator<Item = &'a mut Value> + use<'a> {
    holder.get_mut(name).and_then(Value::as_array_mut).into_iter().flatten()
}

fn field_names(body: &Value) -> Vec<String> {
    body.as_object().into_iter().flatten().map(|(name, _)| name.clone()).collect()
}

pub(super) fn all(sum: &mut Value, body: &Value, name: &str) {
    sum[name] = json!(sum[name] == true && body[name] == true);
}

/// If one number is unknown, so is the sum.
pub(super) fn add_numbers(sum: &mut Value, body: &Value, names: &[&str]) {
    for name in names {
        sum[name] = json!(sum[name].as_u64().zip(body[name].as_u64()).map(|(a, b)| a.saturating_add(b)));
    }
}

/// Adds the items of a list that the sum lacks.
pub(super) fn append(sum: &mut Value, body: &Value, name: &str) {
    let Some((list, more)) = sum[name].as_array_mut().zip(body[name].as_array()) else { return };
    let new: Vec<Value> = more.iter().filter(|item| !list.contains(item)).cloned().collect();
    list.extend(new);
}

/// Merges two lists whose items are identified by the field `key`.
pub(super) fn join(sum: &mut Value, body: &Value, (name, key): (&str, &str), add: impl Fn(&mut Value, &Value)) {
    let Some((list, more)) = sum[name].as_array_mut().zip(body[name].as_array()) else { return };
    for item in more {
        match list.iter_mut().find(|known| known[key] == item[key]) {
            Some(known) => add(known, item),
            None => list.push(item.clone()),
        }
    }
}

const COLLAPSED: [&str; 4] = ["keys", "values", "increments", "collections"];
