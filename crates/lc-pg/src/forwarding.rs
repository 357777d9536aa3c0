//! A session whose home has its primary on another node. `docs/internals/sql.md` explains the rules.
//!
//! The client's node handles messages until one needs the primary. It sends the rest of the request to a second copy of
//! the session there. Each reply brings the session's changes back, so the first copy can continue after a failover.

mod border;
mod messages;
mod primary;
mod reads;
mod sender;

use std::time::Duration;

use bytes::Bytes;
use lc_sql_txn::Partition;
use lc_sql_types::Result;
pub(crate) use messages::receipt;
pub use primary::serve_forwarded;
pub(crate) use sender::serve_session;

use crate::Wakeup;

/// Finds the primaries of one session's database.
pub trait Router {
    /// Opens a channel, without a round trip, whose other end is passed to [`serve_forwarded`] with a session of the same
    /// login and `Role::Forwarded`. `None`, at once, if no other node is a reachable primary of `home` now. An error fails
    /// the client's statement.
    fn open(&mut self, home: Partition) -> Result<Option<Box<dyn Channel>>>;

    /// For a session that listens: what tells it that this node has a notification which it does not have now.
    fn next_notification(&mut self) -> Wakeup {
        Wakeup::Never
    }
}

/// One end of a reliable, ordered stream of messages of up to 80 MiB. Dropping it disconnects the other end, after that
/// has received what was sent.
pub trait Channel {
    /// Blocks while the other end is far behind. With `follows_commit`, that node's local snapshots after the
    /// message include all that is committed here.
    fn send(&mut self, message: Bytes, follows_commit: bool) -> Result<(), Disconnected>;
    /// The next message, or `None` after `timeout`.
    fn receive(&mut self, timeout: Duration) -> Result<Option<Bytes>, Disconnected>;
    /// Calls `Process::cancel` on the session at the primary.
    fn cancel(&mut self);
    /// The region of the other end.
    fn region(&self) -> &str;
}

/// The other end was dropped, or its node is unreachable or has restarted. This is final.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Disconnected;
