//! The statements that change both the schema and the cluster's catalogue.
//!
//! The catalogue changes first. If a statement stops halfway, the schema is as before, and repeating it completes it.
//! A change of the catalogue can end the terms of locks, so each step has a transaction of its own.

use lc_sql_syntax::ast::{self, Name};
use lc_sql_txn::Partition;
use lc_sql_types::Result;

use super::Session;
use crate::context::Context;
use crate::ddl::{RegionPlan, notice_unrestricted_tables, zone};
use crate::schema::{PlanPart, RegionChange};

impl Session {
    /// Changes the regions of the session's database, at its main primary. The caller commits.
    pub fn change_regions(&mut self, change: &RegionChange) -> Result<()> {
        self.state.check_writable("ALTER DATABASE")?;
        self.state.require_admin("ALTER DATABASE")?;
        if !change.changes_placement() {
            return self.place_and_store(change);
        }
        // Existing rows may forbid the change, which must be known before any data moves.
        self.without_commit(|cx| RegionPlan::new(cx, change)?.store(cx))?;
        let hint = "Some rows may have their new placement already. Repeat the statement to complete it.";
        self.place_and_store(change).map_err(|error| error.with_hint(hint))
    }

    fn place_and_store(&mut self, change: &RegionChange) -> Result<()> {
        self.without_commit(|cx| RegionPlan::new(cx, change)?.place(cx))?;
        let cx = &mut self.schema_context()?;
        let plan = RegionPlan::new(cx, change)?;
        // This does nothing, unless another statement came in between.
        plan.place(cx)?;
        plan.store(cx)?;
        if matches!(
            change,
            RegionChange::AddSuper { .. } | RegionChange::AlterSuper { .. } | RegionChange::SetPrimary { .. }
        ) {
            notice_unrestricted_tables(cx);
        }
        if matches!(change, RegionChange::SetPrimary { .. }) {
            // Only the main primary can commit, so it moves last.
            cx.txn.commit(None)?;
            plan.enforce(cx, Partition::MAIN, PlanPart::Home)?;
        }
        Ok(())
    }

    /// Creates the partition for `ALTER TABLE … CONFIGURE ZONE`, which is ordinary DDL from then on.
    pub(super) fn prepare_zone(&mut self, table: &Name, if_exists: bool, given: &ast::ZoneConfig) -> Result<()> {
        self.refuse_block("CONFIGURE ZONE")?;
        self.state.require_admin("CONFIGURE ZONE")?;
        self.without_commit(|cx| zone::prepare(cx, table, if_exists, given))
    }

    pub(super) fn without_commit(&mut self, work: impl FnOnce(&mut Context) -> Result<()>) -> Result<()> {
        let notices = self.state.notices.len();
        work(&mut self.schema_context()?)?;
        self.state.notices.truncate(notices);
        self.txn.rollback();
        Ok(())
    }
}

impl RegionChange {
    fn changes_placement(&self) -> bool {
        matches!(self, Self::AddSuper { .. } | Self::AlterSuper { .. } | Self::DropSuper(_) | Self::Drop { .. })
    }
}
