//! A sorted block of a run, in memory. Data blocks hold rows, and index blocks hold the places of other blocks.
//!
//! ```text
//! block    entry*   filter   offset of each entry and of the filter (4 each)   number of entries (4)
//! entry    length of the key (2)   has a value (1)   key   value
//! ```

use bytes::Bytes;
use xxhash_rust::xxh3::xxh3_64;

use crate::RowChange;

/// A decrypted block. Its layout is trusted, because it is authentic.
#[derive(Clone)]
pub(super) struct Block {
    bytes: Bytes,
    len: usize,
    offsets_at: usize,
}

/// Where a block is in its file.
#[derive(Clone, Copy, Default)]
pub(super) struct Place {
    pub offset: u64,
    pub bytes: u32,
}

impl Block {
    pub(super) fn parse(bytes: Bytes) -> Option<Block> {
        let len = u32::from_le_bytes(*bytes.last_chunk()?) as usize;
        let offsets_at = bytes.len().checked_sub(4 * (len + 2))?;
        Some(Block { bytes, len, offsets_at })
    }

    pub(super) fn bytes(&self) -> usize {
        self.bytes.len()
    }

    pub(super) fn len(&self) -> usize {
        self.len
    }

    /// A row's key. In an index block, the last key of a child.
    pub(super) fn key(&self, index: usize) -> &[u8] {
        let entry = &self.bytes[self.offset(index)..];
        &entry[ENTRY_HEADER_BYTES..][..usize::from(u16::from_le_bytes([entry[0], entry[1]]))]
    }

    pub(super) fn row(&self, index: usize) -> RowChange {
        let key_at = self.offset(index) + ENTRY_HEADER_BYTES;
        (self.bytes.slice(key_at..key_at + self.key(index).len()), self.value(index))
    }

    /// `None` for a tombstone.
    pub(super) fn value(&self, index: usize) -> Option<Bytes> {
        let has_value = self.bytes[self.offset(index) + 2] != 0;
        has_value.then(|| self.bytes.slice(self.value_range(index)))
    }

    /// In an index block: the place and the first key of a child.
    pub(super) fn child(&self, index: usize) -> (Place, &[u8]) {
        let (offset, rest) = self.bytes[self.value_range(index)].split_first_chunk().expect("an index entry");
        let (bytes, first) = rest.split_first_chunk().expect("an index entry");
        (Place { offset: u64::from_le_bytes(*offset), bytes: u32::from_le_bytes(*bytes) }, first)
    }

    /// The first index for which `is_before` is false.
    pub(super) fn partition(&self, is_before: impl Fn(usize) -> bool) -> usize {
        let (mut low, mut high) = (0, self.len);
        while low < high {
            let middle = low + (high - low) / 2;
            if is_before(middle) { low = middle + 1 } else { high = middle }
        }
        low
    }

    /// False if no row below this block has a key with this [`key_hash`].
    pub(super) fn may_contain(&self, hash: u64) -> bool {
        let filter = &self.bytes[self.offset(self.len)..self.offsets_at];
        filter.is_empty() || filter_bits(hash, filter.len()).all(|bit| filter[bit / 8] & (1 << (bit % 8)) != 0)
    }

    fn value_range(&self, index: usize) -> std::ops::Range<usize> {
        self.offset(index) + ENTRY_HEADER_BYTES + self.key(index).len()..self.offset(index + 1)
    }

    fn offset(&self, index: usize) -> usize {
        u32::from_le_bytes(*self.bytes[self.offsets_at + 4 * index..].first_chunk().expect("an offset")) as usize
    }
}

/// Collects the entries of a block, in ascending order.
#[derive(Default)]
pub(super) struct Builder {
    bytes: Vec<u8>,
    offsets: Vec<u32>,
    /// The lowest and the highest key in or below the block.
    pub first: Vec<u8>,
    pub last: Vec<u8>,
}

impl Builder {
    pub(super) fn is_empty(&self) -> bool {
        self.offsets.is_empty()
    }

    pub(super) fn bytes(&self) -> usize {
        self.bytes.len()
    }

    pub(super) fn push_row(&mut self, key: &[u8], value: Option<&[u8]>) {
        self.begin_entry(key, key, value.is_some());
        self.bytes.extend_from_slice(value.unwrap_or_default());
    }

    pub(super) fn push_child(&mut self, child: &Builder, place: Place) {
        self.begin_entry(&child.first, &child.last, true);
        self.bytes.extend_from_slice(&place.offset.to_le_bytes());
        self.bytes.extend_from_slice(&place.bytes.to_le_bytes());
        self.bytes.extend_from_slice(&child.first);
    }

    /// Returns the block, with a Bloom filter of `hashes`. The builder is empty afterwards, but keeps its keys.
    pub(super) fn finish(&mut self, hashes: &[u64]) -> Vec<u8> {
        let mut block = std::mem::take(&mut self.bytes);
        let (len, filter_at) = (self.offsets.len() as u32, block.len());
        let filter_bytes = (hashes.len() * FILTER_BITS_PER_KEY).div_ceil(8);
        block.resize(filter_at + filter_bytes, 0);
        for bit in hashes.iter().flat_map(|hash| filter_bits(*hash, filter_bytes)) {
            block[filter_at + bit / 8] |= 1 << (bit % 8);
        }
        block.extend(self.offsets.drain(..).chain([filter_at as u32, len]).flat_map(u32::to_le_bytes));
        block
    }

    fn begin_entry(&mut self, first: &[u8], key: &[u8], has_value: bool) {
        if self.is_empty() {
            first.clone_into(&mut self.first);
        }
        key.clone_into(&mut self.last);
        self.offsets.push(self.bytes.len() as u32);
        self.bytes.extend_from_slice(&u16::try_from(key.len()).expect("key lengths were checked").to_le_bytes());
        self.bytes.push(u8::from(has_value));
        self.bytes.extend_from_slice(key);
    }
}

pub(super) fn key_hash(key: &[u8]) -> u64 {
    xxh3_64(key)
}

fn filter_bits(hash: u64, filter_bytes: usize) -> impl Iterator<Item = usize> {
    let (start, step) = (hash as u32, (hash >> 32) as u32);
    let scaled = move |point: u32| ((u64::from(point) * (filter_bytes as u64 * 8)) >> 32) as usize;
    (0..FILTER_PROBES).map(move |probe| scaled(start.wrapping_add(step.wrapping_mul(probe))))
}

const ENTRY_HEADER_BYTES: usize = 3;
/// About 1 % of the lookups of an absent key read a data block.
const FILTER_BITS_PER_KEY: usize = 10;
const FILTER_PROBES: u32 = 6;
