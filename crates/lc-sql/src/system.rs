//! `pg_catalog` and `information_schema`.
//!
//! Rows are not stored. Each scan computes them from the statement's schema, so DDL has nothing to maintain and a
//! transaction sees its own changes. A lookup by oid or name visits only the descriptors that can match.

/// Adds a row with the given columns, in the table's order. The others are NULL or, if they cannot be, zero.
macro_rules! row {
    ($rows:ident; $($column:ident: $value:expr),+ $(,)?) => {{
        let cells = &mut [$((stringify!($column).trim_start_matches("r#"), lc_sql_types::Value::from($value))),+];
        $rows.push(cells)?
    }};
}

/// Each line has a name, the argument types of each overload, the result type and the body.
macro_rules! routines {
    ($ty:ident) => { Type::$ty };
    ([$ty:ident]) => { Type::$ty.array() };
    ($($name:ident $(($($arg:ident),*))|+ -> $result:tt = $body:expr;)+ ..$others:expr) => {
        &[$($(Routine::new(stringify!($name), &[$(Type::$arg),*], routines!($result), $body),)+)+ $others]
    };
}

mod absent_types;
mod acl;
mod built_in;
mod cluster;
mod definition;
mod deparse;
mod dependencies;
mod extensions;
mod functions;
mod information_schema;
mod members;
mod names;
mod partitioning;
mod privileges;
mod regions;
mod relations;
mod routines;
mod scan;
mod sizes;
mod statements;
mod statistics;
mod texts;
mod types;
mod unused;
mod views;

use std::sync::{Arc, LazyLock};

use lc_sql_types::{Type, Value};

use crate::schema::{Column, Expression, Header, Oid, PG_CATALOG, SYSTEM_OWNER, View};
pub(crate) use absent_types::absent_type;
pub(crate) use extensions::{EXTENSIONS, PLPGSQL};
pub(crate) use functions::{NAME_BYTE, ROUTINES};
pub(crate) use names::namespace_name;
pub(crate) use names::{reg_input, reg_output};
use scan::{Key, Source};
pub(crate) use texts::ROUTINES as TEXT_ROUTINES;
pub(crate) use unused::ROUTINES as UNUSED_ROUTINES;

const NAMESPACES: [(Oid, &str); 2] = [(PG_CATALOG, "pg_catalog"), (13207, "information_schema")];

/// A table or view of `pg_catalog` or `information_schema`.
#[derive(Debug)]
pub(crate) struct SystemTable {
    pub oid: Oid,
    pub name: &'static str,
    /// Those of a table end with the hidden `tableoid`.
    pub columns: Vec<(&'static str, Type)>,
    /// The positions of the columns with a fast lookup, the most selective first.
    pub keys: Vec<usize>,
    namespace: &'static str,
    is_view: bool,
    /// Lets the catalog describe itself with the code that describes users' relations.
    descriptor: Arc<View>,
    /// The values of the columns that `row!` leaves out.
    blank: Vec<Value>,
    source: Source,
}

/// In the order of their names, which are unique across both namespaces.
static TABLES: LazyLock<Vec<SystemTable>> = LazyLock::new(|| {
    let declarations = include_str!("system/columns.txt").split("\n\n").skip(1);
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
    /// The view whose query returns the rows, unless a [`Source`] makes them.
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
        let source = source(name);
        let keys = source.keys().iter().map(|(key, _)| columns.iter().position(|(name, _)| name == key));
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
        Some(SystemTable { oid, name, columns, keys, namespace, is_view, descriptor, blank, source })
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

fn source(table: &str) -> Source {
    use Key::{Name, Oid, Part, Referenced};
    use Source::{Other, Relations, Tables, Types};

    const OF_TABLE: &[(&str, Key)] = &[("relid", Oid), ("relname", Name)];
    match table {
        "pg_class" => Relations(relations::class, &[("oid", Oid), ("relname", Name)]),
        "pg_attribute" => Relations(relations::attributes, &[("attrelid", Oid)]),
        "pg_attrdef" => Tables(relations::defaults, &[("adrelid", Oid)]),
        "pg_index" => Tables(relations::index, &[("indexrelid", Part), ("indrelid", Oid)]),
        "pg_constraint" => {
            Source::Objects(relations::constraints, &[("oid", Part), ("conrelid", Oid), ("confrelid", Referenced)])
        }
        "pg_inherits" => Relations(partitioning::inherits, &[("inhrelid", Oid)]),
        "pg_partitioned_table" => Tables(partitioning::partitioned_table, &[("partrelid", Oid)]),
        "pg_sequence" => Relations(relations::sequence, &[("seqrelid", Oid)]),
        "pg_rewrite" => Relations(relations::rule, &[("ev_class", Oid)]),
        "pg_depend" => Source::Objects(dependencies::of_object, &[("objid", Key::Dependent)]),
        "pg_description" => Source::Objects(relations::comments, &[("objoid", Part)]),
        "pg_tables" => Relations(relations::table_summary, &[("tablename", Name)]),
        "pg_views" => Relations(relations::view_summary, &[("viewname", Name)]),
        "pg_indexes" => Tables(relations::index_summary, &[("tablename", Name)]),
        "pg_matviews" => Tables(relations::materialized_summary, &[]),
        "pg_ts_config" => Other(built_in::search_configurations),
        "pg_ts_dict" => Other(built_in::search_dictionaries),
        "pg_sequences" => Relations(relations::sequence_summary, &[("sequencename", Name)]),
        "pg_stat_user_tables" | "pg_stat_all_tables" => Tables(statistics::table, OF_TABLE),
        "pg_statio_user_tables" | "pg_statio_all_tables" => Tables(statistics::table_io, OF_TABLE),
        "pg_stat_user_indexes" | "pg_stat_all_indexes" => Tables(statistics::indexes, OF_TABLE),
        "pg_statio_user_indexes" | "pg_statio_all_indexes" => Tables(statistics::indexes, OF_TABLE),
        "pg_stats" => Tables(statistics::columns, &[("tablename", Name)]),
        "pg_stat_database" => Other(statistics::databases),
        "pg_trigger" => Source::Objects(members::triggers, &[("tgrelid", Oid)]),
        "pg_policy" => Tables(members::policies, &[("polrelid", Oid)]),
        "pg_policies" => Tables(members::policy_summary, &[("tablename", Name)]),
        "pg_aggregate" => Other(routines::aggregates),
        "pg_extension" => Other(extensions::installed),
        "pg_available_extensions" => Other(extensions::available),
        "pg_available_extension_versions" => Other(extensions::versions),
        "pg_namespace" => Other(relations::namespaces),
        "pg_type" => Types(types::describe, &[("oid", Oid)]),
        "pg_enum" => Types(types::labels, &[("enumtypid", Oid)]),
        "pg_cast" => Other(types::casts),
        "pg_default_acl" => Other(privileges::default_privileges),
        "pg_collation" => Other(types::collations),
        "pg_am" => Other(built_in::access_methods),
        "pg_language" => Other(built_in::languages),
        "pg_opclass" => Other(built_in::operator_classes),
        "pg_operator" => Other(built_in::operators),
        "pg_proc" => Other(routines::procedures),
        "pg_tablespace" => Other(built_in::tablespaces),
        "pg_timezone_names" => Other(built_in::time_zones),
        "pg_auth_members" => Other(privileges::members),
        "pg_database" => Other(cluster::databases),
        "pg_db_role_setting" => Other(cluster::database_settings),
        "pg_locks" => Other(cluster::locks),
        "pg_prepared_statements" => Other(cluster::prepared_statements),
        "pg_roles" => Other(cluster::roles),
        "pg_settings" => Other(cluster::settings),
        "pg_stat_activity" => Other(cluster::activity),
        "pg_stat_progress_copy" => Other(cluster::copy_progress),
        "pg_stat_progress_create_index" => Other(cluster::index_progress),
        "pg_stat_statements" => Other(statements::statistics),
        "pg_user" => Other(cluster::users),
        "pg_cursors" => Other(cluster::cursors),
        "pg_range" => Other(types::ranges),
        "pg_timezone_abbrevs" => Other(built_in::zone_abbreviations),
        _ => own_source(table),
    }
}

fn own_source(table: &str) -> Source {
    match table {
        "lightcone_database" => Source::Other(regions::database),
        "lightcone_regions" => Source::Other(regions::regions),
        "lightcone_super_regions" => Source::Other(regions::super_regions),
        "lightcone_tables" => Source::Relations(regions::table, &[("table_name", Key::Name)]),
        _ => standard_source(table),
    }
}

fn standard_source(table: &str) -> Source {
    use Key::Name;
    use Source::{Other, Relations, Tables};
    use information_schema as standard;
    const TABLE_NAME: &[(&str, Key)] = &[("table_name", Name)];
    match table {
        "domains" => Source::Objects(standard::domain, &[]),
        "parameters" => Other(routines::parameters),
        "triggers" => Source::Objects(members::standard_triggers, &[("event_object_table", Name)]),
        "check_constraints" => Tables(standard::checks, &[]),
        "columns" => Relations(standard::columns, TABLE_NAME),
        "constraint_column_usage" => Tables(standard::constraint_columns, &[]),
        "key_column_usage" => Tables(standard::key_columns, TABLE_NAME),
        "referential_constraints" => Tables(standard::foreign_keys, &[]),
        "routines" => Other(routines::standard),
        "schemata" => Other(standard::schemata),
        "sequences" => Relations(standard::sequence, &[("sequence_name", Name)]),
        "table_constraints" => Tables(standard::constraints, TABLE_NAME),
        "table_privileges" | "role_table_grants" => Other(privileges::table_privileges),
        "tables" => Relations(standard::table, TABLE_NAME),
        "views" => Relations(standard::view, TABLE_NAME),
        _ => Source::Empty,
    }
}
