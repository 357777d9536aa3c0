//! The steps that run cargo's own tools on the workspace.

use super::step::Scope;
use crate::failure::Failure;
use crate::form::Form;
use crate::tally::{Tally, counted, verdict};
use crate::{cargo, process};

pub(super) fn format() -> Result<Tally, Failure> {
    verdict(cargo::command().args(["fmt", "--all", "--check", "--", "-l"]))
}

pub(super) fn clippy(form: Form) -> Result<Tally, Failure> {
    let strict = ["--all-targets", "--keep-going", "--", "--deny", "warnings"];
    let with_bucket = verdict(cargo::in_workspace("clippy").args(strict))?;
    if form == Form::Short {
        return Ok(with_bucket);
    }
    let without = ["clippy", "--package", "lightcone", "--package", "lc-bucket"];
    Ok(with_bucket.and(&verdict(cargo::command().args(without).args(strict))?))
}

pub(super) fn docs() -> Result<Tally, Failure> {
    let mut command = cargo::in_workspace("doc");
    verdict(command.env("RUSTDOCFLAGS", "--deny warnings").args(["--no-deps", "--document-private-items"]))
}

pub(super) fn doctests() -> Result<Tally, Failure> {
    counted(cargo::in_workspace("test").args(["--doc", "--no-fail-fast"]))
}

pub(super) fn build_tests() -> Result<Tally, Failure> {
    verdict(cargo::in_workspace("build").arg("--tests"))
}

/// Tests of the long form are in modules called `long_form`; `.config/nextest.toml` has the rule.
pub(super) fn tests(scope: &Scope) -> Result<Tally, Failure> {
    if !process::on_path("cargo-nextest") {
        let skip: &[&str] = if scope.form == Form::Short { &["--skip", "long_form::"] } else { &[] };
        return counted(cargo::in_workspace("test").args(["--tests", "--no-fail-fast", "--"]).args(skip));
    }
    let profile = if scope.form == Form::Long { "long" } else { "default" };
    let mut command = cargo::command();
    command.args(["nextest", "run", "--profile", profile, "--tests"]);
    command.args(cargo::WORKSPACE);
    let selected = match &scope.changed_crates {
        Some(crates) => {
            command.arg("--no-tests=pass");
            crates.iter().fold("none()".to_owned(), |others, name| format!("{others} | rdeps(={name})"))
        }
        None => "all()".to_owned(),
    };
    // The step `sim-tests` has the simulator's long tests.
    command.arg(format!("--filterset=({selected}) - (binary_id(=lc-sim::it) & test(::long_form::))"));
    // `slow` also shows the tests that take longer than the short form has time for.
    counted(command.args(["--no-fail-fast", "--status-level", "slow"]))
}
