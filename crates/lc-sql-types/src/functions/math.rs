//! Arithmetic and mathematical functions.

use std::f64::consts::PI;

use super::{Call, Definition, FLOATS, INTEGERS, int_or, number_template, ok, scalar};
use crate::cast::{float, integer};
use crate::numeric::{Rounding, division_by_zero};
use crate::{Numeric, Result, Type, Value};

const INTEGER_PAIR: &str = "(int4, int4) int4; (int8, int8) int8; (int2, int2) int2; (int2, int4) int4; \
    (int4, int2) int4; (int2, int8) int8; (int8, int2) int8; (int4, int8) int8; (int8, int4) int8";
const FLOAT_PAIR: &str =
    "(float8, float8) float8; (float4, float4) float4; (float4, float8) float8; (float8, float4) float8";
const NUMERIC_PAIR: &str = "(numeric, numeric) numeric";
const FLOAT: &str = "(float8) float8";
const NUMERIC: &str = "(numeric) numeric";
const DEGREE: f64 = PI / 180.0;

pub(super) const TABLE: &[Definition] = &[
    scalar("+", INTEGER_PAIR, |c, a| integer(a[0].as_int()?.checked_add(a[1].as_int()?), c.result)),
    scalar("-", INTEGER_PAIR, |c, a| integer(a[0].as_int()?.checked_sub(a[1].as_int()?), c.result)),
    scalar("*", INTEGER_PAIR, |c, a| integer(a[0].as_int()?.checked_mul(a[1].as_int()?), c.result)),
    scalar("/", INTEGER_PAIR, |c, a| integer(a[0].as_int()?.checked_div(divisor(a[1].as_int()?)?), c.result)),
    scalar("% mod", "($, $) $", |_, a| ok(a[0].as_int()?.wrapping_rem(divisor(a[1].as_int()?)?))).over(INTEGERS),
    scalar("+", "($) $", |_, a| ok(a[0].clone())).over("int2 int4 int8 float4 float8 numeric"),
    scalar("-", "($) $", |c, a| integer(a[0].as_int()?.checked_neg(), c.result)).over(INTEGERS),
    scalar("@ abs", "($) $", |c, a| integer(a[0].as_int()?.checked_abs(), c.result)).over(INTEGERS),
    scalar("&", "($, $) $", |_, a| ok(a[0].as_int()? & a[1].as_int()?)).over(INTEGERS),
    scalar("|", "($, $) $", |_, a| ok(a[0].as_int()? | a[1].as_int()?)).over(INTEGERS),
    scalar("#", "($, $) $", |_, a| ok(a[0].as_int()? ^ a[1].as_int()?)).over(INTEGERS),
    scalar("~", "($) $", |_, a| ok(!a[0].as_int()?)).over(INTEGERS),
    scalar("<<", "($, int4) $", |c, a| shift(c, a, i64::wrapping_shl)).over(INTEGERS),
    scalar(">>", "($, int4) $", |c, a| shift(c, a, i64::wrapping_shr)).over(INTEGERS),
    scalar("gcd", "($, $) $", |c, a| gcd_or_lcm(c, a, false)).over("int4 int8 numeric"),
    scalar("lcm", "($, $) $", |c, a| gcd_or_lcm(c, a, true)).over("int4 int8 numeric"),
    scalar("factorial", "(int8) numeric", factorial),
    // Floats.
    scalar("+", FLOAT_PAIR, |c, a| float_sum(a[0].as_float()?, a[1].as_float()?, c.result)),
    scalar("-", FLOAT_PAIR, |c, a| float_sum(a[0].as_float()?, -a[1].as_float()?, c.result)),
    scalar("*", FLOAT_PAIR, |c, a| float_product(c, a, |x, y| Ok(x * y))),
    scalar("/", FLOAT_PAIR, |c, a| float_product(c, a, |x, y| Ok(if x.is_nan() { x } else { x / divisor(y)? }))),
    scalar("^ power pow", "(float8, float8) float8", |c, a| {
        float_product(c, a, |x, y| check_power(x, y, y == y.floor() || y.is_nan()).map(|()| x.powf(y)))
    }),
    scalar("-", "($) $", |_, a| ok(-a[0].as_float()?)).over(FLOATS),
    scalar("@ abs", "($) $", |_, a| ok(a[0].as_float()?.abs())).over(FLOATS),
    scalar("|/ sqrt", FLOAT, |_, a| ok(check_root(a[0].as_float()?)?.sqrt())),
    scalar("||/ cbrt", FLOAT, |_, a| real(a, f64::cbrt)),
    scalar("ceil ceiling", FLOAT, |_, a| real(a, f64::ceil)),
    scalar("floor", FLOAT, |_, a| real(a, f64::floor)),
    scalar("round", FLOAT, |_, a| real(a, f64::round_ties_even)),
    scalar("trunc", FLOAT, |_, a| real(a, f64::trunc)),
    scalar("sign", FLOAT, |_, a| real(a, |x| f64::from(x > 0.0) - f64::from(x < 0.0))),
    scalar("exp", FLOAT, |c, a| {
        a[0].as_float().and_then(|x| float(x.exp(), c.result, x.is_infinite(), x.is_infinite()))
    }),
    scalar("ln", FLOAT, |_, a| ok(check_logarithm(a[0].as_float()?)?.ln())),
    scalar("log log10", FLOAT, |_, a| ok(check_logarithm(a[0].as_float()?)?.log10())),
    scalar("pi", "() float8", |_, _| ok(PI)),
    scalar("degrees", FLOAT, |c, a| a[0].as_float().and_then(|x| float(x / DEGREE, c.result, x.is_infinite(), true))),
    scalar("radians", FLOAT, |_, a| real(a, |x| x * DEGREE)),
    scalar("sin", FLOAT, |_, a| real(a, f64::sin)),
    scalar("cos", FLOAT, |_, a| real(a, f64::cos)),
    scalar("tan", FLOAT, |_, a| real(a, f64::tan)),
    scalar("cot", FLOAT, |_, a| real(a, |x| x.tan().recip())),
    scalar("asin", FLOAT, |_, a| real(a, f64::asin)),
    scalar("acos", FLOAT, |_, a| real(a, f64::acos)),
    scalar("atan", FLOAT, |_, a| real(a, f64::atan)),
    scalar("atan2", "(float8, float8) float8", |_, a| ok(a[0].as_float()?.atan2(a[1].as_float()?))),
    scalar("sinh", FLOAT, |_, a| real(a, f64::sinh)),
    scalar("cosh", FLOAT, |_, a| real(a, f64::cosh)),
    scalar("tanh", FLOAT, |_, a| real(a, f64::tanh)),
    scalar("asinh", FLOAT, |_, a| real(a, f64::asinh)),
    scalar("acosh", FLOAT, |_, a| real(a, f64::acosh)),
    scalar("atanh", FLOAT, |_, a| real(a, f64::atanh)),
    scalar("random", "() float8", |c, _| ok((c.env.seeded_random() >> 12) as f64 / (1u64 << 52) as f64)).volatile(),
    // Numerics.
    scalar("+", NUMERIC_PAIR, |_, a| ok(a[0].as_numeric()?.plus(a[1].as_numeric()?)?)),
    scalar("-", NUMERIC_PAIR, |_, a| ok(a[0].as_numeric()?.minus(a[1].as_numeric()?)?)),
    scalar("*", NUMERIC_PAIR, |_, a| ok(a[0].as_numeric()?.times(a[1].as_numeric()?)?)),
    scalar("/", NUMERIC_PAIR, |_, a| ok(a[0].as_numeric()?.divide(a[1].as_numeric()?)?)),
    scalar("% mod", NUMERIC_PAIR, |_, a| ok(a[0].as_numeric()?.modulo(a[1].as_numeric()?)?)),
    scalar("div", NUMERIC_PAIR, |_, a| {
        ok(a[0].as_numeric()?.divide_to(a[1].as_numeric()?, 0, Rounding::TowardZero)?)
    }),
    scalar("^ power pow", NUMERIC_PAIR, |_, a| ok(a[0].as_numeric()?.power(a[1].as_numeric()?)?)),
    scalar("log", NUMERIC_PAIR, |_, a| ok(a[1].as_numeric()?.log(a[0].as_numeric()?)?)),
    scalar("log log10", NUMERIC, |_, a| ok(a[0].as_numeric()?.log(&10.into())?)),
    scalar("ln", NUMERIC, |_, a| ok(a[0].as_numeric()?.ln()?)),
    scalar("exp", NUMERIC, |_, a| ok(a[0].as_numeric()?.exp()?)),
    scalar("sqrt", NUMERIC, |_, a| ok(a[0].as_numeric()?.sqrt()?)),
    scalar("-", NUMERIC, |_, a| ok(a[0].as_numeric()?.negated())),
    scalar("@ abs", NUMERIC, |_, a| ok(a[0].as_numeric()?.abs())),
    scalar("sign", NUMERIC, |_, a| ok(Numeric::special(a[0].as_numeric()?.stand_in().clamp(-1.0, 1.0)))),
    scalar("ceil ceiling", NUMERIC, |_, a| round(a, Rounding::Ceiling)),
    scalar("floor", NUMERIC, |_, a| round(a, Rounding::Floor)),
    scalar("round", "(numeric, int4?) numeric", |_, a| round(a, Rounding::HalfAway)),
    scalar("trunc", "(numeric, int4?) numeric", |_, a| round(a, Rounding::TowardZero)),
    scalar("trim_scale", NUMERIC, |_, a| ok(a[0].as_numeric()?.trim_scale()?)),
    scalar("scale", "(numeric) int4", |_, a| scale(a[0].as_numeric()?)),
    scalar("min_scale", "(numeric) int4", |_, a| scale(&a[0].as_numeric()?.trim_scale()?)),
    scalar("width_bucket", "($, $, $, int4) int4", width_bucket).over("float8 numeric"),
    scalar("to_char", "($, text) text", |c, a| ok(number_template::format(&numeric(c, a, 0)?, a[1].as_str()?)?))
        .over("int4 int8 numeric")
        .stable(),
    scalar("to_char", "($, text) text", |c, a| {
        let significant = if c.types[0] == Type::FLOAT4 { f32::DIGITS } else { f64::DIGITS };
        ok(number_template::format_float(a[0].as_float()?, significant as usize, a[1].as_str()?)?)
    })
    .over(FLOATS)
    .stable(),
    scalar("to_number", "(text, text) numeric", |_, a| ok(number_template::parse(a[0].as_str()?, a[1].as_str()?)?))
        .stable(),
];

pub(super) fn divisor<T: Default + PartialEq>(number: T) -> Result<T> {
    if number == T::default() { Err(division_by_zero()) } else { Ok(number) }
}

/// An argument of any number type.
pub(super) fn numeric(call: &Call, args: &[Value], index: usize) -> Result<Numeric> {
    match &args[index] {
        Value::Int(integer) => Ok((*integer).into()),
        Value::Numeric(number) => Ok(number.clone()),
        float => float.clone().cast(call.types[index], Type::NUMERIC, call.env)?.as_numeric().cloned(),
    }
}

/// Shifts wrap around as they do in C on common processors.
fn shift(call: &Call, args: &[Value], shift: fn(i64, u32) -> i64) -> Result<Value> {
    let (integer, bits) = (args[0].as_int()?, args[1].as_int()? as u32);
    match call.result {
        Type::INT2 => ok(shift(integer, bits % 32) as i16),
        Type::INT4 => ok(shift(integer, bits % 32) as i32),
        _ => ok(shift(integer, bits)),
    }
}

fn gcd_or_lcm(call: &Call, args: &[Value], lcm: bool) -> Result<Value> {
    let (x, y) = (numeric(call, args, 0)?.abs(), numeric(call, args, 1)?.abs());
    if !x.is_finite() || !y.is_finite() {
        return ok(Numeric::NAN);
    }
    let (mut gcd, mut rest) = (x.clone(), y.clone());
    while !rest.is_zero() {
        call.env.check_interrupt()?;
        (rest, gcd) = (gcd.modulo(&rest)?, rest);
    }
    let result = if lcm && !gcd.is_zero() { x.divide_to(&gcd, 0, Rounding::Floor)?.times(&y)? } else { gcd };
    Value::from(result.round(x.scale().max(y.scale()), Rounding::Floor)?).cast(Type::NUMERIC, call.result, call.env)
}

fn factorial(_: &Call, args: &[Value]) -> Result<Value> {
    match args[0].as_int()? {
        ..0 => bail!(NUMERIC_VALUE_OUT_OF_RANGE, "factorial of a negative number is undefined"),
        last @ ..=32_177 => ok(Numeric::from_big((1..=last).product(), 0)?),
        _ => bail!(NUMERIC_VALUE_OUT_OF_RANGE, "value overflows numeric format"),
    }
}

pub(super) fn float_sum(x: f64, y: f64, ty: Type) -> Result<Value> {
    float(x + y, ty, x.is_infinite() || y.is_infinite(), true)
}

fn float_product(call: &Call, args: &[Value], operation: impl Fn(f64, f64) -> Result<f64>) -> Result<Value> {
    let (x, y) = (args[0].as_float()?, args[1].as_float()?);
    let infinite = x.is_infinite() || y.is_infinite();
    float(operation(x, y)?, call.result, infinite, infinite || x == 0.0 || y == 0.0)
}

/// Applies a function that returns NaN outside its domain.
pub(super) fn real(args: &[Value], function: fn(f64) -> f64) -> Result<Value> {
    let x = args[0].as_float()?;
    match function(x) {
        y if y.is_nan() && !x.is_nan() => bail!(NUMERIC_VALUE_OUT_OF_RANGE, "input is out of range"),
        y => ok(y),
    }
}

pub(crate) fn check_root(x: f64) -> Result<f64> {
    if x < 0.0 {
        bail!(INVALID_ARGUMENT_FOR_POWER_FUNCTION, "cannot take square root of a negative number");
    }
    Ok(x)
}

pub(crate) fn check_logarithm(x: f64) -> Result<f64> {
    if x <= 0.0 {
        bail!(
            INVALID_ARGUMENT_FOR_LOG,
            "cannot take logarithm of {}",
            if x == 0.0 { "zero" } else { "a negative number" }
        );
    }
    Ok(x)
}

pub(crate) fn check_power(base: f64, exponent: f64, whole_exponent: bool) -> Result<()> {
    if base == 0.0 && exponent < 0.0 {
        bail!(INVALID_ARGUMENT_FOR_POWER_FUNCTION, "zero raised to a negative power is undefined");
    } else if base < 0.0 && !whole_exponent {
        bail!(
            INVALID_ARGUMENT_FOR_POWER_FUNCTION,
            "a negative number raised to a non-integer power yields a complex result"
        );
    }
    Ok(())
}

fn round(args: &[Value], rounding: Rounding) -> Result<Value> {
    ok(args[0].as_numeric()?.round(int_or(args, 1, 0)? as i32, rounding)?)
}

fn scale(number: &Numeric) -> Result<Value> {
    ok(number.is_finite().then(|| number.scale()))
}

fn width_bucket(call: &Call, args: &[Value]) -> Result<Value> {
    let (x, low, high, count) =
        (numeric(call, args, 0)?, numeric(call, args, 1)?, numeric(call, args, 2)?, args[3].as_int()?);
    let width = high.minus(&low)?;
    if count <= 0 || x.is_nan() || width.is_zero() || !width.is_finite() {
        bail!(
            INVALID_ARGUMENT_FOR_WIDTH_BUCKET_FUNCTION,
            "width_bucket needs a number, distinct finite bounds and a positive count"
        );
    }
    let below = x.minus(&low)?.times(&count.into())?.divide_to(&width, 0, Rounding::Floor)?;
    integer(below.clamp((-1).into(), count.into()).to_i64().map(|below| below + 1), Type::INT4)
}
