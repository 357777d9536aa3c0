//! A Python environment under the target directory with the packages that `tests/requirements.txt` pins.

use std::path::{Path, PathBuf};
use std::sync::Mutex;

use crate::failure::{Failure, While};
use crate::setup::debian;
use crate::{kept, process, workspace};

/// The interpreter of the environment, made or brought up to date first.
pub fn environment() -> Result<PathBuf, Failure> {
    environment_for("python", &requirements())
}

/// The interpreter of another environment, with the frameworks that run on SQL.
pub fn frameworks() -> Result<PathBuf, Failure> {
    environment_for("frameworks-python", &workspace::root().join("tests/sql/applications/frameworks/requirements.txt"))
}

fn environment_for(name: &str, requirements: &Path) -> Result<PathBuf, Failure> {
    // Steps that run side by side all ask for it.
    static ONE_AT_A_TIME: Mutex<()> = Mutex::new(());
    let _making = ONE_AT_A_TIME.lock();
    let dir = workspace::target().join(name);
    let python = dir.join("bin/python");
    let wanted = std::fs::read_to_string(requirements).during("read requirements.txt")?;
    let stamp = dir.join("installed.txt");
    if python.exists() && std::fs::read_to_string(&stamp).is_ok_and(|installed| installed == wanted) {
        return Ok(python);
    }
    let interpreter = process::output(process::command("python3").arg("-VV"))?;
    kept::or_made(name, (&wanted, interpreter), &dir, || {
        println!("setup: a Python environment in {}", workspace::shown(&dir));
        make_environment(&dir)?;
        // No dependencies of dependencies: the file pins all of them, and leaves out those that our use never imports.
        process::output(pip(&python).args(["install", "--no-deps", "--requirement"]).arg(requirements))?;
        std::fs::write(&stamp, &wanted).during("record the installed packages")
    })?;
    Ok(python)
}

/// The unpacked source distribution of a pinned package, which carries its own tests.
pub fn sources(package: &str) -> Result<PathBuf, Failure> {
    let python = environment()?;
    let version = pinned_version(package)?;
    let dir = workspace::target().join("python-sources");
    let sources = dir.join(format!("{package}-{version}"));
    // The archive is removed last, so an interrupted run leaves it behind.
    let archive = dir.join(format!("{package}-{version}.tar.gz"));
    if sources.exists() && !archive.exists() {
        return Ok(sources);
    }
    println!("setup: the source distribution of {package} {version}");
    std::fs::create_dir_all(&dir).during("create a directory for source distributions")?;
    process::output(
        pip(&python)
            .args(["download", "--no-deps", "--no-binary", package, "--dest"])
            .arg(&dir)
            .arg(format!("{package}=={version}")),
    )?;
    process::output(process::command("tar").arg("xzf").arg(&archive).arg("-C").arg(&dir))?;
    std::fs::remove_file(archive).during("remove an unpacked archive")?;
    Ok(sources)
}

/// The version that tests/requirements.txt pins.
fn pinned_version(package: &str) -> Result<String, Failure> {
    let text = std::fs::read_to_string(requirements()).during("read tests/requirements.txt")?;
    let pinned = text.lines().find_map(|line| line.trim().strip_prefix(package)?.strip_prefix("=="));
    pinned.map(str::to_owned).ok_or_else(|| Failure::new(format!("tests/requirements.txt pins no {package}")))
}

fn make_environment(dir: &Path) -> Result<(), Failure> {
    let make = || process::output(process::command("python3").args(["-m", "venv", "--clear"]).arg(dir));
    if make().is_ok() {
        return Ok(());
    }
    debian::python_venv()?;
    make().map(drop)
}

fn pip(python: &Path) -> std::process::Command {
    let mut command = process::command(python);
    command.args(["-m", "pip", "--quiet", "--disable-pip-version-check"]);
    command
}

fn requirements() -> PathBuf {
    workspace::root().join("tests/requirements.txt")
}
