//! `CREATE TABLE`, also with `LIKE` and `AS`.

use std::sync::Arc;

use lc_sql_syntax::ast::{self, CreateTable, CreateTableAs, Identity, Like, NamedOption};
use lc_sql_syntax::parse_expr;
use lc_sql_txn::{LockMode, Partitions};
use lc_sql_types::{Result, SqlState, bail};

use super::{
    column, constraint, index, locality, lookup, names, namespace, options, partitioning, save, sequence, text,
};
use crate::access::Privileges;
use crate::context::Context;
use crate::expr::Clause;
use crate::schema::{ColumnDefault, Constraint, ConstraintKind, Header, Index, Object, Oid, Table};
use crate::statement::{Execution, Plan};
use crate::table::Writer;

pub(super) fn empty(cx: &Context, header: Header, options: &[NamedOption]) -> Result<Table> {
    let (options, storage) = (options::new(options)?, cx.txn.create_storage()?);
    Ok(Table { storage, options, partitions: Partitions::MAIN, ..Table::of_columns(&header, &[]) })
}

pub(super) fn create(cx: &mut Context, create: &CreateTable) -> Result<()> {
    let header = names::new_relation(cx, &create.name, create.temporary, create.if_not_exists).map_err(|error| {
        match error.state {
            SqlState::INVALID_SCHEMA_NAME | SqlState::INVALID_TABLE_DEFINITION => error.at(create.name.pos.0),
            _ => error,
        }
    });
    let Some(header) = header? else { return Ok(()) };
    namespace::set_on_commit(cx, &header, create.on_commit)?;
    let (oid, mut table) = (header.oid, empty(cx, header, &create.options)?);
    let (mut declared, mut models) = (Vec::new(), Vec::new());
    let parent = create.partition_of.as_deref().map(|(name, _)| partitioning::open_parent(cx, name)).transpose()?;
    parent.iter().try_for_each(|parent| partitioning::copy_parent(cx, &mut table, parent, &create.columns))?;
    for at in (0..=create.columns.len()).filter(|_| parent.is_none()) {
        for like in create.like.iter().filter(|like| like.at == at) {
            models.push((copy_columns(cx, &mut table, like)?, like));
        }
        if let Some(definition) = create.columns.get(at) {
            declared.push((column::declare(cx, &mut table, definition)?, definition));
        }
    }
    if let Some(given) = &create.locality {
        // The region column must be NOT NULL, and the primary key is added later.
        for constraint in &create.constraints {
            if let ast::ConstraintKind::Key(key) = &constraint.kind {
                table.columns.iter_mut().for_each(|it| it.not_null |= key.primary && key.columns.contains(&it.name));
            }
        }
        let locality = locality::resolve(cx, &mut table, given)?;
        locality::assign(cx, &mut table, locality)?;
    } else if let Some(parent) = &parent {
        partitioning::copy_locality(cx, &mut table, parent)?;
    } else {
        locality::assign_default(cx, &mut table)?;
    }
    for (at, definition) in declared {
        column::define_default(cx, &mut table, at, definition)?;
    }
    column::check_generated(&table)?;
    if let Some((strategy, keys)) = &create.partition_by {
        table.partitioning = Some(partitioning::define(cx, &table, *strategy, keys)?);
    }
    save(cx, table)?;
    if let Some((parent, (_, bound))) = parent.as_ref().zip(create.partition_of.as_deref()) {
        partitioning::add(cx, parent, oid, bound)?;
    }
    for (model, like) in models {
        if let Object::Table(model) = model {
            copy_constraints(cx, oid, &model, like)?;
        }
    }
    constraint::add_all(cx, oid, &create.constraints)
}

/// Appends the columns of a `LIKE` clause, and returns their table or view.
fn copy_columns(cx: &mut Context, table: &mut Table, like: &Like) -> Result<Object> {
    let oid = lookup::open_with(cx, &like.table, LockMode::AccessShare, Privileges::SELECT)
        .map_err(|error| error.at(like.table.pos.0))?;
    let Some(model @ (Object::Table(_) | Object::View(_) | Object::Composite(_))) = cx.schema.object(oid).cloned()
    else {
        bail!(WRONG_OBJECT_TYPE, "relation \"{}\" is invalid in LIKE clause", like.table.name);
    };
    let (first, includes) = (table.columns.len(), |what| like.including.contains(&what));
    for original in model.columns() {
        let at = column::push_like(table, original)?;
        table.columns[at].hidden = original.hidden;
        table.columns[at].comment = original.comment.clone().filter(|_| includes("comments"));
    }
    for (original, at) in model.columns().iter().zip(first..) {
        let copy = &table.columns[at];
        table.columns[at].default = match &original.default {
            ColumnDefault::Expression(it) if includes("defaults") || original.hidden => {
                column::default(cx, copy, Some(&parse_expr(&it.sql)?))?
            }
            ColumnDefault::Generated(it) if includes("generated") => {
                column::generated(cx, table, copy, &parse_expr(&it.sql)?)?
            }
            &ColumnDefault::Identity { sequence, always } if includes("identity") => {
                let options =
                    cx.schema.sequence(sequence).into_iter().flat_map(|it| sequence::options_of(it)).collect();
                column::identity(cx, table, copy, &Identity { always, options })?
            }
            _ => ColumnDefault::Null,
        };
    }
    Ok(model)
}

fn copy_constraints(cx: &mut Context, oid: Oid, model: &Table, like: &Like) -> Result<()> {
    let (mut table, includes) = (lookup::table(cx, oid)?, |what| like.including.contains(&what));
    for original in model.constraints.iter().filter(|_| includes("constraints")) {
        if let ConstraintKind::Check(check) = &original.kind {
            let (check, _) = text::store(cx, &parse_expr(&check.sql)?, Some(&table), Clause::Check, None)?;
            push_copy(
                cx,
                &mut table,
                Constraint { kind: ConstraintKind::Check(check), ..original.clone() },
                includes("comments"),
            )?;
        }
    }
    for original in model.indexes.iter().filter(|_| includes("indexes")) {
        copy_index(cx, (model, original), &mut table, includes("comments"))?;
        save(cx, table.clone())?;
    }
    save(cx, table)
}

fn push_copy(cx: &Context, table: &mut Table, copy: Constraint, keeps_comment: bool) -> Result<()> {
    constraint::require_free_name(table, &copy.name)?;
    let comment = copy.comment.filter(|_| keeps_comment);
    table.constraints.push(Constraint { oid: cx.txn.next_oid()?, comment, validated: true, ..copy });
    Ok(())
}

/// Builds an index like that of another table, with its constraint, and returns its oid.
pub(super) fn copy_index(
    cx: &mut Context,
    (model, original): (&Table, &Index),
    table: &mut Table,
    keeps_comments: bool,
) -> Result<Oid> {
    let (mut copy, key) = (index::rebind(cx, model, original, table)?, model.constraint_of(original.oid));
    let index = cx.txn.next_oid()?;
    (copy.oid, copy.storage) = (index, cx.txn.create_storage()?);
    copy.comment = copy.comment.filter(|_| keeps_comments);
    let (suffix, kind) = match key.map(|key| &key.kind) {
        Some(ConstraintKind::PrimaryKey { .. }) => {
            constraint::require_no_primary_key(table)?;
            ("pkey", Some(ConstraintKind::PrimaryKey { index }))
        }
        Some(ConstraintKind::Exclusion { .. }) => ("excl", Some(ConstraintKind::Exclusion { index })),
        Some(_) => ("key", Some(ConstraintKind::Unique { index })),
        None => ("idx", None),
    };
    let name = index::attach(cx, table, copy, None, suffix)?.name.clone();
    if let Some((key, kind)) = key.zip(kind) {
        push_copy(cx, table, Constraint { name, kind, ..key.clone() }, keeps_comments)?;
    }
    Ok(index)
}

/// Returns the number of rows, if the query was run.
pub(super) fn create_as(cx: &mut Context, create: &CreateTableAs) -> Result<Option<u64>> {
    // The query needs the descriptors that belong to its snapshot.
    let schema = cx.session.schemas.load(cx.txn, &cx.snapshot)?;
    cx.schema = schema.clone();
    let (names, types, values) =
        cx.session.code.ddl_variables.take().map_or_else(Default::default, |it| (Some(it.0), it.1, it.2));
    let plan = Plan::prepare_with(cx, &ast::Statement::Query(create.query.clone()), &types, false, names)?;
    lookup::refresh(cx)?;
    let Some(header) = names::new_relation(cx, &create.name, create.temporary, create.if_not_exists)? else {
        return Ok(None);
    };
    namespace::set_on_commit(cx, &header, create.on_commit)?;
    let columns = column::of_query(cx, &plan, &create.columns)?;
    let mut table = empty(cx, header, &create.options)?;
    locality::assign_default(cx, &mut table)?;
    // A rerun of the query undoes the writes since its snapshot, and must not undo a new temporary namespace.
    (cx.snapshot, cx.schema) = (cx.txn.refreshed(&cx.snapshot), schema);
    let execution = create.with_data.then(|| Execution::start(cx, &plan, values)).transpose()?;
    for column in columns {
        column::push_like(&mut table, &column)?;
    }
    save(cx, table.clone())?;
    execution.map(|execution| insert_all(cx, execution, table)).transpose()
}

/// Fills an empty table. Returns the number of rows.
pub(super) fn insert_all(cx: &mut Context, mut execution: Execution, table: Table) -> Result<u64> {
    let (mut writer, mut row, mut count) = (Writer::new(cx, &Arc::new(table))?, Vec::new(), 0);
    while let Some(values) = execution.next(cx)? {
        values.clone_into(&mut row);
        writer.insert(cx, &mut row)?;
        count += 1;
    }
    Ok(count)
}
