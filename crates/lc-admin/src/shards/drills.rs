//! A drill over all shards. Each shard runs its own at the same time, led by its node in this region.

use std::sync::Arc;

use lc_http::route::Verb;
use lc_node::{AdminRequest, AdminResponse, Node};
use serde_json::{Value, json};

use super::merge::{add_numbers, all, append, is_success, items, join};
use super::relay_to;

/// Sends a request to the drills of all shards. A drill begins in all of them or in none.
pub(super) async fn relay(
    node: &Arc<Node>,
    shards: Vec<u16>,
    verb: Verb,
    request: AdminRequest,
) -> Vec<(u16, AdminResponse)> {
    let mut order: Value = serde_json::from_slice(&request.body).unwrap_or_default();
    if verb != Verb::Post || !order.is_object() || order["dry_run"] == true {
        return relay_to(node, shards, request, false).await;
    }
    order["dry_run"] = json!(true);
    let dry_run = AdminRequest { body: order.to_string().into(), ..request.clone() };
    let mut plans = relay_to(node, shards.clone(), dry_run, false).await;
    if !plans.iter().all(|(_, plan)| is_success(plan)) {
        plans.retain(|(_, plan)| !is_success(plan));
        return plans;
    }
    let responses = relay_to(node, shards, request.clone(), false).await;
    let begun: Vec<u16> = responses.iter().filter(|(_, it)| is_success(it)).map(|(shard, _)| *shard).collect();
    if begun.len() < responses.len() {
        let stop = AdminRequest { method: Verb::Delete.name().to_owned(), body: Default::default(), ..request };
        relay_to(node, begun, stop, false).await;
    }
    responses
}

pub(super) fn label(shard: u16, report: &mut Value) {
    items(report, "missed").for_each(|it| *it = json!(format!("shard {shard}: {}", it.as_str().unwrap_or_default())));
}

/// Adds a shard's report. Times are those of the slowest shard.
pub(super) fn add(sum: &mut Value, report: &Value) {
    // A shard has no report if it was added later, or its node has restarted.
    if sum.is_null() {
        return sum.clone_from(report);
    } else if report.is_null() {
        return;
    }
    let rank = |it: &Value| ["planned", "done", "running", "stopped"].iter().position(|state| it["state"] == *state);
    if rank(report) > rank(sum) {
        (sum["state"], sum["step"]) = (report["state"].clone(), report["step"].clone());
    }
    // Only a shard with a primary in the region fails over.
    sum["detected_ms"] = json!(sum["detected_ms"].as_u64().max(report["detected_ms"].as_u64()));
    highest(sum, report, &["ended_ms", "away_ms", "rerouted_ms", "dns_moved_ms", "returned_ms"]);
    append(sum, report, "missed");
    join(sum, report, ("tables", "table"), |sum, table| {
        add_numbers(sum, table, &["writes", "refused", "unknown", "lost", "reads", "stale_reads"]);
        highest(sum, table, &["first_write_ms", "longest_pause_ms"]);
        all(sum, table, "is_back");
    });
    match sum["failed_commands"].as_object_mut().zip(report["failed_commands"].as_object()) {
        Some((counts, more)) => more.iter().for_each(|(table, count)| {
            let total: u64 = counts.get(table).into_iter().chain([count]).filter_map(Value::as_u64).sum();
            counts.insert(table.clone(), json!(total));
        }),
        None => sum["failed_commands"] = Value::Null,
    }
    let (at_risk, more) = (&mut sum["would_have_lost"], &report["would_have_lost"]);
    all(at_risk, more, "known");
    add_unreplicated(at_risk, more);
    join(at_risk, more, ("tables", "table"), |sum, table| {
        add_unreplicated(sum, table);
        add_numbers(sum, table, &["keys"]);
    });
}

fn add_unreplicated(sum: &mut Value, other: &Value) {
    add_numbers(sum, other, &["writes"]);
    sum["oldest_ms"] = json!([&*sum, other].iter().filter_map(|it| it["oldest_ms"].as_u64()).min());
}

/// If one number is unknown, so is the highest.
fn highest(sum: &mut Value, other: &Value, names: &[&str]) {
    for name in names {
        sum[name] = json!(sum[name].as_u64().zip(other[name].as_u64()).map(|(a, b)| a.max(b)));
    }
}
