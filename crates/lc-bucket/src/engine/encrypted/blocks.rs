//! The bytes of an encrypted object: `lc_env`'s encrypted file, with the object's path as the context.
//!
//! Blocks have a fixed size, so that ranges can be computed. Only the last one is shorter, and empty if necessary, so an
//! object cannot be truncated between two blocks unnoticed.

use std::ops::Range;

use bytes::Bytes;
use lc_env::encryption::{Cipher, FILE_HEADER_BYTES, TAG_BYTES, decrypt_block, file_header, put_block};
use object_store::PutPayload;
use object_store::path::Path;

/// Encrypts an object that arrives in pieces.
pub(super) struct Encoder {
    cipher: Box<dyn Cipher>,
    path: Path,
    offset: u64,
    /// The content of the unfinished block.
    block: Vec<u8>,
    /// Encrypted bytes, for the caller to take.
    pub output: Vec<u8>,
}

impl Encoder {
    pub(super) fn new(cipher: Box<dyn Cipher>, path: &Path) -> Encoder {
        Encoder { output: file_header(cipher.as_ref()), cipher, path: path.clone(), offset: HEADER, block: Vec::new() }
    }

    pub(super) fn push(&mut self, payload: &PutPayload) {
        for mut rest in payload.iter().map(|piece| &piece[..]) {
            while let Some((end, after)) = rest.split_at_checked(CONTENT as usize - self.block.len()) {
                self.block.extend_from_slice(end);
                self.end_block();
                rest = after;
            }
            self.block.extend_from_slice(rest);
        }
    }

    /// The remaining output, with the last block.
    pub(super) fn finish(mut self) -> Vec<u8> {
        self.end_block();
        self.output
    }

    fn end_block(&mut self) {
        put_block(&mut self.output, self.cipher.as_ref(), self.offset, self.path.as_ref().as_bytes(), &self.block);
        self.offset += BLOCK;
        self.block.clear();
    }
}

/// The size of an object's content; `None` if no encrypted object has this size.
pub(super) fn content_size(stored_size: u64) -> Option<u64> {
    let blocks = stored_size.checked_sub(HEADER)?;
    Some(blocks / BLOCK * CONTENT + (blocks % BLOCK).checked_sub(BLOCK - CONTENT)?)
}

/// The blocks that have a range of the content. The result may extend beyond the object's end.
pub(super) fn stored_range(range: &Range<u64>) -> Range<u64> {
    HEADER + range.start / CONTENT * BLOCK..HEADER + (range.end / CONTENT + 1) * BLOCK
}

/// A range of the content, from the bytes of its [`stored_range`]; `None` unless they are authentic.
pub(super) fn decrypt(cipher: &dyn Cipher, path: &Path, range: &Range<u64>, stored: &[u8]) -> Option<Bytes> {
    let (size, mut block) = ((range.end - range.start) as usize, Vec::new());
    // Not a slice of whole blocks, because caches count only the bytes that they have asked for.
    let (mut content, mut skipped) = (Vec::with_capacity(size), (range.start % CONTENT) as usize);
    for (bytes, offset) in stored.chunks(BLOCK as usize).zip(stored_range(range).step_by(BLOCK as usize)) {
        bytes.clone_into(&mut block);
        let plain = decrypt_block(cipher, offset, path.as_ref().as_bytes(), &mut block)?;
        let plain = plain.get(std::mem::take(&mut skipped)..)?;
        content.extend_from_slice(&plain[..plain.len().min(size - content.len())]);
    }
    (content.len() == size).then(|| content.into())
}

pub(super) const HEADER: u64 = FILE_HEADER_BYTES as u64;
const CONTENT: u64 = 16 << 10;
const BLOCK: u64 = 4 + CONTENT + TAG_BYTES as u64;
