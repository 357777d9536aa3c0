//! Reads strings that have patches.

use std::collections::BTreeMap;
use std::ops::Range;

use bytes::Bytes;
use lc_core::{Level, ReplicaId};
use lc_crdt::{Cell, Count, Head, Kind, Merge, Number, RowError, element_of, element_prefix};
use sha2::{Digest, Sha256};

use super::{View, text_of};
use crate::bits::{self, BLOCK_BYTES};
use crate::hyperloglog::{BLOCKS, Registers};
use crate::patches::{Log, merged, name, parse_name};
use crate::{Context, Error};

/// A string, read in parts.
pub(crate) struct Bitmap<'a> {
    key: &'a [u8],
    /// The value under the patches of bits.
    pub base: Bytes,
    patch_count: u64,
}

impl View<'_> {
    /// Visits the cells of an ordered kind in a range of names, whatever the key's type and expiry are.
    pub(crate) fn each_cell(
        &self,
        (key, kind): (&[u8], Kind),
        names: Range<&[u8]>,
        is_back: bool,
        visit: &mut dyn FnMut(&[u8], Cell) -> bool,
    ) -> Result<(), Error> {
        let mut bounds = element_prefix(key, kind);
        let prefix_bytes = bounds.len();
        bounds.extend_from_slice(names.start);
        bounds.extend_from_within(..prefix_bytes);
        bounds.extend_from_slice(names.end);
        let (from, to) = bounds.split_at(prefix_bytes + names.start.len());
        let mut decoded = Ok(true);
        let mut each = |row: &[u8], bytes: &Bytes| {
            decoded = Cell::decode(bytes.clone()).map(|cell| visit(element_of(row, prefix_bytes).1, cell));
            matches!(decoded, Ok(true))
        };
        match is_back {
            false => self.rows.scan(from, to, &mut each)?,
            true => self.rows.scan_back(from, to, &mut each)?,
        }
        Ok(decoded.map(drop).map_err(RowError::from)?)
    }

    /// Visits the blocks of a range that have patches.
    fn each_log(&self, of: (&[u8], Kind), blocks: Range<u32>, visit: &mut dyn FnMut(u32, Log)) -> Result<(), Error> {
        let (from, to) = (name(blocks.start, 0), name(blocks.end, 0));
        let mut current: Option<(u32, Log)> = None;
        self.each_cell(of, &from[..]..&to[..], false, &mut |name, cell| {
            let Some((block, slot)) = parse_name(name) else { return true };
            if let Some((earlier, log)) = current.take_if(|(current, _)| *current != block) {
                visit(earlier, log);
            }
            let (_, log) = current.get_or_insert_with(|| (block, Log::default()));
            log.values.extend(cell.siblings.into_iter().map(|sibling| sibling.value));
            log.last_slot = slot;
            true
        })?;
        if let Some((block, log)) = current {
            visit(block, log);
        }
        Ok(())
    }

    pub(crate) fn log(&self, key: &[u8], kind: Kind, block: u32) -> Result<Log, Error> {
        let mut found = Log::default();
        self.each_log((key, kind), block..block + 1, &mut |_, log| found = log)?;
        Ok(found)
    }

    /// The string without any patches.
    pub(crate) fn unpatched(&self, key: &[u8], head: &Head) -> Option<Bytes> {
        match self.merge_of(key) {
            Merge::Function(function) if head.string.counts.is_empty() => {
                crate::merge_functions::visible(self.rows, function, key, &head.string.siblings)
            }
            merge => {
                let siblings = Some(&head.string.siblings).filter(|siblings| siblings.len() > 1);
                let bytes = siblings.into_iter().flatten().map(|sibling| sibling.value.len()).sum();
                // Otherwise the command is repeated, whatever it returns.
                self.charge_parsing(merge, bytes).ok()?;
                head.string.visible_under(merge).map(text_of)
            }
        }
    }

    fn patched_registers(&self, key: &[u8], mut registers: Registers) -> Result<Registers, Error> {
        self.each_log((key, Kind::Registers), 0..BLOCKS, &mut |block, log| registers.apply(block, &log.values))?;
        Ok(registers)
    }

    /// The registers of a HyperLogLog; `None` if the key does not exist.
    pub(crate) fn registers(&self, key: &[u8]) -> Result<Option<Registers>, Error> {
        let Some(head) = self.head_of_kind(key, Kind::String)? else { return Ok(None) };
        if head.length(Kind::Bits) > 0 {
            return Registers::decode(&self.patched_string(key, &head)?).map(Some);
        }
        let base = self.unpatched(key, &head).map(|text| Registers::decode(&text)).transpose()?;
        self.patched_registers(key, base.unwrap_or_default()).map(Some)
    }

    /// A string as a bitmap; `None` if the key does not exist.
    pub(crate) fn bitmap<'k>(&self, key: &'k [u8]) -> Result<Option<Bitmap<'k>>, Error> {
        self.head_of_kind(key, Kind::String)?.map(|head| self.bitmap_of(key, &head)).transpose()
    }

    fn bitmap_of<'k>(&self, key: &'k [u8], head: &Head) -> Result<Bitmap<'k>, Error> {
        let mut base = self.unpatched(key, head);
        // A value that is no HyperLogLog hides the registers, as text hides increments.
        if head.length(Kind::Registers) > 0
            && let Ok(registers) = base.as_deref().map(Registers::decode).transpose()
        {
            base = Some(self.patched_registers(key, registers.unwrap_or_default())?.encode().into());
        }
        Ok(Bitmap { key, base: base.unwrap_or_default(), patch_count: head.length(Kind::Bits) })
    }

    #[cold]
    pub(super) fn patched_string(&self, key: &[u8], head: &Head) -> Result<Bytes, Error> {
        let bitmap = self.bitmap_of(key, head)?;
        bitmap.bytes(self, 0..bitmap.length(self)?)
    }

    /// The head of a string, for its context. Patches appear as increments of 0: like those, they are part of the
    /// context, and can only be replaced together with the value.
    pub(crate) fn head_for_context(&self, key: &[u8]) -> Result<Head, Error> {
        let mut head = self.head_of_kind(key, Kind::String)?.unwrap_or_default();
        let is_digested = self.tables.is_none_or(|tables| tables.level() >= Level::APPLICATIONS);
        let (mut latest, mut digest) = (BTreeMap::<ReplicaId, u64>::new(), None::<Sha256>);
        for kind in [Kind::Bits, Kind::Registers].into_iter().filter(|kind| head.length(*kind) > 0) {
            self.each_cell((key, kind), &[][..]..PAST_ALL, false, &mut |name, cell| {
                if is_digested {
                    let patch = merged(kind, &cell);
                    let digest = digest.get_or_insert_default();
                    [&[kind as u8], name, &patch.len().to_le_bytes(), &patch].iter().for_each(|it| digest.update(it));
                    return true;
                }
                for sibling in &cell.siblings {
                    let seq = latest.entry(sibling.dot.replica).or_default();
                    *seq = sibling.dot.seq.max(*seq);
                }
                true
            })?;
        }
        let number = |digest: Sha256| digest.finalize().first_chunk().map_or(1, |it| u64::from_le_bytes(*it) >> 1 | 1);
        latest.extend(digest.map(|digest| (Context::PATCHES, number(digest))));
        let count = |(replica, seq)| Count { replica, seq, total: Number::ZERO, cut_seq: 0, cut_total: Number::ZERO };
        head.string.counts.extend(latest.into_iter().map(count));
        Ok(head)
    }
}

impl<'a> Bitmap<'a> {
    pub(crate) fn empty(key: &'a [u8]) -> Bitmap<'a> {
        Bitmap { key, base: Bytes::new(), patch_count: 0 }
    }

    /// In bytes.
    pub(crate) fn length(&self, view: &View<'_>) -> Result<usize, Error> {
        let mut last = None;
        if self.patch_count > 0 {
            view.each_cell((self.key, Kind::Bits), &[][..]..PAST_ALL, true, &mut |name, _| {
                last = parse_name(name);
                false
            })?;
        }
        let Some((block, _)) = last else { return Ok(self.base.len()) };
        let patched = block as usize * BLOCK_BYTES + bits::length(&view.log(self.key, Kind::Bits, block)?.values);
        Ok(patched.min(lc_core::limits::VALUE_BYTES_MAX).max(self.base.len()))
    }

    /// The bytes of a range, with zeros past the end of the string.
    pub(crate) fn bytes(&self, view: &View<'_>, range: Range<usize>) -> Result<Bytes, Error> {
        if self.patch_count == 0 && range.end <= self.base.len() {
            return Ok(self.base.slice(range));
        }
        let (first, past) = (range.start / BLOCK_BYTES, range.end.div_ceil(BLOCK_BYTES));
        if view.has_budget() && self.patch_count.min((past - first) as u64) > BUDGETED_BLOCKS_MAX {
            return Err(RowError::OverBudget.into());
        }
        let mut blocks: Vec<bits::Mask> = (first..past).map(|block| self.base_block(block as u32)).collect();
        if self.patch_count > 0 {
            view.each_log((self.key, Kind::Bits), first as u32..past as u32, &mut |block, log| {
                bits::apply(&log.values, &mut blocks[block as usize - first]);
            })?;
        }
        let skipped = first * BLOCK_BYTES;
        Ok(Bytes::from(blocks.into_flattened()).slice(range.start - skipped..range.end - skipped))
    }

    pub(crate) fn base_block(&self, block: u32) -> bits::Mask {
        let rest = self.base.get(block as usize * BLOCK_BYTES..).unwrap_or_default();
        let (mut bytes, length) = ([0; BLOCK_BYTES], rest.len().min(BLOCK_BYTES));
        bytes[..length].copy_from_slice(&rest[..length]);
        bytes
    }
}

/// Sorts after the name of every patch.
const PAST_ALL: &[u8] = &[0xff];
/// A block can have 4,096 layers, so the budget in rows does not limit the time for more blocks.
const BUDGETED_BLOCKS_MAX: u64 = 256;
