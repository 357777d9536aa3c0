//! The grants that follow objects: default privileges, copies for restored objects, and the removal of obsolete ones.
//!
//! A default privilege is kept as a grant on an object that stands for an owner, a schema and a kind of objects.

use std::collections::{BTreeMap, BTreeSet};

use lc_acl::{Directory, EditKind, Grants, Privileges, Securable};
use lc_sql_types::Result;

use crate::context::Context;
use crate::schema::{Header, Object, Oid};
use crate::state::user_edits::{access, edit};
use crate::state::{DatabaseInfo, keys_of};

/// Half of the space that a user or role has.
pub(crate) const KEPT_BYTES_MAX: usize = 4 << 10;
/// The rest of an id names a column.
pub(crate) const OBJECT_BITS: u64 = (1 << 48) - 1;
/// The ids of real objects have 48 bits.
const MARK: u64 = 1 << 63;

/// The letter of each kind in `pg_default_acl`, with its noun and privileges.
pub(crate) fn kinds() -> [(char, &'static str, Privileges); 4] {
    [
        ('r', "table", Privileges::OF_TABLE),
        ('S', "sequence", Privileges::USAGE | Privileges::SELECT | Privileges::UPDATE),
        ('n', "schema", Privileges::USAGE | Privileges::CREATE),
        ('f', "function", Privileges::USAGE),
    ]
}

pub(crate) fn is_default(id: u64) -> bool {
    id & MARK != 0
}

/// FNV-1a, because the id is stored.
pub(crate) fn id_of(owner_key: u64, schema: Option<&Header>, kind: char) -> u64 {
    let text =
        format!("{kind}{}:{owner_key:x}", schema.map_or(String::new(), |schema| format!("{:x}", schema.grant_id)));
    text.bytes().fold(0xcbf2_9ce4_8422_2325, |hash: u64, byte| (hash ^ u64::from(byte)).wrapping_mul(0x100_0000_01b3))
        | MARK
}

pub(crate) fn database(cx: &Context) -> String {
    Grants::database(&cx.session.database.name, cx.session.database.oid)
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
            let rules = [obsolete(cx, &directory, role)?.rules(false), new.rules(true)].concat();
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

/// The grants on dropped objects, once the role needs their space. Until then, a restore brings an object back with them.
pub(crate) fn obsolete(cx: &Context, directory: &Directory, role: &str) -> Result<Grants> {
    let Some(rules) = directory.rules(role).filter(|rules| rules.to_string().len() > KEPT_BYTES_MAX) else {
        return Ok(Grants::default());
    };
    let (current, mut found) =
        (Grants::database(&cx.session.database.name, cx.session.database.oid), Grants::default());
    let living: BTreeSet<_> =
        cx.schema.objects().map(|it| it.header().grant_id).chain([Securable::DATABASE.id]).collect();
    for (database, id, held) in rules.grants.iter() {
        let is_gone = match database {
            Grants::CLUSTER => false,
            _ if database == current => {
                !living.contains(&id) && !living.contains(&(id & OBJECT_BITS)) && !is_default(id)
            }
            _ => access(cx.session)?.is_dropped(database),
        };
        if is_gone {
            found.add(database, id, held);
        }
    }
    Ok(found)
}

/// At the commit, gives every role the privileges that it has on some objects of `source` for their copies in this
/// database. `copy_of` returns the id of a copy.
pub(crate) fn copy_grants(cx: &mut Context, source: &DatabaseInfo, copy_of: impl Fn(u64) -> Option<u64>) -> Result<()> {
    let Some(directory) = cx.session.directory() else { return Ok(()) };
    let from = Grants::database(&source.name, source.oid);
    let to = Grants::database(&cx.session.database.name, cx.session.database.oid);
    let mut edits = Vec::new();
    for name in directory.users().into_keys().chain(directory.roles().keys().map(String::as_str)) {
        let mut copies = Grants::default();
        for (_, id, held) in directory.rules(name).iter().flat_map(|it| it.grants.iter()).filter(|it| it.0 == from) {
            let (object, column) = if is_default(id) { (id, 0) } else { (id & OBJECT_BITS, id & !OBJECT_BITS) };
            copy_of(id)
                .or_else(|| Some(copy_of(object)? | column))
                .into_iter()
                .for_each(|copy| copies.add(&to, copy, held));
        }
        edits.extend((!copies.is_empty()).then(|| edit(EditKind::Alter, name, copies.rules(true))));
    }
    cx.session.defer_user_edits(edits)
}
