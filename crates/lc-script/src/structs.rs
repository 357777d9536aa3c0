//! `struct`: numbers and strings as the bytes of a C structure, and back.

use mlua::{Error, Lua, LuaString as Text, Result, Table, Value, Variadic};

use crate::budget;

pub(crate) fn module(lua: &Lua) -> Result<Table> {
    let table = lua.create_table()?;
    table.raw_set(
        "pack",
        lua.create_function(|lua, (format, values): (Text, Variadic<Value>)| {
            lua.create_string(pack(&format.as_bytes(), &values)?)
        })?,
    )?;
    table.raw_set(
        "unpack",
        lua.create_function(|lua, (format, data, from): (Text, Text, Option<u32>)| {
            unpack(lua, &format.as_bytes(), &data.as_bytes(), from.unwrap_or(1) as usize)
        })?,
    )?;
    table.raw_set("size", lua.create_function(|_, format: Text| size(&format.as_bytes()))?)?;
    Ok(table)
}

/// One part of a format.
#[derive(Clone, Copy, PartialEq, Debug)]
enum Part {
    Padding,
    Int {
        bytes: usize,
        is_signed: bool,
    },
    Float,
    Double,
    /// Up to a zero byte.
    Text,
    /// So many bytes; `None`: all of the value when packing, and as many as the number before says when unpacking.
    Bytes(Option<usize>),
}

/// Reads a format, part by part, with the byte order and the alignment that hold for each.
struct Format<'a> {
    rest: &'a [u8],
    is_little: bool,
    align: usize,
}

impl<'a> Format<'a> {
    fn new(rest: &'a [u8]) -> Format<'a> {
        Format { rest, is_little: true, align: 1 }
    }

    fn number(&mut self) -> Result<Option<usize>> {
        let digits = self.rest.iter().take_while(|byte| byte.is_ascii_digit()).count();
        let (text, rest) = self.rest.split_at(digits);
        self.rest = rest;
        if text.is_empty() {
            return Ok(None);
        }
        let number = std::str::from_utf8(text).ok().and_then(|text| text.parse::<u32>().ok());
        number.map(|number| Some(number as usize)).ok_or_else(|| Error::runtime("integral size overflow"))
    }

    fn int(&mut self, usual: usize, is_signed: bool) -> Result<Part> {
        let bytes = self.number()?.unwrap_or(usual);
        if !(1..=8).contains(&bytes) {
            return Err(Error::runtime(format!("integral size {bytes} is larger than limit of 8")));
        }
        Ok(Part::Int { bytes, is_signed })
    }

    fn next(&mut self) -> Result<Option<Part>> {
        while let Some((&letter, rest)) = self.rest.split_first() {
            self.rest = rest;
            let fixed = |bytes, is_signed| Ok(Some(Part::Int { bytes, is_signed }));
            return match letter {
                b' ' => continue,
                b'<' | b'=' => {
                    self.is_little = true;
                    continue;
                }
                b'>' => {
                    self.is_little = false;
                    continue;
                }
                b'!' => {
                    self.align = self.number()?.unwrap_or(8);
                    if !self.align.is_power_of_two() {
                        return Err(Error::runtime("alignment is not a power of 2"));
                    }
                    continue;
                }
                b'x' => Ok(Some(Part::Padding)),
                b'b' => fixed(1, true),
                b'B' => fixed(1, false),
                b'h' => fixed(2, true),
                b'H' => fixed(2, false),
                b'l' => fixed(8, true),
                b'L' | b'T' => fixed(8, false),
                b'i' => self.int(4, true).map(Some),
                b'I' => self.int(4, false).map(Some),
                b'f' => Ok(Some(Part::Float)),
                b'd' | b'n' => Ok(Some(Part::Double)),
                b's' => Ok(Some(Part::Text)),
                b'c' => Ok(Some(Part::Bytes(Some(self.number()?.unwrap_or(1)).filter(|bytes| *bytes > 0)))),
                other => Err(Error::runtime(format!("invalid format option '{}'", char::from(other)))),
            };
        }
        Ok(None)
    }

    /// The padding before a part that begins at `at`.
    fn gap(&self, part: Part, at: usize) -> usize {
        let bytes = match part {
            Part::Int { bytes, .. } => bytes,
            Part::Float => 4,
            Part::Double => 8,
            _ => 1,
        };
        at.next_multiple_of(bytes.min(self.align).max(1)) - at
    }
}

pub(crate) fn number(value: &Value) -> Result<f64> {
    // A function can get thousands of arguments, and each can be a long string.
    budget::step()?;
    match value {
        Value::Integer(number) => Ok(*number as f64),
        Value::Number(number) => Ok(*number),
        Value::String(text) => text
            .to_str()
            .ok()
            .and_then(|text| text.trim().parse().ok())
            .ok_or_else(|| Error::runtime("number expected, got string")),
        other => Err(Error::runtime(format!("number expected, got {}", other.type_name()))),
    }
}

/// A whole number as 64 bits. Those above the signed ones keep their bits.
pub(crate) fn whole(value: f64) -> i64 {
    if value >= 9_223_372_036_854_775_808.0 { value as u64 as i64 } else { value as i64 }
}

fn pack(format: &[u8], values: &[Value]) -> Result<Vec<u8>> {
    let (mut format, mut values, mut out) = (Format::new(format), values.iter(), Vec::new());
    while let Some(part) = format.next()? {
        budget::step()?;
        out.resize(out.len() + format.gap(part, out.len()), 0);
        let mut next = || values.next().ok_or_else(|| Error::runtime("too few values for the format"));
        let mut put = |bytes: &[u8]| match format.is_little {
            true => out.extend_from_slice(bytes),
            false => out.extend(bytes.iter().rev()),
        };
        match part {
            Part::Padding => put(&[0]),
            Part::Int { bytes, .. } => put(&whole(number(next()?)?).to_le_bytes()[..bytes]),
            Part::Float => put(&(number(next()?)? as f32).to_le_bytes()),
            Part::Double => put(&number(next()?)?.to_le_bytes()),
            Part::Text | Part::Bytes(_) => {
                let text = match next()? {
                    Value::String(text) => text.as_bytes().to_vec(),
                    other => number(other)?.to_string().into_bytes(),
                };
                let taken = match part {
                    Part::Bytes(Some(bytes)) => text.get(..bytes).ok_or_else(|| Error::runtime("string too short"))?,
                    _ => &text,
                };
                out.extend_from_slice(taken);
                if part == Part::Text {
                    out.push(0);
                }
            }
        }
        if out.len() > PACKED_BYTES_MAX {
            return Err(Error::runtime(format!("more than {PACKED_BYTES_MAX} bytes are not packed")));
        }
    }
    Ok(out)
}

/// The values, and the place behind the last one.
fn unpack(lua: &Lua, format: &[u8], data: &[u8], from: usize) -> Result<Variadic<Value>> {
    let (mut format, mut at, mut found) = (Format::new(format), from.saturating_sub(1), Vec::new());
    let short = || Error::runtime("data string too short");
    while let Some(part) = format.next()? {
        budget::check_results(found.len())?;
        at += format.gap(part, at);
        let rest = data.get(at..).ok_or_else(short)?;
        let taken = match part {
            Part::Padding => 1,
            Part::Int { bytes, .. } => bytes,
            Part::Float => 4,
            Part::Double => 8,
            Part::Text => {
                rest.iter().position(|byte| *byte == 0).ok_or_else(|| Error::runtime("unfinished string in data"))? + 1
            }
            Part::Bytes(Some(bytes)) => bytes,
            Part::Bytes(None) => match found.pop() {
                Some(length) => number(&length)?.max(0.0) as usize,
                None => return Err(Error::runtime("format 'c0' needs a previous size")),
            },
        };
        let bytes = rest.get(..taken).ok_or_else(short)?;
        at += taken;
        let mut fixed = [0; 8];
        if let Part::Int { .. } | Part::Float | Part::Double = part {
            fixed[..taken].copy_from_slice(bytes);
            if !format.is_little {
                fixed[..taken].reverse();
            }
        }
        found.push(match part {
            Part::Padding => continue,
            Part::Int { bytes, is_signed } => Value::Number(int(fixed, bytes, is_signed)),
            Part::Float => Value::Number(f64::from(f32::from_le_bytes([fixed[0], fixed[1], fixed[2], fixed[3]]))),
            Part::Double => Value::Number(f64::from_le_bytes(fixed)),
            Part::Text => Value::String(lua.create_string(&bytes[..taken - 1])?),
            Part::Bytes(_) => Value::String(lua.create_string(bytes)?),
        });
    }
    found.push(Value::Number((at + 1) as f64));
    Ok(found.into_iter().collect())
}

fn int(little: [u8; 8], bytes: usize, is_signed: bool) -> f64 {
    let unsigned = u64::from_le_bytes(little);
    if !is_signed {
        return unsigned as f64;
    }
    let unused = 64 - 8 * bytes as u32;
    ((unsigned << unused) as i64 >> unused) as f64
}

fn size(format: &[u8]) -> Result<usize> {
    let (mut format, mut at) = (Format::new(format), 0_usize);
    while let Some(part) = format.next()? {
        at += format.gap(part, at);
        at = at.saturating_add(match part {
            Part::Padding => 1,
            Part::Int { bytes, .. } | Part::Bytes(Some(bytes)) => bytes,
            Part::Float => 4,
            Part::Double => 8,
            Part::Text | Part::Bytes(None) => return Err(Error::runtime("variable-size format in 'size'")),
        });
    }
    Ok(at)
}

const PACKED_BYTES_MAX: usize = 16 << 20;
