//! The driver of every operation on this node: it executes a step, awaits its [`Wait`], and releases its result.
//!
//! [`Connection::perform`] serves one operation at a time. A pipeline calls [`Connection::step`] for
//! each operation, so that their results share one sync.

use std::sync::atomic::Ordering;
use std::time::Duration;

use lc_core::VersionVector;
use lc_db::{Caller, Error, RecordAccess};
use lc_journal::Position;
use lc_member::{MayWait, Runtime, Step, Wait};
use tokio::sync::watch;
use tokio::time::timeout;

use super::Connection;
use crate::request::waiting::{Awaited, Hold};

/// The state between a connection's steps.
#[derive(Default)]
pub(super) struct Driver {
    wait: Option<Wait<Awaited>>,
    /// Signals the end of a wait for keys.
    unlocked: Option<watch::Receiver<()>>,
    /// The journal position that the results so far wait for.
    durable: Option<Position>,
}

/// A result that its client must not get yet.
#[must_use = "pass it to Connection::release"]
pub struct Unreleased<R> {
    result: R,
    hold: Option<Hold>,
}

impl<R> Unreleased<R> {
    /// The result of an operation that was refused before its first step.
    pub(crate) fn refusal(result: R) -> Unreleased<R> {
        Unreleased { result, hold: None }
    }

    /// The result, for the node's own use.
    pub(crate) fn peek(&self) -> &R {
        &self.result
    }

    /// For a listener that encodes results at once. It must await [`Connection::sync`], and [`Connection::held`] for each
    /// hold, before it sends its buffer.
    #[inline]
    pub fn into_buffered(self) -> (R, Option<Hold>) {
        (self.result, self.hold)
    }
}

impl Connection {
    /// Runs a [`Caller::read`] or a [`Caller::write`], and returns its result once that may be released. If the future is
    /// dropped, a write may still be applied, and the connection and the caller must be dropped too.
    pub async fn perform<R>(
        &mut self,
        caller: &mut Caller,
        mut operation: impl FnMut(&mut Caller, &mut dyn RecordAccess) -> Result<R, Error>,
    ) -> Result<R, Error> {
        let audited = |connection: &mut Connection| {
            let outcome = operation(caller, connection);
            connection.node.audit.collect(caller);
            outcome
        };
        let result = self.run(audited).await;
        self.release(result).await?
    }

    /// Executes an operation once. `None`: call [`Connection::wait`], and then execute the same operation again.
    #[inline]
    pub fn step<R: MayWait>(&mut self, operation: impl FnOnce(&mut Connection) -> R) -> Option<Unreleased<R>> {
        let result = operation(self);
        match self.request.finish(result) {
            Step::Done { result, durable, hold } => {
                (self.driver.durable, self.runtime.slot) = (self.driver.durable.max(durable), None);
                Some(Unreleased { result, hold: hold.map(Hold) })
            }
            Step::Wait { wait, durable } => {
                self.driver.durable = self.driver.durable.max(durable);
                self.begin_wait(wait);
                None
            }
        }
    }

    /// Executes an operation until it has a result. If the future is dropped, a write may still be applied.
    pub(crate) async fn run<R: MayWait>(&mut self, mut operation: impl FnMut(&mut Connection) -> R) -> Unreleased<R> {
        loop {
            if let Some(result) = self.step(&mut operation) {
                return result;
            }
            self.wait().await;
        }
    }

    #[cold]
    fn begin_wait(&mut self, wait: Wait<Awaited>) {
        #[cfg(test)]
        super::tests::record(&self.node, &wait);
        match (&wait, &mut self.runtime.slot) {
            (Wait::JournalSpace(_), _) => {}
            (Wait::Peer(_), Some(slot)) => slot.step_back(),
            (_, slot) => *slot = None,
        }
        if matches!(wait, Wait::LockedKey | Wait::Snapshot) {
            let unlocked = self.driver.unlocked.insert(self.node.slices.unlocked.subscribe());
            let member = self.runtime.member();
            if matches!(wait, Wait::LockedKey) && !member.has_locked_keys() && !member.snapshots_wait_for_flush() {
                // The key was unlocked before the subscription.
                unlocked.mark_changed();
            }
        }
        self.driver.wait = Some(wait);
    }

    /// Returns once the last operation should be executed again. If the future is dropped, the next call continues the wait;
    /// during a wait for other shards, the connection must end instead.
    pub async fn wait(&mut self) {
        self.client.is_in_request.store(true, Ordering::Relaxed);
        let now = self.node.now();
        // After a timeout, the next execution finds out whether the operation fails.
        match &mut self.driver.wait {
            None => {}
            Some(Wait::Peer(ticket)) => self.request.settled(ticket.outcome().await),
            Some(Wait::JournalSpace(deadline)) => {
                if let Some(slot) = &mut self.runtime.slot {
                    slot.wait(deadline.saturating_sub(now)).await;
                }
            }
            Some(wait @ (Wait::LockedKey | Wait::Snapshot)) => {
                let _ = timeout(RETRY_AFTER, wait_for_rows(wait, self.driver.unlocked.as_mut())).await;
            }
            Some(wait @ Wait::BucketRows(_)) => {
                if timeout(FETCH_TIMEOUT, wait_for_rows(wait, None)).await.is_err() {
                    self.request.fetch_timed_out();
                }
            }
            Some(Wait::Element { ticket, until }) => tokio::select! {
                _ = timeout(until.map_or(Duration::MAX, |until| until.saturating_sub(now)), ticket.outcome()) => {}
                () = self.client.unblock.notified() => {}
            },
            Some(Wait::Shard) => Box::pin(self.forwarder().settle()).await,
            &mut Some(Wait::Pause { writes }) => self.poll_while(|it, now| it.is_paused(now, writes)).await,
            Some(Wait::WokenClients) => self.poll_while(Connection::awaits_woken_clients).await,
            &mut Some(Wait::Replicas { wanted, until }) => {
                self.poll_while(|it, now| until.is_none_or(|until| now < until) && it.awaits_replicas(wanted)).await;
            }
        }
        (self.driver.wait, self.driver.unlocked) = (None, None);
    }

    /// Whether the last operation waits only for the blocked clients that this connection has woken.
    pub fn yields_to_woken(&self) -> bool {
        matches!(self.driver.wait, Some(Wait::WokenClients))
    }

    /// Polling keeps rare waits out of the write path. It adds about 3% to a wait.
    async fn poll_while(&mut self, waits: impl Fn(&Connection, Duration) -> bool) {
        let began = self.node.now();
        while waits(self, self.node.now()) {
            tokio::time::sleep((self.node.now().saturating_sub(began) / 32).clamp(POLL_MIN, POLL_MAX)).await;
        }
    }

    /// Returns a result once it is durable and acknowledged, or the error that its client must get instead. If the future
    /// is dropped, a write stays.
    pub async fn release<R>(&mut self, Unreleased { result, hold }: Unreleased<R>) -> Result<R, Error> {
        self.sync().await?;
        if let Some(hold) = hold {
            self.held(hold).await?;
        }
        Ok(result)
    }

    /// Returns once all results so far are durable. While flushes are behind, it takes longer the more this client has
    /// written, and a failed sign-in delays it too. Safe to cancel.
    pub async fn sync(&mut self) -> Result<(), Error> {
        if self.client.is_delayed() {
            Box::pin(self.client.wait_after_sign_in()).await;
        }
        if let Some(position) = self.driver.durable {
            self.node.durable_after(position, self.runtime.written_bytes).await?;
            (self.driver.durable, self.runtime.written_bytes) = (None, 0);
        }
        Ok(())
    }

    /// Returns once a result has its acknowledgements. If the future is dropped, a write stays.
    pub async fn held(&mut self, hold: Hold) -> Result<(), Error> {
        let outcome = self.request.held(hold.0.settled().await);
        outcome.inspect_err(|error| self.node.observation.monitoring.count_error(error))
    }

    /// A vector of `seen` and of everything that is applied here, once a crash cannot undo any of it.
    pub(crate) async fn durable_vector(&mut self, seen: &VersionVector) -> Result<VersionVector, Error> {
        let vector = self.run(|it| Ok(it.request.session_vector(&it.runtime.member(), seen))).await;
        self.release(vector).await?
    }
}

/// Returns once the rows of a [`Wait::BucketRows`] are fetched, or else once keys have been unlocked since `unlocked`
/// subscribed. The caller sets the timeout. Needs no async runtime, and is safe to cancel.
pub(crate) async fn wait_for_rows<T>(wait: &mut Wait<T>, unlocked: Option<&mut watch::Receiver<()>>) {
    if let Wait::BucketRows(fetches) = wait {
        for fetch in fetches {
            fetch.await;
        }
    } else if let Some(unlocked) = unlocked {
        let _ = unlocked.changed().await;
    }
}

pub(super) const FETCH_TIMEOUT: Duration = Duration::from_secs(5);
/// A wait for keys may also be one for a flush, which nothing signals.
const RETRY_AFTER: Duration = Duration::from_millis(100);
const POLL_MIN: Duration = Duration::from_millis(1);
const POLL_MAX: Duration = Duration::from_millis(20);
