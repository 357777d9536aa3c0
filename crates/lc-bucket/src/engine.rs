//! SlateDB as the backend of an `lc_store::RemoteStore`.

mod block_cache;
mod clock;
mod encrypted;
mod keyrings;
mod opening;
mod outage;
mod purge;
mod rotation;
mod snapshot;

use std::ops::Bound;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use futures_util::FutureExt;
use lc_env::Disk;
use lc_store::{Error, Frozen, Load, RemoteBackend, RemoteStore, RowChange, RowIter, Start, Store};
use parking_lot::Mutex;
use slatedb::admin::Admin;
use slatedb::config::{FlushOptions, FlushType, ScanOptions};
use slatedb::{Db, ErrorKind, IterationOrder, WriteBatch};
use tokio::task::JoinHandle;

use crate::background::Background;
use crate::{Bucket, Options, Sharing};
use keyrings::Keyrings;
use outage::Outage;
use purge::Purger;
use rotation::Rotation;
use snapshot::Snapshot;

struct Engine {
    db: Arc<Db>,
    background: Arc<Background>,
    /// A commit that has timed out. SlateDB keeps trying to upload it.
    unfinished: Mutex<Option<Upload>>,
    commit_timeout: Duration,
    /// Set for a restore, whose reads do not wait for ever: whether one has timed out.
    has_given_up: Option<Arc<AtomicBool>>,
    outage: Outage,
    purger: Arc<Purger>,
    /// The request of the last [`Store::purge`].
    last_purge: AtomicU64,
}

type Upload = JoinHandle<Result<(), slatedb::Error>>;

/// Opens the records in a prefix that this node owns, after cloning them if the node is new.
pub(crate) fn open(
    bucket: &Bucket,
    options: &Options,
    disk: Arc<dyn Disk>,
    background: Arc<Background>,
) -> Result<Arc<dyn Store>, crate::Error> {
    let keyrings = Keyrings::of(bucket, disk.keys());
    let opening = opening::open_db(bucket.clone(), options.clone(), keyrings.clone());
    let opened = background.wait(async { tokio::time::timeout(OPEN_TIMEOUT, opening).await });
    let opened = opened.map_err(|_| crate::Error::Unavailable("timed out opening the records".to_owned()))?;
    let purger = Arc::new(opened.map_err(|error| crate::Error::Refused(format!("cannot open the records: {error}")))?);
    background.handle.spawn(purger.clone().follow());
    if let Some(keyrings) = keyrings.filter(|_| !options.is_restore) {
        background.handle.spawn(Rotation::new(purger.clone(), keyrings, disk)?.follow());
    }
    let engine = Engine {
        db: purger.db.clone(),
        unfinished: Mutex::default(),
        commit_timeout: if options.is_restore { RESTORE_TIMEOUT } else { COMMIT_TIMEOUT },
        has_given_up: options.is_restore.then(|| Arc::new(AtomicBool::new(false))),
        outage: Outage::watch(bucket.clone(), &background.handle),
        background,
        purger,
        last_purge: AtomicU64::new(0),
    };
    Ok(Arc::new(RemoteStore::new(engine, options.memory_bytes / 4)))
}

/// For a prefix that is not open.
fn admin(bucket: &Bucket) -> Admin {
    Admin::builder(bucket.prefix.clone(), opening::encrypted(bucket.client.clone(), Keyrings::of(bucket, None))).build()
}

pub(crate) async fn sharing(bucket: &Bucket) -> Result<Sharing, crate::Error> {
    let manifest = admin(bucket).read_manifest(None).await;
    let manifest = manifest.map_err(|error| crate::Error::Unavailable(error.to_string()))?;
    Ok(manifest.map_or_else(Sharing::default, |manifest| Sharing {
        sources: manifest.external_dbs().iter().map(|source| source.path.clone()).collect(),
        // Only the checkpoints of clones are permanent.
        clones: manifest.checkpoints().iter().filter(|checkpoint| checkpoint.expire_time.is_none()).count(),
    }))
}

/// Also releases the checkpoint by which a clone keeps its source's objects.
pub(crate) async fn delete_prefix(bucket: Bucket) -> Result<(), crate::Error> {
    let deleted = admin(&bucket).delete_db(true).await;
    deleted.map(drop).map_err(|error| crate::Error::Unavailable(error.to_string()))
}

async fn upload(db: Arc<Db>, batch: WriteBatch) -> Result<(), slatedb::Error> {
    db.write(batch).await?;
    db.flush_with_options(FlushOptions { flush_type: FlushType::MemTable }).await
}

fn stored_bytes(db: &Db) -> u64 {
    db.manifest().all_sst_views().map(|file| file.estimate_size()).sum()
}

impl Engine {
    fn snapshot(&self) -> Result<Snapshot, Error> {
        let _reader = self.purger.reader();
        let rows = self.db.snapshot().map_err(failed("freeze rows"))?;
        Ok(Snapshot { rows, background: self.background.clone(), _reader })
    }

    fn rows(&self, from: &[u8], to: Option<&[u8]>, down: bool) -> RowIter<'_> {
        match self.snapshot() {
            Ok(snapshot) => snapshot.rows(from, to, scan_options(down).with_cache_blocks(false)),
            Err(error) => Box::new(std::iter::once(Err(error))),
        }
    }

    /// Waits for the upload in `slot`, and leaves it there if it times out.
    fn finish_upload(&self, slot: &mut Option<Upload>, timeout: Duration) -> Result<(), Error> {
        let (doing, Some(mut upload)) = ("commit rows", slot.take()) else { return Ok(()) };
        match self.background.wait(async move { (tokio::time::timeout(timeout, &mut upload).await, upload) }) {
            (Ok(Ok(outcome)), _) => outcome.map_err(|error| Error::Engine { doing, why: error.to_string() }),
            (Ok(Err(error)), _) => Err(Error::Engine { doing, why: error.to_string() }),
            (Err(_), upload) => {
                *slot = Some(upload);
                self.outage.set_stalled(true);
                let cause = self.outage.cause().unwrap_or_default();
                Err(Error::Passing { doing, why: format!("the bucket has not stored them: {cause}") })
            }
        }
    }
}

impl Store for Engine {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Error> {
        self.snapshot()?.get(key)
    }

    fn scan(&self, from: &[u8], to: Option<&[u8]>) -> RowIter<'_> {
        self.rows(from, to, false)
    }

    fn scan_back(&self, from: &[u8], to: Option<&[u8]>) -> RowIter<'_> {
        self.rows(from, to, true)
    }

    fn commit(&self, rows: &mut dyn Iterator<Item = &RowChange>) -> Result<(), Error> {
        let mut unfinished = self.unfinished.lock();
        self.finish_upload(&mut unfinished, RETRY_TIMEOUT)?;
        let mut batch = WriteBatch::new();
        for (key, value) in rows {
            match value {
                Some(value) => batch.put_bytes(key.clone(), value.clone()),
                None => batch.delete(key),
            }
        }
        if !batch.is_empty() {
            *unfinished = Some(self.background.handle.spawn(upload(self.db.clone(), batch)));
        }
        self.finish_upload(&mut unfinished, self.commit_timeout)?;
        self.outage.set_stalled(false);
        Ok(())
    }

    fn approximate_bytes(&self) -> u64 {
        stored_bytes(&self.db)
    }

    /// Only starts the rewrite, which can take hours, and waits for frozen rows by itself.
    fn purge(&self) -> Result<bool, Error> {
        self.last_purge.store(self.purger.request(), Ordering::SeqCst);
        Ok(true)
    }

    fn is_purged(&self) -> Result<bool, Error> {
        Ok(self.purger.has_finished(self.last_purge.load(Ordering::SeqCst)))
    }

    fn freeze(&self) -> Result<Arc<dyn Frozen>, Error> {
        Ok(Arc::new(self.snapshot()?))
    }
}

impl RemoteBackend for Engine {
    fn get_from_memory(&self, key: &[u8]) -> Option<Result<Option<Bytes>, Error>> {
        from_memory(&self.background, self.db.get(key))
    }

    fn outage(&self) -> Option<String> {
        self.outage.cause()
    }

    fn purge_delay(&self) -> Option<String> {
        self.purger.delay()
    }

    fn start(&self, mut load: Load) {
        let (db, reader) = (self.db.clone(), self.purger.reader());
        let has_given_up = self.has_given_up.clone();
        self.background.handle.spawn(async move {
            if let Some(has_given_up) = has_given_up {
                let outcome = fill_in_time(&db, &mut load, &has_given_up).await;
                drop(reader);
                return load.finish(outcome);
            }
            let outcome = fill(&db, &mut load).await;
            drop(reader);
            if let Err(error) = &outcome {
                // SlateDB retries all errors of an outage by itself. This is another one, such as a missing file.
                tracing::warn!(%error, "cannot read records from the bucket");
                tokio::time::sleep(RETRY_TIMEOUT).await;
            }
            load.finish(outcome.map_err(failed("read rows")));
        });
    }
}

/// The result of a read, unless it needs I/O.
fn from_memory<T>(
    background: &Background,
    read: impl Future<Output = Result<T, slatedb::Error>>,
) -> Option<Result<T, Error>> {
    let _runtime = background.handle.enter();
    // Without `unconstrained`, the read would yield whenever the calling task has used up its time slice.
    let outcome = block_cache::without_loading(|| tokio::task::coop::unconstrained(read).now_or_never());
    outcome.map(|outcome| outcome.map_err(failed("read a row")))
}

/// Never returns [`Error::Unreachable`], after which the reader would fetch again.
async fn fill_in_time(db: &Db, load: &mut Load, has_given_up: &AtomicBool) -> Result<(), Error> {
    let doing = "read rows";
    if !has_given_up.load(Ordering::SeqCst)
        && let Ok(outcome) = tokio::time::timeout(RESTORE_TIMEOUT, fill(db, load)).await
    {
        return outcome.map_err(|error| Error::Engine { doing, why: error.to_string() });
    }
    has_given_up.store(true, Ordering::SeqCst);
    Err(Error::Engine { doing, why: format!("the bucket has not responded for {} s", RESTORE_TIMEOUT.as_secs()) })
}

async fn fill(db: &Db, load: &mut Load) -> Result<(), slatedb::Error> {
    let (range, down) = match load.start().clone() {
        Start::Row(key) => {
            if let Some(value) = db.get(&key).await? {
                load.push(&key, &value);
            }
            return Ok(());
        }
        Start::From(from) => (bounds(&from, None), false),
        Start::Below(to) => (bounds(&[], to.as_deref()), true),
    };
    let mut rows = db.scan_with_options(range, &scan_options(down)).await?;
    while let Some(row) = rows.next().await?
        && load.push(&row.key, &row.value)
    {}
    Ok(())
}

fn bounds(from: &[u8], to: Option<&[u8]>) -> (Bound<Bytes>, Bound<Bytes>) {
    let start = if from.is_empty() { Bound::Unbounded } else { Bound::Included(Bytes::copy_from_slice(from)) };
    (start, to.map_or(Bound::Unbounded, |to| Bound::Excluded(Bytes::copy_from_slice(to))))
}

fn scan_options(down: bool) -> ScanOptions {
    let order = if down { IterationOrder::Descending } else { IterationOrder::Ascending };
    ScanOptions::new().with_order(order).with_cache_blocks(true).with_read_ahead_bytes(32 << 10)
}

fn failed(doing: &'static str) -> impl Fn(slatedb::Error) -> Error {
    move |error| match error.kind() {
        ErrorKind::Unavailable => Error::Unreachable,
        _ => Error::Engine { doing, why: error.to_string() },
    }
}

const POLL_INTERVAL: Duration = Duration::from_secs(2);
const OPEN_TIMEOUT: Duration = Duration::from_secs(120);
/// After this time the node refuses writes, and gives up its leases. The largest flush then needs 9 MB/s.
const COMMIT_TIMEOUT: Duration = Duration::from_secs(30);
/// Short, so that a node can stop during an outage.
const RETRY_TIMEOUT: Duration = Duration::from_secs(1);
/// A restore delays no client, and can write faster than the compactor.
const RESTORE_TIMEOUT: Duration = Duration::from_secs(600);
/// The time for which the compactor keeps replaced files for running reads.
const READ_LIFETIME: Duration = Duration::from_secs(900);

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::sync::Arc;

    use bytes::Bytes;
    use lc_env::{MemoryDisk, Random, SeededRandom};
    use lc_store::{Error, Store, without_waiting};
    use object_store::memory::InMemory;

    use crate::background::Background;
    use crate::{Bucket, Identity, Options};

    fn open(client: &Arc<InMemory>, prefix: &str, clone_from: Option<&str>) -> Arc<dyn Store> {
        let (client, name, clone_from) = (client.clone(), "b".to_owned(), clone_from.map(Into::into));
        let bucket = Bucket { client, name, prefix: prefix.into(), clone_from, disk_cache_bytes: 0, encryption: None };
        let identity = Identity { cluster: String::new(), region: String::new(), node_id: 1, directory: 1 };
        let options = Options {
            identity,
            only_copy: false,
            is_new: true,
            is_restore: false,
            cache_dir: "".into(),
            memory_bytes: 1 << 22,
        };
        super::open(&bucket, &options, Arc::new(MemoryDisk::new()), Arc::new(Background::start().unwrap())).unwrap()
    }

    fn put(store: &dyn Store, value: &'static str) -> Result<(), Error> {
        store.commit(&mut [(Bytes::from("key"), Some(Bytes::from(value)))].iter())
    }

    #[test]
    fn it_is_an_ordered_map_across_restarts() {
        let (client, random, mut model) = (Arc::default(), SeededRandom::new(1), BTreeMap::new());
        let key = || (0..=random.u64() % 4).map(|_| b"abz\0\xff"[(random.u64() % 5) as usize]).collect::<Bytes>();
        let mut store = open(&client, "one", None);
        for round in 0..20u8 {
            let value = || (!random.u64().is_multiple_of(4)).then(|| vec![round; random.u64() as usize % 900].into());
            let batch: Vec<(Bytes, Option<Bytes>)> =
                (0..80).map(|_| (key(), value())).collect::<BTreeMap<_, _>>().into_iter().collect();
            store.commit(&mut batch.iter()).unwrap();
            model.extend(batch);
            if round % 7 == 6 {
                store = open(&client, "one", None);
            }
            for _ in 0..10 {
                let (from, to, down) = (key(), key(), random.u64().is_multiple_of(2));
                assert_eq!(store.get(&from).unwrap(), model.get(&from).cloned().flatten());
                let rows = model.iter().filter(|(key, _)| (&from..&to).contains(key));
                let mut expected: Vec<_> =
                    rows.filter_map(|(key, value)| Some((key.clone(), value.clone()?))).collect();
                if down {
                    expected.reverse();
                }
                let cached = store.scan_with_tombstones(&from, Some(&to), down).flatten();
                assert_eq!(cached.map(|(key, value)| (key, value.unwrap())).collect::<Vec<_>>(), expected);
                assert_eq!(store.look(&from, Some(&to), down).flatten().collect::<Vec<_>>(), expected);
            }
        }
    }

    #[test]
    fn a_purge_waits_for_frozen_rows() {
        let store = open(&Arc::default(), "one", None);
        put(store.as_ref(), "old").unwrap();
        let frozen = store.freeze().unwrap();
        put(store.as_ref(), "new").unwrap();
        store.purge().unwrap();
        let delays = || std::iter::repeat_with(|| store.remote_stats().unwrap().purge_delay).flatten();
        let first = delays().next().unwrap();
        assert!(first.starts_with("waiting for a backup") && !store.is_purged().unwrap());
        assert_eq!(frozen.get(b"key").unwrap().unwrap(), "old");
        drop(frozen);
        assert!(delays().find(|delay| *delay != first).unwrap().starts_with("rewriting"));
    }

    #[test]
    fn a_clone_and_a_snapshot_keep_their_rows_and_a_replaced_writer_is_fenced() {
        let client = Arc::default();
        let source = open(&client, "one", None);
        put(source.as_ref(), "old").unwrap();
        let (clone, frozen) = (open(&client, "two", Some("one")), source.freeze().unwrap());
        put(source.as_ref(), "new").unwrap();
        let (cold, fetches) = without_waiting(|| clone.get(b"key"));
        assert!(matches!(cold, Err(Error::Cold)));
        fetches[0].wait();
        assert_eq!(without_waiting(|| clone.get(b"key")).0.unwrap().unwrap(), "old");
        assert_eq!(without_waiting(|| clone.get(b"absent")).0.unwrap(), None);
        assert_eq!(frozen.get(b"key").unwrap().unwrap(), "old");
        let successor = open(&client, "one", None);
        assert!(matches!(put(source.as_ref(), "late"), Err(Error::Engine { .. })));
        assert_eq!(successor.get(b"key").unwrap().unwrap(), "new");
    }
}
