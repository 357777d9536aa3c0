//! Opens a node's records in a bucket: existing ones, a clone of another node's, an upload of local ones, or a restore.
//!
//! `records` in the data directory is then a file, so that earlier releases do not start with an empty store.

use std::fs;
use std::path::Path;
use std::sync::Arc;

use lc_bucket::{Bucket, CLAIM_FILE, Options, Restore};
use lc_core::NodeId;
use lc_env::encryption::Keys;
use lc_env::{Disk, RealDisk};
use lc_member::Identity;
use lc_store::{FjallOptions, RowChange, Store};
use serde::Serialize;

use crate::encryption::{ENCRYPTED_RECORDS, RECORDS, with_keys};
use crate::{Config, Error, Node};

/// The reads of a node whose records are in a bucket.
#[derive(Clone, Debug, Serialize)]
pub struct BucketStatus {
    /// The node's prefix.
    pub url: String,
    /// Fetches of rows that were not in memory.
    pub fetches: u64,
    /// Fetches that have not finished.
    pub fetches_running: u64,
    /// Fetches for which the node has waited with its lock held, since it began to serve clients.
    pub blocking_fetches: u64,
    /// The outage of the bucket, in words; null while it responds.
    pub outage: Option<String>,
}

impl Node {
    pub(crate) fn bucket_status(&self) -> Option<BucketStatus> {
        let (url, stats) = (self.config.bucket.as_ref()?.url(), self.store.remote_stats()?);
        let blocking_fetches = self.member.read().blocking_fetches();
        let (fetches, fetches_running) = (stats.fetches, stats.fetches_running);
        Some(BucketStatus { url, fetches, fetches_running, blocking_fetches, outage: self.bucket_outage() })
    }

    /// The outage of this node's bucket, in words; `None` if the bucket responds, or the records are local.
    pub fn bucket_outage(&self) -> Option<String> {
        let (bucket, cause) = (self.config.bucket.as_ref()?, self.store.remote_stats()?.outage?);
        Some(format!(
            "the bucket {} is unavailable ({cause}), so flushes or commands on uncached keys fail",
            bucket.url()
        ))
    }
}

/// Whether the records of a data directory are in a bucket.
pub(crate) fn has_records(data_dir: &Path) -> bool {
    data_dir.join(CLAIM_FILE).exists()
}

/// Refuses a configuration without the bucket that its data directory needs.
pub(crate) fn check_configured(config: &Config) -> Result<(), Error> {
    let is_plaintext = has_records(&config.data_dir) && !lc_bucket::is_encrypted(&config.data_dir);
    if let Some(bucket) = config.bucket.as_ref().filter(|bucket| is_plaintext && bucket.encryption.is_some()) {
        return Err(Error::Bucket(format!(
            "{} is not encrypted, and cannot be converted; remove [encryption], and replace this node with an \
             encrypted one that has a new prefix",
            bucket.url()
        )));
    }
    if config.bucket.is_some() || !has_records(&config.data_dir) {
        return Ok(());
    }
    let next_step = match local_records(&config.data_dir).is_some() {
        true => "to keep the local records, which were not moved yet, delete its file `bucket`",
        false => "its file `bucket` has the URL",
    };
    Err(Error::Bucket(format!(
        "the data directory {} keeps its records in a bucket, but the configuration has no bucket.url; {next_step}",
        config.data_dir.display()
    )))
}

/// Opens the records. Returns whether they were cloned just now.
pub(crate) fn open_store(
    config: &Config,
    bucket: &Bucket,
    disk: &Arc<dyn Disk>,
) -> Result<(Arc<dyn Store>, bool), Error> {
    let (dir, node) = (&config.data_dir, NodeId(config.node_id));
    let failed = |why: String| Error::Bucket(format!("{}: {why}", bucket.url()));
    let is_new = Identity::read(disk.as_ref(), &config.cluster, node)?.is_none() && local_records(dir).is_none();
    let is_clone = is_new && bucket.clone_from.is_some();
    if is_clone && (dir.join(crate::BEGINS_CLUSTER).exists() || !config.joined && config.peers.is_empty()) {
        let why = "bucket.clone_from is for a node that joins a cluster, because tables and users are not in the \
            bucket; to recover a whole cluster, restore a backup";
        return Err(failed(why.to_owned()));
    }
    let directory = crate::control_plane::directory_number(disk.as_ref(), dir)?;
    let options = Options { is_new, ..options(config, dir, directory) };
    let store = lc_bucket::open(bucket, &options, disk.clone()).map_err(|error| failed(error.to_string()))?;
    if is_clone && !lc_member::adopt_clone(store.as_ref(), disk.as_ref(), &config.cluster, node)? {
        drop(store);
        lc_bucket::discard_clone(bucket, disk.as_ref()).map_err(|error| failed(error.to_string()))?;
        let why =
            "the node of bucket.clone_from is in a state transfer or a repair; retry later, or clone another node";
        return Err(failed(why.to_owned()));
    }
    if let Some(name) = local_records(dir) {
        upload(config, name, store.as_ref())?;
        // The remains of an interrupted conversion must not be uploaded at the next start.
        if name == RECORDS && dir.join(ENCRYPTED_RECORDS).exists() {
            fs::remove_dir_all(dir.join(ENCRYPTED_RECORDS)).map_err(|error| failed(error.to_string()))?;
        }
        // From here on the bucket's copy counts.
        fs::rename(dir.join(name), dir.join(UPLOADED)).map_err(|error| failed(format!("{name}: {error}")))?;
    }
    if !dir.join(RECORDS).exists() {
        disk.write_atomic(RECORDS, MARK_TEXT.as_bytes())?;
    }
    if dir.join(UPLOADED).exists() {
        fs::remove_dir_all(dir.join(UPLOADED)).map_err(|error| failed(format!("{UPLOADED}: {error}")))?;
    }
    tracing::info!(url = bucket.url(), is_clone, bytes = store.approximate_bytes(), "opened the records in the bucket");
    Ok((store, is_clone))
}

/// Opens an empty prefix for a restore whose data directory is made in `draft`.
pub(crate) fn begin_restore(
    config: &Config,
    bucket: &Bucket,
    draft: &Path,
    keys: Option<&Arc<dyn Keys>>,
) -> Result<(Restore, Arc<dyn Store>), Error> {
    let disk = with_keys(RealDisk::open(draft)?, keys);
    disk.write_atomic(RECORDS, MARK_TEXT.as_bytes())?;
    let begun = Restore::begin(bucket, options(config, draft, 0), disk);
    begun.map_err(|error| Error::Bucket(format!("{}: {error}", bucket.url())))
}

fn options(config: &Config, dir: &Path, directory: u64) -> Options {
    let (cluster, region) = (config.cluster.clone(), config.region.clone());
    Options {
        identity: lc_bucket::Identity { cluster, region, node_id: config.node_id, directory },
        only_copy: config.only_copy,
        is_new: false,
        is_restore: false,
        cache_dir: dir.join(CACHE),
        memory_bytes: (config.cache_bytes / 2).max(MEMORY_BYTES_MIN),
    }
}

/// The directory of a local record store that has not been uploaded yet.
fn local_records(data_dir: &Path) -> Option<&'static str> {
    [RECORDS, ENCRYPTED_RECORDS].into_iter().find(|name| data_dir.join(name).is_dir())
}

/// Copies the local records to the bucket. After an interruption, the next start writes the same rows again.
fn upload(config: &Config, name: &str, store: &dyn Store) -> Result<(), Error> {
    let (dir, is_alone) = (config.data_dir.join(name), config.peers.is_empty());
    let local: Arc<dyn Store> = match config.keys.clone().filter(|_| name == ENCRYPTED_RECORDS) {
        Some(keys) => lc_member::open_encrypted_records(&dir, keys, MEMORY_BYTES_MIN as _, is_alone)?,
        None => lc_member::open_records(&dir, &FjallOptions::default(), is_alone)?,
    };
    if !local.aside().gaps.is_empty() || local.aside().lost.is_some() {
        return Err(Error::Bucket("the local records are corrupt; start without [bucket] to repair them".to_owned()));
    }
    let (mut rows, mut uploaded_bytes) = (local.scan(b"", None).peekable(), 0);
    while rows.peek().is_some() {
        let (mut batch, until): (Vec<RowChange>, _) = (Vec::new(), uploaded_bytes + UPLOAD_BYTES);
        while uploaded_bytes < until
            && let Some((key, value)) = rows.next().transpose()?
        {
            uploaded_bytes += key.len() + value.len();
            batch.push((key, Some(value)));
        }
        store.commit(&mut batch.iter())?;
        tracing::info!(uploaded_bytes, "moving the local records to the bucket");
    }
    Ok(())
}

const CACHE: &str = "bucket-cache";
const UPLOADED: &str = "records-uploaded";
const MARK_TEXT: &str = "The records of this data directory are in a bucket, which the file `bucket` names.\n";
const MEMORY_BYTES_MIN: usize = 32 << 20;
const UPLOAD_BYTES: usize = 32 << 20;
