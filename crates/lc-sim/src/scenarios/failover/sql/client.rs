//! A client, which connects to the node that it needs instead of being forwarded.

use std::collections::BTreeMap;
use std::sync::Arc;

use lc_sql::{Database, Engine, Login, Session};
use lc_sql_storage::NodeStorage;
use lc_sql_txn::Storage;
use lc_sql_types::{Error, Result, SqlState};

use super::bug::Mistaken;
use super::connection::Connection;
use super::lockstep::Fiber;
use super::{DATABASE, TABLE};
use crate::cluster::{Nodes, ms};
use crate::scenarios::failover::control::primary_in;

/// All columns are integers.
pub(super) type Rows = Vec<Vec<i64>>;

pub(super) struct Client {
    pub fiber: Arc<Fiber>,
    pub id: u64,
    /// The node of the current session, and the life of its process.
    pub process: (usize, u64),
    sessions: BTreeMap<(usize, u64), Session>,
}

impl Client {
    pub(super) fn new(fiber: Arc<Fiber>) -> Client {
        let id = fiber.world().unique_number();
        Client { fiber, id, process: (0, 0), sessions: BTreeMap::new() }
    }

    pub(super) fn connect(&mut self, node: usize) {
        self.process = (node, self.fiber.world().machine(node).life);
    }

    /// Asks any node for the primary, so it also reaches one that has been replaced.
    pub(super) fn connect_to_primary(&mut self) {
        let asked = self.fiber.world().any();
        let primary = primary_in(&self.fiber.world().machine(asked).tables, TABLE);
        self.connect(primary.unwrap_or(asked));
    }

    pub(super) fn session(&mut self) -> &mut Session {
        let Client { fiber, id, process, sessions } = self;
        sessions.entry(*process).or_insert_with(|| {
            let start = || (Arc::new(Engine::new(64 << 20)), Arc::new(Database::new(DATABASE, 0)));
            let (engine, database) = fiber.world().sql().processes.entry(*process).or_insert_with(start).clone();
            let connection = || Box::new(Connection::new(fiber, *process));
            let (storage, bug) = (NodeStorage::new(connection(), DATABASE), fiber.world().sql().bug);
            let storage: Box<dyn Storage> = match bug {
                Some(bug) => Box::new(Mistaken::new(storage, bug)),
                None => Box::new(storage),
            };
            let login =
                Login { user: "default".to_owned(), pid: *id as u32, region: String::new(), settings: Vec::new() };
            Session::new(engine, database, storage, connection(), fiber.clone(), login).expect("it has no settings")
        })
    }

    pub(super) fn query(&mut self, text: &str) -> Result<Rows> {
        let number = |value: &Option<String>| value.as_ref().and_then(|it| it.parse().ok()).expect("an integer");
        let rows =
            self.session().query(text).map(|rows| rows.iter().map(|row| row.iter().map(number).collect()).collect());
        let (mut world, shown) = (self.fiber.world(), rows.as_ref().map_err(Error::to_string));
        world.report.commands += 1;
        world.sim.note(format_args!("{} client {}: {text} -> {shown:?}", self.process.0, self.id));
        rows
    }

    /// Ends a transaction, and returns whether it has succeeded. Faults and conflicts explain only some errors.
    pub(super) fn finish(&mut self, outcome: Result<()>) -> bool {
        let Err(error) = outcome else { return true };
        self.check("errors", EXPECTED.contains(&error.state), || error.to_string());
        self.fiber.world().sim.count_refusal(error.state.code());
        self.session().take_primary_fault();
        self.session().query("ROLLBACK").expect("a rollback cannot fail");
        self.fiber.sleep(ms(100));
        false
    }

    /// Repeats a transaction at the primary until it succeeds.
    pub(super) fn insist(&mut self, mut run: impl FnMut(&mut Client) -> Result<()>) {
        while !self.fiber.is_overdue() {
            self.connect_to_primary();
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

const EXPECTED: [SqlState; 4] = [
    SqlState::SERIALIZATION_FAILURE,
    SqlState::DEADLOCK_DETECTED,
    SqlState::TRANSACTION_RESOLUTION_UNKNOWN,
    SqlState::DISK_FULL,
];
