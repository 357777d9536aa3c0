//! Requests from other regions. An answer is sent once everything that it shows is durable here, and committed.

mod long_answers;

use std::collections::VecDeque;
use std::ops::ControlFlow::{self, Break, Continue};

use bytes::Bytes;
use lc_core::{NodeId, VersionVector};
use lc_db::{Reply, Work};
use lc_journal::Position;
use lc_repl::Time;

use super::requests::may_omit_rows;
use crate::member::slices::reads::{Deferral, Read, ReadStep, Reader};
use crate::member::{Member, Outgoing};
use crate::wire::{self, Answer, Ask};
use crate::{CommitState, Dependency, Label};

/// Answers that show writes which are not durable yet, and requests that need writes which are not applied yet; oldest first.
#[derive(Default)]
pub(crate) struct Answers {
    waiting: VecDeque<Waiting>,
    /// Answers that show uncommitted writes.
    uncommitted: Vec<(Dependency, Waiting)>,
    bytes: usize,
    deferred: VecDeque<Deferred>,
    /// How many reads run on snapshots.
    long: usize,
}

/// An answer that is sent once the journal is durable up to a position.
struct Waiting {
    position: Position,
    answer: Outgoing,
    /// The request that it answers; `None` for a state transfer request.
    question: Option<Deferred>,
}

/// A request that arrived before the writes that its session has seen, or before a placement that its region knows. It
/// is answered once those have arrived.
struct Deferred {
    to: NodeId,
    id: u64,
    ask: Ask,
    since: Time,
    since_wall_ms: u64,
}

/// An answer with the position that must be durable before it is sent. `Break`: the read is long, and has been stopped.
type Answered = ControlFlow<ReadState, (Answer, Option<Position>)>;

/// What an answer says about the rows that a read has seen.
#[derive(Clone)]
struct ReadState {
    applied: VersionVector,
    staleness_ms: Option<u64>,
}

impl ReadState {
    fn answer(self, outcome: Result<Reply, lc_db::Error>) -> Answer {
        match outcome {
            // Another region can serve the records that this node cannot read.
            Err(error @ lc_db::Error::Rows(_)) => Answer::Refused { why: error.to_string() },
            reply => Answer::Reply { reply: reply.into(), applied: self.applied, staleness_ms: self.staleness_ms },
        }
    }
}

impl Answers {
    /// Sends an answer once the journal is durable up to a position. If the queue is full the answer is dropped, and
    /// the peer retries here or in another region.
    pub(crate) fn when_durable(&mut self, position: Position, answer: Outgoing) {
        self.wait(Waiting { position, answer, question: None });
    }

    fn wait(&mut self, waiting: Waiting) {
        if self.bytes + waiting.answer.frame.len() <= WAITING_BYTES_MAX {
            self.bytes += waiting.answer.frame.len();
            self.waiting.push_back(waiting);
        }
    }

    /// A placement has changed. Waiting answers may show records that the peer must no longer receive, so their
    /// requests are answered again.
    pub(crate) fn placements_changed(&mut self) {
        self.bytes = 0;
        self.deferred.extend(self.waiting.drain(..).filter_map(|waiting| waiting.question));
        self.deferred.extend(self.uncommitted.drain(..).filter_map(|(_, waiting)| waiting.question));
    }

    /// Sends an answer once it is durable, and the writes that it shows are committed.
    fn send_later(&mut self, dependency: Dependency, waiting: Waiting) {
        if dependency.is_empty() {
            self.wait(waiting);
        } else if self.uncommitted.len() < DEFERRED_MAX && self.bytes + waiting.answer.frame.len() <= WAITING_BYTES_MAX
        {
            self.bytes += waiting.answer.frame.len();
            self.uncommitted.push((dependency, waiting));
        }
    }
}

impl Member {
    pub(crate) fn on_ask(&mut self, now: Time, wall_ms: u64, to: NodeId, id: u64, ask: &Ask, out: &mut Vec<Outgoing>) {
        if let Ask::Write(write) = ask {
            return self.on_forwarded((now, wall_ms), (to, id), write, out);
        }
        if (!self.can_judge(ask) || self.is_ask_cold(wall_ms, ask))
            && self.exchange.answers.deferred.len() < DEFERRED_MAX
        {
            self.exchange.answers.deferred.push_back(Deferred {
                to,
                id,
                ask: ask.clone(),
                since: now,
                since_wall_ms: wall_ms,
            });
            return;
        }
        self.answer(now, wall_ms, to, id, ask, out);
    }

    /// Refuses a request of a kind that only later releases know.
    pub(crate) fn refuse_unknown(to: NodeId, id: u64, kind: u32, out: &mut Vec<Outgoing>) {
        let why = format!("it does not support requests of kind {kind}");
        out.push(Outgoing::metadata(to, wire::encode_answer(id, &Answer::Refused { why })));
    }

    /// Answers deferred requests whose writes have been applied meanwhile, or that have waited too long.
    pub(crate) fn answer_deferred(&mut self, now: Time, out: &mut Vec<Outgoing>) {
        self.release_committed_answers(now, out);
        for deferred in std::mem::take(&mut self.exchange.answers.deferred) {
            let waited = now.saturating_sub(deferred.since);
            let is_cold = || self.is_ask_cold(deferred.since_wall_ms, &deferred.ask);
            if waited < DEFERRED_FOR && (!self.can_judge(&deferred.ask) || is_cold()) {
                self.exchange.answers.deferred.push_back(deferred);
                continue;
            }
            let wall_ms = deferred.since_wall_ms + waited.as_millis() as u64;
            self.answer(now, wall_ms, deferred.to, deferred.id, &deferred.ask, out);
        }
    }

    /// Passes on the answers whose writes are committed. The peer turns to another region if an answer is dropped.
    fn release_committed_answers(&mut self, now: Time, out: &mut Vec<Outgoing>) {
        for (dependency, waiting) in std::mem::take(&mut self.exchange.answers.uncommitted) {
            let is_late = waiting.question.as_ref().is_none_or(|question| now >= question.since + UNCOMMITTED_FOR);
            let (state, durable) = (self.state_of(&dependency), self.durable());
            let answers = &mut self.exchange.answers;
            if state == CommitState::Pending && !is_late {
                answers.uncommitted.push((dependency, waiting));
                continue;
            }
            answers.bytes -= waiting.answer.frame.len();
            match state {
                CommitState::Committed if waiting.position <= durable => out.push(waiting.answer),
                CommitState::Committed => answers.wait(waiting),
                CommitState::Pending | CommitState::Discarded => {}
            }
        }
    }

    fn answer(&mut self, now: Time, wall_ms: u64, to: NodeId, id: u64, ask: &Ask, out: &mut Vec<Outgoing>) {
        if matches!(ask, Ask::Read { fresh_ms: Some(_), .. }) {
            self.note_standing(now);
        }
        // The entry that made this member fail may be the one that the request waited for.
        let reads_rows = !matches!(ask, Ask::Unreplicated { .. });
        let refusal = self
            .has_records()
            .err()
            .filter(|_| reads_rows)
            .map(|error| (Answer::Refused { why: error.to_string() }, None));
        let (answered, touched) = self.observe(|member| match refusal {
            Some(refusal) => Continue(refusal),
            None => member.answered_from_memory(now, wall_ms, to, ask),
        });
        let question = || Deferred { to, id, ask: ask.clone(), since: now, since_wall_ms: wall_ms };
        let (answer, wait) = match answered {
            Continue(answered) => answered,
            Break(read) => return self.answer_on_snapshot(question(), read, out),
        };
        let dependency = self.dependency_of(&touched);
        let frame = wire::encode_answer(id, &answer);
        let label = match &answer {
            Answer::Refused { .. } => Label::Metadata,
            Answer::Unreplicated { .. } => Label::filtered_by(&self.tables),
            _ => ask.label(),
        };
        let answer = Outgoing { to, frame, label };
        if wait.is_none() && dependency.is_empty() {
            return out.push(answer);
        }
        self.exchange
            .answers
            .send_later(dependency, Waiting { position: wait.unwrap_or_default(), answer, question: Some(question()) });
    }

    fn answered_from_memory(&self, now: Time, wall_ms: u64, to: NodeId, ask: &Ask) -> Answered {
        match lc_store::without_waiting_if(self.records.is_remote, || self.answered(now, wall_ms, to, ask)) {
            (answered, fetches) if fetches.is_empty() => answered,
            _ => Continue((Answer::Refused { why: FETCHING.to_owned() }, None)),
        }
    }

    /// Whether a request needs rows from a bucket. Starts fetching them.
    fn is_ask_cold(&self, wall_ms: u64, ask: &Ask) -> bool {
        match ask {
            Ask::Rows { keys } if self.records.is_remote => !self.fetch_quorum_rows(keys).is_empty(),
            Ask::Read { work, .. } if self.records.is_remote => {
                matches!(run_work(self, wall_ms, work).0, ReadStep::Wait(_))
            }
            _ => false,
        }
    }

    fn answered(&self, now: Time, wall_ms: u64, to: NodeId, ask: &Ask) -> Answered {
        Continue(match ask {
            Ask::Rows { keys } => match self.settings.may_have(&self.tables, to, keys) {
                Ok(()) => self.answer_rows(keys),
                Err(error) => (Answer::Refused { why: error.to_string() }, None),
            },
            Ask::Unreplicated { keys_max } => (self.unreplicated_request(to).answer(*keys_max), None),
            Ask::Write(_) => (Answer::Refused { why: "a write cannot be sent as a read request".to_owned() }, None),
            Ask::Read { fresh_ms: Some(_), placement, .. } if *placement > self.tables.placement_version() => {
                (Answer::Refused { why: "it has not received the current placements yet".to_owned() }, None)
            }
            Ask::Read { work, covers, fresh_ms, .. } => match self.settings.may_answer(&self.tables, to, work) {
                Ok(()) => {
                    let staleness = self.staleness_of_keys(now, &self.keys_to_check(&work.commands().key_list()));
                    self.answer_read(staleness, wall_ms, work, covers, *fresh_ms)?
                }
                Err(error) => (Answer::Refused { why: error.to_string() }, None),
            },
        })
    }

    /// Sends answers that have become durable.
    pub(crate) fn release_answers(&mut self, durable: Position, out: &mut Vec<Outgoing>) {
        while self.exchange.answers.waiting.front().is_some_and(|next| next.position <= durable) {
            let Some(Waiting { answer, .. }) = self.exchange.answers.waiting.pop_front() else { break };
            self.exchange.answers.bytes -= answer.frame.len();
            out.push(answer);
        }
        self.send_outcomes(out);
    }

    fn answer_rows(&self, keys: &[Bytes]) -> (Answer, Option<Position>) {
        if self.records.are_locked(keys) && may_omit_rows(&self.tables) {
            return (Answer::Rows { applied: self.shown(), rows: Vec::new() }, self.write_path.unsynced.wait_for(&[]));
        }
        let Some(applied) = self.covered_of(keys) else {
            let why = match self.records.are_locked(keys) {
                true => "it is still applying a long write to these keys",
                false => "it is still copying these records from another region",
            };
            return (Answer::Refused { why: why.to_owned() }, None);
        };
        match self.records.quorum_rows(&self.settings, &self.tables, keys) {
            Ok(rows) => {
                let answer = Answer::Rows { applied, rows: rows.unwrap_or_default() };
                // The answer claims everything that is applied, so all of it must be durable; usually it is.
                (answer, self.write_path.unsynced.wait_for(&[]))
            }
            Err(error) => (Answer::Refused { why: error.to_string() }, None),
        }
    }

    /// Whether this node has applied the writes that the session has seen, and knows the placement of the keys. If not,
    /// both may arrive at any moment.
    fn can_judge(&self, ask: &Ask) -> bool {
        match ask {
            Ask::Rows { keys } => !self.records.are_locked(keys) || may_omit_rows(&self.tables),
            Ask::Write(_) | Ask::Unreplicated { .. } => true,
            Ask::Read { work, covers, fresh_ms, placement } => {
                let knows_holders = fresh_ms.is_none() || *placement <= self.tables.placement_version();
                let keys = work.commands().key_list();
                knows_holders && self.has_had(&keys, covers) && !self.records.are_locked(&keys)
            }
        }
    }

    fn answer_read(
        &self,
        staleness: Option<Time>,
        wall_ms: u64,
        work: &Work,
        covers: &VersionVector,
        fresh_ms: Option<u64>,
    ) -> Answered {
        if let Some(ms) = fresh_ms
            && staleness.is_none_or(|staleness| staleness > Time::from_millis(ms))
        {
            let known = staleness.map_or("unknown".to_owned(), |staleness| format!("{} ms", staleness.as_millis()));
            return Continue((Answer::Refused { why: format!("its staleness is {known}") }, None));
        }
        let keys = work.commands().key_list();
        if !self.has_had(&keys, covers) {
            return Continue((Answer::Refused { why: "it also lacks some of the required writes".to_owned() }, None));
        }
        let applied = self.covered_of(&keys).filter(|_| !keys.is_empty()).unwrap_or_else(|| self.shown());
        let read = ReadState { applied, staleness_ms: staleness.map(|staleness| staleness.as_millis() as u64) };
        let (answer, durable) = match run_work(self, wall_ms, work) {
            (ReadStep::Done(outcome), durable) => (read.answer(outcome), durable),
            (ReadStep::Long, _) => return Break(read),
            (ReadStep::Wait(_), _) => (Answer::Refused { why: FETCHING.to_owned() }, None),
        };
        let durable = durable.filter(|_| !matches!(answer, Answer::Refused { .. }));
        Continue((answer, durable))
    }
}

fn run_work(member: &Member, wall_ms: u64, work: &Work) -> (ReadStep, Option<Position>) {
    let deferral = if member.settings.slices.is_some() { Deferral::SnapshotOrWait } else { Deferral::Wait };
    let keys = work.commands().key_list();
    let keys: Vec<&[u8]> = keys.slices().collect();
    let read = Read { moment: (wall_ms, wall_ms), keys: &keys, reader: Reader::Peer, deferral };
    member.run_read(read, &mut |view| work.run(view))
}

const FETCHING: &str = "it is fetching the records from its bucket";
/// The most deferred requests; further ones are refused.
const DEFERRED_MAX: usize = 1024;
/// How long a request is deferred. After that, the peer has turned to another region.
const DEFERRED_FOR: Time = Time::from_millis(200);
/// How long an answer waits for a commit.
const UNCOMMITTED_FOR: Time = Time::from_secs(2);
/// Bytes of answers that wait for the disk or a commit; further answers are dropped.
const WAITING_BYTES_MAX: usize = 32 << 20;
