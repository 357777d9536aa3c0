//! SQL databases in moving slots. The target declares their tables before it imports the rows, and the shard that does
//! not own them afterwards drops the tables. Meanwhile [`Catalogue::database`] shows them only in their owner.

use std::collections::BTreeMap;

use lc_policy::{Policy, SlotSet, slot_of, sql_partition_table, sql_table};
use serde::{Deserialize, Serialize};

use crate::catalogue::sharding::refused;
use crate::{Catalogue, Command, Database, DatabaseState, Refused, limits};

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Definition {
    database: Database,
    partitions: BTreeMap<u8, Policy>,
}

impl Catalogue {
    /// The value of [`lc_policy::SlotMove::databases`].
    pub(super) fn export_databases(&self, slots: &SlotSet) -> Result<String, Refused> {
        let moving = self.definitions().filter(|(slot, ..)| slots.contains(*slot));
        let text = serde_json::to_string(&BTreeMap::from_iter(moving.map(|(_, name, definition)| (name, definition))));
        let text = text.ok().filter(|text| text.len() <= DEFINITIONS_BYTES_MAX);
        text.ok_or_else(|| refused("the slots have too many SQL databases; no slot was moved, move fewer at a time"))
    }

    /// Declares all these databases, or none.
    pub(super) fn import_databases(&mut self, command: &Command, text: &str) -> Result<(), Refused> {
        let definitions: BTreeMap<String, Definition> =
            serde_json::from_str(text).map_err(|error| Refused::Malformed { why: error.to_string() })?;
        if self.databases().count() + definitions.len() > limits::DATABASES_MAX {
            return Err(refused(format!("a shard has at most {} SQL databases", limits::DATABASES_MAX)));
        }
        let mut after = self.clone();
        for (name, Definition { database, partitions }) in definitions {
            for (number, policy) in partitions {
                let table = sql_partition_table(&name, number);
                after.declare(command, &table, &policy, NOTE)?;
                after.set_floor(&table, Vec::new());
            }
            after.databases.insert(name, database);
        }
        *self = after;
        Ok(())
    }

    /// Their descriptions stay like those of dropped databases, for a restore to an earlier time.
    pub(super) fn drop_foreign_databases(&mut self, command: &Command) {
        self.record_departures();
        let foreign = self.declared().map(|table| table.name()).filter(|name| self.is_of_other_shard(name));
        for table in foreign.map(str::to_owned).collect::<Vec<_>>() {
            // A table that cannot be dropped stays hidden, and the end of the next move tries again.
            if self.record(command, &table, None, NOTE).is_ok() {
                self.set_floor(&table, Vec::new());
            }
            if let Some((_, database)) = self.databases.iter_mut().find(|(name, _)| sql_table(name) == table) {
                (database.state, database.dropped_ms) = (DatabaseState::Emptied, Some(command.at_ms));
            }
        }
    }

    /// Each database, with its slot and name.
    fn definitions(&self) -> impl Iterator<Item = (u16, &str, Definition)> {
        self.databases().filter_map(|(name, database)| {
            let policy = |number| Some((number, self.history(&sql_partition_table(name, number))?.policy()?.clone()));
            let partitions = self.partitions_of_database(name).filter_map(policy).collect();
            Some((slot_of(sql_table(name).as_bytes())?, name, Definition { database, partitions }))
        })
    }
}

const NOTE: &str = "a move of slots";
/// With its quotes escaped, and beside the longest text of slots, this fits into one command.
const DEFINITIONS_BYTES_MAX: usize = 96 << 10;
