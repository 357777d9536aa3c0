//! A store whose rows are across a network, with a cache of the key ranges that were fetched.
//!
//! Point reads and [`Store::scan_with_tombstones`], which are all the reads of a [`RowTable`](crate::RowTable), use the
//! cache and obey [`without_waiting`](crate::without_waiting). They may see a part of a running commit, which the
//! table's layers hide. Other scans and frozen rows go straight to the backend.

mod delayed;
mod pages;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

use bytes::Bytes;
use parking_lot::Mutex;

use crate::fetch::{self, Mode, RowFetch};
use crate::store::{KeyCheck, is_span, key_after};
use crate::{ChangeIter, Error, Frozen, ROW_KEY_BYTES_MAX, Row, RowChange, RowIter, Store};
pub use delayed::DelayedBackend;
use pages::{Page, Pages, cost};

/// The engine beneath a [`RemoteStore`]. Its methods of [`Store`] may wait for the network.
pub trait RemoteBackend: Store {
    /// Like [`Store::get`], without any I/O. `None` if that is not possible.
    fn get_from_memory(&self, key: &[u8]) -> Option<Result<Option<Bytes>, Error>>;

    /// Carries out a load in the background. It keeps trying during an outage.
    fn start(&self, load: Load);

    /// A thread is about to block until a load has finished.
    fn hurry(&self) {}

    /// Why the rows cannot be reached at the moment; `None` while they can.
    fn outage(&self) -> Option<String> {
        None
    }

    /// The work or the obstacle of a running purge, in words.
    fn purge_delay(&self) -> Option<String> {
        None
    }
}

/// The counters and the state of a [`RemoteStore`].
#[derive(Clone, Default, Debug)]
pub struct RemoteStats {
    /// Fetches that have finished.
    pub fetches: u64,
    /// Fetches that have not.
    pub fetches_running: u64,
    /// Fetches for which a reader of the table has waited.
    pub blocking_fetches: u64,
    /// See [`RemoteBackend::outage`].
    pub outage: Option<String>,
    /// See [`RemoteBackend::purge_delay`].
    pub purge_delay: Option<String>,
}

/// See the module's documentation.
pub struct RemoteStore<B> {
    backend: B,
    shared: Arc<Shared>,
    scanned_bytes_max: usize,
}

struct Shared {
    state: Mutex<State>,
    fetches: AtomicU64,
    blocking_fetches: AtomicU64,
}

struct State {
    pages: Pages,
    running: BTreeMap<Start, RowFetch>,
    /// The errors of fetches, until a reader takes them.
    failed: BTreeMap<Start, Error>,
    /// The number of commits. A load that has overlapped the end of one may have outdated rows.
    commits: u64,
}

/// Where a load begins.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Start {
    /// Only this row.
    Row(Bytes),
    /// The rows from this key on, ascending.
    From(Bytes),
    /// The rows below this key, or all rows, descending.
    Below(Option<Bytes>),
}

/// A request to a backend for consecutive rows.
pub struct Load {
    shared: Arc<Shared>,
    start: Start,
    /// The other end of the reader's range. `None`: fill a whole page, because the reader is sequential.
    goal: Option<Bytes>,
    commits: u64,
    rows: Vec<Row>,
    bytes: usize,
    /// The first key that was not taken.
    next: Option<Bytes>,
    outcome: Result<(), Error>,
}

impl Load {
    /// The rows to pass to [`Load::push`].
    pub fn start(&self) -> &Start {
        &self.start
    }

    /// Takes the next row. Returns whether more are wanted.
    pub fn push(&mut self, key: &[u8], value: &[u8]) -> bool {
        let is_down = matches!(self.start, Start::Below(_));
        let is_past_goal = self.goal.as_ref().is_some_and(|goal| (key < goal.as_ref()) == is_down);
        if self.bytes >= if is_past_goal { PAGE_BYTES_MIN } else { PAGE_BYTES } {
            self.next = Some(Bytes::copy_from_slice(key));
            return false;
        }
        // Copied, because a slice would keep the backend's whole block in memory.
        let row = (Bytes::copy_from_slice(key), Bytes::copy_from_slice(value));
        self.bytes += cost(&row);
        self.rows.push(row);
        true
    }

    /// Ends the load, after the last row or after one that was not wanted.
    pub fn finish(mut self, outcome: Result<(), Error>) {
        self.outcome = outcome;
    }

    fn take_page(&mut self) -> Page {
        let (mut rows, next) = (std::mem::take(&mut self.rows), self.next.take());
        match self.start.clone() {
            Start::Row(key) => Page { end: Some(key_after(&key)), start: key, rows },
            Start::From(start) => Page { start, end: next, rows },
            Start::Below(end) => {
                rows.reverse();
                Page { start: next.map(|next| key_after(&next)).unwrap_or_default(), end, rows }
            }
        }
    }
}

/// Also ends the fetch of a load that the backend has dropped.
impl Drop for Load {
    fn drop(&mut self) {
        let page = self.take_page();
        let mut state = self.shared.state.lock();
        match &self.outcome {
            Ok(()) if state.commits == self.commits => state.pages.insert(page),
            // The readers fetch again.
            Ok(()) | Err(Error::Unreachable) => {}
            Err(error) => {
                if state.failed.len() >= RUNNING_MAX {
                    state.failed.clear();
                }
                state.failed.insert(self.start.clone(), error.clone());
            }
        }
        let fetch = state.running.remove(&self.start);
        drop(state);
        self.shared.fetches.fetch_add(1, Relaxed);
        fetch.iter().for_each(RowFetch::finish);
    }
}

impl<B: RemoteBackend> RemoteStore<B> {
    /// A store that caches up to `cache_bytes` of fetched ranges.
    pub fn new(backend: B, cache_bytes: usize) -> RemoteStore<B> {
        let pages = Pages::new(cache_bytes);
        let state = Mutex::new(State { pages, running: BTreeMap::new(), failed: BTreeMap::new(), commits: 0 });
        let shared = Arc::new(Shared { state, fetches: AtomicU64::new(0), blocking_fetches: AtomicU64::new(0) });
        RemoteStore { backend, shared, scanned_bytes_max: cache_bytes / 2 }
    }

    /// Starts or joins a fetch. `Ok`: it has finished, and the cache should be asked again.
    fn fetch(&self, start: Start, goal: Option<Bytes>) -> Result<(), Error> {
        let mode = fetch::mode(self.scanned_bytes_max);
        let running_max = match mode {
            Mode::Waiting => usize::MAX,
            Mode::Fetching => RUNNING_MAX,
            Mode::Prefetching => RUNNING_MAX / 4,
        };
        let mut state = self.shared.state.lock();
        if let Some(error) = state.failed.get(&start).cloned() {
            // A prefetch leaves the error to the reader that needs the rows.
            if mode != Mode::Prefetching {
                state.failed.remove(&start);
            }
            return Err(error);
        }
        let any = || state.running.values().next().filter(|_| state.running.len() >= running_max);
        let joined = state.running.get(&start).or_else(any).cloned();
        let (is_new, fetch, commits) = (joined.is_none(), joined.unwrap_or_default(), state.commits);
        if is_new {
            state.running.insert(start.clone(), fetch.clone());
        }
        drop(state);
        if is_new {
            let (shared, outcome) = (self.shared.clone(), Err(Error::Unreachable));
            self.backend.start(Load { shared, start, goal, commits, rows: Vec::new(), bytes: 0, next: None, outcome });
        }
        if mode != Mode::Waiting {
            fetch::report(fetch);
            return Err(Error::Cold);
        }
        self.shared.blocking_fetches.fetch_add(1, Relaxed);
        self.backend.hurry();
        fetch.wait();
        Ok(())
    }
}

impl<B: RemoteBackend> Store for RemoteStore<B> {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Error> {
        if key.is_empty() || key.len() > ROW_KEY_BYTES_MAX {
            return Ok(None);
        }
        loop {
            let cached = self.shared.state.lock().pages.containing(key).map(|page| page.get(key));
            if let Some(row) = cached.map(Ok).or_else(|| self.backend.get_from_memory(key)) {
                return row;
            }
            self.fetch(Start::Row(Bytes::copy_from_slice(key)), None)?;
        }
    }

    fn scan(&self, from: &[u8], to: Option<&[u8]>) -> RowIter<'_> {
        self.backend.scan(from, to)
    }

    fn scan_back(&self, from: &[u8], to: Option<&[u8]>) -> RowIter<'_> {
        self.backend.scan_back(from, to)
    }

    fn scan_with_tombstones(&self, from: &[u8], to: Option<&[u8]>, down: bool) -> ChangeIter<'_> {
        let rest = Some((Bytes::copy_from_slice(from), to.map(Bytes::copy_from_slice)));
        Box::new(Scan { store: self, rest, down, page: None })
    }

    fn commit(&self, rows: &mut dyn Iterator<Item = &RowChange>) -> Result<(), Error> {
        let (rows, mut keys): (Vec<&RowChange>, _) = (rows.collect(), KeyCheck::default());
        rows.iter().try_for_each(|(key, _)| keys.check(key))?;
        self.backend.commit(&mut rows.iter().copied())?;
        self.shared.state.lock().commits += 1;
        // In parts, so that readers get the lock in between.
        rows.chunks(UPDATED_AT_ONCE).for_each(|rows| self.shared.state.lock().pages.update(rows));
        Ok(())
    }

    fn approximate_bytes(&self) -> u64 {
        self.backend.approximate_bytes()
    }

    fn purge(&self) -> Result<bool, Error> {
        self.backend.purge()
    }

    fn is_purged(&self) -> Result<bool, Error> {
        self.backend.is_purged()
    }

    fn freeze(&self) -> Result<Arc<dyn Frozen>, Error> {
        self.backend.freeze()
    }

    fn remote_stats(&self) -> Option<RemoteStats> {
        Some(RemoteStats {
            fetches: self.shared.fetches.load(Relaxed),
            fetches_running: self.shared.state.lock().running.len() as u64,
            blocking_fetches: self.shared.blocking_fetches.load(Relaxed),
            outage: self.backend.outage(),
            purge_delay: self.backend.purge_delay(),
        })
    }
}

/// A scan from page to page.
struct Scan<'a, B> {
    store: &'a RemoteStore<B>,
    /// The part of the range beyond the current page; `None` once the scan has ended.
    rest: Option<(Bytes, Option<Bytes>)>,
    down: bool,
    /// The current page, and the indexes of its rows that are still to come.
    page: Option<(Arc<Page>, std::ops::Range<usize>)>,
}

impl<B: RemoteBackend> Scan<'_, B> {
    fn next_page(&mut self, from: Bytes, to: Option<Bytes>) -> Result<(), Error> {
        let page = loop {
            let mut state = self.store.shared.state.lock();
            let cached = if self.down { state.pages.below(to.as_deref()) } else { state.pages.containing(&from) };
            if let Some(page) = cached.cloned() {
                break page;
            }
            drop(state);
            let (start, goal) = if self.down {
                (Start::Below(to.clone()), Some(&from))
            } else {
                (Start::From(from.clone()), to.as_ref())
            };
            self.store.fetch(start, goal.filter(|_| self.page.is_none()).cloned())?;
        };
        let indexes = page.indexes(&from, to.as_deref());
        self.rest =
            if self.down { Some((from, Some(page.start.clone()))) } else { page.end.clone().map(|end| (end, to)) };
        self.page = Some((page, indexes));
        Ok(())
    }
}

impl<B: RemoteBackend> Iterator for Scan<'_, B> {
    type Item = Result<RowChange, Error>;

    fn next(&mut self) -> Option<Self::Item> {
        loop {
            if let Some((page, indexes)) = &mut self.page
                && let Some(index) = if self.down { indexes.next_back() } else { indexes.next() }
            {
                fetch::count_scanned(cost(&page.rows[index]));
                let (key, value) = page.rows[index].clone();
                return Some(Ok((key, Some(value))));
            }
            let (from, to) = self.rest.take().filter(|(from, to)| is_span(from, to.as_deref()))?;
            if let Err(error) = self.next_page(from, to) {
                return Some(Err(error));
            }
        }
    }
}

const PAGE_BYTES: usize = 256 << 10;
/// A load reads beyond a short range. A scan of the next range then continues this page, and so counts as sequential.
const PAGE_BYTES_MIN: usize = 4 << 10;
/// A further reader waits for one of the running fetches.
const RUNNING_MAX: usize = 4096;
const UPDATED_AT_ONCE: usize = 512;
