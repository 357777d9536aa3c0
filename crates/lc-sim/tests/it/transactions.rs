//! Consensus tables are strictly serializable under faults, and the checkers reject each weakened variant.

use std::ops::RangeInclusive;

use lc_sim::{FailoverOptions, FailoverReport, FailoverScenario, TransactionBug};

#[test]
fn three_regions_are_strictly_serializable() {
    clean(1..=2, layout(3, 1));
}

#[test]
fn five_regions_are_strictly_serializable() {
    clean(1..=1, layout(5, 1));
}

#[test]
fn two_nodes_per_region_are_strictly_serializable() {
    clean(1..=1, layout(3, 2));
}

#[test]
fn transactions_that_run_on_snapshots_are_strictly_serializable() {
    clean(1..=3, FailoverOptions { slices: true, ..layout(3, 1) });
}

#[test]
fn a_stale_read_is_found() {
    assert_found(TransactionBug::ReadServedLocally, "serializability");
}

#[test]
fn half_a_transfer_is_found() {
    assert_found(TransactionBug::TransferInTwoWrites, "half a transaction");
}

#[test]
fn an_order_without_a_payment_is_found() {
    assert_found(TransactionBug::OrderBeforePayment, "orders");
}

#[test]
fn a_lock_that_is_left_behind_is_found() {
    assert_found(TransactionBug::ReleaseIgnored, "lock rows");
}

/// Minutes: see tests/README.md.
mod long_form {
    use super::{FailoverScenario, TransactionBug, assert_found, clean, layout};

    #[test]
    fn a_hundred_seeds_are_clean() {
        clean(3..=52, layout(3, 1));
        clean(2..=26, layout(5, 1));
        clean(2..=21, layout(3, 2));
        clean(1..=5, layout(5, 2));
    }

    #[test]
    fn one_seed_run_twice_is_identical() {
        let hash = || FailoverScenario::run_transactions(1, layout(3, 1), None).trace_hash;
        assert_eq!(hash(), hash());
    }

    #[test]
    fn every_seeded_bug_is_found() {
        TransactionBug::ALL.into_iter().for_each(|bug| assert_found(bug, ""));
    }
}

fn layout(regions: usize, nodes_per_region: usize) -> FailoverOptions {
    FailoverOptions { regions: Some(regions), nodes_per_region: Some(nodes_per_region), ..FailoverOptions::default() }
}

/// Runs seeds with a bug until a checker reports it whose name starts with `checker`.
fn assert_found(bug: TransactionBug, checker: &str) {
    let finds = |seed| {
        let report = FailoverScenario::run_transactions(seed, layout(3, 1), Some(bug));
        report.falsehood().is_some() && report.violations.iter().any(|found| found.checker.starts_with(checker))
    };
    assert!((1..=100).any(finds), "try more seeds: cargo xtask sim --transactions --bug {bug:?} --seeds 2000");
}

fn clean(seeds: RangeInclusive<u64>, options: FailoverOptions) {
    let reports: Vec<_> = seeds.map(|seed| FailoverScenario::run_transactions(seed, options, None)).collect();
    reports.iter().for_each(|report| assert_eq!(report.violations, [], "seed {} of {options:?}", report.seed));
    let happened = |count: fn(&FailoverReport) -> u64| reports.iter().any(|report| count(report) > 0);
    for (what, has_happened) in [
        ("transactions", happened(|report| report.transactions)),
        ("transactions over several primaries", happened(|report| report.spanning)),
        ("strong reads", happened(|report| report.strong_reads)),
        ("transfers", happened(|report| report.transfers)),
        ("failovers", happened(|report| report.take_overs)),
    ] {
        assert!(has_happened, "these seeds have no {what}, and so prove nothing about them");
    }
}
