//! A client, which connects to the node that it needs instead of being forwarded.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::sync::Arc;

use lc_sql::{Role, Session};
use lc_sql_txn::{CommitId, Partition, PrimaryFault};
use lc_sql_types::{Error, Result, SqlState, bail};

use super::TABLES;
use super::connection::{self, Process};
use super::lockstep::Fiber;
use crate::cluster::{Nodes, ms};
use crate::scenarios::failover::control::primary_in;
use crate::settings::region_name;

/// The integers in each row. A text may have several.
pub(super) type Rows = Vec<Vec<i64>>;

pub(super) struct Client {
    pub fiber: Arc<Fiber>,
    pub id: u64,
    /// The number of its region, if that matters.
    pub region: Option<usize>,
    /// That of the current session.
    pub process: Process,
    sessions: BTreeMap<Process, Session>,
}

impl Client {
    pub(super) fn new(fiber: Arc<Fiber>) -> Client {
        let id = fiber.world().unique_number();
        Client { fiber, id, region: None, process: (0, 0), sessions: BTreeMap::new() }
    }

    pub(super) fn connect(&mut self, node: usize) {
        self.process = (node, self.fiber.world().machine(node).life);
        self.session().set_role(Role::Client);
    }

    /// Asks any node for the primary, so it also reaches one that has been replaced.
    pub(super) fn connect_to_primary(&mut self, home: Partition) {
        let asked = self.fiber.world().any();
        let node = primary_in(&self.fiber.world().machine(asked).tables, TABLES[usize::from(home.0)]).unwrap_or(asked);
        let region = self.fiber.world().sim.layout.region_name_of(node);
        self.connect(node);
        self.session().set_role(Role::Forwarded { home, region });
    }

    pub(super) fn session(&mut self) -> &mut Session {
        let Client { fiber, id, region, process, sessions } = self;
        sessions
            .entry(*process)
            .or_insert_with(|| connection::open(fiber, *process, *id as u32, region.map(region_name)))
    }

    pub(super) fn query(&mut self, text: &str) -> Result<Rows> {
        let numbers = |row: &Vec<Option<String>>| {
            row.iter().flatten().flat_map(|it| it.split(' ')).map(|it| it.parse().expect("an integer")).collect()
        };
        let rows = self.session().query(text).map(|rows| rows.iter().map(numbers).collect());
        self.reply(text, rows)
    }

    /// Runs an `UPDATE`, and returns whether it has found a row.
    pub(super) fn update(&mut self, text: &str) -> Result<bool> {
        let tag = self.session().command(text);
        Ok(self.reply(text, tag)? != "UPDATE 0")
    }

    /// The thread of a process that has ended runs on, but no client gets its reply.
    fn reply<T: Debug>(&self, request: &str, mut outcome: Result<T>) -> Result<T> {
        let (mut world, (node, life)) = (self.fiber.world(), self.process);
        if !world.machine(node).is_running(life) {
            outcome = Err(Error::new(SqlState::TRANSACTION_RESOLUTION_UNKNOWN, "the process has ended"));
        }
        world.report.commands += 1;
        let shown = outcome.as_ref().map_err(Error::to_string);
        world.sim.note(format_args!("{node} client {}: {request} -> {shown:?}", self.id));
        outcome
    }

    /// Commits writes as a forwarded session does, and so always learns the outcome.
    pub(super) fn commit_with_receipt(&mut self) -> Result<()> {
        let id = CommitId { session: self.id.into(), number: self.fiber.world().unique_number() };
        let (home, outcome) = (self.session().transaction().home(), self.session().commit(Some((id, b""))));
        match self.reply("COMMIT with a receipt", outcome) {
            Err(error) if error.state == SqlState::TRANSACTION_RESOLUTION_UNKNOWN => self.finish(Err(error)),
            outcome => return outcome,
        };
        let mut last = None;
        self.insist_at(home, |client| client.session().transaction().outcome(id).map(|found| last = found));
        if last.is_none_or(|(number, _)| number != id.number) {
            bail!(SERIALIZATION_FAILURE, "the commit has no receipt");
        }
        Ok(())
    }

    /// Runs a transaction in the client's region, and once more wherever the session would be forwarded to.
    pub(super) fn route(&mut self, run: impl Fn(&mut Client) -> Result<()>) -> bool {
        let layout = self.fiber.world().sim.layout;
        self.connect(
            self.region.unwrap_or(0) + layout.regions * self.fiber.below(layout.nodes_per_region as u64) as usize,
        );
        let mut outcome = run(self);
        if outcome.as_ref().is_err_and(|error| error.state == SqlState::SERIALIZATION_FAILURE)
            && self.session().take_primary_fault() == Some(PrimaryFault::NotPrimary)
            && let Ok(Some(home)) = self.session().destination()
        {
            self.roll_back();
            self.connect_to_primary(home);
            outcome = run(self);
        }
        self.finish(outcome)
    }

    /// Repeats [`Client::route`] until it succeeds.
    pub(super) fn insist_on_route(&mut self, run: impl Fn(&mut Client) -> Result<()>) {
        while !self.fiber.is_overdue() && !self.route(&run) {}
    }

    /// Ends a transaction, and returns whether it has succeeded. Faults and conflicts explain only some errors.
    pub(super) fn finish(&mut self, outcome: Result<()>) -> bool {
        let Err(error) = outcome else { return true };
        let is_placed = PLACEMENT_REFUSALS.contains(&error.state) && self.fiber.world().sql().is_restricted();
        self.check("errors", is_placed || EXPECTED.contains(&error.state), || error.to_string());
        self.fiber.world().sim.count_refusal(error.state.known_code().unwrap_or("other"));
        self.roll_back();
        self.fiber.sleep(ms(100));
        false
    }

    pub(super) fn roll_back(&mut self) {
        self.session().query("ROLLBACK").expect("a rollback cannot fail");
        self.session().take_primary_fault();
    }

    /// Repeats a transaction at the main primary until it succeeds.
    pub(super) fn insist(&mut self, run: impl FnMut(&mut Client) -> Result<()>) {
        self.insist_at(Partition::MAIN, run);
    }

    fn insist_at(&mut self, home: Partition, mut run: impl FnMut(&mut Client) -> Result<()>) {
        while !self.fiber.is_overdue() {
            self.connect_to_primary(home);
            let outcome = run(self);
            if self.finish(outcome) {
                return;
            }
        }
    }

    pub(super) fn think(&self, ms_max: u64) {
        self.fiber.sleep(ms(self.fiber.below(ms_max)));
    }

    pub(super) fn check(&self, checker: &'static str, holds: bool, what: impl FnOnce() -> String) {
        if !holds {
            self.fiber.world().sim.violation(checker, format!("client {} on {}: {}", self.id, self.process.0, what()));
        }
    }
}

const PLACEMENT_REFUSALS: [SqlState; 2] = [SqlState::INSUFFICIENT_PRIVILEGE, SqlState::FEATURE_NOT_SUPPORTED];
const EXPECTED: [SqlState; 5] = [
    SqlState::LOCK_NOT_AVAILABLE,
    SqlState::SERIALIZATION_FAILURE,
    SqlState::DEADLOCK_DETECTED,
    SqlState::TRANSACTION_RESOLUTION_UNKNOWN,
    SqlState::DISK_FULL,
];
