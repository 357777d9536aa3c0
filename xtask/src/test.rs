//! `cargo xtask test CRATE [FILTER…]`: one crate's Rust tests, compiled as the check compiles them.

use std::os::unix::process::CommandExt;

use crate::failure::Failure;
use crate::setup::debian;
use crate::{cargo, crates, process};

/// Turns this process into the test runner. Further arguments, such as `--lib` or `--test it`, are the runner's.
pub fn run(arguments: &[String]) -> Result<(), Failure> {
    let Some((name, rest)) = arguments.split_first() else {
        return Err(Failure::new("usage: test CRATE [--lib | --test NAME] [FILTER…]"));
    };
    if !crates::all()?.iter().any(|it| it.name == *name) {
        return Err(Failure::new(format!("unknown crate {name}; ARCHITECTURE.md lists the crates")));
    }
    debian::cxx()?;
    let mut command = cargo::command();
    command.args(if process::on_path("cargo-nextest") { &["nextest", "run"][..] } else { &["test"] });
    command.args(["--package", name, "--package", cargo::FEATURES_CRATE, "--features", "lc-features/bucket"]);
    // Without a choice of targets, cargo would also build the crate's examples and the whole server.
    if !rest.iter().any(|argument| ["--lib", "--test", "--bin"].iter().any(|it| argument.starts_with(it))) {
        command.arg("--tests");
    }
    Err(Failure::new(format!("start the tests: {}", command.args(rest).exec())))
}
