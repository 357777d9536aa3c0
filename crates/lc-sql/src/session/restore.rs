//! `RESTORE TABLE` and `RESTORE DATABASE`, which copy from the archive into the running cluster.

use std::sync::Arc;

use lc_sql_syntax::ast::Name;
use lc_sql_txn::{Format, Snapshot, StoredMaps};
use lc_sql_types::{Error, Result, Type, Value, bail, error};

use super::Session;
use crate::context::Context;
use crate::ddl::restore::{self, Restore, Selection};
use crate::schema::Schema;
use crate::state::DatabaseChange;
use crate::table::{RowErasure, leave_out_erased};

impl Session {
    pub(super) fn restore_table(&mut self, name: &Name, time: &str, into: &Name) -> Result<String> {
        let time_ms = self.admit_restore(time)?;
        self.without_commit(|cx| restore::claim_name(cx, into).map(drop))?;
        let restore = Restore::open(&self.state, &self.state.database.name, Some(time_ms))?;
        self.copy_selection(&restore, |cx| restore.select_table(cx, name, into)).map(|()| "RESTORE".to_owned())
    }

    /// Every check comes before the database is created. It then gets all its objects in one transaction.
    pub(super) fn restore_database(&mut self, name: &str, time: &str, into: &str) -> Result<&'static str> {
        let time_ms = self.admit_restore(time)?;
        if self.state.host.database(into)?.is_some() {
            let error = error!(DUPLICATE_DATABASE, "database \"{into}\" already exists");
            return Err(error.with_hint("Give the copy another name with INTO."));
        }
        let restore = Restore::open(&self.state, name, Some(time_ms))?;
        let ((creation, regions), opening) = (restore.plan_database(&self.state)?, restore.opening());
        drop(restore);
        let contents = DatabaseChange::Restore { source: name.to_owned(), time_ms: Some(time_ms) };
        let steps = regions.into_iter().map(DatabaseChange::Regions).chain([contents]);
        self.create_filled(into, creation, steps.collect(), opening).map(|()| "RESTORE")
    }

    /// Creates a database that is closed to clients, fills it and opens it. It is dropped if a step fails.
    pub(super) fn create_filled(
        &self,
        name: &str,
        creation: DatabaseChange,
        steps: Vec<DatabaseChange>,
        opening: DatabaseChange,
    ) -> Result<()> {
        let host = &self.state.host;
        host.change_database(name, creation)?;
        let left_over = |error: Error| error.with_hint(format!("Drop the database \"{name}\", which is left over."));
        if let Err(error) = steps.into_iter().try_for_each(|change| host.change_database(name, change)) {
            let is_dropped = host.change_database(name, DatabaseChange::Drop { ends_sessions: true }).is_ok();
            return Err(if is_dropped { error } else { left_over(error) });
        }
        host.change_database(name, opening).map_err(left_over)
    }

    /// Fills the session's new database, at its main primary. The caller commits.
    pub fn restore_objects(&mut self, source: &str, time_ms: Option<u64>) -> Result<()> {
        let restore = Restore::open(&self.state, source, time_ms)?;
        self.copy_selection(&restore, |cx| restore.select_all(cx))
    }

    /// What a restore must change in a backup, given the listed names of erased rows. The session only evaluates
    /// expressions, so its own database does not matter.
    pub fn erased_rows(&mut self, maps: &dyn StoredMaps, is_listed: &dyn Fn(&[u8]) -> bool) -> Result<RowErasure> {
        leave_out_erased(&mut self.offline_context(Schema::stored(maps)?), maps, is_listed)
    }

    /// A context that reads no rows, and so needs no primary.
    fn offline_context(&mut self, schema: Schema) -> Context<'_> {
        Context { txn: &self.txn, snapshot: Snapshot::latest(), schema: Arc::new(schema), session: &mut self.state }
    }

    /// A new partition can end the terms of locks, so each zone configuration gets it in a transaction of its own.
    fn copy_selection(&mut self, restore: &Restore, select: impl Fn(&mut Context) -> Result<Selection>) -> Result<()> {
        let mut zones = Vec::new();
        self.without_commit(|cx| select(cx).map(|selection| zones = selection.zones()))?;
        zones.iter().try_for_each(|zone| self.without_commit(|cx| restore::place_zone(cx, zone)))?;
        let cx = &mut self.schema_context()?;
        select(cx).and_then(|selection| restore.copy(cx, selection))
    }

    /// Returns the time in Unix ms.
    fn admit_restore(&mut self, time: &str) -> Result<u64> {
        self.admit_change("RESTORE")?;
        if !self.state.is_superuser() {
            bail!(INSUFFICIENT_PRIVILEGE, "permission denied: RESTORE needs a superuser");
        }
        self.txn.require_format(Format::Level15, "RESTORE")?;
        let cx = self.offline_context(Schema::default());
        let (time_micros, epoch) =
            (Value::from_text(time, Type::TIMESTAMPTZ, &cx)?.as_micros()?, Value::from_unix_micros(0));
        let time_ms = time_micros.saturating_sub(epoch.as_micros()?) / 1000;
        if time_ms > cx.session.host.wall_micros() / 1000 {
            return Err(error!(INVALID_PARAMETER_VALUE, "cannot restore to \"{time}\", which is in the future")
                .with_hint("A time without a zone is in the session's TimeZone."));
        }
        Ok(time_ms.max(0).unsigned_abs())
    }
}
