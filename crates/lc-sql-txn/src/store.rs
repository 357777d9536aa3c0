//! The stored maps as transactions see them: with the overlay of a large commit that is not folded yet.

use std::ops::{Deref, DerefMut};

use bytes::Bytes;

use crate::overlay::{Overlay, OverlayBlock};
use crate::range::ChangePage;
use crate::{At, Direction, Fault, KeyRange, Page, Partition, Storage, StorageId};

/// A [`Storage`] whose methods `get`, `scan` and `has_changed` are replaced. They read the overlay before the map, so a
/// fold between the two reads hides nothing.
pub(crate) struct Store {
    storage: Box<dyn Storage>,
    /// By partition: a result of [`Storage::overlay_changed`], and the overlay from that number on.
    known: Vec<Option<(u64, Option<Overlay>)>>,
}

impl Deref for Store {
    type Target = dyn Storage;

    fn deref(&self) -> &Self::Target {
        &*self.storage
    }
}

impl DerefMut for Store {
    fn deref_mut(&mut self) -> &mut Self::Target {
        &mut *self.storage
    }
}

impl Store {
    pub fn new(storage: Box<dyn Storage>) -> Store {
        Store { storage, known: Vec::new() }
    }

    pub fn get(&mut self, at: At, storage: StorageId, key: &[u8]) -> Result<Option<Bytes>, Fault> {
        if let Some(id) = self.overlay_over(at, storage)? {
            let page = &mut Page::default();
            if let Some(change) = self.block_with(at, (id, storage), key, page)?.and_then(|block| block.find(key)) {
                return Ok(change.value.map(Bytes::copy_from_slice));
            }
        }
        self.storage.get(at, storage, key)
    }

    pub fn scan(
        &mut self,
        at: At,
        storage: StorageId,
        range: &KeyRange,
        direction: Direction,
        page: &mut Page,
    ) -> Result<(), Fault> {
        let Some(id) = self.overlay_over(at, storage)? else {
            return self.storage.scan(at, storage, range, direction, page);
        };
        let mut changes = ChangePage::default();
        changes.reset(page.rows_max());
        self.read_changes(at, (id, storage), range, direction, &mut changes)?;
        let scan = |range: &KeyRange, page: &mut Page| self.storage.scan(at, storage, range, direction, page);
        changes.apply((range, direction), (page, &mut Page::default()), scan)
    }

    /// A fold counts as a change too. The large commit does not return before its folds, so only a concurrent
    /// transaction notices that.
    pub fn has_changed(&mut self, since: u64, storage: StorageId, range: &KeyRange) -> Result<bool, Fault> {
        if let Some(id) = self.overlay_over(At::Committed, storage)?
            && self.overlay_over(At::Version(since), storage)? != Some(id)
            && let Some(block) = self.block_with(At::Committed, (id, storage), &range.start, &mut Page::default())?
            && block.changes.iter().any(|change| range.contains(change.key))
        {
            return Ok(true);
        }
        self.storage.has_changed(since, storage, range)
    }

    /// The id of the committed overlay, if it changes this map.
    #[inline]
    pub fn overlay_over(&mut self, at: At, storage: StorageId) -> Result<Option<u64>, Fault> {
        if !storage.is_of_rows() {
            return Ok(None);
        }
        self.with_overlay(at, storage.partition(), |overlay| overlay.changes(storage).then_some(overlay.id))
    }

    /// Whether a partition has a committed overlay that is not folded completely.
    pub fn has_overlay(&mut self, partition: Partition) -> Result<bool, Fault> {
        Ok(self.with_overlay(At::Committed, partition, |_| Some(()))?.is_some())
    }

    #[inline]
    fn with_overlay<T>(
        &mut self,
        at: At,
        partition: Partition,
        look: impl FnOnce(&Overlay) -> Option<T>,
    ) -> Result<Option<T>, Fault> {
        let is_later = |changed: &u64| !matches!(at, At::Version(number) if number < *changed);
        let changed = self.storage.overlay_changed(partition)?.filter(is_later);
        match self.known.get(usize::from(partition.0)) {
            Some(Some((number, overlay))) if Some(*number) == changed => Ok(overlay.as_ref().and_then(look)),
            _ => Ok(self.read_overlay(at, partition, changed)?.as_ref().and_then(look)),
        }
    }

    #[cold]
    fn read_overlay(&mut self, at: At, partition: Partition, changed: Option<u64>) -> Result<Option<Overlay>, Fault> {
        let (state, slot) = (StorageId::OVERLAY_STATE.in_partition(partition), usize::from(partition.0));
        let overlay = Overlay::decode(self.storage.get(at, state, Overlay::KEY)?)?;
        // If the record has changed again meanwhile, this number never returns.
        if let Some(changed) = changed {
            self.known.resize(self.known.len().max(slot + 1), None);
            self.known[slot] = Some((changed, overlay.clone()));
        }
        Ok(overlay)
    }

    /// The only block of an overlay that can have a key: the first whose last key is not below it. `page` keeps it.
    pub fn block_with<'a>(
        &mut self,
        at: At,
        (id, storage): (u64, StorageId),
        key: &[u8],
        page: &'a mut Page,
    ) -> Result<Option<OverlayBlock<'a>>, Fault> {
        let names = KeyRange { start: OverlayBlock::name(storage, key), ..names_of(storage) };
        self.first_block(at, (id, storage), names, Direction::Forward, page)
    }

    fn first_block<'a>(
        &mut self,
        at: At,
        (id, storage): (u64, StorageId),
        names: KeyRange,
        direction: Direction,
        page: &'a mut Page,
    ) -> Result<Option<OverlayBlock<'a>>, Fault> {
        self.read_blocks(at, storage.partition(), (names, direction), 1, page)?;
        let block = page.rows().next().map(|(name, value)| OverlayBlock::decode(storage.partition(), name, value));
        // A read without a fixed version can meet the next overlay. The earlier one is folded then.
        Ok(block.transpose()?.filter(|block| block.id == id))
    }

    /// Reads the first blocks of a range of names. The page is empty only if there are none.
    pub fn read_blocks(
        &mut self,
        at: At,
        partition: Partition,
        (mut names, direction): (KeyRange, Direction),
        count_max: usize,
        page: &mut Page,
    ) -> Result<(), Fault> {
        page.reset(count_max);
        while page.len() == 0 && !names.is_empty() {
            self.storage.scan(at, StorageId::OVERLAY.in_partition(partition), &names, direction, page)?;
            names.advance(page.edge.take(), direction);
        }
        Ok(())
    }

    /// Fills an empty page with an overlay's first changes in a range, from one block.
    fn read_changes(
        &mut self,
        at: At,
        (id, storage): (u64, StorageId),
        range: &KeyRange,
        direction: Direction,
        changes: &mut ChangePage,
    ) -> Result<(), Fault> {
        let (page, earlier) = (&mut Page::default(), &mut Page::default());
        let mut block = match (direction, &range.end) {
            (Direction::Forward, _) => self.block_with(at, (id, storage), &range.start, page)?,
            (Direction::Backward, Some(end)) => {
                self.block_with(at, (id, storage), end, page)?.filter(|block| *block.changes[0].key < **end)
            }
            (Direction::Backward, None) => None,
        };
        if block.is_none() && direction == Direction::Backward {
            let all = names_of(storage);
            let end = range.end.as_ref().map(|end| OverlayBlock::name(storage, end)).or(all.end);
            block = self.first_block(at, (id, storage), KeyRange { start: all.start, end }, direction, earlier)?;
        }
        let found = block.iter().flat_map(|block| &block.changes).filter(|change| range.contains(change.key));
        let mut found = direction.order(found).peekable();
        while let Some(change) = found.next() {
            if !changes.push(change.key, change.value) || found.peek().is_none() {
                changes.stop_after(change.key, direction);
                break;
            }
        }
        Ok(())
    }
}

fn names_of(storage: StorageId) -> KeyRange {
    KeyRange::prefix(&OverlayBlock::name(storage, &[]))
}
