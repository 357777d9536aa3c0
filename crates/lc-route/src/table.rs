//! What routing needs to know about a table: its placement and its primaries.

use std::collections::BTreeMap;

use lc_policy::{Table, Tables, Writers};
use serde::{Deserialize, Serialize};

/// The placement and the primaries of one table.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct TableRoute {
    /// The regions that hold the table. `None` if it is placed everywhere.
    pub regions: Option<Vec<String>>,
    /// The rule that gives a key its home, as in the `writers` dial.
    pub writers: Writers,
    /// For each home, the region that has its primary now.
    pub primaries: BTreeMap<String, String>,
    /// Whether keys such as `{table}:1` belong to the table.
    pub hash_tags: bool,
}

impl TableRoute {
    /// Describes `table`, which is one of `tables`, in a cluster with these regions.
    pub fn new<'a>(table: &Table, tables: &Tables, regions: impl Iterator<Item = &'a str> + Clone) -> TableRoute {
        let (policy, homes) = (&table.policy, tables.homes());
        let holders = regions.clone().filter(|region| table.is_held_in(region)).map(str::to_owned);
        let mut primaries = BTreeMap::new();
        if policy.writers != Writers::Any && !homes.waiting.contains_key(&table.name) {
            primaries.extend(regions.map(|region| (region.to_owned(), region.to_owned())));
            primaries.extend(homes.heirs.get(&table.name).cloned().unwrap_or_default());
            primaries.retain(|_, region| table.is_held_in(region));
        }
        TableRoute {
            regions: (policy.placement != lc_policy::Placement::Everywhere).then(|| holders.collect()),
            writers: policy.writers.clone(),
            primaries,
            hash_tags: policy.hash_tags,
        }
    }

    /// Whether `region` holds the table.
    pub fn is_held_in(&self, region: &str) -> bool {
        self.regions.as_ref().is_none_or(|regions| regions.iter().any(|holder| holder == region))
    }

    /// The region of the primary of `key`. `None` if every region writes the table, or the key names no valid home.
    pub fn primary(&self, key: &[u8]) -> Option<&str> {
        let Writers::Home(home) = &self.writers else { return None };
        self.primaries.get(str::from_utf8(home.of_key(key)?).ok()?).map(String::as_str)
    }
}
