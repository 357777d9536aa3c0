//! Indexes whose entries were computed with other rules than this node's, such as older time zone rules.
//!
//! The node does not read such a *stale* index. It cannot maintain it either, so a transaction that writes the table
//! also makes the index *invalid* for all nodes. `session/index_repair.rs` rebuilds both kinds.

use std::collections::BTreeSet;
use std::sync::Arc;

use lc_sql_txn::{Format, LockMode, LockName, Partition, StorageId, Transaction};
use lc_sql_types::{Collation, Error, Result, RuleSet, Terms, Type, Value, error};

use super::attempt::unbatched;
use super::{Rules, calls_text_hash, is_local, is_unchanged, locked_schema, request_rerun};
use crate::context::Context;
use crate::expr::{Callee, Expr, Op, RowExpr};
use crate::schema::{Index, IndexKey, Schema, Table};

/// The rules on which the values of some expressions depend, also in the parts that are constant.
pub(super) fn rule_sets<'a>(schema: &Schema, exprs: impl Iterator<Item = &'a RowExpr>) -> BTreeSet<RuleSet> {
    let mut all = BTreeSet::new();
    exprs.for_each(|expr| {
        all.extend(calls_text_hash(schema, expr.expr()).then_some(RuleSet::TextHashes));
        expr.expr().visit(&mut |part| {
            all.extend(own_rule_sets(part));
            all.extend((own_collation(part) != Collation::DEFAULT).then_some(RuleSet::Collations));
        })
    });
    all
}

/// The rules on which the stored form of an index's keys depends.
pub(super) fn rule_sets_of_keys(index: &Index) -> BTreeSet<RuleSet> {
    let folds_case = |key: &IndexKey| key.ty.base() == Type::CITEXT || key.terms == Some(Terms::Trigrams);
    let collations = index.keys.iter().any(|key| key.order.is_linguistic()).then_some(RuleSet::Collations);
    collations.into_iter().chain(index.keys.iter().any(folds_case).then_some(RuleSet::Unicode)).collect()
}

/// False if the descriptor shows that a table's indexes and partitions are in order, so that nothing need be bound.
pub(crate) fn may_need_repair(table: &Table) -> bool {
    let is_doubtful = |it: &Index| it.expressions().next().is_some() || !is_usable(it, &rule_sets_of_keys(it));
    table.is_partitioned() || table.indexes.iter().any(is_doubtful)
}

fn own_collation(expr: &Expr) -> Collation {
    match &expr.op {
        Op::Call(callee) | Op::Variadic(callee) | Op::Quantified(callee, _) => callee.collation,
        Op::SortKey(collation) | Op::Greatest(collation) | Op::Least(collation) => *collation,
        _ => Collation::DEFAULT,
    }
}

fn own_rule_sets(expr: &Expr) -> &'static [RuleSet] {
    let is_zone = |callee: &Callee, test: fn(&str) -> bool| {
        callee.function.signature.name == "timezone"
            && matches!(expr.args[0].as_constant(), Some(Value::Text(zone)) if test(zone))
    };
    match &expr.op {
        Op::Call(callee) if is_zone(callee, |zone| zone.eq_ignore_ascii_case("UTC")) => &[],
        Op::Call(callee) if is_zone(callee, |zone| zone.contains('/')) => &[RuleSet::TimeZones],
        Op::Call(callee) | Op::Variadic(callee) | Op::Quantified(callee, _) => {
            RuleSet::of_function(callee.function.signature.name, &callee.types)
        }
        _ => &[],
    }
}

/// The format from which an index can record this program's version of some rules.
pub(crate) fn format_of(rules: RuleSet) -> Format {
    if rules == RuleSet::TextHashes { Format::Level16 } else { Format::Level15 }
}

pub(super) fn is_usable(index: &Index, rule_sets: &BTreeSet<RuleSet>) -> bool {
    let is_recorded = |rules: &RuleSet| index.versions.iter().any(|(name, _)| name == rules.name());
    index.has_current_entries() && rule_sets.iter().all(|it| is_recorded(it) || it.version() == it.first_version())
}

/// Whether a table has a stale index that other nodes may still read.
pub(crate) fn must_invalidate(table: &Table, rules: &Rules) -> bool {
    table.indexes.iter().zip(&rules.indexes).any(|(index, rules)| !index.is_invalid && !rules.is_usable)
}

/// Drops the entries, which would otherwise keep the values of deleted rows.
pub(crate) fn invalidate(txn: &Transaction, index: &mut Index) -> Result<()> {
    (index.is_invalid, index.versions) = (true, Vec::new());
    txn.drop_storage(std::mem::replace(&mut index.storage, txn.create_storage()?))
}

/// Stores a table of `schema` with its stale indexes as invalid, and brings both up to date.
pub(super) fn invalidate_all(
    cx: &mut Context,
    schema: &mut Arc<Schema>,
    table: &mut Arc<Table>,
    rules: &Rules,
) -> Result<()> {
    if !is_local(cx, Partition::MAIN)? {
        let text = format!("table \"{}\" has an index that was built by another release", table.name);
        return Err(error!(OBJECT_NOT_IN_PREREQUISITE_STATE, "{text}").with_hint(
            "Write to this table first in the transaction, or retry when all nodes have the same release.",
        ));
    }
    let (partitions, lock) = (table.partitions | Partition::MAIN, LockName::Object(table.oid));
    unbatched(cx, |cx| cx.txn.lock_in_all(partitions, lock, LockMode::Exclusive))?;
    let known = std::mem::replace(schema, locked_schema(cx)?);
    // Another writer of the same statement may have come first.
    if !cx.txn.has_written(&cx.snapshot, StorageId::SCHEMA, &table.oid.to_be_bytes())? {
        if !is_unchanged(&known, schema, table.oid) {
            return Err(request_rerun(cx));
        }
        let mut changed = Table::clone(schema.table(table.oid).unwrap_or(table));
        for (index, _) in changed.indexes.iter_mut().zip(&rules.indexes).filter(|(_, rules)| !rules.is_usable) {
            invalidate(cx.txn, index)?;
        }
        cx.session.schemas.write(cx.txn, schema, table.oid, Some(changed.into()))?;
    }
    *table = schema.table(table.oid).ok_or_else(|| Error::internal("a locked table is missing"))?.clone();
    Ok(())
}
