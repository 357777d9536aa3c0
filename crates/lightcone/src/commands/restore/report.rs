//! What a finished restore tells the operator.

use std::fmt::Write;

use lc_node::{BEGINS_CLUSTER, Restored};
use serde_json::{Value, json};

use super::from_archive::Selection;
use super::{Outcome, has_founder_in, is_first_node};
use crate::Error;
use crate::cli::RestoreOptions;
use crate::output::contents::contents;
use crate::output::utc::utc;

/// What the operator should know about a restore from an archive.
pub(super) fn notes(plan: &Selection, &Outcome { ref restored, complete_ms, .. }: &Outcome) -> String {
    let mut notes = String::new();
    if complete_ms < Some(plan.time_ms) {
        let since = complete_ms.map_or(String::new(), |ms| format!(" after {} UTC", utc(ms)));
        // Writing to a String cannot fail, here and below.
        let _ = writeln!(notes, "warning: this archive may lack writes that other nodes accepted{since}");
    }
    if let Some(late_ms) = plan.late_definitions_ms {
        let why = "because the archive has no upload in between; pass an earlier time for the earlier ones";
        let _ = writeln!(notes, "warning: tables, users and services are those of {} UTC, {why}", utc(late_ms));
    }
    if restored.discarded > 0 {
        let _ = writeln!(notes, "left out {} writes that a failover discarded", restored.discarded);
    }
    notes
}

/// Names the other shards' entries that rely on lost ones.
pub(super) fn describe_divided(
    entries: Result<std::collections::BTreeSet<(u64, u16, lc_core::Dot)>, Error>,
) -> Vec<String> {
    let describe = |(ms, shard, dot)| {
        format!("this archive lacks part of the transaction in entry {dot} of shard {shard} at {} UTC", utc(ms))
    };
    match entries {
        Ok(all) => all.into_iter().map(describe).collect(),
        Err(error) => vec![format!("cannot check the transactions across shards: {error}")],
    }
}

/// Refuses a restore that divides transactions across shards, or warns if that is allowed.
pub(super) fn note_division(reasons: &[String], is_allowed: bool) -> Result<(), Error> {
    if let Some(why) = reasons.first().filter(|_| !is_allowed) {
        return Err(Error::Usage(format!(
            "nothing was restored: {why}; restore all shards to one time, or pass --allow-partial-transactions"
        )));
    }
    reasons.iter().for_each(|why| eprintln!("warning: {why}"));
    Ok(())
}

/// Says what the node will wait for before it accepts all writes. A script that uses `--json` shows this too.
fn warn_of_waits(node: &lc_node::Config, begins_cluster: bool, awaited: &[String]) {
    if is_first_node(node) && !begins_cluster {
        eprintln!(
            "warning: this node accepts no writes until the other nodes of its cluster connect to it; if none is left, \
             move its data directory away and restore it again with --new-cluster"
        );
    } else if awaited.iter().any(|region| !has_founder_in(node, region)) && (begins_cluster || !node.joined) {
        eprintln!(
            "warning: tables with a home accept no writes until these regions have joined: {}; to do without them, \
             restore with --wait-for none, or run `lightcone region remove` for each",
            awaited.join(", ")
        );
    }
}

/// The output, as text with `notes` or as JSON with `details`.
pub(super) fn report(
    node: &lc_node::Config,
    Outcome { restored, declared: lc_backup::Plan { restricted, setup, .. }, .. }: &Outcome,
    options: &RestoreOptions,
    mut details: Value,
    notes: &str,
) -> String {
    let Restored { keys, vector, digest, incarnation, left_out, has_ledger, awaited, .. } = restored;
    let data_dir = node.data_dir.display().to_string();
    let begins_cluster = node.data_dir.join(BEGINS_CLUSTER).exists();
    warn_of_waits(node, begins_cluster, awaited);
    for region in &restored.locking {
        eprintln!(
            "warning: transactions across shards have locked keys whose home is {region}, which is left out; to unlock \
             them, join a node of {region} to each shard, and then run `lightcone region remove {region}`"
        );
    }
    if options.json {
        if restored.erased > 0 {
            details["erased"] = restored.erased.into();
        }
        let shared = json!({
            "data_dir": data_dir, "cluster": node.cluster, "region": node.region, "node": node.node_id,
            "incarnation": incarnation, "keys": keys, "digest": digest, "vector": vector, "left_out": left_out,
            "ledger_left_out": !has_ledger, "restrictions_kept": restricted, "awaited_regions": awaited,
        });
        shared.as_object().into_iter().flatten().for_each(|(name, value)| details[name] = value.clone());
        return format!("{details}\n");
    }
    let contents = contents(*keys, Some(setup));
    let mut text =
        format!("restored {data_dir}: {contents} at version vector {}, digest {digest}\n{notes}", json!(vector));
    if !left_out.is_empty() {
        let why = "not named by --table, not placed in this region, or not in the backup";
        let _ = writeln!(text, "tables without records here ({why}): {}", left_out.join(", "));
    }
    if restored.erased > 0 {
        let _ = writeln!(text, "erased records and rows that were left out: {}", restored.erased);
    }
    if !has_ledger {
        text.push_str("also left out: the conflict ledger (`lightcone conflicts` starts empty)\n");
    }
    if !restricted.is_empty() {
        let undo = "--roll-back restrictions would restore the earlier ones";
        let _ = writeln!(
            text,
            "tables that were restricted since have their latest dials ({undo}): {}",
            restricted.join(", ")
        );
    }
    let _ = writeln!(text, "next: start node {} of {}. It declares the backup's tables", node.node_id, node.cluster);
    if begins_cluster {
        text.push_str("it begins a new cluster: stop all old nodes first, and add the others with `lightcone join`\n");
    }
    text
}
