//! `cjson`: values as JSON, and back.

use mlua::{Error, Lua, LuaString as Text, Result, Table, Value};

use crate::{budget, number};

mod settings;

use settings::{InvalidNumbers, current};
pub(crate) use settings::{reset as reset_settings, suspend as suspend_settings};

pub(crate) fn module(lua: &Lua) -> Result<Table> {
    let table = module_without_settings(lua)?;
    settings::add_functions(lua, &table)?;
    Ok(table)
}

/// Only `encode`, `decode` and `null`.
pub(crate) fn module_without_settings(lua: &Lua) -> Result<Table> {
    let table = lua.create_table()?;
    table.raw_set("null", Value::NULL)?;
    let encode = |lua: &Lua, value: Value| {
        let mut out = Vec::new();
        put(&value, 0, &mut out)?;
        lua.create_string(out)
    };
    table.raw_set("encode", lua.create_function(encode)?)?;
    let decode = |lua: &Lua, text: Text| {
        let text = text.as_bytes();
        let mut parser = Parser { text: &text, at: 0 };
        let value = parser.value(lua, 0)?;
        parser.skip();
        if parser.at < text.len() { Err(parser.unexpected("the end")) } else { Ok(value) }
    };
    table.raw_set("decode", lua.create_function(decode)?)?;
    Ok(table)
}

const DEPTH_MAX: usize = 1000;
/// Digits of a number, as in Redis.
const DIGITS: usize = 14;
/// Escaping can make a text six times as long, so the budget is asked within long ones.
const BYTES_PER_STEP: usize = 4096;

fn put(value: &Value, depth: usize, out: &mut Vec<u8>) -> Result<()> {
    budget::gathered(out.len())?;
    match value {
        Value::Nil => out.extend_from_slice(b"null"),
        Value::LightUserData(pointer) if pointer.0.is_null() => out.extend_from_slice(b"null"),
        Value::Boolean(yes) => out.extend_from_slice(if *yes { b"true" } else { b"false" }),
        Value::Integer(number) => put_number(*number as f64, out)?,
        Value::Number(number) => put_number(*number, out)?,
        Value::String(text) => put_text(&text.as_bytes(), out)?,
        Value::Table(table) => put_table(table, depth + 1, out)?,
        other => {
            return Err(Error::runtime(format!("Cannot serialise {}: type not supported", other.type_name())));
        }
    }
    Ok(())
}

fn put_number(value: f64, out: &mut Vec<u8>) -> Result<()> {
    let settings = current();
    match settings.encode_invalid_numbers {
        InvalidNumbers::Refuse if !value.is_finite() => {
            return Err(Error::runtime("Cannot serialise number: must not be NaN or Infinity"));
        }
        InvalidNumbers::Null if !value.is_finite() => out.extend_from_slice(b"null"),
        _ => out.extend_from_slice(number::general(value, settings.digits).as_bytes()),
    }
    Ok(())
}

fn put_text(text: &[u8], out: &mut Vec<u8>) -> Result<()> {
    out.push(b'"');
    for (at, &byte) in text.iter().enumerate() {
        if at.is_multiple_of(BYTES_PER_STEP) {
            budget::gathered(out.len())?;
        }
        match byte {
            b'"' | b'\\' | b'/' => out.extend([b'\\', byte]),
            8 => out.extend_from_slice(b"\\b"),
            12 => out.extend_from_slice(b"\\f"),
            b'\n' => out.extend_from_slice(b"\\n"),
            b'\r' => out.extend_from_slice(b"\\r"),
            b'\t' => out.extend_from_slice(b"\\t"),
            0..32 | 127 => out.extend_from_slice(format!("\\u{byte:04x}").as_bytes()),
            _ => out.push(byte),
        }
    }
    out.push(b'"');
    Ok(())
}

fn put_table(table: &Table, depth: usize, out: &mut Vec<u8>) -> Result<()> {
    if depth > current().encode_depth_max || budget::is_stack_full() {
        return Err(Error::runtime(format!("Cannot serialise, excessive depth ({depth})")));
    }
    if let Some(length) = list_length(table)? {
        out.push(b'[');
        for at in 1..=length {
            if at > 1 {
                out.push(b',');
            }
            put(&table.raw_get(at)?, depth, out)?;
        }
        out.push(b']');
        return Ok(());
    }
    out.push(b'{');
    for (at, pair) in table.pairs::<Value, Value>().enumerate() {
        let (key, value) = &pair?;
        if at > 0 {
            out.push(b',');
        }
        match key {
            Value::String(text) => put_text(&text.as_bytes(), out)?,
            Value::Integer(number) => out.extend_from_slice(format!("\"{number}\"").as_bytes()),
            Value::Number(value) => {
                out.extend_from_slice(format!("\"{}\"", number::general(*value, DIGITS)).as_bytes())
            }
            _ => return Err(Error::runtime("Cannot serialise table: table key must be a number or string")),
        }
        out.push(b':');
        put(value, depth, out)?;
    }
    out.push(b'}');
    Ok(())
}

/// The length of a table that is a list; `None`: it is none, as an empty one is not either.
fn list_length(table: &Table) -> Result<Option<usize>> {
    let (mut longest, mut count) = (0, 0);
    for pair in table.pairs::<Value, Value>() {
        budget::step()?;
        count += 1;
        let place = match &pair?.0 {
            Value::Integer(place) if *place > 0 => *place as usize,
            Value::Number(place) if *place > 0.0 && place.fract() == 0.0 => *place as usize,
            _ => return Ok(None),
        };
        longest = longest.max(place);
    }
    let (is_converted, ratio, safe_length) = current().sparse;
    if ratio > 0 && longest > safe_length && longest / ratio > count {
        let refusal = || Error::runtime("Cannot serialise table: excessively sparse array");
        return if is_converted { Ok(None) } else { Err(refusal()) };
    }
    Ok((longest > 0).then_some(longest))
}

struct Parser<'a> {
    text: &'a [u8],
    at: usize,
}

impl Parser<'_> {
    fn skip(&mut self) {
        while self.text.get(self.at).is_some_and(|byte| matches!(byte, b' ' | b'\t' | b'\n' | b'\r')) {
            self.at += 1;
        }
    }

    fn unexpected(&self, expected: &str) -> Error {
        let found = if self.at < self.text.len() { "invalid token" } else { "T_END" };
        Error::runtime(format!("Expected {expected} but found {found} at character {}", self.at + 1))
    }

    /// Takes this byte, if it comes next.
    fn takes(&mut self, byte: u8) -> bool {
        self.skip();
        let is_next = self.text.get(self.at) == Some(&byte);
        self.at += usize::from(is_next);
        is_next
    }

    fn value(&mut self, lua: &Lua, depth: usize) -> Result<Value> {
        if depth > current().decode_depth_max || budget::is_stack_full() {
            return Err(Error::runtime(format!("Found too many nested data structures ({depth})")));
        }
        budget::step()?;
        self.skip();
        let rest = &self.text[self.at..];
        for (word, value) in [("null", Value::NULL), ("true", Value::Boolean(true)), ("false", Value::Boolean(false))] {
            if rest.starts_with(word.as_bytes()) {
                self.at += word.len();
                return Ok(value);
            }
        }
        match rest.first() {
            Some(b'"') => Ok(Value::String(lua.create_string(self.string()?)?)),
            Some(b'[') => self.list(lua, depth + 1),
            Some(b'{') => self.object(lua, depth + 1),
            Some(b'-' | b'+' | b'0'..=b'9' | b'i' | b'I' | b'n' | b'N') => self.number(),
            _ => Err(self.unexpected("value")),
        }
    }

    fn number(&mut self) -> Result<Value> {
        let rest = &self.text[self.at..];
        let length = rest.iter().take_while(|byte| byte.is_ascii_alphanumeric() || b"-+.".contains(byte)).count();
        let text = std::str::from_utf8(&rest[..length]).unwrap_or_default();
        // As C's strtod, Rust reads `NaN`, `Infinity` and a plus sign. Python writes the first two.
        let (sign, digits) = text.strip_prefix('-').map_or((1.0, text), |digits| (-1.0, digits));
        let hexadecimal = digits.strip_prefix("0x").or_else(|| digits.strip_prefix("0X"));
        let number = match hexadecimal {
            Some(digits) => u64::from_str_radix(digits, 16).ok().map(|whole| sign * whole as f64),
            None => text.parse().ok(),
        };
        let is_json = hexadecimal.is_none() && digits.starts_with(|first: char| first.is_ascii_digit());
        let number = number.filter(|_| is_json || current().decodes_invalid_numbers);
        let number = number.ok_or_else(|| self.unexpected("value"))?;
        self.at += length;
        Ok(Value::Number(number))
    }

    fn list(&mut self, lua: &Lua, depth: usize) -> Result<Value> {
        let (table, mut length) = (lua.create_table()?, 0);
        self.at += 1;
        if self.takes(b']') {
            return Ok(Value::Table(table));
        }
        loop {
            length += 1;
            table.raw_set(length, self.value(lua, depth)?)?;
            if self.takes(b']') {
                return Ok(Value::Table(table));
            }
            if !self.takes(b',') {
                return Err(self.unexpected("comma or array end"));
            }
        }
    }

    fn object(&mut self, lua: &Lua, depth: usize) -> Result<Value> {
        let table = lua.create_table()?;
        self.at += 1;
        if self.takes(b'}') {
            return Ok(Value::Table(table));
        }
        loop {
            self.skip();
            if self.text.get(self.at) != Some(&b'"') {
                return Err(self.unexpected("object key string"));
            }
            let key = lua.create_string(self.string()?)?;
            if !self.takes(b':') {
                return Err(self.unexpected("colon"));
            }
            table.raw_set(key, self.value(lua, depth)?)?;
            if self.takes(b'}') {
                return Ok(Value::Table(table));
            }
            if !self.takes(b',') {
                return Err(self.unexpected("comma or object end"));
            }
        }
    }

    /// The text between quotation marks, the first of which comes next.
    fn string(&mut self) -> Result<Vec<u8>> {
        let mut out = Vec::new();
        self.at += 1;
        loop {
            let byte = *self.text.get(self.at).ok_or_else(|| self.unexpected("string end"))?;
            self.at += 1;
            match byte {
                b'"' => return Ok(out),
                b'\\' => self.escaped(&mut out)?,
                0 => {
                    self.at -= 1;
                    return Err(self.unexpected("string"));
                }
                _ => out.push(byte),
            }
        }
    }

    fn escaped(&mut self, out: &mut Vec<u8>) -> Result<()> {
        let letter = *self.text.get(self.at).ok_or_else(|| self.unexpected("escape code"))?;
        self.at += 1;
        out.push(match letter {
            b'"' | b'\\' | b'/' => letter,
            b'b' => 8,
            b'f' => 12,
            b'n' => b'\n',
            b'r' => b'\r',
            b't' => b'\t',
            b'u' => {
                let first = self.unit()?;
                let code = match first {
                    0xd800..0xdc00 if self.text[self.at..].starts_with(b"\\u") => {
                        self.at += 2;
                        match self.unit()? {
                            second @ 0xdc00..0xe000 => 0x1_0000 + ((first - 0xd800) << 10) + (second - 0xdc00),
                            _ => return Err(self.unexpected("unicode escape code")),
                        }
                    }
                    unit => unit,
                };
                let letter = char::from_u32(code).ok_or_else(|| self.unexpected("unicode escape code"))?;
                out.extend_from_slice(letter.encode_utf8(&mut [0; 4]).as_bytes());
                return Ok(());
            }
            _ => {
                self.at -= 1;
                return Err(self.unexpected("escape code"));
            }
        });
        Ok(())
    }

    /// Four hexadecimal digits.
    fn unit(&mut self) -> Result<u32> {
        let digits = self.text.get(self.at..self.at + 4).filter(|digits| digits.iter().all(u8::is_ascii_hexdigit));
        let digits = digits.and_then(|digits| std::str::from_utf8(digits).ok());
        let unit = digits.and_then(|digits| u32::from_str_radix(digits, 16).ok());
        self.at += 4;
        unit.ok_or_else(|| self.unexpected("unicode escape code"))
    }
}
