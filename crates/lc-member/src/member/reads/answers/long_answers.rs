//! Long reads for other regions, which run on a snapshot.

use lc_db::{Error, Reply, Txn};
use lc_journal::Position;
use lc_repl::Time;

use super::{Answers, Deferred, ReadState, Waiting};
use crate::member::Member;
use crate::member::slices::jobs::Task;
use crate::member::slices::long_write::LongWrite;
use crate::wire::{self, Answer, Ask};
use crate::{Dependency, Label, Outgoing};

struct LongAnswer {
    question: Deferred,
    state: ReadState,
    /// The writes of the snapshot that must be committed, and durable, before the answer is sent.
    dependency: Dependency,
    position: Position,
    /// The placement version at the snapshot.
    placement: u64,
    answer: Option<Outgoing>,
}

impl Task for LongAnswer {
    fn run(&mut self, txn: &mut Txn<'_>) -> Result<Reply, Error> {
        let Deferred { to, id, ask: ask @ Ask::Read { work, .. }, .. } = &self.question else { return Ok(Reply::Nil) };
        let answer = self.state.clone().answer(work.run(&txn.view()));
        let label = if matches!(answer, Answer::Refused { .. }) { Label::Metadata } else { ask.label() };
        self.answer = Some(Outgoing { to: *to, frame: wire::encode_answer(*id, &answer), label });
        Ok(Reply::Nil)
    }

    fn finish(
        self: Box<Self>,
        member: &mut Member,
        (now, _): (Time, u64),
        write: &mut LongWrite,
        out: &mut Vec<Outgoing>,
    ) {
        member.end_long_write(write);
        member.exchange.answers.long -= 1;
        let LongAnswer { question, dependency, position, placement, answer, .. } = *self;
        // The time for the commit begins now.
        let question = Deferred { since: now, ..question };
        match answer.filter(|_| placement == member.tables.placement_version()) {
            None => member.exchange.answers.deferred.push_back(question),
            Some(answer) if dependency.is_empty() && position <= member.durable() => out.push(answer),
            Some(answer) => {
                member.exchange.answers.send_later(dependency, Waiting { position, answer, question: Some(question) })
            }
        }
    }
}

impl Answers {
    /// Whether reads of other regions run on snapshots.
    pub(crate) fn has_long_answers(&self) -> bool {
        self.long > 0
    }
}

impl Member {
    /// Starts a job that answers a long read. If no snapshot can be taken now, the peer turns to another region.
    pub(super) fn answer_on_snapshot(&mut self, question: Deferred, state: ReadState, out: &mut Vec<Outgoing>) {
        let Deferred { to, id, ask: Ask::Read { ref work, .. }, since_wall_ms, .. } = question else { return };
        let dependency = self.dependency_on_tables(&work.commands().sample_keys(&self.tables));
        let position = self.write_path.unsynced.wait_for(&[]).unwrap_or_default();
        let placement = self.tables.placement_version();
        let task = LongAnswer { question, state, dependency, position, placement, answer: None };
        if self.start_read_job(since_wall_ms, Box::new(task)) {
            self.exchange.answers.long += 1;
        } else {
            let refusal = Answer::Refused { why: "it is busy with other long commands".to_owned() };
            out.push(Outgoing::metadata(to, wire::encode_answer(id, &refusal)));
        }
    }
}
