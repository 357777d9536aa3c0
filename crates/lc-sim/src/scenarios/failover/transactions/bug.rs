//! Seeded bugs of the transaction workload.

use bytes::Bytes;
use lc_core::VersionVector;
use lc_db::{AckRequirement, LockMode};
use lc_member::wire::{self, Ask, Forwarding};
use lc_member::{Frame, Settled};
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
    /// The order of a checkout is visible before its payment is committed.
    OrderBeforePayment,
    /// A participant grants a shared lock instead of an exclusive one.
    LocksAreShared,
    /// A participant unlocks without waiting for the transaction's entry.
    UnlockBeforeEntry,
    /// A participant keeps the locks of some attempts for ever.
    ReleaseIgnored,
    /// The monotonic clock stands still while a process is paused, so that its leases do not expire.
    PauseStopsClock,
}

impl TransactionBug {
    /// All of them.
    pub const ALL: [TransactionBug; 9] = [
        TransactionBug::ReadServedLocally,
        TransactionBug::ReplyBeforeCommit,
        TransactionBug::WriteWithoutMajority,
        TransactionBug::TransferInTwoWrites,
        TransactionBug::OrderBeforePayment,
        TransactionBug::LocksAreShared,
        TransactionBug::UnlockBeforeEntry,
        TransactionBug::ReleaseIgnored,
        TransactionBug::PauseStopsClock,
    ];

    /// A frame, changed so that its receiver acts as if it had this bug; `None`: the frame stays as it is.
    pub(in crate::scenarios::failover) fn falsified(self, frame: &Bytes) -> Option<Bytes> {
        match (self, wire::decode(frame.clone()).ok()?) {
            (TransactionBug::LocksAreShared, Frame::Ask { id, ask: Ask::Write(mut request) }) => {
                request.write.lock.as_mut()?.keys.iter_mut().for_each(|(_, mode)| *mode = LockMode::Shared);
                Some(wire::encode_ask(id, &Ask::Write(request)))
            }
            (_, Frame::Forwarding(mut message)) => {
                let Forwarding::LockRelease { number, covers, .. } = &mut message else { return None };
                match self {
                    TransactionBug::UnlockBeforeEntry => *covers = VersionVector::new(),
                    // The release of one attempt in twenty names an attempt that does not exist.
                    TransactionBug::ReleaseIgnored if number.is_multiple_of(20) => *number = 0,
                    _ => return None,
                }
                Some(wire::encode_forwarding(&message))
            }
            _ => None,
        }
    }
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
