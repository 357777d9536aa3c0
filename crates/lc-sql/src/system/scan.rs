//! Chooses the descriptors that a scan or lookup of a system table visits, and collects their rows.

use std::cell::OnceCell;
use std::collections::BTreeSet;
use std::mem;

use lc_sql_types::{Error, Result, Type, Value};

use super::{cluster, names, relations, source, types};
use crate::access::is_visible;
use crate::catalog::{RowSource, SystemTable, TABLES, table_named};
use crate::context::Context;
use crate::memory::Reservation;
use crate::schema::{Object, Oid, Relation, Schema, Table};
use crate::state::{OWNER_ROLE, UserInfo};

/// The function that makes a table's rows, and the things that it is called for.
#[derive(Clone, Copy, Debug)]
pub(super) enum Source {
    Relations(fn(&mut Rows, Relation) -> Result<()>, Keys),
    Tables(fn(&mut Rows, &Table) -> Result<()>, Keys),
    Objects(fn(&mut Rows, &Object) -> Result<()>, Keys),
    Types(fn(&mut Rows, Type) -> Result<()>, Keys),
    Other(fn(&mut Rows) -> Result<()>),
    /// The catalog of a kind of object that cannot be created, such as publications.
    Empty,
}

type Keys = &'static [(&'static str, Key)];

/// How a column's value leads to the descriptors that have rows with it.
#[derive(Clone, Copy, Debug)]
pub(super) enum Key {
    Oid,
    Name,
    /// The oid of an object, or of one of its indexes or constraints.
    Part,
    /// Like `Part`, or the oid of an array type, a default or a member of an extension.
    Dependent,
    /// The oid of the table that a foreign key refers to.
    Referenced,
}

impl Source {
    pub fn keys(self) -> Keys {
        match self {
            Source::Relations(_, keys)
            | Source::Tables(_, keys)
            | Source::Objects(_, keys)
            | Source::Types(_, keys) => keys,
            Source::Other(_) | Source::Empty => &[],
        }
    }
}

pub(super) struct Rows<'a> {
    pub cx: &'a Context<'a>,
    table: &'a SystemTable,
    key: Option<(usize, &'a Value)>,
    list: Vec<Vec<Value>>,
    memory: Reservation,
    roles: OnceCell<Vec<UserInfo>>,
}

impl<'a> Rows<'a> {
    pub fn push(&mut self, cells: &mut [(&str, Value)]) -> Result<()> {
        let mut cells = cells.iter_mut().peekable();
        let row = Vec::from_iter(self.table.columns.iter().zip(&self.table.blank).map(|((column, _), blank)| {
            cells.next_if(|(name, _)| name == column).map_or_else(|| blank.clone(), |(_, value)| mem::take(value))
        }));
        if let Some((name, _)) = cells.next() {
            return Err(Error::internal(format!("column {name} of {} is unknown or out of order", self.table.name)));
        }
        if self.key.is_none_or(|(column, value)| row[column] == *value) {
            self.memory.grow(row.iter().map(Value::memory_bytes).sum())?;
            self.list.push(row);
        }
        if self.list.len() % 256 == 255 { self.cx.check_interrupts() } else { Ok(()) }
    }

    /// The oid of a role, or 0 if it was deleted or is hidden from the session's user.
    pub fn role(&self, name: &str) -> Oid {
        let roles = self.roles.get_or_init(|| cluster::all_roles(self.cx));
        roles.iter().find(|role| role.name == name).map_or(0, |role| role.oid)
    }

    /// The oid of an object's owner. `pg_dump` fails unless it is in `pg_roles`, so a deleted or hidden role is
    /// replaced with the one that has an owner's rights.
    pub fn owner(&self, name: &str) -> Oid {
        match self.role(name) {
            0 => self.role(OWNER_ROLE),
            oid => oid,
        }
    }

    pub fn database(&self) -> &'a str {
        &self.cx.session.database.name
    }

    pub fn namespace(&self, oid: Oid) -> Option<&'a str> {
        names::namespace_name(&self.cx.schema, oid)
    }
}

impl RowSource for SystemTable {
    fn keys_of(table: &str) -> impl Iterator<Item = &'static str> {
        source(table).keys().iter().map(|(column, _)| *column)
    }

    fn estimated_rows(&self, schema: &Schema) -> usize {
        let objects = schema.objects().len() + TABLES.len();
        match source(self.name) {
            Source::Relations(..) if matches!(self.name, "pg_attribute" | "columns") => 10 * objects,
            Source::Relations(..) | Source::Tables(..) | Source::Objects(..) => 2 * objects,
            Source::Types(..) => 2 * Type::BUILT_IN.len(),
            Source::Other(_) => 10,
            Source::Empty => 0,
        }
    }
}

impl SystemTable {
    /// The column with the namespace of the relation whose name is in a key column.
    pub fn namespace_column(&self, key: usize) -> Option<usize> {
        let name = match self.columns[key].0 {
            "table_name" => "table_schema",
            "tablename" | "viewname" | "sequencename" => "schemaname",
            _ => return None,
        };
        self.columns.iter().position(|column| column.0 == name)
    }

    /// All rows, or those with a value in a column. With a value for its [`SystemTable::namespace_column`], the rows of
    /// users' other namespaces are left out.
    pub fn rows(&self, cx: &Context, key: Option<(usize, &Value)>, namespace: Option<&str>) -> Result<Vec<Vec<Value>>> {
        let (schema, source) = (&*cx.schema, source(self.name));
        let mut rows = Rows { cx, table: self, key, list: Vec::new(), memory: cx.reserve(), roles: OnceCell::new() };
        let oids = key.and_then(|(column, value)| {
            candidates(schema, source.keys()[self.keys.iter().position(|&key| key == column)?].1, value, namespace)
        });
        let objects = || select(&oids, |oid| schema.object(oid), schema.objects());
        let is_shown = |oid| self.namespace != "information_schema" || is_visible(cx, oid, None);
        match source {
            Source::Relations(make, _) => select(&oids, |oid| names::relation(schema, oid), all_relations(schema))
                .filter(|relation| is_shown(relation.oid()))
                .try_for_each(|relation| make(&mut rows, relation)),
            Source::Tables(make, _) => objects().try_for_each(|object| match object {
                Object::Table(table) if is_shown(table.oid) => make(&mut rows, table),
                _ => Ok(()),
            }),
            Source::Objects(make, _) => objects().try_for_each(|object| make(&mut rows, object)),
            Source::Types(make, _) => select(&oids, |oid| schema.type_with_oid(oid), types::all(schema))
                .try_for_each(|ty| make(&mut rows, ty))
                .and_then(|()| {
                    let is_found = oids.is_some() && !rows.list.is_empty();
                    if self.name == "pg_type" && !is_found { super::absent_types::describe(&mut rows) } else { Ok(()) }
                }),
            Source::Other(make) => make(&mut rows),
            Source::Empty => Ok(()),
        }?;
        Ok(rows.list)
    }
}

/// The things with these oids, or else all.
fn select<T>(
    oids: &Option<BTreeSet<Oid>>,
    find: impl Fn(Oid) -> Option<T>,
    all: impl Iterator<Item = T>,
) -> impl Iterator<Item = T> {
    oids.iter().flatten().copied().filter_map(find).chain(oids.is_none().then_some(all).into_iter().flatten())
}

/// None if the value does not narrow the scan.
fn candidates(schema: &Schema, key: Key, value: &Value, namespace: Option<&str>) -> Option<BTreeSet<Oid>> {
    let oid = if let Value::Int(oid) = value { *oid as Oid } else { 0 };
    Some(match key {
        _ if value.is_null() => BTreeSet::new(),
        Key::Oid => [oid].into(),
        Key::Part => [schema.owner_of_part(oid).unwrap_or(oid)].into(),
        Key::Dependent => {
            let extensions = super::EXTENSIONS.iter().filter_map(|it| schema.extension(it.0)).map(|it| it.oid);
            let others = relations::tables_of_default(schema, oid).chain(Type::definitions_of(oid)).chain(extensions);
            candidates(schema, Key::Part, value, None)?.into_iter().chain(others).collect()
        }
        Key::Referenced if oid == 0 => return None,
        Key::Referenced => schema.references_to(oid).map(|(child, ..)| child.oid).collect(),
        Key::Name => {
            let name = value.as_str().ok()?;
            let found = match namespace.map(|it| schema.find_namespace(it)) {
                Some(namespace) => Vec::from_iter(namespace.and_then(|it| schema.relation_in(it.oid, name))),
                None => schema.relations_named(name).collect(),
            };
            found.into_iter().map(Relation::oid).chain(table_named(name).map(|table| table.oid)).collect()
        }
    })
}

pub(super) fn all_relations(schema: &Schema) -> impl Iterator<Item = Relation<'_>> {
    let of_users = schema.objects().flat_map(|object| {
        let (relation, table) = match object {
            Object::Table(table) => (Some(Relation::Table(table)), Some(table)),
            Object::View(view) => (Some(Relation::View(view)), None),
            Object::Sequence(sequence) => (Some(Relation::Sequence(sequence)), None),
            Object::Composite(it) => (Some(Relation::Composite(it)), None),
            _ => (None, None),
        };
        let indexes =
            table.into_iter().flat_map(|table| table.indexes.iter().map(|index| Relation::Index(table, index)));
        relation.into_iter().chain(indexes)
    });
    of_users.chain(TABLES.iter().map(|table| Relation::View(&table.descriptor)))
}

pub(super) fn array<T: Into<Value>>(items: impl IntoIterator<Item = T>) -> Value {
    Value::array(items.into_iter().map(Into::into).collect())
}

/// An `int2vector` or `oidvector`.
pub(super) fn vector<T: Into<Value>>(items: impl IntoIterator<Item = T>) -> Value {
    Value::array_from(0, items.into_iter().map(Into::into).collect())
}
