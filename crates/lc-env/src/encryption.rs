//! The interface to encryption at rest, and the layout of an encrypted file. `lc-keys` implements the interface.
//!
//! ```text
//! file     "LCCRYPT\n"   cipher header (16)   block*
//! block    length of the content (4)   encrypted content   tag (16)        its nonce is its offset in the file
//! ```

use std::fmt::Debug;

/// Names a [`Cipher`]: the number of a data key (4 bytes, little-endian) and a random salt. It is not secret.
pub type CipherHeader = [u8; CIPHER_HEADER_BYTES];

/// A set of numbered data keys. Numbers start at 1, and a key is never removed.
pub trait Keys: Debug + Send + Sync + 'static {
    /// The number of the key for new data.
    fn current(&self) -> u32;

    /// A cipher that nobody has used before, derived from a key that [`Keys::current`] has returned.
    fn new_cipher(&self, key: u32) -> Box<dyn Cipher>;

    /// The cipher with this header; `None` if its data key is not in the set.
    fn cipher(&self, header: &CipherHeader) -> Option<Box<dyn Cipher>>;
}

/// Authenticated encryption for one file, or for one write of a journal.
pub trait Cipher: Send + Sync {
    /// Must be stored with the encrypted bytes.
    fn header(&self) -> CipherHeader;

    /// Encrypts in place. The last [`TAG_BYTES`] of `bytes` receive the tag. Each nonce must be used only once.
    fn encrypt(&self, nonce: u64, context: &[u8], bytes: &mut [u8]);

    /// The reverse of [`Cipher::encrypt`]. Returns false if the key, the nonce, the context or any byte differs.
    #[must_use]
    fn decrypt(&self, nonce: u64, context: &[u8], bytes: &mut [u8]) -> bool;
}

/// The number of the data key in a header.
pub fn key_of(header: &CipherHeader) -> u32 {
    u32::from_le_bytes([header[0], header[1], header[2], header[3]])
}

/// The first bytes of a file that this cipher encrypts.
pub fn file_header(cipher: &dyn Cipher) -> Vec<u8> {
    [&MAGIC[..], &cipher.header()[..]].concat()
}

/// The cipher header of a file that begins with these bytes; `None` if the file is not encrypted.
pub fn header_of_file(bytes: &[u8]) -> Option<&CipherHeader> {
    bytes.strip_prefix(MAGIC)?.first_chunk()
}

/// Appends the block that will be at `offset` in its file.
pub fn put_block(out: &mut Vec<u8>, cipher: &dyn Cipher, offset: u64, context: &[u8], content: &[u8]) {
    let length = u32::try_from(content.len()).expect("a block is smaller than 4 GiB");
    out.extend_from_slice(&length.to_le_bytes());
    let start = out.len();
    out.extend_from_slice(content);
    out.extend_from_slice(&[0; TAG_BYTES]);
    cipher.encrypt(offset, context, &mut out[start..]);
}

/// Decrypts in place the block at the start of `bytes`, which was read from `offset`. Returns its content, or `None`
/// if it is incomplete or not authentic.
pub fn decrypt_block<'a>(cipher: &dyn Cipher, offset: u64, context: &[u8], bytes: &'a mut [u8]) -> Option<&'a [u8]> {
    let (length, rest) = bytes.split_first_chunk_mut()?;
    let length = u32::from_le_bytes(*length) as usize;
    let block = rest.get_mut(..length + TAG_BYTES)?;
    if cipher.decrypt(offset, context, block) { Some(&block[..length]) } else { None }
}

/// A file of one block, under the current key.
pub fn encrypt_file(keys: &dyn Keys, context: &[u8], content: &[u8]) -> Vec<u8> {
    let cipher = keys.new_cipher(keys.current());
    let mut file = file_header(cipher.as_ref());
    put_block(&mut file, cipher.as_ref(), FILE_HEADER_BYTES as u64, context, content);
    file
}

/// The content of all blocks of a file; `None` if the keys are wrong or the file is damaged.
pub fn decrypt_file(keys: &dyn Keys, context: &[u8], mut file: Vec<u8>) -> Option<Vec<u8>> {
    let cipher = keys.cipher(header_of_file(&file)?)?;
    let (mut content, mut offset) = (Vec::with_capacity(file.len()), FILE_HEADER_BYTES);
    loop {
        let block = decrypt_block(cipher.as_ref(), offset as u64, context, &mut file[offset..])?;
        content.extend_from_slice(block);
        offset += block.len() + BLOCK_OVERHEAD_BYTES;
        if offset == file.len() {
            return Some(content);
        }
    }
}

/// The size of a [`CipherHeader`].
pub const CIPHER_HEADER_BYTES: usize = 16;
/// The size of an authentication tag.
pub const TAG_BYTES: usize = 16;
/// The size of [`file_header`].
pub const FILE_HEADER_BYTES: usize = MAGIC.len() + CIPHER_HEADER_BYTES;
const BLOCK_OVERHEAD_BYTES: usize = 4 + TAG_BYTES;
const MAGIC: &[u8; 8] = b"LCCRYPT\n";
