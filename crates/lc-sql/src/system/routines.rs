//! The catalogs and definitions of users' functions, procedures and aggregates.

use std::sync::Arc;

use lc_sql_syntax::ast::{ExprKind, Literal, ParameterMode, QueryBody, Select};
use lc_sql_syntax::{parse_expr, parse_query, quote_ident};
use lc_sql_types::{Result, Type, Value, Volatility, bail};

use super::built_in::{self, INTERNAL_LANGUAGE, PLPGSQL_LANGUAGE, SQL_LANGUAGE};
use super::deparse::{self, when};
use super::information_schema::{data_type, yes_or_no};
use super::scan::{Rows, array, vector};
use super::{definition, names, privileges, types};
use crate::context::Context;
use crate::schema::{Body, Expression, Function, Oid, Parameter, Schema};

pub(super) fn all(schema: &Schema) -> impl Iterator<Item = &Arc<Function>> {
    schema.functions()
}

pub(super) fn volatility_code(volatility: Volatility) -> &'static str {
    match volatility {
        Volatility::Immutable => "i",
        Volatility::Stable => "s",
        Volatility::Volatile => "v",
    }
}

fn hint<'a>(function: &'a Function, name: &str) -> Option<&'a str> {
    function.hints.iter().find(|it| it.0 == name).map(|it| &*it.1)
}

fn language(function: &Function) -> (Oid, &'static str) {
    match function.body {
        Body::Plpgsql(_) => (PLPGSQL_LANGUAGE, "plpgsql"),
        Body::Sql(_) | Body::Query(_) => (SQL_LANGUAGE, "sql"),
        Body::Aggregate(_) => (INTERNAL_LANGUAGE, "internal"),
    }
}

fn source(function: &Function) -> &str {
    match &function.body {
        Body::Plpgsql(text) | Body::Sql(text) => text,
        Body::Query(_) => "",
        Body::Aggregate(_) => "aggregate_dummy",
    }
}

pub(super) fn procedures(rows: &mut Rows) -> Result<()> {
    built_in::procedures(rows)?;
    for function in crate::schema::SQL_FUNCTIONS.iter().chain(all(&rows.cx.schema)) {
        let (parameters, oid_of) = (&function.parameters, |it: &Parameter| it.ty.named().oid());
        let has_modes = parameters.iter().any(|it| it.mode != ParameterMode::In);
        let number = |name, default| hint(function, name).and_then(|it| it.parse().ok()).unwrap_or(default);
        let variadic = parameters.iter().find(|it| it.mode == ParameterMode::Variadic);
        let defaults = || parameters.iter().flat_map(|it| &it.default);
        let settings = function.settings.iter().map(|(name, value)| format!("{name}={value}"));
        row! { rows;
            oid: function.oid, proname: &*function.name, pronamespace: function.namespace,
            proowner: rows.owner(rows.cx.session.owner_of(function)), prolang: language(function).0,
            procost: number("COST", if function.is_aggregate() { 1.0 } else { 100.0 }),
            prorows: number("ROWS", if function.returns_set { 1000.0 } else { 0.0 }),
            provariadic: variadic.map_or(0, |it| it.ty.named().base().oid()), prokind: &function.noun()[..1],
            prosecdef: function.is_definer, proleakproof: hint(function, "LEAKPROOF") == Some("on"),
            proisstrict: function.is_strict, proretset: function.returns_set,
            provolatile: volatility_code(function.volatility),
            proparallel: hint(function, "PARALLEL").unwrap_or("U")[..1].to_lowercase(),
            pronargs: function.inputs().count() as i16, pronargdefaults: defaults().count() as i16,
            prorettype: function.result.named().oid(), proargtypes: vector(function.inputs().map(oid_of)),
            proallargtypes: has_modes.then(|| array(parameters.iter().map(oid_of))),
            proargmodes: has_modes.then(|| array(parameters.iter().map(|it| ["i", "o", "b", "v", "t"][it.mode as usize]))),
            proargnames: parameters.iter().any(|it| !it.name.is_empty()).then(|| array(parameters.iter().map(|it| &*it.name))),
            proargdefaults: definition::tree(defaults()), prosrc: source(function), prosqlbody: sql_body(function)?,
            proconfig: (!function.settings.is_empty()).then(|| array(settings)),
            proacl: privileges::acl(rows.cx, function.oid),
        }
    }
    Ok(())
}

/// The function that a query of an aggregate calls.
fn called(schema: &Schema, query: &Expression) -> Result<Oid> {
    let (QueryBody::Select(select), None) =
        (parse_query(&query.sql)?.body, query.objects.iter().find_map(|it| schema.function(*it)))
    else {
        return Ok(query.objects.first().copied().unwrap_or(0));
    };
    let name = select.items.first().map(|it| it.expr.column_name());
    Ok(built_in::available(schema).find(|it| Some(&*it.0.name) == name).map_or(0, |it| it.1))
}

pub(super) fn aggregates(rows: &mut Rows) -> Result<()> {
    let schema = &rows.cx.schema;
    for function in all(schema) {
        let Body::Aggregate(it) = &function.body else { continue };
        row! { rows;
            aggfnoid: function.oid, aggkind: "n", aggtransfn: called(schema, &it.transition)?,
            aggfinalfn: it.finish.as_ref().map_or(Ok(0), |it| called(schema, it))?, aggfinalmodify: "r",
            aggmfinalmodify: "r", aggtranstype: it.state.named().oid(), agginitval: it.initial.as_deref(),
        }
    }
    Ok(())
}

fn default_text(cx: &Context, parameter: &Parameter) -> Result<Option<String>> {
    let print = |it: &Expression| deparse::value_of_type(cx, &parse_expr(&it.sql)?, parameter.ty.ty);
    parameter.default.as_ref().map(print).transpose()
}

/// `pg_get_function_arguments`, or without defaults `pg_get_function_identity_arguments`.
pub(super) fn arguments(cx: &Context, function: &Function, with_defaults: bool) -> Result<String> {
    let print = |it: &Parameter| {
        let mode = [when(function.is_procedure, "IN "), "OUT ", "INOUT ", "VARIADIC ", ""][it.mode as usize];
        let default = default_text(cx, it)?.filter(|_| with_defaults).map(|text| format!(" DEFAULT {text}"));
        Ok(format!("{mode}{}{}", named(cx, it), default.unwrap_or_default()))
    };
    let listed = function.parameters.iter().filter(|it| it.mode != ParameterMode::Table);
    Ok(listed.map(print).collect::<Result<Vec<_>>>()?.join(", "))
}

fn named(cx: &Context, parameter: &Parameter) -> String {
    let ty = names::type_name(cx, parameter.ty.named(), None);
    if parameter.name.is_empty() { ty } else { format!("{} {ty}", quote_ident(&parameter.name)) }
}

/// `None` for a procedure.
pub(super) fn result(cx: &Context, function: &Function) -> Option<String> {
    let columns =
        Vec::from_iter(function.outputs().filter(|it| it.mode == ParameterMode::Table).map(|it| named(cx, it)));
    match &columns[..] {
        _ if function.is_procedure => None,
        [] => {
            Some(when(function.returns_set, "SETOF ").to_owned() + &names::type_name(cx, function.result.named(), None))
        }
        _ => Some(format!("TABLE({})", columns.join(", "))),
    }
}

/// A body in the standard's syntax.
pub(super) fn sql_body(function: &Function) -> Result<Option<String>> {
    let Body::Query(stored) = &function.body else { return Ok(None) };
    let query = parse_query(&stored.sql)?;
    if let QueryBody::Select(select) = &query.body
        && let [item] = &select.items[..]
        && **select == (Select { items: select.items.clone(), ..Select::default() })
        && stored.sql == format!("SELECT {}", item.expr)
        && !matches!(item.expr.kind, ExprKind::Star(_))
    {
        return Ok(Some(format!("RETURN {}", item.expr)));
    }
    Ok(Some(format!("BEGIN ATOMIC\n {};\nEND", stored.sql)))
}

/// `pg_get_functiondef`.
pub(super) fn definition(cx: &Context, function: &Function) -> Result<String> {
    if function.is_aggregate() {
        bail!(WRONG_OBJECT_TYPE, "\"{}\" is an aggregate function", function.name);
    }
    let (noun, name) = (function.noun(), names::qualified(cx, function.namespace, &function.name));
    let mut text = format!("CREATE OR REPLACE {} {name}({})\n", noun.to_uppercase(), arguments(cx, function, true)?);
    text.extend(result(cx, function).map(|result| format!(" RETURNS {result}\n")));
    text += &format!(" LANGUAGE {}\n", language(function).1);
    let other = |name, default| {
        hint(function, name).filter(|it| *it != default).map_or(String::new(), |it| format!(" {name} {it}"))
    };
    let options = [
        when(function.volatility == Volatility::Immutable, " IMMUTABLE"),
        when(function.volatility == Volatility::Stable, " STABLE"),
        &other("PARALLEL", "UNSAFE"),
        when(function.is_strict, " STRICT"),
        when(function.is_definer, " SECURITY DEFINER"),
        when(hint(function, "LEAKPROOF") == Some("on"), " LEAKPROOF"),
        &other("COST", "100"),
        &other("ROWS", "1000"),
    ]
    .concat();
    text += when(!options.is_empty(), &format!("{options}\n"));
    for (name, value) in &function.settings {
        let values = if name == "search_path" { crate::state::settings::names_in(value) } else { vec![value.clone()] };
        let values = Vec::from_iter(values.into_iter().map(|it| Literal::String(it).to_string())).join(", ");
        let name = Vec::from_iter(name.split('.').map(quote_ident)).join(".");
        text += &format!(" SET {name} TO {}\n", if values.is_empty() { "''" } else { &values });
    }
    let mut quote = format!("${noun}");
    while source(function).contains(&quote) {
        quote.push('x');
    }
    Ok(text + &sql_body(function)?.unwrap_or_else(|| format!("AS {quote}${}{quote}$", source(function))) + "\n")
}

/// `information_schema.routines`.
pub(super) fn standard(rows: &mut Rows) -> Result<()> {
    super::information_schema::built_in_routines(rows)?;
    for function in all(&rows.cx.schema) {
        let (schema, namespace) = (&rows.cx.schema, rows.namespace(function.namespace));
        let result = (!function.is_procedure).then(|| function.result.named());
        let (udt, language) = (result.map(|ty| types::internal_name(schema, ty)), language(function).1);
        row! { rows;
            specific_catalog: rows.database(), specific_schema: namespace,
            specific_name: format!("{}_{}", function.name, function.oid), routine_catalog: rows.database(),
            routine_schema: namespace, routine_name: &*function.name,
            routine_type: (!function.is_aggregate()).then(|| function.noun().to_uppercase()),
            data_type: result.map(data_type), type_udt_catalog: result.map(|_| rows.database()),
            type_udt_schema: udt.as_ref().and_then(|it| rows.namespace(it.0)), type_udt_name: udt.map(|it| it.1),
            dtd_identifier: result.map(|_| "0"), routine_body: if language == "sql" { "SQL" } else { "EXTERNAL" },
            routine_definition: rows.cx.session.owns(function).then(|| source(function)),
            external_language: language.to_uppercase(), parameter_style: "GENERAL",
            is_deterministic: yes_or_no(function.volatility == Volatility::Immutable), sql_data_access: "MODIFIES",
            is_null_call: result.map(|_| yes_or_no(function.is_strict)), schema_level_routine: "YES",
            max_dynamic_result_sets: 0, security_type: if function.is_definer { "DEFINER" } else { "INVOKER" },
            as_locator: "NO", is_udt_dependent: "NO",
        }
    }
    Ok(())
}

/// `information_schema.parameters`.
pub(super) fn parameters(rows: &mut Rows) -> Result<()> {
    for function in all(&rows.cx.schema) {
        for (parameter, position) in function.parameters.iter().zip(1..) {
            let ty: Type = parameter.ty.named();
            let (namespace, name) = types::internal_name(&rows.cx.schema, ty);
            row! { rows;
                specific_catalog: rows.database(), specific_schema: rows.namespace(function.namespace),
                specific_name: format!("{}_{}", function.name, function.oid), ordinal_position: Value::Int(position),
                parameter_mode: ["IN", "OUT", "INOUT", "IN", "OUT"][parameter.mode as usize], is_result: "NO",
                as_locator: "NO", parameter_name: Some(&*parameter.name).filter(|it| !it.is_empty()),
                data_type: data_type(ty), udt_catalog: rows.database(), udt_schema: rows.namespace(namespace),
                udt_name: name, dtd_identifier: position.to_string(), parameter_default: default_text(rows.cx, parameter)?,
            }
        }
    }
    Ok(())
}
