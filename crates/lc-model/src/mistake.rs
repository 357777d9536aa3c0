//! Rules that are left out or weakened on purpose, one at a time, to see whether the model notices.

use clap::ValueEnum;

/// A mistake. Its description names the rule or the section of the design that it breaks; README.md has the rules.
#[derive(Clone, Copy, PartialEq, Eq, Debug, ValueEnum)]
#[value(rename_all = "verbatim")]
pub enum Mistake {
    /// R2: the lease counts from the answer's time
    LeaseFromAnswer,
    /// R3: promises are forgotten at a start
    PromiseForgotten,
    /// R6: a stranded tail is reported as `last`
    TailReported,
    /// R8: an unfence overtakes its fence, fences are not counted
    UnfenceOvertakes,
    /// R2: answers name no epoch
    LeaseWithoutEpoch,
    /// R4: a fence is forgotten at a start
    FenceForgotten,
    /// R4: a fenced region takes more entries
    FencedTakesMore,
    /// R4: a fenced region still takes entries of older epochs
    FencedTakesOlder,
    /// R7: a number counts as held although it belongs to another epoch
    AcksOfOtherEpochs,
    /// R5: a majority of fences is enough for every `ack`
    MajorityIsEnough,
    /// R5: the successor is not the most advanced region
    AnySuccessor,
    /// R6: a rewind sets nothing aside
    RewindWithoutCopy,
    /// R6: a rewind leaves the tail in the rows
    TailKept,
    /// Request ids: they are known only where they were executed
    MarksNotReplicated,
    /// Request ids: those of stranded entries count
    StrandedMarksCount,
    /// R3: a promise is as short as a lease, and clocks differ
    NoMargin,
    /// R8: fences are not counted, and one arrives twice
    FencesNotCounted,
    /// R9: a planned switch-over leaves earlier fences in force
    MoveKeepsFences,
    /// R9: during a planned switch-over only the old epoch is fenced
    MoveFencesOneEpoch,
    /// R9: during a planned switch-over only the old home's promise is awaited
    MoveWaitsForOne,
    /// R9: a take-over during a planned switch-over skips no epoch
    MoveSkipsNoEpoch,
    /// R1: a home commits writes although it fenced the epoch itself
    OwnFenceIgnored,
    /// R6: a later, lower end leaves the earlier ends as they were
    EndsNotLowered,
    /// Request ids: a repeated request is answered without waiting for `ack`
    RetryAnsweredAtOnce,
    /// Strong reads: no lease is checked
    ReadWithoutLease,
    /// Strong reads: the lease may be one of a later epoch
    ReadAcrossEpochs,
    /// Strong reads: the lease is checked first and the rows are read later
    LeaseBeforeRows,
    /// Strong reads: the reply does not wait for `ack`
    ReadNotHeld,
    /// R8: a fence on disk does not say its round, and old news reopens the region
    RoundForgotten,
    /// R8: a region reopens before the catalogue has committed it
    ReopensAtOnce,
    /// R8: an unfence counts although another epoch or round has begun
    UnfenceLate,
    /// R1: a region commits in an epoch below that of its last entry
    BehindItsRows,
    /// R8: an unfence does not wait for its fence; fences are counted
    UnfenceEarly,
    /// R9: promises to both homes must run out, even if one of them has fenced
    MoveWaitsForBoth,
    /// R3: a home that hears no region is answered
    DeafAnswered,
    /// R8: no fence is ever taken back
    NoUnfence,
}

impl Mistake {
    /// Whether the rules keep their promises all the same. The model then has to find nothing.
    pub fn is_harmless(self) -> bool {
        matches!(self, Self::LeaseBeforeRows | Self::UnfenceLate | Self::UnfenceEarly)
    }

    /// The smallest world in which the mistake shows, in words of the command line.
    pub fn world(self) -> &'static str {
        match self {
            Self::LeaseFromAnswer
            | Self::LeaseWithoutEpoch
            | Self::FencedTakesMore
            | Self::AcksOfOtherEpochs
            | Self::AnySuccessor
            | Self::RewindWithoutCopy
            | Self::TailKept => "",
            Self::PromiseForgotten | Self::FenceForgotten => "restarts=1",
            Self::TailReported | Self::StrandedMarksCount => "epochs=3",
            Self::UnfenceOvertakes | Self::FencesNotCounted | Self::ReopensAtOnce | Self::UnfenceEarly => "unfences=1",
            Self::FencedTakesOlder | Self::EndsNotLowered | Self::RetryAnsweredAtOnce => "epochs=3 abdications=1",
            Self::MajorityIsEnough => "regions=5",
            Self::MarksNotReplicated => "writes=2",
            Self::NoMargin => "slow=1",
            Self::MoveKeepsFences | Self::MoveFencesOneEpoch | Self::MoveWaitsForOne => "moves=1 epochs=3",
            Self::MoveSkipsNoEpoch => "moves=1 epochs=3 unfences=1 manual=1 writes=0",
            Self::OwnFenceIgnored => "abdications=1",
            Self::ReadWithoutLease | Self::LeaseBeforeRows | Self::ReadNotHeld => "reads=1",
            Self::ReadAcrossEpochs => "reads=1 epochs=3",
            Self::RoundForgotten => "unfences=1 restarts=1",
            Self::UnfenceLate => "unfences=1 epochs=3",
            Self::BehindItsRows => "epochs=3 restarts=1 manual=1",
            Self::MoveWaitsForBoth => "moves=1 heal=1 epochs=3",
            Self::DeafAnswered | Self::NoUnfence => "heal=1",
        }
    }
}
