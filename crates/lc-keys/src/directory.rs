//! The file `keys` of a data directory: its data keys, protected by the region key.

use std::sync::Arc;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use lc_env::Disk;
use lc_env::encryption::{decrypt_file, encrypt_file};
use serde::{Deserialize, Serialize};
use zeroize::Zeroizing;

use crate::{Context, Error, Keyring, Provider, Secret, WrappedKey};

/// The unlocked keys of a data directory.
pub struct DirectoryKeys {
    keyring: Arc<Keyring>,
    stored: Stored,
}

#[derive(Serialize, Deserialize)]
struct Stored {
    format: u32,
    /// The key that encrypts `data_keys`.
    wrapped: WrappedKey,
    wrapped_ms: u64,
    /// When each data key was created, Unix ms.
    created_ms: Vec<u64>,
    /// An encrypted file with all data keys, in Base64.
    data_keys: String,
}

impl DirectoryKeys {
    /// Creates a first data key. Nothing may be encrypted with it before [`DirectoryKeys::write`].
    pub async fn create(provider: &Provider, context: Context, now_ms: u64) -> Result<DirectoryKeys, Error> {
        let keyring = Arc::new(Keyring::new(Secret::random()));
        let stored = Stored::wrap(provider, context, &keyring.secrets(), vec![now_ms], now_ms).await?;
        Ok(DirectoryKeys { keyring, stored })
    }

    /// Reads and unlocks the file; `None` if the directory has none.
    pub async fn open(disk: &dyn Disk, provider: &Provider) -> Result<Option<DirectoryKeys>, Error> {
        let bytes = match disk.read(KEYS_FILE) {
            Err(error) if error.is_missing() => return Ok(None),
            read => read?,
        };
        DirectoryKeys::unlock(&bytes, provider).await.map(Some)
    }

    /// Unlocks the content of such a file.
    pub async fn unlock(bytes: &[u8], provider: &Provider) -> Result<DirectoryKeys, Error> {
        let unusable = |why: &str| Error::File { file: KEYS_FILE.to_owned(), why: why.to_owned() };
        let corrupt = || unusable("the file is corrupt");
        let stored: Stored = serde_json::from_slice(bytes).map_err(|_| corrupt())?;
        if stored.format != FORMAT {
            return Err(unusable("the file has the format of a later release"));
        }
        provider.check_is_key_of(&stored.wrapped)?;
        let outer = Keyring::new(provider.unwrap(&stored.wrapped).await?);
        let encrypted = STANDARD.decode(&stored.data_keys).map_err(|_| corrupt())?;
        let secrets = Zeroizing::new(decrypt_file(&outer, b"", encrypted).ok_or_else(corrupt)?);
        let mut secrets = secrets.chunks(32).filter_map(Secret::from_bytes);
        let keyring = Keyring::new(secrets.next().ok_or_else(corrupt)?);
        secrets.for_each(|secret| keyring.add(secret));
        if keyring.secrets().len() != stored.created_ms.len() {
            return Err(corrupt());
        }
        Ok(DirectoryKeys { keyring: Arc::new(keyring), stored })
    }

    /// The content of the file.
    pub fn encode(&self) -> Vec<u8> {
        self.stored.encode()
    }

    /// Writes the file durably.
    pub fn write(&self, disk: &dyn Disk) -> Result<(), Error> {
        Ok(disk.write_atomic(KEYS_FILE, &self.encode())?)
    }

    /// Protects the data keys with the provider's newest key, and adds a data key if `adds_key`. After an error, or if
    /// the future is dropped, the keys in use are unchanged.
    pub async fn rotate(
        &mut self,
        disk: &dyn Disk,
        provider: &Provider,
        adds_key: bool,
        now_ms: u64,
    ) -> Result<(), Error> {
        let added = adds_key.then(Secret::random);
        let secrets: Vec<Secret> = self.keyring.secrets().into_iter().chain(added.clone()).collect();
        let created_ms = self.stored.created_ms.iter().copied().chain(adds_key.then_some(now_ms)).collect();
        let stored = Stored::wrap(provider, self.stored.wrapped.context.clone(), &secrets, created_ms, now_ms).await?;
        disk.write_atomic(KEYS_FILE, &stored.encode())?;
        self.stored = stored;
        if let Some(added) = added {
            self.keyring.add(added);
        }
        Ok(())
    }

    /// The data keys. They follow later rotations.
    pub fn keyring(&self) -> Arc<Keyring> {
        Arc::clone(&self.keyring)
    }

    /// Names the region key that protects the file.
    pub fn wrapped(&self) -> &WrappedKey {
        &self.stored.wrapped
    }

    /// When the file was created or last rotated, Unix ms.
    pub fn wrapped_ms(&self) -> u64 {
        self.stored.wrapped_ms
    }

    /// When each data key was created, Unix ms.
    pub fn created_ms(&self) -> &[u64] {
        &self.stored.created_ms
    }
}

impl Stored {
    async fn wrap(
        provider: &Provider,
        context: Context,
        secrets: &[Secret],
        created_ms: Vec<u64>,
        wrapped_ms: u64,
    ) -> Result<Stored, Error> {
        let (outer, wrapped) = provider.generate(context).await?;
        // Credentials that can generate a key but not decrypt it would otherwise fail only at the next start.
        provider.unwrap(&wrapped).await?;
        let plain = Zeroizing::new(secrets.iter().map(Secret::bytes).collect::<Vec<_>>().concat());
        let data_keys = STANDARD.encode(encrypt_file(&Keyring::new(outer), b"", &plain));
        Ok(Stored { format: FORMAT, wrapped, wrapped_ms, created_ms, data_keys })
    }

    fn encode(&self) -> Vec<u8> {
        serde_json::to_vec_pretty(self).expect("the maps have text keys")
    }
}

/// The name of the file.
pub const KEYS_FILE: &str = "keys";
const FORMAT: u32 = 1;
