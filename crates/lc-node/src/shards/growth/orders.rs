//! The requests that operations send over shard links, and what a running node does for them. Each is safe to repeat.

use std::collections::BTreeMap;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use lc_api::splits::NewSplit;
use lc_catalogue::Outcome;
use lc_catalogue::growth::{GrowthChange, SpareClaim};
use lc_policy::SlotSet;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::probes::{self, Probe};
use super::standby::{Role, Settings};
use super::{propose, signer, weights};
use crate::Node;
use crate::admin::{Refusal, RefusalKind};
use crate::shards::requests::Request;
use crate::shards::slot_moves;

/// `docs/formats/shard-link.md` lists the responses.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) enum Order {
    Probe,
    /// For a spare: checks that it can use these settings, and returns its certificate request.
    Offer(Settings),
    /// For a spare.
    Assign(Box<Role>),
    /// For a spare: returns why it could not restore the plan's shard with these archive settings.
    FindArchive {
        archive: Option<Value>,
        plan: Box<lc_catalogue::RestorePlan>,
    },
    /// For a spare: compares the archive of the plan's lost shard with those of the other shards. Needs level 15.
    FindDivided {
        archive: Option<Value>,
        plan: Box<lc_catalogue::RestorePlan>,
        /// The lost shard's writes in other regions' archives.
        archived: BTreeMap<u16, u64>,
    },
    /// For a spare that has restored its records: lets it start as a node.
    Start,
    /// For a spare: ends its restore for good.
    CancelRestore,
    /// Returns the certificates of the CA whose key the receiver has.
    Authority,
    /// Refused unless the receiver's catalogue justifies this certificate.
    Confirm {
        subject: signer::Subject,
        is_sender: bool,
    },
    /// Refuses the inner order unless the receiver is still in this shard.
    InShard(u16, Box<Order>),
    PlanSplit(Vec<SpareClaim>),
    Admit(SpareClaim),
    /// Removes the nodes at these addresses.
    Expel(Vec<String>),
    Split(Vec<u16>),
    Reserve {
        number: u16,
        by: u16,
    },
    CheckMove {
        to: u16,
        slots: SlotSet,
    },
    Move {
        to: u16,
        slots: SlotSet,
        pause_ms_max: u64,
    },
    AbortMove,
    /// Names what the receiver has that no move takes to another shard.
    Remains,
    Forget(u16),
    /// Returns the bytes of each slot. Needs level 15.
    Weigh,
}

/// Sends an order to a node or a spare. If the future is dropped, it may still be executed.
pub(super) async fn send<T: DeserializeOwned>(node: &Arc<Node>, address: &str, order: Order) -> Result<T, Refusal> {
    let own = lc_core::NodeId(node.config.node_id);
    if node.control_plane.catalogue().node(own).is_some_and(|own| own.address == address) {
        return serde_json::from_value(obey(node, order).await?).map_err(Refusal::unavailable);
    }
    let timeout = if matches!(order, Order::Probe) { PROBE_MAX } else { ORDER_MAX };
    node.request_shard(address, &Request::Growth(order), timeout).await
}

/// Sends an order to the first node of a shard that executes it. Returns the first refusal if none does.
pub(super) async fn to_shard<T: DeserializeOwned>(node: &Arc<Node>, number: u16, order: Order) -> Result<T, Refusal> {
    let (mut nodes, mut refusals) = (probes::nodes_of(node, number), Vec::new());
    nodes.sort_by_key(|other| other.region != node.config.region);
    for other in nodes {
        match send(node, &other.address, Order::InShard(number, Box::new(order.clone()))).await {
            Ok(response) => return Ok(response),
            Err(refusal) => refusals.push(refusal),
        }
    }
    let refusal = refusals.into_iter().min_by_key(|refusal| refusal.kind == RefusalKind::Unreachable);
    Err(refusal.unwrap_or_else(|| probes::no_shard(number)))
}

/// Executes an order. The future is boxed because a split sends an order itself.
pub(crate) fn obey(
    node: &Arc<Node>,
    order: Order,
) -> Pin<Box<dyn Future<Output = Result<Value, Refusal>> + Send + '_>> {
    Box::pin(async move {
        match order {
            Order::Probe => Ok(json!(Probe::of_node(node))),
            Order::Offer(_)
            | Order::Assign(_)
            | Order::FindArchive { .. }
            | Order::FindDivided { .. }
            | Order::Start
            | Order::CancelRestore => Err(Refusal::conflict("this machine is a node already")),
            Order::Authority => signer::certificates(node).map(|it| json!(it)),
            Order::Confirm { subject, is_sender } => signer::confirm(node, &subject, is_sender).map(|()| Value::Null),
            Order::InShard(number, order) if number == node.shard_number() => obey(node, *order).await,
            Order::InShard(number, _) => Err(Refusal::unavailable(format!("this node has left shard {number}"))),
            Order::PlanSplit(spares) => {
                let planned = node.control_plane.catalogue().plan_split_onto(&spares, node.right_ms());
                planned.map(|it| json!(it)).map_err(Refusal::of_catalogue)
            }
            Order::Admit(spare) => admit(node, spare).await,
            Order::Expel(addresses) => expel(node, &addresses).await.map(|()| Value::Null),
            Order::Split(nodes) => node.split_shard(NewSplit { nodes, dry_run: false }).await.map(|_| Value::Null),
            Order::Reserve { number, by } => {
                propose(node, GrowthChange::Reserve { number, by }).await.map(|_| Value::Null)
            }
            Order::CheckMove { to, slots } => slot_moves::check(node, to, &slots).await.map(|()| Value::Null),
            Order::Move { to, slots, pause_ms_max } => {
                slot_moves::start(node, to, slots, pause_ms_max).await.map(|_| Value::Null)
            }
            Order::AbortMove => slot_moves::abort(node).await.map(|()| Value::Null),
            Order::Weigh => weights::of_node(node).await.map(|it| json!(it)),
            Order::Remains => remains(node).await.map(|it| json!(it)),
            Order::Forget(number) => propose(node, GrowthChange::Forget(number)).await.map(|_| Value::Null),
        }
    })
}

/// Returns the spare's node id, and this shard with its nodes.
async fn admit(node: &Node, spare: SpareClaim) -> Result<Value, Refusal> {
    let Outcome::Joined { node: id, .. } = propose(node, GrowthChange::Admit(spare)).await? else {
        return Err(Refusal::unavailable("unexpected catalogue response to the admission of a spare"));
    };
    Ok(json!((id.0, node.shard(), node.control_plane.catalogue().shard_nodes())))
}

async fn expel(node: &Node, addresses: &[String]) -> Result<(), Refusal> {
    for other in node.control_plane.catalogue().shard_nodes() {
        if addresses.contains(&other.address) {
            node.remove_node(other.id).await?;
        }
    }
    Ok(())
}

async fn remains(node: &Arc<Node>) -> Result<Option<&'static str>, Refusal> {
    if !node.stranded_writes(None, None, Some(1)).await?.writes.is_empty() {
        return Ok(Some("stranded writes"));
    }
    Ok(node.conflicts(None, None, 1).await?.conflicts.first().map(|_| "conflicts"))
}

const PROBE_MAX: Duration = Duration::from_secs(3);
/// Longer than a split takes to learn its outcome.
pub(super) const ORDER_MAX: Duration = Duration::from_secs(25);
