//! How many clients of other nodes have subscribed to what. Programs take these numbers for the number of servers that listen.
//!
//! ```text
//! 19  begins anew byte  then, again and again:  topic byte  count varint  name: length varint, bytes
//! ```
//!
//! A node says all of its subscriptions when a link comes up, and each change from then on.

use std::collections::BTreeMap;

use bytes::Bytes;
use lc_core::wire::{Malformed, Reader, put_bytes, put_varint};
use lc_core::{Level, NodeId, limits};
use lc_db::{Audience, Message, Topic};
use lc_member::{Label, Outgoing};
use parking_lot::RwLock;

use crate::Node;

/// The subscriptions that each of the other nodes has told of.
#[derive(Default)]
pub(crate) struct Others(RwLock<BTreeMap<u16, Audience>>);

impl Others {
    /// How many subscribers get a message elsewhere.
    pub(crate) fn receivers(&self, message: &Message) -> usize {
        self.0.read().values().map(|of_node| of_node.receivers(message)).sum()
    }

    /// Adds the other nodes' subscriptions to those of this one.
    pub(crate) fn add_to(&self, topic: Topic, own: &mut BTreeMap<Bytes, usize>) {
        for (name, count) in self.0.read().values().flat_map(|of_node| of_node.of(topic)) {
            *own.entry(name.clone()).or_default() += count;
        }
    }

    /// Forgets a node that cannot be reached.
    pub(crate) fn forget(&self, peer: u16) {
        self.0.write().remove(&peer);
    }
}

/// Whether a frame is one of those in this file.
pub(crate) fn is_audience_frame(frame: &[u8]) -> bool {
    frame.first() == Some(&AUDIENCE_FRAME)
}

pub(crate) fn on_frame(node: &Node, peer: u16, frame: Bytes) {
    match decode(frame) {
        Ok((begins_anew, told)) => {
            let mut others = node.messages.others.0.write();
            let of_node = others.entry(peer).or_default();
            if begins_anew {
                *of_node = Audience::default();
            }
            told.into_iter().for_each(|(topic, name, count)| of_node.set(topic, name, count));
        }
        Err(error) => tracing::warn!(peer, %error, "unreadable list of subscriptions from a peer, ignored"),
    }
}

impl Node {
    /// Tells a node that has just been linked everything that clients here have subscribed to.
    pub(crate) fn tell_audience_to(&self, peer: u16) {
        let mut frame = vec![AUDIENCE_FRAME, 1];
        let subscriptions = self.messages.subscriptions.read();
        for topic in TOPICS {
            for (name, clients) in subscriptions.of(topic) {
                if frame.len() > FRAME_BYTES {
                    self.send_audience(&[peer], std::mem::replace(&mut frame, vec![AUDIENCE_FRAME, 0]));
                }
                put(topic, name, clients.len(), &mut frame);
            }
        }
        drop(subscriptions);
        self.send_audience(&[peer], frame);
    }

    /// Tells every node how many clients here have subscribed to this by now.
    pub(crate) fn tell_audience(&self, topic: Topic, name: &Bytes, count: usize) {
        let mut frame = vec![AUDIENCE_FRAME, 0];
        put(topic, name, count, &mut frame);
        let peers: Vec<u16> = self.known().peers.iter().map(|peer| peer.node_id).collect();
        self.send_audience(&peers, frame);
    }

    fn send_audience(&self, peers: &[u16], frame: Vec<u8>) {
        let (Some(wired), frame) = (self.links.get(), Bytes::from(frame)) else { return };
        for &peer in peers.iter().filter(|peer| wired.links.speaks(**peer, Level::LISTS.0)) {
            // A peer for which there is no room hears everything when its link comes up again.
            self.send_frame(Outgoing {
                to: NodeId(peer),
                frame: frame.clone(),
                label: Label::filtered_by(&self.tables()),
            });
        }
    }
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
    let begins_anew = reader.byte("begin of an audience")? == 1;
    let mut told = Vec::new();
    while reader.remaining() > 0 {
        let topic = *TOPICS.get(usize::from(reader.byte("topic")?)).ok_or(Malformed::Unknown("topic"))?;
        let count = reader.bounded(u64::from(u32::MAX), "subscribers")? as usize;
        told.push((topic, reader.bytes(limits::VALUE_BYTES_MAX, "channel")?, count));
    }
    Ok((begins_anew, told))
}

/// In the order of their bytes.
const TOPICS: [Topic; 3] = [Topic::Channel, Topic::Pattern, Topic::Shard];
const AUDIENCE_FRAME: u8 = 19;
/// A frame ends after so many bytes.
const FRAME_BYTES: usize = 64 << 10;

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use lc_db::Topic;

    use super::{AUDIENCE_FRAME, decode, put};

    #[test]
    fn a_frame_is_read_as_it_was_written_and_garbage_is_refused() {
        let mut frame = vec![AUDIENCE_FRAME, 1];
        put(Topic::Shard, &Bytes::from_static(b"news"), 300, &mut frame);
        put(Topic::Channel, &Bytes::new(), 0, &mut frame);
        let told = vec![(Topic::Shard, Bytes::from_static(b"news"), 300), (Topic::Channel, Bytes::new(), 0)];
        assert_eq!(decode(frame.clone().into()), Ok((true, told)));
        assert!(decode(Bytes::from(frame).slice(..5)).is_err() && decode(Bytes::from_static(&[19, 0, 7])).is_err());
    }
}
