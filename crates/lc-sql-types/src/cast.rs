//! Which types convert to which, where that may happen unasked, and how.

use crate::json::document::Document;
use crate::text::{char_from_byte, char_to_byte};
use crate::time::{self, DAY};
use crate::types::{bits, hstore, money};
use crate::value::{mistyped, unpadded};
use crate::{Environment, Error, Interval, Json, Numeric, Result, TimeTz, Type, Value, Volatility, Zone};

/// Where a cast applies. Each context also allows the casts of those before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Coercion {
    /// In any expression.
    Implicit,
    /// When a value is stored in a column.
    Assignment,
    /// Only with `CAST` or `::`.
    Explicit,
}

/// A conversion between two types.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Cast {
    /// The source type.
    pub from: Type,
    /// The target type.
    pub to: Type,
    /// The first context that allows it.
    pub coercion: Coercion,
    /// For arrays, how their elements are converted.
    method: Method,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Method {
    Unchanged,
    Number,
    Time,
    /// Like `Time`, but a date beyond all timestamps becomes the last number before infinity.
    ComparedDate,
    Other,
    ThroughText,
    /// From `record` to a composite type.
    Fields,
}

/// Each converts implicitly to those after it.
const NUMBERS: [Type; 6] = [Type::INT2, Type::INT4, Type::INT8, Type::NUMERIC, Type::FLOAT4, Type::FLOAT8];

/// True if `from` converts to `to` in this context.
pub fn can_cast(from: Type, to: Type, context: Coercion) -> bool {
    Cast::find(from, to).is_some_and(|cast| cast.coercion <= context)
}

fn rule(from: Type, to: Type) -> Option<(Coercion, Method)> {
    use Coercion::{Assignment, Explicit, Implicit};
    use Method::{Fields, Number, Other, ThroughText, Time, Unchanged};
    let rank = |ty| NUMBERS.iter().position(|number| *number == ty);
    let is_oid = |ty: Type| ty == Type::OID || ty.is_reg();
    Some(match (from, to) {
        _ if from == to => (Implicit, Unchanged),
        (Type::UNKNOWN | Type::TEXT | Type::VARCHAR, Type::TEXT | Type::VARCHAR) => (Implicit, Unchanged),
        (Type::UNKNOWN, _) => (Implicit, ThroughText),
        (Type::INT2, Type::INT4) | (Type::INT2 | Type::INT4, Type::INT8) | (Type::FLOAT4, Type::FLOAT8) => {
            (Implicit, Unchanged)
        }
        _ if rank(from).and(rank(to)).is_some() => (if rank(from) < rank(to) { Implicit } else { Assignment }, Number),
        (Type::NAME | Type::CHAR | Type::PG_NODE_TREE, Type::TEXT) | (Type::CIDR, Type::INET) => (Implicit, Unchanged),
        (Type::TEXT | Type::VARCHAR | Type::BPCHAR, _) if to.is_string() => (Implicit, Other),
        (Type::TEXT | Type::VARCHAR, Type::REGCLASS) => (Implicit, ThroughText),
        (Type::TEXT | Type::VARCHAR | Type::BPCHAR, Type::CHAR) => (Assignment, ThroughText),
        (Type::BOOL | Type::INET, Type::TEXT | Type::VARCHAR | Type::BPCHAR) | (Type::INET, Type::CIDR) => {
            (Assignment, Other)
        }
        (Type::BOOL | Type::CHAR, Type::INT4) | (Type::INT4, Type::BOOL | Type::CHAR) => (Explicit, Other),
        (Type::JSON, Type::JSONB) | (Type::JSONB, Type::JSON) => (Assignment, ThroughText),
        (Type::JSONB, _) if to == Type::BOOL || rank(to).is_some() => (Explicit, Other),
        (Type::DATE | Type::TIMESTAMP, Type::TIMESTAMP | Type::TIMESTAMPTZ)
        | (Type::TIME, Type::TIMETZ | Type::INTERVAL) => (Implicit, Time),
        (Type::TIMESTAMP | Type::TIMESTAMPTZ, Type::DATE | Type::TIME | Type::TIMESTAMP)
        | (Type::TIMESTAMPTZ, Type::TIMETZ)
        | (Type::TIMETZ | Type::INTERVAL, Type::TIME) => (Assignment, Time),
        (Type::REGPROC, Type::REGPROCEDURE) | (Type::REGPROCEDURE, Type::REGPROC) => (Implicit, Unchanged),
        (Type::OID, reg) | (reg, Type::OID) if reg.is_reg() => (Implicit, Unchanged),
        _ if from.is_integer() && is_oid(to) => (Implicit, Other),
        (_, Type::INT8) if is_oid(from) => (Assignment, Unchanged),
        (_, Type::INT4) if is_oid(from) => (Assignment, Other),
        (_, Type::RECORD) if from.is_row() => (Implicit, Unchanged),
        (Type::RECORD, _) if to.is_row() => (Implicit, Fields),
        (Type::CITEXT, Type::TEXT | Type::VARCHAR) => (Implicit, ThroughText),
        (Type::BOOL | Type::INET, Type::CITEXT) => (Assignment, Other),
        (_, Type::CITEXT) if from.is_string() => (Assignment, ThroughText),
        (Type::BIT | Type::VARBIT, Type::BIT | Type::VARBIT) => (Implicit, Unchanged),
        (Type::BIT, Type::INT4 | Type::INT8) | (Type::INT4 | Type::INT8, Type::BIT) => (Explicit, Other),
        (Type::INT4 | Type::INT8 | Type::NUMERIC, Type::MONEY) | (Type::MONEY, Type::NUMERIC) => (Assignment, Other),
        (Type::HSTORE, Type::JSONB) => (Explicit, Unchanged),
        (Type::HSTORE, Type::JSON) => (Explicit, Other),
        (_, Type::HSTORE) if from == Type::TEXT.array() => (Explicit, Other),
        (Type::XID8, Type::XID) => (Explicit, Other),
        _ if to == Type::CITEXT => (Assignment, ThroughText),
        _ if to.is_string() => (Assignment, ThroughText),
        _ if from.is_string() || from == Type::CITEXT => (Explicit, ThroughText),
        _ => return None,
    })
}

/// The element types, if this is a cast between arrays.
fn elements(from: Type, to: Type) -> Option<(Type, Type)> {
    if to.is_array() { from.element().zip(to.element()) } else { None }
}

impl Cast {
    /// The cast between two types, if there is one.
    pub fn find(from: Type, to: Type) -> Option<Cast> {
        let (source, target) = elements(from, to).unwrap_or((from, to));
        rule(source, target).map(|(coercion, method)| Cast { from, to, coercion, method })
    }

    /// The same cast for a value that is only compared, so that it need not fit the target type.
    pub fn for_comparison(self) -> Cast {
        if (self.from, self.method) == (Type::DATE, Method::Time) {
            Cast { method: Method::ComparedDate, ..self }
        } else {
            self
        }
    }

    /// True if every value stays as it is, in memory, rows and keys.
    pub fn is_noop(&self) -> bool {
        self.method == Method::Unchanged
    }

    /// Stable if the result depends on settings or on the schema.
    pub fn volatility(&self) -> Volatility {
        let (from, to) = elements(self.from, self.to).unwrap_or((self.from, self.to));
        let varies = |ty: Type| matches!(ty.category(), 'D' | 'T' | 'E' | 'A' | 'P' | 'C' | 'R') || ty.is_reg();
        let stable = match self.method {
            Method::ThroughText => varies(to) || (varies(from) && !matches!(from, Type::TIME | Type::TIMETZ)),
            Method::Time | Method::ComparedDate => {
                from == Type::TIMESTAMPTZ || matches!(to, Type::TIMESTAMPTZ | Type::TIMETZ)
            }
            _ => false,
        };
        if stable { Volatility::Stable } else { Volatility::Immutable }
    }

    /// Converts a value.
    pub fn apply(&self, value: Value, env: &dyn Environment) -> Result<Value> {
        let Cast { from, to, method, .. } = *self;
        match (method, elements(from, to)) {
            _ if value.is_null() => Ok(value),
            (Method::Unchanged, _) => Ok(value),
            (_, Some((from, to))) => value.as_array()?.map(|item| Cast { from, to, ..*self }.apply(item, env)),
            (Method::Number, _) => convert_number(value, from, to, env),
            (Method::Time, _) => convert_time(value, from, to, env),
            (Method::ComparedDate, _) => {
                let nearest = if value > Value::Date(0) { i64::MAX - 1 } else { i64::MIN + 1 };
                Ok(convert_time(value, from, to, env).unwrap_or(Value::Timestamp(nearest)))
            }
            (Method::Fields, _) => convert_fields(&value, to, env),
            (Method::Other, _) => convert_other(value, from, to, env),
            (Method::ThroughText, _) => Value::from_text(&value.to_text(from, env)?, to, env),
        }
    }
}

impl Value {
    /// Applies an explicit cast.
    pub fn cast(self, from: Type, to: Type, env: &dyn Environment) -> Result<Value> {
        let missing = || error!(CANNOT_COERCE, "cannot cast type {} to {}", from.display(env), to.display(env));
        Cast::find(from, to).ok_or_else(missing)?.apply(self, env)
    }
}

#[inline]
pub(crate) fn fits(integer: i64, ty: Type) -> bool {
    match ty {
        Type::INT4 => i32::try_from(integer).is_ok(),
        Type::INT8 | Type::MONEY => true,
        Type::INT2 => i16::try_from(integer).is_ok(),
        _ => u32::try_from(integer).is_ok(),
    }
}

pub(crate) fn out_of_range(ty: Type) -> Error {
    error!(NUMERIC_VALUE_OUT_OF_RANGE, "{ty} out of range")
}

/// The result of checked arithmetic as an integer of type `ty`.
#[inline]
pub(crate) fn integer(result: Option<i64>, ty: Type) -> Result<Value> {
    match result {
        Some(integer) if fits(integer, ty) => Ok(Value::Int(integer)),
        _ => Err(out_of_range(ty)),
    }
}

/// The result of arithmetic as a float of type `ty`. An infinity or zero that the operands do not explain is an error.
#[inline]
pub(crate) fn float(result: f64, ty: Type, may_be_infinite: bool, may_be_zero: bool) -> Result<Value> {
    let result = if ty == Type::FLOAT4 { f64::from(result as f32) } else { result };
    if result.is_infinite() && !may_be_infinite {
        bail!(NUMERIC_VALUE_OUT_OF_RANGE, "value out of range: overflow");
    } else if result == 0.0 && !may_be_zero {
        bail!(NUMERIC_VALUE_OUT_OF_RANGE, "value out of range: underflow");
    }
    Ok(Value::Float(result))
}

fn convert_number(value: Value, from: Type, to: Type, env: &dyn Environment) -> Result<Value> {
    match (value, to) {
        (Value::Int(x), Type::NUMERIC) => Ok(Numeric::from(x).into()),
        (Value::Int(x), Type::FLOAT4) => Ok(f64::from(x as f32).into()),
        (Value::Int(x), Type::FLOAT8) => Ok((x as f64).into()),
        (Value::Int(x), _) => integer(Some(x), to),
        (Value::Float(x), Type::NUMERIC) => {
            Numeric::from_float(x, if from == Type::FLOAT4 { 6 } else { 15 }).map(Value::from)
        }
        (Value::Float(x), Type::FLOAT4) => float(x, to, x.is_infinite(), x == 0.0),
        (Value::Float(x), _) => integer(i64::try_from(x.round_ties_even() as i128).ok().filter(|_| !x.is_nan()), to),
        (Value::Numeric(x), Type::FLOAT8) => float(x.to_f64(), to, !x.is_finite(), x.is_zero()),
        (Value::Numeric(x), Type::FLOAT4) => Value::from_text(&x.to_string(), to, env),
        (Value::Numeric(x), _) if x.is_finite() => integer(x.to_i64(), to),
        (Value::Numeric(x), _) => bail!(FEATURE_NOT_SUPPORTED, "cannot convert {x} to {to}"),
        _ => Err(mistyped()),
    }
}

fn convert_time(value: Value, from: Type, to: Type, env: &dyn Environment) -> Result<Value> {
    let zone = |ty| if ty == Type::TIMESTAMPTZ { env.time_zone() } else { Zone::utc() };
    let instant = match value {
        Value::Time(micros) if to == Type::INTERVAL => return Ok(Interval::from_micros(micros).into()),
        Value::Time(micros) => {
            return Ok(
                TimeTz { micros, offset: env.time_zone().offset_of_local(time::today(env) * DAY + micros) }.into()
            );
        }
        Value::TimeTz(time) => return Ok(Value::Time(time.micros)),
        Value::Interval(interval) => return Ok(Value::Time(interval.micros.rem_euclid(DAY))),
        Value::Date(date) => time::midnight(date)?,
        _ => value.as_micros()?,
    };
    let local = zone(from).to_local(instant);
    Ok(match to {
        Type::DATE if time::is_finite(local) => Value::Date(time::date(time::split(local).0)?),
        Type::DATE => Value::Date(time::date_of(local)),
        Type::TIME | Type::TIMETZ if !time::is_finite(local) => Value::Null,
        Type::TIME => Value::Time(local.rem_euclid(DAY)),
        Type::TIMETZ => TimeTz { micros: local.rem_euclid(DAY), offset: zone(from).offset_at(instant) }.into(),
        _ => Value::Timestamp(zone(to).to_instant(local)?),
    })
}

fn convert_fields(value: &Value, to: Type, env: &dyn Environment) -> Result<Value> {
    let (record, fields) = (value.as_record()?, env.fields(to)?);
    let types = record.fields.iter().zip(fields.iter()).map(|(from, to)| (from.1, to.1));
    if record.values.len() != fields.len() || !types.clone().all(|(from, to)| can_cast(from, to, Coercion::Assignment))
    {
        bail!(CANNOT_COERCE, "cannot cast type record to {}", to.display(env));
    }
    let values = record.values.iter().zip(types).map(|(value, (from, to))| value.clone().cast(from, to, env));
    Value::record(fields.clone(), values.collect::<Result<_>>()?)
}

fn convert_other(value: Value, from: Type, to: Type, env: &dyn Environment) -> Result<Value> {
    match (value, to) {
        (Value::Text(text), _) if from == Type::BIT => bits::to_integer(&text, to),
        (Value::Int(x), Type::BIT) => Ok(bits::from_integer(x, 1)),
        (Value::Int(x), Type::MONEY) => money::from_numeric(&x.into()),
        (Value::Numeric(x), Type::MONEY) => money::from_numeric(&x),
        (Value::Int(cents), Type::NUMERIC) => Ok(Numeric::new(cents.into(), 2).into()),
        (Value::Jsonb(json), Type::JSON) => json.to_text(false).map(Value::from),
        (array, Type::HSTORE) => hstore::from_array(&array),
        (Value::Text(text), Type::BPCHAR) => Ok(Value::Padded(text)),
        (Value::Text(text), Type::INT4) => Ok(i64::from(char_to_byte(&text) as i8).into()),
        (Value::Text(text), _) => Value::from_text(&text, to, env),
        (Value::Padded(text), _) => Value::from_text(unpadded(&text), to, env),
        (Value::Bool(truth), Type::INT4) => Ok(i64::from(truth).into()),
        (Value::Bool(truth), _) => Value::from_text(&truth.to_string(), to, env),
        (Value::Inet(inet), Type::CIDR) => Ok(inet.network().into()),
        (Value::Inet(inet), _) => Value::from_text(&inet.to_text(true), to, env),
        (Value::Int(x), Type::BOOL) => Ok((x != 0).into()),
        (Value::Int(x), Type::CHAR) => Ok(char_from_byte(i8::try_from(x).map_err(|_| out_of_range(to))? as u8)),
        (Value::Int(oid), Type::INT4) => Ok((oid as i32).into()),
        (Value::Int(x), _) if from == Type::INT8 => integer(Some(x), Type::OID),
        (Value::Int(x), _) => Ok((x as u32).into()),
        (value, _) => match value.as_jsonb()? {
            Json::Bool(truth) if to == Type::BOOL => Ok((*truth).into()),
            Json::Number(number) if to != Type::BOOL => Value::from(number.clone()).cast(Type::NUMERIC, to, env),
            json => bail!(INVALID_PARAMETER_VALUE, "cannot cast jsonb {} to type {to}", Document::Tree(json).kind()),
        },
    }
}
