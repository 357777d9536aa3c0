//! Rebuilds the indexes that new rules or lost disks have made unusable, in the databases of which this node is the main primary.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use lc_catalogue::{Catalogue, DatabaseState};
use lc_core::Level;
use lc_policy::{Placement, sql_partition_table};
use lc_sql_txn::Partition;
use lc_sql_types::{Error, Result, RuleSet, SqlState};
use parking_lot::Mutex;

use crate::SqlServer;
use crate::peers::{self, Request};
use crate::sessions::{self, Client, Identity};
use crate::threads::{self, Origin};

/// Between two searches of a database that has no unusable index.
const IDLE_INTERVAL: Duration = Duration::from_secs(60);
const BUSY_INTERVAL: Duration = Duration::from_secs(5);
/// The clients of a partition that has lost its disks wait for the search.
const LOSS_INTERVAL: Duration = Duration::from_millis(200);
/// A rebuild blocks writers, so one that has failed on the rows is seldom repeated.
const FAILURE_INTERVAL: Duration = Duration::from_secs(600);

/// By the name and oid of the database. A running search has a second reference.
#[derive(Default)]
pub(crate) struct IndexRepair(Mutex<BTreeMap<(String, u32), SharedProgress>>);

type SharedProgress = Arc<Mutex<Progress>>;

#[derive(Default)]
struct Progress {
    next_search: Duration,
    /// The result of [`losses`] at the last search.
    losses: Vec<(Partition, u32)>,
    /// The losses after which the rewritten tables have their rows again.
    recovered: Vec<(Partition, u32)>,
    /// By the index's oid.
    failures: BTreeMap<u32, Failure>,
}

struct Failure {
    index: String,
    state: SqlState,
    retry_at: Duration,
}

impl SqlServer {
    /// The indexes that cannot be rebuilt: the database, the index, and a cause that shows no values.
    pub fn invalid_indexes(&self) -> Vec<(String, String, String)> {
        let mut all = Vec::new();
        for ((database, _), progress) in self.index_repair.0.lock().iter() {
            for Failure { index, state, .. } in progress.lock().failures.values() {
                let cause = match *state {
                    SqlState::UNIQUE_VIOLATION => "it is unique, and some rows now have the same key".to_owned(),
                    SqlState::CHECK_VIOLATION => "some row now has no partition, or fails a check".to_owned(),
                    state => format!("a row causes error {}", state.code()),
                };
                all.push((database.clone(), index.clone(), cause));
            }
        }
        all
    }
}

/// Starts the searches that are due. Below level 15, an index could not record its versions.
pub(crate) fn review(server: &Arc<SqlServer>) {
    let (catalogue, mut all) = (server.node.catalogue(), server.index_repair.0.lock());
    let mut before = std::mem::take(&mut *all);
    for (name, database) in catalogue.databases().filter(|_| catalogue.level() >= Level::APPLICATIONS) {
        if database.state != DatabaseState::Open || server.node.primary(name) != Some(server.node_id()) {
            continue;
        }
        let key = (name.to_owned(), database.oid);
        let progress = before.remove(&key).unwrap_or_default();
        let losses = losses(&catalogue, name);
        let is_due = |it: &Progress| it.next_search <= server.now() || it.losses != losses;
        if Arc::strong_count(&progress) == 1 && is_due(&progress.lock()) {
            progress.lock().losses = losses;
            let (key, progress) = (key.clone(), progress.clone());
            threads::spawn(server, Origin::Node, move |server| {
                let is_done = repair(server, key, &progress).unwrap_or(false);
                let mut progress = progress.lock();
                let is_urgent = !progress.losses.is_empty() && progress.failures.is_empty();
                let busy = if is_urgent { LOSS_INTERVAL } else { BUSY_INTERVAL };
                progress.next_search = server.now() + if is_done { IDLE_INTERVAL } else { busy };
            });
        }
        all.insert(key, progress);
    }
}

/// False while a dropped map may have the only copy of some rows, from a backup.
pub(crate) fn has_recovered_rows(server: &SqlServer, database: &str, oid: u32) -> bool {
    let losses = losses(&server.node.catalogue(), database);
    let progress = || server.index_repair.0.lock().get(&(database.to_owned(), oid)).cloned();
    losses.is_empty() || progress().is_some_and(|progress| progress.lock().recovered == losses)
}

/// The restricted partitions all of whose nodes have been reinitialized, each with the sum of their incarnations.
pub(crate) fn losses(catalogue: &Catalogue, database: &str) -> Vec<(Partition, u32)> {
    if catalogue.level() < Level::APPLICATIONS || catalogue.nodes().all(|node| node.incarnation == 0) {
        return Vec::new();
    }
    let loss = |number: u8| {
        let placement = &catalogue.history(&sql_partition_table(database, number))?.policy()?.placement;
        let holders = catalogue.nodes().filter(|node| node.is_active() && placement.holds(&node.region));
        let incarnations = Vec::from_iter(holders.map(|node| u32::from(node.incarnation)));
        let is_lost = *placement != Placement::Everywhere && !incarnations.contains(&0);
        is_lost.then(|| (Partition(number), incarnations.iter().sum()))
    };
    catalogue.partitions_of_database(database).filter_map(loss).collect()
}

/// True if the database has no unusable index, and no constraint to check.
fn repair(server: &Arc<SqlServer>, (database, oid): (String, u32), progress: &Mutex<Progress>) -> Result<bool> {
    let identity = Arc::new(Identity::of_node(server, database, oid));
    let mut session = sessions::open(server, &identity, Client::Node(Box::new(|| false)))?;
    let losses = progress.lock().losses.clone();
    let (tables, constraints) = session.note_losses(&losses)?;
    let check = |session: &mut lc_sql::Session, oid: &u32| -> Result<()> {
        for fault in session.check_after_loss(*oid)? {
            tracing::error!(database = identity.database, "after a loss of writes, {fault}");
        }
        Ok(())
    };
    tables.iter().try_for_each(|oid| check(&mut session, oid))?;
    progress.lock().recovered = losses;
    let unusable = session.unusable_indexes()?;
    progress.lock().failures.retain(|oid, _| unusable.iter().any(|it| it.0 == *oid));
    // Without the index of its parent, the check of a foreign key would be slow.
    if unusable.len() == progress.lock().failures.len() {
        constraints.iter().try_for_each(|oid| check(&mut session, oid))?;
    }
    if unusable.is_empty() || !has_common_rules(server) {
        return Ok(unusable.is_empty());
    }
    for (oid, index) in unusable {
        if progress.lock().failures.get(&oid).is_some_and(|failure| server.now() < failure.retry_at) {
            continue;
        }
        match session.repair_index(oid) {
            Ok(()) => tracing::info!(database = identity.database, index, "rebuilt an index"),
            Err(error) if is_transient(&error) => {}
            Err(error) => {
                let failure = Failure { index, state: error.state, retry_at: server.now() + FAILURE_INTERVAL };
                progress.lock().failures.insert(oid, failure);
            }
        }
    }
    Ok(false)
}

/// False during an upgrade, in which the next primary could make a rebuilt index invalid again.
fn has_common_rules(server: &Arc<SqlServer>) -> bool {
    let answers = peers::ask_all::<Vec<(String, String)>>(server, &Request::RuleVersions);
    answers.into_iter().flatten().all(|versions| versions == RuleSet::versions())
}

/// Lost connections and primaries, conflicts, lack of memory, locks, and interruptions.
fn is_transient(error: &Error) -> bool {
    matches!(&error.state.code()[..2], "08" | "40" | "53" | "55" | "57")
}
