//! The part of a session that other threads see: its activity, and requests to cancel or end it.

use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::sync::{Arc, Weak};
use std::time::Duration;

use lc_sql_txn::Waiter;
use lc_sql_types::{Result, bail};
use parking_lot::Mutex;

use super::{Activity, Database, Thread};

const CLIENT_CHECK_MICROS: u64 = 100_000;

/// A session, as PostgreSQL's functions and cancel requests name it.
pub struct Process {
    /// The result of `pg_backend_pid()`.
    pub pid: u32,
    /// What a cancel request must present.
    pub secret: u32,
    pub(crate) activity: Mutex<Activity>,
    pub(crate) locks: Weak<Database>,
    thread: Arc<dyn Thread>,
    is_cancelled: AtomicBool,
    is_terminated: AtomicBool,
    deadline_micros: AtomicU64,
    client_check_micros: AtomicU64,
}

impl Process {
    pub(crate) fn new(activity: Activity, database: &Arc<Database>, secret: u32, thread: Arc<dyn Thread>) -> Process {
        Process {
            pid: activity.pid,
            secret,
            activity: Mutex::new(activity),
            locks: Arc::downgrade(database),
            thread,
            is_cancelled: AtomicBool::new(false),
            is_terminated: AtomicBool::new(false),
            deadline_micros: AtomicU64::new(u64::MAX),
            client_check_micros: AtomicU64::new(0),
        }
    }

    /// The database to which the session is connected.
    pub fn database(&self) -> String {
        self.activity.lock().database.clone()
    }

    /// Fails the running statement, if there is one.
    pub fn cancel(&self) {
        self.is_cancelled.store(true, Relaxed);
        self.thread.unpark();
    }

    /// Rolls the transaction back, and closes the connection.
    pub fn terminate(&self) {
        self.is_terminated.store(true, Relaxed);
        self.thread.unpark();
    }

    /// Whether a cancel request has arrived since the client's request began.
    pub fn is_cancelled(&self) -> bool {
        self.is_cancelled.load(Relaxed)
    }

    /// Whether the connection must be closed.
    pub fn is_terminated(&self) -> bool {
        self.is_terminated.load(Relaxed)
    }

    /// Ignores the cancel requests that arrived while the session was idle.
    pub(crate) fn begin_request(&self) {
        self.is_cancelled.store(false, Relaxed);
        self.set_timeout(None);
    }

    pub(crate) fn set_timeout(&self, timeout: Option<Duration>) {
        self.deadline_micros.store(timeout.map_or(u64::MAX, |it| (self.now() + it).as_micros() as u64), Relaxed);
    }
}

impl Waiter for Process {
    fn now(&self) -> Duration {
        self.thread.now()
    }

    fn park(&self, limit: Duration) {
        self.thread.park(limit);
    }

    fn unpark(&self) {
        self.thread.unpark();
    }

    fn check_interrupt(&self) -> Result<()> {
        let now = self.now().as_micros() as u64;
        if now >= self.client_check_micros.load(Relaxed) {
            self.client_check_micros.store(now + CLIENT_CHECK_MICROS, Relaxed);
            self.is_terminated.fetch_or(self.thread.is_client_gone(), Relaxed);
        }
        if self.is_terminated() {
            bail!(ADMIN_SHUTDOWN, "terminating connection due to administrator command");
        } else if self.is_cancelled() {
            bail!(QUERY_CANCELED, "canceling statement due to user request");
        } else if now >= self.deadline_micros.load(Relaxed) {
            bail!(QUERY_CANCELED, "canceling statement due to statement timeout");
        }
        Ok(())
    }
}
