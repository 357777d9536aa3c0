//! Ways to omit or weaken one rule of transactions across shards.

use clap::ValueEnum;

use crate::explorer::Seen;
use crate::protocol::Weakening;

/// A mistake. Its description names the rule that it breaks.
#[derive(Clone, Copy, PartialEq, Eq, Debug, ValueEnum)]
#[value(rename_all = "verbatim")]
pub enum Mistake {
    /// X1: a lock is granted before its entry is committed
    GrantBeforeCommit,
    /// X2: the coordinator ignores a lock on its own key
    OwnKeyUnchecked,
    /// X2: an attempt continues after its anchor has had another primary
    AttemptOutlivesTerm,
    /// X3: the client is answered before the decision is committed
    ReplyBeforeCommit,
    /// X4: a decision is delivered before it is committed
    DeliverBeforeCommit,
    /// X4: changes apply under any lock of their attempt
    GrantUnchecked,
    /// X4: a release unlocks the key whichever attempt holds it
    ReleaseAnyAttempt,
    /// X5: a running attempt counts as aborted
    QueryIgnoresAttempt,
    /// X5: an attempt with a decision record counts as aborted
    QueryIgnoresRecord,
    /// X5: a participant never asks
    NoQuery,
    /// X6: a record is deleted before the participant's entry is committed
    ForgetBeforeCommit,
    /// X7: a read passes a write lock
    ReadPassesLock,
    /// X8: a restore ignores references to other shards
    RestoreIgnoresReferences,
    /// X8: a restore drops the locks
    RestoreDropsLocks,
    /// X9: a slot moves while it has a lock
    MoveWithLock,
    /// X9: a slot moves while it has a decision record
    MoveWithRecord,
    /// X9: an attempt continues after its anchor's slot has moved
    AttemptOutlivesMove,
}

impl Weakening for Mistake {
    fn parameters(self) -> &'static str {
        match self {
            Self::RestoreIgnoresReferences | Self::RestoreDropsLocks => "attempts=1 failovers=0 moves=0 restores=1",
            Self::MoveWithLock | Self::MoveWithRecord | Self::AttemptOutlivesMove => "attempts=1 failovers=0",
            _ => "attempts=2 failovers=1 moves=0",
        }
    }

    fn explore(words: &[&str], mistake: Option<Mistake>) -> Result<Seen, String> {
        super::search(words, mistake)
    }
}
