//! The SQL workload: real sessions run a bank, whose table is the target of the scenario's faults and moves.
//!
//! A few of the scenario's own clients continue, because rollbacks of their tables concern the same nodes.

mod audit;
mod bug;
mod client;
mod connection;
mod lockstep;
mod workload;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use lc_db::Error;
use parking_lot::Mutex;

use super::control::Dials;
use super::{BUSY, FailoverOptions, FailoverReport, FailoverScenario};
use crate::rng::Rng;
use crate::settings::region_name;
pub use bug::SqlBug;
use client::Client;

const DATABASE: &str = "bank";
pub(super) const TABLE: &str = "sql@bank";

/// What the clients share.
#[derive(Default)]
pub(super) struct Sql {
    bug: Option<SqlBug>,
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
    /// Runs the SQL workload through faults and recovery.
    pub fn run_sql(seed: u64, options: FailoverOptions, bug: Option<SqlBug>) -> FailoverReport {
        let sql = Sql { bug, ..Sql::default() };
        let mut run = FailoverScenario::new(seed, FailoverOptions { blocks: true, ..options }, None, Some(sql));
        run.sim.network.speed_up([2, 4, 10][run.sim.rng.below(3) as usize]);
        run.begin_life();
        let world = Arc::new(Mutex::new(run));
        lockstep::run(&world, 1 + CLIENTS, BUSY + FINISH_MAX, &|number, fiber| match number {
            0 => {
                fiber.sleep(BUSY);
                fiber.world().heal();
            }
            _ => Client::new(fiber).work(number == 1),
        });
        let is_settled = |run: &mut FailoverScenario| run.recover() && run.settle();
        if is_settled(&mut world.lock()) {
            world.lock().check_equal();
            lockstep::run(&world, 1, FINISH_MAX, &|_, fiber| Client::new(fiber).check_all_nodes());
        }
        world.lock().sql = None;
        Arc::into_inner(world).expect("all sessions have ended").into_inner().finish()
    }

    fn sql(&mut self) -> &mut Sql {
        self.sql.as_mut().expect("only the SQL workload asks")
    }

    /// A number that nothing else in this run has.
    fn unique_number(&mut self) -> u64 {
        self.sql().last_number += 1;
        self.sql().last_number
    }

    /// A client has learned whether a transfer is committed. That must be final.
    fn note_fate(&mut self, transfer: i64, is_committed: bool) {
        if self.sql().fates.insert(transfer, is_committed) == Some(!is_committed) {
            self.sim.violation("commits", format!("transfer {transfer} is both committed and not committed"));
        }
    }
}

pub(super) fn dials(rng: &Rng, regions: usize) -> Dials {
    let home = region_name(rng.below(regions as u64) as usize);
    let ack = if rng.chance(20.0) { "leases" } else { "majority" };
    let failback = if rng.chance(30.0) { "auto" } else { "manual" };
    let dials = [("writers", &*format!("consensus({home})")), ("read", "strong"), ("ack", ack), ("failback", failback)];
    dials.map(|(dial, value)| (dial, value.to_owned())).into()
}

const CLIENTS: usize = 6;
/// How long clients may take after the last fault.
const FINISH_MAX: Duration = Duration::from_secs(60);
