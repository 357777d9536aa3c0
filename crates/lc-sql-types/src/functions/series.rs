//! `generate_series`.

use std::cmp::Ordering;

use super::{Call, Definition, Rows, column, dates, int_or, set};
use crate::{Numeric, Result, Value, time};

pub(super) const TABLE: &[Definition] = &[
    set("generate_series", "($, $, $?) $", integers).over("int4 int8"),
    set("generate_series", "(numeric, numeric, numeric?) numeric", numerics),
    set("generate_series", "(timestamp, timestamp, interval) timestamp", timestamps),
    set("generate_series", "(timestamptz, timestamptz, interval) timestamptz", timestamps).stable(),
];

/// Runs from the first argument until a value is beyond the second in the given direction, or is NULL.
fn series(
    args: &[Value],
    direction: Ordering,
    next: impl Fn(&Value) -> Result<Value> + Send + 'static,
) -> Result<Rows> {
    if direction.is_eq() {
        bail!(INVALID_PARAMETER_VALUE, "step size cannot equal zero");
    }
    let end = args[1].clone();
    let values =
        std::iter::successors(Some(Ok(args[0].clone())), move |last| last.as_ref().ok()?.non_null().map(&next));
    column(
        values.take_while(move |value| !matches!(value, Ok(value) if value.is_null() || value.cmp(&end) == direction)),
    )
}

fn integers(_: &Call, args: &[Value]) -> Result<Rows> {
    let step = int_or(args, 2, 1)?;
    series(args, step.cmp(&0), move |last| Ok(last.as_int()?.checked_add(step).into()))
}

fn numerics(_: &Call, args: &[Value]) -> Result<Rows> {
    if !args.iter().all(|arg| arg.as_numeric().is_ok_and(Numeric::is_finite)) {
        bail!(INVALID_PARAMETER_VALUE, "the start, stop and step of a series must be finite");
    }
    let step = args.get(2).map_or(Ok(Numeric::ONE), |step| step.as_numeric().cloned())?;
    series(args, step.cmp(&Numeric::ZERO), move |last| last.as_numeric()?.plus(&step).map(Value::from))
}

fn timestamps(call: &Call, args: &[Value]) -> Result<Rows> {
    let (step, zone) = (args[2].as_interval()?, dates::zone(call));
    series(args, step.span().cmp(&0), move |last| time::add(last.as_micros()?, step, &zone).map(Value::Timestamp))
}
