//! The operators and functions of arrays.

use std::collections::BTreeSet;

use super::strings::join;
use super::{Call, Definition, bool_or, column, count, ok, scalar, set, unnest};
use crate::array::{multidimensional, shaped};
use crate::{Dimension, Result, Value};

const ARRAY: &str = "anycompatiblearray";

pub(super) const TABLE: &[Definition] = &[
    scalar("|| array_append", "($, anycompatible) $", |_, a| like(&a[0], flat(&a[0])?.iter().chain([&a[1]])))
        .over(ARRAY)
        .takes_nulls(),
    scalar("|| array_prepend", "(anycompatible, $) $", |_, a| like(&a[1], a[..1].iter().chain(flat(&a[1])?)))
        .over(ARRAY)
        .takes_nulls(),
    scalar("|| array_cat", "($, $) $", concatenate).over(ARRAY).takes_nulls(),
    scalar("array_remove", "($, anycompatible) $", replace).over(ARRAY).takes_nulls(),
    scalar("array_replace", "($, anycompatible, anycompatible) $", replace).over(ARRAY).takes_nulls(),
    scalar("array_position", "($, anycompatible, int4?) int4", |_, a| match a.get(2) {
        Some(Value::Null) => bail!(NULL_VALUE_NOT_ALLOWED, "initial position must not be null"),
        first => ok(positions(a)?.find(|position| Some(position) >= first)),
    })
    .over(ARRAY)
    .takes_nulls(),
    scalar("array_positions", "($, anycompatible) int4[]", |_, a| {
        ok(a[0].non_null().and(Some(Value::array(positions(a)?.collect()))))
    })
    .over(ARRAY)
    .takes_nulls(),
    scalar("@>", "(anyarray, anyarray) bool", |_, a| ok(items(&a[1]).iter().all(member_of(&a[0])))),
    scalar("<@", "(anyarray, anyarray) bool", |_, a| ok(items(&a[0]).iter().all(member_of(&a[1])))),
    scalar("&&", "(anyarray, anyarray) bool", |_, a| ok(items(&a[1]).iter().any(member_of(&a[0])))),
    scalar("cardinality", "(anyarray) int4", |_, a| count(items(&a[0]).len())),
    scalar("array_length", "(anyarray, int4) int4", |_, a| ok(dimension(a)?.map(|it| it.length as i64))),
    scalar("array_lower", "(anyarray, int4) int4", |_, a| ok(dimension(a)?.map(|it| it.lower))),
    scalar("array_upper", "(anyarray, int4) int4", |_, a| ok(dimension(a)?.map(Dimension::upper))),
    scalar("array_ndims", "(anyarray) int4", |_, a| {
        ok(dimension(a)?.and(Some(a[0].as_array()?.inner.len() as i64 + 1)))
    }),
    scalar("array_dims", "(anyarray) text", |_, a| ok(dimension(a)?.and(Some(a[0].as_array()?.bounds_text())))),
    scalar("array_to_string", "(anyarray, text, text?) text", to_string).takes_nulls().stable(),
    scalar("array_fill", "(anyelement, int4[], int4[]?) anyarray", fill).takes_nulls(),
    scalar("trim_array", "(anyarray, int4) anyarray", |_, a| {
        let (array, length) = (a[0].as_array()?, dimension(&a[..1])?.map_or(0, |it| it.length));
        match length.checked_sub(a[1].as_int()? as usize) {
            Some(_) => array.slice(&[array.lower.into(), (array.upper() - a[1].as_int()?).into()]),
            None => {
                bail!(ARRAY_SUBSCRIPT_ERROR, "number of elements to trim must be between 0 and {length}")
            }
        }
    }),
    scalar("width_bucket", "(anycompatible, $) int4", |_, a| {
        if items(&a[1]).contains(&Value::Null) {
            bail!(NULL_VALUE_NOT_ALLOWED, "thresholds array must not contain NULLs");
        }
        count(items(&a[1]).partition_point(|bound| *bound <= a[0]))
    })
    .over(ARRAY),
    set("unnest", "(anyarray) anyelement", |_, a| unnest(a[0].clone())),
    set("_pg_expandarray", "(anyarray) (x anyelement, n int4)", |_, a| {
        Ok(Box::new(unnest(a[0].clone())?.zip(1..).map(|(row, n)| Ok([row?, vec![Value::Int(n)]].concat()))))
    }),
    set("generate_subscripts", "(anyarray, int4, bool?) int4", |_, a| {
        let subscripts = dimension(a)?.map_or(0..0, |it| it.lower.into()..it.upper() + 1).map(ok);
        if bool_or(a, 2, false)? { column(subscripts.rev()) } else { column(subscripts) }
    }),
];

/// The elements, of which NULL has none.
pub(super) fn items(array: &Value) -> &[Value] {
    if let Value::Array(array) = array { &array.items } else { &[] }
}

fn lower(array: &Value) -> i64 {
    if let Value::Array(array) = array { array.lower.into() } else { 1 }
}

fn inner(array: &Value) -> &[Dimension] {
    if let Value::Array(array) = array { &array.inner } else { &[] }
}

/// The elements of an array that must have one dimension.
fn flat(array: &Value) -> Result<&[Value]> {
    if !inner(array).is_empty() {
        bail!(DATA_EXCEPTION, "argument must be empty or one-dimensional array");
    }
    Ok(items(array))
}

/// An array with the lower bound and the inner dimensions of `model`.
fn like<'a>(model: &Value, items: impl Iterator<Item = &'a Value>) -> Result<Value> {
    shaped(lower(model), inner(model), items.cloned().map(Ok))
}

/// The dimension that the second argument names.
fn dimension(args: &[Value]) -> Result<Option<Dimension>> {
    let at = (super::int_or(args, 1, 1)? as usize).wrapping_sub(1);
    Ok(args[0].as_array()?.dimensions().get(at).copied())
}

fn member_of(array: &Value) -> impl Fn(&Value) -> bool {
    let members: BTreeSet<&Value> = items(array).iter().filter_map(Value::non_null).collect();
    move |item| members.contains(item)
}

fn positions(args: &[Value]) -> Result<impl Iterator<Item = Value>> {
    let items = flat(&args[0]).map_err(|_| multidimensional("searching for elements in"))?;
    Ok(items.iter().zip(lower(&args[0])..).filter(|(item, _)| **item == args[1]).map(|(_, position)| position.into()))
}

/// One of the arrays may be a single entry of the other's first dimension.
fn concatenate(_: &Call, args: &[Value]) -> Result<Value> {
    let (left, right) = (&args[0], &args[1]);
    let model = match (items(left), items(right)) {
        ([], _) => return Ok(right.non_null().unwrap_or(left).clone()),
        (_, []) => return Ok(left.clone()),
        _ if inner(left) == inner(right) || inner(left) == right.as_array()?.dimensions() => left,
        _ if inner(right) == left.as_array()?.dimensions() => right,
        _ => bail!(ARRAY_SUBSCRIPT_ERROR, "cannot concatenate incompatible arrays"),
    };
    like(model, items(left).iter().chain(items(right)))
}

/// Without a replacement, removes.
fn replace(_: &Call, args: &[Value]) -> Result<Value> {
    if args.len() == 2 && !inner(&args[0]).is_empty() {
        return Err(multidimensional("removing elements from"));
    }
    let items = items(&args[0]).iter().filter_map(|item| if *item == args[1] { args.get(2) } else { Some(item) });
    if args[0].is_null() { Ok(Value::Null) } else { like(&args[0], items) }
}

fn to_string(call: &Call, args: &[Value]) -> Result<Value> {
    let (Value::Array(array), Value::Text(separator)) = (&args[0], &args[1]) else { return Ok(Value::Null) };
    let items = array.items.iter().filter_map(|item| item.non_null().or_else(|| args.get(2)?.non_null()));
    join(items.map(|item| item.to_text(call.types[0].base(), call.env)), separator)
}

fn fill(_: &Call, args: &[Value]) -> Result<Value> {
    let (lengths, lowers) = (items(&args[1]), args.get(2).map(items));
    if args[1..].iter().chain(lengths).chain(lowers.unwrap_or_default()).any(Value::is_null) {
        bail!(NULL_VALUE_NOT_ALLOWED, "dimension values cannot be null");
    } else if lowers.is_some_and(|lowers| lowers.len() != lengths.len()) {
        bail!(ARRAY_SUBSCRIPT_ERROR, "wrong number of array subscripts");
    }
    let dimension = |(at, length): (usize, &Value)| {
        let lower = lowers.map_or(Ok(1), |lowers| lowers[at].as_int())? as i32;
        Ok(Dimension { length: length.as_int()? as usize, lower })
    };
    let dimensions: Vec<_> = lengths.iter().enumerate().map(dimension).collect::<Result<_>>()?;
    let Some((first, inner)) = dimensions.split_first() else { return Ok(Value::array(Vec::new())) };
    let count = inner.iter().fold(first.length, |product, it| product.saturating_mul(it.length));
    crate::value::check_size(count.saturating_mul(args[0].memory_bytes()))?;
    shaped(first.lower.into(), inner, (0..count).map(|_| Ok(args[0].clone())))
}
