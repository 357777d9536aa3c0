//! Temporary primaries and stranded writes, for operators.

use std::collections::BTreeMap;

pub use lc_api::tables::TemporaryPrimary as TemporaryPrimaryStatus;
use lc_policy::{Home, Tables, TemporaryPrimary, Writers};

use crate::Node;

/// The temporary primaries of one table, or of all.
pub(crate) fn temporary_primaries(tables: &Tables, table: Option<&str>) -> Vec<TemporaryPrimaryStatus> {
    let shown = |temporary: &TemporaryPrimary| TemporaryPrimaryStatus {
        table: temporary.table.clone(),
        home: temporary.home.clone(),
        home_node: temporary.home_node.0,
        region: temporary.region.clone(),
        node: temporary.node.0,
        returns: temporary.returns,
        move_to: match tables.named(&temporary.table).map(|table| &table.policy.writers) {
            Some(Writers::Home(home @ Home::Segment(_))) => home.to_string(),
            Some(Writers::Home(home @ Home::Hash(_))) => {
                let declared = tables.homes().declared.get(&temporary.table);
                declared.map_or_else(|| home.clone(), |names| Home::Hash(names.clone())).to_string()
            }
            _ => temporary.home.clone(),
        },
    };
    tables.homes().temporary.iter().filter(|it| table.is_none_or(|table| it.table == table)).map(shown).collect()
}

impl Node {
    /// The number of listed stranded writes of each table that has some. Reads one row for each table that may have some.
    pub fn stranded_counts(&self) -> BTreeMap<String, u64> {
        let tables = self.tables();
        let is_here = |name: &&String| tables.named(name).is_some_and(|table| table.is_held_in(&self.config.region));
        // A status must not wait for a bucket. The next one has the count.
        let read = |name: &str| lc_store::without_waiting(|| self.member.read().stranded_count(name)).0;
        let count = |name: &String| Some((name.clone(), read(name).filter(|n| *n > 0)?));
        let names = tables.iter().map(|table| &table.name).filter(|name| tables.homes().may_have_stranded(name));
        names.filter(is_here).filter_map(count).collect()
    }
}
