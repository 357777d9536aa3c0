//! Scripts in Lua, as Redis runs them: one script at a time, within bounds of time and memory, with nothing around it but its keys, its arguments and commands.
//!
//! In:    a script's text, its keys and arguments, a function that runs commands.
//! Out:   the value that the script returned, or why it ended; [`library`] with the texts that `EVALSHA` names.
//! Never: what a command does; files, the network, a clock that a script could read.
//! Proof: tests beside each part; lc-db's `commands/eval/tests.rs` for scripts over records.
//! Start: [`run`] in engine.rs.

mod bits;
mod budget;
mod compile;
mod engine;
mod json;
mod kill;
pub mod library;
pub mod merge;
mod message_pack;
mod number;
mod patterns;
mod shebang;
mod structs;
mod value;

pub use budget::{Limits, set_time_limit, take_progress, use_clock};
pub use engine::{Failure, Script, check, run};
pub use kill::{Killable, kill_all, observe_kills};
pub use shebang::{FLAGS, copies_restricted, only_reads};
pub use value::{DEPTH_MAX, Value, is_resp3};
