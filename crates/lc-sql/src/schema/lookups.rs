//! The indexes over a schema's objects. With them, no statement needs to visit the objects that it does not concern.
//!
//! Each entry follows from one descriptor alone, so a change of an object replaces only that object's entries.

use std::collections::BTreeSet;
use std::ops::Bound;
use std::sync::Arc;

use lc_sql_txn::Partition;
use rpds::{RedBlackTreeMapSync, RedBlackTreeSetSync};

use super::{Object, Oid};

/// A name, and the oid of its namespace. The objects of one name are adjacent.
type Name = (Arc<str>, Oid);

/// Clones share all entries, and a change copies only the path to one of them.
#[derive(Clone, Default)]
pub(super) struct Lookups {
    namespaces: RedBlackTreeMapSync<Arc<str>, Oid>,
    relations: RedBlackTreeMapSync<Name, Oid>,
    /// Enums and domains.
    types: RedBlackTreeMapSync<Name, Oid>,
    /// The object that has each index, constraint, trigger and policy.
    parts: RedBlackTreeMapSync<Oid, Oid>,
    groups: RedBlackTreeSetSync<(Group, Oid)>,
}

/// A set of objects that have something in common.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Group {
    /// The objects that have this oid among their [`Object::uses`].
    Using(Oid),
    /// The tables with a foreign key to this one.
    Referencing(Oid),
    /// The direct partitions of a table.
    PartitionsOf(Oid),
    /// The tables that have maps in a partition of the database.
    StoredIn(Partition),
    Functions,
    /// The extensions in a namespace.
    ExtensionsIn(Oid),
    /// The functions, extensions, statistics and collations of this name.
    OthersNamed(Arc<str>),
    /// The objects in a namespace that have a constraint, or a constraint trigger, of this name.
    WithConstraint(Oid, Arc<str>),
}

/// What one object adds to the lookups.
#[derive(Default)]
struct Entries {
    namespaces: BTreeSet<(Arc<str>, Oid)>,
    relations: BTreeSet<(Name, Oid)>,
    types: BTreeSet<(Name, Oid)>,
    parts: BTreeSet<(Oid, Oid)>,
    groups: BTreeSet<Group>,
}

impl Lookups {
    pub fn namespace(&self, name: &str) -> Option<Oid> {
        self.namespaces.get(name).copied()
    }

    /// The namespaces whose names begin with a prefix, in the order of their names.
    pub fn namespaces(&self, prefix: &'static str) -> impl Iterator<Item = Oid> {
        let later = self.namespaces.range::<str, _>((Bound::Included(prefix), Bound::Unbounded));
        later.take_while(move |(name, _)| name.starts_with(prefix)).map(|(_, oid)| *oid)
    }

    pub fn relation(&self, namespace: Oid, name: &str) -> Option<Oid> {
        self.relations.get(&(Arc::<str>::from(name), namespace)).copied()
    }

    pub fn relations_named(&self, name: &str) -> impl Iterator<Item = Oid> {
        let name = Arc::<str>::from(name);
        self.relations.range((name.clone(), 0)..=(name, Oid::MAX)).map(|(_, oid)| *oid)
    }

    /// An enum or a domain.
    pub fn user_type(&self, namespace: Oid, name: &str) -> Option<Oid> {
        self.types.get(&(Arc::<str>::from(name), namespace)).copied()
    }

    pub fn owner_of_part(&self, part: Oid) -> Option<Oid> {
        self.parts.get(&part).copied()
    }

    /// In the order of the oids.
    pub fn members(&self, group: Group) -> impl Iterator<Item = Oid> {
        self.groups.range((group.clone(), 0)..=(group, Oid::MAX)).map(|(_, oid)| *oid)
    }

    /// Follows the creation, change or removal of an object.
    pub fn replace(&mut self, oid: Oid, old: Option<&Object>, new: Option<&Object>) {
        let [old, new] = [old, new].map(|object| object.map(Entries::of).unwrap_or_default());
        replace_keys(&mut self.namespaces, &old.namespaces, new.namespaces);
        replace_keys(&mut self.relations, &old.relations, new.relations);
        replace_keys(&mut self.types, &old.types, new.types);
        replace_keys(&mut self.parts, &old.parts, new.parts);
        for group in old.groups.difference(&new.groups) {
            self.groups.remove_mut(&(group.clone(), oid));
        }
        for group in new.groups.difference(&old.groups) {
            self.groups.insert_mut((group.clone(), oid));
        }
    }
}

/// The changes of a transaction arrive in any order, so another object may have taken one of the old keys already.
fn replace_keys<K: Ord>(map: &mut RedBlackTreeMapSync<K, Oid>, old: &BTreeSet<(K, Oid)>, new: BTreeSet<(K, Oid)>) {
    for (key, oid) in old.difference(&new) {
        if map.get(key) == Some(oid) {
            map.remove_mut(key);
        }
    }
    for (key, oid) in new {
        if map.get(&key) != Some(&oid) {
            map.insert_mut(key, oid);
        }
    }
}

impl Entries {
    fn of(object: &Object) -> Entries {
        let (mut entries, header) = (Entries::default(), object.header());
        let name = Arc::<str>::from(&*header.name);
        match object {
            Object::Regions(_) => return entries,
            Object::Namespace(_) => entries.namespaces.insert((name, header.oid)),
            Object::Enum(_) | Object::Domain(_) => entries.types.insert(((name, header.namespace), header.oid)),
            Object::Table(_) | Object::View(_) | Object::Sequence(_) | Object::Composite(_) => {
                entries.relations.insert(((name, header.namespace), header.oid))
            }
            Object::Function(_) | Object::Extension(_) | Object::Statistics(_) | Object::Collation(_) => {
                entries.groups.insert(Group::OthersNamed(name))
            }
        };
        match object {
            Object::Function(_) => entries.groups.extend([Group::Functions]),
            Object::Extension(_) => entries.groups.extend([Group::ExtensionsIn(header.namespace)]),
            Object::Table(table) => {
                for index in &table.indexes {
                    entries.relations.insert(((index.name.as_str().into(), header.namespace), index.oid));
                    entries.parts.insert((index.oid, header.oid));
                }
                entries.groups.extend(table.foreign_keys().map(|(_, key)| Group::Referencing(key.parent)));
                entries.groups.extend(table.parent().map(Group::PartitionsOf));
                entries.groups.extend(table.partitions.iter().map(Group::StoredIn));
            }
            _ => {}
        }
        let (constraints, triggers) = (object.constraints().iter(), object.triggers().iter());
        let members = triggers.clone().map(|it| it.oid).chain(object.policies().iter().map(|it| it.oid));
        entries.parts.extend(constraints.clone().map(|it| it.oid).chain(members).map(|part| (part, header.oid)));
        let of_triggers = triggers.filter(|it| it.deferral.is_some()).map(|it| it.name.as_str());
        let names = constraints.map(|it| it.name.as_str()).chain(of_triggers);
        entries.groups.extend(names.map(|name| Group::WithConstraint(header.namespace, name.into())));
        entries.groups.extend(object.uses().into_iter().map(Group::Using));
        entries
    }
}
