//! The settings of `cjson`. They last until the script ends, so that no script changes another one's results.

use std::cell::Cell;

use mlua::{Error, Lua, Result, Table, Value};

use super::{DEPTH_MAX, DIGITS};

#[derive(Clone, Copy)]
pub(super) struct Settings {
    pub digits: usize,
    pub encode_depth_max: usize,
    pub decode_depth_max: usize,
    pub encode_invalid_numbers: InvalidNumbers,
    pub decodes_invalid_numbers: bool,
    /// Whether a sparse list becomes an object, the ratio of length to items from which a list is sparse, and the
    /// length up to which no list is.
    pub sparse: (bool, usize, usize),
}

/// How NaN and the infinities are encoded.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum InvalidNumbers {
    Refuse,
    Write,
    Null,
}

const DEFAULTS: Settings = Settings {
    digits: DIGITS,
    encode_depth_max: DEPTH_MAX,
    decode_depth_max: DEPTH_MAX,
    encode_invalid_numbers: InvalidNumbers::Refuse,
    decodes_invalid_numbers: true,
    sparse: (false, 2, 10),
};

thread_local! {
    static SETTINGS: Cell<Settings> = const { Cell::new(DEFAULTS) };
}

pub(super) fn current() -> Settings {
    SETTINGS.get()
}

pub(crate) fn reset() {
    SETTINGS.set(DEFAULTS);
}

/// The settings of a script that waits for another run on its thread. Dropping them restores them.
pub(crate) struct Suspended(Settings);

/// Replaces the current settings with the defaults and this depth limit.
pub(crate) fn suspend(depth_max: usize) -> Suspended {
    Suspended(SETTINGS.replace(Settings { encode_depth_max: depth_max, decode_depth_max: depth_max, ..DEFAULTS }))
}

impl Drop for Suspended {
    fn drop(&mut self) {
        SETTINGS.set(self.0);
    }
}

/// Adds the functions that change a setting if they get an argument, and return its value.
pub(super) fn add_functions(lua: &Lua, module: &Table) -> Result<()> {
    let add_number = |name: &str, max: usize, field: fn(&mut Settings) -> &mut usize| {
        let set = move |_: &Lua, value: Option<usize>| match value {
            Some(value) if value == 0 || value > max => {
                Err(Error::runtime(format!("expected integer between 1 and {max}")))
            }
            _ => Ok(change(field, value)),
        };
        module.raw_set(name, lua.create_function(set)?)
    };
    add_number("encode_number_precision", DIGITS, |settings| &mut settings.digits)?;
    add_number("encode_max_depth", i32::MAX as usize, |settings| &mut settings.encode_depth_max)?;
    add_number("decode_max_depth", i32::MAX as usize, |settings| &mut settings.decode_depth_max)?;
    let keep_buffer = |_: &Lua, value: Value| Ok(switch(&value).unwrap_or(true));
    module.raw_set("encode_keep_buffer", lua.create_function(keep_buffer)?)?;
    let decode = |_: &Lua, value: Value| Ok(change(|settings| &mut settings.decodes_invalid_numbers, switch(&value)));
    module.raw_set("decode_invalid_numbers", lua.create_function(decode)?)?;
    let encode = |_: &Lua, value: Value| {
        let chosen = match &value {
            Value::String(word) if *word.as_bytes() == *b"null" => Some(InvalidNumbers::Null),
            _ => switch(&value).map(|is_on| if is_on { InvalidNumbers::Write } else { InvalidNumbers::Refuse }),
        };
        Ok(change(|settings| &mut settings.encode_invalid_numbers, chosen) != InvalidNumbers::Refuse)
    };
    module.raw_set("encode_invalid_numbers", lua.create_function(encode)?)?;
    let sparse = |_: &Lua, (converts, ratio, safe): (Value, Option<usize>, Option<usize>)| {
        let old = current().sparse;
        let new = (switch(&converts).unwrap_or(old.0), ratio.unwrap_or(old.1), safe.unwrap_or(old.2));
        Ok(change(|settings| &mut settings.sparse, Some(new)))
    };
    module.raw_set("encode_sparse_array", lua.create_function(sparse)?)
}

fn change<T: Copy>(field: fn(&mut Settings) -> &mut T, value: Option<T>) -> T {
    let mut settings = current();
    let value = value.unwrap_or(*field(&mut settings));
    *field(&mut settings) = value;
    SETTINGS.set(settings);
    value
}

/// A boolean, `on` or `off`.
fn switch(value: &Value) -> Option<bool> {
    match value {
        Value::Boolean(is_on) => Some(*is_on),
        Value::String(word) => Some(*word.as_bytes() == *b"on"),
        _ => None,
    }
}
