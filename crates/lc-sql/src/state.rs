//! The part of a session that a running statement can reach, and what the sessions of a node share.
//!
//! Higher layers keep their data here, such as deferred checks and the calls of stored code, so that a statement
//! passes only one reference around. The code that runs checks or calls is in those layers.

mod access;
mod activity;
mod attempt;
mod check_queue;
mod deferred;
mod engine;
mod host;
pub(crate) mod locale;
mod mark;
mod meter;
pub(crate) mod notifications;
mod owners;
mod process;
mod rows_read;
mod running;
mod seed;
pub(crate) mod settings;
mod statements;
mod stored_rows;
pub(crate) mod user_edits;

use std::cell::Cell;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use lc_sql_txn::{Freshness, Partitions, Snapshot, Transaction, Waiter};
use lc_sql_types::{Error, Result, Style, Zone, bail};
use serde::{Deserialize, Serialize};

pub(crate) use access::OWNER_ROLE;
pub use access::{Access, Hashes, Use};
pub use activity::{Activity, Ages, LockRow, Locked, Overview, Signalled, Viewer};
pub(crate) use activity::{CopyProgress, IndexProgress};
pub(crate) use attempt::{Attempt, StatementEvent};
pub(crate) use check_queue::{Check, CheckKind, Queue, Removal, RowEvent};
pub(crate) use deferred::{Deferred, Modes};
pub use engine::{Database, Engine};
pub use host::{
    DatabaseChange, DatabaseInfo, EMPTY_TEMPLATE, Host, IS_RESTORING, Login, Past, STACK_BYTES, Thread, UserInfo,
};
pub(crate) use locale::DatabaseLocale;
pub(crate) use mark::Mark;
pub(crate) use meter::Meter;
pub use meter::{Finished, Monitor, StatementTotals};
pub(crate) use owners::keys_of;
pub use process::Process;
pub(crate) use rows_read::{COPY_RESTRICTED, RowsRead, Target};
pub(crate) use running::{CodeCursor, NESTING_BYTES_MAX, Names, RunningPlan, Variable};
pub(crate) use seed::Seed;
use settings::Settings;
pub(crate) use statements::{DeclaredCursor, Prepared, Shape};
pub use statements::{Parsed, ResultColumn};
pub(crate) use stored_rows::StoredRows;

use crate::memory::MemoryPool;
use crate::schema::{Oid, Schema, SchemaReader};

/// Further notices of one statement are dropped.
const NOTICES_MAX: usize = 10_000;
const NOTICE_BYTES_MAX: usize = 8 << 20;

/// The kinds of messages that fail no statement.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Severity {
    /// From `RAISE DEBUG`.
    Debug,
    /// From `RAISE LOG`.
    Log,
    /// From `RAISE INFO`. The client always gets it.
    Info,
    /// Useful to know.
    Notice,
    /// Probably a mistake.
    Warning,
}

impl Severity {
    /// As the protocol writes it.
    pub fn name(self) -> &'static str {
        ["DEBUG", "LOG", "INFO", "NOTICE", "WARNING"][self as usize]
    }
}

/// The values that a session has taken last.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct SequenceValues {
    pub current: BTreeMap<Oid, i64>,
    pub last: Option<Oid>,
}

pub(crate) struct State {
    pub settings: Settings,
    pub host: Box<dyn Host>,
    pub engine: Arc<Engine>,
    pub database: Arc<Database>,
    pub user: String,
    pub pid: u32,
    pub transaction_micros: i64,
    pub statement_micros: i64,
    pub schemas: SchemaReader,
    pub deferred: Deferred,
    pub attempt: Attempt,
    pub code: running::Running,
    pub reads: rows_read::Reads,
    pub notifications: notifications::Notifications,
    /// The partitions that the statement must not use, because their rows do not fit its schema yet.
    pub unrecovered: Partitions,
    /// The partitions into which the transaction has moved tables, if they can be restricted.
    pub moved_into: Partitions,
    /// The `created_ms` of those tables.
    pub moved_tables: std::collections::BTreeSet<u64>,
    /// Whether the transaction has erased a row.
    pub has_erased: bool,
    pub meter: Meter,
    pub sequences: SequenceValues,
    pub user_edits: user_edits::PendingEdits,
    pub seed: Cell<Option<Seed>>,
    /// The schema of the session's temporary tables, once it has one.
    pub temporary: Option<String>,
    /// The tables that the transaction has created with `ON COMMIT DROP`.
    pub dropped_at_commit: Vec<Oid>,
    /// The unnamed statement has the empty name.
    pub prepared: BTreeMap<String, Prepared>,
    pub prepared_bytes: usize,
    pub declared_cursors: Vec<std::sync::Weak<DeclaredCursor>>,
    pub region: String,
    pub process: Arc<Process>,
    pub notices: Vec<(Severity, Error)>,
    notice_bytes: usize,
    pub freshness: Freshness,
    /// Whether the transaction has taken a snapshot, which fixes its modes.
    pub has_queried: bool,
    /// The result of `txid_current()`, once it has been called.
    pub transaction_id: Option<u64>,
}

impl State {
    pub fn new(
        engine: Arc<Engine>,
        database: Arc<Database>,
        host: Box<dyn Host>,
        thread: Arc<dyn Thread>,
        Login { user, pid, region, settings }: Login,
    ) -> Result<State> {
        let mut defaults = host.database(&database.name)?.map(|it| it.settings).unwrap_or_default();
        // As in PostgreSQL, a stored role that the user may not assume is ignored.
        let counts = |name: &str, role: &str| name != "role" || host.access().is_some_and(|it| it.may_assume(role));
        defaults.retain(|name, value| counts(name, value) && name != IS_RESTORING);
        let (directory, name) =
            (host.access().map(|it| it.directory()), lc_acl::Grants::database(&database.name, database.oid));
        let of_user =
            directory.iter().filter_map(|it| it.user(&user)).flat_map(|it| it.rules.settings.in_database(&name));
        let requests_copies = settings.iter().any(|(name, _)| name.eq_ignore_ascii_case(COPY_RESTRICTED));
        let settings = of_user
            .filter(|(name, value)| counts(name, value))
            .map(|(name, value)| (name.clone(), value.clone()))
            .chain(settings)
            .collect();
        let mut settings = Settings::new(&user, &region, is_superuser(&*host, &user), defaults, settings)?;
        host.connections_max().into_iter().for_each(|count| settings.preset("max_connections", &count.to_string()));
        host.addresses().into_iter().for_each(|[_, server]| settings.preset("port", &server.port().to_string()));
        if host.is_encrypted() {
            settings.preset("ssl", "on");
        }
        let (now, name) = (host.wall_micros(), database.name.clone());
        let client = host.addresses().map(|[client, _]| client);
        let activity =
            Activity { pid, database: name, user: user.clone(), client, backend_micros: now, ..Activity::default() };
        let process = Arc::new(Process::new(activity, &database, host.random() as u32, thread));
        let state = State {
            schemas: SchemaReader::new(database.schemas.clone()),
            settings,
            host,
            engine,
            database,
            user,
            pid,
            region,
            process,
            transaction_micros: now,
            statement_micros: now,
            deferred: Deferred::default(),
            attempt: Attempt::default(),
            code: Default::default(),
            reads: Default::default(),
            notifications: Default::default(),
            unrecovered: Partitions::NONE,
            moved_into: Partitions::NONE,
            moved_tables: Default::default(),
            has_erased: false,
            meter: Meter::default(),
            sequences: SequenceValues::default(),
            user_edits: Default::default(),
            seed: Cell::new(None),
            temporary: None,
            dropped_at_commit: Vec::new(),
            prepared: BTreeMap::new(),
            prepared_bytes: 0,
            declared_cursors: Vec::new(),
            notices: Vec::new(),
            notice_bytes: 0,
            freshness: Freshness::Strong,
            has_queried: false,
            transaction_id: None,
        };
        state.settings.role.iter().try_for_each(|role| state.check_role(role))?;
        if state.settings.is_replica {
            state.require_replica_right()?;
        }
        if requests_copies && state.settings.copies_restricted {
            state.require_copy_right()?;
        }
        state.engine.add(&state.process);
        Ok(state)
    }

    /// The schemas of `search_path`, with `$user` replaced. The temporary schema precedes `pg_temp`, or is first.
    pub fn search_path(&self) -> &[String] {
        &self.settings.search_path
    }

    pub fn time_zone(&self) -> Zone {
        self.settings.time_zone.clone()
    }

    pub fn style(&self) -> Style {
        self.settings.style
    }

    pub fn memory(&self) -> &Arc<MemoryPool> {
        &self.engine.memory
    }

    /// Monotonic time.
    pub fn now(&self) -> Duration {
        self.process.now()
    }

    /// Reads the clock, so a tight loop should call it only now and then.
    pub fn check_interrupts(&self) -> Result<()> {
        self.process.check_interrupt()
    }

    pub fn check_writable(&self, command: &str) -> Result<()> {
        self.check_read_write(command).and_then(|()| self.require_owner())
    }

    pub fn check_read_write(&self, command: &str) -> Result<()> {
        if self.settings.is_read_only {
            bail!(READ_ONLY_SQL_TRANSACTION, "cannot execute {command} in a read-only transaction");
        }
        Ok(())
    }

    pub fn notice(&mut self, notice: Error) {
        self.report(Severity::Notice, notice);
    }

    pub fn warning(&mut self, warning: Error) {
        self.report(Severity::Warning, warning);
    }

    pub fn report(&mut self, severity: Severity, message: Error) {
        let is_wanted = match (severity, self.settings.get("client_min_messages").unwrap_or_default()) {
            (Severity::Debug, level) => level.starts_with("debug"),
            (Severity::Log, level) => level.starts_with("debug") || level == "log",
            (Severity::Notice, "error" | "warning") | (Severity::Warning, "error") => false,
            _ => true,
        };
        if self.notices.is_empty() {
            self.notice_bytes = 0;
        }
        if is_wanted && self.notices.len() < NOTICES_MAX && self.notice_bytes < NOTICE_BYTES_MAX {
            self.notice_bytes += message.text_bytes();
            self.notices.push((severity, message));
        }
    }

    pub fn notice_count(&self) -> usize {
        self.notices.len()
    }

    /// Takes back the notices of a statement that runs again.
    pub fn truncate_notices(&mut self, count: usize) {
        self.notices.truncate(count);
    }

    pub fn is_superuser(&self) -> bool {
        self.access().map_or_else(|| is_superuser(&*self.host, &self.user), |access| access.is_superuser())
    }

    fn check_role(&self, role: &str) -> Result<()> {
        if role == self.user || self.access().is_some_and(|access| access.may_assume(role)) {
            return Ok(());
        } else if self.directory().is_some_and(|directory| directory.rules(role).is_some()) {
            bail!(INSUFFICIENT_PRIVILEGE, "permission denied to set role \"{role}\"");
        }
        bail!(INVALID_PARAMETER_VALUE, "role \"{role}\" does not exist")
    }

    /// Without triggers and foreign keys, a session could break any rule of the database.
    pub fn require_replica_right(&self) -> Result<()> {
        if !self.owns_database() {
            bail!(INSUFFICIENT_PRIVILEGE, "permission denied to set parameter \"session_replication_role\"");
        }
        Ok(())
    }

    /// Whether the session works for the node or for another primary, and not for a client.
    pub fn is_internal(&self) -> bool {
        self.process.activity.lock().is_hidden
    }

    pub fn application_name(&self) -> String {
        self.settings.get("application_name").unwrap_or_default().to_owned()
    }

    /// `SET`, or `RESET` if there is no value.
    pub fn set(&mut self, name: &str, value: Option<&str>, is_local: bool) -> Result<()> {
        let changed = self.settings.with(name, value, is_local)?;
        if changed.role != self.settings.role && self.code.definer.is_some() {
            bail!(INSUFFICIENT_PRIVILEGE, "cannot set parameter \"role\" within security-definer function");
        } else if changed.is_replica && !self.settings.is_replica {
            self.require_replica_right()?;
        } else if changed.copies_restricted
            && name.eq_ignore_ascii_case(COPY_RESTRICTED)
            && !changed.began_with_copies()
        {
            self.require_copy_right()?;
        }
        changed
            .role
            .iter()
            .filter(|_| changed.role != self.settings.role)
            .try_for_each(|role| self.check_role(role))?;
        if self.has_queried && changed.isolation != self.settings.isolation {
            bail!(ACTIVE_SQL_TRANSACTION, "SET TRANSACTION ISOLATION LEVEL must be called before any query");
        } else if self.has_queried && self.settings.is_read_only && !changed.is_read_only {
            bail!(ACTIVE_SQL_TRANSACTION, "transaction read-write mode must be set before any query");
        }
        self.settings = changed;
        self.add_temporary_to_path();
        Ok(())
    }

    pub fn schema_at(&mut self, txn: &Transaction, snapshot: &Snapshot) -> Result<Arc<Schema>> {
        let schema = self.schemas.load(txn, snapshot)?;
        Ok(if schema.regions().is_some() { self.schemas.follow(self.host.cluster()) } else { schema })
    }

    pub fn run_set(&mut self, txn: &Transaction, set: &lc_sql_syntax::ast::Set) -> Result<()> {
        let value = settings::value_of(set)?;
        settings::require_format(txn, &set.name, value.as_deref())?;
        self.set(&set.name, value.as_deref(), set.local)
    }

    /// Applies or undoes the settings of a function. Its definition has checked the right to them.
    pub fn set_for_function(&mut self, settings: &[(String, String)]) -> Result<()> {
        for (name, value) in settings {
            self.settings = self.settings.with(name, Some(value), true)?;
        }
        self.add_temporary_to_path();
        Ok(())
    }

    /// Completes the search path after a change of the settings or of [`State::temporary`].
    pub fn add_temporary_to_path(&mut self) {
        if let Some(name) = self.temporary.as_ref().filter(|name| !self.search_path().contains(name)) {
            let mut path = self.search_path().to_vec();
            path.insert(path.iter().position(|listed| listed == "pg_temp").unwrap_or(0), name.clone());
            self.settings.search_path = path.into();
        }
    }
}

impl Drop for State {
    fn drop(&mut self) {
        self.engine.remove(&self.process);
    }
}

fn is_superuser(host: &dyn Host, user: &str) -> bool {
    host.users().iter().any(|it| it.name == user && it.is_superuser)
}
