//! Values between a script and the records: what a command answered, and what a script returns.

use std::cell::Cell;

use mlua::{BorrowedBytes, Either, Error, IntoLua, Lua, MultiValue, Result, Table, Value as Lu};

use crate::{budget, number};

/// A value in Redis' protocol. A script gets those of RESP3 only after `redis.setresp(3)`.
#[derive(Clone, PartialEq, Debug)]
pub enum Value {
    /// No value; `false` in Lua.
    Nil,
    /// A whole number.
    Int(i64),
    /// Bytes.
    Bulk(Vec<u8>),
    /// A word such as `OK`; `{ok = word}` in Lua.
    Status(Vec<u8>),
    /// A code and a text; `{err = text}` in Lua.
    Error(Vec<u8>),
    /// A list.
    Array(Vec<Value>),
    /// RESP3's boolean.
    Bool(bool),
    /// RESP3's float; `{double = number}` in Lua.
    Double(f64),
    /// RESP3's map; `{map = {key = value}}` in Lua.
    Map(Vec<(Value, Value)>),
    /// RESP3's set; `{set = {member = true}}` in Lua.
    Set(Vec<Value>),
}

/// The deepest nesting of lists that a script may return.
pub const DEPTH_MAX: usize = 30;

/// More than a Lua value takes beside its text: a slot in a table, a header, and a table around it.
pub(crate) const LUA_VALUE_BYTES: usize = 256;

thread_local! {
    static IS_RESP3: Cell<bool> = const { Cell::new(false) };
}

/// Whether the script that runs on this thread has called `redis.setresp(3)`.
pub fn is_resp3() -> bool {
    IS_RESP3.get()
}

pub(crate) fn set_resp3(is_resp3: bool) {
    IS_RESP3.set(is_resp3);
}

impl Value {
    /// About the memory that [`Value::into_lua`] allocates.
    pub(crate) fn lua_bytes(&self) -> usize {
        let content = match self {
            Value::Nil | Value::Int(_) | Value::Bool(_) | Value::Double(_) => 0,
            Value::Bulk(text) | Value::Status(text) | Value::Error(text) => text.len(),
            Value::Array(items) | Value::Set(items) => items.iter().map(Value::lua_bytes).sum(),
            Value::Map(pairs) => pairs.iter().map(|(key, value)| key.lua_bytes() + value.lua_bytes()).sum(),
        };
        LUA_VALUE_BYTES + content
    }

    pub(crate) fn into_lua(self, lua: &Lua) -> Result<Lu> {
        let field = |name: &str, value: Lu| lua.create_table_from([(name, value)]).map(Lu::Table);
        let keyed = |name: &str, pairs: Vec<(Value, Value)>| {
            let table = lua.create_table()?;
            for (key, value) in pairs {
                table.raw_set(key.into_lua(lua)?, value.into_lua(lua)?)?;
            }
            field(name, Lu::Table(table))
        };
        match self {
            Value::Nil if is_resp3() => Ok(Lu::Nil),
            Value::Nil => Ok(Lu::Boolean(false)),
            Value::Int(number) => Ok(Lu::Number(number as f64)),
            Value::Bulk(bytes) => Ok(Lu::String(lua.create_string(bytes)?)),
            Value::Status(word) => field("ok", Lu::String(lua.create_string(word)?)),
            Value::Error(text) => field("err", Lu::String(lua.create_string(text)?)),
            Value::Bool(yes) => Ok(Lu::Boolean(yes)),
            Value::Double(number) => field("double", Lu::Number(number)),
            Value::Map(pairs) => keyed("map", pairs),
            Value::Set(members) => keyed("set", members.into_iter().map(|it| (it, Value::Bool(true))).collect()),
            Value::Array(items) => {
                let table = lua.create_table_with_capacity(items.len(), 0)?;
                for (at, item) in items.into_iter().enumerate() {
                    table.raw_set(at + 1, item.into_lua(lua)?)?;
                }
                Ok(Lu::Table(table))
            }
        }
    }

    /// A value that a script returns. A list ends at its first nil, as in Redis.
    pub(crate) fn returned(value: &Lu) -> Result<Value> {
        Value::from_lua(value, DEPTH_MAX, &mut 0)
    }

    /// `bytes` counts the memory of the whole reply.
    fn from_lua(value: &Lu, depth: usize, bytes: &mut usize) -> Result<Value> {
        *bytes += size_of::<Value>();
        budget::gathered(*bytes)?;
        Ok(match value {
            Lu::Boolean(yes) if is_resp3() => Value::Bool(*yes),
            Lu::Boolean(true) => Value::Int(1),
            Lu::Integer(number) => Value::Int(*number),
            // A fraction is cut off.
            Lu::Number(number) => Value::Int(whole(*number)),
            Lu::String(text) => Value::Bulk(copied(text, bytes)?),
            Lu::Table(table) => Value::from_table(table, depth, bytes)?,
            _ => Value::Nil,
        })
    }

    fn from_table(table: &Table, depth: usize, bytes: &mut usize) -> Result<Value> {
        if let Lu::String(text) = table.raw_get("err")? {
            return Ok(Value::Error(copied(&text, bytes)?));
        }
        if let Lu::String(word) = table.raw_get("ok")? {
            return Ok(Value::Status(copied(&word, bytes)?));
        }
        let depth =
            depth.checked_sub(1).ok_or_else(|| Error::runtime(format!("a reply has at most {DEPTH_MAX} levels")))?;
        if let Some(value) = Value::from_resp3(table, depth, bytes)? {
            return Ok(value);
        }
        let mut items = Vec::new();
        loop {
            match table.raw_get(items.len() + 1)? {
                Lu::Nil => return Ok(Value::Array(items)),
                item => items.push(Value::from_lua(&item, depth, bytes)?),
            }
        }
    }

    /// The value of a table that names a type of RESP3. Big numbers and verbatim strings become plain strings.
    fn from_resp3(table: &Table, depth: usize, bytes: &mut usize) -> Result<Option<Value>> {
        if let double @ (Lu::Number(_) | Lu::Integer(_)) = table.raw_get("double")? {
            return Ok(double.as_number().or(double.as_integer().map(|whole| whole as f64)).map(Value::Double));
        }
        let text: Lu = match table.raw_get("verbatim_string")? {
            Lu::Table(verbatim) => verbatim.raw_get("string")?,
            _ => table.raw_get("big_number")?,
        };
        if let Lu::String(text) = text {
            return Ok(Some(Value::Bulk(copied(&text, bytes)?)));
        }
        let mut pairs_of = |table: Table| -> Result<Vec<(Value, Value)>> {
            let pairs = table.pairs::<Lu, Lu>().map(|pair| {
                let (key, value) = pair?;
                Ok((Value::from_lua(&key, depth, bytes)?, Value::from_lua(&value, depth, bytes)?))
            });
            pairs.collect()
        };
        Ok(match (table.raw_get("map")?, table.raw_get("set")?) {
            (Lu::Table(map), _) => Some(Value::Map(pairs_of(map)?)),
            (_, Lu::Table(set)) => Some(Value::Set(pairs_of(set)?.into_iter().map(|(member, _)| member).collect())),
            _ => None,
        })
    }
}

/// Bytes on their way into a Lua string.
pub(crate) struct Text<'a>(pub &'a [u8]);

impl IntoLua for Text<'_> {
    fn into_lua(self, lua: &Lua) -> Result<Lu> {
        lua.create_string(self.0).map(Lu::String)
    }
}

/// The name and the arguments of a command: texts, or numbers with all of their digits.
pub(crate) fn words_of(values: &MultiValue) -> Result<Vec<Either<BorrowedBytes, Vec<u8>>>> {
    let (mut words, mut bytes) = (Vec::with_capacity(values.len()), 0);
    for value in values {
        words.push(match value {
            Lu::String(text) => Either::Left(borrowed(text, &mut bytes)?),
            Lu::Integer(number) => Either::Right(number.to_string().into_bytes()),
            Lu::Number(number) => Either::Right(number::general(*number, 17).into_bytes()),
            _ => return Err(Error::runtime("Lua redis lib command arguments must be strings or integers")),
        });
    }
    Ok(words)
}

/// Copies a string out of the Lua state, and adds its length to `bytes`.
fn copied(text: &mlua::LuaString, bytes: &mut usize) -> Result<Vec<u8>> {
    borrowed(text, bytes).map(|text| text.to_vec())
}

/// Like [`copied`], but the string stays in the Lua state.
fn borrowed(text: &mlua::LuaString, bytes: &mut usize) -> Result<BorrowedBytes> {
    let text = text.as_bytes();
    *bytes += text.len();
    budget::gathered(*bytes).map(|()| text)
}

/// A number without its fraction. One beyond 64 bits becomes the least, as the processors do it on which Redis runs.
fn whole(number: f64) -> i64 {
    if (-BEYOND..BEYOND).contains(&number) { number as i64 } else { i64::MIN }
}

/// 2^63.
const BEYOND: f64 = 9_223_372_036_854_775_808.0;
