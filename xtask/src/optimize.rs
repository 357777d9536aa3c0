//! `cargo xtask optimize`: builds the program with profile-guided optimisation, as the packages have it.
//!
//! An instrumented build runs the load of `tests/cluster/train_optimizer.py`, and counts its branches and calls. The
//! second build uses these counts. Both compile every crate.

use std::path::{Path, PathBuf};

use crate::failure::{Failure, While};
use crate::setup::{debian, python};
use crate::{cargo, process, workspace};

/// Builds the program, and prints its path.
pub fn run(arguments: &[String]) -> Result<(), Failure> {
    if !arguments.is_empty() {
        return Err(Failure::new("usage: optimize"));
    }
    build().map(|program| println!("{}", program.display()))
}

/// Builds the program with the feature `bucket`, and returns its path.
pub fn build() -> Result<PathBuf, Failure> {
    debian::cxx()?;
    debian::redis()?;
    let (profdata, python) = (llvm_profdata()?, python::environment()?);
    let folder = workspace::target().join("optimized");
    let (counts, profile) = (folder.join("counts"), folder.join("lightcone.profdata"));
    let _ = std::fs::remove_dir_all(&folder);
    std::fs::create_dir_all(&counts).during(format!("create {}", workspace::shown(&counts)))?;

    println!("optimize: step 1 of 3, the instrumented build");
    let instrumented = compile("-Cprofile-generate", &folder.join("instrumented"))?;
    println!("optimize: step 2 of 3, the training load");
    let mut train = process::command(python);
    train.args(["-m", "pytest", "-q", "--tb=short", "tests/cluster/train_optimizer.py"]);
    // With %m, all processes add their counts to one file.
    process::run(train.env("LIGHTCONE", instrumented).env("LLVM_PROFILE_FILE", counts.join("%m.profraw")))?;
    process::run(process::command(profdata).args(["merge", "--output"]).arg(&profile).arg(&counts))?;
    println!("optimize: step 3 of 3, the optimised build");
    compile(&format!("-Cprofile-use={}", profile.display()), &folder.join("lightcone"))
}

/// Builds with one more flag of rustc, and copies the program.
fn compile(flag: &str, copy: &Path) -> Result<PathBuf, Failure> {
    let host = rustc_prints("host-tuple")?;
    let mut cargo = cargo::command();
    // With `--target`, the flag does not apply to build scripts and macros.
    cargo.args(["build", "--release", "--target", &host, "--bins", "--package", "lightcone", "--features", "bucket"]);
    // Nobody waits for this build, so it overrides the low levels that Cargo.toml gives to some crates.
    let flags = [flag, "-Copt-level=3", "-Ccodegen-units=1"].join("\x1f");
    process::run(cargo.env("CARGO_ENCODED_RUSTFLAGS", flags).env("CARGO_PROFILE_RELEASE_OPT_LEVEL", "3"))?;
    std::fs::copy(workspace::target().join(host).join("release/lightcone"), copy).during("copy the program")?;
    Ok(copy.to_owned())
}

/// The tool that merges the counts. It has to match the compiler's LLVM, so it comes from rustup.
fn llvm_profdata() -> Result<PathBuf, Failure> {
    let tool = Path::new(&rustc_prints("target-libdir")?).with_file_name("bin").join("llvm-profdata");
    if !tool.exists() {
        process::run(process::command("rustup").args(["component", "add", "llvm-tools"]))?;
    }
    Ok(tool)
}

fn rustc_prints(what: &str) -> Result<String, Failure> {
    Ok(process::output(process::command("rustc").args(["--print", what]))?.trim().to_owned())
}
