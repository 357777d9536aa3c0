//! What one entry has written to a SQL database. docs/formats/sql-storage.md describes the maps.

use std::collections::BTreeMap;

use bytes::Bytes;
use lc_core::wire::{Malformed, Reader};
use lc_crdt::{Entry, Op};
use lc_policy::{SqlKey, sql_partition};

use super::SqlRow;
use super::overlays::Overlay;

/// Descriptors by their keys; `None` for one that does not exist.
pub(super) type DescriptorChanges = BTreeMap<Bytes, Option<Bytes>>;

/// The ops of an entry that concern a feed.
#[derive(Default)]
pub(super) struct Writes {
    /// The table of a written partition. Without an anchor, its rule commits the entry.
    pub partition: Option<String>,
    pub drops_database: bool,
    pub descriptors: DescriptorChanges,
    /// The same descriptors before the entry.
    pub previous_descriptors: DescriptorChanges,
    /// Lost primary keys.
    pub deleted: Vec<RowWrite>,
    /// Includes index entries that look like rows. Only the schema tells them apart.
    pub set: Vec<RowWrite>,
    /// The partitions whose changed rows are in earlier entries.
    pub overlays: Vec<Overlay>,
}

pub(super) struct RowWrite {
    pub map: u64,
    pub partition: u8,
    pub row: SqlRow,
}

impl Writes {
    /// Decodes an entry, which keeps only the ops that have no key. Copying or deleting a moved database changes no row,
    /// and neither does a fold.
    pub(super) fn decode(payload: Bytes, database: &str) -> Result<(Entry, Writes), Malformed> {
        let mut is_hidden = false;
        let mut entry = Entry::decode_where(payload, |key| {
            is_hidden |= matches!(SqlKey::parse(key), Some((_, SqlKey::Unpublished | SqlKey::OVERLAY)));
            !is_hidden && map_of(key, database).is_some()
        })?;
        if entry.is_slot_move() {
            entry.ops.clear();
        }
        let (mut writes, mut packed) = (Writes::default(), BTreeMap::<u8, Vec<u8>>::new());
        for op in std::mem::take(&mut entry.ops) {
            let Some((table, partition, map)) = op.key().and_then(|key| map_of(key, database)) else {
                entry.ops.push(op);
                continue;
            };
            if let Op::Put { value, .. } = &op
                && SqlKey::Map(map) == SqlKey::OVERLAY_STATE
            {
                let Some(overlay) = Overlay::decode(partition, value.clone())? else { continue };
                writes.overlays.push(overlay);
            }
            if !matches!(map, STATE | PREPARED) && writes.partition.is_none() {
                writes.partition = Some(table.to_owned());
            }
            match (map, op) {
                (SCHEMA, Op::Put { at, value, .. }) => writes.change_descriptor(&at.field, Some(&value)),
                (SCHEMA, Op::Remove { at, .. }) => writes.change_descriptor(&at.field, None),
                (SCHEMA, _) => writes.drops_database |= partition == 0,
                (PREVIOUS, Op::Remove { at, .. }) => {
                    packed.entry(partition).or_default().extend(at.field.iter().skip(size_of::<u16>()));
                }
                (_, Op::Put { at, value, .. }) => writes.set.extend(RowWrite::of(map, partition, &at.field, value)),
                _ => {}
            }
        }
        packed.into_iter().try_for_each(|(partition, packed)| writes.unpack(partition, packed.into()))?;
        Ok((entry, writes))
    }

    /// Descriptors are copied, so that they do not keep their entries in memory.
    fn change_descriptor(&mut self, key: &[u8], value: Option<&[u8]>) {
        self.descriptors.insert(Bytes::copy_from_slice(key), value.map(Bytes::copy_from_slice));
        self.previous_descriptors.insert(Bytes::copy_from_slice(key), None);
    }

    fn unpack(&mut self, partition: u8, packed: Bytes) -> Result<(), Malformed> {
        let reader = &mut Reader::new(packed);
        reader.version(1, "previous values")?;
        while reader.remaining() > 0 {
            let (map, key, value) = (number(reader, 8)?, sized(reader, 1)?, sized(reader, 4)?);
            match self.previous_descriptors.get_mut(&key) {
                Some(previous) if map == SCHEMA => *previous = Some(Bytes::copy_from_slice(&value)),
                _ => self.deleted.extend(RowWrite::of(map, partition, &key, value)),
            }
        }
        Ok(())
    }
}

impl RowWrite {
    fn of(map: u64, partition: u8, key: &[u8], stored: Bytes) -> Option<RowWrite> {
        Some(RowWrite { map, partition, row: SqlRow { id: u64::from_be_bytes(key.try_into().ok()?), stored } })
    }
}

/// A big-endian number of this many bytes.
pub(super) fn number(reader: &mut Reader, bytes: usize) -> Result<u64, Malformed> {
    Ok(reader.take(bytes, WHAT)?.iter().fold(0, |number, byte| number << 8 | u64::from(*byte)))
}

/// Bytes after their length.
pub(super) fn sized(reader: &mut Reader, length_bytes: usize) -> Result<Bytes, Malformed> {
    number(reader, length_bytes).and_then(|length| reader.take(length as usize, WHAT))
}

/// The table, partition and id of a map of this database.
fn map_of<'a>(key: &'a [u8], database: &str) -> Option<(&'a str, u8, u64)> {
    let (table, SqlKey::Map(map)) = SqlKey::parse(key)? else { return None };
    let table = str::from_utf8(table).ok()?;
    sql_partition(table).filter(|(name, _)| *name == database).map(|(_, partition)| (table, partition, map))
}

const SCHEMA: u64 = 0;
pub(super) const STATE: u64 = 1;
const PREPARED: u64 = 2;
pub(super) const PREVIOUS: u64 = 3;
const WHAT: &str = "record of a SQL database";
