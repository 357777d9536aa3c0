//! This node among the shards of its cluster. `docs/internals/shards.md` explains the design.
//!
//! A shard is a whole replicated database with its own catalogue. Its nodes reach those of other shards over TCP
//! (`link`), find them by polling (`discovery`, `map`), forward clients' commands (`forwarder`, `executor`), and copy
//! shard 0's tables, users and routing (`definitions`). None of this runs until shards are enabled.

mod admin;
mod command_frames;
pub(crate) mod cross_slot;
mod definitions;
mod discovery;
mod executor;
pub(crate) mod feeds;
mod forwarder;
mod founding;
mod generations;
pub mod growth;
pub(crate) mod invalidations;
mod link;
mod listener;
mod map;
pub(crate) mod member_frames;
mod messages;
pub(crate) mod notices;
mod requests;
mod slot_moves;
mod sql;
mod stand_ins;

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use lc_db::Ownership;
use lc_net::Address;
pub use lc_policy::{Shard, SlotRange, SlotSet};
use parking_lot::{Mutex, RwLock};

pub(crate) use self::discovery::shard_outage;
pub use self::discovery::{erasure_obstacle, lasting_map_flaw};
pub(crate) use admin::lowest_level;
pub use admin::{AdminHandler, AdminRequest, AdminResponse, ShardProblem, execute_relayed};
pub(crate) use forwarder::Forwarder;
pub(crate) use founding::check_records;

pub(crate) use self::slot_moves::log_slot_move;
use crate::{Node, task};

/// The section `[shard]` of a node's configuration.
#[derive(Clone, Debug, Default)]
pub struct ShardConfig {
    /// The shard that a new cluster becomes. Ignored once the catalogue has a shard.
    pub founds: Option<Shard>,
    /// Link addresses of nodes of other shards.
    pub seeds: Vec<Address>,
}

/// A node's state about shards.
#[derive(Default)]
pub(crate) struct Shards {
    ownership: RwLock<Ownership>,
    /// Lets the commands of a cluster without shards skip that lock.
    is_enabled: AtomicBool,
    /// Set once shards are enabled, for callers that start tasks from outside the runtime.
    running: OnceLock<(tokio::runtime::Handle, std::sync::Weak<Node>)>,
    map: RwLock<map::ShardMap>,
    /// Makes the next poll begin at once.
    poll_now: tokio::sync::Notify,
    pool: link::Pool,
    cross_slot: cross_slot::Refusals,
    copier: definitions::Copier,
    messages: messages::Relay,
    outbox: member_frames::Outbox,
    subscriptions: invalidations::Subscriptions,
    pub(crate) notices: notices::Relay,
    /// The last slow measurement of the slots' sizes.
    weighing: growth::weights::Weighing,
    admin_handler: OnceLock<AdminHandler>,
    sql_acceptor: sql::Acceptor,
    /// The section `[archive]` of the configuration, and whether it has a SQL listener.
    server_settings: OnceLock<(Option<serde_json::Value>, bool)>,
    /// The address that cluster clients are redirected to.
    cluster_address: OnceLock<String>,
    /// Why other shards cannot connect to this node.
    listener_trouble: Mutex<Option<String>>,
    /// A recent count of keys, so that a poll does not wait for the member's lock.
    keys: AtomicU64,
    /// The time of the last change of slots that this node's archive has, Unix ms; `None` without an archive.
    pub(crate) archived_slots_ms: Mutex<Option<u64>>,
    /// Commands sent to other shards.
    pub(crate) forwarded: AtomicU64,
    /// Commands that failed because another shard was unreachable.
    pub(crate) failed: AtomicU64,
    /// `MOVED` replies.
    pub(crate) redirected: AtomicU64,
}

impl Shards {
    #[inline]
    pub(crate) fn ownership(&self) -> Ownership {
        if self.is_enabled.load(Ordering::Acquire) { self.ownership.read().clone() } else { Ownership::Unsharded }
    }
}

impl Node {
    /// This node's shard; `None` while shards are not enabled.
    pub fn shard(&self) -> Option<Shard> {
        self.tables().shard().or(self.config.shard.founds.as_ref()).cloned()
    }

    /// Whether the cluster has other shards than this node's.
    pub fn has_other_shards(&self) -> bool {
        match self.shards.ownership() {
            Ownership::Unsharded => false,
            Ownership::Starting => true,
            // Another shard may have no slots.
            Ownership::Shard(shard) => !shard.slots.is_all() || self.shards.map.read().shards.len() > 1,
        }
    }

    /// Takes this node's shard from the catalogue that has just come into force.
    pub(crate) fn refresh_shard(&self, catalogue: &lc_catalogue::Catalogue) {
        let (founds, has_declared) =
            (self.config.shard.founds.as_ref(), self.control_plane.restored.is_declared_in(catalogue));
        let ownership = match catalogue.sharding() {
            _ if catalogue.awaits_definitions() || founds.is_some() && !has_declared => Ownership::Starting,
            _ if self.shards.map.read().is_replaced => Ownership::Starting,
            None if founds.is_some() => Ownership::Starting,
            None => Ownership::Unsharded,
            Some(it) if it.shard.number != 0 && founds == Some(&it.shard) && it.copied.version == 0 => {
                Ownership::Starting
            }
            Some(it) => Ownership::Shard(it.shard.clone()),
        };
        let is_enabled = ownership != Ownership::Unsharded;
        if is_enabled {
            self.shards.map.write().follow(catalogue, &self.config);
        }
        let former = std::mem::replace(&mut *self.shards.ownership.write(), ownership.clone());
        self.shards.is_enabled.store(is_enabled, Ordering::Release);
        if former != ownership || !is_enabled && !catalogue.growth().spares.is_empty() {
            self.shards.poll_now.notify_one();
        }
    }

    fn leads_catalogue(&self) -> bool {
        self.control_plane.status().leader == Some(self.config.node_id)
    }
}

/// Starts the tasks of shards as soon as shards are enabled. They end when the node stops.
pub(crate) fn start(node: &Arc<Node>) {
    node.refresh_shard(&node.control_plane.catalogue());
    let node = node.clone();
    task::spawn(async move {
        if !idle_until(&node, growth::needs_links).await {
            return;
        }
        task::spawn(listener::run(node.clone()));
        task::spawn(growth::driver::run(node.clone()));
        if !idle_until(&node, |node| node.shards.ownership() != Ownership::Unsharded).await {
            return;
        }
        task::spawn(founding::enable(node.clone()));
        task::spawn(definitions::follow(node.clone()));
        crate::duties::start(&node, Box::new(lc_duty::SlotMoves));
        task::spawn(discovery::store_hints(node.clone()));
        let _ = node.shards.running.set((tokio::runtime::Handle::current(), Arc::downgrade(&node)));
        discovery::run(node).await;
    });
}

/// Returns false if the node stops first.
async fn idle_until(node: &Node, is_so: fn(&Node) -> bool) -> bool {
    while !is_so(node) && !node.is_stopping() {
        node.next_tick_or(IDLE_CHECK, node.shards.poll_now.notified()).await;
    }
    !node.is_stopping()
}

/// How soon a node without shards notices that it has stopped.
const IDLE_CHECK: Duration = Duration::from_secs(1);
