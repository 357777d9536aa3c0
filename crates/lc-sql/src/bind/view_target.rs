//! Changes of views. An `INSTEAD OF` trigger makes them, or else they go to the table of a simple view.

use std::sync::Arc;

use lc_sql_syntax::ast::{self, Distinct, Event, FromItem, QueryBody, Timing};
use lc_sql_types::{Result, error};

use super::Binder;
use super::modify::Target;
use super::scope::Range;
use crate::access::Privileges;
use crate::expr::{Clause, Expr, Op};
use crate::schema::{Table, View};

/// The table and the rest of a view that can be changed without triggers.
pub(crate) fn simple_parts(query: &ast::Query) -> Option<(&ast::TableRef, &ast::Select)> {
    let QueryBody::Select(select) = &query.body else { return None };
    let [FromItem::Table(table)] = &select.from[..] else { return None };
    let is_grouped = !select.group_by.is_empty() || select.grouping_sets.is_some() || select.having.is_some();
    let is_limited = query.limit.is_some() || query.offset.is_some();
    (query.with.is_none() && select.distinct == Distinct::No && !is_grouped && !is_limited).then_some((table, select))
}

impl Binder<'_, '_> {
    pub(super) fn open_view(
        &mut self,
        view: &Arc<View>,
        event: Event,
        privilege: Privileges,
    ) -> Result<(Target, Range)> {
        if view.triggers.iter().any(|it| it.timing == Timing::InsteadOf && it.events.contains(&event)) {
            let table = Arc::new(Table { triggers: view.triggers.clone(), ..Table::of_columns(view, &view.columns) });
            let (mut target, mut range) = self.open_table(table)?;
            range.system.clear();
            target.view = Some(view.clone());
            return Ok((target, range));
        }
        let (mut target, outputs, filter) = self.in_view(view, |binder, query| {
            let refusal = || {
                let verb = ["insert into", "delete from", "update", "truncate"][event as usize];
                error!(OBJECT_NOT_IN_PREREQUISITE_STATE, "cannot {verb} view \"{}\"", view.name)
                    .with_detail("Only views that select from one table, without grouping or limits, are automatically updatable.")
                    .with_hint(format!("Provide an INSTEAD OF {} trigger.", event.keyword()))
            };
            let (table, select) = simple_parts(query).ok_or_else(refusal)?;
            let target = binder.open_target(table, event, privilege)?;
            let outputs = binder.items(&select.items, Clause::Select)?;
            let has_sets = outputs.iter().any(|it| it.expr.find(&Expr::returns_set).is_some());
            if has_sets || !binder.level.aggregates.is_empty() || !binder.level.windows.is_empty() {
                return Err(refusal());
            }
            Ok((target, outputs, binder.condition(select.filter.as_ref(), Clause::Where)?))
        })?;
        let mut range = self.stored_range(view, view.columns.iter().map(|column| (column, Op::Operand)));
        let exprs = Vec::from_iter(outputs.into_iter().map(|output| output.expr));
        for column in range.columns.iter_mut().chain(range.row.iter_mut().flatten()) {
            let at = usize::from(column.origin.map_or(1, |(_, id)| id)) - 1;
            column.expr = self.convert(exprs[at].clone(), view.columns[at].ty)?;
        }
        let width = target.table.columns.len();
        let position = |expr: &Expr| expr.as_slot()?.checked_sub(target.first).filter(|at| *at < width);
        target.columns = view.columns.iter().cloned().zip(exprs.iter().map(position)).collect();
        target.add_view(view, filter);
        Ok((target, range))
    }
}
