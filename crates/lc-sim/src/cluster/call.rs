//! A request on its way through a region.

use std::sync::Arc;
use std::time::Duration;

use lc_db::{Error, Reply, Session};
use lc_journal::Position;
use lc_member::Request;
use lc_policy::Tables;

use crate::clients::Words;
use crate::cluster::waits::Waits;

/// Commands of one connection, carried out one after the other and answered together.
pub(crate) struct Call<A> {
    /// The notes of its world.
    pub about: A,
    pub steps: Vec<Words>,
    /// The replies to the steps that are done.
    pub replies: Vec<Reply>,
    pub session: Session,
    pub request: Request,
    pub waits: Waits,
    pub asked_at: Duration,
    /// The region's tables when the call began.
    pub tables: Arc<Tables>,
    /// Why the client is to be told that too few regions hold its write.
    pub refused: Option<Error>,
}

impl<A> Call<A> {
    pub(crate) fn new(about: A, steps: Vec<Words>, asked_at: Duration, tables: Arc<Tables>) -> Call<A> {
        let (session, request) = connection();
        Call {
            about,
            steps,
            replies: Vec::new(),
            session,
            request,
            waits: Waits::default(),
            asked_at,
            tables,
            refused: None,
        }
    }

    /// Whether all steps are done.
    pub(crate) fn is_done(&self) -> bool {
        self.replies.len() == self.steps.len()
    }

    /// Whether the replies so far may be sent, with the journal durable up to here.
    pub(crate) fn may_leave(&self, durable: Position) -> bool {
        self.waits.holds.is_empty() && self.waits.durable <= Some(durable)
    }

    /// The errors that the client receives.
    pub(crate) fn errors(&self) -> impl Iterator<Item = &Error> {
        let replies = self.replies.iter().filter_map(|reply| match reply {
            Reply::Error(error) => Some(error),
            _ => None,
        });
        replies.chain(&self.refused)
    }

    /// The keys of all steps.
    pub(crate) fn keys(&self) -> impl Iterator<Item = &[u8]> {
        self.steps.iter().flat_map(keys_of)
    }

    /// Its commands as text.
    pub(crate) fn shown(&self) -> String {
        let line = |words: &Words| words.iter().map(|word| String::from_utf8_lossy(word)).collect::<Vec<_>>().join(" ");
        self.steps.iter().map(line).collect::<Vec<_>>().join("; ")
    }
}

/// A connection on which nothing was asked yet.
pub(crate) fn connection() -> (Session, Request) {
    (Session::new(1), Request::new(JOURNAL_WAIT, false))
}

/// The keys of a command line of this simulator.
pub(crate) fn keys_of(words: &Words) -> impl Iterator<Item = &[u8]> {
    // WITH ACK level command, or the command itself.
    let start = if words[0] == b"WITH" { 3 } else { 0 };
    let keyed = words.get(start).is_some_and(|name| !WITHOUT_KEYS.contains(&name.as_slice()));
    let count = match words.get(start).map(Vec::as_slice) {
        _ if !keyed => 0,
        Some(b"MGET") => usize::MAX,
        _ => 1,
    };
    words.iter().skip(start + 1).take(count).map(Vec::as_slice)
}

/// How long a write may wait for space in the journal.
const JOURNAL_WAIT: Duration = Duration::from_secs(5);
const WITHOUT_KEYS: [&[u8]; 4] = [b"MULTI", b"EXEC", b"SESSION", b"FLUSHALL"];
