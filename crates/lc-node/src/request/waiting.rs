//! Tasks that wait for the member to settle a request.

use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};

use lc_member::{Member, Settled, Ticket};
use parking_lot::Mutex;
use std::collections::HashMap;
use tokio::sync::oneshot;

use crate::Node;

/// The waiting tasks by ticket.
#[derive(Default)]
pub(crate) struct Waiting {
    tickets: Mutex<HashMap<Ticket, oneshot::Sender<Settled>>>,
}

/// A ticket, and the channel on which its settlement arrives. Dropped before that, it makes the member forget the request.
pub(crate) struct Awaited {
    ticket: Ticket,
    node: Weak<Node>,
    told: Option<oneshot::Receiver<Settled>>,
}

/// A write that waits for acknowledgements of other regions.
pub struct Hold(pub(crate) Awaited);

impl Waiting {
    /// Call with the member locked, so that the ticket cannot settle before it is registered here.
    pub(crate) fn enter(&self, node: &Arc<Node>, ticket: Ticket) -> Awaited {
        let (sender, told) = oneshot::channel();
        self.tickets.lock().insert(ticket, sender);
        Awaited { ticket, node: Arc::downgrade(node), told: Some(told) }
    }

    pub(crate) fn tell(&self, settled: Vec<(Ticket, Settled)>) {
        let mut tickets = self.tickets.lock();
        for (ticket, settled) in settled {
            if let Some(sender) = tickets.remove(&ticket) {
                // Sending fails if the waiting task is gone, which does no harm.
                let _ = sender.send(settled);
            }
        }
    }
}

impl Awaited {
    /// A request that a task of the node settles, instead of the member.
    pub(crate) fn detached() -> (oneshot::Sender<Settled>, Awaited) {
        let (sender, told) = oneshot::channel();
        (sender, Awaited { ticket: Ticket(u64::MAX), node: Weak::new(), told: Some(told) })
    }

    pub(crate) async fn settled(mut self) -> Settled {
        self.outcome().await
    }

    /// Dropping the future changes nothing: the request stays awaited.
    pub(crate) async fn outcome(&mut self) -> Settled {
        let gone = || Settled::Failed(lc_db::Error::Unavailable("the node is stopping".to_owned()));
        match self.told.as_mut() {
            // Polled by reference, so that a future dropped half-way still makes the member forget the request.
            Some(told) => {
                let settled = told.await.unwrap_or_else(|_| gone());
                self.told = None;
                settled
            }
            None => gone(),
        }
    }
}

impl Drop for Awaited {
    fn drop(&mut self) {
        if self.told.is_none() {
            return;
        }
        if let Some(node) = self.node.upgrade() {
            node.waiting.tickets.lock().remove(&self.ticket);
            node.member.write().forget_request(self.ticket);
        }
    }
}

impl Node {
    /// Tells all waiting tasks whose requests the member has settled.
    pub(crate) fn deliver_settled(&self, member: &mut Member) {
        self.note_traced(member, None);
        self.slices.notify(member);
        let settled = member.take_settled();
        if !settled.is_empty() {
            self.waiting.tell(settled);
        }
        // Publishing looks at the member, which is locked here.
        self.messages.unpublished.lock().extend(member.take_messages());
        let (changes, dropped) = member.take_notices();
        if !changes.is_empty() {
            self.messages.changes.lock().extend(changes);
            self.messages.dropped.fetch_add(dropped, Ordering::Relaxed);
        }
    }
}
