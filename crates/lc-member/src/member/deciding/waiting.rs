//! Commands of other nodes that wait for an element of keys that this one decides.

use lc_core::NodeId;
use lc_db::{Again, Reply};
use lc_repl::Time;

use super::{Decisions, Known, Made, Open};
use crate::member::{Member, Outgoing, Ticket};
use crate::wire::{self, Answer, Decide, Decided};

/// A command of another node that stands in line here.
pub(super) struct WaitsHere {
    to: NodeId,
    id: u64,
    decide: Decide,
    /// Set if a node that is lost now was asked first.
    again: Option<Again>,
    ticket: Ticket,
    /// Then the answer is that there was nothing.
    until: Time,
    is_called: bool,
}

impl Decisions {
    /// Tells a command whose turn has come; false: the ticket is not one of those in this file.
    pub(in crate::member) fn call(&mut self, ticket: Ticket) -> bool {
        let waits = self.waiting.iter_mut().find(|waits| waits.ticket == ticket);
        waits.map(|waits| waits.is_called = true).is_some()
    }

    pub(in crate::member) fn serves_somebody(&self) -> bool {
        !self.waiting.is_empty()
    }
}

impl Member {
    pub(super) fn wait_here(
        &mut self,
        now: Time,
        (to, id): (NodeId, u64),
        (decide, again): (&Decide, Option<Again>),
        wait: Time,
    ) {
        let keys = decide.write.keys();
        let (ticket, _) = self.stand_in_line(now, None, &keys, decide.write.takes());
        // A newcomer looks once more, as something may have come before it stood in line.
        let waits = WaitsHere { to, id, decide: decide.clone(), again, ticket, until: now + wait, is_called: true };
        self.exchange.decisions.waiting.push(waits);
    }

    /// Runs the commands of other nodes whose turn has come, or whose time is over.
    pub(in crate::member) fn serve_others(&mut self, now: Time, wall_ms: u64, out: &mut Vec<Outgoing>) {
        let is_due = |waits: &mut WaitsHere| waits.is_called || now >= waits.until;
        let due: Vec<WaitsHere> = self.exchange.decisions.waiting.extract_if(.., is_due).collect();
        for mut waits in due {
            let keys = waits.decide.write.keys();
            let is_free = self.is_free(Some(waits.ticket), &keys) || !waits.decide.write.takes();
            let outcome = match is_free {
                true => self.decide_for(now, wall_ms, (waits.id, &waits.decide), waits.again.as_ref()),
                false => Ok(Made::nothing(Reply::NilArray)),
            };
            let (to, id) = (waits.to, waits.id);
            match outcome {
                Ok(made) if now < waits.until && waits.decide.write.waits(&made.reply).is_some() => {
                    waits.is_called = self.stand_in_line(now, Some(waits.ticket), &keys, waits.decide.write.takes()).1;
                    self.exchange.decisions.waiting.push(waits);
                    continue;
                }
                Ok(made) => self.exchange.decisions.open.push(Open {
                    to,
                    asker: waits.decide.asker,
                    id,
                    made,
                    label: crate::Label::of_command(&keys),
                }),
                Err(why) => {
                    let attempt = waits.decide.attempt;
                    self.asker(to, &waits.decide).known.insert(id, Known::NotHere(attempt));
                    let (by, outcome) =
                        (self.exchange.decisions.process, Decided::NotHere { why: why.to_string(), attempt });
                    out.push(Outgoing::metadata(to, wire::encode_answer(id, &Answer::Decided { by, outcome })));
                }
            }
            self.leave_line(waits.ticket);
        }
        self.answer_decided(out);
    }
}
