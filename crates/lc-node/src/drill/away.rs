//! A node that acts as if it were lost, because one of another region wants to see what then happens.
//!
//! It returns by itself when the time is up, whatever has become of the node that asked for it, and a node that restarts knows nothing of it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, AtomicU64, Ordering};
use std::time::Duration;

use lc_core::NodeId;
use lc_member::Outgoing;
use parking_lot::Mutex;

use crate::peers::Tag;
use crate::{Node, task};

/// How much of a node there is.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[repr(u8)]
pub(super) enum Phase {
    /// All of it.
    Here = 0,
    /// It answers no client and executes no write, and the other nodes can get what it has.
    Quiet = 1,
    /// It sends and takes nothing.
    Away = 2,
}

/// The phase of this node, and those of others that it has asked.
#[derive(Default)]
pub(crate) struct Away {
    phase: AtomicU8,
    /// Counts the orders, so that the end of an earlier one ends no later one.
    orders: AtomicU64,
    /// Until when another node is known to lead a drill, ms since this one's start.
    led_elsewhere_until: AtomicU64,
    /// The phases that other nodes have confirmed.
    confirmed: Mutex<BTreeMap<u16, u8>>,
}

impl Away {
    /// Whether this node neither sends nor takes anything but orders.
    pub(crate) fn is_away(&self) -> bool {
        self.phase.load(Ordering::Relaxed) == Phase::Away as u8
    }

    /// Whether another node has said lately that it leads a drill.
    pub(super) fn is_led_elsewhere(&self, now: Duration) -> bool {
        now.as_millis() < u128::from(self.led_elsewhere_until.load(Ordering::Relaxed))
    }

    pub(super) fn has_confirmed(&self, node: u16, phase: Phase) -> bool {
        self.confirmed.lock().get(&node) == Some(&(phase as u8))
    }

    pub(super) fn forget(&self, node: u16) {
        self.confirmed.lock().remove(&node);
    }
}

/// Takes an order, or the answer to one.
pub(crate) fn on_frame(node: &Arc<Node>, peer: u16, frame: &[u8]) {
    let &[_, kind, phase, a, b, c, d] = frame else { return };
    let phase = match phase {
        0 => Phase::Here,
        1 => Phase::Quiet,
        2 => Phase::Away,
        _ => return,
    };
    if kind == ANSWER {
        node.drills.away.confirmed.lock().insert(peer, phase as u8);
        return;
    }
    let lasts = Duration::from_millis(u32::from_le_bytes([a, b, c, d]).into()).min(LONGEST);
    if kind == LEADS {
        node.drills.away.led_elsewhere_until.store((node.now() + lasts).as_millis() as u64, Ordering::Relaxed);
        return;
    }
    enter(node, phase);
    let order = node.drills.away.orders.fetch_add(1, Ordering::Relaxed) + 1;
    if phase != Phase::Here {
        let node = node.clone();
        task::spawn(async move {
            tokio::time::sleep(lasts).await;
            if node.drills.away.orders.load(Ordering::Relaxed) == order {
                enter(&node, Phase::Here);
            }
        });
    }
    send(node, peer, ANSWER, phase, Duration::ZERO);
}

/// Asks a node to enter a phase for some time.
pub(super) fn order(node: &Node, to: u16, phase: Phase, lasts: Duration) {
    send(node, to, ORDER, phase, lasts);
}

/// Tells all others that this node leads a drill, so that no second one begins meanwhile.
pub(super) fn tell_of_lead(node: &Node, lasts: Duration) {
    let known = node.known();
    known.peers.iter().for_each(|peer| send(node, peer.node_id, LEADS, Phase::Here, lasts));
}

fn enter(node: &Node, phase: Phase) {
    let before = node.drills.away.phase.swap(phase as u8, Ordering::Relaxed);
    if before == phase as u8 {
        return;
    }
    match phase {
        Phase::Here => tracing::info!("drill finished: this node serves clients again"),
        Phase::Quiet => tracing::warn!("drill started: this node stops serving clients, to simulate a failure"),
        Phase::Away => tracing::warn!("drill: this node drops all traffic, to simulate a failure"),
    }
    let why = (phase != Phase::Here)
        .then(|| "a drill is simulating a failure of this region, which will return automatically".to_owned());
    node.member.write().refuse_clients(why);
    node.activity.stir(node.now());
}

/// Orders pass a node that is away: it could not be called back otherwise.
fn send(node: &Node, to: u16, kind: u8, phase: Phase, lasts: Duration) {
    let mut frame = vec![Tag::Drill as u8, kind, phase as u8];
    frame.extend_from_slice(&u32::try_from(lasts.as_millis()).unwrap_or(u32::MAX).to_le_bytes());
    // An order that is lost is sent again.
    node.send_frame(Outgoing::metadata(NodeId(to), frame.into()));
}

const ORDER: u8 = 0;
const ANSWER: u8 = 1;
const LEADS: u8 = 2;
/// Nobody can send a node away for longer.
const LONGEST: Duration = Duration::from_secs(3600);
