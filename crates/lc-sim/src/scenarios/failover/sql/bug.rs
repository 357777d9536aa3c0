//! Seeded bugs, as a storage that breaks one of its promises.

use bytes::Bytes;
use lc_sql_storage::NodeStorage;
use lc_sql_txn::{At, Change, Direction, Fault, Freshness, KeyRange, Page, Storage, StorageId, Term, Version, Write};

/// A mistake that the SQL workload must find.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum SqlBug {
    /// A scan finds only the rows that still exist.
    SnapshotMissesDeletedRow,
    /// A commit returns, and so releases its locks, before its entry is applied.
    UnlockBeforeApply,
    /// A node that becomes the primary again continues its earlier term.
    TransactionSurvivesMove,
}

impl SqlBug {
    /// All of them.
    pub const ALL: [SqlBug; 3] =
        [SqlBug::SnapshotMissesDeletedRow, SqlBug::UnlockBeforeApply, SqlBug::TransactionSurvivesMove];
}

pub(super) struct Mistaken {
    storage: NodeStorage,
    bug: SqlBug,
    /// A commit that is applied before the session's next snapshot.
    delayed: Vec<(StorageId, Vec<u8>, Option<Vec<u8>>)>,
}

impl Mistaken {
    pub(super) fn new(storage: NodeStorage, bug: SqlBug) -> Mistaken {
        Mistaken { storage, bug, delayed: Vec::new() }
    }
}

impl Storage for Mistaken {
    fn term(&mut self) -> Result<Term, Fault> {
        self.storage.term().map(|term| if self.bug == SqlBug::TransactionSurvivesMove { Term(0) } else { term })
    }

    fn version(&mut self, freshness: Freshness) -> Result<Version, Fault> {
        if !self.delayed.is_empty() {
            let (delayed, term) = (std::mem::take(&mut self.delayed), self.term()?);
            let changes = delayed.iter().map(|(id, key, value)| Change { storage: *id, key, value: value.as_deref() });
            self.storage.write(term, Write::Commit(&changes.collect::<Vec<_>>()))?;
        }
        self.storage.version(freshness)
    }

    fn scan(
        &mut self,
        at: At,
        id: StorageId,
        range: &KeyRange,
        direction: Direction,
        page: &mut Page,
    ) -> Result<(), Fault> {
        self.storage.scan(at, id, range, direction, page)?;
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
            (SqlBug::UnlockBeforeApply, Write::Commit(changes @ [first, _, ..]))
                if first.storage != StorageId::SCHEMA =>
            {
                self.delayed.extend(changes.iter().map(|it| (it.storage, it.key.to_vec(), it.value.map(Vec::from))));
                Ok(())
            }
            (SqlBug::TransactionSurvivesMove, _) => {
                self.storage.term().and_then(|term| self.storage.write(term, write))
            }
            _ => self.storage.write(term, write),
        }
    }

    fn settle(&mut self) -> Result<(), Fault> {
        self.storage.settle()
    }

    fn oldest_version(&mut self) -> Result<u64, Fault> {
        self.storage.oldest_version()
    }

    fn get(&mut self, at: At, id: StorageId, key: &[u8]) -> Result<Option<Bytes>, Fault> {
        self.storage.get(at, id, key)
    }

    fn count(&mut self, id: StorageId) -> Result<u64, Fault> {
        self.storage.count(id)
    }

    fn has_changed(&mut self, since: u64, id: StorageId, range: &KeyRange) -> Result<bool, Fault> {
        self.storage.has_changed(since, id, range)
    }

    fn wall_ms(&self) -> u64 {
        self.storage.wall_ms()
    }
}
