//! Transaction blocks: `BEGIN`, `COMMIT`, savepoints, and what an error does to them.

use std::time::Duration;

use lc_sql_syntax::ast::{AsOf, Isolation, Statement, Transaction, TransactionModes};
use lc_sql_txn::{CommitId, Freshness, LockMode, LockName, LockWait};
use lc_sql_types::{Error, Result, bail, error};
use serde::{Deserialize, Serialize};

use super::Session;
use super::routing::MOVABLE_SAVEPOINTS_MAX;
use crate::schema::Cluster;
use crate::state::settings::Layers;
use crate::state::{Deferred, Mark};
use crate::statement::freshness_of;
use crate::table;

/// Shared by the transactions that are committing the move of a table. No object has this oid.
const MOVES_LOCK: LockName = LockName::Object(0);

const SAVEPOINTS_MAX: usize = 100_000;
const MODES: [&str; 3] = ["transaction_isolation", "transaction_read_only", "transaction_deferrable"];

/// The state of a session's transaction.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Status {
    /// There is none.
    #[default]
    Idle,
    /// It began without `BEGIN`, and commits at the end of the client's request.
    Implicit,
    /// It began with `BEGIN`.
    Open,
    /// A statement has failed, and only a rollback is accepted.
    Failed,
    /// It was lost with its primary. The client learns that from its next statement.
    Lost,
}

#[derive(Default)]
pub(super) struct Block {
    pub status: Status,
    /// Whether the transaction may have writes, locks or a snapshot on this node.
    pub is_pinned: bool,
    /// Whether an implicit transaction has more than one statement.
    pub has_several: bool,
    /// Whether the last statement was `COMMIT`.
    is_ending: bool,
    /// Whether it said `AND CHAIN`.
    pub is_chained: bool,
    /// `AS OF SYSTEM TIME`.
    pub staleness: Option<Staleness>,
    /// Whether the last statement has an `AS OF SYSTEM TIME` of its own.
    pub is_follower_read: bool,
    was_lost: bool,
    savepoints: Vec<Savepoint>,
    /// The number of savepoints so far, also released ones. It dates portals.
    pub savepoint_count: u64,
}

#[derive(Clone, Copy, Serialize, Deserialize)]
pub(super) struct Staleness {
    pub limit: Option<Duration>,
}

/// An unpinned transaction before a statement, for [`Session::restart`].
pub struct Checkpoint {
    status: Status,
    has_several: bool,
    settings: Layers,
}

struct Savepoint {
    name: String,
    number: u64,
    mark: Mark,
}

impl Block {
    pub fn can_move_savepoint(&self) -> bool {
        self.savepoints.len() < MOVABLE_SAVEPOINTS_MAX
    }

    /// Before the transaction is pinned, a savepoint has only its name and settings.
    pub fn movable_savepoints(&self) -> Vec<(String, Layers)> {
        let savepoints = if self.is_pinned { &[][..] } else { &self.savepoints };
        savepoints.iter().map(|it| (it.name.clone(), it.mark.settings.clone())).collect()
    }
}

impl Session {
    /// The state of the transaction.
    pub fn status(&self) -> Status {
        self.block.status
    }

    /// Whether the caller must call [`Session::commit`] now: after `COMMIT`, or at the end of a request without `BEGIN`.
    pub fn is_commit_due(&self, is_end_of_request: bool) -> bool {
        self.block.is_ending || is_end_of_request && self.block.status == Status::Implicit
    }

    /// Ends the transaction, also if it fails. `receipt` is stored with its writes.
    pub fn commit(&mut self, receipt: Option<(CommitId, &[u8])>) -> Result<()> {
        let outcome = match self.prepare_commit() {
            Ok(()) => self.txn.commit(receipt).inspect_err(|_| {
                if !self.txn.is_outcome_unknown() {
                    self.state.undo_user_edits();
                }
            }),
            Err(error) => self.txn.confirm().and(Err(error)),
        };
        self.block.is_chained &= outcome.is_ok();
        if outcome.is_ok() {
            if !self.state.moved_into.is_empty() {
                self.end_moves(LockWait::Wait);
            }
            // The purge may have begun during a long commit. The rows are erased, whether this fails or not.
            _ = self.schedule_purge();
            self.end_transaction(true);
            self.state.schemas.share_commit(&self.txn);
            self.txn.fold_last_commit();
        } else {
            self.rollback();
        }
        outcome
    }

    fn prepare_commit(&mut self) -> Result<()> {
        if !self.state.deferred.is_empty() {
            table::check_deferred(&mut self.context()?)?;
        }
        self.store_held_cursors()?;
        if !self.state.dropped_at_commit.is_empty() {
            crate::ddl::drop_at_commit(&mut self.schema_context()?)?;
        }
        let written = self.txn.written_beside_ddl();
        if written.iter().any(|storage| storage.partition() != lc_sql_txn::Partition::MAIN) {
            table::move_restricted_tables(&mut self.schema_context()?, &written)?;
        }
        if let Some(cluster) = self.state.host.cluster().filter(|_| !self.state.moved_into.is_empty()) {
            self.txn.lock(MOVES_LOCK, LockMode::RowExclusive, LockWait::Wait)?;
            for &created_ms in &self.state.moved_tables {
                cluster.begin_move(self.state.moved_into, Some(created_ms).filter(|ms| *ms > 0))?;
            }
        }
        self.schedule_purge()?;
        self.state.apply_user_edits()
    }

    /// Precedes the commit, so that no crash leaves erased rows without their purge.
    fn schedule_purge(&self) -> Result<()> {
        self.state.host.cluster().filter(|_| self.state.has_erased).map_or(Ok(()), Cluster::purge_later)
    }

    /// Between transactions, records a time by which all moves of tables have ended, also those of crashed nodes.
    /// Maintenance repeats it after a failure.
    pub(super) fn end_moves(&self, wait: LockWait) {
        let Some((cluster, count)) = self.state.host.cluster().and_then(|it| Some((it, it.open_moves()?))) else {
            return;
        };
        let is_free = self.txn.lock(MOVES_LOCK, LockMode::AccessExclusive, wait).unwrap_or(false);
        // The commit has no writes. It confirms that the lock came from the present primary.
        if self.txn.commit(None).is_ok() && is_free {
            _ = cluster.end_moves(count);
        }
    }

    /// Ends the transaction without its writes.
    pub fn rollback(&mut self) {
        self.txn.rollback();
        self.end_transaction(false);
    }

    pub(super) fn end_transaction(&mut self, is_committed: bool) {
        let state = &mut self.state;
        let chained = self.block.is_chained.then(|| MODES.map(|name| state.settings.get(name).ok().map(str::to_owned)));
        self.portals.retain(|_, portal| portal.outlives_transaction(is_committed));
        state.settings.end_transaction(is_committed);
        state.dropped_at_commit.clear();
        state.code.end_transaction();
        state.truncate_user_edits(0);
        (state.moved_into, state.moved_tables, state.has_erased) = Default::default();
        (state.deferred, state.has_queried, state.transaction_id) = (Deferred::default(), false, None);
        (self.copy, self.block) = (None, Block::default());
        for (name, value) in MODES.into_iter().zip(chained.into_iter().flatten()) {
            // The value was accepted before.
            let _ = state.set(name, value.as_deref(), true);
            (self.block.status, state.transaction_micros) = (Status::Open, state.statement_micros);
        }
    }

    /// After an error: undoes the transaction back to its last savepoint, and releases those locks.
    pub fn fail(&mut self) {
        self.copy = None;
        if matches!(self.block.status, Status::Idle | Status::Implicit) {
            return self.rollback();
        }
        match self.block.savepoints.len().checked_sub(1) {
            Some(last) => self.rollback_to(last),
            None => self.discard_work(),
        }
        self.block.status = Status::Failed;
    }

    /// The transaction was lost with its primary, including its savepoints.
    pub fn lose_transaction(&mut self) {
        self.discard_work();
        self.block.was_lost = true;
        self.residency.reported = Default::default();
        match self.block.status {
            Status::Idle | Status::Implicit => self.rollback(),
            Status::Open => self.block.status = Status::Lost,
            Status::Failed | Status::Lost => {}
        }
    }

    /// `None` if the transaction has done something that it could not repeat.
    pub fn checkpoint(&self) -> Option<Checkpoint> {
        let Block { status, has_several, .. } = self.block;
        (!self.is_pinned()).then(|| Checkpoint { status, has_several, settings: self.state.settings.layers().clone() })
    }

    /// Undoes a statement that has lost another partition's primary, so that it can run again. False if it cannot.
    pub fn restart(&mut self, Checkpoint { status, has_several, settings }: Checkpoint) -> bool {
        // The statement that sets the first region has partitions before the schema names them.
        let is_regional = self.routing.regions.is_some() || self.txn.partitions().is_ok_and(|it| it.only().is_none());
        if !is_regional || self.routing.is_in_script || self.has_resources() {
            return false;
        }
        let savepoints = std::mem::take(&mut self.block.savepoints);
        let block = Block { status, has_several, staleness: self.block.staleness, ..Block::default() };
        self.rollback();
        (self.block, self.state.meter.has_run) = (block, false);
        self.state.settings.restore(settings);
        savepoints.into_iter().for_each(|it| self.push_savepoint(it.name, it.mark.settings));
        true
    }

    /// The error of a transaction that was lost with its primary.
    pub fn primary_lost(&self) -> Error {
        let name = &self.state.database.name;
        error!(SERIALIZATION_FAILURE, "the primary of database \"{name}\" has changed or is unreachable")
            .with_hint("The transaction was not committed. Run it again.")
    }

    fn discard_work(&mut self) {
        self.portals.retain(|_, portal| portal.outlives_transaction(false));
        self.txn.rollback();
        self.block.savepoints.clear();
        self.block.is_pinned = false;
    }

    /// Begins an implicit transaction if there is none, and refuses the statements that a failed one does not accept.
    pub(super) fn admit(&mut self, statement: Option<&Statement>) -> Result<()> {
        use Transaction::{Commit, Rollback, RollbackTo};
        self.state.process.set_timeout(self.state.settings.statement_timeout);
        self.txn.set_lock_timeout(self.state.settings.lock_timeout);
        self.txn.set_stay(self.state.settings.stays);
        self.block.is_follower_read = statement.and_then(Statement::as_of).is_some();
        self.state.add_temporary_to_path();
        if let Some(Statement::Fetch { cursor, .. } | Statement::Close(Some(cursor))) = statement {
            self.adopt_cursor(cursor)?;
        }
        match (self.block.status, statement) {
            (Status::Idle, _) => {
                (self.block.status, self.state.transaction_micros) = (Status::Implicit, self.state.statement_micros);
            }
            (Status::Implicit | Status::Open, _)
            | (_, None | Some(Statement::Transaction(Commit { .. } | Rollback { .. } | RollbackTo(_)))) => {}
            (Status::Failed | Status::Lost, _) => return self.check_not_failed(),
        }
        Ok(())
    }

    pub(super) fn check_not_failed(&self) -> Result<()> {
        match self.block.status {
            Status::Lost => Err(self.primary_lost()),
            Status::Failed => bail!(
                IN_FAILED_SQL_TRANSACTION,
                "current transaction is aborted, commands ignored until end of transaction block"
            ),
            Status::Idle | Status::Implicit | Status::Open => Ok(()),
        }
    }

    /// Executes a transaction statement, and returns its tag.
    pub(super) fn control(&mut self, statement: &Transaction) -> Result<&'static str> {
        Ok(match statement {
            Transaction::Begin { modes, start } => {
                if std::mem::replace(&mut self.block.status, Status::Open) == Status::Open {
                    self.state.warning(error!(ACTIVE_SQL_TRANSACTION, "there is already a transaction in progress"));
                }
                self.set_modes(*modes, "")?;
                if *start { "START TRANSACTION" } else { "BEGIN" }
            }
            Transaction::Commit { chain } => self.end_block(true, *chain)?,
            Transaction::Rollback { chain } => self.end_block(false, *chain)?,
            Transaction::Savepoint(name) => self.add_savepoint(name).map(|()| "SAVEPOINT")?,
            Transaction::Release(name) => {
                let index = self.find_savepoint("RELEASE SAVEPOINT", name)?;
                self.block.savepoints[index].mark.release(&self.txn);
                self.state.settings.restore_access_mode(&self.block.savepoints[index].mark.settings);
                self.state.add_temporary_to_path();
                self.block.savepoints.truncate(index);
                "RELEASE"
            }
            Transaction::RollbackTo(name) => {
                self.rollback_to(self.find_savepoint("ROLLBACK TO SAVEPOINT", name)?);
                self.block.status = Status::Open;
                "ROLLBACK"
            }
        })
    }

    fn end_block(&mut self, commits: bool, is_chained: bool) -> Result<&'static str> {
        match self.block.status {
            Status::Lost if commits => {
                self.rollback();
                return Err(self.primary_lost());
            }
            Status::Implicit if is_chained => return Err(outside_block("AND CHAIN")),
            Status::Implicit => {
                self.state.warning(error!(NO_ACTIVE_SQL_TRANSACTION, "there is no transaction in progress"))
            }
            _ => {}
        }
        self.block.is_chained = is_chained;
        self.block.is_ending = commits && self.block.status != Status::Failed;
        if self.block.is_ending {
            return Ok("COMMIT");
        }
        self.rollback();
        Ok("ROLLBACK")
    }

    /// Sets the transaction's modes, or with the prefix `default_` the session's.
    pub(super) fn set_modes(&mut self, mut modes: TransactionModes, prefix: &str) -> Result<()> {
        if let Some(as_of) = modes.as_of {
            self.set_staleness(as_of, prefix.is_empty())?;
            modes.isolation.get_or_insert(Isolation::RepeatableRead);
        }
        let switch = |mode: Option<bool>| mode.map(|is_on| if is_on { "on" } else { "off" });
        let isolation = modes.isolation.map(|level| match level {
            Isolation::ReadUncommitted => "read uncommitted",
            Isolation::ReadCommitted => "read committed",
            Isolation::RepeatableRead => "repeatable read",
            Isolation::Serializable => "serializable",
        });
        let values = MODES.into_iter().zip([isolation, switch(modes.read_only), switch(modes.deferrable)]);
        values
            .filter(|it| it.1.is_some())
            .try_for_each(|(name, value)| self.state.set(&format!("{prefix}{name}"), value, false))
    }

    fn set_staleness(&mut self, as_of: AsOf, is_for_transaction: bool) -> Result<()> {
        if !is_for_transaction {
            return Err(
                Error::unsupported("AS OF SYSTEM TIME for a session").with_hint("Set lightcone.read to session.")
            );
        } else if self.state.has_queried || self.block.is_pinned || !self.block.savepoints.is_empty() {
            bail!(ACTIVE_SQL_TRANSACTION, "AS OF SYSTEM TIME must be set before any query or savepoint");
        }
        let limit = if let Freshness::Bounded(limit) = freshness_of(as_of)? { Some(limit) } else { None };
        self.block.staleness = Some(Staleness { limit });
        Ok(())
    }

    fn add_savepoint(&mut self, name: &str) -> Result<()> {
        if self.block.status == Status::Implicit {
            return Err(outside_block("SAVEPOINT"));
        } else if self.block.savepoints.len() == SAVEPOINTS_MAX {
            bail!(PROGRAM_LIMIT_EXCEEDED, "a transaction can have at most {SAVEPOINTS_MAX} open savepoints");
        }
        self.push_savepoint(name.to_owned(), self.state.settings.layers().clone());
        Ok(())
    }

    pub(super) fn push_savepoint(&mut self, name: String, settings: Layers) {
        self.block.savepoint_count += 1;
        let mut mark = Mark::new(&self.txn, &self.state);
        mark.settings = settings;
        self.block.savepoints.push(Savepoint { name, number: self.block.savepoint_count, mark });
    }

    fn find_savepoint(&self, command: &str, name: &str) -> Result<usize> {
        self.block.savepoints.iter().rposition(|it| it.name == name).ok_or_else(|| match self.block.status {
            Status::Implicit => outside_block(command),
            _ if self.block.was_lost => self.primary_lost(),
            _ => error!(INVALID_SAVEPOINT_SPECIFICATION, "savepoint \"{name}\" does not exist"),
        })
    }

    fn rollback_to(&mut self, index: usize) {
        self.block.savepoints.truncate(index + 1);
        let savepoint = &self.block.savepoints[index];
        self.portals.retain(|_, portal| portal.savepoint_count < Some(savepoint.number));
        savepoint.mark.return_to(&self.txn, &mut self.state);
    }

    /// Fails if the statement is a transaction of its own, in which it would have no effect.
    pub(super) fn require_block(&self, command: &str) -> Result<()> {
        if self.is_in_block() { Ok(()) } else { Err(outside_block(command)) }
    }

    /// For statements that cannot be rolled back.
    pub(super) fn refuse_block(&self, command: &str) -> Result<()> {
        if self.is_in_block() {
            bail!(ACTIVE_SQL_TRANSACTION, "{command} cannot run inside a transaction block");
        }
        Ok(())
    }

    pub(super) fn is_in_block(&self) -> bool {
        self.block.status != Status::Implicit || self.block.has_several
    }
}

fn outside_block(command: &str) -> Error {
    error!(NO_ACTIVE_SQL_TRANSACTION, "{command} can only be used in transaction blocks")
}
