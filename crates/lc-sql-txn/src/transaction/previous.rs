//! Previous values, which a commit's entry carries for change feeds. No map stores them.
//!
//! They are buffered like writes, so savepoints cover them. The commit packs them into the keys of removals from a map
//! that is always empty. docs/formats/sql-storage.md has the bytes.

use bytes::BufMut;
use lc_sql_types::Result;

use super::Transaction;
use crate::{At, Change, KEY_BYTES_MAX, KeyRange, Partition, StorageId, state};

impl StorageId {
    /// The empty map whose removals carry previous values.
    pub(crate) const PREVIOUS: StorageId = StorageId(3);
}

impl Transaction {
    /// Tells change feeds what an existing key was. Call it with the key's lock, before the write. Only the first call
    /// for a key counts, and none if the transaction has added the key.
    pub fn note_previous(&self, storage: StorageId, key: &[u8], value: &[u8]) -> Result<()> {
        let (map, notes) =
            (storage.in_partition(Partition::MAIN), StorageId::PREVIOUS.in_partition(storage.partition()));
        let name = [&map.0.to_be_bytes(), &[key.len() as u8][..], key].concat();
        let is_buffered = |id, key| self.buffer.borrow().is_written_since(id, key, 0);
        if self.progress.borrow().created.contains_key(&map)
            || is_buffered(notes, &name[..])?
            || is_buffered(storage, key)? && self.access(|stored| stored.get(At::Applied, storage, key))?.is_none()
        {
            return Ok(());
        }
        self.put(notes, &name, value)
    }

    /// Forgets the previous values of a partition's rows, which are in its overlay now.
    pub(super) fn keep_previous_descriptors(&self, partition: Partition) -> Result<()> {
        let (storage, mut buffer) = (StorageId::PREVIOUS.in_partition(partition), self.buffer.borrow_mut());
        let (all, descriptors) = (buffer.take(storage), KeyRange::prefix(&StorageId::SCHEMA.0.to_be_bytes()));
        let keep = |key: &[u8], value: Option<&[u8]>| {
            buffer.write(Change { storage, key, value });
            Ok(true)
        };
        all.unwrap_or_default().each_change(&descriptors, keep).map(drop)
    }

    /// Gives the previous values their form in the entry. The commit calls it once, after all writes.
    pub(super) fn pack_previous(&self) {
        let mut buffer = self.buffer.borrow_mut();
        if buffer.map(StorageId::SCHEMA).is_some() {
            buffer.write(state::change(Partition::MAIN, state::LAST_DDL, Some(state::MARKER)));
        }
        let is_notes = |id: &StorageId| id.in_partition(Partition::MAIN) == StorageId::PREVIOUS;
        for storage in buffer.storages().filter(is_notes).collect::<Vec<_>>() {
            let mut packed = vec![FORMAT];
            for Change { key, value, .. } in buffer.take(storage).unwrap_or_default().changes(storage) {
                let value = value.unwrap_or_default();
                packed.put_slice(key);
                packed.put_u32(value.len() as u32);
                packed.put_slice(value);
            }
            for (part, number) in packed.chunks(KEY_BYTES_MAX - size_of::<u16>()).zip(0u16..) {
                buffer.write(Change { storage, key: &[&number.to_be_bytes(), part].concat(), value: None });
            }
        }
    }
}

const FORMAT: u8 = 1;
