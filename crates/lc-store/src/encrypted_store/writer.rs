//! Writes a run. Its memory use does not depend on the number of rows, apart from the root.

use std::sync::Arc;

use lc_env::encryption::{Cipher, Keys, file_header, put_block};
use lc_env::{Disk, DiskFile};

use super::block::{Builder, Place, key_hash};
use super::failed;
use super::run::{LZ4, RunInfo, UNCOMPRESSED, file_name};
use crate::Error;
use crate::store::{KeyCheck, UNSYNCED_BYTES_MAX};

pub(super) struct RunWriter {
    info: RunInfo,
    output: Output,
    compresses: bool,
    keys: KeyCheck,
    data: Builder,
    index: Builder,
    root: Builder,
    /// Of the keys below `index` and in `data`.
    hashes: Vec<u64>,
}

struct Output {
    file: Arc<dyn DiskFile>,
    cipher: Box<dyn Cipher>,
    buffer: Vec<u8>,
    written: u64,
    synced: u64,
}

impl RunWriter {
    pub(super) fn create(disk: &dyn Disk, keys: &dyn Keys, number: u64, compresses: bool) -> Result<RunWriter, Error> {
        let file = disk.open(&file_name(number)).map_err(failed(WRITING))?;
        let cipher = keys.new_cipher(keys.current());
        Ok(RunWriter {
            info: RunInfo { number, header: cipher.header(), root: Place::default(), entries: 0, tombstones: 0 },
            output: Output { file, buffer: file_header(cipher.as_ref()), cipher, written: 0, synced: 0 },
            compresses,
            keys: KeyCheck::default(),
            data: Builder::default(),
            index: Builder::default(),
            root: Builder::default(),
            hashes: Vec::new(),
        })
    }

    /// Adds a row, or a tombstone.
    pub(super) fn push(&mut self, key: &[u8], value: Option<&[u8]>) -> Result<(), Error> {
        self.keys.check(key)?;
        // A large row gets a block of its own, so that reads of its neighbours do not decrypt it.
        if self.data.bytes() + key.len() + value.map_or(0, <[u8]>::len) > DATA_BLOCK_BYTES {
            self.finish_data()?;
            if self.index.bytes() >= INDEX_BLOCK_BYTES {
                self.finish_index()?;
            }
        }
        self.data.push_row(key, value);
        self.hashes.push(key_hash(key));
        self.info.entries += 1;
        self.info.tombstones += u64::from(value.is_none());
        Ok(())
    }

    /// Makes the file's content durable.
    pub(super) fn finish(mut self) -> Result<RunInfo, Error> {
        self.finish_data()?;
        self.finish_index()?;
        self.info.root = self.output.put(self.root.finish(&[]), false)?;
        self.output.write_buffer()?;
        self.output.file.sync().map_err(failed(WRITING))?;
        Ok(self.info)
    }

    fn finish_data(&mut self) -> Result<(), Error> {
        if !self.data.is_empty() {
            let place = self.output.put(self.data.finish(&[]), self.compresses)?;
            self.index.push_child(&self.data, place);
        }
        Ok(())
    }

    fn finish_index(&mut self) -> Result<(), Error> {
        if !self.index.is_empty() {
            let place = self.output.put(self.index.finish(&self.hashes), false)?;
            self.root.push_child(&self.index, place);
            self.hashes.clear();
        }
        Ok(())
    }
}

impl Output {
    fn put(&mut self, block: Vec<u8>, compresses: bool) -> Result<Place, Error> {
        let compressed = compresses.then(|| lz4_flex::block::compress_prepend_size(&block));
        let (mut content, compression) = match compressed {
            Some(compressed) if compressed.len() < block.len() => (compressed, LZ4),
            _ => (block, UNCOMPRESSED),
        };
        content.push(compression);
        let start = self.buffer.len();
        let offset = self.written + start as u64;
        put_block(&mut self.buffer, self.cipher.as_ref(), offset, b"", &content);
        let place = Place { offset, bytes: (self.buffer.len() - start) as u32 };
        if self.buffer.len() >= BUFFER_BYTES {
            self.write_buffer()?;
        }
        Ok(place)
    }

    fn write_buffer(&mut self) -> Result<(), Error> {
        self.file.write_at(self.written, &self.buffer).map_err(failed(WRITING))?;
        self.written += self.buffer.len() as u64;
        self.buffer.clear();
        if self.written - self.synced >= UNSYNCED_BYTES_MAX {
            self.file.sync().map_err(failed(WRITING))?;
            self.synced = self.written;
        }
        Ok(())
    }
}

const DATA_BLOCK_BYTES: usize = 4096;
/// About 80 data blocks. The block's filter adds 10 bits for each of their rows.
const INDEX_BLOCK_BYTES: usize = 4096;
const BUFFER_BYTES: usize = 256 << 10;
const WRITING: &str = "write encrypted rows";
