//! `cargo xtask check`: what CI runs, in a short form for every change and a long one. It never edits a source file.

mod changes;
mod disk_space;
mod inputs;
mod model;
mod options;
mod pool;
mod progress;
mod runner;
mod rust;
mod simulation;
mod step;
mod steps;
mod summary;

use std::sync::Mutex;
use std::time::Instant;

use crate::failure::Failure;
use crate::form::Form;
use crate::kept::Dependencies;
use crate::setup::debian;
use crate::{cargo, programs, workspace};
use changes::Changes;
use inputs::Inputs;
use options::Options;
use progress::Progress;
use runner::Runner;
use step::{Long, Scope};
use steps::{COMPILING, STEPS};

/// Runs all steps of a form, or those that are named.
pub fn run(arguments: &[String]) -> Result<(), Failure> {
    let mut options = Options::parse(arguments)?;
    if options.list {
        list();
        return Ok(());
    }
    let start = Instant::now();
    workspace::build_as(cargo::QUICK_PROFILE);
    programs::use_copies(options.form == Form::Long);
    options.binary.clone().into_iter().for_each(programs::use_server);
    let inputs = Inputs::of_workspace()?;
    let changes = options.changed.as_ref().map(|base| Changes::since(base.as_deref())).transpose()?;
    if let Some(changes) = &changes {
        println!("{changes}");
        options.unaffected = changes.unaffected_steps(&inputs);
    }
    let scope = Scope { form: options.form, changed_crates: changes.and_then(|changes| changes.crates(&inputs)) };
    let progress = Progress::open(&options, inputs)?;
    disk_space::warn_if_scarce();
    debian::cxx()?;
    let dependencies = Dependencies::of(cargo::QUICK_PROFILE);
    dependencies.iter().for_each(Dependencies::restore);

    let earlier = progress.as_ref().filter(|_| options.resume).map(Progress::outcomes).unwrap_or_default();
    let deadline = options.start_within.map(|limit| start + limit);
    let runner =
        Runner { scope, deadline, progress: progress.as_ref(), resumes: options.resume, outcomes: Mutex::default() };
    let steps = options.steps_to_run(&earlier);
    let compiled = steps.iter().rposition(|step| COMPILING.contains(&step.name)).map_or(0, |last| last + 1);
    runner.run(&steps[..compiled]);
    // Before the tests, so that a run which is stopped for its time still shortens the next one.
    if COMPILING.iter().all(|step| runner.verdict(step) == Some(true)) {
        dependencies.iter().for_each(Dependencies::keep);
    }
    runner.run(&steps[compiled..]);
    let outcomes = runner.outcomes.into_inner().expect("no job panics");
    let commit = progress.as_ref().map(Progress::commit);
    summary::print(&options.steps_to_report(), &[earlier, outcomes].concat(), start.elapsed(), commit)
}

#[cfg(test)]
pub fn has_step(name: &str) -> bool {
    steps::named(name).is_some()
}

fn list() {
    println!("{:<14}{:<7}{:<6}{:<6}", "step", "short", "long", "soak");
    for step in STEPS {
        let (short, long, more) = match step.long {
            Long::Same => ("yes", "same", String::new()),
            Long::More(more) => ("yes", "more", format!("; long: {more}")),
            Long::Only => ("no", "yes", String::new()),
            Long::Neither => ("no", "no", String::new()),
        };
        let (soak, search) = step.soak.map_or(("no", String::new()), |search| ("yes", format!("; soak: {search}")));
        println!("{:<14}{short:<7}{long:<6}{soak:<6}{}{more}{search}", step.name, step.purpose);
    }
}
