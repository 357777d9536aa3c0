//! Seeded bugs of the transaction workload.

use lc_db::AckRequirement;
use lc_member::Settled;
use lc_policy::Copies;

use crate::cluster::client::Mistake;
use crate::scenarios::failover::FailoverBug;

/// A deliberate weakening that the checkers must detect.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum TransactionBug {
    /// A node serves a strong read from its own rows instead of asking the primary.
    ReadServedLocally,
    /// A primary answers its own clients before the writes that they saw are committed.
    ReplyBeforeCommit,
    /// A primary acknowledges the writes of its own clients without another region.
    WriteWithoutMajority,
    /// A transfer is two writes instead of one transaction.
    TransferInTwoWrites,
}

impl TransactionBug {
    /// All of them.
    pub const ALL: [TransactionBug; 4] = [
        TransactionBug::ReadServedLocally,
        TransactionBug::ReplyBeforeCommit,
        TransactionBug::WriteWithoutMajority,
        TransactionBug::TransferInTwoWrites,
    ];
}

impl Mistake for (Option<FailoverBug>, Option<TransactionBug>) {
    fn ack_requirement(&self, required: AckRequirement) -> AckRequirement {
        let is_skipped = self.1 == Some(TransactionBug::WriteWithoutMajority);
        AckRequirement { copies: if is_skipped { Copies::ONE } else { required.copies }, ..required }
    }

    fn settled(&self, settled: Settled) -> Settled {
        self.0.settled(settled)
    }
}
