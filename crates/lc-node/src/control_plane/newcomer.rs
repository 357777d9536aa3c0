//! A node with an empty data directory whose cluster is there already: it was invited, or its disk was replaced.
//!
//! Its configuration may be older than all other nodes, and name none of them. They know its address and dial it. So until the catalogue names this data
//! directory, the node takes every node for a peer that dials it with a certificate of the cluster's authority.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};

use lc_catalogue::Catalogue;
use lc_core::NodeId;
use lc_env::Disk;
use parking_lot::Mutex;

use super::ControlPlane;
use crate::{Config, Error, Node, Peer};

/// The file in a data directory that makes a node begin a cluster although it is configured as a member of one. `lightcone cluster init` writes it; a later
/// disk does not have it.
pub const BEGINS_CLUSTER: &str = "begins-cluster";

/// A node's view of its cluster while it has no place there.
#[derive(Default)]
pub(crate) struct Newcomer {
    /// Whether the node begins a cluster if none is there.
    pub(super) founds: bool,
    /// Nodes that dialled this one, and that neither the catalogue nor the configuration may name.
    met: Mutex<Vec<Peer>>,
    /// A peer's objection to this data directory.
    objection: Mutex<Option<String>>,
    /// Whether the directory begins no cluster any more.
    settled: AtomicBool,
}

impl Newcomer {
    pub(super) fn open(config: &Config, disk: &dyn Disk) -> Result<Newcomer, Error> {
        let founds =
            !config.joined && config.remote.is_none() || disk.list()?.iter().any(|name| name == BEGINS_CLUSTER);
        Ok(Newcomer { founds, ..Newcomer::default() })
    }

    /// Notes the objection of a peer, which may only not have heard yet that this node's data is being reinitialized. Returns whether it is the first one.
    pub(super) fn object(&self, why: String) -> bool {
        self.objection.lock().replace(why).is_none()
    }
}

impl ControlPlane {
    /// Whether the catalogue names this data directory.
    pub(crate) fn has_place(&self, catalogue: &Catalogue) -> bool {
        let known = catalogue.node(NodeId(self.node_id)).and_then(|node| node.instance);
        // A round trip may take weeks, so a node without links does not wait for its registration. The other nodes
        // import the bundles of only one data directory.
        let is_offline = self.remote.as_ref().is_some_and(|remote| remote.is_offline);
        known == Some(self.instance()) || known.is_none() && is_offline && catalogue.cluster().is_some()
    }

    /// Whether the catalogue is recent enough to have the cluster's users and passwords.
    pub(crate) fn has_users(&self, catalogue: &Catalogue) -> bool {
        self.newcomer.founds || catalogue.node(NodeId(self.node_id)).is_some() || self.has_place(catalogue)
    }

    /// Whether this node begins a cluster by itself, so that it need not wait for anybody.
    pub(crate) fn founds_alone(&self, config: &Config) -> bool {
        config.peers.is_empty() && self.newcomer.founds
    }

    /// Peers beside those of the catalogue and the configuration.
    pub(super) fn met(&self, catalogue: &Catalogue) -> Vec<Peer> {
        if self.has_place(catalogue) { Vec::new() } else { self.newcomer.met.lock().clone() }
    }

    /// The catalogue names this data directory: the node is an ordinary member from now on, which it also is after a restart.
    pub(super) async fn settle_in(&self) -> Result<(), Error> {
        self.group().stand().await?;
        if !self.newcomer.settled.load(Ordering::Relaxed) {
            if self.disk.list()?.iter().any(|name| name == BEGINS_CLUSTER) {
                self.disk.remove(BEGINS_CLUSTER)?;
                self.disk.sync_dir()?;
            }
            self.newcomer.settled.store(true, Ordering::Relaxed);
        }
        Ok(())
    }
}

/// A node that is no peer has dialled this one, with a certificate of the cluster's authority.
pub(super) fn meet(node: &Node, node_id: u16, region: &str, from: SocketAddr) {
    let control_plane = &node.control_plane;
    let catalogue = control_plane.catalogue();
    let waits = !control_plane.founds_alone(&node.config) && !control_plane.has_place(&catalogue);
    if node_id == node.config.node_id || !waits {
        return;
    }
    let mut met = control_plane.newcomer.met.lock();
    if met.iter().all(|peer| peer.node_id != node_id) {
        tracing::info!(peer = node_id, region, %from, "a node of the cluster has connected to this new node");
        met.push(Peer { node_id, region: region.to_owned(), zone: None, addresses: vec![from.into()] });
        drop(met);
        // Makes the node link with it.
        control_plane.publish.send_modify(|_| {});
    }
}

/// Tells operators and clients why this node still waits for its cluster. Only for a node that knows no catalogue: the others have more reasons.
pub(super) fn tell_why(node: &Node, last: &mut Option<String>) {
    if node.control_plane.turned_away.load(Ordering::Relaxed) {
        return;
    }
    let mut member = node.member.write();
    let why = super::why_wait_of(node, &member);
    member.wait_with_writes(why.clone());
    drop(member);
    if let Some(why) = why.as_ref().filter(|_| why != *last) {
        tracing::info!(why, "this node does not accept writes yet");
    }
    *last = why;
}

/// The reason for which a node waits whose data directory the catalogue does not name.
pub(super) fn why(node: &Node) -> String {
    if let Some(objection) = node.control_plane.newcomer.objection.lock().clone() {
        return objection;
    }
    if node.config.remote.is_some() {
        return super::remote::NO_CATALOGUE.to_owned();
    }
    let links = node.links.stats();
    if node.control_plane.newcomer.founds || links.iter().any(|link| link.up) { UNCONFIRMED } else { NOBODY }.to_owned()
}

const UNCONFIRMED: &str = "its data directory is new, and the catalogue has not confirmed yet that its id is unused; this one-time check \
    needs a majority of the nodes";
const NOBODY: &str = "its data directory is new, and no other node of its cluster is reachable; waiting for a node that knows \
     this node";
