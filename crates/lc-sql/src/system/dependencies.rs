//! `pg_depend`, by which `pg_dump` orders its statements.

use std::collections::BTreeSet;

use lc_sql_types::{Result, Type};

use super::relations::{
    PG_CLASS, PG_COLLATION, PG_CONSTRAINT, PG_EXTENSION, PG_NAMESPACE, PG_POLICY, PG_PROC, PG_TRIGGER, PG_TYPE,
    catalog_of, constraint_columns, default_oid, is_identity,
};
use super::scan::Rows;
use crate::schema::{ColumnId, ConstraintKind, Expression, Object, Oid, Relation, Table, View};

const PG_ATTRDEF: Oid = 2604;
const PG_OPCLASS: Oid = 2616;
const PG_REWRITE: Oid = 2618;

/// The values of `deptype`.
const NORMAL: &str = "n";
const AUTOMATIC: &str = "a";
const INTERNAL: &str = "i";
const OF_EXTENSION: &str = "e";
const OF_PARENT: &str = "P";
const OF_PARTITION: &str = "S";

/// A catalog, an object in it, and a column or 0.
type Address = (Oid, Oid, ColumnId);

pub(super) fn of_object(rows: &mut Rows, object: &Object) -> Result<()> {
    let header = object.header();
    let (oid, own) = (header.oid, (catalog_of(object), header.oid, 0));
    match object {
        Object::Namespace(_) | Object::Regions(_) | Object::Statistics(_) => return Ok(()),
        Object::Enum(_) | Object::Collation(_) => {}
        Object::Composite(_) => add(rows, (PG_CLASS, oid, 0), own, INTERNAL)?,
        Object::Extension(it) => of_extension(rows, own, &it.name)?,
        Object::Function(function) => {
            let types = function.types().filter(|it| it.ty.extension().is_some()).map(|it| (PG_TYPE, it.ty.oid(), 0));
            let needs = function.needs().into_iter().map(|oid| address(rows, oid));
            Vec::from_iter(needs.chain(types)).into_iter().try_for_each(|on| add(rows, own, on, NORMAL))?
        }
        Object::Domain(domain) => {
            domain.value.expression().into_iter().try_for_each(|it| of_expression(rows, own, it))?;
            for check in &domain.checks {
                let ConstraintKind::Check(condition) = &check.kind else { continue };
                add(rows, (PG_CONSTRAINT, check.oid, 0), own, AUTOMATIC)?;
                of_expression(rows, (PG_CONSTRAINT, check.oid, 0), condition)?;
            }
        }
        Object::Table(table) => {
            of_table(rows, table)?;
            table.parent().iter().try_for_each(|parent| add(rows, own, (PG_CLASS, *parent, 0), AUTOMATIC))?;
            table
                .partitioning
                .iter()
                .flat_map(|it| it.expressions())
                .try_for_each(|it| of_expression(rows, own, it))?;
            table.materialized.iter().try_for_each(|it| of_rule(rows, own, &it.view))?
        }
        Object::View(view) => of_rule(rows, own, view)?,
        Object::Sequence(sequence) => {
            if let Some((table, id)) = sequence.owned_by {
                let kind = if is_identity(&rows.cx.schema, sequence) { INTERNAL } else { AUTOMATIC };
                add(rows, (PG_CLASS, oid, 0), (PG_CLASS, table, id), kind)?;
            }
        }
    }
    for column in object.columns().iter().filter(|it| rows.cx.schema.definition_of(it.declared().named()).is_some()) {
        let dependent = if matches!(object, Object::Domain(_)) { own } else { (PG_CLASS, oid, column.id) };
        add(rows, dependent, (PG_TYPE, column.declared().named().oid(), 0), NORMAL)?;
    }
    for (id, collation) in object.columns().iter().filter_map(|it| Some((it.id, it.collation.object()?))) {
        add(
            rows,
            if matches!(object, Object::Domain(_)) { own } else { (PG_CLASS, oid, id) },
            (PG_COLLATION, collation, 0),
            NORMAL,
        )?;
    }
    if let Some(ty) = object.as_type() {
        add(rows, (PG_TYPE, ty.array().oid(), 0), (PG_TYPE, oid, 0), INTERNAL)?;
        if own.0 == PG_CLASS {
            add(rows, (PG_TYPE, oid, 0), own, INTERNAL)?;
        }
    }
    of_members(rows, object)?;
    add(rows, own, (PG_NAMESPACE, header.namespace, 0), NORMAL)
}

fn of_extension(rows: &mut Rows, own: Address, name: &str) -> Result<()> {
    let functions = super::built_in::available(&rows.cx.schema).filter(|it| it.0.extension == Some(name));
    let types = Type::BUILT_IN.iter().filter(|ty| ty.extension() == Some(name)).flat_map(|ty| [*ty, ty.array()]);
    let classes = crate::schema::operator_class::CLASSES
        .iter()
        .filter(|it| it.extension == Some(name))
        .map(|it| (PG_OPCLASS, it.oid, 0));
    let mut members =
        functions.map(|it| (PG_PROC, it.1, 0)).chain(classes).chain(types.map(|ty| (PG_TYPE, ty.oid(), 0)));
    members.try_for_each(|member| add(rows, member, (PG_EXTENSION, own.1, 0), OF_EXTENSION))
}

fn of_members(rows: &mut Rows, object: &Object) -> Result<()> {
    let relation = (PG_CLASS, object.header().oid, 0);
    for trigger in object.triggers() {
        let own = (PG_TRIGGER, trigger.oid, 0);
        add(rows, own, relation, AUTOMATIC)?;
        add(rows, own, (PG_PROC, trigger.function, 0), NORMAL)?;
        trigger.condition.iter().try_for_each(|it| of_expression(rows, own, it))?;
    }
    for policy in object.policies() {
        add(rows, (PG_POLICY, policy.oid, 0), relation, AUTOMATIC)?;
        policy.conditions().try_for_each(|view| of_view(rows, (PG_POLICY, policy.oid, 0), view))?;
    }
    Ok(())
}

fn of_table(rows: &mut Rows, table: &Table) -> Result<()> {
    let column = |id| (PG_CLASS, table.oid, id);
    for (id, expression) in table.columns.iter().filter_map(|it| Some((it.id, it.expression()?))) {
        let default = (PG_ATTRDEF, default_oid(table, id), 0);
        add(rows, default, column(id), if table.column(id).is_generated() { INTERNAL } else { AUTOMATIC })?;
        of_expression(rows, default, expression)?;
        expression.columns.iter().try_for_each(|id| add(rows, default, column(*id), NORMAL))?;
    }
    for index in &table.indexes {
        let own = (PG_CLASS, index.oid, 0);
        match table.constraint_of(index.oid) {
            Some(constraint) => add(rows, own, (PG_CONSTRAINT, constraint.oid, 0), INTERNAL)?,
            None => index.columns().try_for_each(|id| add(rows, own, column(id), AUTOMATIC))?,
        }
        index.expressions().try_for_each(|expression| of_expression(rows, own, expression))?;
        if let Some(parent) = table.inherited_from(index.oid) {
            let in_constraint = (address(rows, index.oid), address(rows, parent));
            for (own, parent) in BTreeSet::from([(own, (PG_CLASS, parent, 0)), in_constraint]) {
                add(rows, own, parent, OF_PARENT)?;
                add(rows, own, column(0), OF_PARTITION)?;
            }
        }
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
            ConstraintKind::PrimaryKey { .. } | ConstraintKind::Unique { .. } | ConstraintKind::Exclusion { .. } => {}
        }
    }
    Ok(())
}

fn of_rule(rows: &mut Rows, relation: Address, view: &View) -> Result<()> {
    of_view(rows, (PG_REWRITE, relation.1, 0), view)?;
    add(rows, (PG_REWRITE, relation.1, 0), relation, INTERNAL)
}

fn of_view(rows: &mut Rows, rule: Address, view: &View) -> Result<()> {
    let used = || view.sources.iter().filter(|source| source.used);
    used().try_for_each(|source| add(rows, rule, (PG_CLASS, source.relation, source.id), NORMAL))?;
    for &oid in view.query.objects.iter().filter(|oid| used().all(|source| source.relation != **oid)) {
        add(rows, rule, address(rows, oid), NORMAL)?;
    }
    Ok(())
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
    (schema.object(oid).map_or(PG_CLASS, catalog_of), oid, 0)
}

fn add(rows: &mut Rows, dependent: Address, on: Address, kind: &str) -> Result<()> {
    row! { rows;
        classid: dependent.0, objid: dependent.1, objsubid: i32::from(dependent.2),
        refclassid: on.0, refobjid: on.1, refobjsubid: i32::from(on.2), deptype: kind,
    }
    Ok(())
}
