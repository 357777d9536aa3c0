//! Chooses the commands of a connection that are traced: those that the caller traces, and a sample of other reads.

use super::{Outcome, TraceParent};
use crate::Error;

/// A finished command that gets a span.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct TracedCommand {
    /// The command's name.
    pub name: &'static str,
    /// The table prefix of its first key; `None` if it has no key.
    pub prefix: Option<Box<[u8]>>,
    /// How it ended.
    pub outcome: Outcome,
    /// The code of its error.
    pub error: Option<String>,
    /// The caller's span; `None` for a sampled read.
    pub parent: Option<TraceParent>,
}

/// The tracing state of one connection.
#[derive(Debug)]
pub(super) struct Sampler {
    one_in: u64,
    /// Reads to skip before the next sampled one.
    countdown: u64,
    /// The caller's span for the current command.
    pub parent: Option<TraceParent>,
    /// The traced commands of the current batch.
    pub traced: Vec<TracedCommand>,
    /// The number of all commands of the current batch.
    pub commands: usize,
}

impl Sampler {
    /// The first sample is at a random position, so that short connections are sampled too.
    pub(super) fn new(one_in: u64, random: u64) -> Sampler {
        let one_in = one_in.max(1);
        Sampler { one_in, countdown: random % one_in, parent: None, traced: Vec::new(), commands: 0 }
    }

    /// Counts a finished command, and returns whether it is traced. A caller's decision overrides the sampling.
    pub(super) fn chooses(&mut self, parent: Option<TraceParent>, is_read: bool) -> bool {
        self.commands += 1;
        if parent.is_some() || !is_read {
            return parent.is_some_and(|parent| parent.is_sampled);
        }
        let is_due = self.countdown == 0;
        self.countdown = self.countdown.checked_sub(1).unwrap_or(self.one_in - 1);
        is_due
    }
}

impl TracedCommand {
    pub(super) fn fail(&mut self, error: &Error) {
        (self.outcome, self.error) = (Outcome::of_error(error), Some(error.code().to_owned()));
    }
}
