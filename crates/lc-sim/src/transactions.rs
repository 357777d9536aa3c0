//! `sim --transactions`: transactions over consensus tables. `sim --history`: their checker alone.

use std::path::Path;
use std::process::ExitCode;

use lc_sim::checkers::serializability;
use lc_sim::{FailoverOptions, FailoverReport, FailoverScenario, TransactionBug, Violation};

use crate::failover::Failovers;
use crate::kind::{Kind, Shown};
use crate::{Options, exit};

#[derive(Clone, Copy)]
pub(crate) struct Transactions(FailoverOptions);

impl Transactions {
    pub(crate) fn new(options: &Options) -> Transactions {
        let nodes_per_region = options.nodes_per_region.map(usize::from);
        Transactions(FailoverOptions {
            regions: options.regions,
            nodes_per_region,
            slices: options.slices,
            ..FailoverOptions::default()
        })
    }
}

impl Kind for Transactions {
    type Bug = TransactionBug;
    type Report = FailoverReport;

    const OPTION: &'static str = "--transactions";
    const ABOUT: &'static str = "the transaction workload";
    const BUGS: &'static [TransactionBug] = &TransactionBug::ALL;

    fn run(self, seed: u64, bug: Option<TransactionBug>, keep_trace: bool) -> FailoverReport {
        FailoverScenario::run_transactions(seed, FailoverOptions { keep_trace, ..self.0 }, bug)
    }

    fn shown(report: &FailoverReport) -> Shown<'_> {
        Failovers::shown(report)
    }

    fn found(report: &FailoverReport) -> Option<&Violation> {
        report.falsehood()
    }

    fn add(sum: &mut FailoverReport, report: &FailoverReport) {
        Failovers::add(sum, report);
        sum.spanning += report.spanning;
        sum.transfers += report.transfers;
        sum.audits += report.audits;
    }

    fn counts(sum: &FailoverReport) -> Vec<(&'static str, u64)> {
        vec![
            ("commands", sum.commands),
            ("transactions", sum.transactions),
            ("several primaries", sum.spanning),
            ("read-only", sum.strong_reads),
            ("transfers", sum.transfers),
            ("audits", sum.audits),
            ("faults", sum.faults),
            ("blocked nodes", sum.blocks),
            ("failovers", sum.take_overs),
            ("failbacks", sum.failbacks),
            ("handovers", sum.handovers),
            ("planned moves", sum.moves),
        ]
    }
}

/// Exits with 0 if the history is strictly serializable, with 1 if it is not, and with 2 if it cannot be read.
pub(crate) fn check_history(path: &Path) -> ExitCode {
    let lines = match std::fs::read_to_string(path) {
        Ok(lines) => lines,
        Err(error) => {
            eprintln!("cannot read {}: {error}", path.display());
            return ExitCode::from(2);
        }
    };
    let violations = serializability::check(&lines);
    violations.iter().for_each(|violation| println!("{}", violation.what));
    println!("{} lines, {} violations", lines.lines().count(), violations.len());
    exit(violations.is_empty())
}
