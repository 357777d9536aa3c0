//! Rows on disk, in fjall, which no file but this one and those beside it names.
//!
//! A commit is one ingestion: the sorted rows become tables of their own, each synced, and then one manifest, synced and renamed into
//! place, makes all of them visible. Until that renaming the rows are not there, after it they are; fjall's own journal stays empty, since
//! the journal of a node already holds what is not yet in the store.
//!
//! A corrupt block stays where it is: fjall can neither rewrite nor drop it. So the rows that can be read are put into a keyspace of their own, in
//! one commit, and of several keyspaces the newest that holds rows counts.

mod aside;
mod frozen;
mod opening;
mod purge;
mod reclaim;
mod table_file;
mod table_list;
mod upkeep;

use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use fjall::config::PartitioningPolicy;
use fjall::{Database, Guard, Keyspace, KeyspaceCreateOptions, LsmError, PersistMode};
use parking_lot::{Mutex, RwLock, RwLockReadGuard};

use crate::store::{KeyCheck, UNSYNCED_BYTES_MAX, is_span, key_after};
use crate::{Aside, ChangeIter, Error, Frozen, Row, RowChange, RowIter, Sink, Store};
use frozen::FrozenRows;
use table_list::TableList;
use upkeep::Upkeep;

/// Sizes of a [`FjallStore`].
#[derive(Clone, Debug)]
pub struct FjallOptions {
    /// Cache of blocks read from tables, in bytes; filters and indexes live in it too, about 2 bytes a row.
    pub cache_bytes: u64,
    /// Most table files held open.
    pub open_files_max: usize,
}

impl Default for FjallOptions {
    fn default() -> FjallOptions {
        FjallOptions { cache_bytes: 16 << 20, open_files_max: 256 }
    }
}

/// A fjall database with one keyspace; two only while it is rebuilt.
///
/// A full disk ends fjall's compaction for good, and a commit that failed leaves files behind that only opening the database again removes.
/// So the database is closed and opened again before the next commit, or when [`Store::repair`] is called.
pub struct FjallStore {
    dir: PathBuf,
    options: FjallOptions,
    /// `None` only if the database could not be opened again.
    open: RwLock<Option<Open>>,
    /// Whether a commit found no space, or the system lacked another resource.
    unwell: AtomicBool,
    corrupt_reads: Arc<AtomicU64>,
    suspicions: AtomicU64,
    /// Frozen rows that may still be read.
    frozen: Mutex<Vec<Weak<FrozenRows>>>,
    /// Rows whose keys begin with this are copied after each commit.
    noted: Option<&'static [u8]>,
    aside: Mutex<Aside>,
    /// The names of all table files at the end of the last purge.
    files_at_purge: Mutex<std::collections::BTreeSet<std::ffi::OsString>>,
}

struct Open {
    /// The tables of `rows` since the last commit. It may lack later compactions, which change no row.
    tables: RwLock<Arc<TableList>>,
    /// Held while `tables` is replaced, so that an older list never replaces a newer one.
    refreshing: Mutex<()>,
    upkeep: Mutex<Upkeep>,
    rows: Keyspace,
    /// The number of that keyspace.
    number: u64,
    /// Whether new keyspaces write filters and indexes in blocks of 4 KiB.
    partitions: bool,
    /// Dropped last: it stops the compaction thread.
    database: Database,
}

impl FjallStore {
    /// Opens the store in `dir`, making it if missing. Starts one thread for compaction, which ends when the store is dropped.
    pub fn open(dir: &Path, options: &FjallOptions) -> Result<FjallStore, Error> {
        Ok(FjallStore::with(dir, options, Open::checked(dir, options)?))
    }

    fn with(dir: &Path, options: &FjallOptions, open: Open) -> FjallStore {
        FjallStore {
            open: RwLock::new(Some(open)),
            dir: dir.to_owned(),
            options: options.clone(),
            unwell: AtomicBool::new(false),
            corrupt_reads: Arc::default(),
            suspicions: AtomicU64::new(0),
            frozen: Mutex::default(),
            noted: None,
            aside: Mutex::default(),
            files_at_purge: Mutex::default(),
        }
    }

    /// The database for as long as the guard lives. The lock is recursive: a thread that scans also reads rows, and another one that waits to repair the store
    /// must not come between.
    fn now(&self, doing: &'static str) -> Result<RwLockReadGuard<'_, Option<Open>>, Error> {
        let open = self.open.read_recursive();
        if open.is_none() {
            return Err(Error::Engine { doing, why: "it could not be reopened after the disk was full".to_owned() });
        }
        Ok(open)
    }

    fn is_unwell(&self) -> bool {
        if self.unwell.load(Ordering::Relaxed) {
            return true;
        }
        let poisoned = self.open.read_recursive().as_ref().is_none_or(Open::is_poisoned);
        if poisoned {
            // No commit found the disk full, so compaction has met a full disk or corruption.
            self.suspicions.fetch_add(1, Ordering::Relaxed);
        }
        poisoned
    }

    /// Writes rows into a new keyspace, and makes it the one that counts.
    fn rebuild_now(&self, rows: RowIter<'_>) -> Result<(), Error> {
        let next = {
            let open = self.now("rebuild the record store")?;
            let open = open.as_ref().expect("now() has looked");
            let number = open.number + 1;
            let keyspace = open.keyspace(number).map_err(failed("create a new record store"))?;
            write_all(&keyspace, rows).inspect_err(|_| drop(open.database.delete_keyspace(keyspace.clone())))?;
            (number, keyspace)
        };
        let mut open = self.open.write();
        self.frozen.lock().drain(..).filter_map(|frozen| frozen.upgrade()).for_each(|frozen| frozen.let_go());
        let Some(open) = open.as_mut() else { return Ok(()) };
        open.number = next.0;
        *open.tables.get_mut() = Arc::new(TableList::of(&next.1));
        let old = std::mem::replace(&mut open.rows, next.1);
        // Files of the old keyspace that stay now are removed at the next start.
        drop(open.database.delete_keyspace(old));
        Ok(())
    }

    fn counted(&self, error: Error) -> Error {
        if matches!(error, Error::Corrupt { .. }) {
            self.corrupt_reads.fetch_add(1, Ordering::Relaxed);
        }
        error
    }

    fn scan_from(&self, from: &[u8], to: Option<&[u8]>, down: bool, counts: bool) -> RowIter<'_> {
        let rows = self.scan_by(visible_rows, from, to, down);
        Box::new(rows.map(move |row| match row {
            Ok((key, value)) => Ok((key, value.unwrap_or_default())),
            Err(error) => Err(if counts { self.counted(error) } else { error }),
        }))
    }

    fn scan_by(&self, start: Start, from: &[u8], to: Option<&[u8]>, down: bool) -> ChangeIter<'_> {
        if !is_span(from, to) {
            return Box::new(std::iter::empty());
        }
        let open = match self.now("scan rows") {
            Ok(open) => open,
            Err(error) => return Box::new(std::iter::once(Err(error))),
        };
        let mut scan = Scan {
            step: start(opened(&open), from, to, down),
            start,
            span: (from.to_owned(), to.map(<[u8]>::to_owned)),
            last: Vec::new(),
            down,
            open,
        };
        Box::new(std::iter::from_fn(move || patiently(|again| scan.next(again)).transpose()))
    }

    fn commit_now(&self, produce: &mut dyn FnMut(&mut Sink<'_>) -> Result<(), Error>) -> Result<(), Error> {
        let open = self.now("commit rows")?;
        let keyspace = rows_of(&open);
        wait_for_compaction(open.as_ref().expect("now() has looked"));
        let mut ingestion = keyspace.start_ingestion().map_err(failed("begin a commit"))?;
        let (mut keys, mut unsynced) = (KeyCheck::default(), 0);
        produce(&mut |key, value| {
            keys.check(key)?;
            unsynced += (key.len() + value.map_or(0, <[u8]>::len)) as u64;
            if unsynced >= UNSYNCED_BYTES_MAX {
                unsynced = 0;
                opened(&open).sync_growing_tables();
            }
            let written = match value {
                Some(value) => ingestion.write(key, value),
                None => ingestion.write_tombstone(key),
            };
            written.map_err(failed("write rows"))
        })?;
        let outcome = ingestion.finish().map_err(failed("commit rows"));
        opened(&open).refresh();
        outcome
    }
}

impl Store for FjallStore {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Error> {
        if key.is_empty() || key.len() > crate::ROW_KEY_BYTES_MAX {
            return Ok(None);
        }
        let open = self.now("read a row")?;
        let tables = opened(&open).tables();
        patiently(|_| tables.get(key)).map_err(|error| self.counted(error))
    }

    fn scan(&self, from: &[u8], to: Option<&[u8]>) -> RowIter<'_> {
        self.scan_from(from, to, false, true)
    }

    fn scan_back(&self, from: &[u8], to: Option<&[u8]>) -> RowIter<'_> {
        self.scan_from(from, to, true, true)
    }

    fn scan_with_tombstones(&self, from: &[u8], to: Option<&[u8]>, down: bool) -> ChangeIter<'_> {
        let start: Start = |open, from, to, down| open.tables().scan(from, to, down);
        Box::new(self.scan_by(start, from, to, down).map(|row| row.map_err(|error| self.counted(error))))
    }

    fn refresh(&self) {
        self.open.read_recursive().iter().for_each(Open::follow_compaction);
    }

    fn look(&self, from: &[u8], to: Option<&[u8]>, down: bool) -> RowIter<'_> {
        self.scan_from(from, to, down, false)
    }

    fn rebuild(&self, rows: RowIter<'_>) -> Result<(), Error> {
        self.rebuild_now(rows)?;
        self.copy_notes();
        Ok(())
    }

    fn commit(&self, rows: &mut dyn Iterator<Item = &RowChange>) -> Result<(), Error> {
        let mut rows = rows.fuse();
        self.commit_with(&mut |sink| rows.try_for_each(|(key, value)| sink(key, value.as_deref())))
    }

    fn commit_with(&self, produce: &mut dyn FnMut(&mut Sink<'_>) -> Result<(), Error>) -> Result<(), Error> {
        self.repair()?;
        let outcome = self.commit_now(produce);
        if matches!(outcome, Err(Error::Full { .. } | Error::Passing { .. })) {
            self.unwell.store(true, Ordering::Relaxed);
        }
        if outcome.is_ok() {
            self.copy_notes();
        }
        outcome
    }

    fn approximate_bytes(&self) -> u64 {
        self.open.read_recursive().as_ref().map_or(0, |open| open.tables().bytes())
    }

    fn repair(&self) -> Result<(), Error> {
        if !self.is_unwell() {
            return Ok(());
        }
        let mut open = self.open.write();
        self.frozen.lock().drain(..).filter_map(|frozen| frozen.upgrade()).for_each(|frozen| frozen.let_go());
        // Closed first: the directory belongs to one database at a time.
        drop(open.take());
        *open = Some(Open::again(&self.dir, &self.options).map_err(failed("reopen the record store"))?);
        self.unwell.store(false, Ordering::Relaxed);
        Ok(())
    }

    fn reclaim(&self, spare_bytes: u64) -> Result<Option<u64>, Error> {
        self.repair()?;
        let outcome = self.reclaim_now(spare_bytes);
        if matches!(outcome, Err(Error::Full { .. } | Error::Passing { .. })) {
            self.unwell.store(true, Ordering::Relaxed);
        }
        outcome
    }

    fn purge(&self) -> Result<bool, Error> {
        self.repair()?;
        let outcome = self.purge_now();
        if matches!(outcome, Err(Error::Full { .. } | Error::Passing { .. })) {
            self.unwell.store(true, Ordering::Relaxed);
        }
        outcome.map_err(|error| self.counted(error))
    }

    fn is_purged(&self) -> Result<bool, Error> {
        self.is_purged_now()
    }

    fn freeze(&self) -> Result<Arc<dyn Frozen>, Error> {
        let open = self.now("freeze rows")?;
        let frozen = Arc::new(FrozenRows::of(open.as_ref().expect("now() has looked"), &self.corrupt_reads));
        let mut held = self.frozen.lock();
        held.retain(|other| other.strong_count() > 0);
        held.push(Arc::downgrade(&frozen));
        Ok(frozen)
    }

    fn corrupt_reads(&self) -> u64 {
        self.corrupt_reads.load(Ordering::Relaxed)
    }

    fn suspicions(&self) -> u64 {
        self.suspicions.load(Ordering::Relaxed)
    }

    fn aside(&self) -> Aside {
        self.aside_now()
    }

    fn drop_aside(&self) -> Result<(), Error> {
        self.drop_aside_now()
    }
}

impl Open {
    fn new(dir: &Path, options: &FjallOptions) -> Result<Open, fjall::Error> {
        let builder = Database::builder(dir)
            .cache_size(options.cache_bytes)
            .max_cached_files(Some(options.open_files_max))
            // One thread: with more, fjall's first keeps a core busy handing compactions to the others.
            .worker_threads(1);
        // The compaction thread inherits the low priority.
        let database = lc_env::run_in_background(|| builder.open())?;
        let partitions = options.cache_bytes < WHOLE_FILTERS_CACHE_BYTES_MIN;
        let keyspace = |number| of_number(&database, number, partitions);
        let mut numbers: Vec<u64> = database.list_keyspace_names().iter().filter_map(|name| number_of(name)).collect();
        numbers.sort_unstable();
        // A keyspace without rows was begun and never finished: its rows come all at once.
        let holds_rows = |number: &u64| Ok::<_, fjall::Error>(keyspace(*number)?.first_key_value().is_some());
        let mut current = FIRST_NUMBER;
        for number in numbers.iter().rev() {
            if holds_rows(number)? {
                current = *number;
                break;
            }
        }
        let rows = keyspace(current)?;
        for other in numbers.into_iter().filter(|number| *number != current) {
            database.delete_keyspace(keyspace(other)?)?;
        }
        let tables = RwLock::new(Arc::new(TableList::of(&rows)));
        let (refreshing, upkeep) = Default::default();
        Ok(Open { tables, refreshing, upkeep, rows, number: current, partitions, database })
    }

    fn tables(&self) -> Arc<TableList> {
        self.tables.read().clone()
    }

    /// Copies the engine's list of tables if it has changed.
    fn refresh(&self) {
        let _refreshing = self.refreshing.lock();
        // Dropped after the lock that readers take, because it may delete files.
        let old = self.tables();
        if !old.is_current(&self.rows) {
            let new = Arc::new(TableList::of(&self.rows));
            *self.tables.write() = new;
        }
    }

    /// Whether the engine's background work has stopped.
    fn is_poisoned(&self) -> bool {
        matches!(self.database.persist(PersistMode::Buffer), Err(fjall::Error::Poisoned))
    }

    fn keyspace(&self, number: u64) -> Result<Keyspace, fjall::Error> {
        of_number(&self.database, number, self.partitions)
    }

    /// Opens the database again. The one that was closed may still be letting go of its files, or the system may lack a resource, so this retries.
    fn again(dir: &Path, options: &FjallOptions) -> Result<Open, fjall::Error> {
        let mut tries = 0;
        loop {
            match Open::new(dir, options) {
                Err(error) if tries < REOPEN_TRIES_MAX && may_pass(&error) => {
                    tries += 1;
                    lc_env::pause(REOPEN_WAIT);
                }
                outcome => return outcome,
            }
        }
    }
}

fn may_pass(error: &fjall::Error) -> bool {
    match error {
        fjall::Error::Locked => true,
        fjall::Error::Io(source) | fjall::Error::Storage(LsmError::Io(source)) => lc_env::is_passing(source),
        _ => false,
    }
}

/// fjall keeps the options with which a keyspace was made, so `partitions` concerns only a new one.
fn of_number(database: &Database, number: u64, partitions: bool) -> Result<Keyspace, fjall::Error> {
    let name = if number == FIRST_NUMBER { FIRST_NAME.to_owned() } else { format!("{FIRST_NAME}-{number}") };
    database.keyspace(&name, || match partitions {
        true => KeyspaceCreateOptions::default()
            .filter_block_partitioning_policy(PartitioningPolicy::all(true))
            .index_block_partitioning_policy(PartitioningPolicy::all(true)),
        false => KeyspaceCreateOptions::default(),
    })
}

fn number_of(name: &str) -> Option<u64> {
    if name == FIRST_NAME { Some(FIRST_NUMBER) } else { name.strip_prefix(FIRST_NAME)?.strip_prefix('-')?.parse().ok() }
}

/// Writes all rows in one commit; the first that could not be read ends it.
fn write_all(keyspace: &Keyspace, rows: RowIter<'_>) -> Result<(), Error> {
    let mut ingestion = keyspace.start_ingestion().map_err(failed("start writing a new record store"))?;
    for row in rows {
        let (key, value) = row?;
        ingestion.write(key.as_ref(), value.as_ref()).map_err(failed("write a new record store"))?;
    }
    ingestion.finish().map_err(failed("commit a new record store"))
}

/// Yields the next row of a scan.
type Step = Box<dyn FnMut() -> Result<Option<RowChange>, Error>>;
/// Starts a scan from a key up to another, ascending or descending.
type Start = fn(&Open, &[u8], Option<&[u8]>, bool) -> Step;

/// A scan under way, and the guard that keeps the database open meanwhile.
struct Scan<'a> {
    step: Step,
    start: Start,
    /// The range that is still to be read, from its first key to the one behind its last.
    span: (Vec<u8>, Option<Vec<u8>>),
    /// The key that was returned last; empty before the first.
    last: Vec<u8>,
    down: bool,
    open: RwLockReadGuard<'a, Option<Open>>,
}

impl Scan<'_> {
    /// The next row; `again`: the last try failed, which ends the engine's own iterator.
    fn next(&mut self, again: bool) -> Result<Option<RowChange>, Error> {
        if again {
            match (self.last.is_empty(), self.down) {
                (false, false) => self.span.0 = key_after(&self.last).into(),
                (false, true) => self.span.1 = Some(self.last.clone()),
                (true, _) => {}
            }
            self.step = (self.start)(opened(&self.open), &self.span.0, self.span.1.as_deref(), self.down);
        }
        Ok((self.step)()?.inspect(|(key, _)| key.as_ref().clone_into(&mut self.last)))
    }
}

/// Repeats a read for a while as long as the system lacks a resource, because an error would be taken for a broken store. `read` is told whether it is
/// tried again.
fn patiently<T>(mut read: impl FnMut(bool) -> Result<T, Error>) -> Result<T, Error> {
    let mut outcome = read(false);
    for _ in 0..PASSING_TRIES_MAX {
        if !matches!(outcome, Err(Error::Passing { .. })) {
            break;
        }
        lc_env::pause(PASSING_WAIT);
        outcome = read(true);
    }
    outcome
}

fn visible_rows(Open { rows, .. }: &Open, from: &[u8], to: Option<&[u8]>, down: bool) -> Step {
    let mut rows = match to {
        Some(to) => rows.range(from..to),
        None => rows.range(from..),
    };
    Box::new(move || {
        let guard = if down { rows.next_back() } else { rows.next() };
        Ok(guard.map(row).transpose()?.map(|(key, value)| (key, Some(value))))
    })
}

fn opened(open: &Option<Open>) -> &Open {
    open.as_ref().expect("now() has looked")
}

fn rows_of(open: &Option<Open>) -> &Keyspace {
    &opened(open).rows
}

/// Compaction may fall behind commits; beyond some tables every read would pay for it, so the next commit waits.
fn wait_for_compaction(open: &Open) {
    for _ in 0..COMPACTION_WAITS_MAX {
        // Compaction that met corruption stops for good, until the store is rebuilt.
        if open.rows.l0_table_count() < UNCOMPACTED_TABLES_MAX || open.is_poisoned() {
            return;
        }
        lc_env::pause(COMPACTION_WAIT);
    }
}

/// A row as slices of its block: a caller that keeps it for long copies it.
fn row(guard: Guard) -> Result<Row, Error> {
    let (key, value) = guard.into_inner().map_err(unread("scan rows"))?;
    Ok((key.into(), value.into()))
}

fn failed(doing: &'static str) -> impl Fn(fjall::Error) -> Error {
    move |error| match &error {
        fjall::Error::Io(source) | fjall::Error::Storage(LsmError::Io(source)) if is_full(source) => {
            Error::Full { doing }
        }
        fjall::Error::Io(source) | fjall::Error::Storage(LsmError::Io(source)) if lc_env::is_passing(source) => {
            Error::Passing { doing, why: source.to_string() }
        }
        fjall::Error::Storage(
            LsmError::ChecksumMismatch { .. }
            | LsmError::Decompress(_)
            | LsmError::InvalidTag(_)
            | LsmError::InvalidTrailer
            | LsmError::InvalidHeader(_),
        ) => Error::Corrupt { doing, why: error.to_string() },
        _ => Error::Engine { doing, why: error.to_string() },
    }
}

/// As [`failed`], for a read: an unreadable block or a truncated file also counts as corruption.
fn unread(doing: &'static str) -> impl Fn(fjall::Error) -> Error {
    move |error| match &error {
        fjall::Error::Io(source) | fjall::Error::Storage(LsmError::Io(source)) if is_unreadable(source) => {
            Error::Corrupt { doing, why: error.to_string() }
        }
        _ => failed(doing)(error),
    }
}

fn is_unreadable(source: &io::Error) -> bool {
    let of_medium = source.raw_os_error() == Some(EIO);
    of_medium || matches!(source.kind(), io::ErrorKind::UnexpectedEof | io::ErrorKind::InvalidData)
}

fn is_full(source: &io::Error) -> bool {
    matches!(source.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded)
}

/// Linux's error for a block that the medium does not give back.
const EIO: i32 = 5;
/// The keyspace of a store that was never rebuilt.
const FIRST_NAME: &str = "rows";
const FIRST_NUMBER: u64 = 1;
/// The filter of a table with short rows, such as those of a long list, takes megabytes. The shards of a smaller cache do not admit so large a block, and every
/// lookup would read it again. Partitioned filters cost pipelined writes of new keys a tenth of their rate, so larger caches do without them.
const WHOLE_FILTERS_CACHE_BYTES_MIN: u64 = 128 << 20;
/// fjall compacts from four on; each more costs an absent row one filter lookup.
const UNCOMPACTED_TABLES_MAX: usize = 16;
const COMPACTION_WAIT: Duration = Duration::from_millis(5);
/// Ten seconds; then correctness goes before speed, and the commit goes ahead.
const COMPACTION_WAITS_MAX: u32 = 2000;
/// A minute.
const PASSING_TRIES_MAX: u32 = 6000;
const PASSING_WAIT: Duration = Duration::from_millis(10);
/// Five seconds.
const REOPEN_TRIES_MAX: u32 = 500;
const REOPEN_WAIT: Duration = Duration::from_millis(10);

#[cfg(test)]
mod tests {
    use std::sync::atomic::Ordering;

    use bytes::Bytes;

    use super::{FjallOptions, FjallStore};
    use crate::{Error, Gap, RowChange, Store, survey};

    fn row(number: u32) -> RowChange {
        (Bytes::copy_from_slice(&number.to_be_bytes()), Some(Bytes::from(vec![number as u8; 200])))
    }

    fn some(numbers: std::ops::Range<u32>, row: fn(u32) -> RowChange) -> Vec<RowChange> {
        numbers.map(row).collect()
    }

    fn open(dir: &tempfile::TempDir) -> FjallStore {
        FjallStore::open(dir.path(), &FjallOptions { cache_bytes: 1 << 20, open_files_max: 16 }).unwrap()
    }

    #[test]
    fn a_lookup_reads_little_though_a_tables_filter_is_larger_than_the_cache() {
        let read_bytes = || {
            let counts = std::fs::read_to_string("/proc/thread-self/io").unwrap();
            counts.lines().find_map(|line| line.strip_prefix("rchar: ")?.parse::<u64>().ok()).unwrap()
        };
        let dir = tempfile::tempdir().unwrap();
        let store = FjallStore::open(dir.path(), &FjallOptions { cache_bytes: 64 << 10, open_files_max: 16 }).unwrap();
        let even = |number: u32| (Bytes::copy_from_slice(&(number * 2).to_be_bytes()), Some(Bytes::new()));
        store.commit(&mut some(0..200_000, even).iter()).unwrap();
        let before = read_bytes();
        for number in (0..100u32).map(|number| number * 3999) {
            assert_eq!(store.get(&number.to_be_bytes()).unwrap().is_some(), number % 2 == 0);
        }
        let each = (read_bytes() - before) / 100;
        assert!(each < 32 << 10, "{each} bytes for each lookup");
    }

    #[test]
    fn rows_are_read_while_the_engine_holds_its_list_of_tables_and_after_a_compaction() {
        use fjall::AbstractTree;
        let dir = tempfile::tempdir().unwrap();
        let store = std::sync::Arc::new(open(&dir));
        store.commit(&mut some(0..100, row).iter()).unwrap();
        store.commit(&mut [(row(7).0, None), (row(8).0, row(9).1)].iter()).unwrap();
        let rows = store.open.read().as_ref().unwrap().rows.clone();
        for _ in 0..2 {
            // A commit or a compaction holds this lock while it syncs the manifest.
            let lock = rows.tree.get_version_history_lock();
            let (reader, (sender, read)) = (store.clone(), std::sync::mpsc::sync_channel(1));
            lc_env::spawn_thread("reader", move || {
                let values = [6, 7, 8, 100].map(|number| reader.get(&row(number).0).unwrap());
                let scanned = reader.scan_with_tombstones(b"", None, false).filter_map(|row| row.unwrap().1).count();
                sender.send((values, scanned)).is_ok()
            });
            let read = read.recv_timeout(std::time::Duration::from_secs(60));
            drop(lock);
            assert_eq!(read, Ok(([row(6).1, None, row(9).1, None], 99)));
            rows.major_compact().unwrap();
            store.refresh();
        }
        assert!(store.open.read().as_ref().unwrap().tables().is_current(&rows));
    }

    #[test]
    fn after_a_full_disk_the_database_is_opened_again_while_others_read() {
        let dir = tempfile::tempdir().unwrap();
        let store = open(&dir);
        store.commit(&mut some(0..2000, row).iter()).unwrap();
        let orphan = dir.path().join("keyspaces/1/tables/999999");
        std::thread::scope(|scope| {
            scope.spawn(|| {
                for round in 0..200 {
                    assert_eq!(store.scan(b"", None).count(), 2000, "round {round}");
                    assert_eq!(store.get(&7u32.to_be_bytes()).unwrap(), row(7).1);
                }
            });
            for _ in 0..5 {
                // A file like the one that a commit leaves behind on a full disk.
                std::fs::write(&orphan, b"half a table").unwrap();
                store.unwell.store(true, Ordering::Relaxed);
                store.repair().unwrap();
                assert!(!orphan.exists() && !store.is_unwell());
            }
        });
        store.commit(&mut some(2000..2100, row).iter()).unwrap();
        assert_eq!(store.scan(b"", None).count(), 2100);
    }

    #[test]
    fn a_row_whose_bytes_was_corrupted_is_corrupt_and_counted_and_others_are_read() {
        let dir = tempfile::tempdir().unwrap();
        open(&dir).commit(&mut some(0..2000, row).iter()).unwrap();
        let tables = std::fs::read_dir(dir.path().join("keyspaces/1/tables")).unwrap();
        let table = tables.map(|entry| entry.unwrap().path()).next().expect("a commit makes a table");
        let mut bytes = std::fs::read(&table).unwrap();
        bytes[300] ^= 0x20;
        std::fs::write(&table, bytes).unwrap();
        let store = open(&dir);
        let refused = store.get(&0u32.to_be_bytes()).unwrap_err();
        assert!(matches!(refused, Error::Corrupt { .. }), "{refused}");
        assert_eq!((store.corrupt_reads(), store.get(&1999u32.to_be_bytes()).unwrap()), (1, row(1999).1));
        assert!(store.scan(b"", None).any(|row| matches!(row, Err(Error::Corrupt { .. }))));
    }

    fn corrupt(dir: &tempfile::TempDir, places: impl Fn(usize) -> Vec<usize>) {
        let tables = std::fs::read_dir(dir.path().join("keyspaces/1/tables")).unwrap();
        let table = tables.map(|entry| entry.unwrap().path()).next().expect("a commit makes a table");
        let mut bytes = std::fs::read(&table).unwrap();
        places(bytes.len()).into_iter().for_each(|place| bytes[place] ^= 0x20);
        std::fs::write(&table, bytes).unwrap();
    }

    /// Rebuilds the store from the rows that can be read.
    fn rebuild(store: &FjallStore, gaps: &[Gap]) {
        let rows = Gap::between(gaps)
            .into_iter()
            .flat_map(|(from, to)| store.look(&from, to.as_deref(), false).collect::<Vec<_>>());
        store.rebuild(Box::new(rows)).unwrap();
    }

    /// Rows that differ in all their bytes, so that they are not one block when packed.
    fn random_row(number: u32) -> RowChange {
        let value =
            (0..200).map(|at: u32| ((number * 200 + at).wrapping_mul(2_654_435_761) >> 13) as u8).collect::<Vec<u8>>();
        (Bytes::copy_from_slice(&number.to_be_bytes()), Some(Bytes::from(value)))
    }

    fn numbers(store: &FjallStore) -> Vec<u32> {
        let number = |row: Result<crate::Row, Error>| u32::from_be_bytes(row.unwrap().0.as_ref().try_into().unwrap());
        store.scan(b"", None).map(number).collect()
    }

    #[test]
    fn a_store_is_rebuilt_from_what_can_be_read_and_scans_commits_and_opening_it_work_again() {
        let dir = tempfile::tempdir().unwrap();
        open(&dir).commit(&mut some(0..20_000, random_row).iter()).unwrap();
        corrupt(&dir, |bytes| vec![300, bytes / 3, bytes / 2]);
        let store = open(&dir);
        let gaps = survey(&store).unwrap();
        assert_eq!((gaps.len(), store.corrupt_reads()), (3, 0), "{gaps:?}");
        let frozen = store.freeze().unwrap();
        rebuild(&store, &gaps);
        assert!(frozen.get(&7u32.to_be_bytes()).is_err(), "what was frozen is let go of");
        let kept = numbers(&store);
        let lost = (0..20_000u32).filter(|number| kept.binary_search(number).is_err());
        let lost: Vec<u32> = lost.collect();
        assert!(!lost.is_empty() && lost.len() < 200, "{} rows of three blocks are gone", lost.len());
        assert!(lost.iter().all(|number| {
            gaps.iter().any(|gap| gap.touches(&number.to_be_bytes(), Some(&(number + 1).to_be_bytes())))
        }));
        store.commit(&mut lost.iter().map(|number| random_row(*number)).collect::<Vec<_>>().iter()).unwrap();
        drop(store);
        let store = open(&dir);
        assert_eq!(numbers(&store), (0..20_000).collect::<Vec<_>>());
        assert_eq!(store.get(&lost[0].to_be_bytes()).unwrap(), random_row(lost[0]).1);
        (store.open.read().as_ref().unwrap()).rows.major_compact().expect("nothing corrupt is left to compact");
        let others = std::fs::read_dir(dir.path().join("keyspaces")).unwrap().count();
        assert!(others <= 2, "the old rows are gone but for the engine's own keyspace: {others}");
    }

    #[test]
    fn a_rebuild_that_a_crash_cut_short_never_was_and_one_that_was_finished_counts() {
        let dir = tempfile::tempdir().unwrap();
        let store = open(&dir);
        store.commit(&mut some(0..10, row).iter()).unwrap();
        // The new keyspace was made, and nothing was written to it.
        store.open.read().as_ref().unwrap().keyspace(2).unwrap();
        drop(store);
        let store = open(&dir);
        assert_eq!(numbers(&store), (0..10).collect::<Vec<_>>());
        // The new keyspace was written, and the old one is still there.
        let next = store.open.read().as_ref().unwrap().keyspace(2).unwrap();
        super::write_all(&next, Box::new((3..6).map(|number| Ok((row(number).0, row(number).1.unwrap()))))).unwrap();
        drop((next, store));
        let store = open(&dir);
        assert_eq!(numbers(&store), [3, 4, 5]);
        store.commit(&mut [row(7)].iter()).unwrap();
        drop(store);
        assert_eq!(numbers(&open(&dir)), [3, 4, 5, 7]);
    }

    #[test]
    fn a_rebuild_that_fails_leaves_the_rows_as_they_were() {
        let dir = tempfile::tempdir().unwrap();
        let store = open(&dir);
        store.commit(&mut some(0..10, row).iter()).unwrap();
        let rows =
            [Ok((row(1).0, row(1).1.unwrap())), Err(Error::Corrupt { doing: "scan rows", why: "told to".to_owned() })];
        assert!(matches!(store.rebuild(Box::new(rows.into_iter())), Err(Error::Corrupt { .. })));
        assert_eq!(numbers(&store), (0..10).collect::<Vec<_>>());
        store.commit(&mut [row(10)].iter()).unwrap();
        rebuild(&store, &[]);
        assert_eq!(numbers(&store), (0..11).collect::<Vec<_>>());
    }

    #[test]
    fn compaction_that_meets_corruption_is_suspicious_and_commits_go_on() {
        let dir = tempfile::tempdir().unwrap();
        open(&dir).commit(&mut some(0..20_000, random_row).iter()).unwrap();
        corrupt(&dir, |bytes| vec![bytes / 2]);
        let store = open(&dir);
        for round in 1..40 {
            let some = (0..20_000).step_by(50).map(|number| random_row(number + round));
            store.commit(&mut some.collect::<Vec<_>>().iter()).unwrap();
        }
        assert!(store.suspicions() > 0, "compaction has read the corrupt block");
        assert_eq!(survey(&store).unwrap().len(), 1);
    }
}
