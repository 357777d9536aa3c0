//! Default privileges. Each is kept as a grant on an object that stands for an owner, a schema and a kind of objects.

use std::collections::BTreeMap;

use lc_acl::{Directory, Edit, EditKind, Grants, Privileges};
use lc_sql_syntax::ast::{Grant, GrantTarget, Grantee};
use lc_sql_types::{Result, bail, error};

use super::owners::keys_of;
use super::{access, edit, grant, name_of};
use crate::context::Context;
use crate::schema::{Header, Object, Oid};

/// The ids of real objects have 48 bits.
const MARK: u64 = 1 << 63;

/// The letter of each kind in `pg_default_acl`, with its noun and privileges.
fn kinds() -> [(char, &'static str, Privileges); 4] {
    [
        ('r', "table", Privileges::OF_TABLE),
        ('S', "sequence", Privileges::USAGE | Privileges::SELECT | Privileges::UPDATE),
        ('n', "schema", Privileges::USAGE | Privileges::CREATE),
        ('f', "function", Privileges::USAGE),
    ]
}

pub(super) fn is_default(id: u64) -> bool {
    id & MARK != 0
}

/// FNV-1a, because the id is stored.
fn id_of(owner_key: u64, schema: Option<&Header>, kind: char) -> u64 {
    let text =
        format!("{kind}{}:{owner_key:x}", schema.map_or(String::new(), |schema| format!("{:x}", schema.grant_id)));
    text.bytes().fold(0xcbf2_9ce4_8422_2325, |hash: u64, byte| (hash ^ u64::from(byte)).wrapping_mul(0x100_0000_01b3))
        | MARK
}

fn database(cx: &Context) -> String {
    Grants::database(&cx.session.database.name, cx.session.database.oid)
}

/// `ALTER DEFAULT PRIVILEGES`.
pub(super) fn edits(
    cx: &mut Context,
    directory: &Directory,
    (roles, schemas): (&[Grantee], &[String]),
    statement: &Grant,
    grants: bool,
) -> Result<Vec<Edit>> {
    let (kind, noun, all) = kinds()[match statement.target {
        GrantTarget::Types(_) if grants => return Ok(Vec::new()),
        GrantTarget::Types(_) => bail!(FEATURE_NOT_SUPPORTED, "REVOKE on types is not supported"),
        GrantTarget::RoutinesIn(..)
            if !grants && schemas.is_empty() && statement.grantees.contains(&Grantee::Public) =>
        {
            return Err(error!(FEATURE_NOT_SUPPORTED, "a default without EXECUTE for PUBLIC is not supported")
                .with_hint("Use REVOKE EXECUTE ON ALL FUNCTIONS IN SCHEMA after creating them."));
        }
        GrantTarget::RoutinesIn(..) => 3,
        GrantTarget::SequencesIn(_) => 1,
        GrantTarget::Schemas(_) if schemas.is_empty() => 2,
        GrantTarget::Schemas(_) => bail!(INVALID_GRANT_OPERATION, "cannot use IN SCHEMA with ON SCHEMAS"),
        _ => 0,
    }];
    let (privileges, mut changed) = (grant::privileges(&statement.privileges, noun, all)?, Grants::default());
    for role in if roles.is_empty() { &[Grantee::Role(lc_sql_syntax::ast::RoleName::CurrentUser)] } else { roles } {
        let owner = name_of(cx.session, directory, role)?;
        if !cx.session.owns_database() && !access(cx.session)?.is_member(&owner) {
            bail!(INSUFFICIENT_PRIVILEGE, "must be member of role \"{owner}\"");
        }
        // A later `REVOKE` must find the grant, also if the owner has got another key by then.
        let first = cx.session.owner_key(&owner)?;
        let keys = if grants { vec![first] } else { keys_of(directory, &owner).collect() };
        for (name, key) in schemas.iter().flat_map(|name| keys.iter().map(move |key| (name, *key))) {
            let found = cx.schema.find_namespace(name);
            let schema = found.ok_or_else(|| error!(INVALID_SCHEMA_NAME, "schema \"{name}\" does not exist"))?;
            changed.add(&database(cx), id_of(key, Some(schema), kind), privileges);
        }
        for key in keys.iter().filter(|_| schemas.is_empty()) {
            changed.add(&database(cx), id_of(*key, None, kind), privileges);
        }
    }
    grant::edits(cx, directory, &statement.grantees, &changed, grants)
}

/// Gives a new object its default privileges, at the commit.
pub(crate) fn grant_defaults(cx: &mut Context, object: &Object) -> Result<()> {
    let (header, schema) = (object.header(), cx.schema.namespace(object.header().namespace));
    let kind = match object {
        _ if schema.is_some_and(|schema| schema.temporary) => return Ok(()),
        Object::Table(_) | Object::View(_) => 'r',
        Object::Sequence(_) => 'S',
        Object::Function(_) => 'f',
        Object::Namespace(namespace) if !namespace.temporary => 'n',
        _ => return Ok(()),
    };
    let Some(directory) = cx.session.directory() else { return Ok(()) };
    let ids_of = |key| [None, schema].map(|schema| id_of(key, schema.map(|it| &it.header), kind));
    let ids: Vec<u64> = keys_of(&directory, &header.owner).flat_map(ids_of).collect();
    let (database, mut edits) = (database(cx), Vec::new());
    for (role, held) in directory.grantees() {
        let mut new = Grants::default();
        ids.iter().for_each(|id| new.add(&database, header.grant_id, held.on(&database, *id)));
        if !new.is_empty() {
            let rules = [grant::obsolete(cx, &directory, role)?.rules(false), new.rules(true)].concat();
            edits.push(edit(EditKind::Alter, role, rules));
        }
    }
    if edits.is_empty() { Ok(()) } else { cx.session.defer_user_edits(edits) }
}

/// The rows of `pg_default_acl`, by owner, schema or 0, and kind.
pub(crate) fn default_lists(cx: &Context) -> BTreeMap<(String, Oid, char), Vec<(String, Privileges)>> {
    let (directory, database) = (cx.session.directory().unwrap_or_default(), database(cx));
    let (mut by_id, mut lists) = (BTreeMap::<u64, Vec<_>>::new(), BTreeMap::new());
    for (role, grants) in directory.grantees() {
        for (_, id, held) in grants.iter().filter(|it| it.0 == database && is_default(it.1)) {
            by_id.entry(id).or_default().push((role.to_owned(), held));
        }
    }
    for owner in cx.session.host.users().into_iter().filter(|_| !by_id.is_empty()).collect::<Vec<_>>() {
        for schema in cx.schema.namespaces().map(|it| Some(&it.header)).chain([None]) {
            for (kind, ..) in kinds() {
                let key = (owner.name.clone(), schema.map_or(0, |schema| schema.oid), kind);
                let ids = keys_of(&directory, &owner.name).map(|owner_key| id_of(owner_key, schema, kind));
                let list: Vec<_> = ids.filter_map(|id| by_id.remove(&id)).flatten().collect();
                lists.extend((!list.is_empty()).then_some((key, list)));
            }
        }
    }
    lists
}
