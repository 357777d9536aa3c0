//! A node's keys: unlocks them at the start, reports their use, and rotates them.
//!
//! The key service is asked only at the start, for a rotation, and for each backup.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use lc_api::keys::{BackupKey, DataKey, KeyStatus};
use lc_api::to_json;
use lc_env::encryption::Keys;
use lc_env::{Clock, Disk, RealClock, RealDisk};
use lc_http::{KeysRequest, Problem};
use lc_keys::{Context, DirectoryKeys, KEYS_FILE, Provider};
use lc_node::encryption::{Usage, is_encrypted, usage};
use serde_json::Value;
use tokio::sync::Mutex;

use super::config::{self, Config};
use crate::Error;
use crate::archive::encryption::ObjectKeys;

/// The keys of a running node.
pub struct Encryption {
    /// Read again for a rotation.
    config_file: PathBuf,
    unlocked: Mutex<(Provider, DirectoryKeys)>,
    archive: Option<Arc<ObjectKeys>>,
}

/// Waits a limited time for the files with the key service's credentials, which an agent creates only after its login.
/// [`check`] reports a file that is still missing. Safe to cancel.
pub async fn wait_for_credentials(config: &Config) {
    let files = config.encryption.as_ref().map(Provider::credential_files).unwrap_or_default();
    for waited_s in 0..CREDENTIALS_TIMEOUT_S {
        let Some(missing) = files.iter().find(|file| matches!(file.try_exists(), Ok(false))) else { return };
        if waited_s == 0 {
            tracing::warn!(file = %missing.display(), "a credential file is missing; waiting up to {CREDENTIALS_TIMEOUT_S} s");
        }
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
}

/// Refuses a configuration without the key that its data directory needs. Sends no request.
pub fn check(config: &Config) -> Result<(), Error> {
    let dir = &config.node.data_dir;
    let refuse = |why: &str| Err(Error::Usage(format!("the data directory {} is encrypted, but {why}", dir.display())));
    match &config.encryption {
        None if is_encrypted(dir) => refuse("the configuration has no [encryption] provider"),
        None => Ok(()),
        Some(_) if is_encrypted(dir) && !dir.join(KEYS_FILE).exists() => {
            refuse("its file `keys` is missing; put that file back, or replace this node")
        }
        Some(provider) => Ok(provider.check_files()?),
    }
}

/// What a key of this node is for.
pub fn context(node: &lc_node::Config, purpose: &str) -> Context {
    let id = node.node_id.to_string();
    let pairs = [("cluster", node.cluster.as_str()), ("region", &node.region), ("node", &id), ("purpose", purpose)];
    pairs.into_iter().map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
}

impl Encryption {
    /// Unlocks or creates the data keys, and puts them into the node's configuration; `None` without encryption.
    /// Dropping the future changes no key that is in use.
    pub async fn start(config_file: &Path, config: &mut Config) -> Result<Option<Encryption>, Error> {
        let Some(provider) = config.encryption.clone() else { return Ok(None) };
        let node = &mut config.node;
        lc_node::check_data_owner(node)?;
        let disk = RealDisk::open(&node.data_dir).map_err(lc_node::Error::from)?;
        disk.lock().map_err(lc_node::Error::from)?;
        // Keys that a failed conversion has left protect nothing.
        let existing = if is_encrypted(&node.data_dir) { DirectoryKeys::open(&disk, &provider).await? } else { None };
        let keys = match existing {
            Some(keys) => keys,
            None => {
                let keys = DirectoryKeys::create(&provider, context(node, DATA), now_ms()).await?;
                keys.write(&disk)?;
                keys
            }
        };
        let archive = config.archive.target.as_ref().map(|target| Arc::clone(target.store.keys()));
        if let Some(archive) = &archive {
            archive.add_provider(provider.clone());
            archive.write_with(provider.generate(context(node, ARCHIVE)).await?);
        }
        tracing::info!(key = %keys.wrapped(), "encryption at rest is on");
        node.keys = Some(keys.keyring() as Arc<dyn Keys>);
        Ok(Some(Encryption { config_file: config_file.to_owned(), unlocked: Mutex::new((provider, keys)), archive }))
    }

    /// After an error, or if the future is dropped, all keys are as before.
    async fn rotate(&self, node: &lc_node::Config, adds_key: bool) -> Result<(), Error> {
        if bucket_usage(node).is_some_and(|it| it.needs_source) {
            let why = "this clone still needs the keys of its source; retry once its state is `encrypted`";
            return Err(Error::Usage(why.to_owned()));
        }
        let provider = config::load_provider(&self.config_file)?;
        let disk = RealDisk::open(&node.data_dir).map_err(lc_node::Error::from)?;
        let mut unlocked = self.unlocked.lock().await;
        let for_archive = match &self.archive {
            Some(archive) => Some((archive, provider.generate(context(node, ARCHIVE)).await?)),
            None => None,
        };
        unlocked.1.rotate(&disk, &provider, adds_key, now_ms()).await?;
        if let Some((archive, key)) = for_archive {
            archive.write_with(key);
        }
        tracing::info!(key = %unlocked.1.wrapped(), new_data_key = adds_key, "the keys were rotated");
        unlocked.0 = provider;
        Ok(())
    }

    async fn backup_key(&self, node: &lc_node::Config) -> Result<BackupKey, Error> {
        let provider = self.unlocked.lock().await.0.clone();
        let (key, wrapped) = provider.generate(context(node, BACKUP)).await?;
        Ok(BackupKey { key: key.to_hex(), wrapped: to_json(&wrapped) })
    }
}

/// Answers a request of the HTTP API. The future is safe to drop.
pub async fn answer(
    node: &lc_node::Config,
    encryption: Option<&Encryption>,
    request: KeysRequest,
) -> Result<Value, Problem> {
    let is_off =
        || Problem::not_found("this node is not encrypted; add [encryption] to its configuration and restart it");
    let failed =
        |outcome: &'static str| move |error: Error| Problem::of_fault(error.fault(), format!("{error}; {outcome}"));
    match request {
        KeysRequest::Status => {}
        KeysRequest::Rotate(rotation) => {
            encryption.ok_or_else(is_off)?.rotate(node, rotation.data).await.map_err(failed("no key was changed"))?;
        }
        KeysRequest::BackupKey => {
            let key = encryption.ok_or_else(is_off)?.backup_key(node).await;
            return Ok(to_json(&key.map_err(failed("no backup was created"))?));
        }
    }
    let dir = node.data_dir.clone();
    let usage = tokio::task::spawn_blocking(move || usage(&dir)).await.map_err(std::io::Error::other).flatten();
    let usage = usage.map_err(|error| Problem::unavailable(format!("cannot read the data directory: {error}")))?;
    Ok(match encryption {
        Some(encryption) => to_json(&status(node, Some(&encryption.unlocked.lock().await.1), usage)),
        None => to_json(&status(node, None, usage)),
    })
}

fn status(node: &lc_node::Config, keys: Option<&DirectoryKeys>, mut usage: BTreeMap<u32, Usage>) -> KeyStatus {
    let in_bucket = bucket_usage(node);
    if let Some(in_bucket) = in_bucket {
        usage.entry(in_bucket.oldest_key).or_default().records_bytes += in_bucket.bytes;
    }
    let created_ms = keys.map_or(&[][..], DirectoryKeys::created_ms);
    let data_keys = created_ms.iter().zip(1u32..).filter_map(|(created, id)| {
        let current = id as usize == created_ms.len();
        let Usage { records_bytes, journal_bytes, catalogue_bytes } =
            usage.get(&id).copied().or(current.then(Usage::default))?;
        Some(DataKey { id, created_ms: *created, current, records_bytes, journal_bytes, catalogue_bytes })
    });
    let data_keys: Vec<DataKey> = data_keys.collect();
    let plaintext_bytes = usage.get(&0).map_or(0, |it| it.records_bytes + it.journal_bytes + it.catalogue_bytes);
    let state = match (keys, plaintext_bytes, data_keys.len()) {
        (None, ..) => "off",
        (_, 1.., _) => "encrypting",
        (_, _, 2..) => "rotating",
        _ if in_bucket.is_some_and(|it| it.needs_source) => "rotating",
        _ => "encrypted",
    };
    let wrapped = keys.map(DirectoryKeys::wrapped);
    KeyStatus {
        node: node.node_id,
        region: node.region.clone(),
        state: state.to_owned(),
        provider: wrapped.map(|wrapped| wrapped.provider.clone()),
        region_key: wrapped.map(|wrapped| wrapped.key.clone()),
        region_key_version: wrapped.and_then(|wrapped| wrapped.version()),
        rotated_ms: keys.map(DirectoryKeys::wrapped_ms),
        plaintext_bytes,
        data_keys,
    }
}

fn bucket_usage(node: &lc_node::Config) -> Option<lc_bucket::KeyUsage> {
    Some(node.bucket.as_ref()?.encryption.as_ref()?.usage())
}

fn now_ms() -> u64 {
    RealClock::default().wall_ms()
}

const CREDENTIALS_TIMEOUT_S: u32 = 60;
/// The purpose of the key of a data directory.
pub const DATA: &str = "data";
const ARCHIVE: &str = "archive";
const BACKUP: &str = "backup";
