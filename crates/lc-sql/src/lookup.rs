//! Finds the relations and namespaces that DDL and `GRANT` name.

use lc_sql_syntax::ast::Name;
use lc_sql_types::{Error, Result, SqlState, bail, error};

use crate::catalog;
use crate::context::Context;
use crate::schema::{Oid, Relation};

pub(crate) fn check_database(cx: &Context, name: &Name) -> Result<()> {
    if name.database.as_ref().is_some_and(|database| *database != cx.session.database.name) {
        bail!(FEATURE_NOT_SUPPORTED, "cross-database references are not implemented: \"{name}\"");
    }
    Ok(())
}

pub(crate) fn is_system_relation(namespace: &str, name: &str) -> bool {
    catalog::table(namespace, name).is_some()
}

pub(crate) fn names_system_relation(name: &Name) -> bool {
    is_system_relation(name.schema.as_deref().unwrap_or("pg_catalog"), &name.name)
}

pub(crate) fn missing(cx: &Context, state: SqlState, noun: &str, name: &Name) -> Error {
    let Some(namespace) = &name.schema else {
        return Error::new(state, format!("{noun} \"{}\" does not exist", name.name));
    };
    let missing = Error::new(state, format!("{noun} \"{namespace}.{}\" does not exist", name.name));
    find_namespace(cx, namespace).err().unwrap_or(missing)
}

/// Finds a relation that a user has created.
pub(crate) fn find_relation<'a>(cx: &'a Context, name: &Name) -> Result<Relation<'a>> {
    check_database(cx, name)?;
    if names_system_relation(name) {
        bail!(INSUFFICIENT_PRIVILEGE, "permission denied: \"{}\" is a system catalog", name.name);
    }
    let found = cx.schema.find_relation(cx.session.search_path(), name.schema.as_deref(), &name.name);
    found.ok_or_else(|| missing(cx, SqlState::UNDEFINED_TABLE, "relation", name))
}

pub(crate) fn find_namespace(cx: &Context, name: &str) -> Result<Oid> {
    if SYSTEM_NAMESPACES.contains(&name) {
        bail!(INSUFFICIENT_PRIVILEGE, "permission denied: \"{name}\" is a system schema");
    }
    let found = cx.schema.search(cx.session.search_path(), Some(name), Some);
    found.ok_or_else(|| error!(INVALID_SCHEMA_NAME, "schema \"{name}\" does not exist"))
}

pub(crate) const SYSTEM_NAMESPACES: [&str; 2] = ["pg_catalog", "information_schema"];
