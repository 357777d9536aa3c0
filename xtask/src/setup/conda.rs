//! Programs from conda-forge, each in one version, under the target directory.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Mutex;

use crate::failure::{Failure, While};
use crate::{cargo, kept, process, workspace};

/// Whether this machine can install from conda-forge.
pub fn is_available() -> bool {
    process::on_path("micromamba")
}

/// cargo-deny. Without its default features it does not fetch advisories, which the check does not ask for.
pub fn cargo_deny() -> Result<PathBuf, Failure> {
    rust_program("cargo-deny", "0.19.0", "")
}

/// mdBook.
pub fn mdbook() -> Result<PathBuf, Failure> {
    rust_program("mdbook", "0.5.2", "search")
}

/// Whether [`seaweedfs`] can provide the program.
pub fn has_seaweedfs() -> bool {
    process::on_path("weed") || is_available()
}

/// SeaweedFS, the S3 service for tests.
pub fn seaweedfs() -> Result<PathBuf, Failure> {
    if process::on_path("weed") { Ok(PathBuf::from("weed")) } else { program("seaweedfs", "4.18", "weed") }
}

/// The folder with the programs of a major version of PostgreSQL.
pub fn postgresql(version: u32) -> Result<PathBuf, Failure> {
    // Under root the tests run the server as `nobody`, who cannot enter a checkout in root's home.
    let is_root = process::output(process::command("id").arg("-u"))?.trim() == "0";
    let name = format!("postgresql-{version}");
    let root = if is_root { PathBuf::from(format!("/opt/lightcone-{name}")) } else { workspace::target().join(name) };
    environment_at(&root, &[&format!("postgresql={version}")])
}

/// The folder with Helm, the Kubernetes API server, kubectl and Docker Compose.
pub fn kubernetes_tools() -> Result<PathBuf, Failure> {
    let packages = ["kubernetes-helm=4.2.0", "kubernetes-server=1.34.3", "kubernetes-client=1.34.3", "docker-compose"];
    environment("kubernetes", &packages)
}

/// Installs the sources of the import's tests beside Debian's Redis 7.0, and names them in the tests' environment.
pub fn provide_redis_versions(tests: &mut Command) -> Result<(), Failure> {
    for (variable, package, version) in [
        ("REDIS_6_2", "redis-server", "6.2"),
        ("REDIS_7_4", "redis-server", "7.4"),
        ("REDIS_8_6", "redis-server", "8.6"),
        ("REDIS_8_8", "redis-server", "8.8"),
        ("VALKEY_9", "valkey-server", "9.1"),
    ] {
        tests.env(variable, program(package, version, package)?);
    }
    Ok(())
}

fn program(package: &str, version: &str, name: &str) -> Result<PathBuf, Failure> {
    Ok(environment(&format!("{package}-{version}"), &[&format!("{package}={version}")])?.join(name))
}

/// conda-forge's build takes seconds to install. Without micromamba, cargo builds the program in a few minutes.
fn rust_program(name: &str, version: &str, features: &str) -> Result<PathBuf, Failure> {
    if is_available() {
        return program(name, version, name);
    }
    let root = workspace::target().join(format!("{name}-{version}"));
    let binary = root.join("bin").join(name);
    if !binary.exists() {
        kept::or_made(name, version, &root, || {
            println!("setup: building {name} {version}");
            let mut cargo = cargo::command();
            cargo.env("CARGO_PROFILE_DEV_DEBUG", "false").args(["install", "--locked", "--debug", "--quiet"]);
            cargo.args(["--no-default-features", "--features", features, "--root"]).arg(&root);
            process::output(cargo.arg(format!("{name}@{version}"))).map(drop)
        })?;
    }
    Ok(binary)
}

/// Installs the packages in `target/NAME` unless they are there, and returns the folder of their programs.
fn environment(name: &str, packages: &[&str]) -> Result<PathBuf, Failure> {
    environment_at(&workspace::target().join(name), packages)
}

fn environment_at(root: &Path, packages: &[&str]) -> Result<PathBuf, Failure> {
    static ONE_AT_A_TIME: Mutex<()> = Mutex::new(());
    let _installing = ONE_AT_A_TIME.lock();
    // An interrupted installation has programs, but not this file.
    let complete = root.join("installed.txt");
    if !complete.exists() {
        install(root, packages)?;
        std::fs::write(complete, packages.join("\n")).during("record the installed packages")?;
    }
    Ok(root.join("bin"))
}

fn install(root: &Path, packages: &[&str]) -> Result<(), Failure> {
    let names = packages.join(" ");
    if !is_available() {
        return Err(Failure::new(format!("cannot install {names}: put `micromamba` on the path")));
    }
    println!("setup: {names}");
    let _ = std::fs::remove_dir_all(root);
    let mut command = process::command("micromamba");
    command.args(["create", "--yes", "--quiet", "--channel", "conda-forge", "--prefix"]).arg(root);
    process::output(command.args(packages)).map(drop)
}
