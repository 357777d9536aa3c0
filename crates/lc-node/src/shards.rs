//! This node among the shards of its cluster. `docs/internals/shards.md` explains the design.
//!
//! A shard is a whole replicated database with its own catalogue. Its nodes reach those of other shards over TCP
//! (`link`), find them by polling (`discovery`, `map`), forward clients' commands (`forwarder`, `executor`), and copy
//! shard 0's tables, users and routing (`definitions`). None of this runs until shards are enabled.

mod admin;
mod command_frames;
mod definitions;
mod discovery;
mod executor;
mod forwarder;
mod founding;
mod link;
mod listener;
mod map;
mod messages;
mod requests;
mod sql;

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use lc_db::Ownership;
use lc_net::Address;
pub use lc_policy::{Shard, SlotRange};
use parking_lot::{Mutex, RwLock};

pub use admin::{AdminHandler, AdminRequest, AdminResponse, ShardProblem};
pub(crate) use forwarder::Forwarder;
pub(crate) use founding::check_records;

use crate::Node;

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
    /// The [`Ownership`], packed so that a command reads it with one load.
    ownership: AtomicU64,
    /// Set once shards are enabled, for callers that start tasks from outside the runtime.
    running: OnceLock<(tokio::runtime::Handle, std::sync::Weak<Node>)>,
    map: RwLock<map::ShardMap>,
    /// Makes the next poll begin at once.
    poll_now: tokio::sync::Notify,
    pool: link::Pool,
    copier: definitions::Copier,
    messages: messages::Relay,
    admin_handler: OnceLock<AdminHandler>,
    sql_acceptor: sql::Acceptor,
    /// The address that cluster clients are redirected to.
    cluster_address: OnceLock<String>,
    /// Why other shards cannot connect to this node.
    listener_trouble: Mutex<Option<String>>,
    /// A recent count of keys, so that a poll does not wait for the member's lock.
    keys: AtomicU64,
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
        match self.ownership.load(Ordering::Relaxed) {
            UNSHARDED => Ownership::Unsharded,
            STARTING => Ownership::Starting,
            packed => {
                let slots = SlotRange::new((packed >> 16) as u16, packed as u16).unwrap_or(SlotRange::ALL);
                Ownership::Shard(Shard { number: (packed >> 32) as u16, slots })
            }
        }
    }
}

impl Node {
    /// This node's shard; `None` while shards are not enabled.
    pub fn shard(&self) -> Option<Shard> {
        self.tables().shard().or(self.config.shard.founds)
    }

    /// Whether the cluster has other shards than this node's.
    pub fn has_other_shards(&self) -> bool {
        match self.shards.ownership() {
            Ownership::Unsharded => false,
            Ownership::Starting => true,
            Ownership::Shard(shard) => shard.slots != SlotRange::ALL,
        }
    }

    /// Takes this node's shard from the catalogue that has just come into force.
    pub(crate) fn refresh_shard(&self, catalogue: &lc_catalogue::Catalogue) {
        let (founds, has_declared) = (self.config.shard.founds, self.control_plane.restored.is_declared_in(catalogue));
        let packed = match catalogue.sharding() {
            _ if catalogue.awaits_definitions() || founds.is_some() && !has_declared => STARTING,
            None if founds.is_some() => STARTING,
            None => UNSHARDED,
            Some(it) if it.shard.number != 0 && founds == Some(it.shard) && it.copied.version == 0 => STARTING,
            Some(it) => {
                let Shard { number, slots } = it.shard;
                SHARDED | u64::from(number) << 32 | u64::from(slots.first()) << 16 | u64::from(slots.last())
            }
        };
        if packed != UNSHARDED {
            self.shards.map.write().follow(catalogue, &self.config);
        }
        if self.shards.ownership.swap(packed, Ordering::Relaxed) != packed {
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
    tokio::spawn(async move {
        while node.shards.ownership() == Ownership::Unsharded {
            if node.is_stopping() {
                return;
            }
            node.next_tick_or(IDLE_CHECK, node.shards.poll_now.notified()).await;
        }
        tokio::spawn(listener::run(node.clone()));
        tokio::spawn(founding::enable(node.clone()));
        tokio::spawn(definitions::follow(node.clone()));
        tokio::spawn(discovery::store_hints(node.clone()));
        let _ = node.shards.running.set((tokio::runtime::Handle::current(), Arc::downgrade(&node)));
        discovery::run(node).await;
    });
}

const UNSHARDED: u64 = 0;
const STARTING: u64 = 1;
const SHARDED: u64 = 1 << 48;
/// How soon a node without shards notices that it has stopped.
const IDLE_CHECK: Duration = Duration::from_secs(1);
