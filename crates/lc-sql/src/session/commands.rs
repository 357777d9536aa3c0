//! The statements that have no plan.

use std::sync::Arc;

use lc_sql_syntax::ast::{self, Ddl, Discard, Statement};
use lc_sql_types::{Error, Result, Type, Value};

use super::confirmation::confirmed;
use super::cursor::{self, Cursor};
use super::{Outcome, Output, Role, Scope, Session};
use crate::copy::{CopyIn, CopyOut};
use crate::state::{CopyProgress, Parsed, ResultColumn, SequenceValues, settings};
use crate::{bind, ddl, table, users};

impl Session {
    /// Executes a statement that returns no rows, and returns its tag.
    pub(super) fn run_command(&mut self, parsed: &Parsed, statement: &Statement) -> Result<String> {
        let tag = match statement {
            Statement::Ddl(ddl) => return self.change_schema(ddl),
            Statement::Access(it) => self.change_access(it)?,
            Statement::Transaction(it) => self.control(it)?,
            Statement::CreateDatabase { name, options, regions } => self.create_database(name, options, regions)?,
            Statement::AlterDatabaseRegions { name, action } => self.alter_regions(name, action)?,
            Statement::RestoreDatabase { name, time, into } => self.restore_database(name, time, into)?,
            Statement::DropDatabase { name, if_exists, force } => self.drop_database(name, *if_exists, *force)?,
            Statement::AlterDatabaseSet { name, set } => self.alter_database(name, set.as_ref())?,
            Statement::AlterDatabaseOwner { name, owner } => self.give_database(name, &self.state.role_named(owner))?,
            Statement::SetConstraints { names, deferred } => {
                self.warn_outside_block("SET CONSTRAINTS");
                table::set_constraints(&mut self.context()?, names, *deferred)?;
                "SET CONSTRAINTS"
            }
            // pg_dump locks its tables. A remote region has no locks, and relies on the snapshot.
            Statement::Lock { mode: ast::LockMode::AccessShare, .. } if self.routing.role == Role::Detached => {
                "LOCK TABLE"
            }
            Statement::Lock { tables, mode, nowait } => {
                self.require_block("LOCK TABLE")?;
                // The transaction's own snapshot must be taken after the wait.
                let scope = self.scope_of(self.txn.current()?)?;
                ddl::lock_tables(&mut scope.context(&self.txn, &mut self.state), tables, *mode, *nowait)?;
                "LOCK TABLE"
            }
            Statement::Prepare { name, types, statement, text } => {
                let cx = self.context()?;
                let declared = types.iter().map(|ty| Ok(bind::resolve_type(&cx, ty)?.0)).collect::<Result<_>>()?;
                self.add_statement(name, Arc::new(parsed.part(statement, text)), declared, true)?;
                "PREPARE"
            }
            Statement::Vacuum { analyze_only, options: _, tables } => {
                let tag = if *analyze_only { "ANALYZE" } else { self.refuse_block("VACUUM").map(|()| "VACUUM")? };
                ddl::vacuum(&mut self.context()?, tables).map(|()| tag)?
            }
            // Every commit is durable.
            Statement::Checkpoint => "CHECKPOINT",
            Statement::Listen(channel) => self.state.listen(&self.txn, Some(channel), true).map(|()| "LISTEN")?,
            Statement::Unlisten(it) => self.state.listen(&self.txn, it.as_ref(), false).map(|()| "UNLISTEN")?,
            _ => self.change_session(statement)?,
        };
        Ok(tag.to_owned())
    }

    fn change_session(&mut self, statement: &Statement) -> Result<&'static str> {
        Ok(match statement {
            Statement::Set(set) => {
                if set.local {
                    self.warn_outside_block("SET LOCAL");
                }
                self.state.run_set(&self.txn, set).map(|()| "SET")?
            }
            Statement::SetTransaction { modes, session: true } => self.set_modes(*modes, "default_").map(|()| "SET")?,
            Statement::SetTransaction { modes, session: false } => {
                self.warn_outside_block("SET TRANSACTION");
                self.set_modes(*modes, "").map(|()| "SET")?
            }
            Statement::Reset(Some(name)) => self.state.set(name, None, false).map(|()| "RESET")?,
            Statement::Reset(None) => {
                self.state.settings.reset_all();
                "RESET"
            }
            Statement::Discard(what) => self.discard(*what)?,
            Statement::Deallocate(Some(name)) => {
                self.prepared(name)?;
                self.close_statement(name);
                "DEALLOCATE"
            }
            Statement::Deallocate(None) => {
                self.close_named_statements();
                "DEALLOCATE ALL"
            }
            Statement::Close(Some(name)) => {
                self.portals.remove(name).map(|_| "CLOSE CURSOR").ok_or_else(|| cursor::missing(name))?
            }
            Statement::Close(None) => {
                self.portals.clear();
                self.state.code.cursors.clear();
                "CLOSE CURSOR ALL"
            }
            _ => return Err(Error::internal("the statement needs a plan")),
        })
    }

    fn change_schema(&mut self, ddl: &Ddl) -> Result<String> {
        match ddl {
            Ddl::CreateIndex(index) if index.concurrently => self.refuse_block("CREATE INDEX CONCURRENTLY")?,
            Ddl::Reindex { concurrently: true, .. } => self.refuse_block("REINDEX CONCURRENTLY")?,
            Ddl::RestoreTable { name, time, into } => return self.restore_table(name, time, into),
            Ddl::Drop { concurrently: true, .. } => self.refuse_block("DROP INDEX CONCURRENTLY")?,
            _ => {}
        }
        self.state.check_read_write(if matches!(ddl, Ddl::Truncate { .. }) { "TRUNCATE" } else { "DDL" })?;
        if let Ddl::Alter { actions, .. } = ddl
            && actions.iter().any(|action| matches!(action, ast::AlterAction::ConfigureZone(_)))
        {
            self.state.require_owner()?;
        }
        if let Ddl::Alter { name, if_exists, actions, .. } = ddl
            && let [ast::AlterAction::ConfigureZone(zone)] = &actions[..]
        {
            self.prepare_zone(name, *if_exists, zone)?;
        }
        match self.build_online(ddl)? {
            Some(tag) => Ok(tag.to_owned()),
            None => ddl::execute(&mut self.schema_context()?, ddl),
        }
    }

    fn discard(&mut self, what: Discard) -> Result<&'static str> {
        Ok(match what {
            Discard::All => {
                self.refuse_block("DISCARD ALL")?;
                self.portals.clear();
                self.close_named_statements();
                self.state.set("role", None, false)?;
                self.state.settings.reset_all();
                self.state.listen(&self.txn, None, false)?;
                self.discard(Discard::Sequences)?;
                self.discard(Discard::Temp)?;
                self.txn.unlock_all_for_session();
                "DISCARD ALL"
            }
            Discard::Plans => {
                self.plans.clear();
                "DISCARD PLANS"
            }
            Discard::Sequences => {
                self.state.sequences = SequenceValues::default();
                "DISCARD SEQUENCES"
            }
            Discard::Temp => {
                if self.state.temporary.is_some() {
                    self.pin()?;
                    ddl::drop_temporary(&mut self.schema_context()?)?;
                }
                "DISCARD TEMP"
            }
        })
    }

    fn warn_outside_block(&mut self, command: &str) {
        if let Err(warning) = self.require_block(command) {
            self.state.warning(warning);
        }
    }

    pub(super) fn show(&self, name: Option<&str>) -> Result<Box<Cursor>> {
        let value = |name| self.state.settings.get(name).map(Value::text);
        let row =
            |it: settings::SettingInfo| Ok(vec![Value::text(it.name), value(it.name)?, Value::text(it.description)]);
        Ok(Cursor::of_rows(match name {
            Some(name) => vec![vec![value(name)?]],
            None => self.state.settings.all().into_iter().map(row).collect::<Result<_>>()?,
        }))
    }

    pub(super) fn start_copy(&mut self, statement: &ast::Copy, out: &mut dyn Output) -> Result<Outcome> {
        if statement.from_client {
            let mut cx = self.context()?;
            let copy = CopyIn::start(&mut cx, statement)?;
            out.begin_copy(true, copy.is_binary(), copy.column_count())?;
            cx.session.process.activity.lock().copy =
                Some(CopyProgress { table: copy.table(), is_from_client: true, bytes: 0, rows: 0 });
            self.copy = Some((copy, Scope::of(cx)));
            return Ok(Outcome::CopyIn);
        }
        self.lock_copy_source(&statement.source)?;
        let mut cx = self.context()?;
        let mut copy = CopyOut::start(&mut cx, statement)?;
        out.begin_copy(false, copy.is_binary(), copy.column_count())?;
        let mut progress = CopyProgress { table: copy.table, ..CopyProgress::default() };
        while let Some(data) = copy.next(&mut cx)? {
            if progress.rows.is_multiple_of(256) {
                cx.session.process.activity.lock().copy = Some(progress);
            }
            (progress.rows, progress.bytes) = (progress.rows + 1, progress.bytes + data.len() as u64);
            out.copy_data(Some(data))?;
        }
        out.copy_data(None)?;
        Ok(Outcome::Complete(format!("COPY {}", copy.count())))
    }

    /// Continues a `COPY FROM` with any part of its data, or ends it with `None`.
    pub fn copy_data(&mut self, data: Option<&[u8]>) -> Result<Outcome> {
        let outcome = self.continue_copy(data);
        confirmed(&self.txn, outcome)
    }

    fn continue_copy(&mut self, data: Option<&[u8]>) -> Result<Outcome> {
        let (mut copy, scope) = self.copy.take().ok_or_else(|| Error::internal("no COPY is in progress"))?;
        let mut cx = scope.context(&self.txn, &mut self.state);
        let Some(data) = data else { return Ok(Outcome::Complete(format!("COPY {}", copy.finish(&mut cx)?))) };
        copy.feed(&mut cx, data)?;
        if let Some(progress) = &mut cx.session.process.activity.lock().copy {
            (progress.rows, progress.bytes) = (copy.count(), progress.bytes + data.len() as u64);
        }
        self.copy = Some((copy, Scope::of(cx)));
        Ok(Outcome::CopyIn)
    }

    fn change_access(&mut self, statement: &lc_sql_syntax::ast::Access) -> Result<&'static str> {
        let (tag, is_deferred) = (users::authorize(&self.state, &self.txn, statement)?, self.is_in_block());
        // Read before the schema, so that the schema has every living object that a grant names.
        let directory = self.state.directory().unwrap_or_default();
        if !users::change_roles(&mut self.state, &directory, statement, is_deferred)? {
            users::change_privileges(&mut self.schema_context()?, &directory, statement, is_deferred)?;
        }
        Ok(tag)
    }
}

/// The columns of `SHOW name`, or of `SHOW ALL`.
pub(super) fn shown_columns(name: Option<&str>) -> Arc<[ResultColumn]> {
    let column =
        |name| ResultColumn { name: settings::spelling(name), ty: Type::TEXT, typmod: -1, table: 0, attribute: 0 };
    name.map_or_else(|| ["name", "setting", "description"].map(column).into(), |name| [column(name)].into())
}
