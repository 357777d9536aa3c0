//! The Node packages that `tests/clients/node/package-lock.json` and `console/package-lock.json` pin, installed under the target directory.

use std::path::{Path, PathBuf};
use std::sync::Mutex;

use crate::failure::{Failure, While};
use crate::setup::debian;
use crate::{kept, process, workspace};

const VERSION_MIN: u32 = 26;

/// Fails without a recent Node.js. That of Debian is too old.
pub fn require() -> Result<(), Failure> {
    let printed = process::output(process::command("node").arg("--version")).unwrap_or_default();
    match printed.trim_start_matches('v').split('.').next().and_then(|major| major.parse::<u32>().ok()) {
        Some(VERSION_MIN..) => Ok(()),
        _ => Err(Failure::new(format!("the check needs Node.js {VERSION_MIN} or newer: see https://nodejs.org"))),
    }
}

/// The folder that holds `node_modules` and the test programs.
pub fn modules() -> Result<PathBuf, Failure> {
    let source = workspace::root().join("tests/clients/node");
    let dir = installed("node", &source)?;
    copy(&source, &dir, &["cluster.mjs", "shows.mjs", "smoke.mjs"])?;
    Ok(dir)
}

/// The folder whose `node_modules` has the frameworks that run on SQL.
pub fn frameworks() -> Result<PathBuf, Failure> {
    installed("frameworks", &workspace::root().join("tests/sql/applications/frameworks"))
}

/// The folder of the web console: its packages, its sources, and in `tests` the program that tries it in a browser.
pub fn console() -> Result<PathBuf, Failure> {
    debian::chromium()?;
    let source = workspace::root().join("console");
    let dir = installed("console", &source)?;
    for (from, to) in
        [(source.join("src"), dir.join("src")), (workspace::root().join("tests/console"), dir.join("tests"))]
    {
        // A source file that was removed or renamed must not be found there any more.
        let _ = std::fs::remove_dir_all(&to);
        copy_tree(&from, &to)?;
    }
    copy(
        &source,
        &dir,
        &["biome.json", "build.mjs", "licences.mjs", "test.mjs", "tsconfig.json", "tsconfig.node.json"],
    )?;
    Ok(dir)
}

/// The folder of the example editor: its packages, and in `dist` the built page.
pub fn editor() -> Result<PathBuf, Failure> {
    debian::chromium()?;
    let source = workspace::root().join("examples/editor");
    let dir = installed("editor", &source)?;
    copy(&source, &dir, &["editor.js", "index.html"])?;
    process::output(process::command("npm").args(["run", "build"]).current_dir(&dir))?;
    Ok(dir)
}

/// A folder whose `node_modules` has Playwright, which drives Chromium.
pub fn playwright() -> Result<PathBuf, Failure> {
    debian::chromium()?;
    installed("editor", &workspace::root().join("examples/editor"))
}

/// Installs what the lock file in `source` pins, unless `target/NAME` has it already.
fn installed(name: &str, source: &Path) -> Result<PathBuf, Failure> {
    static ONE_AT_A_TIME: Mutex<()> = Mutex::new(());
    let _installing = ONE_AT_A_TIME.lock();
    require()?;
    let dir = workspace::target().join(name);
    let lock = std::fs::read_to_string(source.join("package-lock.json")).during("read package-lock.json")?;
    let installed = dir.join("installed.json");
    if !std::fs::read_to_string(&installed).is_ok_and(|before| before == lock) {
        let node = process::output(process::command("node").arg("--version"))?;
        kept::or_made(name, (&lock, node), &dir, || {
            println!("setup: Node packages in {}", workspace::shown(&dir));
            std::fs::create_dir_all(&dir).during("create a directory for Node packages")?;
            copy(source, &dir, &["package.json", "package-lock.json"])?;
            process::output(process::command("npm").args(["ci", "--ignore-scripts", "--no-audit"]).current_dir(&dir))?;
            std::fs::write(&installed, &lock).during("record the installed packages")
        })?;
    }
    // Scripts may change while the packages stay the same.
    copy(source, &dir, &["package.json"])?;
    Ok(dir)
}

/// The folder of the applications, where they find the packages.
pub fn applications() -> Result<PathBuf, Failure> {
    let (source, dir) = (workspace::root().join("tests/applications/node"), modules()?.join("applications"));
    let _ = std::fs::remove_dir_all(&dir);
    std::fs::create_dir_all(&dir).during("create a directory for the Node.js applications")?;
    let programs = std::fs::read_dir(&source).during("list the Node.js applications")?.flatten();
    let names: Vec<String> = programs.map(|program| program.file_name().to_string_lossy().into_owned()).collect();
    let names: Vec<&str> = names.iter().map(String::as_str).collect();
    copy(&source, &dir, &names)?;
    Ok(dir)
}

/// Leaves equal files alone, because another step may be reading them.
fn copy(from: &Path, to: &Path, files: &[&str]) -> Result<(), Failure> {
    for file in files {
        let content = std::fs::read(from.join(file)).during(format!("read {file}"))?;
        if !std::fs::read(to.join(file)).is_ok_and(|old| old == content) {
            std::fs::write(to.join(file), content).during(format!("copy {file}"))?;
        }
    }
    Ok(())
}

fn copy_tree(from: &Path, to: &Path) -> Result<(), Failure> {
    std::fs::create_dir_all(to).during(format!("make {}", to.display()))?;
    for entry in std::fs::read_dir(from).during(format!("list {}", from.display()))?.flatten() {
        let (path, copy) = (entry.path(), to.join(entry.file_name()));
        if path.is_dir() {
            copy_tree(&path, &copy)?;
        } else {
            std::fs::copy(&path, &copy).during(format!("copy {}", path.display()))?;
        }
    }
    Ok(())
}
