//! The operator's commands that only speak HTTP, with the client and the formatting that all commands share.
//!
//! It does not depend on the server, so it compiles beside it. The release build does not optimise this crate.
//!
//! In:    a command's options; a node's responses, of this or another release.
//! Out:   requests to a node; text or JSON for the terminal.
//! Never: a node's files or configuration, a listener (lightcone).
//! Proof: unit tests beside each file, against an endpoint with prepared answers; the black-box tests.
//! Start: `Command` in commands.rs; then client/endpoint.rs.

pub mod client;
pub mod commands;
mod error;
pub mod output;
pub mod time_argument;

pub use commands::{Command, run};
pub use error::Error;
