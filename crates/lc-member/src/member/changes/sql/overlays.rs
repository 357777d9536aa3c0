//! The rows of a large commit. Its entry has only a record, so the feed reads its blocks from the earlier entries.
//! docs/formats/sql-storage.md has the bytes.

use std::collections::VecDeque;

use bytes::Bytes;
use lc_core::wire::{Malformed, Reader};
use lc_core::{Dot, VersionVector};
use lc_crdt::{Entry, Op};
use lc_policy::{SqlKey, sql_partition_table};

use super::super::journal::{CORRUPT, JournalReader};
use super::super::{FeedError, GAP, Step, has_entries_after};
use super::SqlRow;
use super::writes::{PREVIOUS, number, sized};
use crate::Member;

/// The record that commits the blocks of one partition.
pub(super) struct Overlay {
    pub partition: u8,
    id: u64,
    /// It covers none of the blocks' entries.
    before: VersionVector,
    pub maps: Vec<u64>,
}

impl Overlay {
    /// `None` for the record that follows the last fold.
    pub(super) fn decode(partition: u8, record: Bytes) -> Result<Option<Overlay>, Malformed> {
        let reader = &mut Reader::new(record);
        reader.version(1, WHAT)?;
        let (id, position) = (number(reader, 8)?, &mut Reader::new(sized(reader, 4)?));
        let maps: Vec<u64> = (0..number(reader, 4)?).map(|_| number(reader, 8)).collect::<Result<_, _>>()?;
        if maps.is_empty() {
            return Ok(None);
        }
        let _placement_version = number(position, 8)?;
        Ok(Some(Overlay { partition, id, before: VersionVector::decode(position)?, maps }))
    }
}

/// Reads the written or the deleted rows of one map from an overlay, in the order of their ids.
pub(super) struct OverlayReader {
    journal: JournalReader,
    before: VersionVector,
    /// The entry that follows all blocks.
    commit: Dot,
    id: u64,
    /// The key of the map that has the blocks.
    blocks: Vec<u8>,
    /// The beginning of the wanted blocks' names, and of the wanted keys in them.
    prefixes: [Vec<u8>; 2],
    pub rows: VecDeque<SqlRow>,
    pub is_complete: bool,
}

impl OverlayReader {
    pub(super) fn new(
        member: &Member,
        (database, commit): (&str, Dot),
        overlay: &Overlay,
        map: u64,
        deleted: bool,
    ) -> Self {
        let prefixes = match deleted {
            true => [PREVIOUS.to_be_bytes().into(), [&map.to_be_bytes()[..], &[ID_BYTES]].concat()],
            false => [map.to_be_bytes().into(), Vec::new()],
        };
        OverlayReader {
            journal: JournalReader::after(&member.replicator, &member.write_path.journal, &overlay.before),
            before: overlay.before.clone(),
            commit,
            id: overlay.id,
            blocks: SqlKey::OVERLAY.in_table(&sql_partition_table(database, overlay.partition)),
            prefixes,
            rows: VecDeque::new(),
            is_complete: false,
        }
    }

    /// Prepares [`OverlayReader::read`].
    pub(super) fn prepare(&mut self, member: &Member) -> Result<Step, FeedError> {
        match has_entries_after(&member.state_transfer.adopted, &member.write_path.journal, &self.before)
            .then(|| self.journal.prepare(member))
        {
            None | Some(Step::Idle) => Err(FeedError::expired(GAP)),
            Some(step) => Ok(step),
        }
    }

    /// May block on the disk.
    pub(super) fn read(&mut self) -> Result<(), FeedError> {
        let mut payloads = self.journal.read_entries(&self.before)?.into_iter();
        payloads.try_for_each(|payload| self.add_entry(payload)).map_err(|_| FeedError::expired(CORRUPT))
    }

    fn add_entry(&mut self, payload: Bytes) -> Result<(), Malformed> {
        let entry = Entry::decode_where(payload, |key| key == self.blocks && !self.is_complete)?;
        self.is_complete |= entry.dot == self.commit;
        for op in entry.ops {
            if let Op::Put { at, value, .. } = op
                && at.field.starts_with(&self.prefixes[0])
            {
                self.add_block(&mut Reader::new(value))?;
            }
        }
        Ok(())
    }

    fn add_block(&mut self, block: &mut Reader) -> Result<(), Malformed> {
        block.version(1, WHAT)?;
        // The journal may have the blocks of a commit that has failed.
        let is_ours = number(block, 8)? == self.id;
        while is_ours && block.remaining() > 0 {
            let (key_bytes, value_bytes) = (number(block, 2)?, number(block, 4)?.checked_sub(1));
            let (key, stored) =
                (block.take(key_bytes as usize, WHAT)?, block.take(value_bytes.unwrap_or(0) as usize, WHAT)?);
            let id = key.strip_prefix(&self.prefixes[1][..]).and_then(|id| id.try_into().ok());
            self.rows.extend(id.zip(value_bytes).map(|(id, _)| SqlRow { id: u64::from_be_bytes(id), stored }));
        }
        Ok(())
    }
}

const ID_BYTES: u8 = 8;
const WHAT: &str = "overlay of a large commit";
