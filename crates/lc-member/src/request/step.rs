//! The outcome of one execution of an operation: a result, or a reason to wait.

use lc_db::{Error, Reply};
use lc_journal::Position;
use lc_repl::Time;
use lc_store::RowFetch;

use crate::Ticket;

/// How an execution has ended.
#[must_use = "a result must not be released before its conditions are met"]
pub enum Step<R, T = Ticket> {
    /// The operation is complete.
    Done {
        /// Its client must not get this before the following conditions are met.
        result: R,
        /// The journal must be durable up to here.
        durable: Option<Position>,
        /// This ticket must settle: the write has its acknowledgements, and the writes that it saw are committed.
        hold: Option<T>,
    },
    /// The operation must be executed again.
    Wait {
        /// The reason.
        wait: Wait<T>,
        /// Its accesses so far add this condition to its result.
        durable: Option<Position>,
    },
}

/// What an operation waits for.
pub enum Wait<T = Ticket> {
    /// Other nodes: a primary, a quorum, or missing writes. The outcome goes to [`Request::settled`](super::Request::settled).
    Peer(T),
    /// A sync that frees space in the journal's buffer, until this time at most.
    JournalSpace(Time),
    /// The end of the long write that has locked a key.
    LockedKey,
    /// A snapshot for a long write. It needs unlocked keys, and also flushes and space in the backlog, which nothing signals.
    Snapshot,
    /// Rows from the bucket. A timeout goes to [`Request::fetch_timed_out`](super::Request::fetch_timed_out).
    BucketRows(Vec<RowFetch>),
    /// An element for a blocking command.
    Element {
        /// Settles when it is the client's turn.
        ticket: T,
        /// The timeout.
        until: Option<Time>,
    },
    /// The replies of other shards.
    Shard,
    /// The end of a pause of the node's clients.
    Pause {
        /// Whether the operation writes.
        writes: bool,
    },
    /// The blocked clients that the connection's last write has woken.
    WokenClients,
    /// Copies of the connection's writes.
    Replicas {
        /// On how many other nodes.
        wanted: usize,
        /// The timeout.
        until: Option<Time>,
    },
}

/// The result type of an operation.
pub trait MayWait {
    /// Whether this is [`Error::Later`] instead of a result.
    fn is_later(&self) -> bool;
}

impl<R> MayWait for Result<R, Error> {
    fn is_later(&self) -> bool {
        matches!(self, Err(Error::Later))
    }
}

impl MayWait for Reply {
    #[inline]
    fn is_later(&self) -> bool {
        matches!(self, Reply::Error(Error::Later))
    }
}

impl<R: MayWait> MayWait for Option<R> {
    fn is_later(&self) -> bool {
        self.as_ref().is_some_and(R::is_later)
    }
}
