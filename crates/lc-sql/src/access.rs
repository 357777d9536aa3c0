//! The check of a user's privileges, and the notes for the audit log.
//!
//! Privileges are checked at each execution, so a cached plan keeps none. A view reads its tables with the
//! privileges of its owner, and needs none if an owner of the whole database has made it. `ddl/rights.rs` checks DDL.

use std::collections::BTreeSet;

pub(crate) use lc_acl::Privileges;
use lc_acl::{Directory, Securable};
use lc_sql_syntax::ast::LockMode;
use lc_sql_syntax::quote_ident;
use lc_sql_txn::Partitions;
use lc_sql_types::{Result, error};

use crate::context::Context;
use crate::schema::{ColumnDefault, ColumnId, Function, Header, Object, Oid, Schema, Table, is_temporary};
use crate::state::{Access, Use};

/// Fails unless the user has one of these privileges on a relation.
pub(crate) fn require(cx: &Context, oid: Oid, any: Privileges) -> Result<()> {
    if holds(cx, oid, any) {
        return Ok(());
    }
    let object = cx.schema.object(oid);
    let noun = match object {
        Some(Object::Table(table)) => {
            note(cx, table, table.partitions, Use::Refused);
            "table"
        }
        Some(Object::Sequence(_)) => "sequence",
        _ => "view",
    };
    Err(error!(INSUFFICIENT_PRIVILEGE, "permission denied for {noun} {}", object.map_or("", |it| &it.header().name)))
}

/// Like [`require`], but privileges on all these columns also suffice; without columns, one on any column does.
#[inline]
pub(crate) fn require_columns(
    cx: &Context,
    oid: Oid,
    any: Privileges,
    columns: impl Iterator<Item = ColumnId>,
) -> Result<()> {
    if holds(cx, oid, any) {
        return Ok(());
    }
    let (mut columns, has) = (columns.peekable(), |column| of_column(cx, None, oid, column).intersects(any));
    let is_allowed = match columns.peek() {
        Some(_) => columns.all(has),
        None => cx.schema.object(oid).into_iter().flat_map(Object::columns).map(|it| it.id).any(has),
    };
    if is_allowed { Ok(()) } else { require(cx, oid, any) }
}

/// Whether `information_schema` shows a relation or a column: the role must have some privilege on it.
pub(crate) fn is_visible(cx: &Context, oid: Oid, column: Option<ColumnId>) -> bool {
    let of_columns = Privileges::SELECT | Privileges::INSERT | Privileges::UPDATE | Privileges::REFERENCES;
    let any = if column.is_some() { of_columns } else { Privileges::OF_TABLE | Privileges::USAGE };
    cx.schema.object(oid).is_none() || require_columns(cx, oid, any, column.into_iter()).is_ok()
}

/// Names a column in the ACL. The id of an object has 48 bits.
pub(crate) fn column_grant_id(relation: &Header, column: ColumnId) -> u64 {
    relation.grant_id | u64::from(column) << 48
}

/// The privileges that are granted on a column itself, to the current role or to another.
pub(crate) fn of_column(cx: &Context, role: Option<&str>, oid: Oid, column: ColumnId) -> Privileges {
    let Some((access, object)) = cx.session.access().zip(cx.schema.object(oid)) else { return Privileges::NONE };
    let (id, database) = (column_grant_id(object.header(), column), &cx.session.database);
    on_object(cx, oid, &|_| false, |table| match role {
        None => access.privileges(Securable { id, ..table }),
        Some(role) => access.privileges_of(role, (&database.name, database.oid), Securable { id, ..table }),
    })
}

/// Fails unless the user may call a function. The ACL stores `EXECUTE` as `USAGE`.
pub(crate) fn require_execute(cx: &Context, function: &Function) -> Result<()> {
    let is_temporary = is_temporary(&cx.schema, function.namespace);
    if function.is_public && (is_temporary || holds(cx, function.namespace, Privileges::USAGE))
        || holds(cx, function.oid, Privileges::USAGE)
    {
        return Ok(());
    }
    Err(error!(INSUFFICIENT_PRIVILEGE, "permission denied for {} {}", function.noun(), function.name))
}

/// Whether [`require`] would succeed.
pub(crate) fn holds(cx: &Context, oid: Oid, any: Privileges) -> bool {
    cx.session.access().is_none_or(|access| {
        access.everywhere().intersects(any)
            || on_object(cx, oid, &|role| access.is_member(role), |it| access.privileges(it)).intersects(any)
    })
}

/// The writers of a table have `USAGE` of the sequences of its identity columns.
pub(crate) fn require_sequence(cx: &Context, oid: Oid, any: Privileges) -> Result<()> {
    let writes_table = |(table, column)| {
        let mut columns = cx.schema.object(table).into_iter().flat_map(Object::columns);
        columns.any(|it| it.id == column && matches!(it.default, ColumnDefault::Identity { .. }))
            && holds(cx, table, Privileges::INSERT | Privileges::UPDATE)
    };
    match cx.schema.sequence(oid).and_then(|sequence| sequence.owned_by) {
        Some(owner) if any.intersects(Privileges::USAGE) && writes_table(owner) => Ok(()),
        _ => require(cx, oid, any),
    }
}

/// The privileges of which `LOCK TABLE` needs one.
pub(crate) fn for_lock(mode: LockMode) -> Privileges {
    let changes = Privileges::UPDATE | Privileges::DELETE | Privileges::TRUNCATE;
    match mode {
        LockMode::AccessShare => Privileges::SELECT,
        LockMode::RowExclusive => changes | Privileges::INSERT,
        _ => changes,
    }
}

/// Looks up the privileges on a relation or schema. Everybody may read the system's.
fn on_object(
    cx: &Context,
    oid: Oid,
    is_member: &dyn Fn(&str) -> bool,
    look_up: impl FnOnce(Securable) -> Privileges,
) -> Privileges {
    let schema: &Schema = &cx.schema;
    let owns =
        |header: &Header| header.has_own_rights() && is_member(&header.owner) && cx.session.has_living_owner(header);
    match schema.object(oid).map(Object::header) {
        Some(header) if owns(header) => Privileges::ALL,
        Some(header) => {
            let usable = |namespace: &Header| if owns(namespace) { Securable::PUBLIC } else { namespace.grant_id };
            let parent = schema.namespace(header.namespace).map(|namespace| usable(namespace));
            look_up(Securable { id: header.grant_id, schema: parent, name: &qualified(schema, header) })
        }
        None if oid < lc_sql_types::FIRST_USER_OID => Privileges::SELECT | Privileges::USAGE,
        None => Privileges::NONE,
    }
}

/// The privileges of any user or role on a relation or schema.
pub(crate) fn held_by(cx: &Context, role: &str, oid: Oid) -> Privileges {
    let Some(access) = cx.session.access() else { return on_object(cx, oid, &|_| false, |_| Privileges::ALL) };
    let (roles, database) =
        (roles_of(&access.directory(), role), (&*cx.session.database.name, cx.session.database.oid));
    on_object(cx, oid, &|role| roles.contains(role), |it| access.privileges_of(role, database, it))
}

/// Fails unless the owner of a view has a privilege on a relation that the view reads.
pub(crate) fn require_for_view(cx: &Context, view: Oid, relation: Oid, any: Privileges) -> Result<()> {
    let Some((view, relation)) = cx.schema.object(view).zip(cx.schema.object(relation)) else { return Ok(()) };
    let (view, relation) = (view.header(), relation.header());
    if cx.session.has_living_owner(view) && held_by(cx, &view.owner, relation.oid).intersects(any) {
        return Ok(());
    }
    Err(error!(INSUFFICIENT_PRIVILEGE, "permission denied for table {}", relation.name)
        .with_detail(format!("View {} reads it with the privileges of {}.", view.name, view.owner)))
}

/// A user or role, and the roles whose objects it owns too. A role that is limited to some places is not among them.
pub fn roles_of(directory: &Directory, member: &str) -> BTreeSet<String> {
    let is_everywhere = |role: &&String| directory.roles().get(*role).is_some_and(|it| it.root.places.is_empty());
    let roles = directory.user(member).into_iter().flat_map(|user| &user.roles).filter(is_everywhere);
    roles.cloned().chain([member.to_owned()]).collect()
}

/// The name of an object, with that of its schema.
pub(crate) fn qualified(schema: &Schema, header: &Header) -> String {
    let namespace = schema.namespace(header.namespace).map_or("", |namespace| &namespace.name);
    format!("{}.{}", quote_ident(namespace), quote_ident(&header.name))
}

/// Notes an access for the audit log. A statement counts once for each table and partition.
pub(crate) fn note(cx: &Context, table: &Table, partitions: Partitions, how: Use) {
    if cx.session.access().is_some_and(Access::is_audited) {
        let mut accesses = cx.session.meter.accesses.borrow_mut();
        for partition in partitions.iter() {
            let noted = accesses.entry((table.oid, partition)).or_insert_with(|| (qualified(&cx.schema, table), how));
            noted.1 = noted.1.max(how);
        }
    }
}
