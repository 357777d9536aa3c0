//! Clients in every region work on lists (lists.rs) and race for keys (keys.rs), while an operator changes the tables.

use lc_sql_txn::{Isolation, Partition, StorageId};
use lc_sql_types::SqlState;

use super::client::Client;
use super::{DATABASE, REGIONS};
use crate::checkers::isolation;
use crate::cluster::ms;
use crate::settings::region_name;

const LIST: &str = "id int PRIMARY KEY, batch int, elements text";
const CHILD: &str = "id uuid PRIMARY KEY DEFAULT gen_random_uuid(), slot int, \
                     parent int REFERENCES parents ON DELETE CASCADE, product int REFERENCES products";

/// Each with its columns and its locality.
const TABLES: [(&str, &str, &str); 7] = [
    ("by_row", LIST, "REGIONAL BY ROW"),
    ("placed", LIST, "REGIONAL BY TABLE IN \"region-1\""),
    ("moving", LIST, "REGIONAL BY TABLE"),
    ("everywhere", LIST, "GLOBAL"),
    ("products", "id int PRIMARY KEY", "GLOBAL"),
    ("parents", "id int PRIMARY KEY, code int UNIQUE, number serial", "REGIONAL BY ROW"),
    ("children", CHILD, "REGIONAL BY ROW"),
];

impl Client {
    /// Runs random transactions until the faults end.
    pub(super) fn run_regions(mut self, level: Isolation, is_operator: bool) {
        let regions = self.fiber.world().sim.layout.regions;
        self.region = Some(if is_operator { 0 } else { self.id as usize % regions });
        match is_operator {
            true => self.create_regional_tables(),
            false => self.fiber.wait(|world| world.sql().has_tables),
        }
        // Some runs spend most of their time on keys or on hot rows.
        let favourite = u128::from(self.fiber.world().report.seed % 5);
        while self.fiber.world().sim.is_busy() {
            // All clients do the same at a time, so that they collide.
            let period = self.fiber.world().sim.now.as_millis() / 700 % 5;
            let period = if period > 2 { favourite } else { period };
            match period {
                _ if is_operator && self.fiber.below(12) == 0 => self.change_schema(),
                0 => self.race_for_keys(level),
                1 => self.append_to_hot_row(level),
                _ => self.use_lists(level),
            }
            self.think(if period == 1 { 20 } else { 80 });
        }
    }

    pub(super) fn has_localities(&self) -> bool {
        self.fiber.world().sql().has_localities()
    }

    pub(super) fn a_region(&self) -> String {
        region_name(self.fiber.below(REGIONS as u64) as usize)
    }

    fn create_regional_tables(&mut self) {
        let tables = TABLES.map(|(name, columns, locality)| match self.has_localities() {
            true => format!("CREATE TABLE {name} ({columns}) LOCALITY {locality}; "),
            false => format!("CREATE TABLE {name} ({columns}); "),
        });
        let regions = format!("ALTER DATABASE {DATABASE} SET PRIMARY REGION \"region-0\"");
        let tables = tables.concat() + "CREATE INDEX by_batch ON by_row (batch); INSERT INTO parents VALUES (0)";
        let zone = "ALTER TABLE placed CONFIGURE ZONE USING constraints = \
                    '{\"+region=region-0\": 1, \"+region=region-1\": 1, \"+region=region-2\": 1}'";
        let is_restricted = self.fiber.world().sql().is_restricted();
        let statements = [self.has_localities().then_some(&*regions), Some(&tables), is_restricted.then_some(zone)];
        for statement in statements.into_iter().flatten() {
            self.insist(|client| match client.query(statement) {
                Err(error) if error.state == SqlState::DUPLICATE_TABLE => Ok(()),
                outcome => outcome.map(drop),
            });
        }
        // Follower reads must find the tables too.
        self.fiber.sleep(ms(300));
        self.fiber.world().sql().has_tables = true;
    }

    fn change_schema(&mut self) {
        let locality = TABLES[self.fiber.below(4) as usize].2;
        let statement = match self.fiber.below(if self.has_localities() { 6 } else { 3 }) {
            0 => "DROP INDEX by_batch; CREATE INDEX by_batch ON by_row (batch)".to_owned(),
            1 => "DROP INDEX IF EXISTS of_placed; CREATE INDEX of_placed ON placed (batch)".to_owned(),
            2 => "ALTER TABLE parents DROP CONSTRAINT parents_code_key, ADD UNIQUE (code)".to_owned(),
            _ => format!("ALTER TABLE moving SET LOCALITY {locality}"),
        };
        self.route(|client| client.query(&statement).map(drop));
    }

    /// In the settled cluster, no lock is left, the constraints hold, and the history keeps its level.
    pub(super) fn check_regions(mut self, level: Isolation) {
        self.region = Some(0);
        self.fiber.sleep(ms(3000));
        self.check_unlocked();
        let settled_at = self.fiber.world().unique_number();
        self.insist_on_route(Client::audit_keys);
        self.read_all_lists();
        let mut world = self.fiber.world();
        for violation in isolation::check(&world.sql().history, level, settled_at) {
            world.sim.violation(violation.checker, violation.what);
        }
    }

    fn check_unlocked(&mut self) {
        let nodes = self.fiber.world().places.len();
        for node in (0..nodes).rev() {
            self.connect(node);
            let locks = self.query("SELECT count(*) FROM pg_locks AS OF SYSTEM TIME follower_read_timestamp()");
            self.check("locks", locks == Ok(vec![vec![0]]), || format!("there are {locks:?} locks"));
        }
        let partitions = self.fiber.world().sql().tables.len() as u8;
        for partition in (0..partitions).map(Partition) {
            let records = self.session().transaction().count(StorageId::PREPARED.in_partition(partition));
            self.check("locks", records == Ok(0), || format!("{partition:?} has {records:?} prepared transactions"));
        }
    }
}
