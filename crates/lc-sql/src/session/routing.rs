//! Where a statement runs: on this node, or at the primary of a *home* partition. `docs/internals/sql.md` has the rules.

use std::slice;
use std::sync::Arc;

use lc_sql_syntax::ast::{Copy, CopySource, Statement, Transaction};
use lc_sql_txn::{Freshness, Isolation, Partition, Partitions, PrimaryFault};
use lc_sql_types::{Result, Value, bail, error};

use super::portal::{Portal, Stage};
use super::{Session, Status};
use crate::context::Context;
use crate::copy::CopyIn;
use crate::schema::{Regions, Schema};
use crate::state::Parsed;
use crate::statement::{Plan, Route};

/// An unpinned transaction takes this many savepoints along to its home.
pub(super) const MOVABLE_SAVEPOINTS_MAX: usize = 8;

/// The part that a node has in a session.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Role {
    /// The client is connected to it.
    #[default]
    Client,
    /// The same, in a remote region. No primary is reachable, so the session only reads the node's replica.
    Detached,
    /// It serves the requests that the client's node sends to the primary of `home`.
    Forwarded {
        /// The partition that has the receipts of the session's commits.
        home: Partition,
        /// This node's region.
        region: String,
    },
}

#[derive(Default)]
pub(super) struct Routing {
    pub role: Role,
    /// As of the last statement. `None` in a database without localities.
    pub regions: Option<Arc<Regions>>,
    /// The partition whose primary can run the last statement. With `None`, it is tried again on this node.
    pub destination: Option<Partition>,
    /// Whether the last error came from [`Session::leave`].
    has_left: bool,
    /// Whether a query with several statements is running. The session cannot move between them.
    pub is_in_script: bool,
    /// Whether an implicit transaction ends with the next statement.
    is_last: bool,
    /// Whether the client's node has chosen the home for the next statement. Two nodes could disagree forever.
    pub is_home_given: bool,
}

/// What a statement asks of the node that runs it.
#[derive(Clone, Copy, Default)]
struct Needs {
    primary: bool,
    main: bool,
    /// The partition at whose primary it is cheapest.
    home: Option<Partition>,
}

impl Needs {
    const PRIMARY: Needs = Needs { primary: true, main: false, home: None };
    const MAIN: Needs = Needs { primary: true, main: true, home: Some(Partition::MAIN) };

    fn of(cx: &mut Context, plan: &Arc<Plan>, parameters: &[Value]) -> Result<Needs> {
        let is_routed = cx.schema.regions().is_some() && plan.as_of.is_none();
        let home = if is_routed { plan.route(cx, parameters)?.home } else { None };
        Ok(Needs { primary: plan.needs_primary, main: plan.needs_main, home })
    }

    fn of_copy(cx: &mut Context, copy: &Copy) -> Result<Needs> {
        match &copy.source {
            _ if copy.from_client => CopyIn::route(cx, copy).map(|Route { home }| Needs { home, ..Needs::PRIMARY }),
            CopySource::Statement(query) => Plan::prepare(cx, query, &[], false).and_then(|it| Needs::of(cx, &it, &[])),
            CopySource::Table { .. } => Ok(Needs::default()),
        }
    }

    /// For a statement that has no plan, or whose plan is not known yet.
    fn of_command(parsed: &Parsed) -> Needs {
        match &parsed.statement {
            _ if parsed.runs_anywhere() && !parsed.changes_users() => Needs::PRIMARY,
            Some(Statement::Ddl(_) | Statement::Access(_) | Statement::AlterDatabaseRegions { .. }) => Needs::MAIN,
            // Migrations lock their tables before they change them.
            Some(Statement::Lock { .. }) => Needs { main: false, ..Needs::MAIN },
            _ => Needs::PRIMARY,
        }
    }
}

impl Session {
    /// Call this before the first statement.
    pub fn set_role(&mut self, role: Role) {
        if let Role::Forwarded { home, .. } = role {
            self.txn.set_home(home);
        } else if role == Role::Detached {
            // Drivers with several hosts look at these to find one that takes writes.
            self.state.settings.preset("in_hot_standby", "on");
            self.state.settings.preset("default_transaction_read_only", "on");
        }
        self.routing.role = role;
    }

    /// Tells whether the client's request ends after the statement that is bound next.
    pub fn expect_last(&mut self, is_last: bool) {
        (self.routing.is_last, self.routing.is_in_script) = (is_last, false);
    }

    /// After a [`PrimaryFault`]: the partition whose primary is to get the statement, unless it must run on this node.
    pub fn destination(&self) -> Result<Option<Partition>> {
        let destination = if self.routing.regions.is_some() { self.routing.destination } else { Some(Partition::MAIN) };
        let destination = destination.filter(|_| self.routing.role != Role::Detached);
        destination.map(|home| self.check_stay(home).map(|()| home)).transpose()
    }

    /// Whether the last error was caused by a primary that is elsewhere, or has changed.
    pub fn take_primary_fault(&mut self) -> Option<PrimaryFault> {
        self.txn.take_primary_fault().or(std::mem::take(&mut self.routing.has_left).then_some(PrimaryFault::NotPrimary))
    }

    /// Fails with [`PrimaryFault::NotPrimary`] unless this node is the primary of the session's home.
    pub fn require_primary(&mut self) -> Result<()> {
        match self.routing.role {
            Role::Detached => Err(error!(READ_ONLY_SQL_TRANSACTION, "a remote region cannot write or lock")
                .with_hint("Connect to another region.")),
            _ if self.txn.is_primary() => Ok(()),
            _ => self.leave(),
        }
    }

    fn leave(&mut self) -> Result<()> {
        self.routing.has_left = true;
        Err(self.primary_lost())
    }

    /// Ties the transaction to this node, which must be its home's primary unless the transaction is tied to it already.
    pub(super) fn pin(&mut self) -> Result<()> {
        if !self.block.is_pinned {
            self.require_primary()?;
            (self.block.is_pinned, self.state.freshness) = (true, self.as_of().unwrap_or(Freshness::Strong));
        }
        Ok(())
    }

    /// Pins the transaction if the portal needs that. This is the last point at which the session can move.
    pub(super) fn route(&mut self, name: &str, portal: &Portal) -> Result<()> {
        let parsed = &*portal.parsed;
        let (needs, is_cursor) = match (&portal.stage, &parsed.statement) {
            (Stage::Bound(plan, values, scope), _) => {
                if self.block.is_pinned
                    && self.state.freshness != Freshness::Strong
                    && plan.needs_primary
                    && !plan.writes.is_empty()
                {
                    self.state.check_read_write(plan.description())?;
                }
                let needs = match self.routing.regions.is_some() && self.can_move() {
                    true => Needs::of(&mut scope.clone().context(&self.txn, &mut self.state), plan, values)?,
                    false => Needs { primary: plan.needs_primary, ..Needs::default() },
                };
                (needs, portal.columns.is_none() || !name.is_empty())
            }
            (Stage::Unplanned, Some(Statement::Copy(copy))) => (self.resolve(|cx| Needs::of_copy(cx, copy))?.0, false),
            _ if self.block.is_pinned => return Ok(()),
            _ if parsed.changes_users() && self.is_in_block() => (Needs::MAIN, false),
            _ if parsed.runs_anywhere() => return Ok(()),
            _ => (self.command_needs(parsed)?, false),
        };
        self.place(parsed, needs, is_cursor)
    }

    /// An argument of `EXECUTE` may call `nextval`, so the statement is placed before its values are known.
    pub(super) fn route_execute(&mut self, name: &str) -> Result<()> {
        if self.block.is_pinned {
            return Ok(());
        }
        let (parsed, plan) = (self.parsed(name)?, self.current_plan(name)?.0.plan);
        let primary = plan.needs_primary || self.routing.role != Role::Detached;
        self.place(&parsed, Needs { primary, main: plan.needs_main, home: None }, false)
    }

    fn command_needs(&mut self, parsed: &Parsed) -> Result<Needs> {
        let is_local = (self.regional_scope()?.is_some() || self.routing.role == Role::Detached)
            && match parsed.statement {
                Some(Statement::Transaction(Transaction::Savepoint(_))) => self.block.can_move_savepoint(),
                Some(Statement::Prepare { .. } | Statement::Vacuum { .. }) => true,
                _ => false,
            };
        Ok(if is_local { Needs::default() } else { Needs::of_command(parsed) })
    }

    fn place(&mut self, parsed: &Parsed, needs: Needs, is_cursor: bool) -> Result<()> {
        let (statement, is_regional) = (parsed.statement.as_ref(), self.routing.regions.is_some());
        let is_held = matches!(statement, Some(Statement::DeclareCursor(cursor)) if cursor.hold);
        if let Role::Forwarded { home, .. } = self.routing.role {
            self.check_stay(home)?;
            self.residency.note_use(parsed);
        }
        if self.block.is_pinned {
            let is_local = self.state.freshness != Freshness::Strong;
            if is_local && needs.primary || is_held && (is_local || !self.txn.is_primary()) {
                let text = "a read-only transaction with a local snapshot cannot use the primary";
                let hint = "Use locks and held cursors in a READ WRITE transaction.";
                return Err(error!(READ_ONLY_SQL_TRANSACTION, "{text}").with_hint(hint));
            }
            return Ok(());
        } else if !is_regional && self.state.freshness == Freshness::Strong && parsed.has_plan() {
            self.block.is_pinned = true;
            return Ok(());
        }
        // A cursor or a stable snapshot would keep a transaction that writes later from moving.
        let ties = is_cursor || self.state.has_queried && self.state.settings.isolation != Isolation::ReadCommitted;
        let may_move = !self.state.settings.is_read_only || statement.and_then(Statement::as_of).is_some();
        if needs.primary || is_held || ties && may_move && self.routing.role != Role::Detached {
            if is_regional && self.can_move() {
                let is_alone = self.routing.is_last && self.block.status == Status::Implicit && !is_held;
                self.move_home(needs, slice::from_ref(parsed), is_alone)?;
            }
            return self.pin();
        } else if is_regional && self.can_move() && self.routing.role == Role::Client {
            self.route_read(parsed, needs.home)?;
        }
        if ties && is_regional {
            self.txn.stay_here();
        }
        self.block.is_pinned = ties;
        Ok(())
    }

    /// A strong read goes to a primary in the client's region, which answers sooner than this node catches up. One in
    /// another region gets it only if it fails here.
    fn route_read(&mut self, parsed: &Parsed, partition: Option<Partition>) -> Result<()> {
        self.routing.destination = None;
        let Some(partition) = partition else { return Ok(()) };
        let place = self.txn.place(partition)?;
        if place.is_readable && self.residency.encloses(partition, self.residency.reached_by(slice::from_ref(parsed))) {
            self.routing.destination = Some(partition);
            if place.is_near && !place.is_primary && !place.has_lease && self.state.freshness == Freshness::Strong {
                return self.leave();
            }
        }
        Ok(())
    }

    /// Chooses one node for all statements of a query.
    pub(super) fn route_script(&mut self, statements: &[Parsed]) -> Result<()> {
        self.expect_last(statements.len() == 1);
        let is_placed = statements.len() == 1 || self.is_pinned() || self.routing.role == Role::Detached;
        if !is_placed && statements.iter().any(|it| it.changes_users() || !it.runs_anywhere()) {
            match self.regional_scope()? {
                None => self.require_primary()?,
                Some(scope) => {
                    let needs = script_needs(&mut scope.context(&self.txn, &mut self.state), statements)?;
                    if needs.primary || self.state.settings.isolation != Isolation::ReadCommitted {
                        self.move_home(needs, statements, false)?;
                    }
                }
            }
        }
        self.routing.is_in_script = statements.len() > 1;
        Ok(())
    }

    fn can_move(&self) -> bool {
        !self.routing.is_in_script && !self.is_pinned()
    }

    /// `is_alone`: the statements are a whole transaction. Otherwise later ones may bring values of any table.
    fn move_home(&mut self, needs: Needs, statements: &[Parsed], is_alone: bool) -> Result<()> {
        let home = match self.routing.role {
            Role::Forwarded { home, .. } if self.routing.is_home_given && !needs.main => home,
            _ => self.choose_home(needs, statements, is_alone)?,
        };
        self.move_to(home)?;
        // The home can become lossy later, or may have since it was chosen: the client's node can be the last to know.
        let is_durable = || self.txn.place(home).map(|place| !place.is_lossy);
        let is_avoided = || self.choose_home(needs, statements, is_alone).map(|other| other != home);
        if home != Partition::MAIN && (is_durable()? || is_avoided()?) {
            self.txn.allow_other_home();
        }
        Ok(())
    }

    fn choose_home(&self, needs: Needs, statements: &[Parsed], is_alone: bool) -> Result<Partition> {
        let Some(regions) = self.routing.regions.as_ref().filter(|_| !needs.main) else { return Ok(Partition::MAIN) };
        let (own, reached) = (regions.partition_of(&self.state.region), self.residency.reached_by(statements));
        let restricted = if is_alone { reached } else { self.residency.occupied };
        let inner = self.home_within(restricted, needs, own)?;
        if needs.home == Some(inner) {
            return Ok(inner);
        } else if self.txn.place(inner)?.is_lossy {
            // It cannot record the commit of other partitions' rows.
            let others = own.into_iter().chain(needs.home.filter(|_| needs.primary));
            return Ok(self.primary_within(reached, others)?.unwrap_or(inner));
        }
        // A transaction fails with its home, so it avoids one that it may never use. But only the primary of `inner`
        // can commit those rows together with others.
        let Some(cluster) = self.state.host.cluster() else { return Ok(inner) };
        let can_replace = |other: &Partition| {
            !self.residency.named_by(statements).contains(inner)
                && regions.is_within(inner, *other)
                && !cluster.has_separate_primary(inner, *other)
        };
        // In a super region, the region's own partition is the restricted one.
        let other = if own == Some(inner) && cluster.is_unavailable(inner) {
            needs.home.or(Some(Partition::MAIN))
        } else {
            own
        };
        Ok(self.primary_within(restricted, other.into_iter().filter(can_replace))?.unwrap_or(inner))
    }

    /// The first of `homes` that is not lossy, and whose primary is inside the placements of `restricted`.
    fn primary_within(
        &self,
        restricted: Partitions,
        homes: impl Iterator<Item = Partition>,
    ) -> Result<Option<Partition>> {
        for home in homes {
            let place = self.txn.place(home)?;
            let withheld = place.primary_region.as_deref().map(|it| self.residency.withheld_from(it));
            if place.is_readable && !place.is_lossy && (withheld.unwrap_or_default() & restricted).is_empty() {
                return Ok(Some(home));
            }
        }
        Ok(None)
    }

    /// The best home whose regions are all inside the placements of `restricted`.
    fn home_within(&self, restricted: Partitions, needs: Needs, own: Option<Partition>) -> Result<Partition> {
        for home in needs.home.into_iter().chain(own).chain(restricted.iter()).chain(self.residency.occupied.iter()) {
            if self.txn.place(home)?.is_readable && self.residency.encloses(home, restricted) {
                return Ok(home);
            }
        }
        // Of placements that only overlap, none is inside all others.
        Ok(needs
            .home
            .filter(|home| restricted.contains(*home))
            .or(own)
            .or(restricted.first())
            .unwrap_or(Partition::MAIN))
    }

    pub(super) fn move_to(&mut self, home: Partition) -> Result<()> {
        self.routing.destination = Some(home);
        // The client's node would look for the receipt in the other partition.
        if matches!(self.routing.role, Role::Forwarded { home: served, .. } if served != home) {
            return self.leave();
        }
        self.txn.set_home(home);
        self.require_primary()
    }

    fn check_stay(&self, home: Partition) -> Result<()> {
        if self.state.settings.stays
            && let Some(region) = self.txn.place(home)?.primary_region.filter(|it| **it != *self.state.region)
        {
            bail!(
                OBJECT_NOT_IN_PREREQUISITE_STATE,
                "the statement needs region \"{region}\", and lightcone.stay is on"
            );
        }
        Ok(())
    }

    /// The partitions that both this node and the client's region store, without the zones that have no tables.
    pub(super) fn readable_partitions(&self, schema: &Schema, regions: &Regions) -> Result<Partitions> {
        let zones = regions.zones.iter().map(|it| it.1);
        let unused: Partitions = zones.filter(|zone| schema.tables_in(*zone).next().is_none()).collect();
        let readable = |partition| self.txn.place(partition).map(|it| it.is_readable.then_some(partition)).transpose();
        // The schema can reach a remote region before the catalogue names its new partitions.
        ((regions.partitions() - unused) & self.txn.partitions()?).iter().filter_map(readable).collect()
    }
}

/// The first statement that writes or locks chooses the home. One that cannot be planned yet has no preference.
fn script_needs(cx: &mut Context, statements: &[Parsed]) -> Result<Needs> {
    let mut all = Needs::default();
    for parsed in statements {
        cx.check_interrupts()?;
        let needs = match &parsed.statement {
            Some(statement) if crate::parse::has_plan(statement) && !matches!(statement, Statement::Explain { .. }) => {
                parsed.plan(cx, &[], false).and_then(|it| Needs::of(cx, &it.plan, &[])).unwrap_or(Needs::PRIMARY)
            }
            Some(Statement::Copy(copy)) => Needs::of_copy(cx, copy).unwrap_or(Needs::PRIMARY),
            _ => Needs::of_command(parsed),
        };
        if needs.main {
            return Ok(needs);
        } else if needs.primary {
            all = Needs { home: all.home.or(needs.home), ..needs };
        }
    }
    Ok(all)
}
