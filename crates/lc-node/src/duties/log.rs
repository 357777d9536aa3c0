//! What the log says about the proposals of duties.

use lc_catalogue::{Change, Outcome, Promotion};
use lc_policy::{CountStep, PrimaryStep};

use crate::Node;
use crate::admin::Refusal;

pub(super) fn proposal(node: &Node, change: &Change) {
    if let Change::Fence { of, .. } = change {
        tracing::warn!(
            region = node.region_of(of.0),
            node = of.0,
            "a majority considers this primary failed; fencing it until the failover is complete"
        );
    }
}

/// Clients wait during a split or a move, so their failures are worth a warning.
pub(super) fn failure(change: &Change, refusal: &Refusal) {
    match change {
        Change::Split(_) => tracing::warn!(%refusal, "cannot record this node's step of the split"),
        Change::SlotMove(_) => {
            tracing::warn!(%refusal, "cannot record this node's step of the move of slots; retrying")
        }
        _ => tracing::debug!(%refusal, ?change, "not committed to the catalogue yet"),
    }
}

/// For a proposal that has changed the catalogue.
pub(super) fn effect(node: &Node, change: &Change, outcome: &Outcome) {
    match (change, outcome) {
        (Change::Promotion(Promotion { of, .. }) | Change::Fence { of, .. }, Outcome::Promoted { tables }) => {
            let (lost, tables) = (node.region_of(of.0), tables.join(", "));
            tracing::warn!(lost, tables, "failover complete: these tables have a new primary");
        }
        (Change::Reopen { of, .. }, _) => {
            let region = node.region_of(of.0);
            tracing::info!(region, node = of.0, "the primary is reachable again; failover cancelled");
        }
        (Change::Primary(step), _) => primary_step(step),
        (Change::Arrived { table, .. }, _) => tracing::info!(
            table,
            "received the table's records; this region joins the placement once all its nodes have them"
        ),
        (Change::AlterTable { name, .. }, _) => {
            tracing::info!(table = name, "changed the dials of a table to fit the cluster");
        }
        _ => {}
    }
}

fn primary_step(step: &PrimaryStep) {
    match step {
        PrimaryStep::BeginHandover { moves, .. } => {
            for step in moves {
                tracing::info!(table = step.table, to = step.to, cause = ?step.cause, "handing over a table");
            }
        }
        PrimaryStep::FinishHandover { .. } => tracing::info!("the handover is complete"),
        PrimaryStep::Release { .. } => tracing::info!("handed over the tables whose home has moved"),
        PrimaryStep::CancelHandover { .. } => {
            tracing::warn!("the handover is cancelled: the next primary did not catch up in time");
        }
        PrimaryStep::Count(CountStep::Stop { .. }) => tracing::info!("the other nodes continue without this node"),
        PrimaryStep::Count(CountStep::Suspend { node, .. }) => {
            tracing::warn!(node, "this peer is silent or lags, so writes continue without it");
        }
        PrimaryStep::Count(CountStep::BeginReturn { .. }) => tracing::info!("this node has caught up"),
        PrimaryStep::Count(CountStep::Confirm { node, .. }) => tracing::info!(node, "this peer has every write"),
        PrimaryStep::Count(CountStep::LeaveBehind { .. }) => {}
        PrimaryStep::Report(report) => tracing::info!(
            excluded = ?report.excluded,
            can_write = report.can_write,
            "reported to the catalogue whether this node can be a primary"
        ),
    }
}
