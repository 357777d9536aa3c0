//! The keys of encrypted prefixes. Each prefix has a copy of its node's file `keys`, for clones and for its deletion.

use std::sync::Arc;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use lc_env::encryption::Keys;
use object_store::ObjectStoreExt;
use object_store::path::Path;
use parking_lot::Mutex;

use crate::{Bucket, Error};

/// Decrypts the content of a file `keys` with the region key.
pub type Unlock = dyn Fn(Bytes) -> BoxFuture<'static, Result<Arc<dyn Keys>, String>> + Send + Sync;

/// The encryption of a node's prefix. The node's own keys are those of its data directory.
pub struct Encryption {
    unlock: Box<Unlock>,
    pub(crate) usage: Mutex<KeyUsage>,
}

/// The keys that the records in a bucket need.
#[derive(Clone, Copy, Debug)]
pub struct KeyUsage {
    /// The oldest data key that an object may have.
    pub oldest_key: u32,
    /// The size of the records.
    pub bytes: u64,
    /// Whether a clone still needs the keys of its source.
    pub needs_source: bool,
}

impl Encryption {
    /// `unlock` is called for the keys of other prefixes.
    pub fn new(unlock: Box<Unlock>) -> Encryption {
        Encryption { unlock, usage: Mutex::new(KeyUsage { oldest_key: 1, bytes: 0, needs_source: false }) }
    }

    /// The state of a few seconds ago.
    pub fn usage(&self) -> KeyUsage {
        *self.usage.lock()
    }
}

/// Reads and unlocks the keys of an encrypted prefix.
pub(crate) async fn load_keys(bucket: &Bucket, prefix: &Path) -> Result<Arc<dyn Keys>, Error> {
    let refused = |why: &str| Error::Refused(format!("cannot unlock the keys of s3://{}/{prefix}: {why}", bucket.name));
    let encryption = bucket.encryption.as_ref().ok_or_else(|| refused("the configuration has no [encryption]"))?;
    let file = bucket.client.get(&prefix.clone().join(KEYS)).await?.bytes().await?;
    (encryption.unlock)(file).await.map_err(|why| refused(&why))
}

/// Stores the content of the node's file `keys` in its prefix.
pub(crate) async fn publish_keys(bucket: &Bucket, file: Vec<u8>) -> Result<(), Error> {
    bucket.client.put(&bucket.prefix.clone().join(KEYS), file.into()).await?;
    Ok(())
}

/// The name of the file and of the object.
pub(crate) const KEYS: &str = "keys";
