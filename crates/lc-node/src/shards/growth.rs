//! Adds, rebalances and removes shards. `docs/internals/growth.md` explains the design.
//!
//! A node of shard 0 checks a request and records its steps (`planning`, `balance`). Shard 0's leader carries them out
//! (`driver`, `adding`, `moving`): it compares the state of the nodes (`probes`) with the step, and sends them `orders`.
//! A spare gets its role from the leader (`spares`), and listens for it until then (`standby`).

mod adding;
mod balance;
pub(super) mod driver;
mod moving;
pub(super) mod orders;
mod planning;
pub(super) mod probes;
mod restoring;
pub(crate) mod signer;
pub(super) mod spares;
pub mod standby;
pub(super) mod weights;

use std::sync::Arc;

use lc_api::growth as api;
use lc_catalogue::growth::{GrowthChange, Operation, OperationState, Step};
use lc_catalogue::{Change, Outcome};
use lc_core::Level;

pub(crate) use self::adding::is_seen_by_all;
use self::orders::Order;
use crate::Node;
use crate::admin::Refusal;

/// The warning before a cluster gets its second shard. Nodes do not record the scripts that would break this rule.
pub const SCRIPTS_WARNING: &str = "with several shards, scripts and functions must declare their keys in KEYS; \
    any other key fails with CROSSSLOT unless it is in the one slot of the declared keys";

/// The spares and the latest operations. Like all requests here, it needs a node of shard 0.
pub async fn status(node: &Arc<Node>) -> api::Growth {
    let catalogue = node.control_plane.catalogue();
    let growth = catalogue.growth();
    let probes = probes::of_spares(node, growth.idle_spares()).await;
    let spares = growth.spares.iter().map(|spare| {
        let (state, zone, trouble) = match probes.iter().find(|(probed, _)| probed == spare).map(|(_, probe)| probe) {
            Some(Ok(probe)) if probe.is_idle() => ("idle", Some(probe.claim.zone.clone()), None),
            Some(Ok(probe)) => ("assigned", None, probe.trouble.clone()),
            Some(Err(refusal)) => ("unreachable", None, Some(refusal.text.clone())),
            None => ("assigned", None, None),
        };
        let (address, region, zone) = (spare.address.clone(), spare.region.clone(), zone.filter(|it| !it.is_empty()));
        api::Spare { address, region, zone, state: state.to_owned(), trouble }
    });
    let mut operations = growth.operations.iter().rev().map(shown);
    api::Growth {
        balance: if growth.is_automatic { "auto" } else { "manual" }.to_owned(),
        spares: spares.collect(),
        operation: operations.next(),
        earlier: operations.collect(),
    }
}

/// Checks an operation, and begins it unless this is a dry run. If the future is dropped, it may still begin.
pub async fn begin(node: &Arc<Node>, request: &api::NewOperation, dry_run: bool) -> Result<api::Operation, Refusal> {
    let catalogue = node.control_plane.catalogue();
    let (id, plan) = (catalogue.growth().next_id(), planning::plan(node, catalogue.growth(), request).await?);
    let operation = shown(&Operation::new(id, plan.clone(), node.right_ms()));
    if dry_run {
        return Ok(api::Operation { state: "planned".to_owned(), ..operation });
    }
    propose(node, GrowthChange::Begin { id, plan }).await.map(|_| operation)
}

/// Asks the leader to end the running operation.
pub async fn cancel(node: &Arc<Node>) -> Result<api::Operation, Refusal> {
    let running = node.control_plane.catalogue().growth().running().cloned();
    let running = running.ok_or_else(|| Refusal::not_found("no operation on shards is running"))?;
    propose(node, GrowthChange::Cancel(running.id)).await?;
    Ok(shown(&Operation { state: OperationState::Cancelling, ..running }))
}

/// Sets `balance`.
pub async fn configure(node: &Arc<Node>, settings: &api::GrowthSettings) -> Result<api::Growth, Refusal> {
    if !["auto", "manual"].contains(&settings.balance.as_str()) {
        return Err(Refusal::invalid("balance: must be manual or auto"));
    }
    propose(node, GrowthChange::Automatic(settings.balance == "auto")).await?;
    Ok(status(node).await)
}

/// Forgets the spare with this link address.
pub async fn remove_spare(node: &Arc<Node>, address: String) -> Result<api::Growth, Refusal> {
    if node.control_plane.catalogue().growth().spares.iter().all(|spare| spare.address != address) {
        return Err(Refusal::not_found(format!("there is no spare {address}; see `lightcone shard status`")));
    }
    propose(node, GrowthChange::RemoveSpare { address }).await?;
    Ok(status(node).await)
}

/// Tells the node of the server's settings that concern the spares of its region.
pub fn set_server_settings(node: &Node, archive: Option<serde_json::Value>, has_sql_listener: bool) {
    let _ = node.shards.server_settings.set((archive, has_sql_listener));
}

/// Reserves the number of the shard that this one is about to split off.
pub(crate) async fn reserve_number(node: &Arc<Node>, number: u16) -> Result<(), Refusal> {
    // Before shard 0 is upgraded no slot has moved, so the numbers differ without a reservation.
    let level = node.list_shards().shards.first().and_then(|first| first.level);
    if !node.has_other_shards() || level.is_some_and(|level| level < Level::LIFECYCLE.0) {
        return Ok(());
    }
    orders::to_shard(node, 0, Order::Reserve { number, by: node.shard_number() }).await
}

/// Why `balance=auto` has stopped.
pub(super) fn trouble(node: &Node) -> Option<String> {
    let catalogue = node.control_plane.catalogue();
    let last = catalogue.growth().operations.last().filter(|_| catalogue.growth().is_automatic)?;
    (last.state == OperationState::Failed).then(|| format!("shard {} has failed: {}", last.plan.kind, last.progress))
}

/// Whether this node accepts shard links. With spares it does so before shards are enabled, so that `shard add` can
/// check every node first.
pub(crate) fn needs_links(node: &Node) -> bool {
    node.shards.ownership() != lc_db::Ownership::Unsharded || !node.control_plane.catalogue().growth().spares.is_empty()
}

/// Changes this shard's catalogue.
pub(crate) async fn propose(node: &Node, change: GrowthChange) -> Result<Outcome, Refusal> {
    check_level(node).await?;
    Ok(node.change_catalogue(Change::Growth(change)).await?.outcome)
}

async fn check_level(node: &Node) -> Result<(), Refusal> {
    match node.reaches_level(Level::LIFECYCLE).await {
        true => Ok(()),
        false => Err(Refusal::conflict("not every node is known to run this release; finish the upgrade first")),
    }
}

fn shown(operation: &Operation) -> api::Operation {
    let step = |step: &Step| {
        let (from, to, slots) = match step {
            Step::Split { from, new, .. } => (Some(*from), Some(new.number), Some(&new.slots)),
            Step::Move { from, to, slots, .. } => (Some(*from), Some(*to), Some(slots)),
            Step::Restore(_) => (None, None, None),
            Step::Retire { shard, .. } => (Some(*shard), None, None),
        };
        api::Step { text: step.to_string(), from, to, slots: slots.map(ToString::to_string) }
    };
    let state = match operation.state {
        OperationState::Running => "running",
        OperationState::Cancelling => "cancelling",
        OperationState::Done => "done",
        OperationState::Failed => "failed",
        OperationState::Cancelled => "cancelled",
    };
    api::Operation {
        id: operation.id,
        kind: operation.plan.kind.clone(),
        state: state.to_owned(),
        started_ms: operation.started_ms,
        ended_ms: operation.ended_ms,
        steps: operation.plan.steps.iter().map(step).collect(),
        steps_done: operation.steps_done,
        progress: operation.progress.clone(),
        warnings: operation.plan.warnings.clone(),
    }
}
