//! Failed and slow statements: their lines in the log, and their counts for metrics and alarms.

use std::collections::BTreeMap;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use lc_policy::{Placement, sql_partition_table};
use lc_sql::{Ages, Finished};
use lc_sql_types::SqlState;
use parking_lot::Mutex;

use crate::SqlServer;
use crate::sessions::Identity;

/// Further lines of a second are only counted.
const LINES_PER_SECOND: u64 = 10;
const MINUTE: Duration = Duration::from_secs(60);

#[derive(Default)]
pub(crate) struct Problems {
    state: Mutex<State>,
    slow: AtomicU64,
}

#[derive(Default)]
struct State {
    /// By the first two characters of the SQLSTATE.
    errors: BTreeMap<String, u64>,
    /// By database: a minute since the node's start, and the failures in the one before it and in that one.
    failures: BTreeMap<String, (u64, [u64; 2])>,
    second: u64,
    lines: u64,
    omitted: u64,
}

/// What is wrong with a database, as this node sees it.
#[derive(Clone, Debug, Default)]
pub struct DatabaseHealth {
    /// Waits and open transactions on this node.
    pub ages: Ages,
    /// The statements that have failed here in the last whole minute, or in this one if that is more. Conflicts and
    /// violated constraints do not count.
    pub failures: u64,
    /// A partition that survives less than the cluster allows.
    pub weakness: Option<lc_duty::Weakness>,
}

fn in_minute((minute, [before, during]): (u64, [u64; 2]), now: u64) -> [u64; 2] {
    match now - minute {
        0 => [before, during],
        1 => [during, 0],
        _ => [0, 0],
    }
}

impl Problems {
    pub fn note(&self, server: &SqlServer, identity: &Identity, statement: &Finished) {
        let is_slow = server.settings.slow_statement.is_some_and(|limit| statement.took >= limit);
        if is_slow || statement.error.is_some() {
            self.slow.fetch_add(is_slow.into(), Relaxed);
            if let Some(omitted) = self.count(server.now(), &identity.database, statement.error) {
                log(server, identity, statement, omitted);
            }
        }
    }

    /// `None` if this second has had enough lines. Otherwise the number of those that were left out.
    fn count(&self, now: Duration, database: &str, error: Option<SqlState>) -> Option<u64> {
        let (state, minute) = (&mut *self.state.lock(), now.as_secs() / MINUTE.as_secs());
        if let Some(class) = error.map(|error| error.code()[..2].to_owned()) {
            *state.errors.entry(class.clone()).or_default() += 1;
            state.failures.retain(|_, (last, _)| *last + 1 >= minute);
            let failures = state.failures.entry(database.to_owned()).or_insert((minute, [0, 0]));
            *failures = (minute, in_minute(*failures, minute));
            failures.1[1] += u64::from(!matches!(&*class, "23" | "40"));
        }
        if state.second != now.as_secs() {
            (state.second, state.lines) = (now.as_secs(), 0);
        }
        state.lines += 1;
        if state.lines > LINES_PER_SECOND {
            state.omitted += 1;
            return None;
        }
        Some(std::mem::take(&mut state.omitted))
    }
}

fn log(server: &SqlServer, Identity { database, user, pid, .. }: &Identity, statement: &Finished, omitted: u64) {
    // A name that does not exist may be a value in the wrong quotes, and no erasure reaches the log.
    let may_have_value = statement.error.is_some_and(|state| state.code().starts_with("42"));
    let text = if may_have_value && has_restrictions(server, database) { "" } else { statement.text };
    let (ms, omitted) = (statement.took.as_millis() as u64, (omitted > 0).then_some(omitted));
    match statement.error.as_ref().map(SqlState::code) {
        Some(sqlstate) => tracing::info!(database, user, pid, sqlstate, ms, text, omitted, "a SQL statement failed"),
        None => tracing::info!(database, user, pid, ms, text, omitted, "a SQL statement was slow"),
    }
}

fn has_restrictions(server: &SqlServer, database: &str) -> bool {
    let catalogue = server.node.catalogue();
    let policy = |number| catalogue.history(&sql_partition_table(database, number))?.policy();
    catalogue.partitions_of_database(database).filter_map(policy).any(|it| it.placement != Placement::Everywhere)
}

impl SqlServer {
    /// By the name of the database.
    pub fn health(&self) -> BTreeMap<String, DatabaseHealth> {
        let mut all = BTreeMap::<String, DatabaseHealth>::new();
        for (database, ages) in self.engine.ages(lc_env::Clock::wall_ms(&self.clock)) {
            all.entry(database).or_default().ages = ages;
        }
        let minute = self.now().as_secs() / MINUTE.as_secs();
        for (database, failures) in self.problems.state.lock().failures.iter().filter(|it| it.1.0 <= minute) {
            all.entry(database.clone()).or_default().failures =
                in_minute(*failures, minute).into_iter().max().unwrap_or(0);
        }
        for (database, weakness) in lc_duty::weaknesses(&self.node.catalogue()) {
            all.entry(database).or_default().weakness = Some(weakness);
        }
        all
    }

    /// Since the node's start: the failed statements by the class of their SQLSTATE, and the slow ones.
    pub fn problem_counts(&self) -> (BTreeMap<String, u64>, u64) {
        (self.problems.state.lock().errors.clone(), self.problems.slow.load(Relaxed))
    }
}
