//! The statements about users, roles and privileges. They change the cluster's ACL, at once or at the commit.

mod defaults;
mod grant;

use lc_acl::{
    DEFAULT_USER, Directory, Edit, EditKind, Grants, PUBLIC_ROLE, Privileges, Securable, SessionSettings, parse_rules,
};
use lc_sql_syntax::ast::{self, Access as Statement, Grantee, NamedOption};
use lc_sql_txn::Format;
use lc_sql_types::{Error, Result, bail, error};

use crate::context::Context;
use crate::state::user_edits::{EDITS_MAX, access, edit};
use crate::state::{OWNER_ROLE, State, settings};

pub(crate) fn change_access_in_code(cx: &mut Context, statement: &Statement) -> Result<()> {
    authorize(cx.session, cx.txn, statement)?;
    let directory = cx.session.directory().unwrap_or_default();
    if change_roles(cx.session, &directory, statement, true)? {
        Ok(())
    } else {
        change_privileges(cx, &directory, statement, true)
    }
}

/// Returns the statement's tag.
pub(crate) fn authorize(state: &State, txn: &lc_sql_txn::Transaction, statement: &Statement) -> Result<&'static str> {
    let tag = match statement {
        Statement::CreateRole { .. } => "CREATE ROLE",
        Statement::AlterRole { .. } | Statement::AlterRoleSet { .. } => "ALTER ROLE",
        Statement::DefaultPrivileges { .. } => "ALTER DEFAULT PRIVILEGES",
        Statement::DropRole { .. } => "DROP ROLE",
        Statement::Grant(_) => "GRANT",
        Statement::Revoke(_) => "REVOKE",
        Statement::GrantRoles { .. } => "GRANT ROLE",
        Statement::RevokeRoles { .. } => "REVOKE ROLE",
    };
    state.check_read_write(tag)?;
    let is_for_owners = match statement {
        Statement::Grant(_) | Statement::Revoke(_) | Statement::DefaultPrivileges { .. } => true,
        Statement::AlterRoleSet { name, .. } => state.role_named(name) == state.role(),
        // Many clients may share the default user.
        Statement::AlterRole { name, options } => {
            state.role_named(name) == state.role()
                && state.role() != DEFAULT_USER
                && options.iter().all(|option| option.name == "password")
        }
        _ => false,
    };
    if !access(state)?.is_superuser() && !is_for_owners {
        return Err(error!(INSUFFICIENT_PRIVILEGE, "permission denied: {tag} needs a superuser")
            .with_hint("Like ACL SETUSER, it needs right:admin, or +@all ~* &* in every region."));
    }
    if is_recent(statement) {
        txn.require_format(Format::Level15, "this statement")?;
    }
    Ok(tag)
}

/// False if the statement is about privileges on objects.
pub(crate) fn change_roles(
    state: &mut State,
    directory: &Directory,
    statement: &Statement,
    is_deferred: bool,
) -> Result<bool> {
    match statement {
        Statement::CreateRole { name, if_not_exists: true, .. } if directory.rules(name).is_some() => {
            state.notice(error!(DUPLICATE_OBJECT, "role \"{name}\" already exists, skipping"));
        }
        Statement::CreateRole { name, is_user, options, .. } => {
            change_users(state, vec![create(directory, name, *is_user, options)?], is_deferred)?;
        }
        Statement::AlterRole { name, options } => {
            let name = state.role_named(name);
            alter(state, directory, &name, options, is_deferred)?;
        }
        Statement::AlterRoleSet { name, database, set } => {
            let name = &state.role_named(name);
            let edit = set_default(state, directory, name, database.as_deref(), set.as_ref())?;
            change_users(state, vec![edit], is_deferred)?;
        }
        Statement::DropRole { names, if_exists } => {
            let edits = drop_roles(state, directory, names, *if_exists)?;
            change_users(state, edits, is_deferred)?;
        }
        Statement::GrantRoles { roles, members } | Statement::RevokeRoles { roles, members } => {
            let grants = matches!(statement, Statement::GrantRoles { .. });
            set_members(state, directory, (roles, members), grants, is_deferred)?;
        }
        Statement::Grant(_) | Statement::Revoke(_) | Statement::DefaultPrivileges { .. } => return Ok(false),
    }
    Ok(true)
}

pub(crate) fn change_privileges(
    cx: &mut Context,
    directory: &Directory,
    statement: &Statement,
    is_deferred: bool,
) -> Result<()> {
    match statement {
        Statement::Grant(it) => grant::execute(cx, directory, it, true, is_deferred),
        Statement::Revoke(it) => grant::execute(cx, directory, it, false, is_deferred),
        Statement::DefaultPrivileges { roles, schemas, grant, is_grant } => {
            let edits = defaults::edits(cx, directory, (roles, schemas), grant, *is_grant)?;
            change_users(cx.session, edits, is_deferred)
        }
        _ => Ok(()),
    }
}

fn change_users(state: &mut State, edits: Vec<Edit>, is_deferred: bool) -> Result<()> {
    if is_deferred {
        return state.defer_user_edits(edits);
    }
    if !state.is_superuser() {
        state.check_user_edits(&edits)?;
    }
    access(state)?.change_users(edits)
}

/// Whether a node of release 76bd8ea would not honour it.
fn is_recent(statement: &Statement) -> bool {
    match statement {
        Statement::CreateRole { options, .. } | Statement::AlterRole { options, .. } => has(options, "createdb"),
        other => matches!(other, Statement::AlterRoleSet { .. } | Statement::DefaultPrivileges { .. }),
    }
}

/// The rules that give `CREATEDB`, or take it away.
fn creation_rules(grants: bool) -> Vec<String> {
    let mut creation = Grants::default();
    creation.add(Grants::CLUSTER, Securable::DATABASE.id, Privileges::CREATE);
    creation.rules(grants)
}

/// `ALTER ROLE … SET` and `RESET`.
fn set_default(
    state: &State,
    directory: &Directory,
    role: &str,
    database: Option<&str>,
    set: Option<&ast::Set>,
) -> Result<Edit> {
    check_exists(directory, role)?;
    let place = match database.map(|name| state.host.database(name).map(|found| (name, found))).transpose()? {
        None => Grants::CLUSTER.to_owned(),
        Some((name, Some(found))) => Grants::database(name, found.oid),
        Some((name, None)) => bail!(INVALID_CATALOG_NAME, "database \"{name}\" does not exist"),
    };
    let Some(set) = set else {
        let own = directory.rules(role).into_iter().flat_map(|rules| rules.settings.iter()).filter(|it| it.0 == place);
        let rules = own.flat_map(|(_, all)| all.keys()).map(|name| SessionSettings::rule(&place, name, None));
        return Ok(edit(EditKind::Alter, role, rules.collect()));
    };
    state.check_stored_setting(&set.name)?;
    let mut checked = Default::default();
    settings::assign(&mut checked, &set.name, settings::value_of(set)?.as_deref())?;
    let name = settings::spelling(&set.name);
    Ok(edit(EditKind::Alter, role, vec![SessionSettings::rule(&place, &name, checked.get(&name).map(String::as_str))]))
}

fn check_exists(directory: &Directory, name: &str) -> Result<()> {
    directory
        .rules(name)
        .filter(|_| name != PUBLIC_ROLE)
        .map(drop)
        .ok_or_else(|| error!(UNDEFINED_OBJECT, "role \"{name}\" does not exist"))
}

fn check_count<T>(roles: &[T]) -> Result<()> {
    if roles.len() > EDITS_MAX {
        bail!(PROGRAM_LIMIT_EXCEEDED, "a statement can name at most {EDITS_MAX} roles");
    }
    Ok(())
}

/// The name of an existing user or role.
fn name_of(state: &State, directory: &Directory, grantee: &Grantee) -> Result<String> {
    let name = match grantee {
        Grantee::Public => "public".to_owned(),
        Grantee::Role(name) => state.role_named(name),
    };
    check_exists(directory, &name).map(|()| name)
}

fn has(options: &[NamedOption], name: &str) -> bool {
    options.iter().any(|option| option.name == name)
}

fn create(directory: &Directory, name: &str, is_user: bool, options: &[NamedOption]) -> Result<Edit> {
    if name.starts_with("pg_") || matches!(name, "public" | "none") {
        bail!(RESERVED_NAME, "role name \"{name}\" is reserved");
    } else if directory.rules(name).is_some() {
        bail!(DUPLICATE_OBJECT, "role \"{name}\" already exists");
    }
    let is_user = is_user || has(options, "login");
    let mut rules = Vec::from_iter(is_user.then(|| "on".to_owned()));
    rules.extend(rules_of(is_user, options)?);
    Ok(edit(if is_user { EditKind::CreateUser } else { EditKind::CreateRole }, name, rules))
}

fn alter(
    state: &mut State,
    directory: &Directory,
    name: &str,
    options: &[NamedOption],
    is_deferred: bool,
) -> Result<()> {
    check_exists(directory, name)?;
    let mut rules = rules_of(directory.user(name).is_some(), options)?;
    let demotes = has(options, "nosuperuser");
    let root = directory.user(name).map(|user| &user.rules.root);
    if demotes && root.is_some_and(|root| root.has_all_commands() && root.key_rules() == ["~*"]) {
        rules.extend(["nocommands", "resetkeys", "resetchannels"].map(str::to_owned));
    }
    if has(options, "nocreatedb")
        && directory
            .rules(name)
            .is_some_and(|it| it.grants.on(Grants::CLUSTER, Securable::DATABASE.id) != Privileges::NONE)
    {
        rules.extend(creation_rules(false));
    }
    change_users(state, vec![edit(EditKind::Alter, name, rules)], is_deferred)?;
    if demotes && !is_deferred && state.host.users().iter().any(|user| user.name == name && user.is_superuser) {
        state.warning(error!(
            WARNING,
            "role \"{name}\" is still a superuser, through a role, a selector or right:admin"
        ));
    }
    Ok(())
}

fn rules_of(is_user: bool, options: &[NamedOption]) -> Result<Vec<String>> {
    let mut words = Vec::<String>::new();
    for NamedOption { name, value, pos, .. } in options {
        let refusal =
            |rest| Error::unsupported(format_args!("{} {rest}", name.replace('_', " ").to_uppercase())).at(pos.0);
        match (name.as_str(), value.as_deref()) {
            ("nosuperuser" | "nocreatedb" | "nocreaterole" | "noreplication" | "nobypassrls" | "inherit", _)
            | ("connection_limit", Some("-1"))
            | ("valid_until", Some("infinity")) => {}
            ("createdb", _) => words.extend(creation_rules(true)),
            ("nologin", _) => words.extend(is_user.then(|| "off".to_owned())),
            ("login" | "password" | "superuser", _) if !is_user => {
                return Err(refusal("for a role that is not created with LOGIN").with_hint("Use CREATE USER."));
            }
            ("login", _) => words.push("on".to_owned()),
            ("superuser", _) => words.extend(["allcommands", "allkeys", "allchannels"].map(str::to_owned)),
            ("password", None | Some("")) => words.push("resetpass".to_owned()),
            // The other protocols could not verify such a password.
            ("password", Some(it)) if it.starts_with("SCRAM-SHA-256$") || it.starts_with("md5") && it.len() == 35 => {
                return Err(refusal("with an encrypted password").with_hint("Give the password itself."));
            }
            ("password", Some(password)) => words.extend(["resetpass".to_owned(), format!(">{password}")]),
            _ => return Err(refusal("as an option of a role")),
        }
    }
    parse_rules(&words).map_err(|error| Error::internal(error.to_string()))
}

fn drop_roles(state: &mut State, directory: &Directory, names: &[String], if_exists: bool) -> Result<Vec<Edit>> {
    check_count(names)?;
    let mut edits = Vec::new();
    for name in names {
        if *name == state.user || name == DEFAULT_USER {
            bail!(OBJECT_IN_USE, "the current user and the default user cannot be dropped");
        }
        match check_exists(directory, name) {
            Err(error) if if_exists => state.notice(error!(SUCCESSFUL_COMPLETION, "{}, skipping", error.message)),
            found => edits.push(found.map(|()| edit(EditKind::Drop, name, Vec::new()))?),
        }
    }
    Ok(edits)
}

fn set_members(
    state: &mut State,
    directory: &Directory,
    (roles, members): (&[String], &[Grantee]),
    grants: bool,
    is_deferred: bool,
) -> Result<()> {
    check_count(roles).and(check_count(members))?;
    let names = members.iter().map(|member| name_of(state, directory, member)).collect::<Result<Vec<_>>>()?;
    let (database, mut rules, mut owned) = (state.database.clone(), Vec::new(), Grants::default());
    for role in roles {
        if role == OWNER_ROLE {
            owned.add(&Grants::database(&database.name, database.oid), Securable::DATABASE.id, Privileges::OWNER);
        } else if directory.roles().contains_key(role) && names.iter().all(|name| directory.user(name).is_some()) {
            rules.push(format!("{}role:{role}", if grants { "" } else { "-" }));
        } else {
            check_exists(directory, role)?;
            return Err(Error::unsupported("a membership other than that of a user in a role without LOGIN"));
        }
    }
    rules.extend(owned.rules(grants));
    change_users(state, names.iter().map(|name| edit(EditKind::Alter, name, rules.clone())).collect(), is_deferred)?;
    for name in names.iter().filter(|_| !grants && !is_deferred && !owned.is_empty()) {
        if access(state)?
            .privileges_of(name, (&database.name, database.oid), Securable::DATABASE)
            .intersects(Privileges::OWNER)
        {
            state.warning(grant::still_held(name, &database.name));
        }
    }
    Ok(())
}
