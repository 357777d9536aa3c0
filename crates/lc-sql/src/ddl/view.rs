//! `CREATE VIEW`, and the options of views.

use std::sync::Arc;

use lc_sql_syntax::ast::{CreateView, NamedOption, ObjectKind, Query, Statement};
use lc_sql_txn::LockMode;
use lc_sql_types::{Result, bail, error};

use super::{column, lookup, names, namespace, save, text};
use crate::context::Context;
use crate::schema::{Column, Expression, Oid, Relation, Schema, SourceColumn, View, is_temporary};
use crate::statement::Plan;

pub(super) fn create(cx: &mut Context, create: &CreateView) -> Result<()> {
    let (plan, query) = store_query(cx, &create.query)?;
    let (mut columns, name) = (column::of_query(cx, &plan, &create.columns)?, &create.name.name);
    let (sources, mut options) = (sources(&cx.schema, &plan), Vec::new());
    set_options(&mut options, &create.options, &create.query)?;
    let mut read = plan.dependencies.relations.iter().filter_map(|oid| cx.schema.object(*oid));
    let reads_temporary = read.any(|it| is_temporary(&cx.schema, it.header().namespace));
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
    let triggers = replaced.as_ref().map(|old| old.triggers.clone()).unwrap_or_default();
    let header = match replaced {
        Some(old) => keep_columns(&old.columns, &mut columns).map(|()| old.header.clone())?,
        None => {
            names::claim(cx, ObjectKind::View, namespace, name).and_then(|()| names::header(cx, namespace, name))?
        }
    };
    save(cx, View { header, columns, query, sources, options, triggers })
}

/// Plans a query, locks what it names, and returns its stored form.
pub(super) fn store_query(cx: &mut Context, given: &Query) -> Result<(Arc<Plan>, Expression)> {
    let mut ctes = given.with.iter().flat_map(|with| &with.ctes);
    if ctes.any(|cte| !matches!(cte.statement, Statement::Query(_))) {
        bail!(FEATURE_NOT_SUPPORTED, "views must not contain data-modifying statements in WITH");
    }
    lookup::with_locks(cx, LockMode::AccessShare, |cx| {
        let plan = Plan::of_query(cx, given)?;
        let mut query = text::store_query(cx, given, &plan.dependencies)?;
        let keys = plan.dependencies.primary_keys.iter().filter_map(|table| cx.schema.table(*table)?.primary_key());
        query.objects.extend(keys.map(|index| index.oid));
        Ok(((plan, query.clone()), query.objects))
    })
}

pub(super) fn sources(schema: &Schema, plan: &Plan) -> Vec<SourceColumn> {
    let objects = plan.dependencies.relations.iter().filter_map(|oid| schema.object(*oid));
    let columns = objects.flat_map(|it| it.columns().iter().map(|column| (it.header().oid, column)));
    let source = |(relation, column): (Oid, &Column)| {
        let used = plan.dependencies.columns.contains(&(relation, column.id));
        SourceColumn { relation, id: column.id, name: column.name.clone(), used }
    };
    columns.map(source).collect()
}

fn set_options(options: &mut Vec<String>, given: &[NamedOption], query: &Query) -> Result<()> {
    super::options::reset(options, given);
    for option in given {
        let (name, value) = (&*option.name, option.value.as_deref().unwrap_or("true").to_ascii_lowercase());
        match (name, &*value) {
            ("check_option", _) if crate::bind::simple_parts(query).is_none() => {
                bail!(FEATURE_NOT_SUPPORTED, "WITH CHECK OPTION is supported only on automatically updatable views")
            }
            ("check_option", "local" | "cascaded") => {}
            ("security_barrier" | "security_invoker", _) if option.as_bool().is_some() => {}
            _ => bail!(INVALID_PARAMETER_VALUE, "unrecognized parameter or value: {name}={value}"),
        }
        options.push(format!("{name}={value}"));
    }
    Ok(())
}

pub(super) fn alter_options(cx: &mut Context, old: &View, set: &[NamedOption], reset: &[NamedOption]) -> Result<()> {
    let mut view = old.clone();
    super::options::reset(&mut view.options, reset);
    set_options(&mut view.options, set, &lc_sql_syntax::parse_query(&old.query.sql)?)?;
    save(cx, view)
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
