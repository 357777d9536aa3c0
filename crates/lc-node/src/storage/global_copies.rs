//! Compares the global copies with their records in the background, and repairs those that differ.
//!
//! Writes keep a copy in step themselves. This task covers the rest: records from before a change of `global_fields`,
//! and the few concurrent writes that merge differently in the copy. Every node of a table runs it, because only a node
//! itself knows when it has stopped writing under the earlier dials.

use std::collections::BTreeSet;
use std::sync::{Arc, Weak};
use std::time::Duration;

use lc_db::{Caller, Error, Operation, Reply, Txn, View};
use lc_policy::{KeyClass, Table, Tables, owner_key};

use crate::Node;

/// Runs until the node stops.
pub(crate) async fn run(node: Weak<Node>) {
    // The tables of the last scan that repaired nothing, and when the next scan is due.
    let (mut clean, mut due_at): (Option<Arc<Tables>>, _) = (None, Duration::ZERO);
    let mut pause = INTERVAL;
    loop {
        tokio::time::sleep(pause).await;
        let Some(node) = node.upgrade().filter(|node| !node.is_stopping()) else { return };
        // Shares a wake-up with the other periodic tasks.
        pause = lc_repl::next_multiple(node.now(), INTERVAL).saturating_sub(node.now());
        let tables = node.tables();
        let is_used = uses_copies(&node, &tables);
        let is_needed = match &clean {
            Some(clean) if has_same_dials(clean, &tables) => {
                is_used && (node.now() >= due_at || !is_finished(&node, &tables))
            }
            clean => is_used || clean.as_ref().is_some_and(|it| uses_copies(&node, it)) || !is_finished(&node, &tables),
        };
        if is_needed {
            let outcome = reconcile(&node, &tables).await;
            // A repair can conflict with a concurrent write, so the next scan checks it.
            if outcome != Ok(0) {
                // An error's text may name a key.
                tracing::debug!(outcome = ?outcome.as_ref().map_err(Error::code), "the global copies will be scanned again");
                (due_at, pause) = (Duration::ZERO, RESCAN_DELAY);
                continue;
            }
            due_at = node.now() + SCAN_INTERVAL;
        }
        clean = Some(tables);
    }
}

fn held<'a>(node: &'a Node, tables: &'a Tables) -> impl Iterator<Item = &'a Arc<Table>> {
    tables.iter().filter(|table| table.is_held_in(&node.config.region))
}

fn uses_copies(node: &Node, tables: &Tables) -> bool {
    tables.has_write_rules() && held(node, tables).any(|table| !table.policy.residency.global_fields.is_empty())
}

/// The placement version also changes with a failover, which may discard a record's write but not its repair.
fn has_same_dials(one: &Tables, other: &Tables) -> bool {
    one.version == other.version || one.placement_version() == other.placement_version() && one.iter().eq(other.iter())
}

/// Whether this region has recorded the present dials of all its tables. A flush removes these records.
pub(crate) fn is_finished(node: &Node, tables: &Tables) -> bool {
    // An unreadable node is no reason to scan.
    held(node, tables).all(|table| read(node, |view| view.has_finished_copies(table, &node.config.region)) != Ok(false))
}

/// Scans all keys once, and returns the number of copies that it repaired.
async fn reconcile(node: &Node, tables: &Tables) -> Result<u64, Error> {
    let (mut from, mut repaired) = (None, 0);
    loop {
        let mut keys = BTreeSet::new();
        let step = node.census_step(false, from.as_deref(), &mut |key, _, is_record| {
            let owner = owner_key(key);
            let is_copy = KeyClass::of(key) == KeyClass::GlobalCopy;
            let table = tables.of_key(owner);
            if table.is_held_in(&node.config.region) && (is_copy || is_record && table.has_global_copy(key)) {
                keys.insert(owner.to_vec());
            }
        });
        from = step.map_err(|error| Error::Unavailable(error.to_string()))?;
        for (count, key) in keys.iter().enumerate() {
            let table = tables.of_key(key);
            if read(node, |view| view.has_stale_copy(table, key))? {
                write(node, |txn| txn.repair_global_copy(table, key))?;
                repaired += 1;
            }
            if count % KEYS_PER_PAUSE == KEYS_PER_PAUSE - 1 {
                tokio::time::sleep(PAUSE).await;
            }
        }
        let appended = node.member.read().appended();
        node.durable(appended).await?;
        if node.is_stopping() {
            return Err(Error::Unavailable("the node is stopping".to_owned()));
        }
        if from.is_none() {
            break;
        }
        tokio::time::sleep(PAUSE).await;
    }
    for table in held(node, tables) {
        write(node, |txn| txn.finish_global_copies(table, &node.config.region))?;
    }
    Ok(repaired)
}

fn read(node: &Node, test: impl Fn(&View<'_>) -> Result<bool, Error>) -> Result<bool, Error> {
    // During a state transfer a record and its copy may be at different versions. Without keys, the view reports that
    // for all keys.
    let run = &mut |view: &View<'_>| match view.beyond() {
        Some(_) => Err(Error::arriving()),
        None => test(view).map(Reply::Bool),
    };
    node.read_records(|member| member.read(node.wall_ms(), 0, &[], run)).0.map(|reply| reply == Reply::Bool(true))
}

fn write(node: &Node, change: impl Fn(&mut Txn<'_>) -> Result<(), Error>) -> Result<(), Error> {
    let operation = Operation { name: "repair global copies", keys: &[] };
    let outcome = node.write_records(Caller::unaudited(), operation, |txn| change(txn).map(|()| Reply::OK));
    node.wakeup.urgent();
    outcome.map(drop)
}

const INTERVAL: Duration = Duration::from_millis(500);
/// Longer than a round trip, so that concurrent writes have arrived.
const RESCAN_DELAY: Duration = Duration::from_secs(2);
const SCAN_INTERVAL: Duration = Duration::from_secs(600);
/// Clients get the member's lock during the pauses.
const PAUSE: Duration = Duration::from_millis(1);
const KEYS_PER_PAUSE: usize = 100;
