//! Takes the member's lock for a connection's request, and wakes the tasks and threads that the request affects.

use std::ops::Deref;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use lc_core::Dot;
use lc_db::Error;
use lc_member::{LongWrite, Member, Outgoing, Runtime, Ticket};
use tokio::sync::watch;

use crate::Node;
use crate::request::tracking::as_writer;
use crate::request::waiting::Awaited;
use crate::request::write_queue::Slot;
use crate::storage::durable::Durable;

/// The node, and its records of one connection's writes.
pub(super) struct NodeRuntime {
    node: Arc<Node>,
    client: u64,
    /// Set while a write waits for space in the journal.
    pub slot: Option<Box<Slot>>,
    /// The journal bytes of the writes whose results have not been released.
    pub written_bytes: u64,
    /// When the current batch of operations began, and its last sampled write.
    pub began: Duration,
    pub sampled_write: Option<Dot>,
    pub last_write: Option<Dot>,
    /// When a write woke blocked clients, until these have been served.
    pub woke_clients_at: Option<Duration>,
}

impl NodeRuntime {
    pub(super) fn new(node: Arc<Node>, client: u64) -> NodeRuntime {
        let (began, sampled_write, last_write) = (node.now(), None, None);
        NodeRuntime {
            node,
            client,
            slot: None,
            written_bytes: 0,
            began,
            sampled_write,
            last_write,
            woke_clients_at: None,
        }
    }

    /// Leaves `slot` empty if the queue is full.
    #[cold]
    fn join_write_queue(&mut self, synced: Option<watch::Receiver<Durable>>) {
        self.slot = self.slot.take().or_else(|| self.node.write_queue.enter().map(Box::new));
        if let Some(slot) = &mut self.slot {
            slot.synced = synced;
        }
    }
}

impl Runtime for NodeRuntime {
    type Ticket = Awaited;

    fn now(&self) -> Duration {
        self.node.now()
    }

    fn moment(&self) -> (u64, u64) {
        (self.node.wall_ms(), self.node.seed())
    }

    fn member(&self) -> impl Deref<Target = Member> {
        self.node.member.read()
    }

    fn exclusive<R>(
        &mut self,
        run: impl FnOnce(&mut Member, Duration, &mut Vec<Outgoing>) -> (R, Option<Ticket>),
    ) -> (R, Option<Awaited>) {
        let (node, mut frames) = (&self.node, Vec::new());
        let (mut member, now) = (node.member.write(), node.now());
        let (outcome, ticket) = run(&mut member, now, &mut frames);
        let awaited = ticket.map(|ticket| node.waiting.enter(node, ticket));
        if awaited.is_some() || member.has_settled() || !frames.is_empty() {
            node.deliver_settled(&mut member);
            node.send(frames);
            if member.is_hurried() && member.wants_sync() {
                // A write went through this node's own lock queue.
                node.wakeup.urgent();
            }
            node.activity.stir(now);
        }
        (outcome, awaited)
    }

    fn commit<R>(
        &mut self,
        (place, may_overtake): (Option<Ticket>, bool),
        run: impl FnOnce(&mut Member, Duration) -> (Result<R, Error>, Option<Ticket>),
    ) -> (Result<R, Error>, Option<Awaited>) {
        let node = &self.node;
        if node.write_queue.waiting() > 0 && self.slot.is_none() && !may_overtake {
            let pending_bytes_max = node.config.queues.journal_pending_bytes_max;
            self.join_write_queue(None);
            return (Err(Error::JournalFull { pending_bytes_max }), None);
        }
        let mut member = node.member.write();
        let (now, before, appended) = (node.now(), member.last_dot(), member.appended());
        member.begin_waking(self.client, place);
        let (outcome, ticket) = as_writer(&mut member, self.client, |member| run(member, now));
        if member.end_waking() {
            self.woke_clients_at = Some(now);
        }
        if matches!(outcome, Err(Error::JournalFull { .. })) {
            // Subscribed with the member locked, so that no sync can end unnoticed.
            let synced = node.durable.subscribe();
            drop(member);
            node.wakeup.urgent();
            self.join_write_queue(Some(synced));
            return (outcome, None);
        }
        self.slot = None;
        if member.last_dot() != before {
            self.last_write = Some(member.last_dot());
            self.written_bytes += member.appended().0.saturating_sub(appended.0);
        }
        let awaited = ticket.map(|ticket| node.waiting.enter(node, ticket));
        self.sampled_write = node.note_traced(&mut member, Some(self.began));
        if member.has_settled() {
            // The write brought what other clients wait for.
            node.deliver_settled(&mut member);
        }
        drop(member);
        node.activity.stir(now);
        (outcome, awaited)
    }

    fn queues_for_journal(&mut self, has_time_left: bool) -> bool {
        self.slot.take_if(|_| !has_time_left);
        self.node.write_queue.refused.fetch_add(u64::from(self.slot.is_none()), Ordering::Relaxed);
        self.slot.is_some()
    }

    fn blocking<R>(&mut self, run: impl FnOnce(&mut Self) -> R) -> R {
        // Other writers must not queue behind long work.
        self.slot = None;
        crate::run_blocking(|| run(self))
    }

    fn commit_part(&mut self, write: &mut LongWrite) -> bool {
        self.node.commit_part(write)
    }

    fn end_long_write(&mut self, write: &LongWrite) {
        let mut member = self.node.member.write();
        member.end_long_write(write);
        self.node.release_after_slice(member);
    }
}
