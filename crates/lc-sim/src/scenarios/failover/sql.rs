//! The SQL workloads: real sessions use a database whose partitions are the target of the scenario's faults and moves.
//!
//! A few of the scenario's own clients continue, because rollbacks of their tables concern the same nodes.

mod audit;
mod bank;
mod bug;
mod client;
mod connection;
mod keys;
mod links;
mod lists;
mod lockstep;
mod regions;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use lc_db::Error;
use lc_sql_txn::Isolation;
use parking_lot::Mutex;

use super::control::Dials;
use super::{BUSY, FailoverOptions, FailoverReport, FailoverScenario};
use crate::checkers::isolation::Transaction;
use crate::cluster::ms;
use crate::rng::Rng;
use crate::settings::region_name;
pub use bug::SqlBug;
use client::Client;

const DATABASE: &str = "bank";
pub(super) const TABLE: &str = "sql@bank";
/// The main partition, the global one, one for each of the database's regions, and one that only these regions store.
const TABLES: [&str; RESTRICTED + 1] = [TABLE, "sql@bank:1", "sql@bank:2", "sql@bank:3", "sql@bank:4", "sql@bank:5"];
/// The database has the first regions of the cluster.
const REGIONS: usize = 3;
const RESTRICTED: usize = 2 + REGIONS;

#[derive(Clone, Copy, PartialEq, Eq, Default)]
enum Workload {
    /// Transactions of all levels, in one partition: bank.rs.
    #[default]
    Bank,
    /// Transactions of one level, in several regions: regions.rs.
    Lists(Isolation),
}

const WORKLOADS: [Workload; 4] = [
    Workload::Lists(Isolation::Serializable),
    Workload::Bank,
    Workload::Lists(Isolation::ReadCommitted),
    Workload::Lists(Isolation::RepeatableRead),
];

/// What the clients share.
#[derive(Default)]
pub(super) struct Sql {
    bug: Option<SqlBug>,
    workload: Workload,
    /// If set, transactions of a few rows spill their writes and locks, and commit through overlays.
    transaction_bytes: Option<usize>,
    /// The tables of the database's partitions.
    pub tables: Vec<&'static str>,
    /// Whether the SQL tables of the lists have been created.
    has_tables: bool,
    /// The transactions on lists, in the order in which they have ended.
    history: Vec<Transaction>,
    /// The memory of each process, by node and life.
    processes: BTreeMap<(usize, u64), (Arc<lc_sql::Engine>, Arc<lc_sql::Database>)>,
    /// The outcomes of the writes that the harness has released, by their number.
    pub released: BTreeMap<u64, Option<Error>>,
    last_number: u64,
    /// The transfers whose clients know that they are committed.
    acknowledged: BTreeSet<i64>,
    /// Whether each transfer is committed, by all that clients were told or shown.
    fates: BTreeMap<i64, bool>,
}

impl FailoverScenario {
    /// Runs a SQL workload through faults and recovery. Four consecutive seeds cover the bank and all levels.
    pub fn run_sql(seed: u64, options: FailoverOptions, bug: Option<SqlBug>) -> FailoverReport {
        let workload = bug.map_or(WORKLOADS[seed as usize % WORKLOADS.len()], SqlBug::workload);
        let transaction_bytes = match bug {
            Some(bug) => bug.needs_overlays().then_some(TRANSACTION_BYTES[0]),
            None => TRANSACTION_BYTES.get(seed as usize / WORKLOADS.len() % 5).copied(),
        };
        let sql = Sql { bug, workload, transaction_bytes, ..Sql::default() };
        let mut run = FailoverScenario::new(seed, FailoverOptions { blocks: true, ..options }, None, Some(sql));
        let divisors = if workload == Workload::Bank { [2, 4, 10] } else { [5, 10, 30] };
        run.sim.network.speed_up(divisors[run.sim.rng.below(3) as usize]);
        // A commit passes its locks on early only if it has stayed within a budget, as on a real node.
        run.places.iter_mut().for_each(|place| _ = place.machine.settings.slices.get_or_insert_default());
        if transaction_bytes.is_some() {
            run.places.iter_mut().for_each(|place| place.machine.settings.images_before_freeze_bytes = 1024);
        }
        run.begin_life();
        let world = Arc::new(Mutex::new(run));
        run_clients(&world, 1 + CLIENTS, BUSY + FINISH_MAX, &|number, client| match (number, workload) {
            (0, _) => {
                client.fiber.sleep(BUSY);
                client.fiber.world().heal();
            }
            (_, Workload::Bank) => client.run_bank(number == 1),
            (_, Workload::Lists(level)) => client.run_regions(level, number == 1),
        });
        let is_settled = |run: &mut FailoverScenario| run.recover() && run.settle();
        if is_settled(&mut world.lock()) {
            world.lock().check_equal();
            run_clients(&world, 1, FINISH_MAX, &|_, client| match workload {
                Workload::Bank => client.check_all_nodes(),
                Workload::Lists(level) => client.check_regions(level),
            });
        }
        world.lock().sql = None;
        Arc::into_inner(world).expect("all sessions have ended").into_inner().finish()
    }

    fn sql(&mut self) -> &mut Sql {
        self.sql.as_mut().expect("only the SQL workload asks")
    }

    /// A number that nothing else in this run has. Later ones are higher.
    fn unique_number(&mut self) -> u64 {
        self.sql().last_number += 1;
        self.sql().last_number
    }

    /// Random faults rarely strike between an entry and its commit, where most rules matter.
    fn endanger_commit(&mut self, node: usize) {
        if self.sql().has_tables && self.sim.is_busy() && self.sim.rng.chance(4.0) {
            let (lasts, others) =
                (self.sim.rng.between(ms(100), ms(4000)), (0..self.places.len()).filter(|&it| it != node));
            match self.sim.rng.below(3) {
                0 => self.strike(node, lasts),
                1 => self.strike(self.any(), lasts),
                // A failover then discards the entry, and those that follow it.
                _ => {
                    self.report.faults += 1;
                    others.for_each(|other| self.sim.partition(node, other, ms(3000)));
                }
            }
        }
    }

    /// A client has learned whether a transfer is committed. That must be final.
    fn note_fate(&mut self, transfer: i64, is_committed: bool) {
        if self.sql().fates.insert(transfer, is_committed) == Some(!is_committed) {
            self.sim.violation("commits", format!("transfer {transfer} is both committed and not committed"));
        }
    }
}

/// Runs clients until all have returned. Meanwhile each node has a session for its background work.
fn run_clients(
    world: &Arc<Mutex<FailoverScenario>>,
    count: usize,
    limit: Duration,
    body: &(dyn Fn(usize, Client) + Sync),
) {
    let (nodes, running) = (world.lock().places.len(), AtomicUsize::new(count));
    lockstep::run(world, count + nodes, limit, &|number, fiber| {
        let mut client = Client::new(fiber);
        let Some(node) = number.checked_sub(count) else {
            body(number, client);
            running.fetch_sub(1, Ordering::Relaxed);
            return;
        };
        let is_skipped = client.fiber.world().sql().bug == Some(SqlBug::NoRecovery);
        while running.load(Ordering::Relaxed) > 0 && !is_skipped && !client.fiber.is_overdue() {
            client.fiber.sleep(MAINTAIN_EVERY);
            client.connect(node);
            client.session().transaction().maintain();
        }
    });
}

impl Sql {
    /// Chooses the database's partitions. Some runs of the lists have no localities.
    pub(super) fn choose_tables(&mut self, rng: &Rng, regions: usize) -> Vec<&'static str> {
        self.tables = vec![TABLE];
        if self.workload != Workload::Bank && regions >= REGIONS && rng.chance(85.0) {
            let is_restricted = regions > REGIONS && rng.chance(50.0);
            self.tables = TABLES[..RESTRICTED + usize::from(is_restricted)].to_vec();
        }
        self.tables.clone()
    }

    /// Under faults, creating tables in all regions would take up most of a run. Later, many faults come with commits.
    pub(super) fn skips_fault(&self, rng: &Rng) -> bool {
        self.workload != Workload::Bank && (!self.has_tables || rng.chance(60.0))
    }

    fn has_localities(&self) -> bool {
        self.tables.len() > 1
    }

    fn is_restricted(&self) -> bool {
        self.tables.len() > RESTRICTED
    }
}

pub(super) fn dials(rng: &Rng, table: &str, regions: usize) -> Dials {
    let number = TABLES.iter().position(|name| *name == table).expect("a partition of the database");
    let home = region_name(number.checked_sub(2).map_or(rng.below(regions as u64) as usize, |it| it % REGIONS));
    let ack = if number == 1 || number == 0 && rng.chance(20.0) { "leases" } else { "majority" };
    let failback = if rng.chance(30.0) { "auto" } else { "manual" };
    let dials = [("writers", &*format!("consensus({home})")), ("read", "strong"), ("ack", ack), ("failback", failback)];
    let placement = (number == RESTRICTED).then(|| ("placement", region_names().join(",")));
    dials.into_iter().map(|(dial, value)| (dial, value.to_owned())).chain(placement).collect()
}

fn region_names() -> [String; REGIONS] {
    std::array::from_fn(region_name)
}

const MAINTAIN_EVERY: Duration = ms(500);
/// With the first, most transactions are large. With the second, those of one row are not.
const TRANSACTION_BYTES: [usize; 2] = [200, 500];
const CLIENTS: usize = 6;
/// How long clients may take after the last fault.
const FINISH_MAX: Duration = Duration::from_secs(60);
