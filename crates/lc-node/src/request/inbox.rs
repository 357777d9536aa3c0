//! The messages that subscribers have not read yet, limited for each subscriber and for the node.
//!
//! All subscribers of a message share one copy, which counts once towards the node's limit.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use lc_db::Reply;
use parking_lot::Mutex;
use tokio::sync::Notify;

/// The memory of all inboxes of a node.
#[derive(Clone, Default)]
pub(crate) struct Unread(Arc<AtomicUsize>);

/// A message that some subscriber has not read.
pub(crate) struct Shared {
    reply: Reply,
    bytes: usize,
    unread: Unread,
}

/// One subscriber's share of a message.
struct Slot(Arc<Shared>);

/// The messages that a client has not been sent yet.
#[derive(Default)]
pub(crate) struct Inbox {
    queue: Mutex<Queue>,
    news: Notify,
}

#[derive(Default)]
struct Queue {
    slots: VecDeque<Slot>,
    /// The message that is being sent. It uses memory until the client has read it.
    sending: Option<Slot>,
    bytes: usize,
    is_closed: bool,
}

impl Unread {
    pub(crate) fn bytes(&self) -> usize {
        self.0.load(Ordering::Relaxed)
    }

    /// Counts a message until no inbox has it any more.
    pub(crate) fn share(&self, reply: Reply) -> Arc<Shared> {
        let bytes = reply.bytes() + MESSAGE_COST_BYTES;
        self.0.fetch_add(bytes, Ordering::Relaxed);
        Arc::new(Shared { reply, bytes, unread: self.clone() })
    }
}

impl Drop for Shared {
    fn drop(&mut self) {
        self.unread.0.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}

impl Slot {
    fn of(message: &Arc<Shared>) -> Slot {
        message.unread.0.fetch_add(SLOT_BYTES, Ordering::Relaxed);
        Slot(message.clone())
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        self.0.unread.0.fetch_sub(SLOT_BYTES, Ordering::Relaxed);
    }
}

impl Inbox {
    /// Adds a message, unless the inbox is closed. Returns false if the inbox is over its limit.
    pub(crate) fn put(&self, message: &Arc<Shared>) -> bool {
        let mut queue = self.queue.lock();
        if queue.is_closed {
            return true;
        }
        queue.bytes += message.bytes;
        queue.slots.push_back(Slot::of(message));
        // The largest message alone exceeds the limit.
        let is_within_limit = queue.bytes <= INBOX_BYTES_MAX || queue.slots.len() == 1;
        drop(queue);
        self.news.notify_one();
        is_within_limit
    }

    /// Takes the oldest message. The previous one must have been sent or copied.
    pub(crate) fn take(&self) -> Option<Reply> {
        let mut queue = self.queue.lock();
        queue.sending = queue.slots.pop_front();
        let (reply, bytes) = queue.sending.as_ref().map(|Slot(message)| (message.reply.clone(), message.bytes))?;
        queue.bytes -= bytes;
        if queue.slots.capacity() > SLOTS_KEPT.max(queue.slots.len() * 4) {
            queue.slots.shrink_to_fit();
        }
        Some(reply)
    }

    /// The size of the client's unread messages, as if it shared none of them.
    pub(crate) fn bytes(&self) -> usize {
        let queue = self.queue.lock();
        queue.bytes + queue.sending.as_ref().map_or(0, |slot| slot.0.bytes)
    }

    /// Drops all messages, and takes no more. Returns how many were waiting.
    pub(crate) fn close(&self) -> usize {
        let closed = Queue { is_closed: true, ..Queue::default() };
        let queue = std::mem::replace(&mut *self.queue.lock(), closed);
        queue.slots.len()
    }

    /// Resolves once there are messages.
    pub(crate) async fn has_messages(&self) {
        loop {
            let news = self.news.notified();
            if !self.queue.lock().slots.is_empty() {
                return;
            }
            news.await;
        }
    }
}

const INBOX_BYTES_MAX: usize = 8 << 20;
/// Memory of a message beside its bytes.
const MESSAGE_COST_BYTES: usize = 150;
/// A pointer in a queue that is half full.
const SLOT_BYTES: usize = 16;
const SLOTS_KEPT: usize = 256;

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use lc_db::Reply;

    use super::{INBOX_BYTES_MAX, Inbox, Unread};

    const HALF: usize = INBOX_BYTES_MAX / 2;

    fn large() -> Reply {
        Reply::Bulk(Bytes::from(vec![0; HALF]))
    }

    #[test]
    fn an_inbox_says_when_it_is_full() {
        let (inbox, unread) = (Inbox::default(), Unread::default());
        assert!(inbox.put(&unread.share(large())) && !inbox.put(&unread.share(large())));
        assert!(inbox.take().is_some() && inbox.take().is_some() && inbox.take().is_none());
        assert!(inbox.put(&unread.share(large())));
    }

    #[test]
    fn a_message_counts_once_until_the_last_subscriber_has_read_it_or_is_gone() {
        let ([reader, closed, dropped], unread) = (<[Inbox; 3]>::default(), Unread::default());
        let message = unread.share(large());
        assert!(reader.put(&message) && closed.put(&message) && dropped.put(&message));
        assert_eq!((closed.close(), closed.put(&message), closed.bytes()), (1, true, 0));
        drop((message, dropped));
        assert!(reader.take().is_some());
        assert!((HALF..HALF + 1000).contains(&unread.bytes()), "it is still being sent");
        assert!(reader.take().is_none());
        assert_eq!(unread.bytes(), 0);
    }
}
