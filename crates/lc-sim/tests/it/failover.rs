//! The failover scenario can be trusted: it is the same at every run, it exercises what it claims to, and every seeded bug makes it fail.

use std::ops::RangeInclusive;

use lc_sim::{FailoverBug, FailoverOptions, FailoverReport, FailoverScenario};

#[test]
fn one_seed_run_twice_is_identical() {
    let traced = FailoverOptions { keep_trace: true, ..FailoverOptions::default() };
    let (first, second) = (FailoverScenario::run(3, traced), FailoverScenario::run(3, traced));
    assert!(!first.trace.is_empty());
    assert_eq!(first.trace, second.trace);
    assert_ne!(first.trace_hash, FailoverScenario::run(4, FailoverOptions::default()).trace_hash);
}

/// A pop is retried at its first primary, which has cached a nil, after another primary has popped an element for it.
#[test]
fn a_returning_primary_does_not_repeat_an_outdated_answer() {
    let report = FailoverScenario::run(606, FailoverOptions { blocks: true, ..FailoverOptions::default() });
    assert_eq!(report.violations.len(), 0, "{:?}", report.violations);
}

/// The answers to writes that the returning primary has executed itself must stay cached.
#[test]
fn a_returning_primary_does_not_execute_its_writes_again() {
    assert_eq!(FailoverScenario::run(413, FailoverOptions::default()).violations, []);
}

/// The failed primary has applied a write, and its successor has no disk space to store the reply for the retry.
#[test]
fn a_refused_retry_does_not_report_an_applied_write_as_refused() {
    assert_eq!(FailoverScenario::run(82, FailoverOptions::default()).violations, []);
}

#[test]
fn a_seed_with_narrow_links_is_clean() {
    clean_with_narrow_links(1);
}

#[test]
fn heartbeats_that_wait_behind_data_are_found() {
    assert_found(FailoverBug::ReportsWaitForData, "bulk");
}

#[test]
fn half_a_transaction_after_a_failback_is_found() {
    assert_found(FailoverBug::MissingRecordsSkipped, "atomicity");
}

#[test]
fn a_reordered_pipeline_is_found() {
    assert_found(FailoverBug::PredecessorIgnored, "order");
}

#[test]
fn a_pop_for_a_client_that_is_gone_is_found() {
    assert_found(FailoverBug::PopUnconfirmed, "pops");
}

#[test]
fn a_refused_write_that_was_applied_is_found() {
    assert_found(FailoverBug::UnknownCalledRefused, "refused");
}

#[test]
fn discarded_writes_that_still_count_are_found() {
    assert_found(FailoverBug::DiscardedWritesCount, "counted");
}

/// Minutes: see tests/README.md.
mod long_form {
    use super::{FailoverBug, FailoverOptions, FailoverScenario, assert_found};

    #[test]
    fn further_seeds_with_narrow_links_are_clean() {
        (2..=4).for_each(super::clean_with_narrow_links);
    }

    #[test]
    fn seeds_with_blocked_nodes_are_clean() {
        let options = FailoverOptions { blocks: true, ..FailoverOptions::default() };
        let reports = (1..=6).map(|seed| FailoverScenario::run(seed, options));
        let checked = reports.inspect(|report| assert_eq!(report.violations, [], "seed {}", report.seed));
        assert!(checked.map(|report| report.blocks).sum::<u64>() >= 6);
    }

    #[test]
    fn a_hundred_seeds_are_clean() {
        super::clean(1..=112);
    }

    #[test]
    fn a_delayed_request_that_runs_again_after_a_failback_is_found() {
        assert_found(FailoverBug::TermIgnored, "twice");
    }

    #[test]
    fn a_primary_that_keeps_its_lease_without_a_disk_is_found() {
        assert_found(FailoverBug::BrokenDiskKeepsLease, "disk outage");
    }

    #[test]
    fn a_fence_that_a_restart_forgets_is_found() {
        assert_found(FailoverBug::FenceForgottenAtStart, "fences");
    }
}

/// Runs seeds with a bug until this checker reports it. A fixed seed would stop showing the bug whenever the protocol changes.
fn assert_found(bug: FailoverBug, checker: &str) {
    let with = FailoverOptions { bug: Some(bug), ..FailoverOptions::default() };
    let finds =
        |seed| FailoverScenario::run(seed, with).violations.iter().any(|violation| violation.checker == checker);
    assert!((1..=100).any(finds), "see whether it shows at all: cargo xtask sim --failover --bug {bug:?} --seeds 2000");
}

fn clean_with_narrow_links(seed: u64) {
    let report = FailoverScenario::run(seed, FailoverOptions { narrow_links: true, ..FailoverOptions::default() });
    assert_eq!(report.violations, [], "seed {seed}");
}

fn clean(seeds: RangeInclusive<u64>) {
    let reports: Vec<FailoverReport> =
        seeds.map(|seed| FailoverScenario::run(seed, FailoverOptions::default())).collect();
    reports.iter().for_each(|report| assert_eq!(report.violations, [], "seed {}", report.seed));
    let happened = |count: fn(&FailoverReport) -> u64| reports.iter().any(|report| count(report) > 0);
    for (what, has_happened) in [
        ("held writes", happened(|report| report.held)),
        ("strong reads", happened(|report| report.strong_reads)),
        ("transactions", happened(|report| report.transactions)),
        ("pipelined writes", happened(|report| report.pipelined)),
        ("blocking pops", happened(|report| report.popped)),
        ("elements put back", happened(|report| report.put_back)),
        ("failovers", happened(|report| report.take_overs)),
        ("failovers called off", happened(|report| report.reopened)),
        ("failbacks", happened(|report| report.failbacks)),
        ("handovers", happened(|report| report.handovers)),
        ("disk faults", happened(|report| report.disk_faults)),
        ("outages", happened(|report| report.outages)),
        ("stranded writes", happened(|report| report.stranded)),
    ] {
        assert!(has_happened, "these seeds have no {what}, and so prove nothing about them");
    }
}
