//! The checks that wait for the end of the transaction. `table/checks.rs` runs them.

use std::collections::BTreeMap;
use std::ops::Range;

use lc_sql_types::Result;

use super::{Check, CheckKind, Queue};
use crate::schema::{ConstraintKind, Oid, Schema};

/// The checks that a transaction has put off, and the effect of its `SET CONSTRAINTS`.
#[derive(Default)]
pub(crate) struct Deferred {
    /// Keeps passed checks, because a rollback to a savepoint can undo the change that made them pass.
    pub queue: Queue,
    /// The positions in `queue` of the passed checks, in the order in which they passed.
    pub passed: Vec<Range<usize>>,
    pub modes: Modes,
}

#[derive(Clone, Default)]
pub(crate) struct Modes {
    pub all_deferred: Option<bool>,
    pub deferred: BTreeMap<Oid, bool>,
}

/// The state of [`Deferred`] at a savepoint.
#[derive(Clone)]
pub(crate) struct DeferredMark {
    queued: usize,
    passed: usize,
    modes: Modes,
}

impl Deferred {
    pub fn is_empty(&self) -> bool {
        self.queue.len() == self.passed.iter().map(Range::len).sum::<usize>()
    }

    pub fn mark(&self) -> DeferredMark {
        DeferredMark { queued: self.queue.len(), passed: self.passed.len(), modes: self.modes.clone() }
    }

    pub fn has_grown_since(&self, mark: &DeferredMark) -> bool {
        self.queue.len() > mark.queued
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
            is_found |= schema.trigger(check.constraint).is_some_and(|(owner, _)| owner.header().oid == table);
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

    pub fn for_each_pending(&self, mut visit: impl FnMut(usize, &Check) -> Result<()>) -> Result<()> {
        let mut passed = self.passed.clone();
        passed.sort_unstable_by_key(|positions| std::cmp::Reverse(positions.start));
        self.queue.for_each(|at, check| {
            passed.pop_if(|positions| positions.end <= at);
            if passed.last().is_some_and(|positions| positions.contains(&at)) { Ok(()) } else { visit(at, check) }
        })
    }
}
