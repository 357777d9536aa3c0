//! The stored expressions of a table, bound once for each version of the schema.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use lc_sql_syntax::parse_expr;
use lc_sql_txn::Format;
use lc_sql_types::{Function, Resolved, Result, RuleSet, Type, Value, resolve_operator};
use parking_lot::RwLock;

use super::domain::{DomainChecks, conform};
use super::{stale, violation};
use crate::context::Context;
use crate::expr::{Clause, Router, RowExpr, StoredBinder};
use crate::schema::{Column, ColumnDefault, ConstraintKind, Index, KeySource, Oid, Schema, Table};

#[derive(Default)]
pub(crate) struct Rules {
    /// By position. None for NULL and for generated columns.
    pub defaults: Vec<Option<RowExpr>>,
    /// In the order of the table's indexes.
    pub indexes: Vec<IndexRules>,
    generated: Vec<(usize, RowExpr)>,
    /// In the order of their names, in which PostgreSQL checks them.
    checks: BTreeMap<String, RowExpr>,
    /// The positions of the arrays, and of the columns whose types have constraints.
    examined: Vec<usize>,
    /// The `WHEN` of each trigger, over the old row followed by the new one.
    pub(super) conditions: Vec<Option<RowExpr>>,
    /// Whether a change of the table can run stored code.
    pub runs_code: bool,
}

pub(crate) struct IndexRules {
    /// None for a plain column.
    pub keys: Vec<Option<RowExpr>>,
    pub predicate: Option<RowExpr>,
    /// The position of each key that is a plain column.
    positions: Vec<usize>,
    pub(super) stored_order: Vec<usize>,
    /// For an exclusion constraint: the keys that are not compared by `=`, each with its operator.
    pub(super) operators: Vec<(usize, Resolved<&'static Function>)>,
    /// The versioned rules on which the entries depend.
    pub rule_sets: BTreeSet<RuleSet>,
    /// Whether the entries are those that this node would compute. Otherwise it neither reads nor maintains them.
    pub is_usable: bool,
}

/// The rules of the tables and types that were used so far.
#[derive(Default)]
pub(super) struct RulesCache {
    tables: RwLock<BTreeMap<Oid, Arc<Rules>>>,
    pub domains: RwLock<BTreeMap<Oid, DomainChecks>>,
    pub routers: RwLock<BTreeMap<Oid, Arc<Router>>>,
}

pub(super) fn cache(schema: &Schema) -> &RulesCache {
    schema.derived.rules.get()
}

pub(crate) fn rules(cx: &mut Context, table: &Arc<Table>) -> Result<Arc<Rules>> {
    let is_current = cx.schema.table(table.oid).is_some_and(|current| Arc::ptr_eq(current, table));
    if is_current && let Some(rules) = cache(&cx.schema).tables.read().get(&table.oid) {
        return Ok(rules.clone());
    }
    let rules = Arc::new(Rules::bind(cx, table)?);
    if is_current {
        cache(&cx.schema).tables.write().insert(table.oid, rules.clone());
    }
    Ok(rules)
}

impl Rules {
    fn bind(cx: &mut Context, table: &Table) -> Result<Self> {
        let is_examined =
            |at: &usize| table.columns[*at].ty.is_array() || table.columns[*at].declared().has_constraints();
        let mut rules = Self { examined: (0..table.columns.len()).filter(is_examined).collect(), ..Self::default() };
        for (position, column) in table.columns.iter().enumerate() {
            let mut default = bind_default(cx, table, column)?;
            rules.generated.extend(default.take_if(|_| column.is_generated()).map(|value| (position, value)));
            rules.defaults.push(default);
        }
        for index in &table.indexes {
            rules.indexes.push(IndexRules::bind(cx, table, index)?);
        }
        for constraint in &table.constraints {
            if let ConstraintKind::Check(check) = &constraint.kind {
                rules.checks.insert(constraint.name.clone(), bind(cx, &check.sql, Some(table), Clause::Check, None)?);
            }
        }
        for trigger in &table.triggers {
            let condition = trigger.condition.as_ref().map(|it| bind(cx, &it.sql, Some(table), Clause::Trigger, None));
            rules.conditions.push(condition.transpose()?);
        }
        let mut exprs = rules.defaults.iter().flatten().chain(rules.checks.values());
        rules.runs_code = !table.triggers.is_empty() || exprs.any(|it| it.expr().calls_stored_code());
        Ok(rules)
    }

    /// The expression of a generated column.
    pub fn generation(&self, position: usize) -> Option<&RowExpr> {
        self.generated.iter().find(|it| it.0 == position).map(|it| &it.1)
    }

    pub(super) fn generate(&self, cx: &mut Context, row: &mut [Value]) -> Result<()> {
        self.generated.iter().try_for_each(|(position, value)| value.eval(cx, row).map(|it| row[*position] = it))
    }

    /// Computes the generated columns of a row, and checks its types and its `NOT NULL` and `CHECK` constraints.
    pub(super) fn complete(&self, cx: &mut Context, table: &Table, row: &mut [Value]) -> Result<()> {
        self.generate(cx, row)?;
        for &at in &self.examined {
            if matches!(&row[at], Value::Array(array) if !array.inner.is_empty()) {
                cx.txn.require_format(Format::Level15, "storing an array of several dimensions")?;
            }
            if table.columns[at].declared().has_constraints() {
                row[at] = conform(cx, std::mem::take(&mut row[at]), table.columns[at].declared(), false)?;
            }
        }
        if let Some((column, _)) = table.columns.iter().zip(&*row).find(|(it, value)| it.not_null && value.is_null()) {
            return Err(violation::not_null(cx, table, column, row));
        }
        for (name, check) in &self.checks {
            if matches!(check.eval(cx, row)?, Value::Bool(false)) {
                return Err(violation::check(cx, table, name, row));
            }
        }
        Ok(())
    }
}

impl IndexRules {
    pub(super) fn bind(cx: &mut Context, table: &Table, index: &Index) -> Result<Self> {
        let keys = index.keys.iter().map(|key| match &key.source {
            KeySource::Column(_) => Ok(None),
            KeySource::Expression(it) => bind(cx, &it.sql, Some(table), Clause::IndexKey, None).map(Some),
        });
        let keys: Vec<_> = keys.collect::<Result<_>>()?;
        let predicate = index.predicate.as_ref().map(|it| bind(cx, &it.sql, Some(table), Clause::IndexPredicate, None));
        let positions = index.keys.iter().map(|key| key.column().map_or(0, |id| table.position(id))).collect();
        let predicate = predicate.transpose()?;
        let mut rule_sets = stale::rule_sets(&cx.schema, keys.iter().chain([&predicate]).flatten());
        rule_sets.extend(stale::rule_sets_of_keys(index));
        let others = index.exclusion.iter().enumerate().filter(|(_, symbol)| *symbol != "=");
        let operators = others.map(|(at, symbol)| Ok((at, resolve_operator(symbol, &[index.keys[at].ty; 2], cx)?)));
        Ok(Self {
            operators: operators.collect::<Result<_>>()?,
            keys,
            predicate,
            positions,
            stored_order: index.stored_order().collect(),
            is_usable: stale::is_usable(index, &rule_sets),
            rule_sets,
        })
    }

    /// The value of one of the index's keys for a row.
    pub(super) fn value(&self, cx: &mut Context, key: usize, row: &[Value]) -> Result<Value> {
        self.keys[key].as_ref().map_or_else(|| Ok(row[self.positions[key]].clone()), |key| key.eval(cx, row))
    }
}

/// Binds a column's default, identity or generation expression, with a cast to the column's type.
pub(crate) fn bind_default(cx: &mut Context, table: &Table, column: &Column) -> Result<Option<RowExpr>> {
    let target = Some((column.ty, column.typmod));
    Ok(Some(match &column.default {
        ColumnDefault::Null => {
            match column.domain.filter(|ty| !ty.is_array()).and_then(|ty| cx.schema.domain(ty)).cloned() {
                Some(domain) => return bind_default(cx, table, &domain.value),
                None => return Ok(None),
            }
        }
        ColumnDefault::Expression(it) => bind(cx, &it.sql, None, Clause::Default, target)?,
        ColumnDefault::Generated(it) => bind(cx, &it.sql, Some(table), Clause::Generated, target)?,
        ColumnDefault::Identity { sequence, .. } => {
            bind(cx, &format!("nextval('{sequence}')"), None, Clause::Default, target)?
        }
    }))
}

/// Binds stored text. Its errors have no position, because the client did not send it.
pub(crate) fn bind(
    cx: &mut Context,
    sql: &str,
    table: Option<&Table>,
    clause: Clause,
    target: Option<(Type, i32)>,
) -> Result<RowExpr> {
    parse_expr(sql).and_then(|expr| cx.bind_stored(&expr, table, clause, target)).map_err(|mut error| {
        error.position = None;
        error
    })
}
