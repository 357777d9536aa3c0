//! Ways to omit or weaken one rule of SQL transactions.

use clap::ValueEnum;

use crate::explorer::Seen;
use crate::protocol::Weakening;

/// A mistake. Its description names the rule of docs/internals/sql-regions.md or sql-storage.md that it breaks.
#[derive(Clone, Copy, PartialEq, Eq, Debug, ValueEnum)]
#[value(rename_all = "verbatim")]
pub enum Mistake {
    /// commit 1: the coordinator reads without catching up
    NoCatchUp,
    /// commit 2: the attempt's id is not locked
    AttemptNotLocked,
    /// commit 3: a participant answers before its record is committed
    PrepareNotCommitted,
    /// commit 3: a participant prepares locks that an earlier term granted
    PrepareInLaterTerm,
    /// commit 3: a new primary does not take the prepared locks
    PreparedLocksForgotten,
    /// commit 3: prepared locks end with the coordinator's link
    PreparedLocksEndWithLink,
    /// commit 4: each partition keeps or discards its part of the entry
    NoAnchor,
    /// commit 4: the entry is written in a later term of the anchor
    WriteInLaterTerm,
    /// commit 5: a participant releases before it has the entry
    ReleaseBeforeApply,
    /// commit 5: a coordinator that does not know its entry's fate releases the locks
    UnknownOutcomeAborts,
    /// commit 5: the client does not wait for the participant
    ReplyBeforeRelease,
    /// commit 5: the client does not wait until the record's removal is committed
    ReplyBeforeRemovalCommits,
    /// commit 6: no participant asks about an old record
    NoRecovery,
    /// commit 6: a replaced primary of the anchor answers
    RecoveryWithoutLease,
    /// commit 6: the participant releases without catching up
    RecoveryWithoutCatchUp,
    /// commit 7: a read under a lock skips an entry that is not known to be committed
    LockedReadSkipsAnchored,
    /// commit 7: a strong snapshot does so
    SnapshotSkipsAnchored,

    /// validation: a writer does not check its reads
    ReadsNotChecked,
    /// validation: a writer locks only the partitions that it writes
    ReadPartitionsNotLocked,
    /// validation: a writer within one partition takes no lock
    LocalWriterNotLocked,
    /// validation: a snapshot of several partitions takes no locks
    SnapshotNotLocked,
    /// validation: a snapshot does not confirm that its locks have lasted
    SnapshotNotConfirmed,
    /// validation: a writer does not prepare these locks
    ValidationNotPrepared,
    /// validation: partitions are locked in any order
    AnyLockOrder,
    /// validation: a writer within the global partition shares the lock with its readers
    GlobalWriterShares,

    /// hot rows: locks are passed on before the entry is applied
    PassBeforeApply,
    /// hot rows: the next holder writes in a later term
    HolderSurvivesFailover,
    /// hot rows: no lock carries an entry's number
    NumberNotCarried,
    /// hot rows: only exclusive locks carry it
    SharedLockCarriesNothing,
    /// hot rows: only the first of the next holders gets the number
    NumberCarriedOnce,
    /// hot rows: a result without a write does not wait for the commit
    ResultBeforeCommit,
    /// hot rows: a stricter holder does not wait
    StrictHolderDoesNotWait,
    /// hot rows: a holder that uses another partition does not wait
    SpanningHolderDoesNotWait,
    /// hot rows: a holder reads past an uncommitted entry with an anchor
    AnchoredEntryPassed,

    /// parents: `FOR UPDATE` locks a row only in its own partition
    ParentLockedOnlyAtHome,
    /// parents: a new child does not lock its parent
    ChildLocksNoParent,
    /// parents: the lock in a child's partition is not prepared
    ParentLockNotPrepared,

    /// deadlocks: nobody searches across primaries
    NoDeadlockSearch,
    /// deadlocks: a search asks each primary only once
    OneLook,
    /// deadlocks: the second look accepts another wait of the same session
    WaitIdsNotCompared,
    /// deadlocks: each primary ends its wait, even if that is not the latest
    EveryWaiterAborts,

    /// backdating: a writer moves before a transaction that has read its rows without its changes
    BackdatedPastReaders,
    /// backdating: a reader commits although it has missed a writer that precedes it
    ReaderMissesBackdated,
    /// backdating: a writer that is backdated itself does so
    BackdatedMissesBackdated,

    /// overlays: a later commit does not fold the blocks of its keys first
    WriterSkipsFold,
    /// overlays: two sessions fold one block at once
    FoldNotLocked,
    /// overlays: a fold keeps no before-images
    FoldWithoutImages,
    /// overlays: only reads of rows look into the overlay, and not those of an index
    IndexWithoutOverlay,
    /// overlays: a read looks into the map first
    MapReadBeforeOverlay,
    /// overlays: the overlay ends before its last fold
    OverlayEndsEarly,
    /// overlays: the blocks of a committed overlay count as abandoned
    CommittedBlocksRemoved,
    /// overlays: a new primary does not continue the fold
    FoldNotContinued,
}

impl Weakening for Mistake {
    fn parameters(self) -> &'static str {
        match self {
            Self::ReadsNotChecked
            | Self::ReadPartitionsNotLocked
            | Self::ValidationNotPrepared
            | Self::AnyLockOrder => "part=validation requests=aB,Ab",
            Self::LocalWriterNotLocked | Self::SnapshotNotLocked | Self::SnapshotNotConfirmed => {
                "part=validation requests=A,B,ab,ab"
            }
            Self::GlobalWriterShares => "part=validation requests=Ab,B,b,a global=true",
            Self::PassBeforeApply
            | Self::HolderSurvivesFailover
            | Self::NumberNotCarried
            | Self::SharedLockCarriesNothing
            | Self::NumberCarriedOnce
            | Self::ResultBeforeCommit
            | Self::StrictHolderDoesNotWait
            | Self::SpanningHolderDoesNotWait
            | Self::AnchoredEntryPassed => "part=hot-rows",
            Self::ParentLockedOnlyAtHome | Self::ChildLocksNoParent | Self::ParentLockNotPrepared => "part=parents",
            Self::NoDeadlockSearch | Self::OneLook | Self::WaitIdsNotCompared | Self::EveryWaiterAborts => {
                "part=deadlocks faults=4"
            }
            Self::BackdatedPastReaders | Self::ReaderMissesBackdated | Self::BackdatedMissesBackdated => {
                "part=backdating"
            }
            Self::WriterSkipsFold
            | Self::FoldNotLocked
            | Self::FoldWithoutImages
            | Self::IndexWithoutOverlay
            | Self::MapReadBeforeOverlay
            | Self::OverlayEndsEarly
            | Self::CommittedBlocksRemoved
            | Self::FoldNotContinued => "part=overlays",
            _ => "part=commit",
        }
    }

    fn explore(words: &[&str], mistake: Option<Mistake>) -> Result<Seen, String> {
        super::search(words, mistake)
    }
}
