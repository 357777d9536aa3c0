//! Creates, changes and drops functions, procedures and aggregates.

use std::sync::Arc;

use lc_sql_syntax::ast::plpgsql::Code;
use lc_sql_syntax::ast::{
    self, AlterAction, CreateAggregate, CreateFunction, FunctionBody, FunctionOption, Name, ObjectKind, ParameterMode,
    RoutineName,
};
use lc_sql_syntax::parse_query;
use lc_sql_txn::LockMode;
use lc_sql_types::{Error, Result, Signature, Type, Value, Volatility, bail, error};

use super::dependency::Item;
use super::{drop, lookup, names, namespace, noun, rename, rights, save, text};
use crate::bind::{resolve_declared, resolve_variable_type};
use crate::callable::{Callable, rank_in_path};
use crate::context::Context;
use crate::expr::{Clause, Expr, Op};
use crate::schema::{Aggregate, Body, Declared, Expression, Function, Header, Object, Oid, Parameter, ParsedBody};
use crate::state::OWNER_ROLE;
use crate::statement::Plan;
use crate::stored;

/// `code/check.rs` implements it.
pub(crate) trait BodyChecker {
    /// Checks a new function as PostgreSQL does: the syntax and the variables' types, and in SQL also the statements.
    /// Returns the plan of the last of those.
    fn check_body(&mut self, function: &Arc<Function>) -> Result<Option<Arc<Plan>>>;
}

const PARAMETERS_MAX: usize = 100;

fn invalid(message: impl Into<String>) -> Error {
    Error::new(lc_sql_types::SqlState::INVALID_FUNCTION_DEFINITION, message.into())
}

/// Resolves and locks a type. As in PostgreSQL, a parameter's modifier is ignored.
fn declared(cx: &mut Context, ty: &ast::VariableType) -> Result<Declared> {
    let found = lookup::lock_declared(cx, |cx| resolve_variable_type(cx, ty, |_| None))?;
    Ok(Declared { typmod: if found.domain.is_some() { found.typmod } else { -1 }, ..found })
}

fn parameters(cx: &mut Context, given: &[ast::Parameter]) -> Result<Vec<Parameter>> {
    let mut all = Vec::<Parameter>::new();
    for ast::Parameter { name, mode, ty, default } in given {
        let (ty, inputs) = (declared(cx, ty)?, || all.iter().filter(|it| it.mode.is_input()));
        let overlaps =
            |other: ParameterMode| other.is_input() && mode.is_input() || other.is_output() && mode.is_output();
        let is_array = ty.ty.is_array() || matches!(ty.ty, Type::ANYARRAY | Type::ANYCOMPATIBLEARRAY);
        if !name.is_empty() && all.iter().any(|it| it.name == *name && overlaps(it.mode)) {
            return Err(invalid(format!("parameter name \"{name}\" used more than once")));
        } else if mode.is_input() && inputs().any(|it| it.mode == ParameterMode::Variadic) {
            return Err(invalid("VARIADIC parameter must be the last input parameter"));
        } else if *mode == ParameterMode::Variadic && !is_array {
            return Err(invalid("VARIADIC parameter must be an array"));
        } else if default.is_some() && !mode.is_input() {
            return Err(invalid("only input parameters can have default values"));
        } else if default.is_none() && mode.is_input() && inputs().any(|it| it.default.is_some()) {
            return Err(invalid("input parameters after one with a default value must also have defaults"));
        } else if inputs().count() >= PARAMETERS_MAX {
            bail!(TOO_MANY_ARGUMENTS, "functions cannot have more than {PARAMETERS_MAX} arguments");
        }
        let target = Some((ty.ty, -1)).filter(|it| !it.0.is_polymorphic());
        let default = default.as_ref().map(|it| text::store(cx, it, None, Clause::Default, target)).transpose()?;
        all.push(Parameter { name: name.clone(), mode: *mode, ty, default: default.map(|it| it.0) });
    }
    Ok(all)
}

fn result_type(cx: &mut Context, create: &CreateFunction, parameters: &[Parameter]) -> Result<Declared> {
    let implied = match Vec::from_iter(parameters.iter().filter(|it| it.mode.is_output()))[..] {
        [] => create.is_procedure.then(|| Type::VOID.into()),
        [only] if !create.is_procedure => Some(only.ty),
        _ => Some(Type::RECORD.into()),
    };
    match (create.returns.ty.as_ref().map(|ty| declared(cx, ty)).transpose()?, implied) {
        (Some(written), Some(implied)) if written != implied => Err(invalid(format!(
            "function result type must be {} because of OUT parameters",
            implied.named().display(cx)
        ))),
        (written, implied) => written.or(implied).ok_or_else(|| invalid("function result type must be specified")),
    }
}

fn body(create: &CreateFunction) -> Result<Body> {
    Ok(match (&create.body, create.language.as_deref()) {
        (FunctionBody::Query(query), None | Some("sql")) => {
            Body::Query(Expression { sql: query.to_string(), columns: Vec::new(), objects: Vec::new() })
        }
        (FunctionBody::Query(_), _) => return Err(invalid("inline SQL function body only valid for language SQL")),
        (FunctionBody::Text(text), Some("sql")) => Body::Sql(text.clone()),
        (FunctionBody::Text(text), Some("plpgsql")) => Body::Plpgsql(text.clone()),
        (_, Some(name @ ("c" | "internal"))) => return Err(Error::unsupported(format_args!("language \"{name}\""))),
        (_, Some(name)) => bail!(UNDEFINED_OBJECT, "language \"{name}\" does not exist"),
        (_, None) => return Err(invalid("no language specified")),
    })
}

fn new(header: Header, parameters: Vec<Parameter>, result: Declared, body: Body) -> Function {
    Function {
        header,
        is_procedure: false,
        parameters,
        result,
        returns_set: false,
        body,
        volatility: Volatility::Volatile,
        is_strict: false,
        has_immutable_body: false,
        is_definer: false,
        is_public: true,
        settings: Vec::new(),
        hints: Vec::new(),
        parsed: ParsedBody::default(),
    }
}

pub(super) fn create(cx: &mut Context, create: &CreateFunction) -> Result<()> {
    let (namespace, body) = (namespace::for_new(cx, &create.name, false)?, body(create)?);
    let parameters = parameters(cx, &create.parameters)?;
    let result = result_type(cx, create, &parameters)?;
    let function = new(names::header(cx, namespace, &create.name.name)?, parameters, result, body);
    let mut function = Function { is_procedure: create.is_procedure, returns_set: create.returns.is_set, ..function };
    create.options.iter().try_for_each(|option| set_option(cx, &mut function, option))?;
    check_types(&function)?;
    // The body may call the function itself.
    let mut function = store(cx, function, create.or_replace)?;
    if let Body::Query(query) = function.body.clone() {
        let query = lookup::with_locks(cx, LockMode::AccessShare, |cx| {
            let plan = cx.check_body(&Arc::new(function.clone()))?;
            let plan = plan
                .ok_or_else(|| invalid("SQL function with unquoted function body cannot have polymorphic arguments"))?;
            let query = text::store_query(cx, &parse_query(&query.sql)?, &plan.dependencies)?;
            Ok((query.clone(), query.objects))
        })?;
        function.body = Body::Query(query);
    } else if cx.session.settings.get("check_function_bodies")? == "on" {
        cx.check_body(&Arc::new(function.clone()))?;
    }
    function.has_immutable_body = has_immutable_body(cx, &Arc::new(function.clone()));
    save(cx, function)
}

fn check_types(function: &Function) -> Result<()> {
    let is_open = |it: &Parameter| it.ty.ty.is_polymorphic();
    let is_special = |ty: Type| ty.is_pseudo() && !ty.is_polymorphic() && ty.base() != Type::RECORD;
    let (result, is_plpgsql) = (function.result.ty, matches!(function.body, Body::Plpgsql(_)));
    if (result.is_polymorphic() || function.outputs().any(is_open)) && !function.inputs().any(is_open) {
        Err(invalid("cannot determine result data type")
            .with_detail("A polymorphic result requires at least one polymorphic input."))
    } else if let Some(it) = function.parameters.iter().find(|it| is_special(it.ty.ty)) {
        Err(invalid(format!("functions cannot have arguments of type {}", it.ty.ty)))
    } else if is_special(result) && result != Type::VOID && !(result == Type::TRIGGER && is_plpgsql) {
        Err(invalid(format!("functions in this language cannot return type {result}")))
    } else if result == Type::TRIGGER && !function.parameters.is_empty() {
        Err(invalid("trigger functions cannot have declared arguments"))
    } else {
        Ok(())
    }
}

fn set_option(cx: &Context, function: &mut Function, option: &FunctionOption) -> Result<()> {
    let mut assign = |set: &ast::Set| -> Result<()> {
        let (name, value) = crate::state::settings::function_setting(cx.session, set)?;
        function.settings.retain(|it| it.0 != name);
        function.settings.extend(value.map(|value| (name, value)));
        Ok(())
    };
    match option {
        FunctionOption::Set(set) => assign(set)?,
        FunctionOption::SetFromCurrent(name) => {
            let value = cx.session.settings.get(name)?.to_owned();
            assign(&ast::Set { name: name.clone(), values: Vec::new(), local: true })?;
            function.settings.push((name.clone(), value));
        }
        FunctionOption::ResetAll => function.settings.clear(),
        FunctionOption::SecurityDefiner(is_definer) => function.is_definer = *is_definer,
        _ if function.is_procedure => return Err(invalid("invalid attribute in procedure definition")),
        FunctionOption::Volatility(volatility) => function.volatility = *volatility,
        FunctionOption::Strict(is_strict) => function.is_strict = *is_strict,
        FunctionOption::Hint(name @ ("COST" | "ROWS"), value) if !value.parse().is_ok_and(|it: f32| it > 0.0) => {
            bail!(INVALID_PARAMETER_VALUE, "{name} must be positive")
        }
        FunctionOption::Hint("ROWS", _) if !function.returns_set => {
            bail!(INVALID_PARAMETER_VALUE, "ROWS is not applicable when function does not return a set")
        }
        FunctionOption::Hint(name, value) => {
            function.hints.retain(|it| it.0 != *name);
            function.hints.push(((*name).to_owned(), value.clone()));
        }
    }
    Ok(())
}

/// Locks the name, and returns the other function with the same name and inputs.
fn claim(cx: &mut Context, function: &Function) -> Result<Option<Arc<Function>>> {
    names::lock(cx, function.namespace, &function.name)?;
    let is_same = |it: &&Arc<Function>| it.namespace == function.namespace && it.identity() == function.identity();
    Ok(cx.schema.functions_named(&function.name).find(is_same).filter(|it| it.oid != function.oid).cloned())
}

fn duplicate(function: &Function) -> Error {
    error!(DUPLICATE_FUNCTION, "function \"{}\" already exists with same argument types", function.name)
}

/// Stores a new function, or replaces the one with its name and inputs.
fn store(cx: &mut Context, mut function: Function, or_replace: bool) -> Result<Function> {
    let old = lookup::with_locks(cx, LockMode::AccessExclusive, |cx| match claim(cx, &function)? {
        Some(_) if !or_replace => Err(duplicate(&function)),
        Some(old) => rights::require_ownership(cx, old.oid).map(|()| (Some(old.clone()), vec![old.oid])),
        None => Ok((None, Vec::new())),
    })?;
    if let Some(old) = old {
        let hint = format!("Use DROP {} {} first.", old.noun().to_uppercase(), stored::signature(cx, &old));
        check_replacement(&old, &function).map_err(|error| error.with_hint(hint))?;
        (function.header, function.is_public) = (old.header.clone(), old.is_public);
    }
    bind_to_owner(cx, &mut function)?;
    save(cx, function.clone()).map(|()| function)
}

/// The callers of a function must keep working.
fn check_replacement(old: &Function, new: &Function) -> Result<()> {
    let result = |it: &Function| {
        let fields = it.outputs().filter(|_| it.result.ty == Type::RECORD).map(|it| (it.name.clone(), it.ty));
        (it.result, it.returns_set, Vec::from_iter(fields))
    };
    let renamed = old.inputs().zip(new.inputs()).find(|(old, new)| !old.name.is_empty() && old.name != new.name);
    if old.noun() != new.noun() {
        bail!(WRONG_OBJECT_TYPE, "cannot change routine kind")
    } else if result(old) != result(new) {
        Err(invalid("cannot change return type of existing function"))
    } else if let Some((old, _)) = renamed {
        Err(invalid(format!("cannot change name of input parameter \"{}\"", old.name)))
    } else if old.inputs().zip(new.inputs()).any(|(old, new)| old.default.is_some() && new.default.is_none()) {
        Err(invalid("cannot remove parameter defaults from existing function"))
    } else {
        Ok(())
    }
}

/// A `SECURITY DEFINER` function acts as its owner, so owning the database is not enough to change what it does. The
/// key keeps it from acting as a later user with the same name.
fn bind_to_owner(cx: &mut Context, function: &mut Function) -> Result<()> {
    let owner = function.owner.clone();
    let Some(access) = cx.session.access().filter(|_| function.is_definer && owner != OWNER_ROLE) else {
        return Ok(());
    };
    if !access.is_superuser() && !access.is_member(&owner) {
        bail!(INSUFFICIENT_PRIVILEGE, "must be member of role \"{owner}\"");
    } else if !function.has_own_rights() {
        function.header.owner_key = cx.session.owner_key(&owner)?;
    }
    Ok(())
}

pub(super) fn create_aggregate(cx: &mut Context, create: &CreateAggregate) -> Result<()> {
    let (namespace, parameters) = (namespace::for_new(cx, &create.name, false)?, parameters(cx, &create.parameters)?);
    if parameters.iter().any(|it| it.mode != ParameterMode::In || it.default.is_some()) {
        return Err(Error::unsupported("an aggregate with a default, an output or VARIADIC"));
    }
    let state = lookup::lock_declared(cx, |cx| resolve_declared(cx, &create.state))?;
    let types = Vec::from_iter([state.ty].into_iter().chain(parameters.iter().map(|it| it.ty.ty)));
    let (transition, is_transition_strict, returned) = support_function(cx, &create.transition, &types)?;
    if !returned.ty.is_polymorphic() && returned.ty != state.ty {
        bail!(
            DATATYPE_MISMATCH,
            "return type of transition function {} is not {}",
            create.transition,
            state.ty.display(cx)
        );
    } else if is_transition_strict && create.initial.is_none() && types.get(1) != Some(&state.ty) {
        return Err(invalid(
            "must not omit initial value when transition function is strict and transition type is not compatible with input type",
        ));
    }
    if let Some(initial) = create.initial.as_ref().filter(|_| !state.ty.is_polymorphic()) {
        Value::from_text(initial, state.ty, cx)?;
    }
    let finish = create.finish.as_ref().map(|name| support_function(cx, name, &types[..1])).transpose()?;
    let (result, finish) = (finish.as_ref().map_or(state, |it| it.2), finish.map(|it| it.0));
    let body = Aggregate { transition, is_transition_strict, finish, state, initial: create.initial.clone() };
    let function = new(names::header(cx, namespace, &create.name.name)?, parameters, result, Body::Aggregate(body));
    check_types(&function)?;
    store(cx, Function { volatility: Volatility::Immutable, ..function }, create.or_replace).map(std::mem::drop)
}

/// The query that calls a function of an aggregate, whether that is strict, and its result.
fn support_function(cx: &mut Context, name: &Name, types: &[Type]) -> Result<(Expression, bool, Declared)> {
    let example = |ty: &Type| match *ty {
        Type::ANYARRAY | Type::ANYCOMPATIBLEARRAY => Type::INT4.array(),
        ty if ty.is_polymorphic() => Type::INT4,
        ty => ty,
    };
    lookup::with_locks(cx, LockMode::AccessShare, |cx| {
        let call = ast::Call { name: name.clone(), ..ast::Call::default() };
        let resolved = Callable::resolve(cx, &call, types.iter().map(example).collect(), false)?;
        let concrete = |ty: Type| if types.iter().any(|it| it.is_polymorphic()) { ty } else { resolved.result }.into();
        let (is_strict, result) = match &resolved.function {
            Callable::Stored(it, _) if !it.is_procedure && !it.returns_set && !it.is_aggregate() => {
                crate::access::require_execute(cx, it).map(|()| (it.is_strict, it.result))?
            }
            Callable::Function(it) if matches!(it.body, lc_sql_types::Body::Scalar(_)) => {
                (it.strict, concrete(it.signature.result))
            }
            _ => bail!(WRONG_OBJECT_TYPE, "{name} is not a function that returns one value"),
        };
        let objects = Vec::from_iter(resolved.function.definition(cx));
        let namespace = resolved.function.namespace(cx).and_then(|it| text::namespace_name(&cx.schema, it));
        let args = Vec::from_iter((1..=types.len()).map(|number| format!("${number}"))).join(", ");
        let sql = format!("SELECT {}({args})", Name::new(namespace, &name.name));
        Ok(((Expression { sql, columns: Vec::new(), objects: objects.clone() }, is_strict, result), objects))
    })
}

/// Finds a routine of stored code by its name and, if they are written, the types of its parameters.
pub(crate) fn find(cx: &Context, kind: ObjectKind, RoutineName { name, parameters }: &RoutineName) -> Result<Oid> {
    lookup::check_database(cx, name)?;
    let inputs = parameters.iter().flatten().filter(|it| it.mode.is_input());
    let types = inputs.map(|it| resolve_variable_type(cx, &it.ty, |_| None).map(Declared::named));
    let types = types.collect::<Result<Vec<_>>>().map_err(super::without_position)?;
    let namespace = name.schema.as_ref().map(|it| lookup::find_namespace(cx, it)).transpose()?;
    let rank = |it: &Function| {
        namespace.map_or_else(|| rank_in_path(cx, it.namespace), |own| (own == it.namespace).then_some(0))
    };
    let fits = |it: &&Arc<Function>| {
        parameters.is_none()
            || it.identity() == types
            || it.arguments().map(|it| it.ty.named()).eq(types.iter().copied())
    };
    let mut found =
        Vec::from_iter(cx.schema.functions_named(&name.name).filter(fits).filter_map(|it| Some((rank(it)?, it))));
    found.sort_by_key(|it| it.0);
    let (noun, listed) = (noun(kind), Vec::from_iter(types.iter().map(|ty| ty.display(cx))).join(", "));
    let is_built_in = |(callable, signature): (Callable, &Signature)| {
        let is_seen =
            callable.namespace(cx).is_some_and(|own| namespace.map_or(rank_in_path(cx, own).is_some(), |it| it == own));
        is_seen && (parameters.is_none() || signature.args == types)
    };
    match &found[..] {
        [] if Callable::named(&name.name).any(is_built_in) => Err(unchangeable()),
        [] if parameters.is_none() => bail!(UNDEFINED_FUNCTION, "could not find a {noun} named \"{name}\""),
        [] => bail!(UNDEFINED_FUNCTION, "{noun} {name}({listed}) does not exist"),
        [(_, first), rest @ ..]
            if parameters.is_none() && rest.iter().any(|it| it.1.identity() != first.identity()) =>
        {
            bail!(AMBIGUOUS_FUNCTION, "{noun} name \"{name}\" is not unique")
        }
        [(_, it), ..]
            if kind == ObjectKind::Routine
                || it.noun() == noun
                || kind == ObjectKind::Function && it.is_aggregate() =>
        {
            Ok(it.oid)
        }
        _ => bail!(WRONG_OBJECT_TYPE, "{name}({listed}) is not a {noun}"),
    }
}

pub(crate) fn find_changeable(cx: &Context, kind: ObjectKind, name: &RoutineName) -> Result<Oid> {
    let oid = find(cx, kind, name)?;
    cx.schema.object(oid).map(|_| oid).ok_or_else(unchangeable)
}

fn unchangeable() -> Error {
    Error::unsupported("changing a built-in function, or one of an extension,")
}

fn open(
    cx: &mut Context,
    kind: ObjectKind,
    name: &RoutineName,
    is_allowed: fn(&Context, Oid) -> Result<()>,
) -> Result<Oid> {
    lookup::with_locks(cx, LockMode::AccessExclusive, |cx| {
        let oid = find_changeable(cx, kind, name)?;
        is_allowed(cx, oid).map(|()| (oid, vec![oid]))
    })
}

fn locked(cx: &Context, oid: Oid) -> Result<Function> {
    match lookup::object(cx, oid)? {
        Object::Function(function) => Ok(Arc::unwrap_or_clone(function)),
        _ => Err(Error::internal("a locked function is missing")),
    }
}

pub(super) fn alter(cx: &mut Context, kind: ObjectKind, name: &RoutineName, action: &AlterAction) -> Result<()> {
    let oid = open(cx, kind, name, rights::require_ownership)?;
    let mut function = locked(cx, oid)?;
    match action {
        AlterAction::Rename(name) => function.header.name.clone_from(name),
        AlterAction::SetSchema(target) => {
            function.header.namespace = rename::target_namespace(cx, function.namespace, target)?
        }
        AlterAction::Comment(text) => function.header.comment = text.clone().filter(|text| !text.is_empty()),
        AlterAction::Owner(owner) => names::give(cx, &mut function.header, super::named_owner(cx, owner).as_deref())?,
        AlterAction::Function(options) if !function.is_aggregate() => {
            options.iter().try_for_each(|option| set_option(cx, &mut function, option))?
        }
        _ => bail!(WRONG_OBJECT_TYPE, "\"{}\" is an aggregate function", function.name),
    }
    match action {
        AlterAction::Comment(_) => save(cx, function),
        AlterAction::Rename(_) | AlterAction::SetSchema(_) => match claim(cx, &function)? {
            Some(other) => Err(duplicate(&other)),
            None => rename::save_renamed(cx, function.into()),
        },
        _ => bind_to_owner(cx, &mut function).and_then(|()| save(cx, function)),
    }
}

pub(super) fn drop_named(
    cx: &mut Context,
    kind: ObjectKind,
    names: &[RoutineName],
    if_exists: bool,
    cascade: bool,
) -> Result<()> {
    let mut targets = Vec::new();
    for name in names {
        let opened = open(cx, kind, name, rights::require_removal);
        targets.extend(lookup::optional(cx, if_exists, opened)?.map(Item::whole));
    }
    drop::drop_items(cx, &targets, cascade)
}

/// Grants `EXECUTE` to `PUBLIC`, or revokes it. The caller has checked the ownership.
pub(crate) fn set_public(cx: &mut Context, oid: Oid, is_public: bool) -> Result<()> {
    lookup::with_locks(cx, LockMode::AccessExclusive, |_| Ok(((), vec![oid])))?;
    match cx.schema.function(oid).filter(|it| it.is_public != is_public) {
        Some(function) => save(cx, Function { is_public, ..Function::clone(function) }),
        None => Ok(()),
    }
}

/// Whether a new function in SQL only evaluates one immutable expression of built-in functions.
fn has_immutable_body(cx: &mut Context, function: &Arc<Function>) -> bool {
    let is_one_expression = |code: Arc<Code>| code.body.len() == 1 && code.tables.iter().all(|it| it.ends_with("()"));
    if function.is_plpgsql() || function.returns_set || !function.code(cx.session).is_ok_and(is_one_expression) {
        return false;
    }
    // A dump creates a function before the objects that it names.
    let Ok(Some(plan)) = cx.check_body(function) else { return false };
    plan.as_expression().is_some_and(|value| {
        let is_stored = |part: &Expr| matches!(part.op, Op::Stored(_));
        value.ty == function.result.ty
            && value.volatility() == Volatility::Immutable
            && value.find(&is_stored).is_none()
    })
}
