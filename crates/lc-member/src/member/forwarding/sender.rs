//! The sending side: a write waits for a reachable primary, is retried until it is answered, and follows a failover.

use std::collections::BTreeMap;

use lc_core::{Level, NodeId};
use lc_db::{Error, Forwardable, ForwardedWrite, Reply, fail_over_separately, needs_coordinator, primary_of};
use lc_policy::{Primary, Tables};
use lc_repl::Time;

use super::early_replies::{EarlyReplies, EarlyReply, HELD_MAX};
use super::large_replies::{Assembled, Assembly, delivery_timeout, transfer_time};
use super::pacing::pass_interval;
use super::primary::{CACHED_BYTES_MAX, PAYLOAD_BYTES_MAX};
use super::primary_lookup::{Executor, is_paused_for};
use super::routes::addresses_requests;
use crate::member::failover::heartbeats::Delays;
use crate::member::{Delivered, Health, Member, Settled, Ticket};
use crate::wire::{self, Ask, ForwardOutcome, Forwarding as Message, Intent, ReplyPart, WriteRequest};
use crate::{Label, Outgoing, Settings};

/// The writes of this node's clients that wait for a primary.
#[derive(Default)]
pub(super) struct Sender {
    writes: BTreeMap<Ticket, Write>,
    early: EarlyReplies,
    /// When all writes are checked again.
    next_pass: Time,
    /// A monotonic time and the Unix ms at that time.
    clock: Option<(Time, u64)>,
    /// Large replies that have arrived, and whose primaries have not been told yet.
    received: Vec<(NodeId, Ticket, Label)>,
}

struct Write {
    write: ForwardedWrite,
    key_count: usize,
    /// The catalogue version for which the anchor was chosen.
    anchored_at: Option<u64>,
    label: Label,
    since: Time,
    timeout: Time,
    /// Added to the timeout for a large request or reply.
    transfer: Time,
    /// Added to the timeout for the time in which this node or the primary was blocked.
    delayed: Time,
    /// The last attempt, unless the primary has refused it.
    sent: Option<Sent>,
    /// When the first attempt that may have been executed was sent.
    first_sent: Time,
    /// Whether every node could store a reply in its entry at that time.
    is_noted: bool,
    /// Whether an earlier primary may have executed the write.
    is_after_failover: bool,
    /// The node that refused the last attempt, and when it may get the next one.
    refused: Option<(NodeId, Time)>,
    attempts: u32,
    /// The connection's previous write, until that write has ended. If it is set but no longer in `writes`, its outcome
    /// is unknown or its connection executes it locally, and no primary may execute this write.
    after: Option<Ticket>,
    next: Option<Ticket>,
    /// A reply without a write that has arrived before the reply to `after`. A failover can still make that request run
    /// again, and this one must then run again after it.
    overtaking: Option<Box<Arrived>>,
    /// The size of the large replies to earlier requests of its pipeline, which its client may not have read yet.
    earlier_reply_bytes: usize,
    /// Whether the client of a blocking command has disconnected.
    is_cancelled: bool,
    wan_bytes: u64,
    parts: Assembly,
}

/// An outcome other than a refusal.
struct Arrived {
    /// The node and the process that have sent it.
    from: (NodeId, u64),
    outcome: ForwardOutcome,
    frame_bytes: usize,
}

#[derive(Clone, Copy)]
struct Sent {
    to: NodeId,
    /// The process that got the first of the unanswered attempts; 0: unknown.
    process: u64,
    /// The node's failover round at that time.
    round: u64,
    retry_at: Time,
}

#[allow(clippy::large_enum_variant, reason = "a step lives for one call and is never kept")]
enum Step {
    Wait,
    Send(NodeId),
    Settle(Settled),
}

impl Write {
    /// Whether some primary may have executed it.
    fn is_in_doubt(&self) -> bool {
        self.sent.is_some() || self.is_after_failover
    }

    /// The client's reply, given that of a primary's `process`.
    fn reply_from(&self, process: u64, reply: Reply) -> Reply {
        let has_restarted = self.sent.is_some_and(|sent| sent.process != process) && self.attempts > 1;
        let changes_records = || self.write.lock.is_none() && !self.write.is_read();
        match reply {
            Reply::Error(error) if (self.is_after_failover || has_restarted) && changes_records() => {
                Reply::Error(error.after_lost_attempt())
            }
            reply => reply,
        }
    }

    fn may_go_to(&self, node: NodeId, now: Time) -> bool {
        self.refused.is_none_or(|(by, until)| by != node || now >= until)
    }

    fn delivered(&self, now: Time) -> Delivered {
        Delivered { wan_bytes: self.wan_bytes, waited: now.saturating_sub(self.since), ..Delivered::default() }
    }
}

impl Sender {
    pub(super) fn len(&self) -> usize {
        self.writes.len() + self.early.count()
    }

    pub(super) fn writes_in_doubt(&self) -> impl Iterator<Item = &ForwardedWrite> {
        self.writes.values().filter(|it| it.is_in_doubt()).map(|it| &it.write)
    }

    pub(super) fn forget(&mut self, ticket: Ticket) {
        self.writes.remove(&ticket);
    }

    pub(super) fn set_clock(&mut self, now: Time, wall_ms: u64) {
        self.clock = Some((now, wall_ms));
    }

    /// Puts off timeouts and retries. A blocked primary has the request in its queue, and more copies would only lengthen that queue.
    pub(super) fn delay(&mut self, delays: &Delays) {
        for write in self.writes.values_mut() {
            let delay = delays.with(write.sent.map(|sent| sent.to));
            write.delayed += delay;
            write.sent.iter_mut().for_each(|sent| sent.retry_at += delay);
        }
        self.early.delay(delays);
    }

    pub(super) fn expect_large_reply(&mut self, ticket: Ticket, bytes: u64) {
        if let Some(write) = self.writes.get_mut(&ticket) {
            write.transfer = write.transfer.max(delivery_timeout(bytes));
        }
    }

    /// Adds a part of a write's reply. `None`: the write no longer waits for that node.
    pub(super) fn add_part(&mut self, now: Time, from: NodeId, ticket: Ticket, part: &ReplyPart) -> Option<Assembled> {
        let write = self.writes.get_mut(&ticket).filter(|write| write.sent.is_some_and(|sent| sent.to == from))?;
        // Each part has its own time to arrive.
        write.transfer = now.saturating_sub(write.since) + delivery_timeout(part.bytes.len() as u64);
        Some(write.parts.add(part))
    }

    /// Takes a write out of its pipeline: it has been executed, or never will be. Its reply may have overtaken that of an earlier
    /// write, which a failover can still make run again, so the next write follows that one.
    fn release_next(&mut self, ended: &Write) {
        if let Some(next) = ended.next.and_then(|next| self.writes.get_mut(&next)) {
            (next.after, next.earlier_reply_bytes) = (ended.after, ended.earlier_reply_bytes);
        }
        if let Some(previous) = ended.after.and_then(|previous| self.writes.get_mut(&previous)) {
            previous.next = ended.next;
        }
    }

    /// Removes the writes that an outcome ends: its own, and those behind it whose replies have overtaken it.
    fn end_in_order(&mut self, ticket: Ticket, arrived: Arrived) -> Vec<(Ticket, Write, Arrived)> {
        let (mut ended, mut next) = (Vec::new(), Some((ticket, arrived)));
        while let Some((ticket, arrived)) = next.take()
            && let Some(mut write) = self.writes.remove(&ticket)
        {
            if let ForwardOutcome::Reply { held_by, .. } = arrived.outcome {
                let is_overtaking = write.after.is_some_and(|after| self.writes.contains_key(&after));
                if is_overtaking && (held_by == 0 || write.write.is_read()) {
                    write.overtaking = Some(Box::new(arrived));
                    self.writes.insert(ticket, write);
                    break;
                }
                if arrived.frame_bytes > CACHED_BYTES_MAX {
                    write.earlier_reply_bytes += arrived.frame_bytes;
                }
                self.release_next(&write);
                let overtaking = write.next.and_then(|next| self.writes.get_mut(&next)?.overtaking.take());
                next = write.next.zip(overtaking.filter(|it| it.from == arrived.from).map(|it| *it));
            }
            ended.push((ticket, write, arrived));
        }
        ended
    }

    /// The Unix ms at a past time; 0: unknown.
    fn wall_ms_at(&self, at: Time) -> u64 {
        let ms = |time: Time| time.as_millis() as u64;
        self.clock.map_or(0, |(then, wall_ms)| (wall_ms + ms(at)).saturating_sub(ms(then)))
    }
}

/// Refuses a write of this size and number of keys if no wait would get it to its primary.
fn check_forwardable(
    settings: &Settings,
    tables: &Tables,
    health: &Health,
    write: &ForwardedWrite,
    bytes: usize,
    named: usize,
) -> Result<(), Error> {
    health.may_forward().map_err(Error::Unavailable)?;
    if bytes > PAYLOAD_BYTES_MAX {
        return Err(match primary_of(tables, &write.sample_keys(tables)) {
            Ok(Primary::Node(node, _)) if node == settings.node => Error::NoHome(TOO_LARGE_TO_WAIT.to_owned()),
            _ => Error::TooLarge { what: "forwarded write", bytes, max: PAYLOAD_BYTES_MAX },
        });
    }
    if settings.is_offline(tables) {
        let why = "this table has a primary, and a remote region without a link cannot reach it; the command was not \
            executed";
        return Err(Error::NoHome(why.to_owned()));
    }
    if named > COORDINATED_KEYS_MAX && (write.spans_shards() || needs_coordinator(tables, &write.sample_keys(tables))) {
        return Err(Error::caller(format!(
            "a transaction over several primaries can name at most {COORDINATED_KEYS_MAX} keys, and this one names \
             {named}; it was not executed, split it"
        )));
    }
    Ok(())
}

impl Member {
    /// Forwards a write to the primary of its keys. The ticket settles in time, see [`Member::take_settled`].
    pub fn forward_write(
        &mut self,
        now: Time,
        Forwardable { write, wait_ms }: Forwardable,
        out: &mut Vec<Outgoing>,
    ) -> Ticket {
        self.note_time(now);
        let ticket = self.forward(now, (write, wait_ms), None, out);
        self.advance_transactions(now, out);
        ticket
    }

    /// Queues a write for its primary, behind the write `after`.
    pub(in crate::member) fn forward(
        &mut self,
        now: Time,
        (write, wait_ms): (ForwardedWrite, u64),
        after: Option<Ticket>,
        out: &mut Vec<Outgoing>,
    ) -> Ticket {
        let (ticket, bytes) = (self.exchange.requests.ticket(), request_bytes(&write));
        let named = write.keys().len();
        if let Err(error) = check_forwardable(&self.settings, &self.tables, &self.health, &write, bytes, named) {
            self.exchange.requests.settle(ticket, Settled::Failed(error));
            return ticket;
        }
        let pending = Write {
            label: Label::of_write(&write),
            write,
            key_count: named,
            anchored_at: None,
            since: now,
            timeout: Time::from_millis(wait_ms) + self.settings.remote_round_trip(&self.tables) * 2,
            transfer: if bytes > CACHED_BYTES_MAX { delivery_timeout(bytes as u64) } else { Time::ZERO },
            delayed: Time::ZERO,
            sent: None,
            first_sent: now,
            is_noted: false,
            is_after_failover: false,
            refused: None,
            attempts: 0,
            after,
            next: None,
            overtaking: None,
            earlier_reply_bytes: 0,
            is_cancelled: false,
            wan_bytes: 0,
            parts: Assembly::default(),
        };
        let writes = &mut self.exchange.forwarding.sender.writes;
        if let Some(previous) = after.and_then(|after| writes.get_mut(&after)) {
            previous.next = Some(ticket);
        }
        writes.insert(ticket, pending);
        self.advance_write(now, ticket, out);
        ticket
    }

    /// Forwards the next write of a pipeline without waiting for the reply to `previous`; it is executed after that one.
    /// `None`: the write must wait for its turn, because `previous` has ended or has another primary.
    pub fn forward_after(
        &mut self,
        now: Time,
        Forwardable { write, wait_ms }: Forwardable,
        previous: Ticket,
        out: &mut Vec<Outgoing>,
    ) -> Option<Ticket> {
        self.note_time(now);
        let before = &self.exchange.forwarding.sender.writes.get(&previous)?.write;
        let primary = |write: &ForwardedWrite| primary_of(&self.tables, &write.sample_keys(&self.tables)).ok();
        (before.across.is_none() && primary(before)? == primary(&write)?)
            .then(|| self.forward(now, (write, wait_ms), Some(previous), out))
    }

    /// The client of a blocking command has disconnected. The ticket settles with nil, or with an element that the primary had
    /// already popped.
    pub fn cancel_blocked(&mut self, now: Time, ticket: Ticket, out: &mut Vec<Outgoing>) {
        let Some(write) = self.exchange.forwarding.sender.writes.get_mut(&ticket) else { return };
        write.is_cancelled = true;
        write.sent.iter_mut().for_each(|sent| sent.retry_at = now);
        self.advance_write(now, ticket, out);
        self.advance_transactions(now, out);
    }

    /// Advances the pending writes after a message or a tick.
    pub(in crate::member) fn advance_writes(&mut self, now: Time, out: &mut Vec<Outgoing>) {
        let sender = &mut self.exchange.forwarding.sender;
        for (ticket, settled) in sender.early.release(now, self.replicator.applied()) {
            self.exchange.requests.settle(ticket, settled);
        }
        // Thousands of writes may be in flight, and few messages other than their replies affect them.
        if now < sender.next_pass || sender.writes.is_empty() && sender.received.is_empty() {
            return;
        }
        sender.next_pass = now + pass_interval(PASS_INTERVAL, sender.writes.values().map(|it| it.key_count).sum());
        let (tickets, received): (Vec<Ticket>, _) =
            (sender.writes.keys().copied().collect(), std::mem::take(&mut sender.received));
        for (primary, ticket, label) in received {
            let message = Message::Received { asker: self.exchange.requests.begin(), id: ticket.0 };
            self.route_to(now, primary, &label)
                .into_iter()
                .for_each(|(route, _)| route.send_message(&self.settings, &self.tables, &message, out));
        }
        tickets.into_iter().for_each(|ticket| self.advance_write(now, ticket, out));
    }

    fn advance_write(&mut self, now: Time, ticket: Ticket, out: &mut Vec<Outgoing>) {
        self.update_anchor(ticket);
        if self
            .exchange
            .forwarding
            .sender
            .writes
            .get(&ticket)
            .is_some_and(|write| is_paused_for(&self.tables, &write.write))
            && let Some(write) = self.exchange.forwarding.sender.writes.get_mut(&ticket)
        {
            // A planned pause does not count towards the timeout.
            write.delayed = write.delayed.max(now.saturating_sub(write.since).min(PLANNED_PAUSE_MAX));
        }
        let Some(write) = self.exchange.forwarding.sender.writes.get(&ticket) else { return };
        match self.next_step_of(now, ticket, write) {
            Step::Wait => {}
            Step::Send(node) => self.send_write(now, ticket, (node, Intent::Execute), out),
            Step::Settle(settled) => {
                let sender = &mut self.exchange.forwarding.sender;
                let Some(write) = sender.writes.remove(&ticket) else { return };
                let is_open = matches!(settled, Settled::Here(_) | Settled::Failed(Error::Unknown(_)));
                if !is_open && write.after.is_none() {
                    sender.release_next(&write);
                }
                self.exchange.requests.settle(ticket, settled);
            }
        }
    }

    /// Chooses the anchor once for each catalogue version. A write that may have been executed keeps its anchor, because
    /// only that key's primary can find out.
    fn update_anchor(&mut self, ticket: Ticket) {
        let version = Some(self.tables.version);
        let is_due =
            |write: &&Write| write.anchored_at != version && (write.write.anchor.is_none() || !write.is_in_doubt());
        let Some(write) = self.exchange.forwarding.sender.writes.get(&ticket).filter(is_due) else { return };
        let anchor = self.choose_anchor(&write.write);
        let write = self.exchange.forwarding.sender.writes.entry(ticket);
        write.and_modify(|write| (write.write.anchor, write.anchored_at) = (anchor, version));
    }

    fn next_step_of(&self, now: Time, ticket: Ticket, write: &Write) -> Step {
        let keys = write.write.sample_keys(&self.tables);
        let anchor = write.write.anchor.as_deref();
        if write.write.spans_shards() && anchor.is_none() {
            return Step::Settle(Settled::Failed(Error::Unavailable(NO_ANCHOR.to_owned())));
        }
        let own = if write.write.spans_shards() { anchor.as_slice() } else { &keys };
        if !write.is_in_doubt()
            && let Err(error) = self.settings.check_receiver(&self.tables, self.settings.node, own)
        {
            return Step::Settle(Settled::Failed(error));
        }
        let place = match self.executor_of(&write.write.routing_keys(&self.tables)) {
            Ok(_) if !write.is_in_doubt() && blocks_on_separate_tables(&self.tables, &write.write, &keys) => {
                return Step::Settle(Settled::Failed(Error::CrossHome(NO_BLOCKING.to_owned())));
            }
            Ok(_) if !write.is_in_doubt() && is_paused_for(&self.tables, &write.write) => Executor::Nobody,
            Ok(Executor::Here) if write.after.is_none() && self.needs_lock_queue(&write.write, write.is_in_doubt()) => {
                Executor::There(self.settings.node, String::new())
            }
            Ok(place) => place,
            Err(error) if !write.is_in_doubt() => return Step::Settle(Settled::Failed(error)),
            Err(_) => Executor::Nobody,
        };
        if write.is_cancelled && !write.is_in_doubt() {
            return Step::Settle(Settled::Answered(Reply::NilArray, write.delivered(now)));
        }
        if let Some(error) = self.timeout_of(now, write, &keys).or_else(|| self.lack_of_majority(now, write, &place)) {
            return Step::Settle(Settled::Failed(error));
        }
        let previous = write.after.map(|after| self.exchange.forwarding.sender.writes.get(&after));
        let is_detached = matches!(previous, Some(None));
        // A primary refuses a write whose predecessor it has not executed, so sending earlier is of no use.
        let is_next_at =
            |node: NodeId| previous.flatten().is_none_or(|previous| previous.sent.is_some_and(|sent| sent.to == node));
        let is_replaced = |sent: &Sent| self.is_replaced(now, sent);
        match (place, write.sent) {
            // With failover=manual this node executes writes without a lease, but it may not have the latest one.
            (Executor::Here, None) if write.write.is_read() && !self.failover.holds_lease() => Step::Wait,
            (Executor::Here, None) if write.is_after_failover => self.execute_after_failover(now, ticket, write),
            (Executor::Here, Some(sent)) if is_replaced(&sent) => self.execute_after_failover(now, ticket, write),
            (Executor::Here, None) => Step::Settle(Settled::Here(write.delivered(now))),
            // The connection forwards it again when its turn comes.
            (_, None) if is_detached && !write.is_after_failover => Step::Settle(Settled::Here(write.delivered(now))),
            // The same keeps a pipeline of large reads from filling this node's memory.
            (_, None) if write.earlier_reply_bytes > PIPELINE_REPLY_BYTES_MAX && !write.is_after_failover => {
                Step::Settle(Settled::Here(write.delivered(now)))
            }
            (_, Some(sent)) if write.overtaking.is_some() && previous.flatten().is_some() && !is_replaced(&sent) => {
                Step::Wait
            }
            (Executor::There(..), None) if is_detached => Step::Settle(Settled::Failed(primary_failed())),
            (Executor::There(node, _), None) if write.may_go_to(node, now) && is_next_at(node) => Step::Send(node),
            (Executor::There(node, _), Some(sent)) if node != sent.to && is_replaced(&sent) => {
                match write.write.is_repeatable() || self.tables.level() >= Level::ANSWERS {
                    true if is_next_at(node) => Step::Send(node),
                    true => Step::Wait,
                    false => Step::Settle(Settled::Failed(primary_failed())),
                }
            }
            // Only the node that got the write knows whether it has executed it.
            (_, Some(sent)) if now >= sent.retry_at => Step::Send(sent.to),
            _ => Step::Wait,
        }
    }

    /// Whether a node that is no longer the primary cannot be expected to answer: it is silent, has restarted, or was fenced.
    fn is_replaced(&self, now: Time, sent: &Sent) -> bool {
        sent.to != self.settings.node
            && (!self.failover.is_heard(&self.settings, &self.tables, now, sent.to)
                || self.tables.homes().round_of(sent.to) != sent.round
                || addresses_requests(&self.tables) && self.exchange.forwarding.routes.process(sent.to) != sent.process)
    }

    /// The error for a write whose primary needs a lease, if this node knows that no majority can grant one.
    fn lack_of_majority(&self, now: Time, write: &Write, place: &Executor) -> Option<Error> {
        // Half of the votes keep a primary's lease, but cannot suspend a copy.
        let lacks_copy = |key: &&[u8]| self.why_no_copy(&self.tables.of_key(key).name).is_some();
        let primary = match place {
            Executor::There(node, _) if *node != self.settings.node => Some(*node),
            Executor::Nobody if !self.failover.holds_lease() => None,
            Executor::Nobody if write.write.routing_keys(&self.tables).iter().any(lacks_copy) => None,
            _ => return None,
        };
        if write.is_in_doubt() || !self.failover.leases.lock().has_lost_majority(now, primary) {
            return None;
        }
        let keys = write.write.routing_keys(&self.tables);
        let needs_lease = keys.iter().any(|key| self.tables.of_key(key).policy.failover.is_auto());
        (needs_lease || write.write.is_read()).then(|| self.no_home(&keys))
    }

    /// The error for a write that has waited long enough.
    fn timeout_of(&self, now: Time, write: &Write, keys: &[&[u8]]) -> Option<Error> {
        let may_fail_over = keys.iter().any(|key| self.tables.of_key(key).policy.failover.is_auto());
        let timeout = match (may_fail_over, write.sent) {
            (true, _) => write.timeout * 2 + FAILOVER_TIME,
            (false, Some(_)) => write.timeout * 2,
            (false, None) => write.timeout,
        };
        let (waited, transfer) = (now.saturating_sub(write.since), write.sent.map_or(Time::ZERO, |_| write.transfer));
        if waited < timeout + transfer + write.delayed {
            return None;
        }
        let waited_ms = waited.as_millis();
        Some(match write.sent.map(|sent| self.region_of(sent.to)) {
            None if write.is_after_failover => primary_failed(),
            None => self.no_home(&write.write.routing_keys(&self.tables)),
            Some(region) if write.write.is_read() => {
                Error::NoHome(format!("the primary in {region} did not answer this read within {waited_ms} ms; retry"))
            }
            Some(region) => Error::Unknown(format!(
                "the primary in {region} did not answer within {waited_ms} ms: the write may have been applied"
            )),
        })
    }

    /// This node has become the primary after it had forwarded the write to the previous one.
    fn execute_after_failover(&self, now: Time, ticket: Ticket, write: &Write) -> Step {
        let mark = self.exchange.answered.mark_of(
            &self.tables,
            &self.records,
            &write.write.keys(),
            self.exchange.requests.begin(),
            ticket.0,
        );
        if self.records.awaits_record(&self.settings, &mark) {
            return Step::Wait;
        }
        let again = self.exchange.answered.again(&self.tables, &self.records, write.first_sent, write.is_noted, mark);
        // A read needs only a reply that a later write of its pipeline has stored.
        let again = again.filter(|again| again.reply.is_some() || !write.write.is_read());
        if again.is_none() && !write.write.is_repeatable() {
            return Step::Settle(Settled::Failed(primary_failed()));
        }
        Step::Settle(Settled::Here(Delivered { again: again.map(Box::new), ..write.delivered(now) }))
    }

    /// Sends an attempt, if there is a route to the node.
    fn send_write(&mut self, now: Time, ticket: Ticket, (to, intent): (NodeId, Intent), out: &mut Vec<Outgoing>) {
        let forwarding = &mut self.exchange.forwarding;
        forwarding.routes.want(now, to);
        forwarding.routes.set_process(self.settings.node, forwarding.primary.process());
        let sender = &self.exchange.forwarding.sender;
        let Some(write) = sender.writes.get(&ticket) else { return };
        let Some((route, rtt)) = self.route_to(now, to, &write.label) else { return };
        let target = self.exchange.forwarding.routes.target(to, self.tables.version);
        let earlier = write.sent.filter(|sent| sent.to == to);
        let is_after_failover = write.is_after_failover || write.sent.is_some() && earlier.is_none();
        let (first_sent, is_noted) = match write.is_in_doubt() {
            true => (write.first_sent, write.is_noted),
            false => (now, self.tables.level() >= Level::ANSWERS),
        };
        let request = WriteRequest {
            write: write.write.clone(),
            asker: self.exchange.requests.begin(),
            settled_below: sender.writes.keys().next().unwrap_or(&ticket).0,
            // No process has the number 0, so the new primary looks for the reply of the previous one.
            repeated_to: if is_after_failover { Some(0) } else { earlier.map(|sent| sent.process) },
            asked_ms: now.saturating_sub(first_sent).as_millis() as u64 + 1,
            first_sent_ms: sender.wall_ms_at(first_sent),
            is_lost: is_after_failover,
            is_noted,
            attempt: write.attempts + 1,
            target: addresses_requests(&self.tables).then_some(target),
            after: write.after.map(|after| after.0),
            intent: if write.is_cancelled { Intent::Cancel } else { intent },
        };
        let (frame, label) = (wire::encode_ask(ticket.0, &Ask::Write(Box::new(request))), write.label.clone());
        let retry_at = now + rtt * 2 + RETRY_MARGIN + transfer_time(frame.len());
        let first = Sent { to, process: target.process, round: self.tables.homes().round_of(to), retry_at };
        if let Some(write) = self.exchange.forwarding.sender.writes.get_mut(&ticket) {
            write.sent = Some(Sent { retry_at, ..earlier.unwrap_or(first) });
            (write.first_sent, write.is_noted, write.is_after_failover) = (first_sent, is_noted, is_after_failover);
            (write.attempts, write.overtaking) = (write.attempts + 1, None);
            write.wan_bytes += frame.len() as u64;
        }
        route.send_frame(&self.settings, &self.tables, frame, label, out);
    }

    /// The primary has an element for a blocked command, and pops it if the client is still there.
    pub(super) fn on_available(&mut self, now: Time, from: NodeId, ticket: Ticket, out: &mut Vec<Outgoing>) {
        let write = self.exchange.forwarding.sender.writes.get(&ticket);
        if write.and_then(|write| write.sent).is_some_and(|sent| sent.to == from) {
            self.send_write(now, ticket, (from, Intent::Confirm), out);
        }
    }

    /// Handles the outcome of a write from `process` of node `from`, in a frame of `bytes`. Late and duplicate outcomes
    /// are ignored.
    pub(in crate::member) fn on_outcome(
        &mut self,
        now: Time,
        (from, process): (NodeId, u64),
        ticket: Ticket,
        (outcome, bytes): (ForwardOutcome, usize),
    ) {
        self.exchange.forwarding.routes.set_process(from, process);
        let sender = &mut self.exchange.forwarding.sender;
        let Some(write) = sender.writes.get_mut(&ticket) else { return };
        if write.sent.is_none_or(|sent| sent.to != from) {
            return;
        }
        write.wan_bytes += bytes as u64;
        if let ForwardOutcome::NotHere { attempt, .. } = outcome {
            // While the refusal was on its way, a later attempt may have been executed.
            if attempt == write.attempts {
                let is_behind = self.exchange.forwarding.routes.target(from, 0).version > self.tables.version;
                let pause = if is_behind { CATALOGUE_ARRIVES_WITHIN } else { PAUSE_AFTER_REFUSAL };
                (write.sent, write.refused) = (None, Some((from, now + pause)));
            }
            return;
        }
        let arrived = Arrived { from: (from, process), outcome, frame_bytes: bytes };
        for (ticket, write, Arrived { outcome, frame_bytes, .. }) in sender.end_in_order(ticket, arrived) {
            let ForwardOutcome::Reply { reply, entry, held_by, lookups } = outcome else {
                let region = self.region_of(from);
                let why = format!("the primary in {region} no longer has the reply: the write may have been applied");
                return self.exchange.requests.settle(ticket, Settled::Failed(Error::Unknown(why)));
            };
            let of_table =
                || write.write.sample_keys(&self.tables).first().map(|key| self.tables.of_key(key).policy.ack);
            // A strong read takes this path too, and its receipt is that of a read.
            let write_ack = write.write.ack.or_else(of_table).filter(|_| !write.write.is_read());
            let (regions, copies) = (vec![from], usize::from(held_by));
            let staleness = write_ack.is_none().then_some(Time::ZERO);
            let delivered =
                Delivered { regions, copies, seen: entry, write_ack, staleness, lookups, ..write.delivered(now) };
            let reply = write.reply_from(process, reply);
            let early = EarlyReply { ticket, reply, delivered, since: write.since, until: now + HELD_MAX };
            let sender = &mut self.exchange.forwarding.sender;
            if frame_bytes > CACHED_BYTES_MAX && addresses_requests(&self.tables) {
                sender.received.push((from, ticket, write.label));
            }
            match early.is_due(now, self.replicator.applied()) {
                true => self.exchange.requests.settle(ticket, early.settled(now).1),
                false => sender.early.hold(from, early),
            }
        }
    }
}

/// An upper bound for the size of a write in a frame.
pub(super) fn request_bytes(write: &ForwardedWrite) -> usize {
    let words = write.commands.iter().flatten().map(|word| word.len() + FRAMING_BYTES);
    let watched = write.watched.iter().map(|(key, state)| key.len() + size_of_val(state) + 2 * FRAMING_BYTES);
    let locked = write.lock.iter().flat_map(|lock| &lock.keys).map(|(key, _)| key.len() + FRAMING_BYTES);
    let across = write.across.iter().map(|role| role.encode().len());
    let stand_ins = write.stand_ins.iter().map(|key| key.len() + FRAMING_BYTES);
    words.chain(stand_ins).chain(watched).chain(locked).chain(across).sum::<usize>()
        + write.commands.len() * FRAMING_BYTES
}

fn primary_failed() -> Error {
    Error::Unknown("the primary failed before it answered: the write may have been applied".to_owned())
}

const TOO_LARGE_TO_WAIT: &str = "a transaction has locked one of the keys, or this primary is not ready, and the command \
    is too large to wait; it was not executed, retry";
const NO_ANCHOR: &str = "this node's shard has no slots, so it cannot coordinate a transaction across shards; the \
    command was not executed, connect to a node of another shard";
const NO_BLOCKING: &str = "a command cannot block on tables that differ in placement or ack, because they can fail over \
    separately; use its non-blocking form, or give the tables the same placement and ack";
/// A primary takes and releases all locks of a transaction at once, in about 7 µs for each key.
pub(super) const COORDINATED_KEYS_MAX: usize = lc_db::across::KEYS_MAX;
/// Beyond this, a pipeline's requests that the primary has refused wait until the client has read the earlier replies.
const PIPELINE_REPLY_BYTES_MAX: usize = 16 << 20;
/// The tag and the length of a field.
const FRAMING_BYTES: usize = 5;
/// An attempt is retried after two round trips plus this margin.
const RETRY_MARGIN: Time = Time::from_millis(200);
/// How long an automatic failover takes. Writes wait that much longer.
pub(super) const FAILOVER_TIME: Time = Time::from_secs(3);
/// With a write's own timeout, longer than an attempt to split the shard or to change a table's `writers`.
const PLANNED_PAUSE_MAX: Time = Time::from_secs(5);
const PAUSE_AFTER_REFUSAL: Time = Time::from_millis(20);
/// A node that refuses with a newer catalogue may have moved the table, and another attempt there would waste a round trip.
const CATALOGUE_ARRIVES_WITHIN: Time = Time::from_millis(100);
const PASS_INTERVAL: Time = Time::from_millis(10);

fn blocks_on_separate_tables(tables: &Tables, write: &ForwardedWrite, keys: &[&[u8]]) -> bool {
    write.anchor.is_none() && fail_over_separately(tables, keys) && !write.is_read() && write.is_blocking()
}
