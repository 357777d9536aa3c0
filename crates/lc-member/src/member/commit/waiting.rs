//! Replies, keyspace notifications and published messages that wait until the writes behind them are committed.

use std::collections::BTreeMap;
use std::sync::Arc;

use lc_core::{Dot, ReplicaId};
use lc_db::{AckRequirement, Error, Message};
use lc_policy::Tables;
use lc_repl::{Input, Time};

use super::{CommitState, Dependency};
use crate::Settings;
use crate::member::{Delivered, Member, Settled, Ticket};

/// Items by sequence number and arrival.
type Queue = BTreeMap<(u64, u64), Item>;

/// Each item is queued for one of its uncommitted writes, so a commit looks only at the items that it concerns.
#[derive(Default)]
pub(super) struct Waiting {
    /// By table and replica.
    queues: BTreeMap<(Arc<str>, ReplicaId), Queue>,
    arrivals: u64,
    replies: usize,
    /// No reply times out before this.
    next_timeout: Time,
    message_bytes: usize,
    /// True if the tables have changed, so that any write may have been discarded.
    pub(super) checks_all: bool,
    /// Messages that wait only for the node to take them.
    published: Vec<Message>,
}

struct Item {
    dependency: Dependency,
    output: Output,
}

enum Output {
    Reply(WaitingReply),
    /// Keyspace notifications, for this node's subscribers.
    Notices(Vec<Message>),
    /// Messages for the subscribers of all nodes.
    Published(Vec<Message>),
    /// The table and the time, in Unix ms, of an element's second pop.
    DoublePop(String, u64),
}

struct WaitingReply {
    ticket: Ticket,
    since: Time,
    deadline: Time,
    /// The acknowledgements of the command's own write; `None` if it wrote nothing.
    written: Option<Box<Delivered>>,
}

impl Waiting {
    pub(super) fn is_empty(&self) -> bool {
        self.queues.is_empty()
    }

    pub(super) fn has_replies(&self) -> bool {
        self.replies > 0
    }

    pub(super) fn delay(&mut self, by: Time) {
        for item in self.queues.values_mut().flat_map(BTreeMap::values_mut) {
            if let Output::Reply(reply) = &mut item.output {
                reply.deadline += by;
            }
        }
    }

    fn insert(&mut self, (table, dot): (Arc<str>, Dot), item: Item) {
        match &item.output {
            Output::Reply(reply) => {
                self.next_timeout =
                    if self.replies == 0 { reply.deadline } else { self.next_timeout.min(reply.deadline) };
                self.replies += 1;
            }
            Output::Notices(messages) | Output::Published(messages) => self.message_bytes += bytes_of(messages),
            Output::DoublePop(..) => self.message_bytes += MESSAGE_OVERHEAD_BYTES,
        }
        self.arrivals += 1;
        self.queues.entry((table, dot.replica)).or_default().insert((dot.seq, self.arrivals), item);
    }

    /// Takes the items whose queued write is committed or may be discarded, and the replies that have timed out.
    fn take_due(&mut self, now: Time, reached: impl Fn(&str, ReplicaId) -> u64) -> Vec<Item> {
        let (checks_all, mut due) = (std::mem::take(&mut self.checks_all), Vec::new());
        let checks_timeouts = self.replies > 0 && now >= self.next_timeout;
        if checks_timeouts {
            self.next_timeout = now + TIMEOUTS_EVERY;
        }
        for ((table, replica), queue) in &mut self.queues {
            let reached = if checks_all { u64::MAX } else { reached(table, *replica) };
            while let Some(first) = queue.first_entry().filter(|first| first.key().0 <= reached) {
                due.push(first.remove());
            }
            if checks_timeouts {
                let is_late = |item: &Item| matches!(&item.output, Output::Reply(reply) if reply.deadline <= now);
                let late: Vec<(u64, u64)> = queue.iter().filter(|(_, item)| is_late(item)).map(|(at, _)| *at).collect();
                due.extend(late.iter().filter_map(|at| queue.remove(at)));
            }
        }
        self.queues.retain(|_, queue| !queue.is_empty());
        for item in &due {
            match &item.output {
                Output::Reply(_) => self.replies -= 1,
                Output::Notices(messages) | Output::Published(messages) => self.message_bytes -= bytes_of(messages),
                Output::DoublePop(..) => self.message_bytes -= MESSAGE_OVERHEAD_BYTES,
            }
        }
        due
    }
}

impl Member {
    /// Makes a reply wait for a dependency; `None` if that is committed already. The ticket settles with
    /// [`Settled::Here`], or with an error if a write is discarded or is not committed in time.
    pub fn wait_for_commit(&mut self, now: Time, dependency: Dependency) -> Option<Ticket> {
        if self.state_of(&dependency) == CommitState::Committed {
            return None;
        }
        let ticket = self.exchange.requests.ticket();
        self.queue_reply(now, ticket, dependency, None);
        Some(ticket)
    }

    /// The one place that determines what the reply of a write waits for: the acknowledgements that the request requires,
    /// and the commit of everything that the command saw. `before` is this node's last entry before the command.
    pub(crate) fn hold_reply(
        &mut self,
        now: Time,
        (dependency, before): (Dependency, Dot),
        ack_requirement: Option<AckRequirement>,
    ) -> Option<Ticket> {
        let (dot, dependency) =
            (self.last_dot(), self.commits.without_own_writes(dependency, before, ack_requirement.is_some()));
        match ack_requirement {
            Some(ack_requirement) => Some(self.hold_then(now, (dot, ack_requirement), dependency)),
            None if dot == before => self.wait_for_commit(now, dependency),
            None if dependency.is_empty() => None,
            None => {
                let ticket = self.exchange.requests.ticket();
                self.acknowledge(now, ticket, dependency, Delivered { copies: 1, ..Delivered::default() });
                Some(ticket)
            }
        }
    }

    /// Settles the ticket of a write that has its acknowledgements, once its dependency is committed too.
    pub(crate) fn acknowledge(&mut self, now: Time, ticket: Ticket, dependency: Dependency, delivered: Delivered) {
        match dependency.is_empty() {
            true => self.exchange.requests.settle(ticket, Settled::Held(delivered)),
            false => self.queue_reply(now, ticket, dependency, Some(Box::new(delivered))),
        }
    }

    fn queue_reply(&mut self, now: Time, ticket: Ticket, dependency: Dependency, written: Option<Box<Delivered>>) {
        let guards = dependency.writes.iter().filter_map(|(table, _)| self.commits.guards.get(table));
        let deadline = now + guards.map(|guard| guard.timeout).max().unwrap_or_default();
        if let Some(seq) =
            dependency.writes.iter().filter(|(_, dot)| dot.replica == self.me).map(|(_, dot)| dot.seq).max()
        {
            self.replicate(now, Input::Hurry { seq }, &mut Vec::new());
        }
        let output = Output::Reply(WaitingReply { ticket, since: now, deadline, written });
        self.advance_item(now, Item { dependency, output });
    }

    /// Hands messages to [`Member::take_messages`] once a dependency is committed, and drops them if it is discarded.
    pub(crate) fn publish_after(&mut self, dependency: &Dependency, messages: Vec<Message>) {
        if !messages.is_empty() {
            self.queue_messages(dependency.clone(), messages, Output::Published);
        }
    }

    /// Takes the messages that are ready to be published.
    pub fn take_messages(&mut self) -> Vec<Message> {
        std::mem::take(&mut self.commits.waiting.published)
    }

    /// Like [`Member::publish_after`], for keyspace notifications.
    pub(crate) fn notify_after(&mut self, dependency: Dependency, messages: Vec<Message>) {
        self.queue_messages(dependency, messages, Output::Notices);
    }

    /// Counts an element's second pop once both pops are committed.
    pub(crate) fn count_double_pop_after(&mut self, dependency: Dependency, table: String, at_ms: u64) {
        if dependency.is_empty() || self.commits.waiting.message_bytes <= MESSAGE_BYTES_MAX {
            self.advance_item(self.failover.last_time(), Item { dependency, output: Output::DoublePop(table, at_ms) });
        }
    }

    fn queue_messages(&mut self, dependency: Dependency, messages: Vec<Message>, output: fn(Vec<Message>) -> Output) {
        if messages.is_empty() {
            return;
        }
        match dependency.writes.first().cloned() {
            None => self.advance_item(self.failover.last_time(), Item { dependency, output: output(messages) }),
            Some(_) if self.commits.waiting.message_bytes > MESSAGE_BYTES_MAX => {
                self.exchange.notifier.count_dropped(messages.len())
            }
            // Queued even if the write is committed, or the messages could overtake those of earlier writes.
            Some(write) => self.commits.waiting.insert(write, Item { dependency, output: output(messages) }),
        }
    }

    pub(super) fn release_waiting(&mut self, now: Time) {
        let mut waiting = std::mem::take(&mut self.commits.waiting);
        let due = waiting.take_due(now, |table, replica| self.commits.reached(&self.tables, table, replica));
        self.commits.waiting = waiting;
        due.into_iter().for_each(|item| self.advance_item(now, item));
    }

    /// Releases an item, fails it, or queues it for its next uncommitted write.
    fn advance_item(&mut self, now: Time, Item { dependency, output }: Item) {
        let state = self.state_of(&dependency);
        let pending =
            dependency.writes.iter().find(|(table, dot)| !self.commits.is_reached(&self.tables, table, *dot)).cloned();
        let is_late = matches!(&output, Output::Reply(reply) if reply.deadline <= now);
        match (output, pending.filter(|_| state == CommitState::Pending)) {
            (output, Some(write)) if !is_late => self.commits.waiting.insert(write, Item { dependency, output }),
            (Output::Reply(reply), pending) => {
                let waited = now.saturating_sub(reply.since);
                let settled = match (state, reply.written) {
                    (CommitState::Committed, None) => Settled::Here(Delivered { waited, ..Delivered::default() }),
                    (CommitState::Committed, Some(held)) => {
                        Settled::Held(Delivered { waited: held.waited + waited, ..*held })
                    }
                    (_, written) => {
                        Settled::Failed(not_committed(&self.settings, &self.tables, pending, waited, written.is_some()))
                    }
                };
                self.exchange.requests.settle(reply.ticket, settled);
            }
            _ if state == CommitState::Discarded => {}
            (Output::Notices(messages), _) => self.exchange.notifier.notify(messages),
            (Output::Published(messages), _) => self.commits.waiting.published.extend(messages),
            (Output::DoublePop(table, at_ms), _) => self.exchange.add_double_pop(table, at_ms),
        }
    }
}

fn bytes_of(messages: &[Message]) -> usize {
    messages.iter().map(|message| message.channel.len() + message.payload.len() + MESSAGE_OVERHEAD_BYTES).sum()
}

/// Further messages are dropped and counted.
const MESSAGE_BYTES_MAX: usize = 32 << 20;
const MESSAGE_OVERHEAD_BYTES: usize = 256;
/// A check for timeouts visits every item.
const TIMEOUTS_EVERY: Time = Time::from_millis(50);

/// `pending` is the write that timed out; `None` if a write was discarded.
fn not_committed(
    settings: &Settings,
    tables: &Tables,
    pending: Option<(Arc<str>, Dot)>,
    waited: Time,
    has_written: bool,
) -> Error {
    let why = match pending {
        None => "the reply depends on a write that a failover has discarded".to_owned(),
        Some((table, dot)) => format!(
            "table {table}: the reply depends on a write of {} that is not known to be committed after {} ms",
            settings.region_of(tables, dot.replica.node()),
            waited.as_millis()
        ),
    };
    match has_written {
        true => Error::Unknown(format!("{why}: the command's own write may have been applied")),
        false => Error::NoHome(format!("{why}; the command changed nothing, retry")),
    }
}
