//! Makes an encrypted prefix follow its node's keys: publishes them, and has the objects under other keys rewritten.

use std::sync::Arc;

use lc_env::Disk;

use super::POLL_INTERVAL;
use super::keyrings::Keyrings;
use super::purge::Purger;
use crate::encryption::{KEYS, publish_keys};
use crate::{Error, KeyUsage};

pub(super) struct Rotation {
    purger: Arc<Purger>,
    keyrings: Arc<Keyrings>,
    disk: Arc<dyn Disk>,
    /// The content of the object `keys`.
    published: Vec<u8>,
    oldest_key: u32,
    /// The number of the requested purge, and the key that all objects will have at least.
    rewrite: Option<(u64, u32)>,
}

impl Rotation {
    /// The file `keys` must be published.
    pub(super) fn new(purger: Arc<Purger>, keyrings: Arc<Keyrings>, disk: Arc<dyn Disk>) -> Result<Rotation, Error> {
        // A lost file only causes another rewrite.
        let oldest_key = disk.read(OLDEST_KEY_FILE).ok().and_then(|it| serde_json::from_slice(&it).ok()).unwrap_or(1);
        let rotation = Rotation { purger, keyrings, published: disk.read(KEYS)?, disk, oldest_key, rewrite: None };
        rotation.report();
        Ok(rotation)
    }

    /// Runs until the runtime ends.
    pub(super) async fn follow(mut self) {
        loop {
            if let Err(error) = self.step().await {
                tracing::warn!(%error, "cannot move the records in the bucket to the current keys; will retry");
            }
            self.report();
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    async fn step(&mut self) -> Result<(), Error> {
        // In this order, because a rotation writes the file before it uses the new key.
        let (current, file) = (self.disk.keys().map_or(1, |keys| keys.current()), self.disk.read(KEYS)?);
        if file != self.published {
            publish_keys(&self.purger.bucket, file.clone()).await?;
            self.published = file;
        }
        self.keyrings.set_published(current);
        match self.rewrite {
            Some((purge, key)) if self.purger.has_finished(purge) => {
                self.disk.write_atomic(OLDEST_KEY_FILE, format!("{key}\n").as_bytes())?;
                (self.oldest_key, self.rewrite) = (key, None);
            }
            // Nobody wraps the keys of a lost source with a new region key, so a clone must not depend on them for long.
            None if self.oldest_key < current || self.has_files_of_source() => {
                self.rewrite = Some((self.purger.request(), current));
            }
            _ => {}
        }
        Ok(())
    }

    fn has_files_of_source(&self) -> bool {
        self.purger.db.manifest().external_dbs().iter().any(|source| !source.sst_ids.is_empty())
    }

    fn report(&self) {
        let is_detaching = self.rewrite.is_some() && !self.purger.db.manifest().external_dbs().is_empty();
        let (bytes, needs_source) = (super::stored_bytes(&self.purger.db), is_detaching || self.has_files_of_source());
        if let Some(encryption) = &self.purger.bucket.encryption {
            *encryption.usage.lock() = KeyUsage { oldest_key: self.oldest_key, bytes, needs_source };
        }
    }
}

const OLDEST_KEY_FILE: &str = "bucket-key";
