//! Ways to omit or weaken one rule of read leases.

use clap::ValueEnum;

use crate::explorer::Seen;
use crate::protocol::Weakening;

/// A mistake. Its description names the rule of README.md that it breaks.
#[derive(Clone, Copy, PartialEq, Eq, Debug, ValueEnum)]
#[value(rename_all = "verbatim")]
pub enum Mistake {
    /// L1: a primary grants read leases without its own lease
    GrantWithoutLease,
    /// L2: a lease counts from the grant's arrival
    LeaseFromReceipt,
    /// L2: a holder serves reads before it has the writes from before the grant
    HolderBehind,
    /// L2: a holder serves reads with another catalogue version than the grant's
    VersionIgnored,
    /// L3: a write commits without the lease holders
    MajorityIsEnough,
    /// L3: a write commits without a majority
    HoldersAreEnough,
    /// L3: a new grant replaces the primary's record of the earlier ones
    OnlyLastGrantKept,
    /// L3: the primary leaves no margin for clock drift
    NoMargin,
    /// L4: a read is answered before its value is committed
    ReadBeforeCommit,
    /// L4: a node takes a write that a majority has for committed
    HolderCountsMajority,
    /// L5: a new primary does not wait for the old leases
    SuccessorDoesNotWait,
    /// L5: in a move, the wait starts when the new primary learns of it, while the old one still grants leases
    WaitFromCatalogue,
    /// L5: a primary that restarts does not wait for its earlier grants
    RestartForgetsGrants,
    /// L6: a primary ignores its grants once the table has another `ack`
    AlterEndsLeases,
}

impl Weakening for Mistake {
    fn parameters(self) -> &'static str {
        match self {
            Self::NoMargin => "failovers=0 slow=1",
            Self::WaitFromCatalogue => "failovers=0 moves=1",
            Self::RestartForgetsGrants => "failovers=0 restarts=1",
            Self::AlterEndsLeases => "failovers=0 alters=1",
            _ => "",
        }
    }

    fn explore(words: &[&str], mistake: Option<Mistake>) -> Result<Seen, String> {
        super::search(words, mistake)
    }
}
