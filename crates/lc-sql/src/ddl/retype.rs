//! `ALTER COLUMN ... TYPE`. All type changes of a statement share one rewrite of the rows.

use lc_sql_syntax::ast::{AlterAction, ColumnAction, Expr, ExprKind, Literal, SequenceOption, TypeName};
use lc_sql_syntax::{parse_expr, quote_ident};
use lc_sql_txn::LockMode;
use lc_sql_types::{Cast, Coercion, Result, SqlState, Type, bail, can_cast, error};

use super::{collation, column, constraint, index, locality, lookup, save, sequence, text, without_position};
use crate::bind::resolve_type;
use crate::context::Context;
use crate::expr::{Clause, RowExpr};
use crate::schema::{Column, ColumnDefault, ColumnId, ConstraintKind, Object, Oid, Policy, Table, View, find_column};
use crate::table::{rebuild_index, rewrite, validate_constraint};

pub(super) fn change_types(cx: &mut Context, old: &Table, actions: &[&AlterAction]) -> Result<()> {
    let (mut table, mut changed, mut conversions) = (old.clone(), Vec::new(), Vec::new());
    for action in actions {
        let AlterAction::AlterColumn { name, action: ColumnAction::SetType { ty, collation, using } } = action else {
            continue;
        };
        let at = find_column(&old.name, &old.columns, name)?;
        let declared = column::lock_type(cx, ty).map_err(without_position)?;
        let (column, target) = (&old.columns[at], (declared.ty, declared.typmod));
        locality::require_other_column(old, column.id)?;
        super::partitioning::require_other_column(old, column.id)?;
        column::require_storable(name, target.0)?;
        conversions.extend(conversion(cx, old, column, target, using.as_ref())?.map(|value| (at, value)));
        if changed.contains(&column.id) {
            bail!(FEATURE_NOT_SUPPORTED, "cannot alter type of column \"{name}\" twice");
        }
        changed.push(column.id);
        table.columns[at].declare(declared);
        table.columns[at].collation = collation::written(cx, collation.as_ref(), target.0).map_err(without_position)?;
        table.columns[at].default = convert_default(cx, &table, &table.columns[at], column.ty, ty)?;
        require_unused(cx, old, column)?;
    }
    if !conversions.is_empty() {
        rewrite(cx, old, &mut table, &conversions)?;
    }
    changed.iter().try_for_each(|id| super::user_type::validate_column(cx, &table, table.column(*id)))?;
    let rewritten: Vec<_> = conversions.iter().map(|(at, _)| old.columns[*at].id).collect();
    renew_checks_and_indexes(cx, old, &mut table, &changed, &rewritten).map_err(without_position)?;
    save(cx, table)?;
    check_foreign_keys(cx, old.oid, &changed, &rewritten)
}

fn renew_checks_and_indexes(
    cx: &mut Context,
    old: &Table,
    table: &mut Table,
    changed: &[ColumnId],
    rewritten: &[ColumnId],
) -> Result<()> {
    for (at, constraint) in old.constraints.iter().enumerate() {
        if let ConstraintKind::Check(check) = &constraint.kind
            && check.columns.iter().any(|id| changed.contains(id))
        {
            let (check, _) = text::store(cx, &parse_expr(&check.sql)?, Some(table), Clause::Check, None)?;
            table.constraints[at].kind = ConstraintKind::Check(check);
            if constraint.validated {
                validate_constraint(cx, table, &table.constraints[at])?;
            }
        }
    }
    for (at, index) in
        old.indexes.iter().enumerate().filter(|(_, index)| index.columns().any(|id| changed.contains(&id)))
    {
        table.indexes[at] = index::rebind(cx, old, index, table)?;
        // An expression can give other results for the same values of another type.
        let is_reordered = index.keys.iter().zip(&table.indexes[at].keys).any(|(old, new)| old.order != new.order);
        if is_reordered || index.columns().any(|id| rewritten.contains(&id)) || index.expressions().next().is_some() {
            rebuild_index(cx, table, at)?;
        }
    }
    Ok(())
}

fn require_unused(cx: &Context, table: &Table, column: &Column) -> Result<()> {
    if column::generation_inputs(table).any(|input| input.id == column.id) {
        bail!(FEATURE_NOT_SUPPORTED, "cannot alter type of a column used by a generated column");
    }
    let is_read = |view: &View| view.sources.iter().any(|it| it.used && (it.relation, it.id) == (table.oid, column.id));
    let mut of_triggers =
        table.triggers.iter().flat_map(|it| it.columns.iter().chain(it.condition.iter().flat_map(|it| &it.columns)));
    if of_triggers.any(|id| *id == column.id) {
        bail!(FEATURE_NOT_SUPPORTED, "cannot alter type of a column used in a trigger definition");
    } else if cx
        .schema
        .users_of(table.oid)
        .flat_map(Object::policies)
        .flat_map(Policy::conditions)
        .any(|it| is_read(it))
    {
        bail!(FEATURE_NOT_SUPPORTED, "cannot alter type of a column used in a policy definition");
    }
    for object in cx.schema.users_of(table.oid) {
        if let Some(view) = object.view_query()
            && is_read(view)
        {
            let error = error!(FEATURE_NOT_SUPPORTED, "cannot alter type of a column used by a view or rule");
            return Err(
                error.with_detail(format!("rule _RETURN on view {} depends on column \"{}\"", view.name, column.name))
            );
        }
    }
    Ok(())
}

/// The new value of a column, or None if the stored values stay as they are.
fn conversion(
    cx: &mut Context,
    table: &Table,
    column: &Column,
    target: (Type, i32),
    using: Option<&Expr>,
) -> Result<Option<String>> {
    let (name, itself) = (&column.name, Expr::new(ExprKind::Column(vec![column.name.clone()])));
    if using.is_none() && !can_cast(column.ty, target.0, Coercion::Assignment) {
        let ty = target.0.display(cx);
        let error = error!(DATATYPE_MISMATCH, "column \"{name}\" cannot be cast automatically to type {ty}");
        return Err(error.with_hint(format!("You might need to specify \"USING {}::{ty}\".", quote_ident(name))));
    }
    if using.is_some() && column.is_generated() {
        bail!(INVALID_COLUMN_DEFINITION, "cannot specify USING when altering type of generated column");
    }
    let expr = using.unwrap_or(&itself);
    let bound = RowExpr::bind(cx, expr, Some(table), Clause::Using, Some(target))?;
    let is_plain = match &expr.kind {
        ExprKind::Cast { operand, ty } => **operand == itself && resolve_type(cx, ty)? == target,
        _ => *expr == itself,
    };
    (!is_plain || !keeps_values(column, target)).then(|| text::qualified(cx, expr, &bound)).transpose()
}

fn keeps_values(column: &Column, (ty, typmod): (Type, i32)) -> bool {
    if column.ty != ty {
        return typmod < 0 && Cast::find(column.ty, ty).is_some_and(|cast| cast.is_noop());
    }
    match (ty, &ty.modifiers(column.typmod)[..], &ty.modifiers(typmod)[..]) {
        (Type::VARCHAR | Type::NUMERIC, [old, old_scale @ ..], [new, new_scale @ ..]) => {
            old <= new && old_scale == new_scale
        }
        _ => typmod < 0 || typmod == column.typmod,
    }
}

/// The default of a column that had the type `old`.
fn convert_default(
    cx: &mut Context,
    table: &Table,
    column: &Column,
    old: Type,
    ty: &TypeName,
) -> Result<ColumnDefault> {
    let (name, target) = (&column.name, column.ty.display(cx));
    let mismatch =
        error!(DATATYPE_MISMATCH, "default for column \"{name}\" cannot be cast automatically to type {target}");
    let converted = match &column.default {
        ColumnDefault::Null => Ok(ColumnDefault::Null),
        ColumnDefault::Identity { sequence, .. } => {
            sequence::require_identity_type(column.ty)?;
            sequence::alter(cx, *sequence, &[SequenceOption::As(ty.clone())]).map(|()| column.default.clone())
        }
        ColumnDefault::Expression(stored) => {
            // A string literal has taken the column's old type.
            let mut expr = parse_expr(&stored.sql)?;
            if matches!(expr.kind, ExprKind::Literal(Literal::String(_))) && old != column.ty {
                text::add_cast(&cx.schema, &mut expr, old);
            }
            column::default(cx, column, Some(&expr))
        }
        ColumnDefault::Generated(stored) => column::generated(cx, table, column, &parse_expr(&stored.sql)?),
    };
    converted
        .map_err(|error| if error.state == SqlState::DATATYPE_MISMATCH { mismatch } else { without_position(error) })
}

/// Checks the foreign keys that have a changed column on either side.
fn check_foreign_keys(cx: &mut Context, oid: Oid, changed: &[ColumnId], rewritten: &[ColumnId]) -> Result<()> {
    let affected = lookup::with_locks(cx, LockMode::AccessExclusive, |cx| {
        let own = cx
            .schema
            .table(oid)
            .into_iter()
            .flat_map(|table| table.foreign_keys().map(move |(it, key)| (table, it, key, &key.columns)));
        let others = cx.schema.references_to(oid).map(|(child, it, key)| (child, it, key, &key.parent_columns));
        let (mut affected, mut tables) = (Vec::new(), Vec::new());
        for (child, constraint, key, columns) in own.chain(others) {
            if columns.iter().any(|id| changed.contains(id)) {
                constraint::check_key_types(cx, &constraint.name, child, &lookup::table(cx, key.parent)?, key)?;
                tables.extend([child.oid, key.parent]);
            }
            if constraint.validated && columns.iter().any(|id| rewritten.contains(id)) {
                affected.push((child.clone(), constraint.clone()));
            }
        }
        Ok((affected, tables))
    })?;
    affected.iter().try_for_each(|(child, constraint)| validate_constraint(cx, child, constraint))
}
