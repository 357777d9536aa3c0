//! A client's command on its way through a member: whether it runs now, waits for other regions or for the journal, runs again, reads the merged records
//! of several regions, and which conditions its reply has to wait for.
//!
//! ```text
//! ready ──── demand ────► asks ──── settled ────► settled ──── the same command again ────► ready
//!    └────── write ─────► the journal is full ─── something became durable, the same command again
//! ```
//!
//! In:    the executions of a command by `lc_db::Session`, what the member has settled, the time.
//! Out:   replies; `Error::Later` where the same command is to be executed again; the position that must be durable, and the regions that must hold the
//!        write, before a reply may leave.
//! Never: a lock, a task, a clock. The caller waits and hands in the member: a connection in `lc-node`, a client in `lc-sim`.

use std::ops::ControlFlow;

use lc_core::{NodeId, VersionVector};
use lc_crdt::JoinedKeys;
use lc_db::{AckRequirement, Again, Error, Message, ReadRequirement, Receipt, Reply, Source, View};
use lc_journal::Position;
use lc_policy::{Ack, Copies};
use lc_repl::Time;

use crate::{CommitState, Delivered, Dependency, LongRead, Member, Outgoing, Settled, Ticket};

mod read_keys;

use read_keys::ReadKeys;

/// The state of one connection's command, and how the last one was answered.
#[derive(Default)]
pub struct Request {
    step: Step,
    /// How long a write may wait for room in the journal.
    journal_wait: Time,
    journal_full_since: Option<Time>,
    /// The copies that the next write is to have, and the regions that count.
    ack_requirement: Option<AckRequirement>,
    /// The position that must be durable before the replies made so far may leave.
    wait: Option<Position>,
    /// The ticket that settles once enough regions hold the write.
    hold: Option<Ticket>,
    /// Whether the ticket is that of a read, or of a request that was carried out before.
    holds_read: bool,
    /// Whether the ticket only waits for the commit of writes that the command saw.
    holds_for_commit: bool,
    /// The uncommitted writes that the last read saw, until [`Request::hold_read`].
    read_dependency: Dependency,
    /// The pattern of a listing whose keys all belong to one table.
    listed: Option<Vec<u8>>,
    /// The uncommitted writes that the last write saw or made. Its messages wait for them.
    write_dependency: Dependency,
    /// The vector that an answer showed beyond what is applied here.
    seen: VersionVector,
    /// The request that the next write of a pipeline follows.
    last_asked: Option<Ticket>,
    last: Last,
    read_keys: ReadKeys,
}

/// How far a command is.
#[derive(Default)]
enum Step {
    /// The command waits for nothing.
    #[default]
    Ready,
    /// The member waits for other regions to meet the command's read requirement.
    Asks(Ticket),
    /// The requirement is met, or cannot be met: the same command is about to be executed again.
    Settled(Settled),
    /// The command runs over the member's own records, which meet its requirement by now.
    Here(Delivered),
    /// The command reads the merged records of several regions, instead of the member's own.
    Merged(Box<JoinedKeys>, Delivered),
}

/// How the last command was answered.
struct Last {
    /// Set only if it took more than local work.
    delivered: Option<Box<(Source, Delivered)>>,
    wrote: bool,
    ack: Ack,
    /// The copies that its write was to have, the deciding node's among them.
    promised: Copies,
    /// Bytes of its entry times the nodes that it is sent to.
    sent_bytes: u64,
}

impl Default for Last {
    fn default() -> Last {
        Last { delivered: None, wrote: false, ack: Ack::Local, promised: Copies::ONE, sent_bytes: 0 }
    }
}

impl Request {
    /// For a connection on which nothing was asked yet.
    pub fn new(journal_wait: Time) -> Request {
        Request { journal_wait, ..Request::default() }
    }

    /// Runs a read at one moment of the member. [`Request::hold_read`] must follow if [`Request::saw_uncommitted`].
    pub fn read(
        &mut self,
        member: &Member,
        (wall_ms, seed): (u64, u64),
        keys: &[&[u8]],
        run: &mut dyn FnMut(&View<'_>) -> Result<Reply, Error>,
    ) -> Result<Reply, Error> {
        let is_plain = matches!(self.step, Step::Ready) && self.last.delivered.is_none();
        self.drop_commit_hold();
        let (outcome, wait) = match is_plain {
            true => member.read_observed((wall_ms, seed), keys, run, &mut self.read_dependency),
            false => self.read_after_others(member, (wall_ms, seed), keys, run),
        };
        self.last.wrote = false;
        self.read_keys.set(if member.all_plain() { &[] } else { keys });
        self.must_wait(wait);
        outcome
    }

    /// Whether the last read saw writes that are not known to be committed.
    pub fn saw_uncommitted(&self) -> bool {
        !self.read_dependency.is_empty()
    }

    /// Makes the reply of the last read wait until the writes that it saw are committed. Reads share the member, so they
    /// cannot do this themselves.
    pub fn hold_read(&mut self, member: &mut Member, now: Time) {
        let mut dependency = std::mem::take(&mut self.read_dependency);
        if let Some(pattern) = self.listed.as_deref().filter(|_| member.state_of(&dependency) == CommitState::Pending) {
            dependency = member.dependency_on_tables(&[pattern]);
        }
        if self.hold.is_none() {
            self.hold = member.wait_for_commit(now, dependency);
            self.holds_for_commit = true;
        }
    }

    /// Answers [`lc_db::Engine::list_only`].
    pub fn list_only(&mut self, pattern: Option<&[u8]>) {
        self.listed = pattern.map(<[u8]>::to_vec);
    }

    /// The command runs again, and its reply no longer depends on what it saw before.
    fn drop_commit_hold(&mut self) {
        if std::mem::take(&mut self.holds_for_commit) {
            self.hold = None;
        }
    }

    /// Whether the messages of the last write must go to [`Request::publish_later`].
    pub fn wrote_uncommitted(&self) -> bool {
        !self.write_dependency.is_empty()
    }

    /// Publishes a message of the last write once that write, and everything that it saw, is committed.
    pub fn publish_later(&self, member: &mut Member, message: Message) {
        member.publish_after(&self.write_dependency, vec![message]);
    }

    /// Whether the next read runs over rows that other regions sent, so that [`Request::read_again`] cannot repeat it.
    pub fn reads_merged(&self) -> bool {
        matches!(self.step, Step::Merged(..))
    }

    /// Repeats a read that was stopped because it is long. `Continue`: the caller releases the member, and runs the
    /// read on the snapshot.
    pub fn read_again(
        &mut self,
        member: &mut Member,
        moment: (u64, u64),
        keys: &[&[u8]],
        run: &mut dyn FnMut(&View<'_>) -> Result<Reply, Error>,
    ) -> ControlFlow<Result<Reply, Error>, LongRead> {
        if member.snapshots_wait_for_flush() {
            return ControlFlow::Break(Err(lc_crdt::RowError::Locked.into()));
        }
        let long_read = member.long_read(moment, keys);
        let mut run_unless_deferred =
            |view: &View<'_>| if long_read.is_some() { Ok(Reply::Nil) } else { from_memory(view, run) };
        let (outcome, wait) = member.read_observed(moment, keys, &mut run_unless_deferred, &mut self.read_dependency);
        if long_read.is_some() && outcome.is_ok() {
            self.read_dependency.merge(member.dependency_on_tables(keys));
        }
        self.must_wait(wait);
        long_read.filter(|_| outcome.is_ok()).map_or(ControlFlow::Break(outcome), ControlFlow::Continue)
    }

    /// A read over records that other regions sent, or after waiting for them, or the first one after such a command.
    #[cold]
    fn read_after_others(
        &mut self,
        member: &Member,
        (wall_ms, seed): (u64, u64),
        keys: &[&[u8]],
        run: &mut dyn FnMut(&View<'_>) -> Result<Reply, Error>,
    ) -> (Result<Reply, Error>, Option<Position>) {
        match std::mem::take(&mut self.step) {
            Step::Merged(merged, delivered) => {
                self.seen = delivered.seen.clone();
                self.last.delivered = Some(Box::new((Source::Quorum(delivered.copies), delivered)));
                self.read_dependency = member.dependency_on(keys);
                member.read_merged(wall_ms, seed, keys, &merged, run)
            }
            // An earlier command may have waited for merged records and not needed them after all; they are no answer to this one.
            step => {
                self.last.delivered = step.delivered_here();
                member.read_observed((wall_ms, seed), keys, run, &mut self.read_dependency)
            }
        }
    }

    /// Runs a strong read, on the keys' primary or under a read lease. [`Request::hold_read`] must follow.
    pub fn read_latest(
        &mut self,
        member: &mut Member,
        now: Time,
        moment: (u64, u64),
        (keys, ack_requirement): (&[&[u8]], Option<AckRequirement>),
        run: &mut dyn FnMut(&View<'_>) -> Result<Reply, Error>,
    ) -> Result<Reply, Error> {
        self.hold = None;
        member.note_time(now);
        let is_leased = member.holds_read_lease(keys);
        if !is_leased {
            member.check_latest(keys)?;
        }
        let outcome = self.read(member, moment, keys, run);
        if let Some(ack_requirement) = ack_requirement.filter(|ack| !is_leased && member.lacks_copies(keys, ack)) {
            let seen = (std::mem::take(&mut self.read_dependency), member.last_dot());
            (self.hold, self.holds_read) = (member.hold_reply(now, seen, Some(ack_requirement)), true);
        }
        outcome
    }

    /// Runs a write, and registers its promise before anybody else has a turn. [`Error::JournalFull`] goes to
    /// [`Request::wait_for_journal`].
    pub fn write<T>(
        &mut self,
        member: &mut Member,
        now: Time,
        run: impl FnOnce(&mut Member) -> (Result<T, Error>, Option<Position>),
    ) -> Result<T, Error> {
        let ack_requirement = self.ack_requirement.take();
        (self.hold, self.holds_read, self.holds_for_commit) = (None, false, false);
        member.caught_up()?;
        member.note_time(now);
        let before = member.last_dot();
        let ((outcome, wait), touched) = member.observe(run);
        if outcome.as_ref().is_err_and(|error| error.is_over_budget() || error.is_locked()) {
            // The same write runs again, on a snapshot or later.
            self.ack_requirement = ack_requirement;
            return outcome;
        }
        if matches!(outcome, Err(Error::JournalFull { .. })) {
            return outcome;
        }
        self.journal_full_since = None;
        let dot = member.last_dot();
        let wrote = outcome.is_ok() && dot != before;
        self.last = Last {
            delivered: std::mem::take(&mut self.step).delivered_here(),
            wrote,
            ack: ack_requirement.as_ref().map_or(Ack::Local, |ack_requirement| ack_requirement.ack),
            promised: ack_requirement.as_ref().map_or(Copies::ONE, |ack_requirement| ack_requirement.copies),
            sent_bytes: if wrote { member.last_entry_bytes() as u64 * member.peer_count() as u64 } else { 0 },
        };
        let tells_again = |ack_requirement: &AckRequirement| {
            outcome.is_ok() && ack_requirement.has_id && !member.has_copies(ack_requirement)
        };
        let holds = ack_requirement.filter(|ack_requirement| wrote || tells_again(ack_requirement));
        self.write_dependency = match Dependency::applies_to(&outcome) {
            true => member.dependency_of(&touched),
            false => Dependency::default(),
        };
        self.holds_for_commit = holds.is_none() && !wrote;
        self.hold = member.hold_reply(now, (self.write_dependency.clone(), before), holds);
        self.holds_read = !wrote;
        self.must_wait(wait);
        outcome
    }

    /// The journal had no room for the write, or other writes wait for room already. [`Error::Later`]: the same command is to be executed again once the
    /// journal has become durable up to a later position; any other error: the write has waited long enough.
    pub fn wait_for_journal(&mut self, now: Time, full: &Error) -> Error {
        let since = *self.journal_full_since.get_or_insert(now);
        if now.saturating_sub(since) < self.journal_wait { Error::Later } else { self.refuse_write(full) }
    }

    /// The write does not wait for the journal any longer; nothing of it was done.
    pub fn refuse_write(&mut self, full: &Error) -> Error {
        self.journal_full_since = None;
        self.step = Step::Ready;
        let waited_ms = self.journal_wait.as_millis();
        Error::Unavailable(format!("{full}; the write was not applied after waiting {waited_ms} ms, retry"))
    }

    /// How long the write may still wait for the journal; `None`: it does not wait for the journal.
    pub fn journal_wait_left(&self, now: Time) -> Option<Time> {
        self.journal_full_since.map(|since| (since + self.journal_wait).saturating_sub(now))
    }

    /// Answers [`lc_db::Engine::require`]. `ask` hands the read requirement to the member, and returns the ticket that settles it; `None`: it is met already.
    pub fn require(
        &mut self,
        requirement: ReadRequirement,
        ask: impl FnOnce(ReadRequirement) -> Option<Ticket>,
    ) -> Result<Option<Reply>, Error> {
        self.drop_commit_hold();
        let settled = match std::mem::take(&mut self.step) {
            Step::Settled(settled) => settled,
            step => {
                let Some(ticket) = ask(requirement) else {
                    // The command may run again because the journal was full, and has waited for other regions before.
                    self.step = if matches!(step, Step::Here(_)) { step } else { Step::Ready };
                    return Ok(None);
                };
                (self.step, self.last_asked) = (Step::Asks(ticket), Some(ticket));
                return Err(Error::Later);
            }
        };
        match settled {
            Settled::Here(delivered) | Settled::Held(delivered) => self.step = Step::Here(delivered),
            Settled::Merged(merged, delivered) => self.step = Step::Merged(merged, delivered),
            Settled::Answered(reply, delivered) => {
                self.seen = delivered.seen.clone();
                self.last = Last {
                    wrote: delivered.decided.is_some(),
                    ack: delivered.decided.unwrap_or_default(),
                    delivered: Some(Box::new((Source::Forwarded, delivered))),
                    ..Last::default()
                };
                return Ok(Some(reply));
            }
            Settled::Failed(error) | Settled::NotHeld(error, _) => return Err(error),
            // Only questions of operators are answered so.
            Settled::Unheld(_) => {}
        }
        Ok(None)
    }

    /// Answers [`lc_db::Engine::forward_ahead`]: forwards the next write of the pipeline, to be executed after the last one that was forwarded.
    pub fn forward_ahead(
        &mut self,
        member: &mut Member,
        now: Time,
        requirement: ReadRequirement,
        out: &mut Vec<Outgoing>,
    ) -> Option<Ticket> {
        let ticket = member.forward_after(now, requirement, self.last_asked?, out)?;
        self.last_asked = Some(ticket);
        Some(ticket)
    }

    /// The client has disconnected while its blocking command waits at the primary. The command still settles.
    pub fn cancel(&self, member: &mut Member, now: Time, out: &mut Vec<Outgoing>) {
        if let Step::Asks(ticket) = self.step {
            member.cancel_blocked(now, ticket, out);
        }
    }

    /// The command was refused, perhaps before any read or write began: nothing of it was done.
    pub fn refused(&mut self) {
        (self.step, self.last) = (Step::Ready, Last::default());
    }

    /// The command waits for a locked key. It states its requirements again when it is executed again.
    pub fn waits_for_key(&mut self) {
        (self.ack_requirement, self.journal_full_since) = (None, None);
    }

    /// Makes the reply to the next write wait until this many regions hold it.
    pub fn ack_requirement(&mut self, ack_requirement: AckRequirement) {
        self.ack_requirement = Some(ack_requirement);
    }

    /// Whether this ticket settles the command's read requirement. The command is to be executed again then.
    pub fn asks(&self, ticket: Ticket) -> bool {
        matches!(self.step, Step::Asks(asked) if asked == ticket)
    }

    /// Whether [`Request::settled`] was called, and the command has not stated its requirement again yet.
    pub fn is_settled(&self) -> bool {
        matches!(self.step, Step::Settled(_))
    }

    /// Whether the reply waits for this ticket.
    pub fn holds(&self, ticket: Ticket) -> bool {
        self.hold == Some(ticket)
    }

    /// The read requirement is met, or cannot be met: the same command is to be executed again.
    pub fn settled(&mut self, settled: Settled) {
        self.step = Step::Settled(settled);
    }

    /// Enough regions have the write, or the client must be told why not; the write stays in either case.
    pub fn held(&mut self, settled: Settled) -> Result<(), Error> {
        self.hold = None;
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

    /// The reply must not leave before this position of the journal is durable.
    pub fn must_wait(&mut self, position: Option<Position>) {
        self.wait = self.wait.max(position);
    }

    /// Whether the replies made so far may leave, with the journal durable up to here.
    pub fn may_leave(&self, durable: Position) -> bool {
        self.hold.is_none() && self.wait.unwrap_or_default() <= durable
    }

    /// Takes the position that must be durable before the replies made so far may leave.
    pub fn take_wait(&mut self) -> Option<Position> {
        self.wait.take()
    }

    /// Takes the ticket that must settle before the reply to the last write may leave.
    pub fn take_hold(&mut self) -> Option<Ticket> {
        self.hold.take()
    }

    /// The write that this node is about to decide in place of a lost one, with what that one has made of it.
    pub fn again(&self) -> Option<Again> {
        match &self.step {
            Step::Here(delivered) => delivered.again.as_deref().cloned(),
            _ => None,
        }
    }

    /// Takes the vector that the last answer showed beyond what is applied here.
    pub fn take_seen(&mut self) -> VersionVector {
        std::mem::take(&mut self.seen)
    }

    /// The copies that the last write was to have, the deciding node's among them.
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

/// Runs a long read that holds the member, and so must not wait for a bucket.
fn from_memory(view: &View<'_>, run: &mut dyn FnMut(&View<'_>) -> Result<Reply, Error>) -> Result<Reply, Error> {
    let (outcome, fetches) = lc_store::without_waiting(|| run(view));
    if fetches.is_empty() { outcome } else { Err(lc_crdt::RowError::Unreachable.into()) }
}

impl Step {
    /// For the receipt of a command that ran over the member's own records.
    fn delivered_here(self) -> Option<Box<(Source, Delivered)>> {
        match self {
            Step::Here(delivered) => Some(Box::new((Source::Local, delivered))),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests;
