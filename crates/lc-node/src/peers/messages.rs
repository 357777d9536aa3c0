//! Messages from client to client: to the subscribers of this node at once, and to the other nodes over the links.
//!
//! ```text
//! 18  replica varint  sequence varint  sharded byte  channel: length varint, bytes  payload: the rest
//! ```
//!
//! A message names the last write that its node had committed. Whoever receives it holds it back until that write is applied, so that a reader who hears "done" finds
//! the result. Nothing of this is kept on a disk, and nothing is sent twice: a cut loses what is published meanwhile, as Redis does for a subscriber who is away.

use std::collections::{BTreeMap, VecDeque};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use lc_core::wire::{Malformed, Reader, put_bytes, put_varint};
use lc_core::{Level, NodeId, ReplicaId, VersionVector, limits};
use lc_db::{Message, Subscriptions};
use lc_env::{Random, RealRandom};
use lc_member::{Label, Outgoing};
use parking_lot::{Mutex, RwLock};

use crate::peers::Tag;
use crate::peers::audience::Others;
use crate::request::clients::Client;
use crate::request::inbox::Unread;
use crate::{ClientExcess, Node};

mod tallies;

use tallies::Tally;

#[derive(Default)]
pub(crate) struct Messages {
    pub subscriptions: RwLock<Subscriptions>,
    pub unread: Unread,
    /// Subscriptions of other nodes' clients.
    pub others: Others,
    /// The catalogue version under which subscriptions were last announced with restricted tables; 0: there were none.
    pub announced_under: AtomicU64,
    /// For each node the messages that wait for its writes.
    late: Mutex<BTreeMap<u16, Late>>,
    has_late: AtomicBool,
    /// The random number by which other nodes tell this process's tallies from those of earlier ones.
    process: OnceLock<u64>,
    /// For each node the messages that a link has taken. Locked while sending, so that a tally stands behind exactly those that it counts.
    sent: Mutex<BTreeMap<u16, u64>>,
    /// For each node the messages that have come or are known to be lost.
    received: Mutex<BTreeMap<u16, Tally>>,
    /// Messages of writes that this node has executed for others, to be published once the member is not locked.
    pub unpublished: Mutex<Vec<Message>>,
    /// Messages about keys that have changed, for this node's subscribers and for other shards.
    pub changes: Mutex<Vec<Message>>,
    /// Messages published here.
    pub published: AtomicU64,
    /// Messages handed to subscribers.
    pub delivered: AtomicU64,
    /// Messages that found no link or a full queue, or were on a link that broke; once for each node or subscriber that misses them.
    pub dropped: AtomicU64,
}

#[derive(Default)]
struct Late {
    waiting: VecDeque<Held>,
    bytes: usize,
}

struct Held {
    message: Message,
    /// The write that must be applied first.
    after: VersionVector,
    until: Duration,
}

impl Node {
    /// Sends a message to the subscribers of all nodes; returns how many subscribers this shard has.
    pub(crate) fn publish_message(&self, message: &Message) -> usize {
        self.messages.published.fetch_add(1, Ordering::Relaxed);
        self.publish_to_shards(message);
        self.publish_in_shard(message)
    }

    /// Sends a message to the subscribers of this node and to the other nodes of its shard.
    pub(crate) fn publish_in_shard(&self, message: &Message) -> usize {
        let (tables, known) = (self.tables(), self.known());
        let allowed = known.peers.iter().filter(|peer| message.may_reach(&tables, &peer.region));
        let peers: Vec<u16> = allowed.map(|peer| peer.node_id).collect();
        if let Some(wired) = self.links.get().filter(|_| !peers.is_empty()) {
            let frame = encode(message, self.member.read().last_dot());
            let label = Label::of_keys(&message.keys().collect::<Vec<_>>());
            let mut sent = self.messages.sent.lock();
            for &peer in &peers {
                let outgoing = Outgoing { to: NodeId(peer), frame: frame.clone(), label: label.clone() };
                if wired.links.speaks(peer, Level::FAILOVER.0) && self.send_frame(outgoing) {
                    *sent.entry(peer).or_default() += 1;
                } else {
                    self.messages.dropped.fetch_add(1, Ordering::Relaxed);
                }
            }
        }
        self.deliver(message) + self.messages.others.receivers(message, &peers)
    }

    /// How many subscribers a message would reach now.
    pub(crate) fn receiver_count(&self, message: &Message) -> usize {
        let (tables, known) = (self.tables(), self.known());
        let allowed = known.peers.iter().filter(|peer| message.may_reach(&tables, &peer.region));
        let peers: Vec<u16> = allowed.map(|peer| peer.node_id).collect();
        let here = self.messages.subscriptions.read().receivers(message);
        here.iter().map(|(clients, _)| clients.len()).sum::<usize>() + self.messages.others.receivers(message, &peers)
    }

    /// Tells a node that has just been linked how many messages it was sent so far.
    pub(crate) fn tell_tally_to(&self, peer: u16) {
        if !self.links.speaks(peer, Level::TALLIES) {
            return;
        }
        let process = *self.messages.process.get_or_init(|| RealRandom.u64());
        let sent = self.messages.sent.lock();
        let tally = Tally { process, messages: sent.get(&peer).copied().unwrap_or_default() };
        // If this link is broken already, the next one tells.
        self.send_frame(Outgoing::metadata(NodeId(peer), tally.encode()));
    }

    fn deliver(&self, message: &Message) -> usize {
        deliver_to(self, message, |_| true)
    }

    pub(crate) fn limit_unread_messages(&self) {
        if self.messages.unread.bytes() > self.unread_messages_bytes_max() {
            self.disconnect_slowest_subscribers();
        }
    }

    /// The limit for the unread messages of all subscribers together.
    pub(crate) fn unread_messages_bytes_max(&self) -> usize {
        (self.config.client_buffers_bytes_max / UNREAD_PART_OF_BUFFERS).max(UNREAD_BYTES_MIN)
    }

    /// Frees a quarter of the limit, so that the next message does not have to sort all clients again.
    #[cold]
    fn disconnect_slowest_subscribers(&self) {
        let mut clients = self.clients.all();
        clients.retain(|client| client.inbox.bytes() > 0);
        clients.sort_by_cached_key(|client| std::cmp::Reverse(client.inbox.bytes()));
        let is_over = |_: &_| self.messages.unread.bytes() > self.unread_messages_bytes_max() / 4 * 3;
        clients.iter().take_while(is_over).for_each(|client| self.disconnect_subscriber(client));
    }

    pub(crate) fn disconnect_subscriber(&self, client: &Client) {
        self.messages.dropped.fetch_add(client.inbox.close() as u64, Ordering::Relaxed);
        if !client.killed.swap(true, Ordering::Relaxed) {
            tracing::info!(client = client.id, "disconnected a subscriber that does not read its messages");
            self.client_exceeded(ClientExcess::Unread);
            client.kill.notify_one();
        }
    }

    /// Delivers messages of other nodes whose writes are applied by now, or have not come in time.
    pub(crate) fn deliver_late(&self) {
        let unpublished = std::mem::take(&mut *self.messages.unpublished.lock());
        for message in &unpublished {
            self.publish_message(message);
        }
        let mut changes = std::mem::take(&mut *self.messages.changes.lock());
        crate::shards::notices::distribute(self, &mut changes);
        for message in &changes {
            self.deliver(message);
        }
        if !self.messages.has_late.load(Ordering::Relaxed) {
            return;
        }
        let (now, member) = (self.now(), self.member.read());
        let mut late = self.messages.late.lock();
        let mut ready = Vec::new();
        for of_node in late.values_mut() {
            let is_ready = |held: &Held| now >= held.until || member.has_applied(&held.after);
            while of_node.waiting.front().is_some_and(is_ready)
                && let Some(held) = of_node.waiting.pop_front()
            {
                of_node.bytes -= cost_of(&held.message);
                ready.push(held.message);
            }
        }
        late.retain(|_, of_node| !of_node.waiting.is_empty());
        self.messages.has_late.store(!late.is_empty(), Ordering::Relaxed);
        drop(member);
        for message in &ready {
            self.deliver(message);
        }
    }
}

/// Sends another shard's keyspace notification to the subscribers that are no cluster clients.
pub(crate) fn deliver_of_other_shard(node: &Node, message: &Message) {
    deliver_to(node, message, |client| !client.is_of_cluster_listener());
}

fn deliver_to(node: &Node, message: &Message, is_wanted: fn(&Client) -> bool) -> usize {
    // Many patterns take long to match.
    node.watchdog.arm();
    let receivers = node.messages.subscriptions.read().receivers(message);
    let count = receivers.iter().map(|(clients, _)| clients.len()).sum();
    for (clients, reply) in receivers {
        let shared = node.messages.unread.share(reply);
        for client in clients.into_iter().filter_map(|client| node.clients.of(client)) {
            if is_wanted(&client) && !client.inbox.put(&shared) {
                node.disconnect_subscriber(&client);
            }
        }
    }
    node.limit_unread_messages();
    node.messages.delivered.fetch_add(count as u64, Ordering::Relaxed);
    count
}

pub(crate) fn on_tally(node: &Node, peer: u16, frame: &Bytes) -> Result<(), Malformed> {
    let sent = Tally::decode(frame.clone())?;
    let received = node.messages.received.lock().insert(peer, sent);
    node.messages.dropped.fetch_add(received.map_or(0, |received| received.missing(sent)), Ordering::Relaxed);
    Ok(())
}

/// Takes a message that was published on another node.
pub(crate) fn on_message(node: &Node, peer: u16, frame: &Bytes) -> Result<(), Malformed> {
    if let Some(received) = node.messages.received.lock().get_mut(&peer) {
        received.messages = received.messages.saturating_add(1);
    }
    let (message, after) = decode(frame.clone())?;
    if !node.tables().may_hold(&node.config.region, &message.channel) {
        return Ok(());
    }
    let bytes = cost_of(&message);
    let mut late = node.messages.late.lock();
    let of_node = late.entry(peer).or_default();
    if of_node.bytes + bytes > LATE_BYTES_MAX {
        node.messages.dropped.fetch_add(1, Ordering::Relaxed);
        return Ok(());
    }
    of_node.bytes += bytes;
    of_node.waiting.push_back(Held { message, after, until: node.now() + HELD_FOR });
    node.messages.has_late.store(true, Ordering::Relaxed);
    drop(late);
    node.deliver_late();
    node.activity.stir(node.now());
    Ok(())
}

fn cost_of(message: &Message) -> usize {
    message.channel.len() + message.payload.len() + MESSAGE_COST_BYTES
}

fn encode(message: &Message, after: lc_core::Dot) -> Bytes {
    let mut frame = vec![Tag::Message as u8];
    put_varint(&mut frame, u64::from(after.replica.0));
    put_varint(&mut frame, after.seq);
    frame.push(u8::from(message.is_sharded));
    put_bytes(&mut frame, &message.channel);
    frame.extend_from_slice(&message.payload);
    frame.into()
}

fn decode(frame: Bytes) -> Result<(Message, VersionVector), Malformed> {
    let mut reader = Reader::new(frame);
    reader.byte("tag of a message")?;
    let replica = ReplicaId(reader.bounded(u64::from(u16::MAX), "replica of a message")? as u16);
    let after = [(replica, reader.varint("write before a message")?)].into_iter().collect();
    let is_sharded = reader.byte("kind of a message")? == 1;
    let channel = reader.bytes(limits::VALUE_BYTES_MAX, "channel")?;
    let payload = reader.take(reader.remaining(), "message")?;
    Ok((Message { is_sharded, channel, payload, database: 0 }, after))
}

/// How long a message is held back for the writes before it.
const HELD_FOR: Duration = Duration::from_secs(1);
/// Messages of one node that wait: the largest one, and others behind it.
const LATE_BYTES_MAX: usize = limits::VALUE_BYTES_MAX + (4 << 20);
/// Unread messages may use this part of `client_buffers_bytes_max`, in addition to it.
const UNREAD_PART_OF_BUFFERS: usize = 4;
/// Enough for a few messages of the largest size.
const UNREAD_BYTES_MIN: usize = 32 << 20;
/// Memory of a message beside its bytes.
const MESSAGE_COST_BYTES: usize = 150;

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use lc_core::{Dot, ReplicaId};
    use lc_db::Message;

    use super::{decode, encode};

    #[test]
    fn a_message_is_read_as_it_was_written_and_garbage_is_refused() {
        let message = Message {
            is_sharded: true,
            channel: Bytes::from_static(b"news"),
            payload: Bytes::from_static(b"\0hi"),
            database: 0,
        };
        let frame = encode(&message, Dot::new(ReplicaId(3), 300));
        assert_eq!(frame.as_ref(), b"\x12\x03\xac\x02\x01\x04news\0hi");
        let (read, after) = decode(frame.clone()).expect("its own bytes");
        assert_eq!((read, after.get(ReplicaId(3))), (message, 300));
        (0..9).for_each(|length| assert!(decode(frame.slice(..length)).is_err(), "{length}"));
    }
}
