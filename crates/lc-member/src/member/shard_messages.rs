//! Messages between members of different shards. They may be lost, duplicated and reordered, so protocols retry.
//!
//! A message passes from one shard to the other only within a region. Between regions it uses a shard's own links, and
//! so their placement check and audit.
//!
//! ```text
//!                 region 1           region 2
//! sender's shard  sender ┄┄┄┄┄┄┄┄┄┄► peer          ┄ the detour, through every peer, if the neighbour is down
//!                   │                  ┆             or returns the message because it cannot reach the recipient
//!                   ▼                  ▼
//! other shard     neighbour ───────► recipient
//! ```

mod envelope;

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;
use lc_core::{Hlc, Level, NodeId, limits};
use lc_policy::{SlotSet, Tables, Writers, record_key};
use lc_repl::Time;

use super::Member;
use crate::{Label, Outgoing, Settings};
pub use envelope::Envelope;
use envelope::Stage;

/// Stands for a node of another shard in this region, as [`Outgoing::to`] and as the sender of a frame.
/// [`Envelope::next_shard`] names the shard.
pub const NEIGHBOUR: NodeId = NodeId(u16::MAX);
/// The largest entry fits, with its protocol's header.
pub const BODY_BYTES_MAX: usize = limits::ENTRY_BYTES_MAX + (512 << 10);

/// The protocol that a message belongs to.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Topic {
    /// Transactions across shards.
    Transactions = 0,
    /// Moves of slots.
    Moves = 1,
}

/// The node that has sent a message.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Sender {
    /// Its shard.
    pub shard: u16,
    /// Its id in that shard.
    pub node: NodeId,
}

/// The node that a message is for. It may be in the sender's shard, or be the sender.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Recipient {
    /// One node.
    Node {
        /// Its shard.
        shard: u16,
        /// Its id in that shard.
        node: NodeId,
    },
    /// A primary, as the first node of its shard knows it. The receiver must check that it is the primary.
    Primary {
        /// Its shard.
        shard: u16,
        /// Its table.
        table: String,
        /// See [`lc_policy::Home::selector`].
        home: String,
    },
    /// The first node of a shard that the message reaches: normally one in the sender's region.
    Nearby {
        /// The shard.
        shard: u16,
    },
}

/// A message to send.
#[derive(Clone, PartialEq, Debug)]
pub struct Message {
    /// The node that gets it.
    pub to: Recipient,
    /// The protocol that reads it.
    pub topic: Topic,
    /// The clients' data in the body. Labels other than `Metadata` and `Keys` count as `AnyTable`.
    pub label: Label,
    /// At most [`BODY_BYTES_MAX`] bytes.
    pub body: Bytes,
}

/// A message that has arrived.
#[derive(Clone, PartialEq, Debug)]
pub struct Received {
    /// The node that sent it.
    pub from: Sender,
    /// The version of the sender's catalogue.
    pub version: u64,
    /// The sender's clock. All later entries of the receiver have higher timestamps.
    pub hlc: Hlc,
    /// The protocol's bytes.
    pub body: Bytes,
}

/// What a node has last heard of another shard.
#[derive(Clone, PartialEq, Debug)]
pub struct Hint {
    /// The slots that it is believed to own.
    pub slots: SlotSet,
    /// Its format level; `None` while none of its nodes responds.
    pub level: Option<Level>,
    /// Whether one of its nodes in this region responds.
    pub is_nearby: bool,
}

/// A member's hints, and the messages that its protocols have not taken yet.
#[derive(Default)]
pub(super) struct Mailbox {
    hints: BTreeMap<u16, Hint>,
    /// By topic, with the sum of their sizes.
    queues: [(VecDeque<Received>, usize); 2],
}

impl Recipient {
    /// The node of a shard that executes the writes of a key.
    pub fn primary_of(tables: &Tables, shard: u16, key: &[u8]) -> Recipient {
        let table = tables.of_key(key);
        let Writers::Home(home) = &table.policy.writers else { return Recipient::Nearby { shard } };
        Recipient::Primary { shard, table: table.name.clone(), home: home.selector(record_key(key)) }
    }

    /// The recipient's shard.
    pub fn shard(&self) -> u16 {
        let (Recipient::Node { shard, .. } | Recipient::Primary { shard, .. } | Recipient::Nearby { shard }) = self;
        *shard
    }

    /// The recipient, as a member of its shard knows it. That member stands in for a primary that it cannot name: the
    /// table may have lost its home, or have another rule than in the sender's shard.
    pub(crate) fn node(&self, settings: &Settings, tables: &Tables) -> NodeId {
        match self {
            Recipient::Node { node, .. } => *node,
            Recipient::Nearby { .. } => settings.node,
            Recipient::Primary { table, home, .. } => selected_primary(tables, table, home).unwrap_or(settings.node),
        }
    }
}

fn selected_primary(tables: &Tables, name: &str, selector: &str) -> Option<NodeId> {
    let table = tables.named(name)?;
    let Writers::Home(rule) = &table.policy.writers else { return None };
    let (homes, region) = (tables.homes(), rule.of_selector(selector)?);
    let heir = homes.heirs.get(name).and_then(|heirs| heirs.get(region));
    let (region, node) = homes.node_in(name, heir.map_or(region, String::as_str))?;
    table.is_held_in(region).then_some(node)
}

impl From<Sender> for Recipient {
    fn from(Sender { shard, node }: Sender) -> Recipient {
        Recipient::Node { shard, node }
    }
}

/// Replaces the hints about the other shards.
pub fn set_hints(member: &mut Member, hints: BTreeMap<u16, Hint>) {
    member.exchange.mailbox.hints = hints;
}

/// The shard that owns a slot. It is a hint unless it is this member's shard.
pub fn owner(member: &Member, slot: u16) -> Option<u16> {
    let own = member.tables.shard().map(|shard| (shard.number, &shard.slots));
    let others = member.exchange.mailbox.hints.iter().map(|(number, hint)| (*number, &hint.slots));
    own.into_iter().chain(others).find(|(_, slots)| slots.contains(slot)).map(|(number, _)| number)
}

/// False while some shard is known to be below the format level of these messages.
pub fn is_supported(member: &Member) -> bool {
    let levels = member.exchange.mailbox.hints.values().filter_map(|hint| hint.level);
    levels.chain([member.tables.level()]).all(|level| level >= Level::LIFECYCLE)
}

/// Sends a message, or drops it if it has no route.
pub fn send(member: &mut Member, now: Time, message: Message, out: &mut Vec<Outgoing>) {
    debug_assert!(message.body.len() <= BODY_BYTES_MAX);
    let Some(shard) = member.tables.shard() else { return };
    let from = Sender { shard: shard.number, node: member.settings.node };
    let (version, hlc) = (member.tables.version, member.write_path.clock.last());
    let envelope = Envelope { stage: Stage::Direct, from, version, hlc, message };
    if let Some(own) = route(member, now, envelope, out) {
        member.exchange.mailbox.push(own);
    }
}

/// The oldest message of a protocol.
pub fn take(member: &mut Member, topic: Topic) -> Option<Received> {
    let (queue, bytes) = &mut member.exchange.mailbox.queues[topic as usize];
    queue.pop_front().inspect(|received| *bytes -= received.body.len() + OVERHEAD_BYTES)
}

/// Whether [`take`] would return a message.
pub fn has_received(member: &Member, topic: Topic) -> bool {
    !member.exchange.mailbox.queues[topic as usize].0.is_empty()
}

/// Handles a message from a peer or a [`NEIGHBOUR`]. Like an entry, it is refused if its timestamp is in the future.
pub(super) fn on_frame(member: &mut Member, (now, wall_ms): (Time, u64), envelope: Envelope, out: &mut Vec<Outgoing>) {
    let Some(envelope) = route(member, now, envelope, out) else { return };
    let latest_ms = member.clocks.latest(wall_ms);
    match member.write_path.clock.observe(envelope.hlc, latest_ms, member.settings.max_offset_ms) {
        Ok(()) => member.exchange.mailbox.push(envelope),
        Err(_) => member.counters.entries_from_the_future += 1,
    }
}

/// Passes a message on, or returns it if it is for this member. Stages only advance, so no message circulates.
fn route(member: &Member, now: Time, mut envelope: Envelope, out: &mut Vec<Outgoing>) -> Option<Envelope> {
    let here = member.tables.shard().filter(|_| member.tables.level() >= Level::LIFECYCLE)?.number;
    let (source, target) = (envelope.from.shard, envelope.message.to.shard());
    let is_live = |node: NodeId| {
        member.replicator.is_up(node) && member.failover.is_heard(&member.settings, &member.tables, now, node)
    };
    let hint = member.exchange.mailbox.hints.get(&target);
    let is_for_primary = matches!(envelope.message.to, Recipient::Primary { .. });
    let is_misdirected = is_for_primary && here == target && here != source && is_in_minority(member, now);
    let (stage, next) = match envelope.stage {
        Stage::Last => return (here == target).then_some(envelope),
        Stage::Direct if is_misdirected => (Stage::Returned, Some(NEIGHBOUR)),
        Stage::Detour if is_misdirected => return None,
        Stage::Direct | Stage::Detour if here == target => {
            match envelope.message.to.node(&member.settings, &member.tables) {
                node if node == member.settings.node => return Some(envelope),
                node if is_live(node) => (Stage::Last, Some(node)),
                _ if envelope.stage == Stage::Detour => return None,
                _ if here == source => (Stage::Detour, None),
                _ => (Stage::Returned, Some(NEIGHBOUR)),
            }
        }
        _ if here != source => return None,
        Stage::Direct | Stage::Detour if hint.is_some_and(|hint| hint.is_nearby) => (envelope.stage, Some(NEIGHBOUR)),
        Stage::Direct | Stage::Returned => (Stage::Detour, None),
        Stage::Detour => return None,
    };
    envelope.stage = stage;
    let (frame, label) = envelope.encode(&member.tables);
    let peers = member.settings.peers.iter().map(|peer| peer.node).filter(|node| next.is_none() && is_live(*node));
    let frames = peers.chain(next).map(|to| Outgoing { to, frame: frame.clone(), label: label.clone() });
    out.extend(frames.filter(|frame| {
        frame.to == NEIGHBOUR
            || frame.check_placement(&member.outlines, &member.tables, member.region_of(frame.to)).is_ok()
    }));
    None
}

/// A node that is cut off from its shard's majority does not learn of failovers, so it cannot name a primary.
fn is_in_minority(member: &Member, now: Time) -> bool {
    member.lease() == Some(false) && member.failover.leases.lock().has_lost_majority(now, None)
}

impl Mailbox {
    fn push(&mut self, Envelope { from, version, hlc, message, .. }: Envelope) {
        let (queue, bytes) = &mut self.queues[message.topic as usize];
        if *bytes < QUEUE_BYTES_MAX {
            *bytes += message.body.len() + OVERHEAD_BYTES;
            queue.push_back(Received { from, version, hlc, body: message.body });
        }
    }

    /// The format level of another shard, if one of its nodes responds.
    pub(super) fn level_of(&self, shard: u16) -> Option<Level> {
        self.hints.get(&shard)?.level
    }
}

/// For each topic. Protocols take their messages in the step in which they arrive.
const QUEUE_BYTES_MAX: usize = 16 << 20;
const OVERHEAD_BYTES: usize = 128;
