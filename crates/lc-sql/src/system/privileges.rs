//! The functions and catalogs that show privileges and memberships.

use lc_acl::{Grants, PUBLIC_ROLE, Privileges, Securable};
use lc_sql_types::{Result, Value, bail};

use super::acl::{defaults, item};
use super::scan::{Rows, array};
use super::{SYSTEM_OWNER, cluster, functions, names};
use crate::access::{OWNER_ROLE, held_by};
use crate::context::Context;
use crate::schema::{Header, Object, Oid};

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

pub(super) fn of_column(cx: &mut Context, args: &[Value]) -> Result<Value> {
    of_relation(cx, args, &OF_TABLE[..4])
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
    let role = if let [role, _, _] = args { role.as_str()? } else { cx.session.role() };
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
    let Some(access) = cx.session.access() else { return Vec::new() };
    let (directory, user) = (access.directory(), cx.session.role());
    let database = Grants::database(&cx.session.database.name, cx.session.database.oid);
    let is_visible = |role: &str| {
        [user, PUBLIC_ROLE].contains(&role)
            || access.is_superuser()
            || cx.session.owns(object)
            || roles_of(cx, user).iter().any(|it| it == role)
    };
    let all = directory.grantees().map(|(role, grants)| (role, grants.on(&database, object.grant_id)));
    all.filter(|(role, it)| *it != Privileges::NONE && is_visible(role))
        .map(|(role, it)| (role.to_owned(), it))
        .collect()
}

/// `relacl` or `nspacl`. It begins with PostgreSQL's defaults, because `pg_dump` prints the difference from them.
pub(super) fn acl(cx: &Context, oid: Oid) -> Value {
    let Some(object) = cx.schema.object(oid) else { return Value::Null };
    let (header, mut grants) = (object.header(), grants(cx, object.header()));
    if grants.is_empty() && header.grant_id != Securable::PUBLIC {
        return Value::Null;
    }
    let kind = match object {
        Object::Namespace(_) => "n",
        Object::Sequence(_) => "s",
        _ => "r",
    };
    let owner = Some(cx.session.owner_of(header)).filter(|it| names::role_oid(cx, it).is_ok()).unwrap_or(OWNER_ROLE);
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
        for (role, granted) in grants(cx, table) {
            let role = if role == PUBLIC_ROLE { "PUBLIC" } else { &role };
            for (name, _) in OF_TABLE.iter().filter(|it| granted.intersects(it.1)) {
                row! { rows;
                    grantor: &*table.owner, grantee: role, table_catalog: rows.database(),
                    table_schema: rows.namespace(table.namespace), table_name: &*table.name, privilege_type: *name,
                    is_grantable: "NO", with_hierarchy: if *name == "SELECT" { "YES" } else { "NO" },
                }
            }
        }
    }
    Ok(())
}

pub(super) fn default_privileges(rows: &mut Rows) -> Result<()> {
    for (((owner, namespace, kind), grants), oid) in crate::session::default_lists(rows.cx).into_iter().zip(10_000u32..)
    {
        // The list for all schemas replaces PostgreSQL's defaults, and that for one schema adds to them.
        let built_in = if namespace == 0 { defaults(&kind.to_lowercase().to_string(), &owner)? } else { Vec::new() };
        let granted = grants.iter().filter_map(|(role, privileges)| item(role, &privileges.to_string(), &owner));
        row! { rows;
            oid: oid, defaclrole: rows.role(&owner), defaclnamespace: namespace, defaclobjtype: kind.to_string(),
            defaclacl: array(built_in.into_iter().chain(granted)),
        }
    }
    Ok(())
}
