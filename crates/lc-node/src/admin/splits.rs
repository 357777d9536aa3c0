//! Splits this node's shard for an operator. `control_plane::split` does the work on every node, so a split continues
//! if this node fails.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use lc_api::splits::{NewSplit, ShardHalf, SplitResult};
use lc_catalogue::{Catalogue, Change, Outcome, Split, SplitChange};
use lc_core::Level;
use lc_policy::Shard;

use super::{Refusal, RefusalKind};
use crate::Node;

impl Node {
    /// Gives the upper half of this shard's slots to a new shard. If the future is dropped, the split continues.
    ///
    /// # Errors
    /// Why the shard was not split, or `Unknown` if this node has not heard the outcome in time.
    pub async fn split_shard(self: &Arc<Node>, request: NewSplit) -> Result<SplitResult, Refusal> {
        let catalogue = self.control_plane.catalogue();
        let nodes = if request.nodes.is_empty() { catalogue.newer_half() } else { request.nodes.into_iter().collect() };
        let (lowerings, lowered) = self.lowerings(|it| it.plan_split(&nodes, self.right_ms()).is_ok());
        let plan = lowered.plan_split(&nodes, self.right_ms()).map_err(Refusal::of_catalogue)?;
        if !self.reaches_level(Level::LIFECYCLE).await {
            return Err(not_split(
                "not every node is known to run this release, and earlier ones freeze bounded counters",
            ));
        }
        let shard = catalogue.shard().unwrap_or_else(Shard::whole);
        let staying = catalogue.active_nodes().map(|node| node.id.0).filter(|id| !nodes.contains(id)).collect();
        let mut result = SplitResult {
            dry_run: request.dry_run,
            kept: half(&plan.kept, staying),
            new: half(&plan.new, nodes.iter().copied().collect()),
            paused_ms: None,
        };
        if !request.dry_run {
            if !lowerings.is_empty() {
                self.wait_until_fit_for_split().await?;
                self.lower(lowerings).await?;
            }
            let reserved = crate::growth::reserve_number(self, plan.new.number).await;
            reserved.map_err(|why| not_split(&format!("shard 0 did not reserve the new shard's number ({why})")))?;
        }
        for _ in 0..ATTEMPTS_MAX {
            self.wait_until_fit_for_split().await?;
            if request.dry_run {
                return Ok(result);
            }
            if let Some((split, paused)) = self.attempt_split(shard.clone(), &nodes).await? {
                result.new.number = split.as_ref().unwrap_or(&plan).new.number;
                // The split is committed, so a node that fails now does not change the result.
                let _ = tokio::time::timeout(REACHABLE_WITHIN, wait_until_reachable(self, result.new.number)).await;
                return Ok(SplitResult { paused_ms: Some(paused.as_millis() as u64), ..result });
            }
        }
        Err(not_split("other changes of the catalogue kept interrupting it"))
    }

    /// Waits a moment for links and replication, so that writes are not paused for an attempt that must fail.
    async fn wait_until_fit_for_split(&self) -> Result<(), Refusal> {
        let until = self.now() + FIT_WITHIN;
        loop {
            let Some(why) = why_unfit_for_pause(self) else { return Ok(()) };
            if self.now() >= until {
                return Err(not_split(&why));
            }
            tokio::time::sleep(POLL).await;
        }
    }

    /// The split as last seen and the length of this node's pause; `None` if the attempt was called off early.
    async fn attempt_split(
        &self,
        shard: Shard,
        nodes: &BTreeSet<u16>,
    ) -> Result<Option<(Option<Split>, Duration)>, Refusal> {
        let begin = Change::Split(SplitChange::Begin { shard, nodes: nodes.clone() });
        let answer = self.control_plane.propose(self.right_ms(), self.actor(), begin).await?;
        let Outcome::Prepared { version } = answer.outcome else { return Ok(None) };
        let (began, mut last) = (self.now(), None);
        loop {
            let (catalogue, paused) = (self.control_plane.catalogue(), self.now().saturating_sub(began));
            match catalogue.split().filter(|split| split.version == version) {
                Some(split) => last = Some(split.clone()),
                None if catalogue.has_split(version) => {
                    self.control_plane.wait_for(catalogue.version()).await;
                    return Ok(Some((last, paused)));
                }
                None if catalogue.version() < version => {}
                None if paused < lc_duty::SplitReports::ATTEMPT_MAX / 2 => return Ok(None),
                None => return Err(not_split(&awaited(&catalogue, last.as_ref()))),
            }
            if paused >= OUTCOME_WITHIN {
                return Err(Refusal::new(
                    RefusalKind::Unknown,
                    "the split has begun, and this node has not heard its outcome; it accepts no writes until then. \
                     See `lightcone shard list` on another node",
                ));
            }
            tokio::time::sleep(POLL).await;
        }
    }
}

/// Waits until the nodes have found the new shard. Until then they refuse requests that need every shard.
async fn wait_until_reachable(node: &Arc<Node>, new: u16) {
    while node.missing_shard().is_some() || !crate::growth::is_seen_by_all(node, new).await {
        tokio::time::sleep(PROBE_PAUSE).await;
    }
}

/// Why a split or a move of slots would not get the reports of all nodes in time.
pub(crate) fn why_unfit_for_pause(node: &Node) -> Option<String> {
    let own = node.member.read().why_unfit_for_split().map(|why| (node.config.node_id, why));
    let peers = node.status().peers;
    let of_peer = peers.iter().find_map(|peer| match () {
        () if !peer.up || peer.silent_ms.is_none_or(|ms| ms > LAG_MS_MAX) => Some((peer.node_id, "is unreachable")),
        () if peer.disk_fault.is_some() => Some((peer.node_id, "cannot write to its disk")),
        () if peer.agrees == Some(false) => Some((peer.node_id, "has different records")),
        () if peer.staleness_ms.is_none_or(|ms| ms > LAG_MS_MAX) => Some((peer.node_id, "is lagging")),
        () => None,
    });
    own.or(of_peer).map(|(id, why)| format!("node {id} in {} {why}", node.region_of(id)))
}

fn half(shard: &Shard, nodes: Vec<u16>) -> ShardHalf {
    ShardHalf { number: shard.number, slots: shard.slots.to_string(), nodes }
}

/// Names the nodes whose reports a split that was called off had waited for.
fn awaited(catalogue: &Catalogue, split: Option<&Split>) -> String {
    let lacking = |has: &dyn Fn(&Split, &u16) -> bool| {
        let nodes = catalogue.active_nodes().filter(|node| split.is_none_or(|split| !has(split, &node.id.0)));
        nodes.map(|node| format!("node {} in {}", node.id.0, node.region)).collect::<Vec<_>>().join(", ")
    };
    match lacking(&|split, node| split.stopped.contains(node)) {
        nodes if nodes.is_empty() => {
            let nodes = lacking(&|split, node| split.confirmed.contains_key(node));
            format!("{nodes} did not confirm the same records as the other nodes in time")
        }
        nodes => format!("{nodes} did not answer in time, or is still catching up"),
    }
}

fn not_split(why: &str) -> Refusal {
    let text = format!("the shard was not split: {why}. A split needs every node; check `lightcone status`, and retry");
    Refusal::conflict(text)
}

const ATTEMPTS_MAX: usize = 3;
const FIT_WITHIN: Duration = Duration::from_secs(2);
/// A longer lag would use up the time of an attempt.
const LAG_MS_MAX: u64 = 1500;
const OUTCOME_WITHIN: Duration = Duration::from_secs(15);
const POLL: Duration = Duration::from_millis(10);
const PROBE_PAUSE: Duration = Duration::from_millis(50);
const REACHABLE_WITHIN: Duration = Duration::from_secs(3);
