//! Commits that are too large for one entry. overlay.rs shows their steps, and docs/internals/sql-storage.md the rules.

use bytes::Bytes;
use lc_sql_types::{Result, error};

use super::Transaction;
use super::participant::borrowed;
use crate::buffer::Buffer;
use crate::overlay::{Overlay, OverlayBlock};
use crate::peers::{Encoding, OwnedChange, Request};
use crate::{
    At, Change, Direction, KeyRange, LockMode, LockName, LockWait, Page, Partition, Partitions, Spill, StorageId,
    Write, state,
};

impl Transaction {
    /// Stores the rows that the commit's entry cannot take, and adds the records that commit them to the buffer.
    /// Returns their partitions.
    pub(super) fn stage(&self) -> Result<Partitions> {
        let buffer = self.buffer.borrow();
        let (mut staged, mut bytes) = (buffer.spilled(), buffer.size().commit_bytes);
        let Some(spill) = self.spill.get().filter(|spill| !staged.is_empty() || bytes > spill.memory_bytes) else {
            return Ok(Partitions::NONE);
        };
        if !self.can_spill()? {
            return Ok(Partitions::NONE);
        }
        for partition in staged.iter().chain((buffer.partitions() - staged).iter()) {
            let own: usize = buffer.large_maps_in(partition).map(|(_, map)| map.commit_bytes()).sum();
            if own > 0 && (staged.contains(partition) || bytes > spill.memory_bytes) {
                (staged, bytes) = (staged | partition, bytes - own);
            }
        }
        drop(buffer);
        for partition in staged.iter() {
            let record = self.stage_in(partition, spill)?.encode();
            self.keep_previous_descriptors(partition)?;
            self.buffer.borrow_mut().write(Overlay::change(partition, &record));
        }
        Ok(staged)
    }

    fn stage_in(&self, partition: Partition, spill: &Spill) -> Result<Overlay> {
        self.lock(overlay_lock(partition), LockMode::Exclusive, LockWait::Wait)?;
        while self.fold_at_primary(partition, Vec::new())? {}
        while self.remove_abandoned_blocks(partition)? {}
        let id = self.storage.borrow().wall_ms() << 20 ^ self.database.new_owner(0).id;
        let mut overlay = Overlay { id, position: self.access(|storage| storage.position())?, maps: Vec::new() };
        let (mut batch, mut batch_bytes) = (Vec::new(), 0);
        let mut end_block = |storage, last_key: &[u8], block: &mut Vec<u8>| {
            if batch_bytes + block.len() > spill.memory_bytes / 2 {
                batch_bytes = self.write_blocks(partition, std::mem::take(&mut batch)).map(|()| 0)?;
            }
            batch_bytes += block.len();
            let (name, value) = (OverlayBlock::name(storage, last_key), std::mem::take(block));
            batch.push((StorageId::OVERLAY.in_partition(partition), (name.into(), Some(value.into()))));
            Ok(())
        };
        for (storage, map) in self.buffer.borrow().large_maps_in(partition) {
            let (mut block, mut last_key, mut count) = (Vec::new(), Vec::new(), 0);
            map.each_change(&KeyRange::all(), |key, value| {
                if block.len() >= spill.overlay_block_bytes().max(1) || count == BLOCK_CHANGES_MAX {
                    count = end_block(storage, &last_key, &mut block).map(|()| 0)?;
                }
                OverlayBlock::push(&mut block, id, key, value);
                key.clone_into(&mut last_key);
                count += 1;
                Ok(true)
            })?;
            end_block(storage, &last_key, &mut block)?;
            overlay.maps.push(storage.base());
        }
        self.write_blocks(partition, batch).map(|()| overlay)
    }

    /// Waits for their commit, so that other commits find little ahead of them in the replication stream.
    pub(super) fn write_blocks(&self, partition: Partition, blocks: Vec<OwnedChange>) -> Result<()> {
        self.waiter.check_interrupt()?;
        if self.local(partition)?.is_none() {
            let outcome = self.call(partition, &Request::Stage { blocks });
            return outcome.map(drop).map_err(|fault| self.report_participant(fault));
        }
        let changes = Vec::from_iter(borrowed(&blocks));
        changes.chunks(BLOCKS_PER_ENTRY).try_for_each(|changes| self.write_early(partition, Write::Note(changes)))?;
        self.await_commits(partition, None)
    }

    /// Removes some blocks of a commit that has failed, and returns whether there were any. The caller has the lock of
    /// the overlay, and has seen that none is committed.
    fn remove_abandoned_blocks(&self, partition: Partition) -> Result<bool> {
        let (mut names, mut page, mut removals) = (KeyRange::all(), Page::default(), Vec::new());
        while removals.len() < REMOVED_AT_ONCE && self.next_blocks(partition, &mut names, &mut page)? {
            let blocks = StorageId::OVERLAY.in_partition(partition);
            removals.extend(page.rows().map(|(name, _)| (blocks, (Bytes::copy_from_slice(name), None))));
        }
        if removals.is_empty() { Ok(false) } else { self.write_blocks(partition, removals).map(|()| true) }
    }

    /// Reads the first blocks of a range, and takes them off it. False if there are none.
    fn next_blocks(&self, partition: Partition, names: &mut KeyRange, page: &mut Page) -> Result<bool> {
        let range = (names.clone(), Direction::Forward);
        self.access(|storage| storage.read_blocks(At::Applied, partition, range, FOLDED_AT_ONCE, page))?;
        Ok(page.rows().last().inspect(|(last, _)| names.start = [last, &[0][..]].concat()).is_some())
    }

    /// Folds the overlays of the session's last commit. Call it once the session has dropped its snapshots, for which
    /// the node would keep every replaced row. If it fails or is interrupted, [`Transaction::maintain`] continues.
    pub fn fold_last_commit(&self) {
        let (partitions, fault) = (self.unfolded.take(), self.fault.get());
        for partition in partitions.iter() {
            while self.fold_at_primary(partition, Vec::new()) == Ok(true) {}
            self.end();
        }
        self.fault.set(fault);
    }

    /// Does some of the work that large commits have left in a partition of this node. True if there is more.
    pub(super) fn maintain_overlay(&self, partition: Partition) -> Result<bool> {
        let has_overlay = || self.access(|storage| storage.has_overlay(partition));
        if has_overlay()? {
            return self.fold(partition, &[]);
        }
        Ok(self.count(StorageId::OVERLAY.in_partition(partition))? > 0
            && self.lock_local(partition, overlay_lock(partition), LockMode::Exclusive, LockWait::NoWait)?
            && (has_overlay()? || self.remove_abandoned_blocks(partition)?))
    }

    /// Folds the blocks that have one of these keys. Otherwise they would hide the commit's values, and then replace them.
    pub(super) fn fold_before(&self, writes: &Buffer, staged: Partitions) -> Result<()> {
        for storage in writes.storages().filter(|id| !staged.contains(id.partition())) {
            if self.progress.borrow().created.contains_key(&storage.base()) {
                continue;
            }
            let Some(id) = self.access(|stored| stored.overlay_over(At::Committed, storage))? else { continue };
            let mut keys =
                writes.map(storage).into_iter().flat_map(|map| map.changes(storage)).map(|it| it.key).peekable();
            let (mut names, mut page) = (Vec::new(), Page::default());
            while let Some(first) = keys.peek()
                && let Some(block) = self.access(|it| it.block_with(At::Committed, (id, storage), first, &mut page))?
                && let Some(last) = block.changes.last()
            {
                if std::iter::from_fn(|| keys.next_if(|key| *key <= last.key)).filter_map(|key| block.find(key)).count()
                    > 0
                {
                    names.push(OverlayBlock::name(storage, last.key).into());
                }
            }
            let adds_rows = |id: StorageId| {
                id.is_of_rows()
                    && writes.map(id).is_some_and(|map| map.range(&KeyRange::all(), u64::MAX).any(|it| it.1.is_some()))
            };
            if !names.is_empty() && writes.storages().any(adds_rows) {
                self.require_space()?;
            }
            names
                .chunks(NAMES_PER_REQUEST)
                .try_for_each(|it| self.fold_at_primary(storage.partition(), it.to_vec()).map(drop))?;
        }
        Ok(())
    }

    fn fold_at_primary(&self, partition: Partition, names: Vec<Bytes>) -> Result<bool> {
        self.waiter.check_interrupt()?;
        if !self.access(|storage| storage.has_overlay(partition))? {
            return Ok(false);
        } else if self.local(partition)?.is_some() {
            return self.fold(partition, &names);
        }
        let request = Request::Fold { names, position: self.access(|storage| storage.position())? };
        bool::decode(self.call(partition, &request).map_err(|fault| self.report_participant(fault))?)
    }

    /// Folds the blocks with these names, or else the next ones, and waits for the commit of that. False once the
    /// overlay has ended.
    pub(super) fn fold(&self, partition: Partition, names: &[Bytes]) -> Result<bool> {
        let (mut remaining, mut names, mut bytes) = (names.is_empty().then(KeyRange::all), names.iter(), 0);
        loop {
            let folded = match (&mut remaining, names.next()) {
                (Some(remaining), _) => self.require_space().and_then(|()| self.fold_next(partition, remaining))?,
                (None, Some(name)) => self.fold_next(partition, &mut KeyRange::key(name))?.or(Some(0)),
                (None, None) => return self.await_commits(partition, None).map(|()| true),
            };
            bytes += folded.unwrap_or(0);
            if folded.is_none() || bytes > IN_FLIGHT_BYTES {
                bytes = self.await_commits(partition, None).map(|()| 0)?;
                if remaining.is_some() {
                    return if folded.is_none() { self.end_overlay(partition) } else { Ok(true) };
                }
            }
        }
    }

    /// The disk's reserve is only for the folds that a deletion needs.
    fn require_space(&self) -> Result<()> {
        if self.access(|storage| storage.is_short_of_space())? {
            let message = "the disk is nearly full, and has no space for the rest of an earlier large commit";
            return Err(
                error!(DISK_FULL, "{message}").with_hint("Drop or truncate a table, or delete rows in small batches.")
            );
        }
        Ok(())
    }

    /// Removes the blocks that would be folded into a map that is about to be deleted.
    pub(super) fn discard_blocks(&self, storage: StorageId) -> Result<()> {
        let (partition, mut page) = (storage.partition(), Page::default());
        if self.access(|stored| stored.overlay_over(At::Committed, storage))?.is_none() {
            return Ok(());
        }
        let (blocks, mut names) =
            (StorageId::OVERLAY.in_partition(partition), KeyRange::prefix(&OverlayBlock::name(storage, &[])));
        self.exclusively(fold_lock(partition), || {
            while self.next_blocks(partition, &mut names, &mut page)? {
                let removals = Vec::from_iter(page.rows().map(|(key, _)| Change { storage: blocks, key, value: None }));
                self.write_early(partition, Write::Note(&removals))?;
            }
            Ok(())
        })
    }

    /// Folds the first blocks of a range in one entry, and returns its size. The lock keeps a second fold from undoing
    /// a later write.
    fn fold_next(&self, partition: Partition, names: &mut KeyRange) -> Result<Option<usize>> {
        self.exclusively(fold_lock(partition), || {
            let mut page = Page::default();
            if !self.access(|it| it.has_overlay(partition))? || !self.next_blocks(partition, names, &mut page)? {
                return Ok(None);
            }
            let blocks = StorageId::OVERLAY.in_partition(partition);
            let mut changes = Vec::from_iter(page.rows().map(|(key, _)| Change { storage: blocks, key, value: None }));
            for (name, value) in page.rows() {
                changes.extend(OverlayBlock::decode(partition, name, value)?.folded());
            }
            let bytes = page.rows().map(|(_, block)| block.len()).sum::<usize>() + changes.len() * OP_BYTES;
            self.write_early(partition, Write::Note(&changes)).map(|()| Some(bytes))
        })
    }

    /// Ends the overlay if all folds are committed. Returns whether it remains.
    fn end_overlay(&self, partition: Partition) -> Result<bool> {
        self.exclusively(fold_lock(partition), || {
            let (all, mut page) = ((KeyRange::all(), Direction::Forward), Page::default());
            if !self.access(|storage| storage.has_overlay(partition))? {
                return Ok(false);
            }
            self.access(|storage| storage.read_blocks(At::Committed, partition, all, 1, &mut page))?;
            if page.len() == 0 {
                self.write_early(
                    partition,
                    Write::Commit(&[Overlay::change(partition, &Overlay::default().encode())]),
                )?;
            }
            Ok(page.len() > 0)
        })
    }
}

/// Held from before an overlay's first block until its commit.
fn overlay_lock(partition: Partition) -> LockName {
    state::lock(partition, b"o")
}

fn fold_lock(partition: Partition) -> LockName {
    state::lock(partition, b"f")
}

const BLOCK_CHANGES_MAX: usize = 256;
const BLOCKS_PER_ENTRY: usize = 32;
/// Blocks. That is about a millisecond under the node's lock.
const FOLDED_AT_ONCE: usize = 4;
/// Other commits are replicated after this much.
const IN_FLIGHT_BYTES: usize = 4 << 20;
/// About what an entry adds to each change.
const OP_BYTES: usize = 32;
const NAMES_PER_REQUEST: usize = 256;
const REMOVED_AT_ONCE: usize = 1024;
