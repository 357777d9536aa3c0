//! Replaces a lost shard with its restored successor, so that the two never serve at once.
//!
//! The restored shard stays closed until every other shard has recorded its generation. From then on they refuse the
//! nodes of earlier generations, and such a node stops serving as soon as it polls one of them.

use std::collections::BTreeMap;

use lc_catalogue::{Catalogue, Change, ShardChange};
use lc_core::Level;
use serde::{Deserialize, Serialize};

use super::map::Description;
use crate::Node;

/// What a polled node says about generations. It is the default for a node of release 7458f05.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Generations {
    /// The generation of its shard.
    own: u64,
    /// Whether its shard waits for the others to record that.
    pub is_new: bool,
    /// The generations that its shard has recorded.
    recorded: BTreeMap<u16, u64>,
}

impl Generations {
    pub(super) fn of(catalogue: &Catalogue) -> Generations {
        let recorded = catalogue.sharding().map(|sharding| sharding.generations.clone()).unwrap_or_default();
        Generations { own: catalogue.generation(), is_new: catalogue.awaits_definitions(), recorded }
    }
}

/// Whether this generation of a shard has a recorded successor.
pub(super) fn is_outdated(node: &Node, number: u16, generation: u64) -> bool {
    node.shards.map.read().generations.get(&number) > Some(&generation)
}

/// Acts on the generations in a poll's response. Fails if its sender must be ignored. Safe to cancel.
pub(super) async fn review(node: &Node, description: &mut Description) -> Result<(), String> {
    let (catalogue, number, theirs) = (node.control_plane.catalogue(), description.number, &description.generations);
    let Some(sharding) = catalogue.sharding() else { return Ok(()) };
    if is_outdated(node, number, theirs.own) {
        return Err(format!("it belongs to a shard {number} that was restored elsewhere; stop it"));
    }
    if theirs.recorded.get(&sharding.shard.number) > Some(&catalogue.generation())
        && !std::mem::replace(&mut node.shards.map.write().is_replaced, true)
    {
        tracing::error!("{REPLACED}");
        node.refresh_shard(&catalogue);
    }
    // Versions begin again after a restore, so a hint about the predecessor would look newer.
    description.others.retain(|other, _| theirs.recorded.get(other) >= sharding.generations.get(other));
    if theirs.is_new && sharding.generations.get(&number) < Some(&theirs.own) && catalogue.level() >= Level::LIFECYCLE {
        let change = Change::Shard(ShardChange::Restored(number, theirs.own, description.shard.clone()));
        if let Err(refusal) = node.control_plane.propose(node.right_ms(), node.actor(), change).await {
            tracing::debug!(shard = number, %refusal, "cannot record a restored shard; retrying");
        }
    }
    Ok(())
}

/// Fails while this is a restored shard that some other shard has not recorded, or a slot lacks its one owner.
pub(super) fn check_accepted(node: &Node) -> Result<(), String> {
    let catalogue = node.control_plane.catalogue();
    let map = node.shards.map.read();
    let Some(own) = map.own.filter(|_| catalogue.awaits_definitions()) else { return Ok(()) };
    let accepts = |it: &Description| {
        it.level < Level::LIFECYCLE.0 || it.generations.recorded.get(&own) == Some(&catalogue.generation())
    };
    let has_accepted = |number: u16| map.nodes(number).filter_map(|it| map.live(number, it)).any(accepts);
    match map.shards.keys().find(|number| **number != own && !has_accepted(**number)) {
        Some(number) => {
            Err(format!("waits until shard {number} is reachable, and finds all old nodes of shard {own} gone"))
        }
        None => map.flaw().map_or(Ok(()), |flaw| Err(format!("stays closed, because {flaw}"))),
    }
}

/// The first frame of a link. It names this node's shard and generation if the peer is known to read them.
pub(super) fn put_hello(node: &Node, address: &str, out: &mut Vec<u8>) {
    let generation = node.control_plane.catalogue().generation();
    let map = node.shards.map.read();
    let level = map.contacts.get(address).and_then(|it| Some(it.description.as_ref()?.level));
    out.extend_from_slice(node.config.cluster.as_bytes());
    if let Some(number) = map.own.filter(|_| level >= Some(Level::LIFECYCLE.0)) {
        out.extend([0].into_iter().chain(number.to_le_bytes()).chain(generation.to_le_bytes()));
    }
}

/// The cluster's name, and the sender's shard and generation if it has named them.
pub(super) fn parse_hello(hello: &[u8]) -> (&[u8], Option<(u16, u64)>) {
    match hello.split_last_chunk() {
        Some(([name @ .., 0, low, high], generation)) => {
            (name, Some((u16::from_le_bytes([*low, *high]), u64::from_le_bytes(*generation))))
        }
        _ => (hello, None),
    }
}

pub(super) const REPLACED: &str =
    "this node's shard was restored on other nodes, so it serves no key; stop it for good";
