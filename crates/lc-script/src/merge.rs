//! Runs a table's merge function, so that every node gets the same result from the same inputs.
//!
//! Each run has a new Lua state, which keeps nothing from earlier runs. Garbage is not collected during a run, so the
//! memory limit bounds all allocation, and with it the work of copying strings. Steps and memory are the same on every
//! node. The time limit is not, and only ends the rare run whose single steps are slow.

use std::fmt;
use std::sync::LazyLock;
use std::time::Duration;

use mlua::chunk::{ChunkMode, Compiler};
use mlua::{Error, Function, Lua, LuaOptions, StdLib, Table, Value, VmState};

use crate::budget::{self, Limits};
use crate::engine::{PATTERNS, is_memory, message_of};
use crate::value::Text;
use crate::{Failure, bits, compile, json, patterns};

/// The calls, rounds of loops and JSON values of one run.
pub const STEPS_MAX: u64 = 50_000;
/// The memory that one run may allocate, with its inputs. It is also the limit of a stored value.
pub const MEMORY_BYTES_MAX: usize = 8 << 20;

/// One of a key's concurrent values.
#[derive(Clone, Copy, Debug)]
pub struct Version<'a> {
    /// The value as it was written.
    pub value: &'a [u8],
    /// The timestamp of the write, in Unix ms.
    pub time_ms: u64,
}

/// Why a merge function has no result.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum MergeFailure {
    /// The source is not Lua, or does not return a function.
    Invalid(String),
    /// The function raised an error, whose text may contain a value.
    Raised(String),
    /// The function returned a value of this type instead of a string.
    NoString(&'static str),
    /// The function exceeded [`STEPS_MAX`] or the time limit.
    TooLong,
    /// The function exceeded [`MEMORY_BYTES_MAX`].
    TooLarge,
}

impl MergeFailure {
    /// The failure without any text of the function or of a value, for alarms.
    pub fn cause(&self) -> &'static str {
        match self {
            MergeFailure::Invalid(_) => "is invalid",
            MergeFailure::Raised(_) => "raised an error",
            MergeFailure::NoString(_) => "did not return a string",
            MergeFailure::TooLong => "exceeded its limit of 50,000 steps or 40 ms",
            MergeFailure::TooLarge => "exceeded its limit of 8 MiB of memory",
        }
    }
}

impl fmt::Display for MergeFailure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the merge function {}", self.cause())?;
        match self {
            MergeFailure::Invalid(why) | MergeFailure::Raised(why) => write!(f, ": {why}"),
            MergeFailure::NoString(kind) => write!(f, " but a value of type {kind}"),
            MergeFailure::TooLong | MergeFailure::TooLarge => Ok(()),
        }
    }
}

/// Compiles a function's source. A script that is running on this thread is not disturbed.
pub fn bytecode(source: &str) -> Result<Vec<u8>, MergeFailure> {
    let _outer = budget::suspend();
    // The time for compiling must not depend on a node's settings.
    let limits = Limits { time: Duration::from_secs(60), ..Limits::default() };
    budget::start(limits);
    compile::bytecode(source.as_bytes(), limits).map_err(|failure| match failure {
        Failure::Compile(why) => MergeFailure::Invalid(why.replacen("user_script:", "merge:", 1)),
        Failure::TimeUp => MergeFailure::TooLong,
        Failure::Raised(_) | Failure::MemoryFull => MergeFailure::TooLarge,
    })
}

/// Checks that compiled source returns a function, without calling that function.
pub fn check(bytecode: &[u8]) -> Result<(), MergeFailure> {
    with_function(bytecode, |_, _| Ok(Ok(())))
}

/// Calls the function that `bytecode` returns. A script that is running on this thread is not disturbed.
pub fn run(bytecode: &[u8], key: &[u8], oldest_first: &[Version<'_>]) -> Result<Vec<u8>, MergeFailure> {
    with_function(bytecode, |lua, function| {
        let versions = lua.create_table()?;
        for version in oldest_first {
            let table = lua.create_table()?;
            table.raw_set("value", Text(version.value))?;
            table.raw_set("time_ms", version.time_ms as f64)?;
            versions.raw_push(table)?;
        }
        Ok(match function.call((Text(key), versions))? {
            Value::String(value) => Ok(value.as_bytes().to_vec()),
            Value::Integer(_) => Err(MergeFailure::NoString("number")),
            other => Err(MergeFailure::NoString(other.type_name())),
        })
    })
}

/// Loads the function into a new state, and passes it to `then` within the limits.
fn with_function<T>(
    bytecode: &[u8],
    then: impl FnOnce(&Lua, Function) -> mlua::Result<Result<T, MergeFailure>>,
) -> Result<T, MergeFailure> {
    let _outer = (budget::suspend(), json::suspend_settings(JSON_DEPTH_MAX));
    let outcome = new_state().and_then(|lua| {
        budget::start_counted(
            Limits { time: TIME_MAX, memory_bytes: MEMORY_BYTES_MAX, ..Limits::default() },
            STEPS_MAX,
        );
        match lua.load(bytecode).set_name("=merge").set_mode(ChunkMode::Binary).call(())? {
            Value::Function(function) => then(&lua, function),
            _ => {
                Ok(Err(MergeFailure::Invalid("its source must end with `return function(key, versions) … end`".into())))
            }
        }
    });
    match outcome {
        // The function may have caught the error.
        _ if budget::is_time_up() => Err(MergeFailure::TooLong),
        Err(error) if is_memory(&error) => Err(MergeFailure::TooLarge),
        Err(error) => Err(MergeFailure::Raised(message_of(&error).chars().take(MESSAGE_CHARS_MAX).collect())),
        Ok(outcome) => outcome,
    }
}

fn new_state() -> mlua::Result<Lua> {
    static SETUP: LazyLock<Result<[Vec<u8>; 2], String>> = LazyLock::new(|| {
        let compile = |text| Compiler::new().compile(text).map_err(|error| error.to_string());
        Ok([compile(PATTERNS)?, compile(PRELUDE)?])
    });
    budget::start_counted(Limits::default(), STEPS_MAX);
    let [replace_patterns, prelude] = SETUP.as_ref().map_err(Error::runtime)?;
    let lua = Lua::new_with(StdLib::TABLE | StdLib::STRING | StdLib::MATH | StdLib::BIT, LuaOptions::default())?;
    lua.gc_stop();
    let load = |bytecode: &Vec<u8>| {
        lua.load(bytecode.as_slice()).set_name("=library").set_mode(ChunkMode::Binary).into_function()
    };
    load(replace_patterns)?.call::<()>((patterns::module(&lua)?, UNINTERRUPTED_WORK_MAX))?;
    let modules: (Table, Table) = (json::module_without_settings(&lua)?, bits::module(&lua)?);
    load(prelude)?.call::<()>(modules)?;
    lua.set_memory_limit(MEMORY_BYTES_MAX)?;
    lua.set_interrupt(|_| budget::step().map(|()| VmState::Continue));
    Ok(lua)
}

/// Processor time. A function runs under the node's lock.
const TIME_MAX: Duration = Duration::from_millis(40);
/// Far less than a stack holds, so that the result does not depend on the build or on a script below the function.
const JSON_DEPTH_MAX: usize = 64;
/// Byte comparisons that Luau may make in one step of a search.
const UNINTERRUPTED_WORK_MAX: u32 = 1 << 18;
const MESSAGE_CHARS_MAX: usize = 300;
const PRELUDE: &str = include_str!("merge/prelude.luau");

#[cfg(test)]
mod tests;
