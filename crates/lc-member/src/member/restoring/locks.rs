//! Removes locks and decision records from restored records.

use bytes::Bytes;
use lc_crdt::{Cell, Head, Kind, RowError, Rows, element_of, element_prefix, element_row, head_row};

use crate::member::storage::records::Records;

/// Keeps those fields of each table's hash of locks that `keep` accepts, given the field and its value.
pub(super) fn retain(records: &mut Records, keep: impl Fn(&[u8], &[u8]) -> bool) -> Result<(), RowError> {
    for key in records.tables.clone().iter().map(|table| table.locks_key()) {
        let Some(old) = records.get(&head_row(&key))? else { continue };
        let mut head = Head::default();
        for (field, value) in fields_of(records, &key)? {
            match Cell::decode(value.clone())?.winner().is_some_and(|it| keep(&field, &it.value)) {
                true => head.lengths[Kind::Hash as usize - 1] += 1,
                false => records.replace(element_row(&key, Kind::Hash, &field), Some(&value), None),
            }
        }
        let mut new = Vec::new();
        head.encode(&mut new);
        records.replace(head_row(&key), Some(&old), head.has_elements().then(|| new.into()));
    }
    Ok(())
}

/// The keys that transactions of other shards have locked for a write.
pub(super) fn keys_locked_across_shards(records: &Records) -> Result<Vec<Vec<u8>>, RowError> {
    let mut keys = Vec::new();
    for table in records.tables.iter() {
        for (field, value) in fields_of(records, &table.locks_key())? {
            let cell = Cell::decode(value)?;
            let locked = cell.winner().and_then(|it| lc_db::key_locked_across_shards(&field, &it.value));
            keys.extend(locked.map(<[u8]>::to_vec));
        }
    }
    Ok(keys)
}

/// The fields of a hash, each with its encoded cell.
fn fields_of(records: &Records, key: &[u8]) -> Result<Vec<(Vec<u8>, Bytes)>, RowError> {
    let (prefix, mut fields) = (element_prefix(key, Kind::Hash), Vec::new());
    records.scan(&prefix, &element_prefix(key, Kind::Set), &mut |row, value| {
        fields.push((element_of(row, prefix.len()).1.to_vec(), value.clone()));
        true
    })?;
    Ok(fields)
}
