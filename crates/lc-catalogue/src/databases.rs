//! SQL databases. The table `sql@NAME` has a database's rows and dials; the rest is described here.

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
    /// Replaces [`Database::settings`].
    Settings(BTreeMap<String, String>),
    /// Leads to [`DatabaseState::Dropped`].
    Drop,
    /// The primary has deleted the rows.
    Deleted {
        /// Whether every node has applied the deletion, so that the table is dropped.
        everywhere: bool,
    },
}
