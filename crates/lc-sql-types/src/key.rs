//! The form of values in index keys, described in `docs/formats/sql-values.md`.

use std::cmp::Ordering;

use crate::value::{folded, sortable_float, unpadded};
use crate::{Json, Numeric, Type, Value};

const NULL_FIRST: u8 = 0x00;
const NULL_LAST: u8 = 0xfe;
/// Starts the values whose own first byte could be mistaken for NULL.
const PRESENT: u8 = 0x40;
/// Ends strings, digits, arrays and records, and sorts before any continuation.
const END: u8 = 0x00;
/// Starts each inner dimension of an array, and sorts after any integer.
const DIMENSION: u8 = 0xf0;

/// The direction of one column. The default is `ASC NULLS LAST`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct KeyOrder {
    /// `DESC`.
    pub descending: bool,
    /// `NULLS FIRST`.
    pub nulls_first: bool,
}

impl KeyOrder {
    /// The order in which [`encode_key`] puts two values.
    #[inline]
    pub fn compare(self, a: &Value, b: &Value) -> Ordering {
        let reversed = if a.is_null() || b.is_null() { self.nulls_first } else { self.descending };
        if reversed { b.cmp(a) } else { a.cmp(b) }
    }
}

/// Appends bytes that sort as the value does. Equal values get equal bytes, and no key is a prefix of another.
///
/// The first byte is 0x00 or 0xFE for NULL and between them otherwise, so 0xFF is above every key.
pub fn encode_key(value: &Value, order: KeyOrder, out: &mut Vec<u8>) {
    if value.is_null() {
        return out.push(if order.nulls_first { NULL_FIRST } else { NULL_LAST });
    }
    let start = out.len();
    put_value(value, out);
    if order.descending {
        invert(&mut out[start..]);
    }
}

/// Whether a key holds all of a value. That of a number lacks its scale, for example.
pub fn can_decode_key(ty: Type) -> bool {
    ty.is_integer()
        || matches!(
            ty,
            Type::BOOL | Type::DATE | Type::TIMESTAMP | Type::TIMESTAMPTZ | Type::UUID | Type::TEXT | Type::VARCHAR
        )
}

/// Reads what [`encode_key`] wrote for a type that [`can_decode_key`] accepts, and advances `bytes`. None if it is corrupt.
pub fn decode_key(bytes: &mut &[u8], ty: Type, descending: bool) -> Option<Value> {
    let (first, mask) = (*bytes.split_off_first()?, if descending { 0xff } else { 0 });
    if first == NULL_FIRST || first == NULL_LAST {
        return Some(Value::Null);
    } else if ty == Type::UUID {
        return Some(Value::Uuid(<[u8; 16]>::try_from(bytes.split_off(..16)?).ok()?.map(|byte| byte ^ mask)));
    } else if ty.is_string() {
        let escaped = bytes.split_off(..=bytes.iter().position(|byte| byte ^ mask == END)?)?;
        let (mut escaped, mut text) = (escaped.iter().map(|byte| byte ^ mask), Vec::with_capacity(escaped.len()));
        while let Some(byte) = escaped.next().filter(|byte| *byte != END) {
            text.push(if byte == 1 { escaped.next()?.checked_sub(1)? } else { byte });
        }
        return Some(Value::Text(str::from_utf8(&text).ok()?.into()));
    }
    let (sign, length) = match first ^ mask {
        head @ 0x80.. => (0, head - 0x80),
        head => (-1, 0x7f - head),
    };
    let integer =
        bytes.split_off(..usize::from(length))?.iter().fold(sign, |high: i64, byte| high << 8 | i64::from(byte ^ mask));
    Some(match ty {
        Type::BOOL => Value::Bool(integer != 0),
        Type::DATE => Value::Date(integer.try_into().ok()?),
        Type::TIMESTAMP | Type::TIMESTAMPTZ => Value::Timestamp(integer),
        _ => Value::Int(integer),
    })
}

fn invert(bytes: &mut [u8]) {
    bytes.iter_mut().for_each(|byte| *byte = !*byte);
}

fn put_value(value: &Value, out: &mut Vec<u8>) {
    match value {
        Value::Null => out.push(NULL_LAST),
        Value::Bool(truth) => put_integer(*truth, out),
        Value::Int(integer) | Value::Time(integer) | Value::Timestamp(integer) => put_integer(*integer, out),
        Value::Date(days) => put_integer(*days, out),
        Value::Interval(interval) => put_integer(interval.span(), out),
        Value::TimeTz(time) => <[i64; 2]>::from(time.sort_key()).into_iter().for_each(|part| put_integer(part, out)),
        Value::Float(float) => put_integer(sortable_float(*float), out),
        Value::Numeric(number) => put_numeric(number, out),
        Value::Text(text) => put_string(text.as_bytes(), out),
        Value::Padded(text) => put_string(unpadded(text).as_bytes(), out),
        Value::Folded(text) => put_string(String::from_iter(folded(text)).as_bytes(), out),
        Value::Bytes(bytes) => put_string(bytes, out),
        Value::Uuid(bytes) => out.extend([PRESENT].iter().chain(bytes)),
        Value::Inet(inet) => {
            out.extend([&[inet.width], inet.network().octets(), &[inet.prefix], inet.octets()].concat())
        }
        Value::Jsonb(json) if json.is_empty_array() => out.push(PRESENT),
        Value::Jsonb(json) => put_json(json, out),
        Value::Array(array) => {
            put_list(&array.items, out);
            for dimension in &array.inner {
                out.push(DIMENSION);
                [dimension.length as i64, dimension.lower.into()].into_iter().for_each(|it| put_integer(it, out));
            }
            put_integer(array.lower, out);
        }
        Value::Record(record) => put_list(&record.values, out),
    }
}

fn put_list(values: &[Value], out: &mut Vec<u8>) {
    out.push(PRESENT);
    values.iter().for_each(|value| put_value(value, out));
    out.push(END);
}

/// The sign and length in one byte, then the significant bytes.
fn put_integer(integer: impl Into<i128>, out: &mut Vec<u8>) {
    let integer: i128 = integer.into();
    let length = 16 - (integer ^ integer >> 127).leading_zeros() as u8 / 8;
    out.push(if integer < 0 { 0x7f - length } else { 0x80 + length });
    out.extend_from_slice(&integer.to_be_bytes()[usize::from(16 - length)..]);
}

fn put_string(bytes: &[u8], out: &mut Vec<u8>) {
    out.reserve(bytes.len() + 2);
    out.push(PRESENT);
    for &byte in bytes {
        if byte <= 1 { out.extend([1, byte + 1]) } else { out.push(byte) }
    }
    out.push(END);
}

fn put_numeric(number: &Numeric, out: &mut Vec<u8>) {
    let class = if number.is_nan() { 3 } else { number.stand_in().clamp(-2.0, 2.0) as i8 };
    out.push(PRESENT.wrapping_add_signed(class));
    if class.abs() == 1 {
        let start = out.len();
        put_integer(number.leading().0, out);
        let pair = |pair: &[u8]| 1 + (pair[0] - b'0') * 10 + pair.get(1).map_or(0, |digit| digit - b'0');
        out.extend(number.digits().trim_end_matches('0').as_bytes().chunks(2).map(pair));
        out.push(END);
        if class < 0 {
            invert(&mut out[start..]);
        }
    }
}

fn put_json(json: &Json, out: &mut Vec<u8>) {
    out.push(PRESENT + json.rank());
    match json {
        Json::Null | Json::Bool(_) => {}
        Json::String(text) => put_string(text.as_bytes(), out),
        Json::Number(number) => put_numeric(number, out),
        Json::Array(items) => {
            put_integer(items.len() as u64, out);
            items.iter().for_each(|item| put_json(item, out));
        }
        Json::Object(members) => {
            put_integer(members.len() as u64, out);
            for (key, value) in members {
                put_string(key.as_bytes(), out);
                put_json(value, out);
            }
        }
    }
}
