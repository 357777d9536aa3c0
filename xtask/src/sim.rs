//! `cargo xtask sim`: the simulator; all arguments are its own.

use std::os::unix::process::CommandExt;
use std::process::Command;

use crate::failure::Failure;
use crate::{cargo, process, programs};

/// Builds, then turns this process into `lc-sim`.
pub fn run(arguments: &[String]) -> Result<(), Failure> {
    cargo::build(&["lc-sim"])?;
    let error = simulator().args(arguments).exec();
    Err(Failure::new(format!("start the simulator: {error}")))
}

/// The simulator that was built.
pub fn simulator() -> Command {
    process::command(programs::tool("lc-sim"))
}
