//! Finds the function that a call means. The binder and the printer of definitions both ask here, so they agree.

use std::sync::LazyLock;

use lc_sql_syntax::ast::Call;
use lc_sql_types::{Function, Resolved, Result, Signature, Type, bail, error, functions_named, resolve_function};

use crate::context::Context;
use crate::plan::node::WindowFunction;
use crate::routine::Routine;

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
#[derive(Clone, Copy)]
pub(crate) enum Callable {
    Function(&'static Function),
    Routine(&'static Routine),
    Window(&'static WindowFunction),
}

impl Callable {
    /// The overloads of a name.
    pub fn named(name: &str) -> impl Iterator<Item = (Callable, &'static Signature)> {
        let functions = functions_named(name).iter().map(|it| (Callable::Function(it), &it.signature));
        let routines = Routine::named(name).iter().map(|(it, signature)| (Callable::Routine(it), signature));
        let windows = WINDOW_FUNCTIONS.iter().map(|(it, signature)| (Callable::Window(it), signature));
        functions.chain(routines).chain(windows.filter(move |(_, signature)| signature.name == name))
    }

    /// The overload for arguments of these types, which are in the order of the parameters.
    pub fn resolve(cx: &Context, call: &Call, mut types: Vec<Type>) -> Result<Resolved<Callable>> {
        let name = &*call.name.name;
        if types.len() > ARGUMENTS_MAX {
            bail!(TOO_MANY_ARGUMENTS, "cannot pass more than {ARGUMENTS_MAX} arguments to a function");
        }
        if let Some(last) = types.last_mut().filter(|last| call.variadic && **last != Type::UNKNOWN) {
            *last = last.element().ok_or_else(|| error!(DATATYPE_MISMATCH, "VARIADIC argument must be an array"))?;
        }
        let is_visible = matches!(call.name.schema.as_deref(), None | Some("pg_catalog")) || name.starts_with("_pg_");
        let fits = |(_, signature): &(Callable, &Signature)| is_visible && (signature.variadic || !call.variadic);
        resolve_function(name, Callable::named(name).filter(fits), &types, cx)
    }
}
