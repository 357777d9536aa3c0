//! The latest users and tables of a cluster, so that a restore to an earlier time undoes no revocation and lifts no
//! restriction.

use lc_catalogue::{Access, DatabaseState, Provenance, Setup};

use crate::TableList;

/// The latest known state of the old cluster.
#[derive(Clone, Debug, Default)]
pub struct Latest {
    /// The tables, as in a backup's manifest.
    pub tables: TableList,
    /// The users and audit settings.
    pub access: Access,
    /// The services, DNS records and reports.
    pub setup: Setup,
    /// The restored cluster or shard, with the edition of `tables` and `access`.
    pub provenance: Provenance,
    /// Whether the old cluster may have had later writes than the restored ones.
    pub is_after_records: bool,
}

impl Latest {
    /// Takes the shared definitions of a later state, which may be from another shard or from a restored cluster.
    pub fn advance(&mut self, tables: &TableList, access: Access, setup: Setup, provenance: Option<&Provenance>) {
        let own = std::mem::replace(&mut self.tables, tables.with_databases(|_| false));
        let databases = std::mem::take(&mut self.setup.databases);
        databases.keys().for_each(|name| self.tables.copy_database(name, &own));
        (self.access, self.setup) = (access, Setup { databases, ..setup });
        self.provenance.edition = provenance.map(|it| it.edition).unwrap_or_default().max(self.provenance.edition);
        self.provenance.nodes = provenance.map_or(0, |it| it.nodes).max(self.provenance.nodes);
    }

    /// Takes the SQL databases of a later state. Only one shard has each, and editions do not order its changes.
    pub fn advance_databases(&mut self, tables: &TableList, setup: &Setup) {
        for (name, database) in &setup.databases {
            if database.state != DatabaseState::Open {
                // A shard also lists a database as dropped if its slot has moved away, but without placements.
                if !database.relocations.last_placements.is_empty() {
                    let name = name.split(':').next().unwrap_or(name);
                    self.setup.databases.insert(format!("{name}:{}", database.oid), database.clone());
                }
            } else if self.setup.databases.get(name).is_none_or(|known| known.created_ms <= database.created_ms) {
                self.setup.databases.insert(name.clone(), database.clone());
                self.tables = self.tables.with_databases(|other| other != name);
                self.tables.copy_database(name, tables);
            }
        }
    }
}
