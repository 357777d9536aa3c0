//! Ways to omit or weaken one rule of the lock protocol.

use clap::ValueEnum;

use crate::explorer::Seen;
use crate::protocol::Weakening;

/// A mistake. Its description names the rule of README.md that it breaks.
#[derive(Clone, Copy, PartialEq, Eq, Debug, ValueEnum)]
#[value(rename_all = "verbatim")]
pub enum Mistake {
    /// T1: a write is answered before it is committed
    WriteAnsweredEarly,
    /// T1: a reply shows a write that is not committed
    ReadAnsweredEarly,
    /// T2: a lock is granted before its entry is committed
    GrantBeforeCommit,
    /// T2: a new primary ignores the locks of its predecessor
    InheritedLockIgnored,
    /// T3: the grant of an earlier attempt counts
    EarlierGrantCounts,
    /// T3: the coordinator executes before it has applied the lock entry
    LockRowNotAwaited,
    /// T3: the coordinator executes with an older catalogue than the participant had
    GrantVersionIgnored,
    /// T3: the coordinator executes without its lease
    CoordinatorWithoutLease,
    /// T3: an attempt survives a failover and a failback of its coordinator
    TermIgnored,
    /// T3: the coordinator ignores another attempt's lock on its anchor key
    AnchorLockIgnored,
    /// T4: a failover discards only the ops on the failed primary's table
    DiscardedByTable,
    /// T5: the coordinator releases the lock before its entry is committed
    ReleaseBeforeCommit,
    /// T5: the participant unlocks as soon as it has the commit entry
    UnlockBeforeCommit,
    /// T5: the participant unlocks before it has applied the commit entry
    CommitEntryNotAwaited,
    /// T5: the participant unlocks with an older catalogue than the coordinator had
    ReleaseVersionIgnored,
    /// T5: the release of an earlier attempt counts
    EarlierReleaseCounts,
    /// T6: a lock is released after some time, although its attempt is running
    LockExpires,
    /// T6: participants do not ask about old locks
    OrphanKept,
    /// T6: the coordinator releases an orphan before its last entry is committed
    OrphanReleasedBeforeCommit,
    /// T6: the coordinator waits for its last entry although that is discarded
    DiscardedEntryAwaited,
    /// T6: a participant never unlocks without the coordinator
    CoordinatorAwaited,
    /// T6: a participant unlocks by a catalogue that is older than the attempt
    OlderCatalogueTrusted,
    /// T6: a participant unlocks before it has applied the anchor table's floor
    FloorNotAwaited,
    /// T6: a participant unlocks while the anchor table is moving
    UnlockDuringMove,
    /// T7: a write ignores a lock
    WriteIgnoresLock,
    /// T7: a strong read ignores an exclusive lock
    ReadIgnoresLock,
    /// T7: a write ignores a shared lock
    SharedLockIgnored,
    /// T7: no attempt gives way to an older one
    AlwaysWaits,
}

impl Weakening for Mistake {
    fn parameters(self) -> &'static str {
        match self {
            Self::WriteAnsweredEarly => "requests=X",
            Self::ReadAnsweredEarly => "requests=X,x",
            Self::CoordinatorWithoutLease => "requests=xy,X,Y",
            Self::EarlierGrantCounts | Self::EarlierReleaseCounts => "requests=XY,y failovers=0 attempts=2 timeouts=1",
            Self::LockRowNotAwaited | Self::WriteIgnoresLock => "requests=XY,Y failovers=0",
            Self::CommitEntryNotAwaited | Self::LockExpires | Self::ReadIgnoresLock => "requests=XY,y failovers=0",
            Self::AnchorLockIgnored | Self::AlwaysWaits => "requests=XY,YX failovers=0",
            Self::SharedLockIgnored => "requests=Xy,Yx failovers=0",
            Self::GrantVersionIgnored => "requests=XY,Y",
            Self::TermIgnored | Self::ReleaseVersionIgnored => "requests=XY,y failovers=2",
            Self::OrphanKept => "requests=XY failovers=0 timeouts=1",
            Self::OrphanReleasedBeforeCommit => "requests=XY,y timeouts=1",
            Self::DiscardedEntryAwaited => "requests=XY failovers=2",
            Self::UnlockDuringMove => "requests=XY,y failovers=0 moves=1",
            Self::GrantBeforeCommit
            | Self::InheritedLockIgnored
            | Self::DiscardedByTable
            | Self::ReleaseBeforeCommit
            | Self::UnlockBeforeCommit
            | Self::CoordinatorAwaited
            | Self::OlderCatalogueTrusted
            | Self::FloorNotAwaited => "requests=XY,y",
        }
    }

    fn explore(words: &[&str], mistake: Option<Mistake>) -> Result<Seen, String> {
        super::search(words, mistake)
    }
}
