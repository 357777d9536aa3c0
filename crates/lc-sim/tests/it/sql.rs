//! The SQL workloads are deterministic although they have threads, and their checkers find each seeded bug.

use lc_sim::{FailoverOptions, FailoverReport, FailoverScenario, SqlBug};

fn options() -> FailoverOptions {
    FailoverOptions { regions: Some(3), nodes_per_region: Some(1), ..FailoverOptions::default() }
}

fn run(seed: u64, bug: Option<SqlBug>) -> FailoverReport {
    FailoverScenario::run_sql(seed, options(), bug)
}

fn assert_found(bug: SqlBug, checker: &str) {
    let finds = |seed| run(seed, Some(bug)).violations.iter().any(|violation| violation.checker == checker);
    assert!((1..=60).any(finds), "{bug:?} was not found");
}

#[test]
fn one_seed_gives_one_run() {
    let [first, second] =
        [(); 2].map(|()| FailoverScenario::run_sql(2, FailoverOptions { keep_trace: true, ..options() }, None));
    assert!(first.violations.is_empty() && first.spanning > 0 && first.audits > 0, "{:?}", first.violations);
    assert_eq!(first.trace.lines().zip(second.trace.lines()).find(|(a, b)| a != b), None);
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

#[test]
fn a_weakened_isolation_level_is_found() {
    assert_found(SqlBug::ChangedRowOverwritten, "read committed");
    assert_found(SqlBug::RepeatableReadWeakened, "repeatable read");
    assert_found(SqlBug::SerializableWeakened, "serializable");
}

#[test]
fn a_fold_that_overwrites_a_later_write_is_found() {
    assert_found(SqlBug::FoldOverwritesLaterWrite, "balances");
}

mod long_form {
    use super::{SqlBug, assert_found};

    #[test]
    fn a_snapshot_that_sees_a_fold_or_misses_an_overlay_is_found() {
        assert_found(SqlBug::SnapshotSeesFoldedRow, "balances");
        assert_found(SqlBug::IndexMissesOverlay, "indexes");
    }

    #[test]
    fn a_phantom_is_found() {
        assert_found(SqlBug::PhantomsIgnored, "serializable");
    }

    #[test]
    fn a_hot_row_that_is_shown_before_its_commit_is_found() {
        assert_found(SqlBug::HotRowNotConfirmed, "statements");
    }

    #[test]
    fn a_read_that_misses_another_primarys_commit_is_found() {
        assert_found(SqlBug::NoCatchUp, "strong reads");
    }

    #[test]
    fn keys_that_are_not_locked_in_other_regions_are_found() {
        assert_found(SqlBug::RemoteLocksIgnored, "unique keys");
        assert_found(SqlBug::RemoteLocksIgnored, "foreign keys");
    }

    #[test]
    fn a_lock_that_stays_is_found() {
        assert_found(SqlBug::NoRecovery, "locks");
    }
}
