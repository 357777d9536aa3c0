//! `cargo xtask check`: what CI runs, in a short form for every change and a long one. It never edits a source file.

mod cluster;
mod disk_space;
mod inputs;
mod model;
mod options;
mod pool;
mod progress;
mod steps;
mod summary;

use std::time::Instant;

use crate::failure::{Failure, While};
use crate::form::Form;
use crate::kept::Dependencies;
use crate::setup::debian;
use crate::tally::Tally;
use crate::{cargo, process, workspace};
use options::Options;
use progress::Progress;
use steps::{BUILD, COMPILING, Long, STEPS, Schedule, Step};
use summary::Outcome;

/// Runs all steps of a form, or those that are named. A failed step does not stop the run, unless it is the build.
pub fn run(arguments: &[String]) -> Result<(), Failure> {
    let options = Options::parse(arguments)?;
    if options.list {
        list();
        return Ok(());
    }
    // Tests and programs are built the same way, so that what both use is built once.
    workspace::build_as(cargo::CHECK_PROFILE);
    options.binary.clone().into_iter().for_each(workspace::use_server);
    let progress = if options.binary.is_some() { None } else { Progress::open(&options)? };
    disk_space::warn_if_scarce();
    debian::cxx()?;
    let dependencies = Dependencies::of(cargo::CHECK_PROFILE);
    dependencies.iter().for_each(Dependencies::restore);

    let earlier = progress.as_ref().filter(|_| options.resume).map(Progress::outcomes).unwrap_or_default();
    let run = Run { options: &options, progress, start: Instant::now() };
    let outcomes = run.steps(&options.steps_to_run(&earlier));
    if COMPILING.iter().all(|step| outcomes.iter().any(|outcome| outcome.step == *step && outcome.passed())) {
        dependencies.iter().for_each(Dependencies::keep);
    }
    let commit = run.progress.as_ref().map(Progress::commit);
    summary::print(&options.steps_to_report(), &[earlier, outcomes].concat(), run.start.elapsed(), commit)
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

/// One invocation of the check.
struct Run<'a> {
    options: &'a Options,
    progress: Option<Progress>,
    start: Instant,
}

impl Run<'_> {
    /// Returns the outcomes of the steps that were started.
    fn steps(&self, steps: &[&'static Step]) -> Vec<Outcome> {
        let mut outcomes: Vec<Outcome> = Vec::new();
        for group in steps.chunk_by(|step, next| step.schedule != Schedule::Alone && next.schedule != Schedule::Alone) {
            match group {
                [step] => outcomes.extend(self.step(step)),
                _ => outcomes.extend(self.in_parallel(group)),
            }
            if outcomes.last().is_some_and(|outcome| outcome.step == BUILD && !outcome.passed()) {
                break;
            }
        }
        outcomes
    }

    /// Each line of output begins with the name of its step.
    fn in_parallel(&self, group: &[&'static Step]) -> Vec<Outcome> {
        let (computing, waiting): (Vec<&Step>, Vec<&Step>) =
            group.iter().partition(|step| step.schedule == Schedule::Background);
        let labelled = |step: &&'static Step| {
            process::label_lines(step.name);
            self.step(step)
        };
        let suites_at_once = if self.options.form == Form::Short { 3 } else { 2 };
        std::thread::scope(|scope| {
            let background = scope.spawn(|| {
                lower_priority().unwrap_or_else(|failure| println!("warning: {failure}"));
                computing.iter().map(labelled).collect::<Vec<_>>()
            });
            let outcomes = pool::map(&waiting, suites_at_once, labelled);
            outcomes.into_iter().chain(background.join().expect("a step returns its failures")).flatten().collect()
        })
    }

    /// `None` if the time for starting steps is over.
    fn step(&self, step: &'static Step) -> Option<Outcome> {
        if self.options.start_within.is_some_and(|limit| self.start.elapsed() > limit) {
            return None;
        }
        println!("\n=== {}: {}", step.name, step.purpose);
        let start = Instant::now();
        let tally = step.run(self.options.form).unwrap_or_else(|failure| {
            println!("{failure}");
            Tally { failures: vec![failure.to_string()], ..Tally::failure() }
        });
        let outcome = Outcome { step: step.name, took: start.elapsed(), tally };
        // A run that is stopped half-way never gets to the table.
        println!("{} {} in {:.0} s", step.name, outcome.verdict(), outcome.took.as_secs_f64());
        self.progress.iter().for_each(|progress| progress.record(&outcome));
        Some(outcome)
    }
}

/// Gives this thread the lowest priority. On Linux each thread has its own, and the processes that it starts inherit it.
fn lower_priority() -> Result<(), Failure> {
    let thread = std::fs::read_link("/proc/thread-self").during("find this thread's id")?;
    let id = thread.file_name().unwrap_or_default();
    process::output(process::command("renice").args(["-n", "19", "-p"]).arg(id)).map(drop)
}
