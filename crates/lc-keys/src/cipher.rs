//! AES-256-GCM under a key that is derived for one file or one journal write.
//!
//! The derivation includes 96 random bits, so offsets are safe as nonces, also when a write is repeated after a crash
//! or a data directory is copied.

use aws_lc_rs::aead::{AES_256_GCM, Aad, LessSafeKey, Nonce, UnboundKey};
use lc_env::encryption::{Cipher, CipherHeader, TAG_BYTES};

use crate::Secret;

pub(crate) struct Gcm {
    header: CipherHeader,
    key: LessSafeKey,
}

impl Gcm {
    pub(crate) fn derive(data_key: &Secret, header: CipherHeader) -> Gcm {
        let key = UnboundKey::new(&AES_256_GCM, data_key.derive(&header).bytes()).expect("the key has 32 bytes");
        Gcm { header, key: LessSafeKey::new(key) }
    }
}

impl Cipher for Gcm {
    fn header(&self) -> CipherHeader {
        self.header
    }

    fn encrypt(&self, nonce: u64, context: &[u8], bytes: &mut [u8]) {
        let (content, space) = bytes.split_at_mut(bytes.len() - TAG_BYTES);
        let tag = self.key.seal_in_place_separate_tag(nonce_of(nonce), Aad::from(context), content);
        space.copy_from_slice(tag.expect("the content is shorter than 64 GiB").as_ref());
    }

    fn decrypt(&self, nonce: u64, context: &[u8], bytes: &mut [u8]) -> bool {
        self.key.open_in_place(nonce_of(nonce), Aad::from(context), bytes).is_ok()
    }
}

fn nonce_of(number: u64) -> Nonce {
    let mut bytes = [0; 12];
    bytes[..8].copy_from_slice(&number.to_le_bytes());
    Nonce::assume_unique_for_key(bytes)
}
