//! How a primary is reached: over its own link, or through a third node while that link is silent.
//!
//! A sender that needs a silent primary probes it through every other node. Writes use a relay only after a probe has come
//! back through it, so a write is never put in doubt by being sent towards a primary that is down. A relay sees the frame,
//! so its region must be allowed to have the write's tables.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use lc_core::{Level, NodeId};
use lc_policy::Tables;
use lc_repl::{Replicator, Time};

use crate::member::Member;
use crate::member::slices::batches::Received;
use crate::outline::Outlines;
use crate::wire::{self, Forwarding as Message, Target};
use crate::{Label, Outgoing, Settings};

/// A node, and the node that relays frames to and from it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Route {
    pub node: NodeId,
    pub via: Option<NodeId>,
}

impl Route {
    pub(super) fn direct(node: NodeId) -> Route {
        Route { node, via: None }
    }

    /// Sends a frame, inside a relay message if the route has a relay.
    pub(super) fn send_frame(
        self,
        settings: &Settings,
        tables: &Tables,
        frame: Bytes,
        label: Label,
        out: &mut Vec<Outgoing>,
    ) {
        let Some(via) = self.via else { return out.push(Outgoing { to: self.node, frame, label }) };
        let mut names = BTreeSet::new();
        let keys = match &label {
            Label::Keys(keys) => {
                let firsts = keys.samples(tables).into_iter().filter(|key| names.insert(&tables.of_key(key).name));
                firsts.map(|key| Bytes::copy_from_slice(lc_policy::table_prefix(key))).collect()
            }
            _ => Vec::new(),
        };
        let message = Message::Relay { from: settings.node, to: self.node, keys, frame };
        out.push(Outgoing { to: via, frame: wire::encode_forwarding(&message), label });
    }

    pub(super) fn send_message(self, settings: &Settings, tables: &Tables, message: &Message, out: &mut Vec<Outgoing>) {
        self.send_frame(settings, tables, wire::encode_forwarding(message), Label::Metadata, out);
    }
}

/// The state of the nodes that this node forwards to.
#[derive(Default)]
pub(super) struct Routes(BTreeMap<NodeId, Destination>);

#[derive(Default)]
struct Destination {
    /// The node's current process; 0: unknown.
    process: u64,
    /// The latest catalogue version that the node has reported.
    version: u64,
    /// The node is probed until this time, while its link is silent or its process is unknown.
    wanted_until: Time,
    next_probe: Time,
    relays: BTreeMap<NodeId, Relay>,
}

struct Relay {
    answered: Time,
    /// The shortest round trip of a probe. The latest would make the choice flap, and each change disorders pipelines.
    rtt: Time,
}

impl Routes {
    /// The node's current process; 0: unknown.
    pub(super) fn process(&self, node: NodeId) -> u64 {
        self.0.get(&node).map_or(0, |destination| destination.process)
    }

    /// The process and catalogue version to put in a request. `version` is that of this node's catalogue, which may be
    /// outdated during a partition.
    pub(super) fn target(&self, node: NodeId, version: u64) -> Target {
        let reported = self.0.get(&node).map_or(0, |destination| destination.version);
        Target { process: self.process(node), version: version.max(reported) }
    }

    pub(super) fn set_process(&mut self, node: NodeId, process: u64) {
        self.0.entry(node).or_default().process = process;
    }

    pub(super) fn forget_process(&mut self, node: NodeId) {
        self.set_process(node, 0);
    }

    /// Records that a write needs to reach this node.
    pub(super) fn want(&mut self, now: Time, node: NodeId) {
        self.0.entry(node).or_default().wanted_until = now + WANTED_FOR;
    }

    /// Handles a node's identity message. `probed` is the send time of the probe that it answers.
    pub(super) fn on_identity(&mut self, now: Time, from: Route, target: Target, probed: Option<Time>) {
        let destination = self.0.entry(from.node).or_default();
        (destination.process, destination.version) = (target.process, target.version);
        if let Some((via, probed)) = from.via.zip(probed) {
            let rtt = now.saturating_sub(probed);
            let relay = destination.relays.entry(via).or_insert(Relay { answered: now, rtt });
            *relay = Relay { answered: now, rtt: relay.rtt.min(rtt) };
        }
    }
}

impl Member {
    pub(super) fn has_live_link(&self, now: Time, node: NodeId) -> bool {
        node == self.settings.node
            || self.replicator.is_up(node) && self.failover.is_heard(&self.settings, &self.tables, now, node)
    }

    /// The current route to a node for a write with this label, and its round-trip time.
    pub(super) fn route_to(&self, now: Time, node: NodeId, label: &Label) -> Option<(Route, Time)> {
        let direct = (Route::direct(node), self.replicator.rtt(node).unwrap_or_default());
        if node == self.settings.node {
            return Some(direct);
        }
        if !addresses_requests(&self.tables) {
            return (self.replicator.is_up(node) && !self.failover.seems_lost(&self.settings, &self.tables, now, node))
                .then_some(direct);
        }
        let destination = self.exchange.forwarding.routes.0.get(&node).filter(|known| known.process != 0)?;
        if self.has_live_link(now, node) {
            return Some(direct);
        }
        let is_usable = |(via, relay): &(&NodeId, &Relay)| {
            now < relay.answered + RELAY_TIMEOUT
                && self.has_live_link(now, **via)
                && may_relay(&self.settings, &self.tables, &self.outlines, **via, label)
        };
        let (via, relay) = destination.relays.iter().filter(is_usable).min_by_key(|(_, relay)| relay.rtt)?;
        Some((Route { node, via: Some(*via) }, relay.rtt))
    }

    pub(super) fn send_probes(&mut self, now: Time, out: &mut Vec<Outgoing>) {
        if !addresses_requests(&self.tables) {
            return;
        }
        let is_due = |(_, known): &(&NodeId, &Destination)| now < known.wanted_until && now >= known.next_probe;
        let due: Vec<NodeId> = self.exchange.forwarding.routes.0.iter().filter(is_due).map(|(node, _)| *node).collect();
        for node in due {
            let routes: Vec<Route> = match self.has_live_link(now, node) {
                true if node == self.settings.node || self.exchange.forwarding.routes.process(node) != 0 => continue,
                true => vec![Route::direct(node)],
                false => {
                    let peers = self.settings.peers.iter().map(|peer| peer.node);
                    peers
                        .filter(|via| self.has_live_link(now, *via))
                        .map(|via| Route { node, via: Some(via) })
                        .collect()
                }
            };
            routes
                .into_iter()
                .for_each(|route| route.send_message(&self.settings, &self.tables, &Message::Probe { sent: now }, out));
            let destination = self.exchange.forwarding.routes.0.entry(node).or_default();
            destination.next_probe = now + PROBE_INTERVAL;
            destination.relays.retain(|_, relay| now < relay.answered + RELAY_TIMEOUT);
        }
    }
}

const PROBE_INTERVAL: Time = Time::from_millis(200);
/// A relay is not used after this long without an answered probe.
const RELAY_TIMEOUT: Time = Time::from_millis(700);
/// Probing continues for this long after the last write, so that the next write finds a relay at once.
const WANTED_FOR: Time = Time::from_secs(30);

/// Whether every node addresses, orders, confirms and relays forwarded writes.
pub(super) fn addresses_requests(tables: &Tables) -> bool {
    tables.level() >= Level::HANDOVER
}

fn may_relay(settings: &Settings, tables: &Tables, outlines: &Outlines, via: NodeId, label: &Label) -> bool {
    let empty = Outgoing { to: via, frame: Bytes::new(), label: label.clone() };
    empty.check_placement(outlines, tables, settings.region_of(tables, via)).is_ok()
}

/// Relays a message from `peer` to its destination.
pub(super) fn relay(
    replicator: &Replicator<Received>,
    peer: NodeId,
    (from, to): (NodeId, NodeId),
    keys: Vec<Bytes>,
    frame: Bytes,
    out: &mut Vec<Outgoing>,
) {
    if from == peer && replicator.is_up(to) {
        let label = Label::Keys(keys.clone().into());
        out.push(Outgoing { to, frame: wire::encode_forwarding(&Message::Relay { from, to, keys, frame }), label });
    }
}
