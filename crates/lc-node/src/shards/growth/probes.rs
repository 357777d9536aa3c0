//! The present state of nodes and spares, as they report it. Operations act on this, and never on the map's hints.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use lc_catalogue::growth::{Spare, SpareClaim};
use lc_catalogue::{Coordinates, ShardNode};
use lc_core::Level;
use lc_policy::{Shard, SlotMove, SlotSet};
use serde::{Deserialize, Serialize};

use super::orders::{self, Order};
use super::standby::Settings;
use crate::admin::{Refusal, RefusalKind};
use crate::{Config, Node, task};

/// The response to [`Order::Probe`].
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Probe {
    /// [`Spare::NODE_ID`] until a spare has its role.
    pub node_id: u16,
    /// False once the node runs.
    pub is_spare: bool,
    /// Whether a spare waits for [`Order::Start`].
    pub is_restored: bool,
    pub claim: SpareClaim,
    /// Why a spare cannot start, or why a node's shard cannot pause its writes now.
    pub trouble: Option<String>,
    /// The format level of a node's shard, or the newest one that a spare reads.
    pub level: u32,
    pub has_authority: bool,
    pub settings: Settings,
    pub shard: Option<Shard>,
    /// The version of the node's catalogue.
    pub version: u64,
    pub is_removed: bool,
    /// The other shards that the node has stored, and reaches.
    pub sees: Vec<u16>,
    /// The slots of each shard in the node's map. Older releases omit it.
    pub layout: Option<BTreeMap<u16, SlotSet>>,
    /// Whether the catalogue has registered the node, and accepted its backup if it was restored.
    pub has_started: bool,
    pub keys: u64,
    pub bytes: u64,
    pub running_move: Option<SlotMove>,
    /// Why the last move with each other shard was aborted, if it was.
    pub aborts: BTreeMap<u16, String>,
    /// Recent commands that a second shard would refuse.
    pub cross_slot: Vec<String>,
    /// Whether a change feed still reads this shard here.
    pub has_feeds: bool,
    /// Whether the journal is kept for a change feed that has not read this shard here since its slots last changed.
    pub has_stopped_feed: bool,
    /// Whether a change feed has read this shard here since then.
    pub has_passed_feed: bool,
    /// Whether an erasure has yet to delete its keys.
    pub is_erasing: bool,
    /// The ids of the unfinished erasures.
    pub erasures: Vec<u64>,
}

impl Probe {
    pub(super) fn of_config(config: &Config) -> Probe {
        let place = config.latitude.zip(config.longitude);
        let claim = SpareClaim {
            address: config.link.advertised().to_string(),
            region: config.region.clone(),
            zone: config.zone.clone(),
            coordinates: place.and_then(|(latitude, longitude)| Coordinates::of_degrees(latitude, longitude)),
            jurisdictions: config.jurisdictions.iter().cloned().collect(),
        };
        Probe { node_id: config.node_id, claim, level: Level::NEWEST.0, ..Probe::default() }
    }

    pub(super) fn of_node(node: &Node) -> Probe {
        let (catalogue, status) = (node.control_plane.catalogue(), node.status());
        let aborts = catalogue.slot_moves().ended.iter().filter_map(|(peer, ended)| match &ended.outcome {
            Some(lc_policy::MoveOutcome::Aborted(why)) => Some((*peer, why.clone())),
            _ => None,
        });
        let others = catalogue.sharding().into_iter().flat_map(|sharding| sharding.others.keys().copied());
        let feed_used_ms = node.feeds.used_ms.load(std::sync::atomic::Ordering::Relaxed);
        let feed_kept_until_ms = feed_used_ms.saturating_add(node.config.changes_retain_s.saturating_mul(1000));
        let moved_ms = catalogue.slot_history().last().map_or(0, |(at_ms, _)| *at_ms);
        let (archive, has_sql_listener) = node.shards.server_settings.get().cloned().unwrap_or_default();
        let (is_encrypted, has_bucket) = (node.config.keys.is_some(), node.config.bucket.is_some());
        let layout = node.shards.map.read().shards.iter().map(|(number, it)| (*number, it.slots.clone())).collect();
        Probe {
            trouble: crate::admin::why_unfit_for_pause(node),
            level: catalogue.level().0,
            has_authority: node.config.authority_key_file.as_ref().is_some_and(|file| file.exists()),
            settings: Settings { archive, is_encrypted, has_bucket, has_sql_listener },
            shard: Some(catalogue.shard().unwrap_or_else(Shard::whole)),
            version: catalogue.version(),
            has_started: node.control_plane.has_place(&catalogue) && !node.control_plane.restored.is_pending(),
            is_removed: catalogue.is_removed_shard(),
            sees: others.filter(|number| node.shards.map.read().is_heard(*number)).collect(),
            layout: Some(layout),
            keys: status.keys,
            bytes: status.store_bytes + status.dirty_bytes as u64,
            running_move: catalogue.slot_moves().running.clone(),
            aborts: aborts.collect(),
            cross_slot: crate::shards::cross_slot::recent(node),
            has_feeds: node.right_ms().saturating_sub(feed_used_ms) < FEED_IDLE_MS,
            has_stopped_feed: feed_used_ms > 0 && feed_used_ms < moved_ms && node.right_ms() < feed_kept_until_ms,
            has_passed_feed: feed_used_ms >= moved_ms,
            is_erasing: catalogue.erasures().iter().any(lc_catalogue::Erasure::keeps_slots),
            erasures: catalogue.erasures().iter().filter(|it| it.ended_ms.is_none()).map(|it| it.id).collect(),
            ..Probe::of_config(&node.config)
        }
    }

    pub(crate) fn is_idle(&self) -> bool {
        self.is_spare && self.node_id == Spare::NODE_ID
    }

    /// The number of a running node's shard.
    pub(crate) fn number(&self) -> Option<u16> {
        self.shard.as_ref().map(|shard| shard.number)
    }
}

/// The probes of all nodes of one shard, that with the newest catalogue first.
pub(super) struct ShardState(pub Vec<Probe>);

impl ShardState {
    /// Fails unless every node responds.
    pub(super) async fn of(node: &Arc<Node>, number: u16) -> Result<ShardState, Refusal> {
        let mut probes = Vec::new();
        for (ShardNode { id, region, .. }, probe) in of_shard(node, number).await {
            if probe.as_ref().is_ok_and(|probe| probe.is_spare) {
                let text = format!("a spare has the address of node {id} of shard {number}; remove that node first");
                return Err(Refusal::new(RefusalKind::Unreachable, text));
            }
            let text = |why| format!("node {id} of shard {number} in {region} does not respond over TCP ({why})");
            probes.push(probe.map_err(|why| Refusal::new(RefusalKind::Unreachable, text(why)))?);
        }
        probes.retain(|probe| probe.number() == Some(number));
        probes.sort_by_key(|probe| std::cmp::Reverse(probe.version));
        if probes.is_empty() { Err(no_shard(number)) } else { Ok(ShardState(probes)) }
    }

    /// Only the nodes that respond, which may be none, in any order.
    pub(super) async fn responding(node: &Arc<Node>, number: u16) -> ShardState {
        let probes = of_shard(node, number).await.into_iter().filter_map(|(_, probe)| probe.ok());
        ShardState(probes.filter(|probe| probe.number() == Some(number)).collect())
    }

    pub(super) fn newest(&self) -> &Probe {
        &self.0[0]
    }

    pub(super) fn slots(&self) -> SlotSet {
        self.newest().shard.iter().flat_map(|shard| shard.slots.ranges()).copied().collect()
    }

    /// Why a split or a move would pause writes in vain.
    pub(super) fn trouble(&self) -> Option<String> {
        self.0
            .iter()
            .find_map(|probe| Some(format!("waiting for shard {}: {}", probe.number()?, probe.trouble.as_ref()?)))
    }

    pub(super) fn has_region(&self, region: &str) -> bool {
        self.0.iter().any(|probe| probe.claim.region == region)
    }

    /// The settings for a further node in this region. A region without a node counts as encrypted if any other is.
    pub(super) fn settings_in(&self, region: &str) -> Settings {
        let near = || self.0.iter().filter(|probe| probe.claim.region == region).map(|probe| &probe.settings);
        let mut encrypted = self.0.iter().filter(|probe| probe.settings.is_encrypted);
        Settings {
            archive: near().find_map(|it| it.archive.clone()),
            is_encrypted: encrypted.any(|probe| probe.claim.region == region || !self.has_region(region)),
            has_bucket: near().any(|it| it.has_bucket),
            has_sql_listener: near().any(|it| it.has_sql_listener),
        }
    }

    /// Fails if records that this shard encrypts would be stored unencrypted in `target`.
    pub(super) fn check_encryption_of(&self, target: &ShardState) -> Result<(), Refusal> {
        let exposes = |it: &&Probe| !it.settings.is_encrypted && self.settings_in(&it.claim.region).is_encrypted;
        target.0.iter().find(exposes).map_or(Ok(()), |probe| {
            let address = &probe.claim.address;
            Err(Refusal::conflict(format!(
                "the slots are encrypted, and the node at {address} has no section [encryption]; add it there first"
            )))
        })
    }
}

/// The probe's claim has `address`, because a node may not know the address at which others reach it.
pub(crate) async fn probe(node: &Arc<Node>, address: &str) -> Result<Probe, Refusal> {
    let probe: Probe = orders::send(node, address, Order::Probe).await?;
    Ok(Probe { claim: SpareClaim { address: address.to_owned(), ..probe.claim }, ..probe })
}

pub(super) async fn of_shard(node: &Arc<Node>, number: u16) -> Vec<(ShardNode, Result<Probe, Refusal>)> {
    of_each(node, nodes_of(node, number), |it| &it.address).await
}

/// Whether all responding nodes have the same layout. It is then current, because each knows its own shard's slots.
pub(super) async fn agree_on_layout(node: &Arc<Node>) -> bool {
    let nodes = shard_numbers(node).into_iter().flat_map(|number| nodes_of(node, number)).collect();
    let probes = of_each(node, nodes, |it: &ShardNode| &it.address).await;
    let layouts: BTreeSet<_> = probes.into_iter().filter_map(|(_, probe)| probe.ok()?.layout).collect();
    layouts.len() <= 1
}

pub(super) async fn of_spares<'a>(
    node: &Arc<Node>,
    spares: impl Iterator<Item = &'a Spare>,
) -> Vec<(Spare, Result<Probe, Refusal>)> {
    of_each(node, spares.cloned().collect(), |it| &it.address).await
}

async fn of_each<T>(node: &Arc<Node>, all: Vec<T>, address: fn(&T) -> &String) -> Vec<(T, Result<Probe, Refusal>)> {
    let (mut tasks, mut probes) = (Vec::new(), Vec::new());
    for machine in all {
        let (node, address) = (node.clone(), address(&machine).clone());
        tasks.push((machine, task::spawn(async move { probe(&node, &address).await })));
    }
    for (machine, task) in tasks {
        probes.push((machine, task.await.unwrap_or_else(|error| Err(Refusal::unavailable(error)))));
    }
    probes
}

/// The numbers of all shards. A cluster without shards counts as shard 0.
pub(super) fn shard_numbers(node: &Node) -> Vec<u16> {
    Some(node.shard_numbers()).filter(|numbers| !numbers.is_empty()).unwrap_or_else(|| vec![0])
}

pub(crate) fn nodes_of(node: &Node, number: u16) -> Vec<ShardNode> {
    if number != node.shard_number() {
        return node.shards.map.read().nodes(number).cloned().collect();
    }
    node.control_plane.catalogue().shard_nodes()
}

pub(super) fn no_shard(number: u16) -> Refusal {
    Refusal::not_found(format!("there is no shard {number}; see `lightcone shard list`"))
}

/// A feed that follows a shard reads it at least every 10 s.
const FEED_IDLE_MS: u64 = 12_000;
