//! Ways to omit or weaken one rule about which nodes count as copies.

use clap::ValueEnum;

use crate::explorer::Seen;
use crate::protocol::Weakening;

/// A mistake. Its description names the rule of README.md that it breaks.
#[derive(Clone, Copy, PartialEq, Eq, Debug, ValueEnum)]
#[value(rename_all = "verbatim")]
pub enum Mistake {
    /// C1: a primary commits without a silent peer that still counts
    AloneAfterTimeout,
    /// C1: a peer that has skipped a discarded write counts as its copy
    SkippedWriteCounts,
    /// C2: a joining node counts towards a majority
    JoiningIsCopy,
    /// C3: a node that does not count takes over
    UncountedTakesOver,
    /// C3: a node accepts writes of a primary that it has fenced
    FenceAcceptsWrites,
    /// C4: a node counts as soon as it asks to return
    ReturnWithoutConfirmation,
    /// C4: a primary commits without a returning node
    ReturningNotAwaited,
    /// C5: a primary confirms a node that lacks its earlier writes
    ConfirmWithoutWrites,
    /// C5: the confirmation of one primary is enough
    OnePrimaryConfirms,
    /// C6: the confirmation of an earlier return counts
    StaleConfirmationCounts,
    /// C6: a confirmation stays valid when its primary takes over another table
    ConfirmationOutlivesFailover,
}

impl Weakening for Mistake {
    fn parameters(self) -> &'static str {
        match self {
            Self::JoiningIsCopy => "ack=majority absences=0 failovers=0",
            Self::StaleConfirmationCounts => "failovers=0",
            _ => "absences=0",
        }
    }

    fn explore(words: &[&str], mistake: Option<Mistake>) -> Result<Seen, String> {
        super::search(words, mistake)
    }
}
