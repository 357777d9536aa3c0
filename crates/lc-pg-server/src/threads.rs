//! The threads of sessions: their limits, and their panics.

use std::cell::Cell;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::atomic::Ordering::{Relaxed, SeqCst};
use std::sync::atomic::{AtomicU64, AtomicUsize};

use crate::{Settings, SqlServer};

/// Threads beyond the limit of sessions. They refuse clients, and serve cancel requests.
const SPARE_THREADS: usize = 64;

thread_local! {
    static IS_CONTAINED: Cell<bool> = const { Cell::new(false) };
}

/// For whom a thread works.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Origin {
    Client,
    Peer,
    /// Participants and maintenance. They have their own limit, because the other sessions wait for them.
    Node,
}

impl Origin {
    /// A primary serves the clients of all other nodes.
    pub fn sessions_max(self, settings: &Settings) -> usize {
        match self {
            Origin::Client => settings.connections_max,
            Origin::Peer => 4 * settings.connections_max,
            Origin::Node => 4 * settings.connections_max + lc_catalogue::limits::DATABASES_MAX,
        }
    }
}

impl Settings {
    /// The sockets that the listener's clients can occupy.
    pub fn sockets_max(&self) -> usize {
        self.listen.map_or(0, |_| threads_max(self.connections_max))
    }
}

fn threads_max(sessions_max: usize) -> usize {
    sessions_max + sessions_max.clamp(8, SPARE_THREADS)
}

#[derive(Default)]
pub(crate) struct Threads {
    /// By [`Origin`].
    running: [AtomicUsize; 3],
    pub panics: AtomicU64,
}

impl Threads {
    pub fn are_running(&self) -> bool {
        self.running.iter().any(|count| count.load(SeqCst) > 0)
    }
}

/// Whether a panic of this thread, at this moment, needs to end only its session.
pub fn is_panic_contained() -> bool {
    IS_CONTAINED.get()
}

/// Runs code that can change the node's rows. A panic in it stops the node, as on any other thread.
pub(crate) fn uncontained<T>(run: impl FnOnce() -> T) -> T {
    let before = IS_CONTAINED.replace(false);
    let result = run();
    IS_CONTAINED.set(before);
    result
}

/// Returns false, and drops `run`, if there are too many threads.
pub(crate) fn spawn(
    server: &Arc<SqlServer>,
    origin: Origin,
    run: impl FnOnce(&Arc<SqlServer>) + Send + 'static,
) -> bool {
    let (running, own) = (&server.threads.running[origin as usize], server.clone());
    let thread = move || {
        let _runtime = own.runtime.enter();
        IS_CONTAINED.set(true);
        if catch_unwind(AssertUnwindSafe(|| run(&own))).is_err() {
            own.threads.panics.fetch_add(1, Relaxed);
        }
        own.threads.running[origin as usize].fetch_sub(1, SeqCst);
    };
    let is_started = running.fetch_add(1, SeqCst) < threads_max(origin.sessions_max(&server.settings))
        && !server.is_stopping()
        && lc_env::spawn_thread_with_stack("sql", lc_sql::STACK_BYTES, thread).is_ok();
    if !is_started {
        running.fetch_sub(1, SeqCst);
    }
    is_started
}
