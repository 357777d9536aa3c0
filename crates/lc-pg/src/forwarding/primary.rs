//! The copy of a session at its home's primary.

use std::time::Duration;

use bytes::Bytes;
use lc_sql::Session;
use lc_sql_txn::CommitId;
use lc_sql_types::{Result, SqlState};

use super::messages::{Done, Message};
use super::{Channel, Disconnected};
use crate::backend::{Backend, Forwarded, Stop};
use crate::client::{disconnected, first_message};
use crate::replies::{Replies, Sink};

const IDLE_CHECK: Duration = Duration::from_millis(500);

type Remote<'a> = Backend<&'a mut dyn Channel>;

/// Serves the requests of another node's client until the channel or the session ends. If the session could not be
/// started, the client's connection is closed with that error.
pub fn serve_forwarded(channel: &mut dyn Channel, session: Result<Session>) {
    let mut replies = Replies::new(channel);
    let error = match session {
        Ok(session) => {
            let mut backend = Backend::new(session, replies);
            let Err(stop) = serve_requests(&mut backend);
            backend.session.close();
            replies = backend.replies;
            if let Stop::Close(error) = stop { error } else { None }
        }
        Err(error) => Some(error),
    };
    // After a disconnection without a message, the client's node asks the next primary for the outcome.
    if let Some(error) = error.filter(|error| error.state != SqlState::TRANSACTION_RESOLUTION_UNKNOWN) {
        replies.error("FATAL", &error);
        let _ = replies.sink.send(Message::Closed(replies.buffer.freeze()).encode(), false);
    }
}

fn serve_requests(backend: &mut Remote) -> Result<std::convert::Infallible, Stop> {
    loop {
        let Some(message) = backend.replies.sink.receive(IDLE_CHECK)? else {
            // The client's node enforces the idle timeouts.
            backend.session.check_idle(Duration::ZERO)?;
            if backend.session.transaction().is_primary() {
                continue;
            }
            return Err(Stop::Close(None));
        };
        let (reply, follows_commit) = match Message::decode(message) {
            Some(Message::Request { id, phase, state, input }) => {
                if !state.is_empty() {
                    backend.session.import(&state)?;
                    backend.session.begin_request();
                }
                (backend.phase, backend.replies.has_flushed, backend.replies.mark) = (phase, false, None);
                (
                    Message::Done(handle(backend, id, &input)?),
                    backend.forwarded.take().is_some_and(|it| it.has_committed),
                )
            }
            Some(Message::Fail(kind)) => {
                if backend.enter(kind)? {
                    backend.skip_request();
                }
                (Message::Done(done(backend, 0)), false)
            }
            Some(Message::Resolve(id)) => {
                let (number, receipt) =
                    backend.session.transaction().outcome(id).map_err(|_| Disconnected)?.unwrap_or_default();
                (Message::Resolved(number, receipt), true)
            }
            _ => return Err(Disconnected.into()),
        };
        backend.replies.sink.send(reply.encode(), follows_commit)?;
    }
}

fn handle(backend: &mut Remote, commit: CommitId, input: &[u8]) -> Result<Done, Stop> {
    let mut consumed = 0;
    while let Some(message) = first_message(&input[consumed..])? {
        let request = backend.forwarded.get_or_insert(Forwarded { commit, consumed, has_committed: false });
        request.consumed += message.len();
        match backend.handle(message, &input[consumed + message.len()..]) {
            Err(Stop::NeedsPrimary { rewind }) => return Ok(done(backend, consumed - rewind)),
            outcome => outcome?,
        }
        consumed += message.len();
    }
    Ok(done(backend, consumed))
}

fn done(backend: &mut Remote, consumed: usize) -> Done {
    Done {
        phase: backend.phase,
        has_transaction: backend.session.has_local_transaction(),
        has_resources: backend.session.has_resources(),
        consumed,
        state: backend.session.export(false, None).into(),
        output: backend.replies.buffer.split().freeze(),
    }
}

impl Sink for &mut dyn Channel {
    fn deliver(&mut self, bytes: &[u8], _: &dyn Fn() -> bool) -> Result<()> {
        self.send(Message::Page(Bytes::copy_from_slice(bytes)).encode(), false).map_err(|_| disconnected())
    }
}

impl From<Disconnected> for Stop {
    fn from(_: Disconnected) -> Stop {
        Stop::Close(None)
    }
}
