//! A session's way to one process of a simulated node.

use std::sync::Arc;
use std::time::Duration;

use lc_db::{Caller, Error, Reply};
use lc_sql::{Cluster, Database, DatabaseChange, DatabaseInfo, Engine, Host, Login, RegionInfo, Session, UserInfo};
use lc_sql_storage::{Driver, NodeStorage, Release, Work};
use lc_sql_txn::{MemoryFiles, Spill, Storage};

use super::bug::Mistaken;
use super::links::Links;
use super::lockstep::Fiber;
use super::{DATABASE, region_names};
use crate::clients::words;
use crate::cluster::call::Call;
use crate::cluster::{Calls, EventLoop, Nodes, ms};
use crate::scenarios::failover::workload::About;

/// A node, and the life of its process.
pub(super) type Process = (usize, u64);

/// Starts a session, which has a region if it is a client's.
pub(super) fn open(fiber: &Arc<Fiber>, process: Process, pid: u32, region: Option<String>) -> Session {
    let spill =
        fiber.world().sql().transaction_bytes.map(|memory_bytes| Spill { files: Arc::new(MemoryFiles), memory_bytes });
    let start = || {
        (
            Arc::new(spill.into_iter().fold(Engine::new(64 << 20), Engine::with_spill)),
            Arc::new(Database::new(DATABASE, 0)),
        )
    };
    let (engine, database) = fiber.world().sql().processes.entry(process).or_insert_with(start).clone();
    let connection = || Box::new(Connection::new(fiber, process));
    let (mut storage, bug) = (NodeStorage::new(connection(), DATABASE), fiber.world().sql().bug);
    if let Some(region) = &region {
        storage = storage.for_client(region);
    }
    let storage: Box<dyn Storage> = match bug {
        Some(bug) => Box::new(Mistaken::new(storage, bug)),
        None => Box::new(storage),
    };
    // Otherwise a few deadlocks between regions would take up most of a run.
    let settings = region.iter().map(|_| ("lock_timeout".to_owned(), (300 << fiber.below(3)).to_string())).collect();
    let region = region.unwrap_or_else(|| fiber.world().sim.layout.region_name_of(process.0));
    let login = Login { user: "default".to_owned(), pid, region, settings };
    let session = Session::new(engine, database, storage, connection(), fiber.clone(), login).expect("valid settings");
    session.transaction().set_peers(Box::new(Links { fiber: fiber.clone(), process, pid }));
    session
}

struct Connection {
    fiber: Arc<Fiber>,
    node: usize,
    life: u64,
    caller: Caller,
}

impl Connection {
    fn new(fiber: &Arc<Fiber>, (node, life): Process) -> Connection {
        Connection { fiber: fiber.clone(), node, life, caller: Caller::system("sql") }
    }

    /// Waits for the node's lock. The thread of a process that has ended can only fail.
    fn enter(&self) -> Result<(), Error> {
        let node = self.node;
        // Other threads and messages can come between any two operations.
        if self.fiber.below(50) == 0 || self.fiber.world().places[node].block.is_some() {
            self.fiber.wait(move |world| world.places[node].block.is_none());
        }
        let is_running = self.fiber.world().machine(node).is_running(self.life);
        if is_running && !self.fiber.is_overdue() { Ok(()) } else { Err(ended()) }
    }
}

impl Driver for Connection {
    fn perform(&mut self, release: Release, work: &mut Work<'_>) -> Result<(), Error> {
        let (node, life, mut world) = (self.node, self.life, self.fiber.world());
        let number = world.unique_number();
        let mut call = Call::new(About::Sql(number), Vec::new(), world.sim.now, world.machine(node).tables.clone());
        drop(world);
        let (outcome, hold) = loop {
            self.enter()?;
            let mut world = self.fiber.world();
            let step = world.with_client(node, &mut call, |_, client| client.step(|it| work(&mut self.caller, it)));
            world.sync_soon(node);
            drop(world);
            match step.flatten() {
                Some(done) => break done,
                // It waits for a locked key, a snapshot or space in the journal.
                None => self.fiber.sleep(ms(10)),
            }
        };
        if release == Release::Skip {
            self.fiber.world().close(node, &mut call);
            return outcome;
        }
        // The harness releases the result like the reply to a command.
        (call.steps, call.replies) = (vec![words("COMMIT")], vec![Reply::OK]);
        call.waits.holds.extend(hold.map(|ticket| (ticket, 0)));
        self.fiber.world().submit(node, call);
        self.fiber.world().endanger_commit(node);
        self.fiber
            .wait(move |world| world.sql().released.contains_key(&number) || !world.machine(node).is_running(life));
        self.fiber.world().sql().released.remove(&number).ok_or_else(ended)?.map_or(outcome, Err)
    }

    fn pause(&mut self, duration: Duration) {
        self.fiber.sleep(duration);
    }

    fn wall_ms(&self) -> u64 {
        self.fiber.world().clocks(self.node).1
    }
}

impl Host for Connection {
    fn wall_micros(&self) -> i64 {
        self.wall_ms() as i64 * 1000
    }

    fn random(&self) -> u64 {
        self.fiber.world().sim.rng.u64()
    }

    fn databases(&self) -> Vec<DatabaseInfo> {
        vec![DatabaseInfo { name: DATABASE.to_owned(), ..DatabaseInfo::default() }]
    }

    fn users(&self) -> Vec<UserInfo> {
        Vec::new()
    }

    fn change_database(&self, _: &str, _: DatabaseChange) -> lc_sql_types::Result<()> {
        Err(lc_sql_types::Error::unsupported("changing a simulated database"))
    }

    fn cluster(&self) -> Option<&dyn Cluster> {
        Some(self)
    }
}

/// The catalogue has all partitions from the start.
impl Cluster for Connection {
    fn regions(&self) -> Vec<RegionInfo> {
        region_names().map(|name| RegionInfo { name, ..RegionInfo::default() }).into()
    }
}

fn ended() -> Error {
    Error::Unavailable("the process has ended".to_owned())
}
