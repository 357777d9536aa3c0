//! Exclusion constraints.
//!
//! Conflicting rows have the same values in the keys that are compared by `=`. A writer locks those values, and then
//! compares its row with the latest rows that have them.

use lc_sql_txn::{Direction, KeyRange, LockMode, LockName, LockWait, Partition, Scan, Snapshot, Transaction};
use lc_sql_types::{Call, Collation, Error, Result, Value, error};

use super::key::{EntryKey, encode};
use super::rules::IndexRules;
use super::{RowId, fetch, row_id, violation};
use crate::context::Context;
use crate::schema::{Index, Table};

pub(super) struct Exclusion<'a> {
    pub table: &'a Table,
    pub index: &'a Index,
    pub rules: &'a IndexRules,
}

/// Does nothing for the keys of other indexes.
pub(super) fn lock(txn: &Transaction, index: &Index, partition: Partition, key: &EntryKey) -> Result<()> {
    let name =
        key.excluding().map(|values| LockName::key(index.storage.in_partition(partition), &[b"x", values].concat()));
    name.map_or(Ok(()), |name| txn.lock(name, LockMode::Exclusive, LockWait::Wait).map(drop))
}

impl Exclusion<'_> {
    /// Another row that conflicts with this one, whose entry is `key`.
    pub fn find_conflict(
        &self,
        cx: &mut Context,
        key: &EntryKey,
        (id, row): (RowId, &[Value]),
    ) -> Result<Option<Vec<Value>>> {
        let Some(prefix) = key.excluding() else { return Ok(None) };
        let (mut range, mut candidates) = (KeyRange::prefix(prefix), usize::MAX);
        // Ranges that do not overlap end in the order in which they begin, so only the last candidate can reach this one.
        if let [(at, _)] = self.rules.operators[..]
            && self.index.exclusion[at] == "&&"
            && self.index.keys[at].ty.subtype().is_some()
        {
            let Some(limits) = self.rules.value(cx, at, row)?.ranges_beginning_by_end()? else { return Ok(None) };
            let mut keys = [prefix.to_vec(), prefix.to_vec()];
            limits.iter().zip(&mut keys).for_each(|(limit, key)| encode(limit, &self.index.keys[at], key));
            let [start, end] = keys;
            (range, candidates) = (KeyRange { start, end: Some(end) }, 1);
        }
        let storage = self.index.storage.in_partition(Partition::of_row(id));
        let mut scan = Scan::new(&Snapshot::latest(), storage, range, Direction::Backward);
        while candidates > 0
            && let Some((_, other)) = scan.next(cx.txn)?
        {
            let other = Some(row_id(other)?).filter(|other| *other != id);
            let Some(other) = other.map_or(Ok(None), |id| fetch(cx.txn, &Snapshot::latest(), self.table, id))? else {
                continue;
            };
            if self.all_hold(cx, [row, &other])? {
                return Ok(Some(other));
            }
            candidates -= 1;
            cx.check_interrupts()?;
        }
        Ok(None)
    }

    fn all_hold(&self, cx: &mut Context, [a, b]: [&[Value]; 2]) -> Result<bool> {
        for (at, operator) in &self.rules.operators {
            let operands = [self.rules.value(cx, *at, a)?, self.rules.value(cx, *at, b)?];
            let call = Call { env: cx, types: &operator.args, result: operator.result, collation: Collation::DEFAULT };
            if operator.function.call(&call, &operands)? != Value::Bool(true) {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Fails if another row conflicts with this one.
    pub fn check(&self, cx: &mut Context, key: &EntryKey, (id, row): (RowId, &[Value])) -> Result<()> {
        let Some(other) = self.find_conflict(cx, key, (id, row))? else { return Ok(()) };
        let Exclusion { table, index, rules } = *self;
        let [own, other] = [row, &other].map(|row| violation::index_key(cx, table, index, rules, row));
        let error =
            error!(EXCLUSION_VIOLATION, "conflicting key value violates exclusion constraint \"{}\"", index.name);
        let detail = format!("{} conflicts with existing key {}.", own?, other?.trim_start_matches("Key "));
        Err(violation::in_table(cx, table, error.with_constraint(&index.name).with_detail(detail)))
    }
}

/// Without its entries, the constraint cannot be checked.
pub(super) fn unchecked(index: &Index) -> Error {
    error!(OBJECT_NOT_IN_PREREQUISITE_STATE, "the index of exclusion constraint \"{}\" must be rebuilt", index.name)
        .with_hint("Run REINDEX INDEX.")
}
