//! The locks of a statement on the tables that it only reads.
//!
//! A reader's rows come from its snapshot, so it needs a lock for just two reasons: a later statement of its
//! transaction must find the same table, or somebody has asked with `LOCK` to keep readers out.

use lc_sql_syntax::ast::CopySource;
use lc_sql_txn::Freshness;
use lc_sql_types::Result;

use super::prepared::Planned;
use super::{Scope, Session, Status};
use crate::lookup::find_relation;
use crate::schema::Oid;
use crate::statement::{Plan, lock_for_reading};

impl Session {
    /// Plans a statement, and locks what it reads. Plans it again if that may have changed before the locks.
    pub(super) fn with_read_locks(
        &mut self,
        mut plan: impl FnMut(&mut Session) -> Result<(Planned, Scope)>,
    ) -> Result<(Planned, Scope)> {
        loop {
            let (planned, scope) = plan(self)?;
            let needs_locks = planned.plan.as_of.is_none() && self.needs_read_locks();
            if !(needs_locks && self.lock_for_reading(planned.plan.only_read(), &scope)?) {
                return Ok((planned, scope));
            }
        }
    }

    /// Locks what a `COPY TO` reads.
    pub(super) fn lock_copy_source(&mut self, source: &CopySource) -> Result<()> {
        if self.needs_read_locks() {
            let (relations, scope) = self.resolve(|cx| match source {
                CopySource::Statement(query) => Ok(Plan::prepare(cx, query, &[], false)?.only_read().collect()),
                CopySource::Table { name, .. } => Ok(Vec::from_iter(find_relation(cx, name).map(|it| it.oid()))),
            })?;
            self.lock_for_reading(relations.into_iter(), &scope)?;
        }
        Ok(())
    }

    fn needs_read_locks(&self) -> bool {
        let is_in_block = self.block.status == Status::Open || self.block.has_several;
        self.state.freshness == Freshness::Strong
            && (is_in_block && self.stays_here() || self.txn.are_readers_excluded())
    }

    /// With regions, a transaction that has only read can still move to another node, and would leave its locks behind.
    fn stays_here(&self) -> bool {
        self.block.is_pinned || self.routing.regions.is_none()
    }

    /// True if the scope is outdated.
    fn lock_for_reading(
        &self,
        relations: impl Iterator<Item = Oid>,
        Scope { schema, snapshot }: &Scope,
    ) -> Result<bool> {
        lock_for_reading(&self.txn, relations, schema, snapshot, self.stays_here())
    }
}
