//! Mistakes about homes that can be made on purpose.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use lc_db::Error;
use lc_member::wire::{self, Ask, WriteRequest};
use lc_member::{Frame, LeaseHeartbeat, Member, Readiness, Settled};
use lc_policy::{Homes, Tables};

use crate::cluster::client::Mistake;

/// A mistake in a world of lost homes.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum FailoverBug {
    /// A node that starts has forgotten whose entries it does not take any more.
    FenceForgottenAtStart,
    /// One region counts the writes that a home committed after it was replaced.
    DiscardedWritesCount,
    /// A majority of regions is enough for a failover, although a write may have been acknowledged by others.
    MajorityIsEnough,
    /// A primary that got its table back executes requests that were sent before it lost the table.
    TermIgnored,
    /// A primary that still lacks some records after a failback runs the other commands of a transaction.
    MissingRecordsSkipped,
    /// A primary executes a pipelined write without waiting for the one before it.
    PredecessorIgnored,
    /// A primary pops for a blocked command without asking whether its client is still there.
    PopUnconfirmed,
    /// A client is told that its write was not applied, although the outcome is unknown.
    UnknownCalledRefused,
    /// A primary whose disk takes no writes keeps asking for its lease.
    BrokenDiskKeepsLease,
    /// Lease heartbeats and acknowledgements wait behind the entries on a narrow link.
    ReportsWaitForData,
}

impl FailoverBug {
    /// All of them.
    pub const ALL: [FailoverBug; 10] = [
        FailoverBug::FenceForgottenAtStart,
        FailoverBug::DiscardedWritesCount,
        FailoverBug::MajorityIsEnough,
        FailoverBug::TermIgnored,
        FailoverBug::MissingRecordsSkipped,
        FailoverBug::PredecessorIgnored,
        FailoverBug::PopUnconfirmed,
        FailoverBug::UnknownCalledRefused,
        FailoverBug::BrokenDiskKeepsLease,
        FailoverBug::ReportsWaitForData,
    ];

    /// How many regions there must be for this bug to show; `None`: any number.
    pub(super) fn regions(self) -> Option<usize> {
        (self == FailoverBug::MajorityIsEnough).then_some(5)
    }

    /// A frame, changed so that the member that gets it acts as if it had this bug; `None`: the frame stays as it is.
    pub(super) fn falsified(self, frame: &Bytes, member: &Member, tables: &Tables) -> Option<Bytes> {
        match wire::decode(frame.clone()).ok()? {
            Frame::Ask { id, ask: Ask::Write(mut request) } => {
                self.falsify_request(&mut request, member, tables);
                Some(wire::encode_ask(id, &Ask::Write(request)))
            }
            Frame::Lease(heartbeat)
                if self == FailoverBug::BrokenDiskKeepsLease && heartbeat.readiness.fault().is_some() =>
            {
                Some(wire::encode_lease(&LeaseHeartbeat { hears_most: true, readiness: Readiness::Ready, ..heartbeat }))
            }
            _ => None,
        }
    }

    fn falsify_request(self, request: &mut WriteRequest, member: &Member, tables: &Tables) {
        match self {
            FailoverBug::TermIgnored => request.target.iter_mut().for_each(|target| target.version = tables.version),
            FailoverBug::MissingRecordsSkipped if request.write.is_transaction => {
                let has_record = |words: &Vec<Bytes>| member.covered(&words[1]).is_some();
                if request.write.commands.iter().any(has_record) {
                    request.write.commands = request
                        .write
                        .commands
                        .iter()
                        .filter(|words| has_record(words))
                        .cloned()
                        .collect::<Vec<_>>()
                        .into();
                }
            }
            FailoverBug::PredecessorIgnored => request.after = None,
            // A primary asks for no confirmation from a sender that names no target.
            FailoverBug::PopUnconfirmed if request.write.takes() => request.target = None,
            _ => {}
        }
    }

    /// The tables as a region goes by them.
    pub(super) fn misread(self, region: usize, tables: &Arc<Tables>) -> Arc<Tables> {
        if self != FailoverBug::DiscardedWritesCount || region != 1 {
            return tables.clone();
        }
        let homes = Homes { discards: BTreeMap::new(), ..tables.homes().clone() };
        Arc::new(tables.as_ref().clone().with_homes(homes))
    }
}

impl Mistake for Option<FailoverBug> {
    fn settled(&self, settled: Settled) -> Settled {
        match settled {
            Settled::Failed(Error::Unknown(why)) if *self == Some(FailoverBug::UnknownCalledRefused) => {
                Settled::Failed(Error::NoHome(why))
            }
            settled => settled,
        }
    }
}
