//! Terms: since which catalogue version each table has had its current primaries.
//!
//! A sender switches to another node only after the catalogue has made that node the primary. So a request with a
//! version from before the current term may have been executed elsewhere meanwhile, and the primary refuses it. If the
//! sender is still waiting, it learns the current version and retries.

use std::collections::BTreeMap;

use lc_policy::{Table, Tables, Writers};

/// For each home table the catalogue version at which this node last saw its primaries change.
#[derive(Default)]
pub(super) struct Terms(BTreeMap<String, u64>);

impl Terms {
    pub(super) fn update(&mut self, before: &Tables, after: &Tables) {
        let term = |table: &Table| {
            let continued = self.0.get(&table.name).filter(|_| has_same_primaries(&table.name, before, after));
            continued.copied().unwrap_or(after.version)
        };
        let with_home = after.iter().filter(|table| table.policy.writers != Writers::Any);
        self.0 = with_home.map(|table| (table.name.clone(), term(table))).collect();
    }

    /// Whether a request that names catalogue `version` was sent in the current term of all its keys.
    pub(super) fn is_current(&self, tables: &Tables, keys: &[&[u8]], version: u64) -> bool {
        // A table without a home may have had one until the latest version.
        keys.iter().all(|key| version >= self.0.get(&tables.of_key(key).name).copied().unwrap_or(tables.version))
    }
}

/// Also false if the table moved away and back between the two versions: a failover leaves discarded writes and a new floor
/// behind, and a planned move needs this node to see its preparation.
fn has_same_primaries(name: &str, before: &Tables, after: &Tables) -> bool {
    let is_moving = |tables: &Tables| {
        tables.preparing().is_some_and(|preparing| preparing.primary_changes && preparing.table.name == name)
    };
    let version = |tables: &Tables| tables.named(name).map(|table| table.version);
    let (old, new) = (before.homes(), after.homes());
    // A direct move ends by adding the previous primary's last entry to the floor.
    let ends_move = old.moving.contains_key(name);
    version(before) == version(after)
        && !is_moving(before)
        && old.nodes == new.nodes
        && old.seats.get(name) == new.seats.get(name)
        && old.heirs.get(name) == new.heirs.get(name)
        && (ends_move || old.floors.get(name) == new.floors.get(name))
        && old.discards.get(name) == new.discards.get(name)
        && table_writers(before, name) == table_writers(after, name)
}

fn table_writers<'a>(tables: &'a Tables, name: &str) -> Option<&'a Writers> {
    tables.named(name).map(|table| &table.policy.writers)
}
