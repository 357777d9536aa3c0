//! A session's way to one process of a simulated node.

use std::sync::Arc;
use std::time::Duration;

use lc_db::{Caller, Error, Reply};
use lc_sql::{DatabaseChange, DatabaseInfo, Host, UserInfo};
use lc_sql_storage::{Driver, Release, Work};

use super::DATABASE;
use super::lockstep::Fiber;
use crate::clients::words;
use crate::cluster::call::Call;
use crate::cluster::{Calls, EventLoop, Nodes, ms};
use crate::scenarios::failover::workload::About;

pub(super) struct Connection {
    fiber: Arc<Fiber>,
    node: usize,
    life: u64,
    caller: Caller,
}

impl Connection {
    pub(super) fn new(fiber: &Arc<Fiber>, (node, life): (usize, u64)) -> Connection {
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
}

fn ended() -> Error {
    Error::Unavailable("the process has ended".to_owned())
}
