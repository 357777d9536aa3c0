//! `point`, which is held as the 16 bytes of its binary form.

use super::form::Form;
use crate::functions::{Definition, ok, scalar};
use crate::numeric::division_by_zero;
use crate::text::{invalid_input, trimmed};
use crate::value::mistyped;
use crate::{Result, Type, Value};

pub(super) const FORM: Form = Form {
    parse: |text, ty, env| {
        let inner = trimmed(text).strip_prefix('(').map_or(Some(text), |it| it.strip_suffix(')'));
        let (x, y) = inner.and_then(|it| it.split_once(',')).ok_or_else(|| invalid_input(ty, text))?;
        let number = |text| Value::from_text(text, Type::FLOAT8, env)?.as_float();
        point(number(x)?, number(y)?)
    },
    print: |value, _, env| {
        let [x, y] = coordinates(value)?.map(|it| Value::Float(it).to_text(Type::FLOAT8, env));
        Ok(format!("({},{})", x?, y?))
    },
    read: |reader, _, _| ok(&reader.take::<16>()?[..]),
    write: |value, _, _, out| value.as_bytes().map(|bytes| out.extend(bytes)),
};

/// Closer coordinates count as equal.
const EPSILON: f64 = 1e-6;
const TEST: &str = "(point, point) bool";
const OPERATION: &str = "(point, point) point";

pub(crate) const TABLE: &[Definition] = &[
    scalar("point", "(float8, float8) point", |_, a| point(a[0].as_float()?, a[1].as_float()?)),
    scalar("+", OPERATION, |_, a| pair(a).and_then(|([a, b], [c, d])| point(a + c, b + d))),
    scalar("-", OPERATION, |_, a| pair(a).and_then(|([a, b], [c, d])| point(a - c, b - d))),
    scalar("*", OPERATION, |_, a| pair(a).and_then(|([a, b], [c, d])| point(a * c - b * d, a * d + b * c))),
    scalar("/", OPERATION, |_, a| {
        let ([a, b], [c, d]) = pair(a)?;
        let square = Some(c * c + d * d).filter(|it| *it != 0.0).ok_or_else(division_by_zero)?;
        point((a * c + b * d) / square, (b * c - a * d) / square)
    }),
    scalar("<->", "(point, point) float8", |_, a| ok(distance(offset(a)?.map(f64::abs)))),
    scalar("slope", "(point, point) float8", |_, a| match offset(a)? {
        [x, _] if x.abs() <= EPSILON => ok(f64::INFINITY),
        [x, y] => ok(if y.abs() <= EPSILON { 0.0 } else { y / x }),
    }),
    scalar("~=", TEST, |_, a| ok(offset(a)?.iter().all(|it| it.abs() <= EPSILON))),
    scalar("<>", TEST, |_, a| ok(offset(a)?.iter().any(|it| it.abs() > EPSILON))),
    scalar("<<", TEST, |_, a| ok(offset(a)?[0] < -EPSILON)),
    scalar(">>", TEST, |_, a| ok(offset(a)?[0] > EPSILON)),
    scalar("<<| <^", TEST, |_, a| ok(offset(a)?[1] < -EPSILON)),
    scalar("|>> >^", TEST, |_, a| ok(offset(a)?[1] > EPSILON)),
    scalar("?| isvertical", TEST, |_, a| ok(offset(a)?[0].abs() <= EPSILON)),
    scalar("?- ishorizontal", TEST, |_, a| ok(offset(a)?[1].abs() <= EPSILON)),
    scalar("_pg_coordinate", "(point, int4) float8", |_, a| {
        ok(coordinates(&a[0])?.get(a[1].as_int()? as usize).copied())
    }),
];

fn point(x: f64, y: f64) -> Result<Value> {
    ok([x.to_be_bytes(), y.to_be_bytes()].concat())
}

fn coordinates(point: &Value) -> Result<[f64; 2]> {
    match point.as_bytes()?.as_chunks() {
        (&[x, y], []) => Ok([x, y].map(f64::from_be_bytes)),
        _ => Err(mistyped()),
    }
}

fn pair(args: &[Value]) -> Result<([f64; 2], [f64; 2])> {
    Ok((coordinates(&args[0])?, coordinates(&args[1])?))
}

/// From the second point to the first.
fn offset(args: &[Value]) -> Result<[f64; 2]> {
    pair(args).map(|(a, b)| [0, 1].map(|axis| if a[axis] == b[axis] { 0.0 } else { a[axis] - b[axis] }))
}

/// `hypot` would differ from PostgreSQL in the last digit.
fn distance([x, y]: [f64; 2]) -> f64 {
    let (long, short) = if x < y { (y, x) } else { (x, y) };
    if short == 0.0 || long.is_infinite() { long } else { long * (1.0 + (short / long).powi(2)).sqrt() }
}
