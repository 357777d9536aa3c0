//! The Lua state of a thread, and one run of a script in it.
//!
//! The language is Luau, which scripts written for Lua 5.1 run on: it can stop a script anywhere, within `pcall`, coroutines and string patterns too.

use std::cell::{Cell, RefCell};

use foldhash::HashMap;
use mlua::chunk::ChunkMode;
use mlua::{Either, Error, Function, Lua, LuaOptions, MultiValue, Result, StdLib, Table, Value as Lu, VmState};

use crate::budget::{self, Limits};
use crate::value::{LUA_VALUE_BYTES, Text, Value, set_resp3, words_of};
use crate::{bits, compile, json, library, message_pack, patterns, structs};

/// A script and everything that it is given.
#[derive(Clone, Copy, Debug)]
pub struct Script<'a> {
    /// Its text.
    pub text: &'a [u8],
    /// `KEYS`.
    pub keys: &'a [&'a [u8]],
    /// `ARGV`.
    pub arguments: &'a [&'a [u8]],
}

impl Script<'_> {
    /// About the memory that the keys and arguments take in the Lua state.
    fn lua_bytes(&self) -> usize {
        self.keys.iter().chain(self.arguments).map(|word| word.len() + LUA_VALUE_BYTES).sum()
    }
}

/// Why a script has returned nothing.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Failure {
    /// It is no Lua.
    Compile(String),
    /// It ended with an error: a code and a text.
    Raised(Vec<u8>),
    /// It took too long.
    TimeUp,
    /// It used too much memory.
    MemoryFull,
}

/// Runs a script. `call` runs one command for it: a name and its arguments.
pub fn run(
    script: &Script<'_>,
    limits: Limits,
    call: &mut dyn FnMut(&[&[u8]]) -> Value,
) -> std::result::Result<Value, Failure> {
    let internal = |error: Error| Failure::Raised(format!("ERR {error}").into_bytes());
    let mut engine = match ENGINE.take() {
        Some(engine) => engine,
        None => Engine::new().map_err(internal)?,
    };
    let outcome = engine.run(script, limits, call);
    // A state that was stopped may be in the middle of something.
    if !matches!(outcome, Err(Failure::MemoryFull | Failure::TimeUp)) {
        ENGINE.set(Some(engine));
    }
    outcome
}

/// Checks that a text compiles.
///
/// # Errors
/// [`Failure::Compile`], or the limit that the compiler would exceed.
pub fn check(text: &[u8], limits: Limits) -> std::result::Result<(), Failure> {
    budget::start(limits);
    compile::bytecode(text, limits).map(drop)
}

thread_local! {
    static ENGINE: RefCell<Option<Engine>> = const { RefCell::new(None) };
    /// The size of the Lua state that ends the current run; see [`Limits::growth_bytes`].
    static USED_BYTES_MAX: Cell<usize> = const { Cell::new(usize::MAX) };
}

struct Engine {
    lua: Lua,
    /// The global variables of scripts.
    environment: Table,
    /// Calls a script, and returns whether it ended well, and its value or error.
    attempt: Function,
    compiled: HashMap<Vec<u8>, Function>,
    compiled_bytes: usize,
}

impl Engine {
    fn new() -> Result<Engine> {
        let libraries = StdLib::TABLE | StdLib::STRING | StdLib::MATH | StdLib::COROUTINE | StdLib::BIT;
        let lua = Lua::new_with(libraries, LuaOptions::default())?;
        let globals = lua.globals();
        for name in ["collectgarbage", "gcinfo", "newproxy", "print", "getfenv", "setfenv", "require", "loadstring"] {
            globals.raw_set(name, Lu::Nil)?;
        }
        globals.raw_set("_VERSION", "Lua 5.1")?;
        globals.raw_set("cjson", json::module(&lua)?)?;
        globals.raw_set("cmsgpack", message_pack::module(&lua)?)?;
        globals.raw_set("struct", structs::module(&lua)?)?;
        globals.raw_set("bit", bits::module(&lua)?)?;
        let replace_patterns = lua.load(PATTERNS).set_name("=string").set_mode(ChunkMode::Text);
        replace_patterns.call::<()>((patterns::module(&lua)?, UNINTERRUPTED_WORK_MAX))?;
        let (environment, attempt): (Table, Function) =
            lua.load(PRELUDE).set_name("=prelude").set_mode(ChunkMode::Text).call(natives(&lua)?)?;
        lua.sandbox(true)?;
        lua.set_interrupt(|lua| {
            if lua.used_memory() > USED_BYTES_MAX.get() || crate::kill::is_requested() {
                budget::end();
            }
            budget::step().map(|()| VmState::Continue)
        });
        Ok(Engine { lua, environment, attempt, compiled: HashMap::default(), compiled_bytes: 0 })
    }

    fn run(
        &mut self,
        script: &Script<'_>,
        limits: Limits,
        call: &mut dyn FnMut(&[&[u8]]) -> Value,
    ) -> std::result::Result<Value, Failure> {
        budget::start(limits);
        set_resp3(false);
        json::reset_settings();
        let bounded = self.lua.set_memory_limit(limits.memory_bytes);
        let function = self.compile(script.text, limits)?;
        USED_BYTES_MAX.set(self.lua.used_memory().saturating_add(limits.growth_bytes));
        let input_bytes = script.lua_bytes();
        if input_bytes > limits.growth_bytes {
            return Err(Failure::TimeUp);
        }
        let outcome = bounded.and_then(|_| self.call(&function, script, input_bytes, call));
        let is_full = matches!(&outcome, Err(error) if is_memory(error));
        if self.lua.used_memory() > GARBAGE_BYTES_KEPT && !is_full {
            // Garbage of one script must not count against the next one.
            let _ = self.lua.gc_collect();
        }
        match outcome {
            _ if budget::is_time_up() => Err(Failure::TimeUp),
            Err(error) if is_memory(&error) => Err(Failure::MemoryFull),
            Err(error) => Err(Failure::Raised(format!("ERR {}", message_of(&error)).into_bytes())),
            Ok(outcome) => outcome,
        }
    }

    fn compile(&mut self, text: &[u8], limits: Limits) -> std::result::Result<Function, Failure> {
        if let Some(function) = self.compiled.get(text) {
            return Ok(function.clone());
        }
        if self.compiled_bytes >= COMPILED_BYTES_MAX {
            self.compiled.clear();
            self.compiled_bytes = 0;
        }
        let bytecode = compile::bytecode(text, limits)?;
        let chunk = self.lua.load(bytecode.as_slice()).set_name("=user_script").set_mode(ChunkMode::Binary);
        let function = chunk.set_environment(self.environment.clone()).into_function().map_err(|error| {
            if is_memory(&error) { Failure::MemoryFull } else { Failure::Compile(message_of(&error)) }
        })?;
        self.compiled_bytes += text.len().max(bytecode.len()) + COMPILED_COST_BYTES;
        self.compiled.insert(text.to_vec(), function.clone());
        Ok(function)
    }

    fn call(
        &self,
        function: &Function,
        script: &Script<'_>,
        input_bytes: usize,
        call: &mut dyn FnMut(&[&[u8]]) -> Value,
    ) -> Result<std::result::Result<Value, Failure>> {
        self.lua.scope(|scope| {
            let command = |lua: &Lua, words: MultiValue| {
                let refusal = |text: &str| Ok((Value::Error(format!("ERR {text}").into_bytes()).into_lua(lua)?, false));
                let words = match words_of(&words) {
                    Err(error) if !is_memory(&error) => return refusal(&message_of(&error)),
                    words => words?,
                };
                let words: Vec<&[u8]> = words.iter().map(AsRef::as_ref).collect();
                if words.is_empty() {
                    return refusal("Please specify at least one argument for this redis.call() call");
                }
                match call(&words) {
                    Value::Status(word) if word == b"OK" => Ok((Lu::Nil, true)),
                    value => Ok((allocate(lua, value.lua_bytes(), || value.into_lua(lua))?, false)),
                }
            };
            let (command, keys, arguments) = allocate(&self.lua, input_bytes, || {
                Ok((scope.create_function_mut(command)?, self.list(script.keys)?, self.list(script.arguments)?))
            })?;
            let (is_well, value): (bool, Lu) = self.attempt.call((function, command, keys, arguments))?;
            if is_well {
                // This allocates only the names of fields in the Lua state.
                return allocate(&self.lua, 0, || Value::returned(&value)).map(Ok);
            }
            match value {
                Lu::Error(error) if is_memory(&error) => Err(*error),
                Lu::String(text) if *text.as_bytes() == *b"not enough memory" => Ok(Err(Failure::MemoryFull)),
                value => Ok(Err(Failure::Raised(raised(&value)?))),
            }
        })
    }

    fn list(&self, items: &[&[u8]]) -> Result<Table> {
        // mlua pushes a `&str` straight onto the stack, but creates and drops a handle for other bytes.
        let items = items.iter().map(|item| str::from_utf8(item).map_or(Either::Right(Text(item)), Either::Left));
        self.lua.create_sequence_from(items)
    }
}

/// Runs Rust code that allocates about `bytes` in the Lua state, and calls no Lua code.
///
/// Under a memory limit, mlua wraps each allocation in a protected call, which costs several times as much as the
/// allocation. So the limit is lifted while the state is far from it.
fn allocate<T>(lua: &Lua, bytes: usize, build: impl FnOnce() -> Result<T>) -> Result<T> {
    if lua.used_memory() + bytes > budget::memory_bytes() / 2 {
        return build();
    }
    let limit = lua.set_memory_limit(0)?;
    let built = build();
    lua.set_memory_limit(limit)?;
    built
}

/// The Rust functions that the prelude builds on.
fn natives(lua: &Lua) -> Result<Table> {
    let natives = lua.create_table()?;
    natives.raw_set("sha1", lua.create_function(|_, text: mlua::LuaString| Ok(library::sha1_of(&text.as_bytes())))?)?;
    let use_resp3 = |_: &Lua, is_resp3: bool| {
        set_resp3(is_resp3);
        Ok(())
    };
    natives.raw_set("use_resp3", lua.create_function(use_resp3)?)?;
    let as_text = |lua: &Lua, value: Lu| match value {
        Lu::Error(error) if is_memory(&error) => lua.create_string("not enough memory").map(Lu::String),
        Lu::Error(error) => lua.create_string(message_of(&error)).map(Lu::String),
        other => Ok(other),
    };
    natives.raw_set("as_text", lua.create_function(as_text)?)?;
    natives.raw_set("compile", lua.create_function(load_string)?)?;
    Ok(natives)
}

/// `loadstring`: a function, or nil and the syntax error. The text is always source code, never bytecode.
fn load_string(lua: &Lua, (text, environment): (mlua::LuaString, Table)) -> Result<(Option<Function>, Option<String>)> {
    if budget::is_stack_full() {
        return Err(Error::runtime("stack overflow"));
    }
    let memory_bytes = budget::memory_bytes().saturating_sub(lua.used_memory());
    match compile::bytecode(&text.as_bytes(), Limits { memory_bytes, ..Limits::default() }) {
        Ok(bytecode) => {
            let chunk = lua.load(bytecode.as_slice()).set_name("=loadstring").set_mode(ChunkMode::Binary);
            Ok((Some(chunk.set_environment(environment).into_function()?), None))
        }
        Err(Failure::Compile(why)) => Ok((None, Some(why))),
        // After the time limit, the next step ends the script whatever this error is.
        Err(_) => Err(Error::MemoryError("not enough memory".to_owned())),
    }
}

/// The code and the text of an error that a script has not caught.
fn raised(value: &Lu) -> Result<Vec<u8>> {
    match value {
        Lu::Table(table) => match table.raw_get("err")? {
            Lu::String(text) => Ok(text.as_bytes().to_vec()),
            _ => Ok(b"ERR the script raised a table without a field 'err'".to_vec()),
        },
        Lu::String(text) => Ok([b"ERR ".as_slice(), &text.as_bytes()].concat()),
        Lu::Error(error) => Ok(format!("ERR {}", message_of(error)).into_bytes()),
        other => Ok(format!("ERR the script raised a {}", other.type_name()).into_bytes()),
    }
}

/// The text of an error without the traces that the binding adds.
pub(crate) fn message_of(error: &Error) -> String {
    match error {
        Error::CallbackError { cause, .. } => message_of(cause),
        Error::RuntimeError(text) => text.lines().next().unwrap_or_default().to_owned(),
        Error::SyntaxError { message, .. } => message.clone(),
        other => other.to_string(),
    }
}

pub(crate) fn is_memory(error: &Error) -> bool {
    match error {
        Error::MemoryError(_) => true,
        Error::CallbackError { cause, .. } => is_memory(cause),
        Error::RuntimeError(text) | Error::SyntaxError { message: text, .. } => text.contains("not enough memory"),
        _ => false,
    }
}

/// Bound of the texts whose compiled forms are kept. These take about as much of the Lua state's memory.
const COMPILED_BYTES_MAX: usize = 4 << 20;
/// Memory of a compiled script beside its text.
const COMPILED_COST_BYTES: usize = 2 << 10;
const GARBAGE_BYTES_KEPT: usize = 8 << 20;
/// Byte comparisons that Luau may make without a look at the clock: about ten milliseconds.
const UNINTERRUPTED_WORK_MAX: u32 = 1 << 22;
pub(crate) const PATTERNS: &str = include_str!("patterns.luau");
const PRELUDE: &str = include_str!("prelude.luau");

#[cfg(test)]
mod tests;
