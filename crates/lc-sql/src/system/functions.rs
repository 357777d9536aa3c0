//! The functions that read the catalog.

use lc_sql_syntax::parse_name;
use lc_sql_types::{Encoding, Error, Result, SqlState, Type, Value, bail};

use super::information_schema::writable_events;
use super::scan::{all_relations, array};
use super::{
    acl, built_in, cluster, definition, deparse, members, names, partitioning, privileges, relations, routines, sizes,
};
use crate::catalog::table_named;
use crate::context::Context;
use crate::routine::Routine;
use crate::schema::{Object, Oid, Relation, is_temporary};

pub(crate) static ROUTINES: &[Routine] = routines! {
    pg_get_expr (PG_NODE_TREE, OID) | (PG_NODE_TREE, OID, BOOL) -> TEXT = |cx, args| {
        Ok(definition::print_tree(cx, args[0].as_str()?, oid(&args[1..])?, is_pretty(args))?.into())
    };
    pg_get_indexdef (OID) | (OID, INT4, BOOL) -> TEXT = |cx, args| {
        Ok(definition::index(cx, oid(args)?, args.get(1).map_or(Ok(0), Value::as_int)?, is_pretty(args))?.into())
    };
    pg_get_constraintdef (OID) | (OID, BOOL) -> TEXT = |cx, args| {
        Ok(definition::constraint_with_oid(cx, oid(args)?, is_pretty(args))?.into())
    };
    pg_get_viewdef (OID) | (OID, BOOL) | (OID, INT4) | (TEXT) | (TEXT, BOOL) -> TEXT = |cx, args| {
        Ok(deparse::view(cx, relation(cx, &args[0])?.map_or(0, Relation::oid), is_pretty(args))?.into())
    };
    pg_get_partkeydef (OID) -> TEXT = |cx, args| Ok(partitioning::key_definition(cx, oid(args)?)?.into());
    pg_get_partition_constraintdef (OID) -> TEXT = |cx, args| {
        Ok(partitioning::constraint_definition(cx, oid(args)?)?.into())
    };
    pg_get_ruledef (OID) | (OID, BOOL) -> TEXT = rule_definition;
    pg_get_serial_sequence (TEXT, TEXT) -> TEXT = serial_sequence;
    pg_get_function_arguments (OID) -> TEXT = |cx, args| function_arguments(cx, oid(args)?, true);
    pg_get_function_identity_arguments (OID) -> TEXT = |cx, args| function_arguments(cx, oid(args)?, false);
    pg_get_function_result (OID) -> TEXT = |cx, args| {
        let procedure = built_in::procedure(oid(args)?);
        let built_in = procedure.map(|it| format!("{}{}", deparse::when(it.returns_set(), "SETOF "), it.result));
        Ok(cx.schema.function(oid(args)?).map_or(built_in, |it| routines::result(cx, it)).into())
    };
    pg_get_functiondef (OID) -> TEXT = function_definition;
    pg_get_userbyid (OID) -> NAME = |cx, args| {
        let oid = oid(args)?;
        Ok(cluster::role_name(cx, oid).unwrap_or_else(|| format!("unknown (OID={oid})")).into())
    };
    pg_get_function_sqlbody (OID) -> TEXT = |cx, args| {
        Ok(cx.schema.function(oid(args)?).map_or(Ok(None), |it| routines::sql_body(it))?.into())
    };
    pg_get_triggerdef (OID) | (OID, BOOL) -> TEXT = |cx, args| {
        Ok(members::trigger_definition(cx, oid(args)?, is_pretty(args))?.into())
    };
    pg_index_column_has_property (REGCLASS, INT4, TEXT) -> BOOL = index_column_property;
    obj_description (OID) | (OID, NAME) -> TEXT = |cx, args| {
        comment(cx, &args[0], args.get(1).map(Value::as_str).transpose()?, &Value::Int(0))
    };
    col_description (OID, INT4) -> TEXT = |cx, args| comment(cx, &args[0], Some("pg_class"), &args[1]);

    current_schema () -> NAME = |cx, _| Ok(current_schemas(cx, false).first().copied().into());
    current_schemas (BOOL) -> [NAME] = |cx, args| Ok(array(current_schemas(cx, args[0].as_bool()?)));
    pg_my_temp_schema () -> OID = |cx, _| Ok(temporary_namespace(cx).into());
    pg_is_other_temp_schema (OID) -> BOOL = |cx, args| {
        Ok((is_temporary(&cx.schema, oid(args)?) && oid(args)? != temporary_namespace(cx)).into())
    };
    pg_table_is_visible (OID) -> BOOL = |cx, args| {
        Ok(relation(cx, &args[0])?.map(|relation| names::is_visible(cx, relation)).into())
    };
    pg_type_is_visible (OID) -> BOOL = |cx, args| {
        Ok(cx.schema.type_with_oid(oid(args)?).map(|ty| names::is_type_visible(cx, ty)).into())
    };
    pg_function_is_visible (OID) -> BOOL = |cx, args| Ok(names::function_name(cx, oid(args)?).map(|it| it.1).into());
    pg_collation_is_visible (OID) -> BOOL = |cx, args| {
        Ok(names::collation_with_oid(&cx.schema, oid(args)?).map(|it| names::is_collation_visible(cx, it)).into())
    };
    pg_opclass_is_visible (OID) -> BOOL = |_, args| Ok(built_in::is_operator_class(oid(args)?).then_some(true).into());
    pg_operator_is_visible (OID) -> BOOL = |_, args| {
        Ok(lc_sql_types::operators().nth(oid(args)?.wrapping_sub(1) as usize).map(|_| true).into())
    };
    to_regclass (TEXT) -> REGCLASS = |cx, args| find(cx, Type::REGCLASS, args);
    to_regcollation (TEXT) -> REGCOLLATION = |cx, args| find(cx, Type::REGCOLLATION, args);
    to_regnamespace (TEXT) -> REGNAMESPACE = |cx, args| find(cx, Type::REGNAMESPACE, args);
    to_regproc (TEXT) -> REGPROC = |cx, args| find(cx, Type::REGPROC, args);
    to_regprocedure (TEXT) -> REGPROCEDURE = |cx, args| find(cx, Type::REGPROCEDURE, args);
    to_regrole (TEXT) -> REGROLE = |cx, args| find(cx, Type::REGROLE, args);
    to_regtype (TEXT) -> REGTYPE = |cx, args| find(cx, Type::REGTYPE, args);

    acldefault (CHAR, OID) -> [ACLITEM] = acl::default_list;
    has_table_privilege (TEXT, TEXT) | (OID, TEXT) | (NAME, TEXT, TEXT) | (NAME, OID, TEXT)
        | (OID, OID, TEXT) | (OID, TEXT, TEXT) -> BOOL =
        privileges::of_table;
    has_any_column_privilege (TEXT, TEXT) | (OID, TEXT) | (NAME, TEXT, TEXT) | (NAME, OID, TEXT)
        | (OID, OID, TEXT) | (OID, TEXT, TEXT) -> BOOL =
        privileges::of_any_column;
    has_column_privilege (TEXT, TEXT, TEXT) | (OID, TEXT, TEXT) | (OID, INT2, TEXT) | (TEXT, INT2, TEXT)
        | (NAME, TEXT, TEXT, TEXT) | (NAME, OID, TEXT, TEXT) | (NAME, OID, INT2, TEXT)
        | (NAME, TEXT, INT2, TEXT) | (OID, TEXT, INT2, TEXT) | (OID, TEXT, TEXT, TEXT)
        | (OID, OID, TEXT, TEXT) | (OID, OID, INT2, TEXT) -> BOOL = privileges::of_column;
    has_function_privilege (TEXT, TEXT) | (OID, TEXT) | (NAME, TEXT, TEXT) | (NAME, OID, TEXT)
        | (OID, OID, TEXT) | (OID, TEXT, TEXT) -> BOOL =
        privileges::of_function;
    row_security_active (OID) | (TEXT) -> BOOL = |cx, args| {
        let Some(Relation::Table(table)) = relation(cx, &args[0])? else { return Ok(false.into()) };
        Ok((!matches!(crate::policy::applicable(cx, table, None), Ok(None))).into())
    };
    has_sequence_privilege (TEXT, TEXT) | (OID, TEXT) | (NAME, TEXT, TEXT) | (NAME, OID, TEXT)
        | (OID, OID, TEXT) | (OID, TEXT, TEXT) -> BOOL =
        privileges::of_sequence;
    has_schema_privilege (TEXT, TEXT) | (OID, TEXT) | (NAME, TEXT, TEXT) | (NAME, OID, TEXT)
        | (OID, OID, TEXT) | (OID, TEXT, TEXT) -> BOOL =
        privileges::of_schema;
    has_database_privilege (TEXT, TEXT) | (OID, TEXT) | (NAME, TEXT, TEXT) | (NAME, OID, TEXT)
        | (OID, OID, TEXT) | (OID, TEXT, TEXT) -> BOOL =
        privileges::of_database;
    has_type_privilege (TEXT, TEXT) | (OID, TEXT) | (NAME, TEXT, TEXT) | (NAME, OID, TEXT)
        | (OID, OID, TEXT) | (OID, TEXT, TEXT) -> BOOL =
        privileges::of_type;
    has_language_privilege (TEXT, TEXT) | (OID, TEXT) | (NAME, TEXT, TEXT) | (NAME, OID, TEXT)
        | (OID, OID, TEXT) | (OID, TEXT, TEXT) -> BOOL =
        privileges::of_language;
    pg_has_role (NAME, TEXT) | (OID, TEXT) | (NAME, NAME, TEXT) | (NAME, OID, TEXT)
        | (OID, OID, TEXT) | (OID, NAME, TEXT) -> BOOL = privileges::has_role;

    pg_relation_size (REGCLASS) -> INT8 = |cx, args| size(cx, &args[0], true, false);
    pg_relation_size (REGCLASS, TEXT) -> INT8 = |cx, args| size(cx, &args[0], args[1].as_str()? == "main", false);
    pg_table_size (REGCLASS) -> INT8 = |cx, args| size(cx, &args[0], true, false);
    pg_indexes_size (REGCLASS) -> INT8 = |cx, args| size(cx, &args[0], false, true);
    pg_total_relation_size (REGCLASS) -> INT8 = |cx, args| size(cx, &args[0], true, true);
    pg_database_size (NAME) | (OID) -> INT8 = |cx, args| {
        let is_current = database(cx, &args[0])? == Some(cx.session.database.oid);
        Ok(is_current.then(|| sizes::bytes(cx, all_relations(&cx.schema))).transpose()?.into())
    };
    pg_tablespace_location (OID) -> TEXT = |_, args| Ok((oid(args)? == built_in::TABLESPACE).then_some("").into());
    pg_relation_is_publishable (REGCLASS) -> BOOL = |cx, args| {
        Ok(relation(cx, &args[0])?.map(|relation| matches!(relation, Relation::Table(_))).into())
    };
    pg_sequence_last_value (REGCLASS) -> INT8 = |cx, args| match cx.schema.sequence(oid(args)?) {
        Some(sequence) => relations::last_value(cx, sequence),
        None => bail!(WRONG_OBJECT_TYPE, "\"{}\" is not a sequence", args[0].to_text(Type::REGCLASS, cx)?),
    };
    pg_blocking_pids (INT4) -> [INT4] = blocking_sessions;
    pg_relation_is_updatable (REGCLASS, BOOL) -> INT4 = |cx, args| {
        Ok(relation(cx, &args[0])?.map_or(Ok(0), |it| args[1].as_bool().map(|all| writable_events(it, all)))?.into())
    };
    pg_encoding_to_char (INT4) -> NAME = |_, args| Ok(Encoding::name_of(args[0].as_int()?).unwrap_or_default().into());
    pg_char_to_encoding (NAME) -> INT4 = |_, args| Ok(Encoding::number_of(args[0].as_str()?).unwrap_or(-1).into());
    pg_client_encoding () -> NAME = |cx, _| Ok(cx.session.style().encoding.name().into());
    pg_encoding_max_length (INT4) -> INT4 = |_, args| {
        Ok(Encoding::name_of(args[0].as_int()?).map(|name| if name == "UTF8" { 4 } else { 1 }).into())
    };
    getdatabaseencoding () -> NAME = |_, _| Ok("UTF8".into());
    ..Routine::new("format_type", &[Type::OID, Type::INT4], Type::TEXT, format_type).lax()
};

/// The first argument.
fn oid(args: &[Value]) -> Result<Oid> {
    Ok(args[0].as_int()? as Oid)
}

fn is_pretty(args: &[Value]) -> bool {
    matches!(args, [.., Value::Bool(true)])
}

/// An unknown oid gives None, but an unknown name is an error.
pub(super) fn relation<'a>(cx: &'a Context, wanted: &Value) -> Result<Option<Relation<'a>>> {
    match wanted {
        Value::Int(oid) => Ok(names::relation(&cx.schema, *oid as Oid)),
        name => names::relation_named(cx, &parse_name(name.as_str()?)?).map(Some),
    }
}

pub(super) fn database(cx: &Context, wanted: &Value) -> Result<Option<Oid>> {
    let found =
        cx.session.host.databases().into_iter().find(|it| [it.oid.into(), Value::text(&*it.name)].contains(wanted));
    match (found, wanted) {
        (None, Value::Text(name)) => bail!(INVALID_CATALOG_NAME, "database \"{name}\" does not exist"),
        (found, _) => Ok(found.map(|database| database.oid)),
    }
}

fn format_type(cx: &mut Context, args: &[Value]) -> Result<Value> {
    let Value::Int(oid) = args[0] else { return Ok(Value::Null) };
    let typmod = args[1].non_null().map(Value::as_int).transpose()?.map(|typmod| typmod as i32);
    Ok(match cx.schema.type_with_oid(oid as Oid) {
        Some(ty) => names::type_name(cx, ty, typmod).into(),
        None if oid == 0 => Value::text("-"),
        None => crate::catalog::absent_types::name_of(oid as Oid).unwrap_or_else(|| "???".to_owned()).into(),
    })
}

fn function_arguments(cx: &Context, oid: Oid, with_defaults: bool) -> Result<Value> {
    match cx.schema.function(oid) {
        Some(function) => routines::arguments(cx, function, with_defaults).map(Value::from),
        None => Ok(built_in::procedure(oid).map(|procedure| procedure.arguments(", ")).into()),
    }
}

fn function_definition(cx: &mut Context, args: &[Value]) -> Result<Value> {
    if let Some(function) = cx.schema.function(oid(args)?) {
        return routines::definition(cx, function).map(Value::from);
    }
    let found = built_in::procedure(oid(args)?).and_then(|it| Some((it, it.namespace(&cx.schema)?)));
    let Some((it, namespace)) = found else { return Ok(Value::Null) };
    let (name, inputs, set) =
        (names::qualified(cx, namespace, &it.name), it.arguments(", "), deparse::when(it.returns_set(), "SETOF "));
    let head = format!("CREATE OR REPLACE FUNCTION {name}({inputs})\n RETURNS {set}{}", it.result);
    Ok(format!("{head}\n LANGUAGE internal\nAS $function${}$function$\n", it.name).into())
}

fn index_column_property(cx: &mut Context, args: &[Value]) -> Result<Value> {
    let Some(Relation::Index(_, index)) = relation(cx, &args[0])? else { return Ok(Value::Null) };
    let Some(key) = index.keys.get((args[1].as_int()? - 1) as usize) else { return Ok(Value::Null) };
    let holds = match &*args[2].as_str()?.to_ascii_lowercase() {
        "asc" => !key.descending,
        "desc" => key.descending,
        "nulls_first" => key.nulls_first,
        "nulls_last" => !key.nulls_first,
        "orderable" | "returnable" | "search_array" | "search_nulls" => true,
        "distance_orderable" => false,
        _ => return Ok(Value::Null),
    };
    Ok((holds && index.method == crate::schema::Method::BTree).into())
}

fn rule_definition(cx: &mut Context, args: &[Value]) -> Result<Value> {
    let parts = names::reg_output(cx, Type::REGCLASS, oid(args)?)?.zip(deparse::view(cx, oid(args)?, is_pretty(args))?);
    Ok(parts
        .map(|(view, query)| format!("CREATE RULE \"_RETURN\" AS\n    ON SELECT TO {view} DO INSTEAD {query}"))
        .into())
}

fn serial_sequence(cx: &mut Context, args: &[Value]) -> Result<Value> {
    let (table, name) = (names::relation_named(cx, &parse_name(args[0].as_str()?)?)?, args[1].as_str()?);
    let columns = relations::columns(table)?;
    let Some(column) = columns.iter().find(|column| column.name == name) else {
        bail!(UNDEFINED_COLUMN, "column \"{name}\" of relation \"{}\" does not exist", table.name());
    };
    let owner = Some((table.oid(), column.id));
    let mut users = cx.schema.users_of(table.oid());
    let sequence = users.find(|object| matches!(object, Object::Sequence(it) if it.owned_by == owner));
    Ok(sequence.map(Object::header).map(|header| names::qualified(cx, header.namespace, &header.name)).into())
}

fn comment(cx: &Context, object: &Value, catalog: Option<&str>, column: &Value) -> Result<Value> {
    let catalog = catalog.map(|name| Value::from(table_named(name).map(|table| table.oid)));
    let comments = table_named("pg_description").ok_or_else(|| Error::internal("pg_description is missing"))?;
    let found = comments.rows(cx, Some((0, object)), None)?.into_iter().find_map(|row| {
        let [_, class, part, text, _] = <[Value; 5]>::try_from(row).ok()?;
        (part == *column && catalog.as_ref().is_none_or(|catalog| *catalog == class)).then_some(text)
    });
    Ok(found.into())
}

fn temporary_namespace(cx: &Context) -> Oid {
    cx.schema.search(cx.session.search_path(), Some("pg_temp"), Some).unwrap_or(0)
}

fn current_schemas<'a>(cx: &'a Context, implicit: bool) -> Vec<&'a str> {
    let (mut found, temporary) = (Vec::new(), temporary_namespace(cx));
    let is_listed = |name: &str| cx.session.search_path().iter().any(|listed| listed == name);
    for name in names::full_path(cx) {
        let is_shown = |oid| implicit || is_listed(if oid == temporary { "pg_temp" } else { name });
        if names::namespace_oid(&cx.schema, name).is_ok_and(is_shown) && !found.contains(&name) {
            found.push(name);
        }
    }
    found
}

fn find(cx: &Context, ty: Type, args: &[Value]) -> Result<Value> {
    const MISSING: [SqlState; 5] = [
        SqlState::UNDEFINED_TABLE,
        SqlState::UNDEFINED_OBJECT,
        SqlState::UNDEFINED_FUNCTION,
        SqlState::AMBIGUOUS_FUNCTION,
        SqlState::INVALID_SCHEMA_NAME,
    ];
    match names::reg_input(cx, ty, args[0].as_str()?) {
        Err(error) if MISSING.contains(&error.state) => Ok(Value::Null),
        // PostgreSQL has the type, but this server does not.
        Err(error) if ty == Type::REGTYPE && error.state == SqlState::FEATURE_NOT_SUPPORTED => Ok(Value::Null),
        found => found.map(Value::from),
    }
}

fn size(cx: &Context, wanted: &Value, with_itself: bool, with_indexes: bool) -> Result<Value> {
    let Some(relation) = relation(cx, wanted)? else { return Ok(Value::Null) };
    let mut parts = Vec::from_iter(with_itself.then_some(relation));
    if with_indexes && let Relation::Table(table) = relation {
        parts.extend(table.indexes.iter().map(|index| Relation::Index(table, index)));
    }
    sizes::bytes(cx, parts).map(Value::from)
}

fn blocking_sessions(cx: &mut Context, args: &[Value]) -> Result<Value> {
    let (overview, pid) = (cx.session.overview(), args[0].as_int()? as u32);
    Ok(array(overview.awaited_by(pid).into_iter().flat_map(|lock| &lock.wait).flat_map(|wait| wait.1.clone())))
}
