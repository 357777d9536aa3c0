//! Requests to the primaries on other nodes.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use lc_sql_types::{Result, error};

use super::Transaction;
use crate::peers::{Encoding, Reply, Request};
use crate::{Fault, Partition, Partitions, PeerLink, Peers, PrimaryFault};

/// A session's links. They outlast its transactions.
#[derive(Default)]
pub(super) struct Links {
    peers: Option<Box<dyn Peers>>,
    /// Each with the number of its unanswered requests. Only the last reply matters.
    open: BTreeMap<Partition, (Box<dyn PeerLink>, usize)>,
    round_trips: u64,
    /// Whether a request was sent since the last wait for a reply.
    is_new_round: bool,
    stays: bool,
}

impl Transaction {
    /// Lets the session use partitions whose primary is another node.
    pub fn set_peers(&self, peers: Box<dyn Peers>) {
        self.links.borrow_mut().peers = Some(peers);
    }

    pub(super) fn has_peers(&self) -> bool {
        self.links.borrow().peers.is_some()
    }

    /// Refuses whatever needs a primary in another region.
    pub fn set_stay(&self, stays: bool) {
        self.links.borrow_mut().stays = stays;
    }

    /// How often the session has waited for other primaries. Parallel requests count once.
    pub fn round_trips(&self) -> u64 {
        self.links.borrow().round_trips
    }

    /// Makes this node's latest version include all acknowledged commits of these partitions.
    pub fn catch_up(&self, partitions: Partitions) -> Result<()> {
        self.strong_version(partitions).map(drop)
    }

    /// Applies what these partitions' primaries have applied, and waits for its commit.
    pub(super) fn ask_primaries(&self, partitions: Partitions) -> Result<(), Fault> {
        let request = Request::Lock { locks: Vec::new(), timeout_ms: None };
        partitions.iter().try_for_each(|partition| self.send(partition, &request))?;
        partitions.iter().try_for_each(|partition| self.receive_and_catch_up(partition).map(drop))
    }

    pub(super) fn call(&self, partition: Partition, request: &Request) -> Result<Bytes, Fault> {
        self.send(partition, request).and_then(|()| self.receive_and_catch_up(partition))
    }

    pub(super) fn send(&self, partition: Partition, request: &Request) -> Result<(), Fault> {
        let is_cleanup = matches!(request, Request::Release { .. } | Request::Finish { .. });
        if self.links.borrow().stays && !is_cleanup {
            let place = self.place(partition)?;
            if let Some(region) = place.primary_region.filter(|_| !place.is_near) {
                let message = format!("the statement needs region \"{region}\", and lightcone.stay is on");
                return Err(error!(OBJECT_NOT_IN_PREREQUISITE_STATE, "{message}").into());
            }
        }
        let Links { peers, open, is_new_round, .. } = &mut *self.links.borrow_mut();
        let (mut link, unanswered) = match (open.remove(&partition), peers) {
            (Some(open), _) => open,
            (None, Some(peers)) if !self.has_remote_locks(partition) => {
                (peers.connect(partition).map_err(|fault| self.unreachable(partition, fault))?, 0)
            }
            (None, _) => return Err(self.unreachable(partition, Fault::lost())),
        };
        link.send(request.encode()).map_err(|fault| self.unreachable(partition, fault))?;
        open.insert(partition, (link, unanswered + 1));
        *is_new_round = true;
        Ok(())
    }

    /// The participant's position, and the result of the last request.
    pub(super) fn receive(&self, partition: Partition) -> Result<(Bytes, Bytes), Fault> {
        let Links { open, round_trips, is_new_round, .. } = &mut *self.links.borrow_mut();
        *round_trips += u64::from(std::mem::take(is_new_round));
        let fault = loop {
            let Some((link, unanswered)) = open.get_mut(&partition) else { break Fault::lost() };
            match link.receive(CHECK_EVERY) {
                Ok(None) => self.check_interrupt()?,
                Ok(Some(_)) if *unanswered > 1 => *unanswered -= 1,
                Ok(Some(reply)) => {
                    *unanswered = 0;
                    match Reply::decode(reply)?.into_outcome() {
                        Err(fault) if fault.primary.is_some() => break fault,
                        outcome => return outcome,
                    }
                }
                Err(fault) => break fault,
            }
        };
        open.remove(&partition);
        Err(self.unreachable(partition, fault))
    }

    pub(super) fn receive_and_catch_up(&self, partition: Partition) -> Result<Bytes, Fault> {
        let (position, result) = self.receive(partition)?;
        let mut storage = self.storage.borrow_mut();
        storage.await_position(&position)?;
        if storage.place(partition)?.is_readable {
            storage.settle(partition, None)?;
        }
        Ok(result)
    }

    pub(super) fn close_link(&self, partition: Partition) {
        self.links.borrow_mut().open.remove(&partition);
    }

    /// A closed link has taken its locks with it. Without any, the request can go to the next primary.
    fn unreachable(&self, partition: Partition, fault: Fault) -> Fault {
        if self.has_remote_locks(partition) {
            return Fault::lost();
        }
        let remote = &mut self.progress.borrow_mut().remote;
        *remote = *remote - partition;
        Fault { primary: fault.primary.map(|_| PrimaryFault::NotPrimary), ..fault }
    }

    /// Repeats something that found no primary, for as long as a failover takes.
    pub(super) fn through_failover<T>(&self, mut run: impl FnMut() -> Result<T, Fault>) -> Result<T> {
        let mut deadline = None;
        loop {
            let error = match run() {
                Err(Fault { primary: Some(PrimaryFault::NotPrimary), error }) => error,
                outcome => return outcome.map_err(|fault| self.report_participant(fault)),
            };
            match deadline {
                // The first failure is usually a link that was closed while it was idle.
                None => deadline = Some(self.waiter.now() + FAILOVER_TIMEOUT),
                Some(deadline) if self.waiter.now() < deadline => self.waiter.park(CHECK_EVERY),
                Some(_) => return Err(error),
            }
            self.check_interrupt()?;
        }
    }

    /// The transaction has ended with a participant. The session's own locks are on this node, and remain.
    pub(super) fn report_participant(&self, fault: Fault) -> lc_sql_types::Error {
        if fault.primary.is_some() && !self.has_session_locks() {
            self.fault.set(Some(PrimaryFault::Lost));
        }
        fault.error
    }

    fn check_interrupt(&self) -> Result<()> {
        if self.progress.borrow().is_committed { Ok(()) } else { self.waiter.check_interrupt() }
    }
}

const CHECK_EVERY: Duration = Duration::from_millis(50);
const FAILOVER_TIMEOUT: Duration = Duration::from_secs(10);
