//! Starts sessions, and ends those whose user, database or region is no longer available.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU32};
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use lc_env::Clock;
use lc_node::OPERATOR;
use lc_sql::{Database, Login, Process, Role, Session, Thread};
use lc_sql_txn::Waiter;
use lc_sql_types::{Result, error};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use crate::channel::Endpoint;
use crate::databases::{self, ClusterHost};
use crate::participants::Primaries;
use crate::socket::{Addresses, Socket};
use crate::storage::{Reported, SessionStorage};
use crate::threads::Origin;
use crate::{SqlServer, driver, shards};

/// The bits of a session's number below its node's id.
const PID_BITS: u32 = 20;
/// A drain closes connections that have been idle for this long.
const IDLE_AFTER: Duration = Duration::from_secs(2);

/// An authenticated client. Its node sends this to the primary.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Identity {
    pub user: String,
    pub database: String,
    pub oid: u32,
    pub pid: u32,
    /// Rules such as `region:eu-west` refer to this region, also at the primary.
    pub region: String,
    pub settings: Vec<(String, String)>,
    /// Whether the caller has an admin token in place of a user.
    #[serde(default)]
    pub is_operator: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub addresses: Option<Addresses>,
    #[serde(default)]
    pub is_encrypted: bool,
}

impl Identity {
    /// For a session in which the node itself works on a database.
    pub fn of_node(server: &SqlServer, database: String, oid: u32) -> Identity {
        Identity {
            user: OPERATOR.to_owned(),
            database,
            oid,
            pid: server.sessions.next_pid(server.node_id()),
            region: server.region().to_owned(),
            settings: vec![],
            is_operator: true,
            addresses: None,
            is_encrypted: false,
        }
    }
}

/// Where a session's requests come from.
pub(crate) enum Client {
    Own(Socket),
    Forwarded(Arc<Endpoint>),
    /// A request of the HTTP API. The flag is set once its caller is gone.
    Http(Arc<AtomicBool>),
    /// A session of another database, on the same thread.
    Nested(Option<Arc<Process>>),
    /// A coordinator, or this node's maintenance, until the function returns true. No rows go to them.
    Node(Box<dyn Fn() -> bool + Send + Sync>),
}

/// A session. It is listed for as long as its [`Process`] exists.
pub(crate) struct Entry {
    pub identity: Arc<Identity>,
    client: Client,
    server: Arc<SqlServer>,
    thread: std::thread::Thread,
    process: OnceLock<Weak<Process>>,
}

impl Entry {
    pub fn origin(&self) -> Origin {
        match self.client {
            Client::Own(_) | Client::Http(_) => Origin::Client,
            Client::Forwarded(_) | Client::Nested(_) => Origin::Peer,
            Client::Node(_) => Origin::Node,
        }
    }

    pub fn process(&self) -> Option<Arc<Process>> {
        self.process.get()?.upgrade()
    }
}

impl Thread for Entry {
    fn now(&self) -> Duration {
        self.server.now()
    }

    fn park(&self, limit: Duration) {
        std::thread::park_timeout(limit);
    }

    fn unpark(&self) {
        self.thread.unpark();
    }

    fn is_client_gone(&self) -> bool {
        match &self.client {
            Client::Own(socket) => socket.is_closed(),
            Client::Forwarded(endpoint) => endpoint.is_closed(),
            Client::Http(is_gone) => is_gone.load(Relaxed),
            Client::Nested(outer) => outer.as_ref().is_some_and(|it| it.check_interrupt().is_err()),
            Client::Node(is_gone) => is_gone(),
        }
    }
}

type SharedState = (Arc<Database>, Arc<Reported>);

#[derive(Default)]
pub(crate) struct Sessions {
    entries: Mutex<Vec<Weak<Entry>>>,
    /// By name and oid. All sessions of a database must share its locks.
    databases: Mutex<BTreeMap<(String, u32), SharedState>>,
    last_pid: AtomicU32,
}

impl Sessions {
    pub fn count(&self, matches: impl Fn(&Entry) -> bool) -> usize {
        self.all().iter().filter(|entry| matches(entry)).count()
    }

    pub fn of_this_thread(&self) -> Option<Arc<Process>> {
        self.all().iter().find(|entry| entry.thread.id() == std::thread::current().id())?.process()
    }

    pub fn next_pid(&self, node: u16) -> u32 {
        loop {
            let pid = u32::from(node) << PID_BITS | (self.last_pid.fetch_add(1, Relaxed) % (1 << PID_BITS));
            if self.count(|entry| entry.identity.pid == pid) == 0 {
                return pid;
            }
        }
    }

    /// What the sessions of a client's database share.
    pub fn shared(&self, Identity { database, oid, .. }: &Identity) -> SharedState {
        let new = || (Arc::new(Database::new(database, *oid)), Arc::default());
        self.databases.lock().entry((database.clone(), *oid)).or_insert_with(new).clone()
    }

    fn all(&self) -> Vec<Arc<Entry>> {
        self.entries.lock().iter().filter_map(Weak::upgrade).collect()
    }

    fn add(&self, entry: &Arc<Entry>) -> Result<()> {
        let (mut entries, origin) = (self.entries.lock(), entry.origin());
        entries.retain(|entry| entry.strong_count() > 0);
        let others = entries.iter().filter_map(Weak::upgrade).filter(|other| other.origin() == origin);
        if others.count() >= origin.sessions_max(&entry.server.settings) {
            entry.server.refused.fetch_add(1, Relaxed);
            let hint = format!("Raise sql.connections_max in {}, or use smaller pools.", entry.server.region());
            return Err(error!(TOO_MANY_CONNECTIONS, "sorry, too many clients already").with_hint(hint));
        }
        entries.push(Arc::downgrade(entry));
        Ok(())
    }
}

/// The node to which a session's client is connected.
pub(crate) fn node_of(pid: u32) -> u16 {
    (pid >> PID_BITS) as u16
}

/// Starts a session on the calling thread.
pub(crate) fn open(server: &Arc<SqlServer>, identity: &Arc<Identity>, client: Client) -> Result<Session> {
    let Identity { user, database: name, oid, pid, region, settings, .. } = &**identity;
    let (thread, process) = (std::thread::current(), OnceLock::new());
    let entry = Arc::new(Entry { identity: identity.clone(), client, server: server.clone(), thread, process });
    // Listed first: either a deletion waits for this session, or the session sees that its database is dropped.
    server.sessions.add(&entry)?;
    if !databases::is_open(server, name, *oid) {
        return Err(shards::missing(server, name));
    }
    server.deletion.wait_for(name);
    let (database, reported) = server.sessions.shared(identity);
    let inner = driver::storage(server, name, Some(entry.clone()));
    let inner = if entry.origin() == Origin::Node { inner } else { inner.for_client(region) };
    let storage = Box::new(SessionStorage { inner, server: server.clone(), database: name.clone(), reported });
    let host = Box::new(ClusterHost::new(server, identity));
    let login = Login { user: user.clone(), pid: *pid, region: region.clone(), settings: settings.clone() };
    let mut session = Session::new(server.engine.clone(), database, storage, host, entry.clone(), login)?;
    let process = entry.process.get_or_init(|| Arc::downgrade(session.process())).clone();
    match server.node.0.config().remote {
        Some(_) => session.set_role(Role::Detached),
        None => session.transaction().set_peers(Box::new(Primaries {
            server: server.clone(),
            identity: identity.clone(),
            process,
        })),
    }
    Ok(session)
}

/// Ends the sessions that could not be opened now, and takes part in a drain of the region.
pub(crate) fn review(server: &SqlServer) {
    server.sessions.databases.lock().retain(|(name, oid), _| databases::is_open(server, name, *oid));
    let dns_expires_ms = server.node.catalogue().traffic().drains.get(server.region()).map(|it| it.dns_expires_ms);
    for entry in server.sessions.all() {
        let Identity { database, oid, .. } = &*entry.identity;
        let mut must_end = server.node.is_removed()
            || !databases::is_open(server, database, *oid)
            || entry.origin() != Origin::Node && !crate::access::may_connect(server, &entry.identity);
        if let (Some(dns_expires_ms), Client::Own(socket)) = (dns_expires_ms, &entry.client) {
            // A client that connects after DNS has changed has chosen this region, and would only come back.
            let expired = server.clock.wall_ms().checked_sub(dns_expires_ms).map(Duration::from_millis);
            match socket.idle_time() >= IDLE_AFTER {
                true => must_end |= expired.is_some_and(|since| since < socket.age()),
                false => server.node.0.report_activity(),
            }
        }
        if must_end && let Some(process) = entry.process() {
            process.terminate();
        }
    }
}
