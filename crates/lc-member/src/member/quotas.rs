//! Runs the background work of quotas, and tells their commands which nodes are reachable. The rules are in
//! [`lc_db::quotas`].

use std::sync::Arc;

use lc_core::{NodeId, ReplicaId};
use lc_db::quotas::{Holder, QuotaContext, rebalance};
use lc_db::{Reply, Txn};

use super::Member;
use super::slices::writes::Write;

/// A member's state for quotas.
#[derive(Default)]
pub(super) struct Quotas {
    context: Arc<QuotaContext>,
    /// The list that the context has, so that an unchanged list is not written again.
    holders: Vec<Holder>,
    /// The same for the heirs.
    heirs: Vec<(ReplicaId, ReplicaId)>,
}

impl Quotas {
    pub(super) fn context(&self) -> &Arc<QuotaContext> {
        &self.context
    }

    pub(super) fn has_work(&self) -> bool {
        self.context.has_work()
    }
}

impl Member {
    /// Updates the lists of the nodes that can hold shares, and of the heirs.
    pub(super) fn update_quota_holders(&mut self) {
        if self.passes.quotas.heirs != self.tables.splits().heirs {
            self.passes.quotas.heirs.clone_from(&self.tables.splits().heirs);
            self.passes.quotas.context.set_heirs(self.passes.quotas.heirs.clone());
        }
        let latest = |node: NodeId| {
            let writers = self.replicator.applied().iter().map(|(replica, _)| replica).filter(|it| it.node() == node);
            writers.max().unwrap_or_else(|| ReplicaId::new(node, 0))
        };
        let peers = self.settings.peers.iter().filter(|peer| peer.node != self.settings.node).map(|peer| {
            let (reported, rtt) = self.replicator.link_to(peer.node);
            let replica = latest(peer.node).max(reported.unwrap_or(ReplicaId(0)));
            (replica, &peer.region, rtt.map(|rtt| rtt.as_millis() as u64), self.replicator.is_read_only(peer.node))
        });
        let nodes = peers.chain([(self.me, &self.settings.region, Some(0), self.is_read_only())]);
        if nodes.clone().eq(self
            .passes
            .quotas
            .holders
            .iter()
            .map(|it| (it.replica, &it.region, it.rtt_ms, it.is_read_only)))
        {
            return;
        }
        let holders: Vec<Holder> = nodes
            .map(|(replica, region, rtt_ms, is_read_only)| Holder {
                replica,
                region: region.clone(),
                is_local: replica == self.me,
                rtt_ms,
                is_read_only,
            })
            .collect();
        self.passes.quotas.context.set_holders(holders.clone());
        self.passes.quotas.holders = holders;
    }

    /// Rebalances queued quotas in one entry. A quota that fails is left out: its next change queues it again.
    pub(super) fn rebalance_quotas(&mut self, wall_ms: u64) {
        if !self.passes.quotas.has_work() {
            return;
        }
        // The work of one quota grows with the square of the nodes.
        let count = (KEYS_PER_TICK * 9 / self.passes.quotas.holders.len().max(3).pow(2)).max(1);
        let mut queued: Vec<_> = std::iter::from_fn(|| self.passes.quotas.context.next_quota()).take(count).collect();
        queued.retain(|(key, _)| self.check_read(&[key]).is_ok() && self.may_write_in_background(key));
        if !self.state_transfer.is_even() || self.health.executes_writes().is_err() {
            return;
        }
        let run = &mut |txn: &mut Txn<'_>| {
            for (key, refused) in &queued {
                let ops = txn.op_count();
                if let Err(error) = rebalance(txn, key, *refused)
                    && txn.op_count() > ops
                {
                    return Err(error);
                }
            }
            Ok(Reply::OK)
        };
        let _ = self.run_write(Write::bounded(wall_ms, 0), run);
    }
}

/// For three nodes.
const KEYS_PER_TICK: usize = 128;
