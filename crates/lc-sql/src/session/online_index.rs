//! Runs the transactions of `ddl/online_index.rs`. The last one is that of the statement itself.

use lc_sql_syntax::ast::Ddl;
use lc_sql_txn::Waiter;
use lc_sql_types::Result;

use super::Session;
use crate::context::Context;
use crate::ddl::online_index::{self as steps, Begun, Filling};
use crate::schema::{IndexPhase, Oid};

impl Session {
    /// Runs a statement that has `CONCURRENTLY`, and returns its tag. `None` if it must run as if it had not.
    pub(super) fn build_online(&mut self, ddl: &Ddl) -> Result<Option<&'static str>> {
        match ddl {
            Ddl::CreateIndex(create) if create.concurrently => match self.committed(|cx| steps::begin(cx, create))? {
                Begun::Offline => return Ok(None),
                Begun::Exists => {}
                Begun::Index(oid) => {
                    self.fill_online(oid)?;
                    steps::set_phase(&mut self.schema_context()?, oid, IndexPhase::Ready)?;
                }
            },
            Ddl::Reindex { scope, name, concurrently: true } => {
                let Some(indexes) = self.committed(|cx| steps::select(cx, *scope, name))? else { return Ok(None) };
                return indexes.into_iter().try_for_each(|oid| self.rebuild_online(oid)).map(|()| Some("REINDEX"));
            }
            _ => return Ok(None),
        }
        Ok(Some("CREATE INDEX"))
    }

    fn rebuild_online(&mut self, oid: Oid) -> Result<()> {
        self.drop_copies(oid)?;
        let Some(copy) = self.committed(|cx| steps::add_copy(cx, oid))? else {
            self.fill_online(oid)?;
            return self.committed(|cx| steps::set_phase(cx, oid, IndexPhase::Ready));
        };
        self.fill_online(copy)?;
        self.committed(|cx| steps::swap(cx, oid, copy))?;
        self.drop_online(copy)
    }

    /// Rebuilds an unusable index of a large table. False if it must be repaired in one transaction.
    pub(super) fn repair_online(&mut self, oid: Oid) -> Result<bool> {
        if self.committed(|cx| steps::should_repair_online(cx, oid))? {
            return self.rebuild_online(oid).map(|()| true).inspect_err(|_| {
                self.txn.rollback();
                // Otherwise the next attempt does it.
                _ = self.drop_copies(oid);
            });
        }
        Ok(false)
    }

    fn drop_copies(&mut self, oid: Oid) -> Result<()> {
        self.committed(|cx| steps::unfinished_copies(cx, oid))?.into_iter().try_for_each(|copy| self.drop_online(copy))
    }

    fn drop_online(&mut self, copy: Oid) -> Result<()> {
        self.committed(|cx| steps::wait_for_writers(cx, copy))?;
        self.committed(|cx| steps::set_phase(cx, copy, IndexPhase::DeleteOnly))?;
        self.committed(|cx| steps::wait_for_writers(cx, copy))?;
        self.committed(|cx| steps::remove(cx, copy))
    }

    /// Gives every row its entry.
    fn fill_online(&mut self, oid: Oid) -> Result<()> {
        self.committed(|cx| steps::wait_for_writers(cx, oid))?;
        self.committed(|cx| steps::set_phase(cx, oid, IndexPhase::WriteOnly))?;
        self.committed(|cx| steps::wait_for_writers(cx, oid))?;
        let mut filling = Filling::default();
        while !self.committed(|cx| steps::fill(cx, oid, &mut filling))? {}
        if self.committed(|cx| steps::needs_comparison(cx, oid))? {
            // A node that has this change of the schema has the backfill of every partition that it stores.
            self.committed(|cx| steps::set_phase(cx, oid, IndexPhase::WriteOnly))?;
            self.committed(|cx| steps::wait_for_writers(cx, oid))?;
            self.committed(|cx| steps::compare(cx, oid))?;
        }
        Ok(())
    }

    /// The later transactions of a statement are at READ COMMITTED, whatever the session's level.
    fn committed<T>(&mut self, work: impl FnOnce(&mut Context) -> Result<T>) -> Result<T> {
        self.state.attempt = Default::default();
        let result = work(&mut self.schema_context()?)?;
        self.txn.commit(None).and_then(|()| self.state.process.check_interrupt()).map(|()| result)
    }
}
