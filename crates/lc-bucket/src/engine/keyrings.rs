//! Chooses an object's keys by its prefix. A clone reads its source's files and changes its source's manifests, and
//! both nodes rotate their keys independently.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use lc_env::encryption::{Cipher, CipherHeader, Keys, key_of};
use object_store::path::Path;
use tokio::sync::Mutex;

use super::encrypted::permanent;
use crate::encryption::load_keys;
use crate::{Bucket, Error};

#[derive(Debug)]
pub(super) struct Keyrings {
    bucket: Bucket,
    /// `None` in a process that is not the prefix's node.
    own: Option<Arc<dyn Keys>>,
    /// The key for new objects: the latest one that the object `keys` is known to have.
    published: AtomicU32,
    others: Mutex<HashMap<Path, Arc<dyn Keys>>>,
}

impl Keyrings {
    /// `None` without encryption. All `own` keys must be published.
    pub(super) fn of(bucket: &Bucket, own: Option<Arc<dyn Keys>>) -> Option<Arc<Keyrings>> {
        bucket.encryption.as_ref()?;
        let published = own.as_ref().map_or(0, |keys| keys.current()).into();
        Some(Arc::new(Keyrings { bucket: bucket.clone(), own, published, others: Mutex::default() }))
    }

    pub(super) fn set_published(&self, key: u32) {
        self.published.store(key, Ordering::SeqCst);
    }

    /// A cipher for one upload.
    pub(super) async fn new_cipher(&self, object: &Path) -> object_store::Result<Box<dyn Cipher>> {
        let (keys, current) = self.keys_of(object, 1).await?;
        Ok(keys.new_cipher(current))
    }

    /// `None` if the prefix has no such key.
    pub(super) async fn cipher(
        &self,
        object: &Path,
        header: &CipherHeader,
    ) -> object_store::Result<Option<Box<dyn Cipher>>> {
        Ok(self.keys_of(object, key_of(header)).await?.0.cipher(header))
    }

    /// The keys of `PREFIX/FOLDER/NAME`, and the one for new objects. Reads them again if they lack `needed`.
    async fn keys_of(&self, object: &Path, needed: u32) -> object_store::Result<(Arc<dyn Keys>, u32)> {
        let prefix: Path = object.parts().take(object.parts().count().saturating_sub(2)).collect();
        if let Some(own) = self.own.clone().filter(|_| prefix == self.bucket.prefix) {
            return Ok((own, self.published.load(Ordering::SeqCst)));
        }
        let mut others = self.others.lock().await;
        if others.get(&prefix).is_none_or(|keys| keys.current() < needed) {
            let keys = load_keys(&self.bucket, &prefix).await.map_err(|error| {
                tracing::warn!(%error, "cannot read the keys of a clone's source");
                match error {
                    // Releasing a lost source whose region key is gone must not block the garbage collector for ever.
                    Error::Refused(why) if object.extension() == Some("manifest") => permanent(why),
                    error => object_store::Error::Generic { store: "encryption", source: error.into() },
                }
            })?;
            others.insert(prefix.clone(), keys);
        }
        Ok((others[&prefix].clone(), others[&prefix].current()))
    }
}
