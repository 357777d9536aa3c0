//! Compression and authenticated encryption of one bundle's chunks.

use aws_lc_rs::aead::{AES_256_GCM, Aad, LessSafeKey, Nonce, UnboundKey};
use aws_lc_rs::hkdf::{HKDF_SHA256, Salt};
use bytes::Bytes;

use crate::{CHUNK_BYTES_MAX, Error};

/// The key of one bundle. A chunk's number is its nonce.
pub struct Cipher(LessSafeKey);

impl Cipher {
    /// Derives it from a remote region's key and the bundle's random salt.
    pub fn new(key: &[u8; 32], salt: &[u8; 32]) -> Cipher {
        let secret = Salt::new(HKDF_SHA256, salt).extract(key);
        let derived = secret.expand(&[b"lightcone bundle"], &AES_256_GCM).expect("32 bytes are within HKDF's limit");
        Cipher(LessSafeKey::new(UnboundKey::from(derived)))
    }

    pub(crate) fn seal(&self, number: u64, plain: &[u8]) -> Result<Vec<u8>, Error> {
        let mut bytes = zstd::bulk::compress(plain, LEVEL)?;
        self.0.seal_in_place_append_tag(nonce(number), Aad::empty(), &mut bytes).map_err(|_| Error::TooLarge)?;
        if bytes.len().max(plain.len()) > CHUNK_BYTES_MAX { Err(Error::TooLarge) } else { Ok(bytes) }
    }

    pub(crate) fn open(&self, number: u64, sealed: &[u8]) -> Result<Bytes, Error> {
        let mut bytes = sealed.to_vec();
        let compressed = self.0.open_in_place(nonce(number), Aad::empty(), &mut bytes).map_err(|_| Error::WrongKey)?;
        let mut plain = zstd::bulk::decompress(compressed, CHUNK_BYTES_MAX).map_err(|_| Error::Damaged)?;
        plain.shrink_to_fit();
        Ok(plain.into())
    }
}

fn nonce(number: u64) -> Nonce {
    let mut nonce = [0; 12];
    nonce[..8].copy_from_slice(&number.to_le_bytes());
    Nonce::assume_unique_for_key(nonce)
}

const LEVEL: i32 = 3;
