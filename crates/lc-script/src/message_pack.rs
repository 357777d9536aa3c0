//! `cmsgpack`: values as MessagePack, and back.

use mlua::{Error, Lua, LuaString as Text, Result, Table, Value, Variadic};

use crate::budget;

pub(crate) fn module(lua: &Lua) -> Result<Table> {
    let table = lua.create_table()?;
    let pack = |lua: &Lua, values: Variadic<Value>| {
        let mut out = Vec::new();
        for value in values.iter() {
            put(value, DEPTH_MAX, &mut out)?;
        }
        lua.create_string(out)
    };
    table.raw_set("pack", lua.create_function(pack)?)?;
    let unpack = |lua: &Lua, data: Text| Ok(Variadic::from_iter(unpack_some(lua, &data.as_bytes(), usize::MAX)?.0));
    table.raw_set("unpack", lua.create_function(unpack)?)?;
    let unpack_one = |lua: &Lua, (data, offset): (Text, Option<usize>)| unpack_from(lua, (data, 1, offset));
    table.raw_set("unpack_one", lua.create_function(unpack_one)?)?;
    table.raw_set("unpack_limit", lua.create_function(unpack_from)?)?;
    Ok(table)
}

/// Up to `count` values, and the number of bytes after them.
fn unpack_some(lua: &Lua, data: &[u8], count: usize) -> Result<(Vec<Value>, usize)> {
    let (mut reader, mut found) = (Reader { rest: data }, Vec::new());
    while !reader.rest.is_empty() && found.len() < count {
        budget::check_results(found.len())?;
        found.push(reader.value(lua, DEPTH_MAX)?);
    }
    Ok((found, reader.rest.len()))
}

/// The offset of the next value, or -1 at the end, and up to `count` values from `offset` on.
fn unpack_from(lua: &Lua, (data, count, offset): (Text, usize, Option<usize>)) -> Result<Variadic<Value>> {
    let data = data.as_bytes();
    let rest =
        data.get(offset.unwrap_or(0)..).ok_or_else(|| Error::runtime("Start offset greater than input length."))?;
    let (found, left) = unpack_some(lua, rest, count)?;
    let next = if left == 0 { -1.0 } else { (data.len() - left) as f64 };
    Ok(std::iter::once(Value::Number(next)).chain(found).collect())
}

/// A value nested deeper is packed as nil, as in Redis.
const DEPTH_MAX: usize = 16;

fn put(value: &Value, depth: usize, out: &mut Vec<u8>) -> Result<()> {
    budget::gathered(out.len())?;
    match value {
        Value::Boolean(yes) => out.push(if *yes { 0xc3 } else { 0xc2 }),
        Value::Integer(number) => put_int(*number, out),
        Value::Number(number) if number.fract() == 0.0 && number.abs() < 9_223_372_036_854_775_808.0 => {
            put_int(*number as i64, out);
        }
        Value::Number(number) if f64::from(*number as f32) == *number => {
            out.push(0xca);
            out.extend_from_slice(&(*number as f32).to_be_bytes());
        }
        Value::Number(number) => {
            out.push(0xcb);
            out.extend_from_slice(&number.to_be_bytes());
        }
        Value::String(text) => {
            let text = text.as_bytes();
            put_length([Some((0xa0, 32)), Some((0xd9, 1 << 8))], (0xda, 0xdb), text.len(), out);
            out.extend_from_slice(&text);
        }
        Value::Table(table) if depth > 0 => put_table(table, depth - 1, out)?,
        _ => out.push(0xc0),
    }
    Ok(())
}

fn put_int(number: i64, out: &mut Vec<u8>) {
    match number {
        0..=0x7f => out.push(number as u8),
        -32..=-1 => out.push(number as i8 as u8),
        0x80..=0xff => out.extend([0xcc, number as u8]),
        0x100..=0xffff => tagged(0xcd, &(number as u16).to_be_bytes(), out),
        0x1_0000..=0xffff_ffff => tagged(0xce, &(number as u32).to_be_bytes(), out),
        0x1_0000_0000.. => tagged(0xcf, &number.to_be_bytes(), out),
        -0x80..=-33 => out.extend([0xd0, number as i8 as u8]),
        -0x8000..=-0x81 => tagged(0xd1, &(number as i16).to_be_bytes(), out),
        -0x8000_0000..=-0x8001 => tagged(0xd2, &(number as i32).to_be_bytes(), out),
        _ => tagged(0xd3, &number.to_be_bytes(), out),
    }
}

fn tagged(tag: u8, bytes: &[u8], out: &mut Vec<u8>) {
    out.push(tag);
    out.extend_from_slice(bytes);
}

/// A length in the shortest form: within the tag, in one byte if there is such a form, in two or in four.
fn put_length(short: [Option<(u8, usize)>; 2], (two, four): (u8, u8), length: usize, out: &mut Vec<u8>) {
    match short {
        [Some((tag, below)), _] if length < below => out.push(tag | length as u8),
        [_, Some((tag, below))] if length < below => out.extend([tag, length as u8]),
        _ if length <= 0xffff => tagged(two, &(length as u16).to_be_bytes(), out),
        _ => tagged(four, &(length as u32).to_be_bytes(), out),
    }
}

fn put_table(table: &Table, depth: usize, out: &mut Vec<u8>) -> Result<()> {
    let count = table.pairs::<Value, Value>().try_fold(0, |count, _| budget::step().map(|()| count + 1))?;
    let length = table.raw_len();
    // A table whose keys are 1 to n is a list.
    let has = |at: usize| table.raw_get::<Value>(at).is_ok_and(|value| !value.is_nil());
    if count == length && (1..=length).all(has) {
        put_length([Some((0x90, 16)), None], (0xdc, 0xdd), length, out);
        for at in 1..=length {
            put(&table.raw_get(at)?, depth, out)?;
        }
        return Ok(());
    }
    put_length([Some((0x80, 16)), None], (0xde, 0xdf), count, out);
    for pair in table.pairs::<Value, Value>() {
        let (key, value) = &pair?;
        put(key, depth, out)?;
        put(value, depth, out)?;
    }
    Ok(())
}

struct Reader<'a> {
    rest: &'a [u8],
}

impl<'a> Reader<'a> {
    fn take(&mut self, bytes: usize) -> Result<&'a [u8]> {
        let missing = || Error::runtime("Missing bytes in input.");
        let (taken, rest) = self.rest.split_at_checked(bytes).ok_or_else(missing)?;
        self.rest = rest;
        Ok(taken)
    }

    fn unsigned(&mut self, bytes: usize) -> Result<u64> {
        Ok(self.take(bytes)?.iter().fold(0, |number, byte| number << 8 | u64::from(*byte)))
    }

    fn signed(&mut self, bytes: usize) -> Result<f64> {
        let unused = 64 - 8 * bytes as u32;
        Ok(((self.unsigned(bytes)? << unused) as i64 >> unused) as f64)
    }

    fn value(&mut self, lua: &Lua, depth: usize) -> Result<Value> {
        budget::step()?;
        let tag = self.take(1)?[0];
        let number = |number: f64| Ok(Value::Number(number));
        match tag {
            0..=0x7f => number(f64::from(tag)),
            0xe0..=0xff => number(f64::from(tag as i8)),
            0x80..=0x8f => self.map(lua, usize::from(tag & 15), depth),
            0x90..=0x9f => self.list(lua, usize::from(tag & 15), depth),
            0xa0..=0xbf => self.text(lua, u64::from(tag & 31)),
            0xc0 => Ok(Value::Nil),
            0xc2 | 0xc3 => Ok(Value::Boolean(tag == 0xc3)),
            0xc4 | 0xd9 => self.unsigned(1).and_then(|length| self.text(lua, length)),
            0xc5 | 0xda => self.unsigned(2).and_then(|length| self.text(lua, length)),
            0xc6 | 0xdb => self.unsigned(4).and_then(|length| self.text(lua, length)),
            0xca => number(f64::from(f32::from_bits(self.unsigned(4)? as u32))),
            0xcb => number(f64::from_bits(self.unsigned(8)?)),
            0xcc..=0xcf => number(self.unsigned(1 << (tag - 0xcc))? as f64),
            0xd0..=0xd3 => number(self.signed(1 << (tag - 0xd0))?),
            0xdc => self.unsigned(2).and_then(|length| self.list(lua, length as usize, depth)),
            0xdd => self.unsigned(4).and_then(|length| self.list(lua, length as usize, depth)),
            0xde => self.unsigned(2).and_then(|length| self.map(lua, length as usize, depth)),
            0xdf => self.unsigned(4).and_then(|length| self.map(lua, length as usize, depth)),
            _ => Err(Error::runtime("Bad data format in input.")),
        }
    }

    fn text(&mut self, lua: &Lua, length: u64) -> Result<Value> {
        Ok(Value::String(lua.create_string(self.take(length as usize)?)?))
    }

    fn list(&mut self, lua: &Lua, length: usize, depth: usize) -> Result<Value> {
        let depth = within(depth)?;
        let table = lua.create_table()?;
        for at in 1..=length {
            table.raw_set(at, self.value(lua, depth)?)?;
        }
        Ok(Value::Table(table))
    }

    fn map(&mut self, lua: &Lua, length: usize, depth: usize) -> Result<Value> {
        let depth = within(depth)?;
        let table = lua.create_table()?;
        for _ in 0..length {
            let key = self.value(lua, depth)?;
            let value = self.value(lua, depth)?;
            if !key.is_nil() {
                table.raw_set(key, value)?;
            }
        }
        Ok(Value::Table(table))
    }
}

fn within(depth: usize) -> Result<usize> {
    depth.checked_sub(1).ok_or_else(|| Error::runtime(format!("more than {DEPTH_MAX} levels are not unpacked")))
}
