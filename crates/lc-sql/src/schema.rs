//! The objects of a database: their descriptors, and lookups by oid and by name.

mod bounds;
mod cache;
mod cluster;
mod code;
mod descriptor;
pub(crate) mod encoding;
mod feed;
mod invalid;
pub(crate) mod operator_class;
mod partitioning;
mod regions;
mod sql_functions;
mod types;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use lc_sql_types::{Fields, Result, error};
use parking_lot::RwLock;

use crate::opaque::Opaque;

pub(crate) const PG_CATALOG: Oid = 11;
/// The owner of the built-in objects.
pub(crate) const SYSTEM_OWNER: &str = "default";

pub(crate) use bounds::{Bounds, KeyTest, Pruning};
pub use cache::SchemaCache;
pub(crate) use cache::SchemaReader;
pub use cluster::{Cluster, PartitionPlan, PlanPart, RegionChange, RegionInfo};
pub(crate) use code::{Aggregate, Body, Function, Parameter, ParsedBody, Policy, RowSecurity, Trigger};
pub(crate) use descriptor::{
    Action, Column, ColumnDefault, ColumnId, Constraint, ConstraintKind, Enum, Expression, ForeignKey, Header, Index,
    IndexKey, IndexPhase, KeySource, Materialized, Method, Namespace, Object, Oid, Rewrite, Sequence, SourceColumn,
    Table, View,
};
pub use feed::FeedTable;
pub(crate) use partitioning::{Bound, Edge, PartitionOf, Partitioning};
pub(crate) use regions::{
    Locality, REGION_COLUMN, REGION_TYPE, REGIONS, Region, Regions, SuperRegion, ZoneConfig, encloses,
};
pub use regions::{Restrictions, Survival};
pub(crate) use sql_functions::{SQL_FUNCTIONS, SUPPRESS_REDUNDANT_UPDATES};
pub(crate) use types::{Composite, Declared, Domain, Extension, NamedCollation, Statistics};

/// The namespace `public`.
pub(crate) const PUBLIC: Oid = 2200;

/// One version of a database's objects. It does not contain `pg_catalog` and `information_schema`.
///
/// Versions share their unchanged descriptors, so `Arc::ptr_eq` tells whether a descriptor has changed.
#[derive(Clone, Default)]
pub(crate) struct Schema {
    objects: BTreeMap<Oid, Object>,
    /// The stored form of each object, which shows the changed ones without decoding.
    encoded: BTreeMap<Oid, Bytes>,
    /// Relations by namespace and name. Namespaces themselves are under 0.
    names: Names,
    /// Enums and domains.
    type_names: Names,
    /// Functions, extensions, statistics and collations, of which several can have one name.
    others: BTreeMap<Arc<str>, BTreeSet<Oid>>,
    /// The table or view of each index, constraint, trigger and policy.
    parts: BTreeMap<Oid, Oid>,
    /// The parent and child tables of foreign keys.
    references: BTreeSet<(Oid, Oid)>,
    /// Partitioned tables, each with one of its partitions.
    parents: BTreeSet<(Oid, Oid)>,
    pub derived: Derived,
}

/// What has been computed from one version of the schema so far.
#[derive(Default)]
pub(crate) struct Derived {
    fields: RwLock<BTreeMap<Oid, Fields>>,
    bounds: RwLock<BTreeMap<Oid, Arc<Bounds>>>,
    /// The bound expressions of tables and domains. `table/rules.rs` has their type.
    pub rules: Opaque,
}

impl Clone for Derived {
    /// A schema is cloned in order to be changed, so the clone starts empty.
    fn clone(&self) -> Self {
        Self::default()
    }
}

/// The hidden key of a row. An update keeps it, unless the row moves to another partition.
pub(crate) type RowId = u64;

type Names = BTreeMap<Oid, BTreeMap<Arc<str>, Oid>>;

/// A row of `pg_class`.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Relation<'a> {
    Table(&'a Arc<Table>),
    View(&'a Arc<View>),
    Sequence(&'a Arc<Sequence>),
    Index(&'a Arc<Table>, &'a Index),
    Composite(&'a Arc<Composite>),
}

impl<'a> Relation<'a> {
    /// For an index, the header of its table.
    pub fn header(self) -> &'a Header {
        match self {
            Self::Table(table) | Self::Index(table, _) => table,
            Self::View(view) => view,
            Self::Sequence(sequence) => sequence,
            Self::Composite(composite) => composite,
        }
    }

    pub fn oid(self) -> Oid {
        if let Self::Index(_, index) = self { index.oid } else { self.header().oid }
    }

    pub fn name(self) -> &'a str {
        if let Self::Index(_, index) = self { &index.name } else { &self.header().name }
    }

    pub fn namespace(self) -> Oid {
        self.header().namespace
    }
}

impl Schema {
    /// `None` unless the database has a primary region.
    pub fn regions(&self) -> Option<&Arc<Regions>> {
        if let Object::Regions(regions) = self.object(REGIONS)? { Some(regions) } else { None }
    }

    pub fn tables(&self) -> impl Iterator<Item = &Arc<Table>> {
        self.objects().filter_map(|object| if let Object::Table(table) = object { Some(table) } else { None })
    }

    /// In the order of their oids.
    pub fn objects(&self) -> impl Iterator<Item = &Object> {
        self.objects.values()
    }

    pub fn object(&self, oid: Oid) -> Option<&Object> {
        self.objects.get(&oid)
    }

    pub fn namespaces(&self) -> impl Iterator<Item = &Arc<Namespace>> {
        self.names.get(&0).into_iter().flat_map(BTreeMap::values).filter_map(|oid| self.namespace(*oid))
    }

    pub fn namespace(&self, oid: Oid) -> Option<&Arc<Namespace>> {
        if let Object::Namespace(namespace) = self.object(oid)? { Some(namespace) } else { None }
    }

    pub fn table(&self, oid: Oid) -> Option<&Arc<Table>> {
        if let Object::Table(table) = self.object(oid)? { Some(table) } else { None }
    }

    pub fn sequence(&self, oid: Oid) -> Option<&Arc<Sequence>> {
        if let Object::Sequence(sequence) = self.object(oid)? { Some(sequence) } else { None }
    }

    pub fn enum_type(&self, oid: Oid) -> Option<&Arc<Enum>> {
        if let Object::Enum(descriptor) = self.object(oid)? { Some(descriptor) } else { None }
    }

    pub fn relation(&self, oid: Oid) -> Option<Relation<'_>> {
        match self.object(*self.parts.get(&oid).unwrap_or(&oid))? {
            Object::Table(table) if table.oid == oid => Some(Relation::Table(table)),
            Object::Table(table) => Some(Relation::Index(table, table.index(oid)?)),
            Object::View(view) => (view.oid == oid).then_some(Relation::View(view)),
            Object::Composite(composite) => Some(Relation::Composite(composite)),
            Object::Sequence(sequence) => Some(Relation::Sequence(sequence)),
            _ => None,
        }
    }

    pub fn constraint(&self, oid: Oid) -> Option<(&Arc<Table>, &Constraint)> {
        let table = self.table(*self.parts.get(&oid)?)?;
        Some((table, table.constraints.iter().find(|constraint| constraint.oid == oid)?))
    }

    pub fn trigger(&self, oid: Oid) -> Option<(&Object, &Trigger)> {
        let object = self.object(*self.parts.get(&oid)?)?;
        Some((object, object.triggers().iter().find(|trigger| trigger.oid == oid)?))
    }

    /// The table or view that has an index, constraint, trigger or policy.
    pub fn owner_of_part(&self, oid: Oid) -> Option<Oid> {
        self.parts.get(&oid).copied()
    }

    pub fn function(&self, oid: Oid) -> Option<&Arc<Function>> {
        match self.object(oid) {
            Some(Object::Function(function)) => Some(function),
            Some(_) => None,
            None => SQL_FUNCTIONS.iter().find(|it| it.oid == oid),
        }
    }

    /// The functions, extensions, statistics and collations of this name, in all namespaces.
    pub fn others_named(&self, name: &str) -> impl Iterator<Item = &Object> {
        self.others.get(name).into_iter().flatten().filter_map(|oid| self.object(*oid))
    }

    pub fn functions_named(&self, name: &str) -> impl Iterator<Item = &Arc<Function>> {
        let stored =
            self.others_named(name).filter_map(|it| if let Object::Function(it) = it { Some(it) } else { None });
        SQL_FUNCTIONS.iter().filter(move |it| it.name == name).chain(stored)
    }

    /// Whether an extension is installed in this namespace.
    pub fn has_extension_in(&self, namespace: Oid) -> bool {
        let mut others = self.others.values().flatten().filter_map(|oid| self.object(*oid));
        others.any(|it| matches!(it, Object::Extension(it) if it.namespace == namespace))
    }

    pub fn extension(&self, name: &str) -> Option<&Arc<Extension>> {
        self.others_named(name).find_map(|it| if let Object::Extension(it) = it { Some(it) } else { None })
    }

    /// The foreign keys that refer to a table, each with its own table.
    pub fn references_to(&self, parent: Oid) -> impl Iterator<Item = (&Arc<Table>, &Constraint, &ForeignKey)> {
        let pairs = self.references.range((parent, 0)..=(parent, Oid::MAX));
        let children = pairs.filter_map(|(_, child)| self.table(*child));
        children
            .flat_map(|child| child.foreign_keys().map(move |(constraint, key)| (child, constraint, key)))
            .filter(move |(_, _, key)| key.parent == parent)
    }

    pub fn find_namespace(&self, name: &str) -> Option<&Arc<Namespace>> {
        self.namespace(*self.names.get(&0)?.get(name)?)
    }

    pub fn relation_in(&self, namespace: Oid, name: &str) -> Option<Relation<'_>> {
        self.relation(*self.names.get(&namespace)?.get(name)?)
    }

    pub fn enum_in(&self, namespace: Oid, name: &str) -> Option<&Arc<Enum>> {
        self.enum_type(*self.type_names.get(&namespace)?.get(name)?)
    }

    /// Looks a name up in its namespace, or along the search path if it has none.
    pub fn has_relation_named(&self, name: &str) -> bool {
        self.namespaces().any(|namespace| self.relation_in(namespace.oid, name).is_some())
    }

    /// Whether a view of this name calls stored functions, itself or through other views.
    pub fn has_view_with_code(&self, name: &str) -> bool {
        let named = self.namespaces().filter_map(|namespace| self.relation_in(namespace.oid, name));
        let mut read = named.flat_map(|relation| with_sources(self, relation.oid()));
        read.any(|oid| matches!(self.object(oid), Some(Object::View(it)) if it.query.objects.iter().any(|it| self.function(*it).is_some())))
    }

    pub fn find_relation(&self, path: &[String], namespace: Option<&str>, name: &str) -> Option<Relation<'_>> {
        self.search(path, namespace, |namespace| self.relation_in(namespace, name))
    }

    pub fn find_type(&self, path: &[String], namespace: Option<&str>, name: &str) -> Option<lc_sql_types::Type> {
        self.search(path, namespace, |namespace| self.type_in(namespace, name))
    }

    /// A session's temporary namespace is part of its `path`, under its real name.
    pub fn search<T>(&self, path: &[String], namespace: Option<&str>, find: impl Fn(Oid) -> Option<T>) -> Option<T> {
        let mut path = path.iter().filter_map(|name| self.find_namespace(name));
        match namespace {
            Some("pg_temp") => find(path.find(|namespace| namespace.temporary)?.oid),
            Some(name) => find(self.find_namespace(name)?.oid),
            None => path.find_map(|namespace| find(namespace.oid)),
        }
    }

    /// Adds, replaces or removes an object. The changes of a transaction can be applied in any order.
    fn set(&mut self, oid: Oid, object: Option<(Object, Bytes)>) {
        self.derived = Default::default();
        self.encoded.remove(&oid);
        if let Some(old) = self.objects.remove(&oid) {
            self.list(&old, false);
        }
        if let Some((new, encoded)) = object {
            self.encoded.insert(oid, encoded);
            self.list(&new, true);
            self.objects.insert(oid, new);
        }
    }

    /// Adds an object to the lookup tables, or removes it from them.
    fn list(&mut self, object: &Object, present: bool) {
        let header = object.header();
        let all = match object {
            Object::Regions(_) => return,
            Object::Function(_) | Object::Extension(_) | Object::Statistics(_) | Object::Collation(_) => {
                let oids = self.others.entry(header.name.as_str().into()).or_default();
                _ = if present { oids.insert(header.oid) } else { oids.remove(&header.oid) };
                if oids.is_empty() {
                    self.others.remove(&*header.name);
                }
                return;
            }
            Object::Enum(_) | Object::Domain(_) => &mut self.type_names,
            _ => &mut self.names,
        };
        let names = all.entry(header.namespace).or_default();
        let indexes = if let Object::Table(table) = object { &table.indexes[..] } else { &[] };
        for (name, oid) in indexes.iter().map(|index| (&*index.name, index.oid)).chain([(&*header.name, header.oid)]) {
            if present {
                names.insert(name.into(), oid);
            } else if names.get(name) == Some(&oid) {
                names.remove(name);
            }
        }
        if names.is_empty() {
            all.remove(&header.namespace);
        }
        let checks = if let Object::Domain(domain) = object { &domain.checks[..] } else { &[] };
        let members = object.triggers().iter().map(|it| it.oid).chain(object.policies().iter().map(|it| it.oid));
        for part in members.chain(checks.iter().map(|it| it.oid)) {
            _ = if present { self.parts.insert(part, header.oid) } else { self.parts.remove(&part) };
        }
        let Object::Table(table) = object else { return };
        let parts = indexes.iter().map(|index| index.oid).chain(table.constraints.iter().map(|it| it.oid));
        let references = table.foreign_keys().map(|(_, key)| (key.parent, table.oid));
        if present {
            self.parts.extend(parts.map(|part| (part, table.oid)));
            self.references.extend(references);
            self.parents.extend(table.parent().map(|parent| (parent, table.oid)));
        } else {
            parts.for_each(|part| _ = self.parts.remove(&part));
            references.for_each(|pair| _ = self.references.remove(&pair));
            table.parent().into_iter().for_each(|parent| _ = self.parents.remove(&(parent, table.oid)));
        }
    }
}

/// A relation and all that it reads: the sources of a view, and the partitions of a table.
pub(crate) fn with_sources(schema: &Schema, relation: Oid) -> BTreeSet<Oid> {
    let (mut found, mut pending) = (BTreeSet::new(), vec![relation]);
    while let Some(oid) = pending.pop() {
        match schema.object(oid) {
            _ if !found.insert(oid) => {}
            Some(Object::View(view)) => pending.extend(view.sources.iter().map(|source| source.relation)),
            Some(Object::Table(it)) if it.is_partitioned() => {
                pending.extend(schema.partitions_of(oid).map(|it| it.oid))
            }
            _ => {}
        }
    }
    found
}

pub(crate) fn is_temporary(schema: &Schema, namespace: Oid) -> bool {
    schema.namespace(namespace).is_some_and(|namespace| namespace.temporary)
}

/// The position of a column of the named relation.
pub(crate) fn find_column(relation: &str, columns: &[Column], name: &str) -> Result<usize> {
    let position = columns.iter().position(|column| column.name == name);
    position.ok_or_else(|| error!(UNDEFINED_COLUMN, "column \"{name}\" of relation \"{relation}\" does not exist"))
}

/// The longest prefix of at most `bytes` bytes.
pub(crate) fn clip(text: &str, bytes: usize) -> &str {
    &text[..text.floor_char_boundary(bytes)]
}
