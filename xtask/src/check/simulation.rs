//! The simulator's steps. The short and the long form always use the same seeds, so a run that fails does so again.

use std::time::{SystemTime, UNIX_EPOCH};

use crate::failure::{Failure, While};
use crate::form::Form;
use crate::job::Job;
use crate::tally::Tally;
use crate::{cargo, process, sim, workspace};

/// The simulator's arguments, one run each.
const SHORT: &[&str] = &[
    "--seeds 30",
    "--placement --seeds 15",
    "--sql --seeds 4",
    "--shards --regions 3 --nodes-per-region 1 --seeds 4",
    "--homes --seeds 20",
];

/// A scenario's arguments, with its number of seeds in the long form and in the soak.
const SCENARIOS: &[(&str, u32, u32)] = &[
    ("--from 1", 70, 200),
    ("--placement", 30, 60),
    ("--homes --from 401", 50, 250),
    ("--slices", 20, 60),
    ("--placement --slices", 10, 20),
    ("--failover --slices", 10, 20),
    ("--transactions --slices", 10, 20),
    ("--sql --slices", 10, 20),
    ("--sql", 15, 40),
    ("--shards", 10, 30),
    ("--shards --slices --regions 3", 4, 10),
    ("--quotas", 60, 100),
    ("--regions 20 --nodes-per-region 1", 1, 1),
];

/// The folder of the simulator's Rust tests.
pub(super) const TESTS: &str = "crates/lc-sim/tests/it";

pub(super) fn jobs(form: Form) -> Result<Vec<Job>, Failure> {
    let days = SystemTime::now().duration_since(UNIX_EPOCH).during("read the clock")?.as_secs() / 86_400;
    let new = ["--seeds 100", "--placement --seeds 30"].map(|run| format!("{run} --from {}", days * 1000));
    let runs: Vec<String> = match form {
        Form::Short => SHORT.iter().map(ToString::to_string).collect(),
        Form::Long => SCENARIOS.iter().map(|(run, seeds, _)| format!("{run} --seeds {seeds}")).collect(),
        Form::Soak => SCENARIOS.iter().map(|(run, _, seeds)| format!("{run} --seeds {seeds}")).chain(new).collect(),
    };
    Ok(runs.into_iter().map(|run| Job::new(run.clone(), move || simulate(&run))).collect())
}

/// The step `sim-tests`: a job for each file that has a module `long_form`. These tests only compute.
pub(super) fn test_jobs() -> Result<Vec<Job>, Failure> {
    let (program, mut jobs) = (test_program()?, Vec::new());
    for file in workspace::files_under(&[TESTS], "rs") {
        let text = std::fs::read_to_string(&file).during(format!("read {}", workspace::shown(&file)))?;
        if let Some(module) = file.file_stem().filter(|_| text.contains("mod long_form")) {
            let mut command = process::command(&program);
            command.arg(format!("{}::long_form::", module.display()));
            jobs.push(Job::of_command(format!("{}.rs", module.display()), command));
        }
    }
    Ok(jobs)
}

fn test_program() -> Result<String, Failure> {
    let messages = process::output(cargo::in_workspace("build").args(["--tests", "--message-format=json"]))?;
    let main = workspace::root().join(TESTS).join("main.rs");
    let messages = messages.lines().flat_map(serde_json::from_str::<serde_json::Value>);
    let mut own = messages.filter(|message| message["target"]["src_path"].as_str() == main.to_str());
    let program = own.find_map(|message| message["executable"].as_str().map(str::to_owned));
    program.ok_or_else(|| Failure::new("cargo built no program for the simulator's tests"))
}

/// One verdict for all seeds; each that failed counts, and prints its seed.
fn simulate(arguments: &str) -> Result<Tally, Failure> {
    let (status, lines) = process::run_remembering(sim::simulator().args(arguments.split(' ')))?;
    let failed = lines.iter().rev().find_map(|line| line.strip_prefix("failed ")?.trim().parse::<u64>().ok());
    let Some(failed) = failed else {
        return Err(Failure::new(format!(
            "the simulator exited with {status} without reporting how many seeds failed"
        )));
    };
    if failed == 0 {
        process::succeeded(status, "the simulator")?;
    }
    Ok(Tally { passed: u64::from(failed == 0), failed, skipped: 0, ..Tally::default() })
}
