//! `money`, which is held as cents, and written as in the locale `C`.

use super::form::Form;
use crate::cast::integer;
use crate::functions::{Definition, ok, scalar};
use crate::numeric::{Rounding, division_by_zero};
use crate::text::{invalid_input, is_space};
use crate::{Numeric, Result, Type, Value};

pub(super) const FORM: Form = Form {
    parse: |text, _, _| parse(text),
    print: |value, _, _| value.as_int().map(print),
    read: |reader, _, _| ok(reader.i64()?),
    write: |value, _, _, out| value.as_int().map(|cents| out.extend(cents.to_be_bytes())),
};

const INTEGERS: &str = "int2 int4 int8";
const FLOATS: &str = "float4 float8";

pub(crate) const TABLE: &[Definition] = &[
    scalar("+", "(money, money) money", |_, a| cents(a[0].as_int()?.checked_add(a[1].as_int()?))),
    scalar("-", "(money, money) money", |_, a| cents(a[0].as_int()?.checked_sub(a[1].as_int()?))),
    scalar("*", "(money, $) money; ($, money) money", |_, a| cents(a[0].as_int()?.checked_mul(a[1].as_int()?)))
        .over(INTEGERS),
    scalar("/", "(money, $) money", |_, a| {
        divisor(&a[1]).and_then(|_| cents(a[0].as_int()?.checked_div(a[1].as_int()?)))
    })
    .over(INTEGERS),
    scalar("*", "(money, $) money; ($, money) money", |_, a| rounded(float(&a[0])? * float(&a[1])?)).over(FLOATS),
    scalar("/", "(money, $) money", |_, a| rounded(float(&a[0])? / divisor(&a[1])?)).over(FLOATS),
    scalar("/", "(money, money) float8", |_, a| ok(float(&a[0])? / divisor(&a[1])?)),
];

fn cents(cents: Option<i64>) -> Result<Value> {
    integer(cents, Type::MONEY)
}

fn float(value: &Value) -> Result<f64> {
    value.as_float().or_else(|_| Ok(value.as_int()? as f64))
}

fn divisor(value: &Value) -> Result<f64> {
    Some(float(value)?).filter(|it| *it != 0.0).ok_or_else(division_by_zero)
}

fn rounded(float: f64) -> Result<Value> {
    cents(i64::try_from(float.round_ties_even() as i128).ok().filter(|_| !float.is_nan()))
}

pub(crate) fn from_numeric(amount: &Numeric) -> Result<Value> {
    if !amount.is_finite() {
        bail!(FEATURE_NOT_SUPPORTED, "cannot convert {amount} to money");
    }
    cents(amount.times(&100.into())?.round(0, Rounding::HalfAway)?.to_i64())
}

/// The sign can stand before or after the amount, or be a pair of parentheses.
fn parse(text: &str) -> Result<Value> {
    let is_ornament = |it: char| is_space(it) || "$+-()".contains(it);
    let digits = text.trim_matches(is_ornament).replace(',', "");
    if digits.contains(|it: char| !it.is_ascii_digit() && it != '.') || digits.matches('.').count() > 1 {
        return Err(invalid_input(Type::MONEY, text));
    }
    from_numeric(&Numeric::parse(&format!("{}0{digits}", if text.contains(['-', '(']) { "-" } else { "" }))?)
}

fn print(cents: i64) -> String {
    let mut whole = (cents.unsigned_abs() / 100).to_string();
    (1..whole.len()).rev().skip(2).step_by(3).for_each(|at| whole.insert(at, ','));
    format!("{}${whole}.{:02}", if cents < 0 { "-" } else { "" }, cents.unsigned_abs() % 100)
}
