//! Carries link events and the time into the member.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use lc_core::{Level, NodeId};
use lc_member::{LinkBacklog, Member, Outgoing, Pace};
use lc_net::{Address, Backlog, Identity, LinkEvent, LinkShape, Links, PeerStats, WanEmulation};
use parking_lot::RwLockWriteGuard;
use tokio::sync::mpsc;

use crate::blocking::run_blocking_if;
use crate::monitoring::divergence_log::DivergenceLog;
use crate::peers::heartbeats::{self, LinkRuntime};
use crate::request::turn::Turn;
use crate::{Error, LinkConfig, Node, control_plane, peers, task};

/// The links, and the WAN emulation of a development world.
pub(crate) struct Wired {
    pub links: Links,
    pub wan: Option<WanEmulation>,
    /// The member's leases, which need no lock on the member.
    pub heartbeats: lc_member::Heartbeats,
    /// Dropped last, because the links run on it.
    _runtime: LinkRuntime,
}

/// A node's links. Until they are started, no peer is linked.
#[derive(Default)]
pub(crate) struct PeerLinks(OnceLock<Wired>);

impl PeerLinks {
    pub(crate) fn get(&self) -> Option<&Wired> {
        self.0.get()
    }

    pub(crate) fn stats(&self) -> Vec<PeerStats> {
        self.get().map(|wired| wired.links.stats()).unwrap_or_default()
    }

    /// Whether a peer is linked, and its release reads the frames of `level`.
    pub(crate) fn speaks(&self, peer: u16, level: Level) -> bool {
        self.get().is_some_and(|wired| wired.links.speaks(peer, level.0))
    }
}

/// Starts the links, the task that takes their events, and the ticking task. All of them end when the node stops.
pub(crate) fn start(node: &Arc<Node>) -> Result<(), Error> {
    let wan = node.config.emulation.then(|| WanEmulation::new(node.seed()));
    for (peer, shape) in &node.config.shapes {
        shape_way(node, wan.as_ref().ok_or(Error::NoEmulation)?, *peer, *shape)?;
    }
    let (sender, events) = mpsc::channel(EVENTS_MAX);
    let (runtime, leases) = (LinkRuntime::start(), node.member.read().heartbeats());
    let handle = runtime.handle.clone();
    let links = {
        let _on_link_runtime = handle.enter();
        Links::start(link_config(node, wan.clone())?, sender)?
    };
    node.known().set_links(&links)?;
    links.set_express(heartbeats::Receiver { node: Arc::downgrade(node), heartbeats: leases.clone() });
    links.set_farewell(control_plane::farewell(node));
    links.require(control_plane::link_version_min(node));
    if node.links.0.set(Wired { links, wan, heartbeats: leases.clone(), _runtime: runtime }).is_err() {
        unreachable!("links are started once, by Node::start");
    }
    // The first tick measures the free disk space, so that a started node knows whether it takes writes.
    tick_once(node, false, 0);
    task::spawn(take_events(node.clone(), events));
    task::spawn(tick(node.clone()));
    handle.spawn(task::boxed(heartbeats::stand_in(node.clone(), leases)));
    Ok(())
}

/// Shapes the links to all known IP addresses of a peer; host names are left out.
pub(crate) fn shape_way(node: &Node, wan: &WanEmulation, peer: u16, shape: LinkShape) -> Result<(), Error> {
    // A dev cluster still names the nodes that a split has put into another shard.
    let catalogue = node.control_plane.catalogue();
    if catalogue.split_away(NodeId(peer)).is_some() {
        return Ok(());
    }
    let addresses = match node.known().all_peers().find(|other| other.node_id == peer) {
        Some(known) => known.addresses.clone(),
        // A node that was removed during a partition learns of that only when its links are healed.
        None => catalogue.node(NodeId(peer)).ok_or(Error::UnknownPeer(peer))?.address.parse().into_iter().collect(),
    };
    let links = node.links.stats();
    let linked = links.iter().find(|link| link.node_id == peer).and_then(|link| link.linked_to);
    for address in addresses.iter().filter_map(Address::ip).chain(linked) {
        wan.set(address, shape);
    }
    Ok(())
}

fn link_config(node: &Node, wan: Option<WanEmulation>) -> Result<lc_net::Config, Error> {
    let config = &node.config;
    let limits = lc_net::Limits {
        frame_bytes_max: lc_member::MAX_FRAME_BYTES,
        queue_bytes_max: config.link.queue_bytes_max,
        unread_bytes_max: config.link.unread_bytes_max,
        coalesce: Duration::from_micros(config.link.coalesce_us),
        ..lc_net::Limits::default()
    };
    Ok(lc_net::Config {
        cluster_id: config.cluster.clone(),
        node_id: config.node_id,
        region: config.region.clone(),
        listen: config.link.listen,
        identity: identity(&config.link)?,
        peers: node.known().peers.iter().map(crate::Peer::link_address).collect(),
        limits,
        wan,
        seed: node.seed(),
    })
}

pub(crate) fn identity(link: &LinkConfig) -> Result<Identity, lc_net::Error> {
    Identity::load(&link.certificate_file, &link.key_file, &link.authority_file)
}

impl Node {
    /// Reads the links' certificate, key and authority again, for future links.
    ///
    /// # Errors
    /// Why the new files cannot be used; the previous ones then stay in use.
    pub fn renew_certificate(&self) -> Result<(), lc_net::Error> {
        let newer = identity(&self.config.link)?;
        self.renew_shard_tls(&newer);
        self.links.get().map_or(Ok(()), |wired| wired.links.renew(newer))
    }

    /// When the links' certificate expires, Unix ms.
    pub fn certificate_ends_ms(&self) -> Option<u64> {
        self.links.get().map(|wired| wired.links.validity().ends_ms)
    }
}

async fn take_events(node: Arc<Node>, mut events: mpsc::Receiver<LinkEvent>) {
    let (mut double, mut turn) = (Double::default(), Turn::default());
    let mut capture = crate::test_hooks::FrameCapture::open(&node.config);
    while let Some(event) = events.recv().await {
        if node.is_stopping() {
            return;
        }
        if control_plane::is_ignored(&node, &event) {
            continue;
        }
        double.notice(&node, &event);
        match event {
            // Handlers limit what they keep of a frame, so its space in the link's buffer is free after this arm.
            LinkEvent::Frame { peer, frame, unread: _unread } => {
                if let Some(capture) = &mut capture {
                    capture.record(&frame);
                }
                peers::on_frame(&node, peer, &frame);
            }
            LinkEvent::Up { peer, rtt } => {
                node.tell_audience_to(peer);
                node.tell_tally_to(peer);
                node.with_member(|member, frames| member.link_up(node.now(), NodeId(peer), rtt, frames));
                tracing::info!(peer, rtt_ms = rtt.as_millis() as u64, "link up");
            }
            LinkEvent::Down { peer, reason } => {
                node.messages.others.forget(peer);
                node.with_member(|member, _| member.link_down(node.now(), NodeId(peer)));
                tracing::info!(peer, %reason, "link down");
            }
            LinkEvent::Removed { peer, words } => control_plane::on_farewell(&node, peer, words),
            // `Double::notice` has handled it; the link stays down meanwhile.
            LinkEvent::TurnedAway { .. } => {}
        }
        turn.yield_if_over(&node, !events.is_empty()).await;
    }
}

/// Peers' reports of another process with this node's id: the last report of each peer.
///
/// Writes wait while there is such a report: the other process executes writes too, and two writes with the same dot cannot both reach the other regions.
#[derive(Default)]
struct Double {
    said: BTreeMap<u16, String>,
}

impl Double {
    fn notice(&mut self, node: &Node, event: &LinkEvent) {
        match event {
            LinkEvent::TurnedAway { peer, reason } => {
                if self.said.insert(*peer, reason.clone()).is_none() {
                    tracing::error!(peer, %reason, "rejected by a peer; this node executes no writes until it is accepted");
                }
            }
            LinkEvent::Up { peer, .. } if self.said.contains_key(peer) => {
                self.said.remove(peer);
            }
            _ => return,
        }
        let known = node.known();
        self.said.retain(|peer, _| known.all_peers().any(|other| other.node_id == *peer));
        node.control_plane.turned_away.store(!self.said.is_empty(), Ordering::Relaxed);
        let why = self.said.iter().next().map(|(peer, reason)| format!("{} reports: {reason}", node.region_of(*peer)));
        node.with_member(|member, _| member.wait_with_writes(why.or_else(|| control_plane::why_wait_of(node, member))));
    }
}

impl Node {
    /// Hands an event from outside to the member, and acts on the outcome.
    pub(crate) fn with_member<T>(&self, run: impl FnOnce(&mut Member, &mut Vec<Outgoing>) -> T) -> T {
        let (mut member, mut frames) = (self.member.write(), Vec::new());
        let outcome = run(&mut member, &mut frames);
        after_event(self, member, frames);
        outcome
    }
}

/// Sends the member's frames, releases it, and wakes the tasks and threads that have work now.
fn after_event(node: &Node, mut member: RwLockWriteGuard<'_, Member>, frames: Vec<Outgoing>) {
    node.send(frames);
    node.deliver_settled(&mut member);
    let (wants_sync, hurried) = (member.wants_sync(), member.is_hurried());
    let has_work = wants_sync || member.has_work();
    drop(member);
    node.deliver_late();
    if has_work {
        node.activity.stir(node.now());
    }
    match (wants_sync, hurried) {
        (true, true) => node.wakeup.urgent(),
        (true, false) => node.wakeup.soon(),
        _ => {}
    }
}

async fn tick(node: Arc<Node>) {
    let (mut apart, mut long, mut divergence) = (false, false, DivergenceLog::default());
    let (mut commands, mut began) = (0, Duration::ZERO);
    while !node.is_stopping() {
        node.activity.next_member_tick(began, node.now()).await;
        began = node.now();
        let before = std::mem::replace(&mut commands, node.clients.commands.load(Ordering::Relaxed));
        node.clients.note_rates(began, commands);
        apart = run_blocking_if(long, || tick_once(&node, apart, commands.saturating_sub(before)));
        // The next tick is expected to take as long.
        long = node.now().saturating_sub(began) >= LONG_TICK;
        divergence.look(&node);
        node.announce_if_placement_changed();
    }
}

/// Passes the time to the member; returns whether the clock is too far from those of the peers.
fn tick_once(node: &Node, apart: bool, commands: u64) -> bool {
    let mut frames = Vec::new();
    let mut member = node.member.write();
    member.set_commands(commands);
    let now = node.now();
    for Backlog { peer, sending_for, receiving_for } in node.links.get().iter().flat_map(|wired| wired.links.backlogs())
    {
        member.link_has_backlog(now, LinkBacklog { peer: NodeId(peer), sending_for, receiving_for });
    }
    member.tick(now, node.wall_ms(), &mut frames);
    node.note_dirty_bytes(&member);
    let apart = tell_of_clock(apart, member.health().clock_apart());
    node.send(frames);
    node.deliver_settled(&mut member);
    let wants_sync = member.wants_sync();
    if wants_sync || commands > 0 || member.has_work() {
        node.activity.stir(node.now());
    }
    node.activity.set_pace(now, Pace::plan(&member, now, node.activity.is_busy(now)));
    drop(member);
    node.deliver_late();
    if wants_sync {
        node.wakeup.soon();
    }
    apart
}

/// Logs when the clock moves too far from those of the peers, or comes back; returns whether it is too far.
fn tell_of_clock(before: bool, apart: Option<&str>) -> bool {
    match apart {
        Some(why) if !before => tracing::error!(why, "this node now rejects writes"),
        None if before => tracing::info!("this node's clock agrees with its peers again; accepting writes"),
        _ => {}
    }
    apart.is_some()
}

/// Events that wait for the member, all peers together; the bytes of their frames have a bound of their own.
/// Heartbeats of earlier releases stop arriving once the queue is full, so it must hold the frames of several seconds.
const EVENTS_MAX: usize = 4096;
const LONG_TICK: Duration = Duration::from_millis(2);
