//! State shared by all links of this node.

use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use lc_env::{Random, RealRandom};
use parking_lot::{Mutex, RwLock};
use tokio::sync::mpsc;

use crate::certificate::NodeName;
use crate::error::Error;
use crate::express::Express;
use crate::farewell::Farewell;
use crate::hello::{Hello, VERSION_MIN};
use crate::link::{Limits, LinkEvent, Refusals};
use crate::moment::{self, Instant};
use crate::names::Names;
use crate::own::Own;
use crate::peer::Peer;

/// This node, as its link tasks see it.
pub(crate) struct Node {
    pub(crate) name: NodeName,
    pub(crate) cluster_id: String,
    /// Random number that tells this process from every other one, even with the same node id; never 0.
    pub(crate) process: u64,
    pub(crate) limits: Limits,
    pub(crate) delays: crate::delays::Delays,
    pub(crate) seed: u64,
    pub(crate) endpoint: quinn::Endpoint,
    pub(crate) own: Own,
    pub(crate) names: Arc<dyn Names>,
    pub(crate) events: mpsc::Sender<LinkEvent>,
    pub(crate) peers: RwLock<HashMap<u16, Arc<Peer>>>,
    /// The messages for removed nodes.
    pub(crate) farewell: OnceLock<Arc<dyn Farewell>>,
    pub(crate) express: OnceLock<Box<dyn Express>>,
    refused: Mutex<Refused>,
    /// The oldest link protocol that is spoken in this cluster.
    version_min: AtomicU32,
}

#[derive(Default)]
struct Refused {
    refusals: Refusals,
    warned: Option<Instant>,
}

impl Node {
    pub(crate) fn new(
        name: NodeName,
        cluster_id: String,
        limits: Limits,
        seed: u64,
        endpoint: quinn::Endpoint,
        (own, names): (Own, Arc<dyn Names>),
        events: mpsc::Sender<LinkEvent>,
    ) -> Node {
        Node {
            name,
            cluster_id,
            process: RealRandom.u64().max(1),
            limits,
            delays: Default::default(),
            seed,
            endpoint,
            own,
            names,
            events,
            peers: RwLock::default(),
            farewell: OnceLock::new(),
            express: OnceLock::new(),
            refused: Mutex::default(),
            version_min: AtomicU32::new(VERSION_MIN),
        }
    }

    /// This node's hello for a new connection.
    pub(crate) fn hello(&self) -> Hello {
        Hello::new(&self.cluster_id, &self.name, self.process, self.version_min.load(Ordering::Relaxed))
    }

    /// Ends links with peers that speak only older protocols, and prevents new ones.
    pub(crate) fn require(&self, version: u32) {
        self.version_min.store(version.max(VERSION_MIN), Ordering::SeqCst);
        self.peers.read().values().for_each(|peer| peer.end_older(version));
    }

    /// Checks that the protocol version of a new connection is still allowed: the bound may have risen since its hello.
    pub(crate) fn check_version(&self, version: u32) -> Result<(), Error> {
        let least = self.version_min.load(Ordering::SeqCst);
        let reason = || {
            format!("link protocol {version} is no longer supported in this cluster, which requires {least} or later")
        };
        if version < least { Err(Error::Refused { reason: reason() }) } else { Ok(()) }
    }

    /// Whether this node dials the peer at once when there is no link: the node with the smaller id does. The other one waits to be dialled first, so that
    /// both rarely dial at the same time.
    pub(crate) fn dials(&self, peer: &NodeName) -> bool {
        self.name.node_id() < peer.node_id()
    }

    /// The peer that may open a connection with this certificate.
    pub(crate) fn expected(&self, presented: &NodeName) -> Result<Arc<Peer>, Error> {
        let peers = self.peers.read();
        let wrong = |expected: String| Err(Error::Identity { presented: presented.clone(), expected });
        match peers.get(&presented.node_id()) {
            Some(peer) if peer.name != *presented => wrong(peer.name.to_string()),
            Some(peer) => Ok(peer.clone()),
            None => Err(self.refusal_of(presented)),
        }
    }

    /// The reason for refusing a link to a node that is no peer.
    pub(crate) fn refusal_of(&self, presented: &NodeName) -> Error {
        let farewell = self.farewell.get().and_then(|farewell| farewell.words(presented.node_id(), presented.region()));
        match farewell {
            Some(words) => Error::Left { words },
            None => Error::Identity { presented: presented.clone(), expected: "one of this node's peers".to_owned() },
        }
    }

    /// Whether links can go to IPv6 addresses.
    pub(crate) fn is_ipv6(&self) -> bool {
        self.endpoint.local_addr().is_ok_and(|address| address.is_ipv6())
    }

    /// Counts a refused connection. Logs a warning, but not for each one: strangers must not fill the log.
    pub(crate) fn refuse(&self, address: SocketAddr, error: &Error) {
        let mut refused = self.refused.lock();
        refused.refusals.count += 1;
        refused.refusals.last = Some(format!("{address}: {error}"));
        let now = moment::now();
        if refused.warned.is_none_or(|warned| now - warned > WARN_PAUSE) {
            refused.warned = Some(now);
            tracing::warn!(from = %address, reason = %error, count = refused.refusals.count, "connection refused");
        }
    }

    pub(crate) fn refusals(&self) -> Refusals {
        self.refused.lock().refusals.clone()
    }
}

const WARN_PAUSE: Duration = Duration::from_secs(10);
