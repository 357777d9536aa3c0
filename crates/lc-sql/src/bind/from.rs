//! The `FROM` clause: subqueries, functions and joins.

use std::mem;
use std::sync::Arc;

use lc_sql_syntax::ast::{self, ExprKind, FromItem, JoinCondition, JoinKind};
use lc_sql_types::{Result, Type, bail, error};

use super::coerce::conforming;
use super::expr::refuse_sets;
use super::scope::Range;
use super::{Binder, Output, Relation, resolve_declared, resolve_type};
use crate::expr::{Clause, Expr, Fields, Op, Slot, Slots};
use crate::plan::node::{Functions, Node, Step};
use crate::schema::{Oid, View};

/// Removes the column that `USING` names from one side of a join.
fn take_common(columns: &mut Vec<Output>, name: &str, side: &str) -> Result<Output> {
    let mut found: Vec<_> = columns.extract_if(.., |column| column.name == name).collect();
    if found.len() > 1 {
        bail!(AMBIGUOUS_COLUMN, "common column name \"{name}\" appears more than once in {side} table");
    }
    found.pop().ok_or_else(|| {
        error!(UNDEFINED_COLUMN, "column \"{name}\" specified in USING clause does not exist in {side} table")
    })
}

impl Binder<'_, '_> {
    /// The product of `first` and the items. Their ranges are added to the level.
    pub(super) fn from(&mut self, mut first: Option<Node>, items: &[FromItem]) -> Result<Node> {
        for item in items {
            let node = self.item(item)?;
            first = Some(match first {
                Some(earlier) => earlier.join(node, [false; 2], vec![]),
                None => node,
            });
        }
        Ok(first.unwrap_or_default())
    }

    pub(super) fn item(&mut self, item: &FromItem) -> Result<Node> {
        self.count_operator()?;
        let ((node, range), alias) = match item {
            FromItem::Table(table) => (self.named_relation(table)?, table.alias.as_ref()),
            FromItem::Function(function) => (self.functions(function)?, function.alias.as_ref()),
            FromItem::Join(join) => (self.nested(|binder| binder.join(join))?, join.alias.as_ref()),
            FromItem::Subquery { query, lateral, alias } => {
                let hidden = if *lateral { 0 } else { self.level.ranges.len() };
                (self.hiding(hidden, |binder| binder.derived_table(query))?, Some(alias))
            }
        };
        self.charge(range.columns.len())?;
        self.level.add_range(range.aliased(alias)?)?;
        Ok(node)
    }

    /// Each column gets a slot of its own that the node defines, so that an outer join can set it to NULL.
    pub(super) fn derived_table(&mut self, query: &ast::Query) -> Result<(Node, Range)> {
        let Relation { node, mut columns, lockable } = self.query(query)?;
        let mut unused: Slots = node.defined();
        let computed =
            columns.iter_mut().filter(|column| !column.expr.as_slot().is_some_and(|slot| unused.remove(&slot)));
        let values = computed.map(|column| self.extract(&mut column.expr)).collect();
        Ok((node.map(values), Range { lockable, ..Range::new("", columns) }))
    }

    /// Slots for the results of a call. `name` is that of a result without a name of its own.
    fn function_columns(&mut self, call: &Expr, name: &str) -> (Vec<Slot>, Vec<Output>) {
        let fields = if let Op::Call(callee) = &call.op { callee.fields() } else { Fields::default() };
        if fields.is_empty() || !call.returns_set() {
            let (slot, reader) = self.slot_for(call);
            return (vec![slot], vec![Output::new(name, reader)]);
        }
        let slots = self.allocate(fields.len())..;
        slots.zip(fields.iter()).map(|(slot, (name, ty))| (slot, Output::new(name, Expr::slot(slot, *ty)))).unzip()
    }

    fn functions(&mut self, from: &ast::FromFunction) -> Result<(Node, Range)> {
        let mut functions = Functions { calls: vec![], ordinality: None };
        let (mut columns, mut records, mut values) = (Vec::new(), Vec::new(), Vec::new());
        for written in &from.calls {
            let (mut call, defined) =
                self.in_clause(Clause::FromFunction, |binder| binder.table_function(written, from))?;
            // `json_populate_recordset` wraps the function that returns the rows.
            let wrapper = call
                .find(&Expr::returns_set)
                .filter(|_| matches!(written.column_name(), "json_populate_recordset" | "jsonb_populate_recordset"));
            let wrapper = wrapper.cloned().map(|source| mem::replace(&mut call, source));
            call.args.iter().try_for_each(|arg| refuse_sets(arg, "the arguments of functions in FROM"))?;
            let alias = from.alias.as_ref().filter(|_| from.calls.len() == 1);
            let output = if let Op::Stored(it) = &call.op {
                it.function.outputs().next().map(|it| it.name.clone())
            } else {
                None
            };
            let name = output.as_deref().filter(|name| !name.is_empty());
            let (slots, results) =
                self.function_columns(&call, name.unwrap_or(alias.map_or(written.column_name(), |alias| &alias.name)));
            functions.calls.push((call, slots));
            let mut record = results[0].expr.clone();
            if let Some(mut wrapper) = wrapper {
                wrapper.replace(&mut |part| part.returns_set().then(|| record.clone()));
                records.push(self.extract(&mut wrapper));
                record = wrapper;
            } else if let Some(fields) = defined {
                record = Expr::new(Op::JsonRecord(fields), vec![record], Type::RECORD);
                records.push(self.extract(&mut record));
            }
            let Some(fields) = self.fields_of(&record).filter(|_| record.ty.is_row() && results.len() == 1) else {
                columns.extend(results);
                continue;
            };
            for (index, (name, ty)) in fields.iter().enumerate() {
                let Some(name) = self.field_name_in_view(record.ty, index, name) else { continue };
                let mut field = self.field_at(record.clone(), index, *ty);
                if let Some(written) = from.column_types.get(index) {
                    let declared = resolve_declared(self.cx, written)?;
                    field = conforming(self.assign(field, (declared.ty, declared.typmod), None)?, declared, false);
                }
                values.push(self.extract(&mut field));
                columns.push(Output::new(name, field));
            }
        }
        functions.ordinality = from.ordinality.then(|| self.allocate(1));
        columns.extend(functions.ordinality.map(|slot| Output::new("ordinality", Expr::slot(slot, Type::INT8))));
        let range = Range {
            scalar: columns.len() == 1 && values.is_empty() && records.is_empty(),
            ..Range::new(from.calls[0].column_name(), columns)
        };
        Ok((Node::default().then(Step::Functions(functions)).map(records).map(values), range))
    }

    /// Within a view, a row type has the fields that it had when the view was created. `None` for a later one.
    fn field_name_in_view(&self, row: Type, index: usize, name: &str) -> Option<String> {
        let knows = |(view, oid): &(&Arc<View>, Oid)| view.sources.iter().any(|source| source.relation == *oid);
        match (self.views.last().zip(row.definition()).filter(knows), self.cx.schema.attributes(row).nth(index)) {
            (Some((view, oid)), Some(column)) => view.source_name(oid, column.id).map(str::to_owned),
            _ => Some(name.to_owned()),
        }
    }

    fn defined_columns(&self, written: &ast::Expr, from: &ast::FromFunction) -> Result<Fields> {
        let Some(alias) = from.alias.as_ref().filter(|_| !from.column_types.is_empty()) else {
            let message = "a column definition list is required for functions returning \"record\"";
            return Err(error!(SYNTAX_ERROR, "{message}").at(written.pos.0));
        };
        alias
            .columns
            .iter()
            .zip(&from.column_types)
            .map(|(name, ty)| Ok((name.clone(), resolve_type(self.cx, ty)?.0)))
            .collect()
    }

    /// For `json_to_record` and its relatives, returns the source of the JSON objects and the fields to take from them.
    fn table_function(&mut self, written: &ast::Expr, from: &ast::FromFunction) -> Result<(Expr, Option<Fields>)> {
        if let Some(call) = self.redis_hashes(written, from)? {
            return Ok((call, None));
        }
        if let ExprKind::Call(call) = &written.kind
            && let Some((json @ ("json" | "jsonb"), shape @ ("record" | "recordset"))) =
                call.name.name.split_once("_to_")
            && let [arg] = &call.args[..]
        {
            let fields = self.defined_columns(written, from)?;
            let mut source = self.typed(arg, if json == "json" { Type::JSON } else { Type::JSONB }, &call.name.name)?;
            if shape == "recordset" {
                source = self.built_in(&format!("{json}_array_elements"), vec![source])?;
            }
            return Ok((source, Some(fields)));
        }
        let mut call = self.expr(written)?;
        if let Op::Stored(stored) = &mut call.op
            && (stored.result.ty, &stored.fields) == (Type::RECORD, &None)
        {
            Arc::make_mut(stored).fields = Some(self.defined_columns(written, from)?);
        }
        let width = self.fields_of(&call).map(|fields| fields.len());
        let has_columns = matches!(&call.op, Op::Call(callee) if !callee.fields().is_empty());
        if !from.column_types.is_empty() && (has_columns || width != Some(from.column_types.len())) {
            return Err(
                error!(SYNTAX_ERROR, "the column definition list does not fit the function's result").at(written.pos.0)
            );
        }
        Ok((call, None))
    }

    fn join(&mut self, join: &ast::Join) -> Result<(Node, Range)> {
        let keeps = [JoinKind::Left, JoinKind::Right].map(|side| join.kind == side || join.kind == JoinKind::Full);
        let first = self.level.ranges.len();
        let mut left = self.item(&join.left)?;
        let middle = self.level.ranges.len();
        self.level.ranges[first..].iter_mut().for_each(|range| range.forbidden = keeps[1]);
        let mut right = self.item(&join.right)?;
        self.level.ranges[first..].iter_mut().for_each(|range| range.forbidden = false);
        let end = self.level.ranges.len();

        let mut sides = [middle, end].map(|end| self.level.ranges[end - 1].columns.clone());
        let (mut columns, condition) = match &join.condition {
            JoinCondition::Cross => (vec![], vec![]),
            JoinCondition::On(on) => (vec![], self.hiding(first, |binder| binder.condition(Some(on), Clause::On))?),
            JoinCondition::Using(names) => self.using(names, join.kind, &mut sides)?,
            JoinCondition::Natural => {
                let common = sides[0].iter().filter(|column| {
                    !column.is_hidden && sides[1].iter().any(|other| !other.is_hidden && other.name == column.name)
                });
                self.using(&common.map(|column| column.name.clone()).collect::<Vec<_>>(), join.kind, &mut sides)?
            }
        };
        columns.extend(sides.into_iter().flatten());
        if keeps[0] {
            right = self.make_nullable(right, middle..end);
        }
        if keeps[1] {
            left = self.make_nullable(left, first..middle);
        }
        let mut range = Range::new("", columns);
        self.level.ranges[first..].iter_mut().for_each(|range| range.qualified_only = true);
        if join.alias.is_some() {
            range.lockable = self.lockable(first, &[]);
            self.level.ranges.truncate(first);
        }
        Ok((left.join(right, keeps, condition), range))
    }

    fn make_nullable(&mut self, node: Node, ranges: std::ops::Range<usize>) -> Node {
        let marker = self.allocate(1);
        for range in &mut self.level.ranges[ranges] {
            range.marker.get_or_insert(marker);
        }
        node.map(vec![(marker, Expr::constant(true, Type::BOOL))])
    }

    /// Takes the named columns out of both sides. Returns the merged columns and the join's condition.
    fn using(
        &mut self,
        names: &[String],
        kind: JoinKind,
        sides: &mut [Vec<Output>; 2],
    ) -> Result<(Vec<Output>, Vec<Expr>)> {
        let (mut columns, mut condition) = (Vec::<Output>::new(), Vec::new());
        for name in names {
            if columns.iter().any(|column| column.name == *name) {
                bail!(DUPLICATE_COLUMN, "column name \"{name}\" appears more than once in USING clause");
            }
            let mut left = self.refer(take_common(&mut sides[0], name, "left")?, 0)?;
            let mut right = self.refer(take_common(&mut sides[1], name, "right")?, 0)?;
            let operands = vec![left.expr.clone(), right.expr.clone()];
            let (ty, typmod) = self.unify(vec![&mut left.expr, &mut right.expr], "JOIN/USING")?;
            let mut merged = match kind {
                JoinKind::Full => Output::new(name, Expr::new(Op::Coalesce, vec![left.expr, right.expr], ty)),
                JoinKind::Right => right,
                JoinKind::Inner if operands[0].ty != ty => right,
                JoinKind::Inner | JoinKind::Left => left,
            };
            merged.expr.typmod = typmod;
            columns.push(merged);
            condition.push(self.operator("=", operands, 0)?);
        }
        Ok((columns, condition))
    }
}
