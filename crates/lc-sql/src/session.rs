//! One client's connection to a database, without its protocol.
//!
//! A statement is prepared, bound to parameters as a portal, and executed. After any error the caller calls
//! [`Session::fail`]. A session that is not [pinned](Session::is_pinned) can continue on another node.

mod block;
mod commands;
mod cursor;
mod databases;
mod engine;
mod host;
mod portal;
mod prepared;
mod process;
mod routines;
mod script;
mod settings;
mod state;
mod transfer;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

pub use block::Status;
pub use engine::{Database, Engine};
pub use host::{DatabaseChange, DatabaseInfo, Host, Login, STACK_BYTES, Thread, UserInfo};
use lc_sql_txn::{Freshness, PrimaryFault, Snapshot, Storage, Transaction};
use lc_sql_types::{Error, Result, bail};
pub use portal::{Formats, Outcome, Output};
pub use prepared::Parsed;
pub use process::Process;
pub(crate) use routines::ROUTINES;
pub use state::Severity;
pub(crate) use state::State;

use crate::context::Context;
use crate::copy::CopyIn;
use crate::schema::Schema;

/// The part of a statement that `pg_stat_activity` shows.
const QUERY_BYTES_SHOWN: usize = 1024;

/// The statements, portals, settings and transaction of one connection. Dropping it rolls the transaction back.
pub struct Session {
    portals: BTreeMap<String, portal::Portal>,
    copy: Option<(CopyIn, Scope)>,
    block: block::Block,
    transferred: transfer::Transferred,
    /// Whether the last error came from [`Session::require_primary`].
    needs_primary: bool,
    /// The encoded values of the row that is being sent.
    row: Vec<u8>,
    state: State,
    txn: Transaction,
}

/// The rows and the schema that a statement sees.
#[derive(Clone)]
struct Scope {
    snapshot: Snapshot,
    schema: Arc<Schema>,
}

impl Scope {
    fn of(Context { snapshot, schema, .. }: Context) -> Scope {
        Scope { snapshot, schema }
    }

    fn context<'a>(self, txn: &'a Transaction, session: &'a mut State) -> Context<'a> {
        Context { txn, snapshot: self.snapshot, schema: self.schema, session }
    }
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
        let (portals, block, transferred, row) = Default::default();
        Ok(Session { portals, copy: None, block, transferred, needs_primary: false, row, state, txn })
    }

    /// The handle with which other threads cancel or end this session.
    pub fn process(&self) -> &Arc<Process> {
        &self.state.process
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
        let changes = self.state.settings.take_changes();
        self.state.process.set_timeout(None);
        let mut activity = self.state.process.activity.lock();
        activity.transaction_micros = (self.status() != Status::Idle).then_some(self.state.transaction_micros);
        activity.state = match self.status() {
            Status::Idle | Status::Implicit => "idle",
            Status::Open | Status::Lost => "idle in transaction",
            Status::Failed => "idle in transaction (aborted)",
        };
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

    /// Fails with [`PrimaryFault::NotPrimary`] unless this node is the database's primary.
    pub fn require_primary(&mut self) -> Result<()> {
        if !self.txn.is_primary() {
            self.needs_primary = true;
            return Err(self.primary_lost());
        }
        Ok(())
    }

    /// Whether the last error was caused by the primary being elsewhere.
    pub fn take_primary_fault(&mut self) -> Option<PrimaryFault> {
        self.txn.take_primary_fault().or(std::mem::take(&mut self.needs_primary).then_some(PrimaryFault::NotPrimary))
    }

    /// The context of a new statement.
    fn context(&mut self) -> Result<Context<'_>> {
        let settings = &self.state.settings;
        let is_stable = settings.isolation != lc_sql_txn::Isolation::ReadCommitted;
        // A transaction with one snapshot cannot move to the primary later.
        let may_be_local = settings.reads_locally && (!is_stable || settings.is_read_only);
        self.state.freshness = match self.state.freshness {
            earlier if self.block.is_pinned => earlier,
            _ if may_be_local && !self.txn.is_primary() => Freshness::Local,
            _ => Freshness::Strong,
        };
        self.txn.set_lock_timeout(settings.lock_timeout);
        if !self.state.has_queried {
            self.txn.set_isolation(settings.isolation);
        }
        let snapshot = self.txn.snapshot(self.state.freshness)?;
        let schema = self.state.schemas.load(&self.txn, &snapshot)?;
        self.state.has_queried = true;
        self.block.is_pinned |= is_stable;
        Ok(Scope { snapshot, schema }.context(&self.txn, &mut self.state))
    }

    fn show_active(&self, text: &str) {
        let end = (0..=text.len().min(QUERY_BYTES_SHOWN)).rfind(|end| text.is_char_boundary(*end)).unwrap_or(0);
        let mut activity = self.state.process.activity.lock();
        text[..end].clone_into(&mut activity.query);
        (activity.state, activity.query_micros) = ("active", self.state.statement_micros);
        activity.transaction_micros = Some(self.state.transaction_micros);
    }

    /// Ends the session, and drops its temporary tables. If that fails, a later session collects them.
    pub fn close(mut self) {
        self.rollback();
        if self.state.temporary.is_some() {
            let dropped = self.context().and_then(|mut cx| crate::ddl::drop_temporary(&mut cx));
            let _ = dropped.and_then(|()| self.commit(None));
        }
    }
}
