//! The invalidations that a connection has not sent yet.

use std::sync::atomic::{AtomicBool, Ordering};
use std::task::Waker;

use bytes::Bytes;
use foldhash::fast::RandomState;
use hashbrown::HashSet;
use parking_lot::Mutex;

use crate::Reply;

/// A connection's queue of invalidations. If it overflows, the client is told to drop its whole cache.
#[derive(Default)]
pub struct Invalidations {
    /// Lets a connection check for invalidations without a lock.
    is_pending: AtomicBool,
    is_held: AtomicBool,
    queue: Mutex<Queue>,
    waker: Mutex<Option<Waker>>,
}

#[derive(Default)]
struct Queue {
    keys: HashSet<Bytes, RandomState>,
    bytes: usize,
    is_all: bool,
    broken_redirect: Option<u64>,
}

impl Invalidations {
    /// Sets the task that is woken whenever invalidations become pending.
    pub fn set_waker(&self, waker: Waker) {
        *self.waker.lock() = Some(waker);
    }

    /// Whether [`Invalidations::take`] has anything to take.
    #[inline]
    pub fn is_pending(&self) -> bool {
        self.is_pending.load(Ordering::Acquire) && !self.is_held.load(Ordering::Relaxed)
    }

    /// Hides the queue while a read is in other shards, so that no invalidation overtakes its reply. Only the
    /// connection's own task may call this.
    pub fn hold(&self, is_held: bool) {
        self.is_held.store(is_held, Ordering::Relaxed);
    }

    /// Takes the pending keys for another shard; `None` stands for all keys.
    pub fn take_keys(&self) -> Option<Vec<Bytes>> {
        let queue = self.take_queue();
        (!queue.is_all).then(|| queue.keys.into_iter().collect())
    }

    fn take_queue(&self) -> Queue {
        let mut queue = self.queue.lock();
        self.is_pending.store(false, Ordering::Release);
        std::mem::take(&mut *queue)
    }

    /// Takes the pending messages. As in Redis, a RESP2 connection gets them only while it is a subscriber.
    pub fn take(&self, protocol: u8, has_subscribed: bool) -> Vec<Reply> {
        let queue = self.take_queue();
        let keys = match queue.is_all {
            true => Some(Reply::Nil),
            false if queue.keys.is_empty() => None,
            false => Some(Reply::Array(queue.keys.into_iter().map(Reply::Bulk).collect())),
        };
        if protocol != 3 {
            let message = |keys| Reply::Push(vec![Reply::bulk("message"), Reply::bulk(CHANNEL), keys]);
            return keys.filter(|_| has_subscribed).map(message).into_iter().collect();
        }
        let invalidate = keys.map(|keys| vec![Reply::bulk("invalidate"), keys]);
        let broken = queue.broken_redirect.map(|id| vec![Reply::bulk("tracking-redir-broken"), Reply::Int(id as i64)]);
        invalidate.into_iter().chain(broken).map(Reply::Push).collect()
    }

    pub(super) fn push_key(&self, key: &[u8]) {
        let key: &[u8] = &lc_policy::client_key(key);
        self.change(|queue| {
            if queue.is_all || queue.keys.contains(key) {
                return;
            }
            queue.keys.insert(Bytes::copy_from_slice(key));
            queue.bytes += key.len() + KEY_OVERHEAD_BYTES;
            if queue.bytes > QUEUE_BYTES_MAX {
                queue.replace_by_all();
            }
        });
    }

    pub(super) fn push_all(&self) {
        self.change(Queue::replace_by_all);
    }

    pub(super) fn push_broken_redirect(&self, target: u64) {
        self.change(|queue| queue.broken_redirect = Some(target));
    }

    fn change(&self, change: impl FnOnce(&mut Queue)) {
        let mut queue = self.queue.lock();
        change(&mut queue);
        let was_pending = self.is_pending.swap(true, Ordering::AcqRel);
        drop(queue);
        if !was_pending && let Some(waker) = &*self.waker.lock() {
            waker.wake_by_ref();
        }
    }
}

impl Queue {
    fn replace_by_all(&mut self) {
        (self.keys, self.bytes, self.is_all) = (HashSet::default(), 0, true);
    }
}

const CHANNEL: &str = "__redis__:invalidate";
const QUEUE_BYTES_MAX: usize = 1 << 20;
const KEY_OVERHEAD_BYTES: usize = 48;
