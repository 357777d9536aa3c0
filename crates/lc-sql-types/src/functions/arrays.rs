//! The operators and functions of arrays.

use std::collections::BTreeSet;

use super::strings::join;
use super::{Call, Definition, bool_or, column, count, ok, scalar, set, unnest};
use crate::array::{collect, multidimensional};
use crate::{Array, Result, Value};

const ARRAY: &str = "anycompatiblearray";

pub(super) const TABLE: &[Definition] = &[
    scalar("|| array_append", "($, anycompatible) $", |_, a| like(&a[0], items(&a[0]).iter().chain([&a[1]])))
        .over(ARRAY)
        .takes_nulls(),
    scalar("|| array_prepend", "(anycompatible, $) $", |_, a| like(&a[1], a[..1].iter().chain(items(&a[1]))))
        .over(ARRAY)
        .takes_nulls(),
    scalar("|| array_cat", "($, $) $", concatenate).over(ARRAY).takes_nulls(),
    scalar("array_remove", "($, anycompatible) $", replace).over(ARRAY).takes_nulls(),
    scalar("array_replace", "($, anycompatible, anycompatible) $", replace).over(ARRAY).takes_nulls(),
    scalar("array_position", "($, anycompatible, int4?) int4", |_, a| match a.get(2) {
        Some(Value::Null) => bail!(NULL_VALUE_NOT_ALLOWED, "initial position must not be null"),
        first => ok(positions(a).find(|position| Some(position) >= first)),
    })
    .over(ARRAY)
    .takes_nulls(),
    scalar("array_positions", "($, anycompatible) int4[]", |_, a| {
        ok(a[0].non_null().map(|_| Value::array(positions(a).collect())))
    })
    .over(ARRAY)
    .takes_nulls(),
    scalar("@>", "(anyarray, anyarray) bool", |_, a| ok(items(&a[1]).iter().all(member_of(&a[0])))),
    scalar("<@", "(anyarray, anyarray) bool", |_, a| ok(items(&a[0]).iter().all(member_of(&a[1])))),
    scalar("&&", "(anyarray, anyarray) bool", |_, a| ok(items(&a[1]).iter().any(member_of(&a[0])))),
    scalar("cardinality", "(anyarray) int4", |_, a| count(items(&a[0]).len())),
    scalar("array_length", "(anyarray, int4) int4", |_, a| ok(dimension(a)?.map(|array| array.items.len() as i64))),
    scalar("array_lower", "(anyarray, int4) int4", |_, a| ok(dimension(a)?.map(|array| array.lower))),
    scalar("array_upper", "(anyarray, int4) int4", |_, a| ok(dimension(a)?.map(Array::upper))),
    scalar("array_ndims", "(anyarray) int4", |_, a| ok(dimension(a)?.map(|_| 1))),
    scalar("array_dims", "(anyarray) text", |_, a| {
        ok(dimension(a)?.map(|array| format!("[{}:{}]", array.lower, array.upper())))
    }),
    scalar("array_to_string", "(anyarray, text, text?) text", to_string).takes_nulls().stable(),
    scalar("array_fill", "(anyelement, int4[], int4[]?) anyarray", fill).takes_nulls(),
    scalar("trim_array", "(anyarray, int4) anyarray", |_, a| {
        match items(&a[0]).len().checked_sub(a[1].as_int()? as usize) {
            Some(kept) => Ok(Value::array(items(&a[0])[..kept].to_vec())),
            None => {
                bail!(ARRAY_SUBSCRIPT_ERROR, "number of elements to trim must be between 0 and {}", items(&a[0]).len())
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
        let subscripts = dimension(a)?.map_or(0..0, |array| array.lower.into()..array.upper() + 1).map(ok);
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

/// An array with the lower bound of `model`.
fn like<'a>(model: &Value, items: impl Iterator<Item = &'a Value>) -> Result<Value> {
    collect(lower(model), items.cloned().map(Ok))
}

/// The array, if it has the dimension that the second argument names.
fn dimension(args: &[Value]) -> Result<Option<&Array>> {
    let array = args[0].as_array()?;
    Ok((super::int_or(args, 1, 1)? == 1 && !array.items.is_empty()).then_some(array))
}

fn member_of(array: &Value) -> impl Fn(&Value) -> bool {
    let members: BTreeSet<&Value> = items(array).iter().filter_map(Value::non_null).collect();
    move |item| members.contains(item)
}

fn positions(args: &[Value]) -> impl Iterator<Item = Value> {
    items(&args[0])
        .iter()
        .zip(lower(&args[0])..)
        .filter(|(item, _)| **item == args[1])
        .map(|(_, position)| position.into())
}

fn concatenate(_: &Call, args: &[Value]) -> Result<Value> {
    match items(&args[0]) {
        [] => Ok(args[1].non_null().unwrap_or(&args[0]).clone()),
        first => like(&args[0], first.iter().chain(items(&args[1]))),
    }
}

/// Without a replacement, removes.
fn replace(_: &Call, args: &[Value]) -> Result<Value> {
    let items = items(&args[0]).iter().filter_map(|item| if *item == args[1] { args.get(2) } else { Some(item) });
    if args[0].is_null() { Ok(Value::Null) } else { like(&args[0], items) }
}

fn to_string(call: &Call, args: &[Value]) -> Result<Value> {
    let (Value::Array(array), Value::Text(separator)) = (&args[0], &args[1]) else { return Ok(Value::Null) };
    let items = array.items.iter().filter_map(|item| item.non_null().or_else(|| args.get(2)?.non_null()));
    join(items.map(|item| item.to_text(call.types[0].base(), call.env)), separator)
}

fn fill(_: &Call, args: &[Value]) -> Result<Value> {
    match (items(&args[1]), args.get(2).map_or(&[Value::Int(1)][..], items)) {
        ([Value::Int(length)], [Value::Int(lower)]) => {
            crate::value::check_size((*length as usize).saturating_mul(args[0].memory_bytes()))?;
            collect(*lower, (0..*length).map(|_| Ok(args[0].clone())))
        }
        ([_, _, ..], _) => Err(multidimensional()),
        ([], _) if !args[1].is_null() => Ok(Value::array(Vec::new())),
        _ => bail!(NULL_VALUE_NOT_ALLOWED, "array_fill needs one length and one lower bound that are not null"),
    }
}
