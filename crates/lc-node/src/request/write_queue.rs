//! The queue of writes for which the journal has no space yet: first come, first served.
//!
//! The member refuses such a write and keeps nothing of it. Its command is executed again once a part of the journal has become durable, just like a command
//! that waited for another region, so the commands of a connection stay in order. [`lc_member::Request`] determines how long a command may wait.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use tokio::sync::{Mutex, OwnedMutexGuard, watch};

use crate::storage::durable::Durable;

/// The queue of one node.
#[derive(Default)]
pub(crate) struct WriteQueue {
    /// Held by the writer at the front of the queue.
    turn: Arc<Mutex<()>>,
    waiting: AtomicUsize,
    /// Writes that waited, since start.
    pub waited: AtomicU64,
    /// Writes that were refused after waiting, or because the line was full, since start.
    pub refused: AtomicU64,
}

/// One writer's place in the queue. Dropping it lets the next writer advance.
pub(crate) struct Slot {
    line: Arc<WriteQueue>,
    turn: Option<OwnedMutexGuard<()>>,
    /// Signals that something has become durable since the last try; `None` before the first try.
    pub synced: Option<watch::Receiver<Durable>>,
}

impl WriteQueue {
    /// The number of waiting writers.
    pub(crate) fn waiting(&self) -> usize {
        self.waiting.load(Ordering::Relaxed)
    }

    /// Joins the queue at its end; `None` if the queue is full.
    pub(crate) fn enter(self: &Arc<WriteQueue>) -> Option<Slot> {
        if self.waiting.fetch_add(1, Ordering::Relaxed) >= WAITING_MAX {
            self.waiting.fetch_sub(1, Ordering::Relaxed);
            return None;
        }
        self.waited.fetch_add(1, Ordering::Relaxed);
        Some(Slot { line: self.clone(), turn: None, synced: None })
    }
}

impl Slot {
    /// Returns when the write is to be tried again, after `left` at the latest. Safe to drop.
    pub(crate) async fn wait(&mut self, left: Duration) {
        let next = async {
            if self.turn.is_none() {
                self.turn = Some(self.line.turn.clone().lock_owned().await);
            }
            if let Some(synced) = &mut self.synced {
                // An error means that the node is gone; the next try reports that.
                let _ = synced.changed().await;
            }
        };
        // After its time is up, the write is tried once more and then refused.
        let _ = tokio::time::timeout(left, next).await;
    }
}

impl Slot {
    /// Gives up the turn but keeps the slot: the command has to wait for another region first.
    pub(crate) fn step_back(&mut self) {
        self.turn = None;
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        self.line.waiting.fetch_sub(1, Ordering::Relaxed);
    }
}

/// Bound on the queue's length. Each waiting command lies in its client's buffers, which have bounds of their own.
const WAITING_MAX: usize = 10_000;

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::time::Duration;

    use tokio::sync::watch;
    use tokio::time::timeout;

    use super::{Slot, WriteQueue};
    use crate::storage::durable::Durable;

    const TIMEOUT: Duration = Duration::from_secs(5);
    const SOON: Duration = Duration::from_millis(20);

    fn tried(line: &Arc<WriteQueue>, durable: &watch::Sender<Durable>) -> Slot {
        let mut slot = line.enter().expect("a place");
        slot.synced = Some(durable.subscribe());
        slot
    }

    #[tokio::test]
    async fn the_first_in_line_is_tried_when_something_became_durable_and_the_next_after_it() {
        let (line, durable) = (Arc::new(WriteQueue::default()), watch::Sender::new(Durable::default()));
        let (mut one, mut other) = (tried(&line, &durable), tried(&line, &durable));
        assert!(timeout(SOON, one.wait(TIMEOUT)).await.is_err());
        assert!(timeout(SOON, other.wait(TIMEOUT)).await.is_err());
        durable.send_modify(|_| {});
        assert!(timeout(SOON, other.wait(TIMEOUT)).await.is_err(), "not before the first");
        one.wait(TIMEOUT).await;
        drop(one);
        other.wait(TIMEOUT).await;
        assert_eq!(line.waiting(), 1);
        drop(other);
        assert_eq!(line.waiting(), 0);
    }

    #[tokio::test]
    async fn a_writer_is_tried_once_more_when_its_time_is_over() {
        let (line, durable) = (Arc::new(WriteQueue::default()), watch::Sender::new(Durable::default()));
        timeout(TIMEOUT, tried(&line, &durable).wait(SOON)).await.expect("it does not wait for the journal any longer");
        assert_eq!(line.waiting(), 0);
    }
}
