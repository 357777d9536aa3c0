//! A server without a cluster, whose rows are in memory. Fuzz targets use it, and it builds in seconds.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use lc_env::{Clock, Random};
use lc_sql::{
    Cluster, Database, DatabaseChange, DatabaseInfo, Engine, Host, Login, RegionInfo, Session, Thread, UserInfo,
};
use lc_sql_txn::{MemoryStorage, Partition};
use lc_sql_types::{Result, bail, error};
use parking_lot::Mutex;

use crate::{Channel, Credentials, Router, Server, Startup};

const USER: &str = "default";
/// Clients connect to the last one.
const REGIONS: [&str; 3] = ["ap-northeast", "eu-west", "us-east"];

/// Has the database `postgres`, and asks for no password. Clones share the databases.
#[derive(Clone)]
pub struct MemoryServer(Arc<Shared>);

struct Shared {
    engine: Arc<Engine>,
    databases: Mutex<BTreeMap<String, Entry>>,
    next_number: AtomicU32,
    clock: Box<dyn Clock>,
    random: Box<dyn Random>,
}

type Entry = (DatabaseInfo, Arc<Database>, MemoryStorage);

struct SessionThread(MemoryServer, std::thread::Thread);

impl MemoryServer {
    /// A server whose statements share `memory_bytes`.
    pub fn new(clock: impl Clock, random: impl Random, memory_bytes: usize) -> MemoryServer {
        MemoryServer::with_engine(clock, random, Engine::new(memory_bytes))
    }

    /// A server with other limits.
    pub fn with_engine(clock: impl Clock, random: impl Random, engine: Engine) -> MemoryServer {
        MemoryServer(Arc::new(Shared {
            engine: Arc::new(engine),
            databases: Mutex::new([new_database("postgres", 5)].into()),
            next_number: AtomicU32::new(lc_sql_types::FIRST_USER_OID),
            clock: Box::new(clock),
            random: Box::new(random),
        }))
    }

    /// The stored rows of a database.
    pub fn storage(&self, database: &str) -> Option<MemoryStorage> {
        self.0.databases.lock().get(database).map(|entry| entry.2.clone())
    }

    fn next_number(&self) -> u32 {
        self.0.next_number.fetch_add(1, Ordering::Relaxed)
    }
}

fn new_database(name: &str, oid: u32) -> (String, Entry) {
    let info = DatabaseInfo { oid, name: name.to_owned(), owner: USER.to_owned(), settings: BTreeMap::new() };
    (name.to_owned(), (info, Arc::new(Database::new(name, oid)), MemoryStorage::default()))
}

impl Server for MemoryServer {
    fn now(&self) -> Duration {
        self.0.clock.monotonic()
    }

    fn random(&self) -> u64 {
        self.0.random.u64()
    }

    fn cancel(&mut self, pid: u32, secret: u32) {
        self.0.engine.cancel(pid, secret);
    }

    fn credentials(&mut self, _: &Startup) -> Result<Credentials> {
        Ok(Credentials::None)
    }

    fn open(&mut self, Startup { user, database, settings, .. }: Startup) -> Result<(Session, Box<dyn Router>)> {
        let found = self.0.databases.lock().get(&database).cloned();
        let (_, database, rows) =
            found.ok_or_else(|| error!(INVALID_CATALOG_NAME, "database \"{database}\" does not exist"))?;
        let login = Login { user, pid: self.next_number(), region: REGIONS[2].to_owned(), settings };
        let thread = Arc::new(SessionThread(self.clone(), std::thread::current()));
        let session =
            Session::new(self.0.engine.clone(), database, Box::new(rows), Box::new(self.clone()), thread, login)?;
        Ok((session, Box::new(self.clone())))
    }
}

impl Router for MemoryServer {
    fn open(&mut self, _: Partition) -> Result<Option<Box<dyn Channel>>> {
        Ok(None)
    }
}

impl Host for MemoryServer {
    fn wall_micros(&self) -> i64 {
        self.0.clock.wall_micros() as i64
    }

    fn random(&self) -> u64 {
        self.0.random.u64()
    }

    fn databases(&self) -> Vec<DatabaseInfo> {
        self.0.databases.lock().values().map(|entry| entry.0.clone()).collect()
    }

    fn cluster(&self) -> Option<&dyn Cluster> {
        Some(self)
    }

    fn users(&self) -> Vec<UserInfo> {
        vec![UserInfo {
            oid: 10,
            name: USER.to_owned(),
            is_superuser: true,
            may_create_databases: true,
            can_login: true,
        }]
    }

    fn change_database(&self, name: &str, change: DatabaseChange) -> Result<()> {
        let mut databases = self.0.databases.lock();
        match (change, databases.get_mut(name)) {
            (DatabaseChange::Create, None) => databases.extend([new_database(name, self.next_number())]),
            (DatabaseChange::CreateWith { settings, .. }, None) => {
                let (name, mut entry) = new_database(name, self.next_number());
                entry.0.settings = settings;
                databases.insert(name, entry);
            }
            (DatabaseChange::Create | DatabaseChange::CreateWith { .. }, Some(_)) => {
                bail!(DUPLICATE_DATABASE, "database \"{name}\" already exists")
            }
            (DatabaseChange::Owner(owner), Some(entry)) => entry.0.owner = owner,
            (DatabaseChange::Settings(settings), Some(entry)) => entry.0.settings = settings,
            (DatabaseChange::Drop { .. }, Some(_)) => {
                self.0.engine.processes().iter().filter(|it| it.database() == name).for_each(|it| it.terminate());
                databases.remove(name);
            }
            (DatabaseChange::Regions(_), Some(_)) => {
                bail!(FEATURE_NOT_SUPPORTED, "connect to \"{name}\" to change its regions")
            }
            (DatabaseChange::Restore { .. }, Some(_)) => bail!(FEATURE_NOT_SUPPORTED, "this server has no archive"),
            (_, None) => bail!(INVALID_CATALOG_NAME, "database \"{name}\" does not exist"),
        }
        Ok(())
    }
}

impl Cluster for MemoryServer {
    fn regions(&self) -> Vec<RegionInfo> {
        REGIONS.map(|name| RegionInfo { name: name.to_owned(), ..RegionInfo::default() }).into()
    }
}

impl Thread for SessionThread {
    fn now(&self) -> Duration {
        self.0.now()
    }

    fn park(&self, limit: Duration) {
        std::thread::park_timeout(limit);
    }

    fn unpark(&self) {
        self.1.unpark();
    }

    fn is_client_gone(&self) -> bool {
        false
    }
}
