//! The sessions and locks of all nodes, for `pg_stat_activity`, `pg_locks` and the functions that signal a session.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::rc::Rc;
use std::time::Duration;

use lc_sql_txn::{LockInfo, LockName, Partition, WaitInfo};
use serde::{Deserialize, Serialize};

use super::{Engine, State};

/// A loop that polls for a session or a lock sees a change this much later.
const OVERVIEW_AGE_MAX: Duration = Duration::from_millis(100);

/// A row of `pg_stat_activity`. Times are counted from 1970.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[allow(missing_docs, reason = "named like the view's columns")]
pub struct Activity {
    pub pid: u32,
    pub database: String,
    pub user: String,
    pub application_name: String,
    pub client: Option<SocketAddr>,
    pub state: std::borrow::Cow<'static, str>,
    pub query: String,
    pub backend_micros: i64,
    pub transaction_micros: Option<i64>,
    pub query_micros: i64,
    /// Set while the statement builds an index.
    #[serde(default)]
    pub(crate) progress: Option<IndexProgress>,
    /// Set during a `COPY`.
    #[serde(default)]
    pub(crate) copy: Option<CopyProgress>,
    /// The restricted placements that include the client's region.
    #[serde(skip)]
    pub(crate) placements: Vec<Vec<String>>,
    #[serde(skip)]
    pub(crate) is_hidden: bool,
}

/// A row of `pg_stat_progress_create_index`.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct IndexProgress {
    pub table: u32,
    pub index: u32,
    pub is_online: bool,
    /// In PostgreSQL's words.
    pub phase: std::borrow::Cow<'static, str>,
    pub rows_total: u64,
    pub rows_done: u64,
}

/// A row of `pg_stat_progress_copy`.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(crate) struct CopyProgress {
    /// 0 for a query.
    pub table: u32,
    pub is_from_client: bool,
    pub bytes: u64,
    pub rows: u64,
}

impl IndexProgress {
    pub fn new(
        table: &crate::schema::Table,
        index: &crate::schema::Index,
        phase: &'static str,
        rows_total: u64,
    ) -> Self {
        let (is_online, phase) = (!index.is_ready(), phase.into());
        IndexProgress { table: table.oid, index: index.oid, is_online, phase, rows_total, rows_done: 0 }
    }
}

impl Activity {
    /// How far the running index build or `COPY` is.
    pub fn progress_text(&self) -> Option<String> {
        let of_index = |it: &IndexProgress| match (100 * it.rows_done).checked_div(it.rows_total) {
            Some(percent) => format!("{}, {} %", it.phase, percent.min(100)),
            None => it.phase.to_string(),
        };
        let text = self.progress.as_ref().map(of_index).or(self.copy.map(|it| format!("{} rows copied", it.rows)));
        text.filter(|_| self.state == "active")
    }
}

impl State {
    pub(crate) fn show_progress(&self, progress: &IndexProgress) {
        self.process.activity.lock().progress = Some(progress.clone());
    }
}

/// What is locked, without the value of a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Locked {
    /// By its oid.
    Relation(u32),
    /// A key of the map with this id.
    Tuple(u64),
    /// The key, and whether it was given as two numbers.
    Advisory(i64, bool),
}

/// A row of `pg_locks`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct LockRow {
    /// The database's oid.
    pub database: u32,
    /// What is locked.
    pub locked: Locked,
    /// Such as `RowExclusiveLock`.
    pub mode: String,
    /// The session.
    pub pid: u32,
    /// Unless the lock is granted, the start of the wait in Unix ms, and the sessions in its way.
    pub wait: Option<(u64, BTreeSet<u32>)>,
}

/// The sessions and locks of one node, or of several.
#[derive(Default, Serialize, Deserialize)]
pub struct Overview {
    /// By their numbers.
    pub sessions: BTreeMap<u32, Activity>,
    /// As in PostgreSQL, the lock of a row appears only while a session waits for it.
    pub locks: BTreeSet<LockRow>,
}

/// Who looks at sessions, or signals them.
#[derive(Clone, Serialize, Deserialize)]
pub struct Viewer {
    /// `None` for a superuser.
    pub user: Option<String>,
    /// The regions that the answer passes. A statement is shown only inside its placements.
    pub regions: Vec<String>,
}

/// The outcome of a signal. Of several nodes' outcomes, the greatest counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Signalled {
    /// No session has the number.
    Missing,
    /// The session was cancelled or ended.
    Done,
    /// It is another user's.
    Refused,
}

impl Viewer {
    fn owns(&self, session: &Activity) -> bool {
        self.user.as_ref().is_none_or(|user| *user == session.user)
    }
}

impl Overview {
    /// Adds the answer of another node.
    pub fn merge(&mut self, other: Overview) {
        other.sessions.into_values().for_each(|session| self.add(session));
        self.locks.extend(other.locks);
    }

    /// A forwarded session has a copy on each node that it has used. The copy that has run a statement last counts.
    fn add(&mut self, mut session: Activity) {
        let rank = |it: &Activity| (it.state == "active", it.transaction_micros.is_some(), it.query_micros);
        if let Some(other) = self.sessions.remove(&session.pid) {
            let backend_micros = other.backend_micros.min(session.backend_micros);
            session = Activity { backend_micros, ..std::cmp::max_by_key(other, session, rank) };
        }
        self.sessions.insert(session.pid, session);
    }

    /// The lock for which a session waits.
    pub fn awaited_by(&self, pid: u32) -> Option<&LockRow> {
        self.locks.iter().find(|lock| lock.pid == pid && lock.wait.is_some())
    }
}

fn lock_row(database: u32, lock: LockInfo, waits: &[WaitInfo]) -> Option<LockRow> {
    let locked = match lock.name {
        LockName::Object(oid) => Locked::Relation(oid),
        LockName::Key(..) if lock.is_granted => return None,
        LockName::Key(map, _) => {
            lock.name.awaited_object().map_or(Locked::Tuple(map.in_partition(Partition::MAIN).0), Locked::Relation)
        }
        LockName::Advisory { key, is_pair } => Locked::Advisory(key, is_pair),
    };
    let wait = match lock.is_granted {
        true => None,
        false => Some(waits.iter().find(|it| it.session == lock.session).map(|it| (it.began_ms, it.blockers.clone()))?),
    };
    Some(LockRow { database, locked, mode: format!("{:?}Lock", lock.mode), pid: lock.session, wait })
}

/// How long the sessions of one database have been stuck on this node.
#[derive(Clone, Copy, Debug, Default)]
pub struct Ages {
    /// The sessions that wait for a lock.
    pub waiting: usize,
    /// The longest of those waits.
    pub wait_ms: u64,
    /// The age of the oldest open transaction.
    pub transaction_ms: u64,
}

impl Engine {
    /// The sessions and locks on this node.
    pub fn overview(&self, viewer: &Viewer) -> Overview {
        let mut overview = Overview::default();
        for mut session in self.processes().iter().map(|it| it.activity.lock().clone()).filter(|it| !it.is_hidden) {
            let is_inside = |placement: &Vec<String>| viewer.regions.iter().all(|region| placement.contains(region));
            if !viewer.owns(&session) {
                session.client = None;
            }
            if !viewer.owns(&session) || !session.placements.iter().all(is_inside) {
                session.query = "<insufficient privilege>".into();
            }
            overview.add(session);
        }
        for database in self.databases() {
            let (locks, waits) = (database.txn.locks(), database.txn.waits());
            overview.locks.extend(locks.into_iter().filter_map(|lock| lock_row(database.oid, lock, &waits)));
        }
        overview
    }

    /// By database. It looks only at waits, so its cost does not grow with the locks that are held.
    pub fn ages(&self, now_ms: u64) -> BTreeMap<String, Ages> {
        let mut all = BTreeMap::<String, Ages>::new();
        for database in self.databases() {
            let waits = database.txn.waits();
            let wait_ms = waits.iter().map(|wait| now_ms.saturating_sub(wait.began_ms)).max().unwrap_or(0);
            all.insert(database.name.clone(), Ages { waiting: waits.len(), wait_ms, transaction_ms: 0 });
        }
        for process in self.processes() {
            let session = process.activity.lock();
            if let Some((began, ages)) = session.transaction_micros.zip(all.get_mut(&session.database))
                && !session.is_hidden
            {
                ages.transaction_ms = ages.transaction_ms.max(now_ms.saturating_sub(began as u64 / 1000));
            }
        }
        all
    }

    /// Cancels the statement of a session on this node, or ends the session.
    pub fn signal(&self, viewer: &Viewer, pid: u32, terminates: bool) -> Signalled {
        let mut processes = self.processes();
        processes.retain(|process| process.pid == pid && !process.activity.lock().is_hidden);
        if processes.iter().any(|process| !viewer.owns(&process.activity.lock())) {
            return Signalled::Refused;
        }
        processes.iter().for_each(|process| if terminates { process.terminate() } else { process.cancel() });
        if processes.is_empty() { Signalled::Missing } else { Signalled::Done }
    }
}

impl State {
    fn viewer(&self) -> Viewer {
        Viewer { user: (!self.is_superuser()).then(|| self.role().to_owned()), regions: vec![self.region.clone()] }
    }

    /// The sessions and locks of all reachable nodes. A statement may ask for each row of a join, and an answer takes a
    /// round trip, so the statement reuses a recent one.
    pub fn overview(&self) -> Rc<Overview> {
        let mut known = self.attempt.overview.borrow_mut();
        known.take_if(|(_, arrived)| self.now().saturating_sub(*arrived) >= OVERVIEW_AGE_MAX);
        let ask = || match self.host.monitor() {
            Some(monitor) => monitor.overview(self.viewer()),
            None => self.engine.overview(&self.viewer()),
        };
        known.get_or_insert_with(|| (Rc::new(ask()), self.now())).0.clone()
    }

    pub(crate) fn signal(&self, pid: u32, terminates: bool) -> Signalled {
        self.attempt.overview.take();
        match self.host.monitor() {
            Some(monitor) => monitor.signal(self.viewer(), pid, terminates),
            None => self.engine.signal(&self.viewer(), pid, terminates),
        }
    }
}
