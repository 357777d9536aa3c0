//! The state machine that every client's operation runs through, on a node and in the simulator.
//!
//! ```text
//!   ┌──► execute the operation ──► finish ──► Step::Done: a result, and the conditions for releasing it
//!   │    (read, write, require)       │
//!   └───── the driver waits ◄──── Step::Wait
//! ```
//!
//! An access that has to wait records a [`Wait`], and unwinds the operation with [`Error::Later`]. The driver awaits that
//! reason and executes the same operation again. [`Request`] keeps what must survive in between. It has no lock, task or
//! clock: it reaches the member through a [`Runtime`].

use std::collections::VecDeque;

use lc_core::{NodeId, VersionVector};
use lc_crdt::JoinedKeys;
use lc_db::{AckRequirement, Again, Error, Forwardable, Lookups, ReadRequirement, Receipt, Reply, Source, Turn};
use lc_journal::Position;
use lc_policy::{Ack, Copies};
use lc_repl::Time;

use crate::{Attempts, Delivered, Dependency, Member, Settled, Ticket};

mod bucket_rows;
mod read_keys;
mod reads;
mod runtime;
mod step;
mod writes;

use bucket_rows::BucketRows;
use read_keys::ReadKeys;
pub use runtime::Runtime;
pub use step::{MayWait, Step, Wait};

/// The state of one connection's operation, and how the last one was answered. `T` is [`Runtime::Ticket`].
pub struct Request<T = Ticket> {
    /// Why the current execution has been unwound.
    wait: Option<Wait<T>>,
    /// The conditions of the result, see [`Step::Done`]. `hold` is that of the operation's last access.
    durable: Option<Position>,
    hold: Option<T>,
    /// Whether `hold` is that of a read, or of a request that was executed before.
    holds_read: bool,
    answer: Answer,
    /// How long a write may wait for space in the journal, and until when the current one does.
    journal_wait: Time,
    journal_deadline: Option<Time>,
    /// Those of the current write.
    attempts: Attempts,
    /// Whether a first attempt within the budget would be wasted.
    is_long: bool,
    /// Present if the records are in a bucket.
    bucket: Option<BucketRows>,
    /// The copies that the next write must have.
    ack_requirement: Option<AckRequirement>,
    /// The uncommitted writes that the current read has seen.
    read_dependency: Dependency,
    /// The pattern of a listing whose keys all belong to one table.
    listed: Option<Vec<u8>>,
    /// The uncommitted writes that the last write saw or made. Its messages wait for them.
    write_dependency: Dependency,
    /// The vector that an answer showed beyond what is applied here.
    seen: VersionVector,
    /// The request that the next write of a pipeline follows.
    last_forwarded: Option<Ticket>,
    /// Writes that were forwarded before their turn, in order.
    ahead: VecDeque<T>,
    /// The client's place among those that wait for elements.
    place: Option<Ticket>,
    last: Last,
    read_keys: ReadKeys,
    /// The keys that primaries have looked up for this connection.
    forwarded_lookups: Lookups,
}

/// The outcome of the operation's last [`Wait::Peer`].
#[derive(Default)]
enum Answer {
    #[default]
    None,
    /// The operation has not taken it yet.
    Settled(Settled),
    /// The operation runs over the member's own records, which meet its requirement by now.
    Here(Delivered),
    /// The operation reads the merged records of several regions.
    Merged(Box<JoinedKeys>, Delivered),
}

/// How the last command was answered.
struct Last {
    /// Set only if it took more than local work.
    delivered: Option<Box<(Source, Delivered)>>,
    wrote: bool,
    ack: Ack,
    /// The copies that its write was to have, the executing node's among them.
    promised: Copies,
    /// Bytes of its entry times the nodes that it is sent to.
    sent_bytes: u64,
}

impl Default for Last {
    fn default() -> Last {
        Last { delivered: None, wrote: false, ack: Ack::Local, promised: Copies::ONE, sent_bytes: 0 }
    }
}

impl<T> Request<T> {
    /// For a new connection.
    pub fn new(journal_wait: Time, has_bucket: bool) -> Request<T> {
        Request {
            wait: None,
            durable: None,
            hold: None,
            holds_read: false,
            answer: Answer::None,
            journal_wait,
            journal_deadline: None,
            attempts: Attempts::default(),
            is_long: false,
            bucket: has_bucket.then(BucketRows::default),
            ack_requirement: None,
            read_dependency: Dependency::default(),
            listed: None,
            write_dependency: Dependency::default(),
            seen: VersionVector::new(),
            last_forwarded: None,
            ahead: VecDeque::new(),
            place: None,
            last: Last::default(),
            read_keys: ReadKeys::default(),
            forwarded_lookups: Lookups::default(),
        }
    }

    /// Ends an execution of the operation.
    #[inline]
    pub fn finish<R: MayWait>(&mut self, result: R) -> Step<R, T> {
        // The next execution states these again, and the next operation must not inherit them.
        (self.ack_requirement, self.is_long) = (None, false);
        let durable = self.durable.take();
        if result.is_later() {
            debug_assert!(self.wait.is_some(), "an operation is unwound only by Request::suspend");
            return Step::Wait { wait: self.wait.take().unwrap_or(Wait::Snapshot), durable };
        }
        if self.wait.is_some() || self.attempts.is_long() || self.bucket.is_some() {
            (self.wait, self.attempts) = (None, Attempts::default());
            self.bucket.iter_mut().for_each(|rows| *rows = BucketRows::default());
        }
        self.journal_deadline = None;
        Step::Done { result, durable, hold: self.hold.take() }
    }

    /// Makes this execution run on a snapshot at once.
    pub fn expect_long(&mut self) {
        self.is_long = true;
    }

    /// Makes the operation wait. It must return this error.
    #[cold]
    pub fn suspend(&mut self, wait: Wait<T>) -> Error {
        self.wait = Some(wait);
        Error::Later
    }

    /// Makes an access wait that has met a locked key, or rows that are not in memory.
    #[inline]
    fn wait_if_locked<R>(&mut self, outcome: Result<R, Error>) -> Result<R, Error> {
        if outcome.as_ref().is_err_and(Error::is_locked) { Err(self.wait_for_key()) } else { outcome }
    }

    #[cold]
    fn wait_for_key(&mut self) -> Error {
        (self.hold, self.journal_deadline) = (None, None);
        let wait = match self.bucket.as_mut().and_then(BucketRows::take_fetches) {
            Some(fetches) => Wait::BucketRows(fetches),
            None if self.attempts.is_long() => Wait::Snapshot,
            None => Wait::LockedKey,
        };
        self.suspend(wait)
    }

    /// Answers [`lc_db::RecordAccess::require`].
    pub fn require(
        &mut self,
        runtime: &mut impl Runtime<Ticket = T>,
        requirement: ReadRequirement,
    ) -> Result<Option<Reply>, Error> {
        if requirement.quorum.is_some() && !matches!(self.answer, Answer::Settled(_)) {
            self.wait_for_rows(|| runtime.member().fetch_quorum_rows(&requirement.keys))?;
        }
        self.ask(|_| runtime.exclusive(|member, now, out| ((), member.require(now, requirement, out))).1)
    }

    /// Answers [`lc_db::RecordAccess::forward`].
    pub fn forward(
        &mut self,
        runtime: &mut impl Runtime<Ticket = T>,
        write: Forwardable,
    ) -> Result<Option<Reply>, Error> {
        self.ask(|request| {
            let sent = &mut request.last_forwarded;
            runtime.exclusive(|member, now, out| ((), Some(*sent.insert(member.forward_write(now, write, out))))).1
        })
    }

    /// Takes the answer of other nodes if the operation has waited for one. Otherwise it waits for the ticket that `send`
    /// returns, if any. The result is the reply if another node has executed the operation.
    pub fn ask(&mut self, send: impl FnOnce(&mut Self) -> Option<T>) -> Result<Option<Reply>, Error> {
        self.hold = None;
        let settled = match std::mem::take(&mut self.answer) {
            Answer::Settled(settled) => settled,
            earlier => {
                if let Some(ticket) = send(self) {
                    return Err(self.suspend(Wait::Peer(ticket)));
                }
                // The operation may have waited for other regions first, and then for the journal.
                if matches!(earlier, Answer::Here(_)) {
                    self.answer = earlier;
                }
                return Ok(None);
            }
        };
        match settled {
            Settled::Here(delivered) | Settled::Held(delivered) => self.answer = Answer::Here(delivered),
            Settled::Merged(merged, delivered) => self.answer = Answer::Merged(merged, delivered),
            Settled::Answered(reply, delivered) => {
                self.seen = delivered.seen.clone();
                self.forwarded_lookups.add(delivered.lookups);
                self.last = Last {
                    wrote: delivered.write_ack.is_some(),
                    ack: delivered.write_ack.unwrap_or_default(),
                    delivered: Some(Box::new((Source::Forwarded, delivered))),
                    ..Last::default()
                };
                return Ok(Some(reply));
            }
            Settled::Failed(error) | Settled::NotHeld(error, _) => return Err(error),
            // Only questions of operators are answered so.
            Settled::Unreplicated(_) => {}
        }
        Ok(None)
    }

    /// Answers [`lc_db::RecordAccess::forward_ahead`].
    pub fn forward_ahead(&mut self, runtime: &mut impl Runtime<Ticket = T>, write: Forwardable) -> bool {
        let Some(previous) = self.last_forwarded.filter(|_| self.ahead.len() < AHEAD_MAX) else { return false };
        let (sent, ticket) = runtime.exclusive(|member, now, out| {
            let sent = member.forward_after(now, write, previous, out);
            (sent, sent)
        });
        self.last_forwarded = sent.or(Some(previous));
        self.ahead.extend(ticket);
        sent.is_some()
    }

    /// Answers [`lc_db::RecordAccess::next_ahead`].
    pub fn next_ahead(&mut self) -> Result<Option<Reply>, Error> {
        self.ask(|request| request.ahead.pop_front())
    }

    /// The client has disconnected while its blocking command waits at the primary. The wait still ends.
    pub fn cancel(&self, runtime: &mut impl Runtime<Ticket = T>) {
        if let Some(ticket) = self.last_forwarded {
            runtime.exclusive(|member, now, out| (member.cancel_blocked(now, ticket, out), None));
        }
    }

    /// Answers [`lc_db::Engine::join_wait_queue`].
    pub fn join_wait_queue(
        &mut self,
        runtime: &mut impl Runtime<Ticket = T>,
        keys: &[&[u8]],
        left_ms: Option<u64>,
        takes: bool,
    ) -> Turn {
        let (until, ticket) = runtime.exclusive(|member, now, _| {
            let (place, runs_again) = member.join_wait_queue(now, self.place, keys, takes);
            self.place = Some(place);
            (left_ms.map(|left_ms| now + Time::from_millis(left_ms)), self.place.filter(|_| !runs_again))
        });
        let Some(ticket) = ticket else { return Turn::Again };
        // A command that could not read its keys waits for that first.
        self.wait.get_or_insert(Wait::Element { ticket, until });
        Turn::Later
    }

    /// The client's place in the wait queue.
    pub fn place(&self) -> Option<Ticket> {
        self.place
    }

    /// Gives up that place. Also call this when the connection ends.
    pub fn leave_wait_queue(&mut self, runtime: &mut impl Runtime<Ticket = T>) {
        if let Some(place) = self.place.take() {
            runtime.exclusive(|member, _, _| (member.leave_wait_queue(place), None));
        }
    }

    /// The operation was refused, perhaps before any read or write began: nothing of it was done.
    pub fn refused(&mut self) {
        (self.answer, self.last) = (Answer::None, Last::default());
    }

    /// Ends a [`Wait::Peer`].
    pub fn settled(&mut self, settled: Settled) {
        self.answer = Answer::Settled(settled);
    }

    /// Takes the outcome of a result's `hold`. An error replaces the result; a write stays in either case.
    pub fn held(&mut self, settled: Settled) -> Result<(), Error> {
        let (outcome, delivered) = match settled {
            Settled::Failed(error) => return Err(error),
            Settled::Held(delivered) => (Ok(()), delivered),
            Settled::NotHeld(error, delivered) => (Err(error), delivered),
            Settled::Here(committed) => {
                self.last.delivered.get_or_insert_default().1.waited += committed.waited;
                self.last.wrote = false;
                return Ok(());
            }
            _ => return Ok(()),
        };
        self.last.delivered = Some(Box::new((Source::Local, delivered)));
        self.last.wrote = !self.holds_read;
        outcome
    }

    /// A vector of `seen` and of everything that is applied here. The result waits until a crash cannot undo any of it.
    pub fn session_vector(&mut self, member: &Member, seen: &VersionVector) -> VersionVector {
        let (vector, position) = member.session_vector(seen);
        self.durable = self.durable.max(position);
        vector
    }

    /// The write that this node is about to execute in place of a lost one, with what that one has made of it.
    pub fn again(&self) -> Option<Again> {
        match &self.answer {
            Answer::Here(delivered) => delivered.again.as_deref().cloned(),
            _ => None,
        }
    }

    /// Takes the vector that the last answer showed beyond what is applied here.
    pub fn take_seen(&mut self) -> VersionVector {
        std::mem::take(&mut self.seen)
    }

    /// Takes the counts of the keys that primaries have looked up for this connection.
    pub fn take_forwarded_lookups(&mut self) -> Lookups {
        std::mem::take(&mut self.forwarded_lookups)
    }

    /// The copies that the last write was to have, the executing node's among them.
    pub fn promised(&self) -> Copies {
        self.last.promised
    }

    /// How the last command was answered. `staleness` is that of the member's own records of some keys.
    pub fn receipt(
        &self,
        region: &str,
        region_of: impl Fn(NodeId) -> String,
        staleness: impl FnOnce(&[&[u8]]) -> Option<Time>,
    ) -> Receipt {
        let last = &self.last;
        let (source, delivered) = last.delivered.as_deref().cloned().unwrap_or_default();
        let mut regions = vec![region.to_owned()];
        for other in delivered.regions.iter().map(|&node| region_of(node)) {
            if !regions.contains(&other) {
                regions.push(other);
            }
        }
        let ms = |time: Time| time.as_millis() as u64;
        let staleness_ms = match source {
            _ if last.wrote => Some(0),
            Source::Forwarded => delivered.staleness.map(ms),
            _ => staleness(&self.read_keys.get()).map(ms),
        };
        Receipt {
            ack: last.wrote.then_some(last.ack),
            held_by: match source {
                _ if !last.wrote => 0,
                Source::Forwarded => delivered.copies,
                _ => regions.len().max(delivered.copies),
            },
            decided_by: regions.get(1).filter(|_| last.wrote && source == Source::Forwarded).cloned(),
            read: source,
            staleness_ms,
            regions,
            wan_bytes: delivered.wan_bytes + if last.wrote { last.sent_bytes } else { 0 },
            waited_ms: ms(delivered.waited),
            fallback: delivered.fallback,
        }
    }
}

impl Answer {
    /// For the receipt of a command that ran over the member's own records.
    fn delivered_here(self) -> Option<Box<(Source, Delivered)>> {
        match self {
            Answer::Here(delivered) => Some(Box::new((Source::Local, delivered))),
            _ => None,
        }
    }
}

/// How many writes of one pipeline are forwarded before the first one is answered.
const AHEAD_MAX: usize = 1024;
