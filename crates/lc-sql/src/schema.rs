//! The objects of a database: their descriptors, and lookups by oid and by name.

mod bounds;
mod cache;
mod cluster;
mod code;
mod descriptor;
pub(crate) mod encoding;
mod feed;
mod invalid;
mod lookups;
pub(crate) mod operator_class;
mod partitioning;
mod regions;
mod sql_functions;
mod types;
mod uses;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use lc_sql_txn::Partition;
use lc_sql_types::{Fields, Result, error};
use parking_lot::RwLock;
use rpds::RedBlackTreeMapSync;

use crate::opaque::Opaque;
use lookups::{Group, Lookups};

pub(crate) const PG_CATALOG: Oid = 11;
/// The owner of the built-in objects.
pub(crate) const SYSTEM_OWNER: &str = "default";

pub(crate) use bounds::{Bounds, KeyTest, Pruning};
pub use cache::SchemaCache;
pub(crate) use cache::{SchemaReader, written_since};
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
/// Begins the name of each temporary namespace.
pub(crate) const TEMPORARY_PREFIX: &str = "pg_temp_";

/// One version of a database's objects. It does not contain `pg_catalog` and `information_schema`.
///
/// Versions share their maps and their unchanged descriptors. So a clone is cheap, and `Arc::ptr_eq` tells whether a
/// descriptor has changed.
#[derive(Clone, Default)]
pub(crate) struct Schema {
    /// Each with its stored form, which shows the changed ones without decoding.
    objects: RedBlackTreeMapSync<Oid, (Object, Bytes)>,
    lookups: Lookups,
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

    /// The tables that have maps in a partition of the database.
    pub fn tables_in(&self, partition: Partition) -> impl Iterator<Item = &Arc<Table>> {
        self.tables_of(Group::StoredIn(partition))
    }

    /// In the order of their oids. A statement that concerns only some objects uses a lookup instead.
    pub fn objects(&self) -> impl DoubleEndedIterator<Item = &Object> + ExactSizeIterator {
        self.objects.values().map(|(object, _)| object)
    }

    pub fn object(&self, oid: Oid) -> Option<&Object> {
        self.objects.get(&oid).map(|(object, _)| object)
    }

    fn members(&self, group: Group) -> impl Iterator<Item = &Object> {
        self.lookups.members(group).filter_map(|oid| self.object(oid))
    }

    fn tables_of(&self, group: Group) -> impl Iterator<Item = &Arc<Table>> {
        self.lookups.members(group).filter_map(|oid| self.table(oid))
    }

    pub fn namespaces(&self) -> impl Iterator<Item = &Arc<Namespace>> {
        self.lookups.namespaces("").filter_map(|oid| self.namespace(oid))
    }

    pub fn temporary_namespaces(&self) -> impl Iterator<Item = &Arc<Namespace>> {
        self.lookups.namespaces(TEMPORARY_PREFIX).filter_map(|oid| self.namespace(oid)).filter(|it| it.temporary)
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
        match self.object(self.owner_of_part(oid).unwrap_or(oid))? {
            Object::Table(table) if table.oid == oid => Some(Relation::Table(table)),
            Object::Table(table) => Some(Relation::Index(table, table.index(oid)?)),
            Object::View(view) => (view.oid == oid).then_some(Relation::View(view)),
            Object::Composite(composite) => Some(Relation::Composite(composite)),
            Object::Sequence(sequence) => Some(Relation::Sequence(sequence)),
            _ => None,
        }
    }

    pub fn constraint(&self, oid: Oid) -> Option<(&Arc<Table>, &Constraint)> {
        let table = self.table(self.owner_of_part(oid)?)?;
        Some((table, table.constraints.iter().find(|constraint| constraint.oid == oid)?))
    }

    pub fn trigger(&self, oid: Oid) -> Option<(&Object, &Trigger)> {
        let object = self.object(self.owner_of_part(oid)?)?;
        Some((object, object.triggers().iter().find(|trigger| trigger.oid == oid)?))
    }

    /// The table or view that has an index, constraint, trigger or policy.
    pub fn owner_of_part(&self, oid: Oid) -> Option<Oid> {
        self.lookups.owner_of_part(oid)
    }

    /// The objects in a namespace that have a constraint, or a constraint trigger, of this name.
    pub fn with_constraint(&self, namespace: Oid, name: &str) -> impl Iterator<Item = &Object> {
        self.members(Group::WithConstraint(namespace, name.into()))
    }

    /// The stored functions, aggregates and procedures.
    pub fn functions(&self) -> impl Iterator<Item = &Arc<Function>> {
        self.lookups.members(Group::Functions).filter_map(|oid| self.function(oid))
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
        self.members(Group::OthersNamed(name.into()))
    }

    pub fn functions_named(&self, name: &str) -> impl Iterator<Item = &Arc<Function>> {
        let stored =
            self.others_named(name).filter_map(|it| if let Object::Function(it) = it { Some(it) } else { None });
        SQL_FUNCTIONS.iter().filter(move |it| it.name == name).chain(stored)
    }

    /// Whether an extension is installed in this namespace.
    pub fn has_extension_in(&self, namespace: Oid) -> bool {
        self.members(Group::ExtensionsIn(namespace)).next().is_some()
    }

    pub fn extension(&self, name: &str) -> Option<&Arc<Extension>> {
        self.others_named(name).find_map(|it| if let Object::Extension(it) = it { Some(it) } else { None })
    }

    /// The foreign keys that refer to a table, each with its own table.
    pub fn references_to(&self, parent: Oid) -> impl Iterator<Item = (&Arc<Table>, &Constraint, &ForeignKey)> {
        self.tables_of(Group::Referencing(parent))
            .flat_map(|child| child.foreign_keys().map(move |(constraint, key)| (child, constraint, key)))
            .filter(move |(_, _, key)| key.parent == parent)
    }

    pub fn find_namespace(&self, name: &str) -> Option<&Arc<Namespace>> {
        self.namespace(self.lookups.namespace(name)?)
    }

    pub fn relation_in(&self, namespace: Oid, name: &str) -> Option<Relation<'_>> {
        self.relation(self.lookups.relation(namespace, name)?)
    }

    pub fn enum_in(&self, namespace: Oid, name: &str) -> Option<&Arc<Enum>> {
        self.enum_type(self.lookups.user_type(namespace, name)?)
    }

    /// The relations of this name, in all namespaces.
    pub fn relations_named(&self, name: &str) -> impl Iterator<Item = Relation<'_>> {
        self.lookups.relations_named(name).filter_map(|oid| self.relation(oid))
    }

    pub fn has_relation_named(&self, name: &str) -> bool {
        self.relations_named(name).next().is_some()
    }

    /// Whether a view of this name calls stored functions, itself or through other views.
    pub fn has_view_with_code(&self, name: &str) -> bool {
        let mut read = self.relations_named(name).flat_map(|relation| with_sources(self, relation.oid()));
        read.any(|oid| matches!(self.object(oid), Some(Object::View(it)) if it.query.objects.iter().any(|it| self.function(*it).is_some())))
    }

    /// Looks a name up in its namespace, or along the search path if it has none.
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
        let old = self.objects.get(&oid).map(|(old, _)| old);
        self.lookups.replace(oid, old, object.as_ref().map(|(new, _)| new));
        match object {
            Some(new) => self.objects.insert_mut(oid, new),
            None => _ = self.objects.remove_mut(&oid),
        }
    }

    /// The stored form of an object.
    fn encoded(&self, oid: Oid) -> Option<&Bytes> {
        self.objects.get(&oid).map(|(_, encoded)| encoded)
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
