//! Clients in every region: their commands, as far as a member can carry them out, and the answers, compared with what others were told before.

use std::ops::Range;

use lc_db::{Error, Reply};

use super::control::{FAR, NEAR, key};
use super::transactions::{Purpose, TransactionBug};
use super::writes::{Kind, Write, was_not_applied};
use super::{Event, FailoverScenario};
use crate::clients::{Words, words};
use crate::cluster::call::Call;
use crate::cluster::{Calls, Commits, Workload, ms};

/// The client's aim.
#[derive(Clone, Debug)]
pub(crate) enum About {
    Write(usize),
    Transaction(usize),
    /// One command for each of these writes.
    Pipeline(Range<usize>),
    /// The blocking pop of this worker.
    Pop(usize),
    /// Reads a number that must be at least this.
    Number {
        key: String,
        least: i64,
    },
    /// Reads a set that must have the first so many members that were acknowledged.
    Members {
        key: String,
        least: usize,
    },
    /// Reads whatever is here.
    Any,
    /// A call of the transaction workload.
    Transactions(Purpose),
    /// The write of a SQL session with this number.
    Sql(u64),
}

impl About {
    pub(super) fn worker(&self) -> Option<usize> {
        if let About::Pop(worker) = self { Some(*worker) } else { None }
    }
}

impl Workload for FailoverScenario {
    fn on_request(&mut self, index: usize) {
        if self.transactions.is_some() {
            return self.on_transaction_request(index);
        }
        if self.sql.is_some() && self.sim.rng.chance(80.0) {
            return;
        }
        let table = if self.sim.rng.chance(65.0) { FAR } else { NEAR };
        if self.sim.rng.chance(70.0) {
            let write = self.new_write(table, None);
            return self.ask_again(index, write);
        }
        let is_number = self.sim.rng.chance(60.0);
        let key = key_of(&self.sim.rng, table, if is_number { "n" } else { "m" });
        let shown = self.shown.get(&key);
        let about = match (table, is_number) {
            (NEAR, _) => About::Any,
            (_, true) => About::Number { least: shown.map_or(0, |shown| shown.highest), key: key.clone() },
            (_, false) => About::Members { least: shown.map_or(0, |shown| shown.members.len()), key: key.clone() },
        };
        let command = if is_number { "GET" } else { "SMEMBERS" };
        self.begin(index, vec![words(&format!("{command} {key}"))], about);
    }

    fn note_commits(&mut self, index: usize, call: &mut Call<About>, _before: Commits) {
        self.queues.executing = call.about.worker();
        self.note_executed(index);
        self.queues.executing = None;
    }

    fn note_job_commits(&mut self, index: usize, _before: Commits) {
        self.queues.is_long_write = true;
        self.note_executed(index);
        self.queues.is_long_write = false;
    }

    fn executed(&mut self, call: &mut Call<About>) {
        if self.transaction_bug() == Some(TransactionBug::ReplyBeforeCommit) {
            call.waits.holds.clear();
        }
        if let Some(Reply::Error(Error::Unknown(_))) = call.replies.last() {
            // A node closes the connection instead of sending this error.
            call.steps.truncate(call.replies.len());
        }
        if let About::Pop(worker) = call.about {
            self.on_popped(worker, call);
        }
    }

    fn unacknowledged(call: &mut Call<About>, step: usize, error: Error) {
        call.replies[step] = Reply::Error(error);
    }

    fn forward_ahead(&mut self, index: usize, call: &mut Call<About>) {
        if !matches!(call.about, About::Transactions(_)) {
            self.forward_pipeline(index, call);
        }
    }

    fn answer(&mut self, index: usize, mut call: Call<About>) {
        self.close(index, &mut call);
        self.sim.note(format_args!("{index} answers {}: {:?}", call.shown(), call.replies));
        if let About::Transactions(purpose) = &call.about {
            return self.on_transaction_answer(index, purpose.clone(), call);
        }
        if let (About::Sql(number), Some(sql)) = (&call.about, &mut self.sql) {
            sql.released.insert(*number, call.errors().next().cloned());
            return;
        }
        let last = call.replies.last().cloned().unwrap_or(Reply::Nil);
        match (call.about, last) {
            (About::Write(write), reply) => self.on_write_reply(write, &reply),
            (About::Transaction(write), reply) => self.on_transaction_reply(write, &reply),
            (About::Pipeline(writes), _) => {
                writes.zip(&call.replies).for_each(|(write, reply)| self.on_write_reply(write, reply));
            }
            (About::Pop(worker), _) => self.on_worker_reply(worker, call.replies.swap_remove(0)),
            (About::Number { key, least }, Reply::Bulk(text)) => {
                self.check_number(index, &key, least, number_of(&text));
            }
            (About::Number { key, least }, Reply::Nil) => self.check_number(index, &key, least, 0),
            (About::Members { key, least }, Reply::Set(shown) | Reply::Array(shown)) => {
                self.check_members(index, &key, least, &shown);
            }
            (_, Reply::Error(_)) | (About::Any, _) => {}
            (about, reply) => self.sim.violation("replies", format!("{index} answered {about:?} with {reply:?}")),
        }
    }
}

impl FailoverScenario {
    /// Starts a client with a transaction, a pipeline, a job, or a blocking pop.
    pub(super) fn on_batch(&mut self, index: usize) {
        if !self.sim.is_busy() || self.transactions.is_some() || self.sql.is_some() {
            return;
        }
        self.sim.after(self.sim.rng.between(ms(5), ms(300)), Event::Batch { region: index });
        let table = if self.sim.rng.chance(50.0) { FAR } else { NEAR };
        match self.sim.rng.below(10) {
            0..3 => self.send_transaction(index, table),
            3..5 => self.send_pipeline(index, table),
            5..7 => self.send_job(index, table),
            _ => self.start_worker(index, table),
        }
    }

    pub(super) fn new_write(&mut self, table: &'static str, insists_at: Option<usize>) -> usize {
        let kind = match self.sim.rng.below(10) {
            0..6 => Kind::Count,
            6..8 => Kind::Add { with_id: true },
            _ if insists_at.is_some() => Kind::Count,
            _ => Kind::Add { with_id: false },
        };
        let key = key_of(&self.sim.rng, table, if kind == Kind::Count { "n" } else { "m" });
        let write = self.add_write(table, key, kind);
        self.writes[write].insists_at = insists_at;
        write
    }

    /// Registers a write that a client is about to send; returns its number.
    pub(super) fn add_write(&mut self, table: &'static str, key: String, kind: Kind) -> usize {
        let serial = self.writes.len();
        let least = self.shown.get(&key).map_or(0, |shown| shown.highest);
        let name = format!("w{serial}");
        self.writes.push(Write {
            table,
            key,
            name,
            kind,
            least,
            attempts: 0,
            is_refused: false,
            acknowledged: None,
            insists_at: None,
        });
        serial
    }

    /// A client sends its write, for the first time or once more.
    pub(super) fn ask_again(&mut self, index: usize, write: usize) {
        if self.writes[write].acknowledged.is_some() || !self.sim.is_busy() && self.writes[write].insists_at.is_none() {
            return;
        }
        self.writes[write].attempts += 1;
        let words = self.writes[write].words();
        if !self.accepts_clients(index) {
            return self.think_again(write);
        }
        self.begin(index, vec![words], About::Write(write));
    }

    /// A client does not know whether its write was done. If it can be repeated, it may be, in any region.
    pub(super) fn think_again(&mut self, write: usize) {
        let Write { insists_at, attempts, .. } = self.writes[write];
        if insists_at.is_some()
            || self.writes[write].is_repeatable() && attempts < ATTEMPTS_MAX && self.sim.rng.chance(70.0)
        {
            let region = insists_at.unwrap_or_else(|| self.any());
            self.sim.after(self.sim.rng.between(ms(10), ms(1500)), Event::Repeat { region, write });
        }
    }

    pub(super) fn accepts_clients(&self, index: usize) -> bool {
        let place = &self.places[index];
        place.machine.member.is_some() && !place.is_closed && place.block.is_none()
    }

    pub(super) fn begin(&mut self, index: usize, steps: Vec<Words>, about: About) {
        if !self.accepts_clients(index) {
            return;
        }
        self.report.commands += steps.len() as u64;
        let mut call = Call::new(about, steps, self.sim.now, self.places[index].machine.tables.clone());
        if self.sharded.is_some() {
            call.session.client_kind = lc_db::ClientKind::Plain;
        }
        self.submit(index, call);
    }

    pub(super) fn on_write_reply(&mut self, write: usize, reply: &Reply) {
        match reply {
            Reply::Int(number) => self.acknowledge(write, *number),
            Reply::Error(error) => {
                self.writes[write].is_refused = was_not_applied(error) && !self.writes[write].is_repeatable();
                self.think_again(write);
            }
            _ => self.sim.violation("replies", format!("{} was answered with {reply:?}", self.writes[write].name)),
        }
    }

    /// A client hears that its write is done.
    fn acknowledge(&mut self, write: usize, number: i64) {
        let known = &mut self.writes[write];
        if known.acknowledged.replace(number).is_some() {
            return;
        }
        self.report.acknowledged += 1;
        if !known.is_held() {
            return;
        }
        self.report.held += 1;
        let (key, kind, least, name) = (known.key.clone(), known.kind, known.least, known.name.clone());
        let shown = self.shown.entry(key.clone()).or_default();
        match kind {
            Kind::Count => {}
            Kind::Add { .. } => return shown.members.push(name),
            _ => return,
        }
        shown.highest = shown.highest.max(number);
        let twice = shown.told.insert(number, write).map(|other| self.writes[other].name.clone());
        if let Some(other) = twice {
            self.sim.violation("numbers", format!("{name} and {other} were both told {number} of {key}"));
        }
        if number <= least {
            let what = format!("{name} was told {number} of {key}, and somebody had been told {least} before it asked");
            self.sim.violation("numbers", what);
        }
    }

    fn check_number(&mut self, index: usize, key: &str, least: i64, number: i64) {
        self.report.strong_reads += 1;
        if number < least {
            let what = format!("{index} read {number} of {key}, and somebody had been told {least} before it asked");
            return self.sim.violation("strong reads", what);
        }
        let shown = self.shown.entry(key.to_owned()).or_default();
        shown.highest = shown.highest.max(number);
    }

    fn check_members(&mut self, index: usize, key: &str, least: usize, shown: &[Reply]) {
        self.report.strong_reads += 1;
        let known = self.shown.get(key).map(|shown| &shown.members[..least]).unwrap_or_default();
        let has = |member: &String| shown.iter().any(|reply| matches!(reply, Reply::Bulk(name) if name == member));
        if let Some(missing) = known.iter().find(|member| !has(member)).cloned() {
            self.sim.violation(
                "strong reads",
                format!("{index} read {key} without {missing}, which was acknowledged before"),
            );
        }
    }
}

pub(super) fn number_of(text: &[u8]) -> i64 {
    std::str::from_utf8(text).ok().and_then(|text| text.parse().ok()).unwrap_or(i64::MIN)
}

fn key_of(rng: &crate::rng::Rng, table: &str, kind: &str) -> String {
    key(table, kind, rng.below(2) as usize)
}

const ATTEMPTS_MAX: u64 = 8;
