//! All links of one node: configuration, events, sending.

use std::collections::HashMap;
use std::fmt;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio::sync::mpsc;
use tokio::time::timeout;

use crate::accept::accept_all;
use crate::address::Address;
use crate::backlog::Backlog;
use crate::certificate::{Identity, NodeName, Validity};
use crate::connect::keep_dialling;
use crate::error::{Error, SendError};
use crate::express::Express;
use crate::farewell::{Farewell, Search};
use crate::hello::{CLUSTER_ID_BYTES_MAX, VERSION_WITH_URGENT_STREAM};
use crate::inbox::Unread;
use crate::names::{Names, SystemNames};
use crate::node::Node;
use crate::outbox::{Pace, Rejected};
use crate::own::Own;
use crate::peer::{Peer, PeerStats, Turn};
use crate::tls::Tls;
use crate::transport;
use crate::urgent::URGENT_FRAME_BYTES_MAX;
use crate::wan::WanEmulation;

/// A peer and its addresses.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct PeerAddress {
    /// Its node id.
    pub node_id: u16,
    /// Its region; its certificate must say the same.
    pub region: String,
    /// UDP addresses at which the peer may listen for links, tried in this order. If empty, the peer has to dial.
    pub addresses: Vec<Address>,
}

/// The configuration of a node's links.
#[derive(Debug)]
pub struct Config {
    /// Only nodes of the same cluster link up; at most 128 bytes.
    pub cluster_id: String,
    /// This node's id; its certificate must say the same.
    pub node_id: u16,
    /// This node's region; its certificate must say the same.
    pub region: String,
    /// UDP address to listen on. The same socket dials, so peers see this address as the source.
    pub listen: SocketAddr,
    /// This node's certificate and key, and the authorities that it trusts.
    pub identity: Identity,
    /// All other nodes; [`Links::set_peers`] changes them later.
    pub peers: Vec<PeerAddress>,
    /// Bounds and timers.
    pub limits: Limits,
    /// The emulated WAN under the links, or none.
    pub wan: Option<WanEmulation>,
    /// Spreads redialling; different for each node.
    pub seed: u64,
}

/// Bounds and timers of every link.
#[derive(Clone, Debug)]
pub struct Limits {
    /// Largest frame, checked before sending and again before receiving.
    pub frame_bytes_max: usize,
    /// Bound for frames queued for one peer, including 64 bytes per frame.
    pub queue_bytes_max: usize,
    /// Bound for one peer's frames that were received and not handled, including 64 bytes per frame. Beyond it nothing more is read from that peer.
    pub unread_bytes_max: usize,
    /// Least time between two flushes; frames that come in between share a packet. A lone frame goes at once.
    pub coalesce: Duration,
    /// A connection is given up after this much silence.
    pub idle_timeout: Duration,
    /// A keep-alive packet is sent after this much silence. A link is alive if something arrived within three such intervals.
    pub keep_alive: Duration,
    /// Time limit of one attempt to connect.
    pub dial_timeout: Duration,
}

impl Default for Limits {
    fn default() -> Limits {
        Limits {
            frame_bytes_max: 16 * 1024 * 1024,
            queue_bytes_max: 32 * 1024 * 1024,
            unread_bytes_max: 16 * 1024 * 1024,
            coalesce: Duration::from_millis(1),
            // QUIC doubles the intervals between its repeats; with this limit, keep-alive packets are never more than 2 s apart.
            idle_timeout: Duration::from_secs(4),
            // Members send frames more often than this, so between them keep-alive packets cost nothing.
            keep_alive: Duration::from_millis(300),
            dial_timeout: Duration::from_secs(3),
        }
    }
}

/// Events of links. For each peer, `Up`, frames and `Down` follow each other in this order; `TurnedAway` and `Removed` come between `Down` and `Up`.
#[derive(Debug)]
pub enum LinkEvent {
    /// Frames can be sent. Frames sent before an earlier `Down` may be lost.
    Up {
        /// The peer's node id.
        peer: u16,
        /// The round trip of the handshake.
        rtt: Duration,
    },
    /// The link is down, and frames that the peer has not received are lost. The peer is redialled automatically.
    Down {
        /// The peer's node id.
        peer: u16,
        /// The reason, for people.
        reason: String,
    },
    /// The peer has a live link with another process of this node's id. Reported repeatedly while the link is down; the peer is redialled automatically,
    /// and its next `Up` ends this state.
    TurnedAway {
        /// The peer's node id.
        peer: u16,
        /// The peer's reason.
        reason: String,
    },
    /// A node of the cluster reports that this one was removed; repeated with each attempt to link.
    Removed {
        /// The reporting node's id; that node may be no peer.
        peer: u16,
        /// The reporting node's message.
        words: String,
    },
    /// A frame, in the order in which the peer sent them.
    Frame {
        /// The peer's node id.
        peer: u16,
        /// The frame's bytes.
        frame: Bytes,
        /// The memory that the frame takes until it has been handled.
        unread: Unread,
    },
}

/// Refused connections.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Refusals {
    /// Number of refused connections.
    pub count: u64,
    /// Source and reason of the last refusal.
    pub last: Option<String>,
}

/// The links of one node, one connection for each pair of nodes. Dropping it ends all links at once; [`Links::close`] also waits until peers were told.
pub struct Links {
    node: Arc<Node>,
    searches: Mutex<HashMap<u16, Search>>,
    runtime: Handle,
}

impl Links {
    /// Starts listening and dialling. Must be called inside a tokio runtime, which runs all tasks of the links.
    ///
    /// `events` is waited for when it is full, or when a peer's frames that are queued there or still being handled reach `unread_bytes_max`: QUIC's
    /// window then holds the peer back. QUIC itself buffers up to 38 MiB per peer. The channel ends when `Links` is dropped.
    ///
    /// # Errors
    /// `Setting`, `RegionName`, `Certificate` or `Identity` if the configuration contradicts itself;
    /// `Listen` if the address is taken.
    pub fn start(config: Config, events: mpsc::Sender<LinkEvent>) -> Result<Links, Error> {
        Links::start_with_names(config, events, Arc::new(SystemNames))
    }

    /// Like [`Links::start`], with another resolver than the system's.
    ///
    /// # Errors
    /// As [`Links::start`].
    pub fn start_with_names(
        config: Config,
        events: mpsc::Sender<LinkEvent>,
        names: Arc<dyn Names>,
    ) -> Result<Links, Error> {
        config.limits.check()?;
        let name = NodeName::new(&config.region, config.node_id)?;
        check_cluster(&config.cluster_id)?;
        config.identity.check_name(&name)?;
        let tls = Tls::new(&config.identity)?;
        let transport = transport::transport_config(&config.limits, Duration::ZERO)?;
        let endpoint = transport::endpoint(config.listen, &tls, &transport, config.wan.as_ref())?;
        let own = Own::new(config.identity, &tls, transport);
        let node = Node::new(name, config.cluster_id, config.limits, config.seed, endpoint, (own, names), events);
        let links = Links { node: Arc::new(node), searches: Mutex::default(), runtime: Handle::current() };
        links.set_peers(config.peers)?;
        tokio::spawn(accept_all(links.node.clone()));
        Ok(links)
    }

    /// Replaces the set of peers. Links to peers that stay in their region stay up, even if their address changes: the new address is dialled once the link
    /// is lost. Other links are ended, started, or restarted.
    ///
    /// # Errors
    /// `Setting` or `RegionName` if an entry is wrong; then nothing changes.
    pub fn set_peers(&self, peers: Vec<PeerAddress>) -> Result<(), Error> {
        let mut wanted = HashMap::new();
        for address in peers {
            let name = NodeName::new(&address.region, address.node_id)?;
            let id = address.node_id;
            if id == self.node.name.node_id() || wanted.insert(id, (address, name)).is_some() {
                return Err(setting("peers", format!("node id {id} is used twice")));
            }
        }
        let mut turns = HashMap::new();
        let mut current = self.node.peers.write();
        current.retain(|id, peer| {
            let stays = wanted.get(id).filter(|(_, name)| *name == peer.name);
            match stays {
                Some((address, _)) => peer.move_to(address.addresses.clone()),
                None => {
                    peer.stop();
                    turns.insert(*id, peer.turn.clone());
                }
            }
            stays.is_some()
        });
        for (id, (address, name)) in wanted {
            let turn = turns.remove(&id).unwrap_or_default();
            current.entry(id).or_insert_with(|| self.begin(address, name, turn));
        }
        Ok(())
    }

    /// Sets the one-way delays of distant peers, for new connections.
    pub fn set_delays(&self, delays: HashMap<u16, Duration>) {
        self.node.delays.set(delays);
    }

    /// Restricts links to peers that speak this link protocol version or a later one. Other links end, and both ends report the reason.
    pub fn require(&self, version: u32) {
        self.node.require(version);
    }

    /// Sets the message for removed nodes. Only the first call has an effect.
    pub fn set_farewell(&self, farewell: Arc<dyn Farewell>) {
        let _ = self.node.farewell.set(farewell);
    }

    /// Sets the receiver of urgent frames. Only the first call has an effect.
    pub fn set_express(&self, express: impl Express) {
        let _ = self.node.express.set(Box::new(express));
    }

    /// Dials these removed nodes, which may not know of their removal, and stops dialling any others. Only nodes that this node would dial as peers are
    /// dialled. Their answers arrive as [`LinkEvent::Removed`].
    ///
    /// # Errors
    /// `RegionName` if an entry is wrong; then nothing changes.
    pub fn look_for_left(&self, left: Vec<PeerAddress>) -> Result<(), Error> {
        let named = left.into_iter().map(|address| Ok((NodeName::new(&address.region, address.node_id)?, address)));
        let named = named.collect::<Result<Vec<_>, Error>>()?;
        let _runtime = self.runtime.enter();
        let mut searches = self.searches.lock();
        searches.retain(|_, search| named.iter().any(|(_, address)| *address == search.address));
        for (name, address) in named.into_iter().filter(|(name, _)| self.node.dials(name)) {
            searches.entry(address.node_id).or_insert_with(|| Search::begin(&self.node, address, name));
        }
        Ok(())
    }

    fn begin(&self, address: PeerAddress, name: NodeName, turn: Turn) -> Arc<Peer> {
        let peer = Arc::new(Peer::new(address, name, &self.node.limits, turn));
        self.runtime.spawn(keep_dialling(self.node.clone(), peer.clone()));
        peer
    }

    /// Uses another certificate, and trusts another authority, for new links. Existing links continue.
    ///
    /// # Errors
    /// `Certificate` or `Identity` if the newer certificate is worse than the present one: unusable, another node's, expired, or not signed by the
    /// authority. Then nothing changes.
    pub fn renew(&self, newer: Identity) -> Result<(), Error> {
        self.node.own.renew(newer, &self.node.endpoint)
    }

    /// The period in which this node's certificate is valid.
    pub fn validity(&self) -> Validity {
        self.node.own.validity()
    }

    /// Queues a frame for `peer`; never waits.
    ///
    /// An accepted frame arrives after all frames accepted before it, unless the link goes down first.
    ///
    /// # Errors
    /// See [`SendError`]; no part of the frame was sent.
    pub fn send(&self, peer: u16, frame: Bytes) -> Result<(), SendError> {
        self.queue(peer, frame, Pace::Prompt)
    }

    /// Like [`Links::send`], for a frame that may wait until [`Limits::bulk_coalesce`] has passed since the last flush.
    /// Any other frame ends that wait.
    ///
    /// # Errors
    /// As [`Links::send`].
    pub fn send_bulk(&self, peer: u16, frame: Bytes) -> Result<(), SendError> {
        self.queue(peer, frame, Pace::Bulk)
    }

    fn queue(&self, peer: u16, frame: Bytes, pace: Pace) -> Result<(), SendError> {
        let limits = &self.node.limits;
        if frame.len() > limits.frame_bytes_max {
            return Err(SendError::TooLarge { frame_bytes: frame.len(), limit_bytes: limits.frame_bytes_max });
        }
        let peers = self.node.peers.read();
        let known = peers.get(&peer).ok_or(SendError::UnknownPeer { peer })?;
        known.outbox.push(frame, pace).map_err(|rejected| match rejected {
            Rejected::Shut => SendError::Down { peer },
            Rejected::Full { queued_bytes } => {
                SendError::Full { peer, queued_bytes, limit_bytes: limits.queue_bytes_max }
            }
        })
    }

    /// Sends a small frame ahead of all queued ones, to the peer's [`Express`]. It may be lost or reordered. Returns false if it was not sent: the link
    /// is down, the frame does not fit into a packet, or the peer's release takes no datagrams.
    pub fn send_datagram(&self, peer: u16, frame: Bytes) -> bool {
        self.node.peers.read().get(&peer).is_some_and(|peer| peer.send_datagram(frame))
    }

    /// Whether a frame that is sent to `peer` now may wait behind much data.
    pub fn has_backlog(&self, peer: u16) -> bool {
        self.node.peers.read().get(&peer).is_some_and(|peer| peer.has_backlog())
    }

    /// Sends a small frame ahead of those of [`Links::send`]. It arrives unless the link goes down. Returns false if it was not
    /// sent: the link is down, the frame is too large, too many such frames wait, or the peer's release does not take them.
    pub fn send_urgent(&self, peer: u16, frame: Bytes) -> bool {
        let peers = self.node.peers.read();
        let able = peers.get(&peer).filter(|peer| peer.speaks(VERSION_WITH_URGENT_STREAM));
        frame.len() <= URGENT_FRAME_BYTES_MAX && able.is_some_and(|peer| peer.urgent.push(frame, Pace::Prompt).is_ok())
    }

    /// The links on which frames wait, or arrive slowly.
    pub fn backlogs(&self) -> Vec<Backlog> {
        let of = |peer: &Arc<Peer>| Backlog {
            peer: peer.node_id,
            sending_for: peer.outbox.waiting_for(),
            receiving_for: peer.traffic.receiving_for(),
        };
        let peers = self.node.peers.read();
        peers.values().map(of).filter(|it| it.sending_for.max(it.receiving_for) > Duration::ZERO).collect()
    }

    /// Bytes accepted for `peer` and not yet handed to the transport; 0 for an unknown peer.
    pub fn queued_bytes(&self, peer: u16) -> usize {
        self.node.peers.read().get(&peer).map_or(0, |peer| peer.outbox.queued_bytes())
    }

    /// Whether a link to `peer` is up, and speaks at least this version.
    pub fn speaks(&self, peer: u16, version: u32) -> bool {
        self.node.peers.read().get(&peer).is_some_and(|peer| peer.speaks(version))
    }

    /// Every peer's counters, by node id.
    pub fn stats(&self) -> Vec<PeerStats> {
        let mut stats: Vec<PeerStats> = self.node.peers.read().values().map(|peer| peer.stats()).collect();
        stats.sort_by_key(|peer| peer.node_id);
        stats
    }

    /// Connections refused since the start: strangers, wrong certificates, other clusters.
    pub fn refusals(&self) -> Refusals {
        self.node.refusals()
    }

    /// The address on which this node listens, with the port that the system chose if 0 was configured.
    ///
    /// # Errors
    /// `Listen` if the socket is gone.
    pub fn local_addr(&self) -> Result<SocketAddr, Error> {
        self.node.endpoint.local_addr().map_err(|source| Error::Listen { address: ([0, 0, 0, 0], 0).into(), source })
    }

    /// Ends all links and tells the peers so, waiting half a second at most. Queued frames are dropped. Safe to drop: the links have ended by then.
    pub async fn close(&self) {
        self.end();
        // A peer that did not get the message notices the end by its own time-out.
        let _ = timeout(CLOSE_WAIT, self.node.endpoint.wait_idle()).await;
    }

    fn end(&self) {
        for peer in self.node.peers.read().values() {
            peer.stop();
        }
        self.node.endpoint.close(0_u32.into(), b"this node is closing");
    }
}

impl Drop for Links {
    fn drop(&mut self) {
        self.end();
    }
}

impl fmt::Debug for Links {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Links of {}", self.node.name)
    }
}

impl Limits {
    /// Least time between two flushes while only bulk frames wait: five times `coalesce`, but no more than 4 ms unless
    /// `coalesce` is. A flush wakes threads on both nodes, and costs as much as several writes.
    pub fn bulk_coalesce(&self) -> Duration {
        (self.coalesce * 5).min(Duration::from_millis(4)).max(self.coalesce)
    }

    fn check(&self) -> Result<(), Error> {
        let frame_max = u32::MAX as usize / 2;
        if self.frame_bytes_max == 0 || self.frame_bytes_max > frame_max {
            return Err(setting("frame_bytes_max", format!("must be 1 to {frame_max}")));
        }
        if self.queue_bytes_max < self.frame_bytes_max {
            return Err(setting("queue_bytes_max", "must hold at least one frame of frame_bytes_max".to_owned()));
        }
        if self.unread_bytes_max == 0 || self.unread_bytes_max > frame_max {
            return Err(setting("unread_bytes_max", format!("must be 1 to {frame_max}")));
        }
        if self.coalesce > Duration::from_secs(1) {
            return Err(setting("coalesce", "must be at most 1 s".to_owned()));
        }
        if self.keep_alive.is_zero() || self.keep_alive * 2 > self.idle_timeout {
            return Err(setting("keep_alive", "must be above 0 and at most half of idle_timeout".to_owned()));
        }
        if self.dial_timeout < Duration::from_millis(100) {
            return Err(setting("dial_timeout", "must be at least 100 ms".to_owned()));
        }
        Ok(())
    }
}

fn check_cluster(id: &str) -> Result<(), Error> {
    if id.is_empty() || id.len() > CLUSTER_ID_BYTES_MAX {
        return Err(setting("cluster_id", format!("must have 1 to {CLUSTER_ID_BYTES_MAX} bytes")));
    }
    Ok(())
}

fn setting(setting: &'static str, reason: String) -> Error {
    Error::Setting { setting, reason }
}

const CLOSE_WAIT: Duration = Duration::from_millis(500);
