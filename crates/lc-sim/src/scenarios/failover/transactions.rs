//! The transaction workload: list appends, bank transfers and checkouts over several primaries of two consensus tables.
//!
//! It replaces the failover scenario's own clients, and runs under the same faults.

mod appends;
mod bank;
mod bug;
mod checkouts;

use std::time::Duration;

use lc_crdt::{Kind, element_row};
use lc_db::{Error, Reply};

use super::checkers::FIELD_HASH_BYTES;
use super::control::{Dials, FAR, NEAR, tagged_key};
use super::shards::ActiveWrites;
use super::workload::About;
use super::writes::was_not_applied;
use super::{BUSY, FailoverOptions, FailoverReport, FailoverScenario};
use crate::clients::{Words, words};
use crate::cluster::call::Call;
use crate::cluster::{Calls, EventLoop, Settling};
use crate::rng::Rng;
use crate::settings::region_name;
use appends::Appends;
pub use bug::TransactionBug;
use checkouts::Checkouts;

/// The state of the clients.
#[derive(Default)]
pub(super) struct Transactions {
    pub bug: Option<TransactionBug>,
    appends: Appends,
    checkouts: Checkouts,
    pub active: ActiveWrites,
}

/// The purpose of a call.
#[derive(Clone, Debug)]
pub(crate) enum Purpose {
    /// The list-append transaction with this number.
    Append(usize),
    Transfer,
    /// The first half of a transfer with `WATCH`, which reads both balances.
    WatchedTransfer {
        from: String,
        to: String,
    },
    /// Reads all accounts, with the table's `read=strong` or from the node's own rows.
    Audit {
        is_local: bool,
    },
    Checkout,
    /// Takes or reads orders.
    Worker,
    /// Reads the payments of all checkouts.
    Payments,
    /// The write of an active-active key with this number.
    ActiveWrite(usize),
}

/// What a client knows about a request after its reply.
pub(super) enum Outcome {
    Done(Reply),
    NotApplied,
    Unknown,
}

impl FailoverScenario {
    /// Runs the transaction workload through faults and recovery, and checks its history.
    pub fn run_transactions(seed: u64, options: FailoverOptions, bug: Option<TransactionBug>) -> FailoverReport {
        let transactions = Transactions { bug, ..Transactions::default() };
        let mut run =
            FailoverScenario::new(seed, FailoverOptions { blocks: true, ..options }, Some(transactions), None);
        // On slow links, few transactions finish between two faults.
        run.sim.network.speed_up([1, 4, 10][run.sim.rng.below(3) as usize]);
        run.transactions().appends.slots = 1 << run.sim.rng.below(3);
        run.begin_life();
        run.advance_to(BUSY);
        run.heal();
        if run.recover() && run.settle() {
            run.check_unlocked();
            if run.settle() {
                run.check_lock_rows();
                run.check_balances();
                run.check_orders();
                run.check_equal();
            }
        }
        run.check_history();
        run.finish()
    }

    pub(super) fn transactions(&mut self) -> &mut Transactions {
        self.transactions.as_mut().expect("only the transaction workload asks")
    }

    pub(super) fn transaction_bug(&self) -> Option<TransactionBug> {
        self.transactions.as_ref()?.bug
    }

    /// Up to three clients of this node send a request at once.
    pub(super) fn on_transaction_request(&mut self, index: usize) {
        (0..=self.sim.rng.below(3)).for_each(|_| self.send_transaction_request(index));
    }

    /// A client sends a request, unless many wait already.
    fn send_transaction_request(&mut self, index: usize) {
        if !self.accepts_clients(index) {
            return;
        }
        // Up to three shards share the clients, and transactions across them take longer.
        let scale = if self.sharded.is_some() { 3 } else { 1 };
        let is_recent = |call: &&Call<About>| self.sim.now < call.asked_at + CLIENT_TIMEOUT * scale;
        let calls_max = CLIENTS.div_ceil(self.places.len() * scale as usize);
        match self.sim.rng.below(24) {
            // Between shards, weak reads are not atomic, and transactions cannot include active-active keys.
            0..2 | 17.. if self.sharded.is_some() => self.send_active_write(index),
            0..2 => self.send_audit(index, true),
            20..22 => self.send_worker(index),
            _ if self.sim.calls[index].iter().filter(is_recent).count() >= calls_max => {}
            2 => self.send_audit(index, false),
            3..7 => self.send_transfer(index),
            22.. => self.send_checkout(index),
            _ => self.send_appends(index),
        }
    }

    pub(super) fn on_transaction_answer(&mut self, index: usize, purpose: Purpose, call: Call<About>) {
        match purpose {
            Purpose::Append(number) => self.on_appends_answer(number, &call),
            Purpose::Transfer => self.report.transfers += u64::from(matches!(outcome(&call), Outcome::Done(_))),
            Purpose::WatchedTransfer { from, to } => self.continue_transfer(index, [from, to], call),
            Purpose::Audit { is_local } => self.on_audit_answer(index, is_local, &call),
            Purpose::ActiveWrite(number) => self.on_active_answer(number, &call),
            Purpose::Checkout => {}
            Purpose::Worker => self.on_worker_answer(&call),
            Purpose::Payments => self.on_payments_answer(&call),
        }
    }

    /// No node of the settled cluster stores a lock, or has a request in its lock queue.
    pub(super) fn check_lock_rows(&mut self) {
        let prefix = |table| {
            let mut row = element_row(&self.control.last().named(table)?.locks_key(), Kind::Hash, b"");
            row.truncate(row.len() - FIELD_HASH_BYTES);
            Some(row)
        };
        let prefixes: Vec<Vec<u8>> = [NEAR, FAR].into_iter().filter_map(prefix).collect();
        for index in 0..self.places.len() {
            let Some(member) = &self.places[index].machine.member else { continue };
            let (counters, mut rows) = (member.transaction_counters(), 0);
            let read = member.each_row(&mut |row, _| rows += prefixes.iter().filter(|it| row.starts_with(it)).count());
            if read.is_err() || rows > 0 || counters.locked_keys > 0 || counters.waiting > 0 {
                self.sim.violation("lock rows", format!("{index} has {rows} lock rows ({read:?}) and {counters:?}"));
            }
        }
    }

    /// Runs until every call is answered.
    fn await_answers(&mut self) {
        self.run_until(ANSWER_MAX, |run| run.sim.calls.iter().all(Vec::is_empty));
    }

    /// Sends more commands on the connection of a call that was answered.
    fn continue_call(&mut self, index: usize, mut call: Call<About>, steps: Vec<Words>, purpose: Purpose) {
        (call.steps, call.replies, call.about) = (steps, Vec::new(), About::Transactions(purpose));
        self.submit(index, call);
    }
}

impl Transactions {
    /// Clients that use this many lists of each group at one time.
    pub(super) fn with_lists(count: u64) -> Transactions {
        let mut clients = Transactions::default();
        clients.appends.slots = count;
        clients
    }

    /// The dials of the two tables. `near` usually has several primaries, and `far` has one. Some are `global`.
    /// In five regions, `far` may be placed in three.
    pub(super) fn dials(&self, rng: &Rng, table: &str, regions: usize) -> Dials {
        let home = match table {
            NEAR if rng.chance(70.0) => "segment(2)".to_owned(),
            NEAR if rng.chance(70.0) => "hash".to_owned(),
            _ => region_name(rng.below(regions as u64) as usize),
        };
        let failback = if rng.chance(30.0) { "auto" } else { "manual" };
        let read = if self.bug == Some(TransactionBug::ReadServedLocally) { "eventual" } else { "strong" };
        let ack = if rng.chance(if table == FAR { 50.0 } else { 15.0 }) { "leases" } else { "majority" };
        let fixed =
            [("failback", failback), ("read", read), ("ack", ack)].map(|(dial, value)| (dial, value.to_owned()));
        let placement = (table == FAR && regions > 3 && rng.chance(50.0)).then(|| {
            let first = (0..regions).position(|region| region_name(region) == home).unwrap_or(0);
            ("placement", [0, 1, 2].map(|next| region_name((first + next) % regions)).join(","))
        });
        [("writers", format!("consensus({home})"))].into_iter().chain(fixed).chain(placement).collect()
    }
}

/// A key in one of `GROUPS` groups. The keys of a group have the same primary.
fn key_in(group: usize, name: &str) -> String {
    if group == GROUPS - 1 { tagged_key(FAR, 0, name) } else { tagged_key(NEAR, group, name) }
}

fn multi(commands: impl IntoIterator<Item = Words>) -> Vec<Words> {
    [words("MULTI")].into_iter().chain(commands).chain([words("EXEC")]).collect()
}

fn eval(script: &str, keys: &[&str], arguments: &str) -> Words {
    [words("EVAL"), vec![script.into()], words(&format!("{} {} {arguments}", keys.len(), keys.join(" ")))].concat()
}

/// The outcome of a call's last command.
pub(super) fn outcome(call: &Call<About>) -> Outcome {
    let is_exec = call.steps.last().is_some_and(|words| words[0] == b"EXEC");
    match call.refused.clone().map(Reply::Error).or(call.replies.last().cloned()) {
        Some(Reply::Error(Error::ExecAbort | Error::Moved(_) | Error::Elsewhere { .. })) => Outcome::NotApplied,
        Some(Reply::Error(error)) if was_not_applied(&error) => Outcome::NotApplied,
        Some(Reply::Nil | Reply::NilArray) if is_exec => Outcome::NotApplied,
        Some(Reply::Error(_)) | None => Outcome::Unknown,
        Some(reply) => Outcome::Done(reply),
    }
}

/// Three groups in `near`, and one in `far`.
const GROUPS: usize = 4;
/// Clients in the whole cluster that wait for a reply at the same time. More would mostly wait for locks.
const CLIENTS: usize = 9;
/// A client whose request takes longer opens another connection.
const CLIENT_TIMEOUT: Duration = Duration::from_secs(1);
const ANSWER_MAX: Duration = Duration::from_secs(30);
