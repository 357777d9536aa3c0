//! Keeps the map of shards current: polls their nodes in this region, and stores the result in the catalogue.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use lc_catalogue::{Change, ShardChange};
use lc_core::Level;
use lc_db::SlotOwner;
use tokio::task::JoinSet;

use super::generations::{self, Generations};
use super::map::Description;
use super::requests::Request;
use crate::control_plane::is_cut_off;
use crate::{Node, task};

pub(super) async fn run(node: Arc<Node>) {
    // Each address has its own task, so that a silent node does not delay the news of the others.
    let (mut polls, mut running) = (JoinSet::new(), BTreeSet::new());
    while !node.is_stopping() {
        while let Some(ended) = polls.try_join_next() {
            running.remove(&ended.unwrap_or_default());
        }
        let (addresses, is_searching) = node.addresses_to_poll();
        for address in addresses.into_iter().filter(|address| running.insert(address.clone())) {
            polls.spawn(task::boxed(poll(node.clone(), address, is_searching)));
        }
        tokio::time::sleep(PAUSE_MIN).await;
        if let Some(hints) = super::member_frames::new_hints(&node) {
            node.with_member(|member, _| lc_member::shard_messages::set_hints(member, hints));
        }
        super::invalidations::subscribe_to_all(&node);
        super::notices::follow_all(&node);
        let _ = tokio::time::timeout(INTERVAL, node.shards.poll_now.notified()).await;
    }
}

async fn poll(node: Arc<Node>, address: String, wants_others: bool) -> String {
    let catalogue = node.control_plane.catalogue();
    let from = catalogue.shard().map(|shard| shard.number).zip(catalogue.shard_for_others());
    // A removed node must not introduce its outdated list of nodes.
    let from = from.filter(|_| !is_cut_off(&node));
    let request = Request::Describe { from, wants_others, generation: catalogue.generation() };
    let response = async {
        let mut description = node.request_shard(&address, &request, POLL_MAX).await.map_err(|refusal| refusal.text)?;
        generations::review(&node, &mut description).await.map(|()| description)
    };
    let asked_at = node.now();
    match response.await {
        Ok(description) => {
            super::feeds::inherit_use(&node, description.feed_used_ms);
            node.shards.map.write().heard((asked_at, node.now()), &address, description);
        }
        Err(why) => {
            node.shards.pool.forget(&address);
            let earlier = node.shards.map.write().contacts.entry(address.clone()).or_default().failure.replace(why);
            if earlier.is_none() {
                // The shard's other regions are polled from now on.
                node.shards.poll_now.notify_one();
            }
        }
    }
    address
}

/// Polls the shards that seem unreachable, and waits briefly for them. It precedes a refusal for that reason, because
/// either node may have started since the last poll.
pub(super) async fn poll_missing(node: &Node) {
    let is_complete = || {
        let map = node.shards.map.read();
        map.shards.keys().all(|number| map.is_here(*number))
    };
    let deadline = node.now() + MISSING_WAIT;
    while !is_complete() && node.now() < deadline {
        node.shards.poll_now.notify_one();
        tokio::time::sleep(PAUSE_MIN).await;
    }
}

/// Why the known shards do not own every slot once. It waits for the gap at the commit of a move to close. Safe to drop.
pub async fn lasting_map_flaw(node: &Node) -> Option<String> {
    let is_passing = || {
        let map = node.shards.map.read();
        map.flaw().is_some() && map.lasting_flaw(node.now()).is_none()
    };
    while is_passing() {
        node.shards.poll_now.notify_one();
        tokio::time::sleep(PAUSE_MIN).await;
    }
    node.shard_map_flaw()
}

/// Why a request that needs every shard must be refused. Safe to drop.
pub(crate) async fn shard_outage(node: &Node) -> Option<String> {
    poll_missing(node).await;
    node.missing_shard()
}

/// Why an erasure must begin in no shard: one of them is missing, or would refuse it. Safe to drop.
pub async fn erasure_obstacle(node: &Arc<Node>) -> Option<String> {
    if let Some(outage) = shard_outage(node).await {
        return Some(outage);
    }
    for number in node.shard_numbers() {
        // A move may have begun since the last poll.
        let Some(address) = node.shards.map.read().addresses(number, false).into_iter().next() else { continue };
        let request = Request::Describe { from: None, wants_others: false, generation: 0 };
        let would_refuse = |it: Description| it.is_moving && Level(it.level) < Level::APPLICATIONS;
        if node.request_shard(&address, &request, POLL_MAX).await.is_ok_and(would_refuse) {
            return Some(format!("slots of shard {number} are moving, so retry afterwards"));
        }
    }
    None
}

/// The leader stores what it knows of the other shards, so that every node finds them after a restart.
pub(super) async fn store_hints(node: Arc<Node>) {
    while !node.is_stopping() {
        node.count_shard_keys();
        node.next_tick(INTERVAL).await;
        let catalogue = node.control_plane.catalogue();
        let Some(sharding) = catalogue.sharding().filter(|_| node.leads_catalogue()) else { continue };
        let mut news = node.shards.map.read().shards.clone();
        news.retain(|number, shard| {
            let is_stored =
                sharding.others.get(number).is_some_and(|it| (&it.slots, &it.nodes) == (&shard.slots, &shard.nodes));
            !is_stored && *number != sharding.shard.number
        });
        for (number, shard) in news {
            let change = Change::Shard(ShardChange::Learn(number, shard));
            if let Err(refusal) = node.control_plane.propose(node.right_ms(), node.actor(), change).await {
                tracing::debug!(shard = number, %refusal, "cannot store the nodes of another shard; retrying");
            }
        }
    }
}

/// Why this node's own shard cannot take part in a move of slots.
pub(super) fn why_incomplete(node: &Node) -> Option<String> {
    lc_member::slot_moves::why_incomplete(&node.member.read())
}

impl Node {
    /// The addresses to poll, and whether a shard is missing. The seeds are polled only then. Other regions are polled
    /// if this region's nodes of a shard are missing or cut off: they may have been removed.
    fn addresses_to_poll(&self) -> (BTreeSet<String>, bool) {
        let mut map = self.shards.map.write();
        let (mut addresses, mut is_searching) = (BTreeSet::new(), map.flaw().is_some());
        if !is_searching {
            map.flawless_at = Some(self.now());
        }
        for &number in map.shards.keys().filter(|number| Some(**number) != map.own) {
            let is_current = map.is_current(number);
            let nodes = map.nodes(number).filter(|node| !is_current || node.region == self.config.region);
            addresses.extend(nodes.map(|node| node.address.clone()));
            is_searching |= !map.is_here(number);
        }
        addresses.extend(self.config.shard.seeds.iter().filter(|_| is_searching).map(ToString::to_string));
        map.contacts.keys().filter(|it| !addresses.contains(*it)).for_each(|it| self.shards.pool.forget(it));
        map.contacts.retain(|address, _| addresses.contains(address));
        (addresses, is_searching)
    }

    /// Updates the count of keys and the last use of feeds in this node's description.
    pub(super) fn count_shard_keys(&self) {
        let member = self.member.read();
        self.shards.keys.store(member.key_count(), Ordering::Relaxed);
        self.feeds.used_ms.store(lc_member::changes::last_use_ms(&member), Ordering::Relaxed);
    }

    /// This node's response to a poll; `None` until its catalogue has a shard.
    pub(super) fn describe_shard(&self, with_others: bool) -> Option<Description> {
        let catalogue = self.control_plane.catalogue();
        Some(Description {
            number: catalogue.shard()?.number,
            shard: catalogue.shard_for_others()?,
            node: self.config.node_id,
            leader: self.control_plane.status().leader,
            is_cut_off: is_cut_off(self),
            is_moving: catalogue.slot_moves().running.is_some(),
            cluster_address: self.shards.cluster_address.get().cloned(),
            release: env!("CARGO_PKG_VERSION").to_owned(),
            level: catalogue.level().0,
            keys: self.shards.keys.load(Ordering::Relaxed),
            feed_used_ms: self.feeds.used_ms.load(Ordering::Relaxed),
            copy_trouble: self.shards.copier.trouble(),
            generations: Generations::of(&catalogue),
            others: if with_others { self.shards.map.read().shards.clone() } else { BTreeMap::new() },
        })
    }

    /// Announces the listener for cluster clients to the other shards.
    pub fn set_cluster_listener(&self, listen: std::net::SocketAddr) {
        let _ = self.shards.cluster_address.set(self.advertised(listen));
    }

    /// The id of a node for cluster clients.
    pub(crate) fn cluster_id_of(shard: u16, node: u16) -> String {
        format!("{shard:036x}{node:04x}")
    }

    /// One node of each other shard in this region, for cluster clients.
    pub(crate) fn other_slot_owners(&self) -> Vec<SlotOwner> {
        let map = self.shards.map.read();
        let owner = |&number: &u16| {
            let slots = map.shards[&number].slots.clone();
            if !map.is_here(number) && !map.stand_ins(number).is_empty() {
                let (id, host) = Default::default();
                return Some(SlotOwner { slots, id, host, port: 0, is_up: false, is_forwarded: true });
            }
            let described = map.neighbours(number).filter_map(|node| {
                let description = map.contacts.get(&node.address)?.description.as_ref()?;
                Some((map.live(number, node).is_some(), description))
            });
            let (is_up, description) = described.min_by_key(|(is_up, _)| !is_up)?;
            let (host, port) = description.cluster_address.as_ref()?.rsplit_once(':')?;
            let (id, host) = (Node::cluster_id_of(number, description.node), host.trim_matches(['[', ']']).to_owned());
            Some(SlotOwner { slots, id, host, port: port.parse().ok()?, is_up, is_forwarded: false })
        };
        map.shards.keys().filter(|number| Some(**number) != map.own).filter_map(owner).collect()
    }

    /// Whether a node has not responded to polls for so long that a request to it is given up.
    pub(super) fn is_silent(&self, address: &str) -> bool {
        let map = self.shards.map.read();
        map.contacts.get(address).is_some_and(|it| it.failure.is_some() && self.now() > it.heard + SILENCE_MAX)
    }
}

const INTERVAL: Duration = Duration::from_millis(500);
/// Bounds the rate of polls when many commands ask for one.
const PAUSE_MIN: Duration = Duration::from_millis(20);
const MISSING_WAIT: Duration = Duration::from_secs(1);
const POLL_MAX: Duration = Duration::from_secs(3);
const SILENCE_MAX: Duration = Duration::from_secs(5);
