//! Compiles a script within its limits.
//!
//! Luau's compiler allocates outside the Lua state, cannot be interrupted, and recurses as deep as the syntax tree is. All three grow with the number of
//! tokens, so the compiler's needs are estimated from the text before it starts.

use std::thread::{Builder, scope};
use std::time::Duration;

use mlua::Error;
use mlua::chunk::Compiler;

use crate::budget::{self, Limits};
use crate::{Failure, shebang};

/// The bytecode of a script. Call after [`budget::start`].
pub(crate) fn bytecode(text: &[u8], limits: Limits) -> Result<Vec<u8>, Failure> {
    let body = shebang::body(text)?;
    let tokens = tokens_max(body);
    let needed = tokens * BYTES_PER_TOKEN + body.len() * BYTES_PER_BYTE;
    let spare = limits.memory_bytes.checked_sub(needed).ok_or(Failure::MemoryFull)?;
    // Level 0 folds no constants. Its code is a little slower.
    let level = u8::from(joins_max(body) * BYTES_PER_JOIN <= spare);
    // Before the first statement, a comment such as `--!optimize 2` would override the level.
    let source = [b"do end ", body].concat();
    let compile = || Compiler::new().set_optimization_level(level).compile(&source).map_err(syntax_error);
    if tokens <= TOKENS_ON_OWN_STACK {
        return compile();
    }
    budget::expect(TIME_PER_TOKEN * tokens as u32);
    if budget::is_time_up() {
        return Err(Failure::TimeUp);
    }
    let timed = || {
        let began = budget::now();
        (compile(), budget::now().saturating_sub(began))
    };
    let thread =
        Builder::new().name("lua-compiler".to_owned()).stack_size(STACK_BYTES + tokens * STACK_BYTES_PER_TOKEN);
    let joined = scope(|scope| thread.spawn_scoped(scope, timed).ok()?.join().ok());
    let (bytecode, took) = joined.ok_or(Failure::MemoryFull)?;
    budget::charge(took);
    if budget::is_time_up() { Err(Failure::TimeUp) } else { bytecode }
}

/// An upper bound for the number of tokens: every word and every punctuation mark, also within strings and comments.
fn tokens_max(text: &[u8]) -> usize {
    let is_word = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'_' || !byte.is_ascii();
    let (mut count, mut is_in_word) = (0, false);
    for &byte in text {
        count += usize::from(if is_word(byte) { !is_in_word } else { byte.is_ascii_punctuation() });
        is_in_word = is_word(byte);
    }
    count
}

/// An upper bound for the number of expressions that join strings: `..` and interpolations.
fn joins_max(text: &[u8]) -> usize {
    text.windows(2).filter(|pair| pair == b".." || pair[0] == b'`').count()
}

fn syntax_error(error: Error) -> Failure {
    match error {
        Error::SyntaxError { message, .. } => Failure::Compile(format!("user_script:{message}")),
        other => Failure::Compile(other.to_string()),
    }
}

/// A token's node in the syntax tree, its entries in the compiler's tables, and its bytecode.
const BYTES_PER_TOKEN: usize = 256;
/// A low estimate, so that a script which could finish in time is compiled.
const TIME_PER_TOKEN: Duration = Duration::from_nanos(200);
/// Copies of the text, of names and of strings.
const BYTES_PER_BYTE: usize = 6;
/// The compiler folds strings of up to 4 KiB, and copies each into the bytecode.
const BYTES_PER_JOIN: usize = 16 << 10;
/// So few tokens cannot nest deeply. Starting a thread would take longer than compiling them.
const TOKENS_ON_OWN_STACK: usize = 128;
/// Enough for the parser's 1,000 levels. Only the part of a stack that is used takes memory.
const STACK_BYTES: usize = 16 << 20;
/// The parser's limit holds for each chain of operators, so chains within chains make a tree of any depth.
const STACK_BYTES_PER_TOKEN: usize = 1 << 10;
