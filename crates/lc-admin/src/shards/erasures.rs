//! An erasure over all shards. Each shard begins it by itself, so some shards may have refused it.

use std::sync::Arc;

use lc_http::Problem;
use lc_node::{AdminRequest, AdminResponse, Node};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::merge::{add_numbers, append, is_success, items, json_of};
use super::relay_to;

/// Shard 0 begins an erasure only after all other shards have. It cannot be removed, so it keeps an incomplete erasure
/// from counting as finished once the shard that refused it is gone.
pub(super) async fn begin(node: &Arc<Node>, shards: Vec<u16>, request: AdminRequest) -> Vec<(u16, AdminResponse)> {
    let (first, others) = shards.into_iter().partition(|shard| *shard == 0);
    let of_others = relay_to(node, others, request.clone(), false).await;
    if !of_others.iter().all(|(_, response)| is_success(response)) {
        return of_others;
    }
    relay_to(node, first, request, false).await.into_iter().chain(of_others).collect()
}

/// The node that lists its shard's erasures. Only relayed responses have it, and not those of earlier releases.
#[derive(Serialize, Deserialize)]
struct Source {
    node: u16,
    region: String,
    /// The list has every erasure that the shard has begun after this time.
    listed_after_ms: u64,
}

/// Prepares a shard's list for [`add_missing`].
pub(crate) fn add_source(node: &Node, list: &mut Value) {
    let (config, listed_after_ms) = (node.config(), lc_node::admin::erasures_listed_after_ms(node));
    list[SOURCE] = json!(Source { node: config.node_id, region: config.region.clone(), listed_after_ms });
}

/// Adds to each shard's list the erasures that it should have and lacks, so that those never count as finished.
pub(super) fn add_missing(shards: impl Iterator<Item = u16>, lists: &mut [Value], now_ms: u64) {
    // A purge without keys runs only in the shards that need it.
    let all = lists.iter_mut().flat_map(|list| items(list, "erasures")).filter(|erasure| erasure["keys"] != 0);
    let all: Vec<Value> = all.map(|erasure| erasure.clone()).collect();
    for (shard, list) in shards.zip(lists) {
        let source = list.as_object_mut().and_then(|fields| fields.remove(SOURCE));
        let Some(source) = source.and_then(|source| Source::deserialize(source).ok()) else { continue };
        let Some(listed) = list["erasures"].as_array_mut() else { continue };
        for erasure in all.iter().filter(|erasure| erasure["requested_ms"].as_u64() > Some(source.listed_after_ms)) {
            if listed.iter().all(|known| known["id"] != erasure["id"]) {
                listed.push(not_begun(erasure.clone(), shard, &source, now_ms));
            }
        }
    }
}

/// Turns another shard's progress into that of a shard that has not begun the erasure.
fn not_begun(mut erasure: Value, shard: u16, source: &Source, now_ms: u64) -> Value {
    let deadline_ms = erasure["requested_ms"].as_u64().unwrap_or(0).saturating_add(BEGIN_WITHIN_MS);
    let (state, ended_ms) = if now_ms < deadline_ms { ("deleting", None) } else { ("failed", Some(deadline_ms)) };
    let why = format!("shard {shard} has not begun this erasure");
    (erasure["state"], erasure["ended_ms"]) = (json!(state), json!(ended_ms));
    erasure["nodes"] =
        json!([{ "shard": shard, "node": source.node, "region": source.region, "state": state, "why": why }]);
    erasure
}

/// An erasure is only as far as its slowest shard.
pub(super) fn add(sum: &mut Value, other: &Value) {
    let progress =
        |it: &Value| ["failed", "deleting", "deleted", "purging", "purged"].iter().position(|s| it["state"] == *s);
    if progress(other) < progress(sum) {
        sum["state"] = other["state"].clone();
    }
    sum["ended_ms"] = json!(sum["ended_ms"].as_u64().zip(other["ended_ms"].as_u64()).map(|(a, b)| a.max(b)));
    if sum.get("found").is_some() {
        add_numbers(sum, other, &["found"]);
    }
    append(sum, other, "nodes");
}

/// Takes one erasure from the merged list.
pub(super) fn pick(list: AdminResponse, id: &str) -> Result<AdminResponse, Problem> {
    if !is_success(&list) {
        return Ok(list);
    }
    let mut body = json_of(&list);
    let erasure = items(&mut body, "erasures").find(|erasure| erasure["id"] == id);
    let erasure = erasure.ok_or_else(|| Problem::not_found(lc_node::admin::UNKNOWN_ERASURE))?;
    Ok(AdminResponse { body: erasure.to_string().into(), ..list })
}

const SOURCE: &str = "source";
/// Until then, the request may still be on its way to a shard, or wait for that shard's catalogue.
const BEGIN_WITHIN_MS: u64 = 30_000;

#[cfg(test)]
mod tests {
    use super::{BEGIN_WITHIN_MS, Value, add, add_missing, json};

    /// The state of an erasure from the time 1,000 that shard 0 has purged, and that shard 1 does not list.
    fn state(keys: u32, source: Value, now_ms: u64) -> Value {
        let purged = json!({ "id": "a", "state": "purged", "keys": keys, "requested_ms": 1000, "ended_ms": 2000 });
        let mut lists = [json!({ "erasures": [purged] }), json!({ "erasures": [], "source": source })];
        add_missing(0..2, &mut lists, now_ms);
        assert_eq!(lists[1].get("source"), None);
        let mut sum = lists[0]["erasures"][0].clone();
        lists[1]["erasures"].as_array().expect("a list").iter().for_each(|other| add(&mut sum, other));
        assert_eq!(sum["ended_ms"].is_null(), sum["state"] == "deleting");
        sum["state"].clone()
    }

    fn source(listed_after_ms: u64) -> Value {
        json!({ "node": 4, "region": "oslo", "listed_after_ms": listed_after_ms })
    }

    #[test]
    fn an_erasure_that_a_shard_has_not_begun_is_pending_and_then_fails() {
        assert_eq!(state(1, source(500), 3000), "deleting");
        assert_eq!(state(1, source(500), 1000 + BEGIN_WITHIN_MS), "failed");
    }

    #[test]
    fn a_shard_may_lack_an_old_erasure_or_a_purge_without_keys() {
        assert_eq!(state(1, source(1500), u64::MAX), "purged");
        assert_eq!(state(0, source(500), u64::MAX), "purged");
        assert_eq!(state(1, Value::Null, u64::MAX), "purged", "an earlier release does not say what it has dropped");
    }
}
