//! What the statements inside stored code need of their session: snapshots, savepoints, and the commands without a plan.

use lc_sql_syntax::ast::{Ddl, Statement};
use lc_sql_txn::{Freshness, Partition, Partitions, Transaction};
use lc_sql_types::{Error, Result, bail};

use super::read_locks::lock_for_reading;
use super::settings::{self, Layers};
use super::{State, users};
use crate::context::Context;
use crate::ddl;
use crate::statement::Plan;
use crate::table::{self, DeferredMark};

/// The state of a transaction at a savepoint, or at the start of a block with handlers.
pub(crate) struct Mark {
    rows: lc_sql_txn::Savepoint,
    deferred: DeferredMark,
    pub(super) settings: Layers,
    user_edits: usize,
}

impl Mark {
    pub fn new(txn: &Transaction, state: &State) -> Mark {
        let (rows, deferred, settings) = (txn.savepoint(), state.deferred.mark(), state.settings.layers().clone());
        Mark { rows, deferred, settings, user_edits: state.user_edits.len() }
    }

    /// The mark stays usable.
    pub(super) fn return_to(&self, txn: &Transaction, state: &mut State) {
        txn.rollback_to(self.rows);
        state.deferred.rollback_to(&self.deferred);
        state.truncate_user_edits(self.user_edits);
        state.settings.restore(self.settings.clone());
        state.add_temporary_to_path();
    }

    pub fn roll_back(self, txn: &Transaction, state: &mut State) {
        self.return_to(txn, state);
        self.release(txn);
    }

    pub fn release(&self, txn: &Transaction) {
        txn.release(self.rows);
    }
}

/// Moves a context on to the snapshot and the schema that a new statement would have.
pub(crate) fn renew(cx: &mut Context, is_for_ddl: bool) -> Result<()> {
    cx.snapshot = match cx.schema.regions() {
        None => cx.txn.snapshot(cx.session.freshness)?,
        Some(_) if is_for_ddl => cx.txn.snapshot_in(Partition::MAIN.into(), Freshness::Strong)?,
        Some(_) => cx.txn.snapshot_in(Partitions::NONE, Freshness::Local)?,
    };
    cx.schema = cx.session.schema_at(cx.txn, &cx.snapshot)?;
    Ok(())
}

/// Locks the tables that a statement only reads. True if it must be planned again.
pub(crate) fn lock_for_nested_reading(cx: &Context, plan: &Plan) -> Result<bool> {
    Ok(cx.session.freshness == Freshness::Strong
        && lock_for_reading(cx.txn, plan.only_read(), &cx.schema, &cx.snapshot, true)?)
}

/// Runs a statement without a plan for stored code. Returns the number of rows that it has made.
pub(crate) fn run_nested(cx: &mut Context, statement: &Statement) -> Result<u64> {
    renew(cx, matches!(statement, Statement::Ddl(_) | Statement::Access(_)))?;
    match statement {
        Statement::Ddl(ddl) => {
            if let Some(command) = command_outside_block(ddl) {
                bail!(ACTIVE_SQL_TRANSACTION, "{command} cannot be executed from a function");
            }
            cx.session.check_read_write("DDL")?;
            let tag = ddl::execute(cx, ddl)?;
            return Ok(tag.strip_prefix("SELECT ").and_then(|count| count.parse().ok()).unwrap_or(0));
        }
        Statement::Access(it) => users::change_access_in_code(cx, it)?,
        Statement::Set(set) => cx.session.run_set(cx.txn, set)?,
        Statement::Reset(Some(name)) => cx.session.set(name, None, false)?,
        Statement::SetConstraints { names, deferred } => table::set_constraints(cx, names, *deferred)?,
        Statement::Lock { tables, mode, nowait } => ddl::lock_tables(cx, tables, *mode, *nowait)?,
        Statement::Vacuum { analyze_only: true, tables, .. } => ddl::vacuum(cx, tables)?,
        Statement::Listen(channel) => cx.session.listen(cx.txn, Some(channel), true)?,
        Statement::Unlisten(channel) => cx.session.listen(cx.txn, channel.as_ref(), false)?,
        _ => return Err(Error::unsupported("this statement in stored code")),
    }
    Ok(0)
}

/// The name of a statement that needs transactions of its own.
fn command_outside_block(ddl: &Ddl) -> Option<&'static str> {
    use lc_sql_syntax::ast::AlterAction::ConfigureZone;
    match ddl {
        Ddl::CreateIndex(index) if index.concurrently => Some("CREATE INDEX CONCURRENTLY"),
        Ddl::Reindex { concurrently: true, .. } => Some("REINDEX CONCURRENTLY"),
        Ddl::Drop { concurrently: true, .. } => Some("DROP INDEX CONCURRENTLY"),
        Ddl::RestoreTable { .. } => Some("RESTORE"),
        Ddl::Alter { actions, .. } if actions.iter().any(|it| matches!(it, ConfigureZone(_))) => Some("CONFIGURE ZONE"),
        _ => None,
    }
}

impl State {
    pub(super) fn run_set(&mut self, txn: &Transaction, set: &lc_sql_syntax::ast::Set) -> Result<()> {
        let value = settings::value_of(set)?;
        settings::require_format(txn, &set.name, value.as_deref())?;
        self.set(&set.name, value.as_deref(), set.local)
    }

    /// Applies or undoes the settings of a function. Its definition has checked the right to them.
    pub fn set_for_function(&mut self, settings: &[(String, String)]) -> Result<()> {
        for (name, value) in settings.iter().filter(|(name, _)| name != crate::code::COPY_RESTRICTED) {
            self.settings = self.settings.with(name, Some(value), true)?;
        }
        self.add_temporary_to_path();
        Ok(())
    }
}
