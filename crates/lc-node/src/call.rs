//! Runs a single command to its reply, for doors that take one command at a time.

use bytes::Bytes;
use lc_db::{ConsistencyOverride, Engine, Error, Receipt, Reply, Session};

use crate::Connection;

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
    pub(crate) async fn run(&mut self, session: &mut Session, words: &[Bytes]) -> Reply {
        let words: Vec<&[u8]> = words.iter().map(AsRef::as_ref).collect();
        loop {
            // The node's own commands are not monitored.
            let execute = if self.http.is_some() { Connection::serve } else { Connection::execute };
            let reply = execute(self, session, &words, false).unwrap_or(Reply::Nil);
            self.node.audit.collect(session);
            match reply {
                Reply::Error(Error::Later) => self.settle().await,
                reply => return reply,
            }
        }
    }

    /// Like [`Connection::call`], for a client of the HTTP API: the command goes to the shards of its keys.
    pub async fn call_in_any_shard(&mut self, words: &[Bytes], asked: Asked) -> Result<Answered, Error> {
        self.http = Some(asked.user.is_none());
        self.call(words, asked).await
    }

    /// Runs several commands as one transaction, and returns the reply of `EXEC` once everything is durable.
    pub async fn transact(&mut self, commands: &[Vec<Bytes>]) -> Result<Reply, Error> {
        let mut session = Session::new(self.id());
        session.act_for(crate::OPERATOR);
        session.has_raw_keys = true;
        let word = |word: &'static str| vec![Bytes::from_static(word.as_bytes())];
        for words in [word("MULTI")].iter().chain(commands) {
            if let Reply::Error(error) = self.run(&mut session, words).await {
                return Err(error);
            }
        }
        let reply = self.run(&mut session, &word("EXEC")).await;
        let (wait, hold) = (self.take_wait(), self.take_hold());
        if let Some(wait) = wait {
            self.durable(wait).await?;
        }
        if let Some(hold) = hold {
            self.held(hold).await?;
        }
        Ok(reply)
    }

    /// Runs one command to its end: waits for other regions if it must, and until everything that the reply claims is durable. If the future is
    /// dropped half-way, a write may have been made without anybody being told.
    pub async fn call(&mut self, words: &[Bytes], asked: Asked) -> Result<Answered, Error> {
        let mut session = Session::new(self.id());
        match &asked.user {
            Some(user) => session.sign_in_as(user),
            None => session.act_for(crate::OPERATOR),
        }
        if self.http.is_some() {
            session.client_kind = lc_db::ClientKind::Plain;
        }
        if asked.has_same_key {
            session.omit_reads_from_audit();
        }
        // The node's own commands name keys as they are stored.
        session.has_raw_keys = self.http.is_none();
        session.overrides = asked.overrides;
        if let Some(token) = &asked.session {
            session.resume(self, token.as_bytes())?;
        }
        self.begins(&mut session);
        if let Some(parent) = &asked.parent {
            session.tally.set_trace_parent(parent.as_bytes());
        }
        let mut reply = self.run(&mut session, words).await;
        let (wait, hold) = (self.take_wait(), self.take_hold());
        if let Some(wait) = wait
            && let Err(error) = self.durable(wait).await
        {
            session.tally.retract(&error);
            self.answered(&mut session);
            return Err(error);
        }
        if let Some(hold) = hold
            && let Err(error) = self.held(hold).await
        {
            session.tally.fails(session.tally.current(), &error);
            reply = Reply::Error(error);
        }
        self.count_commands(1);
        self.worked(&mut session);
        self.answered(&mut session);
        let receipt = self.receipt();
        // The token may name writes of others that are not durable yet.
        let token = session.token(self).ok();
        if let Some(wait) = self.take_wait() {
            self.durable(wait).await?;
        }
        Ok(Answered { reply, session: token, receipt })
    }
}
