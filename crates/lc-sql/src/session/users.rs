//! The statements about users, roles and privileges. Each is one change of the cluster's ACL, outside any transaction.

mod grant;

use lc_acl::{DEFAULT_USER, Directory, Edit, EditKind, Grants, Privileges, Securable, hash_passwords, with_verifiers};
use lc_sql_syntax::ast::{self, Access as Statement, Grantee, NamedOption};
use lc_sql_types::{Error, Result, bail, error};

use super::{Session, State};
use crate::access::{Access, OWNER_ROLE};

/// Every node applies each edit to a copy of all users.
const EDITS_MAX: usize = 100;

impl Session {
    pub(super) fn change_access(&mut self, statement: &Statement) -> Result<&'static str> {
        let tag = match statement {
            Statement::CreateRole { .. } => "CREATE ROLE",
            Statement::AlterRole { .. } => "ALTER ROLE",
            Statement::DropRole { .. } => "DROP ROLE",
            Statement::Grant(_) => "GRANT",
            Statement::Revoke(_) => "REVOKE",
            Statement::GrantRoles { .. } => "GRANT ROLE",
            Statement::RevokeRoles { .. } => "REVOKE ROLE",
        };
        self.state.check_read_write(tag)?;
        if !access(&self.state)?.is_superuser() {
            return Err(error!(INSUFFICIENT_PRIVILEGE, "permission denied: {tag} needs a superuser")
                .with_hint("Like ACL SETUSER, it needs right:admin, or +@all ~* &* in every region."));
        }
        self.refuse_block(tag)?;
        // Read before the schema, so that the schema has every living object that a grant names.
        let (directory, state) = (access(&self.state)?.directory(), &mut self.state);
        match statement {
            Statement::CreateRole { name, if_not_exists: true, .. } if directory.rules(name).is_some() => {
                state.notice(error!(DUPLICATE_OBJECT, "role \"{name}\" already exists, skipping"));
            }
            Statement::CreateRole { name, is_user, options, .. } => create(state, &directory, name, *is_user, options)?,
            Statement::AlterRole { name, options } => {
                let name = name.as_ref().unwrap_or(&state.user).clone();
                alter(state, &directory, &name, options)?;
            }
            Statement::DropRole { names, if_exists } => drop_roles(state, &directory, names, *if_exists)?,
            Statement::GrantRoles { roles, members } => set_members(state, &directory, roles, members, true)?,
            Statement::RevokeRoles { roles, members } => set_members(state, &directory, roles, members, false)?,
            Statement::Grant(it) => grant::execute(&mut self.schema_context()?, &directory, it, true)?,
            Statement::Revoke(it) => grant::execute(&mut self.schema_context()?, &directory, it, false)?,
        }
        Ok(tag)
    }
}

fn access(state: &State) -> Result<&dyn Access> {
    state.host.access().ok_or_else(|| Error::unsupported("changing users without a cluster"))
}

fn edit(kind: EditKind, name: &str, rules: Vec<String>) -> Edit {
    Edit { kind, name: name.to_owned(), rules }
}

fn check_exists(directory: &Directory, name: &str) -> Result<()> {
    directory.rules(name).map(drop).ok_or_else(|| error!(UNDEFINED_OBJECT, "role \"{name}\" does not exist"))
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
        Grantee::Public => "public",
        Grantee::CurrentUser => &state.user,
        Grantee::Role(name) => name,
    };
    check_exists(directory, name).map(|()| name.to_owned())
}

fn has(options: &[NamedOption], name: &str) -> bool {
    options.iter().any(|option| option.name == name)
}

pub(super) fn has_password(statement: &ast::Statement) -> bool {
    let ast::Statement::Access(it) = statement else { return false };
    match &**it {
        Statement::CreateRole { options, .. } | Statement::AlterRole { options, .. } => has(options, "password"),
        _ => false,
    }
}

fn create(state: &State, directory: &Directory, name: &str, is_user: bool, options: &[NamedOption]) -> Result<()> {
    if name.starts_with("pg_") || matches!(name, "public" | "none") {
        bail!(RESERVED_NAME, "role name \"{name}\" is reserved");
    } else if directory.rules(name).is_some() {
        bail!(DUPLICATE_OBJECT, "role \"{name}\" already exists");
    }
    let is_user = is_user || has(options, "login");
    let mut rules = Vec::from_iter(is_user.then(|| "on".to_owned()));
    rules.extend(rules_of(name, is_user, options)?);
    access(state)?.change_users(vec![edit(
        if is_user { EditKind::CreateUser } else { EditKind::CreateRole },
        name,
        rules,
    )])
}

fn alter(state: &mut State, directory: &Directory, name: &str, options: &[NamedOption]) -> Result<()> {
    check_exists(directory, name)?;
    let mut rules = rules_of(name, directory.user(name).is_some(), options)?;
    let demotes = has(options, "nosuperuser");
    let root = directory.user(name).map(|user| &user.rules.root);
    if demotes && root.is_some_and(|root| root.has_all_commands() && root.key_rules() == ["~*"]) {
        rules.extend(["nocommands", "resetkeys", "resetchannels"].map(str::to_owned));
    }
    access(state)?.change_users(vec![edit(EditKind::Alter, name, rules)])?;
    if demotes && state.host.users().iter().any(|user| user.name == name && user.is_superuser) {
        state.warning(error!(
            WARNING,
            "role \"{name}\" is still a superuser, through a role, a selector or right:admin"
        ));
    }
    Ok(())
}

fn rules_of(role: &str, is_user: bool, options: &[NamedOption]) -> Result<Vec<String>> {
    let mut words = Vec::<String>::new();
    for NamedOption { name, value, pos, .. } in options {
        let refusal =
            |rest| Error::unsupported(format_args!("{} {rest}", name.replace('_', " ").to_uppercase())).at(pos.0);
        match (name.as_str(), value.as_deref()) {
            ("nosuperuser" | "nocreatedb" | "nocreaterole" | "noreplication" | "nobypassrls" | "inherit", _)
            | ("connection_limit", Some("-1"))
            | ("valid_until", Some("infinity")) => {}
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
    let rules = hash_passwords(&words).map_err(|error| Error::internal(error.to_string()))?;
    Ok(with_verifiers(role, &words, rules))
}

fn drop_roles(state: &mut State, directory: &Directory, names: &[String], if_exists: bool) -> Result<()> {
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
    access(state)?.change_users(edits)
}

fn set_members(
    state: &mut State,
    directory: &Directory,
    roles: &[String],
    members: &[Grantee],
    grants: bool,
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
    access(state)?.change_users(names.iter().map(|name| edit(EditKind::Alter, name, rules.clone())).collect())?;
    for name in names.iter().filter(|_| !grants && !owned.is_empty()) {
        if access(state)?
            .privileges_of(name, (&database.name, database.oid), Securable::DATABASE)
            .intersects(Privileges::OWNER)
        {
            state.warning(grant::still_held(name, &database.name));
        }
    }
    Ok(())
}
