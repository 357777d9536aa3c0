//! Turns a comparison of a converted value into a range of the unconverted one, so that an index can serve it.

use crate::time::DAY;
use crate::value::mistyped;
use crate::{Cast, Environment, Numeric, Result, Type, Value, Zone};

/// About 3,000 years in microseconds. Beyond that, a bound need not be tight.
const FAR: i64 = 100_000_000_000_000_000;
/// More than the relative error of a conversion between `numeric` and `float8`.
const ROUNDING: f64 = 1e-15;

impl Cast {
    /// Whether [`Cast::source_bound`] applies.
    pub fn has_source_bounds(&self) -> bool {
        match (self.from, self.to) {
            (Type::DATE, Type::TIMESTAMP)
            | (Type::DATE | Type::TIMESTAMP, Type::TIMESTAMPTZ)
            | (Type::NUMERIC, Type::FLOAT8) => true,
            (from, to) => from.is_integer() && matches!(to, Type::NUMERIC | Type::FLOAT8),
        }
    }

    /// An inclusive lower bound of the values that convert to `limit` or more, or an upper one of those that convert to
    /// `limit` or less. It can include a few others, and need not fit a narrow integer type.
    pub fn source_bound(&self, limit: &Value, is_upper: bool, env: &dyn Environment) -> Result<Value> {
        let float = match limit {
            Value::Null => return Ok(Value::Null),
            Value::Timestamp(micros) => {
                let zone = if self.to == Type::TIMESTAMPTZ { env.time_zone() } else { Zone::utc() };
                return Ok(time_bound(*micros, is_upper, &zone, self.from));
            }
            Value::Numeric(number) => number.to_f64(),
            Value::Float(float) => *float,
            _ => return Err(mistyped()),
        };
        let widened = float * if is_upper == (float > 0.0) { 1.0 + ROUNDING } else { 1.0 - ROUNDING };
        Ok(match self.from {
            Type::NUMERIC if widened.is_finite() => Numeric::from_float(widened, 17)?.into(),
            Type::NUMERIC if float.is_finite() || float.is_nan() || is_upper == (float > 0.0) => {
                Numeric::special(widened).into()
            }
            Type::NUMERIC => Numeric::from_float(f64::MAX.copysign(float), 15)?.into(),
            // NaN is above all numbers.
            _ if float.is_nan() => Value::Int(i64::MAX),
            _ => Value::Int(if is_upper { widened.floor() } else { widened.ceil() } as i64),
        })
    }
}

/// Around a change of the clocks, local times are not in the order of their instants. So both offsets count.
fn time_bound(instant: i64, is_upper: bool, zone: &Zone, ty: Type) -> Value {
    let near = instant.clamp(-FAR, FAR);
    let [before, at, after] = [-DAY, 0, DAY].map(|step| zone.to_local(near + step) - step);
    match (ty, is_upper) {
        (Type::DATE, true) if instant > FAR => Value::Date(i32::MAX),
        (Type::DATE, false) if instant < -FAR => Value::Date(i32::MIN),
        (Type::DATE, true) => Value::Date(before.max(at).max(after).div_euclid(DAY) as i32),
        (Type::DATE, false) => Value::Date((before.min(at).min(after) + DAY - 1).div_euclid(DAY) as i32),
        (_, true) => Value::Timestamp(if instant > FAR { i64::MAX } else { before.max(at).max(after) }),
        (_, false) => Value::Timestamp(if instant < -FAR { i64::MIN } else { before.min(at).min(after) }),
    }
}
