//! The tables in a backup or an archive.

use std::collections::{BTreeMap, BTreeSet};

use lc_catalogue::RestoredTable;
use lc_policy::{Home, Placement, Policy, Table, Tables, Writers, parent_of, sql_database};
use serde::{Deserialize, Serialize};

/// One table, as it applied where the backup was taken.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
pub struct ListedTable {
    /// Its name.
    pub name: String,
    /// Its dials.
    pub policy: Policy,
    /// See [`Table::version`].
    #[serde(default)]
    pub version: u64,
    /// See [`Table::placement_version`].
    #[serde(default)]
    pub placement_version: u64,
    /// The placement to which it was moving.
    #[serde(default)]
    pub target: Option<Placement>,
    /// The home regions that it had before a temporary primary took over.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub declared_homes: Option<Vec<String>>,
    /// The region that has taken over from each removed one.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub heirs: BTreeMap<String, String>,
}

/// All tables of a backup.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[serde(transparent)]
pub struct TableList(pub Vec<ListedTable>);

impl TableList {
    /// Lists a node's tables.
    pub fn of(tables: &Tables) -> TableList {
        let homes = tables.homes();
        let listed = tables.iter().map(|table| {
            let Table { name, version, policy, placement_version, target } = Table::clone(table);
            // The heir of a region that is still in the cluster is only a temporary primary.
            let mut heirs = homes.heirs.get(&name).cloned().unwrap_or_default();
            heirs.retain(|gone, _| !homes.nodes.contains_key(gone));
            let declared_homes = homes.declared.get(&name).cloned();
            ListedTable { name, policy, version, placement_version, target, declared_homes, heirs }
        });
        TableList(listed.collect())
    }

    /// The tables in their stored order.
    pub fn iter(&self) -> impl Iterator<Item = &ListedTable> {
        self.0.iter()
    }

    /// The table with exactly this name.
    pub fn named(&self, name: &str) -> Option<&ListedTable> {
        self.iter().find(|table| table.name == name)
    }

    /// The form that maps keys to tables.
    pub fn in_force(&self) -> Tables {
        let table = |ListedTable { name, version, policy, placement_version, target, .. }| Table {
            name,
            version,
            policy,
            placement_version,
            target,
        };
        Tables::new(0, self.iter().cloned().map(table).collect())
    }

    /// The tables for the restored cluster: with their usual homes, and without unfinished changes of placement.
    pub fn declarations(&self) -> Vec<RestoredTable> {
        let table = |ListedTable { name, mut policy, declared_homes, heirs, .. }| {
            match (&mut policy.writers, declared_homes) {
                (Writers::Home(Home::Region(home)), Some(mut declared)) if declared.len() == 1 => {
                    *home = declared.remove(0);
                }
                (Writers::Home(Home::Hash(homes)), Some(declared)) if declared.len() == homes.len() => {
                    *homes = declared
                }
                _ => {}
            }
            RestoredTable { name, policy, heirs }
        };
        self.iter().cloned().map(table).collect()
    }

    /// The tables without records in a backup made in `region`. Each comes with whether the backup has its global fields.
    pub fn placed_elsewhere(&self, region: &str) -> Vec<(String, bool)> {
        let tables = self.in_force();
        let elsewhere = tables.iter().filter(|table| !table.is_held_in(region));
        elsewhere.map(|table| (table.name.clone(), !table.policy.residency.global_fields.is_empty())).collect()
    }

    /// The tables without those of the SQL databases that `keep` rejects.
    pub(crate) fn with_databases(&self, keep: impl Fn(&str) -> bool) -> TableList {
        TableList(self.iter().filter(|table| sql_database(&table.name).is_none_or(&keep)).cloned().collect())
    }

    /// Adds or replaces the tables of one database.
    pub(crate) fn copy_database(&mut self, database: &str, from: &TableList) {
        for table in from.iter().filter(|table| sql_database(&table.name) == Some(database)) {
            match self.0.iter_mut().find(|known| known.name == table.name) {
                Some(known) => known.clone_from(table),
                None => self.0.insert(self.0.partition_point(|known| known.name < table.name), table.clone()),
            }
        }
    }

    /// These earlier tables, without lifting a restriction that was made since. A table whose keys are restricted more
    /// in `latest` gets all its dials from there, because its home and quorums must fit its placement. Also returns the
    /// names of those tables.
    pub(crate) fn keep_restrictions(&self, latest: &TableList) -> (TableList, Vec<String>) {
        let (old, new, mut restricted) = (self.in_force(), latest.in_force(), Vec::new());
        let mut kept: BTreeMap<_, _> = self.iter().map(|table| (table.name.clone(), table.clone())).collect();
        for name in old.iter().chain(new.iter()).map(|table| table.name.as_str()).collect::<BTreeSet<_>>() {
            let (then, now) = (old.named_or_enclosing(name), new.named_or_enclosing(name));
            let mut policy = now.policy.clone();
            if now.name != name {
                // The table was dropped since, and its keys have the restrictions of the enclosing table.
                (policy.hash_tags, policy.residency.is_partitioned) = (then.policy.hash_tags, false);
            }
            let Some(listed) = latest.named(&now.name).filter(|_| policy.restricts_more_than(&then.policy)) else {
                continue;
            };
            kept.insert(name.to_owned(), ListedTable { name: name.to_owned(), policy, ..listed.clone() });
            restricted.push(name.to_owned());
            if let Some(parent) = parent_of(name).and_then(|parent| latest.named(parent)) {
                kept.entry(parent.name.clone()).or_insert_with(|| parent.clone());
            }
        }
        (TableList(kept.into_values().collect()), restricted)
    }
}
