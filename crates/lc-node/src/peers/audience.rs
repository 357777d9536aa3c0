//! How many clients of other nodes have subscribed to what. Programs take these numbers for the number of servers that listen.
//!
//! ```text
//! 19  reset byte  then, again and again:  topic byte  count varint  name: length varint, bytes
//! ```
//!
//! A node says all of its subscriptions when a link comes up, and each change from then on. A peer is not told names that may reveal keys of a table
//! that its region does not hold, nor subscribers that have selected such a database.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use lc_core::wire::{Malformed, Reader, put_bytes, put_varint};
use lc_core::{Level, NodeId, limits};
use lc_db::{Audience, Message, Subscriptions, Topic, tables_named_by};
use lc_member::{Label, Outgoing};
use lc_policy::Tables;
use parking_lot::RwLock;

use crate::peers::Tag;
use crate::{Node, Peer};

/// The subscriptions that each of the other nodes has told of.
#[derive(Default)]
pub(crate) struct Others(RwLock<BTreeMap<u16, Audience>>);

impl Others {
    /// The number of subscribers that get a message on these peers.
    pub(crate) fn receivers(&self, message: &Message, peers: &[u16]) -> usize {
        let others = self.0.read();
        peers.iter().filter_map(|peer| others.get(peer)).map(|of_node| of_node.receivers(message)).sum()
    }

    /// Adds the other nodes' subscriptions to those of this one.
    pub(crate) fn add_to(&self, topic: Topic, own: &mut BTreeMap<Bytes, usize>) {
        for (name, count) in self.0.read().values().flat_map(|of_node| of_node.of(topic)) {
            *own.entry(name.clone()).or_default() += count;
        }
    }

    /// The number of subscribers of one name on the other nodes.
    pub(crate) fn count(&self, topic: Topic, name: &Bytes) -> usize {
        self.0.read().values().map(|of_node| of_node.count(topic, name)).sum()
    }

    /// Forgets a node that cannot be reached.
    pub(crate) fn forget(&self, peer: u16) {
        self.0.write().remove(&peer);
    }
}

pub(crate) fn on_frame(node: &Node, peer: u16, frame: &Bytes) -> Result<(), Malformed> {
    let (replaces_all, counts) = decode(frame.clone())?;
    let mut others = node.messages.others.0.write();
    let of_node = others.entry(peer).or_default();
    if replaces_all {
        *of_node = Audience::default();
    }
    counts.into_iter().for_each(|(topic, name, count)| of_node.set(topic, name, count));
    Ok(())
}

impl Node {
    /// Subscribes a client that has selected `database`.
    pub(crate) fn add_subscription(&self, client: u64, topic: Topic, name: &Bytes, database: u8) {
        self.change_subscription(topic, name, |subscriptions| subscriptions.enter(topic, name, client, database));
    }

    pub(crate) fn remove_subscription(&self, client: u64, topic: Topic, name: &Bytes) {
        self.change_subscription(topic, name, |subscriptions| subscriptions.leave(topic, name, client));
    }

    /// Changes the subscribers of a name, and tells each peer whose count differs afterwards.
    fn change_subscription(&self, topic: Topic, name: &Bytes, change: impl FnOnce(&mut Subscriptions)) {
        // Frames are sent under the lock, so that an older count never overtakes a newer one.
        let mut subscriptions = self.messages.subscriptions.write();
        let known = self.known();
        let counts = |subscriptions: &Subscriptions| {
            let count = |peer: &Peer| announced_count(subscriptions, &known.tables, (topic, name), &peer.region);
            known.peers.iter().map(count).collect::<Vec<usize>>()
        };
        let before = counts(&subscriptions);
        change(&mut subscriptions);
        for ((peer, before), after) in known.peers.iter().zip(before).zip(counts(&subscriptions)) {
            if before != after {
                let mut frame = vec![Tag::Subscriptions as u8, 0];
                put(topic, name, after, &mut frame);
                self.send_audience(peer.node_id, frame, &known.tables);
            }
        }
    }

    /// Sends a peer all subscriptions that it may know of. They replace the ones that it knew before.
    pub(crate) fn tell_audience_to(&self, peer: u16) {
        let subscriptions = self.messages.subscriptions.read();
        let (tables, region) = (self.tables(), self.region_of(peer));
        let mut frame = vec![Tag::Subscriptions as u8, 1];
        for topic in TOPICS {
            for (name, _) in subscriptions.of(topic) {
                if frame.len() > FRAME_BYTES {
                    self.send_audience(peer, std::mem::replace(&mut frame, vec![Tag::Subscriptions as u8, 0]), &tables);
                }
                match announced_count(&subscriptions, &tables, (topic, name), &region) {
                    0 => {}
                    count => put(topic, name, count, &mut frame),
                }
            }
        }
        self.send_audience(peer, frame, &tables);
    }

    /// Announces all subscriptions again after a catalogue change that may have changed which peer may know them.
    pub(crate) fn announce_if_placement_changed(&self) {
        let known = self.known();
        let version = if known.tables.restricted().is_empty() { 0 } else { known.tables.version };
        if self.messages.announced_under.swap(version, Ordering::Relaxed) != version {
            known.peers.iter().for_each(|peer| self.tell_audience_to(peer.node_id));
        }
    }

    /// `tables` are the ones by which the frame's names were filtered.
    fn send_audience(&self, peer: u16, frame: Vec<u8>, tables: &Tables) {
        if self.links.speaks(peer, Level::LISTS) {
            // A peer whose queue is full receives everything when its link comes up again.
            self.send_frame(Outgoing { to: NodeId(peer), frame: frame.into(), label: Label::filtered_by(tables) });
        }
    }
}

/// The number of subscribers of a name that `region` may know of.
fn announced_count(
    subscriptions: &Subscriptions,
    tables: &Tables,
    (topic, name): (Topic, &Bytes),
    region: &str,
) -> usize {
    let may_know = tables_named_by(tables, topic, name).iter().all(|table| table.is_held_in(region));
    subscriptions.subscribers(topic, name).filter(|_| may_know).map_or(0, |clients| clients.count_for(tables, region))
}

fn put(topic: Topic, name: &Bytes, count: usize, frame: &mut Vec<u8>) {
    frame.push(TOPICS.iter().position(|other| *other == topic).unwrap_or_default() as u8);
    put_varint(frame, count as u64);
    put_bytes(frame, name);
}

type Told = Vec<(Topic, Bytes, usize)>;

fn decode(frame: Bytes) -> Result<(bool, Told), Malformed> {
    let mut reader = Reader::new(frame);
    reader.byte("tag of an audience")?;
    let is_reset = reader.byte("begin of an audience")? == 1;
    let mut told = Vec::new();
    while reader.remaining() > 0 {
        let topic = *TOPICS.get(usize::from(reader.byte("topic")?)).ok_or(Malformed::Unknown("topic"))?;
        let count = reader.bounded(u64::from(u32::MAX), "subscribers")? as usize;
        told.push((topic, reader.bytes(limits::VALUE_BYTES_MAX, "channel")?, count));
    }
    Ok((is_reset, told))
}

/// In the order of their bytes.
const TOPICS: [Topic; 3] = [Topic::Channel, Topic::Pattern, Topic::Shard];
/// A frame ends after so many bytes.
const FRAME_BYTES: usize = 64 << 10;

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use lc_db::Topic;

    use super::{Tag, decode, put};

    #[test]
    fn a_frame_is_read_as_it_was_written_and_garbage_is_refused() {
        let mut frame = vec![Tag::Subscriptions as u8, 1];
        put(Topic::Shard, &Bytes::from_static(b"news"), 300, &mut frame);
        put(Topic::Channel, &Bytes::new(), 0, &mut frame);
        let told = vec![(Topic::Shard, Bytes::from_static(b"news"), 300), (Topic::Channel, Bytes::new(), 0)];
        assert_eq!(decode(frame.clone().into()), Ok((true, told)));
        assert!(decode(Bytes::from(frame).slice(..5)).is_err() && decode(Bytes::from_static(&[19, 0, 7])).is_err());
    }
}
