//! Encrypted records. A record keeps its length from the append to the disk, so a whole write is encrypted without
//! holding the journal, and the newest records are served from memory without decryption.
//!
//! The payload of an encrypted record is a cipher header, the content and a tag. In memory, the header and the tag are
//! zeros. All records of a segment have the same data key.

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::Bytes;
use lc_env::Disk;
use lc_env::encryption::{CIPHER_HEADER_BYTES, Cipher, CipherHeader, Keys, TAG_BYTES, key_of};

use crate::Error;
use crate::format::{Kind, RECORD_HEADER_BYTES, SEGMENT_HEADER_BYTES, kind_in, parse, put_checksum};
use crate::segment::Segment;

/// The encryption of a journal.
pub(crate) struct Encryption {
    pub keys: Arc<dyn Keys>,
    /// The data key of the newest segment.
    pub key: u32,
    /// The position from which all segments have that key.
    pub since: u64,
}

impl Encryption {
    /// `None` if the disk has no keys.
    pub(crate) fn of(disk: &dyn Disk, segments: &VecDeque<Segment>) -> Result<Option<Encryption>, Error> {
        let Some(keys) = disk.keys() else { return Ok(None) };
        let (mut newest, mut since) = (None, 0);
        for segment in segments.iter().rev() {
            let mut start = [0; SEGMENT_START_BYTES];
            // Recovery has reported an unreadable segment. It is treated as plaintext, so nothing is appended to it.
            let read = segment.opened(disk)?.file().read_at(0, &mut start);
            let Some(key) = read.map_or(Some(PLAINTEXT), |bytes| key_of_segment(&start[..bytes])) else { continue };
            if *newest.get_or_insert(key) != key {
                since = segment.end;
                break;
            }
        }
        Ok(Some(Encryption { key: newest.unwrap_or_else(|| keys.current()), keys, since }))
    }
}

/// The data key of a segment whose file begins with these [`SEGMENT_START_BYTES`]: [`PLAINTEXT`] if it is not
/// encrypted, and `None` if it has no entries.
pub fn key_of_segment(start: &[u8]) -> Option<u32> {
    let mut records = start.get(SEGMENT_HEADER_BYTES as usize..)?;
    if kind_in(records) == Some(Kind::CleanShutdown) {
        records = &records[RECORD_HEADER_BYTES..];
    }
    match kind_in(records) {
        Some(kind) if kind.is_encrypted() => records[RECORD_HEADER_BYTES..].first_chunk().map(key_of),
        _ => records.iter().any(|byte| *byte != 0).then_some(PLAINTEXT),
    }
}

/// Encrypts the records of a write that begins at the position `start`.
pub(crate) fn encrypt_write(cipher: &dyn Cipher, start: u64, write: &mut [u8]) {
    let (header, mut offset) = (cipher.header(), 0);
    while offset < write.len() {
        let position = start + offset as u64;
        let head = parse(&write[offset..], position, false).expect("a write consists of whole records");
        let record = &mut write[offset..offset + head.record_bytes()];
        if head.kind.is_encrypted() {
            record[RECORD_HEADER_BYTES..CONTENT_OFFSET].copy_from_slice(&header);
            let (front, content) = record.split_at_mut(CONTENT_OFFSET);
            cipher.encrypt(position, &front[CONTEXT], content);
            put_checksum(record, position);
        }
        offset += head.record_bytes();
    }
}

/// The content of an encrypted record as it is in memory.
pub(crate) fn content_in_memory(record: &Bytes) -> Bytes {
    record.slice(CONTENT_OFFSET..record.len() - TAG_BYTES)
}

/// Decrypts records that were read from the disk.
pub(crate) struct Decryption {
    pub keys: Option<Arc<dyn Keys>>,
    /// The cipher of the last record, which the other records of its write share.
    pub last: Option<Box<dyn Cipher>>,
}

impl Decryption {
    /// `None` if the record's key is missing, or the record is not authentic.
    pub(crate) fn content(&mut self, record: &[u8], position: u64) -> Option<Bytes> {
        let header: &CipherHeader = record[RECORD_HEADER_BYTES..].first_chunk()?;
        if self.last.as_ref().is_none_or(|cipher| cipher.header() != *header) {
            self.last = self.keys.as_ref()?.cipher(header);
        }
        let mut content = record[CONTENT_OFFSET..].to_vec();
        let is_authentic = self.last.as_ref()?.decrypt(position, &record[CONTEXT], &mut content);
        content.truncate(content.len() - TAG_BYTES);
        is_authentic.then(|| content.into())
    }
}

/// Stands for the data key of a segment that is not encrypted.
pub const PLAINTEXT: u32 = 0;
/// How much of a segment's file [`key_of_segment`] needs.
pub const SEGMENT_START_BYTES: usize = SEGMENT_HEADER_BYTES as usize + RECORD_HEADER_BYTES + CONTENT_OFFSET;
const CONTENT_OFFSET: usize = RECORD_HEADER_BYTES + CIPHER_HEADER_BYTES;
/// The record's header without its checksum is authenticated too.
const CONTEXT: std::ops::Range<usize> = 4..RECORD_HEADER_BYTES;
