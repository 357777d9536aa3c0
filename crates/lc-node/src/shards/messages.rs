//! Passes published messages to one node of each other shard in this region, which publishes them in its shard.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use lc_core::limits::VALUE_BYTES_MAX;
use lc_core::wire::{Malformed, Reader, put_bytes};
use lc_db::Message;
use parking_lot::Mutex;
use tokio::sync::Notify;

use super::link::{MESSAGES, OneWay};
use crate::{Node, task};

/// One queue and one task for each other shard.
#[derive(Default)]
pub(super) struct Relay {
    queues: Mutex<BTreeMap<u16, Arc<Queue>>>,
}

#[derive(Default)]
struct Queue {
    /// The encoded messages, and their number.
    waiting: Mutex<(Vec<u8>, u64)>,
    filled: Notify,
}

impl Node {
    /// Queues a message for the other shards. As between regions, a message that cannot be sent is dropped and counted.
    pub(crate) fn publish_to_shards(&self, message: &Message) {
        let Some((runtime, node)) = self.shards.running.get() else { return };
        let map = self.shards.map.read();
        let mut queues = self.shards.messages.queues.lock();
        for &number in map.shards.keys().filter(|number| Some(**number) != map.own) {
            let queue = queues.entry(number).or_insert_with(|| {
                let queue = Arc::<Queue>::default();
                if let Some(node) = node.upgrade() {
                    runtime.spawn(task::boxed(send(node, number, queue.clone())));
                }
                queue
            });
            let (bytes, count) = &mut *queue.waiting.lock();
            if bytes.len() > QUEUE_BYTES_MAX {
                self.messages.dropped.fetch_add(1, Ordering::Relaxed);
                continue;
            }
            bytes.extend([u8::from(message.is_sharded), message.database]);
            put_bytes(bytes, &message.channel);
            put_bytes(bytes, &message.payload);
            *count += 1;
            queue.filled.notify_one();
        }
    }
}

async fn send(node: Arc<Node>, number: u16, queue: Arc<Queue>) {
    let mut link = OneWay::default();
    while !node.is_stopping() {
        node.next_tick_or(super::IDLE_CHECK, queue.filled.notified()).await;
        let (bytes, count) = std::mem::take(&mut *queue.waiting.lock());
        if count == 0 {
            if !node.shards.map.read().shards.contains_key(&number) {
                break;
            }
            continue;
        }
        let addresses = node.shards.map.read().addresses(number, false);
        if !link.send(&node, addresses, MESSAGES, &[bytes.into()]).await {
            node.messages.dropped.fetch_add(count, Ordering::Relaxed);
        }
    }
    node.shards.messages.queues.lock().remove(&number);
}

pub(super) fn on_frame(node: &Node, body: Bytes) -> Result<(), Malformed> {
    let mut reader = Reader::new(body);
    while reader.remaining() > 0 {
        let is_sharded = reader.byte("kind of a message")? == 1;
        let database = super::command_frames::database(&mut reader)?;
        let (channel, payload) = (reader.bytes(BYTES_MAX, "channel")?, reader.bytes(BYTES_MAX, "message")?);
        node.publish_in_shard(&Message { is_sharded, channel, payload, database });
    }
    Ok(())
}

const QUEUE_BYTES_MAX: usize = 4 << 20;
const BYTES_MAX: usize = 8 * VALUE_BYTES_MAX;
