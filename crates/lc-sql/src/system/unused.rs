//! The functions about objects and counters that Lightcone lacks. They return what PostgreSQL does without any.

use lc_sql_types::{Error, Result, Type, Value};

use crate::context::Context;
use crate::routine::Routine;

pub(crate) static ROUTINES: &[Routine] = routines! {
    pg_collation_actual_version (OID) -> TEXT = null;
    pg_database_collation_actual_version (OID) -> TEXT = null;
    pg_column_compression (ANY) -> TEXT = null;
    pg_current_logfile () | (TEXT) -> TEXT = null;
    pg_filenode_relation (OID, OID) -> REGCLASS = null;
    pg_relation_filepath (REGCLASS) -> TEXT = null;
    pg_get_statisticsobjdef (OID) -> TEXT = null;
    pg_get_statisticsobjdef_columns (OID) -> TEXT = null;
    pg_get_statisticsobjdef_expressions (OID) -> [TEXT] = null;
    pg_last_xact_replay_timestamp () -> TIMESTAMPTZ = null;
    pg_stat_get_snapshot_timestamp () -> TIMESTAMPTZ = null;
    shobj_description (OID, NAME) -> TEXT = null;
    pg_conversion_is_visible (OID) -> BOOL = null;
    pg_opfamily_is_visible (OID) -> BOOL = null;
    pg_statistics_obj_is_visible (OID) -> BOOL = null;
    pg_ts_config_is_visible (OID) -> BOOL = |_, _| Ok(true.into());
    pg_ts_dict_is_visible (OID) -> BOOL = |_, _| Ok(true.into());
    pg_ts_parser_is_visible (OID) -> BOOL = null;
    pg_ts_template_is_visible (OID) -> BOOL = null;
    has_foreign_data_wrapper_privilege (TEXT, TEXT) | (OID, TEXT) | (NAME, TEXT, TEXT) | (NAME, OID, TEXT)
        | (OID, OID, TEXT) | (OID, TEXT, TEXT) -> BOOL = null;
    has_server_privilege (TEXT, TEXT) | (OID, TEXT) | (NAME, TEXT, TEXT) | (NAME, OID, TEXT)
        | (OID, OID, TEXT) | (OID, TEXT, TEXT) -> BOOL = null;
    has_tablespace_privilege (TEXT, TEXT) | (OID, TEXT) | (NAME, TEXT, TEXT) | (NAME, OID, TEXT)
        | (OID, OID, TEXT) | (OID, TEXT, TEXT) -> BOOL = |_, _| Ok(true.into());
    pg_jit_available () -> BOOL = |_, _| Ok(false.into());
    pg_notification_queue_usage () -> FLOAT8 = |_, _| Ok(Value::Float(0.0));
    pg_stat_clear_snapshot () -> VOID = nothing;
    pg_stat_force_next_flush () -> VOID = nothing;
    pg_stat_reset () -> VOID = nothing;
    pg_stat_reset_shared (TEXT) -> VOID = nothing;
    pg_stat_reset_single_function_counters (OID) -> VOID = nothing;
    pg_stat_reset_single_table_counters (OID) -> VOID = nothing;
    mxid_age (XID) -> INT4 = age;
    ..Routine::new("age", &[Type::XID], Type::INT4, age)
};

fn null(_: &mut Context, _: &[Value]) -> Result<Value> {
    Ok(Value::Null)
}

fn nothing(_: &mut Context, _: &[Value]) -> Result<Value> {
    Ok(Value::text(""))
}

/// Monitors ask for that of `relfrozenxid`, which is 0 because nothing needs to be frozen.
fn age(_: &mut Context, args: &[Value]) -> Result<Value> {
    if args[0].as_int()? == 0 { Ok(Value::Int(0)) } else { Err(Error::unsupported("the age of a row version")) }
}
