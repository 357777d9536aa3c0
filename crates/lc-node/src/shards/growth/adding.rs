//! The step that adds a shard: spares join a shard, copy its records, and are split off.

use std::sync::Arc;

use lc_catalogue::growth::{GrowthChange, Progress, Spare};

use super::driver::Run;
use super::orders::{self, Order};
use super::probes::{self, Probe, ShardState};
use super::propose;
use super::spares::{Seat, assign};
use crate::Node;
use crate::admin::Refusal;

type Probed = (Spare, Result<Probe, Refusal>);

pub(super) async fn split(run: &Run<'_>, from: u16, addresses: &[String]) -> Result<Progress, Refusal> {
    let (node, mut spares) = (run.node, run.node.control_plane.catalogue().growth().spares.clone());
    spares.retain(|spare| addresses.contains(&spare.address));
    let spares = probes::of_spares(node, spares.iter()).await;
    let has_spare = |number: u16| probes::nodes_of(node, number).iter().any(|it| addresses.contains(&it.address));
    let new = node.shard_numbers().into_iter().find(|number| *number != from && has_spare(*number));
    if let Some(new) = new
        && (run.is_cancelling() || is_seen_by_all(node, new).await)
    {
        return Ok(Progress::Done);
    }
    if new.is_some()
        || spares.iter().any(|(_, it)| it.as_ref().is_ok_and(|it| it.version > 0 && it.number() != Some(from)))
    {
        return Ok(Progress::Working("waiting until all nodes reach the new shard".to_owned()));
    }
    if run.is_cancelling() {
        return undo(run, from, addresses, spares).await;
    }
    if spares.iter().any(|(_, probe)| probe.as_ref().is_ok_and(Probe::is_idle)) {
        return join(run, from, &spares).await;
    }
    let (mut ids, mut trouble) = (Vec::new(), None);
    for (spare, probe) in spares {
        match probe {
            Ok(probe) if !probe.is_spare => {
                ids.push(probe.node_id);
                trouble = trouble.or(probe.trouble);
            }
            _ => return Ok(Progress::Working(format!("waiting for {} in {} to start", spare.address, spare.region))),
        }
    }
    let source = ShardState::of(node, from).await?;
    if let Some(why) = source.trouble().or(trouble) {
        return Ok(Progress::Working(copying(&source, &ids).unwrap_or(why)));
    }
    let progress = run.announce(format!("splitting shard {from}")).await?;
    let order = Order::InShard(from, Box::new(Order::Split(ids)));
    orders::send(node, &source.newest().claim.address, order).await.map(|()| progress)
}

/// Whether the responding nodes know of the new shard, so that the next command can use it.
pub(crate) async fn is_seen_by_all(node: &Arc<Node>, new: u16) -> bool {
    for number in node.shard_numbers() {
        let mut probes = probes::of_shard(node, number).await.into_iter().filter_map(|(_, probe)| probe.ok());
        if !probes.all(|probe| probe.sees.contains(if number == new { &0 } else { &new })) {
            return false;
        }
    }
    true
}

async fn join(run: &Run<'_>, from: u16, spares: &[Probed]) -> Result<Progress, Refusal> {
    let progress = run.announce(format!("joining the spares to shard {from}")).await?;
    run.node.enable_shards().await?;
    for (spare, probe) in spares {
        if probe.is_ok() {
            assign(run.node, spare, Seat::Join(from), None).await?;
        }
    }
    Ok(progress)
}

/// How far the slowest new node is, in steps of 5 %, because each new text is a change of the catalogue.
fn copying(source: &ShardState, new: &[u16]) -> Option<String> {
    let percent = |probe: &Probe| {
        let near = source.0.iter().filter(|other| other.claim.region == probe.claim.region);
        Some((probe.keys * 20).checked_div(near.map(|other| other.keys).max()?)? * 5)
    };
    let slowest = source.0.iter().filter(|probe| new.contains(&probe.node_id)).filter_map(percent).min()?;
    (slowest < 95).then(|| format!("copying records to the new nodes: {slowest} %"))
}

/// Removes the new nodes again. They have records and an id, so they cannot go back to being spares.
async fn undo(run: &Run<'_>, from: u16, addresses: &[String], spares: Vec<Probed>) -> Result<Progress, Refusal> {
    run.announce(format!("removing the new nodes from shard {from}")).await?;
    orders::to_shard::<()>(run.node, from, Order::Expel(addresses.to_vec())).await?;
    for (Spare { address, .. }, probe) in spares {
        if !probe.is_ok_and(|probe| probe.is_idle()) {
            propose(run.node, GrowthChange::RemoveSpare { address }).await?;
        }
    }
    Ok(Progress::Cancelled)
}
