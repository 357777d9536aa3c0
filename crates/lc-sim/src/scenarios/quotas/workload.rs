//! The clients of the quota scenario, and the checkers of their replies.

use lc_crdt::Entry;
use lc_db::Reply;
use lc_journal::Position;
use lc_member::Member;

use super::{QuotaBug, QuotaScenario};
use crate::cluster::call::Call;
use crate::cluster::{Calls, Commits, EventLoop, Nodes, Settling, Workload, ms};

/// The purpose of a call.
pub(crate) enum About {
    Reserve {
        units: u64,
    },
    /// `at_ms` is the timestamp of the call's entry.
    Limit {
        at_ms: u64,
    },
    /// Reads the totals after everything is sold.
    Totals,
}

impl About {
    pub(super) fn units(&self) -> u64 {
        if let About::Reserve { units } = self { *units } else { 0 }
    }
}

impl Workload for QuotaScenario {
    fn on_request(&mut self, index: usize) {
        if self.sim.rng.chance(self.nodes[index].demand) {
            let units = if self.sim.rng.chance(10.0) { 2 + self.sim.rng.below(4) } else { 1 };
            self.reserve(index, units);
        }
        if self.sim.rng.chance(self.nodes[index].demand / 2.0) {
            self.call(index, About::Limit { at_ms: 0 }, &[format!("RATELIMIT api {LIMIT} {WINDOW_MS}")]);
        }
    }

    fn note_commits(&mut self, index: usize, call: &mut Call<About>, before: Commits) {
        if let (About::Limit { at_ms }, Some(member)) = (&mut call.about, &self.machine(index).member)
            && member.last_dot() != before.last
        {
            let entry = Entry::decode(member.last_executed().1.to_vec().into()).expect("a member reads what it writes");
            *at_ms = entry.hlc.ms();
        }
    }

    fn note_job_commits(&mut self, _index: usize, _before: Commits) {}

    fn answers_upto(&self, index: usize) -> Option<Position> {
        let is_early = self.options.bug == Some(QuotaBug::ReplyBeforeSync);
        self.machine(index).member.as_ref().map(if is_early { Member::appended } else { Member::durable })
    }

    fn answer(&mut self, index: usize, mut call: Call<About>) {
        match (call.about, call.replies.pop().expect("a call has commands")) {
            (About::Reserve { units }, Reply::Int(_)) => {
                self.report.reservations += 1;
                self.report.sold += units;
                if self.report.sold > STOCK {
                    self.sim.violation("oversold", format!("{} of {STOCK} units are sold", self.report.sold));
                }
            }
            (About::Limit { at_ms }, Reply::Array(verdict)) if verdict[0] == Reply::Int(1) => {
                self.report.allowed += 1;
                let allowed = self.windows.entry(at_ms / WINDOW_MS).or_default();
                *allowed += 1;
                if *allowed > LIMIT {
                    self.sim.violation("rate", format!("{allowed} requests are allowed in the window of {at_ms}"));
                }
            }
            (About::Limit { .. }, Reply::Array(_)) => self.report.limited += 1,
            (About::Totals, reply) => {
                let Reply::Map(fields) = &reply else { return self.sim.violation("totals", format!("{reply:?}")) };
                let expected = [("total", STOCK), ("reserved", STOCK), ("available", 0)];
                if !expected
                    .iter()
                    .all(|&(name, units)| fields.contains(&(Reply::bulk(name), Reply::Int(units as i64))))
                {
                    self.sim.violation("totals", format!("{index} reports {reply:?}"));
                }
            }
            (_, Reply::Error(error)) => {
                let line = error.line();
                match EXPECTED_ERRORS.into_iter().find(|code| line.starts_with(code)) {
                    Some(code) => *self.report.refused.entry(code).or_default() += 1,
                    None => self.sim.violation("replies", format!("{index}: {line}")),
                }
            }
            (_, reply) => self.sim.violation("replies", format!("{index}: {reply:?}")),
        }
    }
}

impl QuotaScenario {
    /// Two nodes compete for the units that are left, wherever those are, until both are told that there are none.
    pub(super) fn sell_the_rest(&mut self) {
        let end = self.sim.now + ms(60_000);
        let sold_out = |run: &Self| run.report.refused.get("SOLDOUT").copied().unwrap_or(0);
        let before = sold_out(self);
        while sold_out(self) < before + 10 {
            if self.sim.now > end {
                return self.sim.violation("progress", format!("only {} units could be sold", self.report.sold));
            }
            (0..2).for_each(|index| self.reserve(index, 1));
            self.advance_to(self.sim.now + ms(20));
        }
    }

    /// Every unit is reserved, and each reservation belongs to a client. The expired rate limit leaves no rows.
    pub(super) fn check_totals(&mut self) {
        for index in 0..self.nodes.len() {
            self.call(index, About::Totals, &["QUOTA.INFO stock".to_owned()]);
        }
        self.advance_to(self.sim.now + ms(100));
        let (sold, unanswered) = (self.report.sold, self.report.unanswered);
        if sold + unanswered < STOCK {
            self.sim.violation("totals", format!("{sold} units are sold and {unanswered} unanswered"));
        }
        let is_clean = |run: &Self| run.nodes.iter().flat_map(|it| &it.machine.member).all(|it| it.key_count() == 1);
        if !self.run_until(ms(90_000), is_clean) {
            self.sim.violation("expiry", "the rate limit's key has not been removed".to_owned());
        }
    }

    /// Every client also creates the counter, as an application does at its start, so that creations are concurrent.
    fn reserve(&mut self, index: usize, units: u64) {
        let lines = [format!("QUOTA.CREATE stock {STOCK}"), format!("QUOTA.RESERVE stock {units}")];
        self.call(index, About::Reserve { units }, &lines);
    }

    fn call(&mut self, index: usize, about: About, lines: &[String]) {
        if self.machine(index).member.is_some() {
            let steps = lines.iter().map(|line| lc_db::testing::words(line)).collect();
            self.submit(index, Call::new(about, steps, self.sim.now, self.machine(index).tables.clone()));
        }
    }
}

const STOCK: u64 = 1000;
const LIMIT: u64 = 30;
const WINDOW_MS: u64 = 1000;
const EXPECTED_ERRORS: [&str; 3] = ["SOLDOUT", "NOSHARE", "UNAVAILABLE"];
