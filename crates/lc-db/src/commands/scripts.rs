//! Commands for Lua scripts and functions.

pub(crate) mod eval;
pub(crate) mod fcall;
pub(crate) mod function;
pub(crate) mod script;
mod values;
