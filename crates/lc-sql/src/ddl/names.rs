//! Takes names for new objects, and generates the ones that PostgreSQL would.

use lc_sql_syntax::ast::{Name, ObjectKind};
use lc_sql_txn::{LockMode, LockName, LockWait, StorageId};
use lc_sql_types::{Result, SqlState, bail};

use super::{lookup, namespace, skip_duplicate};
use crate::context::Context;
use crate::schema::{Header, Object, Oid, Schema, Table, clip};
use crate::state::OWNER_ROLE;

pub(super) const NAME_BYTES_MAX: usize = 63;

pub(super) fn lock_name(namespace: Oid, name: &str) -> LockName {
    LockName::key(StorageId::SCHEMA, &[&namespace.to_be_bytes(), name.as_bytes()].concat())
}

/// Waits for any other transaction that is taking the name.
pub(super) fn lock(cx: &mut Context, namespace: Oid, name: &str) -> Result<()> {
    cx.txn.lock(lock_name(namespace, name), LockMode::Exclusive, LockWait::Wait)?;
    lookup::refresh(cx)
}

/// Locks a name, and fails if it is in use. In PostgreSQL, tables and views are also types.
pub(super) fn claim(cx: &mut Context, kind: ObjectKind, namespace: Oid, name: &str) -> Result<()> {
    require_free(&cx.schema, kind, namespace, name)?;
    lock(cx, namespace, name)?;
    require_free(&cx.schema, kind, namespace, name)
}

fn require_free(schema: &Schema, kind: ObjectKind, namespace: Oid, name: &str) -> Result<()> {
    let relation = schema.relation_in(namespace, name);
    if kind == ObjectKind::Statistics {
        if schema.others_named(name).any(|it| matches!(it, Object::Statistics(it) if it.namespace == namespace)) {
            bail!(DUPLICATE_OBJECT, "statistics object \"{name}\" already exists");
        }
        return Ok(());
    } else if kind == ObjectKind::Collation {
        if schema.collation_in(namespace, name).is_some() {
            bail!(DUPLICATE_OBJECT, "collation \"{name}\" already exists");
        }
        return Ok(());
    } else if kind != ObjectKind::Type && relation.is_some() {
        bail!(DUPLICATE_TABLE, "relation \"{name}\" already exists");
    }
    if kind != ObjectKind::Index && schema.type_in(namespace, name).is_some() {
        bail!(DUPLICATE_OBJECT, "type \"{name}\" already exists");
    }
    Ok(())
}

/// Like [`claim`], but false if `IF NOT EXISTS` has found a relation.
pub(super) fn claim_unless_exists(
    cx: &mut Context,
    kind: ObjectKind,
    namespace: Oid,
    name: &str,
    if_not_exists: bool,
) -> Result<bool> {
    match claim(cx, kind, namespace, name) {
        Err(error) if error.state == SqlState::DUPLICATE_TABLE => {
            skip_duplicate(cx, if_not_exists, error).map(|()| false)
        }
        claimed => claimed.map(|()| true),
    }
}

/// The header of a new object with a claimed name.
pub(super) fn header(cx: &mut Context, namespace: Oid, name: &str) -> Result<Header> {
    let is_dated = cx.txn.format()? >= lc_sql_txn::Format::Level15;
    let owner = cx.session.role().to_owned();
    let owner_key = if cx.session.owns_database() { 0 } else { cx.session.owner_key(&owner)? };
    Ok(Header {
        oid: cx.txn.next_oid()?,
        namespace,
        name: name.to_owned(),
        owner,
        owner_key,
        created_ms: if is_dated { (cx.session.statement_micros / 1000).unsigned_abs() } else { 0 },
        grant_id: cx.session.host.random() >> 16,
        comment: None,
    })
}

/// The header of a new relation, unless `IF NOT EXISTS` has found one.
pub(super) fn new_relation(
    cx: &mut Context,
    name: &Name,
    temporary: bool,
    if_not_exists: bool,
) -> Result<Option<Header>> {
    let namespace = namespace::for_new(cx, name, temporary)?;
    let is_new = claim_unless_exists(cx, ObjectKind::Table, namespace, &name.name, if_not_exists)?;
    is_new.then(|| header(cx, namespace, &name.name)).transpose()
}

/// `table_columns_suffix`, with a number after the first attempt. The longer part is shortened to make it fit.
fn candidate(table: &str, columns: &str, suffix: &str, attempt: usize) -> String {
    let suffix = if attempt == 0 { suffix.to_owned() } else { format!("{suffix}{attempt}") };
    let space = NAME_BYTES_MAX - suffix.len() - 1;
    if columns.is_empty() {
        return format!("{}_{suffix}", clip(table, space));
    }
    let table_bytes = table.len().min((space / 2).max((space - 1).saturating_sub(columns.len())));
    format!("{}_{}_{suffix}", clip(table, table_bytes), clip(columns, space - 1 - table_bytes))
}

/// Generates and claims a name for an index or sequence of a table.
pub(super) fn for_relation(cx: &mut Context, table: &Table, columns: &str, suffix: &str) -> Result<String> {
    let mut attempt = 0;
    loop {
        let name = candidate(&table.name, columns, suffix, attempt);
        let is_free = |cx: &Context| cx.schema.relation_in(table.namespace, &name).is_none();
        if is_free(cx) && table.find_constraint(&name).is_none() {
            lock(cx, table.namespace, &name)?;
            if is_free(cx) {
                return Ok(name);
            }
        }
        attempt += 1;
    }
}

/// Generates a name that no constraint in the namespace of a stored table has.
pub(super) fn for_constraint(schema: &Schema, table: &Table, columns: &str, suffix: &str) -> String {
    let is_used = |name: &str| {
        let neighbours = schema.with_constraint(table.namespace, name);
        neighbours.flat_map(Object::constraints).chain(&table.constraints).any(|it| it.name == name)
    };
    (0..)
        .map(|attempt| candidate(&table.name, columns, suffix, attempt))
        .find(|name| !is_used(name))
        .unwrap_or_default()
}

pub(super) fn require_role(cx: &Context, name: &str) -> Result<()> {
    let exists = match cx.session.directory() {
        Some(directory) => directory.rules(name).is_some() && name != lc_acl::PUBLIC_ROLE,
        None => name == cx.session.user,
    };
    if exists { Ok(()) } else { bail!(UNDEFINED_OBJECT, "role \"{name}\" does not exist") }
}

/// The named user, who must exist, or else the session's.
pub(super) fn give(cx: &mut Context, header: &mut Header, name: Option<&str>) -> Result<()> {
    let (name, access) = (&*name.unwrap_or(cx.session.role()).to_owned(), cx.session.access());
    // A dump names this role if the owner is deleted or hidden.
    if name == OWNER_ROLE && cx.session.owns_database() {
        (header.owner, header.owner_key) = (name.to_owned(), 0);
        return Ok(());
    }
    require_role(cx, name)?;
    if !cx.session.owns_database() && !access.is_some_and(|access| access.is_member(name)) {
        bail!(INSUFFICIENT_PRIVILEGE, "must be member of role \"{name}\"");
    }
    // A dump names the owner of each object, also if that is the user who loads it.
    let is_other = name != cx.session.role() && cx.txn.format()? >= lc_sql_txn::Format::Level15;
    let key = if is_other || !cx.session.owns_database() { cx.session.owner_key(name)? } else { 0 };
    (header.owner, header.owner_key) = (name.to_owned(), key);
    Ok(())
}
