//! Executes a client's messages on this node: simple queries, the extended protocol and `COPY`.

use std::vec;

use lc_sql::{Checkpoint, Formats, Outcome, Parsed, Session, Status};
use lc_sql_txn::{CommitId, PrimaryFault};
use lc_sql_types::{Error, Result, SqlState, bail, error};
use pgwire::messages::copy::CopyFail;
use pgwire::messages::data::{NoData, ParameterDescription};
use pgwire::messages::extendedquery::{
    Bind, BindComplete, Close, CloseComplete, Describe, Execute, Parse, ParseComplete, PortalSuspended,
};
use pgwire::messages::response::{CommandComplete, EmptyQueryResponse, ReadyForQuery, TransactionStatus};
use pgwire::messages::simplequery::Query;

use crate::client::{decode, first_message, in_utf8};
use crate::forwarding::receipt;
use crate::replies::{Replies, Sink};

/// Where the protocol stands. The numbers are sent between nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Phase {
    /// `ReadyForQuery` was sent last.
    Ready = 0,
    /// A `Sync` will end the request.
    Extended = 1,
    /// After an error, messages up to the `Sync` are ignored.
    Skipping = 2,
    /// The request ends with the current message.
    Ending = 3,
    /// A simple query receives `COPY` data.
    SimpleCopy = 4,
    ExtendedCopy = 5,
}

/// Why a message was not handled to its end.
pub(crate) enum Stop {
    /// Nothing was done. The message must be handled again, perhaps by a primary, and so must `rewind` bytes before it.
    NeedsPrimary { rewind: usize },
    /// The connection ends, with this error unless the client asked for it.
    Close(Option<Error>),
}

impl From<Error> for Stop {
    fn from(error: Error) -> Stop {
        Stop::Close(Some(error))
    }
}

/// The request of another node that is being handled.
pub(crate) struct Forwarded {
    /// The id of the last commit, or one below that of the first.
    pub commit: CommitId,
    /// The end of the current message in the request.
    pub consumed: usize,
    pub has_committed: bool,
}

/// The state before a statement that can run again, as long as its client has got no reply.
struct Attempt {
    checkpoint: Checkpoint,
    phase: Phase,
    /// The bytes of its messages that were handled.
    length: usize,
}

pub(crate) struct Backend<S> {
    pub session: Session,
    pub replies: Replies<S>,
    pub phase: Phase,
    pub forwarded: Option<Forwarded>,
    /// The statements of a simple query that have not run yet.
    pending: vec::IntoIter<Parsed>,
    /// Whether the current message has begun to execute a statement.
    has_executed: bool,
    attempt: Option<Attempt>,
}

impl<S: Sink> Backend<S> {
    pub fn new(session: Session, mut replies: Replies<S>) -> Backend<S> {
        replies.process = Some(session.process().clone());
        Backend {
            session,
            replies,
            phase: Phase::Ready,
            forwarded: None,
            pending: vec::IntoIter::default(),
            has_executed: false,
            attempt: None,
        }
    }

    /// Handles one complete message. `rest` has what has arrived after it.
    pub fn handle(&mut self, message: &[u8], rest: &[u8]) -> Result<(), Stop> {
        let (before, had_resources) = (self.phase, self.session.has_resources());
        self.begin_attempt(message[0], rest);
        if !self.enter(message[0])? {
            self.attempt = None;
            return Ok(());
        }
        let Err(error) = self.dispatch(message) else {
            self.attempt.iter_mut().for_each(|attempt| attempt.length += message.len());
            return Ok(self.replies.flush_if_full()?);
        };
        let attempt = self.attempt.take().zip(self.replies.mark);
        match self.session.take_primary_fault() {
            Some(PrimaryFault::OutcomeUnknown) => return Err(error.into()),
            Some(_) if had_resources && self.session.has_lost_resources() => return Err(resources_lost().into()),
            Some(_) if !self.has_executed && !self.session.is_pinned() => return Err(self.rewind(before, 0)),
            Some(_) => {
                if let Some((Attempt { checkpoint, phase, length }, kept)) = attempt
                    && self.session.restart(checkpoint)
                {
                    self.replies.buffer.truncate(kept);
                    return Err(self.rewind(phase, length));
                }
                self.session.lose_transaction();
            }
            None => {}
        }
        if self.replies.is_broken || matches!(error.state, SqlState::ADMIN_SHUTDOWN | SqlState::DATABASE_DROPPED) {
            return Err(error.into());
        }
        self.fail(&error);
        Ok(self.replies.flush_if_full()?)
    }

    fn begin_attempt(&mut self, kind: u8, rest: &[u8]) {
        match kind {
            b'Q' | b'B' => {
                self.session.expect_last(only_executes(rest));
                self.attempt =
                    self.session.checkpoint().map(|checkpoint| Attempt { checkpoint, phase: self.phase, length: 0 });
                self.replies.mark = Some(self.replies.buffer.len());
            }
            b'D' | b'E' | b'S' => {}
            _ => self.attempt = None,
        }
    }

    /// Whether the messages of the current statement may have to be handled again.
    pub fn may_rewind(&self) -> bool {
        self.attempt.is_some() && self.replies.mark.is_some()
    }

    fn rewind(&mut self, phase: Phase, length: usize) -> Stop {
        self.session.end_statement(None);
        self.session.take_notices();
        (self.phase, self.pending) = (phase, vec::IntoIter::default());
        Stop::NeedsPrimary { rewind: length }
    }

    /// Changes the phase for a message. Returns false if the message is to be ignored.
    pub fn enter(&mut self, kind: u8) -> Result<bool, Stop> {
        if self.session.process().is_terminated() {
            self.session.check_idle(std::time::Duration::ZERO)?;
        }
        let next = match (self.phase, kind) {
            (_, b'X') => return Err(Stop::Close(None)),
            (Phase::SimpleCopy | Phase::ExtendedCopy, b'd' | b'c' | b'f') => self.phase,
            (Phase::SimpleCopy | Phase::ExtendedCopy, b'S') | (_, b'H' | b'd' | b'c' | b'f') => return Ok(false),
            (Phase::Skipping, b'Q' | b'F' | b'P' | b'B' | b'D' | b'E' | b'C') => return Ok(false),
            (_, b'S') | (Phase::Ready | Phase::Extended, b'Q' | b'F') => Phase::Ending,
            (Phase::Ready | Phase::Extended, b'P' | b'B' | b'D' | b'E' | b'C') => Phase::Extended,
            _ => return Err(error!(PROTOCOL_VIOLATION, "unexpected frontend message type {kind}").into()),
        };
        if std::mem::replace(&mut self.phase, next) == Phase::Ready {
            self.session.begin_request();
        }
        self.replies.encoding = self.session.encoding();
        self.has_executed = !matches!(kind, b'Q' | b'P' | b'B' | b'D');
        Ok(true)
    }

    fn dispatch(&mut self, message: &[u8]) -> Result<()> {
        let message = &*in_utf8(message, self.session.encoding())?;
        match message[0] {
            b'Q' => {
                self.pending = self.session.begin_query(&decode::<Query>(message)?.query)?.into_iter();
                self.run_pending(self.pending.len() == 1)?;
            }
            b'P' => {
                let Parse { name, query, type_oids, .. } = decode(message)?;
                self.session.prepare(&name.unwrap_or_default(), &query, &type_oids)?;
                self.replies.add(ParseComplete::new());
            }
            b'B' => self.bind(decode(message)?)?,
            b'D' => self.describe(decode(message)?)?,
            b'E' => {
                let Execute { name, max_rows, .. } = decode(message)?;
                self.execute(&name.unwrap_or_default(), u64::try_from(max_rows).ok().filter(|rows| *rows > 0))?;
            }
            b'C' => self.close(decode(message)?)?,
            b'S' => {
                self.commit_if_due(self.replies.buffer.len())?;
                self.ready();
            }
            b'd' => drop(self.session.copy_data(Some(&message[5..]))?),
            b'c' => {
                self.phase = if self.phase == Phase::SimpleCopy { Phase::Ending } else { Phase::Extended };
                let outcome = self.session.copy_data(None)?;
                self.complete(outcome)?;
                self.run_pending(false)?;
            }
            b'f' => bail!(QUERY_CANCELED, "COPY from stdin failed: {}", decode::<CopyFail>(message)?.message),
            _ => return Err(Error::unsupported("the function call protocol")),
        }
        Ok(())
    }

    fn run_pending(&mut self, is_alone: bool) -> Result<()> {
        while self.phase == Phase::Ending {
            let Some(parsed) = self.pending.next() else {
                self.ready();
                break;
            };
            self.replies.flush_if_full()?;
            self.session.open(parsed, is_alone)?;
            self.has_executed = true;
            if let Some((columns, formats)) = self.session.describe_portal("")? {
                self.replies.columns(columns, formats)?;
            }
            self.execute("", None)?;
        }
        Ok(())
    }

    fn bind(&mut self, bind: Bind) -> Result<()> {
        let (portal, statement) = (bind.portal_name.unwrap_or_default(), bind.statement_name.unwrap_or_default());
        let parameters = (&Formats(bind.parameter_format_codes), &bind.parameters[..]);
        self.session.bind(&portal, &statement, parameters, Formats(bind.result_column_format_codes))?;
        self.replies.add(BindComplete::new());
        Ok(())
    }

    fn describe(&mut self, Describe { target_type, name, .. }: Describe) -> Result<()> {
        let name = name.unwrap_or_default();
        let described = if is_statement(target_type)? {
            let (parameters, columns) = self.session.describe_statement(&name)?;
            self.replies.add(ParameterDescription::new(parameters.iter().map(|ty| ty.oid()).collect()));
            columns.map(|columns| self.replies.columns(&columns, &Formats::default()))
        } else {
            self.session.describe_portal(&name)?.map(|(columns, formats)| self.replies.columns(columns, formats))
        };
        if described.transpose()?.is_none() {
            self.replies.add(NoData::new());
        }
        Ok(())
    }

    fn close(&mut self, Close { target_type, name, .. }: Close) -> Result<()> {
        let close = if is_statement(target_type)? { Session::close_statement } else { Session::close_portal };
        close(&mut self.session, &name.unwrap_or_default());
        self.replies.add(CloseComplete::new());
        Ok(())
    }

    fn execute(&mut self, portal: &str, limit: Option<u64>) -> Result<()> {
        let outcome = self.session.execute(portal, limit, &mut self.replies)?;
        self.complete(outcome)
    }

    fn complete(&mut self, outcome: Outcome) -> Result<()> {
        self.add_notices();
        let before = self.replies.buffer.len();
        match outcome {
            Outcome::Complete(tag) => self.replies.add(CommandComplete::new(tag)),
            Outcome::Suspended => self.replies.add(PortalSuspended::new()),
            Outcome::Empty => self.replies.add(EmptyQueryResponse::new()),
            Outcome::CopyIn if self.phase == Phase::Ending => self.phase = Phase::SimpleCopy,
            Outcome::CopyIn => self.phase = Phase::ExtendedCopy,
        }
        self.commit_if_due(before)
    }

    /// If the commit fails, the replies after the first `kept` bytes are taken back.
    fn commit_if_due(&mut self, kept: usize) -> Result<()> {
        let is_last = self.pending.len() == 0;
        if !self.session.is_commit_due(is_last && self.phase == Phase::Ending) {
            return Ok(());
        }
        let request = self.forwarded.as_mut().filter(|_| self.session.transaction().has_writes());
        let stored = request.map(|request| {
            (request.commit.number, request.has_committed) = (request.commit.number + 1, true);
            // Without a receipt, the client's node can tell only that something may have been committed.
            let is_resumable = is_last && !self.replies.has_flushed && self.session.may_store_receipt();
            (
                request.commit,
                is_resumable.then(|| receipt(&self.session, self.phase, request.consumed, &self.replies.buffer)),
            )
        });
        let stored = stored.as_ref().map(|(id, receipt)| (*id, receipt.as_deref().unwrap_or_default()));
        self.session.commit(stored).inspect_err(|_| self.replies.buffer.truncate(kept))?;
        self.attempt = None;
        Ok(())
    }

    /// Reports an error, and skips the rest of the request.
    pub fn fail(&mut self, error: &Error) {
        self.session.end_statement(Some(error));
        self.add_notices();
        self.replies.error("ERROR", error);
        self.skip_request();
    }

    /// Fails the transaction after an error.
    pub fn skip_request(&mut self) {
        self.session.fail();
        self.pending = vec::IntoIter::default();
        match self.phase {
            Phase::Ready | Phase::Ending | Phase::SimpleCopy => self.ready(),
            Phase::Extended | Phase::Skipping | Phase::ExtendedCopy => self.phase = Phase::Skipping,
        }
    }

    /// Ends the request.
    pub fn ready(&mut self) {
        self.add_notices();
        if self.forwarded.is_none() && self.session.is_listening() {
            // The wait for the next request gets the same error.
            _ = self.add_notifications();
        }
        for (name, value) in self.session.end_request() {
            self.replies.setting(name, &value);
        }
        self.replies.add(ReadyForQuery::new(match self.session.status() {
            Status::Idle | Status::Implicit => TransactionStatus::Idle,
            Status::Open | Status::Lost => TransactionStatus::Transaction,
            Status::Failed => TransactionStatus::Error,
        }));
        (self.phase, self.attempt) = (Phase::Ready, None);
    }

    /// Returns whether more may be waiting.
    pub fn add_notifications(&mut self) -> Result<bool> {
        let found = self.session.notifications()?;
        found.iter().flatten().for_each(|it| self.replies.notification(it));
        Ok(found.is_some())
    }

    /// Follows every statement, any of which can change the encoding.
    fn add_notices(&mut self) {
        self.replies.encoding = self.session.encoding();
        for (severity, notice) in self.session.take_notices() {
            self.replies.notice(severity.name(), &notice);
        }
    }
}

/// A client must not go on as if it still held its advisory locks.
pub(crate) fn resources_lost() -> Error {
    error!(CONNECTION_FAILURE, "terminating connection because the database's primary has changed or is unreachable")
        .with_detail("The session's advisory locks, temporary tables and held cursors are lost.")
}

/// Whether the messages after a `Bind` only describe and execute its portal, and then end the request.
fn only_executes(mut rest: &[u8]) -> bool {
    while let Ok(Some(message @ [b'D' | b'E', ..])) = first_message(rest) {
        rest = &rest[message.len()..];
    }
    rest.first() == Some(&b'S')
}

fn is_statement(target: u8) -> Result<bool> {
    match target {
        b'S' | b'P' => Ok(target == b'S'),
        _ => bail!(PROTOCOL_VIOLATION, "invalid message subtype {target}"),
    }
}
