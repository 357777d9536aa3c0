//! The checks and cascades that run at the end of a statement or of the transaction.

use std::collections::BTreeMap;
use std::ops::Range;

use lc_sql_syntax::ast::Name;
use lc_sql_txn::{Partition, Snapshot};
use lc_sql_types::{Result, bail};

use super::check_queue::{Check, CheckKind, Queue};
use super::children::Unseen;
use super::foreign_key::Links;
use super::key::EntryKey;
use super::scanned_keys::NewKeys;
use super::unique::UniqueKey;
use super::{Attempt, RowId, batched, fetch, is_wide, locked_schema, rerunnable, rules, violation};
use crate::context::Context;
use crate::schema::{Action, ConstraintKind, Object, Oid, Schema};

/// The checks that a transaction has put off, and the effect of its `SET CONSTRAINTS`.
#[derive(Default)]
pub(crate) struct Deferred {
    /// Keeps passed checks, because a rollback to a savepoint can undo the change that made them pass.
    queue: Queue,
    /// The positions in `queue` of the passed checks, in the order in which they passed.
    passed: Vec<Range<usize>>,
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

/// Returns the checks that are due now. The others wait for the end of the transaction.
fn take_due(cx: &mut Context, queue: Queue) -> Result<Queue> {
    let (mut due, mut deferred) = (Queue::default(), std::mem::take(&mut cx.session.deferred.queue));
    let outcome = queue.for_each(|_, check| {
        let schema = locked_schema(cx)?;
        if cx.session.deferred.modes.defers(&schema, check) { &mut deferred } else { &mut due }.push(cx, check.clone())
    });
    cx.session.deferred.queue = deferred;
    outcome.map(|()| due)
}

impl Deferred {
    pub fn is_empty(&self) -> bool {
        self.queue.len() == self.passed.iter().map(Range::len).sum::<usize>()
    }

    pub fn mark(&self) -> DeferredMark {
        DeferredMark { queued: self.queue.len(), passed: self.passed.len(), modes: self.modes.clone() }
    }

    pub fn rollback_to(&mut self, mark: &DeferredMark) {
        self.queue.truncate(mark.queued);
        self.passed.truncate(mark.passed);
        self.modes = mark.modes.clone();
    }

    /// True if a change of this table is still unchecked.
    pub fn concerns(&self, schema: &Schema, table: Oid) -> Result<bool> {
        let mut is_found = false;
        self.for_each_pending(|_, check| {
            is_found |= schema.constraint(check.constraint).is_some_and(|(owner, constraint)| {
                match (&check.kind, &constraint.kind) {
                    (CheckKind::Parent(_), ConstraintKind::ForeignKey(key)) => key.parent == table,
                    _ => owner.oid == table,
                }
            });
            Ok(())
        })?;
        Ok(is_found)
    }

    fn for_each_pending(&self, mut visit: impl FnMut(usize, &Check) -> Result<()>) -> Result<()> {
        let mut passed = self.passed.clone();
        passed.sort_unstable_by_key(|positions| std::cmp::Reverse(positions.start));
        self.queue.for_each(|at, check| {
            passed.pop_if(|positions| positions.end <= at);
            if passed.last().is_some_and(|positions| positions.contains(&at)) { Ok(()) } else { visit(at, check) }
        })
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
pub(super) fn end_statement(cx: &mut Context, queue: Queue) -> Result<()> {
    if queue.len() == 0 {
        return Ok(());
    }
    let (due, mut may_write) = (take_due(cx, queue)?, false);
    due.for_each(|_, check| {
        may_write |= matches!(check.kind, CheckKind::Parent(_));
        Ok(())
    })?;
    if may_write { run_all(cx, &due) } else { verify(cx, &due) }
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
    let (schema, deferred) = (locked_schema(cx)?, std::mem::take(&mut cx.session.deferred));
    let (mut due, mut positions) = (Queue::default(), Vec::<Range<usize>>::new());
    let outcome = deferred.for_each_pending(|at, check| {
        if deferred.modes.defers(&schema, check) {
            return Ok(());
        }
        let first = positions.pop_if(|earlier| earlier.end == at).map_or(at, |earlier| earlier.start);
        positions.push(first..at + 1);
        due.push(cx, check.clone())
    });
    cx.session.deferred = deferred;
    outcome?;
    verify(cx, &due)?;
    cx.session.deferred.passed.extend(positions);
    Ok(())
}

/// Runs checks that write nothing, and so can run again without their statement.
fn verify(cx: &mut Context, checks: &Queue) -> Result<()> {
    while checks.len() > 0 && rerunnable(cx, |cx| run_all(cx, checks))?.is_none() {
        cx.check_interrupts()?;
    }
    Ok(())
}

/// Runs checks and all their consequences with one batch of locks. Tasks need those locks, so they come last.
fn run_all(cx: &mut Context, checks: &Queue) -> Result<()> {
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
        let mut queue = Queue::default();
        checks.for_each(|_, check| run(cx, check, &mut queue))?;
        while queue.len() > 0 {
            take_due(cx, std::mem::take(&mut queue))?.for_each(|_, check| run(cx, check, &mut queue))?;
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
