//! The registry of built-in functions, operators and aggregates.
//!
//! Each submodule has a table of [`Definition`]s, whose bodies call the [`Call`] `c` and the arguments `a`.

mod aggregates;
mod arrays;
mod bytes;
mod citext;
pub(crate) mod comparisons;
mod crypto;
mod dates;
mod degrees;
mod inspection;
mod json;
mod matching;
pub(crate) mod math;
mod networks;
pub(crate) mod number_template;
mod series;
mod statistics;
pub(crate) mod strings;
pub(crate) mod unicode;
mod uuids;

use std::collections::BTreeMap;
use std::fmt;
use std::sync::LazyLock;

use crate::types::{bits, hstore, ltree, macaddr, money, point, range};
use crate::{
    Collation, Comparison, Environment, Error, Letters, Result, Signature, Type, Value, jsonpath, search, trigrams,
};

/// One overload of a built-in function, operator or aggregate.
pub struct Function {
    /// Its number in `pg_proc` or `pg_operator`. It changes between releases, and must not be stored.
    pub oid: u32,
    /// Its name and types.
    pub signature: Signature,
    /// True if the caller handles NULL arguments: the result is NULL or has no rows, and an aggregate skips the row.
    pub strict: bool,
    /// When equal arguments give equal results.
    pub volatility: Volatility,
    /// Its code.
    pub body: Body,
    /// The extension without which it has no name.
    pub extension: Option<&'static str>,
}

/// When equal arguments give equal results.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Volatility {
    /// Always.
    Immutable,
    /// Within a statement.
    Stable,
    /// Never for certain.
    Volatile,
}

/// The code of a function.
#[derive(Clone, Copy, Debug)]
pub enum Body {
    /// Returns one value.
    Scalar(fn(&Call, &[Value]) -> Result<Value>),
    /// Returns rows.
    Set(fn(&Call, &[Value]) -> Result<Rows>),
    /// Starts a group.
    Aggregate(fn() -> Box<dyn Accumulator>),
    /// Takes the direct arguments, and the sorted values of `WITHIN GROUP` without NULLs.
    OrderedSet(fn(&Call, &[Value], Sorted) -> Result<Value>),
}

/// Sorted values, which may be in a file.
#[derive(Clone, Copy)]
pub struct Sorted<'a> {
    /// Their number.
    pub count: usize,
    /// Reads the one at a position below `count`.
    pub get: &'a dyn Fn(usize) -> Result<Value>,
}

/// The rows of a set-returning function. There can be very many, so the caller checks for interrupts.
pub type Rows = Box<dyn Iterator<Item = Result<Vec<Value>>> + Send>;

/// What a function gets besides its arguments.
#[derive(Clone, Copy)]
pub struct Call<'a> {
    /// The running statement.
    pub env: &'a dyn Environment,
    /// The resolved types of the arguments.
    pub types: &'a [Type],
    /// The resolved type of the result.
    pub result: Type,
    /// The collation of the arguments, if the function [depends on it](Function::collation_for).
    pub collation: Collation,
}

/// The state of an aggregate for one group.
pub trait Accumulator: Send {
    /// Adds a row's arguments.
    fn add(&mut self, call: &Call, args: &[Value]) -> Result<()>;

    /// Takes back the oldest row, for a window frame whose start moves. After false, the accumulator is of no more use.
    fn remove(&mut self, _call: &Call, _args: &[Value]) -> Result<bool> {
        Ok(false)
    }

    /// The result so far. A window can add more rows afterwards.
    fn finish(&self, call: &Call) -> Result<Value>;

    /// An estimate of the memory held, in constant time.
    fn memory_bytes(&self) -> usize {
        size_of_val(self)
    }
}

impl Function {
    /// Calls a scalar function, with the rule for strict ones.
    #[inline]
    pub fn call(&self, call: &Call, args: &[Value]) -> Result<Value> {
        match self.body {
            _ if self.strict && args.iter().any(Value::is_null) => Ok(Value::Null),
            Body::Scalar(body) => body(call, args),
            _ => Err(Error::internal("a function that is not scalar was called as one")),
        }
    }

    /// If the result for these types depends on a collation, the way to reduce one to the part that matters.
    pub fn collation_for(&self, types: &[Type]) -> Option<fn(Collation) -> Collation> {
        match (self.signature.name, types) {
            ("<" | "<=" | ">" | ">=" | "min" | "max", [ty, ..]) if Collation::orders(*ty) => Some(Collation::for_order),
            ("substring", [_, Type::INT4, ..]) => None,
            (name, [ty, ..]) if ty.is_string() && Letters::matter_to(name) => Some(Collation::for_letters),
            _ => None,
        }
    }

    /// Whether it hashes text, or looks for one text in another or in an array. That needs a deterministic collation.
    pub fn searches_text(&self, types: &[Type]) -> bool {
        match (self.signature.name, types) {
            (_, [ty, ..]) if !Collation::applies_to(*ty) => false,
            ("substring", [_, pattern, ..]) => pattern.is_string(),
            ("hashtext" | "hashtextextended", _) => true,
            ("~~" | "!~~" | "~~*" | "!~~*" | "~" | "!~" | "~*" | "!~*" | "^@" | "@>" | "<@" | "&&", _)
            | ("strpos" | "position" | "replace" | "split_part" | "starts_with" | "string_to_array", _)
            | ("string_to_table" | "array_position" | "array_positions" | "array_remove" | "array_replace", _) => true,
            (name, _) => name.starts_with("regexp_"),
        }
    }

    /// The extension that has this operator in PostgreSQL.
    pub fn extension_of_operator(&self) -> Option<&'static str> {
        self.extension.or_else(|| self.signature.args.iter().find_map(|ty| ty.extension()))
    }

    /// Which comparison this is, if it is an operator that only tests [`Value::cmp`].
    pub fn comparison(&self) -> Option<Comparison> {
        Comparison::from_symbol(self.signature.name)
    }
}

impl PartialEq for Function {
    fn eq(&self, other: &Function) -> bool {
        self.oid == other.oid
    }
}

impl Eq for Function {}

impl fmt::Debug for Function {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        self.signature.fmt(f)
    }
}

/// The overloads that share one body. They are strict and immutable unless marked otherwise.
#[derive(Clone, Copy)]
pub(crate) struct Definition {
    /// Names and operator symbols, separated by spaces.
    names: &'static str,
    /// [Signatures](Signature::parse) without the name, separated by semicolons.
    signatures: &'static str,
    /// The types that `$` stands for, separated by spaces. `#` is the type of the bounds of such a range.
    over: &'static str,
    strict: bool,
    volatility: Volatility,
    body: Body,
}

const fn define(names: &'static str, signatures: &'static str, body: Body) -> Definition {
    Definition { names, signatures, over: "", strict: true, volatility: Volatility::Immutable, body }
}

pub(crate) const fn scalar(
    names: &'static str,
    signatures: &'static str,
    body: fn(&Call, &[Value]) -> Result<Value>,
) -> Definition {
    define(names, signatures, Body::Scalar(body))
}

pub(crate) const fn set(
    names: &'static str,
    signatures: &'static str,
    body: fn(&Call, &[Value]) -> Result<Rows>,
) -> Definition {
    define(names, signatures, Body::Set(body))
}

pub(crate) const fn aggregate(
    names: &'static str,
    signatures: &'static str,
    start: fn() -> Box<dyn Accumulator>,
) -> Definition {
    define(names, signatures, Body::Aggregate(start))
}

impl Definition {
    pub const fn over(self, over: &'static str) -> Definition {
        Definition { over, ..self }
    }

    pub const fn takes_nulls(self) -> Definition {
        Definition { strict: false, ..self }
    }

    pub const fn stable(self) -> Definition {
        Definition { volatility: Volatility::Stable, ..self }
    }

    const fn volatile(self) -> Definition {
        Definition { volatility: Volatility::Volatile, ..self }
    }
}

const INTEGERS: &str = "int2 int4 int8";
const FLOATS: &str = "float4 float8";

#[inline]
pub(crate) fn ok(result: impl Into<Value>) -> Result<Value> {
    Ok(result.into())
}

pub(crate) fn count(count: usize) -> Result<Value> {
    ok(count as i64)
}

/// A string that may have grown beyond the limit.
pub(crate) fn checked_text(text: String) -> Result<Value> {
    crate::value::check_size(text.len()).map(|()| text.into())
}

pub(crate) fn text_or<'a>(args: &'a [Value], index: usize, default: &'a str) -> Result<&'a str> {
    args.get(index).map_or(Ok(default), Value::as_str)
}

pub(crate) fn int_or(args: &[Value], index: usize, default: i64) -> Result<i64> {
    args.get(index).map_or(Ok(default), Value::as_int)
}

pub(crate) fn bool_or(args: &[Value], index: usize, default: bool) -> Result<bool> {
    args.get(index).map_or(Ok(default), Value::as_bool)
}

fn column(values: impl Iterator<Item = Result<Value>> + Send + 'static) -> Result<Rows> {
    Ok(Box::new(values.map(|value| Ok(vec![value?]))))
}

/// A row for each element of an array, and none for NULL.
pub(crate) fn unnest(array: Value) -> Result<Rows> {
    column(
        (0..).map_while(move |index| {
            array.non_null()?.as_array().map(|array| array.items.get(index).cloned()).transpose()
        }),
    )
}

#[derive(Default)]
struct Registry {
    functions: BTreeMap<&'static str, Vec<Function>>,
    operators: BTreeMap<&'static str, Vec<Function>>,
}

/// PostgreSQL 15 leaves the oids from here to 9999 unused.
const FIRST_OID: u32 = 7000;

static REGISTRY: LazyLock<Registry> = LazyLock::new(|| {
    let tables = [
        aggregates::TABLE,
        arrays::TABLE,
        bytes::TABLE,
        comparisons::TABLE,
        dates::TABLE,
        degrees::TABLE,
        inspection::TABLE,
        json::TABLE,
        matching::TABLE,
        math::TABLE,
        networks::TABLE,
        series::TABLE,
        statistics::TABLE,
        strings::TABLE,
        unicode::TABLE,
        bits::TABLE,
        macaddr::TABLE,
        money::TABLE,
        point::TABLE,
        range::TABLE,
        jsonpath::TABLE,
        search::TABLE,
    ];
    let (mut registry, mut oid) = (Registry::default(), FIRST_OID);
    let extensions = [
        ("citext", citext::TABLE),
        ("pgcrypto", crypto::TABLE),
        ("uuid-ossp", uuids::TABLE),
        ("hstore", hstore::TABLE),
        ("ltree", ltree::TABLE),
        ("pg_trgm", trigrams::TABLE),
        ("unaccent", unicode::UNACCENT_TABLE),
    ];
    let all = tables.map(|table| (None, table)).into_iter().chain(extensions.map(|(name, table)| (Some(name), table)));
    let all = all.flat_map(|(extension, table)| table.iter().map(move |definition| (extension, definition)));
    for (extension, &Definition { names, signatures, over, strict, volatility, body }) in all {
        for name in names.split(' ') {
            let map =
                if name.contains(char::is_alphabetic) { &mut registry.functions } else { &mut registry.operators };
            for text in signatures.split(';') {
                for variable in if text.contains('$') { over } else { "" }.split(' ') {
                    let signature = Signature { name, ..Signature::parse_for(text, variable) };
                    map.entry(name).or_default().push(Function { oid, signature, strict, volatility, body, extension });
                    oid += 1;
                }
            }
        }
    }
    registry
});

/// All functions and aggregates.
pub fn functions() -> impl Iterator<Item = &'static Function> {
    REGISTRY.functions.values().flatten()
}

/// All operators.
pub fn operators() -> impl Iterator<Item = &'static Function> {
    REGISTRY.operators.values().flatten()
}

/// The overloads of a function or aggregate.
pub fn functions_named(name: &str) -> &'static [Function] {
    REGISTRY.functions.get(name).map_or(&[], Vec::as_slice)
}

pub(crate) fn operators_named(symbol: &str) -> &'static [Function] {
    REGISTRY.operators.get(symbol).map_or(&[], Vec::as_slice)
}

/// The names and defaults of a function's parameters, if they can be passed by name.
pub fn parameter_names(function: &str) -> &'static [(&'static str, Option<&'static str>)] {
    const ZERO: Option<&str> = Some("0");
    match function {
        "make_interval" => &[
            ("years", ZERO),
            ("months", ZERO),
            ("weeks", ZERO),
            ("days", ZERO),
            ("hours", ZERO),
            ("mins", ZERO),
            ("secs", ZERO),
        ],
        "make_date" => &[("year", None), ("month", None), ("day", None)],
        "make_time" => &[("hour", None), ("min", None), ("sec", None)],
        "jsonb_set" => &[("jsonb_in", None), ("path", None), ("replacement", None), ("create_if_missing", Some("t"))],
        "jsonb_set_lax" => &[
            ("jsonb_in", None),
            ("path", None),
            ("replacement", None),
            ("create_if_missing", Some("t")),
            ("null_value_treatment", Some("use_json_null")),
        ],
        "jsonb_insert" => &[("jsonb_in", None), ("path", None), ("replacement", None), ("insert_after", Some("f"))],
        _ if function.starts_with("jsonb_path_") => {
            &[("target", None), ("path", None), ("vars", Some("{}")), ("silent", Some("f"))]
        }
        _ => &[],
    }
}
