//! Reads that must not wait for the network.
//!
//! A read of a [`RemoteStore`](crate::RemoteStore) normally waits for rows that are not in memory. Within
//! [`without_waiting`] it fails with [`Error::Cold`](crate::Error::Cold) instead, and the rows are fetched in the
//! background. The mode belongs to the thread, because readers share a table. The caller also gets the fetches, so it
//! learns of a cold read even if the code in between has ignored the error.

use std::cell::{Cell, RefCell};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use parking_lot::{Condvar, Mutex};

/// How this thread reads rows that are not in memory.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Mode {
    Waiting,
    Fetching,
    /// Like `Fetching`, but no fetch starts while many are running.
    Prefetching,
}

thread_local! {
    static MODE: Cell<Mode> = const { Cell::new(Mode::Waiting) };
    static SCANNED_BYTES: Cell<usize> = const { Cell::new(0) };
    static FETCHES: RefCell<Vec<RowFetch>> = const { RefCell::new(Vec::new()) };
}

/// Runs reads that must not wait for the network. If any fetch is returned, a read has failed: discard the result, and
/// run again once the fetches have finished.
pub fn without_waiting<T>(run: impl FnOnce() -> T) -> (T, Vec<RowFetch>) {
    in_mode(Mode::Fetching, run)
}

/// Like [`without_waiting`] if `is_remote`. Otherwise it only calls `run`.
#[inline]
pub fn without_waiting_if<T>(is_remote: bool, run: impl FnOnce() -> T) -> (T, Vec<RowFetch>) {
    if is_remote { without_waiting(run) } else { (run(), Vec::new()) }
}

/// Like [`without_waiting`], for rows that no command is waiting for yet.
pub fn prefetching(run: impl FnOnce()) -> Vec<RowFetch> {
    in_mode(Mode::Prefetching, run).1
}

fn in_mode<T>(mode: Mode, run: impl FnOnce() -> T) -> (T, Vec<RowFetch>) {
    let outer = (MODE.replace(mode), SCANNED_BYTES.replace(0), FETCHES.take());
    let result = run();
    MODE.set(outer.0);
    SCANNED_BYTES.set(outer.1);
    (result, FETCHES.replace(outer.2))
}

/// The current mode. A run that has scanned more than `scanned_bytes_max` waits: its rows may never fit into the cache
/// together, so it would be repeated for ever.
pub(crate) fn mode(scanned_bytes_max: usize) -> Mode {
    if SCANNED_BYTES.get() > scanned_bytes_max { Mode::Waiting } else { MODE.get() }
}

pub(crate) fn count_scanned(bytes: usize) {
    SCANNED_BYTES.set(SCANNED_BYTES.get().saturating_add(bytes));
}

pub(crate) fn report(fetch: RowFetch) {
    FETCHES.with_borrow_mut(|fetches| {
        if fetches.len() < REPORTED_MAX {
            fetches.push(fetch);
        }
    });
}

/// A fetch of rows. The future resolves when it has succeeded or failed. Dropping it does not stop the fetch.
#[derive(Clone, Default)]
pub struct RowFetch(Arc<(Mutex<State>, Condvar)>);

#[derive(Default)]
struct State {
    is_finished: bool,
    wakers: Vec<Waker>,
}

impl RowFetch {
    /// Blocks until the fetch has finished.
    pub fn wait(&self) {
        self.0.1.wait_while(&mut self.0.0.lock(), |state| !state.is_finished);
    }

    /// Like [`RowFetch::wait`], with a timeout.
    pub fn wait_for(&self, timeout: std::time::Duration) {
        self.0.1.wait_while_for(&mut self.0.0.lock(), |state| !state.is_finished, timeout);
    }

    pub(crate) fn finish(&self) {
        let state = std::mem::replace(&mut *self.0.0.lock(), State { is_finished: true, wakers: Vec::new() });
        self.0.1.notify_all();
        state.wakers.into_iter().for_each(Waker::wake);
    }
}

impl Future for RowFetch {
    type Output = ();

    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        let mut state = self.0.0.lock();
        if state.is_finished {
            return Poll::Ready(());
        }
        // During an outage the wakers of tasks that have given up would pile up. The others register again.
        if state.wakers.len() >= WAKERS_MAX {
            state.wakers.drain(..).for_each(Waker::wake);
        }
        if !state.wakers.iter().any(|waker| waker.will_wake(context.waker())) {
            state.wakers.push(context.waker().clone());
        }
        Poll::Pending
    }
}

const REPORTED_MAX: usize = 1024;
/// More than a node has clients.
const WAKERS_MAX: usize = 1 << 17;
