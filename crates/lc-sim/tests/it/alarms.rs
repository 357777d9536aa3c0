//! The simulator can be trusted: it is the same at every run, and every seeded bug makes it fail.

use std::time::Duration;

use lc_sim::{Bug, CatalogueBug, CatalogueScenario, ReplicationOptions, ReplicationScenario, Report};

#[test]
fn one_seed_run_twice_is_identical() {
    let scenario =
        ReplicationOptions { busy: Duration::from_secs(5), keep_trace: true, ..ReplicationOptions::default() };
    for seed in 1..6 {
        let (first, second) = (ReplicationScenario::run(seed, &scenario), ReplicationScenario::run(seed, &scenario));
        assert!(!first.trace.is_empty());
        assert_eq!(first.trace, second.trace);
        assert_eq!(first.trace_hash, second.trace_hash);
    }
}

#[test]
fn different_seeds_are_different_worlds() {
    let scenario = ReplicationOptions { busy: Duration::from_secs(2), ..ReplicationOptions::default() };
    assert_ne!(ReplicationScenario::run(1, &scenario).trace_hash, ReplicationScenario::run(2, &scenario).trace_hash);
}

#[test]
fn some_seeds_are_clean() {
    for seed in 1..6 {
        let report = ReplicationScenario::run(seed, &ReplicationOptions::default());
        assert_eq!(report.violations, []);
        assert!(
            report.acknowledged > 0 && !report.faults.is_empty(),
            "a world in which nothing happens proves nothing"
        );
    }
}

fn find(bugs: &[Bug]) {
    let missed: Vec<Bug> = bugs
        .iter()
        .copied()
        .filter(|&bug| !found(bug, first_seed(bug), |report| !report.violations.is_empty()))
        .collect();
    assert!(missed.is_empty(), "not found within {SEEDS} seeds: {missed:?}");
}

fn found(bug: Bug, first: u64, noticed: impl Fn(&Report) -> bool) -> bool {
    let scenario =
        ReplicationOptions { bug: Some(bug), busy: Duration::from_secs(10), ..ReplicationOptions::default() };
    let seed = (first..first + SEEDS).find(|seed| noticed(&ReplicationScenario::run(*seed, &scenario)));
    println!("{bug:?}: searched from seed {first}, found at {seed:?}");
    seed.is_some()
}

/// The seeds at which the rarer bugs were found last, to save time. A change of the member's code changes what each seed does, and
/// `cargo xtask sim --bug all --busy-seconds 10` finds the new ones.
fn first_seed(bug: Bug) -> u64 {
    match bug {
        Bug::RecordsLeftOut => 3,
        Bug::ClocksNeverApart => 6,
        Bug::CollapsedUnderOldRule => 159,
        Bug::SyncRetried => 83,
        Bug::UnknownStalenessIsZero => 8,
        Bug::SeenForgotten | Bug::QuorumOneShort => 14,
        Bug::StoreAheadOfJournal => 15,
        Bug::LateHeartbeatIsNew => 18,
        Bug::CutForgotten => 19,
        Bug::RotTaken => 34,
        Bug::AnswerWithoutVector => 40,
        Bug::AdoptedForgotten => 346,
        _ => 1,
    }
}

#[test]
fn a_seed_of_the_control_plane_is_clean() {
    assert_eq!(CatalogueScenario::run(1, None, false).violations, []);
}

#[test]
fn every_seeded_bug_of_the_control_plane_is_found() {
    let found = |&bug: &CatalogueBug| {
        (1..=SEEDS).any(|seed| !CatalogueScenario::run(seed, Some(bug), false).violations.is_empty())
    };
    let missed: Vec<CatalogueBug> = CatalogueBug::ALL.into_iter().filter(|bug| !found(bug)).collect();
    assert!(missed.is_empty(), "not found within {SEEDS} seeds: {missed:?}");
}

/// Minutes each: see tests/README.md.
mod long_form {
    use super::{
        Bug, CatalogueScenario, ReplicationOptions, ReplicationScenario, SEEDS, SOONEST, find, first_seed, found,
    };

    #[test]
    fn the_control_plane_is_clean_and_the_same_at_every_run() {
        for seed in 1..4 {
            let (first, second) = (CatalogueScenario::run(seed, None, true), CatalogueScenario::run(seed, None, true));
            assert_eq!(first.violations, []);
            assert!(first.changed > 0 && first.reads > 0, "a world in which nothing happens proves nothing");
            assert_eq!(first.trace, second.trace);
        }
        assert_ne!(
            CatalogueScenario::run(1, None, false).trace_hash,
            CatalogueScenario::run(2, None, false).trace_hash
        );
    }

    #[test]
    fn every_seeded_bug_is_found_in_what_crashes_and_disks_leave() {
        find(&Bug::ALL[..BUGS_OF_DISKS]);
    }

    #[test]
    fn every_seeded_bug_is_found_in_replication() {
        find(&Bug::ALL[BUGS_OF_DISKS..][..BUGS_OF_REPLICATION]);
    }

    #[test]
    fn every_seeded_bug_is_found_in_what_tables_promise() {
        find(&Bug::ALL[BUGS_OF_DISKS + BUGS_OF_REPLICATION..][..BUGS_OF_TABLES]);
    }

    #[test]
    fn every_seeded_bug_is_found_in_catching_up_by_ranges() {
        find(&Bug::ALL[BUGS_OF_DISKS + BUGS_OF_REPLICATION + BUGS_OF_TABLES..]);
    }

    const BUGS_OF_DISKS: usize = 13;
    const BUGS_OF_REPLICATION: usize = 14;
    const BUGS_OF_TABLES: usize = 19;

    /// A checker that cannot fail is worth nothing: each must notice the mistake that it finds soonest. The long form has all mistakes.
    #[test]
    fn every_checker_finds_a_seeded_bug() {
        let finds = |checker: &str, bug| {
            // This checker notices its bug later than the others do.
            let first = if checker == "reference" { 112 } else { first_seed(bug) };
            found(bug, first, |report| report.violations.iter().any(|each| each.checker == checker))
        };
        let silent: Vec<_> = SOONEST.iter().filter(|(checker, bug)| !finds(checker, *bug)).collect();
        assert!(silent.is_empty(), "nothing noticed within {SEEDS} seeds: {silent:?}");
    }

    /// Where no record differs a repair replaces none, whatever is written, breaks and comes back meanwhile.
    #[test]
    fn repairs_at_any_time_change_nothing() {
        let scenario = ReplicationOptions { repairs: true, ..ReplicationOptions::default() };
        let reports: Vec<_> = (1..9).map(|seed| ReplicationScenario::run(seed, &scenario)).collect();
        reports.iter().for_each(|report| assert_eq!(report.violations, [], "seed {}", report.seed));
        assert!(reports.iter().map(|report| report.repairs).sum::<u64>() > 20);
    }
}

const SOONEST: [(&str, Bug); 20] = [
    ("start", Bug::SyncLies),
    ("convergence", Bug::SyncLies),
    ("answers", Bug::SyncLies),
    ("acknowledged", Bug::AcknowledgeBeforeDurable),
    ("dots", Bug::CrashUnnoticed),
    ("causal order", Bug::SyncRetried),
    ("reference", Bug::SyncRetried),
    ("unaltered", Bug::StampChanged),
    ("claims", Bug::IncrementDoubled),
    ("claims", Bug::RecordsLeftOut),
    ("clocks", Bug::ClocksNeverApart),
    ("staleness", Bug::UnknownStalenessIsZero),
    ("acknowledgements", Bug::HoldReleasedEarly),
    ("acknowledgements", Bug::ZoneElsewhereCounts),
    ("acknowledgements", Bug::OwnZoneCountsTwice),
    ("sessions", Bug::SessionForgottenAtMove),
    ("quorum", Bug::AnswerWithoutRows),
    ("ledger", Bug::LedgerForgotten),
    ("readings", Bug::RuleMixedUp),
    ("collapsed", Bug::CollapsedUnderOldRule),
];
const SEEDS: u64 = 200;
