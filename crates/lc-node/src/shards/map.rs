//! What this node knows of all shards. It is a hint: a shard refuses the keys that it does not own.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::time::Duration;

use lc_catalogue::{Catalogue, OtherShard, ShardNode};
use lc_core::Slot;
use lc_policy::{SlotRange, SlotSet};
use serde::{Deserialize, Serialize};

use crate::Config;

/// What a node says about itself when it is polled.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Description {
    pub number: u16,
    pub shard: OtherShard,
    pub node: u16,
    /// The leader of its catalogue.
    pub leader: Option<u16>,
    /// Whether it reaches no majority of its shard, so that `shard` and `leader` may be outdated.
    #[serde(default)]
    pub is_cut_off: bool,
    /// Whether its shard takes part in a move of slots.
    #[serde(default)]
    pub is_moving: bool,
    /// The address for cluster clients.
    pub cluster_address: Option<String>,
    pub release: String,
    pub level: u32,
    pub keys: u64,
    /// When a change feed last needed its shard, Unix ms; 0 for never.
    #[serde(default)]
    pub feed_used_ms: u64,
    /// Why it lacks shard 0's definitions.
    pub copy_trouble: Option<String>,
    #[serde(default)]
    pub generations: super::generations::Generations,
    /// Its hints, if they were requested.
    pub others: BTreeMap<u16, OtherShard>,
}

/// The outcome of the polls of one address.
#[derive(Default)]
pub(super) struct Contact {
    pub description: Option<Description>,
    pub heard: Duration,
    /// How long the last successful poll took.
    pub round_trip: Duration,
    /// Why the last poll failed.
    pub failure: Option<String>,
}

#[derive(Default)]
pub(super) struct ShardMap {
    /// This node's shard number, once its catalogue has one.
    pub own: Option<u16>,
    /// All shards, including this node's.
    pub shards: BTreeMap<u16, OtherShard>,
    pub contacts: BTreeMap<String, Contact>,
    /// When the map was last seen without a [flaw](ShardMap::flaw).
    pub flawless_at: Option<Duration>,
    /// The recorded generations of restored shards.
    pub generations: BTreeMap<u16, u64>,
    /// Whether another shard has recorded a successor of this one.
    pub is_replaced: bool,
    /// The removed shards, which other nodes may still name.
    removed: BTreeSet<u16>,
    region: String,
    /// The address at which this node reaches its own listener.
    own_address: String,
}

impl ShardMap {
    /// Takes this shard from its catalogue, and the stored hints about shards that are unknown.
    pub(super) fn follow(&mut self, catalogue: &Catalogue, config: &Config) {
        self.region.clone_from(&config.region);
        self.own_address = reachable(config.link.listen).to_string();
        let Some((sharding, own)) = catalogue.sharding().zip(catalogue.shard_for_others()) else { return };
        if let Some(former) = self.own.replace(sharding.shard.number) {
            self.shards.remove(&former);
        }
        self.removed.clone_from(&catalogue.growth().removed);
        self.shards.retain(|number, _| !self.removed.contains(number));
        self.shards.insert(sharding.shard.number, own);
        self.shards.retain(|it, _| Some(*it) == self.own || self.generations.get(it) == sharding.generations.get(it));
        self.generations.clone_from(&sharding.generations);
        for (number, other) in &sharding.others {
            self.shards.entry(*number).or_insert_with(|| other.clone());
        }
    }

    /// Takes the response of a node that this node has chosen to poll.
    pub(super) fn heard(&mut self, (asked_at, now): (Duration, Duration), address: &str, mut description: Description) {
        if self.removed.contains(&description.number) {
            return;
        }
        description.others.retain(|number, _| !self.removed.contains(number));
        let others = std::mem::take(&mut description.others);
        let (number, known) = (description.number, self.shards.get(&description.number));
        // A restored shard's versions begin again, so its leader is believed whatever its version.
        let is_leader = description.leader == Some(description.node) && !description.is_cut_off;
        if Some(number) != self.own && (is_leader || known.is_none_or(|it| it.version < description.shard.version)) {
            self.shards.insert(number, description.shard.clone());
        }
        let (description, round_trip) = (Some(description), now.saturating_sub(asked_at));
        self.contacts.insert(address.to_owned(), Contact { description, heard: now, round_trip, failure: None });
        for (number, other) in others {
            if self.shards.get(&number).is_none_or(|known| known.version < other.version) && !self.is_heard(number) {
                self.shards.insert(number, other);
            }
        }
    }

    /// Takes the word of a node that has polled this one, but only if it fills a gap or its shard is lost. A node that
    /// was removed, or configured with the slots of another shard, thus cannot disturb a working cluster.
    pub(super) fn introduced(&mut self, number: u16, shard: OtherShard) {
        if self.removed.contains(&number) {
            return;
        }
        let is_free = self.shards.iter().all(|(other, it)| *other == number || !it.slots.overlaps(&shard.slots));
        let has_failed = |node: &ShardNode| self.contacts.get(&node.address).is_some_and(|it| it.failure.is_some());
        let is_lost = |known: &OtherShard| known.slots.overlaps(&shard.slots) && known.nodes.iter().all(has_failed);
        if is_free && Some(number) != self.own && self.shards.get(&number).is_none_or(is_lost) {
            self.shards.insert(number, shard);
        }
    }

    /// The number and the slots of a slot's shard. Of two hints that include the slot, the newer has the higher epoch
    /// after a move, and is narrower after a split.
    pub(super) fn owner(&self, slot: u16) -> Option<(u16, SlotSet)> {
        let owners = self.shards.iter().filter(|(_, shard)| shard.slots.contains(slot));
        let newest = owners.min_by_key(|(_, shard)| (std::cmp::Reverse(shard.epoch), shard.slots.count()));
        newest.map(|(number, shard)| (*number, shard.slots.clone()))
    }

    /// Whether a shard's node in this region does not serve a slot yet that a move has given to the shard.
    pub(super) fn lacks_slot(&self, shard: u16, slot: u16) -> bool {
        self.neighbours(shard).filter_map(|node| self.live(shard, node)).any(|it| !it.shard.slots.contains(slot))
    }

    /// Why the shards do not cover every slot exactly once.
    pub(super) fn flaw(&self) -> Option<String> {
        let mut ranges: Vec<(SlotRange, u16)> = self
            .shards
            .iter()
            .flat_map(|(number, it)| it.slots.ranges().iter().map(|range| (*range, *number)))
            .collect();
        ranges.sort_unstable();
        let (mut next, mut previous) = (0, 0);
        for (slots, number) in ranges {
            if slots.first() < next {
                return Some(format!("shards {previous} and {number} both claim slot {}", slots.first()));
            }
            if slots.first() > next {
                return Some(format!("no known shard owns slots {next}-{}", slots.first() - 1));
            }
            (next, previous) = (slots.last() + 1, number);
        }
        (next < Slot::COUNT).then(|| format!("no known shard owns slots {next}-{}", Slot::COUNT - 1))
    }

    /// A flaw that has outlasted the end of a move. Commands wait for that long.
    pub(super) fn lasting_flaw(&self, now: Duration) -> Option<String> {
        self.flaw().filter(|_| self.flawless_at.is_none_or(|at| now > at + Duration::from_secs(3)))
    }

    /// The last description of a node, if its last poll has succeeded.
    pub(super) fn live(&self, number: u16, node: &ShardNode) -> Option<&Description> {
        let contact = self.contacts.get(&node.address).filter(|contact| contact.failure.is_none())?;
        contact.description.as_ref().filter(|description| description.number == number)
    }

    /// The address of a shard's leader, as one of its nodes has named it.
    pub(super) fn leader_of(&self, number: u16) -> Option<String> {
        let id = self.nodes(number).find_map(|node| self.live(number, node)?.leader);
        self.nodes(number).find(|node| Some(node.id) == id).map(|node| node.address.clone())
    }

    /// Whether any node of a shard responds.
    pub(super) fn is_heard(&self, number: u16) -> bool {
        Some(number) == self.own || self.nodes(number).any(|node| self.live(number, node).is_some())
    }

    /// Whether a node of a shard responds in this region.
    pub(super) fn is_here(&self, number: u16) -> bool {
        Some(number) == self.own || self.neighbours(number).any(|node| self.live(number, node).is_some())
    }

    /// Whether a node in this region would know of a change of a shard's nodes.
    pub(super) fn is_current(&self, number: u16) -> bool {
        self.neighbours(number).filter_map(|node| self.live(number, node)).any(|it| !it.is_cut_off)
    }

    pub(super) fn nodes(&self, number: u16) -> impl Iterator<Item = &ShardNode> {
        self.shards.get(&number).into_iter().flat_map(|shard| &shard.nodes)
    }

    /// A shard's nodes in this region.
    pub(super) fn neighbours(&self, number: u16) -> impl Iterator<Item = &ShardNode> {
        self.nodes(number).filter(|node| self.is_near(node))
    }

    pub(super) fn is_near(&self, node: &ShardNode) -> bool {
        node.region == self.region
    }

    /// The addresses at which to try a shard, the best first. Records never leave the region on this way, so only
    /// requests without records may pass `any_region`.
    pub(super) fn addresses(&self, number: u16, any_region: bool) -> Vec<String> {
        if Some(number) == self.own {
            return vec![self.own_address.clone()];
        }
        let mut nodes: Vec<_> = self.nodes(number).filter(|node| any_region || node.region == self.region).collect();
        let has_failed = |node: &ShardNode| self.contacts.get(&node.address).is_some_and(|it| it.failure.is_some());
        nodes.sort_by_key(|node| (has_failed(node), node.region != self.region));
        nodes.into_iter().map(|node| node.address.clone()).collect()
    }

    /// Whether a certificate belongs to an active node of any shard.
    pub(super) fn has_node(&self, name: &lc_net::NodeName) -> bool {
        let mut nodes = self.shards.values().flat_map(|shard| &shard.nodes);
        nodes.any(|node| node.id == name.node_id() && node.region == name.region())
    }
}

fn reachable(listen: SocketAddr) -> SocketAddr {
    match listen.ip() {
        IpAddr::V4(ip) if ip.is_unspecified() => (Ipv4Addr::LOCALHOST, listen.port()).into(),
        IpAddr::V6(ip) if ip.is_unspecified() => (Ipv6Addr::LOCALHOST, listen.port()).into(),
        _ => listen,
    }
}

#[cfg(test)]
mod tests {
    use lc_catalogue::{OtherShard, ShardNode};

    use super::ShardMap;

    fn shard(slots: &str, address: &str) -> OtherShard {
        let nodes = vec![ShardNode { id: 1, region: "oslo".to_owned(), address: address.to_owned() }];
        OtherShard { version: 1, slots: slots.parse().expect("a range"), epoch: None, nodes }
    }

    #[test]
    fn a_newcomer_fills_a_gap_but_takes_no_slot_from_another_shard() {
        let mut map = ShardMap { own: Some(0), ..ShardMap::default() };
        map.shards.insert(0, shard("0-99", "a:1"));
        map.introduced(1, shard("50-16383", "b:1"));
        assert_eq!(map.flaw().as_deref(), Some("no known shard owns slots 100-16383"));
        map.introduced(1, shard("100-16383", "b:1"));
        map.introduced(1, shard("100-16383", "c:1"));
        assert_eq!((map.flaw(), map.addresses(1, true)), (None, vec!["b:1".to_owned()]));
    }

    #[test]
    fn the_narrower_of_two_hints_wins_during_a_split() {
        let mut map = ShardMap::default();
        map.shards.extend([(0, shard("0-16383", "a:1")), (1, shard("8192-16383", "b:1"))]);
        assert_eq!([0, 9000].map(|slot| map.owner(slot).map(|(number, _)| number)), [Some(0), Some(1)]);
        assert_eq!(map.flaw().as_deref(), Some("shards 0 and 1 both claim slot 8192"));
        map.shards.insert(0, OtherShard { epoch: 1.try_into().ok(), ..shard("0-16383", "a:1") });
        assert_eq!(map.owner(9000).map(|(number, _)| number), Some(0), "a later move has returned the slots");
    }
}
