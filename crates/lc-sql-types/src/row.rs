//! The stored form of rows, described in `docs/formats/sql-values.md`.
//!
//! Each value has a tag that says how to skip it, so a reader needs neither the types nor the dropped columns.

use bigdecimal::num_bigint::BigInt;

use crate::numeric::{Form, SCALE_MAX};
use crate::value::DEPTH_MAX;
use crate::{Dimension, Error, Inet, Interval, Json, Numeric, Result, TimeTz, Type, Value, time};

const VERSION: u8 = 1;

// Nothing follows the tags below 0x10.
const NULL: u8 = 0x00;
const FALSE: u8 = 0x01;
const TRUE: u8 = 0x02;
// A varint follows those below 0x20.
const INT: u8 = 0x10;
const DATE: u8 = 0x11;
// Eight bytes follow those below 0x30.
const FLOAT: u8 = 0x20;
const TIME: u8 = 0x21;
const TIMESTAMP: u8 = 0x22;
// A length and that many bytes follow the others.
const TEXT: u8 = 0x30;
const PADDED: u8 = 0x31;
const BYTES: u8 = 0x32;
const NUMERIC: u8 = 0x33;
const UUID: u8 = 0x34;
const TIMETZ: u8 = 0x35;
const INTERVAL: u8 = 0x36;
const INET: u8 = 0x37;
const JSONB: u8 = 0x38;
const ARRAY: u8 = 0x39;
const RECORD: u8 = 0x3a;
// These need format level 15.
const MATRIX: u8 = 0x3b;
const FOLDED: u8 = 0x3c;

pub(crate) fn tag(value: &Value) -> u8 {
    match value {
        Value::Null => NULL,
        Value::Bool(false) => FALSE,
        Value::Bool(true) => TRUE,
        Value::Int(_) => INT,
        Value::Date(_) => DATE,
        Value::Float(_) => FLOAT,
        Value::Time(_) => TIME,
        Value::Timestamp(_) => TIMESTAMP,
        Value::Text(_) => TEXT,
        Value::Padded(_) => PADDED,
        Value::Bytes(_) => BYTES,
        Value::Numeric(_) => NUMERIC,
        Value::Uuid(_) => UUID,
        Value::TimeTz(_) => TIMETZ,
        Value::Interval(_) => INTERVAL,
        Value::Inet(_) => INET,
        Value::Jsonb(_) => JSONB,
        Value::Array(array) if array.inner.is_empty() => ARRAY,
        Value::Array(_) => MATRIX,
        Value::Folded(_) => FOLDED,
        Value::Record(_) => RECORD,
    }
}

/// Appends a row. The column ids must ascend.
pub fn encode_row<'a>(columns: impl IntoIterator<Item = (u32, &'a Value)>, out: &mut Vec<u8>) {
    out.push(VERSION);
    for (id, value) in columns {
        put_unsigned(id.into(), out);
        encode_value(value, out);
    }
}

/// Decodes the `wanted` columns, given as ascending ids with their places in `out`.
///
/// A column that the row lacks gets the `missing` value of its place, which lets `ADD COLUMN` leave the rows alone.
pub fn decode_row(
    bytes: &[u8],
    wanted: &[(u32, usize)],
    out: &mut [Value],
    missing: &dyn Fn(usize) -> Value,
) -> Result<()> {
    Reader(bytes).row(wanted, out, missing).ok_or_else(corrupt)
}

/// Reads what [`encode_value`] wrote, and advances `bytes`.
pub fn decode_value(bytes: &mut &[u8]) -> Result<Value> {
    let mut reader = Reader(bytes);
    let value = reader.value(0).ok_or_else(corrupt)?;
    *bytes = reader.0;
    Ok(value)
}

fn corrupt() -> Error {
    error!(DATA_CORRUPTED, "a stored value cannot be decoded")
}

/// Appends one value as it is stored in a row.
pub fn encode_value(value: &Value, out: &mut Vec<u8>) {
    out.push(tag(value));
    match value {
        Value::Null | Value::Bool(_) => {}
        Value::Int(integer) => put_signed(*integer, out),
        Value::Date(days) => put_signed((*days).into(), out),
        Value::Float(float) => out.extend(float.to_le_bytes()),
        Value::Time(micros) | Value::Timestamp(micros) => out.extend(micros.to_le_bytes()),
        Value::Text(text) | Value::Padded(text) | Value::Folded(text) => put_bytes(text.as_bytes(), out),
        Value::Bytes(bytes) => put_bytes(bytes, out),
        Value::Uuid(bytes) => put_bytes(bytes, out),
        Value::Numeric(number) => put_sized(out, |out| put_numeric(number, out)),
        Value::TimeTz(time) => put_integers(&[time.micros, time.offset.into()], out),
        Value::Interval(interval) => {
            put_integers(&[interval.months.into(), interval.days.into(), interval.micros], out)
        }
        Value::Inet(inet) => put_sized(out, |out| out.extend([inet.prefix].iter().chain(inet.octets()))),
        Value::Jsonb(json) => put_sized(out, |out| put_json(json, out)),
        Value::Array(array) => put_sized(out, |out| {
            put_signed(array.lower.into(), out);
            if !array.inner.is_empty() {
                put_unsigned(array.inner.len() as u64, out);
            }
            for dimension in &array.inner {
                [dimension.length as i64, dimension.lower.into()].into_iter().for_each(|it| put_signed(it, out));
            }
            array.items.iter().for_each(|item| encode_value(item, out));
        }),
        Value::Record(record) => put_sized(out, |out| {
            for ((name, ty), value) in record.fields.iter().zip(&record.values) {
                put_bytes(name.as_bytes(), out);
                put_unsigned(u64::from(ty.code()) << 1 | u64::from(ty.is_array()), out);
                encode_value(value, out);
            }
        }),
    }
}

#[inline]
fn put_unsigned(mut number: u64, out: &mut Vec<u8>) {
    while number >= 0x80 {
        out.push(number as u8 | 0x80);
        number >>= 7;
    }
    out.push(number as u8);
}

fn put_signed(number: i64, out: &mut Vec<u8>) {
    put_unsigned((number << 1 ^ number >> 63) as u64, out);
}

fn put_bytes(bytes: &[u8], out: &mut Vec<u8>) {
    put_unsigned(bytes.len() as u64, out);
    out.extend_from_slice(bytes);
}

/// Puts the length before what `write` appends.
fn put_sized(out: &mut Vec<u8>, write: impl FnOnce(&mut Vec<u8>)) {
    let start = out.len();
    write(out);
    let length = out.len() - start;
    put_unsigned(length as u64, out);
    out[start..].rotate_left(length);
}

fn put_integers(integers: &[i64], out: &mut Vec<u8>) {
    put_sized(out, |out| integers.iter().for_each(|integer| put_signed(*integer, out)));
}

fn put_numeric(number: &Numeric, out: &mut Vec<u8>) {
    let scale = (number.scale() as u64) << 2;
    match &number.0 {
        Form::Small(coefficient, _) => {
            put_unsigned(scale, out);
            put_signed(*coefficient, out);
        }
        Form::Big(coefficient, _) => {
            put_unsigned(scale | 1, out);
            put_bytes(&coefficient.to_signed_bytes_le(), out);
        }
        Form::Special(float) => {
            put_unsigned(2, out);
            put_signed(if float.is_nan() { 0 } else { float.signum() as i64 }, out);
        }
    }
}

fn put_json(json: &Json, out: &mut Vec<u8>) {
    out.push(json.rank());
    match json {
        Json::Null | Json::Bool(_) => {}
        Json::String(text) => put_bytes(text.as_bytes(), out),
        Json::Number(number) => put_numeric(number, out),
        Json::Array(items) => {
            put_unsigned(items.len() as u64, out);
            items.iter().for_each(|item| put_json(item, out));
        }
        Json::Object(members) => {
            put_unsigned(members.len() as u64, out);
            for (key, value) in members {
                put_bytes(key.as_bytes(), out);
                put_json(value, out);
            }
        }
    }
}

struct Reader<'a>(&'a [u8]);

impl<'a> Reader<'a> {
    #[inline]
    fn byte(&mut self) -> Option<u8> {
        self.0.split_off_first().copied()
    }

    #[inline(always)]
    fn unsigned(&mut self) -> Option<u64> {
        match self.0 {
            [short @ ..0x80, rest @ ..] => {
                self.0 = rest;
                Some((*short).into())
            }
            _ => self.long_unsigned(),
        }
    }

    fn long_unsigned(&mut self) -> Option<u64> {
        let (mut number, mut shift) = (0, 0);
        loop {
            let byte = self.byte()?;
            number |= u64::from(byte & 0x7f).checked_shl(shift)?;
            if byte < 0x80 {
                return Some(number);
            }
            shift += 7;
        }
    }

    #[inline]
    fn signed<T: TryFrom<i64>>(&mut self) -> Option<T> {
        let zigzag = self.unsigned()?;
        T::try_from((zigzag >> 1) as i64 ^ -((zigzag & 1) as i64)).ok()
    }

    #[inline]
    fn word(&mut self) -> Option<[u8; 8]> {
        self.0.split_off(..8)?.try_into().ok()
    }

    #[inline]
    fn bytes(&mut self) -> Option<&'a [u8]> {
        let length = usize::try_from(self.unsigned()?).ok()?;
        self.0.split_off(..length)
    }

    fn text(&mut self) -> Option<&'a str> {
        std::str::from_utf8(self.bytes()?).ok()
    }

    fn row(&mut self, mut wanted: &[(u32, usize)], out: &mut [Value], missing: &dyn Fn(usize) -> Value) -> Option<()> {
        self.byte().filter(|version| *version == VERSION)?;
        while !wanted.is_empty() && !self.0.is_empty() {
            let id = u32::try_from(self.unsigned()?).ok()?;
            while let [(absent, place), rest @ ..] = wanted
                && *absent < id
            {
                (*out.get_mut(*place)?, wanted) = (missing(*place), rest);
            }
            match wanted {
                [(next, place), rest @ ..] if *next == id => {
                    wanted = self.value_into(out.get_mut(*place)?).map(|()| rest)?
                }
                _ => self.skip()?,
            }
        }
        wanted.iter().try_for_each(|(_, place)| out.get_mut(*place).map(|value| *value = missing(*place)))
    }

    /// Successive rows often repeat a text. It then needs neither a check nor an allocation.
    #[inline]
    fn value_into(&mut self, place: &mut Value) -> Option<()> {
        if let (Some(&TEXT), Value::Text(previous)) | (Some(&PADDED), Value::Padded(previous)) =
            (self.0.first(), &*place)
        {
            let mut ahead = Reader(&self.0[1..]);
            if ahead.bytes()? == previous.as_bytes() {
                self.0 = ahead.0;
                return Some(());
            }
        }
        *place = self.value(0)?;
        Some(())
    }

    #[inline]
    fn skip(&mut self) -> Option<()> {
        match self.byte()? >> 4 {
            0 => Some(()),
            1 => self.unsigned().map(drop),
            2 => self.word().map(drop),
            _ => self.bytes().map(drop),
        }
    }

    #[inline]
    fn value(&mut self, depth: usize) -> Option<Value> {
        Some(match self.byte()? {
            NULL => Value::Null,
            FALSE => Value::Bool(false),
            TRUE => Value::Bool(true),
            INT => Value::Int(self.signed()?),
            DATE => Value::Date(self.signed()?),
            FLOAT => Value::Float(f64::from_le_bytes(self.word()?)),
            TIME => Value::Time(i64::from_le_bytes(self.word()?)),
            TIMESTAMP => Value::Timestamp(i64::from_le_bytes(self.word()?)),
            TEXT => Value::Text(self.text()?.into()),
            PADDED => Value::Padded(self.text()?.into()),
            tag => Reader(self.bytes()?).sized(tag, depth)?,
        })
    }

    fn sized(mut self, tag: u8, depth: usize) -> Option<Value> {
        Some(match tag {
            // Each level of records can add one of arrays.
            _ if depth > 2 * DEPTH_MAX + 2 => return None,
            BYTES => self.0.into(),
            UUID => Value::Uuid(self.0.try_into().ok()?),
            NUMERIC => self.numeric()?.into(),
            TIMETZ => TimeTz {
                micros: self.signed().filter(|micros| (0..=time::DAY).contains(micros))?,
                offset: self.signed()?,
            }
            .into(),
            INTERVAL => Interval { months: self.signed()?, days: self.signed()?, micros: self.signed()? }.into(),
            INET => self.byte().and_then(|prefix| Inet::new(self.0, prefix))?.into(),
            JSONB => self.json(0)?.into(),
            FOLDED => Value::Folded(std::str::from_utf8(self.0).ok()?.into()),
            ARRAY | MATRIX => {
                let (lower, mut items) = (self.signed()?, Vec::new());
                let count = if tag == MATRIX { self.unsigned()? } else { 0 };
                let inner = (0..count).map(|_| Some(Dimension { length: self.signed()?, lower: self.signed()? }));
                let inner: Vec<_> = inner.collect::<Option<_>>()?;
                while !self.0.is_empty() {
                    items.push(self.value(depth + 1)?);
                }
                match tag {
                    ARRAY => Value::array_from(lower, items),
                    _ => crate::array::shaped(lower.into(), &inner, items.into_iter().map(Ok)).ok()?,
                }
            }
            RECORD => {
                let (mut fields, mut values) = (Vec::new(), Vec::new());
                while !self.0.is_empty() {
                    let (name, code) = (self.text()?, self.unsigned()?);
                    fields.push((name.to_owned(), Type::from_code(u32::try_from(code >> 1).ok()?, code & 1 == 1)?));
                    values.push(self.value(depth + 1)?);
                }
                Value::record(fields.into(), values).ok()?
            }
            _ => return None,
        })
    }

    fn numeric(&mut self) -> Option<Numeric> {
        let header = self.unsigned()?;
        let scale = i32::try_from(header >> 2).ok().filter(|scale| *scale <= SCALE_MAX)?;
        match header & 3 {
            0 => Some(Numeric(Form::Small(self.signed()?, scale))),
            1 => Numeric::from_big(BigInt::from_signed_bytes_le(self.bytes()?), scale).ok(),
            2 => Some(Numeric::special(f64::from(self.signed::<i8>()?) * f64::INFINITY)),
            _ => None,
        }
    }

    fn json(&mut self, depth: usize) -> Option<Json> {
        Some(match self.byte().filter(|_| depth <= DEPTH_MAX)? {
            1 => Json::Null,
            2 => Json::String(self.text()?.to_owned()),
            3 => Json::Number(self.numeric()?),
            4 => Json::Bool(false),
            5 => Json::Bool(true),
            6 => Json::Array((0..self.unsigned()?).map(|_| self.json(depth + 1)).collect::<Option<_>>()?),
            7 => Json::Object(
                (0..self.unsigned()?)
                    .map(|_| Some((self.text()?.to_owned(), self.json(depth + 1)?)))
                    .collect::<Option<_>>()?,
            ),
            _ => return None,
        })
    }
}
