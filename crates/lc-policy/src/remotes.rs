//! Remote regions, as the data path sees them. docs/internals/remote-regions.md explains the design.

use std::collections::BTreeMap;

use lc_core::{Dot, NodeId};
use serde::{Deserialize, Serialize};

use crate::{DEFAULT_TABLE, KeyClass, Table, Tables, Writers, owner_key, parent_of};

/// The nodes of remote regions. Each such region has one node, which stores the tables that are placed everywhere.
pub type Remotes = BTreeMap<NodeId, RemoteNode>;

/// The node of a remote region.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct RemoteNode {
    /// The node's region.
    pub region: String,
    /// The one-way delay of its links, ms; `None`: it has no links, and replicates only through bundles.
    pub delay_ms: Option<u64>,
    /// How long journals keep entries that the node has not confirmed, ms.
    pub absence_max_ms: u64,
}

/// The last entry of a remote node that any other node had when a table got a home.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RemoteCutoff {
    /// The table.
    pub table: String,
    /// The remote node's replica.
    pub replica: u16,
    /// The entry's sequence number.
    pub seq: u64,
    /// The catalogue version at which the table got its home.
    pub version: u64,
}

impl Tables {
    /// The table of a key, or of the record that a global copy belongs to, if only a primary may write the key.
    pub fn home_table_of(&self, key: &[u8]) -> Option<&Table> {
        let table: &Table = self.of_key(owner_key(key));
        (table.policy.writers != Writers::Any && !KeyClass::test(key, KeyClass::survives_failover)).then_some(table)
    }

    /// Whether a table has a home, and got it before any other region had this write of a remote node.
    pub fn is_late(&self, table: &Table, dot: Dot) -> bool {
        // A table that was declared later has inherited the home.
        let names = [Some(table.name.as_str()), parent_of(&table.name), Some(DEFAULT_TABLE)];
        let cutoffs = &self.homes().remote_cutoffs;
        let latest = |name: &str| cutoffs.iter().rfind(|it| it.table == name && it.replica == dot.replica.0);
        table.policy.writers != Writers::Any
            && names.into_iter().flatten().find_map(latest).is_some_and(|cutoff| dot.seq > cutoff.seq)
    }
}
