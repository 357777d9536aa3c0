//! The checks and cascades that run at the end of a statement or of the transaction.

use std::collections::BTreeMap;
use std::ops::Range;

use lc_sql_syntax::ast::{Deferral, Name};
use lc_sql_txn::{Partition, Snapshot};
use lc_sql_types::{Result, bail};

use super::children::Unseen;
use super::exclusion::Exclusion;
use super::foreign_key::Links;
use super::key::EntryKey;
use super::scanned_keys::NewKeys;
use super::unique::UniqueKey;
use super::{RowId, batched, fetch, is_wide, locked_schema, rerunnable, rules, triggers, violation};
use crate::context::Context;
use crate::schema::{Action, ConstraintKind, Oid, Schema};
use crate::state::{Attempt, Check, CheckKind, Modes, Queue, RowsRead};

/// Returns the checks that are due now. The others wait for the end of the transaction.
fn take_due(cx: &mut Context, queue: Queue) -> Result<Queue> {
    let (mut due, mut deferred) = (Queue::default(), std::mem::take(&mut cx.session.deferred.queue));
    let outcome = queue.for_each(|_, check| {
        let schema = locked_schema(cx)?;
        if cx.session.deferred.modes.defers(&schema, check) { &mut deferred } else { &mut due }
            .push(&cx.session.engine, check.clone())
    });
    cx.session.deferred.queue = deferred;
    outcome.map(|()| due)
}

impl Modes {
    fn defers(&self, schema: &Schema, check: &Check) -> bool {
        let chosen = self.deferred.get(&check.constraint).copied().or(self.all_deferred);
        if let CheckKind::Trigger(_) = check.kind {
            let deferral = schema.trigger(check.constraint).and_then(|(_, trigger)| trigger.deferral);
            return deferral.is_some_and(|it| {
                it != Deferral::NotDeferrable && chosen.unwrap_or(it == Deferral::InitiallyDeferred)
            });
        }
        let Some((_, constraint)) = schema.constraint(check.constraint) else { return false };
        if let (CheckKind::Parent(removal), ConstraintKind::ForeignKey(key)) = (&check.kind, &constraint.kind)
            && removal.action(key) != Action::Check
        {
            return false;
        }
        constraint.deferrable && chosen.unwrap_or(constraint.initially_deferred)
    }
}

/// Works through the queue. Cascades append to it, so a long chain of rows needs no deep stack.
pub(super) fn end_statement(cx: &mut Context, queue: Queue) -> Result<()> {
    if queue.len() == 0 {
        return Ok(());
    }
    let due = take_due(cx, queue)?;
    if has(&due, |kind| matches!(kind, CheckKind::Parent(_)))? { run_all(cx, &due) } else { verify(cx, &due) }
}

fn has(checks: &Queue, test: fn(&CheckKind) -> bool) -> Result<bool> {
    let mut is_found = false;
    checks
        .for_each(|_, check| {
            is_found |= test(&check.kind);
            Ok(())
        })
        .map(|()| is_found)
}

fn has_triggers(checks: &Queue) -> Result<bool> {
    has(checks, |kind| matches!(kind, CheckKind::Trigger(_)))
}

/// Runs all deferred checks, before a commit.
pub(crate) fn check_deferred(cx: &mut Context) -> Result<()> {
    while !cx.session.deferred.is_empty() {
        set_constraints(cx, &[], false)?;
    }
    Ok(())
}

/// `SET CONSTRAINTS`. No names means all.
pub(crate) fn set_constraints(cx: &mut Context, names: &[Name], deferred: bool) -> Result<()> {
    if names.is_empty() {
        cx.session.deferred.modes = Modes { all_deferred: Some(deferred), deferred: BTreeMap::new() };
    }
    for name in names {
        let found = cx.schema.search(cx.session.search_path(), name.schema.as_deref(), |namespace| {
            let owners = cx.schema.with_constraint(namespace, &name.name);
            let tables = owners.filter_map(|owner| cx.schema.table(owner.header().oid));
            let constraints = tables.filter_map(|table| {
                let triggers = table.triggers.iter().filter(|it| it.name == name.name);
                let mut triggers = triggers.filter_map(|it| Some((it.oid, it.deferral? != Deferral::NotDeferrable)));
                let own = table.find_constraint(&name.name).map(|it| (it.oid, it.deferrable));
                own.or_else(|| triggers.next()).map(|(oid, is_deferrable)| ((table.oid, oid), is_deferrable))
            });
            Some(constraints.collect::<Vec<_>>()).filter(|constraints| !constraints.is_empty())
        });
        let Some(found) = found else { bail!(UNDEFINED_OBJECT, "constraint \"{}\" does not exist", name.name) };
        if deferred && found.iter().any(|(_, is_deferrable)| !is_deferrable) {
            bail!(WRONG_OBJECT_TYPE, "constraint \"{}\" is not deferrable", name.name);
        }
        for (part @ (table, _), _) in found {
            let in_tree = cx.schema.with_partitions(table).into_iter().filter_map(|it| cx.schema.part_in(it, part));
            cx.session.deferred.modes.deferred.extend(in_tree.map(|oid| (oid, deferred)));
        }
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
        due.push(&cx.session.engine, check.clone())
    });
    cx.session.deferred = deferred;
    outcome?;
    // A trigger may run this statement too. After a failure, the rollback makes the checks pending again.
    cx.session.deferred.passed.extend(positions);
    verify(cx, &due)
}

/// Runs checks that write nothing, and so can run again without their statement. With triggers, they run once.
fn verify(cx: &mut Context, checks: &Queue) -> Result<()> {
    if has_triggers(checks)? {
        return run_all(cx, checks);
    }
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
            CheckKind::Trigger(row) => triggers::fire_after_row(cx, check.constraint, row),
            CheckKind::Child(id) => require_parent(cx, &mut links, check.constraint, *id),
            CheckKind::Parent(removal) => {
                let Some(link) = links.open_removal(cx, check.constraint, removal)? else { return Ok(()) };
                // A cascade copies only the parent's key, and a child is always within its parent's placement.
                let of_statement = cx.session.reads.replace_rows(RowsRead::default());
                let outcome = link.act(cx, removal, queue, &mut unseen);
                cx.session.reads.replace_rows(of_statement);
                outcome
            }
        }
    };
    let mut run_queue = |cx: &mut Context| {
        let mut queue = Queue::default();
        checks.for_each(|_, check| run(cx, check, &mut queue))?;
        while queue.len() > 0 {
            take_due(cx, std::mem::take(&mut queue))?.for_each(|_, check| run(cx, check, &mut queue))?;
        }
        Ok(())
    };
    // Without a batch, nothing makes triggers run again.
    if has_triggers(checks)? { run_queue(cx) } else { batched(cx, run_queue) }?;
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
    Exclusion { table, index, rules: &rules.indexes[at] }.check(cx, &key, (id, &row))?;
    let (partition, is_wide) = (Partition::of_row(id), is_wide(table, index, &[]));
    match key.unique().map(|key| UniqueKey { table, index, key, partition, is_wide }) {
        Some(unique) if unique.has_duplicate(cx, id)? => {
            unique.check_serializable(cx)?;
            Err(violation::unique(cx, table, index, &rules.indexes[at], &row)?)
        }
        _ => Ok(()),
    }
}
