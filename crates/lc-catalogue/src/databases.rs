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
    /// The moves into each partition, if the age of the latest one's tables is known. They need level 15.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub dated: BTreeMap<u8, Vec<DatedMove>>,
}

/// One or several moves of tables into a partition. Times are Unix ms.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct DatedMove {
    /// None of the tables existed before this time.
    pub created_ms: u64,
    /// As in [`Relocations::moved_ms`]. `None` while the move is open.
    pub moved_ms: Option<u64>,
    /// Whether all of the tables were created at exactly that time.
    #[serde(default)]
    pub is_exact: bool,
}

/// Tables by the time of their creation, Unix ms.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Created {
    /// All that existed at this time.
    By(u64),
    /// Those with exactly this time.
    At(u64),
}

/// The oldest moves beyond this number count as one.
const DATED_MOVES_MAX: usize = 16;

impl Relocations {
    fn is_empty(&self) -> bool {
        *self == Relocations::default()
    }

    pub(crate) fn close(&mut self, at_ms: u64) {
        for number in std::mem::take(&mut self.open) {
            let last = self.moved_ms.entry(number).or_default();
            *last = at_ms.max(last.saturating_add(1));
            self.dated.get_mut(&number).into_iter().flatten().for_each(|it| _ = it.moved_ms.get_or_insert(*last));
        }
    }

    /// `created_ms`: when the tables were created, if that is known.
    pub(crate) fn begin(&mut self, number: u8, created_ms: Option<u64>) {
        let was_open = !self.open.insert(number);
        let Some(created_ms) = created_ms else {
            self.dated.remove(&number);
            return;
        };
        let earlier = if was_open { Some(None) } else { self.moved_ms.get(&number).copied().map(Some) };
        let undated = earlier.map(|moved_ms| DatedMove { created_ms: 0, moved_ms, is_exact: false });
        let moves = self.dated.entry(number).or_insert_with(|| Vec::from_iter(undated));
        moves.retain(|it| !it.is_exact || it.created_ms != created_ms);
        moves.push(DatedMove { created_ms, moved_ms: None, is_exact: true });
        if moves.len() > DATED_MOVES_MAX {
            let created_ms = moves.remove(0).created_ms.min(moves[0].created_ms);
            moves[0] = DatedMove { created_ms, is_exact: false, ..moves[0] };
        }
    }

    /// Whether one of these tables may have been moved into a partition since the `earlier` state.
    pub fn has_moved(&self, number: u8, earlier: &Relocations, tables: Created, counts_open: bool) -> bool {
        let includes = |it: &DatedMove| match tables {
            Created::At(ms) if it.is_exact => it.created_ms == ms,
            Created::At(ms) | Created::By(ms) => it.created_ms <= ms,
        };
        let is_later = |moved_ms: Option<&u64>| earlier.moved_ms.get(&number) < moved_ms;
        let counts = |it: &DatedMove| it.moved_ms.as_ref().map_or(counts_open, |ms| is_later(Some(ms)));
        match self.dated.get(&number) {
            Some(moves) => moves.iter().any(|it| includes(it) && counts(it)),
            None => is_later(self.moved_ms.get(&number)) || counts_open && self.open.contains(&number),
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
    /// The same, for the tables that were created at one time. It needs level 15.
    DatedMoveBegins(Vec<u8>, u64),
    /// This many of those transactions have ended. No effect if [more](Relocations::begun) have begun.
    MovesEnded(u64),
    /// A transaction is about to commit an `ERASE`, so a purge is due within a day. It needs level 16.
    PurgeLater,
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
            DatabaseChange::Owner(_) | DatabaseChange::DatedMoveBegins(..) => lc_core::Level::APPLICATIONS,
            DatabaseChange::PurgeLater => lc_core::Level::SAFE_DEFAULTS,
            _ => lc_core::Level::LIFECYCLE,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Created::{At, By};
    use super::{DATED_MOVES_MAX, Relocations};

    fn moved(mut relocations: Relocations, created_ms: Option<u64>, at_ms: u64) -> Relocations {
        relocations.begin(2, created_ms);
        relocations.close(at_ms);
        relocations
    }

    #[test]
    fn a_move_counts_only_for_times_at_which_its_table_existed() {
        let none = Relocations::default();
        let undated = moved(none.clone(), None, 20);
        let dated = moved(undated.clone(), Some(40), 50);
        assert!(dated.has_moved(2, &none, By(10), true), "the first table may be of any age");
        assert!(!dated.has_moved(2, &undated, By(30), true) && dated.has_moved(2, &undated, By(45), true));
        assert!(!dated.has_moved(2, &dated, By(60), true));
        assert!(moved(dated.clone(), None, 70).has_moved(2, &undated, By(30), true));
        assert!(moved(dated, Some(25), 70).has_moved(2, &undated, By(30), true));
    }

    #[test]
    fn the_move_of_one_table_does_not_count_for_another() {
        let none = Relocations::default();
        let both = moved(moved(none.clone(), Some(40), 50), Some(10), 60);
        assert_eq!([10, 20, 40].map(|ms| both.has_moved(2, &none, At(ms), true)), [true, false, true]);
    }

    #[test]
    fn merged_moves_forbid_what_each_did() {
        let all = (1..=20).fold(Relocations::default(), |all, n| moved(all, Some(n * 100), n * 100 + 50));
        assert_eq!(all.dated[&2].len(), DATED_MOVES_MAX);
        let none = Relocations::default();
        assert!(all.has_moved(2, &none, By(120), true) && !all.has_moved(2, &none, By(90), true));
        assert!((1..=20).all(|n| all.has_moved(2, &none, At(n * 100), true)));
    }
}
