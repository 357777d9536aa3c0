//! The step `cluster`: the pytest files in `tests/cluster`, each in a process of its own.

use std::path::{Path, PathBuf};
use std::time::Instant;

use super::pool;
use crate::failure::{Failure, While};
use crate::form::Form;
use crate::setup::{debian, python};
use crate::tally::Tally;
use crate::{process, workspace};

/// Runs all files, a few at a time. The short form leaves out the tests that are marked `long`.
pub(super) fn check(form: Form) -> Result<Tally, Failure> {
    let python = python::environment()?;
    debian::redis()?;
    if form != Form::Short {
        debian::alertmanager()?;
    }
    let tallies = pool::map(&files()?, FILES_AT_ONCE, |file| {
        process::label_lines("cluster");
        run_file(&python, file, form).unwrap_or_else(|failure| Tally {
            failures: vec![format!("FAILED {}: {failure}", workspace::shown(file))],
            ..Tally::failure()
        })
    });
    Ok(tallies.iter().fold(Tally::default(), |sum, tally| sum.and(tally)))
}

fn files() -> Result<Vec<PathBuf>, Failure> {
    let entries = std::fs::read_dir(workspace::root().join("tests/cluster")).during("list tests/cluster")?;
    let is_test = |name: &str| name.starts_with("test_") && name.ends_with(".py");
    let tests = entries.flatten().filter(|entry| entry.file_name().to_str().is_some_and(is_test));
    let mut files: Vec<PathBuf> = tests.map(|entry| entry.path()).collect();
    // The largest files first: they tend to take longest.
    files.sort_by_key(|file| (std::cmp::Reverse(file.metadata().map_or(0, |data| data.len())), file.clone()));
    Ok(files)
}

fn run_file(python: &Path, file: &Path, form: Form) -> Result<Tally, Failure> {
    let data = workspace::target().join("worlds/cluster-check");
    std::fs::create_dir_all(&data).during(format!("make {}", workspace::shown(&data)))?;
    let mut command = process::command(python);
    command.env("LIGHTCONE", workspace::program("lightcone"));
    command.args(["-u", "-m", "pytest", "-q", "--tb=short", "--color=no", "-rfE", "--basetemp"]);
    command.arg(data.join(file.file_stem().unwrap_or_default())).arg(file);
    if form == Form::Short {
        command.args(["-m", "not long"]);
    }
    let start = Instant::now();
    let (status, lines) = process::run_remembering(&mut command)?;
    println!("cluster   | {} took {:.0} s", workspace::shown(file), start.elapsed().as_secs_f64());
    let tally = Tally::read(&lines);
    if tally.failed == 0 && status.code() != Some(NO_TESTS_SELECTED) {
        process::succeeded(status, "pytest")?;
    }
    Ok(tally)
}

/// Each file runs one cluster at a time, which mostly waits. More would let leases expire on two cores.
const FILES_AT_ONCE: usize = 3;
/// The exit code of pytest for a file whose tests all belong to the long form.
const NO_TESTS_SELECTED: i32 = 5;
