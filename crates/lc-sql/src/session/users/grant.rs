//! `GRANT` and `REVOKE` of privileges. They warn whenever their effect is less than their text says.

use std::collections::BTreeSet;

use lc_acl::{Directory, EditKind, Grants, Privileges, Securable};
use lc_sql_syntax::ast::{Grant, GrantTarget, Grantee, Name, Privilege};
use lc_sql_types::{Error, Result, bail, error};

use super::{access, check_count, edit, name_of};
use crate::access::{OWNER_ROLE, on_object};
use crate::context::Context;
use crate::ddl::find_relation;
use crate::schema::{Object, Oid};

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

    /// `OWNER` stands for `CREATE` and `TEMPORARY`.
    fn privileges(&self, named: &[Privilege]) -> Result<Privileges> {
        let (noun, all) = match &self.object {
            None => ("database", Privileges::CONNECT | Privileges::OWNER),
            Some(Object::Namespace(_)) => ("schema", Privileges::USAGE | Privileges::OWNER),
            Some(Object::Sequence(_)) => ("sequence", Privileges::USAGE | Privileges::SELECT | Privileges::UPDATE),
            Some(_) => ("table", Privileges::OF_TABLE),
        };
        if let Some(other) = named.iter().find(|it| !all.intersects(set_of(**it))) {
            bail!(INVALID_GRANT_OPERATION, "invalid privilege type {} for {noun}", format!("{other:?}").to_uppercase());
        }
        Ok(named.iter().copied().map(set_of).reduce(|one, other| one | other).unwrap_or(all))
    }
}

pub(super) fn execute(cx: &mut Context, directory: &Directory, statement: &Grant, grants: bool) -> Result<()> {
    check_count(&statement.grantees)?;
    let (targets, mut changed) = (targets(cx, &statement.target)?, Grants::default());
    let names = statement.grantees.iter().filter(|it| **it != Grantee::Public);
    let names = names.map(|grantee| name_of(cx.session, directory, grantee)).collect::<Result<Vec<_>>>()?;
    let is_public = names.len() < statement.grantees.len();
    for target in &targets {
        let (privileges, name) = (target.privileges(&statement.privileges)?, target.name());
        changed.add(
            &Grants::database(&target.database.0, target.database.1),
            target.id(),
            privileges - Privileges::OWNER,
        );
        if grants && is_public {
            let warning = error!(PRIVILEGE_NOT_GRANTED, "no privileges were granted to PUBLIC for \"{name}\"");
            cx.session.warning(warning.with_hint("Grant them to a role."));
        } else if grants && privileges.intersects(Privileges::OWNER) {
            let warning = error!(PRIVILEGE_NOT_GRANTED, "CREATE and TEMPORARY were not granted for \"{name}\"");
            cx.session.warning(
                warning
                    .with_hint(format!("DDL needs the role {OWNER_ROLE}, which has all privileges in the database.")),
            );
        } else if is_public && target.id() == Securable::PUBLIC && privileges.intersects(Privileges::USAGE) {
            cx.session.warning(error!(PRIVILEGE_NOT_REVOKED, "every user of the database keeps USAGE of \"{name}\""));
        }
    }
    let change = |name: &String| {
        Ok(edit(EditKind::Alter, name, [obsolete(cx, directory, name)?.rules(false), changed.rules(grants)].concat()))
    };
    access(cx.session)?.change_users(names.iter().map(change).collect::<Result<_>>()?)?;
    for (name, target) in names.iter().filter(|_| !grants).flat_map(|name| targets.iter().map(move |it| (name, it))) {
        cx.check_interrupts()?;
        let access = access(cx.session)?;
        let look_up = |object: Securable| access.privileges_of(name, (&target.database.0, target.database.1), object);
        let held = match &target.object {
            Some(object) => on_object(&cx.schema, object.header().oid, look_up),
            None => look_up(Securable::DATABASE),
        };
        if held.intersects(target.privileges(&statement.privileges)?) {
            cx.session.warning(still_held(name, target.name()));
        }
    }
    Ok(())
}

pub(super) fn still_held(role: &str, object: &str) -> Error {
    error!(PRIVILEGE_NOT_REVOKED, "role \"{role}\" still has such a privilege for \"{object}\"")
        .with_hint("It follows from another rule or from a role; `lightcone user list` shows them.")
}

/// The grants on dropped objects. They have no effect, but count against the size of the rules.
fn obsolete(cx: &Context, directory: &Directory, role: &str) -> Result<Grants> {
    let (current, mut found) =
        (Grants::database(&cx.session.database.name, cx.session.database.oid), Grants::default());
    let living: BTreeSet<_> =
        cx.schema.objects().map(|it| it.header().grant_id).chain([Securable::DATABASE.id]).collect();
    for (database, id, _) in directory.rules(role).into_iter().flat_map(|rules| rules.grants.iter()) {
        let is_gone =
            if database == current { !living.contains(&id) } else { access(cx.session)?.is_dropped(database) };
        if is_gone {
            found.add(database, id, Privileges::ALL);
        }
    }
    Ok(found)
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
        Privilege::Usage => Privileges::USAGE,
        Privilege::Connect => Privileges::CONNECT,
        Privilege::Create | Privilege::Temporary => Privileges::OWNER,
    }
}
