//! Runs a single command to its reply, for endpoints that take one command at a time.

use bytes::Bytes;
use lc_db::{Caller, ConsistencyOverride, Error, Receipt, RecordAccess, Reply, Session};

use crate::{Connection, Unreleased};

/// The options of a request beside its command.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct Asked {
    /// The session's token.
    pub session: Option<String>,
    /// Replaces the table's dials for this request.
    pub overrides: ConsistencyOverride,
    /// The caller's `traceparent`.
    pub parent: Option<String>,
    /// The signed-in user; `None` for an operator, who may run any command.
    pub user: Option<String>,
    /// Whether the request's previous command had the same key, so that the audit log has the access already.
    pub has_same_key: bool,
}

/// A command that was carried out.
#[derive(Clone, PartialEq, Debug)]
pub struct Answered {
    /// The reply; an error is one too.
    pub reply: Reply,
    /// A token for everything that the session has seen and written; `None` where no token can be made yet.
    pub session: Option<String>,
    /// The guarantees that were delivered.
    pub receipt: Receipt,
}

impl Connection {
    /// Executes a command until it has a reply.
    pub(crate) async fn run_command(&mut self, session: &mut Session, words: &[Bytes]) -> Unreleased<Reply> {
        let words: Vec<&[u8]> = words.iter().map(AsRef::as_ref).collect();
        let execute = |connection: &mut Connection| {
            let reply = match connection.http {
                Some(_) => connection.execute_monitored(session, &words, false),
                // The node's own commands are not monitored.
                None => connection.execute(session, None, &words, false),
            };
            connection.node.audit.collect(&mut session.caller);
            reply.unwrap_or(Reply::Nil)
        };
        self.run(execute).await
    }

    /// Like [`Connection::call`], for a client of the HTTP API: the command goes to the shards of its keys.
    pub async fn call_in_any_shard(&mut self, words: &[Bytes], asked: Asked) -> Result<Answered, Error> {
        self.http = Some(asked.user.is_none());
        self.call(words, asked).await
    }

    /// Runs one command to its end: waits for other regions if it must, and until everything that the reply claims is durable. If the future is
    /// dropped half-way, a write may have been made without anybody being told.
    pub async fn call(&mut self, words: &[Bytes], asked: Asked) -> Result<Answered, Error> {
        let caller = asked.user.as_deref().map_or_else(|| Caller::system(crate::OPERATOR), Caller::user);
        let mut session = Session::of(self.id(), caller);
        if self.http.is_some() {
            session.client_kind = lc_db::ClientKind::Plain;
        }
        if asked.has_same_key {
            session.caller.omit_reads_from_audit();
        }
        // The node's own commands name keys as they are stored.
        session.has_raw_keys = self.http.is_none();
        session.caller.overrides = asked.overrides;
        if let Some(token) = &asked.session {
            session.resume(self, token.as_bytes())?;
        }
        self.begins(&mut session);
        if let Some(parent) = &asked.parent {
            session.tally.set_trace_parent(parent.as_bytes());
        }
        let reply = self.run_command(&mut session, words).await;
        if let Err(error) = self.sync().await {
            session.tally.retract(&error);
            self.answered(&mut session);
            return Err(error);
        }
        let released = self.release(reply).await;
        let reply = released.inspect_err(|error| session.tally.fails(session.tally.current(), error)).into();
        self.count_commands(1);
        self.worked(&mut session);
        self.answered(&mut session);
        let receipt = self.receipt();
        // The token may name writes of others that are not durable yet.
        let token = self.run(|connection| session.caller.token(connection)).await;
        let token = self.release(token).await?.ok();
        Ok(Answered { reply, session: token, receipt })
    }
}
