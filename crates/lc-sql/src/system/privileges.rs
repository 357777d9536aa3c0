//! The functions and catalogs that show privileges and memberships.

use lc_acl::{Grants, PUBLIC_ROLE, Privileges, Securable};
use lc_sql_types::{Result, Value, bail};

use super::acl::{defaults, item};
use super::scan::{Rows, array};
use super::{cluster, functions, names};
use crate::access::{self, held_by};
use crate::context::Context;
use crate::schema::{Header, Object, Oid, SYSTEM_OWNER, find_column};
use crate::state::OWNER_ROLE;

type Names = [(&'static str, Privileges)];

/// Columns can have the first four.
const OF_TABLE: &Names = &[
    ("INSERT", Privileges::INSERT),
    ("SELECT", Privileges::SELECT),
    ("UPDATE", Privileges::UPDATE),
    ("REFERENCES", Privileges::REFERENCES),
    ("DELETE", Privileges::DELETE),
    ("TRUNCATE", Privileges::TRUNCATE),
    ("TRIGGER", Privileges::TRIGGER),
];
const USAGE: (&str, Privileges) = ("USAGE", Privileges::USAGE);
const CREATE: (&str, Privileges) = ("CREATE", Privileges::CREATE);

pub(super) fn of_table(cx: &mut Context, args: &[Value]) -> Result<Value> {
    of_relation(cx, args, OF_TABLE)
}

pub(super) fn of_any_column(cx: &mut Context, args: &[Value]) -> Result<Value> {
    let oid = functions::relation(cx, &args[args.len() - 2])?.map(|it| it.oid());
    test(cx, args, &OF_TABLE[..4], |role| {
        let (oid, columns) = (oid?, cx.schema.object(oid?).into_iter().flat_map(Object::columns));
        Some(columns.fold(held_by(cx, role, oid), |all, it| all | access::of_column(cx, Some(role), oid, it.id)))
    })
}

pub(super) fn of_column(cx: &mut Context, args: &[Value]) -> Result<Value> {
    let (mut args, mut found) = (args.to_vec(), None);
    let wanted = args.remove(args.len() - 2);
    if let Some(relation) = functions::relation(cx, &args[args.len() - 2])? {
        let columns = super::relations::columns(relation)?;
        let id = match &wanted {
            Value::Int(id) => columns.iter().map(|it| it.id).find(|it| i64::from(*it) == *id),
            name => Some(columns[find_column(relation.name(), &columns, name.as_str()?)?].id),
        };
        found = id.map(|id| (relation.oid(), id));
    }
    test(cx, &args, &OF_TABLE[..4], |role| {
        found.map(|(oid, id)| held_by(cx, role, oid) | access::of_column(cx, Some(role), oid, id))
    })
}

pub(super) fn of_function(cx: &mut Context, args: &[Value]) -> Result<Value> {
    let oid = match &args[args.len() - 2] {
        Value::Int(oid) => *oid as Oid,
        name => names::reg_input(cx, lc_sql_types::Type::REGPROCEDURE, name.as_str()?)?,
    };
    test(cx, args, &[("EXECUTE", Privileges::USAGE)], |role| match cx.schema.function(oid) {
        Some(function) if !function.is_public => Some(held_by(cx, role, oid)),
        _ => names::function_name(cx, oid).map(|_| Privileges::USAGE),
    })
}

/// Everybody may use every type.
pub(super) fn of_type(cx: &mut Context, args: &[Value]) -> Result<Value> {
    let oid = match &args[args.len() - 2] {
        Value::Int(oid) => *oid as Oid,
        name => names::reg_input(cx, lc_sql_types::Type::REGTYPE, name.as_str()?)?,
    };
    let exists = names::reg_output(cx, lc_sql_types::Type::REGTYPE, oid)?.is_some();
    test(cx, args, &[USAGE], |_| exists.then_some(Privileges::USAGE))
}

pub(super) fn of_language(cx: &mut Context, args: &[Value]) -> Result<Value> {
    let wanted = &args[args.len() - 2];
    let found =
        super::built_in::LANGUAGES.iter().find(|(oid, name)| [Value::from(*oid), Value::text(*name)].contains(wanted));
    if let (None, Value::Text(name)) = (found, wanted) {
        bail!(UNDEFINED_OBJECT, "language \"{name}\" does not exist");
    }
    test(cx, args, &[USAGE], |_| found.map(|_| Privileges::USAGE))
}

pub(super) fn of_sequence(cx: &mut Context, args: &[Value]) -> Result<Value> {
    of_relation(cx, args, &[USAGE, ("SELECT", Privileges::SELECT), ("UPDATE", Privileges::UPDATE)])
}

fn of_relation(cx: &Context, args: &[Value], known: &Names) -> Result<Value> {
    let relation = functions::relation(cx, &args[args.len() - 2])?;
    test(cx, args, known, |role| relation.map(|relation| held_by(cx, role, relation.oid())))
}

pub(super) fn of_schema(cx: &mut Context, args: &[Value]) -> Result<Value> {
    let oid = match &args[args.len() - 2] {
        Value::Int(oid) => names::namespace_name(&cx.schema, *oid as Oid).map(|_| *oid as Oid),
        name => Some(names::namespace_oid(&cx.schema, name.as_str()?)?),
    };
    test(cx, args, &[USAGE, CREATE], |role| oid.map(|oid| held_by(cx, role, oid)))
}

pub(super) fn of_database(cx: &mut Context, args: &[Value]) -> Result<Value> {
    let oid = functions::database(cx, &args[args.len() - 2])?;
    let database = cx.session.host.databases().into_iter().find(|it| Some(it.oid) == oid);
    let known = [
        ("CONNECT", Privileges::CONNECT),
        CREATE,
        ("TEMP", Privileges::TEMPORARY),
        ("TEMPORARY", Privileges::TEMPORARY),
    ];
    test(cx, args, &known, |role| database.map(|it| held(cx, role, (&it.name, it.oid), Securable::DATABASE)))
}

pub(super) fn has_role(cx: &mut Context, args: &[Value]) -> Result<Value> {
    let role = match &args[args.len() - 2] {
        Value::Int(oid) => *oid as Oid,
        name => names::role_oid(cx, name.as_str()?)?,
    };
    let (role, database) = (cluster::role_name(cx, role).unwrap_or_default(), &cx.session.database);
    test(cx, args, &[("MEMBER", Privileges::OWNER), ("USAGE", Privileges::OWNER)], |member| {
        let is_member = member == role || is_superuser(cx, member) || roles_of(cx, member).contains(&role);
        Some(match is_member {
            true => Privileges::OWNER,
            false if role == OWNER_ROLE => held(cx, member, (&database.name, database.oid), Securable::DATABASE),
            false => Privileges::NONE,
        })
    })
}

/// The arguments are an optional role, an object, and privileges of which one suffices. A missing object gives NULL.
fn test(cx: &Context, args: &[Value], known: &Names, held: impl FnOnce(&str) -> Option<Privileges>) -> Result<Value> {
    let role = &*match args {
        [Value::Int(oid), _, _] => cluster::role_name(cx, *oid as Oid).unwrap_or_else(|| "public".to_owned()),
        [role, _, _] => role.as_str()?.to_owned(),
        _ => cx.session.role().to_owned(),
    };
    if role != "public" && role != cx.session.role() {
        names::role_oid(cx, role)?;
    }
    let mut wanted = Privileges::NONE;
    for written in args[args.len() - 1].as_str()?.split(',').map(str::trim) {
        let name = written.to_ascii_uppercase();
        let granted = name.strip_suffix(" WITH GRANT OPTION");
        match known.iter().find(|known| known.0 == granted.unwrap_or(&name)) {
            Some(_) if granted.is_some() && !is_superuser(cx, role) => {}
            Some((_, privilege)) => wanted = wanted | *privilege,
            None => bail!(INVALID_PARAMETER_VALUE, "unrecognized privilege type: \"{written}\""),
        }
    }
    Ok(held(role).map(|held| held.intersects(wanted)).into())
}

fn is_superuser(cx: &Context, role: &str) -> bool {
    cx.session.host.users().iter().any(|user| user.name == role && user.is_superuser)
}

fn held(cx: &Context, role: &str, database: (&str, Oid), object: Securable) -> Privileges {
    cx.session.access().map_or(Privileges::ALL, |access| access.privileges_of(role, database, object))
}

fn roles_of(cx: &Context, member: &str) -> Vec<String> {
    let roles = cx.session.access().and_then(|access| Some(access.directory().user(member)?.roles.clone()));
    roles.into_iter().flatten().collect()
}

/// The grants on an object to the roles that the user may know of.
fn grants(cx: &Context, object: &Header) -> Vec<(String, Privileges)> {
    grants_with_id(cx, object, object.grant_id)
}

fn grants_with_id(cx: &Context, object: &Header, id: u64) -> Vec<(String, Privileges)> {
    let Some(access) = cx.session.access() else { return Vec::new() };
    let (directory, user) = (access.directory(), cx.session.role());
    let database = Grants::database(&cx.session.database.name, cx.session.database.oid);
    let is_visible = |role: &str| {
        [user, PUBLIC_ROLE].contains(&role)
            || access.is_superuser()
            || cx.session.owns(object)
            || roles_of(cx, user).iter().any(|it| it == role)
    };
    let all = directory.grantees().map(|(role, grants)| (role, grants.on(&database, id)));
    all.filter(|(role, it)| *it != Privileges::NONE && is_visible(role))
        .map(|(role, it)| (role.to_owned(), it))
        .collect()
}

/// `relacl`, `proacl` or `nspacl`. It begins with PostgreSQL's defaults, because `pg_dump` prints the difference from them.
pub(super) fn acl(cx: &Context, oid: Oid) -> Value {
    let Some(object) = cx.schema.object(oid) else { return Value::Null };
    let (header, mut grants) = (object.header(), grants(cx, object.header()));
    let is_private = matches!(object, Object::Function(it) if !it.is_public);
    if grants.is_empty() && header.grant_id != Securable::PUBLIC && !is_private {
        return Value::Null;
    }
    let kind = match object {
        Object::Namespace(_) => "n",
        Object::Sequence(_) => "s",
        _ => "r",
    };
    let owner = shown_owner(cx, header);
    if let Object::Function(function) = object {
        let others = grants.iter().map(|it| &*it.0).filter(|role| *role != owner);
        let roles = function.is_public.then_some("").into_iter().chain([owner]).chain(others);
        return array(roles.filter_map(|role| item(role, "X", owner)));
    }
    // Loaded from a dump, the view would have all rights of the database, and its readers with it.
    if matches!(object, Object::View(_)) && header.has_own_rights() && owner == OWNER_ROLE {
        return Value::Null;
    }
    if header.grant_id == Securable::PUBLIC {
        let granted = grants.extract_if(.., |it| it.0 == PUBLIC_ROLE).fold(Privileges::USAGE, |all, it| all | it.1);
        grants.insert(0, (PUBLIC_ROLE.to_owned(), granted));
    }
    let others = grants.iter().filter(|it| it.0 != owner);
    let others = others.filter_map(|(role, it)| item(role, &it.to_string(), owner));
    array(defaults(kind, owner).into_iter().flatten().chain(others))
}

fn shown_owner<'a>(cx: &Context, object: &'a Header) -> &'a str {
    Some(cx.session.owner_of(object)).filter(|it| names::role_oid(cx, it).is_ok()).unwrap_or(OWNER_ROLE)
}

/// `attacl`.
pub(super) fn column_acl(cx: &Context, relation: Oid, column: crate::schema::ColumnId) -> Value {
    let Some(header) = cx.schema.object(relation).map(Object::header) else { return Value::Null };
    let grants = grants_with_id(cx, header, access::column_grant_id(header, column));
    let items = grants.iter().filter_map(|(role, it)| item(role, &it.to_string(), shown_owner(cx, header)));
    (!grants.is_empty()).then(|| array(items)).into()
}

pub(super) fn members(rows: &mut Rows) -> Result<()> {
    for member in rows.cx.session.host.users() {
        for role in roles_of(rows.cx, &member.name) {
            row! { rows; roleid: rows.role(&role), member: member.oid, grantor: rows.role(SYSTEM_OWNER) }
        }
    }
    Ok(())
}

pub(super) fn table_privileges(rows: &mut Rows) -> Result<()> {
    let cx = rows.cx;
    for table in cx.schema.objects().filter(|it| matches!(it, Object::Table(_) | Object::View(_))).map(Object::header) {
        let (owner, mut all) = (shown_owner(cx, table), grants(cx, table));
        all.retain(|it| it.0 != owner);
        all.extend(cx.session.owns(table).then(|| (owner.to_owned(), Privileges::ALL)));
        for (role, granted) in all {
            let role = if role == PUBLIC_ROLE { "PUBLIC" } else { &role };
            for (name, _) in OF_TABLE.iter().filter(|it| granted.intersects(it.1)) {
                row! { rows;
                    grantor: &*table.owner, grantee: role, table_catalog: rows.database(),
                    table_schema: rows.namespace(table.namespace), table_name: &*table.name, privilege_type: *name,
                    is_grantable: if role == owner { "YES" } else { "NO" }, with_hierarchy: if *name == "SELECT" { "YES" } else { "NO" },
                }
            }
        }
    }
    Ok(())
}

pub(super) fn default_privileges(rows: &mut Rows) -> Result<()> {
    for (((owner, namespace, kind), grants), oid) in crate::grants::default_lists(rows.cx).into_iter().zip(10_000u32..)
    {
        // The list for all schemas replaces PostgreSQL's defaults, and that for one schema adds to them.
        let built_in = if namespace == 0 { defaults(&kind.to_lowercase().to_string(), &owner)? } else { Vec::new() };
        let granted = grants.iter().filter_map(|(role, privileges)| {
            item(role, &if kind == 'f' { "X".to_owned() } else { privileges.to_string() }, &owner)
        });
        row! { rows;
            oid: oid, defaclrole: rows.role(&owner), defaclnamespace: namespace, defaclobjtype: kind.to_string(),
            defaclacl: array(built_in.into_iter().chain(granted)),
        }
    }
    Ok(())
}
