//! The six built-in range types.
//!
//! A range is held as an array whose order is that of ranges. It is empty, or has whether there is a lower bound, that
//! bound, whether it is excluded, the upper bound, and whether that is included. A missing bound is NULL.

use std::cmp::Ordering;

use super::form::Form;
use crate::binary::Reader;
use crate::functions::{Call, Definition, ok, scalar, text_or};
use crate::scanner::Scanner;
use crate::text::containers::{push_item, read_field};
use crate::text::trimmed;
use crate::{Environment, Result, Type, Value, time};

pub(super) const FORM: Form = Form { parse, print, read, write };

const ALL: &str = "int4range int8range numrange tsrange tstzrange daterange";
const TEST: &str = "($, $) bool";

pub(crate) const TABLE: &[Definition] = &[
    scalar("int4range", "(int4, int4, text?) int4range", construct).takes_nulls(),
    scalar("int8range", "(int8, int8, text?) int8range", construct).takes_nulls(),
    scalar("numrange", "(numeric, numeric, text?) numrange", construct).takes_nulls(),
    scalar("tsrange", "(timestamp, timestamp, text?) tsrange", construct).takes_nulls(),
    scalar("tstzrange", "(timestamptz, timestamptz, text?) tstzrange", construct).takes_nulls(),
    scalar("daterange", "(date, date, text?) daterange", construct).takes_nulls(),
    scalar("lower", "($) #", |_, a| ok(edges(&a[0])?.map(|[low, _]| low.value.clone()))).over(ALL),
    scalar("upper", "($) #", |_, a| ok(edges(&a[0])?.map(|[_, high]| high.value.clone()))).over(ALL),
    scalar("isempty", "($) bool", |_, a| ok(edges(&a[0])?.is_none())).over(ALL),
    scalar("lower_inc", "($) bool", |_, a| ok(edges(&a[0])?.is_some_and(|it| it[0].is_included()))).over(ALL),
    scalar("upper_inc", "($) bool", |_, a| ok(edges(&a[0])?.is_some_and(|it| it[1].is_included()))).over(ALL),
    scalar("lower_inf", "($) bool", |_, a| ok(edges(&a[0])?.is_some_and(|it| it[0].infinity != 0))).over(ALL),
    scalar("upper_inf", "($) bool", |_, a| ok(edges(&a[0])?.is_some_and(|it| it[1].infinity != 0))).over(ALL),
    scalar("@>", TEST, |_, a| contains(&a[0], &a[1])).over(ALL),
    scalar("<@", TEST, |_, a| contains(&a[1], &a[0])).over(ALL),
    scalar("@>", "($, #) bool", |_, a| has(&a[0], &a[1])).over(ALL),
    scalar("<@", "(#, $) bool", |_, a| has(&a[1], &a[0])).over(ALL),
    scalar("&&", TEST, |_, a| test(a, |x, y| x[0] <= y[1] && y[0] <= x[1])).over(ALL),
    scalar("<<", TEST, |_, a| test(a, |x, y| x[1] < y[0])).over(ALL),
    scalar(">>", TEST, |_, a| test(a, |x, y| y[1] < x[0])).over(ALL),
    scalar("&<", TEST, |_, a| test(a, |x, y| x[1] <= y[1])).over(ALL),
    scalar("&>", TEST, |_, a| test(a, |x, y| x[0] >= y[0])).over(ALL),
    scalar("-|-", TEST, |_, a| test(a, |x, y| x[1].next(1) == y[0] || y[1].next(1) == x[0])).over(ALL),
    scalar("range_merge", "($, $) $", |_, a| merge(a)).over(ALL),
    scalar("+", "($, $) $", |_, a| match test(a, |x, y| x[1].next(1) < y[0] || y[1].next(1) < x[0])? {
        Value::Bool(true) => bail!(DATA_EXCEPTION, "result of range union would not be contiguous"),
        _ => merge(a),
    })
    .over(ALL),
    scalar("*", "($, $) $", |_, a| {
        Ok(edges(&a[0])?.zip(edges(&a[1])?).map_or_else(empty, |(x, y)| between(y[0].max(x[0]), x[1].min(y[1]))))
    })
    .over(ALL),
    scalar("-", "($, $) $", |_, a| match edges(&a[0])?.zip(edges(&a[1])?) {
        None => Ok(a[0].clone()),
        Some((x, y)) if x[0] < y[0] && y[1] < x[1] => {
            bail!(DATA_EXCEPTION, "result of range difference would not be contiguous")
        }
        Some((x, y)) if x[0] < y[0] => Ok(between(x[0], x[1].min(y[0].next(-1)))),
        Some((x, y)) if y[1].infinity == 0 => Ok(between(x[0].max(y[1].next(1)), x[1])),
        Some(_) => Ok(empty()),
    })
    .over(ALL),
];

/// The flags of the binary form. Those of the upper bound are twice those of the lower.
const EMPTY: u8 = 1;
const INCLUDED: u8 = 2;
const INFINITE: u8 = 8;

impl Type {
    /// The type of a range's bounds.
    pub fn subtype(self) -> Option<Type> {
        Some(match self {
            Type::INT4RANGE => Type::INT4,
            Type::INT8RANGE => Type::INT8,
            Type::NUMRANGE => Type::NUMERIC,
            Type::TSRANGE => Type::TIMESTAMP,
            Type::TSTZRANGE => Type::TIMESTAMPTZ,
            Type::DATERANGE => Type::DATE,
            _ => return None,
        })
    }
}

/// The first or the last point of a range. The order of the fields is that of the points.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Edge<'a> {
    infinity: i8,
    value: &'a Value,
    /// Just below the value, at it, or just above it.
    offset: i8,
}

impl<'a> Edge<'a> {
    /// `inward` is 1 for a lower bound, and -1 for an upper one.
    fn new(value: &'a Value, is_included: bool, inward: i8) -> Edge<'a> {
        Edge {
            infinity: if value.is_null() { -inward } else { 0 },
            value,
            offset: if is_included && !value.is_null() { 0 } else { inward },
        }
    }

    fn is_included(self) -> bool {
        self.offset == 0
    }

    fn next(self, step: i8) -> Edge<'a> {
        Edge { offset: self.offset + step, ..self }
    }
}

fn edges(range: &Value) -> Result<Option<[Edge<'_>; 2]>> {
    let [_, low, excludes_low, high, includes_high] = &range.as_array()?.items[..] else { return Ok(None) };
    Ok(Some([Edge::new(low, !excludes_low.as_bool()?, 1), Edge::new(high, includes_high.as_bool()?, -1)]))
}

fn empty() -> Value {
    Value::array(Vec::new())
}

fn between(low: Edge, high: Edge) -> Value {
    if low > high {
        return empty();
    }
    let (has_low, excludes_low) = (low.infinity == 0, !low.is_included());
    Value::array(vec![
        has_low.into(),
        low.value.clone(),
        excludes_low.into(),
        high.value.clone(),
        high.is_included().into(),
    ])
}

impl Value {
    /// Two values between which lie all ranges that are not empty, and begin no later than this range ends.
    /// `None` if this range is empty.
    pub fn ranges_beginning_by_end(&self) -> Result<Option<[Value; 2]>> {
        let last = |end: Edge| vec![true.into(), end.value.clone(), end.is_included().into()];
        Ok(edges(self)?.map(|[_, end]| [vec![false.into()], last(end)].map(Value::array)))
    }
}

/// A range of integers or dates includes its lower bound, and excludes its upper one.
fn new(ty: Type, mut bounds: [(Value, bool); 2]) -> Result<Value> {
    let [(low, includes_low), (high, includes_high)] = &bounds;
    match low.non_null().zip(high.non_null()).map(|(low, high)| low.cmp(high)) {
        Some(Ordering::Greater) => {
            bail!(DATA_EXCEPTION, "range lower bound must be less than or equal to range upper bound")
        }
        Some(Ordering::Equal) if !(*includes_low && *includes_high) => return Ok(empty()),
        _ => {}
    }
    for (bound, wanted) in bounds.iter_mut().zip([true, false]).filter(|(bound, wanted)| bound.1 != *wanted) {
        let next = match bound.0 {
            Value::Int(number) => crate::cast::integer(number.checked_add(1), ty.subtype().unwrap_or(ty))?,
            Value::Date(days) if time::is_finite_date(days) => Value::Date(time::date(i64::from(days) + 1)?),
            _ => continue,
        };
        *bound = (next, wanted);
    }
    Ok(between(Edge::new(&bounds[0].0, bounds[0].1, 1), Edge::new(&bounds[1].0, bounds[1].1, -1)))
}

fn construct(call: &Call, args: &[Value]) -> Result<Value> {
    if args.get(2).is_some_and(Value::is_null) {
        bail!(DATA_EXCEPTION, "range constructor flags argument must not be null");
    }
    let &[low @ (b'[' | b'('), high @ (b']' | b')')] = text_or(args, 2, "[)")?.as_bytes() else {
        bail!(SYNTAX_ERROR, "invalid range bound flags");
    };
    new(call.result, [(args[0].clone(), low == b'['), (args[1].clone(), high == b']')])
}

/// False if a range is empty.
fn test(args: &[Value], test: fn([Edge; 2], [Edge; 2]) -> bool) -> Result<Value> {
    ok(edges(&args[0])?.zip(edges(&args[1])?).is_some_and(|(x, y)| test(x, y)))
}

fn contains(outer: &Value, inner: &Value) -> Result<Value> {
    let outer = edges(outer)?;
    ok(edges(inner)?.is_none_or(|y| outer.is_some_and(|x| x[0] <= y[0] && y[1] <= x[1])))
}

fn has(range: &Value, element: &Value) -> Result<Value> {
    ok(edges(range)?.is_some_and(|[low, high]| (low..=high).contains(&Edge::new(element, true, 1))))
}

fn merge(args: &[Value]) -> Result<Value> {
    let all = [edges(&args[0])?, edges(&args[1])?].into_iter().flatten();
    Ok(all.reduce(|x, y| [y[0].min(x[0]), x[1].max(y[1])]).map_or_else(empty, |[low, high]| between(low, high)))
}

fn parse(text: &str, ty: Type, env: &dyn Environment) -> Result<Value> {
    if trimmed(text).eq_ignore_ascii_case("empty") {
        return Ok(empty());
    }
    let mut scanner = Scanner(trimmed(text));
    let mut split = || {
        let open = scanner.advance().filter(|it| "[(".contains(*it))?;
        let low = read_field(&mut scanner, ",)]").filter(|_| scanner.eat(","))?;
        let high = read_field(&mut scanner, ",)]")?;
        matches!(scanner.0, ")" | "]").then_some([(low, open == '['), (high, scanner.0 == "]")])
    };
    let bounds = split().ok_or_else(|| error!(INVALID_TEXT_REPRESENTATION, "malformed range literal: \"{text}\""))?;
    let [low, high] = bounds.map(|(text, is_included)| {
        text.map_or(Ok(Value::Null), |it| Value::from_text(&it, ty.subtype().unwrap_or(ty), env))
            .map(|it| (it, is_included))
    });
    new(ty, [low?, high?])
}

fn print(range: &Value, ty: Type, env: &dyn Environment) -> Result<String> {
    let Some([low, high]) = edges(range)? else { return Ok("empty".to_owned()) };
    let mut out = String::from(if low.is_included() { '[' } else { '(' });
    for (edge, after) in [(low, ','), (high, if high.is_included() { ']' } else { ')' })] {
        if edge.infinity == 0 {
            push_item(&edge.value.to_text(ty.subtype().unwrap_or(ty), env)?, ['(', ')'], |same| same, &mut out)?;
        }
        out.push(after);
    }
    Ok(out)
}

fn read(reader: &mut Reader, ty: Type, env: &dyn Environment) -> Result<Value> {
    let [flags] = reader.take()?;
    if flags & EMPTY != 0 {
        return Ok(empty());
    }
    let [low, high] = [flags, flags >> 1].map(|flags| match flags & INFINITE {
        0 => reader.with_length(ty.subtype().unwrap_or(ty), env).map(|bound| (bound, flags & INCLUDED != 0)),
        _ => Ok((Value::Null, false)),
    });
    new(ty, [low?, high?])
}

fn write(range: &Value, ty: Type, env: &dyn Environment, out: &mut Vec<u8>) -> Result<()> {
    let edges = edges(range)?;
    let flags = |edge: Edge| if edge.infinity != 0 { INFINITE } else { u8::from(edge.is_included()) * INCLUDED };
    out.push(edges.map_or(EMPTY, |[low, high]| flags(low) | flags(high) << 1));
    let mut bounds = edges.into_iter().flatten().filter(|edge| edge.infinity == 0);
    bounds.try_for_each(|edge| edge.value.write_with_length(ty.subtype().unwrap_or(ty), env, out))
}
