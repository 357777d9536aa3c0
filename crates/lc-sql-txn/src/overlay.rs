//! The stored form of a commit that is too large for one entry. docs/formats/sql-storage.md has the bytes.
//!
//! ```text
//! stage:   OVERLAY       ◄── sorted blocks of changes      nobody reads them yet
//! commit:  OVERLAY_STATE ◄── their id and their maps       reads see the blocks over the maps
//! fold:    each block    ──► its map, and is removed       no read can tell the difference
//! end:     OVERLAY_STATE ◄── no maps
//! ```
//!
//! A partition has one overlay at a time. transaction/large_commit.rs writes it, and store.rs reads it.

use bytes::{BufMut, Bytes};
use lc_sql_types::Result;

use crate::peers::Encoding;
use crate::{Change, Partition, StorageId, state};

/// The record in [`StorageId::OVERLAY_STATE`].
#[derive(Clone, Default)]
pub(crate) struct Overlay {
    /// Tells its blocks from those of other attempts to commit.
    pub id: u64,
    /// A [`crate::Storage::position`] from before its first block. Change feeds read the journal from there.
    pub position: Bytes,
    /// The maps that it changes, without their partition; none once it is folded.
    pub maps: Vec<StorageId>,
}

impl Overlay {
    /// The key of the record.
    pub const KEY: &[u8] = b"o";

    /// `None` unless the record has changes that may not be folded yet.
    pub fn decode(record: Option<Bytes>) -> Result<Option<Overlay>> {
        let Some(record) = record else { return Ok(None) };
        let (id, (position, maps)) = <(u64, (Bytes, Vec<StorageId>))>::decode(record)?;
        Ok((!maps.is_empty()).then_some(Overlay { id, position, maps }))
    }

    pub fn encode(self) -> Bytes {
        (self.id, (self.position, self.maps)).encode()
    }

    pub fn change(partition: Partition, record: &[u8]) -> Change<'_> {
        Change { storage: StorageId::OVERLAY_STATE.in_partition(partition), key: Overlay::KEY, value: Some(record) }
    }

    pub fn changes(&self, storage: StorageId) -> bool {
        self.maps.contains(&storage.base())
    }
}

/// Consecutive changes of one map.
pub struct OverlayBlock<'a> {
    /// The attempt to commit that has written it.
    pub(crate) id: u64,
    /// In the order of their keys; at least one.
    pub changes: Vec<Change<'a>>,
}

impl<'a> OverlayBlock<'a> {
    /// Reads an element of [`StorageId::OVERLAY`].
    pub fn decode(partition: Partition, name: &[u8], value: &'a [u8]) -> Result<OverlayBlock<'a>> {
        let decode = || {
            let storage = StorageId(u64::from_be_bytes(*name.first_chunk()?)).in_partition(partition);
            let (id, mut rest) = value.strip_prefix(&[FORMAT])?.split_first_chunk()?;
            let mut changes = Vec::new();
            while let Some((&[k0, k1, value_bytes @ ..], fields)) = rest.split_first_chunk::<6>() {
                let (key, after_key) = fields.split_at_checked(usize::from(u16::from_be_bytes([k0, k1])))?;
                let value_bytes = (u32::from_be_bytes(value_bytes) as usize).checked_sub(1);
                let (value, after) = after_key.split_at_checked(value_bytes.unwrap_or(0))?;
                changes.push(Change { storage, key, value: value_bytes.map(|_| value) });
                rest = after;
            }
            (rest.is_empty() && !changes.is_empty()).then(|| OverlayBlock { id: u64::from_be_bytes(*id), changes })
        };
        decode().ok_or_else(state::unreadable)
    }

    /// The changes that its fold makes. Previous values are only for change feeds.
    pub fn folded(self) -> impl Iterator<Item = Change<'a>> {
        self.changes.into_iter().filter(|change| change.storage.is_of_rows())
    }

    pub(crate) fn find(&self, key: &[u8]) -> Option<Change<'a>> {
        self.changes.binary_search_by(|change| change.key.cmp(key)).ok().map(|at| self.changes[at])
    }

    /// A block is named by its map and its last key.
    pub(crate) fn name(storage: StorageId, key: &[u8]) -> Vec<u8> {
        [&storage.base().0.to_be_bytes(), key].concat()
    }

    /// Adds a change to a block's value.
    pub(crate) fn push(block: &mut Vec<u8>, id: u64, key: &[u8], value: Option<&[u8]>) {
        if block.is_empty() {
            block.put_u8(FORMAT);
            block.put_u64(id);
        }
        block.put_u16(key.len() as u16);
        block.put_u32(value.map_or(0, |value| value.len() as u32 + 1));
        block.put_slice(key);
        block.put_slice(value.unwrap_or_default());
    }
}

/// Whether this element of [`StorageId::OVERLAY_STATE`] makes the blocks of its partition part of their maps.
pub fn is_overlay_committed(record: &[u8]) -> Result<bool> {
    Ok(Overlay::decode(Some(Bytes::copy_from_slice(record)))?.is_some())
}

const FORMAT: u8 = 1;
