//! Rows in encrypted files: a log-structured merge tree without a memtable or a log of its own.
//!
//! Row keys contain key names, fields and members, and every layer above needs them in order. So they cannot be
//! encrypted one by one, and fjall cannot encrypt its blocks. Here a commit writes one sorted *run* in encrypted blocks,
//! and then renames a new manifest into place. docs/formats/encryption.md has the bytes.

mod block;
mod cache;
mod compaction;
mod manifest;
mod run;
mod scan;
mod writer;

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread::JoinHandle;

use bytes::Bytes;
use lc_env::Disk;
use lc_env::encryption::Keys;
use parking_lot::{Condvar, Mutex, RwLock};

use crate::store::key_after;
use crate::{Aside, ChangeIter, Error, Frozen, Row, RowChange, RowIter, Sink, Store};
use cache::BlockCache;
use compaction::Schedule;
use run::{Run, file_name, number_of};
use scan::Scan;
use writer::RunWriter;

/// A store of whose rows nothing but the size can be learned without the data keys. It moves all rows to the current
/// key in the background.
pub struct EncryptedStore {
    shared: Arc<Shared>,
    threads: Vec<JoinHandle<()>>,
}

/// Newest first.
type Runs = Arc<Vec<Arc<Run>>>;

struct Shared {
    disk: Arc<dyn Disk>,
    keys: Arc<dyn Keys>,
    runs: RwLock<Runs>,
    /// Held while the manifest is replaced.
    replacing: Mutex<()>,
    next_number: AtomicU64,
    cache: Arc<BlockCache>,
    /// Rows whose keys begin with this are copied whenever the runs change.
    noted: &'static [u8],
    aside: Mutex<Aside>,
    corrupt_reads: Arc<AtomicU64>,
    suspicions: AtomicU64,
    schedule: Mutex<Schedule>,
    wake: Condvar,
    /// Background merges hold this for reading.
    merging: RwLock<()>,
    /// How many callers wait for those merges to end.
    interruptions: AtomicU64,
}

impl EncryptedStore {
    /// Opens the store in `disk`, a directory of its own, and starts two compaction threads. Rows whose keys begin
    /// with `noted` are copied to a separate file. If the store cannot be read but that copy can, the result is an
    /// empty store that offers the copy in [`Store::aside`]. The old files stay in effect until its first commit.
    ///
    /// # Errors
    /// [`Error::Corrupt`] if neither can be read.
    pub fn open(
        disk: Arc<dyn Disk>,
        keys: Arc<dyn Keys>,
        cache_bytes: usize,
        noted: &'static [u8],
    ) -> Result<EncryptedStore, Error> {
        disk.lock().map_err(failed(OPENING))?;
        let numbers: Vec<u64> = disk.list().map_err(failed(OPENING))?.iter().filter_map(|it| number_of(it)).collect();
        let (runs, aside) = match open_runs(disk.as_ref(), keys.as_ref(), &numbers, noted) {
            Ok(runs) => (runs, Aside::default()),
            Err(error @ Error::Corrupt { .. }) => {
                let notes = manifest::read_notes(disk.as_ref(), keys.as_ref()).ok().flatten().ok_or(error)?;
                let sized = |name: String| (disk.open(&name).and_then(|file| file.len()).unwrap_or(0), name);
                let files = numbers.iter().map(|number| sized(file_name(*number))).map(|(bytes, name)| (name, bytes));
                (Vec::new(), Aside { files: files.collect(), gaps: Vec::new(), lost: Some(notes) })
            }
            Err(error) => return Err(error),
        };
        let shared = Arc::new(Shared {
            disk,
            keys,
            runs: RwLock::new(Arc::new(runs)),
            replacing: Mutex::default(),
            next_number: AtomicU64::new(numbers.iter().max().map_or(1, |last| last + 1)),
            cache: Arc::new(BlockCache::new(cache_bytes)),
            noted,
            aside: Mutex::new(aside),
            corrupt_reads: Arc::default(),
            suspicions: AtomicU64::new(0),
            schedule: Mutex::default(),
            wake: Condvar::new(),
            merging: RwLock::default(),
            interruptions: AtomicU64::new(0),
        });
        let start = |shared: Arc<Shared>| {
            lc_env::spawn_thread("row-compact", move || {
                lc_env::lower_thread_priority();
                shared.compact_until_closed();
            })
        };
        Ok(EncryptedStore { threads: vec![start(shared.clone()), start(shared.clone())], shared })
    }

    fn view(&self) -> View {
        let Shared { cache, corrupt_reads, .. } = self.shared.as_ref();
        View { runs: self.shared.runs(), cache: Arc::clone(cache), corrupt_reads: Arc::clone(corrupt_reads) }
    }
}

/// Opens the runs of the manifest, and removes the files that an interrupted commit or merge has left.
fn open_runs(disk: &dyn Disk, keys: &dyn Keys, numbers: &[u64], noted: &[u8]) -> Result<Vec<Arc<Run>>, Error> {
    let missing = |name: &str| Error::Corrupt { doing: OPENING, why: format!("{name} is missing") };
    let infos = match manifest::read(disk, keys)? {
        Some(infos) => infos,
        None if numbers.is_empty() => {
            manifest::write(disk, keys, std::iter::empty()).map_err(failed(OPENING))?;
            Vec::new()
        }
        None => return Err(missing("the manifest")),
    };
    if let Some(lost) = infos.iter().find(|info| !numbers.contains(&info.number)) {
        return Err(missing(&file_name(lost.number)));
    }
    let runs = infos.iter().map(|info| Run::open(disk, keys, *info).map(Arc::new)).collect::<Result<Vec<_>, _>>()?;
    noted_rows(&runs, noted)?;
    // The last process may have renamed the manifest without making that durable.
    disk.sync_dir().map_err(failed(OPENING))?;
    for number in numbers.iter().filter(|number| infos.iter().all(|info| info.number != **number)) {
        disk.remove(&file_name(*number)).map_err(failed(OPENING))?;
    }
    Ok(runs)
}

fn noted_rows(runs: &[Arc<Run>], noted: &[u8]) -> Result<Vec<Row>, Error> {
    let end = [noted, &[0xff]].concat();
    visible(Scan::new(runs, noted, Some(&end), false, None)).collect()
}

impl Shared {
    fn runs(&self) -> Runs {
        self.runs.read().clone()
    }

    /// Writes a run that no manifest lists yet; `None` if it has no entries. After an error no file is left.
    fn write_run(
        &self,
        compresses: bool,
        produce: &mut dyn FnMut(&mut Sink<'_>) -> Result<(), Error>,
    ) -> Result<Option<Arc<Run>>, Error> {
        let (disk, keys) = (self.disk.as_ref(), self.keys.as_ref());
        let number = self.next_number.fetch_add(1, Ordering::Relaxed);
        let outcome = RunWriter::create(disk, keys, number, compresses).and_then(|mut writer| {
            produce(&mut |key, value| writer.push(key, value))?;
            let info = writer.finish()?;
            (info.entries > 0).then(|| Run::open(disk, keys, info).map(Arc::new)).transpose()
        });
        if !matches!(outcome, Ok(Some(_))) {
            self.remove_run(number);
        }
        outcome
    }

    /// Durably puts `new` in the place of the neighbouring runs `old`, or in front if there are none.
    fn replace(&self, old: &[Arc<Run>], new: Option<Arc<Run>>) -> Result<(), Error> {
        let _replacing = self.replacing.lock();
        let mut runs = self.runs().as_ref().clone();
        let position = |first: &Arc<Run>| runs.iter().position(|run| Arc::ptr_eq(run, first));
        let start = old.first().map_or(Some(0), position).expect("only one merge has these runs");
        runs.splice(start..start + old.len(), new.clone());
        let written = manifest::write(self.disk.as_ref(), self.keys.as_ref(), runs.iter().map(|run| run.info));
        if let Err(error) = written {
            new.iter().for_each(|run| self.remove_run(run.info.number));
            return Err(failed(COMMITTING)(error));
        }
        // After a failure here either manifest may survive a crash, so the files of both stay.
        self.disk.sync_dir().map_err(|error| Error::Engine { doing: COMMITTING, why: error.to_string() })?;
        let runs = Arc::new(runs);
        // Dropped after the lock that readers take, because closing a removed file can take long.
        let previous = std::mem::replace(&mut *self.runs.write(), Arc::clone(&runs));
        drop(previous);
        old.iter().for_each(|run| self.remove_run(run.info.number));
        self.copy_notes(&runs);
        self.wake.notify_one();
        Ok(())
    }

    /// An outdated copy is removed, because the journal may be truncated up to the position in the store's own rows.
    fn copy_notes(&self, runs: &[Arc<Run>]) {
        let rows = noted_rows(runs, self.noted).ok().filter(|rows| !rows.is_empty());
        if rows.is_none_or(|rows| manifest::write_notes(self.disk.as_ref(), self.keys.as_ref(), &rows).is_err()) {
            drop(self.disk.remove(manifest::NOTES));
        }
    }

    /// A file that stays is removed when the store is opened next.
    fn remove_run(&self, number: u64) {
        drop(self.disk.remove(&file_name(number)));
    }
}

impl Store for EncryptedStore {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Error> {
        find(&self.shared.runs(), key, &self.shared.cache).map_err(|error| counted(&self.shared.corrupt_reads, error))
    }

    fn scan(&self, from: &[u8], to: Option<&[u8]>) -> RowIter<'_> {
        Box::new(visible(self.view().changes(from, to, false)))
    }

    fn scan_back(&self, from: &[u8], to: Option<&[u8]>) -> RowIter<'_> {
        Box::new(visible(self.view().changes(from, to, true)))
    }

    fn scan_with_tombstones(&self, from: &[u8], to: Option<&[u8]>, down: bool) -> ChangeIter<'_> {
        self.view().changes(from, to, down)
    }

    fn look(&self, from: &[u8], to: Option<&[u8]>, down: bool) -> RowIter<'_> {
        Box::new(visible(Scan::new(&self.shared.runs(), from, to, down, None)))
    }

    fn commit(&self, rows: &mut dyn Iterator<Item = &RowChange>) -> Result<(), Error> {
        let mut rows = rows.fuse();
        self.commit_with(&mut |sink| rows.try_for_each(|(key, value)| sink(key, value.as_deref())))
    }

    fn commit_with(&self, produce: &mut dyn FnMut(&mut Sink<'_>) -> Result<(), Error>) -> Result<(), Error> {
        self.shared.wait_for_compaction();
        // Most new runs are merged soon, so compressing them is not worth the time.
        let run = self.shared.write_run(false, produce)?;
        if run.is_none() { Ok(()) } else { self.shared.replace(&[], run) }
    }

    fn approximate_bytes(&self) -> u64 {
        self.shared.runs().iter().map(|run| run.info.bytes()).sum()
    }

    fn reclaim(&self, spare_bytes: u64) -> Result<Option<u64>, Error> {
        self.shared.without_compaction(|| {
            let runs = self.shared.runs();
            let (mut count, mut bytes) = (0, 0);
            for row in visible(Scan::new(&runs, b"", None, false, None)) {
                let (key, value) = row?;
                (count, bytes) = (count + 1, bytes + (key.len() + value.len()) as u64);
                if bytes > spare_bytes {
                    return Ok(None);
                }
            }
            let before = self.approximate_bytes();
            if runs.iter().map(|run| run.info.entries).sum::<u64>() > count + count / WORTH_PART {
                self.shared.merge(&runs, true, false)?;
            }
            Ok(Some(before.saturating_sub(self.approximate_bytes())))
        })
    }

    /// Frozen rows do not delay this: they keep reading the old files after those are unlinked.
    fn purge(&self) -> Result<bool, Error> {
        self.shared.without_compaction(|| self.shared.merge(&self.shared.runs(), true, false)).map(|()| true)
    }

    fn freeze(&self) -> Result<Arc<dyn Frozen>, Error> {
        Ok(Arc::new(self.view()))
    }

    fn corrupt_reads(&self) -> u64 {
        self.shared.corrupt_reads.load(Ordering::Relaxed)
    }

    fn suspicions(&self) -> u64 {
        self.shared.suspicions.load(Ordering::Relaxed)
    }

    fn aside(&self) -> Aside {
        self.shared.aside.lock().clone()
    }

    fn drop_aside(&self) -> Result<(), Error> {
        let files = std::mem::take(&mut *self.shared.aside.lock()).files;
        files.iter().try_for_each(|(name, _)| self.shared.disk.remove(name)).map_err(failed("remove corrupt runs"))
    }

    fn rebuild(&self, mut rows: RowIter<'_>) -> Result<(), Error> {
        self.shared.without_compaction(|| {
            let run = self.shared.write_run(true, &mut |sink| {
                rows.try_for_each(|row| row.and_then(|(key, value)| sink(&key, Some(&value))))
            })?;
            self.shared.replace(&self.shared.runs(), run)
        })
    }
}

impl Drop for EncryptedStore {
    fn drop(&mut self) {
        self.shared.interruptions.fetch_add(1, Ordering::Relaxed);
        self.shared.schedule.lock().is_closing = true;
        self.shared.wake.notify_all();
        self.threads.drain(..).for_each(|thread| drop(thread.join()));
    }
}

/// The rows as of one manifest.
struct View {
    runs: Runs,
    cache: Arc<BlockCache>,
    corrupt_reads: Arc<AtomicU64>,
}

impl View {
    fn changes(&self, from: &[u8], to: Option<&[u8]>, down: bool) -> ChangeIter<'static> {
        let corrupt_reads = Arc::clone(&self.corrupt_reads);
        let scan = Scan::new(&self.runs, from, to, down, Some(Arc::clone(&self.cache)));
        Box::new(scan.map(move |row| row.map_err(|error| counted(&corrupt_reads, error))))
    }
}

impl Frozen for View {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Error> {
        find(&self.runs, key, &self.cache).map_err(|error| counted(&self.corrupt_reads, error))
    }

    fn scan(&self, after: &[u8], visit: &mut dyn FnMut(Bytes, Bytes) -> bool) -> Result<(), Error> {
        // A backup reads every block once, which would only empty the cache.
        for row in visible(Scan::new(&self.runs, &key_after(after), None, false, None)) {
            let (key, value) = row.map_err(|error| counted(&self.corrupt_reads, error))?;
            if !visit(key, value) {
                break;
            }
        }
        Ok(())
    }

    fn range(&self, from: &[u8], to: Option<&[u8]>, down: bool) -> RowIter<'_> {
        Box::new(visible(self.changes(from, to, down)))
    }
}

fn find(runs: &[Arc<Run>], key: &[u8], cache: &BlockCache) -> Result<Option<Bytes>, Error> {
    let hash = block::key_hash(key);
    runs.iter().find_map(|run| run.get(key, hash, cache).transpose()).unwrap_or(Ok(None))
}

fn visible(changes: impl Iterator<Item = Result<RowChange, Error>>) -> impl Iterator<Item = Result<Row, Error>> {
    changes.filter_map(|change| change.map(|(key, value)| Some((key, value?))).transpose())
}

fn counted(corrupt_reads: &AtomicU64, error: Error) -> Error {
    corrupt_reads.fetch_add(u64::from(matches!(error, Error::Corrupt { .. })), Ordering::Relaxed);
    error
}

fn failed(doing: &'static str) -> impl Fn(lc_env::Error) -> Error {
    move |error| match error {
        lc_env::Error::Full { .. } => Error::Full { doing },
        lc_env::Error::Passing { source, .. } => Error::Passing { doing, why: source.to_string() },
        other => Error::Engine { doing, why: other.to_string() },
    }
}

const OPENING: &str = "open the encrypted record store";
const COMMITTING: &str = "commit rows";
/// Space is reclaimed only if at least this part of the entries can be dropped.
const WORTH_PART: u64 = 16;
