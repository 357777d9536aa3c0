//! The world of placements can be trusted: it is the same at every run, and every seeded bug makes it fail.

use std::ops::RangeInclusive;

use lc_sim::{PlacementBug, PlacementOptions, PlacementScenario};

#[test]
fn one_seed_run_twice_is_identical() {
    let traced = PlacementOptions { keep_trace: true, ..PlacementOptions::default() };
    let (first, second) = (PlacementScenario::run(3, traced), PlacementScenario::run(3, traced));
    assert!(!first.trace.is_empty());
    assert_eq!(first.trace, second.trace);
    assert_ne!(first.trace_hash, PlacementScenario::run(4, PlacementOptions::default()).trace_hash);
}

/// In each of these worlds a region is lost that alone had all parts of some writes, its own or another's: the others waited for them for ever, or took parts
/// for lost that the writer still had.
#[test]
fn a_lost_region_holds_nobody_up() {
    for seed in [1_020_597, 1_021_439, 1_030_006] {
        let report = PlacementScenario::run(seed, PlacementOptions::default());
        assert_eq!((report.lost, report.violations.as_slice()), (1, [].as_slice()), "seed {seed}");
    }
}

/// A region's second node is isolated for 4.6 s and accepts writes. Bounded reads elsewhere continue without them.
#[test]
fn bounded_reads_may_miss_the_writes_of_a_silent_node() {
    assert_eq!(PlacementScenario::run(20_821_019, PlacementOptions::default()).violations, []);
}

/// A checker that cannot fail is worth nothing: each of these mistakes must be noticed. They show in the first world; the long form has all mistakes.
#[test]
fn seeded_bugs_are_found() {
    find(&[
        PlacementBug::SenderDoesNotStrip,
        PlacementBug::HoldsCountEverybody,
        PlacementBug::DigestOfAllRows,
        PlacementBug::CatalogueForgottenAtStart,
    ]);
}

/// Minutes: see tests/README.md.
mod long_form {
    use super::{PlacementBug, PlacementOptions, PlacementScenario, find};

    #[test]
    fn twenty_seeds_are_clean() {
        let (mut stripped, mut removed, mut held, mut looks, mut elsewhere) = (0, 0, 0, 0, 0);
        let mut all_at_once = 0;
        // In the world of seed 27 a lost region, a narrowed placement, quorum reads and sessions that move meet.
        for seed in (1..=20).chain([27]) {
            let report = PlacementScenario::run(seed, PlacementOptions::default());
            assert_eq!(report.violations, [], "seed {seed}");
            (stripped, removed) = (stripped + report.stripped, removed + report.rows_removed);
            (held, looks) = (held + report.held, looks + report.looks);
            elsewhere += report.refused.get("ELSEWHERE").copied().unwrap_or(0);
            let counts = [report.lost, report.rows_removed, report.quorum_reads, report.travels];
            all_at_once += u64::from(counts.iter().all(|&count| count > 0));
        }
        assert!(
            all_at_once > 0,
            "no world had a lost region, a narrowed placement, a quorum read and a session that moved"
        );
        let happened = [stripped, removed, held, looks, elsewhere];
        assert!(
            happened.iter().all(|&count| count > 100),
            "a world in which nothing happens proves nothing: {happened:?}"
        );
    }

    #[test]
    fn every_seeded_bug_is_found() {
        find(&PlacementBug::ALL);
    }
}

fn find(bugs: &[PlacementBug]) {
    let with = |bug| PlacementOptions { bug: Some(bug), ..PlacementOptions::default() };
    let found = |bug| seeds(bug).any(|seed| !PlacementScenario::run(seed, with(bug)).violations.is_empty());
    let missed: Vec<PlacementBug> = bugs.iter().copied().filter(|&bug| !found(bug)).collect();
    assert!(
        missed.is_empty(),
        "not found: {missed:?}. If worlds have changed, look where they show now: cargo xtask sim --placement --bug all --seeds 2000"
    );
}

/// The seeds to search for a bug. Most bugs show within a few runs. The range of a rarer one begins with a seed that
/// shows it, and the search stops there. The later seeds are for changes of the protocol, which change every run.
fn seeds(bug: PlacementBug) -> RangeInclusive<u64> {
    match bug {
        PlacementBug::VersionNotAwaited => 21..=250,
        PlacementBug::RecordsByOtherPlacements => 38..=250,
        PlacementBug::FirstNodeSpeaks => 47..=250,
        PlacementBug::AnswersAllTheSame => 56..=250,
        PlacementBug::MovedUnprepared => 361..=1500,
        PlacementBug::ReadyTooSoon => 494..=1500,
        PlacementBug::SumsTooEarly => 2156..=4000,
        _ => 1..=20,
    }
}
