//! Links from a coordinator to its sessions on other primaries. They have the network's delays and partitions.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use lc_sql_txn::{Fault, Partition, PeerLink, Peers, PrimaryFault};
use parking_lot::Mutex;

use super::TABLES;
use super::connection::{self, Process};
use super::lockstep::Fiber;
use crate::FailoverScenario;
use crate::cluster::{Nodes, ms};
use crate::scenarios::failover::control::primary_in;

/// The peers of one session.
pub(super) struct Links {
    pub fiber: Arc<Fiber>,
    pub process: Process,
    pub pid: u32,
}

/// Each array is by side.
struct Link {
    processes: [Process; 2],
    /// The messages on their way to a side, with their time of arrival.
    inboxes: [VecDeque<(Duration, Bytes)>; 2],
    /// Set once it has broken: when each side notices.
    closes_at: Option<[Duration; 2]>,
}

const COORDINATOR: usize = 0;
const PARTICIPANT: usize = 1;

struct End {
    fiber: Arc<Fiber>,
    link: Arc<Mutex<Link>>,
    side: usize,
}

impl Peers for Links {
    fn connect(&mut self, partition: Partition) -> Result<Box<dyn PeerLink>, Fault> {
        let (world, pid) = (self.fiber.world(), self.pid);
        let node =
            primary_in(&world.machine(self.process.0).tables, TABLES[usize::from(partition.0)]).ok_or_else(closed)?;
        let peer = (node, world.machine(node).life);
        let link = Arc::new(Mutex::new(Link {
            processes: [self.process, peer],
            inboxes: Default::default(),
            closes_at: None,
        }));
        let own = End { fiber: self.fiber.clone(), link: link.clone(), side: COORDINATOR };
        self.fiber.spawn(move |fiber| {
            let mut end = End { fiber: fiber.clone(), link: link.clone(), side: PARTICIPANT };
            let (inbox, world) = (link.clone(), fiber.clone());
            let has_request = move || inbox.lock().has_arrival(&world.world(), PARTICIPANT);
            *fiber.is_client_gone.lock() = Some(Box::new(move |world| link.lock().is_closed(world, PARTICIPANT)));
            connection::open(&fiber, peer, pid, None).participate(partition, &has_request, |reply, has_locks| {
                reply.map_or(Ok(()), |reply| end.send(reply)).ok()?;
                end.receive(if has_locks { LONGER_THAN_A_RUN } else { IDLE_MAX }).ok()?
            });
        });
        Ok(Box::new(own))
    }
}

impl Link {
    fn close(&mut self, world: &FailoverScenario) {
        self.closes_at
            .get_or_insert_with(|| [(); 2].map(|()| world.sim.now + world.sim.rng.between(ms(1), NOTICE_MAX)));
    }

    fn is_closed(&mut self, world: &FailoverScenario, side: usize) -> bool {
        let are_running = self.processes.map(|(node, life)| world.machine(node).is_running(life));
        if are_running != [true; 2] || !world.sim.network.connectable(self.processes[0].0, self.processes[1].0) {
            self.close(world);
        }
        !are_running[side] || self.closes_at.is_some_and(|at| at[side] <= world.sim.now)
    }

    fn has_arrival(&self, world: &FailoverScenario, side: usize) -> bool {
        self.inboxes[side].front().is_some_and(|(at, _)| *at <= world.sim.now)
    }
}

impl PeerLink for End {
    fn send(&mut self, message: Bytes) -> Result<(), Fault> {
        let (mut world, mut link, other) = (self.fiber.world(), self.link.lock(), 1 - self.side);
        if link.is_closed(&world, self.side) {
            return Err(closed());
        } else if world.sim.is_busy() && world.sim.rng.chance(LOST_PERCENT) {
            link.close(&world);
        }
        let bug = world.sql().bug.filter(|_| self.side == COORDINATOR);
        let (sim, from, to) = (&world.sim, link.processes[self.side].0, link.processes[other].0);
        let weather = (from != to).then(|| sim.network.weather(from, to));
        let delay = weather.map_or(Duration::ZERO, |it| sim.rng.between(it.one_way, it.one_way + it.jitter));
        if link.closes_at.is_none() {
            let message = bug.and_then(|bug| bug.falsified(&message)).unwrap_or(message);
            link.inboxes[other].push_back((sim.now + delay + sim.network.held_up(from, to, sim.now), message));
        }
        Ok(())
    }

    fn receive(&mut self, timeout: Duration) -> Result<Option<Bytes>, Fault> {
        let (link, side) = (self.link.clone(), self.side);
        self.fiber.wait_at_most(timeout, move |world| {
            let mut link = link.lock();
            link.has_arrival(world, side) || link.is_closed(world, side)
        });
        let (is_overdue, world, mut link) = (self.fiber.is_overdue(), self.fiber.world(), self.link.lock());
        if is_overdue || link.is_closed(&world, side) {
            return Err(closed());
        }
        Ok(link.has_arrival(&world, side).then(|| link.inboxes[side].pop_front()).flatten().map(|(_, message)| message))
    }
}

impl Drop for End {
    fn drop(&mut self) {
        if !std::thread::panicking() {
            self.link.lock().close(&self.fiber.world());
        }
    }
}

fn closed() -> Fault {
    Fault::of_primary(PrimaryFault::NotPrimary, "the link is closed")
}

/// A lost message closes its link.
const LOST_PERCENT: f64 = 0.1;
const NOTICE_MAX: Duration = ms(400);
const IDLE_MAX: Duration = Duration::from_secs(5);
const LONGER_THAN_A_RUN: Duration = Duration::from_secs(3600);
