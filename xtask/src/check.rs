//! `cargo xtask check`: what CI runs, the same here and there, in a short form for every change and a long one. It never edits a source file.

mod cluster;
mod model;
mod pool;
mod room;
mod steps;

use std::time::{Duration, Instant};

use crate::failure::Failure;
use crate::form::Form;
use crate::kept::Dependencies;
use crate::setup::debian;
use crate::tally::Tally;
use crate::{process, workspace};
use steps::{Long, STEPS, Step};

/// In Cargo.toml, which says why.
const PROFILE: &str = "ci";
/// The most steps that run at the same time.
const STEPS_AT_ONCE: usize = 3;

/// One line of the table at the end.
struct Row {
    name: &'static str,
    took: Duration,
    /// Whether other steps ran at the same time.
    is_parallel: bool,
    result: Result<Tally, Failure>,
}

/// Runs all steps of a form, or those that are named. Every step runs even if one before it failed, so that one run shows all there is to mend.
pub fn run(arguments: &[String]) -> Result<(), Failure> {
    let (options, names): (Vec<&String>, Vec<&String>) = arguments.iter().partition(|word| word.starts_with('-'));
    if let Some(unknown) = options.iter().find(|option| !["--long", "--list"].contains(&option.as_str())) {
        return Err(Failure::new(format!("unknown option {unknown}; the options are --long and --list")));
    }
    if let Some(unknown) = names.iter().find(|name| !STEPS.iter().any(|step| step.name == **name)) {
        return Err(Failure::new(format!("unknown step {unknown}; `cargo xtask check --list` lists the steps")));
    }
    if options.iter().any(|option| *option == "--list") {
        list();
        return Ok(());
    }
    let form = if options.is_empty() { Form::Short } else { Form::Long };
    // Tests and programs are built the same way, so that what both use is built once.
    workspace::build_as(PROFILE);
    room::warn_if_scarce();
    debian::cxx()?;
    let dependencies = Dependencies::of(PROFILE);
    dependencies.iter().for_each(Dependencies::restore);
    let start = Instant::now();
    let chosen: Vec<&Step> = chosen(form, &names).collect();
    let groups = chosen.chunk_by(|step, next| [step, next].iter().all(|step| step.is_parallel(form)));
    let rows: Vec<Row> = groups.flat_map(|group| run_group(group, form)).collect();
    // Only after a run in which every step could do its work has cargo built all that a run needs.
    if names.is_empty() && rows.iter().all(|row| row.result.is_ok()) {
        dependencies.iter().for_each(Dependencies::keep);
    }
    summarize(&rows, start.elapsed())
}

/// A step that is named runs even if the short form leaves it out.
fn chosen<'a>(form: Form, names: &'a [&String]) -> impl Iterator<Item = &'static Step> + 'a {
    STEPS.iter().filter(move |step| match names {
        [] => form == Form::Long || step.long != Long::Only,
        names => names.iter().any(|name| *name == step.name),
    })
}

fn list() {
    println!("{:<14}{:<7}{:<6}", "step", "short", "long");
    for step in STEPS {
        let (short, long, more) = match step.long {
            Long::Same => ("yes", "same", String::new()),
            Long::More(more) => ("yes", "more", format!("; long: {more}")),
            Long::Only => ("no", "yes", String::new()),
        };
        println!("{:<14}{short:<7}{long:<6}{}{more}", step.name, step.purpose);
    }
}

/// Runs several steps in parallel; each line of output then begins with the name of its step.
fn run_group(group: &[&'static Step], form: Form) -> Vec<Row> {
    if let [step] = group {
        return vec![run_step(step, form)];
    }
    let names: Vec<&str> = group.iter().map(|step| step.name).collect();
    println!("\n=== in parallel, {STEPS_AT_ONCE} at a time: {}", names.join(", "));
    pool::map(group, STEPS_AT_ONCE, |step| {
        process::label_lines(step.name);
        Row { is_parallel: true, ..run_step(step, form) }
    })
}

fn run_step(step: &Step, form: Form) -> Row {
    println!("\n=== {}: {}", step.name, step.purpose);
    let start = Instant::now();
    let result = (step.run)(form);
    if let Err(failure) = &result {
        println!("{failure}");
    }
    let took = start.elapsed();
    // Also here: a run that is stopped half-way never gets to the table.
    println!("{} took {:.0} s", step.name, took.as_secs_f64());
    Row { name: step.name, took, is_parallel: false, result }
}

/// Names what failed once more, below the table: what the step printed may be thousands of lines further up.
fn tell_failures(rows: &[Row]) {
    for row in rows {
        match &row.result {
            Err(failure) => println!("\n{}: {failure}", row.name),
            Ok(tally) if !tally.failures.is_empty() => println!("\n{}:\n  {}", row.name, tally.failures.join("\n  ")),
            Ok(_) => {}
        }
    }
}

fn summarize(rows: &[Row], took: Duration) -> Result<(), Failure> {
    println!("\n{:<14} {:>8} {:>8} {:>8} {:>8}", "step", "seconds", "passed", "failed", "skipped");
    let mut total = Tally::default();
    for row in rows {
        // A step that could not even count is one failure.
        let tally = row.result.as_ref().map_or(Tally::failure(), Clone::clone);
        let seconds = row.took.as_secs_f64();
        let name = format!("{}{}", row.name, if row.is_parallel { " *" } else { "" });
        println!("{name:<14} {seconds:>8.1} {:>8} {:>8} {:>8}", tally.passed, tally.failed, tally.skipped);
        total = total.and(&tally);
    }
    if rows.iter().any(|row| row.is_parallel) {
        println!("* ran in parallel");
    }
    tell_failures(rows);
    let minutes = took.as_secs_f64() / 60.0;
    println!("in {minutes:.1} minutes\n\n{} passed, {} failed", total.passed, total.failed);
    if total.failed == 0 { Ok(()) } else { Err(Failure::new(format!("{} failed", total.failed))) }
}
