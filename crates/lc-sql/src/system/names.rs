//! From oids to names and back, for both users' objects and built-in ones.

use lc_sql_syntax::ast::Name;
use lc_sql_syntax::{parse_name, parse_type, quote_ident};
use lc_sql_types::{Collation, Error, Result, Type, bail, error};

use super::{built_in, cluster};
use crate::bind::{find_collation, resolve_declared};
use crate::callable::rank_in_path;
use crate::catalog::absent_types::absent_type;
use crate::catalog::{NAMESPACES, TABLES, table};
use crate::context::{Context, ObjectNames};
use crate::schema::{Object, Oid, Relation, SYSTEM_OWNER, Schema};

/// The oid, name and owner of each namespace.
pub(super) fn namespaces(schema: &Schema) -> impl Iterator<Item = (Oid, &str, &str)> {
    let of_users = schema.namespaces().map(|namespace| (namespace.oid, &*namespace.name, &*namespace.owner));
    NAMESPACES.into_iter().map(|(oid, name)| (oid, name, SYSTEM_OWNER)).chain(of_users)
}

pub(crate) fn namespace_name(schema: &Schema, oid: Oid) -> Option<&str> {
    let built_in = NAMESPACES.iter().find(|namespace| namespace.0 == oid).map(|namespace| namespace.1);
    built_in.or_else(|| Some(&schema.namespace(oid)?.name))
}

pub(super) fn namespace_oid(schema: &Schema, name: &str) -> Result<Oid> {
    let built_in = NAMESPACES.iter().find(|namespace| namespace.1 == name).map(|namespace| namespace.0);
    let oid = built_in.or_else(|| Some(schema.find_namespace(name)?.oid));
    oid.ok_or_else(|| error!(INVALID_SCHEMA_NAME, "schema \"{name}\" does not exist"))
}

pub(super) fn relation(schema: &Schema, oid: Oid) -> Option<Relation<'_>> {
    schema.relation(oid).or_else(|| Some(Relation::View(&TABLES.iter().find(|table| table.oid == oid)?.descriptor)))
}

/// The search path, in which `pg_catalog` comes first unless it is listed.
pub(super) fn full_path<'a>(cx: &'a Context) -> impl Iterator<Item = &'a str> {
    let listed = cx.session.search_path().iter().map(String::as_str);
    listed.clone().all(|name| name != "pg_catalog").then_some("pg_catalog").into_iter().chain(listed)
}

fn find_relation<'a>(cx: &'a Context, namespace: Option<&str>, name: &str) -> Option<Relation<'a>> {
    let Some(namespace) = namespace else {
        return full_path(cx).find_map(|namespace| find_relation(cx, Some(namespace), name));
    };
    let of_user = cx.schema.find_relation(cx.session.search_path(), Some(namespace), name);
    of_user.or_else(|| Some(Relation::View(&table(namespace, name)?.descriptor)))
}

pub(super) fn relation_named<'a>(cx: &'a Context, name: &Name) -> Result<Relation<'a>> {
    if name.database.as_ref().is_some_and(|database| *database != cx.session.database.name) {
        bail!(FEATURE_NOT_SUPPORTED, "cross-database references are not implemented: \"{name}\"");
    }
    find_relation(cx, name.schema.as_deref(), &name.name).ok_or_else(|| {
        let no_namespace = name.schema.as_ref().and_then(|namespace| namespace_oid(&cx.schema, namespace).err());
        let prefix = name.schema.as_ref().map_or(String::new(), |namespace| format!("{namespace}."));
        no_namespace.unwrap_or_else(|| error!(UNDEFINED_TABLE, "relation \"{prefix}{}\" does not exist", name.name))
    })
}

pub(super) fn collation_with_oid(schema: &Schema, oid: Oid) -> Option<Collation> {
    match schema.object(oid) {
        Some(Object::Collation(it)) => Some(it.rules.of_object(oid)),
        _ => Collation::all().find(|collation| collation.oid() == oid),
    }
}

pub(super) fn is_collation_visible(cx: &Context, collation: Collation) -> bool {
    find_collation(cx, &Name::new(None, cx.schema.name_of_collation(collation).1)) == Ok(collation)
}

/// With its namespace, unless the search path finds it.
pub(super) fn collation_name(cx: &Context, collation: Collation) -> String {
    let (namespace, name) = cx.schema.name_of_collation(collation);
    if is_collation_visible(cx, collation) { quote_ident(name).into_owned() } else { qualified(cx, namespace, name) }
}

pub(super) fn is_visible(cx: &Context, relation: Relation) -> bool {
    find_relation(cx, None, relation.name()).is_some_and(|found| found.oid() == relation.oid())
}

pub(super) fn is_type_visible(cx: &Context, ty: Type) -> bool {
    let Some((namespace, name)) = cx.schema.name_of_type(ty) else { return true };
    namespace == crate::schema::PG_CATALOG
        || Type::from_name(name).is_none_or(|it| it.extension().is_some())
            && cx.schema.find_type(cx.session.search_path(), None, name) == Some(ty.base())
}

/// The name of a function, and whether the search path finds it. If not, the name is qualified.
pub(super) fn function_name(cx: &Context, oid: Oid) -> Option<(String, bool)> {
    let (namespace, name, is_hidden) = match cx.schema.function(oid) {
        Some(function) => {
            let rank = rank_in_path(cx, function.namespace);
            let mut others =
                cx.schema.functions_named(&function.name).filter(|it| it.identity() == function.identity());
            let is_hidden = others.any(|it| rank_in_path(cx, it.namespace).is_some_and(|other| Some(other) < rank));
            (function.namespace, &*function.name, is_hidden)
        }
        None => built_in::procedure(oid).and_then(|it| Some((it.namespace(&cx.schema)?, &*it.name, false)))?,
    };
    let is_visible = !is_hidden && rank_in_path(cx, namespace).is_some();
    Some((if is_visible { quote_ident(name).into() } else { qualified(cx, namespace, name) }, is_visible))
}

fn function_signature(cx: &Context, oid: Oid) -> Option<String> {
    let types =
        cx.schema.function(oid).map(|it| it.identity()).or_else(|| Some(built_in::procedure(oid)?.args.to_vec()))?;
    let types = Vec::from_iter(types.into_iter().map(|ty| type_name(cx, ty, None)));
    Some(format!("{}({})", function_name(cx, oid)?.0, types.join(",")))
}

/// The namespace of an extension and a dot, unless the search path has it.
pub(super) fn extension_prefix(cx: &Context, extension: Option<&str>) -> Option<String> {
    let namespace = Some(cx.schema.extension(extension?)?.namespace).filter(|it| rank_in_path(cx, *it).is_none())?;
    Some(format!("{}.", quote_ident(namespace_name(&cx.schema, namespace)?)))
}

/// As PostgreSQL needs it written.
pub(super) fn operator_name(cx: &Context, symbol: &str, operands: &[Type]) -> String {
    let extension =
        lc_sql_types::resolve_operator(symbol, operands, cx).ok().and_then(|it| it.function.extension_of_operator());
    extension_prefix(cx, extension).map_or_else(|| symbol.to_owned(), |prefix| format!("OPERATOR({prefix}{symbol})"))
}

pub(super) fn qualified(cx: &Context, namespace: Oid, name: &str) -> String {
    format!("{}.{}", quote_ident(namespace_name(&cx.schema, namespace).unwrap_or_default()), quote_ident(name))
}

/// Qualified only if the search path does not find it.
pub(super) fn relation_name(cx: &Context, relation: Relation) -> String {
    if is_visible(cx, relation) {
        quote_ident(relation.name()).into()
    } else {
        qualified(cx, relation.namespace(), relation.name())
    }
}

/// `format_type`. With a modifier of -1, a `bpchar` is not called `character`, which would mean `character(1)`.
pub(super) fn type_name(cx: &Context, ty: Type, typmod: Option<i32>) -> String {
    let base = match (cx.schema.name_of_type(ty), typmod) {
        (Some((_, name)), _) if is_type_visible(cx, ty) => quote_ident(name).into(),
        (Some((namespace, name)), _) => qualified(cx, namespace, name),
        (None, Some(typmod @ 0..)) => ty.base().format(typmod),
        (None, Some(typmod)) if matches!(ty.base(), Type::BPCHAR | Type::BIT) => ty.base().format(typmod),
        (None, _) => ty.base().to_string(),
    };
    if ty.is_array() { base + "[]" } else { base }
}

pub(super) fn role_oid(cx: &Context, name: &str) -> Result<Oid> {
    let role = cluster::all_roles(cx).into_iter().find(|role| role.name == name);
    role.map(|role| role.oid).ok_or_else(|| error!(UNDEFINED_OBJECT, "role \"{name}\" does not exist"))
}

/// The oid that a value of a `reg*` type names.
pub(crate) fn reg_input(cx: &Context, ty: Type, text: &str) -> Result<Oid> {
    let unqualified = || match parse_name(text)? {
        Name { schema: None, name, .. } => Ok(name),
        _ => Err(error!(INVALID_NAME, "invalid name syntax")),
    };
    match ty {
        Type::REGCLASS => relation_named(cx, &parse_name(text)?).map(Relation::oid),
        Type::REGTYPE => type_named(cx, text).map(Type::oid).or_else(|error| {
            let absent = parse_type(text).ok().filter(|it| !it.array).and_then(|it| absent_type(&it.name.name));
            absent.filter(|it| it.domain_base().is_none()).map(|it| it.oid).ok_or(error)
        }),
        Type::REGNAMESPACE => namespace_oid(&cx.schema, &unqualified()?),
        Type::REGROLE => role_oid(cx, &unqualified()?),
        Type::REGCOLLATION => find_collation(cx, &parse_name(text)?).map(Collation::oid),
        Type::REGPROC => procedure_oid(cx, text, None),
        Type::REGPROCEDURE => {
            let Some((name, args)) = text.trim_end().strip_suffix(')').and_then(|text| text.split_once('(')) else {
                bail!(INVALID_TEXT_REPRESENTATION, "expected argument types in parentheses");
            };
            let args = args.trim().split_terminator(',').map(|arg| type_named(cx, arg));
            procedure_oid(cx, name, Some(args.collect::<Result<_>>()?))
        }
        _ => Err(Error::unsupported(format_args!("a name as input of {ty}"))),
    }
}

fn type_named(cx: &Context, text: &str) -> Result<Type> {
    parse_type(text).and_then(|name| resolve_declared(cx, &name)).map(|it| it.named()).map_err(|mut error| {
        // The position is in the string, not in the statement.
        error.position = None;
        error
    })
}

fn procedure_oid(cx: &Context, text: &str, args: Option<Vec<Type>>) -> Result<Oid> {
    let name = parse_name(text)?;
    let built_in = built_in::available(&cx.schema).filter(|it| it.0.name == name.name);
    let stored = cx.schema.functions_named(&name.name).map(|it| (it.identity(), it.oid, it.namespace));
    let fits = |(types, oid, namespace): &(Vec<Type>, Oid, Oid)| {
        let is_named = |written: &str| namespace_name(&cx.schema, *namespace) == Some(written);
        args.as_ref().is_none_or(|args| args == types)
            && name.schema.as_deref().map_or_else(|| function_name(cx, *oid).is_some_and(|it| it.1), is_named)
    };
    let mut found = built_in.map(|(it, oid, namespace)| (it.args.to_vec(), oid, namespace)).chain(stored).filter(fits);
    match (found.next(), found.next()) {
        (Some((_, oid, _)), None) => Ok(oid),
        (None, _) => bail!(UNDEFINED_FUNCTION, "function \"{text}\" does not exist"),
        _ => bail!(AMBIGUOUS_FUNCTION, "more than one function named \"{text}\""),
    }
}

/// The text of a value of a `reg*` type, if its object exists.
pub(crate) fn reg_output(cx: &Context, ty: Type, oid: Oid) -> Result<Option<String>> {
    let quoted = |name: &str| quote_ident(name).into_owned();
    Ok(match ty {
        Type::REGCLASS => relation(&cx.schema, oid).map(|relation| relation_name(cx, relation)),
        Type::REGTYPE => cx
            .schema
            .type_with_oid(oid)
            .map(|ty| type_name(cx, ty, None))
            .or_else(|| crate::catalog::absent_types::name_of(oid)),
        Type::REGNAMESPACE => namespace_name(&cx.schema, oid).map(quoted),
        Type::REGROLE => cluster::role_name(cx, oid).as_deref().map(quoted),
        Type::REGCOLLATION => collation_with_oid(&cx.schema, oid).map(|collation| collation_name(cx, collation)),
        Type::REGPROC => function_name(cx, oid).map(|it| it.0),
        Type::REGPROCEDURE => function_signature(cx, oid),
        _ => None,
    })
}

impl ObjectNames for Context<'_> {
    fn reg_input(&self, ty: Type, name: &str) -> Result<Oid> {
        reg_input(self, ty, name)
    }

    fn reg_output(&self, ty: Type, oid: Oid) -> Result<Option<String>> {
        reg_output(self, ty, oid)
    }
}
