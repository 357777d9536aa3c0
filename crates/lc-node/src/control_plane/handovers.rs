//! Hands the node's tables over before it stops. The duty `Handovers` proposes the steps.

use std::time::Duration;

use lc_core::NodeId;

use crate::Node;

impl Node {
    /// Begins an orderly stop: hands this node's tables to other nodes, within 6 s, and lets them continue without it, within 3 s more. Clients are served meanwhile. If the future is dropped, the handover
    /// continues until the node stops.
    pub async fn hand_over(&self) {
        self.member.write().begin_stop();
        self.activity.stir(self.now());
        if self.is_primary() {
            self.hand_tables_over().await;
        }
        // One of two voters must also lose its vote, or the other one could not change the catalogue.
        let me = self.config.node_id;
        let has_left = || {
            let is_needed = self.member.read().is_needed_while_stopping(self.now());
            let keeps_vote = self.control_plane.catalogue().has_vote(NodeId(me));
            let status = self.control_plane.status();
            !is_needed && (keeps_vote || !status.voters.contains(&me) && status.applied == status.last_index)
        };
        self.poll(LEAVE_WITHIN, has_left).await;
    }

    async fn hand_tables_over(&self) {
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
            tokio::time::sleep(PAUSE).await;
        }
    }
}

const PAUSE: Duration = Duration::from_millis(10);
/// A handover takes two decisions of the catalogue, about a second between continents.
const HAND_OVER_WITHIN: Duration = Duration::from_secs(5);
/// One change of the catalogue, and two of its voters.
const LEAVE_WITHIN: Duration = Duration::from_secs(3);
/// Longer than the largest round trip.
const SPREADS_WITHIN: Duration = Duration::from_millis(500);
const DRAIN_WITHIN: Duration = Duration::from_secs(2);
