//! Rebuilds the indexes that new rules have made unusable, in the databases of which this node is the main primary.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use lc_catalogue::DatabaseState;
use lc_core::Level;
use lc_node::OPERATOR;
use lc_sql_types::{Error, Result, RuleSet, SqlState};
use parking_lot::Mutex;

use crate::SqlServer;
use crate::peers::{self, Request};
use crate::sessions::{self, Client, Identity};
use crate::threads::{self, Origin};

/// Between two searches of a database that has no unusable index.
const IDLE_INTERVAL: Duration = Duration::from_secs(60);
const BUSY_INTERVAL: Duration = Duration::from_secs(5);
/// A rebuild blocks writers, so one that has failed on the rows is seldom repeated.
const FAILURE_INTERVAL: Duration = Duration::from_secs(600);

/// By the name and oid of the database. A running search has a second reference.
#[derive(Default)]
pub(crate) struct IndexRepair(Mutex<BTreeMap<(String, u32), SharedProgress>>);

type SharedProgress = Arc<Mutex<Progress>>;

#[derive(Default)]
struct Progress {
    next_search: Duration,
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
        if Arc::strong_count(&progress) == 1 && progress.lock().next_search <= server.now() {
            let (key, progress) = (key.clone(), progress.clone());
            threads::spawn(server, Origin::Node, move |server| {
                let is_done = repair(server, key, &progress).unwrap_or(false);
                progress.lock().next_search = server.now() + if is_done { IDLE_INTERVAL } else { BUSY_INTERVAL };
            });
        }
        all.insert(key, progress);
    }
}

/// True if the database has no unusable index.
fn repair(server: &Arc<SqlServer>, (database, oid): (String, u32), progress: &Mutex<Progress>) -> Result<bool> {
    let (pid, region) = (server.sessions.next_pid(server.node_id()), server.region().to_owned());
    let identity = Arc::new(Identity {
        user: OPERATOR.to_owned(),
        database,
        oid,
        pid,
        region,
        settings: vec![],
        is_operator: true,
        addresses: None,
    });
    let mut session = sessions::open(server, &identity, Client::Node(Box::new(|| false)))?;
    let unusable = session.unusable_indexes()?;
    progress.lock().failures.retain(|oid, _| unusable.iter().any(|it| it.0 == *oid));
    if unusable.is_empty() || !has_common_rules(server) {
        return Ok(unusable.is_empty());
    }
    for (oid, index) in unusable {
        if progress.lock().failures.get(&oid).is_some_and(|failure| server.now() < failure.retry_at) {
            continue;
        }
        match session.repair_index(oid) {
            Ok(()) => tracing::info!(database = identity.database, index, "rebuilt an index with this release's rules"),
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
