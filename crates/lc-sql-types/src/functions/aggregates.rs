//! The general aggregates.

use std::cmp::Ordering;

use super::math::float_sum;
use super::{Accumulator, Call, Definition, FLOATS, INTEGERS, aggregate, bytes, json, ok};
use crate::json::convert::{write_member, write_value};
use crate::value::check_size;
use crate::{Array, Numeric, Result, Type, Value, utf8};

const ORDERED: &str = "int2 int4 int8 float4 float8 numeric oid text bpchar date time timetz timestamp timestamptz \
    interval inet anyarray anyenum tid xid8 citext money";

pub(super) const TABLE: &[Definition] = &[
    aggregate("count", "(any?) int8", || Box::new(Count(0))),
    aggregate("regr_count", "(float8, float8) int8", || Box::new(Count(0))),
    aggregate("sum", "(int2) int8; (int4) int8; (int8) numeric; ($) $", || Sum::start(false))
        .over("numeric float4 float8 interval money"),
    aggregate("avg", "($) numeric; (numeric) numeric; (interval) interval", || Sum::start(true)).over(INTEGERS),
    aggregate("avg", "($) float8", || Sum::start(true)).over(FLOATS),
    aggregate("min", "($) $", || Extreme::start(Ordering::Greater)).over(ORDERED),
    aggregate("max", "($) $", || Extreme::start(Ordering::Less)).over(ORDERED),
    aggregate("bool_and every", "(bool) bool", || Extreme::start(Ordering::Greater)),
    aggregate("bool_or", "(bool) bool", || Extreme::start(Ordering::Less)),
    aggregate("bit_and", "($) $", || Box::new(Bits(None, |x, y| x & y))).over(INTEGERS),
    aggregate("bit_or", "($) $", || Box::new(Bits(None, |x, y| x | y))).over(INTEGERS),
    aggregate("bit_xor", "($) $", || Box::new(Bits(None, |x, y| x ^ y))).over(INTEGERS),
    aggregate("array_agg", "(anynonarray) anyarray", || Box::<Elements>::default()).takes_nulls(),
    aggregate("array_agg", "(anyarray) anyarray", || Box::<Elements>::default()).takes_nulls(),
    aggregate("string_agg", "($, $) $", || Box::new(Joined(None))).over("text bytea").takes_nulls(),
    aggregate("json_agg", "(anyelement) json", || Box::<JsonText>::default()).takes_nulls(),
    aggregate("jsonb_agg", "(anyelement) jsonb", || Box::<JsonText>::default()).takes_nulls(),
    aggregate("json_object_agg", "(any, any) json", || Box::<JsonText>::default()).takes_nulls(),
    aggregate("jsonb_object_agg", "(any, any) jsonb", || Box::<JsonText>::default()).takes_nulls(),
];

struct Count(i64);

impl Accumulator for Count {
    fn add(&mut self, _: &Call, _: &[Value]) -> Result<()> {
        self.0 += 1;
        Ok(())
    }

    fn remove(&mut self, _: &Call, _: &[Value]) -> Result<bool> {
        self.0 -= 1;
        Ok(true)
    }

    fn finish(&self, _: &Call) -> Result<Value> {
        ok(self.0)
    }
}

struct Sum {
    average: bool,
    count: i64,
    /// The sum of integers, which cannot overflow.
    integers: i128,
    /// The sum of any other type.
    total: Value,
    /// The total has the largest scale of its numbers, which removing one would not lower.
    has_several_scales: bool,
}

impl Sum {
    fn start(average: bool) -> Box<dyn Accumulator> {
        Box::new(Sum { average, count: 0, integers: 0, total: Value::Null, has_several_scales: false })
    }
}

impl Accumulator for Sum {
    fn add(&mut self, call: &Call, args: &[Value]) -> Result<()> {
        self.count += 1;
        match (&mut self.total, &args[0]) {
            (_, Value::Int(next)) => self.integers += i128::from(*next),
            (Value::Numeric(total), Value::Numeric(next)) => {
                self.has_several_scales |= total.scale() != next.scale();
                *total = total.plus(next)?;
            }
            (Value::Interval(total), Value::Interval(next)) => *total = total.plus(*next, 1)?,
            (Value::Float(total), Value::Float(next)) => self.total = float_sum(*total, *next, call.result)?,
            (total, first) => *total = first.clone(),
        }
        Ok(())
    }

    fn remove(&mut self, _: &Call, args: &[Value]) -> Result<bool> {
        self.count -= 1;
        match (&mut self.total, &args[0]) {
            (_, Value::Int(oldest)) => self.integers -= i128::from(*oldest),
            (total, _) if self.count == 0 => *total = Value::Null,
            (Value::Numeric(total), Value::Numeric(oldest)) if total.is_finite() && !self.has_several_scales => {
                *total = total.minus(oldest)?
            }
            _ => return Ok(false),
        }
        Ok(true)
    }

    fn finish(&self, call: &Call) -> Result<Value> {
        match self.total.non_null().cloned().unwrap_or_else(|| Numeric::new(self.integers, 0).into()) {
            _ if self.count == 0 => Ok(Value::Null),
            _ if matches!(call.result, Type::INT8 | Type::MONEY) => {
                crate::cast::integer(self.integers.try_into().ok(), call.result)
            }
            total if !self.average => Ok(total),
            Value::Float(total) => ok(total / self.count as f64),
            Value::Interval(total) => ok(total.scaled(|part| part / self.count as f64)?),
            total => ok(total.as_numeric()?.divide(&self.count.into())?),
        }
    }

    fn memory_bytes(&self) -> usize {
        size_of::<Sum>() + self.total.memory_bytes()
    }
}

struct Extreme {
    /// How a value that is ignored compares with the best.
    worse: Ordering,
    best: Value,
    bytes: usize,
}

impl Extreme {
    fn start(worse: Ordering) -> Box<dyn Accumulator> {
        Box::new(Extreme { worse, best: Value::Null, bytes: 0 })
    }
}

impl Accumulator for Extreme {
    fn add(&mut self, call: &Call, args: &[Value]) -> Result<()> {
        if self.best.is_null() || call.collation.compare(&args[0], &self.best) != self.worse {
            (self.best, self.bytes) = (args[0].clone(), args[0].memory_bytes());
        }
        Ok(())
    }

    fn remove(&mut self, call: &Call, args: &[Value]) -> Result<bool> {
        Ok(call.collation.compare(&args[0], &self.best) == self.worse)
    }

    fn finish(&self, _: &Call) -> Result<Value> {
        Ok(self.best.clone())
    }

    fn memory_bytes(&self) -> usize {
        size_of::<Extreme>() + self.bytes
    }
}

struct Bits(Option<i64>, fn(i64, i64) -> i64);

impl Accumulator for Bits {
    fn add(&mut self, _: &Call, args: &[Value]) -> Result<()> {
        args[0].as_int().map(|next| self.0 = Some(self.0.map_or(next, |bits| self.1(bits, next))))
    }

    fn finish(&self, _: &Call) -> Result<Value> {
        ok(self.0)
    }
}

#[derive(Default)]
struct Elements {
    items: Vec<Value>,
    bytes: usize,
}

impl Accumulator for Elements {
    fn add(&mut self, call: &Call, args: &[Value]) -> Result<()> {
        if call.types[0].is_array() {
            let shape = |array: &Value| array.as_array().map(Array::dimensions);
            match self.items.first() {
                _ if args[0].is_null() => bail!(NULL_VALUE_NOT_ALLOWED, "cannot accumulate null arrays"),
                None if shape(&args[0])?.is_empty() => bail!(ARRAY_SUBSCRIPT_ERROR, "cannot accumulate empty arrays"),
                Some(first) if shape(first)? != shape(&args[0])? => {
                    bail!(ARRAY_SUBSCRIPT_ERROR, "cannot accumulate arrays of different dimensionality")
                }
                _ => {}
            }
        }
        self.items.push(args[0].clone());
        self.bytes += args[0].memory_bytes();
        check_size(self.bytes)
    }

    fn finish(&self, call: &Call) -> Result<Value> {
        match &self.items[..] {
            [] => Ok(Value::Null),
            arrays if call.types[0].is_array() => Array::stack(arrays),
            items => Ok(Value::array(items.to_vec())),
        }
    }

    fn memory_bytes(&self) -> usize {
        size_of::<Elements>() + self.bytes
    }
}

struct Joined(Option<Vec<u8>>);

impl Accumulator for Joined {
    fn add(&mut self, _: &Call, args: &[Value]) -> Result<()> {
        let Some(next) = args[0].non_null() else { return Ok(()) };
        let separator = args[1].non_null().filter(|_| self.0.is_some());
        let joined = self.0.get_or_insert_default();
        for part in separator.into_iter().chain([next]) {
            joined.extend_from_slice(bytes::content(part)?);
        }
        check_size(joined.len())
    }

    fn finish(&self, call: &Call) -> Result<Value> {
        if call.result == Type::TEXT { ok(self.0.as_deref().map(utf8).transpose()?) } else { ok(self.0.as_deref()) }
    }

    fn memory_bytes(&self) -> usize {
        size_of::<Joined>() + self.0.as_ref().map_or(0, Vec::len)
    }
}

/// The text between the brackets of an array, or of an object if there are two arguments.
#[derive(Default)]
struct JsonText(String);

impl Accumulator for JsonText {
    fn add(&mut self, call: &Call, args: &[Value]) -> Result<()> {
        self.0 += match args {
            _ if self.0.is_empty() => "",
            [Value::Array(_) | Value::Record(_)] => ", \n ",
            _ => ", ",
        };
        match args {
            [item] => write_value(item, call.types[0], ",", call.env, &mut self.0),
            pair => write_member(pair, call.types, call.env, &mut self.0),
        }
    }

    fn finish(&self, call: &Call) -> Result<Value> {
        match call.types {
            _ if self.0.is_empty() => Ok(Value::Null),
            [_] => json::result(call, format!("[{}]", self.0)),
            _ => json::result(call, format!("{{ {} }}", self.0)),
        }
    }

    fn memory_bytes(&self) -> usize {
        size_of::<JsonText>() + self.0.len()
    }
}
