//! Running cargo, so that tasks share what they compile.

use std::process::Command;

use crate::failure::Failure;
use crate::setup::debian;
use crate::{process, workspace};

/// The profile of `cargo xtask dev` and `cargo xtask check`; Cargo.toml explains it.
pub const QUICK_PROFILE: &str = "dev";

/// The empty crate in `xtask/features`.
pub const FEATURES_CRATE: &str = "lc-features";

/// Selects all packages and the feature `bucket`. Another selection would give dependencies other features, and so
/// compile crates again.
pub const WORKSPACE: [&str; 3] = ["--workspace", "--features", "lc-features/bucket"];

/// The cargo that runs us, so that a toolchain override stays in force.
pub fn command() -> Command {
    process::command(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()))
}

/// `cargo VERB` for the whole workspace, with the profile of this run.
pub fn in_workspace(verb: &str) -> Command {
    let mut command = command();
    command.args([verb, "--profile", workspace::profile()]).args(WORKSPACE);
    command
}

/// Builds `lightcone`, so that [`crate::programs::server`] is up to date.
pub fn build_server() -> Result<(), Failure> {
    build(&["lightcone"])
}

/// Builds `lightcone` as users do, without the rest of the workspace.
pub fn build_only_server(profile: &str, has_bucket: bool) -> Result<(), Failure> {
    debian::cxx()?;
    let mut build = command();
    build.args(["build", "--profile", profile, "--bins", "--package", "lightcone"]);
    process::run(build.args(has_bucket.then_some("--features=bucket")))
}

/// Builds these programs. The quick profile shares the check's build; another one builds them as users do.
pub fn build(programs: &[&str]) -> Result<(), Failure> {
    debian::cxx()?;
    let each = |option| programs.iter().flat_map(move |program| [option, *program]);
    if workspace::profile() == QUICK_PROFILE {
        return process::run(in_workspace("build").args(each("--bin")));
    }
    process::run(command().args(["build", "--profile", workspace::profile(), "--bins"]).args(each("--package")))
}
