//! The schema and the snapshot with which a statement begins.

use std::sync::Arc;
use std::time::Duration;

use lc_sql_txn::{Freshness, Isolation, Partition, Partitions, Snapshot, Transaction, Waiter as _};
use lc_sql_types::Result;

use super::{Role, Session};
use crate::context::Context;
use crate::schema::Schema;
use crate::state::State;

const RECOVERY_CHECK_INTERVAL: Duration = Duration::from_millis(50);
const RECOVERY_CHECKS_MAX: u32 = 600;

/// The rows and the schema that a statement sees.
#[derive(Clone)]
pub(super) struct Scope {
    pub snapshot: Snapshot,
    pub schema: Arc<Schema>,
}

impl Scope {
    pub fn of(Context { snapshot, schema, .. }: Context) -> Scope {
        Scope { snapshot, schema }
    }

    pub fn context<'a>(self, txn: &'a Transaction, session: &'a mut State) -> Context<'a> {
        Context { txn, snapshot: self.snapshot, schema: self.schema, session }
    }
}

impl Session {
    /// The context of a new statement. With localities its snapshot has only the schema: the plan names the partitions.
    pub(super) fn context(&mut self) -> Result<Context<'_>> {
        let settings = &self.state.settings;
        let (is_stable, is_read_only) = (settings.isolation != Isolation::ReadCommitted, settings.is_read_only);
        if !self.state.has_queried {
            self.txn.set_isolation(settings.isolation);
            if is_stable && is_read_only {
                self.txn.set_read_only(settings.get("transaction_deferrable")? == "on");
            }
        }
        let regional = self.regional_scope()?;
        if !self.block.is_pinned {
            self.state.freshness = self.freshness(is_stable);
        }
        let scope = match regional.zip(self.routing.regions.clone()) {
            // A snapshot that grew with each statement could fail with 40001, which pg_dump does not retry.
            Some((local, regions)) if is_stable && is_read_only && !self.state.has_queried => {
                self.routing.destination = None;
                self.txn.stay_here();
                let partitions = self.readable_partitions(&local.schema, &regions)?;
                let snapshot = self.txn.snapshot_in(partitions, self.state.freshness)?;
                self.fixed_scope(snapshot, true)?
            }
            Some((scope, _)) => scope,
            None => self.fixed_scope(self.txn.snapshot(self.state.freshness)?, is_stable)?,
        };
        self.state.has_queried = true;
        Ok(scope.context(&self.txn, &mut self.state))
    }

    /// The context of a statement that changes the schema.
    pub(super) fn schema_context(&mut self) -> Result<Context<'_>> {
        let mut scope = Scope::of(self.context()?);
        if self.routing.regions.is_some() {
            scope = self.scope_of(self.txn.snapshot_in(Partition::MAIN.into(), Freshness::Strong)?)?;
        }
        Ok(scope.context(&self.txn, &mut self.state))
    }

    /// This node's schema, if the database has localities. It costs no round trip.
    pub(super) fn regional_scope(&mut self) -> Result<Option<Scope>> {
        let mut scope = None;
        if self.txn.partitions()?.contains(Partition::GLOBAL) {
            let local = self.local_scope()?;
            self.residency.follow(&local.schema, &self.state);
            scope = Some(local).filter(|it| it.schema.regions().is_some());
        }
        let regions = scope.as_ref().and_then(|it| it.schema.regions().cloned());
        if std::mem::replace(&mut self.routing.regions, regions).is_some() && scope.is_none() && !self.is_pinned() {
            self.move_to(Partition::MAIN)?;
        }
        Ok(scope)
    }

    /// After a loss of disks, a client's transaction waits until the rows fit the schema. If that needs an operator,
    /// the transaction goes on, and only its statements on those rows fail.
    fn local_scope(&mut self) -> Result<Scope> {
        for _ in 0..RECOVERY_CHECKS_MAX {
            let scope = self.scope_of(self.txn.snapshot_in(Partitions::default(), Freshness::Local)?)?;
            let lost = self.state.schemas.unrecovered();
            self.state.unrecovered = Partitions::NONE;
            if lost.is_empty() || self.state.is_internal() {
                return Ok(scope);
            }
            let lacks_primary = |partition| self.state.host.cluster().is_some_and(|it| it.lacks_primary(partition));
            if self.state.has_queried || lost.iter().any(lacks_primary) {
                self.state.unrecovered = lost;
                return Ok(scope);
            }
            self.state.check_interrupts()?;
            self.state.process.park(RECOVERY_CHECK_INTERVAL);
        }
        Err(crate::table::still_recovering())
    }

    /// Binds the names of a new statement. A node without its read lease may lack the last DDL, so it catches up and
    /// tries once more before it reports an error.
    pub(super) fn resolve<T>(&mut self, mut bind: impl FnMut(&mut Context) -> Result<T>) -> Result<(T, Scope)> {
        let mut cx = self.context()?;
        let error = match bind(&mut cx) {
            Ok(bound) => return Ok((bound, Scope::of(cx))),
            Err(error) => error,
        };
        // These classes have the unknown names, and the mismatches of types.
        let may_be_outdated = cx.schema.regions().is_some() && matches!(&error.state.code()[..2], "42" | "3F");
        if !may_be_outdated || cx.session.freshness != Freshness::Strong {
            return Err(error);
        } else if self.txn.catch_up(Partition::MAIN.into()).is_err() {
            self.txn.take_primary_fault();
            return Err(error);
        }
        let mut cx = self.context()?;
        Ok((bind(&mut cx)?, Scope::of(cx)))
    }

    pub(super) fn scope_of(&mut self, snapshot: Snapshot) -> Result<Scope> {
        Ok(Scope { schema: self.state.schema_at(&self.txn, &snapshot)?, snapshot })
    }

    fn fixed_scope(&mut self, snapshot: Snapshot, pins: bool) -> Result<Scope> {
        self.scope_of(snapshot).inspect(|_| self.block.is_pinned |= pins)
    }

    /// The `AS OF SYSTEM TIME` of the transaction.
    pub(super) fn as_of(&self) -> Option<Freshness> {
        let staleness = self.block.staleness.filter(|_| self.state.settings.is_read_only)?;
        Some(staleness.limit.map_or(Freshness::Local, Freshness::Bounded))
    }

    fn freshness(&self, is_stable: bool) -> Freshness {
        let settings = &self.state.settings;
        // A transaction with one snapshot cannot move to the primary later.
        let may_be_local = settings.reads_locally && (!is_stable || settings.is_read_only)
            || self.block.is_follower_read && !is_stable;
        let is_local = may_be_local && (self.routing.regions.is_some() || !self.txn.is_primary());
        let is_local = is_local || self.routing.role == Role::Detached;
        self.as_of().unwrap_or(if is_local { Freshness::Local } else { Freshness::Strong })
    }
}
