//! The tables in a backup or an archive, as JSON.

use std::collections::BTreeMap;

use lc_catalogue::RestoredTable;
use lc_policy::{Home, Placement, Policy, Table, Tables, Writers};
use serde::Deserialize;
use serde_json::{Value, json};

use crate::Error;

#[derive(Deserialize)]
struct Listed {
    name: String,
    policy: Policy,
    #[serde(default)]
    version: u64,
    #[serde(default)]
    placement_version: u64,
    #[serde(default)]
    target: Option<Placement>,
    /// The home regions that the table had before a temporary primary took over.
    #[serde(default)]
    declared_homes: Option<Vec<String>>,
    #[serde(default)]
    heirs: BTreeMap<String, String>,
}

/// Lists the tables for a backup.
pub(crate) fn to_json(tables: &Tables) -> Value {
    let homes = tables.homes();
    let listed = tables.iter().map(|table| {
        let mut listed = json!({
            "name": table.name,
            "version": table.version,
            "placement_version": table.placement_version,
            "policy": table.policy,
            "target": table.target,
        });
        if let Some(declared) = homes.declared.get(&table.name) {
            listed["declared_homes"] = json!(declared);
        }
        // The heir of a region that is still in the cluster is only a temporary primary.
        let heirs = homes.heirs.get(&table.name).into_iter().flatten();
        let heirs: BTreeMap<_, _> = heirs.filter(|(gone, _)| !homes.nodes.contains_key(*gone)).collect();
        if !heirs.is_empty() {
            listed["heirs"] = json!(heirs);
        }
        listed
    });
    listed.collect()
}

/// The tables as they applied where the backup was taken.
pub(super) fn tables_of(json: &Value) -> Result<Tables, Error> {
    let table = |Listed { name, version, policy, placement_version, target, .. }| Table {
        name,
        version,
        policy,
        placement_version,
        target,
    };
    Ok(Tables::new(0, listed(json)?.into_iter().map(table).collect()))
}

/// The tables for the restored cluster: with their usual homes, and without unfinished changes of placement.
pub(super) fn declarations_of(json: &Value) -> Result<Vec<RestoredTable>, Error> {
    let table = |Listed { name, mut policy, declared_homes, heirs, .. }| {
        match (&mut policy.writers, declared_homes) {
            (Writers::Home(Home::Region(home)), Some(mut declared)) if declared.len() == 1 => {
                *home = declared.remove(0);
            }
            (Writers::Home(Home::Hash(homes)), Some(declared)) if declared.len() == homes.len() => *homes = declared,
            _ => {}
        }
        RestoredTable { name, policy, heirs }
    };
    Ok(listed(json)?.into_iter().map(table).collect())
}

fn listed(json: &Value) -> Result<Vec<Listed>, Error> {
    Vec::deserialize(json).map_err(|error| Error::Restore(format!("invalid tables in the backup: {error}")))
}
