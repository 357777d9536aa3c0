//! The SQL workload is deterministic although it has threads, and its checkers find each seeded bug.

use lc_sim::{FailoverOptions, FailoverReport, FailoverScenario, SqlBug};

fn run(seed: u64, bug: Option<SqlBug>) -> FailoverReport {
    let options = FailoverOptions { regions: Some(3), nodes_per_region: Some(1), ..FailoverOptions::default() };
    FailoverScenario::run_sql(seed, options, bug)
}

fn assert_found(bug: SqlBug, checker: &str) {
    let finds = |seed| run(seed, Some(bug)).violations.iter().any(|violation| violation.checker == checker);
    assert!((1..=60).any(finds), "{bug:?} was not found");
}

#[test]
fn one_seed_gives_one_run() {
    let [first, second] = [run(1, None), run(1, None)];
    assert!(first.violations.is_empty() && first.transfers > 0 && first.audits > 0, "{first:?}");
    assert_eq!(first.trace_hash, second.trace_hash);
}

#[test]
fn a_snapshot_that_misses_a_deleted_row_is_found() {
    assert_found(SqlBug::SnapshotMissesDeletedRow, "snapshots");
    assert_found(SqlBug::SnapshotMissesDeletedRow, "indexes");
}

#[test]
fn a_lock_that_is_released_before_its_entry_is_applied_is_found() {
    assert_found(SqlBug::UnlockBeforeApply, "balances");
}

#[test]
fn a_transaction_that_survives_a_move_is_found() {
    assert_found(SqlBug::TransactionSurvivesMove, "balances");
}
