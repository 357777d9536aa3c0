//! A run: an immutable, encrypted file of sorted rows. Its root lists index blocks, which list data blocks.

use std::sync::Arc;

use bytes::Bytes;
use lc_env::encryption::{Cipher, CipherHeader, Keys, decrypt_block, key_of};
use lc_env::{Disk, DiskFile};

use super::block::{Block, Place};
use super::cache::BlockCache;
use super::failed;
use crate::Error;

/// What the manifest records of a run.
#[derive(Clone, Copy)]
pub(super) struct RunInfo {
    pub number: u64,
    pub header: CipherHeader,
    /// The last block of the file.
    pub root: Place,
    /// Rows and tombstones.
    pub entries: u64,
    pub tombstones: u64,
}

/// An open run. It can still be read after its file was removed.
pub(super) struct Run {
    pub info: RunInfo,
    pub root: Block,
    file: Arc<dyn DiskFile>,
    cipher: Box<dyn Cipher>,
}

impl RunInfo {
    pub(super) fn bytes(&self) -> u64 {
        self.root.offset + u64::from(self.root.bytes)
    }

    pub(super) fn key(&self) -> u32 {
        key_of(&self.header)
    }
}

impl Run {
    pub(super) fn open(disk: &dyn Disk, keys: &dyn Keys, info: RunInfo) -> Result<Run, Error> {
        let file = disk.open(&file_name(info.number)).map_err(failed(READING))?;
        let cipher = keys.cipher(&info.header).ok_or_else(|| corrupt(info.number, 0))?;
        let root = read(file.as_ref(), cipher.as_ref(), info.number, info.root)?;
        Ok(Run { info, root, file, cipher })
    }

    pub(super) fn block(&self, place: Place, cache: Option<&BlockCache>) -> Result<Block, Error> {
        let id = (self.info.number, place.offset);
        if let Some(block) = cache.and_then(|cache| cache.get(id)) {
            return Ok(block);
        }
        let block = read(self.file.as_ref(), self.cipher.as_ref(), self.info.number, place)?;
        if let Some(cache) = cache {
            cache.put(id, &block);
        }
        Ok(block)
    }

    /// `None` if the run does not have the key, and `Some(None)` if it has a tombstone.
    pub(super) fn get(&self, key: &[u8], hash: u64, cache: &BlockCache) -> Result<Option<Option<Bytes>>, Error> {
        let child = |index: &Block| {
            let at = index.partition(|at| index.key(at) < key);
            (at < index.len()).then(|| index.child(at)).filter(|(_, first)| *first <= key).map(|(place, _)| place)
        };
        let Some(place) = child(&self.root) else { return Ok(None) };
        let index = self.block(place, Some(cache))?;
        let Some(place) = index.may_contain(hash).then(|| child(&index)).flatten() else { return Ok(None) };
        let data = self.block(place, Some(cache))?;
        let at = data.partition(|at| data.key(at) < key);
        Ok((at < data.len() && data.key(at) == key).then(|| data.value(at)))
    }
}

pub(super) fn file_name(number: u64) -> String {
    format!("{number:010}.run")
}

pub(super) fn number_of(name: &str) -> Option<u64> {
    name.strip_suffix(".run")?.parse().ok()
}

fn read(file: &dyn DiskFile, cipher: &dyn Cipher, number: u64, place: Place) -> Result<Block, Error> {
    let mut bytes = vec![0; place.bytes as usize];
    file.read_at(place.offset, &mut bytes).map_err(|error| match error {
        lc_env::Error::Io { .. } => Error::Corrupt { doing: READING, why: error.to_string() },
        other => failed(READING)(other),
    })?;
    let content = match decrypt_block(cipher, place.offset, b"", &mut bytes).and_then(<[u8]>::split_last) {
        Some((&UNCOMPRESSED, content)) => Some(Bytes::copy_from_slice(content)),
        Some((&LZ4, content)) => lz4_flex::block::decompress_size_prepended(content).ok().map(Bytes::from),
        _ => None,
    };
    content.and_then(Block::parse).ok_or_else(|| corrupt(number, place.offset))
}

fn corrupt(number: u64, offset: u64) -> Error {
    Error::Corrupt { doing: READING, why: format!("{} fails authentication at offset {offset}", file_name(number)) }
}

/// The last byte of a block's content.
pub(super) const UNCOMPRESSED: u8 = 0;
pub(super) const LZ4: u8 = 1;
const READING: &str = "read encrypted rows";
