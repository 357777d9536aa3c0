//! Passes published messages to one node of each other shard in this region or to a stand-in, which publishes them in its shard.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use lc_core::limits::VALUE_BYTES_MAX;
use lc_core::wire::{Malformed, Reader, put_bytes};
use lc_db::Message;
use parking_lot::Mutex;
use tokio::sync::Notify;

use super::link::{Link, MESSAGES};
use crate::{Node, task};

/// One queue and one task for each other shard.
#[derive(Default)]
pub(super) struct Relay {
    queues: Mutex<BTreeMap<u16, Arc<Queue>>>,
}

#[derive(Default)]
struct Queue {
    /// The messages, and the sum of their sizes.
    waiting: Mutex<(Vec<Message>, usize)>,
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
            let (messages, bytes) = &mut *queue.waiting.lock();
            if *bytes > QUEUE_BYTES_MAX {
                self.messages.dropped.fetch_add(1, Ordering::Relaxed);
                continue;
            }
            *bytes += size_of::<Message>() + message.channel.len() + message.payload.len();
            messages.push(message.clone());
            queue.filled.notify_one();
        }
    }
}

async fn send(node: Arc<Node>, number: u16, queue: Arc<Queue>) {
    let mut link = None;
    while !node.is_stopping() {
        node.next_tick_or(super::IDLE_CHECK, queue.filled.notified()).await;
        let (messages, _) = std::mem::take(&mut *queue.waiting.lock());
        if messages.is_empty() {
            if !node.shards.map.read().shards.contains_key(&number) {
                break;
            }
            continue;
        }
        if pass_on(&node, number, &mut link, &messages).await.is_err() {
            node.messages.dropped.fetch_add(messages.len() as u64, Ordering::Relaxed);
        }
    }
    node.shards.messages.queues.lock().remove(&number);
}

/// Keeps the link for as long as it is the best one, so that messages stay in order.
async fn pass_on(node: &Node, shard: u16, kept: &mut Option<(String, Link)>, messages: &[Message]) -> io::Result<()> {
    let is_best = |(address, _): &(String, Link)| {
        let map = node.shards.map.read();
        if map.is_here(shard) {
            map.addresses(shard, false).first() == Some(address)
        } else {
            map.stand_ins(shard).iter().any(|it| it.address == *address)
        }
    };
    let current = kept.take().filter(is_best).and_then(|(address, mut link)| link.is_open().then_some((address, link)));
    let (address, mut link) = match current {
        Some(current) => current,
        None => super::stand_ins::link_to_shard(node, shard, |_| 1).await?,
    };
    let (tables, region) = (node.tables(), link.peer.region().to_owned());
    let allowed = messages.iter().filter(|message| region == node.config.region || message.may_reach(&tables, &region));
    link.put(MESSAGES, |out| allowed.for_each(|message| put_message(out, message)));
    link.flush().await.map(|()| *kept = Some((address, link)))
}

pub(super) fn put_message(out: &mut Vec<u8>, message: &Message) {
    out.extend([u8::from(message.is_sharded), message.database]);
    put_bytes(out, &message.channel);
    put_bytes(out, &message.payload);
}

pub(super) fn read_messages(body: Bytes, mut each: impl FnMut(&Message)) -> Result<(), Malformed> {
    let mut reader = Reader::new(body);
    while reader.remaining() > 0 {
        let is_sharded = reader.byte("kind of a message")? == 1;
        let database = super::command_frames::database(&mut reader)?;
        let (channel, payload) = (reader.bytes(BYTES_MAX, "channel")?, reader.bytes(BYTES_MAX, "message")?);
        each(&Message { is_sharded, channel, payload, database });
    }
    Ok(())
}

pub(super) fn on_frame(node: &Node, body: Bytes) -> Result<(), Malformed> {
    read_messages(body, |message| _ = node.publish_in_shard(message))
}

const QUEUE_BYTES_MAX: usize = 4 << 20;
const BYTES_MAX: usize = 8 * VALUE_BYTES_MAX;
