//! The loop of a client's connection: each message is handled here, or forwarded with the rest of its request.

use std::convert::Infallible;
use std::time::Duration;

use bytes::Bytes;
use lc_sql::{Border, Status};
use lc_sql_txn::{CommitId, Partition, Waiter};
use lc_sql_types::{Error, Result, error};

use super::messages::{Done, Message};
use super::{Channel, Disconnected, Router, border, reads};
use crate::backend::{Backend, Phase, Stop, resources_lost};
use crate::client::{Input, Stream, Wakeup, first_message};

/// How long a statement waits for a failover.
const PRIMARY_TIMEOUT: Duration = Duration::from_secs(30);
/// A request that loses its primary this often in a row may be the cause.
const LOSSES_MAX: u32 = 3;
const RETRY_AFTER: Duration = Duration::from_millis(50);
const NOTIFICATION_READS_MAX: usize = 64;
/// A request ends with the message that reaches this size. It is what a `COPY` sends in one round trip.
const REQUEST_BYTES: usize = 2 << 20;

struct Connection<'a> {
    backend: Backend<&'a mut dyn Stream>,
    input: Input,
    router: Box<dyn Router>,
    remote: Option<Remote>,
    /// The highest id that a commit of the requests so far can have.
    last_commit: CommitId,
    /// Since when the next message has waited for a primary.
    waiting_since: Option<Duration>,
    /// How often it was sent without a reply.
    losses: u32,
    /// Whether the next message must fail, because its implicit transaction was lost.
    owes_error: bool,
    /// Whether the stream has a [`Wakeup`].
    has_wakeup: bool,
}

/// The session's copy at the primary, as of its last reply.
struct Remote {
    channel: Box<dyn Channel>,
    home: Partition,
    is_new: bool,
    /// Whether the next message must be handled there.
    is_active: bool,
    has_transaction: bool,
    has_resources: bool,
}

/// Serves an authenticated client until its connection ends.
pub(crate) fn serve_session(backend: Backend<&mut dyn Stream>, input: Input, router: Box<dyn Router>) {
    let random = || u128::from(backend.session.host().random());
    let last_commit = CommitId { session: random() << 64 | random(), number: 0 };
    let mut connection = Connection {
        backend,
        input,
        router,
        remote: None,
        last_commit,
        waiting_since: None,
        losses: 0,
        owes_error: false,
        has_wakeup: false,
    };
    let Err(stop) = connection.run();
    let Backend { mut session, mut replies, .. } = connection.backend;
    drop(connection.remote);
    if let Stop::Close(Some(error)) = &stop
        && !connection.input.bytes().is_empty()
    {
        session.end_statement(Some(error));
    }
    session.close();
    if let Stop::Close(Some(error)) = stop {
        replies.error("FATAL", &error);
    }
    replies.process = None;
    let _ = replies.flush();
}

impl Connection<'_> {
    fn run(&mut self) -> Result<Infallible, Stop> {
        loop {
            let length = self.next_message(0)?;
            let (message, rest) = self.input.bytes().split_at(length);
            let kind = message[0];
            if self.owes_error {
                self.refuse(&self.backend.session.primary_lost())?;
                continue;
            }
            let is_remote = kind != b'X' && self.remote.as_ref().is_some_and(|remote| remote.is_active);
            match if is_remote { Err(Stop::NeedsPrimary { rewind: 0 }) } else { self.backend.handle(message, rest) } {
                Ok(()) => self.consume(length),
                Err(Stop::NeedsPrimary { rewind }) => {
                    self.input.rewind(rewind);
                    self.forward()?;
                }
                Err(stop) => return Err(stop),
            }
            if ends_request(kind) {
                self.backend.replies.flush()?;
            }
        }
    }

    fn now(&self) -> Duration {
        self.backend.session.process().now()
    }

    fn consume(&mut self, length: usize) {
        self.input.consume(length);
        if length > 0 && !self.backend.may_rewind() {
            (self.waiting_since, self.losses) = (None, 0);
        }
    }

    /// Waits for the message at `offset` in the input, and returns its length.
    fn next_message(&mut self, offset: usize) -> Result<usize, Stop> {
        loop {
            if let Some(message) = first_message(&self.input.bytes()[offset..])? {
                return Ok(message.len());
            }
            self.backend.replies.flush()?;
            self.send_notifications(offset)?;
            let since = self.now();
            while !self.input.receive(self.backend.replies.sink)? {
                let session = &self.backend.session;
                session.check_idle(if self.backend.phase == Phase::Ready {
                    self.now() - since
                } else {
                    Duration::ZERO
                })?;
                if session.has_resources() && !session.transaction().is_primary() {
                    return Err(resources_lost().into());
                } else if offset == 0 {
                    self.check_remote()?;
                    self.backend.replies.flush()?;
                    self.send_notifications(offset)?;
                }
            }
        }
    }

    /// Does nothing in the middle of a request.
    fn send_notifications(&mut self, offset: usize) -> Result<(), Stop> {
        let Backend { session, phase, .. } = &self.backend;
        let is_due =
            session.is_listening() && offset == 0 && *phase == Phase::Ready && session.status() == Status::Idle;
        if !is_due {
            if std::mem::take(&mut self.has_wakeup) {
                self.backend.replies.sink.set_wakeup(Wakeup::Never);
            }
            return Ok(());
        }
        // Taken before the queues are read, so that no notification falls between the read and the wait.
        let next = self.router.next_notification();
        // A client's requests get their turn, however busy the channels are.
        let mut has_more = true;
        for _ in 0..NOTIFICATION_READS_MAX {
            has_more = self.backend.add_notifications()?;
            self.backend.replies.flush()?;
            if !has_more {
                break;
            }
        }
        self.has_wakeup = true;
        self.backend.replies.sink.set_wakeup(if has_more { Wakeup::Now } else { next });
        Ok(())
    }

    /// Between requests: returns false if the copy at the primary has just been lost.
    fn check_remote(&mut self) -> Result<bool, Stop> {
        match self.remote.as_mut().map(|remote| remote.channel.receive(Duration::ZERO)) {
            None | Some(Ok(None)) => Ok(true),
            Some(Ok(Some(message))) => Err(self.close(Message::decode(message))),
            Some(Err(Disconnected)) => {
                let remote = self.remote.take();
                remote.map_or(Ok(()), |it| self.continue_without(it.has_transaction, it.has_resources)).map(|()| false)
            }
        }
    }

    /// Makes one attempt to have the primary handle the input. What is not consumed is tried again.
    fn forward(&mut self) -> Result<(), Stop> {
        let length = self.request_length()?;
        if !self.check_remote()? {
            return Ok(());
        }
        let remote = match self.connect() {
            Ok(Some(remote)) => remote,
            Ok(None) => return self.await_primary(),
            Err(error) => return self.refuse(&error),
        };
        let Backend { session, phase, .. } = &mut self.backend;
        if remote.is_active && *phase == Phase::Ready {
            session.begin_request();
        }
        let border = match session.border(remote.channel.region()) {
            Ok(Some(border)) => border,
            Ok(None) => return self.request(remote, length, None),
            Err(error) if remote.is_active => return self.withhold(remote, &error),
            Err(_) => return self.await_primary(),
        };
        match border::admitted(session, &border, *phase, &self.input.bytes()[..length]) {
            Ok(0) => {
                self.remote = Some(remote);
                self.next_message(0).map(|length| self.consume(length))
            }
            Ok(length) => self.request(remote, length, Some(&border)),
            Err(error) => self.withhold(remote, &error),
        }
    }

    /// The next message must not go to this copy. It is routed again if the session can leave, and otherwise fails.
    fn withhold(&mut self, mut remote: Remote, error: &Error) -> Result<(), Stop> {
        let Remote { is_active, has_transaction, has_resources, .. } = remote;
        if !has_transaction && !has_resources {
            return if is_active { Ok(()) } else { self.refuse(error) };
        }
        match self.exchange(&mut *remote.channel, &Message::Fail(self.input.bytes()[0]), Duration::MAX)? {
            Some(Message::Done(done)) => {
                let done = Done { consumed: self.next_message(0)?, ..done };
                self.backend.replies.error("ERROR", error);
                Ok(self.continue_with(remote, &done)?)
            }
            None => self.continue_without(has_transaction, has_resources),
            other => Err(self.close(other)),
        }
    }

    /// Has the copy handle the next `length` bytes.
    fn request(&mut self, mut remote: Remote, length: usize, border: Option<&Border>) -> Result<(), Stop> {
        let (id, phase, session) = (self.last_commit, self.backend.phase, &mut self.backend.session);
        self.last_commit.number += CommitId::PER_REQUEST;
        let state = if remote.is_active { Bytes::new() } else { session.export(remote.is_new, border).into() };
        let request =
            Message::Request { id, phase, state, input: Bytes::copy_from_slice(&self.input.bytes()[..length]) };
        self.backend.replies.has_flushed = false;
        match self.exchange(&mut *remote.channel, &request, Duration::MAX)? {
            Some(Message::Done(done)) if done.consumed <= length => {
                self.continue_with(remote, &done)?;
                self.remote.take_if(|_| done.consumed < length);
                if done.consumed == 0 { self.await_primary() } else { Ok(()) }
            }
            None => self.recover(remote, id, length),
            other => Err(self.close(other)),
        }
    }

    fn continue_with(&mut self, remote: Remote, done: &Done) -> Result<()> {
        self.backend.session.import(&done.state)?;
        let Done { has_transaction, has_resources, phase, .. } = *done;
        let is_active = has_transaction || has_resources || phase != Phase::Ready;
        self.remote = Some(Remote { is_new: false, is_active, has_transaction, has_resources, ..remote });
        self.accept(done)
    }

    /// Reads up to a message whose replies the client waits for.
    fn request_length(&mut self) -> Result<usize, Stop> {
        let mut length = 0;
        loop {
            let (next, kind) = (self.next_message(length)?, self.input.bytes()[length]);
            if kind == b'X' {
                return Ok(length);
            }
            length += next;
            let has_more =
                matches!(kind, b'H' | b'c' | b'f') && first_message(&self.input.bytes()[length..])?.is_some();
            if ends_request(kind) && !has_more || length >= REQUEST_BYTES {
                return Ok(length);
            }
        }
    }

    /// The copy that is to handle the next message; `None` if no other node can do that now.
    fn connect(&mut self) -> Result<Option<Remote>> {
        if let Some(active) = self.remote.take_if(|remote| remote.is_active) {
            return Ok(Some(active));
        }
        let Some(home) = self.backend.session.destination()? else { return Ok(None) };
        if let Some(idle) = self.remote.take().filter(|remote| remote.home == home) {
            return Ok(Some(idle));
        }
        let (is_active, has_transaction, has_resources) = (false, false, false);
        let remote = |channel| Remote { channel, home, is_new: true, is_active, has_transaction, has_resources };
        Ok(self.router.open(home)?.map(remote))
    }

    /// Sends a message, passes pages on to the client, and returns the last reply; `None` if there is none.
    fn exchange(
        &mut self,
        channel: &mut dyn Channel,
        message: &Message,
        deadline: Duration,
    ) -> Result<Option<Message>, Stop> {
        let process = self.backend.session.process().clone();
        // If this fails, so does `receive`, after any last message.
        let _ = channel.send(message.encode(), false);
        while process.now() < deadline
            && let Ok(received) = channel.receive(RETRY_AFTER)
        {
            match received.map(Message::decode) {
                Some(Some(Message::Page(output))) => self.send(&output)?,
                Some(last) => return Ok(last),
                None => {}
            }
            // The primary enforces the statement's timeout.
            match process.check_interrupt() {
                Err(error) if process.is_terminated() => return Err(error.into()),
                _ if process.is_cancelled() => channel.cancel(),
                _ => {}
            }
        }
        Ok(None)
    }

    fn send(&mut self, output: &[u8]) -> Result<()> {
        self.backend.replies.buffer.extend_from_slice(output);
        self.backend.replies.flush()
    }

    fn accept(&mut self, done: &Done) -> Result<()> {
        self.backend.phase = done.phase;
        self.backend.session.show_handled_elsewhere();
        self.consume(done.consumed);
        self.send(&done.output)
    }

    fn close(&mut self, last: Option<Message>) -> Stop {
        match last {
            Some(Message::Closed(output)) => Stop::Close(self.send(&output).err()),
            _ => Error::internal("the primary sent an unexpected message").into(),
        }
    }

    /// Pauses before the next attempt, or fails the statement.
    fn await_primary(&mut self) -> Result<(), Stop> {
        let (process, now) = (self.backend.session.process().clone(), self.now());
        let waited = now - *self.waiting_since.get_or_insert(now);
        process.park(RETRY_AFTER);
        match process.check_interrupt() {
            Err(error) => self.refuse(&error),
            Ok(()) if self.backend.session.statement_timeout().is_some_and(|limit| waited >= limit) => {
                self.refuse(&error!(QUERY_CANCELED, "canceling statement due to statement timeout"))
            }
            Ok(()) if waited >= PRIMARY_TIMEOUT => self.refuse(
                &error!(CANNOT_CONNECT_NOW, "the database has no reachable primary; the statement was not executed")
                    .with_hint("`lightcone alarms` shows the cause."),
            ),
            Ok(()) => Ok(()),
        }
    }

    /// Answers the next message with an error.
    fn refuse(&mut self, error: &Error) -> Result<(), Stop> {
        let length = self.next_message(0)?;
        if self.backend.enter(self.input.bytes()[0])? {
            self.owes_error = false;
            self.backend.fail(error);
        }
        self.consume(length);
        Ok(())
    }

    /// The primary's reply to a request of `length` bytes was lost. Finds out whether the request committed anything.
    fn recover(&mut self, remote: Remote, before: CommitId, length: usize) -> Result<(), Stop> {
        let Remote { channel, home, has_transaction, has_resources, .. } = remote;
        drop(channel);
        self.losses += 1;
        let has_sent_rows = self.backend.replies.has_flushed;
        let (since, may_commit) = (self.now(), self.may_commit(has_transaction, length));
        // The fence is a write, which a primary that serves reads may be unable to commit. A read needs it only after
        // repeated losses, as proof of a working primary before its last attempt.
        let resolved = if may_commit || self.losses > 1 { self.resolve(home)? } else { None };
        let (number, receipt) = match resolved {
            Some(last) => last,
            None if may_commit => {
                let text = "the database's primary is unreachable; the transaction may have been committed";
                return Err(error!(TRANSACTION_RESOLUTION_UNKNOWN, "{text}").into());
            }
            None => {
                self.waiting_since.get_or_insert(since);
                (0, Bytes::new())
            }
        };
        match Message::decode(receipt) {
            _ if number <= before.number && has_sent_rows => Err(self.backend.session.primary_lost().into()),
            _ if number <= before.number && (has_transaction || has_resources) => {
                self.continue_without(has_transaction, has_resources)
            }
            _ if number <= before.number && self.losses < LOSSES_MAX => self.await_primary(),
            _ if number <= before.number => self.refuse(&self.backend.session.primary_lost()),
            Some(Message::Done(done)) if !has_sent_rows && done.consumed <= length => {
                self.backend.session.import_committed(&done.state)?;
                self.accept(&done)?;
                if done.phase == Phase::Ending {
                    self.backend.ready();
                }
                self.continue_without(false, done.has_resources)
            }
            _ => Err(error!(
                TRANSACTION_RESOLUTION_UNKNOWN,
                "a transaction may have been committed, but its replies were lost with the primary"
            )
            .into()),
        }
    }

    /// Whether a request of `length` bytes can commit writes: its own, or those of an implicit transaction.
    fn may_commit(&mut self, has_transaction: bool, length: usize) -> bool {
        let session = &mut self.backend.session;
        has_transaction && session.is_commit_due(true)
            || !reads::only_reads(session, &self.input.bytes()[..length]).unwrap_or(false)
    }

    /// The number and the receipt of the session's last commit. No request so far can commit afterwards.
    /// `None` if no primary answers.
    fn resolve(&mut self, home: Partition) -> Result<Option<(u64, Bytes)>, Stop> {
        self.backend.session.transaction().set_home(home);
        let timeout = self.backend.session.statement_timeout().map_or(PRIMARY_TIMEOUT, |it| it.min(PRIMARY_TIMEOUT));
        let (process, deadline) = (self.backend.session.process().clone(), self.now() + timeout);
        while self.now() < deadline && !process.is_terminated() && !process.is_cancelled() {
            if self.backend.session.transaction().is_primary() {
                let outcome = self.backend.session.transaction().outcome(self.last_commit);
                self.backend.session.take_primary_fault();
                if let Ok(last) = outcome {
                    return Ok(Some(last.unwrap_or_default()));
                }
            } else if let Ok(Some(mut channel)) = self.router.open(home)
                && let Some(Message::Resolved(number, receipt)) =
                    self.exchange(&mut *channel, &Message::Resolve(self.last_commit), deadline)?
            {
                return Ok(Some((number, receipt)));
            }
            process.park(RETRY_AFTER);
        }
        Ok(None)
    }

    /// Continues here after the loss of the session's copy at the primary, which had what the arguments say.
    fn continue_without(&mut self, has_transaction: bool, has_resources: bool) -> Result<(), Stop> {
        if has_resources {
            return Err(resources_lost().into());
        } else if has_transaction {
            self.owes_error =
                self.backend.phase == Phase::Extended && self.backend.session.status() == Status::Implicit;
            self.backend.session.lose_transaction();
            if matches!(self.backend.phase, Phase::SimpleCopy | Phase::ExtendedCopy) {
                self.backend.fail(&self.backend.session.primary_lost());
            }
        }
        Ok(())
    }
}

/// Whether a client may wait for replies after a message of this kind.
fn ends_request(kind: u8) -> bool {
    !matches!(kind, b'P' | b'B' | b'D' | b'E' | b'C' | b'd')
}
