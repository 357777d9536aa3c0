//! The writes that would be lost if a region vanished now, because no other holds them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use lc_api::failover::{RegionRpo, Rpo, TableRpo};
use lc_core::{Level, NodeId};
use lc_member::{Settled, UnreplicatedTable};
use lc_policy::Placement;
use parking_lot::Mutex;

use super::{Refusal, text_or_base64};
use crate::{Node, task};

/// The last answers of other nodes, and when they came, Unix ms.
#[derive(Default)]
pub(crate) struct Told {
    /// Held during a search for another node, because each search keeps up to 20 MiB of entries.
    responding: Mutex<()>,
    by_node: Mutex<BTreeMap<u16, (u64, Vec<UnreplicatedTable>)>>,
}

impl Node {
    /// For one region or for all, the writes that would be lost with it now. A region that does not answer is unknown,
    /// with what it said last.
    pub async fn rpo(self: &Arc<Node>, region: Option<&str>, keys: bool) -> Result<Rpo, Refusal> {
        let catalogue = self.control_plane.catalogue();
        let names: Vec<String> = catalogue.regions().map(|region| region.name.clone()).collect();
        if let Some(region) = region.filter(|region| !names.iter().any(|name| name == region)) {
            let why = format!("there is no region {region:?}; the regions are {}", names.join(", "));
            return Err(Refusal::not_found(why));
        }
        let keys_max = if keys { KEYS_MAX } else { 0 };
        let mut regions = Vec::new();
        for name in names.iter().filter(|name| region.is_none_or(|region| region == *name)) {
            let nodes: Vec<u16> =
                catalogue.active_nodes().filter(|node| node.region == *name).map(|node| node.id.0).collect();
            let (mut said, mut reached) = (Vec::new(), true);
            for node in nodes {
                let answers = self.unreplicated_at(node, keys_max).await;
                reached &= answers;
                said.extend(self.told.by_node.lock().get(&node).cloned());
            }
            regions.push(self.shown_rpo(name, reached, &said, keys));
        }
        Ok(Rpo { regions })
    }

    /// Tells another node of this one's unreplicated writes. Other frames do not wait for that.
    pub(crate) fn respond_with_unreplicated(self: &Arc<Node>, peer: NodeId, id: u64, keys_max: u32) {
        let node = self.clone();
        task::spawn_blocking(move || {
            let _only_search = node.told.responding.lock();
            let request = node.member.read().unreplicated_for(peer);
            node.send(request.map(|request| request.response(id, keys_max)).into_iter().collect());
        });
    }

    /// Asks a node, and notes what it says; returns whether it has answered.
    async fn unreplicated_at(self: &Arc<Node>, node: u16, keys_max: usize) -> bool {
        let tables = if node == self.config.node_id {
            let search = self.member.read().unreplicated_now();
            crate::run_blocking(|| search.by_table(keys_max))
        } else {
            let awaited = {
                let (mut member, mut out) = (self.member.write(), Vec::new());
                if member.snapshot().peers.iter().all(|(peer, view)| peer.0 != node || !view.up) {
                    return false;
                }
                let ticket = member.ask_unreplicated(NodeId(node), keys_max, &mut out);
                let awaited = self.waiting.enter(self, ticket);
                self.send(out);
                awaited
            };
            match tokio::time::timeout(TIMEOUT, awaited.settled()).await {
                Ok(Settled::Unreplicated(tables)) => tables,
                _ => return false,
            }
        };
        self.told.by_node.lock().insert(node, (self.right_ms(), tables));
        true
    }

    fn shown_rpo(&self, region: &str, reached: bool, said: &[(u64, Vec<UnreplicatedTable>)], keys: bool) -> RegionRpo {
        let said_ms = said.iter().map(|(at_ms, _)| *at_ms).min();
        let mut tables: BTreeMap<&str, Sum<'_>> = BTreeMap::new();
        for told in said.iter().flat_map(|(_, of_node)| of_node) {
            tables.entry(&told.table).or_insert_with(Sum::none).add(told);
        }
        // All of a table is lost with the only region that has it.
        let declared = self.tables();
        let is_whole = |name: &str| {
            let placement = declared.named(name).map(|table| &table.policy.placement);
            matches!(placement, Some(Placement::Regions(regions)) if regions.len() == 1)
        };
        let shared = tables.iter().filter(|(name, _)| !is_whole(name));
        let writes = shared.map(|(_, table)| table.writes).try_fold(0, |sum, writes| Some(sum + writes?));
        let oldest_ms = tables.values().filter_map(|table| table.oldest_ms).min();
        let shown = tables.iter().map(|(name, sum)| TableRpo {
            table: (*name).to_owned(),
            writes: sum.writes,
            whole_table: is_whole(name),
            at_least: sum.at_least,
            oldest_ms: sum.oldest_ms,
            keys: sum.key_count,
            names: keys.then(|| sum.names.iter().copied().map(text_or_base64).collect()),
        });
        RegionRpo {
            region: region.to_owned(),
            known: reached,
            said_ms,
            writes: writes.filter(|_| !said.is_empty()),
            oldest_ms,
            now_ms: self.right_ms(),
            tables: shown.collect(),
        }
    }
}

/// The answers of a region's nodes about one table.
struct Sum<'a> {
    writes: Option<u64>,
    at_least: bool,
    oldest_ms: Option<u64>,
    key_count: u64,
    names: BTreeSet<&'a [u8]>,
}

impl<'a> Sum<'a> {
    fn none() -> Sum<'a> {
        Sum { writes: Some(0), at_least: false, oldest_ms: None, key_count: 0, names: BTreeSet::new() }
    }

    fn add(&mut self, told: &'a UnreplicatedTable) {
        self.writes = self.writes.zip(told.unreplicated.writes).map(|(one, other)| one + other);
        self.at_least |= told.unreplicated.at_least;
        self.oldest_ms = [self.oldest_ms, told.unreplicated.oldest.map(lc_core::Hlc::ms)].into_iter().flatten().min();
        self.key_count += told.key_count;
        self.names.extend(told.keys.iter().map(AsRef::<[u8]>::as_ref));
    }
}

/// Asks the other nodes now and then, so that something is known of a region that is lost.
pub(crate) async fn ask_around(node: Arc<Node>) {
    while !node.is_stopping() {
        tokio::time::sleep(EVERY).await;
        if node.tables().level() >= Level::FAILOVER {
            for peer in node.known().peers.clone() {
                node.unreplicated_at(peer.node_id, 0).await;
            }
        }
    }
}

const EVERY: Duration = Duration::from_secs(10);
/// Longer than the largest round trip.
const TIMEOUT: Duration = Duration::from_millis(1500);
const KEYS_MAX: usize = 1000;
