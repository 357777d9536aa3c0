//! `CREATE VIEW`.

use std::collections::BTreeSet;

use lc_sql_syntax::ast::{CreateView, ObjectKind, Statement};
use lc_sql_txn::LockMode;
use lc_sql_types::{Result, bail, error};

use super::{column, lookup, names, namespace, save, text};
use crate::context::Context;
use crate::schema::{Column, Object, Oid, Relation, Schema, SourceColumn, View};
use crate::statement::Plan;

pub(super) fn create(cx: &mut Context, create: &CreateView) -> Result<()> {
    let mut ctes = create.query.with.iter().flat_map(|with| &with.ctes);
    if ctes.any(|cte| !matches!(cte.statement, Statement::Query(_))) {
        bail!(FEATURE_NOT_SUPPORTED, "views must not contain data-modifying statements in WITH");
    }
    let (plan, query) = lookup::with_locks(cx, LockMode::AccessShare, |cx| {
        let plan = Plan::of_query(cx, &create.query)?;
        let mut query = text::store_query(cx, &create.query, &plan.dependencies)?;
        let keys = plan.dependencies.primary_keys.iter().filter_map(|table| cx.schema.table(*table)?.primary_key());
        query.objects.extend(keys.map(|index| index.oid));
        Ok(((plan, query.clone()), query.objects))
    })?;
    let mut columns = column::of_query(cx, &plan, &create.columns)?;
    let (name, mut sources, mut reads_temporary) = (&create.name.name, Vec::new(), false);
    for object in plan.dependencies.relations.iter().filter_map(|oid| cx.schema.object(*oid)) {
        let relation = object.header().oid;
        reads_temporary |= namespace::is_temporary(&cx.schema, object.header().namespace);
        sources.extend(object.columns().iter().map(|column| {
            let used = plan.dependencies.columns.contains(&(relation, column.id));
            SourceColumn { relation, id: column.id, name: column.name.clone(), used }
        }));
    }
    if reads_temporary && !create.temporary {
        cx.session.notice(error!(SUCCESSFUL_COMPLETION, "view \"{name}\" will be a temporary view"));
    }
    let namespace = namespace::for_new(cx, &create.name, create.temporary || reads_temporary)?;
    names::lock(cx, namespace, name)?;
    let replaced = lookup::with_locks(cx, LockMode::AccessExclusive, |cx| {
        match cx.schema.relation_in(namespace, name).filter(|_| create.or_replace) {
            Some(Relation::View(view)) => {
                super::rights::require_ownership(cx, view.oid).map(|()| (Some(view.clone()), vec![view.oid]))
            }
            Some(_) => bail!(WRONG_OBJECT_TYPE, "\"{name}\" is not a view"),
            None => Ok((None, Vec::new())),
        }
    })?;
    let header = match replaced {
        Some(old) => keep_columns(&old.columns, &mut columns).map(|()| old.header.clone())?,
        None => {
            names::claim(cx, ObjectKind::View, namespace, name).and_then(|()| names::header(cx, namespace, name))?
        }
    };
    save(cx, View { header, columns, query, sources })
}

/// `OR REPLACE` can only add columns at the end.
fn keep_columns(old: &[Column], new: &mut [Column]) -> Result<()> {
    if new.len() < old.len() {
        bail!(INVALID_TABLE_DEFINITION, "cannot drop columns from view");
    }
    for (old, new) in old.iter().zip(new) {
        let name = &old.name;
        if *name != new.name {
            bail!(INVALID_TABLE_DEFINITION, "cannot change name of view column \"{name}\" to \"{}\"", new.name);
        }
        if (old.ty, old.typmod) != (new.ty, new.typmod) {
            let (from, to) = (old.ty.format(old.typmod), new.ty.format(new.typmod));
            bail!(INVALID_TABLE_DEFINITION, "cannot change data type of view column \"{name}\" from {from} to {to}");
        }
        // The views of release 76bd8ea record no collation.
        if old.collation.or(new.collation) != new.collation {
            let (from, to) = (old.collation.name(), new.collation.name());
            bail!(
                INVALID_TABLE_DEFINITION,
                "cannot change collation of view column \"{name}\" from \"{from}\" to \"{to}\""
            );
        }
        new.comment = old.comment.clone();
    }
    Ok(())
}

/// A relation and, for a view, all tables and views that it reads.
pub(crate) fn with_sources(schema: &Schema, relation: Oid) -> BTreeSet<Oid> {
    let (mut found, mut pending) = (BTreeSet::new(), vec![relation]);
    while let Some(oid) = pending.pop() {
        if found.insert(oid)
            && let Some(Object::View(view)) = schema.object(oid)
        {
            pending.extend(view.sources.iter().map(|source| source.relation));
        }
    }
    found
}
