//! Carries the member's [messages](lc_member::shard_messages) to and from other shards' nodes in this region.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU16, Ordering};
use std::time::Duration;

use bytes::Bytes;
use lc_core::Level;
use lc_member::shard_messages::{Envelope, Hint};
use parking_lot::Mutex;
use tokio::sync::Notify;

use super::link::{MEMBER, OneWay};
use super::map::ShardMap;
use crate::blocking::run_blocking_if;
use crate::peers::dispatch;
use crate::{Node, task};

/// One queue and one task for each other shard.
#[derive(Default)]
pub(super) struct Outbox {
    queues: Mutex<BTreeMap<u16, Arc<Queue>>>,
    /// The hints that the member has.
    hints: Mutex<BTreeMap<u16, Hint>>,
}

#[derive(Default)]
struct Queue {
    /// The frames, and the sum of their sizes.
    waiting: Mutex<(Vec<Bytes>, usize)>,
    filled: Notify,
    /// The id of the last node that could not deliver a message.
    returned_by: AtomicU16,
}

/// Queues a frame for a [`NEIGHBOUR`](lc_member::shard_messages::NEIGHBOUR). False if it was dropped.
pub(crate) fn send(node: &Node, frame: Bytes) -> bool {
    let Some(((runtime, weak), shard)) = node.shards.running.get().zip(Envelope::next_shard(&frame)) else {
        return false;
    };
    let mut queues = node.shards.outbox.queues.lock();
    let queue = queues.entry(shard).or_insert_with(|| {
        let queue = Arc::<Queue>::default();
        weak.upgrade().map(|node| runtime.spawn(task::boxed(drain(node, shard, queue.clone()))));
        queue
    });
    let (frames, bytes) = &mut *queue.waiting.lock();
    let has_space = *bytes < QUEUE_BYTES_MAX;
    if has_space {
        *bytes += frame.len();
        frames.push(frame);
        queue.filled.notify_one();
    }
    has_space
}

async fn drain(node: Arc<Node>, shard: u16, queue: Arc<Queue>) {
    let mut link = OneWay::default();
    while !node.is_stopping() {
        node.next_tick_or(super::IDLE_CHECK, queue.filled.notified()).await;
        let (frames, _) = std::mem::take(&mut *queue.waiting.lock());
        if frames.is_empty() {
            if !node.shards.map.read().shards.contains_key(&shard) {
                break;
            }
            continue;
        }
        let addresses = addresses(&node.shards.map.read(), shard, queue.returned_by.load(Ordering::Relaxed));
        if tokio::time::timeout(FLUSH_MAX, link.send(&node, addresses, MEMBER, &frames)).await != Ok(true) {
            // A failed poll makes the member take a detour.
            node.shards.poll_now.notify_one();
        }
    }
    node.shards.outbox.queues.lock().remove(&shard);
}

/// A node that has returned a message may be cut off from its shard, so others that respond go first.
fn addresses(map: &ShardMap, shard: u16, returned_by: u16) -> Vec<String> {
    let mut nodes: Vec<_> = map.neighbours(shard).collect();
    nodes.sort_by_key(|node| (map.live(shard, node).is_none(), node.id == returned_by));
    nodes.into_iter().map(|node| node.address.clone()).collect()
}

pub(super) fn on_frame(node: &Node, from: u16, frame: Bytes) -> io::Result<()> {
    if let Some(shard) = Envelope::returning_shard(&frame)
        && let Some(queue) = node.shards.outbox.queues.lock().get(&shard)
    {
        queue.returned_by.store(from, Ordering::Relaxed);
    }
    if Envelope::next_shard(&frame).is_none() {
        return Err(io::Error::other("the frame is not a message between shards"));
    }
    if node.drills.away.is_away() {
        return Ok(());
    }
    run_blocking_if(frame.len() >= LONG_FRAME_BYTES, || dispatch::frame_of_other_shard(node, frame))
}

/// The hints for the member, if the map has changed them since the last call.
pub(super) fn new_hints(node: &Node) -> Option<BTreeMap<u16, Hint>> {
    let hints = hints(&node.shards.map.read());
    let known = std::mem::replace(&mut *node.shards.outbox.hints.lock(), hints.clone());
    (known != hints).then_some(hints)
}

fn hints(map: &ShardMap) -> BTreeMap<u16, Hint> {
    let others = map.shards.iter().filter(|(number, _)| Some(**number) != map.own);
    let hints = others.map(|(&number, shard)| {
        let level = shard.nodes.iter().filter_map(|node| map.live(number, node)).map(|it| Level(it.level)).max();
        let is_nearby = map.is_here(number) && level >= Some(Level::LIFECYCLE);
        let contested = map.shards.iter().filter(|(other, _)| **other != number);
        let contested = contested.map(|(_, other)| other.slots.intersection(&shard.slots));
        let lost = contested.filter(|it| it.first().and_then(|slot| map.owner(slot)).is_some_and(|it| it.0 != number));
        let slots = lost.fold(shard.slots.clone(), |slots, lost| slots.without(&lost));
        (number, Hint { slots, level, is_nearby })
    });
    hints.collect()
}

const QUEUE_BYTES_MAX: usize = 32 << 20;
/// A full queue takes a third of a second at 1 Gbit/s.
const FLUSH_MAX: Duration = Duration::from_secs(5);
/// Records of this size take milliseconds to write.
const LONG_FRAME_BYTES: usize = 16 * 1024;
