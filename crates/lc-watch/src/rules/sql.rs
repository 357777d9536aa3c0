//! The rules for SQL databases.

use super::{Finding, Kind, Severity};
use crate::SqlDatabase;

const LOCK_WAIT_MS: u64 = 30_000;
const TRANSACTION_MS: u64 = 600_000;
const FAILURES_PER_MINUTE: u64 = 300;

pub(super) fn findings(database: &SqlDatabase) -> Vec<Finding> {
    let SqlDatabase { name, lock_wait_ms, transaction_ms, failures, weakness } = database;
    let (mut found, warn) =
        (Vec::new(), |kind, text, action: &str| Finding::new(kind, Severity::Warning, name, text, action));
    if let Some((table, could_survive, options)) = weakness {
        let text = format!("database {name} does not survive the loss of {could_survive}, although the cluster could");
        found.push(warn(
            Kind::SqlDurability,
            text,
            &format!("if this lasts, run `lightcone table alter {table} {options}`"),
        ));
    }
    if *lock_wait_ms >= LOCK_WAIT_MS {
        let text = format!("a session of database {name} has waited {} s for a lock", lock_wait_ms / 1000);
        found.push(warn(
            Kind::SqlLockWait,
            text,
            "`SELECT pid, pg_blocking_pids(pid), query FROM pg_stat_activity` shows who blocks it",
        ));
    }
    if *transaction_ms >= TRANSACTION_MS {
        let text = format!("a transaction of database {name} has been open for {} minutes", transaction_ms / 60_000);
        found.push(warn(
            Kind::SqlTransaction,
            text,
            "find it by xact_start in pg_stat_activity; pg_terminate_backend ends it",
        ));
    }
    if *failures >= FAILURES_PER_MINUTE {
        let text = format!("{failures} statements of database {name} have failed within a minute");
        found.push(warn(Kind::SqlErrors, text, "the node's log has them as `a SQL statement failed`"));
    }
    found
}
