//! SQL databases. The table `sql@NAME` and its partitions `sql@NAME:N` have the rows and dials; the rest is here.

use std::collections::BTreeMap;

use lc_policy::Policy;
use serde::{Deserialize, Serialize};

/// A database, besides its table.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Database {
    /// Its number in `pg_database`. A database that is created again gets another one.
    pub oid: u32,
    /// The user who created it.
    pub owner: String,
    /// The defaults of its sessions.
    pub settings: BTreeMap<String, String>,
    /// Clients see only open databases.
    pub state: DatabaseState,
    /// When it was created, Unix ms.
    pub created_ms: u64,
    /// When it, or else the last database of this name, was dropped. A restore to a time needs that.
    pub dropped_ms: Option<u64>,
    /// When DDL last moved a table into a partition, by the partition's number. A restore must not undo that unasked.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub moved_ms: BTreeMap<u8, u64>,
}

/// A dropped database keeps its table until every node has deleted the rows. Without the table, a former primary that
/// returns would not roll its last writes back, and they would appear in the next database of that name.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum DatabaseState {
    /// It accepts sessions.
    Open,
    /// Its primary has yet to delete the rows.
    Dropped,
    /// Some node has not confirmed the deletion. A new database of this name takes over the table.
    Emptied,
}

/// A change of one database.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub enum DatabaseChange {
    /// Declares its table. That needs no preparation, because no node has rows of it.
    Create {
        /// See [`Database::owner`].
        owner: String,
        /// The table's dials.
        policy: Box<Policy>,
    },
    /// Declares the table of a partition, unless it exists. It begins with the database's placement.
    AddPartition {
        /// From 1 to 63.
        number: u8,
        /// The table's dials.
        policy: Box<Policy>,
    },
    /// Every node has applied the deletion of a partition's rows, so that its table is dropped.
    PartitionDeleted(u8),
    /// Advances [`Database::moved_ms`] for these partitions.
    MovedInto(Vec<u8>),
    /// Replaces [`Database::settings`].
    Settings(BTreeMap<String, String>),
    /// Leads to [`DatabaseState::Dropped`].
    Drop,
    /// The primary has deleted the rows, and no other partition is left.
    Deleted {
        /// Whether every node has applied the deletion, so that the table is dropped.
        everywhere: bool,
    },
}
