//! Gives a spare its role: a node id in a shard, a certificate for it, and the settings that it lacks.

use std::sync::Arc;

use lc_catalogue::RestorePlan;
use lc_catalogue::growth::Spare;
use lc_policy::Shard;

use super::orders::{self, Order};
use super::probes::{self, ShardState};
use super::signer::{Signer, Subject};
use super::standby::Role;
use crate::Node;
use crate::admin::{Refusal, RefusalKind};

/// The place of a spare.
pub(crate) enum Seat {
    /// A further node of the shard with this number.
    Join(u16),
    /// The first node of a shard.
    Found(Shard),
}

/// Assigns a spare unless it has a role, and returns its node id. With `restore`, it restores its records before it
/// starts. Safe to cancel and to repeat.
pub(crate) async fn assign(
    node: &Arc<Node>,
    spare: &Spare,
    seat: Seat,
    restore: Option<&RestorePlan>,
) -> Result<u16, Refusal> {
    let probe = probes::probe(node, &spare.address).await?;
    if !probe.is_idle() {
        return Ok(probe.node_id);
    }
    // A spare that restores is its shard's first node in its region.
    let model = match seat {
        Seat::Join(number) if restore.is_none() => number,
        _ => 0,
    };
    let nodes = ShardState::responding(node, model).await;
    let settings = nodes.settings_in(&spare.region);
    // The model may have failed since the operation was planned, and a role cannot be changed.
    if restore.is_none() && !nodes.has_region(&spare.region) {
        let text = format!("no node of shard {model} responds in {}", spare.region);
        return Err(Refusal::new(RefusalKind::Unreachable, text));
    }
    if let Some(plan) = restore.filter(|plan| settings.archive.is_none() && plan.details.is_null())
        && plan.regions.iter().take(plan.sources).any(|region| *region == spare.region)
    {
        let order = Order::FindArchive { archive: None, plan: Box::new(plan.clone()) };
        if let Some(why) = orders::send::<Option<String>>(node, &spare.address, order).await? {
            return Err(Refusal::conflict(format!("waiting for the [archive] of shard 0 in {}: {why}", spare.region)));
        }
    }
    let csr = orders::send(node, &spare.address, Order::Offer(settings.clone())).await?;
    let signer = Signer::find(node).await?;
    let recorded_in = if let Seat::Join(number) = seat { number } else { 0 };
    let (node_id, shard, mut peers): (u16, Option<Shard>, Vec<lc_catalogue::ShardNode>) = match seat {
        Seat::Join(number) => orders::to_shard(node, number, Order::Admit(probe.claim)).await?,
        Seat::Found(shard) => (1, Some(shard), Vec::new()),
    };
    peers.retain(|peer| peer.id != node_id);
    let host = crate::admin::host_of_spare(node, &spare.address);
    let certificate = signer.sign(recorded_in, Subject { csr, region: spare.region.clone(), node_id, host }).await?;
    // A node that copies its records learns its shard from the catalogue.
    let shard = shard.filter(|_| peers.is_empty() || restore.is_some());
    let seeds = probes::nodes_of(node, 0).into_iter().map(|seed| seed.address).collect();
    let certificate = certificate + &signer.certificates.authority;
    let restore = restore.map(|plan| serde_json::json!(plan));
    let role = Role { node_id, certificate, peers, shard, seeds, settings, restore };
    orders::send(node, &spare.address, Order::Assign(Box::new(role))).await.map(|()| node_id)
}
