//! One client's connection to a database, without its protocol.
//!
//! A statement is prepared, bound to parameters as a portal, and executed. After any error the caller calls
//! [`Session::fail`]. A session that is not [pinned](Session::is_pinned) can continue on another node.

mod block;
mod commands;
mod confirmation;
mod cursor;
mod databases;
mod index_repair;
mod meter;
mod notifications;
mod online_index;
mod participant;
mod portal;
mod prepared;
mod read_locks;
mod regions;
mod residency;
mod restore;
mod routing;
mod scope;
mod script;
mod template;
mod transfer;

use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

pub use block::{Checkpoint, Status};
use lc_sql_txn::{Storage, Transaction};
use lc_sql_types::{Encoding, Error, Result, bail};
pub use notifications::Notification;
pub use portal::{Formats, Outcome, Output};
pub use residency::Border;
pub use routing::Role;
use scope::Scope;

use crate::copy::CopyIn;
use crate::state::{Database, Engine, Host, Login, Parsed, Process, Severity, State, Thread, settings};

/// The part of a statement that `pg_stat_activity` shows.
const QUERY_BYTES_SHOWN: usize = 1024;

/// The statements, portals, settings and transaction of one connection. Dropping it rolls the transaction back.
pub struct Session {
    portals: BTreeMap<String, portal::Portal>,
    /// The latest plan of each prepared statement.
    plans: BTreeMap<String, prepared::Planned>,
    copy: Option<(CopyIn, Scope)>,
    block: block::Block,
    transferred: transfer::Transferred,
    routing: routing::Routing,
    residency: residency::Residency,
    /// The encoded values of the row that is being sent.
    row: Vec<u8>,
    state: State,
    txn: Rc<Transaction>,
}

impl Session {
    /// Starts a session, unless the client's settings are invalid.
    pub fn new(
        engine: Arc<Engine>,
        database: Arc<Database>,
        storage: Box<dyn Storage>,
        host: Box<dyn Host>,
        thread: Arc<dyn Thread>,
        login: Login,
    ) -> Result<Session> {
        let state = State::new(engine, database, host, thread, login)?;
        let txn = Transaction::new(state.database.txn.clone(), storage, state.process.clone(), state.pid);
        state.engine.spill.iter().for_each(|spill| txn.set_spill(spill.clone()));
        settings::require_format(&txn, "client_encoding", Some(state.style().encoding.name()))?;
        let (portals, plans, block, transferred, routing, residency, row) = Default::default();
        Ok(Session {
            portals,
            plans,
            copy: None,
            block,
            transferred,
            routing,
            residency,
            row,
            state,
            txn: Rc::new(txn),
        })
    }

    /// The handle with which other threads cancel or end this session.
    pub fn process(&self) -> &Arc<Process> {
        &self.state.process
    }

    /// The setting `client_encoding`. Statements and names are UTF-8 here, while values are in this encoding.
    pub fn encoding(&self) -> Encoding {
        self.state.style().encoding
    }

    /// The cluster.
    pub fn host(&self) -> &dyn Host {
        &*self.state.host
    }

    /// The transaction, for questions about its primary and earlier commits.
    pub fn transaction(&self) -> &Transaction {
        &self.txn
    }

    /// The client's first message after [`Session::end_request`] has arrived.
    pub fn begin_request(&mut self) {
        self.state.process.begin_request();
        self.state.statement_micros = self.state.host.wall_micros();
    }

    /// The session becomes idle. Returns the settings that the client must be told of.
    pub fn end_request(&mut self) -> Vec<(&'static str, String)> {
        self.end_statement(None);
        let changes = self.state.settings.take_changes();
        self.state.process.set_timeout(None);
        if self.status() == Status::Idle {
            self.state.schemas.release();
        }
        let mut activity = self.state.process.activity.lock();
        activity.transaction_micros = (self.status() != Status::Idle).then_some(self.state.transaction_micros);
        activity.state = match self.status() {
            Status::Idle | Status::Implicit => "idle",
            Status::Open | Status::Lost => "idle in transaction",
            Status::Failed => "idle in transaction (aborted)",
        }
        .into();
        if !changes.is_empty() {
            activity.application_name = self.state.application_name();
        }
        changes
    }

    /// The notices since the last call.
    pub fn take_notices(&mut self) -> Vec<(Severity, Error)> {
        std::mem::take(&mut self.state.notices)
    }

    /// The setting `statement_timeout`.
    pub fn statement_timeout(&self) -> Option<Duration> {
        self.state.settings.statement_timeout
    }

    /// Another copy of the session has run its request, and shows its state from now on.
    pub fn show_handled_elsewhere(&self) {
        let mut activity = self.state.process.activity.lock();
        (activity.state, activity.transaction_micros) = ("idle".into(), None);
    }

    /// Fails if a connection that has been idle for this long must be closed.
    pub fn check_idle(&self, idle: Duration) -> Result<()> {
        let exceeds = |name| self.state.settings.timeout(name).is_some_and(|limit| idle >= limit);
        if self.state.process.is_terminated() {
            self.state.check_interrupts()?;
        } else if self.status() == Status::Idle && exceeds("idle_session_timeout") {
            bail!(IDLE_SESSION_TIMEOUT, "terminating connection due to idle-session timeout");
        } else if self.status() != Status::Idle && exceeds("idle_in_transaction_session_timeout") {
            bail!(IDLE_IN_TRANSACTION_SESSION_TIMEOUT, "terminating connection due to idle-in-transaction timeout");
        }
        Ok(())
    }

    /// Begins a step of a statement. Planning can wait for locks too, so every step shows the session as active.
    fn enter_statement(&mut self, parsed: &Arc<Parsed>) -> Result<()> {
        self.begin_statement(parsed);
        self.state.reads.begin_statement();
        self.admit(parsed.statement.as_ref()).map(|()| self.show_active(parsed))
    }

    fn show_active(&self, parsed: &Parsed) {
        let text = &*parsed.shown;
        let end = (0..=text.len().min(QUERY_BYTES_SHOWN)).rfind(|end| text.is_char_boundary(*end)).unwrap_or(0);
        let mut activity = self.state.process.activity.lock();
        text[..end].clone_into(&mut activity.query);
        (activity.state, activity.query_micros) = ("active".into(), self.state.statement_micros);
        (activity.progress, activity.copy) = (None, None);
        activity.transaction_micros = Some(self.state.transaction_micros);
    }

    /// Ends the session, and drops its temporary tables. If that fails, a later session collects them.
    pub fn close(mut self) {
        self.end_statement(None);
        self.rollback();
        if self.state.temporary.is_some() {
            let dropped = self.schema_context().and_then(|mut cx| crate::ddl::drop_temporary(&mut cx));
            let _ = dropped.and_then(|()| self.commit(None));
        }
    }
}
