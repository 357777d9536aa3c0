//! What a step of the check is. `steps.rs` lists them.

use super::inputs::Input;
use crate::failure::Failure;
use crate::form::Form;
use crate::job::Job;
use crate::suites;
use crate::tally::Tally;

/// One thing that CI runs; `cargo xtask check NAME` runs it alone.
pub struct Step {
    pub name: &'static str,
    pub purpose: &'static str,
    pub long: Long,
    /// What the step searches with `--soak`, as a phrase for the list.
    pub soak: Option<&'static str>,
    pub schedule: Schedule,
    /// What the outcome depends on. `inputs.rs` adds what all steps or all suites read.
    pub reads: &'static [Input],
    /// True if the long form keeps the server with debug assertions, instead of the release build.
    pub needs_assertions: bool,
    task: Task,
}

/// How much of a step is run.
#[derive(Clone)]
pub struct Scope {
    pub form: Form,
    /// With `--changed`: the crates whose tests, and whose dependents' tests, are run. `None` runs all.
    pub changed_crates: Option<Vec<String>>,
}

#[derive(Clone, Copy)]
enum Task {
    Single(fn(&Scope) -> Result<Tally, Failure>),
    Jobs(fn(&Scope) -> Result<Vec<Job>, Failure>),
    /// The folder `tests/NAME`.
    Suite,
}

/// How a step of the long form differs from that of the short one.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Long {
    /// Not at all.
    Same,
    /// It does more: a phrase for the list.
    More(&'static str),
    /// Only the long form has this step.
    Only,
    /// Only `--soak` has this step.
    Neither,
}

/// How a step shares the machine with its neighbours in the list.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Schedule {
    Alone,
    /// The step's jobs mostly wait, and have ports and folders of their own.
    Pool,
    /// The step only computes. It gets the processor time that the pool leaves.
    Background,
}

impl Step {
    /// A step that runs alone and cannot be divided.
    pub const fn single(name: &'static str, purpose: &'static str, task: fn(&Scope) -> Result<Tally, Failure>) -> Step {
        let (schedule, task) = (Schedule::Alone, Task::Single(task));
        let reads = &[Input::Everything];
        Step { name, purpose, long: Long::Same, soak: None, schedule, reads, needs_assertions: false, task }
    }

    /// A step whose jobs test the server in the pool.
    pub const fn pooled(
        name: &'static str,
        purpose: &'static str,
        jobs: fn(&Scope) -> Result<Vec<Job>, Failure>,
    ) -> Step {
        Step { task: Task::Jobs(jobs), ..Step::suite(name, purpose) }
    }

    /// A step that runs the folder `tests/NAME` in the pool.
    pub const fn suite(name: &'static str, purpose: &'static str) -> Step {
        let (schedule, task, reads) = (Schedule::Pool, Task::Suite, &[Input::SERVER]);
        Step { name, purpose, long: Long::Same, soak: None, schedule, reads, needs_assertions: false, task }
    }

    pub const fn long(self, long: Long) -> Step {
        Step { long, ..self }
    }

    pub const fn soak(self, search: &'static str) -> Step {
        Step { soak: Some(search), ..self }
    }

    pub const fn schedule(self, schedule: Schedule) -> Step {
        Step { schedule, ..self }
    }

    pub const fn reads(self, reads: &'static [Input]) -> Step {
        Step { reads, ..self }
    }

    pub const fn with_assertions(self) -> Step {
        Step { needs_assertions: true, ..self }
    }

    pub fn is_in(&self, form: Form) -> bool {
        match form {
            Form::Short => matches!(self.long, Long::Same | Long::More(_)),
            Form::Long => self.long != Long::Neither,
            Form::Soak => self.soak.is_some(),
        }
    }

    /// Whether the step runs the programs of the step `build`.
    pub fn needs_programs(&self) -> bool {
        self.reads.iter().any(|input| matches!(input, Input::Program(_)))
    }

    pub fn runs_server(&self) -> bool {
        self.reads.contains(&Input::SERVER)
    }

    /// Installs the step's tools, and divides it.
    pub fn jobs(&self, scope: &Scope) -> Result<Vec<Job>, Failure> {
        match self.task {
            Task::Single(task) => {
                let scope = scope.clone();
                Ok(vec![Job::new("", move || task(&scope))])
            }
            Task::Jobs(jobs) => jobs(scope),
            Task::Suite => suites::jobs(self.name, scope.form, self.needs_assertions),
        }
    }
}
