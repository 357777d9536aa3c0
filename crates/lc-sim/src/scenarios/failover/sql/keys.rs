//! Races for a few unique and foreign keys. Parent 0 changes its region, but always exists.

use std::collections::BTreeSet;

use lc_sql_txn::Isolation;
use lc_sql_types::{Result, SqlState};

use super::client::Client;

const KEYS: u64 = 3;

impl Client {
    pub(super) fn race_for_keys(&mut self, level: Isolation) {
        const UNIQUE: Option<SqlState> = Some(SqlState::UNIQUE_VIOLATION);
        const FOREIGN: Option<SqlState> = Some(SqlState::FOREIGN_KEY_VIOLATION);
        let ([key, other], region) = ([KEYS; 2].map(|bound| 1 + self.fiber.below(bound)), self.a_region());
        let (statement, refusal) = match self.fiber.below(if self.has_localities() { 19 } else { 16 }) {
            0..2 => {
                self.route(Client::audit_keys);
                return;
            }
            2..4 => (format!("INSERT INTO parents VALUES ({key}, {other})"), UNIQUE),
            4 => (format!("INSERT INTO parents VALUES ({key}, {other}) ON CONFLICT DO NOTHING"), None),
            5 => (format!("UPDATE parents SET code = {other} WHERE id = {key}"), UNIQUE),
            6..8 => (format!("DELETE FROM parents WHERE id = {key}"), None),
            8 => (format!("INSERT INTO products VALUES ({}) ON CONFLICT DO NOTHING", key % 2), None),
            9 => (format!("DELETE FROM products WHERE id = {}", key % 2), FOREIGN),
            10..13 => (format!("INSERT INTO children (slot, parent) VALUES ({other}, {key})"), FOREIGN),
            13 => (format!("INSERT INTO children (slot, product) VALUES ({other}, {})", key % 2), FOREIGN),
            14 => (format!("INSERT INTO children (slot, parent) VALUES ({other}, 0)"), None),
            15 => (format!("DELETE FROM children WHERE slot <> {other}"), None),
            16 => (format!("UPDATE children SET crdb_region = '{region}' WHERE slot = {other}"), None),
            _ => (format!("UPDATE parents SET crdb_region = '{region}' WHERE id = {}", key - 1), None),
        };
        self.route(|client| {
            client.begin(level)?;
            match client.query(&statement) {
                Err(error) if Some(error.state) == refusal => {}
                outcome => outcome.map(|_| client.think(30))?,
            }
            client.query("COMMIT").map(drop)
        });
    }

    pub(super) fn audit_keys(&mut self) -> Result<()> {
        let rows = self.query(
            "SELECT 0, id FROM parents UNION ALL SELECT 1, id FROM products UNION ALL SELECT 2, code FROM parents \
             UNION ALL SELECT 3, number FROM parents \
             UNION ALL SELECT 10, parent FROM children UNION ALL SELECT 11, product FROM children",
        )?;
        let pairs = rows.iter().filter_map(|row| Some((row[0], *row.get(1)?)));
        let (keys, references): (Vec<_>, Vec<_>) = pairs.partition(|(kind, _)| *kind < 10);
        let distinct = BTreeSet::from_iter(&keys);
        self.check("unique keys", distinct.len() == keys.len() && keys.contains(&(0, 0)), || format!("{keys:?}"));
        let orphan = references.iter().find(|(kind, key)| !keys.contains(&(kind - 10, *key)));
        self.check("foreign keys", orphan.is_none(), || format!("{orphan:?} has no parent in {keys:?}"));
        self.fiber.world().report.audits += 1;
        Ok(())
    }
}
