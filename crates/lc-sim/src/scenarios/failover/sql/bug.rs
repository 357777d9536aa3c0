//! Seeded bugs, mostly as a storage or a link that breaks one of its promises.

use bytes::Bytes;
use lc_sql_storage::NodeStorage;
use lc_sql_txn::{
    At, Change, Direction, Fault, Format, Isolation, KeyRange, OverlayBlock, Page, Partition, Partitions, Place,
    Storage, StorageId, Term, Version, Wanted, Write,
};

use super::Workload;

/// A mistake that the SQL workload must find.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum SqlBug {
    /// A scan finds only the rows that still exist.
    SnapshotMissesDeletedRow,
    /// A commit returns, and so releases its locks, before its entry is applied.
    UnlockBeforeApply,
    /// A node that becomes the primary again continues its earlier term.
    TransactionSurvivesMove,
    /// A statement does not run again when a row has changed before its lock.
    ChangedRowOverwritten,
    /// A client gets a hot row before that is committed.
    HotRowNotConfirmed,
    /// A node does not wait for the entries that another primary has named.
    NoCatchUp,
    /// Other primaries grant locks without taking them.
    RemoteLocksIgnored,
    /// Nobody releases the prepared locks of a failed coordinator.
    NoRecovery,
    /// REPEATABLE READ runs as READ COMMITTED.
    RepeatableReadWeakened,
    /// SERIALIZABLE runs as REPEATABLE READ.
    SerializableWeakened,
    /// The validation of a read with a predicate overlooks new rows.
    PhantomsIgnored,
    /// A fold is written again after later commits.
    FoldOverwritesLaterWrite,
    /// A snapshot that is older than an overlay reads the latest rows.
    SnapshotSeesFoldedRow,
    /// Snapshots overlook the blocks of indexes.
    IndexMissesOverlay,
}

impl SqlBug {
    /// All of them.
    pub const ALL: [SqlBug; 14] = [
        SqlBug::SnapshotMissesDeletedRow,
        SqlBug::UnlockBeforeApply,
        SqlBug::TransactionSurvivesMove,
        SqlBug::ChangedRowOverwritten,
        SqlBug::HotRowNotConfirmed,
        SqlBug::NoCatchUp,
        SqlBug::RemoteLocksIgnored,
        SqlBug::NoRecovery,
        SqlBug::RepeatableReadWeakened,
        SqlBug::SerializableWeakened,
        SqlBug::PhantomsIgnored,
        SqlBug::FoldOverwritesLaterWrite,
        SqlBug::SnapshotSeesFoldedRow,
        SqlBug::IndexMissesOverlay,
    ];

    pub(super) fn needs_overlays(self) -> bool {
        matches!(self, Self::FoldOverwritesLaterWrite | Self::SnapshotSeesFoldedRow | Self::IndexMissesOverlay)
    }

    /// The workload that finds it.
    pub(super) fn workload(self) -> Workload {
        match self {
            Self::SnapshotMissesDeletedRow | Self::UnlockBeforeApply | Self::TransactionSurvivesMove => Workload::Bank,
            _ if self.needs_overlays() => Workload::Bank,
            Self::RepeatableReadWeakened => Workload::Lists(Isolation::RepeatableRead),
            Self::SerializableWeakened | Self::PhantomsIgnored => Workload::Lists(Isolation::Serializable),
            _ => Workload::Lists(Isolation::ReadCommitted),
        }
    }

    /// The request that another primary gets instead. docs/formats/sql-storage.md has the encoding.
    pub(super) fn falsified(self, request: &[u8]) -> Option<Bytes> {
        const LOCK_NOTHING: &[u8] = &[1, 1, 0, 0, 0, 0, 0];
        // The version of the message, and the tag of `Lock` or `LockFor`.
        (self == Self::RemoteLocksIgnored && matches!(request, [1, 1 | 9, ..])).then(|| LOCK_NOTHING.into())
    }
}

pub(super) struct Mistaken {
    storage: NodeStorage,
    bug: SqlBug,
    /// A commit that is applied before the session's next snapshot.
    delayed: Vec<(StorageId, Vec<u8>, Option<Vec<u8>>)>,
    /// If it repeats a fold, it waits until this entry is applied.
    delayed_until: Option<u64>,
}

/// More than a fold itself writes, so that other commits come between it and its repetition.
const LATER_ENTRIES: u64 = 10;

impl Mistaken {
    pub(super) fn new(storage: NodeStorage, bug: SqlBug) -> Mistaken {
        Mistaken { storage, bug, delayed: Vec::new(), delayed_until: None }
    }

    fn version_for(&mut self, at: At, id: StorageId) -> Result<At, Fault> {
        Ok(match (self.bug, at) {
            (SqlBug::SnapshotSeesFoldedRow, At::Version(number))
                if id > StorageId::OVERLAY_STATE && Some(number) < self.storage.overlay_changed(Partition::MAIN)? =>
            {
                At::Committed
            }
            _ => at,
        })
    }
}

impl Storage for Mistaken {
    fn term(&mut self, partition: Partition) -> Result<Term, Fault> {
        self.storage
            .term(partition)
            .map(|term| if self.bug == SqlBug::TransactionSurvivesMove { Term(partition, 0) } else { term })
    }

    fn version(&mut self, wanted: Wanted) -> Result<Version, Fault> {
        if !self.delayed.is_empty() && self.storage.own_applied(Partition::MAIN)? >= self.delayed_until {
            let (delayed, term) = (std::mem::take(&mut self.delayed), self.term(Partition::MAIN)?);
            let changes = delayed.iter().map(|(id, key, value)| Change { storage: *id, key, value: value.as_deref() });
            self.storage.write(term, Write::Commit(&changes.collect::<Vec<_>>()))?;
        }
        self.storage.version(wanted)
    }

    fn scan(
        &mut self,
        at: At,
        id: StorageId,
        range: &KeyRange,
        direction: Direction,
        page: &mut Page,
    ) -> Result<(), Fault> {
        let at = self.version_for(at, id)?;
        self.storage.scan(at, id, range, direction, page)?;
        if self.bug == SqlBug::IndexMissesOverlay && id == StorageId::OVERLAY && matches!(at, At::Version(_)) {
            // An index entry's value is a row id, and its key is none.
            let is_of_index = |(name, value)| {
                OverlayBlock::decode(Partition::MAIN, name, value).is_ok_and(|it| it.changes[0].key.len() != 8)
            };
            if page.rows().any(is_of_index) {
                page.reset(1);
            }
        }
        if self.bug == SqlBug::SnapshotMissesDeletedRow && id != StorageId::SCHEMA {
            let complete = std::mem::take(page);
            page.reset(complete.rows_max());
            for (key, value) in complete.rows() {
                if self.get(At::Applied, id, key)?.is_some() {
                    page.push(key, value);
                }
            }
            page.edge = complete.edge;
        }
        Ok(())
    }

    fn write(&mut self, term: Term, write: Write<'_>) -> Result<(), Fault> {
        match (self.bug, write) {
            // Counters and DDL are left alone.
            (
                SqlBug::UnlockBeforeApply,
                Write::Commit(changes @ [first, _, ..]) | Write::Announced(changes @ [first, _, ..], _),
            ) if first.storage != StorageId::SCHEMA => {
                self.delayed.extend(changes.iter().map(|it| (it.storage, it.key.to_vec(), it.value.map(Vec::from))));
                Ok(())
            }
            (SqlBug::FoldOverwritesLaterWrite, Write::Note(changes @ [first, ..]))
                if first.storage == StorageId::OVERLAY =>
            {
                let folded = changes.iter().filter(|it| it.storage != StorageId::OVERLAY);
                self.delayed_until = self.storage.own_applied(Partition::MAIN)?.map(|last| last + LATER_ENTRIES);
                self.delayed.extend(folded.map(|it| (it.storage, it.key.to_vec(), it.value.map(Vec::from))));
                self.storage.write(term, write)
            }
            (SqlBug::TransactionSurvivesMove, _) => {
                self.storage.term(term.0).and_then(|term| self.storage.write(term, write))
            }
            _ => self.storage.write(term, write),
        }
    }

    fn settle(&mut self, partition: Partition, number: Option<u64>) -> Result<(), Fault> {
        if self.bug == SqlBug::HotRowNotConfirmed && number.is_some() {
            Ok(())
        } else {
            self.storage.settle(partition, number)
        }
    }

    fn await_position(&mut self, position: &Bytes) -> Result<(), Fault> {
        if self.bug == SqlBug::NoCatchUp { Ok(()) } else { self.storage.await_position(position) }
    }

    fn position(&mut self) -> Result<Bytes, Fault> {
        self.storage.position()
    }

    fn partitions(&mut self) -> Result<Partitions, Fault> {
        self.storage.partitions()
    }

    fn format(&mut self) -> Result<Format, Fault> {
        self.storage.format()
    }

    fn is_short_of_space(&mut self) -> Result<bool, Fault> {
        self.storage.is_short_of_space()
    }

    fn place(&mut self, partition: Partition) -> Result<Place, Fault> {
        self.storage.place(partition)
    }

    fn own_applied(&mut self, partition: Partition) -> Result<Option<u64>, Fault> {
        self.storage.own_applied(partition)
    }

    fn oldest_version(&mut self) -> Result<u64, Fault> {
        self.storage.oldest_version()
    }

    fn overlay_changed(&mut self, partition: Partition) -> Result<Option<u64>, Fault> {
        self.storage.overlay_changed(partition)
    }

    fn get(&mut self, at: At, id: StorageId, key: &[u8]) -> Result<Option<Bytes>, Fault> {
        let at = self.version_for(at, id)?;
        self.storage.get(at, id, key)
    }

    fn count(&mut self, id: StorageId) -> Result<u64, Fault> {
        self.storage.count(id)
    }

    fn has_changed(&mut self, since: u64, id: StorageId, range: &KeyRange) -> Result<bool, Fault> {
        match self.bug {
            SqlBug::ChangedRowOverwritten => Ok(false),
            SqlBug::PhantomsIgnored if range.end != KeyRange::key(&range.start).end => Ok(false),
            _ => self.storage.has_changed(since, id, range),
        }
    }

    fn wall_ms(&self) -> u64 {
        self.storage.wall_ms()
    }
}
