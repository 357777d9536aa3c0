//! `DROP` of objects and of their parts, and `TRUNCATE`.

use std::collections::BTreeSet;
use std::sync::Arc;

use lc_sql_syntax::ast::{Event, Name, ObjectKind, SequenceOption, Timing};
use lc_sql_txn::LockMode;
use lc_sql_types::{Result, SqlState, error};

use super::dependency::{Edge, Graph, Item, Part};
use super::{locality, lookup, noun, partitioning, region_schema, save, sequence};
use crate::access::{self, Privileges};
use crate::context::Context;
use crate::schema::{ColumnDefault, Object, Oid, Relation, Table};
use crate::state::Use;

/// The most dependents that a message lists.
const LISTED_MAX: usize = 100;

pub(super) fn drop_named(
    cx: &mut Context,
    kind: ObjectKind,
    names: &[Name],
    if_exists: bool,
    cascade: bool,
) -> Result<()> {
    let mut targets = Vec::new();
    for name in names {
        if kind == ObjectKind::Table {
            partitioning::lock_parent_of(cx, name)?;
        }
        let opened = lookup::open_if(cx, kind, name, LockMode::AccessExclusive, super::rights::require_removal)
            .map_err(|error| match (error.state, kind) {
                (SqlState::UNDEFINED_TABLE, ObjectKind::Index) => {
                    error!(UNDEFINED_OBJECT, "index \"{}\" does not exist", name.name)
                }
                (SqlState::UNDEFINED_TABLE, _) => {
                    error!(UNDEFINED_TABLE, "{} \"{}\" does not exist", noun(kind), name.name)
                }
                _ => error,
            });
        if let Some(oid) = lookup::optional(cx, if_exists, opened)? {
            lookup::require_kind(&cx.schema, oid, kind)?;
            require_independent(cx, oid)?;
            targets.push(Item::of(&cx.schema, oid));
        }
    }
    drop_items(cx, &targets, cascade)
}

/// The index of a constraint and the sequence of an identity column cannot be dropped on their own.
fn require_independent(cx: &Context, oid: Oid) -> Result<()> {
    let owner = match cx.schema.relation(oid) {
        Some(Relation::Index(table, index)) => {
            partitioning::require_own(cx, oid, &index.name)?;
            table.constraint_of(oid).map(|it| Item { object: table.oid, part: Part::Constraint(it.oid) })
        }
        Some(Relation::Sequence(it)) if sequence::is_identity(&cx.schema, it) => {
            it.owned_by.map(|(table, id)| Item::column(table, id))
        }
        _ => None,
    };
    let Some(owner) = owner.and_then(|owner| owner.describe(cx)) else { return Ok(()) };
    let item = Item::of(&cx.schema, oid).describe(cx).unwrap_or_default();
    let error = error!(DEPENDENT_OBJECTS_STILL_EXIST, "cannot drop {item} because {owner} requires it");
    Err(error.with_hint(format!("You can drop {owner} instead.")))
}

pub(super) fn drop_items(cx: &mut Context, targets: &[Item], cascade: bool) -> Result<()> {
    let (items, cascades) = lock_closure(cx, targets)?;
    let describe = |item: Item| item.describe(cx).unwrap_or_default();
    let list =
        |line: &dyn Fn(&Edge) -> String| cascades.iter().take(LISTED_MAX).map(line).collect::<Vec<_>>().join("\n");
    if !cascade && !cascades.is_empty() {
        let (subject, pronoun) =
            if let [target] = targets { (describe(*target), "it") } else { ("desired object(s)".to_owned(), "them") };
        return Err(error!(
            DEPENDENT_OBJECTS_STILL_EXIST,
            "cannot drop {subject} because other objects depend on {pronoun}"
        )
        .with_detail(list(&|edge| format!("{} depends on {}", describe(edge.dependent), describe(edge.on))))
        .with_hint("Use DROP ... CASCADE to drop the dependent objects too."));
    }
    let lines = list(&|edge| format!("drop cascades to {}", describe(edge.dependent)));
    match cascades.len() {
        0 => {}
        1 => cx.session.notice(error!(SUCCESSFUL_COMPLETION, "{lines}")),
        count => cx
            .session
            .notice(error!(SUCCESSFUL_COMPLETION, "drop cascades to {count} other objects").with_detail(lines)),
    }
    remove_all(cx, items)
}

/// Drops an item with its dependents, without a notice.
pub(super) fn drop_quietly(cx: &mut Context, target: Item) -> Result<()> {
    lock_closure(cx, &[target]).and_then(|(items, _)| remove_all(cx, items))
}

fn lock_closure(cx: &mut Context, targets: &[Item]) -> Result<(BTreeSet<Item>, Vec<Edge>)> {
    lookup::with_locks(cx, LockMode::AccessExclusive, |cx| {
        let closure = Graph::new(&cx.schema).closure(targets);
        let wholes = closure.0.iter().filter(|item| item.part == Part::Whole);
        let ancestors = wholes.flat_map(|item| cx.schema.with_ancestors(item.object).skip(1)).map(|it| it.oid);
        let oids = BTreeSet::from_iter(ancestors).into_iter().chain(closure.0.iter().map(|item| item.object)).collect();
        Ok((closure, oids))
    })
}

/// Whole objects go first, so that none of them keeps another from losing a part.
fn remove_all(cx: &mut Context, items: BTreeSet<Item>) -> Result<()> {
    let (wholes, parts): (Vec<_>, Vec<_>) = items.into_iter().partition(|item| item.part == Part::Whole);
    wholes.into_iter().chain(parts).try_for_each(|item| remove(cx, item))
}

fn remove(cx: &mut Context, item: Item) -> Result<()> {
    let mut table = match (cx.schema.object(item.object).cloned(), item.part) {
        (Some(object), Part::Whole) => {
            super::require_idle(cx, &object)?;
            match object {
                Object::Table(table) => {
                    access::note(cx, &table, table.partitions, Use::Write);
                    Arc::unwrap_or_clone(table).storages_mut().try_for_each(|storage| cx.txn.drop_storage(*storage))?
                }
                Object::Sequence(sequence) => cx.txn.drop_storage(sequence.storage)?,
                Object::Enum(_) => region_schema::require_other_type(&cx.schema, item.object)?,
                _ => {}
            }
            return cx.session.schemas.write(cx.txn, &mut cx.schema, item.object, None);
        }
        (Some(mut object), Part::Member(oid)) => {
            object.triggers_mut().into_iter().for_each(|all| all.retain(|it| it.oid != oid));
            object.policies_mut().into_iter().for_each(|all| all.retain(|it| it.oid != oid));
            if let Object::Table(table) = &mut object {
                forget_inherited(Arc::make_mut(table), oid);
            }
            return save(cx, object);
        }
        (Some(Object::Composite(mut it)), Part::Column(id)) => {
            Arc::make_mut(&mut it).columns.retain(|column| column.id != id);
            return save(cx, Object::Composite(it));
        }
        (Some(Object::Domain(mut it)), Part::Constraint(oid)) => {
            Arc::make_mut(&mut it).checks.retain(|check| check.oid != oid);
            return save(cx, Object::Domain(it));
        }
        (Some(Object::Table(table)), _) => Arc::unwrap_or_clone(table),
        _ => return Ok(()),
    };
    if let Part::Column(id) = item.part {
        locality::require_other_column(&table, id)?;
        partitioning::require_other_column(&table, id)?;
    }
    table.columns.retain(|column| item.part != Part::Column(column.id));
    table.constraints.retain(|constraint| item.part != Part::Constraint(constraint.oid));
    for column in table.columns.iter_mut().filter(|column| item.part == Part::Default(column.id)) {
        column.default = ColumnDefault::Null;
    }
    for index in table.indexes.extract_if(.., |index| item.part == Part::Index(index.oid)) {
        cx.txn.drop_storage(index.storage)?;
    }
    if let Part::Index(oid) | Part::Constraint(oid) = item.part {
        forget_inherited(&mut table, oid);
    }
    save(cx, table)
}

fn forget_inherited(table: &mut Table, part: Oid) {
    table.partition_of.iter_mut().for_each(|it| it.inherited.retain(|(own, _)| *own != part));
}

pub(super) fn truncate(cx: &mut Context, names: &[Name], restart_identity: bool, cascade: bool) -> Result<()> {
    let mut named = Vec::new();
    for name in names {
        let oid = lookup::open_with(cx, name, LockMode::AccessExclusive, Privileges::TRUNCATE)?;
        lookup::require_kind(&cx.schema, oid, ObjectKind::Table)?;
        if name.is_only && lookup::table(cx, oid)?.is_partitioned() {
            return Err(error!(WRONG_OBJECT_TYPE, "cannot truncate only a partitioned table"));
        }
        for oid in [oid].into_iter().chain(partitioning::lock_tree(cx, oid, LockMode::AccessExclusive)?) {
            if !named.contains(&oid) {
                named.push(oid);
            }
        }
    }
    let all = lookup::with_locks(cx, LockMode::AccessExclusive, |cx| {
        let all = with_children(cx, named.clone(), cascade)?;
        // The privilege on a partitioned table covers its partitions.
        let is_top = |oid: &&Oid| cx.schema.table(**oid).and_then(|it| it.parent()).is_none_or(|it| !all.contains(&it));
        all.iter().filter(is_top).try_for_each(|oid| access::require(cx, *oid, Privileges::TRUNCATE))?;
        Ok((all.clone(), all))
    })?;
    fire_for_truncate(cx, &all, Timing::Before)?;
    for &oid in &all {
        lookup::require_no_deferred_checks(cx, "TRUNCATE", oid)?;
        let table = lookup::table(cx, oid)?;
        if !named.contains(&oid) {
            cx.session.notice(error!(SUCCESSFUL_COMPLETION, "truncate cascades to table \"{}\"", table.name));
        }
        empty_table(cx, table)?;
        if restart_identity {
            for owned in sequence::lock_owned(cx, oid)? {
                super::rights::require_ownership(cx, owned)?;
                sequence::alter(cx, owned, &[SequenceOption::Restart(None)])?;
            }
        }
    }
    fire_for_truncate(cx, &all, Timing::After)
}

/// Gives a locked table new storage.
pub(super) fn empty_table(cx: &mut Context, mut table: Table) -> Result<Table> {
    table.rewrites.clear();
    for storage in table.storages_mut() {
        cx.txn.drop_storage(std::mem::replace(storage, cx.txn.create_storage()?))?;
    }
    save(cx, table.clone()).map(|()| table)
}

fn fire_for_truncate(cx: &mut Context, tables: &[Oid], timing: Timing) -> Result<()> {
    for oid in tables {
        if let Some(table) = cx.schema.table(*oid).filter(|it| !it.triggers.is_empty()).cloned() {
            crate::table::fire_for_statement(cx, &table, timing, Event::Truncate)?;
            lookup::refresh(cx)?;
        }
    }
    Ok(())
}

/// Adds the tables that refer to the given ones, directly or indirectly.
fn with_children(cx: &Context, mut tables: Vec<Oid>, cascade: bool) -> Result<Vec<Oid>> {
    let mut next = 0;
    while let Some(parent) = tables.get(next).and_then(|oid| cx.schema.table(*oid)) {
        for (child, ..) in cx.schema.references_to_rows(parent.oid) {
            if tables.contains(&child.oid) {
                continue;
            }
            if !cascade {
                return Err(error!(
                    FEATURE_NOT_SUPPORTED,
                    "cannot truncate a table referenced in a foreign key constraint"
                )
                .with_detail(format!("Table \"{}\" references \"{}\".", child.name, parent.name))
                .with_hint(format!(
                    "Truncate table \"{}\" at the same time, or use TRUNCATE ... CASCADE.",
                    child.name
                )));
            }
            tables.push(child.oid);
        }
        next += 1;
    }
    Ok(tables)
}
