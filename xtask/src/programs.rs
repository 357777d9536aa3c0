//! The built programs that tasks start.
//!
//! The check runs its own copies in `target/check`, because cargo gives every build of a program the same path: a
//! `cargo xtask dev` would replace the server by one without the feature `bucket`.

use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use crate::failure::{Failure, While};
use crate::setup::debian;
use crate::{cargo, process, workspace};

/// The server, the simulator, the model, the load generator, the example that corrupts a row, and the Rust client's shell.
const FOR_TESTS: [&str; 6] = ["lightcone", "lc-sim", "lc-model", "lc-bench", "examples/corrupt_row", "examples/shell"];
const WITH_ASSERTIONS: &str = "check/debug";
const OPTIMISED: &str = "check/release";

/// Set in the check: true if its server is the release build.
static COPIES: OnceLock<bool> = OnceLock::new();
static SERVER: OnceLock<PathBuf> = OnceLock::new();

/// Makes this process run the check's copies.
pub fn use_copies(is_optimised: bool) {
    assert!(COPIES.set(is_optimised).is_ok(), "the copies are chosen once");
}

/// Makes this process run another build of `lightcone`.
pub fn use_server(program: PathBuf) {
    assert!(SERVER.set(program).is_ok(), "the program is chosen once");
}

/// The server that tests run. Tests find the other programs beside it.
pub fn server() -> PathBuf {
    match (SERVER.get(), COPIES.get()) {
        (None, Some(true)) => workspace::target().join(OPTIMISED).join("lightcone"),
        _ => server_with_assertions(),
    }
}

/// The server for tests that rely on its debug assertions, unless another one was chosen.
pub fn server_with_assertions() -> PathBuf {
    SERVER.get().cloned().unwrap_or_else(|| tool("lightcone"))
}

/// The server for tests that would overload the quick build. Outside the long check, this builds it.
pub fn optimised_server() -> Result<PathBuf, Failure> {
    if SERVER.get().is_some() || COPIES.get() == Some(&true) { Ok(server()) } else { build_release_server() }
}

/// Another program of this workspace.
pub fn tool(name: &str) -> PathBuf {
    let copies = COPIES.get().map(|_| workspace::target().join(WITH_ASSERTIONS));
    copies.unwrap_or_else(|| workspace::output_of(workspace::profile())).join(name)
}

/// Builds every program that tests run, with the profile of this run.
pub fn build_for_tests() -> Result<(), Failure> {
    debian::cxx()?;
    let target =
        |path: &str| path.strip_prefix("examples/").map_or(format!("--bin={path}"), |it| format!("--example={it}"));
    process::run(cargo::in_workspace("build").args(FOR_TESTS.map(target)))
}

/// The check's step `build`.
pub fn build_with_assertions() -> Result<(), Failure> {
    build_for_tests()?;
    let built = workspace::output_of(workspace::profile());
    FOR_TESTS.iter().try_for_each(|name| copy(&built.join(name), &tool(name)))
}

/// The check's step `release`, after its step `build`.
pub fn build_optimised() -> Result<(), Failure> {
    let server = build_release_server()?;
    let copies = workspace::target().join(OPTIMISED);
    FOR_TESTS[1..].iter().try_for_each(|name| copy(&tool(name), &copies.join(name)))?;
    copy(&server, &copies.join("lightcone"))
}

/// Builds the optimised server with the feature `bucket`, whatever the profile of this run, and returns its path.
fn build_release_server() -> Result<PathBuf, Failure> {
    cargo::build_only_server("release", true)?;
    Ok(workspace::output_of("release").join("lightcone"))
}

/// A hard link, which takes no space. A running process keeps the file that it replaces.
fn copy(from: &Path, to: &Path) -> Result<(), Failure> {
    let doing = || format!("copy {} to {}", workspace::shown(from), workspace::shown(to));
    std::fs::create_dir_all(to.parent().expect("a file in a folder")).during(doing())?;
    let _ = std::fs::remove_file(to);
    std::fs::hard_link(from, to).or_else(|_| std::fs::copy(from, to).map(drop)).during(doing())
}
