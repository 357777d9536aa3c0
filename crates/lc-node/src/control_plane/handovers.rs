//! Proposes the member's handovers and reports to the catalogue, and hands the node's tables over before it stops.

use std::sync::Arc;
use std::time::Duration;

use lc_catalogue::Change;
use lc_policy::PrimaryStep;

use crate::Node;

/// Runs until the node stops. A step is proposed again while the catalogue does not show it.
pub(super) async fn follow(node: Arc<Node>) {
    let mut published = node.control_plane.published.clone();
    let mut report_from = Duration::ZERO;
    while !node.is_stopping() {
        if !node.tables().needs_leases() {
            node.next_tick_or(REST, published.changed()).await;
        }
        let steps = node.member.write().primary_steps(node.now());
        for step in steps {
            let is_report = matches!(step, PrimaryStep::Report(_));
            if is_report && node.now() < report_from {
                continue;
            }
            // A report that has no effect would be proposed again at once.
            if !propose(&node, step).await && is_report {
                report_from = node.now() + REST;
            }
        }
        let is_handing_over = !node.tables().homes().handovers.is_empty();
        node.activity.next_poll(node.now(), if is_handing_over { PAUSE_IN_HANDOVER } else { PAUSE }).await;
    }
}

/// Returns whether the step changed the catalogue.
async fn propose(node: &Node, step: PrimaryStep) -> bool {
    let answer = match node.change_catalogue(Change::Primary(step.clone())).await {
        Ok(answer) => answer,
        Err(refusal) => {
            tracing::debug!(%refusal, ?step, "not committed to the catalogue yet");
            return false;
        }
    };
    match step {
        _ if !answer.changed => {}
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
        PrimaryStep::Report(report) => {
            tracing::info!(excluded = ?report.excluded, can_write = report.can_write, "reported to the catalogue whether this node can be a primary");
        }
    }
    answer.changed
}

impl Node {
    /// Begins an orderly stop: hands this node's tables to other nodes, within 6 s. Clients are served meanwhile. If the future is dropped, the handover
    /// continues until the node stops.
    pub async fn hand_over(&self) {
        self.member.write().begin_stop();
        self.activity.stir(self.now());
        if !self.is_primary() {
            return;
        }
        let version = self.tables().version;
        self.poll(HAND_OVER_WITHIN, || !self.member.read().has_tables_to_hand_over(self.now())).await;
        if self.tables().version != version {
            // A peer that has not seen the new catalogue yet may still forward a write here, and needs the answer that it was not executed.
            tokio::time::sleep(SPREADS_WITHIN).await;
        }
        let kept: Vec<String> = self.member.read().primary_tables().map(|table| table.name.clone()).collect();
        if !kept.is_empty() {
            tracing::warn!(tables = kept.join(", "), "this node stops as the primary of these tables");
        }
    }

    /// Refuses further writes and waits up to 2 s until reachable peers have this node's entries, so that a failover after the stop discards none. Safe to drop.
    pub async fn drain(&self) {
        if self.is_primary() {
            self.member.write().refuse_clients(Some("it is stopping; connect to another node".to_owned()));
            self.poll(DRAIN_WITHIN, || self.member.read().is_drained(self.now())).await;
        }
    }

    fn is_primary(&self) -> bool {
        let member = self.member.read();
        member.primary_tables().chain(member.released_tables()).next().is_some()
    }

    async fn poll(&self, timeout: Duration, is_done: impl Fn() -> bool) {
        let until = self.now() + timeout;
        while !is_done() && self.now() < until {
            tokio::time::sleep(PAUSE_IN_HANDOVER).await;
        }
    }
}

const PAUSE: Duration = Duration::from_millis(100);
/// Writes wait during a handover.
const PAUSE_IN_HANDOVER: Duration = Duration::from_millis(10);
const REST: Duration = Duration::from_millis(500);
/// A handover takes two decisions of the catalogue, about a second between continents.
const HAND_OVER_WITHIN: Duration = Duration::from_secs(5);
/// Longer than the largest round trip.
const SPREADS_WITHIN: Duration = Duration::from_millis(500);
const DRAIN_WITHIN: Duration = Duration::from_secs(2);
