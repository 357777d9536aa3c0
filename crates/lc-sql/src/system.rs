//! The rows and functions of `pg_catalog` and `information_schema`.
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
mod notify;
mod partitioning;
mod privileges;
mod regions;
mod relations;
mod routines;
mod scan;
mod sessions;
mod sizes;
mod statements;
mod statistics;
mod texts;
mod types;
mod unused;

use crate::routine::{Registry, Routine};
pub(crate) use extensions::{EXTENSIONS, PLPGSQL};
pub(crate) use names::namespace_name;
use scan::{Key, Source};

impl Registry for Routine {
    fn all() -> impl Iterator<Item = &'static Routine> {
        let own = [functions::ROUTINES, texts::ROUTINES, unused::ROUTINES, sessions::ROUTINES];
        own.into_iter().chain([crate::sequence::ROUTINES, crate::bind::ROUTINES]).flatten()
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
