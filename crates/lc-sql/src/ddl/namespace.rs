//! `CREATE SCHEMA`, and the namespaces of temporary objects.
//!
//! A temporary table is an ordinary table in a namespace of its session. The session keeps that namespace's name
//! locked, so a namespace whose name is not locked was left behind by a crash or failover.

use lc_sql_syntax::ast::{Name, OnCommit};
use lc_sql_txn::{LockMode, LockWait};
use lc_sql_types::{Result, SqlState, bail, error};

use super::dependency::Item;
use super::drop::drop_quietly;
use super::{lookup, names, rights, save, skip_duplicate};
use crate::access::Privileges;
use crate::context::Context;
use crate::schema::{Header, Namespace, Oid, TEMPORARY_PREFIX, is_temporary};

pub(super) fn create(cx: &mut Context, name: &str, if_not_exists: bool, owner: Option<&str>) -> Result<()> {
    rights::require_in_database(cx, Privileges::CREATE, "schemas")?;
    let mut header = names::header(cx, 0, name)?;
    names::give(cx, &mut header, owner)?;
    match claim(cx, name) {
        Err(error) if error.state == SqlState::DUPLICATE_SCHEMA => return skip_duplicate(cx, if_not_exists, error),
        claimed => claimed?,
    }
    save(cx, Namespace { header, temporary: false })
}

pub(super) fn claim(cx: &mut Context, name: &str) -> Result<()> {
    if name.starts_with("pg_") {
        let error = error!(RESERVED_NAME, "unacceptable schema name \"{name}\"");
        return Err(error.with_detail("The prefix \"pg_\" is reserved for system schemas."));
    }
    if cx.schema.find_namespace(name).is_none() {
        names::lock(cx, 0, name)?;
    }
    if cx.schema.find_namespace(name).is_some() || lookup::SYSTEM_NAMESPACES.contains(&name) {
        bail!(DUPLICATE_SCHEMA, "schema \"{name}\" already exists");
    }
    Ok(())
}

/// Finds and locks the namespace in which an object is to be created.
pub(super) fn for_new(cx: &mut Context, name: &Name, temporary: bool) -> Result<Oid> {
    lookup::check_database(cx, name)?;
    let is_own = |named: &String| named == "pg_temp" || name.schema == cx.session.temporary;
    if name.schema.as_ref().map_or_else(|| temporary || creates_in_temporary(cx), is_own) {
        if cx.session.code.is_maintaining {
            bail!(INSUFFICIENT_PRIVILEGE, "cannot create temporary table within security-restricted operation");
        }
        rights::require_in_database(cx, Privileges::TEMPORARY, "temporary objects")?;
        return own_temporary(cx);
    }
    let namespace = lookup::with_locks(cx, LockMode::AccessShare, |cx| {
        let permanent = |oid| (!is_temporary(&cx.schema, oid)).then_some(oid);
        let oid = match (&name.schema, cx.schema.search(cx.session.search_path(), None, permanent)) {
            (Some(named), _) => lookup::find_namespace(cx, named)?,
            (None, Some(first)) => first,
            (None, None) => bail!(INVALID_SCHEMA_NAME, "no schema has been selected to create in"),
        };
        rights::require_creation(cx, oid)?;
        Ok((oid, vec![oid]))
    })?;
    if is_temporary(&cx.schema, namespace) {
        bail!(INVALID_TABLE_DEFINITION, "cannot create relations in temporary schemas of other sessions");
    }
    if temporary {
        bail!(INVALID_TABLE_DEFINITION, "cannot create temporary relation in non-temporary schema");
    }
    Ok(namespace)
}

/// Whether `search_path` lists `pg_temp` before any schema that exists.
fn creates_in_temporary(cx: &Context) -> bool {
    let mut rest = cx.session.search_path().iter().skip_while(|name| {
        *name != "pg_temp" && cx.schema.find_namespace(name).is_none_or(|namespace| namespace.temporary)
    });
    rest.next().is_some_and(|name| name == "pg_temp")
}

fn existing_temporary(cx: &Context) -> Option<Oid> {
    Some(cx.schema.find_namespace(cx.session.temporary.as_ref()?)?.oid)
}

fn own_temporary(cx: &mut Context) -> Result<Oid> {
    if let Some(oid) = existing_temporary(cx) {
        return Ok(oid);
    }
    drop_abandoned(cx)?;
    let mut header = names::header(cx, 0, "")?;
    let oid = header.oid;
    // The name outlives a rollback of the namespace.
    header.name = cx.session.temporary.clone().unwrap_or_else(|| format!("{TEMPORARY_PREFIX}{oid}"));
    cx.txn.lock_for_session(names::lock_name(0, &header.name), LockMode::Exclusive, LockWait::Wait)?;
    cx.session.temporary = Some(header.name.clone());
    cx.session.add_temporary_to_path();
    save(cx, Namespace { header, temporary: true })?;
    Ok(oid)
}

fn drop_abandoned(cx: &mut Context) -> Result<()> {
    for namespace in cx.schema.clone().temporary_namespaces() {
        if cx.txn.lock(names::lock_name(0, &namespace.name), LockMode::Exclusive, LockWait::NoWait)? {
            drop_quietly(cx, Item::whole(namespace.oid))?;
        }
    }
    Ok(())
}

/// Drops the session's temporary objects.
pub(crate) fn drop_temporary(cx: &mut Context) -> Result<()> {
    lookup::refresh(cx)?;
    existing_temporary(cx).map_or(Ok(()), |oid| drop_quietly(cx, Item::whole(oid)))
}

pub(super) fn set_on_commit(cx: &mut Context, table: &Header, action: Option<OnCommit>) -> Result<()> {
    if action.is_some() && !is_temporary(&cx.schema, table.namespace) {
        bail!(INVALID_TABLE_DEFINITION, "ON COMMIT can only be used on temporary tables");
    } else if action == Some(OnCommit::Drop) {
        cx.session.dropped_at_commit.push(table.oid);
    }
    Ok(())
}

/// Drops the tables with `ON COMMIT DROP`, unless a `DROP` or a rollback to a savepoint has removed them.
pub(crate) fn drop_at_commit(cx: &mut Context) -> Result<()> {
    lookup::refresh(cx)?;
    for oid in std::mem::take(&mut cx.session.dropped_at_commit) {
        if cx.schema.object(oid).is_some() {
            drop_quietly(cx, Item::whole(oid))?;
        }
    }
    Ok(())
}
