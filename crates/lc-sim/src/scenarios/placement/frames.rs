//! Frames on their way, checked as they leave: a region that knows a placement sends nothing against it.

use bytes::Bytes;
use lc_crdt::{Entry, KeyRows};
use lc_member::wire::{self, Answer, Ask};
use lc_member::{Frame, Outgoing};
use lc_repl::Message;

use super::bug::notes;
use super::place::receives;
use super::plan::{RESTRICTED, tells};
use super::{PlacementBug, PlacementScenario};
use crate::cluster::{Frames, Links};
use crate::settings::node;

impl Frames for PlacementScenario {
    fn before_send(&mut self, from: usize, frames: &mut Vec<Outgoing>) {
        if self.bug == Some(PlacementBug::QuestionToEverybody) {
            let asks = |sent: &&Outgoing| matches!(wire::decode(sent.frame.clone()), Ok(Frame::Ask { .. }));
            if let Some(sent) = frames.iter().find(asks).cloned() {
                let others = (0..self.places.len()).filter(|&other| other != from).map(node);
                frames.extend(others.map(|to| Outgoing { to, ..sent.clone() }));
            }
        }
    }

    fn on_send(&mut self, from: usize, to: usize, frame: Bytes) {
        let frame = self.mistaken(from, to, frame);
        self.check_sent(from, to, &frame);
        self.trace_and_transmit(from, to, frame);
    }

    fn on_frame(&mut self, from: usize, to: usize, frame: Bytes) -> Vec<Outgoing> {
        self.silences.note_frame(crate::settings::node(from), self.sim.layout.region_of(from), self.sim.now);
        let frame = match self.bug {
            Some(bug) => bug.change_arrived(frame, &self.places[to].machine.tables),
            None => frame,
        };
        let mut out = self.receive(from, to, frame.clone());
        // The request must be recorded before its response is sent.
        self.note_arrived(from, to, frame, &mut out);
        out
    }
}

impl PlacementScenario {
    /// The frame as a seeded bug changes it.
    fn mistaken(&self, from: usize, to: usize, frame: Bytes) -> Bytes {
        let (Some(bug), Some(member)) = (self.bug, &self.places[from].machine.member) else { return frame };
        let snapshot = member.snapshot();
        if bug == PlacementBug::AnswersAllTheSame
            && let Ok(Frame::Answer { id, answer: Answer::Refused { .. } }) = wire::decode(frame.clone())
            && let Some(Ok(Frame::Ask { ask: Ask::Rows { keys }, .. })) =
                self.asked.get(&(to, from, id)).map(|asked| wire::decode(asked.clone()))
        {
            let rows = keys.iter().map(|_| KeyRows::default()).collect();
            return wire::encode_answer(id, &Answer::Rows { applied: snapshot.applied, rows });
        }
        bug.change_sent(frame, |entry| self.executed.get(&entry.dot).cloned(), snapshot.digest)
    }

    fn check_sent(&mut self, from: usize, to: usize, frame: &Bytes) {
        let (sender, receiver) = (&self.places[from], self.places[to].name.clone());
        let told = |table: &&str| !receives(&sender.machine.tables, &receiver, table) && tells(frame, table);
        if let Some(table) = RESTRICTED.into_iter().find(told) {
            self.sim.violation("residency", format!("{from} sent {to} something of {table}: {}", shown(frame)));
        }
        match wire::decode(frame.clone()) {
            Ok(Frame::Entries { entries, .. }) => self.check_entries(from, to, entries),
            Ok(Frame::Answer { id, answer }) => self.check_answer(from, to, id, &answer),
            _ => {}
        }
    }

    /// No region is sent an entry without parts that it should have, unless a lost region may have had the rest.
    fn check_entries(&mut self, from: usize, to: usize, entries: Vec<Bytes>) {
        let (sender, receiver) = (&self.places[from], &self.places[to].name);
        let entries: Vec<Entry> = entries.into_iter().filter_map(|bytes| Entry::decode(bytes).ok()).collect();
        let lacks = |entry: &&Entry| notes(entry).any(|table| receives(&sender.machine.tables, receiver, table));
        let lacking = entries.iter().find(lacks).filter(|_| !sender.knows_of_a_loss());
        let what = lacking.map(|entry| format!("{from} sent {to} {} with less than it should have", entry.dot));
        self.report.stripped += entries.iter().filter(|entry| notes(entry).next().is_some()).count() as u64;
        what.into_iter().for_each(|what| self.sim.violation("relays", what));
    }

    /// A region that must not have a key does not answer for it.
    fn check_answer(&mut self, from: usize, to: usize, id: u64, answer: &Answer) {
        let Some(asked) = self.asked.get(&(to, from, id)) else { return };
        let answers = !matches!(answer, Answer::Refused { .. });
        let lacks = |table: &&str| !self.places[from].holds(table) && tells(asked, table);
        if answers && let Some(table) = RESTRICTED.into_iter().find(lacks) {
            self.sim.violation("answers", format!("{from} must not have {table} and answered {to} about it"));
        }
        self.report.answers += u64::from(answers);
    }

    /// Remembers questions, and which digests were compared.
    fn note_arrived(&mut self, from: usize, to: usize, frame: Bytes, out: &mut Vec<Outgoing>) {
        match wire::decode(frame.clone()) {
            Ok(Frame::Ask { id, ask: Ask::Rows { .. } | Ask::Read { .. } }) => {
                self.asked.insert((from, to, id), frame);
            }
            Ok(Frame::Control(Message::Want { origin, after }))
                if self.bug.is_some_and(|bug| bug.can_forward_ahead()) =>
            {
                self.forward(from, to, origin, after, out);
            }
            Ok(Frame::Control(Message::Have { applied: Some(shared), .. })) => {
                let Some(member) = &self.places[to].machine.member else { return };
                if shared.at == member.snapshot().applied
                    && shared.placement == self.places[to].machine.tables.placement_version()
                {
                    self.compared.insert((from, to));
                    self.report.compared += 1;
                }
            }
            _ => {}
        }
    }

    /// A seeded bug: a region that is asked for an origin's entries sends all that it has.
    fn forward(&self, from: usize, to: usize, origin: lc_core::ReplicaId, after: u64, out: &mut Vec<Outgoing>) {
        let entries = self.places[to].machine.member.as_ref().and_then(|member| member.journal_entries().ok());
        let asked = |entry: &Entry| entry.dot.replica == origin && entry.dot.seq > after;
        let entries = entries.unwrap_or_default().into_iter().filter(asked).take(20).map(|entry| {
            let mut bytes = Vec::new();
            entry.encode(&mut bytes);
            Bytes::from(bytes)
        });
        let message = Message::Entries { entries: entries.collect(), urgent: false };
        out.push(Outgoing { to: node(from), frame: wire::encode(&message), label: lc_member::Label::Entries });
    }
}

fn shown(frame: &Bytes) -> String {
    let text = format!("{:?}", wire::decode(frame.clone()));
    text.chars().take(600).collect()
}
