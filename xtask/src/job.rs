//! The unit that the check schedules: one test file, one seed, or a whole step that cannot be divided.

use std::process::Command;

use crate::failure::Failure;
use crate::tally::{Tally, counted};

/// Work whose programs and tools are ready, so that running it compiles and installs nothing.
pub struct Job {
    /// Empty if the job is a whole step.
    pub name: String,
    /// True if the job needs the machine for itself.
    pub is_alone: bool,
    pub work: Box<dyn FnOnce() -> Result<Tally, Failure> + Send>,
}

impl Job {
    pub fn new(name: impl Into<String>, work: impl FnOnce() -> Result<Tally, Failure> + Send + 'static) -> Job {
        Job { name: name.into(), is_alone: false, work: Box::new(work) }
    }

    /// Runs a test program, and takes its counts.
    pub fn of_command(name: impl Into<String>, mut command: Command) -> Job {
        Job::new(name, move || counted(&mut command))
    }
}
