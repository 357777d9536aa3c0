//! Writes bits and HyperLogLog registers as patches.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use lc_core::Level;
use lc_crdt::{Address, Kind, Op};
use lc_policy::table_of;

use super::{Expiry, Txn, address};
use crate::Error;
use crate::bits::{self, BLOCK_BITS, BLOCK_BYTES, Mask, Version};
use crate::hyperloglog::{self, Registers};
use crate::patches::{COMPACTED, Log, SLOT_MAX, name};
use crate::view::patches::Bitmap;

/// The bits that one command reads and writes. Nothing changes until [`Txn::write_bits`].
pub(crate) struct BitEdits<'a> {
    key: &'a [u8],
    bitmap: Bitmap<'a>,
    blocks: BTreeMap<u32, EditedBlock>,
    /// The highest bit that the string must have afterwards.
    last_bit: Option<u64>,
}

struct EditedBlock {
    log: Log,
    bytes: Mask,
    written: Mask,
}

impl BitEdits<'_> {
    /// The block of a bit, and the bit's offset in it.
    fn block(&mut self, txn: &Txn<'_>, bit: u64) -> Result<(&mut EditedBlock, usize), Error> {
        let number = (bit / BLOCK_BITS) as u32;
        let block = match self.blocks.entry(number) {
            std::collections::btree_map::Entry::Occupied(entry) => entry.into_mut(),
            std::collections::btree_map::Entry::Vacant(entry) => {
                let (log, mut bytes) = (txn.view().log(self.key, Kind::Bits, number)?, self.bitmap.base_block(number));
                bits::apply(&log.values, &mut bytes);
                entry.insert(EditedBlock { log, bytes, written: [0; BLOCK_BYTES] })
            }
        };
        Ok((block, (bit % BLOCK_BITS) as usize))
    }

    /// Reads up to 64 bits as an unsigned number.
    pub(crate) fn get(&mut self, txn: &Txn<'_>, offset: u64, width: u32) -> Result<u64, Error> {
        (offset..offset + u64::from(width)).try_fold(0, |number, bit| {
            let (block, at) = self.block(txn, bit)?;
            Ok(number << 1 | u64::from(block.bytes[at / 8] & bits::bit(at) != 0))
        })
    }

    /// Lengthens the string, if necessary, so that it has this bit.
    pub(crate) fn reach(&mut self, txn: &Txn<'_>, bit: u64) -> Result<(), Error> {
        self.last_bit = self.last_bit.max(Some(bit));
        super::check("value", (bit / 8) as usize + 1, txn.bounds.value_bytes_max)
    }

    /// Writes the lowest `width` bits of a number, unless they have this value already.
    pub(crate) fn set(&mut self, txn: &Txn<'_>, offset: u64, width: u32, number: u64) -> Result<(), Error> {
        self.reach(txn, offset + u64::from(width) - 1)?;
        if self.get(txn, offset, width)? == number & u64::MAX >> (64 - width) {
            return Ok(());
        }
        for (bit, shift) in (offset..).zip((0..width).rev()) {
            let (block, at) = self.block(txn, bit)?;
            let (byte, mask) = (&mut block.bytes[at / 8], bits::bit(at));
            *byte = if number >> shift & 1 == 1 { *byte | mask } else { *byte & !mask };
            block.written[at / 8] |= mask;
        }
        Ok(())
    }

    /// The bit that must be written as 0 to give the string its length.
    fn padding(&mut self, txn: &Txn<'_>) -> Result<Option<u64>, Error> {
        let Some(bit) = self.last_bit else { return Ok(None) };
        let (block, at) = self.block(txn, bit)?;
        let exists = block.bytes[at / 8] | block.written[at / 8] != 0;
        Ok((!exists && self.bitmap.length(&txn.view())? <= (bit / 8) as usize).then_some(bit))
    }
}

impl Txn<'_> {
    /// Refuses a type that some node cannot read yet, or that the table's merge rule does not support.
    pub(super) fn check_mergeable(&self, key: &[u8], what: &str) -> Result<(), Error> {
        self.check_key(key)?;
        if self.level < Level::CONSENSUS {
            return Err(Error::NotYet(format!(
                "{what} can be written once every node of the cluster runs this release"
            )));
        }
        let merge = self.merge_of(key);
        if merge.keeps_types() {
            return Ok(());
        }
        let (table, merge) = (String::from_utf8_lossy(table_of(key)), merge.name());
        Err(Error::caller(format!(
            "table '{table}' has merge={merge}, which merges whole strings; store {what} in a table with merge=typed or lww"
        )))
    }

    pub(crate) fn edit_bits<'k>(&self, key: &'k [u8]) -> Result<BitEdits<'k>, Error> {
        let bitmap = self.view().bitmap(key)?.unwrap_or(Bitmap::empty(key));
        Ok(BitEdits { key, bitmap, blocks: BTreeMap::new(), last_bit: None })
    }

    pub(crate) fn write_bits(&mut self, mut edits: BitEdits<'_>) -> Result<(), Error> {
        let (key, padding) = (edits.key, edits.padding(self)?);
        let padded = padding.map(|bit| (bit / BLOCK_BITS) as u32);
        edits.blocks.retain(|number, block| block.written != [0; BLOCK_BYTES] || padded == Some(*number));
        if edits.last_bit.is_some() {
            self.check_mergeable(key, "bitmaps")?;
        }
        if edits.blocks.is_empty() {
            return Ok(());
        }
        let seen = edits.blocks.values().map(|block| bits::counter_of(&block.log.values, &block.written)).max();
        let version = Version { counter: seen.unwrap_or(0) + 1, replica: u64::from(self.stamp.dot.replica.0) };
        self.prepare(key)?;
        let has_moved = self.move_into_patches(key, &edits.bitmap)?;
        for (number, EditedBlock { log, bytes, written }) in edits.blocks {
            let mut patch = Vec::new();
            bits::put_layer(version, true, &std::array::from_fn(|at| written[at] & bytes[at]), &mut patch);
            bits::put_layer(version, false, &std::array::from_fn(|at| written[at] & !bytes[at]), &mut patch);
            if let Some(bit) = padding.filter(|_| padded == Some(number)) {
                put_padding(bit, &mut patch);
            }
            let log = if has_moved { self.view().log(key, Kind::Bits, number)? } else { log };
            self.append_patch((key, Kind::Bits), number, &log, patch)?;
        }
        Ok(())
    }

    /// Moves a large value out of the head, which is rewritten whenever the number of patches changes. Returns whether
    /// it did.
    fn move_into_patches(&mut self, key: &[u8], bitmap: &Bitmap<'_>) -> Result<bool, Error> {
        let (length, blocks) = (bitmap.base.len(), bitmap.base.len().div_ceil(BLOCK_BYTES));
        if length <= HEAD_BYTES_MAX || blocks * (BLOCK_BYTES + OP_BYTES + key.len()) > self.bounds.copy_entry_bytes {
            return Ok(false);
        }
        let head = self.view().stored_head(key)?.unwrap_or_default();
        let (at, expires_ms) = (Address::string(Bytes::copy_from_slice(key)), head.expires_ms());
        self.emit(Op::Collapse { at, value: Bytes::new(), expires_ms, resets: head.string.resets() })?;
        for block in 0..blocks as u32 {
            let mut patch = Vec::new();
            bits::put_layer(Version::default(), true, &bitmap.base_block(block), &mut patch);
            if block as usize == blocks - 1 {
                put_padding(8 * length as u64 - 1, &mut patch);
            }
            if patch.is_empty() {
                continue;
            }
            if head.length(Kind::Bits) > 0 {
                let compacted = self.view().element_unchecked(key, Kind::Bits, &name(block, COMPACTED))?;
                patch.extend(compacted.iter().flat_map(|cell| &cell.siblings).flat_map(|it| it.value.iter()));
            }
            self.put_patch((key, Kind::Bits), name(block, COMPACTED), patch)?;
        }
        Ok(true)
    }

    /// Raises the registers of these blocks to at least those of `new`, and creates the key if it does not exist.
    /// Returns whether anything changed.
    pub(crate) fn raise_registers(
        &mut self,
        key: &[u8],
        new: &Registers,
        blocks: BTreeSet<u32>,
    ) -> Result<bool, Error> {
        let head = self.view().head_of_kind(key, Kind::String)?;
        let has_bits = head.as_ref().is_some_and(|head| head.length(Kind::Bits) > 0);
        let base = match &head {
            Some(_) if has_bits => self.view().string(key)?,
            Some(head) => self.view().unpatched(key, head),
            None => None,
        };
        let mut old = base.as_deref().map(Registers::decode).transpose()?.unwrap_or_default();
        self.check_mergeable(key, "HyperLogLog values")?;
        if let Some(base) = base.filter(|_| has_bits) {
            // Bits lie over the registers, and would hide the new ones.
            self.set_string(key, &base, Expiry::Keep)?;
        }
        self.prepare(key)?;
        let mut has_changed = false;
        for block in blocks {
            let log = self.view().log(key, Kind::Registers, block)?;
            old.apply(block, &log.values);
            let patch = hyperloglog::patch(old.block(block), new.block(block));
            if !patch.is_empty() {
                self.append_patch((key, Kind::Registers), block, &log, patch)?;
                has_changed = true;
            }
        }
        if head.is_none() && !has_changed {
            self.append_patch((key, Kind::Registers), 0, &Log::default(), Vec::new())?;
        }
        Ok(has_changed || head.is_none())
    }

    fn append_patch(&mut self, (key, kind): (&[u8], Kind), block: u32, log: &Log, patch: Vec<u8>) -> Result<(), Error> {
        if log.last_slot < SLOT_MAX {
            return self.put_patch((key, kind), name(block, log.last_slot + 1), patch);
        }
        let compact = if kind == Kind::Bits { bits::compact } else { hyperloglog::compact };
        self.put_patch((key, kind), name(block, COMPACTED), compact(&log.values))?;
        let [from, to] = [name(block, COMPACTED + 1), name(block + 1, 0)].map(|name| Bytes::copy_from_slice(&name));
        self.emit(Op::RemoveSpan { key: Bytes::copy_from_slice(key), kind, from, to })?;
        self.put_patch((key, kind), name(block, COMPACTED + 1), patch)
    }

    fn put_patch(&mut self, (key, kind): (&[u8], Kind), name: [u8; 5], patch: Vec<u8>) -> Result<(), Error> {
        self.emit(Op::Put { at: address(key, kind, &name), value: patch.into(), expires_ms: None, resets: Vec::new() })
    }
}

/// Appends a 0 that loses against every other write of its bit.
fn put_padding(bit: u64, patch: &mut Vec<u8>) {
    let (mut mask, at) = ([0; BLOCK_BYTES], (bit % BLOCK_BITS) as usize);
    mask[at / 8] = bits::bit(at);
    bits::put_layer(Version::default(), false, &mask, patch);
}

/// Copying this much takes about as long as the rest of a write. A dense HyperLogLog is smaller.
const HEAD_BYTES_MAX: usize = 16 * 1024;
/// More than the op of a patch takes beside its key and its mask.
const OP_BYTES: usize = 32;
