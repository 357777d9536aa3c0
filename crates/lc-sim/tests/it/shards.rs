//! Transactions across shards and moves of slots survive faults, and the checkers reject each weakened variant.

use lc_sim::{FailoverOptions, FailoverReport, FailoverScenario, ShardBug};

#[test]
fn transactions_span_shards_while_slots_move() {
    let mut sum = FailoverReport::default();
    let is_covered = (1..=20).any(|seed| {
        let report = run(seed, None);
        assert_eq!(report.violations, [], "seed {seed}");
        sum.add(&report);
        [sum.across_shards, sum.audits, sum.acknowledged, sum.slot_moves, sum.take_overs].iter().all(|count| *count > 0)
    });
    assert!(is_covered, "these seeds prove too little: {sum:?}");
}

/// Minutes: see tests/README.md.
mod long_form {
    use super::{ShardBug, run};

    #[test]
    fn one_seed_run_twice_is_identical() {
        assert_eq!(run(1, None).trace_hash, run(1, None).trace_hash);
    }

    #[test]
    fn every_seeded_bug_is_found() {
        for bug in ShardBug::ALL {
            assert!((1..=100).any(|seed| run(seed, Some(bug)).falsehood().is_some()), "{bug:?}");
        }
    }
}

fn run(seed: u64, bug: Option<ShardBug>) -> FailoverReport {
    let options = FailoverOptions { regions: Some(3), nodes_per_region: Some(1), ..FailoverOptions::default() };
    FailoverScenario::run_shards(seed, options, bug)
}
