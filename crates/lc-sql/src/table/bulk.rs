//! Large loads. Below level 15 they move their table to new storage, whose size the commit does not limit.

use std::sync::Arc;

use lc_sql_txn::{
    Direction, Format, KEY_BYTES_MAX, KeyRange, LockMode, LockName, LockWait, Partition, Partitions, Scan, Snapshot,
    StorageId,
};
use lc_sql_types::Result;

use super::attempt::unbatched;
use super::build::move_to_new_storage;
use super::foreign_key::Links;
use super::{Reader, Writer, is_local, local, locked_schema, readable};
use crate::context::Context;
use crate::schema::Table;

/// A load into an empty table moves to new storage once its rows have this size, or this number.
const BULK_BYTES: usize = 256 << 10;
const BULK_ROWS: usize = 4096;

/// The part of a commit that a load leaves for descriptors and the commit's own records.
const SPARE_BYTES: usize = 64 << 10;

#[derive(Clone)]
pub(super) enum Bulk {
    No,
    /// The table has other rows, writers or primaries, so it moves only if the commit cannot take the load.
    AtLimit,
    Allowed {
        rows: usize,
        bytes: usize,
    },
    /// Nobody else writes to the table. A key above the greatest one of its index needs no check for duplicates.
    Active {
        greatest: Vec<Vec<u8>>,
    },
}

impl Writer {
    /// Promises that the statement changes nothing except by this writer's inserts.
    pub fn allow_bulk(&mut self) {
        self.bulk = Bulk::Allowed { rows: 0, bytes: 0 };
    }

    /// Moves the table if a row of this size may not fit into the commit, and that makes space.
    pub(super) fn make_space(&mut self, cx: &mut Context, row_bytes: usize) -> Result<()> {
        if matches!(self.bulk, Bulk::No)
            || cx.txn.make_space(row_bytes + self.table.indexes.len() * KEY_BYTES_MAX + SPARE_BYTES)?
            || self.storages().map(|storage| cx.txn.commit_bytes(storage)).sum::<usize>() < BULK_BYTES
            || !self.can_move(cx)?
        {
            return Ok(());
        }
        unbatched(cx, |cx| {
            let mut locked = Partitions::NONE;
            // A child table can gain a partition during the wait.
            while locked != self.lock_partitions(cx)? {
                locked = self.lock_partitions(cx)?;
                cx.txn.lock_in_all(locked, LockName::Object(self.table.oid), LockMode::Exclusive)?;
            }
            self.move_table(cx)
        })?;
        self.bulk = self.active_bulk(cx)?;
        Ok(())
    }

    pub(super) fn count_insert(&mut self, cx: &mut Context, row_bytes: usize) -> Result<()> {
        if let Bulk::Allowed { rows, bytes } = self.bulk {
            let (rows, bytes) = (rows + 1, bytes + row_bytes);
            let is_large = rows >= BULK_ROWS || bytes >= BULK_BYTES && rows > 1;
            self.bulk = if is_large { self.start_bulk(cx, rows)? } else { Bulk::Allowed { rows, bytes } };
        }
        Ok(())
    }

    /// Below level 15, moves the table early if it holds only the `inserted` rows, and nobody else writes to it.
    fn start_bulk(&mut self, cx: &mut Context, inserted: usize) -> Result<Bulk> {
        if !self.can_move(cx)? {
            return Ok(Bulk::No);
        }
        if !self.storages().all(|storage| cx.txn.is_new(storage)) {
            let partitions = self.lock_partitions(cx)?;
            if cx.txn.format()? >= Format::Level15
                || local(cx, partitions)? != partitions
                || self.has_more_rows(cx, inserted)?
            {
                return Ok(Bulk::AtLimit);
            }
            for partition in partitions.iter() {
                if !cx.txn.lock_in(
                    partition,
                    LockName::Object(self.table.oid),
                    LockMode::Exclusive,
                    LockWait::NoWait,
                )? || self.table.partitions.contains(partition)
                    && cx.txn.is_outdated(self.table.storage.in_partition(partition))?
                {
                    return Ok(Bulk::AtLimit);
                }
            }
            unbatched(cx, |cx| self.move_table(cx))?;
        }
        self.active_bulk(cx)
    }

    fn can_move(&self, cx: &mut Context) -> Result<bool> {
        Ok(is_local(cx, Partition::MAIN)? && readable(cx, self.table.partitions)? == self.table.partitions)
    }

    /// The partitions in which others lock the table or its keys.
    fn lock_partitions(&self, cx: &mut Context) -> Result<Partitions> {
        let own = self.table.partitions | Partition::MAIN;
        Ok(locked_schema(cx)?.references_to(self.table.oid).fold(own, |all, (child, ..)| all | child.partitions))
    }

    fn has_more_rows(&self, cx: &Context, count: usize) -> Result<bool> {
        let mut reader = Reader::new(&self.table, &vec![false; self.table.columns.len()]);
        reader.scan(&Snapshot::latest());
        for _ in 0..=count {
            if reader.next(cx.txn, &mut [])?.is_none() {
                return Ok(false);
            }
        }
        Ok(true)
    }

    fn storages(&self) -> impl Iterator<Item = StorageId> {
        let ids = self.table.indexes.iter().map(|index| index.storage).chain([self.table.storage]);
        ids.flat_map(|id| self.table.partitions.iter().map(move |partition| id.in_partition(partition)))
    }

    fn move_table(&mut self, cx: &mut Context) -> Result<()> {
        // Its comments and options may have changed before the exclusive lock.
        let mut table = Table::clone(locked_schema(cx)?.table(self.table.oid).unwrap_or(&self.table));
        move_to_new_storage(cx, &mut table)?;
        self.table = Arc::new(table.clone());
        self.links = Links::default();
        cx.session.schemas.write(cx.txn, &mut self.schema, table.oid, Some(table.into()))
    }

    fn active_bulk(&self, cx: &Context) -> Result<Bulk> {
        let greatest = self.table.indexes.iter().map(|index| {
            self.table.partitions.iter().try_fold(Vec::new(), |greatest, partition| {
                let storage = index.storage.in_partition(partition);
                let mut scan = Scan::new(&Snapshot::latest(), storage, KeyRange::all(), Direction::Backward);
                Ok(scan.next(cx.txn)?.map(|(key, _)| key.to_vec()).unwrap_or_default().max(greatest))
            })
        });
        Ok(Bulk::Active { greatest: greatest.collect::<Result<_>>()? })
    }
}
