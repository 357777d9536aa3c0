//! Finds the function that a call means. The binder and the printer of definitions both ask here, so they agree.

use std::borrow::Cow;
use std::sync::{Arc, LazyLock};

use lc_sql_syntax::ast::{Call, ParameterMode};
use lc_sql_types::{Function, Resolved, Result, Signature, Type, bail, error, functions_named, resolve_function};

use crate::context::Context;
use crate::plan::node::WindowFunction;
use crate::routine::Routine;
use crate::schema::{self, Oid, PG_CATALOG};

const ARGUMENTS_MAX: usize = 100;

static WINDOW_FUNCTIONS: LazyLock<[(WindowFunction, Signature); 11]> = LazyLock::new(|| {
    [
        (WindowFunction::RowNumber, "row_number() int8"),
        (WindowFunction::Rank, "rank() int8"),
        (WindowFunction::DenseRank, "dense_rank() int8"),
        (WindowFunction::PercentRank, "percent_rank() float8"),
        (WindowFunction::CumeDist, "cume_dist() float8"),
        (WindowFunction::Ntile, "ntile(int4) int4"),
        (WindowFunction::Lag, "lag(anycompatible, int4?, anycompatible?) anycompatible"),
        (WindowFunction::Lead, "lead(anycompatible, int4?, anycompatible?) anycompatible"),
        (WindowFunction::FirstValue, "first_value(anyelement) anyelement"),
        (WindowFunction::LastValue, "last_value(anyelement) anyelement"),
        (WindowFunction::NthValue, "nth_value(anyelement, int4) anyelement"),
    ]
    .map(|(function, signature)| (function, Signature::parse(signature)))
});

/// One overload of anything that SQL calls by name.
#[derive(Clone)]
pub(crate) enum Callable {
    /// With the position among the call's arguments of each of the function's, or `None` for its default.
    Stored(Arc<schema::Function>, Vec<Option<usize>>),
    Function(&'static Function),
    Routine(&'static Routine),
    Window(&'static WindowFunction),
}

impl Callable {
    /// The built-in overloads of a name.
    pub fn named(name: &str) -> impl Iterator<Item = (Callable, &'static Signature)> {
        let functions = functions_named(name).iter().map(|it| (Callable::Function(it), &it.signature));
        let routines = Routine::named(name).iter().map(|(it, signature)| (Callable::Routine(it), signature));
        let windows = WINDOW_FUNCTIONS.iter().map(|(it, signature)| (Callable::Window(it), signature));
        functions.chain(routines).chain(windows.filter(move |(_, signature)| signature.name == name))
    }

    /// The overload for arguments of these types. Stored text qualifies all names that are not built in.
    pub fn resolve(cx: &Context, call: &Call, mut types: Vec<Type>, is_stored: bool) -> Result<Resolved<Callable>> {
        let name = &*call.name.name;
        if types.len() > ARGUMENTS_MAX {
            bail!(TOO_MANY_ARGUMENTS, "cannot pass more than {ARGUMENTS_MAX} arguments to a function");
        }
        if let Some(last) = types.last_mut().filter(|last| call.variadic && **last != Type::UNKNOWN) {
            *last = last.element().ok_or_else(|| error!(DATATYPE_MISMATCH, "VARIADIC argument must be an array"))?;
        }
        let mut candidates: Vec<(usize, Callable, Cow<Signature>)> = Vec::new();
        let fits = |(_, signature): &(Callable, &Signature)| {
            call.arg_names.is_empty() && (signature.variadic || !call.variadic)
        };
        for (callable, signature) in Callable::named(name).filter(fits) {
            let rank = callable.namespace(cx).and_then(|namespace| rank(cx, call, namespace, is_stored));
            // An extension in `pg_catalog` can repeat a built-in function.
            let is_own = callable.definition(cx).is_none();
            let is_new =
                |rank: &usize| is_own || !candidates.iter().any(|it| it.0 == *rank && it.2.args == signature.args);
            candidates.extend(rank.filter(is_new).map(|rank| (rank, callable, Cow::Borrowed(signature))));
        }
        for function in cx.schema.functions_named(name) {
            let found = rank(cx, call, function.namespace, is_stored).zip(arrange(function, call, types.len()));
            candidates.extend(found.map(|(rank, (order, signature))| {
                (rank, Callable::Stored(function.clone(), order), Cow::Owned(signature))
            }));
        }
        // Of two overloads with the same types, the search path chooses, and then the one that is not variadic wins.
        let taken =
            |it: &Signature| it.takes(types.len()).then(|| Vec::from_iter((0..types.len()).map(|at| it.parameter(at))));
        let is_hidden = |(rank, _, signature): &(usize, Callable, Cow<Signature>)| {
            let mut earlier =
                candidates.iter().filter(|other| (other.0, other.2.variadic) < (*rank, signature.variadic));
            earlier.any(|other| {
                (other.0 != *rank || matches!(other.1, Callable::Stored(..))) && taken(&other.2) == taken(signature)
            })
        };
        resolve_function(
            name,
            candidates.iter().filter(|it| !is_hidden(it)).map(|it| (it.1.clone(), &*it.2)),
            &types,
            cx,
        )
    }

    /// `None` if it belongs to an extension that the database lacks.
    pub fn namespace(&self, cx: &Context) -> Option<Oid> {
        match self {
            Callable::Stored(function, _) => Some(function.namespace),
            Callable::Function(Function { extension: Some(name), .. }) => {
                cx.schema.extension(name).map(|it| it.namespace)
            }
            _ => Some(PG_CATALOG),
        }
    }

    /// The user's object without which it does not exist.
    pub fn definition(&self, cx: &Context) -> Option<Oid> {
        match self {
            Callable::Stored(function, _) => Some(function.oid).filter(|oid| *oid >= lc_sql_types::FIRST_USER_OID),
            Callable::Function(function) => cx.schema.extension(function.extension?).map(|it| it.oid),
            _ => None,
        }
    }
}

/// The place of a namespace among those in which a call looks for its function.
fn rank(cx: &Context, call: &Call, namespace: Oid, is_stored: bool) -> Option<usize> {
    match call.name.schema.as_deref() {
        Some(written) if namespace == PG_CATALOG => {
            (written == "pg_catalog" || call.name.name.starts_with("_pg_")).then_some(0)
        }
        Some(written) => {
            cx.schema.search(cx.session.search_path(), Some(written), Some).filter(|it| *it == namespace).map(|_| 0)
        }
        None if is_stored => (namespace == PG_CATALOG).then_some(0),
        None => rank_in_path(cx, namespace),
    }
}

/// A function in a temporary namespace needs its qualified name.
pub(crate) fn rank_in_path(cx: &Context, namespace: Oid) -> Option<usize> {
    let place = |name: &str| cx.session.search_path().iter().position(|listed| listed == name).map(|at| at + 1);
    match cx.schema.namespace(namespace) {
        Some(namespace) => place(&namespace.name).filter(|_| !namespace.temporary),
        None => Some(place("pg_catalog").unwrap_or(0)),
    }
}

/// Matches `count` arguments with a function's parameters. The signature has their types in the order of the call.
fn arrange(function: &schema::Function, call: &Call, count: usize) -> Option<(Vec<Option<usize>>, Signature)> {
    let (parameters, positional) = (Vec::from_iter(function.arguments()), count - call.arg_names.len());
    let variadic = parameters.last().is_some_and(|it| it.mode == ParameterMode::Variadic) && count >= parameters.len();
    if count > parameters.len() && (!variadic || call.variadic) || call.variadic && !variadic {
        return None;
    }
    let place = |(at, parameter): (usize, &&schema::Parameter)| {
        let named = call.arg_names.iter().position(|name| *name == parameter.name).map(|at| positional + at);
        (at < positional).then_some(at).or(named).map(Some).or(parameter.default.as_ref().map(|_| None))
    };
    let order: Vec<_> = parameters.iter().enumerate().map(place).collect::<Option<_>>()?;
    let parameter_of = |at| order.iter().position(|place| *place == Some(at)).map(|it| parameters[it].ty.ty);
    let mut args: Vec<_> = (0..count.min(parameters.len())).map(parameter_of).collect::<Option<_>>()?;
    if let Some(last) = args.last_mut().filter(|_| variadic) {
        *last = match *last {
            Type::ANYARRAY => Type::ANYELEMENT,
            Type::ANYCOMPATIBLEARRAY => Type::ANYCOMPATIBLE,
            array => array.base(),
        };
    }
    Some((order, Signature { name: "", args, optional: 0, variadic, result: Type::VOID, columns: Vec::new() }))
}
