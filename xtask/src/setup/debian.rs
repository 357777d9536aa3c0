//! Debian packages, only those whose program is missing.

use std::path::{Path, PathBuf};
use std::sync::Mutex;

use crate::failure::{Failure, While};
use crate::{process, workspace};

/// Steps run in parallel, and apt refuses to.
static APT: Mutex<()> = Mutex::new(());

/// The C++ compiler, without which Luau cannot be built. `CXX` names another one.
pub fn cxx() -> Result<(), Failure> {
    if std::env::var_os("CXX").is_some() || process::on_path("c++") {
        return Ok(());
    }
    install(&["g++"])
        .map_err(|why| Failure::new(format!("scripts need a C++ compiler: install g++, or set CXX. {why}")))
}

/// `redis-server`, `redis-cli` and `redis-benchmark`.
pub fn redis() -> Result<(), Failure> {
    provide(&[("redis-server", "redis-server"), ("redis-benchmark", "redis-tools")])
}

/// The folder with the programs of PostgreSQL 15, which only Debian 12 has.
pub fn postgresql() -> Result<PathBuf, Failure> {
    let folder = PathBuf::from("/usr/lib/postgresql/15/bin");
    if !["postgres", "psql", "pgbench"].iter().all(|program| folder.join(program).exists()) {
        install(&["postgresql-15", "postgresql-client-15"])?;
    }
    Ok(folder)
}

/// `prometheus-alertmanager`. It has to be installed, because its templates have a fixed path.
pub fn alertmanager() -> Result<(), Failure> {
    provide(&[("prometheus-alertmanager", "prometheus-alertmanager")])
}

/// `promtool`, out of Debian's package, which is not installed: that would start a server.
pub fn promtool() -> Result<PathBuf, Failure> {
    if process::on_path("promtool") {
        return Ok(PathBuf::from("promtool"));
    }
    Ok(unpacked("prometheus")?.join("usr/bin/promtool"))
}

/// The files of a Debian package, which is unpacked under the target directory instead of installed.
pub fn unpacked(name: &str) -> Result<PathBuf, Failure> {
    let directory = workspace::target().join("tools").join(name);
    if directory.join("usr").exists() {
        return Ok(directory);
    }
    let _installing = APT.lock();
    println!("setup: unpack Debian's package {name}");
    std::fs::create_dir_all(&directory).during(format!("create a directory for {name}"))?;
    let download =
        || process::output(process::command("apt-get").args(["--quiet=2", "download", name]).current_dir(&directory));
    if download().is_err() {
        process::output(process::command("apt-get").args(["--quiet=2", "update"]))?;
        download()?;
    }
    let files = std::fs::read_dir(&directory).during(format!("read the folder of {name}"))?.flatten();
    let package = files.map(|file| file.path()).find(|path| path.extension().is_some_and(|kind| kind == "deb"));
    let package = package.ok_or_else(|| Failure::new("apt-get download left no package".to_owned()))?;
    process::output(process::command("dpkg").arg("--extract").arg(&package).arg(&directory))?;
    let _ = std::fs::remove_file(package);
    Ok(directory)
}

/// `dpkg-shlibdeps`, which finds the dependencies of the Debian package.
pub fn dpkg_dev() -> Result<(), Failure> {
    provide(&[("dpkg-shlibdeps", "dpkg-dev")])
}

/// The programs that `tests/packages` needs from Debian.
pub fn package_test_tools() -> Result<(), Failure> {
    provide(&[
        ("skopeo", "skopeo"),
        ("etcd", "etcd-server"),
        ("man", "man-db"),
        ("systemd-analyze", "systemd"),
        ("curl", "curl"),
    ])
}

/// `psql`, of any version.
pub fn psql() -> Result<(), Failure> {
    provide(&[("psql", "postgresql-client")])
}

/// `dig`.
pub fn dig() -> Result<(), Failure> {
    provide(&[("dig", "bind9-dnsutils")])
}

/// The programs that `tests/routing` needs.
pub fn routing_tools() -> Result<(), Failure> {
    dig()?;
    redis()?;
    provide(&[
        ("curl", "curl"),
        ("haproxy", "haproxy"),
        ("openssl", "openssl"),
        ("unbound", "unbound"),
        ("pebble", "pebble"),
        ("certutil", "libnss3-tools"),
    ])
}

/// The programs that `tests/redis` needs.
pub fn redis_tools() -> Result<(), Failure> {
    redis()?;
    sidekiq()?;
    provide(&[("prometheus-redis-exporter", "prometheus-redis-exporter"), ("openssl", "openssl")])
}

/// The job queue that `tests/applications` runs in Ruby.
pub fn sidekiq() -> Result<(), Failure> {
    provide(&[("sidekiq", "ruby-sidekiq")])
}

/// ActiveRecord, JDBC, PgBouncer, and the sources of locales.
pub fn sql_frameworks() -> Result<(), Failure> {
    provide(&[("javac", "default-jdk-headless")])?;
    install(&["ruby-activerecord", "ruby-pg", "libpostgresql-jdbc-java", "pgbouncer", "locales"])
}

/// What the manual's examples for drivers need.
pub fn drivers() -> Result<(), Failure> {
    sql_frameworks()?;
    psql()?;
    install(&["golang-go", "golang-github-jackc-pgx-v4-dev"])
}

/// `valgrind` and `callgrind_control`.
pub fn valgrind() -> Result<(), Failure> {
    provide(&[("callgrind_control", "valgrind")])
}

/// The browser that tries the web console.
pub fn chromium() -> Result<(), Failure> {
    provide(&[("chromium", "chromium")])
}

/// The module that makes Python environments, which Debian packs by itself.
pub fn python_venv() -> Result<(), Failure> {
    install(&["python3-venv", "python3-pip"])
}

/// Takes pairs of a program and its package, and installs the packages whose program is missing.
fn provide(programs: &[(&str, &str)]) -> Result<(), Failure> {
    let missing = programs.iter().filter(|(program, _)| !process::on_path(program));
    let packages: Vec<&str> = missing.map(|(_, package)| *package).collect();
    if packages.is_empty() { Ok(()) } else { install(&packages) }
}

/// Starts no service.
fn install(packages: &[&str]) -> Result<(), Failure> {
    let _installing = APT.lock();
    let _no_services = NoServices::declared()?;
    println!("setup: apt-get install {}", packages.join(" "));
    let apt = || {
        let mut command = process::command("apt-get");
        command.env("DEBIAN_FRONTEND", "noninteractive").arg("--quiet=2");
        command
    };
    let wanted = |command: &mut std::process::Command| {
        process::output(command.args(["install", "--yes", "--no-install-recommends"]).args(packages))
    };
    // The lists of packages may be old or absent; fetch them only when the first attempt says so.
    if wanted(&mut apt()).is_ok() {
        return Ok(());
    }
    process::output(apt().arg("update"))?;
    wanted(&mut apt()).map(drop)
}

/// While this lives, Debian's scripts start no service. A policy that somebody else declared stays as it is.
struct NoServices {
    ours: bool,
}

const POLICY: &str = "/usr/sbin/policy-rc.d";

impl NoServices {
    fn declared() -> Result<Self, Failure> {
        if Path::new(POLICY).exists() {
            return Ok(Self { ours: false });
        }
        std::fs::write(POLICY, "#!/bin/sh\nexit 101\n").during("prevent apt from starting services (are you root?)")?;
        process::output(process::command("chmod").args(["755", POLICY]))?;
        Ok(Self { ours: true })
    }
}

impl Drop for NoServices {
    fn drop(&mut self) {
        if self.ours {
            // Left behind it would only keep services from starting; say so instead of failing.
            if let Err(error) = std::fs::remove_file(POLICY) {
                eprintln!("setup: remove {POLICY} by hand: {error}");
            }
        }
    }
}
