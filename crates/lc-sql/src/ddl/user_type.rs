//! Creates and changes composite types and domains.

use std::collections::BTreeSet;
use std::sync::Arc;

use lc_sql_syntax::ast::{self, AlterAction, ColumnAction, ColumnDef, CreateDomain, Expr, ExprKind, Name, ObjectKind};
use lc_sql_txn::LockMode;
use lc_sql_types::{Error, Result, Type, bail, error};

use super::dependency::{Item, Part};
use super::{collation, column, constraint, drop, lookup, names, namespace, save, skip_missing, text};
use crate::context::Context;
use crate::expr::Clause;
use crate::schema::{
    Column, Composite, Constraint, ConstraintKind, Domain, Expression, Header, Object, Oid, Schema, Table, find_column,
};
use crate::table::validate_constraint;

fn new_header(cx: &mut Context, name: &Name, kind: ObjectKind) -> Result<Header> {
    let namespace = namespace::for_new(cx, name, false)?;
    names::claim(cx, ObjectKind::Type, namespace, &name.name)?;
    names::claim(cx, kind, namespace, &name.name)?;
    names::header(cx, namespace, &name.name)
}

fn add_column(cx: &mut Context, table: &mut Table, given: &ColumnDef) -> Result<usize> {
    let at = column::push(table, &given.name.name, column::lock_type(cx, &given.ty)?, given.not_null)?;
    table.columns[at].collation = collation::written(cx, given.collation.as_ref(), table.columns[at].ty)?;
    Ok(at)
}

pub(super) fn create_composite(cx: &mut Context, name: &Name, columns: &[ColumnDef]) -> Result<()> {
    let mut table = Table::of_columns(&new_header(cx, name, ObjectKind::Table)?, &[]);
    columns.iter().try_for_each(|given| add_column(cx, &mut table, given).map(std::mem::drop))?;
    save(cx, Composite { header: table.header, columns: table.columns })
}

pub(super) fn alter_composite(cx: &mut Context, old: &Composite, action: &AlterAction) -> Result<()> {
    let mut table = Table::of_columns(old, &old.columns);
    match action {
        AlterAction::AddColumn { column, .. } => _ = add_column(cx, &mut table, column)?,
        AlterAction::DropColumn { name, if_exists, cascade } => {
            return match find_column(&old.name, &old.columns, name) {
                Ok(at) => drop::drop_items(cx, &[Item::column(old.oid, old.columns[at].id)], *cascade),
                Err(missing) => skip_missing(cx, *if_exists, missing),
            };
        }
        AlterAction::AlterColumn { name, action: ColumnAction::SetType { ty, collation, using: None } } => {
            let (at, declared) = (find_column(&old.name, &old.columns, name)?, column::lock_type(cx, ty)?);
            column::require_storable(name, declared.ty)?;
            table.columns[at].declare(declared);
            table.columns[at].collation = collation::written(cx, collation.as_ref(), declared.ty)?;
        }
        _ => bail!(WRONG_OBJECT_TYPE, "this action cannot be performed on composite type \"{}\"", old.name),
    }
    save(cx, Composite { header: table.header, columns: table.columns })
}

/// Whether values of a column contain those of the type that an object defines.
fn contains(schema: &Schema, column: &Column, definition: Oid) -> bool {
    let mut pending = vec![column];
    while let Some(column) = pending.pop() {
        match column.declared().named().definition() {
            Some(oid) if oid == definition => return true,
            oid => pending.extend(oid.and_then(|oid| schema.object(oid)).into_iter().flat_map(Object::columns)),
        }
    }
    false
}

/// The tables with a column that [`contains`] a type, in the order of their oids.
fn tables_containing(schema: &Schema, definition: Oid) -> impl Iterator<Item = &Arc<Table>> {
    let (mut found, mut pending) = (BTreeSet::new(), vec![definition]);
    while let Some(ty) = pending.pop() {
        let has_type = |column: &Column| column.declared().named().definition() == Some(ty);
        let users = schema.users_of(ty).filter(|user| user.columns().iter().any(has_type));
        pending.extend(users.map(|user| user.header().oid).filter(|oid| found.insert(*oid)));
    }
    found.into_iter().filter_map(|oid| schema.table(oid))
}

/// Stored records keep the fields that they were written with, so their type cannot change.
pub(super) fn check_row_type(schema: &Schema, new: &Object) -> Result<()> {
    let Header { oid, name, .. } = new.header();
    let shape = |it: &Column| (it.name.clone(), it.declared(), it.hidden);
    if schema.object(*oid).is_none_or(|old| old.columns().iter().map(shape).eq(new.columns().iter().map(shape))) {
        return Ok(());
    } else if new.columns().iter().any(|it| contains(schema, it, *oid)) {
        bail!(INVALID_TABLE_DEFINITION, "composite type {name} cannot be made a member of itself");
    }
    let mut columns =
        tables_containing(schema, *oid).flat_map(|table| table.columns.iter().map(move |column| (table, column)));
    if let Some((table, column)) = columns.find(|(_, column)| contains(schema, column, *oid)) {
        bail!(
            FEATURE_NOT_SUPPORTED,
            "cannot alter \"{name}\" because column \"{}.{}\" uses its row type",
            table.name,
            column.name
        );
    }
    Ok(())
}

pub(super) fn create_domain(cx: &mut Context, create: &CreateDomain) -> Result<()> {
    let mut table = Table::of_columns(&new_header(cx, &create.name, ObjectKind::Type)?, &[]);
    add_column(cx, &mut table, &create.value).map_err(|error| match error.state {
        lc_sql_types::SqlState::INVALID_TABLE_DEFINITION => {
            error!(DATATYPE_MISMATCH, "\"{}\" is not a valid base type for a domain", create.value.ty)
        }
        _ => error,
    })?;
    table.columns[0].default = column::default(cx, &table.columns[0], create.value.default.as_ref())?;
    if let Some(base) = table.columns[0]
        .domain
        .filter(|it| !it.is_array() && create.value.default.is_none())
        .and_then(|it| cx.schema.domain(it))
    {
        table.columns[0].default = base.value.default.clone();
    }
    create.constraints.iter().try_for_each(|given| add_check(cx, &mut table, given))?;
    save(cx, as_domain(table))
}

fn as_domain(mut table: Table) -> Domain {
    Domain { value: table.columns.remove(0), header: table.header, checks: table.constraints }
}

fn add_check(cx: &mut Context, domain: &mut Table, given: &ast::Constraint) -> Result<()> {
    let ast::ConstraintKind::Check(expr) = &given.kind else {
        bail!(SYNTAX_ERROR, "keys and foreign keys are not possible for domains");
    };
    let kind = ConstraintKind::Check(text::store(cx, expr, Some(domain), Clause::Check, None)?.0);
    let name = given.name.clone().unwrap_or_else(|| names::for_constraint(&cx.schema, domain, "", "check"));
    constraint::require_free_name(domain, &name)?;
    let (oid, validated) = (cx.txn.next_oid()?, !given.not_valid);
    let check = Constraint { oid, name, kind, deferrable: false, initially_deferred: false, validated, comment: None };
    domain.constraints.push(check);
    Ok(())
}

pub(super) fn alter_domain(cx: &mut Context, old: &Domain, action: &AlterAction) -> Result<()> {
    let mut table =
        Table { constraints: old.checks.clone(), ..Table::of_columns(old, std::slice::from_ref(&old.value)) };
    let mut is_stricter = false;
    match action {
        AlterAction::AlterColumn { action: ColumnAction::SetDefault(expr), .. } => {
            table.columns[0].default = column::default(cx, &old.value, expr.as_ref())?
        }
        AlterAction::AlterColumn { action: ColumnAction::SetNotNull(not_null), .. } => {
            (table.columns[0].not_null, is_stricter) = (*not_null, *not_null)
        }
        AlterAction::AddConstraint(given) => {
            add_check(cx, &mut table, given).map(|()| is_stricter = !given.not_valid)?
        }
        AlterAction::ValidateConstraint(name) => {
            let at = constraint::position(&table, name)?;
            (table.constraints[at].validated, is_stricter) = (true, true);
        }
        AlterAction::RenameConstraint { from, to } => {
            let at = constraint::position(&table, from)?;
            constraint::require_free_name(&table, to).map(|()| table.constraints[at].name.clone_from(to))?;
        }
        AlterAction::DropConstraint { name, if_exists, .. } => {
            return match constraint::position(&table, name) {
                Ok(at) => {
                    drop::drop_items(cx, &[Item { object: old.oid, part: Part::Constraint(old.checks[at].oid) }], false)
                }
                Err(missing) => skip_missing(cx, *if_exists, missing),
            };
        }
        _ => bail!(WRONG_OBJECT_TYPE, "this action cannot be performed on domain \"{}\"", old.name),
    }
    // The lock also makes each later writer see the new constraint.
    let users = lookup::with_locks(cx, LockMode::Share, |cx| {
        let oids = Vec::from_iter(tables_containing(&cx.schema, old.oid).map(|it| it.oid));
        Ok((oids.clone(), oids))
    })?;
    let new = as_domain(table);
    let valid = Vec::from_iter(new.checks.iter().filter(|it| it.validated).cloned());
    save(cx, Domain { checks: valid, ..new.clone() })?;
    for oid in users {
        let (table, schema) = (lookup::table(cx, oid)?, cx.schema.clone());
        for column in table.columns.iter().filter(|it| is_stricter && contains(&schema, it, old.oid)) {
            validate_column(cx, &table, column)?;
        }
        save(cx, table)?;
    }
    save(cx, new)
}

/// Checks the stored values of a column against the constraints of its type.
pub(super) fn validate_column(cx: &mut Context, table: &Table, column: &Column) -> Result<()> {
    if !column.declared().has_constraints() {
        return Ok(());
    }
    let (mut value, ty): (_, Type) =
        (Expr::new(ExprKind::Column(vec![column.name.clone()])), column.declared().named());
    text::add_cast(&cx.schema, &mut value, ty);
    // The cast raises the error.
    let sql = format!("num_nulls({value}) >= 0");
    let kind = ConstraintKind::Check(Expression { sql, columns: vec![column.id], objects: Vec::new() });
    let name = column.name.clone();
    let check =
        Constraint { oid: 0, name, kind, deferrable: false, initially_deferred: false, validated: true, comment: None };
    validate_constraint(cx, table, &check).map_err(|error: Error| error.with_table(&table.name))
}
