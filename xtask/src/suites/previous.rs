//! The earlier releases from which the rolling upgrade is tested, each built from its own sources.

use std::path::{Path, PathBuf};
use std::process::Command;

use crate::failure::{Failure, While};
use crate::{cargo, kept, process, workspace};

/// A folder with programs that are built already, each named `lightcone-` and the first seven digits of its commit.
const PREBUILT_VARIABLE: &str = "LIGHTCONE_RELEASES";

/// Names the programs of the earlier releases, oldest first, unless the environment names some already.
pub(super) fn tell(suite: &mut Command) -> Result<(), Failure> {
    const VARIABLE: &str = "LIGHTCONE_PREVIOUS";
    if std::env::var_os(VARIABLE).is_none() {
        suite.env(VARIABLE, std::env::join_paths(programs(&Previous::all()?)?).during("list the earlier releases")?);
    }
    Ok(())
}

/// Adds the program of the latest release, if the arguments ask for an upgrade and name no program.
pub(super) fn tell_latest(arguments: &[String], suite: &mut Command) -> Result<(), Failure> {
    let has = |option: &str| arguments.iter().any(|argument| argument == option);
    if has("--upgrade") && !has("--previous") {
        let latest = Previous::all()?.pop();
        suite.arg("--previous").args(programs(latest.as_slice())?);
    }
    Ok(())
}

fn programs(releases: &[Previous]) -> Result<Vec<PathBuf>, Failure> {
    let programs = releases.iter().map(|release| release.prebuilt().map_or_else(|| release.built(), Ok));
    let programs = programs.collect::<Result<_, _>>()?;
    // The releases have shared their compiled dependencies.
    let _ = std::fs::remove_dir_all(workspace::target().join("upgrade/target"));
    Ok(programs)
}

/// An earlier release.
struct Previous {
    /// A tag, or the beginning of a commit.
    name: String,
    /// The whole commit.
    commit: String,
}

impl Previous {
    /// The commits that `tests/upgrade/previous` lists, and the latest tag `v…` before this commit.
    fn all() -> Result<Vec<Previous>, Failure> {
        let file = workspace::root().join("tests/upgrade/previous");
        let text = std::fs::read_to_string(&file).during(format!("read {}", workspace::shown(&file)))?;
        let mut all = Vec::new();
        for line in text.split_whitespace() {
            let commit = commit(line)?;
            all.push(Previous { name: commit[..7].to_owned(), commit });
        }
        let head = commit("HEAD")?;
        let words = ["tag", "--list", "v*", "--merged", "HEAD", "--sort=-v:refname"];
        for tag in process::output(git().args(words))?.lines() {
            let commit = commit(tag)?;
            if commit != head {
                all.retain(|listed| listed.commit != commit);
                all.push(Previous { name: tag.to_owned(), commit });
                break;
            }
        }
        Ok(all)
    }

    fn prebuilt(&self) -> Option<PathBuf> {
        let folder = PathBuf::from(std::env::var_os(PREBUILT_VARIABLE)?);
        Some(folder.join(format!("lightcone-{}", &self.commit[..7]))).filter(|program| program.is_file())
    }

    /// Its program: built once for each commit, from a work tree of its own that is removed afterwards.
    fn built(&self) -> Result<PathBuf, Failure> {
        let home = workspace::target().join("upgrade");
        let folder = home.join(&self.commit);
        let program = folder.join("lightcone");
        if program.exists() {
            return Ok(program);
        }
        kept::or_made("previous", &self.commit, &folder, || {
            println!("building release {}", self.name);
            let (source, target) = (home.join("src"), home.join("target"));
            // The rest of an earlier run that was killed.
            forget(&source);
            process::run(git().args(["worktree", "add", "--detach", "--force"]).arg(&source).arg(&self.commit))?;
            let built = build(&source, &target);
            forget(&source);
            std::fs::create_dir_all(&folder).during(format!("make {}", workspace::shown(&folder)))?;
            // Moved at last: a copy that was interrupted would be taken for the program.
            std::fs::rename(built?, &program).during(format!("move its program to {}", workspace::shown(&program)))?;
            Ok(())
        })?;
        Ok(program)
    }
}

/// Builds with the release's own lock file, and without optimisation: that takes a tenth of the time, and the tests
/// measure no speed. Assertions stay off, as in a release build.
fn build(source: &Path, target: &Path) -> Result<PathBuf, Failure> {
    let mut cargo = cargo::command();
    cargo.current_dir(source).env("CARGO_TARGET_DIR", target).env("CARGO_INCREMENTAL", "0");
    cargo.args(["build", "--locked", "--package", "lightcone", "--bin", "lightcone"]);
    for setting in ["debug=false", "debug-assertions=false", "overflow-checks=false", r#"package."*".opt-level=0"#] {
        cargo.arg("--config").arg(format!("profile.dev.{setting}"));
    }
    process::run(&mut cargo)?;
    Ok(target.join("debug/lightcone"))
}

/// Removes a work tree, whether git knows it or not.
fn forget(source: &Path) {
    if source.exists() {
        let removed = git().args(["worktree", "remove", "--force"]).arg(source).output();
        if removed.is_ok_and(|output| output.status.success()) {
            return;
        }
        // Git does not know it: then it is only a folder.
        let _ = std::fs::remove_dir_all(source);
    }
    let _ = git().args(["worktree", "prune"]).output();
}

fn commit(name: &str) -> Result<String, Failure> {
    let commit = process::output(git().args(["rev-parse", "--verify", "--quiet", &format!("{name}^{{commit}}")]));
    let commit = commit
        .map_err(|_| Failure::new(format!("{name} is not a commit of this repository; is it a shallow clone?")))?;
    Ok(commit.trim().to_owned())
}

fn git() -> Command {
    process::command("git")
}
