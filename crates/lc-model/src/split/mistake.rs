//! Ways to omit or weaken one rule of a split.

use clap::ValueEnum;

use crate::explorer::Seen;
use crate::protocol::Weakening;

/// A mistake. Its description names the rule of README.md that it breaks.
#[derive(Clone, Copy, PartialEq, Eq, Debug, ValueEnum)]
#[value(rename_all = "verbatim")]
pub enum Mistake {
    /// S1: a node that restarts accepts writes again
    RestartForgetsPause,
    /// S1: a node that hears no outcome accepts writes again
    ResumeOnTimeout,
    /// S3: a node confirms before all nodes have stopped
    ConfirmBeforeAllStopped,
    /// S3: a node confirms without the entries of the cut
    ConfirmWithoutEntries,
    /// S3: a node confirms entries that are not durable
    ConfirmBeforeSync,
    /// S4: a paused node accepts entries beyond the cut, and passes them on
    EntriesBeyondCut,
    /// S5: the confirmations of a majority commit the split
    MajorityConfirms,
    /// S5: a report of an earlier attempt counts
    StaleReportCounts,
    /// S6: a committed split can be called off
    CallOffAfterCommit,
    /// S7: only the old Raft group tells the outcome
    NoNotice,
}

impl Weakening for Mistake {
    fn parameters(self) -> &'static str {
        match self {
            Self::RestartForgetsPause => "writes=0",
            Self::ResumeOnTimeout | Self::CallOffAfterCommit => "writes=0 restarts=0",
            Self::StaleReportCounts => "writes=0 attempts=2 restarts=0",
            _ => "writes=1 restarts=0",
        }
    }

    fn explore(words: &[&str], mistake: Option<Mistake>) -> Result<Seen, String> {
        super::search(words, mistake)
    }
}
