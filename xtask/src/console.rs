//! The web console: built from `console/`, compared with the files that the server contains, and tried in a browser.

use std::path::{Path, PathBuf};
use std::process::Command;

use crate::failure::Failure;
use crate::job::Job;
use crate::setup::node;
use crate::tally::{Tally, counted};
use crate::world::{ACTIVE_ACTIVE, DEFAULT_REGIONS, World};
use crate::{cargo, process, workspace};

/// Rebuilds the files that the server embeds. With `--pictures` also the server, and the pictures of the documentation.
pub fn run(arguments: &[String]) -> Result<(), Failure> {
    let pictures = match arguments {
        [] => false,
        [option] if option == "--pictures" => true,
        _ => return Err(Failure::new("the only option is --pictures")),
    };
    let dir = node::console()?;
    process::run(program("node", &dir).arg("build.mjs").arg(committed()))?;
    if !pictures {
        return Ok(());
    }
    cargo::build_server()?;
    let tally = in_browser(&dir, &["--pictures".into(), workspace::root().join("docs/images")])?;
    if tally.failed == 0 { Ok(()) } else { Err(Failure::new(format!("{} failed", tally.failed))) }
}

/// Types, lints, the committed files, and every page in a browser.
pub fn jobs() -> Result<Vec<Job>, Failure> {
    let dir = node::console()?;
    Ok(vec![Job::new("", move || {
        process::run(program("npm", &dir).args(["run", "--silent", "check"]))?;
        process::run(program("node", &dir).args(["build.mjs", "--compare"]).arg(committed()))?;
        Ok(Tally::passed(2).and(&in_browser(&dir, &[])?))
    })])
}

/// Plays the test program on a world of its own.
fn in_browser(dir: &Path, arguments: &[PathBuf]) -> Result<Tally, Failure> {
    let world = World::start("console", DEFAULT_REGIONS, ACTIVE_ACTIVE)?;
    let mut command = program("node", dir);
    counted(command.arg("tests/run.mjs").arg("--world").arg(world.description()?).args(arguments))
}

fn program(name: &str, dir: &Path) -> Command {
    let mut command = process::command(name);
    command.current_dir(dir);
    command
}

fn committed() -> PathBuf {
    workspace::root().join("crates/lc-http/src/console")
}
