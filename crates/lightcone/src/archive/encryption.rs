//! Encrypted objects of an archive. Each one carries its wrapped key, so it needs nothing but the region key.
//!
//! ```text
//! object    "LCAENC\r\n"   length of the key (4)   wrapped key, JSON   encrypted file   checksum (32)
//! ```

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use lc_env::encryption::{decrypt_file, encrypt_file};
use lc_keys::{Keyring, Provider, Secret, WrappedKey};
use parking_lot::Mutex;

use super::objects::checksum;
use crate::Error;
use crate::commands::keys::unwrap_with;

/// The keys with which an archive is written and read. Without any, objects are not encrypted.
#[derive(Debug, Default)]
pub struct ObjectKeys {
    writing: Mutex<Option<Arc<(Keyring, WrappedKey)>>>,
    providers: Mutex<Vec<Provider>>,
    /// A node uses one key from each start or rotation on, so there are few.
    unwrapped: Mutex<BTreeMap<WrappedKey, Arc<Keyring>>>,
}

impl ObjectKeys {
    /// Lets this provider unwrap the keys of objects.
    pub fn add_provider(&self, provider: Provider) {
        self.providers.lock().push(provider);
    }

    /// Encrypts all further objects with this key.
    pub fn write_with(&self, (key, wrapped): (Secret, WrappedKey)) {
        self.unwrapped.lock().insert(wrapped.clone(), Arc::new(Keyring::new(key.clone())));
        *self.writing.lock() = Some(Arc::new((Keyring::new(key), wrapped)));
    }

    pub(super) fn encrypt(&self, name: &str, object: Vec<u8>) -> Vec<u8> {
        let Some(key) = self.writing.lock().clone() else { return object };
        let wrapped = serde_json::to_vec(&key.1).expect("the maps have text keys");
        let encrypted = encrypt_file(&key.0, name.as_bytes(), &object);
        let mut bytes = [MAGIC, &(wrapped.len() as u32).to_le_bytes(), &wrapped, &encrypted].concat();
        bytes.extend(checksum(name, &bytes));
        bytes
    }

    /// Returns an object that is not encrypted as it is; `None` if an encrypted one is corrupt.
    pub(super) async fn decrypt(&self, name: &str, object: Bytes) -> Result<Option<Bytes>, Error> {
        if !object.starts_with(MAGIC) {
            return Ok(Some(object));
        }
        let Some((wrapped, encrypted)) = split(name, &object) else { return Ok(None) };
        let known = self.unwrapped.lock().get(&wrapped).cloned();
        let keys = match known {
            Some(keys) => keys,
            None => {
                let providers = self.providers.lock().clone();
                let keys = Arc::new(Keyring::new(unwrap_with(&providers, &wrapped).await?));
                self.unwrapped.lock().insert(wrapped, Arc::clone(&keys));
                keys
            }
        };
        Ok(decrypt_file(keys.as_ref(), name.as_bytes(), encrypted.to_vec()).map(Bytes::from))
    }
}

/// The checksum tells a corrupt wrapped key from a wrong region key.
fn split<'a>(name: &str, object: &'a [u8]) -> Option<(WrappedKey, &'a [u8])> {
    let (checked, _) = object.split_last_chunk::<32>().filter(|(checked, sum)| checksum(name, checked) == **sum)?;
    let (length, rest) = checked.strip_prefix(MAGIC)?.split_first_chunk()?;
    let (wrapped, encrypted) = rest.split_at_checked(u32::from_le_bytes(*length) as usize)?;
    Some((serde_json::from_slice(wrapped).ok()?, encrypted))
}

const MAGIC: &[u8] = b"LCAENC\r\n";
