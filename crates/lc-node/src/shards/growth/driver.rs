//! The loop in which shard 0's leader works on the running operation, and begins those of `balance=auto`.
//!
//! A round reads the step from the catalogue and the state from the nodes, so any new leader can continue.

use std::sync::Arc;
use std::time::Duration;

use lc_api::growth::NewOperation;
use lc_catalogue::growth::{Growth, GrowthChange, Operation, OperationState, Progress, Step};

use super::{adding, moving, planning, probes, propose, restoring};
use crate::Node;
use crate::admin::{Refusal, RefusalKind};

/// One round of work on the present step.
pub(crate) struct Run<'a> {
    pub node: &'a Arc<Node>,
    pub operation: &'a Operation,
}

impl Run<'_> {
    pub(crate) fn is_cancelling(&self) -> bool {
        self.operation.state == OperationState::Cancelling
    }

    /// Records the next action. This fails on a node that only believes that it leads, so call it before each change.
    pub(crate) async fn announce(&self, text: impl Into<String>) -> Result<Progress, Refusal> {
        let progress = Progress::Working(text.into());
        self.report(progress.clone()).await.map(|()| progress)
    }

    async fn report(&self, progress: Progress) -> Result<(), Refusal> {
        let (id, step) = (self.operation.id, self.operation.steps_done);
        propose(self.node, GrowthChange::Report { id, step, progress }).await.map(drop)
    }

    fn ends_with(&self, progress: &Progress) -> bool {
        match progress {
            Progress::Working(_) => false,
            Progress::Done => self.operation.steps_done + 1 >= self.operation.plan.steps.len(),
            Progress::Failed(_) | Progress::Cancelled => true,
        }
    }

    async fn work(&self, attempts: &mut moving::Attempts) -> Result<Progress, Refusal> {
        match self.operation.plan.steps.get(self.operation.steps_done) {
            Some(Step::Split { from, spares, .. }) => adding::split(self, *from, spares).await,
            Some(Step::Move { from, to, slots, max_pause_ms }) => {
                moving::transfer(self, (*from, *to), slots, *max_pause_ms, attempts).await
            }
            Some(Step::Retire { shard, discard }) => moving::retire(self, *shard, *discard).await,
            Some(Step::Restore(plan)) => restoring::restore(self, plan).await,
            None => Ok(Progress::Done),
        }
    }
}

/// Ends when the node stops.
pub(crate) async fn run(node: Arc<Node>) {
    let (mut attempts, mut backoff) = (moving::Attempts::default(), ROUND);
    let mut weighed = None;
    while !node.is_stopping() {
        let catalogue = node.control_plane.catalogue();
        let growth = catalogue.growth();
        let pause = match growth.running() {
            _ if !node.leads_catalogue() => IDLE,
            Some(operation) => {
                let has_failed = round(&Run { node: &node, operation }, &mut attempts).await;
                backoff = if has_failed { (backoff * 2).min(BACKOFF_MAX) } else { ROUND };
                backoff
            }
            None if growth.is_automatic => {
                begin_automatic(&node, growth, &mut weighed).await;
                AUTOMATIC_EVERY
            }
            None => IDLE,
        };
        let position = |growth: &Growth| growth.running().map(|it| (it.id, it.steps_done, it.state));
        node.control_plane.wait_until(pause, |now| position(now.growth()) != position(growth)).await;
    }
}

/// Returns whether an order has failed. It may have paused writes, so the next rounds come later and later.
async fn round(run: &Run<'_>, attempts: &mut moving::Attempts) -> bool {
    let outcome = run.work(attempts).await;
    let has_failed = outcome.as_ref().is_err_and(|refusal| refusal.kind != RefusalKind::Unreachable);
    let progress = outcome.unwrap_or_else(|refusal| Progress::Working(format!("waiting: {refusal}")));
    if run.ends_with(&progress) {
        wait_for_layout(run.node).await;
    }
    let recorded =
        run.node.control_plane.catalogue().growth().running().map(|it| Progress::Working(it.progress.clone()));
    if recorded.is_some_and(|recorded| recorded != progress)
        && let Err(refusal) = run.report(progress).await
    {
        tracing::debug!(%refusal, "cannot record the progress of the operation on shards; retrying");
    }
    has_failed
}

/// Waits until every node lists the operation's result. The wait is bounded: a partitioned node cannot learn it.
async fn wait_for_layout(node: &Arc<Node>) {
    let deadline = node.now() + LAYOUT_WAIT;
    while !probes::agree_on_layout(node).await && node.now() < deadline {
        tokio::time::sleep(ROUND).await;
    }
}

/// Adds all possible shards before it rebalances, so that no slot moves twice. `weighed` has the next operation's id and
/// the time at which a rebalance last had nothing to do; it reads all rows, so it is not planned often.
async fn begin_automatic(node: &Arc<Node>, growth: &Growth, weighed: &mut Option<(u64, Duration)>) {
    let stopped = growth.operations.last().filter(|last| last.state != OperationState::Done);
    if stopped.and_then(|last| last.ended_ms).is_some_and(|ms| node.right_ms().saturating_sub(ms) < REST_MS) {
        return;
    }
    let is_due = weighed.is_none_or(|(id, at)| id != growth.next_id() || node.now() >= at + WEIGH_EVERY);
    let rebalance = (is_due && node.has_other_shards()).then_some(NewOperation::Rebalance { max_pause_ms: None });
    for request in [NewOperation::Add {}].into_iter().chain(rebalance) {
        let Ok(plan) = planning::plan(node, growth, &request).await else { continue };
        if plan.steps.is_empty() {
            *weighed = Some((growth.next_id(), node.now()));
        }
        // Only an operator may accept a warning. `shard balance auto` has shown the one about scripts.
        if !plan.steps.is_empty()
            && plan.warnings.iter().all(|warning| warning == super::SCRIPTS_WARNING)
            && propose(node, GrowthChange::Begin { id: growth.next_id(), plan }).await.is_ok()
        {
            return tracing::info!(?request, "balance=auto has begun an operation on shards");
        }
    }
}

const ROUND: Duration = Duration::from_millis(250);
const LAYOUT_WAIT: Duration = Duration::from_secs(3);
const BACKOFF_MAX: Duration = Duration::from_secs(60);
const IDLE: Duration = Duration::from_secs(1);
const AUTOMATIC_EVERY: Duration = Duration::from_secs(5);
const WEIGH_EVERY: Duration = Duration::from_secs(24 * 3600);
/// After a failed or cancelled operation.
const REST_MS: u64 = 10 * 60_000;
