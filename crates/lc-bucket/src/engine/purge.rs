//! Rewrites all files of a prefix, and deletes every object and cached part that may have a removed row or an old key.

mod scheduler;

use std::collections::HashSet;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use std::{fs, io};

use futures_util::TryStreamExt;
use object_store::ObjectStoreExt;
use object_store::path::Path;
use parking_lot::Mutex;
use slatedb::admin::Admin;
use slatedb::config::GarbageCollectorOptions;
use slatedb::{Checkpoint, Db, VersionedManifest, WriteBatch};

use super::{POLL_INTERVAL, READ_LIFETIME, upload};
use crate::Bucket;
use crate::deletion::PURGE_OBJECT;
pub(super) use scheduler::Rewrite;

/// Runs one purge at a time, for all requests that were made before its start.
pub(super) struct Purger {
    pub bucket: Bucket,
    pub db: Arc<Db>,
    pub admin: Admin,
    pub rewrite: Rewrite,
    /// For a collection that spares only the last seconds.
    pub collection: GarbageCollectorOptions,
    pub cache_dir: PathBuf,
    pub state: Mutex<State>,
}

#[derive(Default)]
pub(super) struct State {
    requested: u64,
    finished: u64,
    delay: Option<String>,
    readers: Reader,
}

/// Held during a read, so that a purge can wait for the reads that began before it.
pub(super) type Reader = Arc<()>;

type Failure = Box<dyn std::error::Error + Send + Sync>;

impl Purger {
    /// Returns a number for [`Purger::has_finished`].
    pub(super) fn request(&self) -> u64 {
        let mut state = self.state.lock();
        state.requested += 1;
        state.requested
    }

    pub(super) fn has_finished(&self, request: u64) -> bool {
        self.state.lock().finished >= request
    }

    /// The work or the obstacle of the running purge, in words.
    pub(super) fn delay(&self) -> Option<String> {
        self.state.lock().delay.clone()
    }

    pub(super) fn reader(&self) -> Reader {
        self.state.lock().readers.clone()
    }

    /// Runs until the runtime ends.
    pub(super) async fn follow(self: Arc<Purger>) {
        loop {
            let request = self.state.lock().requested;
            if self.has_finished(request) && !self.is_awaited_by_source().await {
                tokio::time::sleep(POLL_INTERVAL).await;
                continue;
            }
            self.retry(|| self.rewrite_files()).await;
            self.retry(|| self.delete_replaced()).await;
            let mut state = self.state.lock();
            (state.finished, state.delay) = (request, None);
        }
    }

    /// After a split, a clone may be in a shard that has no reason to purge.
    async fn is_awaited_by_source(&self) -> bool {
        for source in self.db.manifest().external_dbs().iter().filter(|source| !source.sst_ids.is_empty()) {
            if self.bucket.client.head(&Path::from(source.path.as_str()).join(PURGE_OBJECT)).await.is_ok() {
                return true;
            }
        }
        false
    }

    async fn retry<F: Future<Output = Result<(), Failure>>>(&self, step: impl Fn() -> F) {
        while let Err(error) = step().await {
            tracing::warn!(%error, "cannot purge the records in the bucket; will retry");
            self.pause(&format!("retrying after an error: {}", crate::cause(error.as_ref())), RETRY_AFTER).await;
        }
    }

    async fn pause(&self, why: &str, time: Duration) {
        self.state.lock().delay = Some(why.to_owned());
        tokio::time::sleep(time).await;
    }

    async fn wait_for_readers(&self) {
        let earlier = std::mem::take(&mut self.state.lock().readers);
        while Arc::strong_count(&earlier) > 1 {
            self.pause("waiting for a backup or a long command that reads the old files", CHECK_INTERVAL).await;
        }
    }

    async fn manifest(&self) -> Result<VersionedManifest, Failure> {
        Ok(self.admin.read_manifest(None).await?.ok_or("the prefix has no manifest")?)
    }

    /// Adds a file to level 0. Only that advances SlateDB's limits for the rows and the files that it may drop.
    async fn flush(&self) -> Result<VersionedManifest, Failure> {
        let mut batch = WriteBatch::new();
        batch.delete(UNUSED_ROW);
        upload(self.db.clone(), batch).await?;
        self.manifest().await
    }

    async fn rewrite_files(&self) -> Result<(), Failure> {
        let mut manifest = self.flush().await?;
        let last_write = manifest.last_l0_seq();
        while manifest.recent_snapshot_min_seq() < last_write {
            self.wait_for_readers().await;
            manifest = self.flush().await?;
        }
        self.state.lock().delay = Some("rewriting the records in the bucket".to_owned());
        self.rewrite.run(manifest.id()).await;
        Ok(())
    }

    /// The collector ignores its errors, so only a listing proves that the objects are gone.
    async fn delete_replaced(&self) -> Result<(), Failure> {
        let jobs = self.admin.read_compactions(None).await?.ok_or("the prefix has no list of compactions")?;
        let last_job = jobs.recent_compactions().map(|job| job.id().to_string()).max().unwrap_or_default();
        let first_kept = self.flush().await?.id();
        self.db.refresh_manifest().await?;
        self.wait_for_readers().await;
        // Names are ordered by age. Manifests and lists of compactions quote the first and the last key of each file.
        let limits = [
            ("compacted", last_job.chars().take(ULID_TIME_CHARS).collect()),
            ("manifest", format!("{first_kept:020}")),
            ("compactions", format!("{:020}", jobs.id())),
        ];
        let mut kept = HashSet::new();
        loop {
            let manifest = self.release_checkpoints(first_kept).await?;
            kept.extend(manifest.all_sst_views().map(|view| format!("{}.sst", view.sst.id.value())));
            self.pause("deleting the old objects in the bucket", POLL_INTERVAL).await;
            self.admin.run_gc_once(self.collection.clone()).await?;
            if !self.has_objects_below(&limits, &kept).await? {
                break;
            }
        }
        match self.bucket.client.delete(&self.bucket.prefix.clone().join(PURGE_OBJECT)).await {
            Ok(()) | Err(object_store::Error::NotFound { .. }) => {}
            Err(error) => return Err(error.into()),
        }
        let cache_dir = self.cache_dir.clone();
        Ok(tokio::task::spawn_blocking(move || sweep_cache(&cache_dir, &kept)).await??)
    }

    /// Ends the checkpoints of earlier manifests: deletes those that the compactor keeps for readers, and waits for
    /// those of clones, which are permanent or, while a clone is made, shorter.
    async fn release_checkpoints(&self, first_kept: u64) -> Result<VersionedManifest, Failure> {
        let lifetime = |it: &Checkpoint| (it.expire_time? - it.create_time).to_std().ok();
        loop {
            let manifest = self.manifest().await?;
            let old: Vec<_> = manifest.checkpoints().iter().filter(|it| it.manifest_id < first_kept).cloned().collect();
            for checkpoint in &old {
                if lifetime(checkpoint) > Some(READ_LIFETIME / 2) {
                    self.admin.delete_checkpoint(checkpoint.id).await?;
                }
            }
            if old.iter().all(|checkpoint| checkpoint.expire_time.is_some()) {
                return Ok(manifest);
            }
            self.bucket.client.put(&self.bucket.prefix.clone().join(PURGE_OBJECT), "1".into()).await?;
            self.pause(AWAITS_CLONES, RETRY_AFTER).await;
        }
    }

    async fn has_objects_below(&self, limits: &[(&str, String)], kept: &HashSet<String>) -> Result<bool, Failure> {
        for (folder, limit) in limits {
            let mut objects = self.bucket.client.list(Some(&self.bucket.prefix.clone().join(*folder)));
            while let Some(object) = objects.try_next().await? {
                if object.location.filename().is_some_and(|name| name < limit.as_str() && !kept.contains(name)) {
                    return Ok(true);
                }
            }
        }
        Ok(false)
    }
}

/// Removes the cached parts of all other files. The cache skips deletions when it is busy, and misses a source's.
fn sweep_cache(dir: &std::path::Path, kept: &HashSet<String>) -> io::Result<()> {
    let sweep = |entry: io::Result<fs::DirEntry>| match entry? {
        entry if entry.file_name().to_str().is_some_and(|name| kept.contains(name)) => Ok(()),
        entry if entry.path().extension().is_some_and(|it| it == "sst") => absent(fs::remove_dir_all(entry.path())),
        entry => sweep_cache(&entry.path(), kept),
    };
    absent(fs::read_dir(dir).and_then(|mut entries| entries.try_for_each(sweep)))
}

/// Accepts the error for a directory that does not exist.
fn absent(outcome: io::Result<()>) -> io::Result<()> {
    use io::ErrorKind::{NotADirectory, NotFound};
    outcome.or_else(|error| if matches!(error.kind(), NotFound | NotADirectory) { Ok(()) } else { Err(error) })
}

const AWAITS_CLONES: &str = "waiting for the clones of this prefix to rewrite their records; if a clone will never run \
    again, delete it with `lightcone bucket delete`";
const UNUSED_ROW: &[u8] = b"m\0purge";
const ULID_TIME_CHARS: usize = 10;
const CHECK_INTERVAL: Duration = Duration::from_millis(250);
const RETRY_AFTER: Duration = Duration::from_secs(5);
