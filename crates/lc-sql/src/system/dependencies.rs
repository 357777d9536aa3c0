//! `pg_depend`, by which `pg_dump` orders its statements.

use lc_sql_types::{Result, TypeKind};

use super::relations::{PG_CLASS, PG_CONSTRAINT, PG_NAMESPACE, PG_TYPE, constraint_columns, default_oid, is_identity};
use super::scan::Rows;
use crate::schema::{ColumnId, ConstraintKind, Expression, Object, Oid, Relation, Table, View};

const PG_ATTRDEF: Oid = 2604;
const PG_REWRITE: Oid = 2618;

/// The values of `deptype`.
const NORMAL: &str = "n";
const AUTOMATIC: &str = "a";
const INTERNAL: &str = "i";

/// A catalog, an object in it, and a column or 0.
type Address = (Oid, Oid, ColumnId);

pub(super) fn of_object(rows: &mut Rows, object: &Object) -> Result<()> {
    let header = object.header();
    let (oid, namespace) = (header.oid, (PG_NAMESPACE, header.namespace, 0));
    match object {
        Object::Namespace(_) | Object::Regions(_) => return Ok(()),
        Object::Enum(_) => {
            add(rows, (PG_TYPE, oid + 1, 0), (PG_TYPE, oid, 0), INTERNAL)?;
            return add(rows, (PG_TYPE, oid, 0), namespace, NORMAL);
        }
        Object::Table(table) => of_table(rows, table)?,
        Object::View(view) => of_view(rows, view)?,
        Object::Sequence(sequence) => {
            if let Some((table, id)) = sequence.owned_by {
                let kind = if is_identity(&rows.cx.schema, sequence) { INTERNAL } else { AUTOMATIC };
                add(rows, (PG_CLASS, oid, 0), (PG_CLASS, table, id), kind)?;
            }
        }
    }
    for column in object.columns().iter().filter(|column| column.ty.base().kind() == TypeKind::Enum) {
        add(rows, (PG_CLASS, oid, column.id), (PG_TYPE, column.ty.oid(), 0), NORMAL)?;
    }
    add(rows, (PG_CLASS, oid, 0), namespace, NORMAL)
}

fn of_table(rows: &mut Rows, table: &Table) -> Result<()> {
    let column = |id| (PG_CLASS, table.oid, id);
    for (id, expression) in table.columns.iter().filter_map(|it| Some((it.id, it.expression()?))) {
        let default = (PG_ATTRDEF, default_oid(table, id), 0);
        add(rows, default, column(id), if table.column(id).is_generated() { INTERNAL } else { AUTOMATIC })?;
        of_expression(rows, default, expression)?;
    }
    for index in &table.indexes {
        let own = (PG_CLASS, index.oid, 0);
        match table.constraint_of(index.oid) {
            Some(constraint) => add(rows, own, (PG_CONSTRAINT, constraint.oid, 0), INTERNAL)?,
            None => index.columns().try_for_each(|id| add(rows, own, column(id), AUTOMATIC))?,
        }
        index.expressions().try_for_each(|expression| of_expression(rows, own, expression))?;
    }
    for constraint in &table.constraints {
        let own = (PG_CONSTRAINT, constraint.oid, 0);
        constraint_columns(table, constraint).into_iter().try_for_each(|id| add(rows, own, column(id), AUTOMATIC))?;
        match &constraint.kind {
            ConstraintKind::Check(check) => of_expression(rows, own, check)?,
            ConstraintKind::ForeignKey(key) => {
                key.parent_columns.iter().try_for_each(|&id| add(rows, own, (PG_CLASS, key.parent, id), NORMAL))?;
                add(rows, own, (PG_CLASS, key.parent_index, 0), NORMAL)?;
            }
            ConstraintKind::PrimaryKey { .. } | ConstraintKind::Unique { .. } => {}
        }
    }
    Ok(())
}

fn of_view(rows: &mut Rows, view: &View) -> Result<()> {
    let (rule, used) = ((PG_REWRITE, view.oid, 0), || view.sources.iter().filter(|source| source.used));
    used().try_for_each(|source| add(rows, rule, (PG_CLASS, source.relation, source.id), NORMAL))?;
    for &oid in view.query.objects.iter().filter(|oid| used().all(|source| source.relation != **oid)) {
        add(rows, rule, address(rows, oid), NORMAL)?;
    }
    add(rows, rule, (PG_CLASS, view.oid, 0), INTERNAL)
}

fn of_expression(rows: &mut Rows, own: Address, expression: &Expression) -> Result<()> {
    expression.objects.iter().try_for_each(|&oid| add(rows, own, address(rows, oid), NORMAL))
}

/// The index of a key stands for its constraint.
fn address(rows: &Rows, oid: Oid) -> Address {
    let schema = &rows.cx.schema;
    if let Some(Relation::Index(table, _)) = schema.relation(oid)
        && let Some(constraint) = table.constraint_of(oid)
    {
        return (PG_CONSTRAINT, constraint.oid, 0);
    }
    (if schema.enum_type(oid).is_some() { PG_TYPE } else { PG_CLASS }, oid, 0)
}

fn add(rows: &mut Rows, dependent: Address, on: Address, kind: &str) -> Result<()> {
    row! { rows;
        classid: dependent.0, objid: dependent.1, objsubid: i32::from(dependent.2),
        refclassid: on.0, refobjid: on.1, refobjsubid: i32::from(on.2), deptype: kind,
    }
    Ok(())
}
