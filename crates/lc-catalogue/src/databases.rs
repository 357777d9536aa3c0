//! SQL databases. The table `sql@NAME` and its partitions `sql@NAME:N` have the rows and dials; the rest is here.

use std::collections::{BTreeMap, BTreeSet};

use lc_policy::{LastEntries, Placement, Policy};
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
    /// What a restore to an earlier time must not undo unasked.
    #[serde(default, skip_serializing_if = "Relocations::is_empty")]
    pub relocations: Relocations,
}

/// How DDL has placed a database's tables. The keys are the numbers of partitions.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Relocations {
    /// The number of transactions that have begun to commit the move of a table.
    pub begun: u64,
    /// The partitions into which such a transaction may still commit.
    pub open: BTreeSet<u8>,
    /// A time after the last other move into each partition, Unix ms.
    pub moved_ms: BTreeMap<u8, u64>,
    /// The restricted placements that the database had when it was dropped.
    pub last_placements: BTreeMap<u8, Placement>,
}

impl Relocations {
    fn is_empty(&self) -> bool {
        *self == Relocations::default()
    }

    pub(crate) fn close(&mut self, at_ms: u64) {
        for number in std::mem::take(&mut self.open) {
            let last = self.moved_ms.entry(number).or_default();
            *last = at_ms.max(last.saturating_add(1));
        }
    }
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
        /// Its first [`Database::settings`]. They need level 15.
        #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
        settings: BTreeMap<String, String>,
    },
    /// Declares the table of a partition, unless it exists. It begins with the database's placement.
    AddPartition {
        /// From 1 to 63.
        number: u8,
        /// The table's dials.
        policy: Box<Policy>,
    },
    /// Every node has applied these entries, which include all of a restricted partition. They are never sent again.
    Seal(LastEntries),
    /// Every node has applied the deletion of a partition's rows, so that its table is dropped.
    PartitionDeleted(u8),
    /// A transaction is about to commit the move of a table into these partitions.
    MoveBegins(Vec<u8>),
    /// This many of those transactions have ended. No effect if [more](Relocations::begun) have begun.
    MovesEnded(u64),
    /// Replaces [`Database::settings`].
    Settings(BTreeMap<String, String>),
    /// Replaces [`Database::owner`]. It needs level 15.
    Owner(String),
    /// Leads to [`DatabaseState::Dropped`].
    Drop,
    /// The primary has deleted the rows, and no other partition is left.
    Deleted {
        /// Whether every node has applied the deletion, so that the table is dropped.
        everywhere: bool,
    },
}

impl DatabaseChange {
    pub(crate) fn level(&self) -> lc_core::Level {
        match self {
            DatabaseChange::Create { settings, .. } if !settings.is_empty() => lc_core::Level::APPLICATIONS,
            DatabaseChange::Owner(_) => lc_core::Level::APPLICATIONS,
            _ => lc_core::Level::LIFECYCLE,
        }
    }
}
