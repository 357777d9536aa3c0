//! A directory with data keys. It encrypts selected small files itself, and offers the keys to journals.

use std::io;
use std::sync::Arc;

use parking_lot::Mutex;

use crate::encryption::{Keys, decrypt_file, encrypt_file, header_of_file, key_of};
use crate::{Disk, DiskFile, Error, Result};

/// Encrypts the selected files in [`Disk::write_atomic`], and decrypts them in [`Disk::read`]. A selected file that
/// was written before encryption was turned on is still read.
pub struct EncryptedDisk<D> {
    disk: D,
    keys: Arc<dyn Keys>,
    is_selected: fn(&str) -> bool,
    /// Held while a selected file changes, so that [`Disk::reencrypt`] never brings an older content back.
    changing: Mutex<()>,
}

impl<D: Disk> EncryptedDisk<D> {
    /// `is_selected` tells by a file's name whether it is encrypted.
    pub fn new(disk: D, keys: Arc<dyn Keys>, is_selected: fn(&str) -> bool) -> EncryptedDisk<D> {
        EncryptedDisk { disk, keys, is_selected, changing: Mutex::new(()) }
    }

    fn decrypt(&self, name: &str, bytes: Vec<u8>) -> Result<Vec<u8>> {
        if !(self.is_selected)(name) || header_of_file(&bytes).is_none() {
            return Ok(bytes);
        }
        decrypt_file(self.keys.as_ref(), b"", bytes).ok_or_else(|| {
            Error::io("decrypt", name, io::Error::other("the file is corrupt, or belongs to another data directory"))
        })
    }
}

impl<D: Disk> Disk for EncryptedDisk<D> {
    fn list(&self) -> Result<Vec<String>> {
        self.disk.list()
    }

    fn open(&self, name: &str) -> Result<Arc<dyn DiskFile>> {
        self.disk.open(name)
    }

    fn remove(&self, name: &str) -> Result<()> {
        let _changing = (self.is_selected)(name).then(|| self.changing.lock());
        self.disk.remove(name)
    }

    fn rename(&self, from: &str, to: &str) -> Result<()> {
        self.disk.rename(from, to)
    }

    fn sync_dir(&self) -> Result<()> {
        self.disk.sync_dir()
    }

    fn lock(&self) -> Result<()> {
        self.disk.lock()
    }

    fn read(&self, name: &str) -> Result<Vec<u8>> {
        self.decrypt(name, self.disk.read(name)?)
    }

    fn free_space(&self) -> Result<u64> {
        self.disk.free_space()
    }

    fn write_atomic(&self, name: &str, bytes: &[u8]) -> Result<()> {
        if !(self.is_selected)(name) {
            return self.disk.write_atomic(name, bytes);
        }
        let _changing = self.changing.lock();
        self.disk.write_atomic(name, &encrypt_file(self.keys.as_ref(), b"", bytes))
    }

    fn keys(&self) -> Option<Arc<dyn Keys>> {
        Some(Arc::clone(&self.keys))
    }

    fn reencrypt(&self) -> Result<()> {
        let _changing = self.changing.lock();
        for name in self.disk.list()?.iter().filter(|name| (self.is_selected)(name)) {
            let bytes = self.disk.read(name)?;
            if header_of_file(&bytes).map(key_of) != Some(self.keys.current()) {
                self.disk.write_atomic(name, &encrypt_file(self.keys.as_ref(), b"", &self.decrypt(name, bytes)?))?;
            }
        }
        Ok(())
    }
}
