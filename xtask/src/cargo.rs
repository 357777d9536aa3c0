//! Running cargo, so that tasks share what they compile.

use std::path::PathBuf;
use std::process::Command;

use crate::failure::Failure;
use crate::setup::debian;
use crate::{process, workspace};

/// The profile of `cargo xtask check`; Cargo.toml explains it.
pub const CHECK_PROFILE: &str = "dev";

/// The empty crate in `xtask/features`.
pub const FEATURES_CRATE: &str = "lc-features";

/// The largest crates that the profile `ci` optimises.
const LARGE_CRATES: &[&str] =
    &["lc-crdt", "lc-db", "lc-member", "lc-net", "lc-policy", "lc-raft", "lc-repl", "lc-route", "lc-sim", "lc-store"];

/// The cargo that runs us, so that a toolchain override stays in force.
pub fn command() -> Command {
    process::command(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()))
}

/// `cargo VERB` for the whole workspace, with the profile of this run.
pub fn in_workspace(verb: &str) -> Command {
    let mut command = command();
    command.args([verb, "--profile", workspace::profile()]).args(workspace_options());
    command
}

/// Selects all packages and the feature `bucket`. Another selection would give the dependencies other features, and
/// so compile most crates again.
pub fn workspace_options() -> Vec<String> {
    let mut options = ["--workspace", "--features", "lightcone/bucket"].map(str::to_owned).to_vec();
    // One codegen unit allows inlining throughout a large crate, but a change then recompiles all of it.
    if workspace::profile() == CHECK_PROFILE && std::env::var_os("CARGO_INCREMENTAL").is_some_and(|it| it == "0") {
        options.extend(LARGE_CRATES.iter().map(|name| format!("--config=profile.ci.package.{name}.codegen-units=1")));
    }
    options
}

/// Builds `lightcone`, so that [`workspace::program`] is up to date.
pub fn build_server() -> Result<(), Failure> {
    build(&["lightcone"])
}

/// Builds `lightcone` as the README does, whatever the profile of this run, and returns its path.
pub fn build_release_server() -> Result<PathBuf, Failure> {
    debian::cxx()?;
    process::run(command().args(["build", "--release", "--bins", "--package", "lightcone"]))?;
    Ok(workspace::target().join("release/lightcone"))
}

/// Builds these programs. With the check's profile they have the feature `bucket`; otherwise they are built as users do.
pub fn build(programs: &[&str]) -> Result<(), Failure> {
    debian::cxx()?;
    let each = |option| programs.iter().flat_map(move |program| [option, *program]);
    if workspace::profile() == CHECK_PROFILE {
        return process::run(in_workspace("build").args(each("--bin")));
    }
    process::run(command().args(["build", "--profile", workspace::profile(), "--bins"]).args(each("--package")))
}

/// Builds every program that tests run: the server with the feature `bucket`, the simulator, the model, the load
/// generator, the example that corrupts a row, and the Rust client's shell.
pub fn build_test_programs() -> Result<(), Failure> {
    debian::cxx()?;
    let programs = ["lightcone", "lc-sim", "lc-model", "lc-bench"].map(|name| format!("--bin={name}"));
    process::run(in_workspace("build").args(programs).args(["--example=corrupt_row", "--example=shell"]))
}
