//! Finds existing objects by name, and locks them.

use std::sync::Arc;

use lc_sql_syntax::ast::{self, Name, ObjectKind};
use lc_sql_txn::{LockMode, LockName, LockWait, Partition, Partitions, StorageId};
use lc_sql_types::{Error, Result, SqlState, Type, bail, error};

use super::{noun, skip_missing};
use crate::context::Context;
pub(super) use crate::lookup::{
    SYSTEM_NAMESPACES, check_database, find_namespace, find_relation, is_system_relation, missing,
    names_system_relation,
};
use crate::schema::{Declared, Object, Oid, Relation, Schema, Table, find_column, with_sources};
use crate::{access, system};

pub(super) fn refresh(cx: &mut Context) -> Result<()> {
    cx.schema = cx.session.schemas.latest(cx.txn)?;
    Ok(())
}

/// Computes a result and locks the objects that it rests on. Repeats this if the schema has changed meanwhile.
pub(super) fn with_locks<T>(
    cx: &mut Context,
    mode: LockMode,
    mut compute: impl FnMut(&mut Context) -> Result<(T, Vec<Oid>)>,
) -> Result<T> {
    let mut locked = Vec::new();
    loop {
        cx.check_interrupts()?;
        let (result, oids) = compute(cx)?;
        if oids == locked {
            return lock_in_partitions(cx, &oids, mode).map(|()| result);
        }
        let before = cx.schema.clone();
        for &oid in &oids {
            let oid = object_of(&before, oid);
            cx.txn.lock(LockName::Object(oid), mode, LockWait::Wait)?;
            // Above READ COMMITTED, a change is an error: later statements would mix old and new descriptors.
            cx.txn.has_changed(&cx.snapshot, StorageId::SCHEMA, &oid.to_be_bytes())?;
        }
        refresh(cx)?;
        if Arc::ptr_eq(&before, &cx.schema) {
            return lock_in_partitions(cx, &oids, mode).map(|()| result);
        }
        locked = oids;
    }
}

fn lock_in_partitions(cx: &Context, oids: &[Oid], mode: LockMode) -> Result<()> {
    for oid in oids.iter().map(|oid| object_of(&cx.schema, *oid)).filter(|_| cx.schema.regions().is_some()) {
        cx.txn.lock_in_all(lock_partitions(&cx.schema, oid, mode), LockName::Object(oid), mode)?;
    }
    Ok(())
}

/// The partitions in which a lock can conflict with others. A sequence is locked in its user's home partition, and a
/// parent table in that of its new child. A change of a partitioned table must reach the readers of any of its leaves.
pub(super) fn lock_partitions(schema: &Schema, oid: Oid, mode: LockMode) -> Partitions {
    let others = match (schema.object(oid), schema.regions()) {
        _ if mode < LockMode::ShareUpdateExclusive => Partitions::NONE,
        (Some(Object::Table(table)), Some(regions)) if table.is_partitioned() => regions.partitions(),
        (Some(Object::Table(table)), _) => {
            let children = schema.references_to_rows(oid).filter(|_| mode.conflicts_with(LockMode::RowShare));
            children.fold(table.partitions, |all, (child, ..)| all | child.partitions)
        }
        (Some(Object::Sequence(_)), Some(regions)) => regions.partitions(),
        _ => Partitions::NONE,
    };
    others | Partition::MAIN
}

/// The table of an index; otherwise the same oid.
fn object_of(schema: &Schema, oid: Oid) -> Oid {
    schema.relation(oid).map_or(oid, |relation| relation.header().oid)
}

/// A copy of a locked object, or of the table of a locked index.
pub(super) fn object(cx: &Context, oid: Oid) -> Result<Object> {
    cx.schema.object(object_of(&cx.schema, oid)).cloned().ok_or_else(|| Error::internal("a locked object is missing"))
}

/// A copy of a locked table or materialized view.
pub(super) fn table(cx: &Context, oid: Oid) -> Result<Table> {
    match cx.schema.table(oid) {
        Some(table) => Ok(Table::clone(table)),
        None => require_kind(&cx.schema, oid, ObjectKind::Table).and(Err(Error::internal("a locked table is missing"))),
    }
}

/// The object that a type depends on.
pub(super) fn definition_of(schema: &Schema, ty: Type) -> Option<Oid> {
    ty.definition().or_else(|| schema.definition_of(ty).map(|it| it.oid))
}

/// Resolves a type, and locks its definition.
pub(super) fn lock_declared(cx: &mut Context, resolve: impl Fn(&Context) -> Result<Declared>) -> Result<Declared> {
    with_locks(cx, LockMode::AccessShare, |cx| {
        let declared = resolve(cx)?;
        Ok((declared, definition_of(&cx.schema, declared.named()).into_iter().collect()))
    })
}

pub(super) fn kind_of(relation: Relation) -> ObjectKind {
    match relation {
        Relation::Table(table) if table.materialized.is_some() => ObjectKind::MaterializedView,
        Relation::Table(_) => ObjectKind::Table,
        Relation::View(_) => ObjectKind::View,
        Relation::Sequence(_) => ObjectKind::Sequence,
        Relation::Index(..) => ObjectKind::Index,
        Relation::Composite(_) => ObjectKind::Type,
    }
}

pub(super) fn require_kind(schema: &Schema, oid: Oid, kind: ObjectKind) -> Result<()> {
    if let Some(relation) = schema.relation(oid).filter(|relation| kind_of(*relation) != kind) {
        let article = if kind == ObjectKind::Index { "an" } else { "a" };
        bail!(WRONG_OBJECT_TYPE, "\"{}\" is not {article} {}", relation.name(), noun(kind));
    }
    Ok(())
}

/// Finds a namespace, a type, an extension, statistics or a collation, or for the other kinds any relation.
pub(super) fn find(cx: &Context, kind: ObjectKind, name: &Name) -> Result<Oid> {
    check_database(cx, name)?;
    match kind {
        ObjectKind::Schema => find_namespace(cx, &name.name),
        ObjectKind::Type | ObjectKind::Domain => {
            let found = cx.schema.find_type(cx.session.search_path(), name.schema.as_deref(), &name.name);
            let found = found.ok_or_else(|| missing(cx, SqlState::UNDEFINED_OBJECT, "type", name))?;
            let oid = found.definition().filter(|_| kind == ObjectKind::Type || cx.schema.domain(found).is_some());
            oid.ok_or_else(|| error!(WRONG_OBJECT_TYPE, "\"{}\" is not a user's {}", name.name, noun(kind)))
        }
        ObjectKind::Extension if name.name == system::PLPGSQL => {
            Err(Error::unsupported("changing the extension plpgsql"))
        }
        ObjectKind::Extension => cx
            .schema
            .extension(&name.name)
            .map(|it| it.oid)
            .ok_or_else(|| missing(cx, SqlState::UNDEFINED_OBJECT, "extension", name)),
        ObjectKind::Collation => crate::bind::find_collation(cx, name)?.object().ok_or_else(|| {
            error!(INSUFFICIENT_PRIVILEGE, "permission denied: \"{}\" is a system collation", name.name)
        }),
        ObjectKind::Statistics => {
            let within = |namespace| {
                cx.schema
                    .others_named(&name.name)
                    .find(|it| matches!(it, Object::Statistics(it) if it.namespace == namespace))
            };
            let found = cx.schema.search(cx.session.search_path(), name.schema.as_deref(), within);
            found
                .map(|it| it.header().oid)
                .ok_or_else(|| missing(cx, SqlState::UNDEFINED_OBJECT, "statistics object", name))
        }
        _ => find_relation(cx, name).map(Relation::oid),
    }
}

/// Finds an object that the session owns, and locks it.
pub(super) fn open(cx: &mut Context, kind: ObjectKind, name: &Name, mode: LockMode) -> Result<Oid> {
    open_if(cx, kind, name, mode, super::rights::require_ownership)
}

/// The check of the session's rights comes before the lock, so that nobody can block an object without them.
pub(super) fn open_if(
    cx: &mut Context,
    kind: ObjectKind,
    name: &Name,
    mode: LockMode,
    is_allowed: impl Fn(&Context, Oid) -> Result<()>,
) -> Result<Oid> {
    with_locks(cx, mode, |cx| find(cx, kind, name).and_then(|oid| is_allowed(cx, oid).map(|()| (oid, vec![oid]))))
}

/// For a statement that needs a privilege instead of ownership.
pub(super) fn open_with(cx: &mut Context, name: &Name, mode: LockMode, privilege: access::Privileges) -> Result<Oid> {
    open_if(cx, ObjectKind::Table, name, mode, |cx, oid| access::require(cx, oid, privilege))
}

/// Applies `IF EXISTS` to the outcome of [`open`].
pub(super) fn optional<T>(cx: &mut Context, if_exists: bool, opened: Result<T>) -> Result<Option<T>> {
    match opened {
        Err(error)
            if matches!(
                error.state,
                SqlState::UNDEFINED_TABLE
                    | SqlState::UNDEFINED_OBJECT
                    | SqlState::UNDEFINED_FUNCTION
                    | SqlState::INVALID_SCHEMA_NAME
            ) =>
        {
            skip_missing(cx, if_exists, error).map(|()| None)
        }
        opened => opened.map(Some),
    }
}

pub(super) fn open_table(cx: &mut Context, name: &Name, mode: LockMode) -> Result<Table> {
    let oid = open(cx, ObjectKind::Table, name, mode)?;
    table(cx, oid)
}

/// Locks a table for a new index. That mode admits other such statements, so they take turns on the descriptor.
pub(super) fn open_for_index(cx: &mut Context, name: &Name) -> Result<Table> {
    let oid = open(cx, ObjectKind::Table, name, LockMode::Share)?;
    let partitions = if name.is_only { Vec::new() } else { super::partitioning::lock_tree(cx, oid, LockMode::Share)? };
    for oid in [oid].into_iter().chain(partitions) {
        cx.txn.lock(LockName::key(StorageId::SCHEMA, &oid.to_be_bytes()), LockMode::Exclusive, LockWait::Wait)?;
    }
    refresh(cx)?;
    open_table(cx, name, LockMode::Share)
}

/// Deferred checks hold values and row ids, which DDL could make meaningless.
pub(super) fn require_no_deferred_checks(cx: &Context, command: &str, oid: Oid) -> Result<()> {
    if let Some(table) = cx.schema.table(oid)
        && cx.session.deferred.concerns(&cx.schema, oid)?
    {
        bail!(OBJECT_IN_USE, "cannot {command} \"{}\" because it has pending trigger events", table.name);
    }
    Ok(())
}

/// `LOCK TABLE`.
pub(crate) fn lock_tables(cx: &mut Context, names: &[Name], mode: ast::LockMode, nowait: bool) -> Result<()> {
    let (privileges, mode) = (access::for_lock(mode), LockMode::ALL[mode as usize]);
    if mode == LockMode::AccessExclusive {
        cx.txn.exclude_readers();
    }
    for name in names {
        with_locks(cx, mode, |cx| {
            let relation = find_relation(cx, name)?;
            if !matches!(relation, Relation::Table(_) | Relation::View(_)) {
                bail!(WRONG_OBJECT_TYPE, "cannot lock relation \"{}\"", name.name);
            }
            access::require(cx, relation.oid(), privileges)?;
            let mut oids = Vec::from_iter(with_sources(&cx.schema, relation.oid()));
            oids.retain(|oid| *oid == relation.oid() || !name.is_only || matches!(relation, Relation::View(_)));
            // Writers lock a parent before its partitions, which may be older.
            oids.sort_by_key(|oid| cx.schema.with_ancestors(*oid).count().max(1));
            for oid in oids.iter().filter(|_| nowait) {
                for partition in lock_partitions(&cx.schema, *oid, mode).iter() {
                    if !cx.txn.lock_in(partition, LockName::Object(*oid), mode, LockWait::NoWait)? {
                        bail!(LOCK_NOT_AVAILABLE, "could not obtain lock on relation \"{}\"", name.name);
                    }
                }
            }
            Ok(((), oids))
        })?;
    }
    Ok(())
}

/// `VACUUM` and `ANALYZE` renew the statistics, when a plan next needs them. Storage has no dead rows.
pub(crate) fn vacuum(cx: &mut Context, tables: &[(Name, Vec<String>)]) -> Result<()> {
    if tables.is_empty() {
        crate::statistics::forget(cx, None);
    }
    for (name, columns) in tables.iter().filter(|(name, _)| !names_system_relation(name)) {
        if let Relation::Table(table) = find_relation(cx, name)? {
            columns.iter().try_for_each(|column| find_column(&table.name, &table.columns, column).map(drop))?;
            cx.schema.with_partitions(table.oid).into_iter().for_each(|it| crate::statistics::forget(cx, Some(it)));
        }
    }
    Ok(())
}
