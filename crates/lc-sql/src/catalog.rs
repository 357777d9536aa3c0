//! The names and columns of the tables in `pg_catalog` and `information_schema`. `system` makes their rows.

pub(crate) mod absent_types;
mod views;

use std::sync::{Arc, LazyLock};

use lc_sql_types::{Type, Value};

use crate::schema::{Column, Expression, Header, Oid, PG_CATALOG, SYSTEM_OWNER, Schema, View};

pub(crate) const NAMESPACES: [(Oid, &str); 2] = [(PG_CATALOG, "pg_catalog"), (13207, "information_schema")];

/// A table or view of `pg_catalog` or `information_schema`.
#[derive(Debug)]
pub(crate) struct SystemTable {
    pub oid: Oid,
    pub name: &'static str,
    /// Those of a table end with the hidden `tableoid`.
    pub columns: Vec<(&'static str, Type)>,
    /// The positions of the columns with a fast lookup, the most selective first.
    pub keys: Vec<usize>,
    pub namespace: &'static str,
    pub is_view: bool,
    /// Lets the catalog describe itself with the code that describes users' relations.
    pub descriptor: Arc<View>,
    /// The values of the columns that `row!` leaves out.
    pub blank: Vec<Value>,
}

/// What the binder and the planner must know of the code that makes the rows. `system/scan.rs` implements it.
pub(crate) trait RowSource {
    /// The columns with a fast lookup, the most selective first.
    fn keys_of(table: &str) -> impl Iterator<Item = &'static str>;
    fn estimated_rows(&self, schema: &Schema) -> usize;
}

/// In the order of their names, which are unique across both namespaces.
pub(crate) static TABLES: LazyLock<Vec<SystemTable>> = LazyLock::new(|| {
    let declarations = include_str!("catalog/columns.txt").split("\n\n").skip(1);
    let mut tables = Vec::from_iter(declarations.map(|text| SystemTable::declare(text).expect("columns.txt is valid")));
    tables.sort_by_key(|table| table.name);
    tables
});

pub(crate) fn table(namespace: &str, name: &str) -> Option<&'static SystemTable> {
    table_named(name).filter(|table| table.namespace == namespace)
}

pub(crate) fn table_named(name: &str) -> Option<&'static SystemTable> {
    TABLES.binary_search_by_key(&name, |table| table.name).ok().map(|position| &TABLES[position])
}

impl SystemTable {
    /// The view whose query returns the rows, unless a [`RowSource`] makes them.
    pub fn view(&self) -> Option<&Arc<View>> {
        Some(&self.descriptor).filter(|it| !it.query.sql.is_empty())
    }

    pub fn described_columns(&self) -> &[Column] {
        &self.descriptor.columns
    }

    fn declare(text: &'static str) -> Option<SystemTable> {
        let mut words = text.split_whitespace();
        let (namespace, name, oid) = (words.next()?, words.next()?, words.next()?.parse::<Oid>().ok()?);
        let is_view = words.next()? == "view";
        let (mut columns, mut described, mut blank) = (Vec::new(), Vec::new(), Vec::new());
        for (word, id) in words.zip(1..) {
            let (name, ty) = word.trim_end_matches('?').split_once(':')?;
            let (ty, not_null) = (Type::from_name(ty)?, !is_view && !word.ends_with('?'));
            columns.push((name, ty));
            described.push(Column { not_null, ..Column::new(id, name, ty, -1) });
            blank.push(if not_null { zero(ty) } else { Value::Null });
        }
        if !is_view {
            columns.push(("tableoid", Type::OID));
            blank.push(Value::from(oid));
        }
        let keys = SystemTable::keys_of(name).map(|key| columns.iter().position(|(name, _)| *name == key));
        let keys = keys.collect::<Option<_>>()?;
        let header =
            Header::without_grants(oid, NAMESPACES.iter().find(|(_, name)| *name == namespace)?.0, name, SYSTEM_OWNER);
        let query = Expression {
            sql: views::query_of(name, &columns).unwrap_or_default(),
            columns: Vec::new(),
            objects: Vec::new(),
        };
        let descriptor = Arc::new(View {
            header,
            columns: described,
            query,
            sources: Vec::new(),
            options: Vec::new(),
            triggers: Vec::new(),
        });
        Some(SystemTable { oid, name, columns, keys, namespace, is_view, descriptor, blank })
    }
}

fn zero(ty: Type) -> Value {
    match ty.category() {
        _ if ty == Type::FLOAT4 => Value::Float(0.0),
        'A' => Value::array(Vec::new()),
        'B' => Value::Bool(false),
        'S' | 'Z' => Value::text(""),
        _ => Value::Int(0),
    }
}
