//! Finds a node in another region for a shard that has none in this one.
//!
//! Requests between shards normally stay in their region, and so need no check of placements. Both ends check a request
//! to a stand-in: it may concern only tables that both regions store.

use std::io;
use std::time::Duration;

use lc_core::Level;
use lc_db::Error;

use super::link::Link;
use super::map::ShardMap;
use crate::Node;

/// A node of another region.
pub(super) struct StandIn {
    pub address: String,
    pub region: String,
}

impl ShardMap {
    /// A shard's nodes in other regions that respond and reach its majority, the nearest first.
    pub(super) fn stand_ins(&self, number: u16) -> Vec<StandIn> {
        let mut nodes: Vec<_> = self.nodes(number).filter(|node| !self.is_near(node)).collect();
        nodes.retain(|it| {
            self.live(number, it).is_some_and(|it| !it.is_cut_off && Level(it.level) >= Level::APPLICATIONS)
        });
        nodes.sort_by_key(|node| self.contacts.get(&node.address).map(|contact| contact.round_trip));
        nodes.into_iter().map(|node| StandIn { address: node.address.clone(), region: node.region.clone() }).collect()
    }

    /// Whether a shard has nodes in other regions that were not polled yet, as just after its node here has failed.
    fn has_unpolled_nodes(&self, number: u16) -> bool {
        self.nodes(number).any(|node| !self.is_near(node) && !self.contacts.contains_key(&node.address))
    }
}

/// A link to a node of a shard, and its address. If none in this region accepts one, it goes to the stand-in whose
/// region has the highest `rank` above 0.
pub(super) async fn link_to_shard(node: &Node, shard: u16, rank: impl Fn(&str) -> usize) -> io::Result<(String, Link)> {
    let (addresses, is_known_down) = {
        let map = node.shards.map.read();
        (map.addresses(shard, false), !map.is_here(shard) && !map.stand_ins(shard).is_empty())
    };
    // A silent machine would delay every request.
    let failure = match is_known_down {
        true => io::Error::other("its node does not respond"),
        false => match node.link_in_region(addresses).await {
            Ok(linked) => return Ok(linked),
            Err(error) => error,
        },
    };
    let mut stand_ins = find(node, shard).await;
    let is_forbidden = !stand_ins.is_empty() && stand_ins.iter().all(|it| rank(&it.region) == 0);
    stand_ins.sort_by_cached_key(|it| std::cmp::Reverse(rank(&it.region)));
    for StandIn { address, region } in stand_ins.into_iter().filter(|it| rank(&it.region) > 0) {
        match node.shard_link(&address).await {
            Ok(link) if link.peer.region() == region => return Ok((address, link)),
            _ => {}
        }
    }
    Err(if is_forbidden { io::Error::other(format!("{failure}, and {FORBIDDEN}")) } else { failure })
}

/// Waits briefly for the first polls of the other regions.
pub(super) async fn find(node: &Node, shard: u16) -> Vec<StandIn> {
    let deadline = node.now() + SEARCH_MAX;
    loop {
        let (found, is_searching) = {
            let map = node.shards.map.read();
            (map.stand_ins(shard), map.has_unpolled_nodes(shard) && map.own != Some(shard))
        };
        if !is_searching || node.now() >= deadline {
            return found;
        }
        node.shards.poll_now.notify_one();
        tokio::time::sleep(SEARCH_PAUSE).await;
    }
}

/// Whether this node may serve a table, with its partitions, to another shard's node in `region`.
pub(super) fn may_serve_table(node: &Node, name: &str, region: &str) -> bool {
    let (own, tables) = (node.config.region.as_str(), node.tables());
    let is_part = |table: &str| table.strip_prefix(name).is_some_and(|rest| rest.is_empty() || rest.starts_with(':'));
    let mut parts = tables.restricted().iter().filter(|table| is_part(&table.name));
    region == own || parts.all(|table| table.is_held_in(own) && table.is_held_in(region))
}

/// The refusal of a command that must not leave the client's region.
pub(super) fn forbidden(shard: u16, region: &str) -> Error {
    Error::Unavailable(format!(
        "shard {shard} is unreachable in {region}, and {FORBIDDEN}; the command was not executed"
    ))
}

pub(super) const FORBIDDEN: &str = "a placement forbids the use of another region";
/// A failed poll here, and a new connection to another continent.
const SEARCH_MAX: Duration = Duration::from_secs(2);
const SEARCH_PAUSE: Duration = Duration::from_millis(25);
