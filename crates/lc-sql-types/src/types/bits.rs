//! `bit` and `varbit`, which are held as a text of zeros and ones.

use super::form::Form;
use crate::binary::invalid;
use crate::functions::{Accumulator, Call, Definition, aggregate, checked_text, count, functions_named, ok, scalar};
use crate::value::check_size;
use crate::{Error, Result, Type, Value};

pub(super) const FORM: Form = Form {
    parse: |text, _, _| parse(text),
    print: |value, _, _| value.as_str().map(str::to_owned),
    read: |reader, ty, _| {
        let (length, bytes) = (reader.i32()? as u32 as usize, reader.rest());
        if bytes.len() != length.div_ceil(8) {
            return Err(invalid(ty));
        }
        check_size(length)?;
        ok(String::from_iter((0..length).map(|at| digit(bytes[at / 8] << (at % 8) >= 0x80))))
    },
    write: |value, _, _, out| {
        let digits = value.as_str()?.as_bytes();
        out.extend((digits.len() as i32).to_be_bytes());
        out.extend(digits.chunks(8).map(|byte| (number(byte) << (8 - byte.len())) as u8));
        Ok(())
    },
};

const PAIR: &str = "(bit, bit) bit";

pub(crate) const TABLE: &[Definition] = &[
    scalar("& bitand", PAIR, |_, a| combine(&a[0], &a[1], |x, y| x & y)),
    scalar("| bitor", PAIR, |_, a| combine(&a[0], &a[1], |x, y| x | y)),
    scalar("# bitxor", PAIR, |_, a| combine(&a[0], &a[1], |x, y| x ^ y)),
    scalar("~ bitnot", "(bit) bit", |_, a| combine(&a[0], &a[0], |x, _| !x)),
    scalar("<<", "(bit, int4) bit", |_, a| shifted(a[0].as_str()?, a[1].as_int()?)),
    scalar(">>", "(bit, int4) bit", |_, a| shifted(a[0].as_str()?, -a[1].as_int()?)),
    scalar("||", "(varbit, varbit) varbit", |_, a| checked_text([a[0].as_str()?, a[1].as_str()?].concat())),
    scalar("length bit_length", "(bit) int4", |_, a| count(a[0].as_str()?.len())),
    scalar("octet_length", "(bit) int4", |_, a| count(a[0].as_str()?.len().div_ceil(8))),
    scalar("bit_count", "(bit) int8", |_, a| count(a[0].as_str()?.matches('1').count())),
    scalar("position", "(bit, bit) int4", |_, a| {
        let bits = a[0].as_str()?;
        count(bits.find(a[1].as_str()?).filter(|_| !bits.is_empty()).map_or(0, |at| at + 1))
    }),
    scalar("substring", "(bit, int4, int4?) bit", |c, a| as_text("substring", c, a)),
    scalar("overlay", "(bit, bit, int4, int4?) bit", |c, a| as_text("overlay", c, a)),
    scalar("get_bit", "(bit, int4) int4", |_, a| count(a[0].as_str()?[place(a)?..].starts_with('1').into())),
    scalar("set_bit", "(bit, int4, int4) bit", |_, a| {
        let (bits, at) = (a[0].as_str()?, place(a)?);
        let new @ (0 | 1) = a[2].as_int()? else { bail!(INVALID_PARAMETER_VALUE, "new bit must be 0 or 1") };
        ok(format!("{}{new}{}", &bits[..at], &bits[at + 1..]))
    }),
    scalar("bit", "(int4, int4) bit; (int8, int4) bit", |_, a| {
        let length = a[1].as_int()?.max(1) as usize;
        check_size(length).and_then(|()| Ok(from_integer(a[0].as_int()?, length)))
    }),
    aggregate("bit_and", "(bit) bit", || Box::new(Combined(Value::Null, |x, y| x & y))),
    aggregate("bit_or", "(bit) bit", || Box::new(Combined(Value::Null, |x, y| x | y))),
    aggregate("bit_xor", "(bit) bit", || Box::new(Combined(Value::Null, |x, y| x ^ y))),
];

fn digit(is_set: bool) -> char {
    if is_set { '1' } else { '0' }
}

fn number(digits: &[u8]) -> u64 {
    digits.iter().fold(0, |high, digit| high << 1 | u64::from(digit & 1))
}

fn parse(text: &str) -> Result<Value> {
    let (digits, width, kind) = match text.strip_prefix(['x', 'X']) {
        Some(digits) => (digits, 4, "hexadecimal"),
        None => (text.strip_prefix(['b', 'B']).unwrap_or(text), 1, "binary"),
    };
    check_size(digits.len() * width)?;
    let mut bits = String::new();
    for written in digits.chars() {
        let Some(value) = written.to_digit(1 << width) else {
            bail!(INVALID_TEXT_REPRESENTATION, "\"{written}\" is not a valid {kind} digit");
        };
        bits.extend((0..width).rev().map(|at| digit(value >> at & 1 == 1)));
    }
    ok(bits)
}

/// Applies a type modifier. Only an explicit cast cuts or pads.
pub(crate) fn fit(bits: &str, ty: Type, length: usize, explicit: bool) -> Result<Value> {
    match ty {
        Type::VARBIT if bits.len() <= length => ok(bits),
        _ if explicit || bits.len() == length => {
            ok(String::from_iter(bits.chars().chain(std::iter::repeat('0')).take(length)))
        }
        Type::VARBIT => bail!(STRING_DATA_RIGHT_TRUNCATION, "bit string too long for type bit varying({length})"),
        _ => bail!(STRING_DATA_LENGTH_MISMATCH, "bit string length {} does not match type bit({length})", bits.len()),
    }
}

pub(crate) fn to_integer(bits: &str, ty: Type) -> Result<Value> {
    match (number(bits.as_bytes()), ty) {
        _ if bits.len() > 8 * ty.length() as usize => Err(crate::cast::out_of_range(ty)),
        (number, Type::INT4) => ok(number as i32),
        (number, _) => ok(number as i64),
    }
}

/// The last bits of an integer, which is extended by its sign.
pub(crate) fn from_integer(integer: i64, length: usize) -> Value {
    String::from_iter((0..length).rev().map(|at| digit(integer >> at.min(63) & 1 == 1))).into()
}

fn combine(a: &Value, b: &Value, operation: fn(u8, u8) -> u8) -> Result<Value> {
    let (a, b) = (a.as_str()?, b.as_str()?);
    if a.len() != b.len() {
        bail!(STRING_DATA_LENGTH_MISMATCH, "cannot combine bit strings of different sizes");
    }
    ok(String::from_iter(a.bytes().zip(b.bytes()).map(|(x, y)| digit(operation(x, y) & 1 == 1))))
}

fn shifted(bits: &str, left: i64) -> Result<Value> {
    let is_set = |at| usize::try_from(at + left).is_ok_and(|from| bits.as_bytes().get(from) == Some(&b'1'));
    ok(String::from_iter((0..bits.len() as i64).map(is_set).map(digit)))
}

fn place(args: &[Value]) -> Result<usize> {
    let (length, index) = (args[0].as_str()?.len() as i64, args[1].as_int()?);
    if !(0..length).contains(&index) {
        bail!(ARRAY_SUBSCRIPT_ERROR, "bit index {index} out of valid range (0..{})", length - 1);
    }
    Ok(index as usize)
}

/// Calls the overload for text and positions.
fn as_text(name: &str, call: &Call, args: &[Value]) -> Result<Value> {
    let types = || call.types.iter().map(|ty| if *ty == Type::BIT { Type::TEXT } else { *ty });
    let mut overloads = functions_named(name).iter().filter(|it| it.signature.takes(args.len()));
    let found = overloads.find(|it| types().zip(&it.signature.args).all(|(given, own)| given == *own));
    found.ok_or_else(|| Error::internal("a function for text is missing"))?.call(call, args)
}

struct Combined(Value, fn(u8, u8) -> u8);

impl Accumulator for Combined {
    fn add(&mut self, _: &Call, args: &[Value]) -> Result<()> {
        self.0 = if self.0.is_null() { args[0].clone() } else { combine(&self.0, &args[0], self.1)? };
        Ok(())
    }

    fn finish(&self, _: &Call) -> Result<Value> {
        Ok(self.0.clone())
    }

    fn memory_bytes(&self) -> usize {
        self.0.memory_bytes()
    }
}
