//! `GRANT` and `REVOKE` of privileges. They warn whenever their effect is less than their text says.

use std::collections::BTreeSet;

use lc_acl::{Directory, Edit, EditKind, Grants, PUBLIC_ROLE, Privileges, Securable};
use lc_sql_syntax::ast::{Grant, GrantTarget, Grantee, Name, ObjectKind, Privilege, TypeName};
use lc_sql_txn::Format;
use lc_sql_types::{Error, Result, bail, error};

use super::{access, change_users, check_count, edit, name_of};
use crate::access::{column_grant_id, held_by};
use crate::bind::resolve_type;
use crate::context::Context;
use crate::grants::obsolete;
use crate::lookup::find_relation;
use crate::schema::{Object, Oid, find_column};

/// An object that the statement names.
struct Target {
    database: (String, Oid),
    /// `None`: the database itself.
    object: Option<Object>,
}

impl Target {
    fn name(&self) -> &str {
        self.object.as_ref().map_or(&self.database.0, |object| &object.header().name)
    }

    fn id(&self) -> u64 {
        self.object.as_ref().map_or(Securable::DATABASE.id, |object| object.header().grant_id)
    }

    fn privileges(&self, named: &[Privilege]) -> Result<Privileges> {
        let (noun, all) = match &self.object {
            None => ("database", Privileges::CONNECT | Privileges::CREATE | Privileges::TEMPORARY),
            Some(Object::Namespace(_)) => ("schema", Privileges::USAGE | Privileges::CREATE),
            Some(Object::Sequence(_)) => ("sequence", Privileges::USAGE | Privileges::SELECT | Privileges::UPDATE),
            Some(Object::Function(_)) if named.contains(&Privilege::Usage) => ("function", Privileges::NONE),
            Some(Object::Function(_)) => return privileges(named, "function", Privileges::USAGE),
            Some(_) => ("table", Privileges::OF_TABLE),
        };
        if named.contains(&Privilege::Execute) {
            bail!(INVALID_GRANT_OPERATION, "invalid privilege type EXECUTE for {noun}");
        }
        privileges(named, noun, all)
    }

    /// The privileges on the whole object.
    fn granted(&self, statement: &Grant) -> Result<Privileges> {
        let has_only_columns = statement.privileges.is_empty() && !statement.of_columns.is_empty();
        if has_only_columns { Ok(Privileges::NONE) } else { self.privileges(&statement.privileges) }
    }

    /// Passes on the privileges on columns, with their ids. Revoking one from a table also revokes it from the columns.
    fn add_columns(
        &self,
        cx: &Context,
        statement: &Grant,
        grants: bool,
        mut add: impl FnMut(u64, Privileges),
    ) -> Result<()> {
        let all = Privileges::SELECT | Privileges::INSERT | Privileges::UPDATE | Privileges::REFERENCES;
        let (Some(object @ (Object::Table(_) | Object::View(_))), whole) = (&self.object, self.granted(statement)?)
        else {
            return privileges(
                &Vec::from_iter(statement.of_columns.first().map(|_| Privilege::Select)),
                "this object's columns",
                Privileges::NONE,
            )
            .map(drop);
        };
        for (privilege, names) in &statement.of_columns {
            cx.txn.require_format(Format::Level15, "a privilege on a column")?;
            for name in names {
                let column = &object.columns()[find_column(self.name(), object.columns(), name)?];
                add(column_grant_id(object.header(), column.id), privileges(privilege.as_slice(), "column", all)?);
            }
        }
        let (directory, database) =
            (cx.session.directory().unwrap_or_default(), Grants::database(&self.database.0, self.database.1));
        let ids = object.columns().iter().filter(|_| !grants).map(|column| column_grant_id(object.header(), column.id));
        let is_granted = |id: &u64| directory.grantees().any(|(_, held)| held.on(&database, *id).intersects(whole));
        ids.filter(is_granted).for_each(|id| add(id, whole));
        Ok(())
    }

    fn require_ownership(&self, cx: &Context) -> Result<()> {
        let (access, database) = (access(cx.session)?, (&*self.database.0, self.database.1));
        let is_owner = match &self.object {
            Some(object) => cx.session.owns(object.header()),
            None => {
                access.privileges_of(cx.session.role(), database, Securable::DATABASE).intersects(Privileges::OWNER)
            }
        };
        if !is_owner && !access.is_superuser() {
            bail!(
                INSUFFICIENT_PRIVILEGE,
                "permission denied: only the owner of \"{}\" can change its privileges",
                self.name()
            );
        }
        Ok(())
    }
}

/// No `named` privileges stand for `all` of an object.
pub(super) fn privileges(named: &[Privilege], noun: &str, all: Privileges) -> Result<Privileges> {
    if let Some(other) = named.iter().find(|it| !all.intersects(set_of(**it))) {
        bail!(INVALID_GRANT_OPERATION, "invalid privilege type {} for {noun}", format!("{other:?}").to_uppercase());
    }
    Ok(named.iter().copied().map(set_of).reduce(|one, other| one | other).unwrap_or(all))
}

/// The edits that give privileges to some grantees, or take them away.
pub(super) fn edits(
    cx: &Context,
    directory: &Directory,
    to: &[Grantee],
    changed: &Grants,
    grants: bool,
) -> Result<Vec<Edit>> {
    check_count(to)?;
    let mut edits = Vec::new();
    for grantee in to {
        if *grantee == Grantee::Public && directory.rules(PUBLIC_ROLE).is_none() {
            edits.extend(grants.then(|| edit(EditKind::CreateRole, PUBLIC_ROLE, changed.rules(true))));
            continue;
        }
        let name = match grantee {
            Grantee::Public if directory.user(PUBLIC_ROLE).is_none() => PUBLIC_ROLE.to_owned(),
            _ => name_of(cx.session, directory, grantee)?,
        };
        let rules = [obsolete(cx, directory, &name)?.rules(false), changed.rules(grants)].concat();
        edits.push(edit(EditKind::Alter, &name, rules));
    }
    Ok(edits)
}

pub(super) fn execute(
    cx: &mut Context,
    directory: &Directory,
    statement: &Grant,
    grants: bool,
    is_deferred: bool,
) -> Result<()> {
    if let GrantTarget::Types(names) = &statement.target {
        return of_types(cx, names, grants);
    }
    let (targets, mut changed, mut grantees) =
        (targets(cx, &statement.target)?, Grants::default(), statement.grantees.clone());
    let (is_public, is_upgraded) = (grantees.contains(&Grantee::Public), cx.txn.format()? >= Format::Level15);
    let unknown = if is_upgraded { Privileges::NONE } else { Privileges::CREATE | Privileges::TEMPORARY };
    grantees.retain(|grantee| is_upgraded || *grantee != Grantee::Public);
    for target in &targets {
        target.require_ownership(cx)?;
        let (privileges, name) = (target.granted(statement)?, target.name());
        let database = Grants::database(&target.database.0, target.database.1);
        changed.add(&database, target.id(), privileges - unknown);
        target.add_columns(cx, statement, grants, |id, privileges| changed.add(&database, id, privileges))?;
        if let Some(Object::Function(function)) = target.object.as_ref().filter(|_| is_public) {
            crate::ddl::set_public(cx, function.oid, grants)?;
        }
        if grants && !is_upgraded && (is_public || privileges.intersects(unknown)) {
            let warning = error!(PRIVILEGE_NOT_GRANTED, "not all privileges were granted for \"{name}\"");
            cx.session.warning(warning.with_hint("CREATE, TEMPORARY and PUBLIC need format level 15."));
        } else if !grants && is_public && target.id() == Securable::PUBLIC && privileges.intersects(Privileges::USAGE) {
            cx.session.warning(error!(PRIVILEGE_NOT_REVOKED, "every user of the database keeps USAGE of \"{name}\""));
        }
    }
    // The descriptor of a function says what `PUBLIC` may do.
    let is_for_functions = matches!(statement.target, GrantTarget::Routines(..) | GrantTarget::RoutinesIn(..));
    grantees.retain(|grantee| !(is_for_functions && grants && *grantee == Grantee::Public));
    let edits = edits(cx, directory, &grantees, &changed, grants)?;
    change_users(cx.session, edits, is_deferred)?;
    grantees.retain(|grantee| !grants && !is_deferred && *grantee != Grantee::Public);
    for (grantee, target) in grantees.iter().flat_map(|grantee| targets.iter().map(move |it| (grantee, it))) {
        cx.check_interrupts()?;
        let name = name_of(cx.session, directory, grantee)?;
        let held = match &target.object {
            Some(object) => held_by(cx, &name, object.header().oid),
            None => {
                access(cx.session)?.privileges_of(&name, (&target.database.0, target.database.1), Securable::DATABASE)
            }
        };
        if held.intersects(target.granted(statement)?) {
            cx.session.warning(still_held(&name, target.name()));
        }
    }
    Ok(())
}

/// Everybody may use every type.
fn of_types(cx: &Context, names: &[Name], grants: bool) -> Result<()> {
    let resolve = |name: &Name| resolve_type(cx, &TypeName { name: name.clone(), modifiers: Vec::new(), array: false });
    names.iter().try_for_each(|name| resolve(name).map(drop))?;
    if grants { Ok(()) } else { Err(Error::unsupported("REVOKE on a type")) }
}

pub(super) fn still_held(role: &str, object: &str) -> Error {
    error!(PRIVILEGE_NOT_REVOKED, "role \"{role}\" still has such a privilege for \"{object}\"")
        .with_hint("It follows from another rule or from a role; `lightcone user list` shows them.")
}

fn targets(cx: &Context, target: &GrantTarget) -> Result<Vec<Target>> {
    let wants_sequences = matches!(target, GrantTarget::Sequences(_) | GrantTarget::SequencesIn(_));
    let namespace = |name: &String| {
        let found = cx.schema.find_namespace(name).map(|namespace| namespace.oid);
        found.ok_or_else(|| error!(INVALID_SCHEMA_NAME, "schema \"{name}\" does not exist"))
    };
    let relation = |name: &Name| match find_relation(cx, name)?.oid() {
        oid if cx.schema.object(oid).is_none() => Err(error!(WRONG_OBJECT_TYPE, "\"{}\" is an index", name.name)),
        oid if wants_sequences && cx.schema.sequence(oid).is_none() => {
            Err(error!(WRONG_OBJECT_TYPE, "\"{}\" is not a sequence", name.name))
        }
        oid => Ok(oid),
    };
    let oids: BTreeSet<Oid> = match target {
        GrantTarget::Tables(names) | GrantTarget::Sequences(names) => {
            names.iter().map(relation).collect::<Result<_>>()?
        }
        GrantTarget::Schemas(names) => names.iter().map(namespace).collect::<Result<_>>()?,
        GrantTarget::TablesIn(names) | GrantTarget::SequencesIn(names) => {
            let namespaces = names.iter().map(namespace).collect::<Result<BTreeSet<_>>>()?;
            let of_kind = cx.schema.objects().filter(|object| {
                matches!(
                    (object, wants_sequences),
                    (Object::Sequence(_), true) | (Object::Table(_) | Object::View(_), false)
                )
            });
            of_kind.map(Object::header).filter(|it| namespaces.contains(&it.namespace)).map(|it| it.oid).collect()
        }
        GrantTarget::Routines(kind, names) => {
            names.iter().map(|it| crate::ddl::find_routine(cx, *kind, it)).collect::<Result<_>>()?
        }
        GrantTarget::RoutinesIn(kind, names) => {
            let namespaces = names.iter().map(namespace).collect::<Result<BTreeSet<_>>>()?;
            let all = cx.schema.functions();
            let of_kind =
                all.filter(|it| *kind == ObjectKind::Routine || it.is_procedure == (*kind == ObjectKind::Procedure));
            of_kind.filter(|it| namespaces.contains(&it.namespace)).map(|it| it.oid).collect()
        }
        GrantTarget::Types(_) => BTreeSet::new(),
        GrantTarget::Databases(names) => {
            let all = cx.session.host.databases();
            let find = |name: &String| match all.iter().find(|database| database.name == *name) {
                Some(database) => Ok(Target { database: (name.clone(), database.oid), object: None }),
                None => Err(error!(INVALID_CATALOG_NAME, "database \"{name}\" does not exist")),
            };
            return names.iter().map(find).collect();
        }
    };
    let (database, objects) = (&cx.session.database, oids.into_iter().filter_map(|oid| cx.schema.object(oid).cloned()));
    Ok(objects.map(|object| Target { database: (database.name.clone(), database.oid), object: Some(object) }).collect())
}

fn set_of(privilege: Privilege) -> Privileges {
    match privilege {
        Privilege::Select => Privileges::SELECT,
        Privilege::Insert => Privileges::INSERT,
        Privilege::Update => Privileges::UPDATE,
        Privilege::Delete => Privileges::DELETE,
        Privilege::Truncate => Privileges::TRUNCATE,
        Privilege::References => Privileges::REFERENCES,
        Privilege::Trigger => Privileges::TRIGGER,
        Privilege::Usage | Privilege::Execute => Privileges::USAGE,
        Privilege::Connect => Privileges::CONNECT,
        Privilege::Create => Privileges::CREATE,
        Privilege::Temporary => Privileges::TEMPORARY,
    }
}
