//! Numbered data keys in memory.

use lc_env::encryption::{CIPHER_HEADER_BYTES, Cipher, CipherHeader, Keys, key_of};
use lc_env::{Random, RealRandom};
use parking_lot::RwLock;

use crate::Secret;
use crate::cipher::Gcm;

/// Data keys, numbered from 1. The newest one encrypts new data.
#[derive(Debug)]
pub struct Keyring {
    keys: RwLock<Vec<Secret>>,
}

impl Keyring {
    /// A keyring with one key.
    pub fn new(first: Secret) -> Keyring {
        Keyring { keys: RwLock::new(vec![first]) }
    }

    /// Makes this the current key. It must be durable already, because data is encrypted with it at once.
    pub fn add(&self, key: Secret) {
        self.keys.write().push(key);
    }

    pub(crate) fn secrets(&self) -> Vec<Secret> {
        self.keys.read().clone()
    }
}

impl Keys for Keyring {
    fn current(&self) -> u32 {
        self.keys.read().len() as u32
    }

    fn new_cipher(&self, key: u32) -> Box<dyn Cipher> {
        let mut header = [0; CIPHER_HEADER_BYTES];
        header[..4].copy_from_slice(&key.to_le_bytes());
        RealRandom.fill(&mut header[4..]);
        self.cipher(&header).expect("keys are never removed")
    }

    fn cipher(&self, header: &CipherHeader) -> Option<Box<dyn Cipher>> {
        let keys = self.keys.read();
        let key = keys.get(key_of(header).checked_sub(1)? as usize)?;
        Some(Box::new(Gcm::derive(key, *header)))
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use lc_env::encryption::{decrypt_file, encrypt_file, header_of_file, key_of};
    use lc_env::{Disk, EncryptedDisk, MemoryDisk};

    use super::{Keyring, Secret};

    #[test]
    fn a_changed_byte_a_missing_end_another_context_and_another_key_are_refused() {
        let keys = Keyring::new(Secret::random());
        let file = encrypt_file(&keys, b"name", b"content");
        assert_ne!(file[24..], encrypt_file(&keys, b"name", b"content")[24..]);
        assert_eq!(decrypt_file(&keys, b"name", file.clone()), Some(b"content".to_vec()));
        assert_eq!(decrypt_file(&keys, b"other", file.clone()), None);
        assert_eq!(decrypt_file(&Keyring::new(Secret::random()), b"name", file.clone()), None);
        for at in 0..file.len() {
            let mut changed = file.clone();
            changed[at] ^= 1;
            assert_eq!(decrypt_file(&keys, b"name", changed), None, "byte {at}");
            assert_eq!(decrypt_file(&keys, b"name", file[..at].to_vec()), None, "{at} bytes");
        }
    }

    #[test]
    fn a_disk_moves_its_selected_files_to_the_current_key() {
        let (raw, keys) = (MemoryDisk::new(), Arc::new(Keyring::new(Secret::random())));
        raw.write_atomic("snapshot", b"from before").unwrap();
        let disk = EncryptedDisk::new(raw.clone(), keys.clone(), |name| name == "snapshot");
        disk.write_atomic("identity", b"readable").unwrap();
        for key in 1..3 {
            assert_eq!(disk.read("snapshot").unwrap(), b"from before");
            disk.reencrypt().unwrap();
            assert_eq!(header_of_file(&raw.read("snapshot").unwrap()).map(key_of), Some(key));
            keys.add(Secret::random());
        }
        assert_eq!(raw.read("identity").unwrap(), b"readable");
    }
}
