//! `RENAME` and `SET SCHEMA`.

use std::collections::BTreeSet;
use std::sync::Arc;

use lc_sql_syntax::ast::{Name, ObjectKind};
use lc_sql_txn::LockMode;
use lc_sql_types::{Result, bail};

use super::dependency::{Graph, Item};
use super::{column, constraint, lookup, names, namespace, save, sequence, text};
use crate::context::Context;
use crate::schema::{Object, Oid, Table, find_column, is_temporary};

/// Stores an object whose name, namespace, labels or index names have changed, and updates the text that uses them.
pub(super) fn save_renamed(cx: &mut Context, object: Object) -> Result<()> {
    let oid = object.header().oid;
    let dependents = lookup::with_locks(cx, LockMode::AccessExclusive, |cx| {
        let mut graph = Graph::new(&cx.schema);
        let members = cx.schema.users_of(oid).map(Object::header).filter(|it| it.namespace == oid);
        let renamed = members.map(|it| it.oid).chain([oid]);
        let edges = renamed.flat_map(|oid| graph.dependents(Item::whole(oid))).filter(|edge| !edge.automatic);
        let dependents: BTreeSet<_> = edges.map(|edge| edge.dependent.object).collect();
        Ok((dependents.clone(), dependents.into_iter().collect()))
    })?;
    let schema = cx.schema.clone();
    save(cx, object)?;
    for oid in dependents {
        let mut dependent = lookup::object(cx, oid)?;
        let before =
            Context { txn: cx.txn, snapshot: cx.snapshot.clone(), schema: schema.clone(), session: cx.session };
        text::follow_renames(&before, &cx.schema, &mut dependent)?;
        save(cx, dependent)?;
    }
    Ok(())
}

fn kind(object: &Object) -> ObjectKind {
    match object {
        Object::Enum(_) | Object::Domain(_) | Object::Extension(_) => ObjectKind::Type,
        Object::Statistics(_) => ObjectKind::Statistics,
        Object::Collation(_) => ObjectKind::Collation,
        _ => ObjectKind::Table,
    }
}

pub(super) fn rename(cx: &mut Context, oid: Oid, name: &str) -> Result<()> {
    let mut object = lookup::object(cx, oid)?;
    match object {
        Object::Table(table) if table.oid != oid => return rename_index(cx, Arc::unwrap_or_clone(table), oid, name),
        Object::Namespace(it) if it.temporary => bail!(FEATURE_NOT_SUPPORTED, "cannot rename a temporary schema"),
        Object::Extension(_) => bail!(SYNTAX_ERROR, "an extension cannot be renamed"),
        Object::Namespace(_) => namespace::claim(cx, name)?,
        _ => names::claim(cx, kind(&object), object.header().namespace, name)?,
    }
    object.header_mut().name = name.to_owned();
    save_renamed(cx, object)
}

/// An index and its constraint always have the same name.
pub(super) fn rename_index(cx: &mut Context, mut table: Table, oid: Oid, name: &str) -> Result<()> {
    names::claim(cx, ObjectKind::Index, table.namespace, name)?;
    if table.constraint_of(oid).is_some() {
        constraint::require_free_name(&table, name)?;
    }
    table.indexes.iter_mut().filter(|index| index.oid == oid).for_each(|index| index.name = name.to_owned());
    table.constraints.iter_mut().filter(|it| it.index() == Some(oid)).for_each(|it| it.name = name.to_owned());
    save_renamed(cx, table.into())
}

pub(super) fn rename_constraint(cx: &mut Context, mut table: Table, from: &str, to: &str) -> Result<()> {
    let at = constraint::position(&table, from)?;
    if let Some(index) = table.constraints[at].index() {
        return rename_index(cx, table, index, to);
    }
    constraint::require_free_name(&table, to)?;
    table.constraints[at].name = to.to_owned();
    save(cx, table)
}

/// Views need no change, because each remembers the names that its source columns had.
pub(super) fn rename_column(cx: &mut Context, mut object: Object, from: &str, to: &str) -> Result<()> {
    let at = find_column(&object.header().name, object.columns(), from)?;
    column::require_free_name(&object.header().name, object.columns(), to)?;
    object.columns_mut()[at].name = to.to_owned();
    text::rename_column(&mut object, from, to)?;
    save(cx, object)
}

pub(super) fn target_namespace(cx: &mut Context, source: Oid, target: &str) -> Result<Oid> {
    let target = namespace::for_new(cx, &Name::new(Some(target), ""), false)?;
    if is_temporary(&cx.schema, source) || is_temporary(&cx.schema, target) {
        bail!(FEATURE_NOT_SUPPORTED, "cannot move objects into or out of temporary schemas");
    }
    Ok(target)
}

pub(super) fn set_schema(cx: &mut Context, object: &Object, target: &str) -> Result<()> {
    if matches!(object, Object::Sequence(sequence) if sequence.owned_by.is_some()) {
        bail!(FEATURE_NOT_SUPPORTED, "cannot move an owned sequence into another schema");
    }
    let (oid, source) = (object.header().oid, object.header().namespace);
    let target = target_namespace(cx, source, target)?;
    if source == target {
        return Ok(());
    }
    for oid in [oid].into_iter().chain(sequence::lock_owned(cx, oid)?) {
        let mut object = lookup::object(cx, oid)?;
        names::claim(cx, kind(&object), target, &object.header().name)?;
        if let Object::Table(table) = &object {
            table.indexes.iter().try_for_each(|index| names::claim(cx, ObjectKind::Index, target, &index.name))?;
        }
        object.header_mut().namespace = target;
        save_renamed(cx, object)?;
    }
    Ok(())
}
