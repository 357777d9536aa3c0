//! The checks and cascades that run at the end of a statement or of the transaction.

use std::collections::BTreeMap;

use lc_sql_syntax::ast::Name;
use lc_sql_txn::{Partition, Snapshot};
use lc_sql_types::{Result, Value, bail};

use super::children::{Removal, Unseen};
use super::foreign_key::Links;
use super::key::EntryKey;
use super::scanned_keys::NewKeys;
use super::unique::UniqueKey;
use super::{Attempt, RowId, batched, fetch, is_wide, locked_schema, rerunnable, rules, violation};
use crate::context::Context;
use crate::memory::Reservation;
use crate::schema::{Action, ConstraintKind, Object, Oid, Schema};

#[derive(Clone)]
pub(super) struct Check {
    /// For [`CheckKind::NewKey`], the index.
    pub constraint: Oid,
    pub kind: CheckKind,
}

#[derive(Clone)]
pub(super) enum CheckKind {
    /// The row had a duplicate in the index of a deferrable constraint.
    Unique(RowId),
    /// The row has a new key in an invalid unique index.
    NewKey(RowId),
    /// The row's parent was missing or locked.
    Child(RowId),
    Parent(Removal),
}

/// Checks, which count against the memory of queries.
#[derive(Default)]
pub(super) struct Queue {
    checks: Vec<Check>,
    memory: Option<Reservation>,
}

/// The checks that a transaction has put off, and the effect of its `SET CONSTRAINTS`.
#[derive(Default)]
pub(crate) struct Deferred {
    /// Keeps passed checks, because a rollback to a savepoint can undo the change that made them pass.
    queue: Queue,
    /// The positions in `queue` of the passed checks, in the order in which they passed.
    passed: Vec<usize>,
    modes: Modes,
}

#[derive(Clone, Default)]
struct Modes {
    all_deferred: Option<bool>,
    deferred: BTreeMap<Oid, bool>,
}

/// The state of [`Deferred`] at a savepoint.
#[derive(Clone)]
pub(crate) struct DeferredMark {
    queued: usize,
    passed: usize,
    modes: Modes,
}

impl Queue {
    pub fn len(&self) -> usize {
        self.checks.len()
    }

    pub fn truncate(&mut self, len: usize) {
        self.checks.truncate(len);
    }

    /// Empties the queue. The checks that are not returned wait for the end of the transaction.
    fn take_due(&mut self, cx: &mut Context) -> Result<Vec<Check>> {
        let mut due = Vec::new();
        for check in std::mem::take(&mut self.checks) {
            let schema = locked_schema(cx)?;
            if cx.session.deferred.modes.defers(&schema, &check) {
                let mut deferred = std::mem::take(&mut cx.session.deferred.queue);
                let outcome = deferred.push(cx, check);
                cx.session.deferred.queue = deferred;
                outcome?;
            } else {
                due.push(check);
            }
        }
        Ok(due)
    }

    pub fn push(&mut self, cx: &mut Context, check: Check) -> Result<()> {
        let values = match &check.kind {
            CheckKind::Parent(Removal { old, new, .. }) => {
                old.iter().chain(new.iter().flatten()).map(Value::memory_bytes).sum()
            }
            CheckKind::Unique(_) | CheckKind::NewKey(_) | CheckKind::Child(_) => 0,
        };
        self.memory.get_or_insert_with(|| cx.reserve()).grow(size_of::<Check>() + values)?;
        self.checks.push(check);
        Ok(())
    }
}

impl Deferred {
    pub fn is_empty(&self) -> bool {
        self.queue.checks.len() == self.passed.len()
    }

    pub fn mark(&self) -> DeferredMark {
        DeferredMark { queued: self.queue.checks.len(), passed: self.passed.len(), modes: self.modes.clone() }
    }

    pub fn rollback_to(&mut self, mark: &DeferredMark) {
        self.queue.checks.truncate(mark.queued);
        self.passed.truncate(mark.passed);
        self.modes = mark.modes.clone();
    }

    /// True if a change of this table is still unchecked.
    pub fn concerns(&self, schema: &Schema, table: Oid) -> bool {
        self.pending().map(|at| &self.queue.checks[at]).any(|check| {
            schema.constraint(check.constraint).is_some_and(|(owner, constraint)| {
                match (&check.kind, &constraint.kind) {
                    (CheckKind::Parent(_), ConstraintKind::ForeignKey(key)) => key.parent == table,
                    _ => owner.oid == table,
                }
            })
        })
    }

    fn pending(&self) -> impl Iterator<Item = usize> + use<> {
        let mut is_pending = vec![true; self.queue.checks.len()];
        self.passed.iter().for_each(|at| is_pending[*at] = false);
        (0..is_pending.len()).filter(move |at| is_pending[*at])
    }
}

impl Modes {
    fn defers(&self, schema: &Schema, check: &Check) -> bool {
        let Some((_, constraint)) = schema.constraint(check.constraint) else { return false };
        if let (CheckKind::Parent(removal), ConstraintKind::ForeignKey(key)) = (&check.kind, &constraint.kind)
            && removal.action(key) != Action::Check
        {
            return false;
        }
        let chosen = self.deferred.get(&constraint.oid).copied().or(self.all_deferred);
        constraint.deferrable && chosen.unwrap_or(constraint.initially_deferred)
    }
}

/// Works through the queue. Cascades append to it, so a long chain of rows needs no deep stack.
pub(super) fn end_statement(cx: &mut Context, mut queue: Queue) -> Result<()> {
    let due = queue.take_due(cx)?;
    if due.iter().any(|check| matches!(check.kind, CheckKind::Parent(_))) {
        run_all(cx, &due, &mut queue)
    } else {
        verify(cx, &due)
    }
}

/// Runs all deferred checks, before a commit.
pub(crate) fn check_deferred(cx: &mut Context) -> Result<()> {
    set_constraints(cx, &[], false)
}

/// `SET CONSTRAINTS`. No names means all.
pub(crate) fn set_constraints(cx: &mut Context, names: &[Name], deferred: bool) -> Result<()> {
    if names.is_empty() {
        cx.session.deferred.modes = Modes { all_deferred: Some(deferred), deferred: BTreeMap::new() };
    }
    for name in names {
        let found = cx.schema.search(cx.session.search_path(), name.schema.as_deref(), |namespace| {
            let constraints = cx.schema.objects().filter_map(|object| match object {
                Object::Table(table) if table.namespace == namespace => table.find_constraint(&name.name),
                _ => None,
            });
            Some(constraints.collect::<Vec<_>>()).filter(|constraints| !constraints.is_empty())
        });
        let Some(found) = found else { bail!(UNDEFINED_OBJECT, "constraint \"{}\" does not exist", name.name) };
        if deferred && found.iter().any(|constraint| !constraint.deferrable) {
            bail!(WRONG_OBJECT_TYPE, "constraint \"{}\" is not deferrable", name.name);
        }
        cx.session.deferred.modes.deferred.extend(found.iter().map(|constraint| (constraint.oid, deferred)));
    }
    cx.session.attempt = Attempt::default();
    let (schema, deferred) = (locked_schema(cx)?, &cx.session.deferred);
    let pending = deferred.pending().map(|at| (at, deferred.queue.checks[at].clone()));
    let (positions, due): (Vec<_>, Vec<_>) = pending.filter(|(_, it)| !deferred.modes.defers(&schema, it)).unzip();
    verify(cx, &due)?;
    cx.session.deferred.passed.extend(positions);
    Ok(())
}

/// Runs checks that write nothing, and so can run again without their statement.
fn verify(cx: &mut Context, checks: &[Check]) -> Result<()> {
    while !checks.is_empty() && rerunnable(cx, |cx| run_all(cx, checks, &mut Queue::default()))?.is_none() {
        cx.check_interrupts()?;
    }
    Ok(())
}

/// Runs checks and all their consequences with one batch of locks. Tasks need those locks, so they come last.
fn run_all(cx: &mut Context, checks: &[Check], queue: &mut Queue) -> Result<()> {
    let (mut links, mut unseen, mut keys) = (Links::default(), Unseen::default(), NewKeys::default());
    let mut run = |cx: &mut Context, check: &Check, queue: &mut Queue| {
        cx.check_interrupts()?;
        match &check.kind {
            CheckKind::Unique(id) => require_unique(cx, check.constraint, *id),
            CheckKind::NewKey(id) => {
                keys.add(check.constraint, *id);
                Ok(())
            }
            CheckKind::Child(id) => require_parent(cx, &mut links, check.constraint, *id),
            CheckKind::Parent(removal) => {
                let link = links.open_removal(cx, check.constraint, removal)?;
                link.map_or(Ok(()), |link| link.act(cx, removal, queue, &mut unseen))
            }
        }
    };
    batched(cx, |cx| {
        checks.iter().try_for_each(|check| run(cx, check, queue))?;
        while !queue.checks.is_empty() {
            queue.take_due(cx)?.iter().try_for_each(|check| run(cx, check, queue))?;
        }
        Ok(())
    })?;
    keys.require_unique(cx)?;
    unseen.require_none(cx)
}

fn require_parent(cx: &mut Context, links: &mut Links, constraint: Oid, id: RowId) -> Result<()> {
    let partition = Partition::of_row(id);
    let Some(link) = links.open_child(cx, constraint, partition)? else { return Ok(()) };
    fetch(cx.txn, &Snapshot::latest(), &link.child, id)?.map_or(Ok(()), |row| link.require_parent(cx, partition, &row))
}

fn require_unique(cx: &mut Context, constraint: Oid, id: RowId) -> Result<()> {
    let schema = locked_schema(cx)?;
    let Some((table, constraint)) = schema.constraint(constraint) else { return Ok(()) };
    let at = table.indexes.iter().position(|index| constraint.index() == Some(index.oid));
    let Some((at, row)) = at.zip(fetch(cx.txn, &Snapshot::latest(), table, id)?) else { return Ok(()) };
    let (index, rules, mut key) = (&table.indexes[at], rules(cx, table)?, EntryKey::default());
    key.set(cx, index, &rules.indexes[at], id, &row)?;
    let (partition, is_wide) = (Partition::of_row(id), is_wide(table, index, &[]));
    match key.unique().map(|key| UniqueKey { table, index, key, partition, is_wide }) {
        Some(unique) if unique.has_duplicate(cx, id)? => {
            unique.check_serializable(cx)?;
            Err(violation::unique(cx, table, index, &rules.indexes[at], &row)?)
        }
        _ => Ok(()),
    }
}
