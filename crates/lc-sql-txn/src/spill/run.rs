//! A temporary file of entries in the order of their keys, and then of their positions.

use std::hash::BuildHasher;
use std::ops::Range;
use std::sync::Arc;

use bytes::BufMut;
use lc_sql_types::{Error, Result};
use parking_lot::Mutex;

use super::{Spill, TemporaryFile};
use crate::buffer::Key;
use crate::{Direction, KeyRange};

/// One write or lock.
#[derive(Clone, Copy)]
pub(crate) struct Entry<'a> {
    pub key: &'a [u8],
    /// Its place in the order of its transaction.
    pub position: u64,
    /// `None` is a removal.
    pub value: Option<&'a [u8]>,
}

/// A clone shares the file, and does not see what is appended later.
#[derive(Clone)]
pub(super) struct Run {
    file: Arc<Mutex<File>>,
    first_key: Key,
    /// Of each block.
    last_keys: Arc<Vec<Key>>,
    /// A Bloom filter of the keys.
    filter: Option<Arc<Vec<u64>>>,
    /// Entries at later positions were undone.
    pub positions: Range<u64>,
    has_undone: bool,
    pub len: usize,
}

struct File {
    blocks: Box<dyn TemporaryFile>,
    /// Includes those of failed appends, and of other clones.
    block_count: usize,
    last_read: Option<Arc<Block>>,
}

/// Each entry has a header, its key, and its value.
struct Block {
    number: usize,
    bytes: Vec<u8>,
    starts: Vec<usize>,
}

/// The position (8), the key's length (2), and the value's length plus 1 (4).
const HEADER_BYTES: usize = 14;

impl Block {
    fn read(file: &dyn TemporaryFile, number: usize) -> Result<Block> {
        let (mut block, mut at) = (Block { number, bytes: Vec::new(), starts: Vec::new() }, 0);
        file.read(number, &mut block.bytes)?;
        while let Some((_, key_bytes, value_bytes)) = block.header(at) {
            block.starts.push(at);
            at += HEADER_BYTES + key_bytes + value_bytes.unwrap_or(0);
        }
        if at == block.bytes.len() { Ok(block) } else { Err(Error::internal("a temporary file is corrupt")) }
    }

    #[inline]
    fn header(&self, at: usize) -> Option<(u64, usize, Option<usize>)> {
        let &[position @ .., k0, k1, v0, v1, v2, v3] = self.bytes.get(at..)?.first_chunk::<HEADER_BYTES>()?;
        let value_bytes = (u32::from_le_bytes([v0, v1, v2, v3]) as usize).checked_sub(1);
        Some((u64::from_le_bytes(position), usize::from(u16::from_le_bytes([k0, k1])), value_bytes))
    }

    #[inline]
    fn entry_at(&self, start: usize) -> Entry<'_> {
        let (position, key_bytes, value_bytes) = self.header(start).expect("an entry begins there");
        let (key, rest) = self.bytes[start + HEADER_BYTES..].split_at(key_bytes);
        Entry { key, position, value: value_bytes.map(|bytes| &rest[..bytes]) }
    }
}

impl Run {
    /// An empty run, for about this many entries.
    pub fn new(spill: &Spill, len: usize) -> Result<Run> {
        let file = Arc::new(Mutex::new(File { blocks: spill.files.create()?, block_count: 0, last_read: None }));
        let filter = Some(Arc::new(vec![0; len.div_ceil(KEYS_PER_WORD).clamp(1, FILTER_WORDS_MAX)]));
        let (first_key, last_keys, positions) = Default::default();
        Ok(Run { file, first_key, last_keys, filter, positions, has_undone: false, len: 0 })
    }

    pub fn can_append(&self, key: &[u8]) -> bool {
        !self.has_undone
            && self.file.lock().block_count == self.last_keys.len()
            && self.last_keys.last().is_none_or(|last| **last < *key)
    }

    /// Adds the entries that `write` pushes. A failure changes nothing that can be read.
    pub fn append(&mut self, spill: &Spill, write: impl FnOnce(&mut Appender<'_>) -> Result<()>) -> Result<()> {
        // Keys that arrive in order are mostly looked up beyond the last one, which needs no filter.
        let filter = self.filter.take().filter(|_| self.len == 0).map(Arc::unwrap_or_clone);
        let (pending, last_key, last_keys) = Default::default();
        let block_bytes = spill.file_block_bytes();
        let mut appender =
            Appender { file: &self.file, block_bytes, pending, last_key, last_keys, filter, summary: None };
        write(&mut appender)?;
        appender.end_block()?;
        let Appender { last_keys, filter, summary, .. } = appender;
        if let Some(Summary { first_key, positions, len }) = summary {
            if self.len == 0 {
                (self.first_key, self.positions.start) = (first_key, positions.start);
            }
            (self.positions.end, self.len) = (positions.end, self.len + len);
        }
        Arc::make_mut(&mut self.last_keys).extend(last_keys);
        self.filter = filter.map(Arc::new);
        Ok(())
    }

    /// Undoes the entries from a position on.
    pub fn truncate(&mut self, position: u64) {
        if position < self.positions.end {
            (self.positions.end, self.has_undone) = (position, true);
        }
    }

    pub fn may_have(&self, key: &[u8]) -> bool {
        let is_in_filter = |filter: &Arc<Vec<u64>>| {
            let (word, bits) = place_in_filter(key, filter.len());
            filter[word] & bits == bits
        };
        self.last_keys.last().is_some_and(|last| *key <= **last)
            && *self.first_key <= *key
            && self.filter.as_ref().is_none_or(is_in_filter)
    }

    /// A cursor at the first entry of a range. It does not stop at the range's end.
    pub fn seek(&self, range: &KeyRange, direction: Direction) -> Result<Cursor<'_>> {
        match direction {
            Direction::Forward => self.seek_forward(&range.start),
            Direction::Backward => {
                let is_before_end = |key: &[u8]| range.end.as_deref().is_none_or(|end| key < end);
                let number = self.last_keys.partition_point(|last| is_before_end(last));
                let block = self.block(number.min(self.last_keys.len().saturating_sub(1)))?;
                let at =
                    block.as_ref().map_or(0, |it| it.starts.partition_point(|&at| is_before_end(it.entry_at(at).key)));
                let mut cursor = Cursor { run: self, direction, block, at };
                cursor.advance().map(|()| cursor)
            }
        }
    }

    pub fn seek_forward(&self, key: &[u8]) -> Result<Cursor<'_>> {
        let block = self.block(self.last_keys.partition_point(|last| **last < *key))?;
        let at = block.as_ref().map_or(0, |it| it.starts.partition_point(|&at| it.entry_at(at).key < key));
        Ok(Cursor { run: self, direction: Direction::Forward, block, at })
    }

    fn block(&self, number: usize) -> Result<Option<Arc<Block>>> {
        if number >= self.last_keys.len() {
            return Ok(None);
        }
        let file = &mut *self.file.lock();
        if file.last_read.as_ref().is_none_or(|block| block.number != number) {
            file.last_read = Some(Arc::new(Block::read(&*file.blocks, number)?));
        }
        Ok(file.last_read.clone())
    }
}

/// Takes the entries of [`Run::append`], in order.
pub(super) struct Appender<'a> {
    file: &'a Mutex<File>,
    block_bytes: usize,
    pending: Vec<u8>,
    last_key: Range<usize>,
    last_keys: Vec<Key>,
    filter: Option<Vec<u64>>,
    summary: Option<Summary>,
}

struct Summary {
    first_key: Key,
    positions: Range<u64>,
    len: usize,
}

impl Appender<'_> {
    pub fn push(&mut self, Entry { key, position, value }: Entry<'_>) -> Result<()> {
        let first = || Summary { first_key: Key::from(key), positions: position..position, len: 0 };
        let Summary { positions, len, .. } = self.summary.get_or_insert_with(first);
        (*positions, *len) = (positions.start.min(position)..positions.end.max(position + 1), *len + 1);
        if let Some(filter) = &mut self.filter {
            let (word, bits) = place_in_filter(key, filter.len());
            filter[word] |= bits;
        }
        self.pending.put_u64_le(position);
        self.pending.put_u16_le(key.len() as u16);
        self.pending.put_u32_le(value.map_or(0, |value| value.len() as u32 + 1));
        self.last_key = self.pending.len()..self.pending.len() + key.len();
        self.pending.extend_from_slice(key);
        self.pending.extend_from_slice(value.unwrap_or_default());
        // Each block keeps a key in memory, so long keys need larger blocks.
        let is_full = self.pending.len() >= self.block_bytes * key.len().div_ceil(128).max(1);
        if is_full { self.end_block() } else { Ok(()) }
    }

    fn end_block(&mut self) -> Result<()> {
        if !self.pending.is_empty() {
            let file = &mut *self.file.lock();
            file.block_count += 1;
            file.blocks.append(&self.pending)?;
            self.last_keys.push(Key::from(&self.pending[self.last_key.clone()]));
            self.pending.clear();
        }
        Ok(())
    }
}

/// A place in a run.
pub(super) struct Cursor<'a> {
    run: &'a Run,
    direction: Direction,
    /// `None` at the end.
    block: Option<Arc<Block>>,
    at: usize,
}

impl Cursor<'_> {
    /// The entry, which may have been undone.
    #[inline]
    pub fn entry(&self) -> Option<Entry<'_>> {
        self.block.as_ref().map(|block| block.entry_at(block.starts[self.at]))
    }

    /// The entry, if it precedes a position and was not undone.
    #[inline]
    pub fn entry_before(&self, position: u64) -> Option<Entry<'_>> {
        self.entry().filter(|entry| entry.position < position.min(self.run.positions.end))
    }

    pub fn advance(&mut self) -> Result<()> {
        let Some(block) = &self.block else { return Ok(()) };
        match self.direction {
            Direction::Forward if self.at + 1 < block.starts.len() => self.at += 1,
            Direction::Forward => (self.block, self.at) = (self.run.block(block.number + 1)?, 0),
            Direction::Backward if self.at > 0 => self.at -= 1,
            Direction::Backward => {
                self.block = block.number.checked_sub(1).map_or(Ok(None), |number| self.run.block(number))?;
                self.at = self.block.as_ref().map_or(0, |block| block.starts.len() - 1);
            }
        }
        Ok(())
    }
}

/// A key sets four bits of one word.
fn place_in_filter(key: &[u8], words: usize) -> (usize, u64) {
    let hash = foldhash::quality::FixedState::default().hash_one(key);
    ((((hash >> 32) * words as u64) >> 32) as usize, (0..4).fold(0, |bits, at| bits | 1 << (hash >> (6 * at) & 63)))
}

/// About 1 % of the lookups of absent keys read a block.
const KEYS_PER_WORD: usize = 5;
/// 1 MiB. A larger run has more false positives instead.
const FILTER_WORDS_MAX: usize = 128 << 10;
