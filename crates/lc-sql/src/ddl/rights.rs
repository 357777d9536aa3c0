//! Who may run DDL: the owner of an object changes it, and `CREATE` allows new ones.

use lc_acl::Securable;
use lc_sql_types::{Result, bail, error};

use super::{lookup, noun};
use crate::access::{self, Privileges};
use crate::context::Context;
use crate::schema::{Object, Oid};
use crate::state::OWNER_ROLE;

/// An index belongs to the owner of its table.
pub(super) fn require_ownership(cx: &Context, oid: Oid) -> Result<()> {
    let relation = cx.schema.relation(oid);
    let object = cx.schema.object(relation.map_or(oid, |relation| relation.header().oid));
    let Some(object) = object.filter(|object| !cx.session.owns(object.header())) else { return Ok(()) };
    let (kind, name) = match (relation, object) {
        (Some(relation), _) => (noun(lookup::kind_of(relation)), relation.name()),
        (None, Object::Namespace(namespace)) => ("schema", namespace.name.as_str()),
        (None, Object::Function(it)) => (it.noun(), it.name.as_str()),
        (None, Object::Extension(it)) => ("extension", it.name.as_str()),
        (None, Object::Statistics(it)) => ("statistics object", it.name.as_str()),
        (None, Object::Collation(it)) => ("collation", it.name.as_str()),
        (None, other) => ("type", other.header().name.as_str()),
    };
    bail!(INSUFFICIENT_PRIVILEGE, "must be owner of {kind} {name}")
}

/// The owner of a schema may drop what it contains.
pub(super) fn require_removal(cx: &Context, oid: Oid) -> Result<()> {
    let namespace =
        cx.schema.relation(oid).map(|it| it.namespace()).or(cx.schema.object(oid).map(|it| it.header().namespace));
    let owns_schema = namespace.and_then(|it| cx.schema.namespace(it)).is_some_and(|it| cx.session.owns(it));
    if owns_schema { Ok(()) } else { require_ownership(cx, oid) }
}

pub(super) fn require_creation(cx: &Context, namespace: Oid) -> Result<()> {
    if access::holds(cx, namespace, Privileges::CREATE) {
        return Ok(());
    }
    let name = cx.schema.namespace(namespace).map_or("", |it| &it.name);
    let hint = format!("It needs CREATE on the schema, or the role {OWNER_ROLE}.");
    Err(error!(INSUFFICIENT_PRIVILEGE, "permission denied for schema {name}").with_hint(hint))
}

pub(super) fn require_in_database(cx: &Context, privilege: Privileges, what: &str) -> Result<()> {
    if cx.session.access().is_some_and(|access| !access.privileges(Securable::DATABASE).intersects(privilege)) {
        bail!(
            INSUFFICIENT_PRIVILEGE,
            "permission denied to create {what} in database \"{}\"",
            cx.session.database.name
        );
    }
    Ok(())
}
