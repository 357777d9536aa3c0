//! The transactions of the bank. Each preserves an invariant that audit.rs checks.

use std::time::Duration;

use lc_sql_txn::Partition;
use lc_sql_types::{Result, SqlState};

use super::TABLE;
use super::client::Client;
use crate::cluster::{Nodes, ms};
use crate::scenarios::failover::control::primary_in;

pub(super) const ACCOUNTS: u64 = 6;
/// More than the first page of a scan.
pub(super) const CARDS: u64 = 24;
/// Enough to be written before their commit.
pub(super) const REPORTS: u64 = 20;

impl Client {
    /// Runs random transactions until the faults end. The operator also creates the tables, and moves the database.
    pub(super) fn run_bank(mut self, is_operator: bool) {
        match is_operator {
            true => self.create_tables(),
            false => self.fiber.wait(|world| !world.sql().acknowledged.is_empty()),
        }
        while self.fiber.world().sim.is_busy() {
            self.connect_to_primary(Partition::MAIN);
            let outcome = match self.fiber.below(20) {
                0..2 if is_operator => self.transfer(Client::move_away_and_back),
                8 => self.query("UPDATE cards SET id = -id").map(drop),
                0..9 => self.transfer(|client| client.think(10)),
                9..12 => self.replace_card(),
                12..14 => self.take_ticket(),
                14 => self.query("DROP INDEX by_balance; CREATE INDEX by_balance ON accounts (balance)").map(drop),
                15 => self.query(&format!("TRUNCATE reports; {}", fill_reports())).map(drop),
                16 => self.audit(true).map(drop),
                choice => {
                    let node = self.fiber.world().any();
                    self.connect(node);
                    self.audit(choice == 17).map(drop)
                }
            };
            self.finish(outcome);
            self.think(200);
        }
    }

    fn create_tables(&mut self) {
        let statements = format!(
            "CREATE TABLE accounts (id int PRIMARY KEY, balance int NOT NULL); \
             CREATE INDEX by_balance ON accounts (balance); \
             CREATE TABLE transfers (id int PRIMARY KEY, payer int REFERENCES accounts, payee int, amount int); \
             CREATE TABLE cards (id serial PRIMARY KEY, slot int UNIQUE); \
             CREATE INDEX by_terms ON cards USING gin ((ARRAY[0, slot, id])); \
             CREATE TABLE tickets (number int) PARTITION BY HASH (number); \
             CREATE TABLE some_tickets PARTITION OF tickets FOR VALUES WITH (MODULUS 2, REMAINDER 0); \
             CREATE TABLE other_tickets PARTITION OF tickets FOR VALUES WITH (MODULUS 2, REMAINDER 1); \
             CREATE TABLE reports (id int PRIMARY KEY, body text); \
             INSERT INTO accounts SELECT n, 0 FROM generate_series(1, {ACCOUNTS}) n; \
             INSERT INTO cards (slot) SELECT n FROM generate_series(1, {CARDS}) n; {}",
            fill_reports()
        );
        self.insist(|client| match client.query(&statements) {
            Err(error) if error.state == SqlState::DUPLICATE_TABLE => Ok(()),
            outcome => outcome.map(drop),
        });
        self.insist(|client| client.transfer(|_| {}));
    }

    /// Locks two accounts in any order, so that deadlocks occur.
    pub(super) fn transfer(&mut self, before_commit: fn(&mut Client)) -> Result<()> {
        let [payer, payee, amount] = [ACCOUNTS, ACCOUNTS, 1000].map(|bound| 1 + self.fiber.below(bound));
        let level =
            ["READ COMMITTED", "READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE"][self.fiber.below(4) as usize];
        self.query(&format!(
            "BEGIN ISOLATION LEVEL {level}; UPDATE accounts SET balance = balance - {amount} WHERE id = {payer}"
        ))?;
        self.think(10);
        if self.fiber.below(5) == 0 {
            self.query(&format!("SAVEPOINT s; UPDATE accounts SET balance = 1 WHERE id = {payee}; ROLLBACK TO s"))?;
        }
        let number = self.fiber.world().unique_number();
        self.query(&format!(
            "UPDATE accounts SET balance = balance + {amount} WHERE id = {payee}; \
             INSERT INTO transfers VALUES ({number}, {payer}, {payee}, {amount})"
        ))?;
        before_commit(self);
        let outcome = self.commit_with_receipt();
        let is_committed = outcome.is_ok();
        let mut world = self.fiber.world();
        world.sim.note(format_args!("transfer {number} is committed: {is_committed}"));
        world.note_fate(number as i64, is_committed);
        world.sql().acknowledged.extend(is_committed.then_some(number as i64));
        world.report.transfers += u64::from(is_committed);
        outcome
    }

    /// Lets another primary commit transfers, while this session's transaction stays open.
    fn move_away_and_back(&mut self) {
        let home = self.process.0;
        let away = self.fiber.world().in_another_region(home);
        for to in [away, home] {
            self.fiber.world().begin_move(TABLE, to);
            self.fiber.wait_at_most(MOVE_MAX, move |world| primary_in(&world.machine(to).tables, TABLE) == Some(to));
            self.fiber.sleep(ms(800));
        }
    }

    fn replace_card(&mut self) -> Result<()> {
        let slot = 1 + self.fiber.below(CARDS);
        // A concurrent replacement leaves nothing to delete.
        if !self.query(&format!("BEGIN; DELETE FROM cards WHERE slot = {slot} RETURNING id"))?.is_empty() {
            self.query(&format!("INSERT INTO cards (slot) VALUES ({slot})"))?;
        }
        self.query("COMMIT").map(drop)
    }

    /// Only the isolation level keeps two tickets from getting the same number.
    fn take_ticket(&mut self) -> Result<()> {
        self.query("BEGIN ISOLATION LEVEL SERIALIZABLE; INSERT INTO tickets SELECT count(*) FROM tickets")?;
        self.think(100);
        self.query("COMMIT").map(drop)
    }
}

fn fill_reports() -> String {
    format!("INSERT INTO reports SELECT n, repeat('x', 3400) FROM generate_series(1, {REPORTS}) n")
}

const MOVE_MAX: Duration = Duration::from_secs(1);
