//! The descriptors of a database's objects.
//!
//! Expressions are SQL text. Their columns are unqualified and have their current names; their types and
//! `regclass` literals are qualified. So they can be bound with any search path.

use std::sync::Arc;

use lc_sql_txn::{Partitions, StorageId};
use lc_sql_types::{Collation, EnumLabel, RuleSet, Terms, Type, Value};

use super::{
    Composite, Declared, Domain, Extension, Function, Locality, NamedCollation, PartitionOf, Partitioning, Regions,
    RowSecurity, Statistics, Trigger,
};

/// Identifies an object within its database. Never reused.
pub(crate) type Oid = u32;

/// `pg_attribute.attnum`: counts from 1, and is not reused after `DROP COLUMN`.
pub(crate) type ColumnId = u16;

/// The unit that is stored, cached and locked. Indexes and constraints are parts of their table.
#[derive(Clone, Debug)]
pub(crate) enum Object {
    Namespace(Arc<Namespace>),
    Table(Arc<Table>),
    View(Arc<View>),
    Sequence(Arc<Sequence>),
    Enum(Arc<Enum>),
    Regions(Arc<Regions>),
    Composite(Arc<Composite>),
    Domain(Arc<Domain>),
    Function(Arc<Function>),
    Extension(Arc<Extension>),
    Statistics(Arc<Statistics>),
    Collation(Arc<NamedCollation>),
}

/// The fields that all objects have. Each descriptor dereferences to its header.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Header {
    pub oid: Oid,
    /// 0 for a namespace.
    pub namespace: Oid,
    pub name: String,
    pub owner: String,
    /// Names the object in the ACL. It is random, because a restore can reuse an oid.
    pub grant_id: u64,
    pub comment: Option<String>,
    /// The key of the role that has all privileges on it, or 0. Somebody who creates it with rights to the whole database
    /// does not get them, and so loses the object together with these rights.
    pub owner_key: u64,
    /// Unix ms, or 0 if it was created below format level 15. A restore to an earlier time cannot bring it back.
    pub created_ms: u64,
}

impl Header {
    pub fn has_own_rights(&self) -> bool {
        self.owner_key != 0
    }
}

/// A schema in the sense of `CREATE SCHEMA`.
#[derive(Clone, Debug)]
pub(crate) struct Namespace {
    pub header: Header,
    /// True if it holds the temporary objects of a session.
    pub temporary: bool,
}

/// A table. A row is a slice of values in the order of `columns`.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Table {
    pub header: Header,
    pub storage: StorageId,
    /// In the order of their ids, without dropped columns.
    pub columns: Vec<Column>,
    pub last_column: ColumnId,
    pub indexes: Vec<Index>,
    pub constraints: Vec<Constraint>,
    /// Storage parameters such as `fillfactor=100`. They have no effect.
    pub options: Vec<String>,
    pub locality: Locality,
    /// Each of them has a map for `storage`, and one for each index.
    pub partitions: Partitions,
    /// The last rewrites of restricted rows, oldest first. A backup from before one has the rows in an earlier map.
    pub rewrites: Vec<std::sync::Arc<Rewrite>>,
    /// In the order of their names, in which they fire.
    pub triggers: Vec<Trigger>,
    /// After `DISABLE TRIGGER ALL`, its changes check no foreign keys and do not cascade.
    pub skips_foreign_keys: bool,
    pub security: RowSecurity,
    pub materialized: Option<Materialized>,
    pub partitioning: Option<Partitioning>,
    pub partition_of: Option<PartitionOf>,
}

/// What makes a table a materialized view.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Materialized {
    /// Only its query and its sources count. See [`Table::as_view`].
    pub view: Arc<View>,
    pub is_populated: bool,
}

/// How a table's rows were copied to a new map.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Rewrite {
    pub from: StorageId,
    pub before: Vec<Column>,
    pub after: Vec<Column>,
    /// Expressions over the old row.
    pub changes: Vec<(ColumnId, String)>,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Column {
    pub id: ColumnId,
    pub name: String,
    pub ty: Type,
    /// PostgreSQL's type modifier, or -1.
    pub typmod: i32,
    pub not_null: bool,
    pub default: ColumnDefault,
    /// The value of the rows that were stored before the column was added.
    pub missing: Value,
    /// `NOT VISIBLE`: `*` leaves it out, and so do `INSERT` and `COPY` without a list of columns.
    pub hidden: bool,
    pub comment: Option<String>,
    pub collation: Collation,
    /// The declared type, if that is a domain or an array of one. `ty` is then the type of its values.
    pub domain: Option<Type>,
}

/// The source of a value that a statement leaves out.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum ColumnDefault {
    Null,
    /// Needs an assignment cast to the column's type.
    Expression(Expression),
    Identity {
        sequence: Oid,
        always: bool,
    },
    /// Computed by the table's writer, whatever the row contains.
    Generated(Expression),
}

/// SQL text, with the things that it depends on.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Expression {
    pub sql: String,
    /// Columns of the table that the expression belongs to.
    pub columns: Vec<ColumnId>,
    /// Relations, types, functions and extensions.
    pub objects: Vec<Oid>,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Index {
    pub oid: Oid,
    pub name: String,
    pub storage: StorageId,
    pub keys: Vec<IndexKey>,
    pub include: Vec<ColumnId>,
    pub predicate: Option<Expression>,
    pub unique: bool,
    pub nulls_not_distinct: bool,
    /// A deferrable unique index can hold duplicates until its constraint is checked.
    pub deferrable: bool,
    pub method: Method,
    /// For an exclusion constraint, the operator of each key.
    pub exclusion: Vec<String>,
    pub options: Vec<String>,
    pub comment: Option<String>,
    /// The name and version of each rule set with which the entries were computed.
    pub versions: Vec<(String, String)>,
    /// It has no entries, and nobody reads or maintains it until it is rebuilt.
    pub is_invalid: bool,
    pub phase: IndexPhase,
}

/// The access method that an index names. How it is stored depends only on [`IndexKey::terms`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Method {
    #[default]
    BTree,
    Hash,
    Gin,
    Gist,
    SpGist,
    Brin,
}

/// What statements do with an index. `ddl/online_index.rs` moves it from one phase to the next.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum IndexPhase {
    /// Writers only remove its entries.
    DeleteOnly,
    /// Writers also add them, but older rows may have none.
    WriteOnly,
    #[default]
    Ready,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct IndexKey {
    pub source: KeySource,
    pub ty: Type,
    pub descending: bool,
    pub nulls_first: bool,
    /// An operator class other than the default.
    pub class: Option<String>,
    /// The collation that the key names or inherits, and whether it names one that it would not inherit.
    pub collation: Collation,
    pub names_collation: bool,
    /// The order of the entries, where the default means bytes. So they do not depend on the database's description.
    pub order: Collation,
    /// Set in all keys of an inverted index, which has an entry for each term of each key.
    pub terms: Option<Terms>,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum KeySource {
    Column(ColumnId),
    Expression(Expression),
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Constraint {
    pub oid: Oid,
    pub name: String,
    pub kind: ConstraintKind,
    pub deferrable: bool,
    pub initially_deferred: bool,
    /// False after `NOT VALID`.
    pub validated: bool,
    pub comment: Option<String>,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum ConstraintKind {
    Check(Expression),
    PrimaryKey { index: Oid },
    Unique { index: Oid },
    Exclusion { index: Oid },
    ForeignKey(ForeignKey),
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct ForeignKey {
    pub columns: Vec<ColumnId>,
    pub parent: Oid,
    pub parent_columns: Vec<ColumnId>,
    /// The parent's unique index on `parent_columns`, which may have them in another order.
    pub parent_index: Oid,
    pub match_full: bool,
    pub on_update: Action,
    pub on_delete: Action,
}

/// The effect on child rows when their parent's key goes away.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Action {
    /// `NO ACTION`.
    Check,
    Restrict,
    Cascade,
    SetNull,
    SetDefault,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct View {
    pub header: Header,
    /// Replaces the names of the query's output.
    pub columns: Vec<Column>,
    /// Names relations by their current, qualified names, but columns as in `sources`.
    pub query: Expression,
    pub sources: Vec<SourceColumn>,
    /// `check_option`, `security_barrier` and `security_invoker`, each with its value after `=`.
    pub options: Vec<String>,
    pub triggers: Vec<Trigger>,
}

/// A column of a table or view, as it was when a view that reads that relation was created.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct SourceColumn {
    pub relation: Oid,
    pub id: ColumnId,
    pub name: String,
    /// True if the view depends on the column.
    pub used: bool,
}

#[derive(Clone, Debug)]
pub(crate) struct Sequence {
    pub header: Header,
    /// Holds the current value. `ALTER SEQUENCE` takes new storage, which makes it transactional.
    pub storage: StorageId,
    pub ty: Type,
    pub start: i64,
    pub increment: i64,
    pub min: i64,
    pub max: i64,
    pub cache: i64,
    pub cycle: bool,
    /// The table and column with which the sequence is dropped.
    pub owned_by: Option<(Oid, ColumnId)>,
}

/// An enum type. Its array type has the next oid.
#[derive(Clone, Debug)]
pub(crate) struct Enum {
    pub header: Header,
    /// In sort order.
    pub labels: Arc<[EnumLabel]>,
    /// The oid of each label.
    pub label_oids: Vec<Oid>,
}

macro_rules! objects {
    ($($kind:ident $descriptor:ident),*) => {
        $(impl std::ops::Deref for $descriptor {
            type Target = Header;

            fn deref(&self) -> &Header {
                &self.header
            }
        }

        impl From<$descriptor> for Object {
            fn from(descriptor: $descriptor) -> Self {
                Self::$kind(Arc::new(descriptor))
            }
        })*

        impl Object {
            pub fn header(&self) -> &Header {
                match self {
                    $(Self::$kind(descriptor) => &descriptor.header,)*
                }
            }

            pub fn header_mut(&mut self) -> &mut Header {
                match self {
                    $(Self::$kind(descriptor) => &mut Arc::make_mut(descriptor).header,)*
                }
            }
        }
    };
}
objects! {
    Namespace Namespace, Table Table, View View, Sequence Sequence, Enum Enum, Regions Regions, Composite Composite,
    Domain Domain, Function Function, Extension Extension, Statistics Statistics, Collation NamedCollation
}

impl Object {
    /// The columns of a table, view or composite type, or the `VALUE` of a domain.
    pub fn columns(&self) -> &[Column] {
        match self {
            Self::Table(table) => &table.columns,
            Self::View(view) => &view.columns,
            Self::Composite(it) => &it.columns,
            Self::Domain(it) => std::slice::from_ref(&it.value),
            _ => &[],
        }
    }

    pub fn constraints(&self) -> &[Constraint] {
        match self {
            Self::Table(table) => &table.constraints,
            Self::Domain(domain) => &domain.checks,
            _ => &[],
        }
    }

    pub fn columns_mut(&mut self) -> &mut [Column] {
        match self {
            Self::Table(table) => &mut Arc::make_mut(table).columns,
            Self::View(view) => &mut Arc::make_mut(view).columns,
            Self::Composite(it) => &mut Arc::make_mut(it).columns,
            Self::Domain(it) => std::slice::from_mut(&mut Arc::make_mut(it).value),
            _ => &mut [],
        }
    }
}

impl Table {
    /// A table without storage, over whose rows expressions can be bound and triggers can fire.
    pub fn of_columns(header: &Header, columns: &[Column]) -> Table {
        Table {
            header: header.clone(),
            storage: StorageId(0),
            columns: columns.to_vec(),
            last_column: columns.last().map_or(0, |column| column.id),
            indexes: Vec::new(),
            constraints: Vec::new(),
            options: Vec::new(),
            locality: Locality::Primary,
            partitions: Partitions::NONE,
            rewrites: Vec::new(),
            triggers: Vec::new(),
            skips_foreign_keys: false,
            security: RowSecurity::default(),
            materialized: None,
            partitioning: None,
            partition_of: None,
        }
    }

    /// The view whose rows a materialized view stores.
    pub fn as_view(&self) -> Option<Arc<View>> {
        let view = &self.materialized.as_ref()?.view;
        Some(Arc::new(View { header: self.header.clone(), columns: self.columns.clone(), ..View::clone(view) }))
    }

    /// The position in a row of the column with this name.
    pub fn find_column(&self, name: &str) -> Option<usize> {
        self.columns.iter().position(|column| column.name == name)
    }

    /// The position in a row of a column that the table has.
    pub fn position(&self, id: ColumnId) -> usize {
        self.columns.partition_point(|column| column.id < id)
    }

    /// A column that the table has.
    pub fn column(&self, id: ColumnId) -> &Column {
        &self.columns[self.position(id)]
    }

    pub fn index(&self, oid: Oid) -> Option<&Index> {
        self.indexes.iter().find(|index| index.oid == oid)
    }

    pub fn primary_key(&self) -> Option<&Index> {
        let key = self.constraints.iter().find(|it| matches!(it.kind, ConstraintKind::PrimaryKey { .. }))?;
        self.index(key.index()?)
    }

    /// The constraint that an index implements.
    pub fn constraint_of(&self, index: Oid) -> Option<&Constraint> {
        self.constraints.iter().find(|constraint| constraint.index() == Some(index))
    }

    pub fn find_constraint(&self, name: &str) -> Option<&Constraint> {
        self.constraints.iter().find(|constraint| constraint.name == name)
    }

    /// The storage of the rows and of each index.
    pub fn storages_mut(&mut self) -> impl Iterator<Item = &mut StorageId> {
        [&mut self.storage].into_iter().chain(self.indexes.iter_mut().map(|index| &mut index.storage))
    }

    pub fn foreign_keys(&self) -> impl Iterator<Item = (&Constraint, &ForeignKey)> {
        self.constraints.iter().filter_map(|constraint| match &constraint.kind {
            ConstraintKind::ForeignKey(key) => Some((constraint, key)),
            _ => None,
        })
    }
}

impl Column {
    /// A nullable column without a default.
    pub fn new(id: ColumnId, name: &str, ty: Type, typmod: i32) -> Self {
        let name = name.to_owned();
        Self {
            id,
            name,
            ty,
            typmod,
            not_null: false,
            default: ColumnDefault::Null,
            missing: Value::Null,
            hidden: false,
            comment: None,
            collation: Collation::DEFAULT,
            domain: None,
        }
    }

    pub fn declared(&self) -> Declared {
        Declared { ty: self.ty, typmod: self.typmod, domain: self.domain }
    }

    pub fn declare(&mut self, Declared { ty, typmod, domain }: Declared) {
        (self.ty, self.typmod, self.domain) = (ty, typmod, domain);
    }

    /// The default or generation expression.
    pub fn expression(&self) -> Option<&Expression> {
        match &self.default {
            ColumnDefault::Expression(expression) | ColumnDefault::Generated(expression) => Some(expression),
            ColumnDefault::Null | ColumnDefault::Identity { .. } => None,
        }
    }

    /// The text that computes the default, identity or generated value.
    pub fn default_sql(&self) -> Option<String> {
        match &self.default {
            ColumnDefault::Identity { sequence, .. } => Some(format!("nextval('{sequence}')")),
            _ => self.expression().map(|expression| expression.sql.clone()),
        }
    }

    pub fn has_random_default(&self) -> bool {
        let is_random = |sql: &str| sql.strip_prefix("pg_catalog.").unwrap_or(sql) == "gen_random_uuid()";
        matches!(&self.default, ColumnDefault::Expression(default) if is_random(&default.sql))
    }

    pub fn is_generated(&self) -> bool {
        matches!(self.default, ColumnDefault::Generated(_))
    }
}

impl Index {
    pub fn is_ready(&self) -> bool {
        self.phase == IndexPhase::Ready
    }

    pub fn is_inverted(&self) -> bool {
        self.keys[0].terms.is_some()
    }

    /// The positions of the keys, as an entry has them. Those that an exclusion constraint compares by `=` come first.
    pub fn stored_order(&self) -> impl Iterator<Item = usize> {
        let group = move |is_first| {
            (0..self.keys.len()).filter(move |at| self.exclusion.get(*at).is_none_or(|it| it == "=") == is_first)
        };
        group(true).chain(group(false))
    }

    /// Whether its entries are in the order of its keys.
    pub fn is_ordered(&self) -> bool {
        !self.is_inverted() && (self.exclusion.is_empty() || self.stored_order().is_sorted())
    }

    /// Whether it constrains its table.
    pub fn is_constraining(&self) -> bool {
        self.unique || !self.exclusion.is_empty()
    }

    /// False if it is invalid, or records other rules than this node's. Only its bound expressions tell whether it
    /// depends on rules that it does not record, but those do not affect keys that are plain columns.
    pub fn has_current_entries(&self) -> bool {
        let is_current = |(name, version): &(String, String)| {
            RuleSet::ALL.iter().any(|rules| rules.name() == name && rules.version() == *version)
        };
        !self.is_invalid && self.versions.iter().all(is_current)
    }

    /// The expressions of the keys, and the predicate.
    pub fn expressions(&self) -> impl Iterator<Item = &Expression> {
        let keys = self.keys.iter().filter_map(|key| match &key.source {
            KeySource::Column(_) => None,
            KeySource::Expression(expression) => Some(expression),
        });
        keys.chain(&self.predicate)
    }

    /// Every column that the index depends on, possibly several times.
    pub fn columns(&self) -> impl Iterator<Item = ColumnId> {
        let others = self.expressions().flat_map(|expression| &expression.columns).chain(&self.include);
        self.keys.iter().filter_map(IndexKey::column).chain(others.copied())
    }
}

impl Constraint {
    /// The index of a primary key, or of a unique or exclusion constraint.
    pub fn index(&self) -> Option<Oid> {
        match self.kind {
            ConstraintKind::PrimaryKey { index }
            | ConstraintKind::Unique { index }
            | ConstraintKind::Exclusion { index } => Some(index),
            _ => None,
        }
    }
}

impl IndexKey {
    pub fn column(&self) -> Option<ColumnId> {
        match self.source {
            KeySource::Column(id) => Some(id),
            KeySource::Expression(_) => None,
        }
    }
}

impl View {
    pub fn option(&self, name: &str) -> Option<&str> {
        self.options.iter().find_map(|option| option.strip_prefix(name)?.strip_prefix('='))
    }

    pub fn has_option(&self, name: &str) -> bool {
        self.option(name).and_then(lc_sql_types::parse_bool) == Some(true)
    }

    /// The name by which the query knows a column of a table or view. None if the column was added later, and is
    /// therefore invisible to the query, also to `*`.
    pub fn source_name(&self, relation: Oid, id: ColumnId) -> Option<&str> {
        self.sources.iter().find(|source| source.relation == relation && source.id == id).map(|source| &*source.name)
    }
}
