//! Carries a step to the shard of its key, and its reply back. The sender repeats it until it is answered. The receiver
//! forwards it like a write of its own client, so it gets the same checks, and follows a failover.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use lc_core::VersionVector;
use lc_db::across::{Message, Step};
use lc_db::{AttemptId, Error, Reply};
use lc_policy::slot_of;
use lc_repl::Time;

use super::{attempt, decisions, serving, state};
use crate::member::forwarding::large_replies::transfer_time;
use crate::member::forwarding::transactions::queue::Position;
use crate::member::shard_messages::{self, Received, Recipient, Sender, Topic};
use crate::member::{Member, Settled, Ticket};
use crate::{Label, Outgoing};

#[derive(Default)]
pub(super) struct Calls {
    sent: BTreeMap<Ticket, Call>,
    /// Other nodes' steps, by the tickets of their forwarded writes.
    served: BTreeMap<Ticket, Served>,
    served_ids: BTreeSet<(Sender, u64)>,
    served_bytes: usize,
    unsent: BTreeMap<Recipient, Vec<(Label, Vec<u8>)>>,
}

struct Call {
    key: Bytes,
    label: Label,
    body: Bytes,
    purpose: Purpose,
    retry_at: Time,
}

struct Served {
    id: (Sender, u64),
    label: Label,
    bytes: usize,
}

/// What waits for the reply to a step. It cancels the call when it no longer does.
pub(in crate::member::forwarding::transactions) enum Purpose {
    /// The transaction at this position of the queue.
    Lock(Position),
    /// The decision record of this attempt.
    Deliver(AttemptId),
    /// This attempt's locks on these keys.
    Query(AttemptId, Vec<Bytes>),
    /// Nothing, so the step is sent only once.
    Release,
}

/// The reply to a step on `key`, and the state of the shard that gave it.
pub(super) struct Answer {
    pub key: Bytes,
    pub reply: Reply,
    pub shard: u16,
    pub version: u64,
    pub entries: VersionVector,
}

impl Calls {
    pub(super) fn is_empty(&self) -> bool {
        self.sent.is_empty() && self.served.is_empty() && self.unsent.is_empty()
    }
}

/// Sends a step.
pub(in crate::member::forwarding::transactions) fn start(
    member: &mut Member,
    now: Time,
    step: Step,
    purpose: Purpose,
) -> Ticket {
    let (ticket, key, label) = (member.exchange.requests.ticket(), Bytes::copy_from_slice(step.key()), label_of(&step));
    let body = Message::Request(ticket.0, Box::new(step)).encode();
    send(member, now, (ticket, Call { key, label, body, purpose, retry_at: now }));
    ticket
}

pub(in crate::member::forwarding::transactions) fn cancel(member: &mut Member, ticket: Ticket) {
    state(member).calls.sent.remove(&ticket);
}

/// An anchor's name is no client's data, and its table may exclude the region that asks about it.
fn label_of(step: &Step) -> Label {
    match step {
        Step::Query { keys, .. } => Label::of_keys(keys),
        _ => Label::of_keys(&[step.key()]),
    }
}

fn send(member: &mut Member, now: Time, (ticket, call): (Ticket, Call)) {
    if let Some(shard) = slot_of(&call.key).and_then(|slot| shard_messages::owner(member, slot)) {
        let to = Recipient::primary_of(&member.tables, shard, &call.key);
        post(member, to, call.label.clone(), &call.body);
    }
    if !matches!(call.purpose, Purpose::Release) {
        let retry_at =
            now + RETRY_AFTER + transfer_time(call.body.len()) + STEP_TIME * state(member).calls.sent.len() as u32;
        state(member).calls.sent.insert(ticket, Call { retry_at, ..call });
    }
}

/// Adds a message to the last batch for its recipient, or begins a new one.
fn post(member: &mut Member, to: Recipient, label: Label, body: &[u8]) {
    let batches = state(member).calls.unsent.entry(to).or_default();
    match batches.iter_mut().rfind(|(other, _)| *other == label) {
        Some((_, batch)) if batch.len() + body.len() <= BATCH_BYTES => batch.extend_from_slice(body),
        _ => batches.push((label, body.to_vec())),
    }
}

/// Sends the batches.
pub(in crate::member::forwarding::transactions) fn flush(member: &mut Member, now: Time, out: &mut Vec<Outgoing>) {
    for (to, batches) in std::mem::take(&mut state(member).calls.unsent) {
        for (label, body) in batches {
            let message =
                shard_messages::Message { to: to.clone(), topic: Topic::Transactions, label, body: body.into() };
            shard_messages::send(member, now, message, out);
        }
    }
}

/// Repeats the unanswered steps, and drops the queries about locks that are gone.
pub(in crate::member::forwarding::transactions) fn tick(member: &mut Member, now: Time) {
    let due = state(member).calls.sent.iter().filter(|(_, call)| now >= call.retry_at);
    for ticket in due.map(|(ticket, _)| *ticket).collect::<Vec<_>>() {
        let Some(call) = state(member).calls.sent.remove(&ticket) else { continue };
        let participant = &member.exchange.forwarding.transactions.participant;
        if !matches!(call.purpose, Purpose::Query(attempt, _) if !participant.has(attempt)) {
            send(member, now, (ticket, call));
        }
    }
}

/// Whether [`advance`] has something to do.
pub(in crate::member::forwarding::transactions) fn has_news(member: &Member) -> bool {
    let served = &member.exchange.forwarding.transactions.across.calls.served;
    shard_messages::has_received(member, Topic::Transactions)
        || !served.is_empty() && member.exchange.requests.has_settled(|ticket| served.contains_key(&ticket))
}

/// Handles the messages that have arrived, and answers the steps that have ended.
pub(in crate::member::forwarding::transactions) fn advance(
    member: &mut Member,
    (now, wall_ms): (Time, u64),
    out: &mut Vec<Outgoing>,
) {
    while let Some(Received { from, version, body, .. }) = shard_messages::take(member, Topic::Transactions) {
        // A malformed batch counts as lost.
        let messages = Message::decode_all(body.clone()).unwrap_or_default();
        let bytes = body.len() / messages.len().max(1) + SERVED_BYTES;
        for message in messages {
            match message {
                Message::Request(id, step) => {
                    serve(member, now, (Served { id: (from, id), label: label_of(&step), bytes }, *step), out);
                }
                Message::Response(id, reply, entries) => {
                    let Some(Call { key, purpose, .. }) = state(member).calls.sent.remove(&Ticket(id)) else {
                        continue;
                    };
                    let answer = Answer { key, reply, shard: from.shard, version, entries };
                    match purpose {
                        Purpose::Lock(position) => attempt::on_answer(member, wall_ms, (position, Ticket(id)), answer),
                        Purpose::Deliver(attempt) => decisions::on_answer(member, attempt, answer),
                        Purpose::Query(attempt, keys) => serving::on_answer(member, now, (attempt, keys), &answer),
                        Purpose::Release => {}
                    }
                }
            }
        }
    }
    let served = &member.exchange.forwarding.transactions.across.calls.served;
    for (ticket, settled) in member.exchange.requests.take_all(|ticket| served.contains_key(&ticket)) {
        let calls = &mut state(member).calls;
        let Some(served) = calls.served.remove(&ticket) else { continue };
        calls.served_ids.remove(&served.id);
        calls.served_bytes -= served.bytes;
        // After any other outcome the sender tries again, with newer hints.
        if let Settled::Answered(reply, delivered) = settled
            && !matches!(reply, Reply::Error(Error::Moved(_)))
        {
            respond(member, served, reply, delivered.seen);
        }
    }
}

fn serve(member: &mut Member, now: Time, (served, step): (Served, Step), out: &mut Vec<Outgoing>) {
    if let Some(reply) = serving::reply_without_home(member, &step) {
        return respond(member, served, reply, VersionVector::new());
    }
    // Waiting lock requests must leave space for the steps that unlock.
    let bytes_max = if matches!(step, Step::Lock { .. }) { SERVED_BYTES_MAX / 2 } else { SERVED_BYTES_MAX };
    let calls = &mut state(member).calls;
    if calls.served_bytes < bytes_max && calls.served_ids.insert(served.id) {
        calls.served_bytes += served.bytes;
        let wait_ms = member.tables.of_key(step.key()).policy.ack_timeout_ms;
        let ticket = member.forward(now, (step.into_write(), wait_ms), None, out);
        state(member).calls.served.insert(ticket, served);
    }
}

fn respond(member: &mut Member, served: Served, reply: Reply, entries: VersionVector) {
    let Served { id: (to, id), label, .. } = served;
    post(member, to.into(), label, &Message::Response(id, reply, entries).encode());
}

/// The receiver ignores a step that it is still working on.
const RETRY_AFTER: Time = Time::from_millis(400);
/// Added for each unanswered step, so that retries do not overload a receiver that is behind.
const STEP_TIME: Time = Time::from_millis(1);
/// The receiver executes a batch in one hold of the member: about 200 steps.
const BATCH_BYTES: usize = 16 << 10;
/// The memory of a step beside its message.
const SERVED_BYTES: usize = 1024;
const SERVED_BYTES_MAX: usize = 64 << 20;
