//! Configures and opens SlateDB, and the layers between it and the bucket.

use std::sync::Arc;
use std::time::Duration;

use object_store::ObjectStore;
use object_store::limit::LimitStore;
use object_store::path::Path;
use parking_lot::Mutex;
use slatedb::admin::Admin;
use slatedb::config::{CompactionWorkerOptions, CompactorOptions, GarbageCollectorOptions};
use slatedb::{CloneSourceSpec, CompactorBuilder, Db, Settings};

use super::clock::PrefixClock;
use super::encrypted::EncryptedObjects;
use super::keyrings::Keyrings;
use super::purge::{Purger, Rewrite};
use super::{POLL_INTERVAL, READ_LIFETIME, block_cache};
use crate::{Bucket, Options};

/// Opens the records, after cloning them if the node is new.
pub(super) async fn open_db(
    bucket: Bucket,
    options: Options,
    keyrings: Option<Arc<Keyrings>>,
) -> Result<Purger, slatedb::Error> {
    // In this order, so that the disk cache has no plaintext.
    let client = encrypted(cached(&bucket, &options).await?, keyrings);
    let admin = |prefix: &Path| Admin::builder(prefix.clone(), client.clone());
    if let Some(source) = bucket.clone_from.as_ref().filter(|_| options.is_new) {
        clone_prefix(source, &admin(source).build(), &admin(&bucket.prefix).build()).await?;
    }
    let clock = Arc::new(PrefixClock::of(&admin(&bucket.prefix).build()).await?);
    let ahead_s = clock.lead().as_secs();
    if ahead_s > 0 {
        tracing::warn!(
            ahead_s,
            "the bucket's files are dated ahead of this machine's clock; continuing from their time"
        );
    }
    let (rewrite, collection) = (Rewrite::default(), garbage_collection(PURGED_AGE_MIN, clock.lead()));
    let compactor = CompactorBuilder::new(bucket.prefix.clone(), client.clone())
        .with_options(compaction())
        .with_scheduler_supplier(Arc::new(rewrite.clone()));
    let db = Db::builder(bucket.prefix.clone(), client.clone())
        .with_settings(settings(clock.lead()))
        .with_compactor_builder(compactor)
        .with_system_clock(clock.clone())
        .with_db_cache(Arc::new(block_cache::split(options.memory_bytes / 4, options.memory_bytes / 2)), 0)
        .build()
        .await?;
    let (db, admin) = (Arc::new(db), admin(&bucket.prefix).with_system_clock(clock).build());
    Ok(Purger { bucket, db, admin, rewrite, collection, cache_dir: options.cache_dir, state: Mutex::default() })
}

async fn clone_prefix(path: &Path, source: &Admin, target: &Admin) -> Result<(), slatedb::Error> {
    // The source expires the clone's temporary checkpoint by its own clock.
    let clock = Arc::new(PrefixClock::of(source).await?);
    target
        .create_clone_builder_from_source(CloneSourceSpec::new(path.clone()))
        .with_system_clock(clock)
        .build()
        .await?;
    // A permanent checkpoint has replaced the temporary one, which would delay the source's purge.
    let manifest = target.read_manifest(None).await?;
    match manifest.and_then(|it| it.external_dbs().iter().find(|db| db.path == path.as_ref()).cloned()) {
        Some(shared) => source.delete_checkpoint(shared.source_checkpoint_id).await,
        None => Ok(()),
    }
}

pub(super) fn encrypted(client: Arc<dyn ObjectStore>, keyrings: Option<Arc<Keyrings>>) -> Arc<dyn ObjectStore> {
    match keyrings {
        Some(keyrings) => Arc::new(EncryptedObjects::new(client, keyrings)),
        None => client,
    }
}

#[expect(deprecated, reason = "its successor mirrors whole files, and the records may be larger than the disk")]
async fn cached(bucket: &Bucket, options: &Options) -> Result<Arc<dyn ObjectStore>, slatedb::Error> {
    let client = Arc::new(LimitStore::new(bucket.client.clone(), REQUESTS_MAX));
    if bucket.disk_cache_bytes == 0 {
        return Ok(client);
    }
    let cache = slatedb::cached_object_store::CachedObjectStore::builder(&options.cache_dir, client)
        .with_max_cache_size_bytes(usize::try_from(bucket.disk_cache_bytes).ok())
        // Rows are ordered by the hash of their key, so frequently read ones are scattered.
        .with_part_size_bytes(64 << 10)
        // A restore writes faster than the cache evicts.
        .with_cache_on_flush(!options.is_restore)
        .with_max_open_file_handles(64);
    Ok(cache.build().await?)
}

/// The service dates manifests and lists of compactions, so a clock that is ahead overestimates their age.
fn garbage_collection(age_min: Duration, clock_lead: Duration) -> GarbageCollectorOptions {
    let mut options = GarbageCollectorOptions::default();
    options.compacted_options.iter_mut().for_each(|folder| folder.min_age = age_min);
    for folder in options.manifest_options.iter_mut().chain(&mut options.compactions_options) {
        folder.min_age = age_min + clock_lead;
    }
    options
}

fn compaction() -> CompactorOptions {
    let worker = CompactionWorkerOptions {
        max_concurrent_compactions: 2,
        max_subcompactions: 1,
        compactions_poll_interval: POLL_INTERVAL,
        max_sst_size: 64 << 20,
        max_fetch_tasks: 2,
        bytes_to_fetch: 1 << 20,
        min_filter_keys: 1,
        ..CompactionWorkerOptions::default()
    };
    CompactorOptions {
        poll_interval: POLL_INTERVAL,
        max_concurrent_compactions: 2,
        worker: Some(worker),
        manifest_update_timeout: NEVER,
        checkpoint_lifetime: READ_LIFETIME,
        // A purge needs every file rewritten.
        enable_trivial_move: false,
        ..CompactorOptions::default()
    }
}

fn settings(clock_lead: Duration) -> Settings {
    Settings {
        // The journal is the only log.
        wal_enabled: false,
        flush_interval: None,
        manifest_poll_interval: POLL_INTERVAL,
        // Every write of a new key looks it up first, and filters answer that from memory.
        min_filter_keys: 1,
        // Each commit adds a file, and must not wait for a compaction as early as the default of 8 makes it.
        l0_max_ssts: 32,
        l0_max_ssts_per_key: 32,
        compactor_options: None,
        garbage_collector_options: Some(garbage_collection(GARBAGE_AGE_MIN, clock_lead)),
        manifest_update_timeout: NEVER,
        ..Settings::default()
    }
}

const REQUESTS_MAX: usize = 128;
const GARBAGE_AGE_MIN: Duration = Duration::from_secs(300);
/// Safety does not depend on the age: SlateDB spares unfinished uploads, and its writers notice a deleted manifest.
const PURGED_AGE_MIN: Duration = Duration::from_secs(10);
/// A timeout would stop the store for good during a long outage.
const NEVER: Duration = Duration::from_secs(365 * 86_400);
