//! What the statements inside stored code need of their session: snapshots, locks, and the commands without a plan.

use lc_sql_syntax::ast::{Ddl, Statement};
use lc_sql_txn::{Freshness, Partition, Partitions};
use lc_sql_types::{Error, Result, bail};

use crate::context::Context;
use crate::statement::{Plan, lock_for_reading};
use crate::{ddl, table, users};

/// Moves a context on to the snapshot and the schema that a new statement would have.
pub(super) fn renew(cx: &mut Context, is_for_ddl: bool) -> Result<()> {
    cx.snapshot = match cx.schema.regions() {
        None => cx.txn.snapshot(cx.session.freshness)?,
        Some(_) if is_for_ddl => cx.txn.snapshot_in(Partition::MAIN.into(), Freshness::Strong)?,
        Some(_) => cx.txn.snapshot_in(Partitions::NONE, Freshness::Local)?,
    };
    cx.schema = cx.session.schema_at(cx.txn, &cx.snapshot)?;
    Ok(())
}

/// Locks the tables that a statement only reads. True if it must be planned again.
pub(super) fn lock_for_nested_reading(cx: &Context, plan: &Plan) -> Result<bool> {
    Ok(cx.session.freshness == Freshness::Strong
        && lock_for_reading(cx.txn, plan.only_read(), &cx.schema, &cx.snapshot, true)?)
}

/// Runs a statement without a plan for stored code. Returns the number of rows that it has made.
pub(super) fn run_nested(cx: &mut Context, statement: &Statement) -> Result<u64> {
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
